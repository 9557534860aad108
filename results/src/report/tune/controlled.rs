//! What is said of a tuning with a design: what to do, what each variant came to, and what all of them shared.

use super::words::after;
use crate::amounts::{count, duration, optional, size};
use crate::report::document::{Facts, Rows, Section, Text, Tone, bad, badged, code};
use crate::report::effects::{self, value};
use crate::report::sweep::words;
use crate::trials::Finding;
use crate::tune::{
    Answer, Controlled, Design, Factor, Method, Miss, Outcome, Purpose, STATE_SIZE, TODAY, Tested,
    Tuning,
};
use checker::Validity;
use itertools::Itertools;
use text::shell;

pub(super) struct Said<'a> {
    tuning: &'a Tuning,
    design: &'a Design,
    found: &'a Controlled,
}

/// `RTO 2.00 s and memory 2.0 GiB`.
pub(super) fn targets(tuning: &Tuning) -> String {
    let limits = tuning.limits;
    let all = [
        tuning
            .target
            .is_given()
            .then(|| words::target(tuning.target)),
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

impl<'a> Said<'a> {
    pub fn of(tuning: &'a Tuning, answer: &'a Answer) -> Option<Self> {
        Some(Self {
            tuning,
            design: tuning.design.as_ref()?,
            found: answer.controlled.as_ref()?,
        })
    }

    pub fn sentences(&self) -> Vec<String> {
        let mut lines = self.advice().unwrap_or_else(|| {
            vec![format!(
                "The time was over before there was an answer. Give it more: {} --for 10m",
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
                "{name} was not tested: its shortest interval is too long for {} writes. A new tuning with a longer --for makes more.",
                count(self.design.writes)
            )
        }));
        lines.extend(self.unchecked());
        lines
    }

    fn advice(&self) -> Option<Vec<String>> {
        let factor = self.found.factor(self.design)?;
        let writes = count(self.design.writes);
        if self.found.outcome == Outcome::Unsure {
            let why = format!(
                "{writes} writes were too few to judge today's {}. Begin anew with more --writes or a longer --for.",
                factor.name
            );
            return self
                .found
                .may_hide_a_miss(self.tuning, self.design, factor)
                .then(|| vec![why]);
        }
        let (levels, targets) = (self.found.levels(factor), targets(self.tuning));
        let today = self.found.variant(TODAY)?;
        let Some(chosen) = self
            .found
            .chosen
            .and_then(|variant| self.found.variant(variant))
        else {
            let nearer = |a: &&Tested, b: &&Tested| {
                a.misses
                    .len()
                    .cmp(&b.misses.len())
                    .then(a.p95_ms.total_cmp(&b.p95_ms))
            };
            let nearest = levels
                .iter()
                .map(|(_, one)| *one)
                .min_by(nearer)
                .filter(|_| self.found.matters);
            let one = nearest.unwrap_or(today);
            let mut lines = vec![format!(
                "No {} that was tried meets {targets}: {} {}, with {}.",
                factor.name,
                if nearest.is_some() {
                    "the nearest is"
                } else {
                    "none was seen to recover sooner than today's"
                },
                one.name,
                missed(one)
            )];
            lines.extend(self.close_call(one));
            return Some(lines);
        };
        let mut lines = vec![format!(
            "{} {}: it meets {targets}{}. 95 of 100 recoveries from {} end within {}.",
            if chosen.variant == TODAY {
                "Keep"
            } else {
                "Set"
            },
            chosen.name,
            match (self.found.outcome, factor.unit) {
                (Outcome::Indifferent, _) => ", and other values were not seen to change recovery",
                (_, Some(_)) => " with the fewest checkpoints",
                _ => "",
            },
            after(self.tuning.after),
            estimate(chosen)
        )];
        lines.extend(self.close_call(chosen));
        let mut rarer = levels
            .iter()
            .skip_while(|(_, one)| one.variant != chosen.variant)
            .skip(1);
        let next = rarer.next().map(|(_, one)| *one);
        if self.found.outcome == Outcome::Found && factor.unit.is_some() {
            lines.push(match next {
                Some(next) => format!(
                    "The next longer interval, {}, does not: {}.",
                    next.name,
                    missed(next)
                ),
                None => format!(
                    "Longer intervals were not tried: the trials had {} writes each.",
                    count(self.design.writes)
                ),
            });
            lines.extend(next.and_then(|next| self.close_call(next)));
        }
        if self.found.outcome == Outcome::Indifferent {
            lines.push(format!(
                "The trials had {writes} writes each, and say nothing of longer logs."
            ));
        }
        if chosen.variant != TODAY && next.is_none_or(|next| next.variant != TODAY) {
            lines.push(match today.misses.is_empty() {
                true => format!(
                    "Today's {} meets the target too, at {}.",
                    today.name,
                    p95(today)
                ),
                false => format!(
                    "Today's {} misses the target: {}.",
                    today.name,
                    missed(today)
                ),
            });
        }
        Some(lines)
    }

    fn close_call(&self, one: &Tested) -> Option<String> {
        let is_close = (one.p95_ms - self.tuning.target.rto_ms?).abs() < 2.0 * one.p95_error_ms;
        is_close.then(|| {
            format!(
                "{} is so near the RTO that another tuning may judge it otherwise.",
                one.name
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
        let tested = |value: &str| {
            let levels = self.found.levels(factor);
            let found = levels.iter().find(|(level, _)| level.value == value)?;
            Some((found.1.log.is_some(), found.0.log?))
        };
        let is_tuned = self.found.factor(self.design) == Some(factor);
        let per = match (
            self.found.ms_per_entry.filter(|_| is_tuned),
            tested(&effect.from),
            tested(&effect.to),
        ) {
            (Some(ms), Some((true, _)), Some((true, _))) => {
                format!(": {} for a thousand entries in the log", duration(ms * 1e3))
            }
            (Some(_), Some((_, short)), Some((_, long))) => {
                format!(
                    ", for about {} more of log",
                    size((long - short) as u64 * self.tuning.write_bytes)
                )
            }
            _ => String::new(),
        };
        Some(match effect.finding {
            Finding::Differs => {
                format!("{change} makes a recovery {finding} in {pairs} pairs{per}.")
            }
            Finding::Negligible => format!("{change} makes {finding} in {pairs} pairs."),
            Finding::NotShown => format!("{change}, in {pairs} pairs: {finding}."),
        })
    }

    /// Restarts have no history that could be judged.
    fn unchecked(&self) -> Option<String> {
        let chosen = self
            .found
            .chosen
            .filter(|_| self.design.method == Method::Restarts)?;
        let check = self
            .tuning
            .trials
            .iter()
            .rfind(|trial| trial.purpose == Some(Purpose::Check { variant: chosen }));
        match check.map(|trial| &trial.repeat) {
            None => Some("No run has checked the store's answers with this setting yet.".into()),
            Some(run) if run.valid == Validity::Unknown => Some(format!(
                "The run that was to check the store's answers proved nothing: {}",
                run.reason
            )),
            Some(_) => None,
        }
    }

    pub fn results(&self) -> Vec<Section> {
        let tested = &self.found.tested;
        let rows = Rows::of(tested)
            .stacked()
            .text("setting", |one| {
                code(&one.name) + if one.variant == TODAY { " (today)" } else { "" }
            })
            .text("target", |one| self.verdict(one))
            .group("recovery")
            .number("95 of 100", |one| p95(one))
            .number("median", |one| duration(one.median_ms))
            .number("n", |one| one.recoveries.len())
            .group("")
            .number("memory", |one| bytes(one.memory_bytes))
            .number("p99", |one| optional(one.p99_ms))
            .number("writes/s", |one| {
                one.writes_per_s.map(|rate| count(rate.round() as u64))
            })
            .number("disk", |one| bytes(one.disk_bytes))
            .number("written", |one| bytes(one.written_bytes))
            .wide(true)
            .number("log entries", |one| one.log.map(count));
        let computed = tested
            .iter()
            .filter(|one| one.computed_ms >= 0.02 * one.p95_ms)
            .map(|one| {
                Text::from(format!(
                    "{}: {} of its {} are computed, since its log can get longer than it was.",
                    one.name,
                    duration(one.computed_ms),
                    p95(one)
                ))
            });
        if tested.is_empty() {
            return Vec::new();
        }
        let source = match self.design.method {
            Method::Restarts => {
                "These costs were measured once, while the state was written: small differences may be chance."
            }
            Method::Runs => "These costs are medians over the runs, faults included.",
        };
        vec![
            Section::new("tried", "Settings that were tried").say(rows).say_all(computed).explain(format!(
                "Memory and disk are those of the largest server; p99 is the time within which 99 of 100 requests were \
                 answered; written is what all servers wrote to their disks. {source}"
            )),
            Section::new("effects", "What changes a recovery")
                .more(effects::columns(Rows::of(&self.found.effects), |effect| *effect))
                .explain(effects::HOW_TO_READ),
        ]
    }

    fn verdict(&self, one: &Tested) -> Text {
        let names = one.misses.iter().map(|miss| match miss {
            Miss::Rto => "RTO",
            Miss::Unbounded => "a bound on the log",
            Miss::Rpo => "RPO",
            Miss::Memory => "memory",
            Miss::P99 => "p99",
            Miss::Disk => "disk",
        });
        match Vec::from_iter(names) {
            _ if self.found.chosen == Some(one.variant) => badged(Tone::Good, "recommended"),
            names if names.is_empty() => "met".into(),
            names => bad(format!("misses {}", names.join(", "))),
        }
    }

    pub fn conditions(&self) -> Section {
        let design = self.design;
        let load = design.is_laid_out().then(|| {
            format!(
                "{} writes: first a state of {}, then values of {} at {} a second",
                count(design.writes),
                size(design.prefill_bytes),
                size(self.tuning.write_bytes),
                count(design.writes_per_s as u64)
            )
        });
        let settings = design
            .settings
            .iter()
            .map(|(key, set)| format!("{key}={}", value(set)));
        let facts = Facts::default()
            .with_all(&design.conditions)
            .with_any("load", load);
        Section::new("conditions", "What the cluster ran with")
            .say(facts.with("settings", Vec::from_iter(settings).join(", ")))
    }

    pub fn method(&self) -> &'static str {
        match self.design.method {
            Method::Restarts => {
                "For each setting a new cluster took the same writes, and was killed when its log was about as long as it gets. \
                 Its folders were kept. In each round every cluster was started once from a copy of them, in random order, and \
                 timed until the first write succeeded. The files were in the page cache, as after a crash of the processes, and \
                 only probes asked for service. In the end one run with clients checked the store's answers."
            }
            Method::Runs => {
                "In each round every setting had one run, in random order. The runs of a round have the same seed, load and \
                 length, and their faults come at the same moments."
            }
        }
    }

    /// The command that holds the two values of the main effect against each other once more.
    pub fn control(&self) -> Option<String> {
        let effect = self.found.effect(self.found.factor(self.design)?)?;
        let (writes, prefill) = (
            self.design.writes.to_string(),
            format!("{}KiB", self.design.prefill_bytes.div_ceil(1_024)),
        );
        let values = format!("--values={},{}", effect.from, effect.to);
        let flags = shell::command([
            "--vary",
            &effect.of,
            &values,
            "--writes",
            &writes,
            "--prefill",
            &prefill,
        ]);
        Some(format!("{} {flags}", self.design.control))
    }
}

fn bytes(bytes: Option<f64>) -> String {
    bytes.map_or("-".to_owned(), |bytes| size(bytes as u64))
}

fn p95(one: &Tested) -> String {
    let bound = if one.is_cut_off() { "≥ " } else { "" };
    format!("{bound}{}", duration(one.p95_ms))
}

/// With what it rests on.
fn estimate(one: &Tested) -> String {
    format!(
        "{} (± {}, from {} recoveries)",
        p95(one),
        duration(2.0 * one.p95_error_ms),
        one.recoveries.len()
    )
}

/// The figures by which it misses its targets.
fn missed(one: &Tested) -> String {
    let figures = one.misses.iter().map(|miss| match miss {
        Miss::Rto => format!("a recovery time of {}", estimate(one)),
        Miss::Unbounded => "a log that grows beyond what was tried".to_owned(),
        Miss::Rpo => "more work between two checkpoints than may be lost".to_owned(),
        Miss::Memory => format!("memory {}", bytes(one.memory_bytes)),
        Miss::P99 => format!("p99 {}", optional(one.p99_ms)),
        Miss::Disk => format!("disk {}", bytes(one.disk_bytes)),
    });
    Vec::from_iter(figures).join(" and ")
}
