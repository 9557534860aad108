//! Lays out the cells of a tuning.
//!
//! The question that was asked comes first: the user's state, with the current interval and the shortest one. Only these cells are
//! required. The state is halved, and the user's size predicted, if even they do not fit into the time. All other cells have a
//! priority, by which the queue leaves them out if time is short.

use super::{CYCLES_TO_ALIGN, HEADROOM, MAX_CHECK_STATE_BYTES};
use crate::experiment::crash::capacity::Capacity;
use crate::experiment::crash::intervals::{LOG_FILL, first_trigger, interval_writes, is_time};
use crate::run::load::prefill::VALUE;
use itertools::{Itertools, chain};
use results::amounts::{size, two_digits};
use results::experiment::{
    BASELINE, Cell, Design, Experiment, Fault, MIN_FAILOVERS, MIN_SAMPLES, Method, TunePlan,
};
use std::collections::BTreeMap;
use systems::IntervalSetting;

/// A state is not reduced below this size.
const MIN_STATE_BYTES: u64 = 4 << 20;
/// Share of the time in which a reduced state must have its answer. The estimates come from a small sample of the state.
const PLANNED_SHARE: f64 = 0.8;
/// A state that cannot be predicted is kept even without time for all samples, if it takes at most this share to load.
const MAX_LOADING_SHARE: f64 = 0.1;
/// Shares of the time budget for all crash trials, with and without timed runs beside them.
const CRASH_SHARES: (f64, f64) = (0.45, 0.8);
/// Number of values that a crash trial's time is planned for, unless the user gives them.
const USUAL_VALUES: usize = 5;
/// A crash trial needs no more time than this to be accurate, unless its cycle is long.
const MAX_TRIAL_S: f64 = 60.0;
/// The time of a crash trial in a quick tuning.
const QUICK_TRIAL_S: f64 = 4.0;
/// The longest log takes this multiple of a crash trial's time to fill at full speed. A cycle on a timer cannot be hurried, so all
/// cycles that are watched together take that long.
const FILLING_SHARE: f64 = 1.5;
/// Share of the time budget in which each timed run loads its state, and the same if the RTO applies to a catch-up.
const RUN_STATE_SHARES: (f64, f64) = (0.04, 0.08);
/// The faults of a run hit logs of any length, so a judged one gets more samples: this many in each round.
const FAULTS_PER_RUN: u32 = 3;
/// Assumed memory of a server for each byte of its state.
const MEMORY_PER_BYTE: u64 = 2;
/// Assumed size that a store counts for each byte of its state, with its index and the old versions of the overwritten keys.
const STORED_PER_BYTE: u64 = 2;

/// Share of the time in which a plan must have all its samples to count as complete. The pilot and the elections need the rest.
const COMPLETE_SHARE: f64 = 0.92;

/// How far a plan reduces the time of its crash trials, and its longest interval besides the current one.
#[derive(Clone, Copy)]
struct Economy {
    trial: f64,
    interval: f64,
}

/// Shorter trials only add noise to the costs, so they come before shorter intervals.
const ECONOMIES: [Economy; 5] = [
    Economy {
        trial: 1.0,
        interval: 1.0,
    },
    Economy {
        trial: 0.7,
        interval: 1.0,
    },
    Economy {
        trial: 0.5,
        interval: 1.0,
    },
    Economy {
        trial: 0.5,
        interval: 0.3,
    },
    Economy {
        trial: 0.5,
        interval: 0.1,
    },
];
const SHORT_TRIALS: usize = 2;

/// The result of planning.
pub struct Layout {
    pub design: Design,
    pub cells: Vec<Cell>,
    /// The size of the state that the answer is for.
    pub state_bytes: u64,
    /// The variants that give the first answer. The others refine it if time is left.
    pub required: Vec<usize>,
    /// Estimated peak disk usage.
    pub disk_bytes: u64,
}

pub struct Planner<'a> {
    /// The experiment, which has no cells yet, and what the user has asked for.
    pub experiment: &'a Experiment,
    pub plan: &'a TunePlan,
    pub setting: IntervalSetting,
    /// The other intervals that start the same checkpoints.
    pub other_triggers: Vec<IntervalSetting>,
    /// The size of the data at which the store refuses writes.
    pub max_state_bytes: Option<u64>,
    /// The store's other settings that may change a recovery, each with the values to try.
    pub suggestions: Vec<(&'static str, Vec<String>)>,
    pub capacity: Capacity,
}

impl Planner<'_> {
    /// Returns the plan with the largest state whose required cells fit into the time, or why there is not enough disk space.
    pub fn lay_out(&self) -> Result<Layout, String> {
        let (capacity, requested_bytes) = (self.capacity, self.experiment.state_bytes);
        // A catch-up is not predicted for a larger state, so a smaller one could not answer the question.
        let is_predictable = self
            .experiment
            .judged
            .iter()
            .any(|fault| fault.takes_service());
        let can_reduce = self.plan.source.is_none() && self.plan.has_crashes;
        let halved = |bytes: &u64| {
            Some(bytes / 2 / VALUE * VALUE).filter(|half| *half >= MIN_STATE_BYTES && can_reduce)
        };
        let mut layouts = Vec::from_iter(
            std::iter::successors(Some(requested_bytes), halved).map(|bytes| self.with(bytes)),
        );
        let has_memory = |layout: &Layout| {
            let bytes = layout.design.prefill_bytes;
            MEMORY_PER_BYTE * capacity.nodes * bytes <= capacity.free_memory_bytes
                && self
                    .max_state_bytes
                    .is_none_or(|max| STORED_PER_BYTE * bytes <= max)
        };
        let fits = |layout: &Layout| {
            // A measurement is worth more than a prediction, even without a reserve.
            let is_requested =
                self.plan.fixed_prefill && layout.design.prefill_bytes == requested_bytes;
            let has_disk = is_requested || layout.disk_bytes <= capacity.free_disk_bytes;
            let share = if is_requested { 1.0 } else { PLANNED_SHARE };
            let has_time = self.required_s(layout) <= share * self.experiment.left_s();
            let loads_in_time = self.base_s(layout) <= MAX_LOADING_SHARE * self.experiment.left_s();
            has_memory(layout) && has_disk && (has_time || !is_predictable && loads_in_time)
        };
        // A reduced state needs further variants for its prediction, so it may take longer than the full one.
        let is_full_quicker = has_memory(&layouts[0])
            && self.required_s(&layouts[0]) <= self.required_s(&layouts[layouts.len() - 1]);
        let quickest = if is_full_quicker {
            0
        } else {
            layouts.len() - 1
        };
        let layout = layouts.swap_remove(layouts.iter().position(fits).unwrap_or(quickest));
        if layout.disk_bytes > capacity.free_disk_bytes {
            return Err(format!(
                "tuning a state of {} needs about {} of disk space, but only {} is free. Free some space, pass --runs with a \
                 directory on a larger disk, or reduce --state",
                size(layout.design.prefill_bytes),
                size(layout.disk_bytes),
                size(capacity.free_disk_bytes)
            ));
        }
        Ok(layout)
    }

    /// Returns the most thorough plan for a state in which all cells fit into the time, or else the required ones.
    fn with(&self, state_bytes: u64) -> Layout {
        let mut layouts =
            Vec::from_iter(ECONOMIES.map(|economy| self.with_economy(state_bytes, economy)));
        let left_s = self.experiment.left_s();
        let complete = layouts
            .iter()
            .position(|layout| self.total_s(layout) <= COMPLETE_SHARE * left_s);
        let sufficient = layouts
            .iter()
            .position(|layout| self.required_s(layout) <= PLANNED_SHARE * left_s);
        layouts.swap_remove(complete.or(sufficient).unwrap_or(SHORT_TRIALS))
    }

    fn with_economy(&self, state_bytes: u64, economy: Economy) -> Layout {
        let max_per_s = self.capacity.speed.max_per_s;
        let rate = self
            .plan
            .requested_writes_per_s
            .min(two_digits(HEADROOM * max_per_s).max(2) as f64);
        let filling_s = FILLING_SHARE * self.trial_s();
        let writes = match self.plan.fixed_writes {
            Some(writes) if self.plan.fixed_prefill => {
                writes.saturating_sub(state_bytes / VALUE).max(1)
            }
            Some(writes) => writes,
            None if is_time(self.setting.unit) => (filling_s / CYCLES_TO_ALIGN * rate) as u64,
            None if self.plan.has_crashes => two_digits(filling_s * max_per_s),
            None => (filling_s * rate) as u64,
        };
        let mut design = Design {
            prefill_bytes: state_bytes,
            writes_per_s: rate,
            writes,
            variants: vec![Default::default()],
            max_writes_per_s: Some(max_per_s),
            trial_s: economy.trial * self.trial_s(),
            ..Design::default()
        };
        let reserve = self.add_variants(&mut design, economy.interval);
        let mut layout = Layout {
            design,
            cells: Vec::new(),
            state_bytes: if self.plan.fixed_prefill {
                self.experiment.state_bytes
            } else {
                state_bytes
            },
            required: Vec::new(),
            disk_bytes: 0,
        };
        let order = self.by_importance(&layout, reserve);
        layout.required = order[..self.required_count(&layout, &order)].to_vec();
        self.reach_current(&mut layout);
        if state_bytes < layout.state_bytes
            && self.method(self.experiment.judged[0]) == Method::Crash
        {
            let anchors = Vec::from_iter(layout.required.iter().copied().take(2));
            self.add_smaller_states(&mut layout.design, &anchors);
        }
        self.add_cells(&mut layout, &order, reserve);
        self.estimate(&mut layout);
        layout
    }

    fn budget_s(&self) -> f64 {
        self.experiment.budget_s.unwrap_or_default()
    }

    /// Returns the time that one crash trial should take.
    fn trial_s(&self) -> f64 {
        if self.experiment.is_quick {
            return QUICK_TRIAL_S;
        }
        let has_timed_runs = self
            .plan
            .faults
            .iter()
            .any(|fault| self.method(*fault) == Method::Run);
        let share = if has_timed_runs {
            CRASH_SHARES.0
        } else {
            CRASH_SHARES.1
        };
        let values = if self.plan.values.is_empty() {
            USUAL_VALUES
        } else {
            self.plan.values.len() + 1
        };
        let curves = self
            .plan
            .curves
            .as_ref()
            .map_or(1, |(_, values)| values.len());
        (share * self.budget_s() / f64::from(MIN_SAMPLES) / (values * curves) as f64)
            .min(MAX_TRIAL_S.max(self.budget_s() / 30.0))
    }

    /// Returns how a fault is timed.
    pub(super) fn method(&self, fault: Fault) -> Method {
        let is_crash = match fault {
            Fault::Control | Fault::KillAll => true,
            Fault::PowerLoss => self.plan.why_no_power_loss.is_none(),
            Fault::Lag => self.plan.downtime_s > 0.0,
            _ => false,
        };
        if is_crash && self.plan.has_crashes {
            Method::Crash
        } else {
            Method::Run
        }
    }

    /// Returns a variant's interval in writes, or `None` if it has no checkpoints.
    pub(super) fn interval(
        &self,
        design: &Design,
        variant: usize,
        state_bytes: u64,
    ) -> Option<f64> {
        let (trigger, settings) = self.trigger(design, variant);
        interval_writes(trigger, &settings, (self.plan, design), state_bytes)
    }

    /// Returns the interval that starts the checkpoints of a variant, and the variant's values of all intervals.
    pub(crate) fn trigger(
        &self,
        design: &Design,
        variant: usize,
    ) -> (IntervalSetting, BTreeMap<String, String>) {
        let (changes, others) = (&design.variants[variant], &self.other_triggers);
        let settings = chain([&self.setting], others)
            .filter_map(|interval| {
                let changed = changes.get_key_value(interval.key);
                changed.or_else(|| self.plan.settings.get_key_value(interval.key))
            })
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect();
        let trigger = first_trigger(self.setting, others, &settings, (self.plan, design));
        (trigger, settings)
    }

    /// Orders the variants: the current one, the shortest interval, and then the others from the quickest to measure.
    fn by_importance(&self, layout: &Layout, reserve: Option<usize>) -> Vec<usize> {
        let design = &layout.design;
        let intervals = Vec::from_iter((0..design.variants.len()).map(|variant| {
            self.interval(design, variant, design.prefill_bytes)
                .unwrap_or(f64::INFINITY)
        }));
        // Of the curves, only those that were asked for are measured.
        let is_listed = |variant: &usize| {
            self.plan.curves.as_ref().is_none_or(|(key, values)| {
                design.variants[*variant]
                    .get(key)
                    .or(self.plan.settings.get(key))
                    .is_some_and(|value| values.contains(value))
            })
        };
        let others = (1..design.variants.len())
            .filter(|variant| Some(*variant) != reserve)
            .filter(is_listed);
        [BASELINE]
            .into_iter()
            .chain(others.sorted_by(|a, b| intervals[*a].total_cmp(&intervals[*b])))
            .collect()
    }

    fn required_count(&self, layout: &Layout, order: &[usize]) -> usize {
        if !self.plan.values.is_empty() {
            order.len()
        } else {
            order
                .len()
                .min(2 + usize::from(!self.can_fill(layout, BASELINE)))
        }
    }

    /// Allows longer logs if that fills the current one, and it takes at most twice the usual time.
    fn reach_current(&self, layout: &mut Layout) {
        let design = &mut layout.design;
        let current = self
            .interval(design, BASELINE, design.prefill_bytes)
            .unwrap_or(0.0);
        if self.plan.fixed_writes.is_none() && current <= 2.0 * design.writes as f64 {
            design.writes = design.writes.max(current.ceil() as u64);
        }
    }

    pub(super) fn can_fill(&self, layout: &Layout, variant: usize) -> bool {
        let interval = self.interval(&layout.design, variant, layout.design.prefill_bytes);
        interval.is_some_and(|writes| LOG_FILL * writes <= layout.design.writes as f64)
    }

    fn add_cells(&self, layout: &mut Layout, order: &[usize], reserve: Option<usize>) {
        let Layout {
            design,
            cells,
            required,
            ..
        } = layout;
        let (state_bytes, run_bytes) = (design.prefill_bytes, self.run_state_bytes(design));
        let mut add =
            |variant: usize, fault: Fault, method: Method, priority: usize, state_bytes: u64| {
                let is_judged_run = method == Method::Run
                    && fault.restarts()
                    && !fault.may_lose()
                    && self.experiment.judged.contains(&fault);
                let is_required_failover = priority == 0
                    && Fault::FAILOVERS.contains(&fault)
                    && self.experiment.judged.contains(&fault)
                    && self.experiment.targets.rto_s.is_some();
                let per_trial = if is_judged_run {
                    FAULTS_PER_RUN
                } else if is_required_failover {
                    MIN_FAILOVERS.div_ceil(MIN_SAMPLES * required.len() as u32)
                } else {
                    1
                };
                let wanted = match method {
                    _ if Some(variant) == reserve => 0,
                    Method::Check => 1,
                    _ if self.experiment.is_quick => per_trial,
                    _ => MIN_SAMPLES * per_trial,
                };
                cells.push(Cell {
                    wanted,
                    per_trial,
                    priority: priority as u32,
                    goes_first: self.plan.has_slow_link
                        && (variant, fault) == (BASELINE, Fault::Lag)
                        && method != Method::Check,
                    state_bytes,
                    ..Cell::new(cells.len() as u32 + 1, variant, fault, method)
                });
            };
        // The priorities after the required cells: the current setting's checks and its lag, and then one for each variant in each of these groups.
        // The checks come first, because they are quick, and the advice is provisional without them.
        let (checks, answers, others) = (2, 2 + order.len(), 2 + 2 * order.len());
        for (position, variant) in order.iter().copied().chain(reserve).enumerate() {
            let answer = if required.contains(&variant) || Some(variant) == reserve {
                0
            } else {
                answers + position
            };
            for fault in [Fault::Control]
                .into_iter()
                .chain(self.plan.faults.iter().copied())
            {
                let is_needed = fault == Fault::Control
                    || self.experiment.judged.contains(&fault)
                    || fault.may_lose() && self.experiment.targets.rpo_s.is_some()
                    || fault == Fault::Lag && self.plan.has_slow_link;
                match self.method(fault) {
                    Method::Crash => add(variant, fault, Method::Crash, answer, state_bytes),
                    _ if is_needed => add(variant, fault, Method::Run, answer, run_bytes),
                    // A follower that never rejoins would rule out the current setting.
                    _ if (variant, fault) == (BASELINE, Fault::Lag) => {
                        add(variant, fault, Method::Run, 1, run_bytes)
                    }
                    _ => add(variant, fault, Method::Run, others + position, run_bytes),
                }
                if self.method(fault) == Method::Crash && fault != Fault::Control {
                    let priority = if variant == BASELINE {
                        1
                    } else {
                        checks + position
                    };
                    add(
                        variant,
                        fault,
                        Method::Check,
                        priority,
                        state_bytes.min(MAX_CHECK_STATE_BYTES),
                    );
                }
            }
        }
        for state in &design.smaller {
            for fault in self
                .plan
                .faults
                .iter()
                .filter(|fault| fault.hits_all() && self.method(**fault) == Method::Crash)
            {
                add(state.variant, *fault, Method::Crash, 0, state.bytes);
            }
        }
    }

    /// Returns the state of a timed run, which loads its own.
    fn run_state_bytes(&self, design: &Design) -> u64 {
        if !self.plan.has_crashes || self.plan.runs_have_source {
            return design.prefill_bytes;
        }
        if self.plan.source.is_some() {
            return design.prefill_bytes.min(MAX_CHECK_STATE_BYTES);
        }
        let needs_state = self.plan.has_slow_link
            || self.experiment.judged.iter().any(|fault| {
                self.method(*fault) == Method::Run
                    && !matches!(fault, Fault::Partition | Fault::PauseLeader)
            });
        let share = if needs_state {
            RUN_STATE_SHARES.1
        } else {
            RUN_STATE_SHARES.0
        };
        let affordable =
            share * self.budget_s() * self.capacity.load_bytes_per_s / self.cluster_slowdown();
        let memory = self.capacity.free_memory_bytes / MEMORY_PER_BYTE / self.capacity.run_nodes;
        design
            .prefill_bytes
            .min((affordable as u64).min(memory).max(MAX_CHECK_STATE_BYTES) >> 20 << 20)
    }
}
