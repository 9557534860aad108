//! Writes `junit.xml` for CI servers, for a single run or a suite run.
//!
//! `quick-junit` writes the XML. Servers that validate the file against a schema reject all of it if one attribute is
//! unknown, so it has only what the strictest schema allows, that of the Jenkins xUnit plugin (`junit-10.xsd`).
//!
//! A single run has one test case for each item of its conclusion. A violation is a failure, and whatever was not judged
//! is an error.

use crate::analysis::measure::Results;
use itertools::Itertools;
use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite, XmlString};
use std::time::Duration;

/// One JUnit file, with a single group of test cases.
#[derive(Default)]
pub(crate) struct Document {
    pub name: String,
    /// Start time in UTC, in RFC 3339 format.
    pub started: Option<String>,
    pub seconds: f64,
    pub properties: Vec<(&'static str, String)>,
    pub cases: Vec<Case>,
}

pub(crate) struct Case {
    /// The `classname`, by which CI servers group test cases.
    pub class: String,
    pub name: String,
    pub seconds: Option<f64>,
    /// The problem, or `None` if the test case passed.
    pub problem: Option<Problem>,
    /// Text for `system-out`, which is written regardless of the outcome.
    pub output: String,
}

pub(crate) struct Problem {
    pub severity: Severity,
    /// The `type` attribute, such as `violation` or `threshold`.
    pub kind: &'static str,
    pub message: String,
    /// The detailed message. If it is empty, `message` is used. GitLab shows only this text.
    pub text: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Severity {
    Failure,
    Error,
    Skipped,
}

pub fn render(results: &Results) -> String {
    let cases = results.conclusion.items.iter().map(|item| {
        let mut case = Case::from(item);
        let verdict = results.checks.get(&item.name);
        let details = verdict.and_then(|verdict| verdict.second_line());
        if let Some((problem, details)) = case.problem.as_mut().zip(details) {
            problem.text = format!("{}\n{details}", problem.message);
        }
        case
    });
    Document {
        name: results.run.name.clone(),
        started: None,
        seconds: results.marks.end as f64 / 1e9,
        properties: vec![
            ("seed", results.seed.to_string()),
            ("system", results.system.clone()),
            ("workload", results.workload.clone()),
            ("valid", results.valid.to_string()),
            ("repeat", results.run.repeat.clone()),
        ],
        cases: cases.collect(),
    }
    .render()
}

impl Case {
    pub(crate) fn new(class: &str, name: &str, severity: Option<Severity>, reason: &str) -> Self {
        Self {
            class: class.to_owned(),
            name: name.to_owned(),
            seconds: None,
            output: String::new(),
            problem: severity.map(|severity| Problem {
                severity,
                kind: "",
                message: reason.to_owned(),
                text: String::new(),
            }),
        }
    }

    fn to_test_case(&self) -> TestCase {
        let status = match &self.problem {
            Some(problem) => problem.to_status(),
            None => TestCaseStatus::success(),
        };
        let mut case = TestCase::new(visible(&self.name), status);
        case.set_classname(visible(&self.class));
        case.time = self.seconds.map(duration);
        if !self.output.is_empty() {
            case.set_system_out(visible(&self.output));
        }
        case
    }
}

impl Problem {
    fn to_status(&self) -> TestCaseStatus {
        let mut status = match self.severity {
            Severity::Failure => TestCaseStatus::non_success(NonSuccessKind::Failure),
            Severity::Error => TestCaseStatus::non_success(NonSuccessKind::Error),
            Severity::Skipped => TestCaseStatus::skipped(),
        };
        status.set_message(visible(&self.message));
        status.set_description(visible(&crate::amounts::or_else(&self.text, &self.message)));
        if !self.kind.is_empty() {
            status.set_type(self.kind);
        }
        status
    }
}

impl Document {
    pub fn render(&self) -> String {
        let mut suite = TestSuite::new(visible(&self.name));
        suite.set_time(duration(self.seconds));
        if let Some(started) = &self.started {
            suite.extra.insert("timestamp".into(), visible(started));
        }
        for (name, value) in &self.properties {
            suite.add_property((XmlString::new(name), visible(value)));
        }
        suite.add_test_cases(self.cases.iter().map(Case::to_test_case));

        let mut report = Report::new(visible(&self.name));
        report.set_time(duration(self.seconds));
        report.add_test_suite(suite);
        let xml = report.to_string().expect("writing to memory cannot fail");
        // The schema does not allow this attribute on the root element.
        xml.replacen(&format!(" skipped=\"{}\"", report.skipped), "", 1)
    }
}

/// Makes control characters visible. `quick-junit` would drop them, together with any text that follows an escape.
fn visible(text: &str) -> XmlString {
    text.lines().map(text::shown::inline).join("\n").into()
}

fn duration(seconds: f64) -> Duration {
    Duration::try_from_secs_f64(seconds).unwrap_or_default()
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use checker::Verdict;

    /// The attributes that the schema of Jenkins' xunit plugin knows, by element.
    const ALLOWED: [(&str, &[&str]); 9] = [
        (
            "testsuites",
            &["name", "time", "tests", "failures", "errors"],
        ),
        (
            "testsuite",
            &[
                "name",
                "tests",
                "failures",
                "errors",
                "group",
                "time",
                "skipped",
                "timestamp",
                "hostname",
                "id",
                "package",
                "file",
                "log",
                "url",
            ],
        ),
        ("properties", &[]),
        ("system-out", &[]),
        ("property", &["name", "value"]),
        ("testcase", &["name", "time", "classname", "group"]),
        ("failure", &["type", "message"]),
        ("error", &["type", "message"]),
        ("skipped", &["type", "message"]),
    ];

    /// Asserts that CI servers which validate against the schema accept the file.
    pub(crate) fn assert_matches_schema(xml: &str) {
        let tags = xml
            .split('<')
            .skip(1)
            .filter(|tag| !tag.starts_with(['/', '?']));
        for tag in tags {
            let tag = &tag[..tag.find('>').expect("a tag has an end")];
            let tag = tag.trim_end_matches('/');
            let (element, attributes) = tag.split_once(' ').unwrap_or((tag, ""));
            let known = ALLOWED.iter().find(|(name, _)| *name == element);
            let (_, allowed) = known.unwrap_or_else(|| panic!("<{element}> is unknown"));
            // Splitting at the quotes alternates between names and values.
            for name in attributes
                .split('"')
                .step_by(2)
                .filter(|name| !name.is_empty())
            {
                let name = name.trim().trim_end_matches('=');
                assert!(allowed.contains(&name), "{name} of <{element}>");
            }
        }
    }

    #[test]
    fn a_run_has_a_schema_valid_case_for_each_check_and_gate() {
        let mut results = crate::measure(&crate::Recorded::default());
        results.run.name = "a<b".into();
        let verdict = Verdict::invalid("read \"x\" & \u{1b}[31m");
        results.checks.insert("linearizable".into(), verdict);
        results.checks.insert(
            "stats".into(),
            Verdict::unknown(checker::UnknownReason::Other, "?"),
        );
        results.conclude();
        let xml = render(&results);
        assert_matches_schema(&xml);
        assert!(xml.contains("<testsuite name=\"a&lt;b\""), "{xml}");
        let failed = "<failure message=\"read &quot;x&quot; &amp; \\u{1b}[31m\">read ";
        assert!(xml.contains(failed), "{xml}");
        assert!(xml.contains("<error message=\"?\">?</error>"), "{xml}");
        let cases = results.checks.len() + results.gates.len();
        assert_eq!(xml.matches("<testcase").count(), cases);
    }
}
