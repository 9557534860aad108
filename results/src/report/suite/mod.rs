//! Reports of suite runs, for people and for CI servers. The public API calls a suite run a "night".

pub mod annotations;
mod document;
pub mod junit;
mod links;
pub mod overview;
mod plan;

use crate::suite::Summary;
pub(crate) use document::verdict;
pub use document::{document, document_with};
pub use links::Links;

/// Renders a suite run as an HTML page.
pub mod page {
    use crate::suite::trend::Trend;

    pub fn render(summary: &super::Summary, trends: &[Trend]) -> String {
        super::document(summary, Some(trends)).html()
    }
}

/// Renders a suite run as Markdown, for a CI job summary or a pull request.
pub mod markdown {
    /// Renders the report. `directory` is the directory of the suite run.
    pub fn render(summary: &super::Summary, directory: &str) -> String {
        let mut document = super::document(summary, None);
        document.facts = document
            .facts
            .with("directory", crate::report::document::code(directory));
        document.markdown()
    }
}

/// Renders plans and suite runs for a terminal.
pub mod table {
    pub use super::plan::plan;

    pub fn summary(summary: &super::Summary, colour: bool) -> String {
        super::document(summary, None).terminal(colour)
    }
}

#[cfg(test)]
mod conclusion_tests;
#[cfg(test)]
mod tests;
