//! Reports of tunings.

mod controlled;
mod curve;
mod document;
mod picture;
mod tradeoff;
mod words;

use crate::tune::{Answer, Tuning};
pub use document::document;

/// Returns the first sentence of the report.
pub fn sentence(tuning: &Tuning, answer: &Answer) -> String {
    words::sentences(tuning, answer, None).swap_remove(0)
}

pub fn page(tuning: &Tuning, answer: &Answer) -> String {
    document(tuning, answer).html()
}

pub fn text(tuning: &Tuning, answer: &Answer) -> String {
    document(tuning, answer).terminal(false)
}

#[cfg(test)]
mod tests;
