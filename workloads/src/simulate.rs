//! Runs a generator in virtual time against a simulated store, for tests of generators, workloads and checkers. There
//! is no real clock or network, so a seed always gives the same history.
//!
//! The store is the reference store ([`checker::store`]), and is atomic: each operation takes effect at one instant
//! between its invocation and its completion. In an [`Imperfect`](FailureModel) simulation, some operations fail and
//! some have an indefinite outcome. The latter take effect immediately, later, or never.

use crate::{Context, Generator, Next, Workload, seed};
use checker::{Event, History, Op, Phase, ProcessId, Reason, Ret};
use rand::RngExt;
use rand_pcg::Pcg64;
use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

pub use checker::store::Store;

/// The failure behavior of the simulated store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureModel {
    /// Every operation gets a response.
    Perfect,
    /// `fail` percent of the operations fail without effect, and `info` percent have an indefinite outcome.
    Imperfect { fail: u32, info: u32 },
}

/// The parameters of a simulation.
#[derive(Clone, Copy, Debug)]
pub struct Simulation {
    pub seed: u64,
    pub threads: u64,
    /// How the simulated store fails.
    pub mood: FailureModel,
    /// Minimum and maximum latency of an operation, in nanoseconds.
    pub latency: (u64, u64),
    /// Virtual nanoseconds after which the generator is no longer polled.
    pub end: u64,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum OpStep {
    Effect,
    Completion,
}

struct InFlightOp {
    process: ProcessId,
    op: Op,
    /// The outcome, which is decided in advance. The result of an `Ok` is filled in when the operation takes effect.
    phase: Phase,
    effect: bool,
}

impl Default for Simulation {
    fn default() -> Self {
        Self {
            seed: 42,
            threads: 5,
            mood: FailureModel::Perfect,
            latency: (1_000_000, 20_000_000),
            end: 60_000_000_000,
        }
    }
}

impl Simulation {
    /// Runs the generator until it is done or [`end`](Self::end) is reached, and returns the history.
    ///
    /// # Panics
    /// Panics if the generator waits for an event that cannot happen, or picks a process that is not free.
    pub fn run(&self, generator: &mut dyn Generator) -> History {
        let mut history = History::default();
        self.resume(&mut Store::default(), &mut history, generator);
        history
    }

    /// Like [`run`](Self::run), but continues an existing store and history with new processes, such as for the final
    /// reads after a main phase.
    pub fn resume(&self, store: &mut Store, history: &mut History, generator: &mut dyn Generator) {
        let mut rng = seed::stream(self.seed, "simulate");
        let start = history.events.last().map_or(0, |event| event.time + 1);
        let used = history.events.iter().map(|event| event.process.0 + 1).max();
        let first = used.unwrap_or(0).next_multiple_of(self.threads);
        let mut free: Vec<ProcessId> = (first..first + self.threads).map(ProcessId).collect();
        let mut flights: Vec<InFlightOp> = Vec::new();
        let mut steps: BinaryHeap<Reverse<(u64, OpStep, usize)>> = BinaryHeap::new();
        let mut time = start;
        let mut done = false;
        loop {
            let mut wake = None;
            if !done && time - start < self.end {
                let context = Context {
                    time,
                    free: &free,
                    threads: self.threads,
                };
                match generator.next(&context) {
                    Next::Op(process, op) => {
                        let at = free.iter().position(|other| *other == process);
                        free.remove(at.expect("the generator must pick a free process"));
                        let flight =
                            self.schedule(process, op, time, flights.len(), &mut steps, &mut rng);
                        let event =
                            record(history, time, process, Phase::Invoke, flight.op.clone());
                        generator.observe(&event);
                        flights.push(flight);
                        continue;
                    }
                    Next::Pending { until } => wake = until,
                    Next::Done => done = true,
                }
            }
            let next_step = steps.peek().map(|Reverse((at, ..))| *at);
            if let Some(wake) = wake
                && next_step.is_none_or(|at| wake < at)
            {
                assert!(wake > time, "a generator asks to be woken in the past");
                time = wake;
                continue;
            }
            let Some(Reverse((at, step, flight))) = steps.pop() else {
                let is_finished = done || time - start >= self.end;
                assert!(
                    is_finished,
                    "a generator waits for an event that cannot happen"
                );
                return;
            };
            time = at;
            let flight = &mut flights[flight];
            match step {
                OpStep::Effect if flight.effect => {
                    let result = store.apply(&flight.op);
                    if matches!(flight.phase, Phase::Ok(_)) {
                        flight.phase = match result {
                            Ok(ret) => Phase::Ok(ret),
                            Err(reason) => Phase::Fail(reason),
                        };
                    }
                }
                OpStep::Effect => {}
                OpStep::Completion => {
                    let process = flight.process;
                    let crashed = matches!(flight.phase, Phase::Info(_));
                    let event = record(
                        history,
                        time,
                        process,
                        flight.phase.clone(),
                        flight.op.clone(),
                    );
                    generator.observe(&event);
                    free.push(if crashed {
                        ProcessId(process.0 + self.threads)
                    } else {
                        process
                    });
                }
            }
        }
    }

    /// Decides an operation's outcome, and schedules its effect and its completion.
    fn schedule(
        &self,
        process: ProcessId,
        op: Op,
        time: u64,
        flight: usize,
        steps: &mut BinaryHeap<Reverse<(u64, OpStep, usize)>>,
        rng: &mut Pcg64,
    ) -> InFlightOp {
        let completion = time + rng.random_range(self.latency.0..=self.latency.1);
        let mut effect_at = rng.random_range(time..=completion);
        let draw = rng.random_range(0..100);
        let (phase, effect) = match self.mood {
            FailureModel::Imperfect { fail, .. } if draw < fail => {
                (Phase::Fail(Reason::new("refused")), false)
            }
            FailureModel::Imperfect { fail, info } if draw < fail + info => {
                let takes_effect = rng.random_bool(0.5);
                // The effect may happen long after the client has given up.
                effect_at += rng.random_range(0..=10 * self.latency.1);
                (Phase::Info(Reason::new("timeout")), takes_effect)
            }
            _ => (Phase::Ok(Ret::Done), true),
        };
        steps.push(Reverse((effect_at, OpStep::Effect, flight)));
        steps.push(Reverse((completion, OpStep::Completion, flight)));
        InFlightOp {
            process,
            op,
            phase,
            effect,
        }
    }
}

/// Returns one example of each type of operation that a store must support for a workload. They are sampled from one
/// second of virtual time and the final reads.
pub fn operations(workload: &dyn Workload) -> Vec<Op> {
    let simulation = Simulation {
        end: 1_000_000_000,
        ..Simulation::default()
    };
    let (mut store, mut history) = (Store::default(), History::default());
    let seed = simulation.seed;
    simulation.resume(&mut store, &mut history, &mut workload.generator(seed));
    simulation.resume(&mut store, &mut history, &mut workload.final_reads(seed));
    let mut seen = BTreeSet::new();
    let ops = history.events.into_iter().map(|event| event.op);
    ops.filter(|op| seen.insert(op.name())).collect()
}

fn record(history: &mut History, time: u64, process: ProcessId, phase: Phase, op: Op) -> Event {
    let event = Event {
        index: history.events.len() as u64,
        time,
        process,
        phase,
        op,
    };
    history.events.push(event.clone());
    event
}
