//! Shrinks a failing run to a smaller one that still fails: fewer faults, less time, less load.
//!
//! [`reduce()`] is a pure function that chooses the next candidate from the outcomes so far. [`attempts`] records each
//! outcome, so that an interrupted search can resume. [`search`] runs the candidates, and [`storage`] stores the
//! result.

pub mod attempts;
mod frequency;
pub mod reduce;
pub mod search;
pub mod storage;

pub use attempts::{Attempt, AttemptEnd, Attempts};
pub use reduce::{PendingCandidate, reduce};
pub use search::{Search, SearchLimits, Shrunk, StopReason};

#[doc(hidden)]
pub use crate::compat::campaigns_shrink::*;
