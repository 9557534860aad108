//! The report of a tuning. `document` lists its sections, and `controlled` words the recommendation.

mod controlled;
mod curve;
mod document;
mod reasons;
mod tradeoff;
mod uncontrolled;
mod wording;

use crate::report::document::Document;
use crate::tune::{ControlledExperiment, Design, Sizing, Tradeoff, Tuning, TuningResult};

/// The records and the findings of a tuning.
struct Report<'a> {
    tuning: &'a Tuning,
    design: &'a Design,
    sizing: &'a Sizing,
    found: &'a ControlledExperiment,
    tradeoff: &'a Tradeoff,
}

impl<'a> Report<'a> {
    /// Returns `None` for an [uncontrolled] tuning.
    fn new(tuning: &'a Tuning, sizing: &'a Sizing, tradeoff: &'a Tradeoff) -> Option<Self> {
        Some(Self {
            tuning,
            design: tuning.design.as_ref()?,
            sizing,
            found: tradeoff.answer.controlled.as_ref()?,
            tradeoff,
        })
    }
}

/// Like [`Tradeoff::document`], without what only a [`Sizing`] records.
pub fn document(tuning: &Tuning, result: &TuningResult) -> Document {
    let sizing = Sizing::converted(tuning);
    Tradeoff::from_answer(tuning, &sizing, result.clone()).document(tuning, &sizing)
}

/// Returns the first sentence of the report.
pub fn sentence(tuning: &Tuning, result: &TuningResult) -> String {
    let sizing = Sizing::converted(tuning);
    Tradeoff::from_answer(tuning, &sizing, result.clone()).sentence(tuning, &sizing)
}

pub fn page(tuning: &Tuning, result: &TuningResult) -> String {
    document(tuning, result).html()
}

pub fn text(tuning: &Tuning, result: &TuningResult) -> String {
    document(tuning, result).terminal(false)
}

#[cfg(test)]
mod tests;
