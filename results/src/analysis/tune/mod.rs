//! Finds the checkpoint interval that meets a target.
//!
//! [`Tested`] summarizes one variant, [`Controlled`] compares the variants, and [`Answer`] is the result. [`Tradeoff`] adds the
//! costs and a tested [`Prediction`] for tunings that start from the user's state size. [`Model`] is a line through all
//! recoveries, for tunings without a design.

mod answer;
mod beyond;
mod controlled;
mod model;
pub(crate) mod prediction;
mod tested;
mod tradeoff;

pub use answer::{Answer, Choice, Outcome, Tried, two_digits};
pub use beyond::Beyond;
pub use controlled::Controlled;
pub use model::Model;
pub use prediction::{Dimension, FitCheck, PredictedRecovery, Prediction};
pub use tested::{Miss, Tested};
pub use tradeoff::{Tradeoff, TradeoffPoint};
