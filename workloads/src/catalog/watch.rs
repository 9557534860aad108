//! The `watch` workload: half of the threads publish to one stream, and the others watch it.
//!
//! A watcher requests the events after the last position that it received, so its client can keep one subscription
//! open. Occasionally it resumes at a position that any watcher has recently received, which may be in its past or
//! ahead of its own server. It may also wait at a position in the future for a while, and then return.

use crate::final_reads::{PAUSE, TIME, TRIES};
use crate::generator::{Boxed, Retries, TimeLimit};
use crate::{Context, Generator, Next, Workload, checkers, keys, seed};
use checker::store::STREAM_WITH_PROGRESS;
use checker::{Checker, Event, Key, Op, Phase, Ret, Value};
use rand::RngExt;
use rand_pcg::Pcg64;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// Number of recent positions at which watchers may resume.
const MAX_RECENT_POSITIONS: usize = 256;
/// A watch in the future begins up to 2 to this power positions ahead. Some are soon reached, and others never.
const MAX_FUTURE_BITS: u32 = 24;
/// The number of watches after which a watcher returns from the future. That outlasts most partitions.
const WATCHES_IN_FUTURE: u32 = 300;
/// The first value that the final phase publishes, far above any value of the main phase.
const FIRST_FINAL_VALUE: i64 = 1_000_000_000_000;

#[derive(Clone, Copy)]
pub(crate) struct WatchWorkload {
    /// Percentage of watches that resume at another position.
    pub resumes: u32,
    /// Percentage of published values that are removed again.
    pub removes: u32,
    /// Percentage of watches that resubscribe at a position in the future.
    pub future: u32,
    /// Percentage of watchers that never resubscribe at another position.
    pub steady: u32,
    /// Whether the watchers request progress notifications.
    pub progress: bool,
}

impl WatchWorkload {
    fn stream(&self) -> Key {
        Key::Int(if self.progress {
            STREAM_WITH_PROGRESS
        } else {
            keys::WATCH
        })
    }
}

#[derive(Default)]
struct Watcher {
    /// The last position that it has received.
    position: i64,
    /// The position in the future at which it waits, and the number of watches for which it stays there.
    future: Option<(i64, u32)>,
}

struct WatchGenerator {
    workload: WatchWorkload,
    rng: Pcg64,
    threads: u64,
    published: i64,
    to_remove: VecDeque<i64>,
    /// The watchers, by their threads.
    watchers: BTreeMap<u64, Watcher>,
    recent: BTreeSet<i64>,
}

/// Publishes one more event, and watches from the beginning until it arrives. All acknowledged events precede it.
struct FinalWatch {
    stream: Key,
    due: Retries<Op>,
    last: i64,
    tries: u32,
}

impl Workload for WatchWorkload {
    fn name(&self) -> &str {
        "watch"
    }

    fn model(&self) -> &str {
        "watch"
    }

    fn generator(&self, seed: u64) -> Boxed {
        Box::new(WatchGenerator {
            workload: *self,
            rng: seed::stream(seed, "watch"),
            threads: 1,
            published: 0,
            to_remove: VecDeque::new(),
            watchers: BTreeMap::new(),
            recent: BTreeSet::from([0]),
        })
    }

    fn final_reads(&self, _seed: u64) -> Boxed {
        let final_reads = FinalWatch {
            stream: self.stream(),
            due: Retries::new([Op::Publish {
                key: self.stream(),
                value: FIRST_FINAL_VALUE,
            }]),
            last: FIRST_FINAL_VALUE,
            tries: TRIES,
        };
        Box::new(TimeLimit::new(TIME, Box::new(final_reads)))
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        checkers::for_model(self.model())
    }

    fn blocks(&self) -> Vec<i64> {
        vec![keys::WATCH]
    }
}

/// Returns the position of the last event or compaction that a watch received, if any.
fn last_position(event: &Event) -> Option<i64> {
    let Phase::Ok(Ret::Map(entries)) = &event.phase else {
        return None;
    };
    // A progress notification does not move the watcher, so the events that it has overtaken are still delivered.
    match entries
        .iter()
        .rfind(|(_, value)| !matches!(value, Value::Text(_)))?
    {
        (Key::Int(position), _) => Some(*position),
        _ => None,
    }
}

impl WatchGenerator {
    /// Returns the position after which the next watch of this thread begins.
    fn next_start(&mut self, thread: u64) -> i64 {
        let watcher = self.watchers.entry(thread).or_default();
        let first_watcher = self.threads.div_ceil(2);
        let watchers = self.threads - first_watcher;
        if 100 * (thread - first_watcher) < u64::from(self.workload.steady) * watchers {
            return watcher.position;
        }
        watcher.future.take_if(|(_, remaining)| *remaining == 0);
        if let Some((position, remaining)) = &mut watcher.future {
            *remaining -= 1;
            return *position;
        }
        if self.rng.random_ratio(self.workload.resumes, 100) {
            let chosen = self.rng.random_range(0..self.recent.len());
            watcher.position = self.recent.iter().nth(chosen).copied().unwrap_or_default();
        } else if self.workload.future > 0 && self.rng.random_ratio(self.workload.future, 100) {
            let newest = self.recent.last().copied().unwrap_or_default();
            let start = newest + (1 << self.rng.random_range(0..=MAX_FUTURE_BITS));
            watcher.future = Some((start, WATCHES_IN_FUTURE));
            return start;
        }
        watcher.position
    }
}

impl Generator for WatchGenerator {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        let Some(&process) = ctx.free.first() else {
            return Next::Pending { until: None };
        };
        self.threads = ctx.threads.max(1);
        let (thread, key) = (ctx.thread(process), self.workload.stream());
        let op = if thread >= self.threads.div_ceil(2) {
            let after = self.next_start(thread);
            Op::Watch { key, after }
        } else if let Some(value) = self.to_remove.pop_front() {
            Op::Remove { key, value }
        } else {
            self.published += 1;
            let value = self.published;
            Op::Publish { key, value }
        };
        Next::Op(process, op)
    }

    fn observe(&mut self, event: &Event) {
        if let Some(position) = last_position(event) {
            let future = None;
            self.watchers
                .insert(event.process.0 % self.threads, Watcher { position, future });
            self.recent.insert(position);
            if self.recent.len() > MAX_RECENT_POSITIONS {
                self.recent.pop_first();
            }
        } else if let (Op::Publish { value, .. }, Phase::Ok(_)) = (&event.op, &event.phase)
            && self.rng.random_ratio(self.workload.removes, 100)
        {
            self.to_remove.push_back(*value);
        }
    }
}

impl Generator for FinalWatch {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        self.due.next(ctx, |op, process| (process, op.clone()))
    }

    fn observe(&mut self, event: &Event) {
        let Some(mut op) = self.due.completed(event) else {
            return;
        };
        let is_last = |(_, event): &(Key, Value)| *event == Value::Int(self.last);
        let next_position = match &event.phase {
            Phase::Ok(Ret::Map(events)) if events.iter().any(is_last) => return,
            Phase::Ok(Ret::Done) => Some(0),
            _ => last_position(event),
        };
        if let Some(after) = next_position {
            self.tries = TRIES;
            let key = self.stream.clone();
            return self
                .due
                .retry(event, Duration::ZERO, Op::Watch { key, after });
        }
        if let Op::Publish { value, .. } = &mut op {
            self.last += 1;
            *value = self.last;
        }
        self.tries -= 1;
        if self.tries > 0 {
            self.due.retry(event, PAUSE, op);
        }
    }
}
