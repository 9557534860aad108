//! What the trials of a design come to: which factors change a recovery, and which variant to take.

use super::answer::Outcome;
use super::model::SHARE;
use super::tested::{Miss, Tested};
use crate::analysis::trials::Effect;
use crate::records::sweep::Durability;
use crate::records::tune::{Design, Factor, Level, Method, STATE_SIZE, TODAY, Tuning};
use checker::history::promises::Unit;
use itertools::Itertools;
use serde::{Deserialize, Serialize};

/// Recoveries are timed no finer than this.
const RESOLUTION_MS: f64 = 10.0;
/// A log of this share of its interval is about as long as it gets.
const NEARLY_FULL: f64 = 0.75;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Controlled {
    /// Today's variant first, then by factor.
    pub tested: Vec<Tested>,
    /// Of each level that was tried, against the first screened one of its factor.
    pub effects: Vec<Effect>,
    /// The place of the factor that is tuned: the interval with the greatest effect.
    pub tuned: Option<usize>,
    /// Whether that was shown to change a recovery.
    pub matters: bool,
    /// What one more entry in the log adds, where the interval matters.
    pub ms_per_entry: Option<f64>,
    /// The variant to take.
    pub chosen: Option<usize>,
    pub outcome: Outcome,
}

impl Controlled {
    pub fn of(tuning: &Tuning, design: &Design) -> Self {
        let tested = |variant| Tested::of(tuning, design.method, variant);
        let mut found = Self {
            tested: (0..design.variants.len()).filter_map(tested).collect(),
            ..Self::default()
        };
        let effects = design
            .factors
            .iter()
            .flat_map(|factor| found.effects_of(factor));
        found.effects = effects.collect();
        found.tuned = found.strongest(design);
        let tuned = found.factor(design);
        found.matters =
            tuned.is_some_and(|factor| found.effect(factor).is_some_and(Effect::differs));
        for one in &mut found.tested {
            one.name = name(design, tuned, one.variant);
        }
        if let Some(factor) = tuned.filter(|factor| factor.unit.is_some()) {
            found.allow_for_logs(tuning, design, factor);
        }
        found.tested.iter_mut().for_each(|one| one.judge(tuning));
        if let Some(factor) = tuned {
            found.choose(factor);
            if found.outcome == Outcome::Indifferent
                && found.may_hide_a_miss(tuning, design, factor)
            {
                (found.outcome, found.chosen) = (Outcome::Unsure, None);
            }
        }
        found
    }

    /// The one that is tuned.
    pub fn factor<'a>(&self, design: &'a Design) -> Option<&'a Factor> {
        design.factors.get(self.tuned?)
    }

    pub fn variant(&self, variant: usize) -> Option<&Tested> {
        self.tested.iter().find(|one| one.variant == variant)
    }

    /// The levels of a factor that were tried, in their order.
    pub fn levels<'a>(&'a self, factor: &'a Factor) -> Vec<(&'a Level, &'a Tested)> {
        let levels = factor.levels.iter();
        levels
            .filter_map(|level| Some((level, self.variant(level.variant)?)))
            .collect()
    }

    /// Those of the factor that is tuned.
    pub(crate) fn tuned_levels<'a>(&'a self, design: &'a Design) -> Vec<(&'a Level, &'a Tested)> {
        self.factor(design)
            .map_or(Vec::new(), |factor| self.levels(factor))
    }

    pub fn effect_at(&self, factor: &Factor, level: &Level) -> Option<&Effect> {
        self.effects
            .iter()
            .find(|effect| effect.of == factor.name && effect.to == level.value)
    }

    /// What the screening says of a factor: the greatest effect that was shown, or else the one with the widest interval.
    pub fn effect(&self, factor: &Factor) -> Option<&Effect> {
        let effects = factor
            .screened()
            .filter_map(|level| self.effect_at(factor, level));
        effects.max_by(|a, b| {
            shown(a)
                .total_cmp(&shown(b))
                .then(a.at_most().total_cmp(&b.at_most()))
        })
    }

    fn effects_of(&self, factor: &Factor) -> Vec<Effect> {
        let levels = self.levels(factor);
        let Some((base, before)) = levels.iter().find(|(level, _)| level.screened) else {
            return Vec::new();
        };
        let others = levels
            .iter()
            .filter(|(level, _)| level.variant != base.variant);
        let effects = others.filter_map(|(level, after)| {
            let pairs = before
                .rounds
                .iter()
                .filter_map(|(round, ms)| Some((*ms, *after.rounds.get(round)?)));
            let what = [&*factor.name, &base.value, &level.value];
            Effect::of(what, "recovery_ms", &Vec::from_iter(pairs), RESOLUTION_MS)
        });
        effects.collect()
    }

    fn strongest(&self, design: &Design) -> Option<usize> {
        let factors = design.factors.iter().enumerate();
        let tunable = factors.filter(|(_, factor)| {
            factor.unit.is_some() || design.only.as_ref() == Some(&factor.name)
        });
        let size = |factor| self.effect(factor).map_or(0.0, shown);
        // Of equal ones the first.
        tunable
            .rev()
            .max_by(|(_, a), (_, b)| size(a).total_cmp(&size(b)))
            .map(|(at, _)| at)
    }

    /// A state is planned to end just before a checkpoint. Where it did not, or nobody knows, its recoveries flatter the
    /// setting: what the rest of the log would take is added.
    fn allow_for_logs(&mut self, tuning: &Tuning, design: &Design, factor: &Factor) {
        let line = self.line(design, factor);
        self.ms_per_entry = line.map(|(_, slope)| slope);
        for one in &mut self.tested {
            let Some(level) = factor.level_of(one.variant) else {
                continue;
            };
            if factor.unit == Some(Unit::Entries)
                && design.method == Method::Restarts
                && self.matters
            {
                one.log = one.log.or(level.log.map(|log| log as u64));
            }
            let interval = level.interval.unwrap_or(f64::INFINITY);
            let is_full = one
                .log
                .is_some_and(|log| log as f64 >= NEARLY_FULL * interval);
            match line.filter(|_| interval.is_finite()) {
                Some((empty, slope)) if !is_full => {
                    one.computed_ms = match one.log {
                        Some(log) => slope * (SHARE * interval - log as f64),
                        None => (empty + slope * SHARE * interval - one.median_ms).max(0.0),
                    };
                    one.p95_ms += one.computed_ms;
                }
                None if self.matters && NEARLY_FULL * interval > design.writes as f64 => {
                    one.misses.push(Miss::Unbounded)
                }
                _ => {}
            }
            let at_stake_s = interval / design.writes_per_s;
            if tuning.durability == Some(Durability::Checkpointed)
                && tuning.target.rpo_s.is_some_and(|rpo| at_stake_s > rpo)
            {
                one.misses.push(Miss::Rpo);
            }
        }
    }

    /// A recovery without a log, and what an entry adds, by the two states of the screening.
    fn line(&self, design: &Design, factor: &Factor) -> Option<(f64, f64)> {
        let effect = self
            .effect(factor)
            .filter(|effect| effect.differs() && design.method == Method::Restarts)?;
        let point = |value: &str| {
            let level = factor.levels.iter().find(|level| level.value == value)?;
            let tested = self.variant(level.variant)?;
            Some((
                tested.log.map(|log| log as f64).or(level.log)?,
                tested.median_ms,
            ))
        };
        let ((short, ms), (long, _)) = (point(&effect.from)?, point(&effect.to)?);
        let slope = effect.difference / (long - short);
        (long > short && slope > 0.0).then_some((ms - slope * short, slope))
    }

    /// Whether today's interval is so much longer than the writes that an effect too small to be seen could break the RTO.
    pub fn may_hide_a_miss(&self, tuning: &Tuning, design: &Design, factor: &Factor) -> bool {
        let at_worst = || {
            let untried = factor.level_of(TODAY)?.interval? / design.writes as f64 - 1.0;
            Some(
                self.variant(TODAY)?.p95_ms + untried.max(0.0) * self.effect(factor)?.high.max(0.0),
            )
        };
        at_worst()
            .zip(tuning.target.rto_ms)
            .is_some_and(|(ms, rto)| ms > rto)
    }

    fn choose(&mut self, factor: &Factor) {
        let levels = self.levels(factor);
        let Some(today) = self.variant(TODAY) else {
            return;
        };
        // Recoveries that did not end give no pairs, and differ all the same.
        let differs = self.matters || levels.iter().any(|(_, one)| one.is_cut_off());
        if !differs && self.effect(factor).is_none() {
            return;
        }
        let mut tested = levels.iter().map(|(_, one)| *one);
        let keeps = |one: &&Tested| one.misses.is_empty();
        let chosen = match (differs, factor.unit) {
            (true, Some(_)) => tested.rfind(keeps),
            _ if keeps(&today) => Some(today),
            // Where the setting changes nothing, another value is in time by chance only.
            (false, _) if today.misses.contains(&Miss::Rto) => None,
            _ => tested.rfind(keeps),
        };
        let chosen = chosen.map(|one| one.variant);
        self.outcome = match chosen {
            Some(TODAY) if !differs => Outcome::Indifferent,
            Some(_) => Outcome::Found,
            None => Outcome::Impossible,
        };
        self.chosen = chosen;
    }
}

/// The size of an effect that was shown; of any other 0.
fn shown(effect: &Effect) -> f64 {
    match effect.differs() {
        true => effect.difference.abs(),
        false => 0.0,
    }
}

/// What a variant changes, as `--set` takes it. Today's is named by the setting that is tuned.
fn name(design: &Design, tuned: Option<&Factor>, variant: usize) -> String {
    let today = tuned.and_then(|factor| design.settings.get_key_value(&factor.name));
    let changes = design.variants[variant]
        .iter()
        .chain(today.filter(|_| variant == TODAY));
    let mut said = changes.map(|(key, value)| match key.as_str() {
        STATE_SIZE => format!("--{key} {value}"),
        _ if value.is_empty() || value.contains(' ') => format!("{key}=\"{value}\""),
        _ => format!("{key}={value}"),
    });
    crate::amounts::or_else(said.join(", "), "the present settings")
}
