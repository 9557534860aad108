//! Shrinks a failing run to a smaller one that still fails: fewer faults, less time, less load.
//!
//! [`reduce`](mod@reduce) chooses the next candidate from the outcomes so far. [`attempts`] records each
//! outcome, so that an interrupted search can resume. [`search`] runs the candidates, and [`storage`] stores the
//! result.

pub mod attempts;
mod frequency;
pub mod reduce;
pub mod search;
pub mod storage;

pub use attempts::{AttemptEnd, Attempts};
pub use search::{SearchLimits, StopReason};
pub(crate) use search::{ShrinkOutcome, ShrinkSearch};
