//! Estimates what the cells of a plan cost, from the speeds that the pilot has measured, and describes the plan to the user.

use super::planner::{Layout, Planner};
use super::{AGEING_SHARE, CYCLES_TO_ALIGN, WATCHED_SHARE};
use crate::experiment::crash::intervals::{MAX_CYCLE_SHARE, PACED_SHARE, is_time, target_log};
use crate::experiment::tune::trials::forecast::minutes;
use crate::run::replication::ENTRY_BYTES;
use itertools::Itertools;
use results::amounts::{count, size};
use results::experiment::{Cell, Design, Experiment, Fault, Method};

/// Assumed time that any restart takes.
const RESTART_S: f64 = 0.5;
/// Assumed time that a crash trial spends waiting for the servers to become idle.
const SETTLING_S: f64 = 2.0;
/// Assumed time of one fault in a run, with its share of the change of settings: a constant, and a multiple of a deployment, which
/// includes an election.
const FAULT_S: (f64, f64) = (1.5, 2.0);
/// `lag` takes at least this long to isolate its follower, and to see it stay in step.
const MIN_LAG_S: f64 = 4.0;
/// A run leaves all but this share of the cluster's speed to its clients and its faults. The second applies if the answer depends on
/// a catch-up, which must have the user's load.
const BACKGROUND_SHARES: (f64, f64) = (0.25, 0.6);
/// Number of copies of the state on disk: the base, the running server's, and those of its crash.
const COPIES: f64 = 3.0;

impl Planner<'_> {
    /// Returns by how much the whole cluster is slower than the servers of the pilot, because it shares their machine.
    pub(super) fn cluster_slowdown(&self) -> f64 {
        // The clients' work does not grow with the servers.
        (1.0 + self.capacity.run_nodes as f64 / self.capacity.nodes as f64) / 2.0
    }

    /// Fills in the time of each cell, the write rate of runs, and the disk space.
    pub(super) fn estimate(&self, layout: &mut Layout) {
        let (crashes, runs): (Vec<&Cell>, Vec<&Cell>) =
            (layout.cells.iter()).partition(|cell| cell.method == Method::Crash);
        let crash_faults = crashes.iter().map(|cell| (cell.variant, cell.fault));
        let crash_faults = crash_faults.into_group_map();
        let sharing = runs.iter().counts_by(|cell| cell.method);
        let estimates = Vec::from_iter(layout.cells.iter().map(|cell| {
            if cell.method != Method::Crash {
                return self.run_s(&layout.design, cell, sharing[&cell.method]);
            }
            let faults = &crash_faults[&cell.variant];
            let interval = self.interval(&layout.design, cell.variant, cell.state_bytes);
            self.crash_s(layout, faults, interval, cell.state_bytes) / faults.len() as f64
        }));
        for (cell, seconds) in layout.cells.iter_mut().zip(estimates) {
            cell.estimate_s = seconds;
        }
        let (capacity, design) = (self.capacity, &layout.design);

        let judges_catch_up = self
            .experiment
            .judged
            .iter()
            .any(|fault| !fault.takes_service());
        let share = if judges_catch_up || self.plan.has_slow_link {
            BACKGROUND_SHARES.1
        } else {
            BACKGROUND_SHARES.0
        };
        let run_writes_per_s = design
            .writes_per_s
            .min(share * capacity.speed.max_per_s / self.cluster_slowdown());
        let logs = (0..design.variants.len()).map(|variant| {
            target_log(
                design,
                self.setting.unit,
                self.interval(design, variant, design.prefill_bytes),
                design.prefill_bytes,
            )
        });
        let written = design.prefill_bytes as f64
            + logs.fold(0.0, f64::max) * (self.plan.write_bytes + ENTRY_BYTES) as f64;
        layout.disk_bytes = (COPIES
            * capacity.nodes as f64
            * (capacity.empty_bytes as f64 + capacity.amplification * written))
            as u64;
        layout.design.run_writes_per_s = run_writes_per_s;
    }

    /// Returns the time until the required cells are complete.
    pub(super) fn required_s(&self, layout: &Layout) -> f64 {
        self.base_s(layout) + cells_s(layout.cells.iter().filter(|cell| cell.priority == 0))
    }

    /// Returns the time to load the base state.
    pub(super) fn base_s(&self, layout: &Layout) -> f64 {
        let bytes = layout.design.prefill_bytes as f64;
        bytes / self.capacity.load_bytes_per_s + 2.0 * bytes * self.capacity.settling_s_per_byte
    }

    /// Returns the time until all cells are complete.
    pub(super) fn total_s(&self, layout: &Layout) -> f64 {
        self.required_s(layout) + cells_s(layout.cells.iter().filter(|cell| cell.priority > 0))
    }

    /// Returns the time of one trial of a cell whose run is shared among this many cells.
    fn run_s(&self, design: &Design, cell: &Cell, sharing: usize) -> f64 {
        let max_per_s = self.capacity.speed.max_per_s;
        let load_s = self.cluster_slowdown() * cell.state_bytes as f64
            / self.capacity.load_bytes_per_s
            + self.capacity.speed.deploy_s;
        let compaction_s = match (cell.fault, self.setting.unit) {
            (Fault::Lag, systems::Unit::Entries) => self
                .interval(design, cell.variant, cell.state_bytes)
                .map_or(MIN_LAG_S, |writes| {
                    MIN_LAG_S.max(writes * self.cluster_slowdown() / max_per_s)
                }),
            (Fault::Lag, _) => MIN_LAG_S,
            _ => 0.0,
        };
        let fault_s = FAULT_S.0 + FAULT_S.1 * self.capacity.speed.deploy_s;
        load_s / sharing as f64 + f64::from(cell.per_trial) * (fault_s + compaction_s)
    }

    fn crash_s(
        &self,
        layout: &Layout,
        faults: &[Fault],
        interval: Option<f64>,
        state_bytes: u64,
    ) -> f64 {
        let (capacity, design, trial_s) = (self.capacity, &layout.design, layout.design.trial_s);
        let log = target_log(design, self.setting.unit, interval, state_bytes);
        let cycle_s = interval.map_or(f64::INFINITY, |writes| writes / design.writes_per_s);
        let is_watched = CYCLES_TO_ALIGN * cycle_s <= WATCHED_SHARE * trial_s
            || is_time(self.setting.unit) && interval <= Some(design.writes as f64);
        let mut filling_s = if is_watched && cycle_s.is_finite() {
            CYCLES_TO_ALIGN * cycle_s
        } else {
            log / capacity.speed.max_per_s
        };
        if !is_time(self.setting.unit) && !self.experiment.is_quick {
            // The three rounds have none, one and two shares for ageing.
            filling_s += AGEING_SHARE * trial_s;
        }
        let restart_s = |bytes: f64| {
            let throttled_s = self
                .plan
                .disk_bytes_per_s
                .map_or(0.0, |rate| bytes / rate as f64);
            RESTART_S
                + throttled_s
                + bytes
                    * (capacity.restart_s_per_byte
                        + capacity.nodes as f64 * capacity.amplification
                            / capacity.copy_bytes_per_s)
        };
        let paced_s = (PACED_SHARE * trial_s).max(1.0);
        let costs_s = if cycle_s <= MAX_CYCLE_SHARE * trial_s {
            paced_s + cycle_s.max(paced_s)
        } else {
            3.0 * paced_s
        };
        let loading_s = if capacity.is_clonable {
            0.0
        } else {
            state_bytes as f64 / capacity.load_bytes_per_s
        };
        let start_s =
            capacity.speed.deploy_s + loading_s + restart_s(state_bytes as f64) + SETTLING_S;
        let parts = faults.iter().map(|fault| match fault {
            Fault::Control => costs_s,
            Fault::Lag => {
                self.plan.downtime_s * design.writes_per_s / capacity.speed.max_per_s
                    + restart_s(state_bytes as f64)
                    + SETTLING_S
            }
            _ => restart_s(state_bytes as f64 + log * self.plan.write_bytes as f64),
        });
        start_s + filling_s + parts.sum::<f64>()
    }

    /// Describes what will be measured and what will be predicted.
    pub fn lines(&self, layout: &Layout, experiment: &Experiment) -> Vec<String> {
        let Layout { design, cells, .. } = layout;
        let mut lines = vec![format!(
            "plan: a state of {} at {} writes per second",
            size(design.prefill_bytes),
            count(design.writes_per_s as u64)
        )];
        let planned = cells
            .iter()
            .filter(|cell| cell.wanted > 0 && design.smaller_state(cell.variant).is_none());
        let planned = Vec::from_iter(planned.map(|cell| cell.variant).unique());
        let names = |variants: &[usize]| {
            variants
                .iter()
                .map(|variant| &experiment.variants[*variant].name)
                .join(", ")
        };
        lines.push(format!(
            "  settings: {}; the first is the current one",
            names(&planned)
        ));
        lines.push(format!(
            "  faults: {}; the RTO applies to {}",
            self.plan.faults.iter().join(", "),
            self.experiment.judged.iter().join(", ")
        ));
        let unfilled = Vec::from_iter(
            planned
                .into_iter()
                .filter(|variant| !self.can_fill(layout, *variant)),
        );
        if !unfilled.is_empty() && self.plan.has_crashes {
            lines.push(format!(
                "  predicted, if {} writes do not fill the log: {}",
                count(design.writes),
                names(&unfilled)
            ));
        }
        if design.prefill_bytes < layout.state_bytes {
            lines.push(format!("  predicted: your state of {}, which does not fit into the time (--for), the memory or the store's capacity", size(layout.state_bytes)));
        }
        lines.extend(
            experiment
                .remarks
                .iter()
                .map(|remark| format!("  {remark}")),
        );
        if !experiment.deviations.is_empty() {
            lines.push(format!(
                "  not the store's own defaults: {}",
                experiment.deviations.join(", ")
            ));
        }
        lines.push(format!(
            "  needs about {} of disk space, {} for an answer, and {} for everything",
            size(layout.disk_bytes),
            minutes(self.required_s(layout)),
            minutes(self.total_s(layout))
        ));
        lines
    }
}

fn cells_s<'a>(cells: impl Iterator<Item = &'a Cell>) -> f64 {
    cells
        .map(|cell| cell.estimate_s * f64::from(cell.wanted / cell.per_trial))
        .sum()
}
