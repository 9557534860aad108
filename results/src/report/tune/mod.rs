//! How a tuning is said.

mod controlled;
mod document;
mod picture;
mod words;

use crate::tune::{Answer, Tuning};
pub use document::document;

/// The sentence at the top of the page.
pub fn sentence(tuning: &Tuning, answer: &Answer) -> String {
    words::sentences(tuning, answer).swap_remove(0)
}

pub fn page(tuning: &Tuning, answer: &Answer) -> String {
    document(tuning, answer).html()
}

pub fn text(tuning: &Tuning, answer: &Answer) -> String {
    document(tuning, answer).terminal(false)
}

#[cfg(test)]
mod tests;
