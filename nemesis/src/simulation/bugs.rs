//! The simulated bugs. Each is a condition on one episode, modelled on a mistake of the test stores or on a bug of a real one.

use crate::Stream;
use crate::explore::Action::{self, *};
use crate::explore::Episode;
use crate::explore::Phase::{self, *};
use crate::scenario::step::{PlannedHit, Step};

const CRASHES: &[Action] = &[Kill, PowerLoss, PowerLossAll, TornWrite];
const POWER_LOSSES: &[Action] = &[PowerLoss, PowerLossAll];
const ERRORS: &[Action] = &[IoError, NoSpace];

pub(super) struct Bug {
    pub name: &'static str,
    /// The phase, the points and the actions of the injection that it needs, if it needs one.
    injection: Option<(Phase, &'static str, &'static [Action])>,
    needs: &'static [Need],
    /// How often it shows in an episode that has all this.
    percent: u64,
}

enum Need {
    Cluster,
    /// The point has been passed before, in the same commit, transfer or recovery.
    LaterPass,
    /// No leader repairs the damage: there is none, or it is replaced or killed.
    NoRepair,
    RareSnapshots,
    /// The fault at the point lasts for a second or more.
    Lasts,
    /// A fault at no particular point lasts for five seconds or more.
    LongOutage,
    Scenario(&'static str),
    Situation(&'static str),
    LogLine(&'static str),
}

/// What an episode has done, and under which conditions.
pub(super) struct Facts<'e> {
    pub episode: &'e Episode,
    pub log: Vec<&'e str>,
    pub nodes: usize,
    pub has_rare_snapshots: bool,
}

const fn at(
    name: &'static str,
    injection: (Phase, &'static str, &'static [Action]),
    needs: &'static [Need],
    percent: u64,
) -> Bug {
    Bug {
        injection: Some(injection),
        ..after(name, needs, percent)
    }
}

const fn after(name: &'static str, needs: &'static [Need], percent: u64) -> Bug {
    Bug {
        name,
        injection: None,
        needs,
        percent,
    }
}

use Need::*;

#[rustfmt::skip]
pub(super) const BUGS: &[Bug] = &[
    at("log-removed-early", (Steady, "after unlink wal/*, before unlink snap/*.db", CRASHES), &[], 100),
    at("manifest-in-place", (Steady, "after create manifest.tmp, before write manifest.tmp", CRASHES), &[], 100),
    at("index-apart", (Steady, "after rename snap/*.tmp -> snap/*.db, before sync-dir snap, after sync-dir snap", CRASHES), &[], 50),
    at("rename-not-synced", (Steady, "after rename manifest.tmp -> manifest, before sync-dir .", POWER_LOSSES), &[], 60),
    at("ack-before-sync", (Steady, "before sync wal/*, after write wal/*", POWER_LOSSES), &[NoRepair], 30),
    at("torn-tail-refused", (Steady, "before sync wal/*, after write wal/*", &[TornWrite]), &[], 40),
    at("torn-tail-kept", (Steady, "before sync wal/*, after write wal/*", &[TornWrite]), &[NoRepair, RareSnapshots], 30),
    at("half-commit", (Steady, "before write wal/*, after write wal/*", CRASHES), &[LaterPass], 50),
    at("cleared-journal", (Steady, "after unlink wal/*, before unlink snap/*.db", CRASHES), &[NoRepair], 100),
    at("snapshot-error-ignored", (Steady, "before write snap/*.tmp, before sync snap/*.tmp", ERRORS), &[], 70),
    at("rename-error-ignored", (Steady, "before rename manifest.tmp -> manifest", ERRORS), &[], 70),
    at("cleanup-after-backoff", (Steady, "before write manifest.tmp, before sync manifest.tmp", ERRORS), &[Lasts], 100),
    at("timer-in-place", (Steady, "after write stats.tmp, before rename stats.tmp -> stats", CRASHES), &[], 100),
    at("purged-too-early", (Steady, "after unlink old/*", CRASHES), &[], 100),
    at("recovery-rewrites-log", (Recovery, "after create wal/new, before write wal/new", CRASHES), &[], 100),
    at("recovery-rename-not-synced", (Recovery, "after rename wal/new -> wal/*, before sync-dir wal", POWER_LOSSES), &[], 60),
    at("repair-not-atomic", (Recovery, "after truncate wal/*", CRASHES), &[], 100),
    at("replay-not-idempotent", (Recovery, "before write state, after write state", CRASHES), &[LaterPass], 100),
    at("compaction-not-atomic", (Maintenance, "after rename state.tmp -> state", CRASHES), &[], 100),
    at("install-not-resumed", (CatchUp, "after rename snap/part -> snap/*.db, before sync-dir snap", CRASHES), &[Cluster, NoRepair], 100),
    at("partial-snapshot-trusted", (CatchUp, "before write snap/part, after write snap/part", CRASHES), &[Cluster, LaterPass], 100),
    at("transfer-never-repeated", (CatchUp, "before write snap/part, after write snap/part", &[KillSender, CutLink, HoldLink]), &[Cluster], 100),
    at("cleanup-during-install", (CatchUp, "before sync snap/part, before rename snap/part -> snap/*.db", &[Hold]), &[Cluster], 100),
    at("vote-not-synced", (Election, "after rename vote.tmp -> vote", &[PowerLoss]), &[Cluster], 50),
    at("truncation-in-place", (Truncation, "after truncate wal/end", CRASHES), &[Cluster], 70),
    after("installed-snapshot-not-synced", &[Cluster, LogLine("snap/origin is empty")], 100),
    after("append-not-synced", &[Cluster, Situation("sole-witness")], 50),
    after("vote-by-log-length", &[Cluster, Situation("longer-tail")], 50),
    after("tail-kept-behind-snapshot", &[Cluster, Situation("tail-overwritten-by-snapshot")], 70),
    after("vote-not-stored", &[Cluster, Situation("contested-election")], 50),
    after("term-not-stored", &[Cluster, Situation("restarted-beside-deposed")], 70),
    after("leader-reads-locally", &[Cluster, Situation("deposed-leader-asked")], 90),
    after("reply-matched-late", &[Cluster, Situation("late-acknowledgement")], 50),
    after("earlier-term-committed", &[Cluster, Situation("short-lived-leaders")], 50),
    after("members-not-in-snapshot", &[Cluster, Scenario("membership")], 70),
    after("backoff-never-ends", &[LongOutage], 100),
];

impl Bug {
    pub fn is_possible(&self, nodes: usize) -> bool {
        nodes > 1 || !self.needs.iter().any(|need| matches!(need, Cluster))
    }

    /// Draws whether it shows in an episode.
    pub fn shows(&self, facts: &Facts<'_>, stream: &mut Stream) -> bool {
        let steps = facts.episode.scenario.iter().flat_map(|each| &each.steps);
        let meets_needs = |hit| self.needs.iter().all(|need| need.is_met(facts, hit));
        let is_triggered = match self.injection {
            None => meets_needs(None),
            Some((phase, points, actions)) => steps.flat_map(Step::hits).any(|hit| {
                hit.phase == phase
                    && actions.contains(&hit.action.base())
                    && points.split(", ").any(|point| {
                        let (own, planned) = (point.parse().ok(), Some(&hit.at));
                        own.as_ref() == planned
                    })
                    && meets_needs(Some(hit))
            }),
        };
        is_triggered && stream.below(100) < self.percent
    }
}

impl Need {
    fn is_met(&self, facts: &Facts<'_>, hit: Option<&PlannedHit>) -> bool {
        let scenario = facts.episode.scenario.as_ref();
        let has_reached = |name| {
            facts
                .episode
                .situations
                .iter()
                .any(|each| each.name == name)
        };
        match self {
            Cluster => facts.nodes > 1,
            LaterPass => hit.is_some_and(|hit| hit.skip > 0),
            NoRepair => {
                facts.nodes == 1
                    || has_reached("sole-witness")
                    || hit.is_some_and(|hit| hit.replace_leader || hit.action == PowerLossAll)
            }
            RareSnapshots => facts.has_rare_snapshots,
            Lasts => hit.is_some_and(|hit| hit.duration_ms >= 1_000),
            LongOutage => (scenario.iter().flat_map(|each| &each.steps))
                .any(|step| matches!(step, Step::Scheduled(fault) if fault.duration_ms >= 5_000)),
            Scenario(name) => scenario.is_some_and(|scenario| scenario.name() == *name),
            Situation(name) => has_reached(name),
            LogLine(line) => facts.log.contains(line),
        }
    }
}
