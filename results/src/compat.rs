//! The released analyses, and the conversions between their records and an experiment.

pub mod plots;
pub(crate) mod recommendation;
pub(crate) mod released_json;
pub(crate) mod reports;
pub(crate) mod sweep;
pub mod tune;
pub(crate) mod tunings;
