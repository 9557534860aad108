//! The findings of a tuning: recovery against cost for each setting, and the answer for the user's state size.

use super::breakdown::Breakdown;
use super::controlled::{ControlledExperiment, NEARLY_FULL};
use super::gain::{Gain, gains};
use super::prediction::{Dimension, Prediction};
use super::readings;
use super::tested::{Miss, VariantResult};
use super::tuning_result::{Outcome, TuningResult};
use crate::analysis::statistics::{mean, median};
use crate::analysis::sweep::Spread;
use crate::records::measurement::{Measurement, TargetStatus};
use crate::records::sweep::{Durability, WaitTime};
use crate::records::tune::{
    BASELINE, CostReadings, Design, Level, LoadCosts, Method, Sample, Sizing, Tuning,
};
use serde::Serialize;

/// A recovery time counts as extrapolated if at least this share of it is.
const MIN_EXTRAPOLATED_SHARE: f64 = 0.02;
/// An extrapolation that could not be tested stands if the RTO would hold by this factor even if the whole recovery were replay.
const UNTESTED_MARGIN: f64 = 2.0;

#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Tradeoff {
    /// The result of the tuning.
    #[serde(skip)]
    pub answer: TuningResult,
    /// One for each measured level of the tuned setting, from the shortest interval to the longest.
    pub points: Vec<TradeoffPoint>,
    pub prediction: Prediction,
    /// Whether there is no recommendation because the requested state was too large to measure and could not be
    /// predicted.
    pub is_unpredictable: bool,
    /// The reasons for a change, if the current setting meets the targets too.
    pub gains: Vec<Gain>,
}

/// The measurements of one setting. The range of a cost is that of its windows or servers; see [`LoadCosts`].
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct TradeoffPoint {
    pub variant: usize,
    pub setting: String,
    /// Writes between two checkpoints.
    pub interval_writes: Option<f64>,
    /// Median time of a restart from the page cache.
    pub warm_ms: Option<f64>,
    /// Seconds of writes that a power loss may take, according to the settings.
    pub rpo_s: Option<f64>,
    /// The period whose acknowledged writes a power loss took.
    pub power_loss: Option<WaitTime>,
    pub breakdown: Option<Breakdown>,
    /// Number of writes on top of the base state.
    pub writes: Option<u64>,
    pub log_bytes: Option<u64>,
    /// Number of catch-ups that needed a snapshot, and number of those for which this is known.
    pub snapshot_transfers: Option<(usize, usize)>,
    pub max_writes_per_s: Option<Spread>,
    pub p99_ms: Option<Spread>,
    pub disk_bytes_per_write: Option<Spread>,
    pub memory_bytes: Option<Spread>,
    pub disk_bytes: Option<Spread>,
    /// Whether the interval is longer than the load that measured the costs, which may therefore lack a checkpoint.
    pub outlasts_load: bool,
    /// Which of these values are measurements, and which are bounds or predictions.
    pub readings: readings::Readings,
}

impl Tradeoff {
    pub fn new(tuning: &Tuning, sizing: &Sizing) -> Self {
        let Some(design) = tuning.design.as_ref().filter(|_| !sizing.is_converted) else {
            return Self::from_answer(tuning, sizing, TuningResult::explained(tuning));
        };
        let clusters = sizing.cluster_count();
        let measured = ControlledExperiment::adjusted(tuning, design, clusters, |_| {});
        let levels = Vec::from_iter(
            (measured.tuned_levels(design).into_iter())
                .map(|(level, result)| (log_length(design, sizing, level, result), result)),
        );
        let prediction = Prediction::new(sizing, design.prefill_bytes, &levels, &measured.tested);

        let is_reduced = design.prefill_bytes < sizing.state_bytes;
        let growth_ms = |result: &VariantResult| {
            let predicted = prediction.recovery(result.variant, sizing.state_bytes)?;
            Some(predicted.median_ms - result.median_ms)
        };
        let has_short_log = |result: &VariantResult| {
            let level = measured
                .factor(design)
                .and_then(|factor| factor.level_of(result.variant));
            let planned = level.and_then(|level| level.log.zip(level.interval));
            planned.is_some_and(|(log, interval)| {
                log.max(result.log.unwrap_or(0) as f64) < NEARLY_FULL * interval
            })
        };
        let is_untested = sizing.is_staged()
            && (prediction.checks.iter()).all(|check| check.of != Dimension::LogLength);
        let has_ample_margin = |result: &VariantResult, scale: f64| {
            let level = measured.factor(design)?.level_of(result.variant)?;
            let log_growth = level.interval? / log_length(design, sizing, level, result)?;
            let worst_ms = (result.p95_ms - result.computed_ms) * scale * log_growth;
            Some(UNTESTED_MARGIN * worst_ms <= tuning.target.rto_ms?)
        };
        let mut experiment = ControlledExperiment::adjusted(tuning, design, clusters, |result| {
            let readings = &mut result.readings;
            readings.rpo_ms = readings::rpo(sizing, result.variant, is_reduced, readings.rpo_ms);
            readings.costs =
                CostReadings::from_loads(&sizing.loads(result.variant)).unwrap_or(readings.costs);
            if design.writes_per_s < tuning.aimed_per_s {
                // The requested rate is beyond what the store can sustain.
                readings.costs.p99_ms = readings.costs.p99_ms.as_lower_bound();
            }
            // Without an effect there is no slope to extrapolate with. `may_hide_a_miss` covers the current setting.
            if !measured.matters && result.variant != BASELINE && has_short_log(result) {
                result.misses.push(Miss::Unbounded);
            }
            // The spread of the recovery times grows in proportion to their median.
            let scale = 1.0 + growth_ms(result).unwrap_or(0.0) / result.median_ms;
            if result.is_extrapolated()
                && !prediction.passed(Dimension::LogLength)
                && !(is_untested && has_ample_margin(result, scale) == Some(true))
            {
                // The measured time remains as a lower bound.
                result.p95_ms -= std::mem::take(&mut result.computed_ms);
                result.misses.push(Miss::Unbounded);
            }
            let added_ms = (result.p95_ms - result.computed_ms) * (scale - 1.0);
            result.p95_ms += added_ms;
            result.computed_ms += added_ms;
            result.p95_error_ms *= scale;
        });
        let gains = require_gain(&mut experiment, tuning, design, sizing);
        // Memory and disk usage also grow with the state, but there is no tested model for them.
        let has_size_limits = tuning
            .limits
            .memory_bytes
            .or(tuning.limits.disk_bytes)
            .is_some();
        let chosen = experiment
            .chosen
            .and_then(|variant| measured.variant(variant));
        let is_unpredictable = is_reduced
            && chosen.is_some_and(|result| has_size_limits || growth_ms(result).is_none());
        if is_unpredictable || may_have_a_setting(&experiment, design, sizing) {
            (experiment.outcome, experiment.chosen) = (Outcome::Unsure, None);
        }

        let answer = TuningResult {
            // Omit the extrapolations, which are untested.
            beyond: None,
            ..TuningResult::from_controlled(tuning, design, experiment)
        };
        Self {
            prediction,
            is_unpredictable,
            gains,
            ..Self::from_answer(tuning, sizing, answer)
        }
    }

    /// Adds the measurements of each setting to an answer.
    pub(crate) fn from_answer(tuning: &Tuning, sizing: &Sizing, answer: TuningResult) -> Self {
        let mut points = Vec::new();
        if let Some((design, experiment)) = tuning.design.as_ref().zip(answer.controlled.as_ref()) {
            points.extend(
                experiment
                    .tuned_levels(design)
                    .into_iter()
                    .map(|(level, result)| {
                        let log = log_length(design, sizing, level, result);
                        let replay_ms = experiment.ms_per_entry.zip(log).map(|(ms, log)| ms * log);
                        TradeoffPoint::new(
                            tuning,
                            design,
                            sizing,
                            level.interval,
                            replay_ms,
                            result,
                        )
                    }),
            );
        }
        Self {
            answer,
            points,
            ..Self::default()
        }
    }
}

/// Returns the measured log of a level at the crash, or else the planned one. The faults of a run hit logs of any length.
fn log_length(
    design: &Design,
    sizing: &Sizing,
    level: &Level,
    result: &VariantResult,
) -> Option<f64> {
    let is_filled = design.method == Method::Restarts && !sizing.keeps_only_checkpoints();
    result
        .log
        .map(|log| log as f64)
        .or(level.log.filter(|_| is_filled))
}

/// Returns whether no setting was shown to meet the targets, but the shortest interval was not shown to miss them either.
fn may_have_a_setting(experiment: &ControlledExperiment, design: &Design, sizing: &Sizing) -> bool {
    let measured = experiment.tuned_levels(design);
    let planned = experiment.factor(design).map(|factor| &factor.levels[..]);
    let (Some([shortest, ..]), [(level, result), ..]) = (planned, &measured[..]) else {
        return false;
    };
    let is_unmeasured = level.variant != shortest.variant && result.is_too_rare();
    experiment.outcome == Outcome::Impossible
        && sizing.is_staged()
        && (is_unmeasured || result.misses == [Miss::Unbounded])
}

/// Keeps a current interval that meets the targets, unless a longer one has a measured gain. Returns that gain.
fn require_gain(
    experiment: &mut ControlledExperiment,
    tuning: &Tuning,
    design: &Design,
    sizing: &Sizing,
) -> Vec<Gain> {
    let meets_targets = |result: &VariantResult| result.status() == TargetStatus::Met;
    if experiment.chosen.is_none() || !experiment.variant(BASELINE).is_some_and(meets_targets) {
        return Vec::new();
    }
    let gain = |from, to| gains(&sizing.loads(from), &sizing.loads(to));
    // Only an RPO says how many more writes the user is willing to lose.
    let risks_writes = tuning.target.rpo_s.is_none()
        && (sizing.keeps_only_checkpoints() || tuning.durability == Some(Durability::Checkpointed));
    let mut chosen = BASELINE;
    let levels = experiment.tuned_levels(design).into_iter();
    for (level, result) in levels.skip_while(|(level, _)| level.variant != BASELINE) {
        let is_cheaper = [BASELINE, chosen]
            .iter()
            .all(|other| !gain(*other, level.variant).is_empty());
        if level.interval.is_some() && meets_targets(result) && is_cheaper && !risks_writes {
            chosen = level.variant;
        }
    }
    experiment.chosen = Some(chosen);
    if chosen != BASELINE {
        experiment.outcome = Outcome::Found;
    }
    gain(BASELINE, chosen)
}

impl VariantResult {
    pub(crate) fn is_extrapolated(&self) -> bool {
        self.computed_ms >= MIN_EXTRAPOLATED_SHARE * self.p95_ms
    }
}

impl TradeoffPoint {
    fn new(
        tuning: &Tuning,
        design: &Design,
        sizing: &Sizing,
        interval_writes: Option<f64>,
        replay_ms: Option<f64>,
        tested: &VariantResult,
    ) -> Self {
        let (mut warm, mut snapshots) = (Vec::new(), Vec::new());
        let load = pooled(&sizing.loads(tested.variant));
        for sample in &sizing.samples {
            match sample {
                Sample::Warm { variant, recovery } if *variant == tested.variant => {
                    warm.push(recovery.reading().known());
                }
                Sample::CatchUp { variant, snapshot } if *variant == tested.variant => {
                    snapshots.push(*snapshot);
                }
                _ => {}
            }
        }
        let mut costs = tested.readings.costs;
        if load.totals.is_none() {
            let seconds_per_write =
                Vec::from_iter(load.writes_per_s.iter().map(|rate| rate.recip()));
            costs.max_writes_per_s = mean(&seconds_per_write).map(f64::recip).into();
        }
        let has_whole_cycles = costs.bytes_per_write
            != Measurement::Missing(crate::records::measurement::MissingReason::PartialCycle);
        let transfers = snapshots.iter().filter(|snapshot| **snapshot).count();
        let load_writes = match sizing.unpaced_writes.min(sizing.paced_writes) {
            0 => design.writes as f64,
            writes => writes as f64,
        };
        let breakdown = Breakdown::new(tuning, sizing, tested.variant, median(&warm), replay_ms);
        let election_ms = breakdown.as_ref().map_or(0.0, |parts| parts.election_ms);
        Self {
            variant: tested.variant,
            setting: tested.name.clone(),
            interval_writes,
            warm_ms: median(&warm).map(|ms| ms + election_ms),
            power_loss: sizing.power_loss(tested.variant).map(|lost| {
                match tested.readings.rpo_ms {
                    Measurement::AtLeast(ms) => WaitTime::LongerThanMs(ms),
                    _ => lost,
                }
            }),
            breakdown,
            writes: load.writes,
            rpo_s: tuning.durability.and_then(|durability| match durability {
                Durability::Always => Some(0.0),
                Durability::WithinSeconds(seconds) => Some(seconds),
                Durability::Checkpointed => Some(interval_writes? / design.writes_per_s),
            }),
            log_bytes: load.log_bytes,
            snapshot_transfers: (!snapshots.is_empty()).then_some((transfers, snapshots.len())),
            max_writes_per_s: with_range(costs.max_writes_per_s, &load.writes_per_s),
            p99_ms: with_range(costs.p99_ms, &load.p99_ms),
            disk_bytes_per_write: with_range(costs.bytes_per_write, &load.disk_bytes_per_write),
            memory_bytes: with_range(costs.memory_bytes, &load.memory_bytes),
            disk_bytes: with_range(costs.disk_bytes, &load.disk_bytes),
            readings: tested.readings,
            outlasts_load: match load.totals {
                Some(_) => !has_whole_cycles,
                None => interval_writes.is_some_and(|writes| writes > load_writes),
            },
        }
    }
}

/// Returns the measurements of all clusters of a variant as one.
fn pooled(clusters: &[&LoadCosts]) -> LoadCosts {
    let all = |values: fn(&LoadCosts) -> &Vec<f64>| {
        clusters
            .iter()
            .flat_map(|load| values(load))
            .copied()
            .collect()
    };
    LoadCosts {
        writes_per_s: all(|load| &load.writes_per_s),
        p99_ms: all(|load| &load.p99_ms),
        disk_bytes_per_write: all(|load| &load.disk_bytes_per_write),
        memory_bytes: all(|load| &load.memory_bytes),
        disk_bytes: all(|load| &load.disk_bytes),
        log_bytes: clusters.first().and_then(|load| load.log_bytes),
        writes: clusters.first().and_then(|load| load.writes),
        totals: CostReadings::from_loads(clusters),
    }
}

fn with_range(value: Measurement, parts: &[f64]) -> Option<Spread> {
    let parts = parts.iter().copied().filter(|_| parts.len() > 1);
    Some(Spread {
        mean: value.value()?,
        low: parts.clone().reduce(f64::min),
        high: parts.reduce(f64::max),
    })
}
