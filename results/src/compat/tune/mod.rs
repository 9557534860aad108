//! The analysis of tunings up to 0.2.0. It still produces the keys `answer`, `effects` and `tradeoff` of `results.json`.

#[cfg(test)]
mod advice_tests;
mod breakdown;
mod controlled;
mod extrapolation;
mod gain;
mod model;
mod prediction;
mod readings;
mod tested;
mod tradeoff;
mod tuning_result;

pub use crate::amounts::two_digits;
pub use breakdown::Breakdown;
pub use controlled::ControlledExperiment;
pub use extrapolation::Extrapolation;
pub use gain::Gain;
pub use model::Model;
pub use prediction::{Dimension, FitCheck, PredictedRecovery, Prediction};
pub use readings::Readings;
pub use tested::{Miss, VariantResult};
pub use tradeoff::{Tradeoff, TradeoffPoint};
pub use tuning_result::{Choice, Outcome, SettingRuns, TuningResult};
