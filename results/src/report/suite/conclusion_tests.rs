//! Tests that the first line, JUnit and the JSON of a suite run agree on its conclusion, whatever happened to its records.

use crate::analysis::statistics::random::Random;
use crate::analysis::suite::Summary;
use crate::analysis::suite::summary::tests::{plan, run};
use crate::records::conclusion::{Outcome, Status};
use crate::records::suite::{Blame, Plan, Run, RunOutcome, RunReason, ThresholdResult};
use crate::report::suite::{document, junit};

fn threshold(found: Option<f64>, passed: bool) -> ThresholdResult {
    ThresholdResult {
        metric: "latency.p99".into(),
        expected: "< 5ms".into(),
        found,
        at_least: false,
        passed,
    }
}

/// The records of a suite run.
#[derive(Clone, Debug)]
struct Records {
    plan: Plan,
    runs: Vec<Run>,
    is_interrupted: bool,
}

impl Records {
    /// Draws a complete suite run in which everything passes.
    fn draw(random: &mut Random) -> Self {
        let names = &["a", "b", "c", "d"][..=random.below(4)];
        let seeds = &[1, 2, 3][..=random.below(3)];
        let mut plan = plan(&Vec::from_iter(names.iter().map(|name| (*name, seeds))));
        plan.budget_s = [None, Some(3_600)][random.below(2)];
        let mut runs = Vec::new();
        for test in &mut plan.tests {
            test.corpus = vec![77; random.below(2)];
            let corpus = test.corpus.iter().map(|seed| (*seed, RunReason::Corpus));
            let planned = seeds.iter().map(|seed| (*seed, RunReason::Planned));
            for (seed, because) in corpus.chain(planned) {
                runs.push(Run {
                    because,
                    gates: vec![threshold(Some(1.0), true)],
                    ..run(1, &test.name, seed, RunOutcome::Valid)
                });
            }
        }
        Self {
            plan,
            runs,
            is_interrupted: false,
        }
    }

    /// Removes, interrupts or makes unknown one part. A record of a violation is left alone, because nothing else knows of it.
    fn damage(&mut self, random: &mut Random) {
        let position = random.below(self.runs.len().max(1));
        let target = self.runs.get_mut(position);
        let Some(target) = target.filter(|run| run.ended != RunOutcome::Invalid) else {
            self.is_interrupted = true;
            return;
        };
        match random.below(6) {
            0 => target.ended = RunOutcome::Unknown,
            1 => target.ended = RunOutcome::Broken,
            2 => target.gates = vec![threshold(None, false)],
            3 => self.is_interrupted = true,
            4 => {
                let why = "it is not among the inputs".into();
                self.plan.incomplete_parts.insert("2/2".into(), why);
            }
            // A budget asks for each test, but not for particular seeds.
            _ if self.plan.budget_s.is_some() && target.because == RunReason::Planned => {
                let test = target.test.clone();
                self.runs.retain(|run| {
                    let is_lost = run.test == test && run.because == RunReason::Planned;
                    !is_lost || run.ended == RunOutcome::Invalid
                });
            }
            _ => drop(self.runs.remove(position)),
        }
    }

    fn summary(&self) -> Summary {
        let runs = self.runs.clone();
        Summary::new(&self.plan, runs, self.is_interrupted, Vec::new())
    }
}

/// Asserts that the first line, JUnit and the JSON all have this status.
#[track_caller]
fn assert_reported_as(summary: &Summary, status: Status, seed: u64) {
    assert_eq!(summary.conclusion.status(), status, "seed {seed}");
    let text = document(summary, None, &[], super::Links::SuiteRun).terminal(false);
    let word = status.to_string().to_uppercase();
    assert!(
        text.starts_with(&format!("{word}: ")),
        "seed {seed}: {text}"
    );
    let xml = junit::render(summary, &[]);
    let is_green = xml.contains("failures=\"0\" errors=\"0\"");
    assert_eq!(is_green, status == Status::Valid, "seed {seed}: {xml}");
    let has_violation = xml.contains(" type=\"violation\">");
    assert_eq!(has_violation, status == Status::Invalid, "seed {seed}");
    let json = serde_json::to_value(summary).unwrap();
    assert_eq!(json["conclusion"]["status"], json["outcome"], "seed {seed}");
}

#[test]
fn no_damage_to_the_records_of_a_suite_run_passes_or_hides_a_violation() {
    for seed in 0..500 {
        let mut random = Random::new(seed);
        let mut records = Records::draw(&mut random);
        assert_reported_as(&records.summary(), Status::Valid, seed);
        let mut expected = Status::Unknown;
        if random.below(2) == 0 {
            let position = random.below(records.runs.len());
            records.runs[position].ended = RunOutcome::Invalid;
            expected = Status::Invalid;
        }
        for _ in 0..4 {
            records.damage(&mut random);
            assert_reported_as(&records.summary(), expected, seed);
        }
    }
}

#[test]
fn a_regression_threshold_on_a_metric_that_was_not_measured_is_not_judged() {
    let status = |metric: &str| {
        let mut plan = plan(&[("a", &[1])]);
        let expect = &mut plan.tests[0].expect;
        expect.insert(metric.into(), "no regression".into());
        let runs = vec![run(1, "a", 1, RunOutcome::Valid)];
        let mut summary = Summary::new(&plan, runs.clone(), false, Vec::new());
        summary.check_regressions(&runs);
        summary
    };
    assert_reported_as(&status("rto.first_write_p50"), Status::Unknown, 0);
    // The first suite runs of a trend are no such case.
    assert_reported_as(&status("throughput.ok"), Status::Valid, 0);
}

#[test]
fn a_threshold_that_a_failed_machine_missed_is_undecided_and_is_tried_again() {
    let summary_with = |metric: &str, ended, blame| {
        let run = Run {
            gates: vec![ThresholdResult {
                metric: metric.into(),
                ..threshold(Some(9.0), false)
            }],
            blame: Some(blame),
            ..run(1, "a", 1, ended)
        };
        Summary::new(&plan(&[("a", &[1])]), vec![run], false, Vec::new())
    };
    let summary = |ended, blame| summary_with("latency.p99", ended, blame);
    for ended in [RunOutcome::Valid, RunOutcome::Unknown] {
        let of_machine = summary(ended, Blame::Machine);
        assert_reported_as(&of_machine, Status::Unknown, 0);
        assert!(!of_machine.finished);
        let loss = summary_with("rpo.lost", ended, Blame::Machine);
        assert_reported_as(&loss, Status::Missed, 0);
    }
    let of_store = summary(RunOutcome::Unknown, Blame::Store);
    assert_reported_as(&of_store, Status::Missed, 0);
    assert!(of_store.finished);
    let violation = summary(RunOutcome::Invalid, Blame::Machine);
    assert_reported_as(&violation, Status::Invalid, 0);
}

#[test]
fn permitted_losses_are_counted_in_the_first_line_and_in_junit() {
    let lossy = |seed, is_tested| Run {
        permitted_losses: 21,
        bounds: [
            ("the last 2s".into(), is_tested),
            ("the last 120s".into(), false),
        ]
        .into(),
        ..run(1, "a", seed, RunOutcome::Valid)
    };
    let runs = vec![lossy(1, false), lossy(2, true)];
    let summary = Summary::new(&plan(&[("a", &[1, 2])]), runs, false, Vec::new());
    assert_reported_as(&summary, Status::Valid, 0);
    for text in [&summary.sentence, &junit::render(&summary, &[])] {
        assert!(text.contains("42 acknowledged writes were lost"), "{text}");
    }
    let untested = summary.conclusion.with_outcome(Outcome::NotTested);
    let names = Vec::from_iter(untested.map(|item| item.name.as_str()));
    assert_eq!(names, ["a, the last 120s"]);
}
