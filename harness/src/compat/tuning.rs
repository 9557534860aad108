//! The entry points of the former planners of tunings, on top of the current one.

use super::spec::Spec;
use crate::campaigns::tune::Tuner;
use crate::campaigns::tune::design::{Candidates, Capacity, Planner, Speed};
use crate::exit::Result;
use crate::run::session::Session;
use results::tune::{Design, Sizing, Store, Tuning};
use std::path::PathBuf;
use systems::IntervalSetting;

/// Runs or resumes the tuning in a directory.
pub struct TuneEngine<'a> {
    pub base: &'a Spec,
    /// Has no effect: the system reports which value of the interval disables checkpoints.
    pub never: Option<String>,
    pub store: &'a Store,
    pub binary: Option<PathBuf>,
}

impl TuneEngine<'_> {
    pub async fn run(&self, session: &Session) -> Result<()> {
        let tuner = Tuner {
            base: &self.base.current(),
            store: self.store,
            binary: self.binary.clone(),
        };
        tuner.run(session).await
    }
}

/// Returns the most complete design that fits into the time.
pub fn lay_out(
    tuning: &Tuning,
    requested: &Design,
    candidates: &Candidates,
    speed: Speed,
) -> Design {
    let key = requested.only.as_ref().unwrap_or(&tuning.setting);
    let named = candidates
        .intervals
        .iter()
        .find(|setting| setting.key == key);
    let mut sizing = Sizing::default();
    sizing.state_bytes = requested.prefill_bytes;
    (sizing.faults, sizing.judged) = (vec![tuning.after], vec![tuning.after]);
    sizing.has_crashes = requested.method == results::tune::Method::Restarts;
    let planner = Planner {
        tuning,
        design: requested,
        sizing: &sizing,
        setting: *named
            .or(candidates.intervals.first())
            .unwrap_or(&IntervalSetting {
                key: "interval",
                unit: tuning.unit,
                from: tuning.from,
                to: tuning.to,
                never: None,
            }),
        candidates,
        capacity: Capacity::from_speed(speed),
    };
    planner.plan().expect("the disk has no limit").design
}

/// Returns the writes of a state in a tuning of an earlier release. Elections and maintenance add a few entries, which must not
/// trigger the next checkpoint.
pub fn writes_made(design: &Design) -> u64 {
    design.writes.saturating_sub((design.writes / 250).max(30))
}

/// Chooses the steps for a caller that restarts kept states itself.
pub mod steps {
    use results::trials::SUFFICIENT_PAIRS;
    use results::tune::{BASELINE, ControlledExperiment, Design, Factor, Method, Purpose, Tuning};
    use std::collections::BTreeSet;

    /// Duration of the load in the consistency check, in seconds.
    pub const CHECK_S: f64 = 8.0;

    #[derive(Clone, Debug, PartialEq)]
    pub enum TuningStep {
        /// Write the state of a variant.
        State(usize),
        /// Rounds with these numbers, each with a recovery of these variants.
        Rounds(std::ops::Range<u32>, Vec<usize>),
        /// A run of a variant whose history is checked for consistency.
        Check(usize),
    }

    /// Returns the variants that are always tried.
    pub fn screened(design: &Design) -> BTreeSet<usize> {
        let levels = design.factors.iter().flat_map(Factor::screened);
        levels
            .map(|level| level.variant)
            .chain([BASELINE])
            .collect()
    }

    /// Returns the next step, or `None` if the tuning is done. `has_state` reports whether a variant can be restarted.
    pub fn next(
        tuning: &Tuning,
        design: &Design,
        has_state: impl Fn(usize) -> bool,
    ) -> Option<TuningStep> {
        let purposes = || tuning.trials.iter().filter_map(|trial| trial.purpose);
        let rounds = purposes().filter_map(|purpose| match purpose {
            Purpose::Recovery { round, .. } => Some(round),
            _ => None,
        });
        let (done, variants) = (rounds.max().unwrap_or(0), Vec::from_iter(screened(design)));
        if (done as usize) < SUFFICIENT_PAIRS && tuning.left_s() > 2.0 * CHECK_S {
            let missing = variants
                .iter()
                .find(|variant| design.method == Method::Restarts && !has_state(**variant));
            return Some(missing.map_or_else(
                || TuningStep::Rounds(done + 1..done + 2, variants.clone()),
                |variant| TuningStep::State(*variant),
            ));
        }
        let variant = ControlledExperiment::new(tuning, design)
            .chosen
            .unwrap_or(BASELINE);
        let is_checked = purposes().any(|purpose| purpose == Purpose::Check { variant });
        (design.method == Method::Restarts && done > 0 && !is_checked && tuning.left_s() >= CHECK_S)
            .then_some(TuningStep::Check(variant))
    }
}

/// Plans a tuning without a design, one run at a time.
pub mod plan {
    use super::{Candidates, Speed, lay_out};
    use results::sweep::Scenario;
    use results::tune::{Design, Method, Tuning, TuningResult};
    use std::time::Duration;

    pub use PlannedTrial as Attempt;

    const FAULTS: u32 = 5;
    const RUNS_PER_SETTING: usize = 4;
    const GAP: Duration = Duration::from_millis(1_500);

    /// A planned run.
    #[derive(Clone, Debug, PartialEq)]
    pub struct PlannedTrial {
        /// The value of the setting; `None` disables checkpoints.
        pub number: Option<u64>,
        pub scenario: Scenario,
        pub faults: u32,
        /// Minimum time between two faults. A random time of up to `spread` is added.
        pub gap: Duration,
        pub spread: Duration,
        pub why: String,
    }

    /// Returns a run of the least measured interval, or `None` if the tuning is done or out of time. `overhead` is the time that a
    /// run needs besides its load.
    pub fn next(tuning: &Tuning, overhead: Duration) -> Option<PlannedTrial> {
        let requested = Design {
            method: Method::Runs,
            ..Design::default()
        };
        let candidates = Candidates {
            intervals: Vec::new(),
            others: Vec::new(),
        };
        let design = lay_out(tuning, &requested, &candidates, Speed::assumed(tuning));
        let runs = |number| {
            tuning
                .trials
                .iter()
                .filter(|trial| trial.number == number)
                .count()
        };
        let level = design.factors[0]
            .levels
            .iter()
            .min_by_key(|level| runs(level.number))?;
        let needs_loss = tuning.target.rpo_s.is_some()
            && runs(level.number) == 1
            && TuningResult::new(tuning).loss.is_none();
        let spread = Duration::try_from_secs_f64(level.log? / design.writes_per_s).ok()?;
        let duration = overhead + FAULTS * (2 * GAP + spread);
        let is_due =
            runs(level.number) < RUNS_PER_SETTING && duration.as_secs_f64() <= tuning.left_s();
        let (scenario, faults) = if needs_loss {
            (Scenario::PowerLoss, 1)
        } else {
            (tuning.after, FAULTS)
        };
        is_due.then(|| PlannedTrial {
            number: level.number,
            scenario,
            faults,
            gap: GAP,
            spread,
            why: "testing the least measured interval".into(),
        })
    }
}
