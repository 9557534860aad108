//! Renders the failures of a suite run as GitHub Actions annotations. GitHub keeps only ten errors and ten warnings per
//! step, so the most severe come first.

use crate::explore::FindingStatus;
use crate::report::findings;
use crate::suite::{Outcome, Summary};
use itertools::Itertools;
use text::shown::annotation;

/// Returns the workflow commands, one per line. Each finding of the suite run's explorations gets one too.
pub fn render(summary: &Summary, findings: &[FindingStatus]) -> String {
    let rows = findings.iter();
    let mut text = String::from_iter(rows.map(|status| findings::annotate(&summary.name, status)));
    for failure in summary
        .failures()
        .iter()
        .filter(|failure| !failure.is_among(findings))
    {
        let (level, what) = match failure.outcome {
            Outcome::Invalid => ("error", "violation in"),
            Outcome::Broken => ("error", "could not be executed:"),
            Outcome::Missed => ("error", "threshold missed:"),
            Outcome::Unknown | Outcome::Valid => ("warning", "inconclusive:"),
        };
        let title = format!("{}: {what} {}", summary.name, failure.test);
        text += &annotation(level, &title, &failure.lines());
    }
    for test in summary.missing.iter().map(|run| &run.test).unique() {
        let title = format!("{}: no result: {test}", summary.name);
        text += &annotation(
            "warning",
            &title,
            "a planned run did not begin, or was interrupted",
        );
    }
    for item in summary.conclude_whole().items {
        let title = format!(
            "{}: not judged: {} {}",
            summary.name, item.subject, item.name
        );
        text += &annotation("warning", &title, &item.reason);
    }
    for shift in summary.shifts.iter().filter(|shift| shift.worse) {
        let title = format!("{}: {} became worse", summary.name, shift.metric);
        text += &annotation("warning", &title, &shift.to_string());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::suite::summary::tests::{plan, run};
    use crate::suite::{Run, RunOutcome};

    #[test]
    fn an_annotation_is_one_line_for_any_reason_text() {
        let runs = vec![Run {
            reason: "100 % bad\n::set-env name=x::y".into(),
            ..run(1, "a", 2, RunOutcome::Invalid)
        }];
        let summary = Summary::new(&plan(&[]), runs, false, Vec::new());
        assert_eq!(
            render(&summary, &[]),
            "::error title=nightly%3A violation in a::[store] 100 %25 bad%0A::set-env name=x::y%0Aseed 2%0Arepeat: \
             shakedown test a.yaml --seed 2\n"
        );
    }

    #[test]
    fn an_unknown_verdict_is_a_warning() {
        let runs = vec![
            run(1, "a", 2, RunOutcome::Unknown),
            run(2, "a", 3, RunOutcome::Valid),
        ];
        let summary = Summary::new(&plan(&[]), runs, false, Vec::new());
        let text = render(&summary, &[]);
        assert!(text.starts_with("::warning title="), "{text}");
        assert_eq!(text.lines().count(), 1);
    }
}
