//! Presents a [`Conclusion`] in the same way in every report: as the tone of the badge, as a list of what did not simply
//! pass, and as test cases of JUnit.

use super::document::{Block, Section, Tone, texts};
use super::junit::{Case, Severity};
use crate::records::conclusion::{Conclusion, Item, Outcome, Status};

impl Status {
    pub fn tone(self) -> Tone {
        match self {
            Self::Valid => Tone::Good,
            Self::Unknown => Tone::Doubt,
            Self::Missed | Self::Invalid => Tone::Bad,
        }
    }

    /// Returns the badge of a page, which is also the first word in a terminal.
    pub(crate) fn badge(self) -> (Tone, String) {
        (self.tone(), self.to_string())
    }
}

impl Conclusion {
    /// Returns a section that lists what was not judged or not tested, and why. It is empty if there is no such item.
    pub(crate) fn not_judged_section(&self) -> Section {
        let items = self
            .with_outcome(Outcome::NotJudged)
            .chain(self.with_outcome(Outcome::NotTested));
        Section::new("not-judged", "Not judged")
            .push(Block::List(texts(items.map(Item::to_string))))
    }
}

impl From<&Item> for Case {
    fn from(item: &Item) -> Self {
        let severity = match item.outcome {
            Outcome::Passed | Outcome::Tolerated => None,
            Outcome::NotTested => Some(Severity::Skipped),
            Outcome::NotJudged => Some(Severity::Error),
            Outcome::Missed | Outcome::Violated => Some(Severity::Failure),
        };
        let class = item.subject.to_string();
        let mut case = Case::new(&class, &item.name, severity, &item.reason);
        if item.outcome == Outcome::Tolerated {
            case.output.clone_from(&item.reason);
        }
        case
    }
}
