//! Extracts a sweep's record from a run, and says what its faults may lose. `analysis::experiment` draws the conclusions.

pub(crate) mod backups;
pub(crate) mod loss;
mod recovered;

pub use loss::{Verdict, is_allowed};
pub use recovered::repeat;

pub use crate::compat::sweep::*;
