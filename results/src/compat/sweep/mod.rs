//! The analysis of sweeps up to 0.2.0. It still produces the key `findings` of `results.json`.

mod assessment;
mod calibrated;
mod cost;
mod curves;
mod effects;
mod findings;
mod loss;
mod optimum;
mod predicted;
mod recommend;
mod waiting;

use crate::analysis::experiment::rank;
use crate::analysis::sweep::backups;
pub use assessment::Assessment;
pub use cost::{Costs, Spread};
pub use curves::{Chart, Curve, CurveCell, Fit, Point, Unplaced};
pub use effects::CellEffect;
pub use findings::{Findings, analyse};
pub use loss::Loss;
pub use optimum::{Optimum, Overhead};
pub use predicted::Predicted;
pub use recommend::{CheckedCandidate, MIN_SAMPLES_FOR_P95, Recommendation, STEP, Slowest};
pub use waiting::{Quantile, Summary};

#[cfg(test)]
mod advice_tests;
#[cfg(test)]
pub(crate) mod synthetic;
