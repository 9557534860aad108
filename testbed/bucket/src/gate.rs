//! Stops one request of a node at the first armed point that it reaches. The node's other requests go on.
//!
//! A stopped request waits in its connection's task, so it vanishes if its client gives up or dies.

use crate::RequestFault;
use faultfs::{Freeze, Point, PointAction};
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

const RECENT_REQUESTS: usize = 20;
/// Random keys that are not masked would otherwise add points forever.
const MAX_POINTS: usize = 2_000;

/// How a stopped request goes on. `None` is unharmed.
type Decision = Option<RequestFault>;

#[derive(Default)]
pub struct Gate(Mutex<State>);

#[derive(Default)]
struct State {
    totals: BTreeMap<Point, u64>,
    passes: Vec<(Point, u64)>,
    recent: VecDeque<String>,
    armed: Armed,
    stopped: Option<Stopped>,
    expects_crash: bool,
    /// Dropping one ends the delay of its request.
    held: Vec<oneshot::Sender<()>>,
    /// A throttling ends by itself, since a healing may first wait for a server that it keeps from starting.
    throttled_until: Option<Instant>,
    /// The fault that has not been healed, and the request that takes effect then.
    fault: Option<RequestFault>,
    late_effect: Option<Box<dyn FnOnce() + Send>>,
}

#[derive(Default)]
struct Armed {
    listed: Vec<Point>,
    arms_others: bool,
    skips: u64,
    skipped: BTreeMap<Point, u64>,
}

struct Stopped {
    freeze: Freeze,
    since: Instant,
    decide: oneshot::Sender<Decision>,
}

impl Armed {
    fn stops(&mut self, point: &Point) -> bool {
        if self.listed.iter().any(|listed| listed.covers(point)) == self.arms_others {
            return false;
        }
        let passes = self.skipped.entry(point.clone()).or_default();
        *passes += 1;
        *passes > self.skips
    }
}

impl State {
    fn count(&mut self, point: &Point) {
        if self.totals.len() >= MAX_POINTS && !self.totals.contains_key(point) {
            return;
        }
        *self.totals.entry(point.clone()).or_default() += 1;
        match self.passes.iter_mut().find(|(other, _)| other == point) {
            Some((_, count)) => *count += 1,
            None => self.passes.push((point.clone(), 1)),
        }
    }
}

impl Gate {
    pub fn totals(&self) -> BTreeMap<Point, u64> {
        self.0.lock().totals.clone()
    }

    /// Returns the passes since the last call, in the order of their first ones.
    pub fn take_passes(&self) -> Vec<(Point, u64)> {
        std::mem::take(&mut self.0.lock().passes)
    }

    /// Arms the listed points or all others, each of which is first passed `skips` times.
    pub fn arm(&self, listed: Vec<Point>, arms_others: bool, skips: u64) {
        self.0.lock().armed = Armed {
            listed,
            arms_others,
            skips,
            skipped: BTreeMap::new(),
        };
    }

    pub fn hit(&self) -> Option<Freeze> {
        let state = self.0.lock();
        let stopped = state.stopped.as_ref()?;
        let mut freeze = stopped.freeze.clone();
        freeze.elapsed = stopped.since.elapsed();
        Some(freeze)
    }

    /// Disarms all points, and decides about the stopped request. A delayed response to a write
    /// is lost, as it is when a client times out.
    pub fn act(&self, action: PointAction) {
        let state = &mut *self.0.lock();
        if action == PointAction::Release {
            return state.held.clear();
        }
        state.armed = Armed::default();
        let has_crashed = std::mem::replace(&mut state.expects_crash, action == PointAction::Crash);
        let Some(Stopped { freeze, decide, .. }) = state.stopped.take_if(|_| !state.expects_crash)
        else {
            return;
        };
        if let PointAction::Delay(delay) = action {
            let (release, released) = oneshot::channel();
            state.held.push(release);
            tokio::spawn(async move {
                let _ = tokio::time::timeout(delay, released).await;
                decide.send(
                    freeze
                        .point
                        .is_after_write_request()
                        .then_some(RequestFault::ServerError),
                )
            });
        } else {
            // The connection of a killed client may not have been closed yet.
            let _ = decide.send(has_crashed.then_some(RequestFault::ServerError));
        }
    }

    /// Disarms all points and fails the stopped request. Returns false if no client is waiting for one.
    pub fn fail(&self, fault: RequestFault, duration: Duration) -> bool {
        let state = &mut *self.0.lock();
        state.throttled_until =
            (fault == RequestFault::Throttle).then(|| Instant::now() + duration);
        (state.armed, state.fault) = (Armed::default(), Some(fault));
        state
            .stopped
            .take()
            .is_some_and(|stopped| stopped.decide.send(Some(fault)).is_ok())
    }

    /// Ends the fault of [`Self::fail`].
    pub fn heal(&self) {
        let mut state = self.0.lock();
        (state.fault, state.throttled_until) = (None, None);
        if let Some(effect) = state.late_effect.take() {
            drop(state);
            effect();
        }
    }

    pub(crate) fn clear(&self) {
        *self.0.lock() = State::default();
    }

    pub(crate) fn is_throttled(&self) -> bool {
        self.0.lock().throttled_until > Some(Instant::now())
    }

    pub(crate) fn postpone(&self, effect: impl FnOnce() + Send + 'static) {
        let mut state = self.0.lock();
        if state.fault.is_none() {
            drop(state);
            return effect();
        }
        state.late_effect = Some(Box::new(effect));
    }

    /// Counts a pass, and waits if the point is armed. `request` has the real key.
    pub(crate) async fn pass(&self, point: Point, request: String) -> Decision {
        let (decide, decided) = oneshot::channel();
        {
            let state = &mut *self.0.lock();
            state.count(&point);
            if !point.is_before() {
                state.recent.push_back(request.clone());
                state
                    .recent
                    .drain(..state.recent.len().saturating_sub(RECENT_REQUESTS));
            }
            if state.stopped.is_some() || !state.armed.stops(&point) {
                return None;
            }
            let mut freeze = Freeze::new(point, request, Default::default());
            freeze.recent_operations = state.recent.clone().into();
            state.stopped = Some(Stopped {
                freeze,
                since: Instant::now(),
                decide,
            });
        }
        decided.await.unwrap_or(Some(RequestFault::ServerError))
    }
}
