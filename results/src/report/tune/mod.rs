//! Reports of tunings.

mod controlled;
mod curve;
mod document;
mod plot;
mod reasons;
mod tradeoff;
mod wording;

use crate::tune::{Tuning, TuningResult};
pub use document::document;

/// Returns the first sentence of the report.
pub fn sentence(tuning: &Tuning, result: &TuningResult) -> String {
    wording::sentences(tuning, result, None).swap_remove(0)
}

pub fn page(tuning: &Tuning, result: &TuningResult) -> String {
    document(tuning, result).html()
}

pub fn text(tuning: &Tuning, result: &TuningResult) -> String {
    document(tuning, result).terminal(false)
}

#[cfg(test)]
mod tests;
