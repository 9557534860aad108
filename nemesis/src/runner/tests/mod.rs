//! Tests that execute plans on a fake cluster and check the resulting records.

mod disks;
mod each_fault;
mod scenarios;
mod schedules;
mod search;
mod whole_run;

use super::*;
use crate::cluster::links::Shape;
use crate::fakes::{FakeCluster, Flaw};
use crate::faults::archive::ArchiveVariant;
use crate::faults::clock::Jump;
use crate::faults::members::Change;
use crate::faults::slow_link::Quality;
use crate::planning::plan::Variant;
use crate::planning::schedule::Schedule;
use crate::{FaultJournal, FaultKind, Stream, Target};
use checker::history::faults::Step;
use serde_json::Value;

/// An observer that formats every record as a line: `1 kill of n1: effective, leader hit`.
#[derive(Default)]
struct Script {
    lines: Vec<String>,
    records: Vec<FaultRecord>,
    waits: usize,
    /// Countdown of calls until `is_steady` returns true.
    unsteady: usize,
    /// Countdown of calls until `has_written` returns true.
    read_only: usize,
    /// When another server takes over from a leader that was removed.
    failover_at: Option<Instant>,
}

impl Observer for Script {
    fn step(&mut self, record: &FaultRecord) {
        let step = serde_json::to_value(record.step).unwrap();
        let mut line = format!("{} {}", record.fault, record.kind);
        if !record.variant.is_empty() {
            line += &format!(" {}", record.variant);
        }
        line += &format!(
            " of {}: {}",
            record.targets.join(" "),
            step.as_str().unwrap()
        );
        if record.step == Step::Effective && record.hit_leader {
            line += ", leader hit";
        }
        if record.step == Step::Effective && record.hit_majority {
            line += ", majority hit";
        }
        if let Some(error) = &record.error {
            line += &format!(": {error}");
        }
        self.lines.push(line);
        self.records.push(record.clone());
    }

    fn waiting(&mut self, _why: &str) {
        self.waits += 1;
    }

    fn has_failed_over(&mut self, _removed: &NodeId, _since: u64) -> bool {
        self.failover_at.is_some_and(|at| Instant::now() >= at)
    }

    fn has_written(&mut self, _since: u64) -> bool {
        self.read_only = self.read_only.saturating_sub(1);
        self.read_only == 0
    }

    fn is_steady(&mut self) -> bool {
        self.unsteady = self.unsteady.saturating_sub(1);
        self.unsteady == 0
    }
}

struct Trial {
    cluster: FakeCluster,
    dir: tempfile::TempDir,
    script: Script,
    summary: ExecutionSummary,
}

impl Trial {
    fn script(&self) -> String {
        self.script.lines.join("\n")
    }

    /// Returns the proof in the first record of this step.
    fn proof(&self, step: Step) -> String {
        let record = self
            .script
            .records
            .iter()
            .find(|record| record.step == step);
        Value::Object(record.unwrap().proof.clone()).to_string()
    }
}

fn fault(number: u32, kind: FaultKind, target: Target) -> ScheduledFault {
    ScheduledFault::new(kind, target, 1000).with(|fault| {
        fault.number = number;
        fault.start_ms = 100;
        fault.pause_ms = 500;
    })
}

fn partition(shape: Shape, target: Target) -> ScheduledFault {
    fault(1, FaultKind::Partition, target)
        .with(|fault| fault.variant = Some(Variant::Partition(shape)))
}

fn plan(faults: Vec<ScheduledFault>) -> FaultPlan {
    let mut plan = FaultPlan {
        faults,
        ..FaultPlan::quiet(42, 5, Duration::from_secs(10))
    };
    plan.one_by_one();
    plan
}

/// Executes a plan with a supervisor of its own.
async fn run(
    plan: &FaultPlan,
    ctx: &Context,
    journal: &FaultJournal,
    stop: watch::Receiver<bool>,
    observer: &mut dyn Observer,
) -> ExecutionSummary {
    execute(plan, ctx, journal, stop, observer, &Supervisor::default()).await
}

/// Runs the plan on five nodes led by n1; `stop_after` sends the stop signal.
async fn trial(plan: &FaultPlan, flaws: &[Flaw], stop_after: Option<Duration>) -> Trial {
    trial_with_observer(plan, flaws, stop_after, Script::default()).await
}

async fn trial_with_observer(
    plan: &FaultPlan,
    flaws: &[Flaw],
    stop_after: Option<Duration>,
    mut script: Script,
) -> Trial {
    let cluster = FakeCluster::new(5);
    for flaw in flaws {
        cluster.enable_flaw(*flaw);
    }
    let dir = tempfile::tempdir().unwrap();
    let ctx = cluster.context(dir.path());
    let journal = FaultJournal::create(dir.path()).unwrap();
    let (sender, stop) = watch::channel(false);
    let signal = async {
        if let Some(after) = stop_after {
            tokio::time::sleep(after).await;
            sender.send(true).unwrap();
        }
    };
    let running = run(plan, &ctx, &journal, stop, &mut script);
    let (summary, ()) = tokio::join!(running, signal);
    Trial {
        cluster,
        dir,
        script,
        summary,
    }
}

fn members(change: Change, target: Target) -> ScheduledFault {
    fault(1, FaultKind::Members, target)
        .with(|fault| fault.variant = Some(Variant::Members(change)))
}
