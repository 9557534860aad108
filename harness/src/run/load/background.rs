//! Background writes that grow the store's log and change its state. They are neither recorded nor checked; their cost
//! shows in the operations of the history.

use super::prefill::{VALUE, filler, why_no_texts};
use super::recovering::Recovering;
use crate::run::prepare::PreparedRun;
use crate::spec::load::RECOVERING;
use crate::spec::{Background, Size};
use checker::{Key, Op, Outcome, Value};
use futures::FutureExt;
use nemesis::scenario::LoadControl;
use parking_lot::Mutex;
use rand::RngExt;
use std::sync::Arc;
use std::time::Duration;
use systems::System;
use testbed::NodeId;
use tokio::sync::RwLockReadGuard;
use tokio::task::JoinSet;
use tokio::time::Instant;
use workloads::keys::PRELOAD;

/// Pause after a failed write, before the next node is tried.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// Maximum backlog that a writer catches up on after falling behind.
const MAX_BACKLOG: Duration = Duration::from_millis(100);
/// Minimum number of keys if the spec does not set one.
const MIN_KEYS: u64 = 1_000;

/// Why the store has no background write, until one has succeeded.
pub(crate) type Shortfall = Arc<Mutex<Option<String>>>;

/// Starts the writers that the spec requests. They stop when the returned set is dropped.
pub(crate) fn start(prepared: &PreparedRun, recovering: &Recovering) -> (JoinSet<()>, Shortfall) {
    let (mut tasks, shortfall) = (JoinSet::new(), Shortfall::default());
    if let Some(background) = &prepared.spec.background {
        if let Some(why) = why_no_texts(&prepared.spec, prepared.system.as_ref()) {
            *shortfall.lock() = Some(format!("Background writes: skipped, because {why}."));
            return (tasks, shortfall);
        }
        *shortfall.lock() = Some("No background write succeeded.".into());
        for number in 0..background.clients {
            let writer = Writer {
                system: prepared.system.clone(),
                nodes: prepared.nodes(),
                node: number,
                gate: Gate::new(prepared, recovering),
                deadline: prepared.spec.deadline.0,
                every: Duration::from_secs_f64(background.clients as f64 / background.rate as f64),
                keys: keys(background, prepared.spec.prefill),
                bytes: background.value.0 as usize,
                is_bulk: prepared.spec.bulk_writes,
                seed: workloads::seed::derive(prepared.seed, &format!("background {number}")),
                shortfall: shortfall.clone(),
            };
            tasks.spawn(writer.run().boxed());
        }
    }
    (tasks, shortfall)
}

pub(crate) fn keys(background: &Background, prefill: Size) -> u64 {
    match background.keys {
        0 => prefill.0.div_ceil(VALUE).max(MIN_KEYS),
        keys => keys,
    }
}

/// Decides when writes outside the history may be sent: they pause with the load.
pub(crate) struct Gate {
    recovering: Recovering,
    pauses_during_recoveries: bool,
    control: Option<Arc<LoadControl>>,
}

impl Gate {
    pub fn new(prepared: &PreparedRun, recovering: &Recovering) -> Self {
        let mut rules = prepared.spec.load.iter();
        Self {
            recovering: recovering.clone(),
            pauses_during_recoveries: rules
                .any(|rule| rule.servers == RECOVERING && rule.rate == Some(0)),
            control: prepared.load_control(),
        }
    }

    /// Returns a guard to hold during a write, or `None` if the load is paused.
    pub fn enter(&self) -> Option<RwLockReadGuard<'_, ()>> {
        let writing = self
            .recovering
            .control()
            .unrecorded_writes
            .try_read()
            .ok()?;
        let is_paused = match &self.control {
            Some(control) if control.is_paused() => true,
            Some(control) if control.is_forced() => false,
            _ => self.pauses_during_recoveries && self.recovering.is_active(),
        };
        (!is_paused).then_some(writing)
    }
}

struct Writer {
    system: Arc<dyn System>,
    nodes: Vec<NodeId>,
    /// Index of the current node, modulo the number of nodes.
    node: usize,
    gate: Gate,
    deadline: Duration,
    every: Duration,
    keys: u64,
    bytes: usize,
    is_bulk: bool,
    seed: u64,
    shortfall: Shortfall,
}

impl Writer {
    async fn run(mut self) {
        let mut rng = workloads::seed::stream(self.seed, "keys");
        // Stagger the writers.
        let mut due = Instant::now() + self.every.mul_f64(rng.random());
        let mut count = 0;
        loop {
            let node = &self.nodes[self.node % self.nodes.len()];
            let Ok(mut client) = self.system.connect_writer(node, self.is_bulk).await else {
                self.next_node().await;
                continue;
            };
            loop {
                tokio::time::sleep_until(due).await;
                let earliest = Instant::now().checked_sub(MAX_BACKLOG).unwrap_or(due);
                due = due.max(earliest) + self.every;
                let Some(_writing) = self.gate.enter() else {
                    continue;
                };
                count += 1;
                let op = Op::Write {
                    key: Key::Int(PRELOAD + rng.random_range(0..self.keys) as i64),
                    value: Value::Text(filler(self.seed ^ count, self.bytes).into()),
                };
                if !matches!(client.invoke(&op, self.deadline).await, Outcome::Ok(_)) {
                    break;
                }
                self.shortfall.lock().take();
            }
            self.next_node().await;
        }
    }

    /// Switches to the next node after a pause.
    async fn next_node(&mut self) {
        self.node += 1;
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_default_to_those_of_the_prefill() {
        let count = |keys, prefill| {
            let background = Background {
                keys,
                ..Background::default()
            };
            super::keys(&background, Size(prefill))
        };
        assert_eq!(count(0, 4 << 20), 4_096);
        assert_eq!(count(0, 0), MIN_KEYS);
        assert_eq!(count(7, 4 << 20), 7);
    }

    #[test]
    fn values_have_their_length_and_differ() {
        assert_eq!(filler(1, 16).len(), 16);
        assert_eq!(filler(1, 1_000).len(), 1_000);
        assert_ne!(filler(1, 64), filler(2, 64));
    }
}
