//! How a comparison is said.

mod document;
mod headline;

use crate::compare::Comparison;
pub use document::document;

/// A comparison as a page.
pub mod page {
    pub fn render(comparison: &super::Comparison) -> String {
        super::document(comparison).html()
    }
}

/// A comparison on the terminal, and as Markdown.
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
