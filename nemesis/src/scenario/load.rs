//! The state through which a scenario steers the clients.
//!
//! The requests that a step orders are ordinary operations of the run's workload, so they are recorded and checked like
//! all others. The harness asks [`LoadControl::wanted`] what an idle client should send, and reports each operation.

use super::step::Load;
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use testbed::NodeId;
use tokio::time::Instant;

/// How long a step gets the full rate, if it does not depend on the load.
const FULL_RATE_TIME: Duration = Duration::from_secs(2);
/// Number of acknowledged writes that are remembered. A proof counts no more than these.
const MAX_REMEMBERED_WRITES: usize = 100_000;
/// The load does not rest before this many acknowledged writes. A run is unknown unless every kind of operation has succeeded.
const MIN_WRITES_BEFORE_REST: usize = 80;
/// The first writes of an order are appends. The loss of one always shows, whereas a register is soon overwritten.
const FIRST_APPENDS: u64 = 3;
/// The cluster counts as unavailable after this many failed requests in a row, which is about half a second of load.
const FAILURES_BEFORE_THROTTLING: u64 = 150;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    Read,
    Write,
    /// An append if the workload has them, or else any write.
    Append,
}

/// Shared by a scenario and the clients of its run.
#[derive(Default)]
pub struct LoadControl(Mutex<State>);

#[derive(Default)]
struct State {
    /// `None` leaves the load to the spec.
    load: Option<Load>,
    /// How many more requests the steps need of the spec's load; `None` is no limit. It rests after those, to save CPU time.
    needed: Option<u64>,
    /// Whether it may rest outside of a chain too. The probes then go on.
    is_quiet: bool,
    /// When the load is throttled, unless the current step waits for something that the load brings about.
    full_rate_until: Option<Instant>,
    /// Number of requests that have failed since the last success or order.
    failures: u64,
    order: Option<Order>,
    /// Number of orders so far, which identifies the current one.
    orders: u64,
    /// The operation that each client has in flight.
    open: BTreeMap<usize, Open>,
    /// The invocation times of the acknowledged writes.
    acknowledged: VecDeque<u64>,
}

/// What a step needs of the spec's load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Demand {
    /// The load rests, if the round allows that.
    None,
    /// The step is tested against concurrent requests.
    Concurrent,
    /// The step waits for something that only the load brings about, such as a snapshot.
    Full,
}

struct Order {
    nodes: Vec<NodeId>,
    kind: RequestKind,
    goal: Goal,
    tally: Tally,
}

/// When an order is complete.
#[derive(Clone, Copy)]
pub(crate) enum Goal {
    Sent(u64),
    Succeeded(u64),
}

/// What has become of the requests of an order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub sent: u64,
    pub completed: u64,
    pub succeeded: u64,
}

struct Open {
    kind: RequestKind,
    invoked_at: u64,
    order: Option<u64>,
}

impl LoadControl {
    /// Returns whether the clients may send nothing but ordered requests.
    pub fn is_paused(&self) -> bool {
        let state = self.0.lock();
        let is_needless =
            state.needed == Some(0) && state.acknowledged.len() >= MIN_WRITES_BEFORE_REST;
        match state.load {
            Some(Load::Pause) => true,
            Some(Load::Resume) => false,
            Some(Load::Bursts) => is_needless,
            None => is_needless && state.is_quiet,
        }
    }

    /// Returns whether a few requests a second are enough. Where an election, a task or the proof of a stall takes many seconds,
    /// the full load would take most of a search's CPU time.
    pub fn is_throttled(&self) -> bool {
        let state = self.0.lock();
        // A scenario that resumes the load may need a request just as a new leader takes over.
        let is_futile =
            state.failures >= FAILURES_BEFORE_THROTTLING && state.load != Some(Load::Resume);
        let has_counted_order =
            (state.order.as_ref()).is_some_and(|order| matches!(order.goal, Goal::Sent(_)));
        let is_step_long = (state.full_rate_until).is_some_and(|end| Instant::now() >= end);
        (is_futile || is_step_long) && !has_counted_order
    }

    /// Returns whether not even probes may be sent.
    pub fn is_silent(&self) -> bool {
        matches!(self.0.lock().load, Some(Load::Pause | Load::Bursts))
    }

    /// Returns whether a chain of crashes is running.
    pub fn is_in_bursts(&self) -> bool {
        self.0.lock().load == Some(Load::Bursts)
    }

    /// Returns whether the load runs even during recoveries.
    pub fn is_forced(&self) -> bool {
        matches!(self.0.lock().load, Some(Load::Resume | Load::Bursts))
    }

    /// Returns whether a step is waiting for requests that it has ordered.
    pub fn has_order(&self) -> bool {
        self.0.lock().order.is_some()
    }

    /// Returns the kind of request that a step has ordered from the clients of this node.
    pub fn wanted(&self, node: &NodeId) -> Option<RequestKind> {
        let state = self.0.lock();
        let order = state.order.as_ref()?;
        let (done, goal) = match order.goal {
            Goal::Sent(count) => (order.tally.sent, count),
            Goal::Succeeded(count) => (order.tally.succeeded, count),
        };
        let kind = match order.kind {
            RequestKind::Write if done < FIRST_APPENDS => RequestKind::Append,
            kind => kind,
        };
        (done < goal && order.nodes.contains(node)).then_some(kind)
    }

    /// Records an invocation, at `time` nanoseconds since the start of the run.
    pub fn record_invocation(&self, client: usize, kind: RequestKind, is_ordered: bool, time: u64) {
        let state = &mut *self.0.lock();
        let order = state.order.as_mut().filter(|_| is_ordered).map(|order| {
            order.tally.sent += 1;
            state.orders
        });
        if !is_ordered {
            state.needed = state.needed.map(|count| count.saturating_sub(1));
        }
        let open = Open {
            kind,
            invoked_at: time,
            order,
        };
        state.open.insert(client, open);
    }

    /// Records the completion of a client's operation.
    pub fn record_completion(&self, client: usize, has_succeeded: bool) {
        let state = &mut *self.0.lock();
        let Some(open) = state.open.remove(&client) else {
            return;
        };
        state.failures = if has_succeeded { 0 } else { state.failures + 1 };
        if has_succeeded && open.kind == RequestKind::Write {
            if state.acknowledged.len() == MAX_REMEMBERED_WRITES {
                state.acknowledged.pop_front();
            }
            state.acknowledged.push_back(open.invoked_at);
        }
        if let (Some(order), true) = (&mut state.order, open.order == Some(state.orders)) {
            order.tally.completed += 1;
            order.tally.succeeded += u64::from(has_succeeded);
        }
    }

    /// Forgets the previous run.
    pub(crate) fn reset(&self, is_quiet: bool) {
        *self.0.lock() = State {
            is_quiet,
            ..State::default()
        };
    }

    pub(crate) fn set_load(&self, load: Option<Load>) {
        self.0.lock().load = load;
    }

    pub(crate) fn replace_load(&self, load: Option<Load>) -> Option<Load> {
        std::mem::replace(&mut self.0.lock().load, load)
    }

    /// Ends a pause, or the bursts. A load that was resumed stays so.
    pub(crate) fn end_pause(&self) {
        self.0.lock().load.take_if(|load| *load != Load::Resume);
    }

    /// Sets what the current step needs of the spec's load.
    pub(crate) fn set_demand(&self, demand: Demand) {
        let state = &mut *self.0.lock();
        state.needed = (demand == Demand::None).then_some(0);
        state.full_rate_until = (demand != Demand::Full).then(|| Instant::now() + FULL_RATE_TIME);
    }

    /// Lets the load rest after this many more requests.
    pub(crate) fn burst(&self, requests: u64) {
        let state = &mut *self.0.lock();
        state.needed = Some(requests);
        state.full_rate_until = None;
    }

    /// Returns whether the load has sent all that the steps need.
    pub(crate) fn is_spent(&self) -> bool {
        self.0.lock().needed == Some(0)
    }

    /// Replaces the current order.
    pub(crate) fn order(&self, nodes: Vec<NodeId>, kind: RequestKind, goal: Goal) {
        let mut state = self.0.lock();
        state.orders += 1;
        state.failures = 0;
        state.order = Some(Order {
            nodes,
            kind,
            goal,
            tally: Tally::default(),
        });
    }

    pub(crate) fn tally(&self) -> Tally {
        let order = &self.0.lock().order;
        order.as_ref().map(|order| order.tally).unwrap_or_default()
    }

    /// Withdraws the current order, and returns its tally.
    pub(crate) fn cancel(&self) -> Tally {
        let order = self.0.lock().order.take();
        order.map(|order| order.tally).unwrap_or_default()
    }

    pub(crate) fn in_flight(&self) -> usize {
        self.0.lock().open.len()
    }

    /// Returns the number of acknowledged writes that were invoked after `time`.
    pub(crate) fn writes_since(&self, time: u64) -> u64 {
        let writes = &self.0.lock().acknowledged;
        writes.iter().filter(|invoked| **invoked > time).count() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn in_bursts_the_load_sends_as_many_requests_as_are_needed_and_the_probes_none() {
        let control = LoadControl::default();
        let send = || {
            control.record_invocation(0, RequestKind::Write, false, 0);
            control.record_completion(0, true);
        };
        control.set_load(Some(Load::Bursts));
        control.set_demand(Demand::None);
        let count_until_pause = || {
            (0..1_000)
                .take_while(|_| !control.is_paused())
                .map(|_| send())
                .count()
        };
        assert_eq!(count_until_pause(), MIN_WRITES_BEFORE_REST);
        control.burst(3);
        assert_eq!(count_until_pause(), 3);
        assert!(control.is_silent());
        control.end_pause();
        assert!(!control.is_paused() && !control.is_silent());
    }

    #[test]
    fn the_load_is_throttled_while_all_requests_fail_unless_a_step_asks_for_them() {
        let control = LoadControl::default();
        let send = |count, succeeds| {
            for _ in 0..count {
                control.record_invocation(0, RequestKind::Write, false, 0);
                control.record_completion(0, succeeds);
            }
            control.is_throttled()
        };
        assert!(!send(FAILURES_BEFORE_THROTTLING - 1, false));
        assert!(send(1, false));
        assert!(!send(1, true));

        control.order(Vec::new(), RequestKind::Write, Goal::Sent(1_000));
        assert!(!send(FAILURES_BEFORE_THROTTLING, false));
        control.cancel();
        assert!(control.is_throttled());
        control.set_load(Some(Load::Resume));
        assert!(!control.is_throttled());
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_step_is_throttled_unless_it_waits_for_the_load() {
        let control = LoadControl::default();
        for (demand, is_throttled) in [
            (Demand::None, true),
            (Demand::Concurrent, true),
            (Demand::Full, false),
        ] {
            control.set_demand(demand);
            assert!(!control.is_throttled());
            tokio::time::advance(FULL_RATE_TIME).await;
            assert_eq!(control.is_throttled(), is_throttled, "{demand:?}");
        }
    }

    #[test]
    fn an_order_counts_only_its_own_requests_and_ends_at_its_goal() {
        let (control, node) = (LoadControl::default(), NodeId::new("n1"));
        control.order(vec![node.clone()], RequestKind::Write, Goal::Sent(1));
        assert_eq!(control.wanted(&NodeId::new("n2")), None);
        control.record_invocation(0, RequestKind::Write, true, 10);
        assert_eq!(control.wanted(&node), None);

        control.order(vec![node.clone()], RequestKind::Write, Goal::Succeeded(1));
        control.record_completion(0, true);
        for (has_succeeded, wanted) in [(false, Some(RequestKind::Append)), (true, None)] {
            control.record_invocation(1, RequestKind::Write, true, 20);
            control.record_completion(1, has_succeeded);
            assert_eq!(control.wanted(&node), wanted);
        }
        let tally = control.cancel();
        assert_eq!((tally.sent, tally.completed, tally.succeeded), (2, 2, 1));
        assert_eq!(
            [5, 15, 25].map(|time| control.writes_since(time)),
            [2, 1, 0]
        );
    }
}
