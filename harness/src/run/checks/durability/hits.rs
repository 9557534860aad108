//! Decides which faults have hit the servers that a declaration requires.
//!
//! A replicated store survives the loss of one server's unsynced data, so a rule names the servers that must be hit. They need
//! not be hit at the same instant: a server counts until it has recovered, and one that another fault has taken out of service
//! cannot supply the missing writes either. The rules are therefore evaluated at the start of every fault and exit.

use super::crashes::Crash;
use crate::run::checks::consequences::{Consequences, DiskEffect};
use crate::run::checks::recovery::events::{Event, EventKind};
use crate::run::checks::recovery::{SECOND, seconds};
use checker::history::faults::{FaultRecord, Step};
use checker::history::observed::Sample;
use itertools::Itertools;
use nemesis::{FaultKind, RESTARTED, TaskOutcome};
use std::collections::BTreeSet;
use std::ops::Range;
use systems::durability::{HitServers, LossCause, PermittedLoss};

/// An exit is recorded up to this much later, and a requested restart takes up to this long.
const SUPERVISION_DELAY: u64 = 2 * SECOND;
/// For this long after a fault has been healed, a deposed leader may acknowledge writes, and a server may be catching up.
const SETTLING_TIME: u64 = 3 * SECOND;

/// What a run has recorded about its servers.
#[derive(Default)]
pub(super) struct ServerRecords {
    pub nodes: Vec<String>,
    pub faults: Vec<FaultRecord>,
    pub recovery: Vec<Event>,
    pub samples: Vec<Sample>,
}

/// A fault, an unexpected exit, or a restart that the harness has requested.
pub(super) struct Incident<'a> {
    pub name: String,
    pub nodes: Vec<&'a str>,
    effect: Effect,
    pub time: u64,
    /// The period in which it may take writes.
    pub during: Range<u64>,
    healed: u64,
    /// If the servers are known to be dead, the time at which they are restarted.
    restart: Option<u64>,
    leader: Option<&'a str>,
    pub is_fault: bool,
    is_failover: bool,
}

/// What an incident does to its servers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    None,
    OutOfService,
    Kill,
    /// A failed sync discards the data that it could not write.
    DiskError,
    /// The first death after a disk error, at which data that the server still had in memory go missing.
    KillAfterDiskError,
    PowerLoss,
    LostDisk,
}

/// A server that has not recovered from an incident.
struct Hit<'a> {
    node: &'a str,
    effect: Effect,
    during: Range<u64>,
    restart: Option<u64>,
}

impl Effect {
    fn from_fault(kind: FaultKind, ends_servers: bool) -> Self {
        match kind {
            FaultKind::PowerLoss | FaultKind::Reboot => Self::PowerLoss,
            FaultKind::LoseEverything => Self::LostDisk,
            _ if Consequences::new(kind).disk == DiskEffect::Errors => Self::DiskError,
            _ if ends_servers => Self::Kill,
            FaultKind::Pause
            | FaultKind::Partition
            | FaultKind::Lag
            | FaultKind::Hold
            | FaultKind::Takeover => Self::OutOfService,
            _ => Self::None,
        }
    }

    fn cause(self) -> Option<LossCause> {
        match self {
            Self::None | Self::OutOfService => None,
            Self::Kill => Some(LossCause::Kill),
            Self::LostDisk => Some(LossCause::LoseEverything),
            Self::DiskError | Self::KillAfterDiskError | Self::PowerLoss => {
                Some(LossCause::PowerLoss)
            }
        }
    }

    /// Returns whether a rule for this cause applies. A power loss also kills the server.
    fn amounts_to(self, cause: LossCause) -> bool {
        self.cause().is_some_and(|own| own.includes(cause))
    }
}

/// Returns the cause of losses that a kind of fault amounts to on its own targets.
pub(super) fn cause_of(kind: FaultKind, ends_servers: bool) -> Option<LossCause> {
    Effect::from_fault(kind, ends_servers).cause()
}

impl Incident<'_> {
    /// Returns whether a rule would apply if enough servers had been hit.
    pub fn matches(&self, loss: &PermittedLoss) -> bool {
        self.effect.cause().is_some_and(|cause| loss.covers(cause))
    }
}

impl ServerRecords {
    /// Returns the incidents in the order of their times. None lasts beyond `end`.
    pub fn incidents(&self, end: u64) -> Vec<Incident<'_>> {
        let by_fault = self.faults.iter().into_group_map_by(|record| record.fault);
        let intents = self
            .faults
            .iter()
            .filter(|record| record.step == Step::Intend && !record.traits().rolls_back);
        let faults = intents.map(|intent| self.fault(intent, &by_fault[&intent.fault], end));
        let exits = self.faults.iter().filter(|record| record.is_exit());
        let exits = exits.map(|exit| {
            let during = exit.time.saturating_sub(SUPERVISION_DELAY)..exit.time;
            self.death(&exit.targets, exit.time, during)
        });
        let restarts = self.recovery.iter().filter_map(|event| match &event.kind {
            EventKind::Restarted { node } => {
                let during = event.time..end.min(event.time + SUPERVISION_DELAY);
                Some(self.death(std::slice::from_ref(node), event.time, during))
            }
            _ => None,
        });
        let mut incidents = Vec::from_iter(faults.chain(exits).chain(restarts));
        incidents.sort_by_key(|incident| incident.time);
        incidents
    }

    fn fault<'a>(
        &'a self,
        intent: &'a FaultRecord,
        records: &[&'a FaultRecord],
        end: u64,
    ) -> Incident<'a> {
        let step = |step| records.iter().rfind(|record| record.step == step);
        let (effective, kind) = (step(Step::Effective), intent.kind);
        let healed = step(Step::Healed).or(step(Step::Failed));
        let healed = healed.map_or(end, |record| record.time);
        let death = effective.filter(|_| {
            matches!(
                kind,
                FaultKind::Kill
                    | FaultKind::Stop
                    | FaultKind::PowerLoss
                    | FaultKind::LoseEverything
            )
        });
        let targets = records.iter().flat_map(|record| &record.targets);
        let nodes = Vec::from_iter(targets.map(String::as_str).unique());
        // A partition that lists most servers does not say which of them are cut off.
        let effect = if kind == FaultKind::Partition && self.is_majority(nodes.len()) {
            Effect::None
        } else if kind == FaultKind::RequestError {
            // The server may exit, but its disk loses nothing. Earlier releases did not record whether it did.
            let restarted = step(Step::Healed).and_then(|healed| healed.proof.get(RESTARTED));
            if restarted == Some(&false.into()) {
                Effect::None
            } else {
                Effect::Kill
            }
        } else {
            Effect::from_fault(kind, intent.traits().ends_servers)
        };
        let (number, time) = (intent.fault, intent.time);
        let may_fail_over = kind == FaultKind::Transfer
            || effective.is_some_and(|record| record.hit_leader || record.hit_majority);
        let is_failover = match step(Step::Healed)
            .and_then(|healed| TaskOutcome::from_proof(&healed.proof))
        {
            Some(TaskOutcome::Skipped) => false,
            // It may have been refused, or only its response may have been lost.
            Some(TaskOutcome::Failed) => {
                may_fail_over && !self.has_kept_leader(time..healed.saturating_add(SETTLING_TIME))
            }
            Some(TaskOutcome::Done) | None => may_fail_over,
        };
        Incident {
            name: format!("fault {number} ({kind} at {})", seconds(time)),
            nodes,
            effect,
            time,
            during: time..death.map_or(healed, |record| record.time),
            healed,
            restart: death.map(|_| step(Step::Heal).map_or(healed, |record| record.time)),
            leader: intent.leader.as_deref().or(self.leader_at(time)),
            is_fault: true,
            is_failover,
        }
    }

    fn death<'a>(&'a self, nodes: &'a [String], time: u64, during: Range<u64>) -> Incident<'a> {
        Incident {
            name: format!("the exit at {}", seconds(time)),
            nodes: nodes.iter().map(String::as_str).collect(),
            effect: Effect::Kill,
            time,
            healed: during.end,
            leader: self.leader_at(during.start),
            during,
            restart: None,
            is_fault: false,
            is_failover: false,
        }
    }

    fn leader_reports(&self) -> impl DoubleEndedIterator<Item = &Sample> {
        self.samples.iter().filter(|sample| sample.role == "leader")
    }

    fn leader_at(&self, time: u64) -> Option<&str> {
        let report = self.leader_reports().rfind(|sample| sample.time <= time);
        report.map(|sample| sample.node.as_str())
    }

    /// Returns whether the leader from before a period was seen to lead in it, and no other server was.
    fn has_kept_leader(&self, period: Range<u64>) -> bool {
        let reports = self
            .leader_reports()
            .filter(|sample| period.contains(&sample.time));
        let only_leader = reports.map(|sample| sample.node.as_str()).all_equal_value();
        only_leader.is_ok_and(|leader| self.leader_at(period.start) == Some(leader))
    }

    fn is_majority(&self, servers: usize) -> bool {
        2 * servers > self.nodes.len()
    }

    fn recovered_at(&self, node: &str, healed: u64) -> u64 {
        let recoveries = self.recovery.iter().filter(|event| {
            event.time >= healed
                && matches!(&event.kind, EventKind::Recovered { node: recovered } if recovered == node)
        });
        let times = recoveries.map(|event| event.time);
        times.fold(healed.saturating_add(SETTLING_TIME), u64::min)
    }

    /// Returns the incidents at which a rule permits a loss.
    pub fn crashes(
        &self,
        declared: &[PermittedLoss],
        incidents: &[Incident<'_>],
        end: u64,
    ) -> Vec<Crash> {
        let (mut crashes, mut hits) = (Vec::new(), Vec::<Hit<'_>>::new());
        let mut damaged_disks = BTreeSet::new();
        for incident in incidents {
            hits.retain(|hit| hit.during.end >= incident.time);
            let earlier = hits.len();
            for node in &incident.nodes {
                let effect = match incident.effect {
                    Effect::None => continue,
                    Effect::DiskError => {
                        damaged_disks.insert(*node);
                        Effect::DiskError
                    }
                    Effect::Kill if damaged_disks.remove(node) => Effect::KillAfterDiskError,
                    Effect::PowerLoss | Effect::LostDisk => {
                        damaged_disks.remove(node);
                        incident.effect
                    }
                    effect => effect,
                };
                hits.push(Hit {
                    node,
                    effect,
                    during: incident.during.start..self.recovered_at(node, incident.healed),
                    restart: incident.restart,
                });
            }
            if let Some(crash) = self.crash(declared, incident, &hits, earlier) {
                crashes.push(crash);
                // What all servers have lost is gone now, and cannot contribute to another loss.
                if hits.iter().unique_by(|hit| hit.node).count() == self.nodes.len() {
                    hits.iter_mut()
                        .for_each(|hit| hit.effect = Effect::OutOfService);
                }
            }
            let mut rules = declared.iter();
            if let Some(permits) = rules.find(|loss| loss.at.contains(&LossCause::Failover))
                && incident.is_failover
            {
                let until = end.min(incident.healed.saturating_add(SETTLING_TIME));
                let during = incident.time..until;
                let mut crash = Crash::new(&incident.name, during, permits, LossCause::Failover);
                crash.tested = Some(LossCause::Failover);
                crashes.push(crash);
            }
        }
        crashes
    }

    /// Applies the first rule whose servers have been hit. The hits from position `earlier` on are the incident's own.
    fn crash(
        &self,
        declared: &[PermittedLoss],
        incident: &Incident<'_>,
        hits: &[Hit<'_>],
        earlier: usize,
    ) -> Option<Crash> {
        let (permits, losing) = [
            LossCause::LoseEverything,
            LossCause::PowerLoss,
            LossCause::Kill,
        ]
        .into_iter()
        .find_map(|cause| {
            let losing = Vec::from_iter(hits.iter().filter(|hit| hit.effect.amounts_to(cause)));
            let is_news = |new: &Hit<'_>| {
                new.effect.amounts_to(cause)
                    || hits[..earlier].iter().all(|old| old.node != new.node)
            };
            if losing.is_empty() || !hits[earlier..].iter().any(is_news) {
                return None;
            }
            let permits = declared.iter().find(|loss| {
                loss.at.contains(&cause) && self.are_hit(loss.servers, incident, hits, &losing)
            })?;
            Some((permits, losing))
        })?;
        let effects = || losing.iter().map(|hit| hit.effect);
        let cause = if incident.effect == Effect::LostDisk {
            LossCause::LoseEverything
        } else if effects().any(|effect| effect.amounts_to(LossCause::PowerLoss)) {
            LossCause::PowerLoss
        } else {
            LossCause::Kill
        };
        let mut crash = Crash::new(&incident.name, incident.during.clone(), permits, cause);
        crash.first_hit = losing.iter().map(|hit| hit.during.start).min()?;
        crash.tested = if cause == LossCause::LoseEverything {
            Some(cause)
        } else if effects().all(|effect| effect == Effect::PowerLoss) {
            Some(LossCause::PowerLoss)
        } else if effects().all(|effect| effect != Effect::DiskError) {
            Some(LossCause::Kill)
        } else {
            None
        };
        // While all servers are dead, any response comes from before the crash.
        let restarts = self.nodes.iter().map(|node| {
            let own = hits.iter().filter(|hit| hit.node == node);
            own.filter_map(|hit| hit.restart).max().unwrap_or(0)
        });
        crash.visible_from = crash.visible_from.max(restarts.min()?);
        Some(crash)
    }

    /// `losing` are those of the `hits` that may have lost data.
    fn are_hit(
        &self,
        required: HitServers,
        incident: &Incident<'_>,
        hits: &[Hit<'_>],
        losing: &[&Hit<'_>],
    ) -> bool {
        let affected = hits.iter().unique_by(|hit| hit.node).count();
        let all = affected >= self.nodes.len()
            && self.is_majority(losing.iter().unique_by(|hit| hit.node).count());
        let is_leader = |hit: &Hit<'_>| Some(hit.node) == incident.leader;
        let is_replaced = |hit: &Hit<'_>| {
            let mut reports = self.leader_reports();
            reports.any(|sample| sample.node != hit.node && hit.during.contains(&sample.time))
        };
        match required {
            HitServers::Any => true,
            HitServers::Leader => self.is_majority(affected) || hits.iter().any(is_leader),
            HitServers::Majority => self.is_majority(affected),
            HitServers::ReturningLeader => {
                all || losing.iter().any(|hit| is_leader(hit) && !is_replaced(hit))
            }
            _ => all,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    /// Returns the records of one fault on n1, and of the leaders before and after it.
    fn records(kind: &str, proof: Value, leaders: [&str; 2]) -> ServerRecords {
        let faults = [("intend", 10), ("effective", 11), ("healed", 12)].map(|(step, time)| {
            let record = json!({"fault": 1, "step": step, "time": time, "kind": kind, "variant": "any", "targets": ["n1"], "hit_leader": true, "proof": proof});
            serde_json::from_value(record).unwrap()
        });
        let report = |(time, node): (u64, &str)| {
            serde_json::from_value(
                json!({"time": time, "node": node, "up": true, "role": "leader"}),
            )
            .unwrap()
        };
        ServerRecords {
            faults: faults.into(),
            samples: [5, 15].into_iter().zip(leaders).map(report).collect(),
            ..ServerRecords::default()
        }
    }

    #[test]
    fn a_failed_request_is_a_kill_only_if_the_server_died() {
        for (has_died, expected) in [(false, None), (true, Some(LossCause::Kill))] {
            let records = records("request-error", json!({RESTARTED: has_died}), ["n1"; 2]);
            assert_eq!(records.incidents(20)[0].effect.cause(), expected);
        }
    }

    #[test]
    fn a_task_that_was_skipped_or_refused_is_no_failover() {
        for (outcome, next_leader, expected) in [
            ("done", "n1", true),
            ("skipped", "n1", false),
            ("failed", "n1", false),
            ("failed", "n2", true),
        ] {
            let records = records(
                "maintenance",
                json!({"outcome": outcome}),
                ["n1", next_leader],
            );
            assert_eq!(records.incidents(20)[0].is_failover, expected, "{outcome}");
        }
    }
}
