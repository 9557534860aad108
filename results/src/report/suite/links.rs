//! Links in the reports of a suite, whose targets depend on where the report is shown.

use crate::report::document::{Text, report_of};
use crate::report::web::encoded;
use crate::suite::Summary;

#[derive(Clone, Copy, Debug)]
pub enum Links<'a> {
    /// The report is a file in the directory of the suite run.
    SuiteRun,
    /// The report is a file in the directory of the suite.
    Suite,
    /// The report is a page of `shakedown serve`. The value is the suite's directory relative to the run store.
    Served(&'a str),
    /// The report is shown in a terminal, without links.
    Nowhere,
}

impl Links<'_> {
    pub(super) fn run(self, suite_run: &Summary, run: &str) -> Text {
        let below = format!("{}/{run}", suite_run.night);
        match self {
            _ if run.is_empty() => Text::default(),
            _ if suite_run.removed.contains(run) => "(the run was removed)".into(),
            Links::SuiteRun => report_of(run),
            Links::Suite => report_of(&below),
            Links::Served(suite) => Text::from("report").linked_to(&encoded(
                &format!("/run/{suite}/{below}").replace("//", "/"),
            )),
            Links::Nowhere => Text::default(),
        }
    }

    pub(super) fn suite_run(self, suite_run: &Summary, text: Text) -> Text {
        let address = match self {
            Links::SuiteRun | Links::Nowhere => return text,
            Links::Suite => format!("./{}/report.html", suite_run.night),
            Links::Served(suite) => {
                format!("/collection/{suite}/{}", suite_run.night).replace("//", "/")
            }
        };
        text.linked_to(&encoded(&address))
    }
}
