//! The report of a comparison: a sentence for each side, one table, three plots, and the conditions.
//!
//! There is no overall score. [`sentences`] sums up each side, [`table`] has the metrics, and [`plots`] draws their samples.

mod plots;
mod sentences;
mod table;
#[cfg(test)]
mod tests;

use super::{first_line, method, violation};
use crate::amounts::{listed, or_else, pluralize};
use crate::analysis::experiment::{Standing, Standings};
use crate::records::conclusion::{Conclusion, Status};
use crate::records::experiment::{Experiment, Fault, LoadStep, Metric, Side};
use crate::records::measurement::Measurement;
use crate::report::document::{
    Block, Card, Document, Facts, Rows, Section, Text, Tone, cited, footer, report_of, texts,
};
use itertools::Itertools;
use maud::Html;

/// The sentences of the method. One that lists faults is shown only if the comparison has one of them.
const METHOD: [(&[Fault], &str); 9] = [
    (
        &[],
        "A round gives every side the same operations, data, faults and seed, in random order, and each trial has a new cluster.",
    ),
    (
        &[Fault::KillLeader, Fault::Partition, Fault::PauseLeader],
        "The failovers share one checked run. The leader stays away until another server has taken over, and a recovery ends with the \
         first write that another server acknowledges.",
    ),
    (
        &[Fault::Partition],
        "Clients can still reach an isolated leader.",
    ),
    (
        &[Fault::Lag],
        "A follower is isolated until it needs a snapshot.",
    ),
    (
        &[Fault::PowerLoss],
        "In a separate run, all servers lose what they have not synced, as if the kernel had written nothing back by itself.",
    ),
    (
        &[Fault::Control],
        "A cluster without checks loads the state, which gives its memory and disk.",
    ),
    (&[Fault::KillAll], "It restarts with a cold page cache."),
    (
        &[Fault::Control],
        "After a warm-up, it gets writes at fixed rates, whose latency counts from when each was due. The sustained rate is what it \
         acknowledges while it is offered more.",
    ),
    (
        &[],
        "A side is marked as best if a t-test shows that it is at least 10 % better than each other side. Identical sides get such a \
         mark, in any row, in at most 5 % of the comparisons.",
    ),
];

/// A comparison with its standings.
pub struct ComparisonReport<'a> {
    pub experiment: &'a Experiment,
    pub standings: Standings,
    pub conclusion: Conclusion,
}

impl<'a> ComparisonReport<'a> {
    pub fn new(experiment: &'a Experiment) -> Self {
        let standings = Standings::new(experiment);
        Self {
            experiment,
            conclusion: experiment.conclude_with_standings(&standings),
            standings,
        }
    }

    pub fn document(&self) -> Document {
        let experiment = self.experiment;
        let status = self.conclusion.status();
        let verdict = match status {
            Status::Invalid | Status::Missed => "violation",
            Status::Unknown => "incomplete",
            Status::Valid => "measured",
        };
        let first = Some(first_line::qualifications(&self.conclusion).join(" "))
            .filter(|line| !line.is_empty());
        let plots = self.plots();
        let drawn = plots.iter().map(|(_, svg)| {
            Block::Drawn(
                Html::from_already_escaped(format!("<figure>{svg}</figure>")),
                Vec::new(),
            )
        });
        let files = plots.iter().map(|(name, _)| *name).chain([
            "figure.svg",
            "samples.csv",
            "report.md",
            "results.json",
        ]);
        Document {
            title: experiment.title.clone(),
            verdict: Some((status.tone(), verdict.to_owned())),
            heading: experiment.title.as_str().into(),
            conclusions: texts(
                first
                    .into_iter()
                    .chain(self.sides().map(|side| self.sentence(side))),
            ),
            sections: vec![
                self.results(),
                Section::new("plots", "Plots").push_details(drawn),
                self.checks(),
                self.conclusion.not_judged_section(),
                Section::new("remarks", "Remarks").push(Block::List(texts(self.remarks()))),
                self.conditions(),
                self.loads(),
                method(experiment, &self.explanation()),
            ],
            footer: footer(&experiment.version, &Vec::from_iter(files)),
            ..Document::default()
        }
    }

    fn explanation(&self) -> String {
        let cells = &self.experiment.cells;
        let applies = |faults: &[Fault]| {
            faults.is_empty() || cells.iter().any(|cell| faults.contains(&cell.fault))
        };
        let sentences = METHOD.iter().filter(|(faults, _)| applies(faults));
        sentences.map(|(_, sentence)| sentence).join(" ")
    }

    fn sides(&self) -> std::ops::Range<usize> {
        0..self.experiment.variants.len()
    }

    fn name(&self, side: usize) -> &str {
        &self.experiment.variants[side].name
    }

    fn facts(&self, side: usize) -> Side {
        self.experiment.variants[side]
            .side
            .clone()
            .unwrap_or_default()
    }

    /// Lists the runs that were not valid, and the trade-offs that have shown.
    fn checks(&self) -> Section {
        let mut section = Section::new("checks", "Violations and trade-offs");
        for (side, checks) in self.standings.checks.iter().enumerate() {
            let name = self.name(side).to_owned();
            section = section.push_all(checks.violations.iter().map(|check| Card {
                name: name.clone(),
                ..violation(check)
            }));
            section = section.push_all(checks.unknown.iter().map(|check| Card {
                name: name.clone(),
                verdict: (Tone::Doubt, "unknown".into()),
                ..violation(check)
            }));
            for (trade_off, (about, source)) in self.facts(side).trade_offs {
                let runs = Vec::from_iter(
                    checks
                        .trade_offs
                        .iter()
                        .filter(|check| check.trade_off.as_ref() == Some(&trade_off)),
                );
                if runs.is_empty() {
                    continue;
                }
                section = section.push_detail(Card {
                    verdict: (Tone::Doubt, "documented".into()),
                    name: name.clone(),
                    meaning: None,
                    text: Text::from(format!("{about}. ")) + cited("Its manual says so.", &source),
                    blocks: vec![Block::List(
                        runs.iter()
                            .map(|check| {
                                Text::from(format!("{} ", check.reason)) + report_of(&check.run)
                            })
                            .collect(),
                    )],
                });
            }
        }
        section
    }

    /// Returns what limits the result, and why trials have failed.
    fn remarks(&self) -> Vec<String> {
        let mut remarks = self.experiment.remarks.clone();
        for side in self
            .sides()
            .filter(|side| self.experiment.why_not_started(*side).is_none())
        {
            let name = self.name(side);
            let deviations = self.facts(side).deviations;
            if !deviations.is_empty() {
                remarks.push(format!(
                    "{name} does not have its store's own defaults: {}.",
                    deviations.join(", ")
                ));
            }
            for fault in Fault::all_with_control() {
                let trials = self.experiment.trials_with(side, fault);
                for (error, trials) in trials
                    .filter_map(|trial| Some((trial.error.as_ref()?, trial.round.to_string())))
                    .into_group_map()
                    .into_iter()
                    .sorted()
                {
                    let what = fault.title();
                    remarks.push(format!(
                        "{name} has no sample of {what} in round {}: {}.",
                        listed(&trials).unwrap_or_default(),
                        error.trim_end_matches('.')
                    ));
                }
            }
        }
        let speeds = self
            .standings
            .row(Fault::Control, Metric::Throughput)
            .into_iter()
            .flat_map(|row| row.sides.iter().enumerate());
        let limited = speeds
            .filter(|(_, speed)| speed.median.value().is_some() && !speed.median.is_measured());
        if let Some(names) = listed(&Vec::from_iter(
            limited.map(|(side, _)| self.name(side).to_owned()),
        )) {
            remarks.push(format!("The harness or other programs may have limited the rate of {names}, so the sustained rates are not ranked. More cores, or separate machines, help."));
        }
        remarks.extend(
            self.sides()
                .filter_map(|side| self.missed_common_rate(side)),
        );
        remarks
    }

    /// Says so if a side has fallen behind the common rate. Its latency then mostly measures the length of the load.
    fn missed_common_rate(&self, side: usize) -> Option<String> {
        let samples = &self.standings.row(Fault::Control, Metric::P50)?.sides[side].samples;
        let is_bound = |sample: &&Measurement| matches!(sample, Measurement::AtLeast(_));
        let missed = samples.iter().filter(is_bound).count();
        (missed > 0).then(|| {
            format!(
                "{} fell behind the common rate in {missed} of {}, so its latency and CPU are lower bounds. Compare them with a lower --write-rate.",
                self.name(side),
                pluralize(samples.len(), "round")
            )
        })
    }

    fn conditions(&self) -> Section {
        type Condition<'a> = (&'static str, &'a dyn Fn(usize, Side) -> String);
        let harness_share = |side: usize, _| {
            let share = Standing::new(
                self.experiment,
                side,
                Fault::Control,
                Metric::HarnessCpuShare,
            );
            share
                .median
                .format(|share| Metric::HarnessCpuShare.format(share))
        };
        let conditions: [Condition; 8] = [
            ("version", &|_, side| side.version.unwrap_or(side.system)),
            ("program", &|_, side| {
                side.program
                    .map_or("-".into(), |program| program.to_string())
            }),
            ("servers", &|_, side| side.nodes.to_string()),
            ("timeout of a silent leader", &|_, side| {
                side.failure_detection
                    .unwrap_or("not in its description".into())
            }),
            ("deviations from stock", &|_, side| {
                or_else(side.deviations.join(", "), "none")
            }),
            ("protocol of the checked operations", &|_, side| {
                side.protocol
            }),
            ("protocol of the loads for speed", &|_, side| {
                side.speed_protocol
            }),
            (
                "the harness's share of the CPU time at the sustained rate",
                &harness_share,
            ),
        ];
        let mut rows = Rows::new(conditions).text("", |(title, _)| *title);
        for side in self.sides() {
            rows = rows.text(self.name(side), |(_, value)| value(side, self.facts(side)));
        }
        Section::new("conditions", "Conditions")
            .push_detail(rows)
            .push_detail(Facts::default().with_all(&self.experiment.conditions))
    }

    /// Lists every load without faults.
    fn loads(&self) -> Section {
        let trials = self.sides().flat_map(|side| {
            self.experiment
                .trials_with(side, Fault::Control)
                .map(move |trial| (side, trial))
        });
        let steps = Vec::from_iter(trials.flat_map(|(side, trial)| {
            trial
                .steps
                .iter()
                .map(move |step| (side, trial.round, *step))
        }));
        let section = Section::new("loads", "Loads");
        if steps.is_empty() {
            return section;
        }
        let latency = |step: &LoadStep, seconds: f64| {
            format!(
                "{}{}",
                if step.is_saturated { "≥ " } else { "" },
                Metric::P50.format(seconds)
            )
        };
        let rows = Rows::new(steps)
            .text("side", |(side, ..): &(usize, u32, LoadStep)| {
                self.name(*side)
            })
            .number("round", |(_, round, _)| *round)
            .number("offered", |(.., step)| {
                Metric::Throughput.format(step.offered_per_s)
            })
            .number("acknowledged", |(.., step)| {
                Metric::Throughput.format(step.acknowledged_per_s)
            })
            .number("p50", |(.., step)| latency(step, step.p50_s))
            .number("p99", |(.., step)| latency(step, step.p99_s));
        section.push_detail(Block::folded(
            "Every load without faults",
            vec![rows.into()],
        ))
    }
}
