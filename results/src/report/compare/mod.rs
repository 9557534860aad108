//! Reports of comparisons.

mod document;
mod headline;

use crate::compare::Comparison;
pub use document::{document, document_with};

/// Renders a comparison as an HTML page.
pub mod page {
    pub fn render(comparison: &super::Comparison) -> String {
        super::document(comparison).html()
    }
}

/// Renders a comparison for a terminal or as Markdown.
pub mod text {
    pub fn table(comparison: &super::Comparison) -> String {
        super::document(comparison).terminal(false)
    }

    pub fn markdown(comparison: &super::Comparison) -> String {
        super::document(comparison).markdown()
    }
}

#[cfg(test)]
mod tests;
