//! Runs whole searches on the fake cluster in virtual time, with the real scheduler and the real steps.
//!
//! The simulated `bugs` do not end a round, so one search yields the time to each of them. `ablation` compares those times with
//! each heuristic switched off.

mod ablation;
mod bugs;

use crate::explore::{Episode, Explorer};
use crate::fakes::{FakeCluster, Timing};
use crate::runner::execute_round;
use crate::scenario::Scenario;
use crate::{FaultJournal, FaultPlan, Kind, Observer, ScheduledFault, Stream, Supervisor, Target};
use bugs::{BUGS, Facts};
use checker::history::faults::{FaultRecord, Step};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// The rounds are like those of the harness.
const ROUND_TIME: Duration = Duration::from_secs(20);
const SNAPSHOT_INTERVALS_MS: [u64; 5] = [300, 800, 500, 1_200, 200];
const OTHER_FAULTS: [Kind; 5] = [
    Kind::Kill,
    Kind::Pause,
    Kind::Partition,
    Kind::Members,
    Kind::Wipe,
];
const VERIFICATION_TIME: Duration = Duration::from_millis(300);
/// The time to prove that a server never starts again.
const PROOF_TIME: Duration = Duration::from_secs(15);

/// A kind of store.
#[derive(Clone, Copy)]
struct Profile {
    name: &'static str,
    nodes: usize,
    /// `snapshots` is the shortest interval that the store allows.
    timing: Timing,
    /// Whether every other power loss at a point leaves a server that never starts again.
    is_fragile: bool,
}

const FAST: Profile = Profile {
    name: "fast",
    nodes: 3,
    timing: Timing {
        start: Duration::from_millis(200),
        election: Duration::from_millis(600),
        snapshots: Duration::ZERO,
        retention: Duration::from_millis(100),
    },
    is_fragile: false,
};
const SLOW: Profile = Profile {
    name: "slow",
    timing: Timing {
        start: Duration::from_millis(1_000),
        election: Duration::from_millis(1_500),
        snapshots: Duration::from_secs(2),
        retention: Duration::from_secs(15),
    },
    ..FAST
};
const PROFILES: [Profile; 4] = [
    FAST,
    SLOW,
    Profile {
        name: "single",
        nodes: 1,
        ..FAST
    },
    Profile {
        name: "fragile",
        is_fragile: true,
        ..FAST
    },
];

/// What a search has done.
#[derive(Default)]
struct Outcome {
    /// The episodes in the order of their rounds, each with the time at which it ended.
    episodes: Vec<(Duration, Episode)>,
    /// When each bug first showed.
    found: BTreeMap<&'static str, Duration>,
}

struct Search {
    explorer: Explorer,
    profile: Profile,
    seed: u64,
    began: Instant,
    rounds: Cell<usize>,
    outcome: RefCell<Outcome>,
}

/// Runs a search for this time, with this many rounds side by side.
fn search(explorer: Explorer, profile: Profile, seed: u64, jobs: usize, time: Duration) -> Outcome {
    // The fake network cannot hold single requests.
    let is_possible =
        |scenario: &&Scenario| !["late-request", "late-snapshot"].contains(&scenario.name());
    if explorer.repeated_scenario().is_none() {
        explorer.set_scenarios(Scenario::built_in().filter(is_possible).cloned());
    }
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async {
        let search = Search {
            explorer,
            profile,
            seed,
            began: Instant::now(),
            rounds: Cell::new(0),
            outcome: RefCell::default(),
        };
        let job = async |_| {
            while search.began.elapsed() < time {
                search.round().await;
            }
        };
        futures::future::join_all((0..jobs).map(job)).await;
        search.outcome.into_inner()
    })
}

impl Search {
    async fn round(&self) {
        let (
            index,
            Profile {
                nodes, mut timing, ..
            },
        ) = (self.rounds.replace(self.rounds.get() + 1), self.profile);
        let mut stream = Stream::derive(self.seed, &format!("round {index}"));
        let explorer = self.explorer.fork();
        let is_quiet = nodes > 1 && index % 3 != 1;
        let wanted = crate::internal::plan_round(&explorer, true, is_quiet, &OTHER_FAULTS);
        let interval =
            Duration::from_millis(SNAPSHOT_INTERVALS_MS[index % SNAPSHOT_INTERVALS_MS.len()]);
        timing.snapshots = if wanted.has_rare_snapshots {
            30 * ROUND_TIME
        } else {
            timing.snapshots.max(interval)
        };
        let time = ROUND_TIME / if wanted.has_rare_snapshots { 2 } else { 1 };
        let mut plan = FaultPlan::quiet(stream.below(1 << 32), nodes, time);
        for kind in OTHER_FAULTS
            .into_iter()
            .filter(|kind| nodes > 1 || *kind == Kind::Kill)
        {
            if stream.coin() || wanted.kinds.contains(&kind) {
                plan.faults.push(other_fault(kind, nodes));
            }
        }
        stream.shuffle(&mut plan.faults);
        // A round is deployed and checked.
        sleep(2 * (timing.start + timing.election)).await;

        // The journal is synced after each record.
        let directory = tempfile::tempdir_in("/dev/shm")
            .or_else(|_| tempfile::tempdir())
            .unwrap();
        let cluster = FakeCluster::new(nodes);
        let ctx = cluster.context(directory.path());
        let journal = FaultJournal::create(directory.path()).unwrap();
        let (supervisor, (stop, is_stopped)) = (Supervisor::default(), watch::channel(false));
        let mut verifier = Verifier {
            cluster: cluster.clone(),
            recovered_at: None,
            fragility: self
                .profile
                .is_fragile
                .then(|| Stream::derive(plan.seed, "fragility")),
            failed_at: None,
            stop,
        };
        let began = self.began.elapsed();
        tokio::select! {
            biased;
            () = cluster.run_store(timing, explorer.load(), ctx.clock, is_quiet) => unreachable!(),
            summary = execute_round(&explorer, &plan, &ctx, &journal, is_stopped, &mut verifier, &supervisor) => {
                assert_eq!(summary.aborted, None);
            }
        }

        let (log, outcome) = (cluster.log(), &mut *self.outcome.borrow_mut());
        let episodes = explorer.take_round().episodes;
        for (time, line) in &log {
            crate::internal::record_log_line(&explorer, &episodes, *time, line);
        }
        let mut end = Duration::ZERO;
        for episode in episodes {
            let mut start = end;
            end += episode.took;
            if let Some((first, last)) = episode.schedule.first().zip(episode.schedule.last()) {
                start = Duration::from_millis(first.start_ms);
                end = Duration::from_millis(last.end_ms() + last.pause_ms);
            }
            let lines = log
                .iter()
                .filter(|(time, _)| (start..=end).contains(&Duration::from_nanos(*time)));
            let facts = Facts {
                episode: &episode,
                log: lines.map(|(_, line)| line.as_str()).collect(),
                nodes,
                has_rare_snapshots: wanted.has_rare_snapshots,
            };
            for bug in BUGS
                .iter()
                .filter(|bug| episode.is_verified && bug.shows(&facts, &mut stream))
            {
                let first = outcome.found.entry(bug.name).or_insert(Duration::MAX);
                *first = (began + end).min(*first);
            }
            outcome.episodes.push((began + end, episode));
        }
    }
}

fn other_fault(kind: Kind, nodes: usize) -> ScheduledFault {
    let target = if nodes > 1 {
        Target::Follower
    } else {
        Target::One
    };
    let mut fault = ScheduledFault::new(kind, target, 1_500);
    fault.variant = match kind {
        Kind::Partition => Some(crate::links::Shape::One.into()),
        Kind::Members => Some(crate::members::Change::RemoveAdd.into()),
        _ => None,
    };
    fault
}

/// Stands in for the harness's checks after each episode.
struct Verifier {
    cluster: FakeCluster,
    recovered_at: Option<Instant>,
    /// Present for a fragile store, to draw which power losses break it.
    fragility: Option<Stream>,
    failed_at: Option<Instant>,
    stop: watch::Sender<bool>,
}

impl Observer for Verifier {
    fn step(&mut self, record: &FaultRecord) {
        self.recovered_at = None;
        let is_dangerous = record.step == Step::Effective
            && record.kind == Kind::PowerLoss.name()
            && record.proof.contains_key("point");
        if is_dangerous && self.fragility.as_mut().is_some_and(Stream::coin) {
            self.failed_at.get_or_insert_with(Instant::now);
        }
    }

    fn has_verified(&mut self) -> bool {
        if let Some(failed_at) = self.failed_at {
            self.stop.send_replace(failed_at.elapsed() >= PROOF_TIME);
            return false;
        }
        self.cluster.has_recovered()
            && self.recovered_at.get_or_insert_with(Instant::now).elapsed() >= VERIFICATION_TIME
    }
}
