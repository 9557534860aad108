//! The `watch` workload: half of the threads publish to one stream, and the others watch it.
//!
//! A watcher requests the events after the last position that it received, so its client can keep one subscription
//! open. Occasionally it resumes at a position that any watcher has recently received, which may be in its past or
//! ahead of its own server.

use crate::final_reads::{PAUSE, TIME, TRIES};
use crate::generator::{Boxed, Retries, TimeLimit};
use crate::{Context, Generator, Next, Workload, checkers, keys, seed};
use checker::{Checker, Event, Key, Op, Phase, Ret, Value};
use rand::RngExt;
use rand_pcg::Pcg64;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

const STREAM: Key = Key::Int(keys::WATCH);
/// Number of recent positions at which watchers may resume.
const MAX_RECENT_POSITIONS: usize = 256;
/// The first value that the final phase publishes, far above any value of the main phase.
const FIRST_FINAL_VALUE: i64 = 1_000_000_000_000;

#[derive(Clone, Copy)]
pub(crate) struct WatchWorkload {
    /// Percentage of watches that resume at another position.
    pub resumes: u32,
    /// Percentage of published values that are removed again.
    pub removes: u32,
}

struct WatchGenerator {
    percentages: WatchWorkload,
    rng: Pcg64,
    threads: u64,
    published: i64,
    to_remove: VecDeque<i64>,
    /// The position of each watching thread.
    positions: BTreeMap<u64, i64>,
    recent: BTreeSet<i64>,
}

/// Publishes one more event, and watches from the beginning until it arrives. All acknowledged events precede it.
struct FinalWatch {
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
            percentages: *self,
            rng: seed::stream(seed, "watch"),
            threads: 1,
            published: 0,
            to_remove: VecDeque::new(),
            positions: BTreeMap::new(),
            recent: BTreeSet::from([0]),
        })
    }

    fn finale(&self, _seed: u64) -> Boxed {
        let final_reads = FinalWatch {
            due: Retries::new([publish(FIRST_FINAL_VALUE)]),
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

fn publish(value: i64) -> Op {
    Op::Publish { key: STREAM, value }
}

fn watch(after: i64) -> Op {
    Op::Watch { key: STREAM, after }
}

/// Returns the position of the last event that a watch received, if any.
fn last_position(event: &Event) -> Option<i64> {
    match &event.phase {
        Phase::Ok(Ret::Map(events)) => match events.last()? {
            (Key::Int(position), _) => Some(*position),
            _ => None,
        },
        _ => None,
    }
}

impl Generator for WatchGenerator {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        let Some(&process) = ctx.free.first() else {
            return Next::Pending { until: None };
        };
        self.threads = ctx.threads.max(1);
        let thread = ctx.thread(process);
        let op = if thread >= self.threads.div_ceil(2) {
            let position = self.positions.entry(thread).or_default();
            if self.rng.random_ratio(self.percentages.resumes, 100) {
                let chosen = self.rng.random_range(0..self.recent.len());
                *position = self.recent.iter().nth(chosen).copied().unwrap_or_default();
            }
            watch(*position)
        } else if let Some(value) = self.to_remove.pop_front() {
            Op::Remove { key: STREAM, value }
        } else {
            self.published += 1;
            publish(self.published)
        };
        Next::Op(process, op)
    }

    fn observe(&mut self, event: &Event) {
        if let Some(position) = last_position(event) {
            self.positions
                .insert(event.process.0 % self.threads, position);
            self.recent.insert(position);
            if self.recent.len() > MAX_RECENT_POSITIONS {
                self.recent.pop_first();
            }
        } else if let (Op::Publish { value, .. }, Phase::Ok(_)) = (&event.op, &event.phase)
            && self.rng.random_ratio(self.percentages.removes, 100)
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
        if let Some(position) = next_position {
            self.tries = TRIES;
            return self.due.retry(event, Duration::ZERO, watch(position));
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
