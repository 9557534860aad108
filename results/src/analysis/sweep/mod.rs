//! Analyzes a sweep. Its [`Findings`] hold recovery times with their [predictions](predicted), [losses](loss),
//! [costs](cost) and a [recommendation](recommend).

mod assessment;
pub(crate) mod backups;
mod calibrated;
mod cost;
mod curves;
mod effects;
mod findings;
mod loss;
mod optimum;
mod predicted;
mod recommend;
mod recovered;
mod waiting;

pub use assessment::Assessment;
pub use cost::{Costs, Spread};
pub(crate) use curves::rank;
pub use curves::{Chart, Curve, CurveCell, Fit, Point, Unplaced};
pub use effects::CellEffect;
pub use findings::{Findings, analyse};
pub use loss::{Loss, Verdict, is_allowed};
pub use optimum::{Optimum, Overhead};
pub use predicted::Predicted;
pub use recommend::{CheckedCandidate, MIN_SAMPLES_FOR_P95, Recommendation, STEP, Slowest};
pub use recovered::repeat;
pub use waiting::{Quantile, Summary};

#[cfg(test)]
mod advice_tests;
#[cfg(test)]
pub(crate) mod synthetic;

#[doc(hidden)]
pub use crate::compat::analysis_sweep::*;
