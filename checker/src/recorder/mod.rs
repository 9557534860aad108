//! Records the calls made by a test's threads or tasks, and checks the resulting history.

mod check_result;
mod specification;

pub use check_result::CheckResult;
pub use specification::Specification;

use crate::{
    Budget, Event, History, Op, Phase, ProcessId, Reason, Ret, UnknownModel, checkers_for,
};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// Records calls with inputs `I` and outputs `O`. Each thread or task needs its own [`Client`].
///
/// Clients share an atomic counter but no lock, so recording does not serialize their calls.
pub struct Recorder<I, O> {
    clock: Arc<Clock>,
    logs: Mutex<Vec<Log<I, O>>>,
    budget: Budget,
}

/// A handle that records one call at a time.
pub struct Client<I, O> {
    clock: Arc<Clock>,
    log: Log<I, O>,
}

/// A call in progress. If it is dropped, for example by a timeout, cancellation or panic, its outcome is unknown: it
/// may take effect at any later time, or never.
#[must_use = "a call that is dropped has an unknown outcome"]
pub struct Pending<'c, I, O>(&'c mut Client<I, O>);

type Log<I, O> = Arc<Mutex<Vec<Call<I, O>>>>;

struct Clock {
    started: Instant,
    events: AtomicU64,
}

/// An event's sequence number and time.
type Stamp = (u64, u64);

struct Call<I, O> {
    process: u64,
    input: I,
    invoked: Stamp,
    completed: Option<Stamp>,
    /// The result. A completed call without one has failed.
    output: Option<O>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Clock {
    fn now(&self) -> Stamp {
        let time = self.started.elapsed().as_nanos() as u64;
        (self.events.fetch_add(1, Ordering::SeqCst), time)
    }
}

impl<I, O> Default for Recorder<I, O> {
    fn default() -> Self {
        Self::new()
    }
}

impl<I, O> Recorder<I, O> {
    /// Creates a recorder whose check may use 60 s and 2 GiB.
    pub fn new() -> Self {
        Self::with_budget(Budget::default())
    }

    /// Creates a recorder whose check returns unknown if it exceeds `budget`.
    pub fn with_budget(budget: Budget) -> Self {
        let clock = Clock {
            started: Instant::now(),
            events: AtomicU64::new(0),
        };
        Self {
            clock: Arc::new(clock),
            logs: Mutex::default(),
            budget,
        }
    }

    /// Creates a client to move into a thread or task. Clients are numbered from 0.
    pub fn client(&self) -> Client<I, O> {
        let log = Log::default();
        lock(&self.logs).push(Arc::clone(&log));
        Client {
            clock: Arc::clone(&self.clock),
            log,
        }
    }

    fn into_calls(self) -> Vec<Call<I, O>> {
        let logs = lock(&self.logs);
        // Lock all logs at once, because clients may still be running.
        let mut guards: Vec<_> = logs.iter().map(|log| lock(log)).collect();
        let mut calls = Vec::new();
        for (mut process, log) in (0..).zip(&mut guards) {
            for call in log.drain(..) {
                let is_unknown = call.completed.is_none();
                calls.push(Call { process, ..call });
                // A call with an unknown outcome stays pending forever, so the client continues as a new process.
                process += u64::from(is_unknown) * logs.len() as u64;
            }
        }
        calls
    }
}

/// Methods for the built-in models, such as `fifo-queue` or `list-append=serializable`; see [`MODELS`](crate::MODELS).
impl Recorder<Op, Ret> {
    /// Returns the recorded history.
    pub fn into_history(self) -> History {
        history(&self.into_calls(), |_, op| op.clone(), Ret::clone)
    }

    /// Checks the recorded history against the named model.
    pub fn check_model(self, model: &str) -> Result<CheckResult, UnknownModel> {
        let budget = self.budget;
        Ok(CheckResult::new(
            &self.into_history(),
            model,
            &checkers_for(model)?,
            budget,
        ))
    }

    /// Panics unless the history is shown to satisfy the model; see [`CheckResult::assert`].
    #[track_caller]
    pub fn assert_model(self, model: &str) {
        match self.check_model(model) {
            Ok(result) => result.assert(),
            Err(unknown) => panic!("{unknown}"),
        }
    }
}

impl<I, O> Client<I, O> {
    /// Records `input`, runs `call`, and records and returns its output.
    pub fn call(&mut self, input: I, call: impl FnOnce() -> O) -> O
    where
        O: Clone,
    {
        let pending = self.invoke(input);
        let output = call();
        pending.ok(output.clone());
        output
    }

    /// Like [`call`](Self::call), for any async runtime. If the future is cancelled, the outcome is unknown.
    pub async fn call_async<F: Future<Output = O>>(
        &mut self,
        input: I,
        call: impl FnOnce() -> F,
    ) -> O
    where
        O: Clone,
    {
        let pending = self.invoke(input);
        let output = call().await;
        pending.ok(output.clone());
        output
    }

    /// Records the start of a call. Use this for calls that may fail.
    pub fn invoke(&mut self, input: I) -> Pending<'_, I, O> {
        lock(&self.log).push(Call {
            process: 0,
            input,
            invoked: self.clock.now(),
            completed: None,
            output: None,
        });
        Pending(self)
    }
}

impl<I, O> Pending<'_, I, O> {
    /// Records that the call took effect and returned `output`.
    pub fn ok(self, output: O) {
        self.complete(Some(output));
    }

    /// Records that the call did not take effect and never will.
    pub fn fail(self) {
        self.complete(None);
    }

    fn complete(self, output: Option<O>) {
        if let Some(call) = lock(&self.0.log).last_mut() {
            (call.completed, call.output) = (Some(self.0.clock.now()), output);
        }
    }
}

/// Converts calls to a history. `op` receives the index and the input of each call.
fn history<I, O>(
    calls: &[Call<I, O>],
    op: impl Fn(usize, &I) -> Op,
    ret: impl Fn(&O) -> Ret,
) -> History {
    let mut events = Vec::with_capacity(2 * calls.len());
    for (at, call) in calls.iter().enumerate() {
        let op = op(at, &call.input);
        let event = |(index, time), phase| Event {
            index,
            time,
            process: ProcessId(call.process),
            phase,
            op: op.clone(),
        };
        events.push(event(call.invoked, Phase::Invoke));
        events.extend(call.completed.map(|stamp| match &call.output {
            Some(output) => event(stamp, Phase::Ok(ret(output))),
            None => event(stamp, Phase::Fail(Reason::new("failed"))),
        }));
    }
    events.sort_by_key(|event| event.index);
    // Make times monotonic: a thread may be preempted between reading the clock and incrementing the counter.
    let mut latest = 0;
    for event in &mut events {
        latest = event.time.max(latest);
        event.time = latest;
    }
    History {
        events,
        ..History::default()
    }
}
