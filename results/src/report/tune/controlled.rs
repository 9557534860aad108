//! The report of a tuning with a design: the recommendation, the measurements of each variant, and their shared conditions.

use super::tradeoff::TradeoffReport;
use super::wording::{SizedFindings, fault_name};
use crate::amounts::{count, duration, optional, size};
use crate::report::document::{Facts, Rows, Section, Text, Tone, bad, badged, code};
use crate::report::effects::{self, value};
use crate::report::recommendation::{self, Wording};
use crate::report::sweep::wording;
use crate::trials::Finding;
use crate::tune::{
    BASELINE, ControlledExperiment, Design, Factor, Method, Miss, Outcome, Purpose, STATE_SIZE,
    Tuning, TuningResult, VariantResult,
};
use checker::Validity;
use itertools::Itertools;
use text::shell;

pub(super) struct DesignReport<'a> {
    pub tuning: &'a Tuning,
    pub design: &'a Design,
    pub found: &'a ControlledExperiment,
    sized: Option<SizedFindings<'a>>,
}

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

impl Wording<VariantResult> for DesignReport<'_> {
    fn name(&self, variant_result: &VariantResult) -> String {
        variant_result.name.clone()
    }

    fn misses(&self, variant_result: &VariantResult) -> String {
        let mut misses = variant_result.misses.iter().map(|miss| match miss {
            Miss::Rto => format!("recovery takes {}", self.estimate(variant_result)),
            Miss::Unbounded => "its log grows beyond what was measured".to_owned(),
            Miss::Rpo => {
                let lost = self
                    .sized
                    .and_then(|(sizing, _)| sizing.power_loss(variant_result.variant));
                let rpo_ms = self.tuning.target.rpo_s.unwrap_or_default() * 1e3;
                match lost.filter(|lost| !lost.reading().is_within(rpo_ms)) {
                    Some(lost) => {
                        format!("a power loss took {} of writes", super::reasons::lost(lost))
                    }
                    None => "the writes between two checkpoints exceed the RPO".to_owned(),
                }
            }
            Miss::Memory => format!("memory is {}", bytes(variant_result.memory_bytes)),
            Miss::P99 => format!("p99 is {}", optional(variant_result.p99_ms)),
            Miss::Disk => format!("disk usage is {}", bytes(variant_result.disk_bytes)),
        });
        misses.join("; ")
    }

    fn evidence(&self, variant_result: &VariantResult) -> Vec<String> {
        let fault = fault_name(self.tuning.after);
        vec![format!(
            "95 of 100 recoveries from {fault} end within {}.",
            self.estimate(variant_result)
        )]
    }
}

impl<'a> DesignReport<'a> {
    pub fn new(
        tuning: &'a Tuning,
        result: &'a TuningResult,
        sized: Option<SizedFindings<'a>>,
    ) -> Option<Self> {
        Some(Self {
            tuning,
            design: tuning.design.as_ref()?,
            found: result.controlled.as_ref()?,
            sized,
        })
    }

    fn tradeoff(&self) -> Option<TradeoffReport<'_>> {
        self.sized.map(|(sizing, tradeoff)| TradeoffReport {
            base: self,
            sizing,
            tradeoff,
        })
    }

    /// Formats the 95th percentile. A measured one has its uncertainty and the sample size, which would overstate the
    /// precision of a predicted one.
    fn estimate(&self, variant_result: &VariantResult) -> String {
        let time = p95(variant_result);
        match self.tradeoff().and_then(|report| report.predicted_state()) {
            Some(bytes) => format!("a predicted {time} at {}", size(bytes)),
            None => format!(
                "{time} (± {}, from {} recoveries)",
                duration(2.0 * variant_result.p95_error_ms),
                variant_result.recoveries.len()
            ),
        }
    }

    pub fn sentences(&self) -> Vec<String> {
        let mut lines = self.advice().unwrap_or_else(|| {
            vec![format!(
                "The time ran out before there was an answer. To continue: {} --for 10m",
                self.tuning.resume
            )]
        });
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
        lines.extend(self.tradeoff().iter().flat_map(TradeoffReport::sentences));
        lines.extend(self.consistency_warning());
        lines
    }

    fn advice(&self) -> Option<Vec<String>> {
        if let Some(line) = self
            .tradeoff()
            .and_then(|report| report.no_recommendation())
        {
            return Some(vec![line]);
        }
        let (found, factor) = (self.found, self.found.factor(self.design)?);
        let (writes, targets) = (count(self.design.writes), targets(self.tuning));
        let (current, ranking) = (found.variant(BASELINE)?, found.ranking(factor));
        let chosen = found.chosen.and_then(|variant| found.variant(variant));
        let mut lines = match found.outcome {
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
            Outcome::Found | Outcome::Impossible => match self.tradeoff().zip(chosen) {
                Some((report, chosen)) => report.recommendation(chosen),
                None => recommendation::sentences(&ranking, &targets, self),
            },
        };
        let next = ranking
            .next_cheaper()
            .filter(|_| found.outcome == Outcome::Found && self.sized.is_none());
        let fastest = ranking.fastest().filter(|_| found.matters);
        let mentioned = [chosen.or(fastest).or(Some(current)), next];
        lines.extend(
            mentioned
                .iter()
                .flatten()
                .filter_map(|variant_result| self.borderline_warning(variant_result)),
        );
        if !mentioned
            .iter()
            .flatten()
            .any(|variant_result| variant_result.variant == BASELINE)
        {
            lines.push(if current.misses.is_empty() {
                format!(
                    "The current {} also meets the target, at {}.",
                    current.name,
                    p95(current)
                )
            } else {
                format!(
                    "The current {} misses the target: {}.",
                    current.name,
                    self.misses(current)
                )
            });
        }
        Some(lines)
    }

    fn borderline_warning(&self, variant_result: &VariantResult) -> Option<String> {
        let is_close = (variant_result.p95_ms - self.tuning.target.rto_ms?).abs()
            < 2.0 * variant_result.p95_error_ms;
        is_close.then(|| {
            format!(
                "{} is so close to the RTO that another tuning may decide differently.",
                variant_result.name
            )
        })
    }

    fn effect(&self, factor: &Factor) -> Option<String> {
        let effect = self.found.effect(factor)?;
        let (from, to, pairs) = (value(&effect.from), value(&effect.to), effect.pairs);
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
        let rate = match (slope, log(&effect.from), log(&effect.to)) {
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

    pub fn results(&self) -> Vec<Section> {
        if self.found.tested.is_empty() {
            return Vec::new();
        }
        let mut sections = self
            .tradeoff()
            .map_or_else(|| vec![self.variants()], |report| report.sections());
        sections.push(
            Section::new("effects", "Effects on recovery time")
                .push_detail(effects::columns(Rows::new(&self.found.effects), |effect| {
                    *effect
                }))
                .explain(effects::HOW_TO_READ),
        );
        sections
    }

    fn variants(&self) -> Section {
        let tested = &self.found.tested;
        let rows = Rows::new(tested)
            .stacked()
            .text("setting", |variant_result| {
                code(&variant_result.name)
                    + if variant_result.variant == BASELINE {
                        " (current)"
                    } else {
                        ""
                    }
            })
            .text("target", |variant_result| self.verdict(variant_result))
            .group("recovery")
            .number("p95", |variant_result| p95(variant_result))
            .number("median", |variant_result| {
                duration(variant_result.median_ms)
            })
            .number("n", |variant_result| variant_result.recoveries.len())
            .group("")
            .number("memory", |variant_result| {
                bytes(variant_result.memory_bytes)
            })
            .number("p99", |variant_result| optional(variant_result.p99_ms))
            .number("writes/s", |variant_result| {
                variant_result
                    .writes_per_s
                    .map(|rate| count(rate.round() as u64))
            })
            .number("disk", |variant_result| bytes(variant_result.disk_bytes))
            .number("written", |variant_result| {
                bytes(variant_result.written_bytes)
            })
            .wide(true)
            .number("log entries", |variant_result| {
                variant_result.log.map(count)
            });
        let source = match self.design.method {
            Method::Restarts => {
                "These costs were measured once, while the state was written: small differences may be chance."
            }
            Method::Runs => "These costs are medians over the runs, faults included.",
        };
        let extrapolated = tested
            .iter()
            .filter(|variant_result| variant_result.is_extrapolated());
        Section::new("tried", "Settings that were tried")
            .push(rows)
            .push_all(extrapolated.map(extrapolation_note))
            .explain(format!(
                "Memory and disk are those of the largest server, p99 is the request latency, and written is what all servers \
                 wrote to disk. {source}"
            ))
    }

    pub fn verdict(&self, variant_result: &VariantResult) -> Text {
        let names = variant_result.misses.iter().filter_map(|miss| match miss {
            Miss::Rto => Some("RTO"),
            Miss::Unbounded => None,
            Miss::Rpo => Some("RPO"),
            Miss::Memory => Some("memory"),
            Miss::P99 => Some("p99"),
            Miss::Disk => Some("disk"),
        });
        let is_unpredictable_state = self
            .sized
            .is_some_and(|(_, tradeoff)| tradeoff.is_unpredictable);
        match Vec::from_iter(names) {
            _ if self.found.chosen == Some(variant_result.variant) => {
                badged(Tone::Good, "recommended")
            }
            _ if variant_result.misses == [Miss::Unbounded] => "unknown".into(),
            names if names.is_empty() && is_unpredictable_state => "unknown".into(),
            names if names.is_empty() => "met".into(),
            names => bad(format!("misses {}", names.join(", "))),
        }
    }

    pub fn conditions(&self) -> Section {
        let design = self.design;
        let load = design.is_laid_out().then(|| {
            let load = format!(
                "a state of {}, then values of {} at {} per second",
                size(design.prefill_bytes),
                size(self.tuning.write_bytes),
                count(design.writes_per_s as u64)
            );
            match self.sized {
                Some(_) => load,
                None => format!("{} writes: {load}", count(design.writes)),
            }
        });
        let mut settings = design
            .settings
            .iter()
            .map(|(key, set)| format!("{key}={}", value(set)));
        let facts = Facts::default()
            .with_all(&design.conditions)
            .with_any("load", load)
            .with_any("disk", self.tradeoff().and_then(|report| report.disk()));
        Section::new("conditions", "Conditions").push(facts.with("settings", settings.join(", ")))
    }

    pub fn method(&self) -> String {
        let text = match (self.tradeoff(), self.design.method) {
            (Some(report), _) => return report.method(),
            (None, Method::Restarts) => {
                "For each setting, a new cluster took the same writes and was killed when its log was about as long as it gets. In \
                 each round, every cluster was restarted from a copy of its files, in random order, and timed until the first write \
                 succeeded. The files were in the page cache, as after a process crash, and there was no load but probes. A final \
                 run with clients checked the store for consistency."
            }
            (None, Method::Runs) => {
                "In each round, every setting had one run, in random order. The runs of a round have the same seed, load, length \
                 and fault times."
            }
        };
        text.to_owned()
    }

    /// Returns the command that compares the two values of the main effect again.
    pub fn control(&self) -> Option<String> {
        let effect = self.found.effect(self.found.factor(self.design)?)?;
        let state = format!("{}KiB", self.design.prefill_bytes.div_ceil(1_024));
        let (values, writes) = (
            format!("--values={},{}", effect.from, effect.to),
            self.design.writes.to_string(),
        );
        let size = match self.sized {
            Some((sizing, _)) if sizing.source.is_some() => Vec::new(),
            Some(_) => vec!["--state", &state],
            None => vec!["--writes", &writes, "--prefill", &state],
        };
        let flags = shell::command(["--vary", &effect.of, &values].into_iter().chain(size));
        Some(format!("{} {flags}", self.design.control))
    }
}

fn bytes(bytes: Option<f64>) -> String {
    bytes.map_or("-".to_owned(), |bytes| size(bytes as u64))
}

pub(super) fn p95(variant_result: &VariantResult) -> String {
    let is_lower_bound =
        variant_result.is_censored() || variant_result.misses.contains(&Miss::Unbounded);
    let bound = if is_lower_bound { "≥ " } else { "" };
    format!("{bound}{}", duration(variant_result.p95_ms))
}

pub(super) fn extrapolation_note(variant_result: &VariantResult) -> Text {
    Text::from(format!(
        "{}: {} of its {} are extrapolated, because its log can grow longer than it was.",
        variant_result.name,
        duration(variant_result.computed_ms),
        p95(variant_result)
    ))
}
