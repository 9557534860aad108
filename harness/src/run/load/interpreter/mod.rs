//! Turns a generator into a history: dispatches operations to workers and records their outcomes.
//!
//! One scheduler owns the generator and the [`Recorder`]. Each worker owns a [`Client`] and performs one operation at a
//! time (a closed loop). Completions are recorded before new operations are generated, because the opposite order would
//! make sequential operations look concurrent. An invocation is recorded before it is dispatched, so an operation that
//! took effect is always in the history.
//!
//! Generators run in virtual time in their own tests; here time is the monotonic clock of the run.

mod recorder;
mod worker;

pub use nemesis::Clock;
pub use recorder::Recorder;

use crate::exit::{Failure, Result};
use checker::{Op, Phase, ProcessId};
use std::time::Duration;
use systems::Client;
use tokio::sync::{mpsc, watch};
use workloads::{Context, Generator, Next};

/// Counts of completions, for progress and gates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub ok: u64,
    pub fail: u64,
    pub info: u64,
}

/// A nemesis action to be recorded in the history.
#[derive(Clone, Debug)]
pub struct NemesisNote {
    pub time: u64,
    pub f: String,
    pub value: serde_json::Value,
}

/// Performs operations with a fixed set of workers.
pub struct Interpreter {
    clock: Clock,
    workers: Vec<worker::Handle>,
    completions: mpsc::UnboundedReceiver<worker::Completion>,
    /// Cloned for each worker that is added.
    sender: mpsc::UnboundedSender<worker::Completion>,
    notes: mpsc::UnboundedReceiver<NemesisNote>,
    /// The current process of each worker.
    processes: Vec<ProcessId>,
    free: Vec<ProcessId>,
    /// The operation that each worker has in flight.
    open: Vec<Option<Op>>,
    in_flight: usize,
    counts: watch::Sender<Counts>,
}

/// The source of operations and the recorder of their events.
struct Script<'a> {
    generator: &'a mut dyn Generator,
    recorder: &'a mut Recorder,
}

impl Script<'_> {
    fn record(&mut self, time: u64, process: ProcessId, phase: Phase, op: Op) -> Result<()> {
        let event = self.recorder.event(time, process, phase, op)?;
        self.generator.observe(&event);
        Ok(())
    }
}

impl Interpreter {
    /// Creates one worker per client. `deadline` is the timeout of each operation.
    pub fn new(
        clock: Clock,
        clients: Vec<Box<dyn Client>>,
        deadline: Duration,
        notes: mpsc::UnboundedReceiver<NemesisNote>,
    ) -> Self {
        let (sender, completions) = mpsc::unbounded_channel();
        let mut interpreter = Self {
            clock,
            workers: Vec::new(),
            completions,
            sender,
            notes,
            processes: Vec::new(),
            free: Vec::new(),
            open: Vec::new(),
            in_flight: 0,
            counts: watch::Sender::default(),
        };
        interpreter.add(clients, deadline);
        interpreter
    }

    /// Adds workers between two calls of [`Self::run`]. A process's worker is its id modulo the number of workers, so
    /// every worker continues under a new process id. Returns the first of the new ids.
    pub fn add(&mut self, clients: Vec<Box<dyn Client>>, deadline: Duration) -> u64 {
        let mut free: Vec<usize> = self.free.iter().map(|free| self.thread(*free)).collect();
        for client in clients {
            let (thread, sender) = (self.workers.len(), self.sender.clone());
            self.workers
                .push(worker::spawn(thread, client, self.clock, deadline, sender));
            self.open.push(None);
            free.push(thread);
        }
        let threads = self.workers.len() as u64;
        let unused = self.processes.iter().map(|process| process.0 + 1).max();
        let first = unused.unwrap_or_default().next_multiple_of(threads.max(1));
        self.processes = (first..first + threads).map(ProcessId).collect();
        self.free = free.iter().map(|thread| self.processes[*thread]).collect();
        first
    }

    /// Subscribes to the counts of completed operations.
    pub fn counts(&self) -> watch::Receiver<Counts> {
        self.counts.subscribe()
    }

    /// Runs a generator until it is done or `stop` becomes true, then waits for the operations in flight. Each has a
    /// timeout, so the wait is bounded.
    pub async fn run(
        &mut self,
        generator: &mut dyn Generator,
        recorder: &mut Recorder,
        stop: &mut watch::Receiver<bool>,
    ) -> Result<()> {
        let mut script = Script {
            generator,
            recorder,
        };
        let mut generating = true;
        while generating || self.in_flight > 0 {
            self.take_completions(&mut script)?;
            if *stop.borrow() {
                generating = false;
            }
            let next = if generating {
                self.next_op(script.generator)
            } else {
                Next::Done
            };
            match next {
                Next::Op(process, op) => self.invoke(process, op, &mut script)?,
                Next::Done => {
                    generating = false;
                    if self.in_flight > 0 {
                        self.wait(None, &mut script, None).await?;
                    }
                }
                Next::Pending { until } => self.wait(until, &mut script, Some(stop)).await?,
            }
        }
        script.recorder.flush()
    }

    fn next_op(&mut self, generator: &mut dyn Generator) -> Next {
        let context = Context {
            time: self.clock.now(),
            free: &self.free,
            threads: self.workers.len() as u64,
        };
        generator.next(&context)
    }

    fn invoke(&mut self, process: ProcessId, op: Op, script: &mut Script<'_>) -> Result<()> {
        let thread = self.thread(process);
        let position = self.free.iter().position(|&free| free == process);
        let position = position.ok_or_else(|| {
            let process = process.0;
            Failure::harness(format!(
                "the generator chose process {process}, which is busy"
            ))
        })?;
        self.free.remove(position);
        script.record(self.clock.now(), process, Phase::Invoke, op.clone())?;
        self.open[thread] = Some(op.clone());
        self.in_flight += 1;
        self.workers[thread].invoke(op)
    }

    /// Waits for a completion, a nemesis note, the time `until`, or `stop`.
    async fn wait(
        &mut self,
        until: Option<u64>,
        script: &mut Script<'_>,
        stop: Option<&mut watch::Receiver<bool>>,
    ) -> Result<()> {
        let until = until.map(|time| self.clock.instant(time));
        let due = script.recorder.due().map(tokio::time::Instant::from_std);
        let wake = until.into_iter().chain(due).min();
        let stopped = async {
            let changed = match stop {
                Some(stop) => stop.changed().await.is_ok(),
                None => false,
            };
            // If the channel is closed, no stop can be requested any more.
            if !changed {
                std::future::pending().await
            }
        };
        tokio::select! {
            biased;
            completion = self.completions.recv() => {
                let completion = completion.expect("workers live as long as the interpreter");
                self.complete(completion, script)?;
            }
            Some(note) = self.notes.recv() => script.recorder.nemesis(note)?,
            () = stopped => {}
            () = tokio::time::sleep_until(wake.unwrap_or_else(far_future)), if wake.is_some() => {}
        }
        if due.is_some_and(|due| due <= tokio::time::Instant::now()) {
            script.recorder.flush_if_due()
        } else {
            Ok(())
        }
    }

    fn take_completions(&mut self, script: &mut Script<'_>) -> Result<()> {
        while let Ok(completion) = self.completions.try_recv() {
            self.complete(completion, script)?;
        }
        while let Ok(note) = self.notes.try_recv() {
            script.recorder.nemesis(note)?;
        }
        Ok(())
    }

    fn complete(&mut self, completion: worker::Completion, script: &mut Script<'_>) -> Result<()> {
        match completion {
            worker::Completion::Outcome {
                thread,
                time,
                outcome,
                backing_off,
            } => {
                let op = self.open[thread]
                    .take()
                    .expect("only an open operation completes");
                let process = self.processes[thread];
                let phase = Phase::from(outcome);
                self.counts.send_modify(|counts| match phase {
                    Phase::Ok(_) => counts.ok += 1,
                    Phase::Fail(_) => counts.fail += 1,
                    Phase::Info(_) => counts.info += 1,
                    Phase::Invoke => {}
                });
                if matches!(phase, Phase::Info(_)) {
                    self.processes[thread] = ProcessId(process.0 + self.workers.len() as u64);
                }
                self.in_flight -= 1;
                if !backing_off {
                    self.free.push(self.processes[thread]);
                }
                script.record(time, process, phase, op)?;
            }
            worker::Completion::BackoffEnded { thread } => self.free.push(self.processes[thread]),
        }
        Ok(())
    }

    fn thread(&self, process: ProcessId) -> usize {
        (process.0 % self.workers.len() as u64) as usize
    }
}

fn far_future() -> tokio::time::Instant {
    tokio::time::Instant::now() + Duration::from_secs(86_400)
}

#[cfg(test)]
mod tests;
