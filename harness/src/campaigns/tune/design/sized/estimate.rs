//! Estimates what a plan costs, from the speeds that the pilot has measured.

use super::{
    CYCLES_TO_ALIGN, MAX_CHECK_STATE_BYTES, MIN_ROUNDS, Plan, Planner, is_time, target_log,
};
use crate::campaigns::tune::design::{ENTRY_BYTES, Speed};
use crate::run::prefill::VALUE;
use itertools::Itertools;

/// Assumed time of a power loss with its load, besides the three starts that it needs.
const POWER_LOSS_S: f64 = 2.0;
/// Assumed time that any restart takes.
const RESTART_S: f64 = 1.0;
/// Cloning a state, starting on it and waiting for its maintenance takes about as long as this many restarts.
const RESTARTS_PER_CLONE: f64 = 2.0;
/// Assumed time that a variant spends waiting for checkpoints to finish, and how often such a wait grows with the state.
const SETTLING_S: f64 = 3.0;
const LONG_WAITS: f64 = 2.0;

impl Planner<'_> {
    /// Estimates the time and the disk space that the plan needs.
    pub(super) fn estimate(&self, plan: &mut Plan) {
        let (capacity, logs) = (self.capacity, self.logs(plan));
        let Speed {
            deploy_s,
            most_per_s: max_per_s,
        } = capacity.speed;
        let Plan {
            design,
            sizing,
            min_s,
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
            let writes = target_log(design, self.setting.unit, None, *bytes);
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
        design.load_s = (states_s / logs.len() as f64 - design.setup_s).max(0.0);
        sizing.trial_s = round_s / logs.len() as f64;
        // The cluster that is running has a copy of its own.
        sizing.disk_bytes = (disk_bytes + largest_bytes) as u64;
        let levels = design.factors.first().map_or(0, |tuned| tuned.levels.len());
        let losses_s = levels as f64 * (POWER_LOSS_S + 3.0 * deploy_s);
        *min_s = losses_s + bases_s + states_s + MIN_ROUNDS * round_s;
    }
}
