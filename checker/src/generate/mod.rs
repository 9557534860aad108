//! Generates synthetic histories of any length for many models, either valid or with one chosen violation.
//!
//! A [`History`] holds the parameters, and the same parameters always produce the same events. Simulated clients
//! operate on in-memory objects. Every operation takes effect at one instant between its invocation and its completion,
//! so the history is valid by construction. A crashed operation takes effect while its client waits, or later, or
//! never.
//!
//! A planted violation is a short script, placed in the middle by default. All clients finish their operations, a few
//! operations complete with impossible results, and the run continues. The script accounts for earlier crashed
//! operations, so that none of them can explain the violation.
//!
//! `kind` and `planted` define the options, `run` simulates the clients, and `world` is the interface to the objects.
//! The objects are in `registers`, `collections`, `counter`, `locks`, `transactions` and `bank`.
//!
//! ```
//! use shakedown_judge::generate::{History, Kind, Planted};
//!
//! let history = History {
//!     model: Kind::CasRegister,
//!     operations: 1_000,
//!     planted: Some(Planted::StaleRead),
//!     ..History::default()
//! };
//! assert_eq!(history.generate()?, history.generate()?);
//! # Ok::<(), shakedown_judge::generate::GenerateError>(())
//! ```

mod bank;
mod collections;
mod counter;
mod kind;
mod locks;
mod planted;
mod registers;
mod run;
mod script;
mod transactions;
mod world;

#[cfg(test)]
mod tests;

pub use kind::{Kind, UnknownKind};
pub use planted::{Planted, UnknownPlanted};

use crate::Event;
use crate::history::Header;

/// The parameters of a synthetic history.
#[derive(Clone, Debug, PartialEq)]
pub struct History {
    pub model: Kind,
    /// Number of operations to invoke, not counting those of a planted violation.
    pub operations: usize,
    /// Number of concurrent clients. Nearly all of them are busy at any time.
    pub processes: usize,
    /// Number of objects in use at a time.
    pub keys: usize,
    /// Number of distinct values to write. 0 makes every value unique.
    pub values: usize,
    /// Fraction of the operations that are indeterminate, from 0 to 1.
    pub crashed: f64,
    /// The violation to plant, if any.
    pub planted: Option<Planted>,
    pub seed: u64,
}

/// The reason why a history cannot be generated.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum GenerateError {
    #[error("operations, processes and keys must be at least 1")]
    Empty,
    #[error("the fraction of crashed operations is {0}, but must be between 0 and 1")]
    Crashed(f64),
    #[error("cannot plant {planted} in a {kind} history; choose one of: {possible}")]
    Misfit {
        planted: Planted,
        kind: Kind,
        possible: String,
    },
    #[error("cannot plant {planted}: it needs at least two processes and two values")]
    NoPlace { planted: Planted },
}

impl Default for History {
    fn default() -> Self {
        Self {
            model: Kind::CasRegister,
            operations: 1_000,
            processes: 10,
            keys: 1,
            values: 5,
            crashed: 0.0,
            planted: None,
            seed: 0,
        }
    }
}

impl History {
    /// Generates the history, including its header.
    pub fn generate(&self) -> Result<crate::History, GenerateError> {
        let mut events = Vec::with_capacity(2 * self.operations + 64);
        self.stream(|event| events.push(event))?;
        Ok(crate::History {
            header: Some(self.header()),
            events,
            ..crate::History::default()
        })
    }

    /// Passes the events to `take` one at a time, so that the history need not fit in memory.
    pub fn stream(&self, take: impl FnMut(Event)) -> Result<(), GenerateError> {
        self.stream_planting_after(self.operations / 2, take)
    }

    /// Like [`stream`](Self::stream), but plants the violation after the given number of operations.
    pub fn stream_planting_after(
        &self,
        operations: usize,
        take: impl FnMut(Event),
    ) -> Result<(), GenerateError> {
        if self.operations == 0 || self.processes == 0 || self.keys == 0 {
            return Err(GenerateError::Empty);
        }
        if !(0.0..=1.0).contains(&self.crashed) {
            return Err(GenerateError::Crashed(self.crashed));
        }
        if let Some(planted) = self.planted
            && !self.model.plantable().contains(&planted)
        {
            let possible = self.model.plantable().iter();
            let possible: Vec<&str> = possible.map(|planted| planted.name()).collect();
            return Err(GenerateError::Misfit {
                planted,
                kind: self.model,
                possible: possible.join(", "),
            });
        }
        run::Run::new(self, take).run(operations.min(self.operations))
    }

    /// Returns the header line of the history file.
    pub fn header(&self) -> Header {
        Header {
            version: crate::history::jsonl::VERSION,
            workload: "generated".to_owned(),
            model: self.model.to_string(),
        }
    }
}
