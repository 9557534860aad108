//! Lays out the cells of a tuning.
//!
//! The question that was asked comes first: the user's state, with the current interval and the shortest one. Only these cells are
//! required. The state is halved, and the user's size predicted, if even they do not fit into the time. All other cells have a
//! priority, by which the queue leaves them out if time is short.

use super::estimate::Capacity;
use super::variants::add_smaller_states;
use super::{
    CYCLES_TO_ALIGN, Candidates, HEADROOM, LOG_FILL, MAX_CHECK_STATE_BYTES, is_time, number_of,
    writes_per_unit,
};
use crate::run::prefill::VALUE;
use itertools::Itertools;
use results::amounts::{size, two_digits};
use results::experiment::{Cell, MIN_SAMPLES, Method};
use results::sweep::Scenario;
use results::tune::{self, BASELINE, Design, Sizing, Tuning};
use systems::IntervalSetting;

/// A state is not reduced below this size.
const MIN_STATE_BYTES: u64 = 4 << 20;
/// Share of the time in which a reduced state must have its answer. The estimates come from a small sample of the state.
const PLANNED_SHARE: f64 = 0.8;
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

pub struct Plan {
    pub design: Design,
    pub sizing: Sizing,
    pub cells: Vec<Cell>,
}

pub struct Planner<'a> {
    pub tuning: &'a Tuning,
    /// The design and the sizing, with only the user's choices filled in.
    pub design: &'a Design,
    pub sizing: &'a Sizing,
    pub setting: IntervalSetting,
    pub candidates: &'a Candidates,
    pub capacity: Capacity,
}

impl Planner<'_> {
    /// Returns the plan with the largest state whose required cells fit into the time, or why there is not enough disk space.
    pub fn plan(&self) -> Result<Plan, String> {
        let (capacity, requested_bytes) = (self.capacity, self.sizing.state_bytes);
        let can_reduce = self.sizing.source.is_none() && self.sizing.has_crashes;
        let halved = |bytes: &u64| {
            Some(bytes / 2 / VALUE * VALUE).filter(|half| *half >= MIN_STATE_BYTES && can_reduce)
        };
        let mut plans = Vec::from_iter(
            std::iter::successors(Some(requested_bytes), halved).map(|bytes| self.with(bytes)),
        );
        let has_memory = |plan: &Plan| {
            MEMORY_PER_BYTE * capacity.nodes * plan.design.prefill_bytes
                <= capacity.free_memory_bytes
        };
        let fits = |plan: &Plan| {
            // A measurement is worth more than a prediction, even without a reserve.
            let is_requested =
                self.design.fixed_prefill && plan.design.prefill_bytes == requested_bytes;
            let has_disk = is_requested || plan.sizing.disk_bytes <= capacity.free_disk_bytes;
            let share = if is_requested { 1.0 } else { PLANNED_SHARE };
            has_memory(plan) && has_disk && self.required_s(plan) <= share * self.tuning.left_s()
        };
        // A reduced state needs further variants for its prediction, so it may take longer than the full one.
        let is_full_quicker = has_memory(&plans[0])
            && self.required_s(&plans[0]) <= self.required_s(&plans[plans.len() - 1]);
        let quickest = if is_full_quicker { 0 } else { plans.len() - 1 };
        let plan = plans.swap_remove(plans.iter().position(fits).unwrap_or(quickest));
        if plan.sizing.disk_bytes > capacity.free_disk_bytes {
            return Err(format!(
                "tuning a state of {} needs about {} of disk space, but only {} is free. Free some space, pass --runs with a \
                 directory on a larger disk, or reduce --state",
                size(plan.design.prefill_bytes),
                size(plan.sizing.disk_bytes),
                size(capacity.free_disk_bytes)
            ));
        }
        Ok(plan)
    }

    /// Returns the most thorough plan for a state in which all cells fit into the time, or else the required ones.
    fn with(&self, state_bytes: u64) -> Plan {
        let mut plans =
            Vec::from_iter(ECONOMIES.map(|economy| self.with_economy(state_bytes, economy)));
        let left_s = self.tuning.left_s();
        let complete = plans
            .iter()
            .position(|plan| self.total_s(plan) <= COMPLETE_SHARE * left_s);
        let sufficient = plans
            .iter()
            .position(|plan| self.required_s(plan) <= PLANNED_SHARE * left_s);
        plans.swap_remove(complete.or(sufficient).unwrap_or(SHORT_TRIALS))
    }

    fn with_economy(&self, state_bytes: u64, economy: Economy) -> Plan {
        let (tuning, max_per_s) = (self.tuning, self.capacity.speed.most_per_s);
        let rate = tuning
            .aimed_per_s
            .min(two_digits(HEADROOM * max_per_s).max(2) as f64);
        let mut sizing = self.sizing.clone();
        if !self.design.fixed_prefill {
            sizing.state_bytes = state_bytes;
        }
        sizing.max_writes_per_s = Some(max_per_s);
        sizing.trial_s = economy.trial * self.trial_s();
        let filling_s = FILLING_SHARE * self.trial_s();
        let writes = match self.design.fixed_writes {
            Some(writes) if self.design.fixed_prefill => {
                writes.saturating_sub(state_bytes / VALUE).max(1)
            }
            Some(writes) => writes,
            None if is_time(self.setting.unit) => (filling_s / CYCLES_TO_ALIGN * rate) as u64,
            None if sizing.has_crashes => two_digits(filling_s * max_per_s),
            None => (filling_s * rate) as u64,
        };
        let mut design = Design {
            prefill_bytes: state_bytes,
            writes_per_s: rate,
            writes,
            variants: vec![Default::default()],
            ..self.design.clone()
        };
        let reserve = self.add_variants(&mut design, economy.interval);
        let mut plan = Plan {
            design,
            sizing,
            cells: Vec::new(),
        };
        let order = self.by_importance(&plan, reserve);
        plan.sizing.first = order[..self.required_count(&plan, &order)].to_vec();
        self.reach_current(&mut plan);
        if state_bytes < plan.sizing.state_bytes && self.method(tuning.after) == Method::Crash {
            let anchors = Vec::from_iter(plan.sizing.first.iter().copied().take(2));
            plan.sizing.smaller = add_smaller_states(&mut plan.design, &anchors);
            plan.sizing
                .first
                .extend(plan.sizing.smaller.iter().map(|state| state.variant));
        }
        self.add_cells(&mut plan, &order, reserve);
        self.estimate(&mut plan);
        plan
    }

    /// Returns the time that one crash trial should take.
    fn trial_s(&self) -> f64 {
        if self.sizing.is_quick {
            return QUICK_TRIAL_S;
        }
        let has_timed_runs = self
            .sizing
            .faults
            .iter()
            .any(|fault| self.method(*fault) == Method::Run);
        let share = if has_timed_runs {
            CRASH_SHARES.0
        } else {
            CRASH_SHARES.1
        };
        let values = if self.design.values.is_empty() {
            USUAL_VALUES
        } else {
            self.design.values.len() + 1
        };
        let curves = self
            .sizing
            .curves
            .as_ref()
            .map_or(1, |(_, values)| values.len());
        (share * self.tuning.budget_s / f64::from(MIN_SAMPLES) / (values * curves) as f64)
            .min(MAX_TRIAL_S.max(self.tuning.budget_s / 30.0))
    }

    /// Returns how a fault is timed.
    pub(super) fn method(&self, fault: Scenario) -> Method {
        let sizing = self.sizing;
        let is_crash = match fault {
            Scenario::Control | Scenario::KillAll => true,
            Scenario::PowerLoss => sizing.why_no_power_loss.is_none(),
            Scenario::Lag => sizing.away_s > 0.0,
            _ => false,
        };
        if is_crash && sizing.has_crashes {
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
        let key = self.setting.key;
        let value = design.variants[variant]
            .get(key)
            .or(design.settings.get(key))?;
        Some(
            number_of(&self.setting, value)? as f64
                * writes_per_unit(self.setting.unit, self.tuning, design, state_bytes),
        )
    }

    /// Orders the variants: the current one, the shortest interval, and then the others from the quickest to measure.
    fn by_importance(&self, plan: &Plan, reserve: Option<usize>) -> Vec<usize> {
        let design = &plan.design;
        let interval = |variant: &usize| {
            self.interval(design, *variant, design.prefill_bytes)
                .unwrap_or(f64::INFINITY)
        };
        // Of the curves, only those that were asked for are measured.
        let is_listed = |variant: &usize| {
            self.sizing.curves.as_ref().is_none_or(|(key, values)| {
                design.variants[*variant]
                    .get(key)
                    .or(design.settings.get(key))
                    .is_some_and(|value| values.contains(value))
            })
        };
        let others = (1..design.variants.len())
            .filter(|variant| Some(*variant) != reserve)
            .filter(is_listed);
        [BASELINE]
            .into_iter()
            .chain(others.sorted_by(|a, b| interval(a).total_cmp(&interval(b))))
            .collect()
    }

    fn required_count(&self, plan: &Plan, order: &[usize]) -> usize {
        if !self.design.values.is_empty() {
            order.len()
        } else {
            order
                .len()
                .min(2 + usize::from(!self.can_fill(plan, BASELINE)))
        }
    }

    /// Allows longer logs if that fills the current one, and it takes at most twice the usual time.
    fn reach_current(&self, plan: &mut Plan) {
        let design = &mut plan.design;
        let current = self
            .interval(design, BASELINE, design.prefill_bytes)
            .unwrap_or(0.0);
        if design.fixed_writes.is_none() && current <= 2.0 * design.writes as f64 {
            design.writes = design.writes.max(current.ceil() as u64);
        }
    }

    pub(super) fn can_fill(&self, plan: &Plan, variant: usize) -> bool {
        let interval = self.interval(&plan.design, variant, plan.design.prefill_bytes);
        interval.is_some_and(|writes| LOG_FILL * writes <= plan.design.writes as f64)
    }

    fn add_cells(&self, plan: &mut Plan, order: &[usize], reserve: Option<usize>) {
        let Plan {
            design,
            sizing,
            cells,
        } = plan;
        let (state_bytes, run_bytes) = (design.prefill_bytes, self.run_state_bytes(design));
        let mut add =
            |variant: usize, fault: Scenario, method: Method, priority: usize, state_bytes: u64| {
                let is_judged_run = method == Method::Run
                    && fault.restarts()
                    && !fault.may_lose()
                    && sizing.judged.contains(&fault);
                let per_trial = if is_judged_run { FAULTS_PER_RUN } else { 1 };
                let wanted = match method {
                    _ if Some(variant) == reserve => 0,
                    Method::Check => 1,
                    _ if sizing.is_quick => per_trial,
                    _ => MIN_SAMPLES * per_trial,
                };
                cells.push(Cell {
                    wanted,
                    per_trial,
                    priority: priority as u32,
                    state_bytes,
                    ..Cell::new(cells.len() as u32 + 1, variant, fault, method)
                });
            };
        // The priorities after the required cells: the current setting's checks, and then one for each variant in each of these groups.
        let (answers, checks, others) = (2, 2 + order.len(), 2 + 2 * order.len());
        for (position, variant) in order.iter().copied().chain(reserve).enumerate() {
            let answer = if sizing.first.contains(&variant) || Some(variant) == reserve {
                0
            } else {
                answers + position
            };
            for fault in [Scenario::Control]
                .into_iter()
                .chain(sizing.faults.iter().copied())
            {
                let is_needed = fault == Scenario::Control
                    || sizing.judged.contains(&fault)
                    || fault.may_lose() && self.tuning.target.rpo_s.is_some();
                match self.method(fault) {
                    Method::Crash => add(variant, fault, Method::Crash, answer, state_bytes),
                    _ if is_needed => add(variant, fault, Method::Run, answer, run_bytes),
                    _ => add(variant, fault, Method::Run, others + position, run_bytes),
                }
                if self.method(fault) == Method::Crash && fault != Scenario::Control {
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
        for state in &sizing.smaller {
            for fault in sizing
                .faults
                .iter()
                .filter(|fault| fault.hits_all() && self.method(**fault) == Method::Crash)
            {
                add(state.variant, *fault, Method::Crash, 0, state.bytes);
            }
        }
        design.method = if self.method(self.tuning.after) == Method::Crash {
            tune::Method::Restarts
        } else {
            tune::Method::Runs
        };
    }

    /// Returns the state of a timed run, which loads its own.
    fn run_state_bytes(&self, design: &Design) -> u64 {
        if !self.sizing.has_crashes {
            return design.prefill_bytes;
        }
        if self.sizing.source.is_some() {
            return design.prefill_bytes.min(MAX_CHECK_STATE_BYTES);
        }
        let needs_state = self
            .sizing
            .judged
            .iter()
            .any(|fault| self.method(*fault) == Method::Run && *fault != Scenario::Partition);
        let share = if needs_state {
            RUN_STATE_SHARES.1
        } else {
            RUN_STATE_SHARES.0
        };
        let affordable =
            share * self.tuning.budget_s * self.capacity.load_bytes_per_s / self.cluster_slowdown();
        let memory = self.capacity.free_memory_bytes / MEMORY_PER_BYTE / self.capacity.run_nodes;
        design
            .prefill_bytes
            .min((affordable as u64).min(memory).max(MAX_CHECK_STATE_BYTES) >> 20 << 20)
    }
}
