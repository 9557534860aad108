//! How a suite's night is said: to people, and in the formats of build servers.

pub mod annotations;
mod document;
pub mod junit;
mod links;
pub mod nights;
mod plan;

use crate::suite::Summary;
pub use document::document;
pub(crate) use document::{linked, verdict};
pub use links::Links;

/// A night as a page.
pub mod page {
    use crate::suite::trend::Trend;

    pub fn render(summary: &super::Summary, trends: &[Trend]) -> String {
        super::document(summary, Some(trends)).html()
    }
}

/// A night as Markdown: for the summary of a build, or a pull request.
pub mod markdown {
    /// `folder`: that of the night.
    pub fn render(summary: &super::Summary, folder: &str) -> String {
        let mut document = super::document(summary, None);
        document.facts = document
            .facts
            .with("folder", crate::report::document::code(folder));
        document.markdown()
    }
}

/// Plans and nights on the terminal.
pub mod table {
    pub use super::plan::plan;

    pub fn summary(summary: &super::Summary, colour: bool) -> String {
        super::document(summary, None).terminal(colour)
    }
}

#[cfg(test)]
mod tests;
