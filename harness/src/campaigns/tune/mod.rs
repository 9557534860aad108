//! Tuning: controlled trials, until the answer can't change any more or the time is over.
//!
//! [`design`] lays out what is varied, [`steps`] says what to do next, `trials` does it, and `restarts` starts clusters again
//! from the folders that `mirror` keeps. In tunings of earlier versions, [`plan`] takes the place of the first two.

pub mod design;
mod first_write;
mod mirror;
pub mod plan;
#[cfg(test)]
mod planted;
mod restarts;
#[cfg(test)]
mod simulated;
pub mod steps;
mod trials;

use crate::exit::Result;
use crate::run::session::Session;
use crate::spec::Spec;
use results::tune::Store;
use std::path::PathBuf;

/// A tuning that goes on in its folder.
pub struct TuneEngine<'a> {
    /// The test that all runs are made from.
    pub base: &'a Spec,
    /// The value with which no checkpoint comes.
    pub never: Option<String>,
    pub store: &'a Store,
    pub binary: Option<PathBuf>,
}

impl TuneEngine<'_> {
    /// Until there is an answer, the time is over, or it is interrupted.
    pub async fn run(&self, session: &Session) -> Result<()> {
        trials::run(self, session).await
    }
}

#[deprecated(note = "it is called TuneEngine")]
pub type Engine<'a> = TuneEngine<'a>;
