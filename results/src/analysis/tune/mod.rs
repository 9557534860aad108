//! Finds the checkpoint interval that meets a target.
//!
//! [`VariantResult`] summarizes one variant, [`ControlledExperiment`] compares the variants, and [`TuningResult`] is
//! the result. [`Tradeoff`] adds the costs and a tested [`Prediction`]. [`Model`] is a linear fit of recovery time to log
//! length, on which the answers of the first two releases rest.

#[cfg(test)]
mod advice_tests;
mod breakdown;
mod controlled;
mod extrapolation;
mod gain;
mod model;
pub(crate) mod prediction;
mod readings;
mod tested;
mod tradeoff;
mod tuning_result;

pub use breakdown::Breakdown;
pub use controlled::ControlledExperiment;
pub use extrapolation::Extrapolation;
pub use gain::Gain;
pub use model::Model;
pub use prediction::{Dimension, FitCheck, PredictedRecovery, Prediction};
pub use readings::Readings;
pub use tested::{Miss, VariantResult};
pub use tradeoff::{Tradeoff, TradeoffPoint};
pub use tuning_result::{Choice, Outcome, SettingRuns, TuningResult, two_digits};

#[doc(hidden)]
pub use crate::compat::analysis_tune::*;
