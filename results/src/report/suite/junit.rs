//! The `junit.xml` of a suite run. It has one test case per test, with a stable name so that CI servers can track it.
//!
//! Violations and missed thresholds are failures. Whatever was not judged is an error, not a skipped test,
//! because CI servers show skipped tests as passing. A missing part and an unfinished suite run each get an additional
//! test case with an error.

use crate::explore::FindingStatus;
use crate::records::conclusion::{self, Status, Subject};
use crate::report::findings;
use crate::report::junit::{Case, Document, Problem, Severity};
use crate::suite::failures::TestFailure;
use crate::suite::summary::{TestSummary, outcome_of};
use crate::suite::{Outcome, RunReason, Summary};
use itertools::Itertools;

/// Renders a suite run, with a further test case for each finding of its explorations.
pub fn render(summary: &Summary, findings: &[FindingStatus]) -> String {
    let class = |status: &FindingStatus| format!("{}.{}", summary.name, status.test);
    let findings = (findings.iter()).map(|status| findings::case(&class(status), status));
    let failures = summary.failures();
    let tests = summary
        .tests
        .iter()
        .map(|test| case(summary, test, &failures));
    let of_whole = summary.conclude_whole().items.into_iter();
    let unfinished = of_whole.map(|item| {
        let (name, message) = match item.subject {
            Subject::Part => (format!("part {}", item.name), item.reason),
            _ if summary.resume.is_empty() => ("the suite run finished".into(), item.reason),
            _ => (
                "the suite run finished".into(),
                format!("{}; resume with: {}", item.reason, summary.resume),
            ),
        };
        Case {
            class: summary.name.clone(),
            name,
            seconds: None,
            problem: Some(Problem {
                severity: Severity::Error,
                kind: "unfinished",
                message,
                text: String::new(),
            }),
            output: summary.remarks.join("\n"),
        }
    });
    Document {
        name: summary.name.clone(),
        started: Some(summary.started.clone()),
        seconds: summary
            .original_runs()
            .fold(0.0, |all, run| all + run.took_s),
        properties: vec![
            ("night", summary.night.clone()),
            ("seed", summary.seed.to_string()),
            ("outcome", summary.outcome.to_string()),
            ("made", summary.size()),
            ("version", summary.version.clone()),
        ],
        cases: findings.chain(tests).chain(unfinished).collect(),
    }
    .render()
}

fn case(summary: &Summary, test: &TestSummary, failures: &[TestFailure]) -> Case {
    let runs = || summary.original_runs().filter(|run| run.test == test.name);
    let missing = || summary.missing.iter().filter(|run| run.test == test.name);
    let failures: Vec<&TestFailure> = failures
        .iter()
        .filter(|failure| failure.test == test.name)
        .collect();
    let conclusion = summary.conclude_test(&test.name);
    let problem = conclusion.decisive().map(|item| {
        let is_broken = (failures.first()).is_some_and(|worst| worst.outcome == Outcome::Broken);
        let (severity, kind) = match conclusion.status() {
            Status::Invalid => (Severity::Failure, "violation"),
            Status::Missed => (Severity::Failure, "threshold"),
            Status::Unknown | Status::Valid if is_broken => (Severity::Error, "broken"),
            Status::Unknown | Status::Valid => (Severity::Error, "unknown"),
        };
        Problem {
            severity,
            kind,
            message: (failures.first()).map_or(item.reason.clone(), ToString::to_string),
            text: failures.iter().map(|failure| failure.lines()).join("\n\n"),
        }
    });
    let remarks = (conclusion.with_outcome(conclusion::Outcome::Tolerated))
        .chain(conclusion.with_outcome(conclusion::Outcome::NotTested))
        .map(ToString::to_string);
    let executed = runs().map(|run| {
        let before = if run.because == RunReason::Corpus {
            " (failed before)"
        } else {
            ""
        };
        format!("seed {}{before}: {} {}", run.seed, outcome_of(run), run.run)
    });
    let seeds = executed.chain(missing().map(|run| format!("seed {}: no result", run.seed)));
    Case {
        class: format!("{}.{}", summary.name, test.name),
        name: test.name.clone(),
        seconds: runs().map(|run| run.took_s).reduce(|a, b| a + b),
        problem,
        output: remarks.chain(seeds).join("\n"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::suite::summary::tests::{plan, run};
    use crate::suite::{Run, RunOutcome, ThresholdResult};

    fn suite_run() -> Summary {
        let missed = ThresholdResult {
            metric: "rto.steady_p95".into(),
            expected: "< 5s".into(),
            found: Some(6_100.0),
            at_least: false,
            passed: false,
        };
        let runs = vec![
            run(1, "a", 1, RunOutcome::Valid),
            run(2, "a", 2, RunOutcome::Invalid),
            Run {
                because: RunReason::Rerun,
                ..run(3, "a", 2, RunOutcome::Invalid)
            },
            run(4, "b", 3, RunOutcome::Unknown),
            Run {
                gates: vec![missed],
                reason: "fine & <good>".into(),
                ..run(5, "c", 4, RunOutcome::Valid)
            },
            run(6, "d", 5, RunOutcome::Broken),
        ];
        Summary::new(
            &plan(&[
                ("a", &[1, 2]),
                ("b", &[3]),
                ("c", &[4]),
                ("d", &[5]),
                ("e", &[6]),
            ]),
            runs,
            true,
            Vec::new(),
        )
    }

    #[test]
    fn violations_and_missed_thresholds_fail_and_unknown_is_an_error() {
        let xml = render(&suite_run(), &[]);
        assert!(
            xml.contains("tests=\"6\" failures=\"2\" errors=\"4\" time=\"62.500\""),
            "{xml}"
        );
        crate::report::junit::tests::assert_matches_schema(&xml);
        assert!(xml.contains(
            "message=\"[store] invalid because\" type=\"violation\">[store] invalid because\nseed 2\nfailed again in 1 of 1 reruns"
        ));
        assert!(xml.contains("repeat: shakedown test a.yaml --seed 2"));
        assert!(xml.contains("<failure message=\"[store] rto.steady_p95 is 6.10 s, expected &lt; 5s\" type=\"threshold\">"), "{xml}");
        assert!(xml.contains(" type=\"unknown\">"));
        assert!(xml.contains(" type=\"broken\">"));
        assert!(xml.contains("name=\"e\" classname=\"nightly.e\">\n            <error"));
        assert!(xml.contains(" type=\"unfinished\">"));
        assert!(xml.contains("name=\"a\" classname=\"nightly.a\" "));
        assert_eq!(xml.matches("<testcase").count(), 6);
    }
}
