//! The heuristics of the search. Each can be switched off to measure its gain, which `ARCHITECTURE.md` lists.

use crate::names::named;
use std::cell::Cell;

/// How often something that may be impossible is attempted: a situation, a shortcut, the loss of a file.
pub(crate) const MAX_ATTEMPTS: u32 = 4;
/// A variant that is costly or that hides other bugs, but that must not be left out, gets one turn in this many.
pub(crate) const TURNS: u32 = 4;

named! {
    pub enum Heuristic {
        /// Scenarios with an open goal come before all others.
        Breadth = "breadth",
        /// An episode is charged less for each new thing that it has produced.
        Novelty = "novelty",
        /// A new kind of log line is such a thing.
        LogLines = "log-lines",
        /// Scenarios share the time by their weights, instead of equally.
        Weights = "weights",
        /// An action is first tried at its promising operations.
        Ranks = "ranks",
        /// A site that has had other actions yields to those that have had none.
        Spread = "spread",
        /// A site that was awaited in vain is postponed.
        Misses = "misses",
        /// A point that recurs is also hit at a later pass.
        Skips = "skips",
        /// A round with rare snapshots only awaits the frequent steady points.
        FrequentPoints = "frequent-points",
        /// The recovery from a crash is crashed again.
        Chains = "chains",
        /// The leader is replaced after a crash in a catch-up.
        NewLeader = "new-leader",
        /// A node that has closed a file without syncing it loses power.
        UnsyncedFiles = "unsynced-files",
        /// Faults that fail nearly everywhere are left out of most rounds.
        Masking = "masking",
        /// Servers are restarted to discard the log that they retain.
        Restarts = "restarts",
        /// In a quiet round, the load only runs while a step needs it.
        Rest = "rest",
        /// A crash prefers the functions whose names suggest that they change or store state.
        FunctionNames = "function-names",
    }
}

thread_local! {
    /// The heuristic that is switched off. Benchmarks name it in the environment, and the simulation sets it.
    pub(crate) static DISABLED: Cell<Option<Heuristic>> = {
        let name = std::env::var("SHAKEDOWN_WITHOUT_HEURISTIC").unwrap_or_default();
        Cell::new(Heuristic::ALL.into_iter().find(|each| each.name() == name))
    };
}

impl Heuristic {
    /// Returns the term that it adds to a sum, which is zero if it is switched off.
    pub fn weigh(self, term: u32) -> u32 {
        if self.is_on() { term } else { 0 }
    }

    pub fn is_on(self) -> bool {
        DISABLED.get() != Some(self)
    }
}
