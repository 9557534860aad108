//! Words the advice of an experiment, and the remarks that qualify it.

use super::{Report, first_line};
use crate::amounts::{count, listed, pluralize};
use crate::analysis::experiment::{Doubt, MIN_FAILOVERS, MIN_SAMPLES, Outcome, Row, TargetResult};
use crate::records::conclusion::Status;
use crate::records::experiment::{Fault, Metric};
use crate::records::measurement::{Measurement, MissingReason, TargetStatus};
use itertools::Itertools;

/// Equal restart times show that the replay is quick only if the logs differed by this factor.
const MIN_LOG_RATIO: f64 = 2.5;

/// Says on how many recoveries the targets of a variant rest, as in ` in 12 of 12 recoveries`.
fn recoveries_within(row: &Row) -> String {
    let counts = row.targets.iter().filter_map(|target| target.recoveries);
    match counts.fold((0, 0), |(within, all), counts| {
        (within + counts.within, all + counts.all)
    }) {
        (_, 0) => String::new(),
        (within, 1) => format!(" in {within} of 1 recovery"),
        (within, all) => format!(" in {within} of {all} recoveries"),
    }
}

impl Report<'_> {
    /// Returns the answer, followed by what was not judged and what was tolerated.
    pub fn sentence(&self) -> String {
        let conclusion = &self.summary.conclusion;
        // Any other answer gives its own reason.
        let is_provisional = conclusion.status() == Status::Unknown
            && self.summary.advice.outcome != Outcome::Unsure;
        let qualifications = if let Some(confirmation) = self.confirmation() {
            vec![confirmation]
        } else if is_provisional {
            first_line::qualifications(conclusion)
        } else {
            Vec::from_iter(first_line::tolerated(conclusion))
        };
        // A loop is the reason for a change, or for the lack of any setting.
        let looping = self.current().or(self.summary.rows.last());
        let looping = looping.filter(|row| row.rejoin.is_some_and(|rejoin| rejoin.has_loop));
        std::iter::once(self.answer())
            .chain(looping.and_then(|row| self.margin(row)))
            .chain(qualifications)
            .join(" ")
    }

    /// Says how to confirm an advice that rests on a distant prediction.
    pub(super) fn confirmation(&self) -> Option<String> {
        let row = self.summary.row(self.summary.advice.chosen?)?;
        let extension = row
            .distant_extension()
            .filter(|_| self.summary.violations.is_empty())?;
        let axis = &self.experiment.axis;
        let value = text::shell::quoted(self.variant(row).settings.get(axis)?);
        let minutes = (extension * self.experiment.budget_s? / 60.0).ceil();
        Some(format!(
            "That is only likely, because it is predicted from a log or a state that was {extension:.1} times smaller. To confirm it, \
             repeat the tuning with `--vary {axis} --values {value} --for {minutes}m`."
        ))
    }

    /// Returns the answer in one sentence.
    fn answer(&self) -> String {
        let (summary, advice) = (&self.summary, &self.summary.advice);
        if !summary.violations.is_empty() {
            let runs = pluralize(summary.violations.len(), "run");
            return format!(
                "{runs} proved a violation, so investigate that before you choose a setting."
            );
        }
        let chosen = advice.chosen.and_then(|variant| summary.row(variant));
        match (advice.outcome, chosen, self.targets()) {
            (Outcome::Keep, Some(row), Some(targets)) => {
                format!(
                    "Keep {}: it meets {targets}{}{}, and nothing is clearly cheaper{}.",
                    row.name,
                    recoveries_within(row),
                    self.others_that_meet(row),
                    if advice.alternative.is_some() {
                        " without being worse in another way"
                    } else {
                        ""
                    }
                )
            }
            (Outcome::Keep, Some(row), None) => format!(
                "Keep {}: no other value is clearly cheaper without being worse in another way.",
                row.name
            ),
            (Outcome::Change, Some(row), targets) => {
                let meets = targets.map_or("it recovers as fast".into(), |targets| {
                    format!(
                        "it meets {targets}{}{}",
                        recoveries_within(row),
                        self.others_that_meet(row)
                    )
                });
                format!("Use {}: {meets}{}.", row.name, self.reason_for_change(row))
            }
            (Outcome::NoSetting, _, Some(targets)) => {
                format!("No setting meets {targets}{}.", self.closest_miss())
            }
            (Outcome::Unsure, ..) if let Some(why) = self.why_unchecked() => why,
            (Outcome::Unsure, _, Some(targets)) => self.why_unsure(&targets),
            (Outcome::Unsure, _, None) => {
                "The time ran out before the current setting was measured.".into()
            }
            _ if self.experiment.is_quick => format!(
                "This is a first look at {}, with one sample of each figure. For a recommendation, leave out --quick.",
                pluralize(self.rows().len(), "setting")
            ),
            _ => format!(
                "{} measured; pass --rto or --rpo for a recommendation.",
                match self.rows().len() {
                    1 => "1 setting was".to_owned(),
                    settings => format!("{settings} settings were"),
                }
            ),
        }
    }

    /// Formats the targets, as in `RTO 2.00 s and memory 2.0 GiB`.
    fn targets(&self) -> Option<String> {
        let limits = self.experiment.targets.limits().into_iter();
        let limits =
            limits.map(|(metric, limit)| format!("{} {}", metric.title(), metric.format(limit)));
        let mut all_targets = self.summary.rows.iter().flat_map(|row| &row.targets);
        let rejoin = all_targets
            .any(|target| target.metric == Metric::RejoinRate)
            .then(|| "the target for rejoining".to_owned());
        listed(&Vec::from_iter(rejoin.into_iter().chain(limits)))
    }

    fn current(&self) -> Option<&Row> {
        self.summary
            .rows
            .iter()
            .find(|row| self.variant(row).is_current)
    }

    /// Formats the acceptable values of one curve, with neighbours as a range.
    fn acceptable_range(&self, curve: &str) -> Option<String> {
        let rows = self
            .rows()
            .into_iter()
            .filter(|row| self.variant(row).curve == curve);
        let runs = rows.chunk_by(|row| self.summary.advice.acceptable.contains(&row.variant));
        let ranges = runs
            .into_iter()
            .filter(|(is_acceptable, _)| *is_acceptable)
            .flat_map(|(_, rows)| {
                let variants = Vec::from_iter(rows.map(|row| self.variant(row)));
                match variants[..] {
                    [first, _, .., last] if first.interval.is_some() => {
                        vec![format!("{} to {}", first.label, last.label)]
                    }
                    _ => variants
                        .iter()
                        .map(|variant| variant.label.clone())
                        .collect(),
                }
            });
        listed(&Vec::from_iter(ranges))
    }

    fn others_that_meet(&self, chosen: &Row) -> String {
        let curve = &self.variant(chosen).curve;
        let acceptable = self.summary.advice.acceptable.iter();
        let is_alone = acceptable
            .filter(|variant| self.experiment.variants[**variant].curve == *curve)
            .count()
            < 2;
        match self.acceptable_range(curve) {
            Some(range) if !is_alone => format!(" (acceptable: {range})"),
            _ => String::new(),
        }
    }

    fn reason_for_change(&self, chosen: &Row) -> String {
        let Some(current) = self.current() else {
            return ", and nothing that does is clearly cheaper".into();
        };
        let label = if self.variant(current).curve == self.variant(chosen).curve {
            &self.variant(current).label
        } else {
            &current.name
        };
        // The next sentence gives the margin.
        if self.experiment.has_loop(current.variant) {
            return String::new();
        }
        if current.status != TargetStatus::Met {
            return format!(
                ", while with the current {label}, {}",
                self.shortfall(current)
            );
        }
        let gains = self.summary.advice.gains.iter().map(|metric| {
            let [new, old] = [chosen, current].map(|row| {
                row.costs[metric]
                    .reading
                    .value()
                    .map_or(String::new(), |value| metric.format(value))
            });
            format!("{} from {old} to {new}", metric.title())
        });
        format!(
            ", and improves on the current {label} in {}",
            listed(&Vec::from_iter(gains)).unwrap_or_default()
        )
    }

    fn closest_miss(&self) -> String {
        let worst_ratio = |row: &&Row| {
            let ratios = row.targets.iter().filter_map(|target| {
                Some(target.reading.value()? / self.experiment.targets.limit(target.metric)?)
            });
            ratios.fold(0.0, f64::max)
        };
        let missed = self
            .summary
            .rows
            .iter()
            .filter(|row| row.status == TargetStatus::Missed);
        let closest = missed.min_by(|a, b| worst_ratio(a).total_cmp(&worst_ratio(b)));
        closest.map_or(String::new(), |row| {
            format!(": even with {}, {}", row.name, self.shortfall(row))
        })
    }

    /// Says so if the times of a variant would do, but the verdict of its runs is unknown.
    fn why_unchecked(&self) -> Option<String> {
        let mut rows = self.current().into_iter().chain(&self.summary.rows);
        let row = rows.find(|row| row.status == TargetStatus::Met && row.has_undecided_check())?;
        let reason = row.worst_check()?.reason.trim_end_matches('.');
        Some(format!(
            "It is undecided whether the store is correct with {}: {reason}.",
            row.name
        ))
    }

    fn why_unsure(&self, targets: &str) -> String {
        let is_undecided = |row: &&Row| row.status == TargetStatus::Undecided;
        let range = self
            .current()
            .and_then(|current| self.acceptable_range(&self.variant(current).curve));
        if let Some((current, range)) = self.current().filter(is_undecided).zip(range) {
            return format!(
                "It is undecided whether the current {} meets {targets}, because {} (acceptable: {range}).",
                current.name,
                self.shortfall(current)
            );
        }
        let shown = self.rows().into_iter().filter(is_undecided);
        let why = if let Some(row) = shown.min_by_key(|row| !row.has_samples()) {
            format!(": with {}, {}", row.name, self.shortfall(row))
        } else if let Some(reserve) = self.summary.rows.iter().find(is_undecided) {
            format!(
                ": the measured ones miss it, and {} was not tried",
                reserve.name
            )
        } else {
            String::new()
        };
        format!("It is undecided whether any setting meets {targets}{why}.")
    }

    /// Describes the targets that a variant misses, or else those that are undecided.
    fn shortfall(&self, row: &Row) -> String {
        if self.experiment.has_loop(row.variant) {
            return "a follower keeps installing snapshots".into();
        }
        let describe = |target: &TargetResult| {
            if target.metric == Metric::RejoinRate {
                return match target.reading {
                    Measurement::Predicted(max) => format!(
                        "a follower is predicted to rejoin only up to {}",
                        target.metric.format(max)
                    ),
                    _ => "no follower was seen to rejoin with your state".into(),
                };
            }
            let subject = target
                .fault
                .map_or(format!("the {}", target.metric.title()), |fault| {
                    format!("the recovery from {fault}")
                });
            let value = match target.reading {
                Measurement::Missing(MissingReason::NoSample) => {
                    return format!("{subject} was not measured");
                }
                Measurement::Missing(reason) => {
                    return format!("{subject} was not measured, as {reason}");
                }
                reading => reading.format(|value| target.metric.format(value)),
            };
            match target.doubt {
                Some(Doubt::OneCheckedRun | Doubt::CheckedRuns) => {
                    return format!("{subject} took {value} in a checked run");
                }
                Some(Doubt::Ageing) => {
                    return format!(
                        "{subject} can take {value}, and restarts get slower with each checkpoint"
                    );
                }
                Some(Doubt::ShorterIntervals) => {
                    return format!(
                        "{subject} was much slower with a shorter interval, which the log cannot explain"
                    );
                }
                Some(Doubt::OtherIntervals) => {
                    return format!("{subject} was sometimes too slow with other intervals");
                }
                Some(Doubt::FewFailovers) => {
                    return format!(
                        "{subject} has fewer than {MIN_FAILOVERS} samples, so a rare slow one may have been missed"
                    );
                }
                Some(Doubt::YoungStore) => {
                    return format!(
                        "{subject} was measured after too few checkpoints to show whether it gets slower with them"
                    );
                }
                Some(Doubt::Shortfall) => {
                    return format!("{subject} was measured at less than half of your write rate");
                }
                None => {}
            }
            match (target.fault, target.status, target.reading) {
                (Some(_), TargetStatus::Undecided, Measurement::Measured(_)) => {
                    format!(
                        "{subject} can take {value}, which is too close to its target for so few samples"
                    )
                }
                // The table has the median, and this is the 95th percentile.
                (Some(_), ..) => format!("{subject} can take {value}"),
                (None, ..) => format!("{subject} is {value}"),
            }
        };
        listed(&Vec::from_iter(
            row.targets
                .iter()
                .filter(|target| target.status == row.status)
                .map(describe),
        ))
        .unwrap_or_default()
    }

    pub(super) fn remarks(&self) -> Vec<String> {
        let experiment = self.experiment;
        let subject = self
            .summary
            .advice
            .chosen
            .and_then(|variant| self.summary.row(variant))
            .or(self.current());
        let mut remarks = Vec::from_iter(self.flat_recovery());
        remarks.extend(subject.into_iter().flat_map(|row| self.slower_faults(row)));
        // The first line has the margin of a loop.
        let rejoining = subject.filter(|row| row.rejoin.is_some_and(|rejoin| !rejoin.has_loop));
        remarks.extend(rejoining.and_then(|row| self.margin(row)));
        remarks.extend(self.overdue_checkpoints());
        remarks.extend(self.alternative());
        remarks.extend(self.no_loss());
        remarks.extend(self.predictions());
        remarks.extend(self.missing_costs());
        remarks.extend(self.incomplete());
        remarks.extend(self.failures());
        remarks.extend(experiment.remarks.iter().cloned());
        remarks.extend(listed(&experiment.deviations).map(|settings| {
            format!("These settings are not the store's own defaults: {settings}.")
        }));
        remarks
    }

    /// Names the saving that the advice has passed over.
    fn alternative(&self) -> Option<String> {
        let (variant, metric) = self.summary.advice.alternative?;
        let (row, current) = (self.summary.row(variant)?, self.current()?);
        let [own, other] = [row, current].map(|row| {
            row.costs[&metric]
                .reading
                .format(|value| metric.format(value))
        });
        Some(format!(
            "{} lowers the {} from {other} to {own}, but may raise another cost. The table shows the values in between.",
            row.name,
            metric.title()
        ))
    }

    /// Says so if the varied setting does not matter, and what takes the time instead.
    fn flat_recovery(&self) -> Option<String> {
        if !self.summary.advice.is_flat {
            return None;
        }
        let fault = *self.experiment.judged.first()?;
        let results = Vec::from_iter(self.summary.rows.iter().filter_map(|row| row.fault(fault)));
        let medians = results
            .iter()
            .filter_map(|result| result.recovery.median.value());
        let (min, max) = medians.minmax().into_option()?;
        let election = results
            .iter()
            .find_map(|result| result.details.get(&Metric::Election).copied())
            .filter(|seconds| *seconds > 0.0);
        let time = |seconds| Metric::Rto.format(seconds);
        let logs = results
            .iter()
            .filter_map(|result| result.details.get(&Metric::Log).copied());
        let similar_logs = logs
            .minmax()
            .into_option()
            .filter(|(shortest, longest)| *longest < MIN_LOG_RATIO * shortest);
        let cause = match (fault.hits_all(), election) {
            (true, _) if let Some((shortest, longest)) = similar_logs => format!(
                "It hardly changes the log, which has {} to {} writes at the crash.",
                count(shortest as u64),
                count(longest as u64)
            ),
            (true, Some(election)) => format!("Starting a server and loading its state take {}, and the election adds {}.", time(min - election), time(election)),
            (true, None) => "That time goes into starting the servers and loading their state, not into replaying the log.".into(),
            (false, _) if fault.takes_service() => "The timeouts of the failover decide that time.".into(),
            (false, _) => "That time goes into reconnecting and into the transfer.".into(),
        };
        Some(format!(
            "{} hardly matters to the recovery from {fault}, which takes {} to {}. {cause}",
            self.experiment.axis,
            time(min),
            time(max)
        ))
    }

    /// Names the faults that take longer than the RTO, although it does not apply to them.
    fn slower_faults(&self, row: &Row) -> Vec<String> {
        let Some(limit) = self.experiment.targets.rto_s else {
            return Vec::new();
        };
        let others = row
            .faults
            .iter()
            .filter(|result| !self.experiment.judged.contains(&result.fault));
        let remark = others.filter_map(|result| {
            let slowest = result.recovery.samples.iter().filter_map(|sample| sample.value()).reduce(f64::max);
            let (fault, time) = (result.fault, Metric::Rto.format(slowest.filter(|seconds| *seconds > limit)?));
            let flag = if fault.takes_service() { "--rto" } else { "--catch-up" };
            Some(format!("With {}, a recovery from {fault} took {time}, which exceeds the RTO. To judge it too, resume with {flag}.", row.name))
        });
        remark.collect()
    }

    /// Says what was seen of the variants whose checkpoints did not come when they were due.
    fn overdue_checkpoints(&self) -> Vec<String> {
        let experiment = self.experiment;
        let is_overdue = |fill| fill == Measurement::Missing(MissingReason::NoCheckpoint);
        let trials = experiment
            .trials
            .iter()
            .filter(|trial| trial.readings(Metric::LogFill).any(is_overdue));
        let logs = trials.filter_map(|trial| {
            Some((
                experiment.cell(trial.cell)?.variant,
                trial.value(Metric::Log)?,
            ))
        });
        let remark = |(variant, log): (usize, f64)| {
            format!(
                "With {}, no checkpoint completed when it was due, and the log grew to {} writes. Its restart times are lower bounds.",
                experiment.variants[variant].name,
                count(log as u64)
            )
        };
        logs.unique_by(|(variant, _)| *variant)
            .map(remark)
            .collect()
    }

    fn no_loss(&self) -> Option<String> {
        let measured = Vec::from_iter(
            self.summary
                .rows
                .iter()
                .filter(|row| !row.rpo.samples.is_empty()),
        );
        let writes: u64 = measured.iter().map(|row| row.writes_at_stake).sum();
        let is_zero = writes > 0
            && measured
                .iter()
                .all(|row| row.rpo.reading == Measurement::Measured(0.0));
        is_zero.then(|| format!("The RPO is 0, as it should be with a synced log: none of {} acknowledged writes was lost.", count(writes)))
    }

    fn predictions(&self) -> Vec<String> {
        let results = || self.summary.rows.iter().flat_map(|row| &row.faults);
        let logs = results().filter_map(|result| Some(("longer logs", result.log_fit?)));
        let fits =
            logs.chain(results().filter_map(|result| Some(("your state", result.state_fit?))));
        let worst_first = fits
            .sorted_by_key(|(_, fit)| fit.passes())
            .unique_by(|(what, _)| *what);
        let remarks = worst_first.map(|(what, fit)| {
            let [predicted, measured] = [fit.predicted_s, fit.measured_s].map(|seconds| Metric::Rto.format(seconds));
            let verdict = if fit.passes() { "are predicted" } else { "could not be predicted" };
            format!("Recoveries with {what} {verdict}: in a test, the line gave {predicted} for a measurement of {measured}.")
        });
        remarks.collect()
    }

    fn missing_costs(&self) -> Vec<String> {
        let reasons = self.summary.rows.iter().filter_map(|row| {
            match row.costs[&Metric::BytesPerWrite].reading {
                Measurement::Missing(reason) if reason != MissingReason::NoSample => {
                    Some(reason.to_string())
                }
                _ => None,
            }
        });
        reasons
            .unique()
            .map(|reason| format!("Some bytes per write were not measured, because {reason}."))
            .collect()
    }

    fn incomplete(&self) -> Option<String> {
        let experiment = self.experiment;
        let short = experiment.cells.iter().filter(|cell| {
            experiment.sample_count(cell) < experiment.wanted_samples(cell).min(MIN_SAMPLES)
        });
        let faults = Vec::from_iter(
            short
                .map(|cell| (cell.fault, cell.variant))
                .sorted()
                .dedup(),
        );
        let name = |fault: Fault| {
            if fault == Fault::Control {
                "costs"
            } else {
                fault.name()
            }
        };
        let parts = faults.chunk_by(|a, b| a.0 == b.0).map(|cells| {
            format!(
                "{} with {}",
                name(cells[0].0),
                pluralize(cells.len(), "setting")
            )
        });
        listed(&Vec::from_iter(parts)).map(|parts| {
            format!("Samples or checks are still missing for {parts}. Resume to add them.")
        })
    }

    /// Gives the first reason for the trials that failed.
    fn failures(&self) -> Option<String> {
        let trials = self.experiment.trials.iter();
        let errors = Vec::from_iter(trials.filter_map(|trial| trial.error.as_ref()).dedup());
        let first = errors.first()?.trim_end_matches('.');
        Some(format!(
            "{} failed, first because {first}.",
            pluralize(errors.len(), "trial")
        ))
    }
}
