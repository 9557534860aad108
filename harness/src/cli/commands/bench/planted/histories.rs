//! Builds histories with and without a violation, using the generators of `gen-history` or by running a workload in
//! virtual time.

use super::corrupt::{Corruption, corrupt};
use crate::exit::{Failure, Result};
use checker::generate::{self, Kind, Planted};
use checker::history::Header;
use checker::{Budget, History, Validity};
use std::time::{Duration, Instant};
use workloads::generator::Limit;
use workloads::simulate::{Simulation, Store};

/// Where a history comes from.
#[derive(Clone, Debug)]
pub enum Source {
    /// A generator of `gen-history`. `values` is the number of distinct written values; 0 makes every value unique.
    Synthetic {
        kind: Kind,
        values: usize,
    },
    Workload(&'static str),
}

/// The violation to put into a history.
#[derive(Clone, Copy, Debug)]
pub enum Violation {
    Planted(Planted),
    Corrupted(Corruption),
}

/// Maximum number of responses to corrupt, one at a time, in search of one that a checker rejects.
const MAX_ATTEMPTS: usize = 12;
/// The checkers' budget for each attempt. Its time also limits the search as a whole.
const BUDGET: Budget = Budget {
    time: Duration::from_secs(60),
    memory: 2 << 30,
};

impl Source {
    /// Returns a source for every generator, with repeated and with unique values, and for every workload.
    pub fn all() -> Vec<Self> {
        let origin = Kind::ALL.into_iter().flat_map(|kind| {
            let values: &[usize] = match kind {
                Kind::Bank | Kind::UniqueIds | Kind::Mutex | Kind::FencedLock => &[0],
                Kind::ListAppend | Kind::RwRegister | Kind::Ledger | Kind::Semaphore(_) => &[0],
                _ => &[0, 5],
            };
            values.iter().map(move |values| Self::Synthetic {
                kind,
                values: *values,
            })
        });
        let workloads = workloads::ALL
            .iter()
            // Responses to a watch cannot be corrupted yet.
            .filter(|known| known.name != "watch")
            .map(|known| Self::Workload(known.name));
        origin.chain(workloads).collect()
    }

    pub fn name(&self) -> String {
        match self {
            Self::Synthetic { kind, values: 0 } => format!("made {kind}, new values"),
            Self::Synthetic { kind, values } => format!("made {kind}, {values} values"),
            Self::Workload(name) => format!("workload {name}"),
        }
    }

    pub fn violations(&self) -> Vec<Violation> {
        match self {
            Self::Synthetic { kind, .. } => {
                let plantable = kind.plantable().iter();
                plantable
                    .map(|planted| Violation::Planted(*planted))
                    .collect()
            }
            Self::Workload(_) => Corruption::ALL.map(Violation::Corrupted).to_vec(),
        }
    }

    /// Builds the history without a violation.
    pub fn valid_history(&self, operations: usize, clients: usize) -> Result<ValidHistory> {
        match *self {
            Self::Synthetic { kind, values } => {
                let parameters = generate::History {
                    model: kind,
                    operations,
                    processes: clients,
                    values,
                    seed: 7,
                    ..generate::History::default()
                };
                Ok(ValidHistory {
                    history: parameters.generate().map_err(Failure::harness)?,
                    origin: Origin::Generated(parameters),
                })
            }
            Self::Workload(name) => simulated(name, operations, clients),
        }
    }
}

/// A history without a violation.
pub struct ValidHistory {
    pub history: History,
    origin: Origin,
}

enum Origin {
    Generated(generate::History),
    /// The name of the workload, and the index of the event at which its final reads begin.
    Simulated(&'static str, usize),
}

impl ValidHistory {
    /// Returns the same history with a violation after the fraction `position` of it, or `None` if the violation does
    /// not fit there.
    pub fn with_violation(&self, violation: Violation, position: f64) -> Result<Option<History>> {
        match (&self.origin, violation) {
            (Origin::Generated(valid_history), Violation::Planted(planted)) => {
                planted_in(valid_history, planted, position)
            }
            (Origin::Simulated(name, final_reads_at), Violation::Corrupted(corruption)) => {
                corrupted(name, &self.history, *final_reads_at, corruption, position)
            }
            _ => Ok(None),
        }
    }
}

impl Violation {
    pub fn name(self) -> &'static str {
        match self {
            Self::Planted(planted) => planted.name(),
            Self::Corrupted(corruption) => corruption.name(),
        }
    }
}

fn planted_in(
    valid_history: &generate::History,
    planted: Planted,
    position: f64,
) -> Result<Option<History>> {
    let parameters = generate::History {
        planted: Some(planted),
        ..valid_history.clone()
    };
    let mut history = History {
        header: Some(parameters.header()),
        ..History::default()
    };
    let before = (parameters.operations as f64 * position) as usize;
    match parameters.stream_planting_after(before, |event| history.events.push(event)) {
        Ok(()) => Ok(Some(history)),
        Err(generate::GenerateError::NoPlace { .. }) => Ok(None),
        Err(error) => Err(Failure::harness(error)),
    }
}

/// Runs a workload and its final reads against the reference store.
fn simulated(name: &'static str, operations: usize, clients: usize) -> Result<ValidHistory> {
    let workload = workloads::by_name(name).map_err(Failure::harness)?;
    let simulation = Simulation {
        threads: clients as u64,
        end: u64::MAX / 2,
        ..Simulation::default()
    };
    let mut store = Store::default();
    let mut history = History {
        header: Some(Header {
            version: checker::history::jsonl::VERSION,
            workload: name.to_owned(),
            model: workload.model().to_owned(),
        }),
        ..History::default()
    };
    let mut main = Limit::new(operations as u64, workload.generator(simulation.seed));
    simulation.resume(&mut store, &mut history, &mut main);
    let final_reads_at = history.events.len();
    let mut final_reads = workload.final_reads(simulation.seed);
    simulation.resume(&mut store, &mut history, &mut final_reads);
    Ok(ValidHistory {
        history,
        origin: Origin::Simulated(name, final_reads_at),
    })
}

/// Returns the history with one response corrupted so that a checker rejects it. Some workloads are checked only by
/// their final reads, so the last attempt corrupts one of those.
fn corrupted(
    name: &str,
    valid_history: &History,
    final_reads_at: usize,
    corruption: Corruption,
    position: f64,
) -> Result<Option<History>> {
    let checkers = workloads::by_name(name)
        .map_err(Failure::harness)?
        .checkers();
    let is_rejected = |history: &History| {
        checkers
            .iter()
            .any(|checker| checker.decide(history, BUDGET) == Validity::Invalid)
    };
    let end = final_reads_at;
    let mut from = ((end as f64 * position) as usize).min(end.saturating_sub(end / 50));
    let started_at = Instant::now();
    for attempt in 1..=MAX_ATTEMPTS {
        if attempt == MAX_ATTEMPTS || started_at.elapsed() > BUDGET.time {
            from = from.max(end);
        }
        let mut corrupted = valid_history.clone();
        let Some(at) = corrupt(&mut corrupted, corruption, from) else {
            return Ok(None);
        };
        if is_rejected(&corrupted) {
            return Ok(Some(corrupted));
        }
        if from >= end {
            break;
        }
        from = at + 1;
    }
    Ok(None)
}
