//! Lays out the variants of a tuning. `sized` does so for a tuning that starts from the user's state size.
//!
//! In the layout of this module, all variants get the same writes. Intervals are chosen so that the writes end shortly
//! before a checkpoint is due. Each variant therefore restarts with its longest log and has a checkpoint before that
//! log, as in production.

pub(super) mod sized;

use crate::run::prefill::VALUE;
use crate::spec::Size;
use results::tune::{Design, Factor, Level, Method, STATE_SIZE, Tuning, two_digits};
use std::collections::BTreeMap;
use systems::{IntervalSetting, System, Unit};

/// Share of the time budget for writing states. It includes `LATER_STATES` states for intervals tried after the
/// screening.
const WRITING_SHARE: f64 = 0.55;
const LATER_STATES: usize = 2;
/// The number of writes is planned for this speed, so that it does not depend on the noise of the pilot.
const ASSUMED_SPEED: Speed = Speed {
    deploy_s: 3.0,
    most_per_s: 1_500.0,
};
/// A slow store gets fewer writes if the states of the screening alone would exceed this share of the time.
const MAX_WRITING_SHARE: f64 = 0.65;
/// Seconds to kill a cluster and copy its directories.
const SAVE_STATE_S: f64 = 2.0;
/// The load stays below this share of the store's throughput, so that all variants can sustain it.
const HEADROOM: f64 = 0.8;
/// Range of the number of writes in a state, unless the user sets it.
const WRITES: std::ops::RangeInclusive<u64> = 500..=2_000_000;
/// For [`Method::Runs`]: the load of a run as a share of the time, and its minimum and maximum in seconds.
const RUN: (f64, f64, f64) = (1.0 / 30.0, 8.0, 120.0);
/// For each level, how many intervals fit into the writes of a state. The screening uses [`LONG`] and [`SHORT`].
const INTERVALS_PER_STATE: [u64; 8] = [LONG, 5, 10, SHORT, 50, 100, 200, 500];
const LONG: u64 = 2;
const SHORT: u64 = 20;
/// Intervals in bytes or seconds are imprecise, so their last cycle is filled only to this share.
const LAST_CYCLE_FILL: f64 = 0.85;
/// Approximate log overhead of a write, in bytes.
const ENTRY_BYTES: u64 = 64;

/// The settings of a system that may change a recovery.
pub struct Candidates {
    pub intervals: Vec<IntervalSetting>,
    pub others: Vec<(&'static str, Vec<String>)>,
}

/// The speed of a store, as measured by the pilot.
#[derive(Clone, Copy)]
pub struct Speed {
    pub deploy_s: f64,
    /// Maximum number of writes per second.
    pub most_per_s: f64,
}

impl Candidates {
    pub fn for_system(system: &dyn System) -> Self {
        Self {
            intervals: system.intervals(),
            others: system.recovery_settings(),
        }
    }
}

/// Returns the design with the most writes whose states fit into the time.
pub fn lay_out(
    tuning: &Tuning,
    requested: &Design,
    candidates: &Candidates,
    speed: Speed,
) -> Design {
    let with = |writes: u64, speed: Speed| {
        let rate = match requested.method {
            Method::Restarts => tuning
                .aimed_per_s
                .min(two_digits(HEADROOM * speed.most_per_s).max(2) as f64),
            Method::Runs => tuning.aimed_per_s,
        };
        let mut design = Design {
            writes,
            writes_per_s: rate,
            ..requested.clone()
        };
        while !requested.fixed_prefill && design.prefill_bytes / VALUE > writes * 2 / 5 {
            design.prefill_bytes /= 2;
        }
        let keys = design.prefill_bytes.div_ceil(VALUE);
        design.setup_s = speed.deploy_s + keys as f64 / speed.most_per_s + SAVE_STATE_S;
        design.load_s = writes.saturating_sub(keys) as f64 / rate;
        Layout { tuning, design }.build(candidates)
    };
    if let Some(writes) = requested.fixed_writes {
        return with(writes, speed);
    }
    let states_fit = |writes: u64, speed: Speed, later: usize, share: f64| {
        let design = with(writes, speed);
        let (states, state_s) = (
            super::steps::screened(&design).len() + later,
            design.setup_s + design.load_s,
        );
        // If deployment dominates, fewer writes save little.
        state_s <= 1.5 * (speed.deploy_s + SAVE_STATE_S)
            || states as f64 * state_s <= share * tuning.budget_s
    };
    let fits = |design: &Design| match requested.method {
        Method::Restarts => {
            states_fit(design.writes, ASSUMED_SPEED, LATER_STATES, WRITING_SHARE)
                && states_fit(design.writes, speed, 0, MAX_WRITING_SHARE)
        }
        Method::Runs => design.load_s <= (RUN.0 * tuning.budget_s).clamp(RUN.1, RUN.2),
    };
    let min_writes = if requested.fixed_prefill {
        requested.prefill_bytes / VALUE * 6 / 5
    } else {
        0
    };
    let round = (2..12).flat_map(|digits| [1, 2, 5].map(|first| first * 10u64.pow(digits)));
    let mut designs = round
        .filter(|writes| *writes >= min_writes.max(*WRITES.start()))
        .map(|writes| with(writes, speed));
    let smallest = designs.next().expect("a spec bounds the prefill");
    designs
        .take_while(|design| WRITES.contains(&design.writes) && fits(design))
        .last()
        .unwrap_or(smallest)
}

/// Returns the number of writes that are sent. Elections and maintenance add a few entries, which must not trigger the
/// next checkpoint.
pub fn writes_made(design: &Design) -> u64 {
    design.writes.saturating_sub((design.writes / 250).max(30))
}

type Changes = BTreeMap<String, String>;

struct Layout<'a> {
    tuning: &'a Tuning,
    design: Design,
}

impl Layout<'_> {
    fn build(mut self, candidates: &Candidates) -> Design {
        self.design.variants = vec![Changes::new()];
        let (only, values) = (self.design.only.clone(), self.design.values.clone());
        // An interval that is not passed to the servers is tried only if the user names it.
        let mut intervals = candidates.intervals.clone();
        intervals.retain(|setting| {
            self.current_value(setting.key).is_some() || only.as_deref() == Some(setting.key)
        });
        let is_selected = |key: &str| only.as_deref().is_none_or(|only| only == key);
        for setting in intervals.iter().filter(|setting| is_selected(setting.key)) {
            self.interval(setting, &self.held_constant(&intervals, setting.key));
        }
        let is_interval = |key: &str| intervals.iter().any(|setting| setting.key == key);
        let held_constant = self.held_constant(&intervals, "");
        // Whole runs are too slow for more factors.
        let has_room = self.design.method == Method::Restarts;
        match &only {
            Some(key) if is_interval(key) => {}
            Some(key) if !values.is_empty() => self.choice(key, &values, &held_constant),
            _ => {
                for (key, values) in &candidates.others {
                    if is_selected(key) && !is_interval(key) && (has_room || only.is_some()) {
                        self.choice(key, values, &held_constant);
                    }
                }
            }
        }
        // An interval that is a percentage of the state would change with the state size.
        if has_room
            && values.is_empty()
            && intervals
                .iter()
                .all(|setting| setting.unit != Unit::Percent)
        {
            self.state_size(&held_constant);
        }
        self.design
    }

    fn current_value(&self, key: &str) -> Option<String> {
        match key {
            STATE_SIZE => Some(Size(self.design.prefill_bytes).to_string()),
            _ => self.design.settings.get(key).cloned(),
        }
    }

    fn variant(&mut self, held_constant: &Changes, key: &str, value: Option<&str>) -> usize {
        let mut changes = held_constant.clone();
        let changed = value.filter(|value| self.current_value(key).as_deref() != Some(value));
        changes.extend(changed.map(|value| (key.to_owned(), value.to_owned())));
        let variants = &mut self.design.variants;
        variants
            .iter()
            .position(|known| *known == changes)
            .unwrap_or_else(|| {
                variants.push(changes);
                variants.len() - 1
            })
    }

    /// Returns the writes of a state in the unit of an interval, and the number of writes in one such unit.
    fn span(&self, unit: Unit) -> (f64, f64) {
        let design = &self.design;
        let (writes, keys) = (
            writes_made(design) as f64,
            (design.prefill_bytes / VALUE) as f64,
        );
        let entry = (self.tuning.write_bytes + ENTRY_BYTES) as f64;
        let (state, later) = (
            keys * (VALUE + ENTRY_BYTES) as f64,
            (writes - keys).max(0.0) * entry,
        );
        match unit {
            Unit::Entries => (writes, 1.0),
            Unit::Bytes => (state + later, 1.0 / entry),
            Unit::Percent => (
                100.0 * later / state.max(entry),
                state.max(entry) / entry / 100.0,
            ),
            Unit::Seconds | Unit::SecondsWithUnit | Unit::SecondsAndChanges => (
                design.setup_s - SAVE_STATE_S + design.load_s,
                design.writes_per_s,
            ),
        }
    }

    /// Returns the value for which the writes of a state are just under `parts` intervals.
    fn number(&self, setting: &IntervalSetting, parts: u64) -> u64 {
        let number = match setting.unit {
            Unit::Entries => self.design.writes / parts,
            unit => two_digits_up(self.span(unit).0 / (parts as f64 - 1.0 + LAST_CYCLE_FILL)),
        };
        number.clamp(setting.from, setting.to.max(setting.from))
    }

    /// Returns changes that make the other intervals in bytes or seconds longer than the writes. Their checkpoints come
    /// at slightly different times in each cluster, and a log that is longer by chance would look like an effect of the
    /// varied setting.
    fn held_constant(&self, intervals: &[IntervalSetting], varied: &str) -> Changes {
        let is_confounding = |setting: &&IntervalSetting| {
            let current = self
                .current_value(setting.key)
                .and_then(|value| number_of(setting, &value));
            let between = self.number(setting, SHORT) + 1..self.number(setting, 1);
            setting.key != varied
                && setting.unit != Unit::Entries
                && current.is_some_and(|number| between.contains(&number))
        };
        let held_constant = intervals
            .iter()
            .filter(is_confounding)
            .filter(|_| self.design.method == Method::Restarts);
        held_constant
            .map(|setting| {
                (
                    setting.key.to_owned(),
                    setting.unit.text(self.number(setting, 1)),
                )
            })
            .collect()
    }

    fn interval(&mut self, setting: &IntervalSetting, held_constant: &Changes) {
        let (span, writes_per_unit) = self.span(setting.unit);
        let current = self.current_value(setting.key);
        let text = |parts| setting.unit.text(self.number(setting, parts));
        let mut screened = self.design.values.clone();
        let mut values = screened.clone();
        if values.is_empty() {
            if self.number(setting, SHORT) as f64 > LAST_CYCLE_FILL * span {
                return self.design.out_of_reach.push(setting.key.to_owned());
            }
            // Using the current value as one end of the screening saves a state.
            let number = |value: &str| number_of(setting, value).unwrap_or(u64::MAX);
            let short = current
                .clone()
                .filter(|value| number(value) <= self.number(setting, 5));
            let long = current
                .clone()
                .filter(|value| number_of(setting, value).is_none());
            // A percentage refers to the last checkpoint, which maintenance wrote after the prefill.
            let longest = text(if setting.unit == Unit::Percent {
                1
            } else {
                LONG
            });
            screened = vec![
                short.unwrap_or_else(|| text(SHORT)),
                long.unwrap_or_else(|| longest.clone()),
            ];
            values = INTERVALS_PER_STATE
                .map(text)
                .into_iter()
                .chain([longest])
                .collect();
        } else if values.len() == 1 {
            screened.extend(current.clone());
        }
        values.extend(current);
        values.sort_by_key(|value| (number_of(setting, value).unwrap_or(u64::MAX), value.clone()));
        values.dedup();
        let levels = values.into_iter().map(|value| {
            let number = number_of(setting, &value);
            Level {
                variant: self.variant(held_constant, setting.key, Some(&value)),
                screened: screened.contains(&value),
                interval: number.map(|number| number as f64 * writes_per_unit),
                log: Some(number.map_or(span, |number| span % number as f64) * writes_per_unit),
                number,
                value,
            }
        });
        let factor = Factor {
            name: setting.key.to_owned(),
            unit: Some(setting.unit),
            levels: levels.collect(),
        };
        self.design.factors.push(factor);
    }

    /// Adds a factor that compares each value with the current one.
    fn choice(&mut self, key: &str, values: &[String], held_constant: &Changes) {
        let current = self.current_value(key).unwrap_or_else(|| "default".into());
        let others = values
            .iter()
            .filter(|value| **value != current)
            .map(|value| Some(value.as_str()));
        let levels = Vec::from_iter([None].into_iter().chain(others).map(|value| Level {
            value: value.unwrap_or(&current).to_owned(),
            variant: self.variant(held_constant, key, value),
            screened: true,
            ..Level::default()
        }));
        if levels.len() > 1 {
            self.design.factors.push(Factor {
                name: key.to_owned(),
                unit: None,
                levels,
            });
        }
    }

    /// Adds a variant with the same log over twice as many keys, or half as many if there are too few writes.
    fn state_size(&mut self, held_constant: &Changes) {
        let bytes = self.design.prefill_bytes;
        let other = if 2 * bytes / VALUE < writes_made(&self.design) {
            2 * bytes
        } else {
            bytes / 2
        };
        self.choice(STATE_SIZE, &[Size(other).to_string()], held_constant);
    }
}

/// Parses the value of an interval. Returns `None` if it disables checkpoints.
pub(super) fn number_of(setting: &IntervalSetting, value: &str) -> Option<u64> {
    let word = value
        .split_whitespace()
        .next()
        .filter(|_| setting.never != Some(value))?;
    let with_unit = || match setting.unit {
        Unit::Bytes => text::units::size(word),
        _ => Some(text::units::duration(word)?.as_secs().max(1)),
    };
    word.parse()
        .ok()
        .or_else(with_unit)
        .filter(|number| *number > 0)
}

/// Rounds up to two significant digits.
fn two_digits_up(number: f64) -> u64 {
    let down = two_digits(number);
    let step = 10u64.pow(down.checked_ilog10().unwrap_or_default().saturating_sub(1));
    down + if (down as f64) < number { step } else { 0 }
}
