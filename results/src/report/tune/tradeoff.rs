//! The measurements in the report of a tuning: recovery times, costs, the plot and the prediction.

use super::controlled::p95;
use super::{Report, curve};
use crate::amounts::{count, duration, optional, pluralize, size};
use crate::analysis::tune::prediction::TOLERANCE;
use crate::report::document::{Block, Rows, Section, Text, bad, code, good};
use crate::report::effects;
use crate::report::sweep::wording::percent;
use crate::sweep::{Scenario, Spread};
use crate::tune::{Dimension, FitCheck, Method, VariantResult};
use crate::{Measurement, MissingReason};
use itertools::Itertools;
use maud::PreEscaped;

impl Report<'_> {
    fn is_lag(&self) -> bool {
        self.tuning.after == Scenario::Lag
    }

    /// Returns whether each recovery was a restart that read its files from disk.
    fn is_cold_restart(&self) -> bool {
        self.design.method == Method::Restarts && !self.is_lag() && !self.sizing.is_converted
    }

    /// Returns the name of the time that is checked against the RTO.
    pub fn measured_time(&self) -> &'static str {
        if self.is_lag() {
            "Catch-up time"
        } else if self.is_cold_restart() {
            "Cold recovery time"
        } else {
            "Recovery time"
        }
    }

    fn is_reduced(&self) -> bool {
        self.design.prefill_bytes < self.sizing.state_bytes
    }

    /// Returns the size of the requested state if the 95th percentiles are predictions for it.
    pub fn predicted_state(&self) -> Option<u64> {
        let has_prediction = !self.tradeoff.prediction.recoveries.is_empty();
        (self.is_reduced() && has_prediction).then_some(self.sizing.state_bytes)
    }

    /// Returns the sentence that replaces the recommendation if there is none for the requested state.
    pub fn no_recommendation(&self) -> Option<String> {
        self.tradeoff.is_unpredictable.then(|| {
            let reason = if self.tradeoff.prediction.recoveries.is_empty() {
                "recovery time could not be predicted from it"
            } else {
                "only recovery time can be predicted from it, not memory or disk usage"
            };
            format!(
                "No recommendation for a state of {}: only {} could be measured, and {reason}. Start a new tuning with a longer --for.",
                size(self.sizing.state_bytes),
                size(self.design.prefill_bytes),
            )
        })
    }

    /// Returns sentences about the conditions of the measurement, and the prediction.
    pub fn measurement_sentences(&self) -> Vec<String> {
        let (design, prediction) = (self.design, &self.tradeoff.prediction);
        if self.tradeoff.points.is_empty() {
            return Vec::new();
        }
        let trial = if self.is_lag() {
            format!(
                "a follower that was down for {}",
                duration(self.sizing.away_s * 1e3)
            )
        } else if design.method == Method::Runs {
            "faults in whole runs of all servers".to_owned()
        } else if self.sizing.is_converted {
            "warm restarts of all servers on one machine".to_owned()
        } else if self.sizing.is_in_memory {
            "restarts from a file system in memory, which cannot be cold".to_owned()
        } else if self.sizing.is_remote {
            "cold restarts of all servers on their own machines".to_owned()
        } else if self.sizing.is_isolated {
            "cold restarts of one server with the machine to itself".to_owned()
        } else {
            "cold restarts of all servers on one machine".to_owned()
        };
        let mut lines = self.time_sentences();
        lines.extend(self.loss_sentence());
        if design.writes_per_s < self.tuning.aimed_per_s {
            lines.push(format!(
                "The rate was not reached: the store cannot sustain {} writes per second on this machine, so latencies are lower bounds.",
                count(self.tuning.aimed_per_s as u64)
            ));
        }
        let state = if self.sizing.source.is_some() {
            "your data"
        } else {
            "a state"
        };
        lines.push(format!(
            "Measured with {state} of {}, {} writes per second and {trial}.",
            size(design.prefill_bytes),
            count(design.writes_per_s as u64)
        ));
        let checks = prediction
            .checks
            .iter()
            .filter(|check| check.of == Dimension::StateSize);
        let worst = checks.max_by(|a, b| a.error.abs().total_cmp(&b.error.abs()));
        let variant = self.found.chosen.unwrap_or(crate::tune::BASELINE);
        let predicted = prediction
            .recoveries
            .iter()
            .filter(|row| row.variant == variant);
        let predicted = Vec::from_iter(
            predicted
                .map(|row| format!("{} for {}", duration(row.median_ms), size(row.state_bytes))),
        );
        match worst {
            Some(worst) if !predicted.is_empty() => lines.push(format!(
                "Predicted median recovery with {}: {}. On measurements that it had not seen, the fit was off by at most {}.",
                self.found.variant(variant).map_or("", |row| &row.name),
                predicted.join(", "),
                percent(worst.error.abs())
            )),
            Some(worst) if !worst.passed => lines.push(format!(
                "No prediction can be made for larger states: the fit predicted {} for {} with {}, but the measurement was {}.",
                duration(worst.predicted_ms),
                size(design.prefill_bytes),
                worst.setting,
                duration(worst.measured_ms)
            )),
            // Smaller states that were left for later are not missed.
            _ if !(self.sizing.smaller.iter()).any(|state| self.sizing.is_first(state.variant)) => {}
            _ => lines.push(
                "No prediction can be made for larger states: too few smaller states were measured to test it.".to_owned(),
            ),
        }
        if let Some(bytes) = self.predicted_state() {
            lines.push(format!(
                "The 95th percentiles are predictions for your state of {}; the medians and costs are measurements.",
                size(bytes)
            ));
        }
        lines
    }

    pub fn sections(&self) -> Vec<Section> {
        if self.found.tested.is_empty() {
            return Vec::new();
        }
        let mut effects = Section::new("effects", "Effects on recovery time");
        if !self.found.effects.is_empty() {
            let rows = effects::columns(Rows::new(&self.found.effects), |effect| *effect);
            effects = effects.push_detail(rows).explain(effects::HOW_TO_READ);
        }
        vec![
            self.recoveries(),
            self.time_section(),
            self.plot(),
            self.costs(),
            self.prediction(),
            effects,
        ]
    }

    fn recoveries(&self) -> Section {
        let point = |row: &VariantResult| self.point(row.variant);
        let on_curve = self
            .tradeoff
            .points
            .iter()
            .filter_map(|point| self.found.variant(point.variant));
        let tested = Vec::from_iter(on_curve);
        let rows = Rows::new(tested.iter().copied())
            .stacked()
            .text("setting", |row| self.label(row))
            .text("target", |row| self.verdict(row));
        let measured = if self.is_lag() {
            "catch-up"
        } else if self.is_cold_restart() {
            "cold"
        } else {
            ""
        };
        let rows = match self.predicted_state() {
            Some(_) => rows.number("predicted p95", |row| p95(row)).group(measured),
            None => rows.group(measured).number("p95", |row| p95(row)),
        };
        let rows = rows
            .number("median", |row| duration(row.median_ms))
            .number("n", |row| row.recoveries.len())
            .group("");
        let rows = if self.is_lag() {
            rows.number("snapshot transfers", |row| {
                let (transfers, known) = point(row)?.snapshot_transfers?;
                Some(format!("{transfers} of {known}"))
            })
        } else if self.design.method == Method::Runs {
            rows
        } else {
            rows.number("warm", |row| {
                optional(point(row).and_then(|point| point.warm_ms))
            })
            .number("log at the crash", |row| {
                let bytes = point(row).and_then(|point| point.log_bytes).map(size);
                bytes.or(row.log.map(count))
            })
        };
        let rows = rows.number("RPO", |row| match row.readings.rpo_ms {
            Measurement::Missing(_) => None,
            reading => Some(reading.format(|ms| {
                if ms > 0.0 {
                    duration(ms)
                } else {
                    "0".to_owned()
                }
            })),
        });
        let extrapolated = tested
            .iter()
            .filter(|row| row.is_extrapolated() && !self.is_reduced());
        Section::new("tried", "Recovery")
            .push(rows)
            .push_all(extrapolated.map(|row| super::controlled::extrapolation_note(row)))
            .explain(if self.is_lag() {
                "The time runs from the start of the follower until it has applied every write that it missed."
            } else if !self.is_cold_restart() {
                "The 95th percentile is checked against the target."
            } else {
                "The time runs from the start of all servers until the first write succeeds. A cold restart reads its files from \
                 disk, as after a reboot, and is checked against the target. The warm time is the median with the files in the page \
                 cache. The log is given in entries unless it has a unit. The RPO is the period whose writes a power loss took."
            })
    }

    fn label(&self, row: &VariantResult) -> Text {
        let factor = self.found.factor(self.design);
        let level = factor
            .filter(|factor| factor.unit.is_some())
            .and_then(|factor| factor.level_of(row.variant));
        let is_default =
            level.is_some_and(|level| Some(&level.value) == self.sizing.store_default.as_ref());
        let tags = [
            (row.variant == crate::tune::BASELINE, "current"),
            (is_default, "store default"),
        ];
        let tags = tags
            .iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, tag)| tag)
            .join(", ");
        if tags.is_empty() {
            code(&row.name)
        } else {
            code(&row.name) + format!(" ({tags})").as_str()
        }
    }

    fn plot(&self) -> Section {
        let section = Section::new("curve", "The trade-off");
        match curve::plot(self) {
Some(plot) => section
                .push_detail(Block::Drawn(PreEscaped(plot.within(480, 1.4)), Vec::new()))
                .explain(
                    "Checkpoints become rarer to the right. Vertical bars are the ranges of the cost table. A triangle is a lower \
                     bound.",
                ),
            None => section,
        }
    }

    fn costs(&self) -> Section {
        let bytes = |bytes: f64| size(bytes as u64);
        let rows = Rows::new(&self.tradeoff.points)
            .stacked()
            .text("setting", |point| {
                code(&point.setting) + if point.outlasts_load { " *" } else { "" }
            })
            .number("max writes/s", |point| {
                cost(
                    point.readings.costs.max_writes_per_s,
                    point.max_writes_per_s,
                    |rate| count(rate as u64),
                )
            })
            .number("p99", |point| {
                cost(point.readings.costs.p99_ms, point.p99_ms, duration)
            })
            .number("written per write", |point| {
                cost(
                    point.readings.costs.bytes_per_write,
                    point.disk_bytes_per_write,
                    bytes,
                )
            })
            .number("memory", |point| {
                cost(point.readings.costs.memory_bytes, point.memory_bytes, bytes)
            })
            .wide(true)
            .number("writes", |point| point.writes.map(count))
            .number("disk", |point| {
                cost(point.readings.costs.disk_bytes, point.disk_bytes, bytes)
            });
        let outlasts = self.tradeoff.points.iter().any(|point| point.outlasts_load);
        let note = outlasts.then_some(
            "* A checkpoint cycle did not fit into the load, so some of these costs are bounds or are missing. A longer --for \
             allows longer cycles.",
        );
        let reasons = self.tradeoff.points.iter().filter_map(|point| {
            match point.readings.costs.bytes_per_write {
                Measurement::Missing(MissingReason::PartialCycle | MissingReason::NoSample) => None,
                Measurement::Missing(reason) => Some(format!(
                    "The written bytes were not measured, because {reason}."
                )),
                _ => None,
            }
        });
        let section = Section::new("costs", "Costs")
            .push(rows)
            .push_all(note)
            .push_all(reasons.unique().map(Text::from));
        if self.sizing.unpaced_writes == 0 {
            return section.explain("These are medians over the loads of each setting. Small differences may be chance.");
        }
        section.explain(format!(
            "Every setting got at least {} writes at full speed, which gave the throughput, and then {} at the write rate, which gave \
             the latency and the bytes that the disks received. Each load is extended to whole checkpoint cycles. Latency counts from \
             when a write was due. Throughput and latency have their range over consecutive windows of the load. Memory and disk are \
             the peak of the largest server with all its processes. Settings are loaded one after the other, so other activity on the \
             machine can cause differences: do not trust one whose ranges overlap.",
            count(self.sizing.unpaced_writes),
            count(self.sizing.paced_writes),
        ))
    }

    fn prediction(&self) -> Section {
        let prediction = &self.tradeoff.prediction;
        let section = Section::new("prediction", "Prediction");
        if prediction.checks.is_empty() {
            return section;
        }
        let held_out = |check: &FitCheck| match check.of {
            Dimension::StateSize => size(self.design.prefill_bytes) + " from smaller states",
            Dimension::LogLength => "its log from shorter logs".to_owned(),
        };
        let checks = Rows::new(&prediction.checks)
            .stacked()
            .text("setting", |check| code(&check.setting))
            .text("test", |check| held_out(check))
            .number("predicted", |check| duration(check.predicted_ms))
            .number("measured", |check| duration(check.measured_ms))
            .number("error", |check| format!("{:+.0} %", check.error * 100.0))
            .text("", |check| {
                if check.passed {
                    good("passed")
                } else {
                    bad("failed")
                }
            });
        let recoveries = Rows::new(&prediction.recoveries)
            .stacked()
            .text("setting", |row| code(&row.setting))
            .number("state", |row| size(row.state_bytes))
            .number("predicted median", |row| {
                crate::amounts::ranged(row.median_ms, Some((row.low_ms, row.high_ms)), duration)
            });
        section
            .explain(format!(
                "Recovery time is fitted to the state size and the log length. Each fit is tested on a measurement that it has not \
                 seen, and is used only if it is off by at most {}. The ranges cover the noise of the measurements. They do not \
                 cover what only happens at a larger size, such as running out of memory.",
                percent(TOLERANCE)
            ))
            .push(checks)
            .push_detail(recoveries)
    }

    pub fn method(&self) -> String {
        if self.design.method == Method::Runs {
            return "In each round, every setting had one run, in random order, with the same seed, load, length and fault times.".into();
        }
        let trial = if self.is_lag() {
            "a follower was killed, the others took the writes of its absence, and it was started again with a cold page cache. \
             The first absence includes a checkpoint, and later ones move through the checkpoint cycle"
        } else if self.sizing.is_isolated {
            "the cluster, which had a single server, was restarted from a copy of its files. The time for all servers is that \
             time plus an election: what a whole cluster without data took beyond a single server without data"
        } else {
            "all servers were restarted together from a copy of their files"
        };
        format!(
            "Each setting got {} with the same base state and the same load, which ended when the log was nearly as long as it \
             gets. In each round, the settings took turns in random order: {trial}. A final run with clients checked the store for \
             consistency.",
            pluralize(self.sizing.cluster_count() as usize, "cluster")
        )
    }

    /// Returns the disk limits, if there are any.
    pub fn disk(&self) -> Option<String> {
        let bandwidth = self
            .sizing
            .disk_bytes_per_s
            .map(|rate| format!("{}/s", size(rate)));
        let latency = self
            .sizing
            .disk_latency_ms
            .map(|ms| format!("{} latency", duration(ms)));
        let limits = bandwidth.into_iter().chain(latency).join(" and ");
        self.sizing
            .is_throttled()
            .then(|| format!("{limits} for each server in cold recoveries"))
    }
}

/// Formats a cost. Only a measured one has its range.
fn cost(
    reading: Measurement,
    range: Option<Spread>,
    format: impl Fn(f64) -> String,
) -> Option<String> {
    match reading {
        Measurement::Measured(_) | Measurement::Missing(MissingReason::NoSample) => {
            spread(range, format)
        }
        _ => Some(reading.format(format)),
    }
}

/// Formats a value with its range, as in `147 ms (78.6–262)`. A bound shows its unit only if that differs from the
/// value's.
fn spread(spread: Option<Spread>, format: impl Fn(f64) -> String) -> Option<String> {
    let Spread { mean, low, high } = spread?;
    let value = format(mean);
    let unit = value.find(' ').map_or("", |space| &value[space..]);
    let end = |end: f64| format(end).trim_end_matches(unit).to_owned();
    let range = low
        .zip(high)
        .map(|(low, high)| format!(" ({}–{})", end(low), end(high)));
    Some(format!("{value}{}", range.unwrap_or_default()))
}
