//! Checks concurrent histories in your own tests. Start with [`Recorder`] and [`Specification`]; `checker/README.md` has a
//! complete test.
//!
//! This file lists the stable Rust API of shakedown. The code is in the crate `checker`, whose other names change freely.
//! By default the features `formats` and `generate` are off, so no C compiler is needed.

pub use checker::{Budget, CheckResult, Client, Pending, Recorder, Specification};
pub use checker::{Checker, History, MODELS, UnknownModel, check_all, checkers_for};
pub use checker::{Key, Mop, MopResult, Op, Ret, Value};
pub use checker::{Validity, Verdict};

/// Models in which an operation has several legal results.
pub mod model {
    pub use checker::model::Model;
}

/// The checker for a [`Model`](model::Model) of your own.
pub mod linearizability {
    pub use checker::linearizability::Linearizable;
}

/// Reads history files: JSON lines, Jepsen, Porcupine and Plume.
#[cfg(feature = "formats")]
pub mod formats {
    pub use checker::formats::{FileVerdicts, ParsedHistory, ReadError};
    pub use checker::formats::{Format, NilReads, Options, check_sessions, read_for_model};
}

/// Generates synthetic histories, valid or with a planted violation.
#[cfg(feature = "generate")]
pub mod generate {
    pub use checker::generate::{GenerateError, History, Kind, Planted};
}
