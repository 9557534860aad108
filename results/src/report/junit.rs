//! Writes `junit.xml` for CI servers, for a single run or a suite run.
//!
//! Servers that validate the file against a schema reject all of it if one attribute is unknown. There is therefore a
//! single writer, which emits only what the strictest schema allows, that of the Jenkins xUnit plugin (`junit-10.xsd`):
//! `testsuites` has name, tests, failures, errors and time; `testsuite` also has skipped and timestamp; and `testcase`
//! has classname, name and time.
//!
//! A single run has one test case for each item of its conclusion. A violation is a failure, and whatever was not judged
//! is an error.

use crate::analysis::measure::Results;

use itertools::Itertools;
use std::fmt::Write;
use text::shown::xml as escape;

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

    fn render(&self) -> String {
        let time = self
            .seconds
            .map(|seconds| format!(" time=\"{seconds:.3}\""));
        let head = format!(
            "    <testcase classname=\"{}\" name=\"{}\"{}",
            escape(&self.class),
            escape(&self.name),
            time.unwrap_or_default()
        );
        let mut inner = Vec::from_iter(self.problem.as_ref().map(Problem::render));
        if !self.output.is_empty() {
            inner.push(format!("<system-out>{}</system-out>", lines(&self.output)));
        }
        if inner.is_empty() {
            format!("{head}/>\n")
        } else {
            format!(
                "{head}>\n      {}\n    </testcase>\n",
                inner.join("\n      ")
            )
        }
    }
}

impl Problem {
    fn render(&self) -> String {
        let element = match self.severity {
            Severity::Failure => "failure",
            Severity::Error => "error",
            Severity::Skipped => "skipped",
        };
        let kind = match self.kind {
            "" => String::new(),
            kind => format!(" type=\"{kind}\""),
        };
        let head = format!("<{element}{kind} message=\"{}\"", escape(&self.message));
        let text = crate::amounts::or_else(&self.text, &self.message);
        format!("{head}>{}</{element}>", lines(&text))
    }
}

fn lines(text: &str) -> String {
    text.lines().map(escape).join("\n")
}

impl Document {
    pub fn render(&self) -> String {
        let count = |severity| {
            let problems = self.cases.iter().filter_map(|case| case.problem.as_ref());
            problems
                .filter(|problem| problem.severity == severity)
                .count()
        };
        let counts = format!(
            "name=\"{}\" tests=\"{}\" failures=\"{}\" errors=\"{}\"",
            escape(&self.name),
            self.cases.len(),
            count(Severity::Failure),
            count(Severity::Error),
        );
        let time = format!("time=\"{:.3}\"", self.seconds);
        let started = self.started.as_ref();
        let started = started.map(|time| format!(" timestamp=\"{}\"", escape(time)));
        let mut xml = format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites {counts} {time}>\n  \
             <testsuite {counts} skipped=\"{}\" {time}{}>\n    <properties>\n",
            count(Severity::Skipped),
            started.unwrap_or_default()
        );
        for (name, value) in &self.properties {
            // Writing to a String can't fail.
            let _ = writeln!(
                xml,
                "      <property name=\"{name}\" value=\"{}\"/>",
                escape(value)
            );
        }
        xml += "    </properties>\n";
        xml.extend(self.cases.iter().map(Case::render));
        xml + "  </testsuite>\n</testsuites>\n"
    }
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
        let failed = "<failure message=\"read &quot;x&quot; &amp; \u{fffd}[31m\">read ";
        assert!(xml.contains(failed), "{xml}");
        assert!(xml.contains("<error message=\"?\">?</error>"), "{xml}");
        let cases = results.checks.len() + results.gates.len();
        assert_eq!(xml.matches("<testcase").count(), cases);
    }
}
