//! Lays out the variants and the cells of an experiment, from the grid of a sweep or the design of a tuning.

use crate::amounts::{format_interval, or_else};
use crate::records::experiment::{
    BASELINE, Cell, Durability, Experiment, Fault, Interval, Method, STATE_SIZE, TunePlan, Variant,
};
use checker::history::promises::Unit;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The setting that a sweep over backups varies.
pub(crate) const BACKUP_INTERVAL: &str = "backup.seconds";

/// A cell that is measured in runs, with what its settings mean for the store.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CellSetup {
    pub number: u32,
    #[serde(alias = "scenario")]
    pub fault: Fault,
    /// The varied settings and spec fields, as written.
    pub settings: BTreeMap<String, String>,
    /// The resulting interval and durability, if the store's adapter knows them.
    pub interval: Option<Interval>,
    pub durability: Option<Durability>,
}

impl CellSetup {
    /// Returns the seconds between two backups, if they are varied.
    pub fn backup_interval_s(&self) -> Option<f64> {
        let interval = self.settings.get(BACKUP_INTERVAL)?;
        let with_unit = || Some(text::units::duration(interval)?.as_secs_f64());
        interval.parse().ok().or_else(with_unit)
    }
}

/// Returns a sort key for intervals, which normally all have the same unit.
pub fn rank(interval: Interval) -> f64 {
    match interval {
        Interval::Entries(entries) => entries as f64,
        Interval::Bytes(bytes) => bytes as f64,
        Interval::Seconds(seconds) => seconds,
        Interval::Never => f64::INFINITY,
    }
}

/// Formats a size in the largest unit that divides it.
fn exact_size(bytes: u64) -> String {
    let units = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)];
    let (name, unit) = units
        .into_iter()
        .find(|(_, unit)| bytes > 0 && bytes.is_multiple_of(*unit))
        .unwrap_or(("B", 1));
    format!("{}{name}", bytes / unit)
}

impl Variant {
    /// `interval` is the one that the setting `axis` determines, if it does.
    pub(crate) fn new(
        settings: BTreeMap<String, String>,
        axis: &str,
        interval: Option<Interval>,
    ) -> Self {
        let assignment = |(key, value): (&String, &String)| match interval {
            // The store's own setting may count in another unit.
            Some(Interval::Bytes(bytes)) if *value == bytes.to_string() => {
                format!("{key}={}", exact_size(bytes))
            }
            _ if value.is_empty() || value.contains(' ') => format!("{key}=\"{value}\""),
            _ => format!("{key}={value}"),
        };
        let label = interval
            .map(format_interval)
            .or(settings.get(axis).cloned());
        Self {
            name: or_else(
                settings.iter().map(assignment).join(" "),
                "the current settings",
            ),
            label: or_else(label.unwrap_or_default(), "default"),
            curve: settings
                .iter()
                .filter(|(key, _)| *key != axis)
                .map(assignment)
                .join(" "),
            interval,
            settings,
            ..Self::default()
        }
    }
}

impl Experiment {
    /// Replaces its variants and its cells by those of a grid. The cells want no samples yet. `varied` has the names of the varied
    /// settings, in the order of the spec.
    pub fn set_grid(&mut self, grid: &[CellSetup], varied: &[String]) {
        let interval_setting = interval_setting(grid, varied);
        let has_interval = interval_setting.is_some() || varied.is_empty();
        self.axis = interval_setting
            .or(varied.first())
            .cloned()
            .unwrap_or_default();
        self.variants.clear();
        self.cells.clear();
        let mut positions = BTreeMap::new();
        for cell in grid {
            let variant = *positions
                .entry(&cell.settings)
                .or_insert(self.variants.len());
            if variant == self.variants.len() {
                let interval = if has_interval { cell.interval } else { None };
                self.variants.push(Variant {
                    durability: cell.durability,
                    ..Variant::new(cell.settings.clone(), &self.axis, interval)
                });
            }
            self.cells
                .push(Cell::new(cell.number, variant, cell.fault, Method::Run));
        }
        let faults = grid.iter().map(|cell| cell.fault).unique();
        self.judged = faults.filter(|fault| *fault != Fault::Control).collect();
    }

    /// Returns a cell with the settings of its variant.
    pub fn setup(&self, cell: &Cell) -> CellSetup {
        let variant = &self.variants[cell.variant];
        CellSetup {
            number: cell.number,
            fault: cell.fault,
            settings: variant.settings.clone(),
            interval: variant.interval,
            durability: variant.durability,
        }
    }

    /// Returns the names of the settings in which its variants differ.
    pub fn varied(&self) -> BTreeSet<&String> {
        self.variants
            .iter()
            .flat_map(|variant| variant.settings.keys())
            .collect()
    }
}

/// Returns the varied setting that determines the interval: its value follows from the interval, and the other way round.
fn interval_setting<'a>(grid: &[CellSetup], varied: &'a [String]) -> Option<&'a String> {
    let determines_interval = |name: &&String| {
        let pairs = grid
            .iter()
            .filter_map(|cell| Some((cell.settings.get(*name)?, cell.interval)));
        let mut known: Vec<(&String, Option<Interval>)> = Vec::new();
        for (value, interval) in pairs {
            match known
                .iter()
                .find(|other| other.0 == value || other.1 == interval)
            {
                None if interval.is_some() => known.push((value, interval)),
                Some(other) if *other == (value, interval) => {}
                _ => return false,
            }
        }
        true
    };
    let value_count = |name: &&String| {
        grid.iter()
            .filter_map(|cell| cell.settings.get(*name))
            .unique()
            .count()
    };
    let max_values = varied.iter().map(|name| value_count(&name)).max()?;
    // A setting with one value agrees with any interval that is not varied.
    let candidates = varied
        .iter()
        .filter(|name| value_count(name) > 1 || max_values == 1);
    candidates
        .filter(determines_interval)
        .max_by_key(value_count)
}

impl TunePlan {
    /// Returns the variants of its design.
    pub fn variants(&self) -> Vec<Variant> {
        let design = &self.design;
        let changed = design.variants.iter().flat_map(BTreeMap::keys);
        let varied = changed.chain([&self.axis]).filter(|key| *key != STATE_SIZE);
        let current = BTreeMap::from_iter(
            varied.filter_map(|key| Some((key.clone(), self.settings.get(key)?.clone()))),
        );
        let variants = design.variants.iter().enumerate().map(|(index, changes)| {
            let mut settings = current.clone();
            settings.extend(changes.clone());
            let level = settings
                .get(&self.axis)
                .and_then(|value| design.intervals.get_key_value(value));
            let interval = design.unit.zip(level).map(|(unit, (_, number))| {
                number.map_or(Interval::Never, |number| unit.interval(number))
            });
            let mut variant = Variant::new(settings, &self.axis, interval);
            if let (Some(Unit::Percent), Some((value, _))) = (design.unit, level) {
                variant.label = format!("{value} %");
            }
            Variant {
                durability: self.durability,
                is_current: index == BASELINE,
                smaller_than: design.smaller_state(index).map(|state| state.full),
                ..variant
            }
        });
        variants.collect()
    }
}
