//! Words the recommendation of a tuning, the effects behind it, and the conditions that all variants share.

use super::Report;
use super::wording::{fault_name, out_of_time};
use crate::amounts::{count, duration, size};
use crate::report::document::{Facts, Section, Text, Tone, bad, badged};
use crate::report::effects::{self, value};
use crate::report::recommendation::{self, Wording};
use crate::report::sweep::wording;
use crate::trials::Finding;
use crate::tune::{
    BASELINE, Factor, Method, Miss, Outcome, Purpose, STATE_SIZE, Tuning, VariantResult,
};
use crate::{Measurement, TargetStatus};
use checker::Validity;
use itertools::Itertools;
use text::shell;

/// Formats all targets, as in `RTO 2.00 s and memory 2.0 GiB`.
pub(super) fn targets(tuning: &Tuning) -> String {
    let limits = tuning.limits;
    let all = [
        tuning
            .target
            .is_given()
            .then(|| wording::target(tuning.target)),
        limits
            .memory_bytes
            .map(|bytes| format!("memory {}", size(bytes))),
        limits.p99_ms.map(|ms| format!("p99 {}", duration(ms))),
        limits
            .disk_bytes
            .map(|bytes| format!("disk {}", size(bytes))),
    ];
    all.into_iter().flatten().join(" and ")
}

impl Wording<VariantResult> for Report<'_> {
    fn name(&self, result: &VariantResult) -> String {
        result.name.clone()
    }

    fn misses(&self, result: &VariantResult) -> String {
        let (costs, bytes) = (result.readings.costs, |bytes: f64| size(bytes as u64));
        let describe =
            |name: &str, reading: Measurement, format: &dyn Fn(f64) -> String| match reading {
                Measurement::Missing(reason) => {
                    format!("{name} was not measured, because {reason}")
                }
                _ => format!("{name} is {}", reading.format(format)),
            };
        let rpo = result.readings.rpo_ms;
        let rpo_ms = self.tuning.target.rpo_s.map(|seconds| seconds * 1e3);
        let is_unbounded = result.misses.contains(&Miss::Unbounded);
        let undecided = result
            .undecided
            .iter()
            .filter(|target| !is_unbounded || **target != Miss::Rto);
        let mut misses = result
            .misses
            .iter()
            .chain(undecided)
            .map(|miss| match miss {
                Miss::Rto if result.readings.rto_ms.value().is_none() => {
                    describe("recovery time", result.readings.rto_ms, &duration)
                }
                Miss::Rto => format!("recovery takes {}", self.estimate(result)),
                Miss::Unbounded => "its log grows beyond what was measured".to_owned(),
                Miss::Rpo if result.undecided.contains(miss) => describe("the RPO", rpo, &duration),
                Miss::Rpo
                    if rpo_ms.is_some_and(|limit| rpo.against(limit) == TargetStatus::Missed) =>
                {
                    format!("a power loss takes {} of writes", rpo.format(duration))
                }
                Miss::Rpo => "the writes between two checkpoints exceed the RPO".to_owned(),
                Miss::Memory => describe("memory", costs.memory_bytes, &bytes),
                Miss::P99 => describe("p99", costs.p99_ms, &duration),
                Miss::Disk => describe("disk usage", costs.disk_bytes, &bytes),
            });
        misses.join("; ")
    }

    fn evidence(&self, result: &VariantResult) -> Vec<String> {
        let fault = fault_name(self.tuning.after);
        vec![format!(
            "95 of 100 recoveries from {fault} end within {}.",
            self.estimate(result)
        )]
    }
}

impl Report<'_> {
    /// Formats the 95th percentile. A measured one has its uncertainty and the sample size, which would overstate the
    /// precision of a predicted one.
    fn estimate(&self, result: &VariantResult) -> String {
        let time = p95(result);
        match self.predicted_state() {
            Some(bytes) => format!("a predicted {time} at {}", size(bytes)),
            None => format!(
                "{time} (± {}, from {} recoveries)",
                duration(2.0 * result.p95_error_ms),
                result.recoveries.len()
            ),
        }
    }

    pub fn sentences(&self) -> Vec<String> {
        let mut lines = self
            .advice()
            .unwrap_or_else(|| vec![out_of_time(self.tuning)]);
        if self.design.is_laid_out() && self.found.tuned.is_none() {
            lines = vec!["No checkpoint interval could be tested.".into()];
        }
        lines.extend(
            self.design
                .factors
                .iter()
                .filter_map(|factor| self.effect(factor)),
        );
        lines.extend(self.design.out_of_reach.iter().map(|name| {
            format!(
                "{name} was not tested: its shortest interval is too long for {} writes. Start a new tuning with a longer --for.",
                count(self.design.writes)
            )
        }));
        lines.extend(self.unmeasured());
        lines.extend(self.measurement_sentences());
        lines.extend(self.consistency_warning());
        lines
    }

    /// Names the planned values that an answer does not cover.
    fn unmeasured(&self) -> Option<String> {
        let missing = self
            .design
            .factors
            .iter()
            .flat_map(|factor| {
                let levels = factor
                    .screened()
                    .filter(|level| self.found.variant(level.variant).is_none());
                levels.map(|level| {
                    format!(
                        "{}={}",
                        factor.name,
                        value(&self.design.with_unit(&factor.name, &level.value))
                    )
                })
            })
            .join(", ");
        (!missing.is_empty() && self.found.outcome != Outcome::Unsure)
            .then(|| format!("There was no time to measure {missing}."))
    }

    fn advice(&self) -> Option<Vec<String>> {
        if let Some(line) = self.no_recommendation() {
            return Some(vec![line]);
        }
        let (found, factor) = (self.found, self.found.factor(self.design)?);
        let (writes, targets) = (count(self.design.writes), targets(self.tuning));
        let (current, ranking) = (found.variant(BASELINE)?, found.ranking(factor));
        let chosen = found.chosen.and_then(|variant| found.variant(variant));
        let current_miss = || {
            let is_unknown = current.status() == TargetStatus::Undecided;
            let misses = if is_unknown { "may miss" } else { "misses" };
            format!(
                "The current {} {misses} the target: {}.",
                current.name,
                self.misses(current)
            )
        };
        let levels = found.levels(factor).into_iter().map(|(_, result)| result);
        let undecided =
            levels.filter(|result| result.misses.is_empty() && !result.undecided.is_empty());
        let undecided = undecided.min_by_key(|result| result.variant != BASELINE);
        let mut lines = match found.outcome {
            Outcome::Unsure if let Some(open) = undecided => {
                return Some(vec![
                    format!("It is undecided whether any setting meets {targets}."),
                    format!("With {}, {}.", open.name, self.misses(open)),
                ]);
            }
            Outcome::Unsure if !current.misses.is_empty() && self.sizing.is_staged() => {
                return Some(vec![out_of_time(self.tuning), current_miss()]);
            }
            Outcome::Unsure if found.may_hide_a_miss(self.tuning, self.design, factor) => {
                return Some(vec![format!(
                    "{writes} writes were too few to assess the current {}. Start a new tuning with a longer --for.",
                    factor.name
                )]);
            }
            Outcome::Unsure => return None,
            Outcome::Indifferent => vec![
                format!(
                    "Keep {}: it meets {targets}, and other values were not seen to change recovery. {}",
                    current.name,
                    self.evidence(current).join(" ")
                ),
                format!("Logs of more than {writes} writes were not measured."),
            ],
            Outcome::Impossible if !found.matters => vec![
                recommendation::no_setting(&targets),
                format!(
                    "No value was seen to recover faster than the current {}: {}.",
                    current.name,
                    self.misses(current)
                ),
            ],
            Outcome::Found | Outcome::Impossible => match chosen {
                // Earlier releases recommended the longest interval, without a measured gain.
                Some(chosen) if !self.sizing.is_converted => self.recommendation(chosen),
                _ => recommendation::sentences(&ranking, &targets, self),
            },
        };
        let fastest = ranking.fastest().filter(|_| found.matters);
        let mentioned = chosen.or(fastest).unwrap_or(current);
        lines.extend(self.borderline_warning(mentioned));
        if mentioned.variant != BASELINE {
            lines.push(if current.status() == TargetStatus::Met {
                format!(
                    "The current {} also meets the target, at {}.",
                    current.name,
                    p95(current)
                )
            } else {
                current_miss()
            });
        }
        Some(lines)
    }

    fn borderline_warning(&self, result: &VariantResult) -> Option<String> {
        let is_close =
            (result.p95_ms - self.tuning.target.rto_ms?).abs() < 2.0 * result.p95_error_ms;
        is_close.then(|| {
            format!(
                "{} is so close to the RTO that another tuning may decide differently.",
                result.name
            )
        })
    }

    fn effect(&self, factor: &Factor) -> Option<String> {
        let effect = self.found.effect(factor)?;
        let [from, to] = [&effect.from, &effect.to]
            .map(|text| value(&self.design.with_unit(&factor.name, text)).to_string());
        let pairs = effect.pairs;
        let change = match factor.name.as_str() {
            STATE_SIZE => format!("A state of {to} instead of {from}"),
            name => format!("{name}={to} instead of {from}"),
        };
        let finding = effects::finding(effect);
        // Whether the log length of a level was measured, and its planned length.
        let log = |value: &str| {
            let levels = self.found.levels(factor);
            let (level, tested) = levels.iter().find(|(level, _)| level.value == value)?;
            Some((tested.log.is_some(), level.log?))
        };
        // The log length of a lagging follower is a poor predictor of its catch-up time.
        let is_replay = self.found.factor(self.design) == Some(factor)
            && self.tuning.after != crate::sweep::Scenario::Lag;
        let slope = self.found.ms_per_entry.filter(|_| is_replay);
        let log_bytes = |value: &str| {
            let level = factor.levels.iter().find(|level| level.value == value)?;
            self.point(level.variant)?.log_bytes
        };
        let rate = match (slope, log(&effect.from), log(&effect.to)) {
            (Some(_), ..)
                if let Some((short, long)) = log_bytes(&effect.from).zip(log_bytes(&effect.to)) =>
            {
                format!(", for {} more log", size(long.saturating_sub(short)))
            }
            (Some(ms), Some((true, _)), Some((true, _))) => {
                format!(": {} per thousand log entries", duration(ms * 1e3))
            }
            (Some(_), Some((_, short)), Some((_, long))) => {
                format!(
                    ", for about {} more log",
                    size((long - short) as u64 * self.tuning.write_bytes)
                )
            }
            _ => String::new(),
        };
        Some(match effect.finding {
            Finding::Differs => {
                format!("{change} makes a recovery {finding} in {pairs} pairs{rate}.")
            }
            Finding::Negligible => format!("{change} makes {finding} in {pairs} pairs."),
            Finding::NotShown => format!("{change}, in {pairs} pairs: {finding}."),
        })
    }

    /// Returns a warning if no run has checked the recommended setting for consistency. Restarts record no history.
    fn consistency_warning(&self) -> Option<String> {
        let variant = self
            .found
            .chosen
            .filter(|_| self.design.method == Method::Restarts)?;
        let mut trials = self.tuning.trials.iter();
        let check = trials.rfind(|trial| trial.purpose == Some(Purpose::Check { variant }));
        match check.map(|trial| &trial.repeat) {
            None => {
                Some("No run has checked the store for consistency with this setting yet.".into())
            }
            Some(run) if run.valid == Validity::Unknown => Some(format!(
                "The consistency check was inconclusive: {}",
                run.reason
            )),
            Some(_) => None,
        }
    }

    pub fn verdict(&self, result: &VariantResult) -> Text {
        let names = result.misses.iter().filter_map(|miss| match miss {
            Miss::Rto => Some("RTO"),
            Miss::Unbounded => None,
            Miss::Rpo => Some("RPO"),
            Miss::Memory => Some("memory"),
            Miss::P99 => Some("p99"),
            Miss::Disk => Some("disk"),
        });
        match Vec::from_iter(names) {
            _ if self.found.chosen == Some(result.variant) => badged(Tone::Good, "recommended"),
            _ if result.status() == TargetStatus::Undecided => "undecided".into(),
            names if names.is_empty() && self.tradeoff.is_unpredictable => "undecided".into(),
            names if names.is_empty() => "met".into(),
            names => bad(format!("misses {}", names.join(", "))),
        }
    }

    pub fn conditions(&self) -> Section {
        let design = self.design;
        let load = design.is_laid_out().then(|| {
            format!(
                "a state of {}, then values of {} at {} per second",
                size(design.prefill_bytes),
                size(self.tuning.write_bytes),
                count(design.writes_per_s as u64)
            )
        });
        let mut settings = design
            .settings
            .iter()
            .map(|(key, set)| format!("{key}={}", value(&design.with_unit(key, set))));
        let facts = Facts::default()
            .with_all(&design.conditions)
            .with_any("load", load)
            .with_any("disk", self.disk());
        Section::new("conditions", "Conditions").push(facts.with("settings", settings.join(", ")))
    }

    /// Returns the command that compares the two values of the main effect again.
    pub fn control(&self) -> Option<String> {
        let effect = self.found.effect(self.found.factor(self.design)?)?;
        let state = format!("{}KiB", self.design.prefill_bytes.div_ceil(1_024));
        let values = format!("--values={},{}", effect.from, effect.to);
        let size = match self.sizing.source {
            Some(_) => Vec::new(),
            None => vec!["--prefill", &state],
        };
        let flags = shell::command(["--vary", &effect.of, &values].into_iter().chain(size));
        Some(format!("{} {flags}", self.design.control))
    }
}

pub(super) fn p95(result: &VariantResult) -> String {
    let is_lower_bound = result.is_censored() || result.misses.contains(&Miss::Unbounded);
    let bound = if is_lower_bound { "≥ " } else { "" };
    format!("{bound}{}", duration(result.p95_ms))
}

pub(super) fn extrapolation_note(result: &VariantResult) -> Text {
    Text::from(format!(
        "{}: {} of its {} are extrapolated, because its log can grow longer than it was.",
        result.name,
        duration(result.computed_ms),
        p95(result)
    ))
}
