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
use rand_distr::Zipf;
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
/// A prime above any number of keys, so that multiplying by it permutes them.
const SPREADING_PRIME: u128 = 11_400_714_819_323_198_549;

/// Interval at which the achieved rate is sampled.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// A rate is reported only if it was measured for this long.
const MIN_MEASURED_TIME: Duration = Duration::from_secs(2);
/// Below this share of the requested rate, the store was not tested under the requested load.
const MIN_RATE_SHARE: f64 = 0.5;

/// What the writers have achieved.
#[derive(Default)]
pub(crate) struct Tally {
    /// Why no writer was started.
    skipped: Option<String>,
    acknowledged: u64,
    /// The time in which no fault was in force, all servers had recovered and the load was not paused.
    undisturbed_time: Duration,
    undisturbed_writes: u64,
}

impl Tally {
    /// Returns the acknowledged writes per second while nothing disturbed them, if that was long enough.
    pub fn rate(&self) -> Option<f64> {
        (self.undisturbed_time >= MIN_MEASURED_TIME)
            .then(|| self.undisturbed_writes as f64 / self.undisturbed_time.as_secs_f64())
    }

    /// Returns a sentence if the store got no background write.
    pub fn absence(&self) -> Option<String> {
        match &self.skipped {
            Some(why) => Some(format!("Background writes: skipped, because {why}.")),
            None if self.acknowledged == 0 => Some("No background write succeeded.".into()),
            None => None,
        }
    }

    /// Returns a sentence if the store got far fewer writes than were requested.
    pub fn shortfall(&self, requested: &Background) -> Option<String> {
        let rate = self.rate()?;
        // Each writer may have been just before its next write when the measurement ended.
        let writes = (self.undisturbed_writes + requested.clients as u64) as f64;
        let due = requested.rate as f64 * self.undisturbed_time.as_secs_f64();
        (writes < MIN_RATE_SHARE * due).then(|| {
            format!(
                "Background writes: only {rate:.0} of {} a second were acknowledged between the faults. Raise \
                 `background.clients`, or lower `background.rate`.",
                requested.rate
            )
        })
    }
}

/// Starts the writers that the spec requests. They stop when the returned set is dropped.
pub(crate) fn start(
    prepared: &PreparedRun,
    recovering: &Recovering,
) -> (JoinSet<()>, Arc<Mutex<Tally>>) {
    let (mut tasks, tally) = (JoinSet::new(), Arc::<Mutex<Tally>>::default());
    if let Some(background) = &prepared.spec.background {
        if let Some(why) = why_no_texts(&prepared.spec, prepared.system.as_ref()) {
            tally.lock().skipped = Some(why.to_string());
            return (tasks, tally);
        }
        tasks.spawn(measure_rate(Gate::new(prepared, recovering), tally.clone()).boxed());
        for number in 0..background.clients {
            let writer = Writer {
                system: prepared.system.clone(),
                nodes: prepared.nodes(),
                node: number,
                gate: Gate::new(prepared, recovering),
                deadline: prepared.spec.deadline.0,
                every: Duration::from_secs_f64(background.clients as f64 / background.rate as f64),
                keys: keys(background, prepared.spec.prefill),
                skew: background.skew,
                bytes: background.value.0 as usize,
                is_bulk: prepared.spec.bulk_writes,
                seed: workloads::seed::derive(prepared.seed, &format!("background {number}")),
                tally: tally.clone(),
            };
            tasks.spawn(writer.run().boxed());
        }
    }
    (tasks, tally)
}

/// Adds up the intervals in which nothing disturbs the writers, and their writes.
async fn measure_rate(gate: Gate, tally: Arc<Mutex<Tally>>) {
    let is_undisturbed = || gate.recovering.control().has_verified() && gate.enter().is_some();
    loop {
        let before = tally.lock().acknowledged;
        let (start, was_undisturbed) = (Instant::now(), is_undisturbed());
        tokio::time::sleep(SAMPLE_INTERVAL).await;
        if was_undisturbed && is_undisturbed() {
            let mut tally = tally.lock();
            tally.undisturbed_time += start.elapsed();
            tally.undisturbed_writes += tally.acknowledged - before;
        }
    }
}

pub(crate) fn keys(background: &Background, prefill: Size) -> u64 {
    match background.keys {
        0 => prefill.0.div_ceil(VALUE).max(MIN_KEYS),
        keys => keys,
    }
}

/// Draws one of `keys` keys from a Zipf distribution. The frequent ones are spread over the range, as they are in real data.
pub(crate) fn skewed_key(rng: &mut impl RngExt, keys: u64, skew: f64) -> u64 {
    let zipf = Zipf::new(keys as f64, skew).expect("the spec has been validated");
    let rank = rng.sample(zipf) as u128 - 1;
    (rank * SPREADING_PRIME % u128::from(keys)) as u64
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
    skew: Option<f64>,
    bytes: usize,
    is_bulk: bool,
    seed: u64,
    tally: Arc<Mutex<Tally>>,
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
                let key = match self.skew {
                    Some(skew) => skewed_key(&mut rng, self.keys, skew),
                    None => rng.random_range(0..self.keys),
                };
                let op = Op::Write {
                    key: Key::Int(PRELOAD + key as i64),
                    value: Value::Text(filler(self.seed ^ count, self.bytes).into()),
                };
                if !matches!(client.invoke(&op, self.deadline).await, Outcome::Ok(_)) {
                    break;
                }
                self.tally.lock().acknowledged += 1;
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
    fn only_a_large_shortfall_over_enough_time_is_reported() {
        let is_short = |rate, writes, seconds| {
            let tally = Tally {
                undisturbed_time: Duration::from_secs(seconds),
                undisturbed_writes: writes,
                ..Tally::default()
            };
            tally
                .shortfall(&Background {
                    rate,
                    clients: 2,
                    ..Background::default()
                })
                .is_some()
        };
        assert!(is_short(1_000, 600, 10) && is_short(1_000, 4_900, 10));
        assert!(!is_short(1_000, 5_000, 10) && !is_short(1_000, 60, 1) && !is_short(1, 0, 3));
    }

    #[test]
    fn skewed_keys_follow_a_power_law_and_reach_every_key() {
        let mut rng = workloads::seed::stream(1, "keys");
        let mut counts = [0; 10];
        for _ in 0..29_290 {
            counts[skewed_key(&mut rng, 10, 1.0) as usize] += 1;
        }
        counts.sort_unstable();
        for (rank, count) in (1..).zip(counts.into_iter().rev()) {
            let expected = 10_000 / rank;
            assert!(i32::abs(count - expected) < expected / 10, "{counts:?}");
        }
    }

    #[test]
    fn values_have_their_length_and_differ() {
        assert_eq!(filler(1, 16).len(), 16);
        assert_eq!(filler(1, 1_000).len(), 1_000);
        assert_ne!(filler(1, 64), filler(2, 64));
    }
}
