//! The released keys of `results.json`. The released analyses fill them, and the experiment's advice then replaces theirs, so that
//! the file gives one answer.

use crate::experiment::{Definitions, Experiment, Metric, Outcome, Report, Row};
use crate::sweep::{Scenario, Sweep, Target, WaitTime, analyse};
use crate::tune::{self, Miss, Sizing, Tradeoff, Tuning, VariantResult};
use crate::{Measurement, TargetStatus};
use checker::Validity;
use serde_json::{Value, json};

pub fn tuning_json(report: &Report<'_>, tuning: &Tuning, sizing: &Sizing) -> Value {
    let (summary, advice) = (&report.summary, &report.summary.advice);
    let mut tradeoff = Tradeoff::new(&tuning_to_analyze(tuning, report.experiment), sizing);
    let answer = &mut tradeoff.answer;
    // The runs of the first two releases have no variants that the advice could name.
    if let Some(controlled) = &mut answer.controlled {
        answer.outcome = match advice.outcome {
            Outcome::Keep if answer.outcome == tune::Outcome::Indifferent => {
                tune::Outcome::Indifferent
            }
            Outcome::Keep | Outcome::Change | Outcome::NoTarget => tune::Outcome::Found,
            Outcome::NoSetting => tune::Outcome::Impossible,
            Outcome::Unsure => tune::Outcome::Unsure,
        };
        (controlled.outcome, controlled.chosen) = (answer.outcome, advice.chosen);
        answer.chosen = tradeoff
            .points
            .iter()
            .position(|point| Some(point.variant) == advice.chosen);
        answer.violations = summary
            .violations
            .iter()
            .map(|check| check.run.clone())
            .collect();
        for tested in &mut controlled.tested {
            if let Some(row) = summary.row(tested.variant) {
                restate(tested, row, tuning.after);
            }
        }
        for point in &mut tradeoff.points {
            if let Some(tested) = controlled.variant(point.variant) {
                point.readings = tested.readings;
                // The released analysis takes the first loss, which may be that of a mere kill.
                point.power_loss = match tested.readings.rpo_ms {
                    Measurement::Measured(ms) if point.power_loss.is_some() => {
                        Some(WaitTime::Ms(ms))
                    }
                    Measurement::AtLeast(ms) if point.power_loss.is_some() => {
                        Some(WaitTime::LongerThanMs(ms))
                    }
                    Measurement::Missing(_) => None,
                    _ => point.power_loss,
                };
            }
        }
    }
    let answer = &tradeoff.answer;
    json!({
        "tuning": tuning,
        "trials": tuning.trials,
        "answer": answer,
        "outcome": answer.outcome,
        "effects": answer.controlled.as_ref().map_or(&[][..], |found| &found.effects),
        "sizing": (!sizing.is_converted).then_some(sizing),
        "tradeoff": tradeoff,
    })
}

/// Returns a tuning without the recoveries that its experiment has superseded. Both list the same trials in the same order.
fn tuning_to_analyze(tuning: &Tuning, experiment: &Experiment) -> Tuning {
    let mut analyzed = tuning.clone();
    let mut definitions = experiment.trials.iter().map(|trial| trial.definitions);
    analyzed.trials.retain(|trial| {
        let is_superseded = definitions.next() == Some(Definitions::Superseded);
        let is_recovery = matches!(trial.purpose, Some(tune::Purpose::Recovery { .. }));
        !(is_superseded && is_recovery) || trial.repeat.valid == Validity::Invalid
    });
    analyzed
}

/// Returns a sweep without the runs that its experiment has superseded, unless they show a violation.
fn sweep_to_analyze(sweep: &Sweep, experiment: &Experiment) -> Sweep {
    let mut analyzed = sweep.clone();
    analyzed.repeats.retain(|repeat| {
        let is_superseded = experiment.trials_of(repeat.cell).any(|trial| {
            trial.round == repeat.number && trial.definitions == Definitions::Superseded
        });
        !is_superseded || repeat.valid == Validity::Invalid
    });
    analyzed
}

fn restate(tested: &mut VariantResult, row: &Row, fault: Scenario) {
    let with_status = |status: TargetStatus| {
        let targets = row
            .targets
            .iter()
            .filter(move |target| target.status == status);
        let mut misses = Vec::from_iter(targets.map(|target| match target.metric {
            Metric::Rpo => Miss::Rpo,
            Metric::P99 => Miss::P99,
            Metric::Memory => Miss::Memory,
            Metric::Disk => Miss::Disk,
            _ => Miss::Rto,
        }));
        misses.dedup();
        misses
    };
    (tested.misses, tested.undecided) = (
        with_status(TargetStatus::Missed),
        with_status(TargetStatus::Undecided),
    );
    let cost = |metric| row.costs[&metric].reading;
    let costs = &mut tested.readings.costs;
    // The rounds of a tuning have a throughput each. An earlier release has it only in its own records.
    if !row.costs[&Metric::Throughput].samples.is_empty() {
        costs.max_writes_per_s = cost(Metric::Throughput);
    }
    costs.p99_ms = cost(Metric::P99).scaled(1e3);
    costs.bytes_per_write = cost(Metric::BytesPerWrite);
    costs.memory_bytes = cost(Metric::Memory);
    costs.disk_bytes = cost(Metric::Disk);
    tested.readings.rpo_ms = row.rpo.reading.scaled(1e3);
    tested.readings.rto_ms = row
        .fault(fault)
        .map(|result| result.recovery.reading.scaled(1e3))
        .unwrap_or_default();
    tested.p95_ms = tested.readings.rto_ms.value().unwrap_or(tested.p95_ms);
}

pub fn sweep_json(report: &Report<'_>, sweep: &Sweep) -> Value {
    let (experiment, summary) = (report.experiment, &report.summary);
    let target = Target {
        rto_ms: experiment.targets.rto_s.map(|seconds| seconds * 1e3),
        rpo_s: experiment.targets.rpo_s,
    };
    let row = |control: u32| summary.row(experiment.cell(control)?.variant);
    let analyzed = sweep_to_analyze(sweep, experiment);
    let mut findings = analyse(&analyzed, target);
    let mut assessments = findings.assessments(&analyzed);
    for assessment in &mut assessments {
        assessment.status = row(assessment.cell).map_or(assessment.status, |row| row.status);
    }
    let recommendation = &mut findings.recommendation;
    for candidate in &mut recommendation.judged {
        match row(candidate.cell).map(|row| row.status) {
            Some(TargetStatus::Met) => candidate.misses.clear(),
            Some(_) if candidate.misses.is_empty() => candidate
                .misses
                .push("it was not shown to meet the targets".into()),
            _ => {}
        }
    }
    let is_chosen = |control: u32| {
        target.is_given()
            && row(control).is_some_and(|row| Some(row.variant) == summary.advice.chosen)
    };
    recommendation.chosen = recommendation
        .judged
        .iter()
        .position(|candidate| is_chosen(candidate.cell));
    json!({ "sweep": sweep, "findings": findings, "assessments": assessments })
}
