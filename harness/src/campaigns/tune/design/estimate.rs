//! Estimates what a plan costs, from the speeds that the pilot has measured, and describes it to the user.

use super::planner::{MIN_ROUNDS, Plan, Planner};
use super::{
    CYCLES_TO_ALIGN, ENTRY_BYTES, LOG_FILL, MAX_CHECK_STATE_BYTES, Speed, is_time, target_log,
};
use crate::campaigns::tune::steps::CHECKING_S;
use crate::run::prefill::VALUE;
use crate::spec::Span;
use itertools::Itertools;
use results::amounts::{count, size};
use results::trials::MIN_PAIRS;
use results::tune::{BASELINE, Level, Method, Tuning};
use std::time::Duration;

/// Assumed time of a power loss with its load, besides the cluster that it needs.
const POWER_LOSS_S: f64 = 2.0;
/// Assumed time that the cluster of the final check needs to form, if the pilot had a single server.
const FORMING_S: f64 = 10.0;
/// Assumed time that any restart takes.
const RESTART_S: f64 = 1.0;
/// Cloning a state, starting on it and waiting for its maintenance takes about as long as this many restarts.
const RESTARTS_PER_CLONE: f64 = 2.0;
/// Assumed time that a variant spends waiting for checkpoints to finish, and how often such a wait grows with the state.
const SETTLING_S: f64 = 3.0;
const LONG_WAITS: f64 = 2.0;
/// Refinements may take this share of the disk space that the first answer leaves free.
const REFINEMENT_DISK_SHARE: f64 = 0.5;

/// The measured speed of the store and the free resources of the machine.
#[derive(Clone, Copy)]
pub struct Capacity {
    pub speed: Speed,
    /// Speed of loading the base state.
    pub load_bytes_per_s: f64,
    /// Time that each byte of state adds to a cold restart.
    pub restart_s_per_byte: f64,
    /// Time that each byte adds afterwards, until the followers have caught up and the servers are idle.
    pub settling_s_per_byte: f64,
    /// Speed of restoring the files of a cluster from their copy.
    pub copy_bytes_per_s: f64,
    /// Size of a new data directory, and its growth for each byte of state.
    pub empty_bytes: u64,
    pub amplification: f64,
    /// Number of servers that share a machine.
    pub nodes: u64,
    pub is_clonable: bool,
    pub free_disk_bytes: u64,
    pub free_memory_bytes: u64,
}

impl Capacity {
    /// Returns the capacity of a store of which only the write speed is known, on a machine without limits.
    pub fn from_speed(speed: Speed) -> Self {
        Self {
            speed,
            load_bytes_per_s: speed.most_per_s * VALUE as f64,
            restart_s_per_byte: 0.0,
            settling_s_per_byte: 0.0,
            copy_bytes_per_s: f64::INFINITY,
            empty_bytes: 0,
            amplification: 1.0,
            nodes: 1,
            is_clonable: false,
            free_disk_bytes: u64::MAX,
            free_memory_bytes: u64::MAX,
        }
    }
}

impl Planner<'_> {
    /// Estimates the time and the disk space that the first answer needs.
    pub(super) fn estimate(&self, plan: &mut Plan) {
        let (capacity, all_logs) = (self.capacity, self.logs(plan));
        let logs = Vec::from_iter(plan.sizing.first.iter().map(|variant| all_logs[*variant]));
        let Speed {
            deploy_s,
            most_per_s: max_per_s,
        } = capacity.speed;
        let Plan {
            design,
            sizing,
            planned_s,
            min_s,
            variant_bytes,
        } = plan;
        let cluster_bytes = |state_bytes: u64, log: f64| {
            let written = state_bytes as f64 + log * (self.tuning.write_bytes + ENTRY_BYTES) as f64;
            capacity.nodes as f64 * (capacity.empty_bytes as f64 + capacity.amplification * written)
        };
        // A new data directory is mostly preallocated space, which is fast to copy.
        let data_bytes = |bytes: u64, log: f64| {
            cluster_bytes(bytes, log) - (capacity.nodes * capacity.empty_bytes) as f64
        };
        let load_s = |bytes: u64| bytes as f64 / capacity.load_bytes_per_s;
        if design.method == Method::Runs {
            design.setup_s = deploy_s + load_s(design.prefill_bytes);
            design.load_s = design.writes as f64 / design.writes_per_s;
            sizing.disk_bytes = cluster_bytes(design.prefill_bytes, design.writes as f64) as u64;
            *min_s =
                (MIN_PAIRS * logs.len()) as f64 * (design.setup_s + design.load_s + CHECKING_S);
            *planned_s = *min_s;
            return;
        }
        let common_writes = (sizing.unpaced_writes + sizing.paced_writes) as f64;
        let common_s = sizing.unpaced_writes as f64 / max_per_s
            + sizing.paced_writes as f64 / design.writes_per_s;
        let absence_s = sizing.away_s * design.writes_per_s / max_per_s;
        let restart_s = |bytes: u64, log: f64| {
            let written = bytes as f64 + log * self.tuning.write_bytes as f64;
            RESTART_S
                + data_bytes(bytes, log) / capacity.copy_bytes_per_s
                + written * capacity.restart_s_per_byte
        };
        let clone_s = |bytes: u64| RESTART_S + RESTARTS_PER_CLONE * restart_s(bytes, 0.0);
        let settling_s =
            |bytes: u64| SETTLING_S + LONG_WAITS * bytes as f64 * capacity.settling_s_per_byte;
        let clusters = f64::from(sizing.cluster_count());
        let (mut states_s, mut round_s, mut disk_bytes, mut largest_bytes) = (0.0, 0.0, 0.0, 0.0);
        for (bytes, log) in &logs {
            // The user's data get only the writes that fill their log.
            let writes = match sizing.source {
                Some(_) => log.max(common_writes),
                None => target_log(design, self.setting.unit, None, *bytes),
            };
            let files = cluster_bytes(*bytes, writes);
            let data = data_bytes(*bytes, *log);
            let throttled_s = sizing
                .disk_bytes_per_s
                .map_or(0.0, |rate| data / (capacity.nodes * rate) as f64);
            let base_s = if capacity.is_clonable {
                clone_s(*bytes)
            } else {
                deploy_s + load_s(*bytes)
            };
            let mut filling_s = (writes - common_writes).max(0.0) / max_per_s;
            if is_time(self.setting.unit) {
                filling_s += CYCLES_TO_ALIGN * log / design.writes_per_s;
            }
            states_s += clusters * (base_s + common_s + settling_s(*bytes) + filling_s);
            round_s += restart_s(*bytes, *log) + throttled_s + absence_s;
            disk_bytes += clusters * files;
            largest_bytes = files.max(largest_bytes);
        }
        let mut bases_s = 0.0;
        if capacity.is_clonable {
            let sizes = Vec::from_iter(logs.iter().map(|(bytes, _)| *bytes).unique());
            let base_s = |bytes: &u64| clone_s(*bytes) + SETTLING_S + settling_s(*bytes);
            bases_s =
                deploy_s + load_s(design.prefill_bytes) + sizes.iter().map(base_s).sum::<f64>();
            disk_bytes += sizes
                .iter()
                .map(|bytes| cluster_bytes(*bytes, 0.0))
                .sum::<f64>();
        }
        design.setup_s =
            deploy_s + (design.prefill_bytes.min(MAX_CHECK_STATE_BYTES) / VALUE) as f64 / max_per_s;
        if sizing.is_isolated {
            design.setup_s += FORMING_S;
        }
        design.load_s = (states_s / logs.len() as f64 - design.setup_s).max(0.0);
        sizing.trial_s = round_s / logs.len() as f64;
        // The cluster that is running has a copy of its own.
        sizing.disk_bytes = (disk_bytes + largest_bytes) as u64;
        *variant_bytes = (clusters * largest_bytes) as u64;
        let spare_bytes = capacity.free_disk_bytes.saturating_sub(sizing.disk_bytes);
        let refinements =
            (REFINEMENT_DISK_SHARE * spare_bytes as f64 / *variant_bytes as f64) as usize;
        sizing.max_states = Some(logs.len() + refinements.min(all_logs.len() - logs.len()));

        let levels = (sizing.first.iter()).filter(|variant| !sizing.is_smaller(**variant));
        let losses_s =
            levels.count() as f64 * (POWER_LOSS_S + deploy_s + clone_s(design.prefill_bytes));
        let other_s = losses_s + bases_s + MIN_ROUNDS * round_s;
        (*planned_s, *min_s) = (other_s + states_s, other_s + states_s / clusters);
    }
}

impl Plan {
    /// Describes what will be measured and what will be extrapolated.
    pub fn lines(&self, tuning: &Tuning) -> Vec<String> {
        let Self { design, sizing, .. } = self;
        let measured = size(design.prefill_bytes);
        let mut lines = vec![format!(
            "plan: a state of {measured} at {} writes per second",
            count(design.writes_per_s as u64)
        )];
        if sizing.is_isolated {
            lines.push(
                "  one server is timed alone; if yours share a machine, pass --shared-machine"
                    .into(),
            );
        }
        if design.writes_per_s < tuning.aimed_per_s {
            let requested = count(tuning.aimed_per_s as u64);
            lines.push(format!(
                "  the store cannot sustain {requested} writes per second on this machine"
            ));
        }
        let (first, later) = (self.variants(true), self.variants(false));
        lines.extend(first.iter().map(|what| format!("  measured: {what}")));
        lines.extend(
            later
                .iter()
                .map(|what| format!("  if time is left: {what}")),
        );
        for factor in &design.factors {
            let is_extrapolated = |level: &&Level| {
                let full = level
                    .interval
                    .map_or(f64::INFINITY, |writes| LOG_FILL * writes);
                level.log.is_some_and(|log| log < full)
            };
            let extrapolated = factor
                .levels
                .iter()
                .filter(is_extrapolated)
                .map(|level| &level.value)
                .join(", ");
            if !extrapolated.is_empty() {
                let (name, writes) = (&factor.name, count(design.writes));
                let unless = if factor.unit == Some(systems::Unit::Bytes) {
                    ", unless those fill it"
                } else {
                    ""
                };
                lines.push(format!(
                    "  extrapolated: {name} = {extrapolated}, from a log of {writes} writes{unless}"
                ));
            }
        }
        if design.prefill_bytes < sizing.state_bytes {
            lines.push(format!(
                "  extrapolated: your state of {}, which does not fit into the time (--for) or the memory",
                size(sizing.state_bytes)
            ));
        }
        let first_s = if self.planned_s <= tuning.left_s() {
            self.planned_s
        } else {
            self.min_s
        };
        lines.push(format!(
            "  needs about {} of disk space and {} for a first answer",
            size(sizing.disk_bytes),
            Span(Duration::from_secs((first_s / 60.0).ceil() as u64 * 60))
        ));
        if !later.is_empty() {
            lines.push(format!(
                "  each further value needs about {} of disk space, and is left out if that is scarce",
                size(self.variant_bytes)
            ));
        }
        lines
    }

    /// Describes the variants that come first, or those that do not.
    fn variants(&self, is_first: bool) -> Vec<String> {
        let Self { design, sizing, .. } = self;
        let mut parts = Vec::new();
        for (at, factor) in design.factors.iter().enumerate() {
            // Only the tuned factor lists its current value.
            let values = (factor.levels.iter())
                .filter(|level| at == 0 || level.variant != BASELINE)
                .filter(|level| sizing.is_first(level.variant) == is_first)
                .map(|level| &level.value);
            let values = Vec::from_iter(values);
            if !values.is_empty() {
                parts.push(format!("{} = {}", factor.name, values.iter().join(", ")));
            }
        }
        let sizes = (sizing.smaller.iter())
            .filter(|state| sizing.is_first(state.variant) == is_first)
            .map(|state| size(state.bytes));
        let sizes = sizes.dedup().join(" and ");
        if !sizes.is_empty() {
            parts.push(format!("states of {sizes}, to predict larger ones"));
        }
        parts
    }
}
