//! Tuning: controlled trials, until the answer can't change any more or the time is over.
//!
//! [`design`] lays out what is varied, [`steps`] says what to do next, `trials` does it, and `restarts` starts clusters again
//! from the folders that `mirror` keeps. [`plan`] goes on with tunings of earlier versions.

pub mod design;
mod first_write;
mod mirror;
pub mod plan;
#[cfg(test)]
mod planted;
mod restarts;
#[cfg(test)]
mod simulated;
pub mod steps;
mod trials;

use crate::campaigns::sweep::grid::Point;
use crate::campaigns::sweep::maker::Maker;
use crate::campaigns::sweep::queue::Task;
use crate::campaigns::sweep::schedule::{self, QUIET, Schedule};
use crate::campaigns::sweep::shared::PlannedRun;
use crate::campaigns::sweep::spec::SweepSpec;
use crate::exit::Result;
use crate::run::prepare;
use crate::run::session::Session;
use crate::spec::Span;
use crate::spec::{Setting, Spec};
use plan::PlannedTrial;
use results::sweep::{Cell, Interval};
use results::tune::{Store, Trial, Tuning};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// A tuning that goes on in its folder.
pub struct TuneEngine<'a> {
    /// The test that all runs are made from.
    pub base: &'a Spec,
    /// The value with which no checkpoint comes.
    pub never: Option<String>,
    pub store: &'a Store,
    pub binary: Option<PathBuf>,
}

impl TuneEngine<'_> {
    /// Until there is an answer, the time is over, or it is interrupted.
    pub async fn run(&self, session: &Session) -> Result<()> {
        let begun = Store::read(self.store.path())?;
        let (runs, program) = (self.store.runs(), begun.program);
        let mut maker = Maker::new(self.store.path(), runs, self.binary.clone(), program);
        if begun.design.is_some() {
            return trials::run(self, session, maker).await;
        }
        loop {
            let tuning = Store::read(self.store.path())?;
            let besides = maker.total(Duration::ZERO);
            let Some(attempt) = plan::next(&tuning, besides) else {
                return Ok(());
            };
            let number = tuning.trials.len() as u32 + 1;
            let (point, planned) = self.test(&tuning, &attempt, number)?;
            let cell = &point.cell;
            session.progress().note(&format!(
                "{} left; run {number}, {}: {}",
                humantime::format_duration(Duration::from_secs(tuning.left_s() as u64)),
                attempt.why,
                crate::campaigns::sweep::grid::title(cell.scenario, &cell.settings)
            ));
            let began = Instant::now();
            let task = Task {
                cell: number,
                number: 1,
                faults: attempt.faults,
                seed: seed(&tuning, number),
            };
            let planned = PlannedRun::own(&point, task, planned);
            let made = maker.make_shared(session, &planned, task.seed).await?;
            let Some(repeat) = made.and_then(|mut made| made.pop()) else {
                return Ok(());
            };
            self.store.append(&Trial {
                cell: cell.clone(),
                number: attempt.number,
                seconds: began.elapsed().as_secs_f64(),
                repeat,
                purpose: None,
            })?;
        }
    }

    /// What a run is made from, and when its faults happen.
    fn test(
        &self,
        tuning: &Tuning,
        attempt: &PlannedTrial,
        number: u32,
    ) -> Result<(Point, Schedule)> {
        let mut spec = self.base.clone();
        spec.quiet.0 = spec.quiet.0.min(QUIET);
        let value = match (attempt.number, &self.never) {
            (Some(number), _) => tuning.unit.text(number),
            (None, Some(never)) => never.clone(),
            (None, None) => tuning.unit.text(tuning.to),
        };
        let settings = BTreeMap::from([(tuning.setting.clone(), value.clone())]);
        spec.settings.insert(tuning.setting.clone(), Setting(value));
        let pace = SweepSpec {
            warmup: Span(Duration::from_secs(1)),
            gap: Span(attempt.gap),
            ..SweepSpec::default()
        };
        let seed = seed(tuning, number);
        let planned = schedule::schedule(
            &pace,
            attempt.scenario,
            attempt.faults,
            attempt.spread,
            seed,
        );
        let checked = prepare::check(spec.clone(), self.binary.clone())?;
        let guarantees = checked.system.guarantees();
        let cell = Cell {
            number,
            scenario: attempt.scenario,
            settings,
            interval: match attempt.number {
                Some(_) => guarantees.interval,
                None => Some(Interval::Never),
            },
            durability: guarantees.durability,
            wanted: attempt.faults,
        };
        let point = Point {
            cell,
            spec,
            recoveries: attempt.faults,
            per_run: attempt.faults,
            common: None,
        };
        Ok((point, planned))
    }
}

fn seed(tuning: &Tuning, number: u32) -> u64 {
    workloads::seed::derive(tuning.seed, &format!("run {number}")) % 1_000_000_000
}

#[deprecated(note = "it is called TuneEngine")]
pub type Engine<'a> = TuneEngine<'a>;
