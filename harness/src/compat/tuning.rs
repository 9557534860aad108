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
