//! Where the pages of a suite lead: that depends on where they are shown.

use crate::report::document::{Text, report_of};
use crate::report::web::encoded;
use crate::suite::Summary;

#[derive(Clone, Copy, Debug)]
pub enum Links<'a> {
    /// A file in the folder of the night.
    Night,
    /// A file in the folder of the suite.
    Suite,
    /// `serve`, with the folder of the suite below the store.
    Served(&'a str),
    /// A terminal.
    Nowhere,
}

impl Links<'_> {
    pub(super) fn run(self, night: &Summary, run: &str) -> Text {
        let below = format!("{}/{run}", night.night);
        match self {
            _ if run.is_empty() => Text::default(),
            _ if night.removed.contains(run) => "(the run was removed)".into(),
            Links::Night => report_of(run),
            Links::Suite => report_of(&below),
            Links::Served(suite) => Text::from("report").leading_to(&encoded(
                &format!("/run/{suite}/{below}").replace("//", "/"),
            )),
            Links::Nowhere => Text::default(),
        }
    }

    pub(super) fn night(self, night: &Summary, text: Text) -> Text {
        let address = match self {
            Links::Night | Links::Nowhere => return text,
            Links::Suite => format!("./{}/report.html", night.night),
            Links::Served(suite) => {
                format!("/collection/{suite}/{}", night.night).replace("//", "/")
            }
        };
        text.leading_to(&encoded(&address))
    }
}
