//! Checks a history while it is being recorded, so that the verdict is ready when the run ends and memory use does not
//! grow with the history.
//!
//! Events are processed as they arrive. Each object has a [`Stream`], which holds the configurations that are possible
//! after the checked prefix, and the operations still to be checked. An operation can be checked only once its outcome
//! is known, so a stream advances only to the invocation of its oldest pending operation. Memory use depends on the
//! longest time that an operation stays pending, which client timeouts bound, and on concurrency.
//!
//! Only indeterminate writes are kept for the whole run, because a later read may still return one.

mod retired;
mod stream;

use super::second_opinion::Evidence;
use super::{Linearizable, name};
use crate::model::Model;
use crate::verdict::{Budget, OnlineChecker, Verdict};
use crate::{Event, Key, Phase, ProcessId, UnknownReason};
use retired::Retired;
use rustc_hash::FxHashMap;
use std::time::{Duration, Instant};
use stream::{Advance, BufferedOp, Stream};

/// Number of completed operations after which a stream advances. Batching amortizes the setup cost of a search.
const SEGMENT_LEN: usize = 256;

/// Time in the history, in nanoseconds, after which a stream with fewer operations advances too. Its key may never be used again.
const MAX_DELAY_NS: u64 = 1_000_000_000;

/// Minimum number of buffered operations at which all streams advance. There may be many streams with only a few
/// operations each.
const MIN_BUFFERED: usize = 50_000;

/// A linearizability check that runs while the history is being recorded. See [`Linearizable::online`].
pub struct OnlineLinearizable<M> {
    checker: Linearizable<M>,
    budget: Budget,
    stream_by_key: FxHashMap<Option<Key>, usize>,
    streams: Vec<(Option<Key>, Stream<M>)>,
    retired: Retired,
    /// The stream and the invocation time of each process's pending operation.
    open: FxHashMap<ProcessId, (usize, u64)>,
    events: u64,
    checked: u64,
    succeeded: bool,
    /// Number of completed operations after which a stream advances; normally [`SEGMENT_LEN`].
    segment_len: usize,
    /// The streams that have completed an operation since `advanced_at`, which is a time in the history.
    waiting: Vec<usize>,
    advanced_at: u64,
    /// Number of operations buffered in all streams.
    buffered: usize,
    /// Number of buffered operations above which all streams advance.
    buffer_limit: usize,
    configurations: u64,
    /// Total time spent searching.
    spent: Duration,
    /// The final verdict, once it is known.
    end: Option<Verdict>,
}

impl<M: Model> OnlineLinearizable<M> {
    /// Creates the checker. `budget` covers the whole history, and only time spent searching counts against it.
    pub(super) fn new(checker: Linearizable<M>, budget: Budget) -> Self {
        Self {
            checker,
            budget,
            stream_by_key: FxHashMap::default(),
            streams: Vec::new(),
            retired: Retired::default(),
            open: FxHashMap::default(),
            events: 0,
            checked: 0,
            succeeded: false,
            segment_len: SEGMENT_LEN,
            waiting: Vec::new(),
            advanced_at: 0,
            buffered: 0,
            buffer_limit: MIN_BUFFERED,
            configurations: 0,
            spent: Duration::ZERO,
            end: None,
        }
    }

    /// Sets a shorter segment length, so that small histories span several segments.
    #[cfg(test)]
    pub(super) fn with_segment_len(mut self, segment_len: usize) -> Self {
        self.segment_len = segment_len;
        self
    }

    /// Processes the next event. Events that do not belong to the model are ignored.
    pub fn observe(&mut self, event: &Event) {
        if self.end.is_some() || !(self.checker.owns)(&event.op) {
            return;
        }
        self.events += 1;
        if event.phase == Phase::Invoke {
            return self.invoke(event);
        }
        let Some((slot, invocation)) = self.open.remove(&event.process) else {
            return self.report_malformed(event, "completes an operation that it did not invoke");
        };
        self.succeeded |= matches!(event.phase, Phase::Ok(_));
        let stream = &mut self.streams[slot].1;
        if !stream.complete(invocation, event, self.events) {
            return self.report_malformed(
                event,
                "completes a different operation from the one it invoked",
            );
        }
        if stream.completed() == 1 {
            self.waiting.push(slot);
        }
        if stream.completed() >= self.segment_len {
            self.advance_stream(slot, false);
        }
        if event.time.saturating_sub(self.advanced_at) >= MAX_DELAY_NS {
            self.advanced_at = event.time;
            for slot in std::mem::take(&mut self.waiting) {
                if self.end.is_none() && self.streams[slot].1.completed() > 0 {
                    self.advance_stream(slot, false);
                }
            }
        }
        if self.buffered > self.buffer_limit {
            self.advance_all(false);
            self.buffer_limit = MIN_BUFFERED.max(2 * self.buffered);
        }
    }

    /// Returns the verdict if it is already final, because a violation was found or a limit was reached.
    pub fn early(&self) -> Option<&Verdict> {
        self.end.as_ref()
    }

    /// Returns the number of buffered operations, for monitoring memory use.
    pub fn buffered(&self) -> usize {
        self.buffered
    }

    /// Returns the verdict for all events observed. Operations without a completion are treated as indeterminate.
    pub fn finish(mut self) -> Verdict {
        if self.end.is_none() {
            self.advance_all(true);
        }
        let undecided: Vec<_> = self
            .streams
            .iter()
            .filter_map(|(key, stream)| Some((key, stream.abandoned()?)))
            .collect();
        let verdict = match (self.end.take(), undecided.first()) {
            (Some(verdict), _) => verdict,
            (None, _) if !self.succeeded => crate::stats::nothing_succeeded(false),
            (None, Some((key, (reason, why)))) => Verdict::unknown(
                *reason,
                format!(
                    "{} of {} objects undecided; {}: {why}",
                    undecided.len(),
                    self.streams.len(),
                    name(key),
                ),
            ),
            (None, None) => Verdict::valid(),
        };
        verdict
            .with("objects", self.streams.len())
            .with("judged", self.checked)
            .with("configurations", self.configurations)
            .with("check_ms", self.spent.as_millis() as u64)
    }

    fn invoke(&mut self, event: &Event) {
        let key = M::partition(&event.op);
        let slot = match self.stream_by_key.get(&key) {
            Some(slot) => *slot,
            None => {
                let stream = Stream::new(self.checker.initial.clone());
                self.streams.push((key.clone(), stream));
                self.stream_by_key.insert(key, self.streams.len() - 1);
                self.streams.len() - 1
            }
        };
        let before = self.open.insert(event.process, (slot, self.events));
        if before.is_some() {
            return self.report_malformed(
                event,
                "invokes an operation while its previous one is still pending",
            );
        }
        self.checked += 1;
        let stream = &mut self.streams[slot].1;
        let buffered = stream.buffered();
        stream.invoke(BufferedOp::new(event, self.events));
        self.buffered = self.buffered + stream.buffered() - buffered;
    }

    fn report_malformed(&mut self, event: &Event, why: &str) {
        self.end = Some(Verdict::malformed(format!(
            "process {} {why} (index {})",
            event.process, event.index
        )));
    }

    fn advance_all(&mut self, last: bool) {
        for slot in 0..self.streams.len() {
            if self.end.is_some() {
                return;
            }
            self.advance_stream(slot, last);
        }
    }

    /// Advances a stream as far as the outcomes of its operations are known.
    fn advance_stream(&mut self, slot: usize, last: bool) {
        let started = Instant::now();
        let (key, stream) = &mut self.streams[slot];
        let before = stream.buffered();
        let bytes = |buffered: usize| buffered * BufferedOp::BYTES;
        let budget = Budget {
            time: self.budget.time.saturating_sub(self.spent),
            memory: self.budget.memory.saturating_sub(bytes(self.buffered)),
        };
        let retire = &mut |operation| self.retired.add(slot, operation);
        let advance = stream.advance(self.events, last, budget, &mut self.configurations, retire);
        self.buffered = self.buffered + stream.buffered() - before;
        if let Advance::Refuted(culprit) = advance {
            let starts_nil = self.checker.initial.value() == Some(crate::Value::Nil);
            let verdict = culprit
                .verdict(&name(key), starts_nil)
                .with_key(key.clone());
            let known = self.retired.operations(slot).chain(stream.operations());
            let mut operations = Vec::from_iter(known.map(|buffered| buffered.operation(0)));
            operations.sort_by_key(|operation| operation.invoked_at);
            let evidence = Evidence {
                initial: &self.checker.initial,
                operations: &operations,
                missing_until: self.retired.forgotten_until(slot),
            };
            self.end = Some(evidence.review(&name(key), verdict, started.elapsed()));
        }
        self.spent += started.elapsed();
        if self.end.is_none() && bytes(self.buffered) > self.budget.memory {
            self.end = Some(Verdict::unknown(
                UnknownReason::MemoryLimit,
                format!(
                    "memory ran out after {} events: {} operations were still waiting to be checked",
                    self.events, self.buffered
                ),
            ));
        }
    }
}

impl<M: Model + 'static> OnlineChecker for OnlineLinearizable<M> {
    fn observe(&mut self, event: &Event) {
        self.observe(event);
    }

    fn early(&self) -> Option<&Verdict> {
        self.early()
    }

    fn finish(self: Box<Self>) -> Verdict {
        (*self).finish()
    }
}
