//! Decides how many checkpoint cycles a store completes before the crash of a trial.
//!
//! A fresh clone would always crash at the same place in any longer cycle, such as that of a store that merges its incremental
//! checkpoints. So the rounds crash it at different ages.

use super::crashes::CrashTrial;
use crate::exit::Result;
use crate::experiment::crash::{Overrun, Writer};
use crate::experiment::tune::design::AGEING_SHARE;
use results::experiment::Design;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The checkpoints before the crash of each round, if there is time. They are spread over the round numbers at which stores merge.
const AGES: [u32; 10] = [0, 7, 19, 31, 3, 15, 39, 9, 23, 49];
/// The time for them grows with each round, up to this many times that of the second.
const MAX_TIME_STEPS: u32 = 6;

/// How the cycles of each variant were seen to end.
#[derive(Default)]
pub(super) struct Overruns(BTreeMap<usize, Seen>);

struct Seen {
    /// The variant's interval, in writes.
    interval: f64,
    overruns: Vec<Overrun>,
}

impl Overruns {
    fn add(&mut self, variant: usize, interval: f64, overrun: Overrun) {
        let overruns = Vec::new();
        let seen = self.0.entry(variant).or_insert(Seen { interval, overruns });
        seen.overruns.push(overrun);
    }

    /// Returns the median overrun of a variant, because a crash cannot aim at a rare one. One that never ended takes precedence.
    fn typical(&self, variant: usize) -> Option<Overrun> {
        let mut overruns = self.0.get(&variant)?.overruns.clone();
        overruns.sort_by_key(|overrun| overrun.time);
        let unended = overruns.iter().find(|overrun| !overrun.has_ended);
        unended.or(overruns.get(overruns.len() / 2)).copied()
    }

    /// Returns the longest overrun of the shorter intervals, in variants that are otherwise the same. A store that keeps to those
    /// keeps to a longer one too, and its checkpoints take about as long.
    fn of_shorter(
        &self,
        design: &Design,
        key: &str,
        variant: usize,
        interval: f64,
    ) -> Option<Overrun> {
        let others = |variant: usize| {
            design.variants[variant]
                .iter()
                .filter(|(name, _)| *name != key)
        };
        let shorter = self.0.iter().filter(|(other, seen)| {
            seen.interval <= interval && others(**other).eq(others(variant))
        });
        let overruns = shorter.filter_map(|(other, _)| self.typical(*other));
        overruns
            .filter(|overrun| overrun.has_ended)
            .max_by_key(|overrun| overrun.writes)
    }
}

impl CrashTrial<'_> {
    /// Completes the cycles that precede the crash, and tells the writer how a cycle ends. Returns their number, if they can be seen.
    pub(super) async fn age(&self, writer: &Writer<'_>) -> Result<Option<u32>> {
        let (design, overruns) = (self.tail.design, &self.trials.overruns);
        let of_shorter = |interval| {
            overruns
                .borrow()
                .of_shorter(design, self.tail.setting.key, self.variant, interval)
        };
        let Some(interval) = writer.rehearsable_interval().await else {
            let interval = writer.interval(self.checked.spec.prefill.0);
            writer.expect_overrun(interval.and_then(of_shorter));
            return Ok(None);
        };
        let inherited = of_shorter(interval).filter(|overrun| !overrun.matters_to(interval));
        let expected = || overruns.borrow().typical(self.variant).or(inherited);
        // A slow checkpoint leaves a part of the next log behind, so the cycle of the crash must follow another.
        let min_age = match expected() {
            Some(overrun) => u32::from(overrun.has_ended && overrun.matters_to(interval)),
            None => 1,
        };
        let max_age = AGES[(self.round as usize - 1) % AGES.len()];
        let steps = (self.round - 1).min(MAX_TIME_STEPS);
        let end = Instant::now() + Duration::from_secs_f64(AGEING_SHARE * design.trial_s) * steps;
        let mut cycle = Duration::from_secs_f64(
            interval / design.max_writes_per_s.unwrap_or(design.writes_per_s),
        );
        let mut age = 0;
        while expected().is_none_or(|overrun| overrun.has_ended) {
            let has_time = age < max_age && Instant::now() + cycle <= end;
            if age >= min_age && !has_time {
                break;
            }
            let start = Instant::now();
            let overrun = writer.rehearse().await?;
            cycle = start.elapsed();
            age += u32::from(overrun.has_ended);
            overruns.borrow_mut().add(self.variant, interval, overrun);
        }
        writer.expect_overrun(expected());
        Ok(Some(age))
    }
}
