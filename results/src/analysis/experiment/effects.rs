//! The effect of each setting of a tuning on the recovery time, from the pairs of trials within its rounds.

use crate::analysis::statistics::mean;
use crate::analysis::trials::Effect;
use crate::records::experiment::{BASELINE, Experiment, Metric, Variant};
use itertools::Itertools;
use std::collections::BTreeMap;

/// A difference below this cannot be told from the jitter of a restart.
const RESOLUTION_MS: f64 = 1.0;

impl Experiment {
    /// Compares the current variant with each one that differs from it in a single setting, after the first judged fault.
    pub fn effects(&self) -> Vec<Effect> {
        let current_ms = self.recovery_ms_by_round(BASELINE);
        let effect = |(position, variant): (usize, &Variant)| {
            let current = &self.variants[BASELINE].settings;
            let changes = variant
                .settings
                .iter()
                .filter(|(key, value)| current.get(*key) != Some(value));
            let (key, value) = changes.exactly_one().ok()?;
            let pairs = self.recovery_ms_by_round(position).into_iter();
            let pairs = pairs.filter_map(|(round, ms)| Some((*current_ms.get(&round)?, ms)));
            let from = current.get(key).map_or("default", String::as_str);
            Effect::estimate(
                [key, from, value],
                "recovery_ms",
                &pairs.collect_vec(),
                RESOLUTION_MS,
            )
        };
        self.variants
            .iter()
            .enumerate()
            .filter_map(effect)
            .collect()
    }

    /// Returns the mean recovery time of each round in which all recoveries of a variant were measured.
    fn recovery_ms_by_round(&self, variant: usize) -> BTreeMap<u32, f64> {
        let mut rounds = BTreeMap::new();
        for cell in &self.cells {
            if cell.variant != variant || self.judged.first() != Some(&cell.fault) {
                continue;
            }
            for trial in self.trials_of(cell.number) {
                let times = trial.readings(Metric::recovery_from(cell.fault));
                let times_s: Option<Vec<f64>> = times.map(|time| time.estimate()).collect();
                if let Some(seconds) = times_s.as_deref().and_then(mean) {
                    rounds.insert(trial.round, 1e3 * seconds);
                }
            }
        }
        rounds
    }
}
