//! Finds the checkpoint interval that meets a target.
//!
//! [`VariantResult`] summarizes one variant, [`ControlledExperiment`] compares the variants, and [`Answer`] is the
//! result. [`Tradeoff`] adds the costs and a tested [`Prediction`] for tunings that start from the user's state size.
//! [`Model`] is a line through all recoveries, for tunings without a design.

mod answer;
mod beyond;
mod controlled;
mod model;
pub(crate) mod prediction;
mod tested;
mod tradeoff;

pub use answer::{Answer, Choice, Outcome, SettingRuns, two_digits};
pub use beyond::Extrapolation;
pub use controlled::ControlledExperiment;
pub use model::Model;
pub use prediction::{Dimension, FitCheck, PredictedRecovery, Prediction};
pub use tested::{Miss, VariantResult};
pub use tradeoff::{Tradeoff, TradeoffPoint};

#[doc(hidden)]
pub use crate::compat::analysis_tune::*;
