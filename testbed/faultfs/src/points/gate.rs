//! Freezes a disk at the first armed point that it reaches, until the controller decides what happens there.
//!
//! The disk does not know which fault is planned. A controller can therefore arm several disks, choose the one that was
//! first, write its journal, and resume the others as if nothing had happened.
//!
//! A frozen disk keeps each request as a closure instead of blocking one of its few threads. A process cannot die while
//! FUSE holds one of its requests, so a watcher thread fails the requests of callers that have been killed.

use super::trace::{Operation, Trace};
use super::{Point, Side};
use crate::process::has_signal_pending;
use nix::libc;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

/// Interval at which the callers of held requests are checked for signals.
const WATCH_INTERVAL: Duration = Duration::from_millis(1);

/// The point at which a disk is frozen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Freeze {
    pub point: Point,
    /// The operation at the point with its real paths, such as `rename snap/7.tmp -> snap/7.db`.
    pub operation: String,
    /// The last operations that succeeded, oldest first.
    pub recent_operations: Vec<String>,
    /// How long the disk has been frozen.
    pub elapsed: Duration,
}

impl Freeze {
    pub fn new(point: Point, operation: String, elapsed: Duration) -> Self {
        Self {
            point,
            operation,
            recent_operations: Vec::new(),
            elapsed,
        }
    }
}

/// What happens to the operation at which a disk is frozen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PointAction {
    /// The operation continues, and so do all others.
    Resume,
    /// The operation fails with `EIO`, unless it has already happened. The others continue.
    IoError,
    /// The operation fails with `ENOSPC`, unless it has already happened. The others continue.
    NoSpace,
    /// The operation continues after this delay. The others continue immediately.
    Delay(Duration),
    /// The caller is about to be killed. The disk stays frozen until the next action.
    Crash,
    /// The operations that are being delayed continue now. This neither disarms a point nor resumes a frozen disk.
    Release,
}

/// How a held request ends.
#[derive(Clone, Copy, PartialEq)]
pub enum Outcome {
    Run,
    /// The operation fails with this error number, as it would on a bad disk.
    Fail(i32),
    /// The caller will never see the reply, and the operation must leave no trace.
    Abandon,
}

/// A request that is waiting for its reply.
pub struct Held {
    /// The thread that waits for the reply.
    pub caller: u32,
    pub finish: Box<dyn FnOnce(Outcome) + Send>,
}

/// Every operation that changes the disk passes this gate twice: before and after it is applied.
#[derive(Clone, Default)]
pub struct Gate(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    trace: Trace,
    listed: Vec<Point>,
    /// Whether all points except the listed ones are armed.
    arms_others: bool,
    /// Number of passes to allow at each armed point. `skipped` counts the passes so far.
    skips: u64,
    skipped: BTreeMap<Point, u64>,
    frozen: Option<Frozen>,
    /// Whether a kill is imminent. A kill may first suspend a server's processes, and waits until they have stopped.
    expects_crash: bool,
    /// Number of releases so far. Each ends the delays that began before it.
    releases: u64,
}

impl State {
    /// Counts a pass of an armed point, and returns whether it is one of those that are let through.
    fn skips(&mut self, point: Point) -> bool {
        let passes = self.skipped.entry(point).or_default();
        *passes += 1;
        *passes <= self.skips
    }
}

struct Frozen {
    point: Point,
    operation: String,
    since: Instant,
    /// The request that reached the point.
    first: Option<Held>,
    later: Vec<Held>,
}

/// The locked gate of a frozen disk. The caller of [`Gate::pass`] must hand its request to [`Closed::hold`].
pub struct Closed<'g> {
    state: MutexGuard<'g, State>,
    is_first: bool,
}

impl Closed<'_> {
    pub fn hold(mut self, request: Held) {
        let frozen = self.state.frozen.as_mut().expect("the gate is closed");
        if self.is_first {
            frozen.first = Some(request);
        } else {
            frozen.later.push(request);
        }
    }
}

impl Gate {
    pub fn with_trace<T>(&self, access: impl FnOnce(&mut Trace) -> T) -> T {
        access(&mut self.0.lock().trace)
    }

    /// Arms the listed points, or all others.
    pub fn arm(&self, listed: &[Point], arms_others: bool) {
        let mut state = self.0.lock();
        (state.listed, state.arms_others) = (listed.to_vec(), arms_others);
    }

    /// Lets each armed point be passed this many times before it freezes the disk.
    pub fn skip(&self, passes: u64) {
        self.0.lock().skips = passes;
    }

    /// Records that an operation is about to start or has succeeded, and returns whether it may proceed. `None` is not
    /// a crash point, but still waits while the disk is frozen.
    pub fn pass(&self, side: Side, operation: Option<&Operation>) -> Result<(), Closed<'_>> {
        let mut state = self.0.lock();
        let mut is_first = false;
        if let Some(operation) = operation {
            state.trace.record(side, operation);
            let is_listed = (state.listed.iter()).any(|point| operation.is_at(side, point));
            if is_listed != state.arms_others
                && state.frozen.is_none()
                && !state.skips(operation.point(side))
            {
                let (gate, since) = (self.clone(), Instant::now());
                state.frozen = Some(Frozen {
                    point: operation.point(side),
                    operation: operation.to_string(),
                    since,
                    first: None,
                    later: Vec::new(),
                });
                is_first = true;
                thread::spawn(move || gate.watch(since));
            }
        }
        if state.frozen.is_some() {
            return Err(Closed { state, is_first });
        }
        Ok(())
    }

    pub fn frozen(&self) -> Option<Freeze> {
        let state = self.0.lock();
        state.frozen.as_ref().map(|frozen| Freeze {
            point: frozen.point.clone(),
            operation: frozen.operation.clone(),
            recent_operations: state.trace.recent(),
            elapsed: frozen.since.elapsed(),
        })
    }

    /// Disarms all points and applies the action. Returns whether it has failed or delayed a request.
    pub fn act(&self, action: PointAction) -> bool {
        let mut state = self.0.lock();
        if action == PointAction::Release {
            state.releases += 1;
            return false;
        }
        let (gate, releases) = (self.clone(), state.releases);
        (state.listed, state.arms_others) = (Vec::new(), false);
        (state.skips, state.skipped) = (0, BTreeMap::new());
        state.expects_crash = action == PointAction::Crash;
        let Some(frozen) = (state.frozen).take_if(|_| action != PointAction::Crash) else {
            return false;
        };
        drop(state);
        let has_affected_request = frozen.first.is_some() && action != PointAction::Resume;
        if let Some(first) = frozen.first {
            match action {
                PointAction::IoError => (first.finish)(Outcome::Fail(libc::EIO)),
                PointAction::NoSpace => (first.finish)(Outcome::Fail(libc::ENOSPC)),
                PointAction::Delay(delay) => {
                    let is_released = move || gate.0.lock().releases > releases;
                    thread::spawn(move || first.resume_after(delay, is_released));
                }
                PointAction::Resume | PointAction::Crash | PointAction::Release => first.resume(),
            }
        }
        frozen.later.into_iter().for_each(Held::resume);
        has_affected_request
    }

    /// Abandons the requests of callers that can no longer run, for as long as the freeze that began at `since` lasts.
    fn watch(&self, since: Instant) {
        loop {
            thread::sleep(WATCH_INTERVAL);
            let mut state = self.0.lock();
            let signals: &[i32] = if state.expects_crash {
                &[libc::SIGKILL, libc::SIGSTOP]
            } else {
                &[libc::SIGKILL]
            };
            let Some(frozen) = (state.frozen.as_mut()).filter(|frozen| frozen.since == since)
            else {
                return;
            };
            let is_being_killed = |request: &mut Held| has_signal_pending(request.caller, signals);
            let mut abandoned = Vec::from_iter(frozen.first.take_if(is_being_killed));
            abandoned.extend(frozen.later.extract_if(.., is_being_killed));
            drop(state);
            for request in abandoned {
                (request.finish)(Outcome::Abandon);
            }
        }
    }
}

impl Held {
    fn is_killed(&self) -> bool {
        has_signal_pending(self.caller, &[libc::SIGKILL])
    }

    fn resume(self) {
        let outcome = if self.is_killed() {
            Outcome::Abandon
        } else {
            Outcome::Run
        };
        (self.finish)(outcome);
    }

    fn resume_after(self, delay: Duration, is_released: impl Fn() -> bool) {
        let start = Instant::now();
        while start.elapsed() < delay && !self.is_killed() && !is_released() {
            thread::sleep(WATCH_INTERVAL);
        }
        self.resume();
    }
}
