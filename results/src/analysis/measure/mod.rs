//! Computes the metrics of a run from its records. Each submodule computes one group of metrics.
//!
//! Start at [`measure`], which builds `results.json`. Times are in milliseconds, and keys include the unit. A value
//! that could not be measured is null and comes with a reason; it is never guessed.

mod availability;
mod checkpoints;
mod conclusion;
mod exercise;
mod faults;
mod gates;
mod growth;
mod in_step;
mod latency;
mod margin;
mod milestones;
mod observed;
mod onset;
mod pace;
mod quantiles;
mod rejoin;
mod restoration;
mod restore;
mod returns;
mod rpo;
mod rto;
#[cfg(test)]
mod simulated_tests;
mod steady;
mod stored;
mod writes;

pub use availability::{Availability, Lane, Outage, Outages};
pub(crate) use availability::{STALLED, served};
use checkpoints::checkpoints_since;
pub use checkpoints::{CheckpointMetrics, Checkpoints};
pub use faults::{FaultLifecycle, FaultSummary, lifecycles};
pub(crate) use gates::deciding_check;
pub use gates::{Gate, overall, overall_reason};
pub use in_step::InStep;
pub use latency::Latency;
pub(crate) use latency::{Pacing, completions, successes};
pub use margin::{Margin, Race};
pub use milestones::{Milestone, MilestoneKind};
pub(crate) use observed::{Observed, RecoveryStep};
pub use onset::Onset;
pub use quantiles::{Distribution, Quantiles};
pub use rejoin::MIN_LOOP_INSTALLS;
pub(crate) use returns::installs;
pub use returns::{CatchUp, CatchUpMethod};
pub use rpo::Rpo;
pub use rto::{KindRto, Recovery, Rto, RtoReport};
pub use steady::Rate;

use crate::records::conclusion::Conclusion;
use crate::records::machine_failure::MachineFailure;
use crate::records::recorded::{Marks, Method, Recorded, Run};
use crate::records::run_interval::RunInterval;
use checker::{Phase, Validity, Verdict};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The contents of `results.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Results {
    /// The format number of the run's directory. Results that were read have been converted to the current one.
    #[serde(skip_deserializing, default = "Results::format")]
    pub format: u32,
    pub valid: Validity,
    /// One line that states why the run is not valid, or what it showed.
    pub reason: String,
    /// The failure of our machine or harness that left the run undecided. Such a run says nothing about the store, so a
    /// series neither uses its metrics nor counts it as an attempt. It is set only if `valid` is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine_failure: Option<MachineFailure>,
    /// What the run was asked to judge. It is derived from the checks and the gates, and `valid` is its status.
    #[serde(default)]
    pub conclusion: Conclusion,
    pub seed: u64,
    pub system: String,
    pub workload: String,
    pub nemesis: Vec<String>,
    pub ops: Ops,
    pub checks: BTreeMap<String, Verdict>,
    pub latency: Latency,
    pub availability: Availability,
    pub rto: RtoReport,
    pub rpo: Rpo,
    pub faults: Vec<FaultSummary>,
    /// Whether a client received a wrong response before any fault had begun.
    #[serde(skip)]
    pub is_wrong_before_faults: bool,
    /// Time from the request for a fault until it took effect, by kind of fault.
    #[serde(default)]
    pub onset: BTreeMap<String, Onset>,
    #[serde(default)]
    pub checkpoints: Checkpoints,
    pub gates: BTreeMap<String, Gate>,
    pub run: Run,
    /// The phase boundaries, in nanoseconds since the start of the run.
    pub marks: Marks,
    /// The measurement parameters, in nanoseconds and ratios.
    pub method: Method,
}

/// The number of client operations with each outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ops {
    pub ok: u64,
    pub fail: u64,
    /// Operations with an unknown outcome, including those that never completed.
    pub info: u64,
}

/// Computes the metrics and the overall verdict of a run.
pub fn measure(recorded: &Recorded) -> Results {
    let fault_lifecycles = faults::lifecycles(recorded);
    let ops = Ops::from_events(&recorded.history.events);
    let writes = writes::Writes::from_run(recorded);
    let outages = writes.outages(&fault_lifecycles);
    let rtos = rto::measure_each(&rto::Evidence {
        recorded,
        lifecycles: &fault_lifecycles,
        writes: &writes,
        outages: &outages,
    });
    let mut faults = faults::summaries(recorded, &fault_lifecycles, rtos);
    faults.iter_mut().for_each(restore::complete);
    let mut run = recorded.run.clone();
    run.not_exercised = exercise::not_exercised(recorded, &faults);
    let (pacing, missed_rate) = pace::assess(recorded, recorded.rate);
    // The records may come from earlier results.
    run.remarks
        .extend(missed_rate.filter(|remark| !recorded.run.remarks.contains(remark)));
    let gates = gates::gates(recorded, &fault_lifecycles, &faults, &ops);
    let first_wrong_ms = crate::records::story::Story::first_wrong_response_ms(recorded);
    let is_wrong_before_faults =
        first_wrong_ms.is_some_and(|ms| faults.iter().all(|fault| ms < fault.intend_ms));
    let mut results = Results {
        is_wrong_before_faults,
        format: Results::format(),
        valid: overall(recorded.verdicts.values(), gates.values()),
        reason: overall_reason(&recorded.verdicts, &gates, &faults),
        machine_failure: None,
        conclusion: Conclusion::default(),
        seed: recorded.run.seed,
        system: recorded.run.system.clone(),
        workload: recorded.run.workload.clone(),
        nemesis: recorded.run.nemesis.clone(),
        ops,
        checks: recorded.verdicts.clone(),
        latency: latency::latency(recorded, recorded.rate, pacing),
        availability: availability::availability(recorded, &outages),
        rto: RtoReport::default(),
        rpo: rpo::rpo(recorded),
        faults,
        onset: BTreeMap::new(),
        checkpoints: checkpoints_since(recorded, 0),
        gates,
        run,
        marks: recorded.marks,
        method: recorded.method,
    };
    results.sum_up_faults();
    results.conclude();
    results
}

impl Results {
    /// Parses `results.json`. Aggregates over faults are recomputed, so that older results follow the current
    /// definitions.
    pub fn parse(json: &str) -> serde_json::Result<Self> {
        let mut results: Self = serde_json::from_str(json)?;
        crate::migrate::run(&mut results.run);
        results.sum_up_faults();
        results.conclude();
        Ok(results)
    }

    /// Returns the duration of the load phase.
    pub(crate) fn load_seconds(&self) -> f64 {
        self.marks.load_end.saturating_sub(self.marks.load_start) as f64 / 1e9
    }

    fn sum_up_faults(&mut self) {
        self.rto = rto::report(&self.observed());
        self.onset = onset::by_kind(&self.faults);
    }

    pub(crate) fn observed(&self) -> Observed<'_> {
        Observed {
            faults: &self.faults,
            marks: &self.marks,
            method: &self.method,
            reporting: self
                .checkpoints
                .by_node
                .keys()
                .map(String::as_str)
                .collect(),
        }
    }
}

impl RunInterval {
    /// Computes the metrics of this interval. It has the verdict of the whole run, unless that is unknown only because a fault outside
    /// the interval has missed its purpose.
    pub fn measure(&self, part: &Recorded, whole: &Results) -> Results {
        let own = measure(part);
        let (mut valid, mut reason, mut gates) =
            (whole.valid, whole.reason.clone(), whole.gates.clone());
        for name in gates::OF_SINGLE_FAULTS {
            let has_failed = gates.get(name).is_some_and(|gate| !gate.passed);
            if has_failed && valid == Validity::Unknown {
                gates.insert(name.to_owned(), own.gates[name].clone());
                valid = overall(whole.checks.values(), gates.values());
                reason = overall_reason(&whole.checks, &gates, &own.faults);
            }
        }
        let mut results = Results {
            valid,
            reason,
            machine_failure: (valid == Validity::Unknown)
                .then(|| whole.machine_failure.clone())
                .flatten(),
            gates,
            checkpoints: checkpoints_since(part, self.from),
            ..own
        };
        results.conclusion = results.list_items(&whole.checks);
        results
    }
}

impl Ops {
    fn from_events<'a>(events: impl IntoIterator<Item = &'a checker::Event>) -> Self {
        let mut ops = Ops::default();
        let mut invoked = 0;
        for event in events {
            match event.phase {
                Phase::Invoke => invoked += 1,
                Phase::Ok(_) => ops.ok += 1,
                Phase::Fail(_) => ops.fail += 1,
                Phase::Info(_) => ops.info += 1,
            }
        }
        // Operations that were still pending when the run ended also have an unknown outcome.
        ops.info += u64::saturating_sub(invoked, ops.ok + ops.fail + ops.info);
        ops
    }
}

/// Converts nanoseconds to milliseconds, rounded to microseconds. More digits would only be noise.
pub(crate) fn ms(nanoseconds: u64) -> f64 {
    (nanoseconds as f64 / 1e3).round() / 1e3
}

/// Returns the time from `from` to `to` in milliseconds.
pub(crate) fn ms_between(from: u64, to: u64) -> f64 {
    ms(to.saturating_sub(from))
}
