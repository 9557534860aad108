//! Summarizes the probes and status samples of the last few seconds, so that callers can wait until service is back to
//! its level before a fault.

use super::Observation;
use parking_lot::Mutex;
use results::observe::{Probe, Sample};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// How long observations are retained. All times are in nanoseconds.
const RETENTION: u64 = 4_000_000_000;
/// Tolerated lag of a follower. It learns of a commit with the leader's next message, and is polled at a different
/// time.
const TOLERATED_LAG: u64 = 250_000_000;
/// Minimum commit rate of a steady cluster, as a fraction of the baseline.
const MIN_RATE_FRACTION: f64 = 0.8;
/// Maximum median latency of a steady cluster, as a multiple of the baseline. `LATENCY_SLACK` is added to the result.
const MAX_LATENCY_FACTOR: f64 = 1.5;
const LATENCY_SLACK: u64 = 2_000_000;

/// The recent observations. Clones are cheap and share their state.
#[derive(Clone, Default)]
pub struct Recent(Arc<Mutex<Observations>>);

#[derive(Default)]
struct Observations {
    /// Latency above which a probe counts as failed, as in the run's metrics.
    slow_threshold: Option<Duration>,
    /// For each probe: its completion time, its latency, and whether it succeeded in time.
    probes: VecDeque<(u64, u64, bool)>,
    /// Pairs of a time and the highest commit index of any server until then.
    commits: VecDeque<(u64, u64)>,
    newest: BTreeMap<String, Sample>,
    /// When the last successful probe of each node was sent, and the last successful write of any.
    served_at: BTreeMap<String, u64>,
    written_at: Option<u64>,
    /// When each node's last acknowledged write, of any prober, was sent and was acknowledged.
    writes: BTreeMap<String, (u64, u64)>,
    /// A leader that is cut off, whose acknowledgements do not show that the service is up.
    isolated_leader: Option<String>,
    /// Whether any server has reported an applied index.
    has_indexes: bool,
}

/// The level of service during an interval.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ServiceLevel {
    /// Whether there were probes, and all of them succeeded in time.
    pub served: bool,
    /// Median probe latency in nanoseconds.
    pub median: u64,
    /// Entries committed per second, or `None` if the servers report no commit index.
    pub entries: Option<f64>,
}

impl Recent {
    pub fn late_after(slow_threshold: Duration) -> Self {
        Self(Arc::new(Mutex::new(Observations {
            slow_threshold: Some(slow_threshold),
            ..Observations::default()
        })))
    }

    pub fn observe(&self, observation: &Observation) {
        match observation {
            Observation::Probe(probe) => self.0.lock().probe(probe),
            Observation::Sample(sample) => self.0.lock().sample(sample),
        }
    }

    /// Returns the newest status sample of a node.
    pub(crate) fn newest(&self, node: &str) -> Option<Sample> {
        self.0.lock().newest.get(node).cloned()
    }

    pub(crate) fn all_newest(&self) -> Vec<Sample> {
        self.0.lock().newest.values().cloned().collect()
    }

    /// Returns when the last probe that this node served was sent.
    pub(crate) fn served_at(&self, node: &str) -> Option<u64> {
        self.0.lock().served_at.get(node).copied()
    }

    /// Returns when the last successful write of a probe was sent.
    pub(crate) fn written_at(&self) -> Option<u64> {
        self.0.lock().written_at
    }

    /// Takes note of a write that is not one of the regular probes.
    pub(crate) fn observe_write(&self, probe: &Probe) {
        self.0.lock().write(probe);
    }

    pub(crate) fn set_isolated_leader(&self, node: Option<String>) {
        self.0.lock().isolated_leader = node;
    }

    /// Returns the node that acknowledged the last write, and when it did.
    pub(crate) fn last_write(&self) -> Option<(String, u64)> {
        let observations = self.0.lock();
        let writes = observations.writes.iter();
        let writes =
            writes.filter(|(node, _)| Some(*node) != observations.isolated_leader.as_ref());
        let (node, (_, done)) = writes.max_by_key(|(_, (_, done))| *done)?;
        Some((node.clone(), *done))
    }

    /// Returns whether any node has acknowledged a write that was sent after `since`.
    pub(crate) fn has_written(&self, since: u64) -> bool {
        let observations = self.0.lock();
        observations.writes.values().any(|(sent, _)| *sent >= since)
    }

    /// Returns whether a node other than `removed` has acknowledged a write that was sent after `since`.
    pub(crate) fn has_failed_over(&self, removed: &str, since: u64) -> bool {
        let observations = self.0.lock();
        (observations.writes.iter()).any(|(node, (sent, _))| node != removed && *sent >= since)
    }

    pub(crate) fn has_indexes(&self) -> bool {
        self.0.lock().has_indexes
    }

    /// Returns the node that reports being the leader in the highest term.
    pub fn leader(&self) -> Option<String> {
        let observations = self.0.lock();
        let samples = observations.newest.values();
        let leaders = samples.filter(|sample| sample.up && sample.role == "leader");
        let newest = leaders.max_by_key(|sample| sample.term);
        newest.map(|sample| sample.node.clone())
    }

    /// Returns the level of service between two times, which must be within the last four seconds.
    pub fn level(&self, from: u64, to: u64) -> ServiceLevel {
        let observations = self.0.lock();
        let probes = observations.probes.iter();
        let probes: Vec<_> = probes
            .filter(|(done, ..)| (from..to).contains(done))
            .collect();
        let mut latency: Vec<u64> = probes.iter().map(|(_, latency, _)| *latency).collect();
        latency.sort_unstable();
        let within = |(time, _): &&(u64, u64)| (from..to).contains(time);
        let first = observations.commits.iter().find(within);
        let last = observations.commits.iter().rfind(within);
        let entries = first.zip(last).filter(|(first, last)| last.0 > first.0);
        ServiceLevel {
            served: !probes.is_empty() && probes.iter().all(|(_, _, served)| *served),
            median: latency.get(latency.len() / 2).copied().unwrap_or_default(),
            entries: entries
                .map(|(first, last)| (last.1 - first.1) as f64 * 1e9 / (last.0 - first.0) as f64),
        }
    }

    /// Returns whether every server responds and has applied everything that was committed a moment ago.
    pub fn is_caught_up(&self, now: u64) -> bool {
        let observations = self.0.lock();
        let before = |(time, _): &&(u64, u64)| *time + TOLERATED_LAG <= now;
        let goal = observations
            .commits
            .iter()
            .rfind(before)
            .map(|(_, commit)| *commit);
        let mut servers = observations.newest.values();
        servers.all(|server| server.up && (server.applied.is_none() || server.applied >= goal))
    }
}

impl Observations {
    fn write(&mut self, probe: &Probe) {
        if probe.ok && probe.write {
            let (sent, done) = self.writes.entry(probe.node.clone()).or_default();
            (*sent, *done) = (probe.sent.max(*sent), probe.done.max(*done));
        }
    }

    fn probe(&mut self, probe: &Probe) {
        self.write(probe);
        if probe.ok {
            self.served_at.insert(probe.node.clone(), probe.sent);
            self.written_at = self.written_at.max(probe.write.then_some(probe.sent));
        }
        let latency = probe.done.saturating_sub(probe.intended);
        let served = probe.ok
            && Duration::from_nanos(latency)
                <= self
                    .slow_threshold
                    .unwrap_or(systems::DEFAULT_SLOW_RESPONSE);
        self.probes.push_back((probe.done, latency, served));
        let is_old = |(done, ..): &mut (u64, u64, bool)| *done + RETENTION < probe.done;
        while self.probes.pop_front_if(is_old).is_some() {}
    }

    fn sample(&mut self, sample: &Sample) {
        self.has_indexes |= sample.applied.is_some();
        let highest = self.commits.back().map_or(0, |(_, commit)| *commit);
        if let Some(commit) = sample.commit {
            self.commits.push_back((sample.time, commit.max(highest)));
        }
        let is_old = |(time, _): &mut (u64, u64)| *time + RETENTION < sample.time;
        while self.commits.pop_front_if(is_old).is_some() {}
        self.newest.insert(sample.node.clone(), sample.clone());
    }
}

impl ServiceLevel {
    /// Returns whether this level is nearly as good as the baselines in `before`. Their median is used, so that one
    /// baseline measured just after a recovery does not lower the requirement.
    pub fn is_as_good_as(&self, before: &[ServiceLevel]) -> bool {
        let mut medians: Vec<u64> = before.iter().map(|level| level.median).collect();
        medians.sort_unstable();
        let mut rates: Vec<f64> = before.iter().filter_map(|level| level.entries).collect();
        rates.sort_by(f64::total_cmp);
        let median = medians.get(medians.len() / 2).copied();
        let latency_recovered = median.is_none_or(|median| {
            self.median <= (median as f64 * MAX_LATENCY_FACTOR) as u64 + LATENCY_SLACK
        });
        let rate = rates.get(rates.len() / 2).copied();
        let throughput_recovered =
            rate.is_none_or(|rate| self.entries.unwrap_or_default() >= MIN_RATE_FRACTION * rate);
        self.served && latency_recovered && throughput_recovered
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use results::observe::{Connection, ServerStatus};

    const MS: u64 = 1_000_000;

    /// Feeds one second of observations: a probe every 20 ms and a status sample every 10 ms.
    fn feed_second(recent: &Recent, from_ms: u64, latency_ms: u64, entries_per_ms: u64) {
        for at in (from_ms..from_ms + 1_000).step_by(10) {
            if at % 20 == 0 {
                recent.observe(&Observation::Probe(Probe {
                    intended: at * MS,
                    sent: at * MS,
                    done: (at + latency_ms) * MS,
                    node: "n1".into(),
                    connection: Connection::New,
                    write: true,
                    ok: latency_ms < 500,
                    error: None,
                }));
            }
            let commit = Some(at.min(from_ms) * 2 + (at - from_ms) * entries_per_ms);
            recent.observe(&Observation::Sample(Box::new(Sample {
                time: at * MS,
                node: "n1".into(),
                up: true,
                status: ServerStatus {
                    commit,
                    applied: commit,
                    ..ServerStatus::default()
                },
                ..Sample::default()
            })));
        }
    }

    fn level(recent: &Recent, from_ms: u64) -> ServiceLevel {
        recent.level((from_ms + 300) * MS, (from_ms + 990) * MS)
    }

    #[test]
    fn higher_latency_or_lower_throughput_is_below_the_baseline() {
        let recent = Recent::default();
        feed_second(&recent, 0, 3, 2);
        let before = level(&recent, 0);
        assert_eq!((before.served, before.median), (true, 3 * MS));
        assert!((before.entries.unwrap() - 2_000.0).abs() < 1.0);
        for (at, (latency_ms, entries_per_ms, good)) in
            [(4, 2, true), (9, 2, false), (3, 1, false), (600, 2, false)]
                .into_iter()
                .enumerate()
        {
            let recent = Recent::default();
            let from_ms = (at as u64 + 1) * 1_000;
            feed_second(&recent, from_ms, latency_ms, entries_per_ms);
            let now = level(&recent, from_ms);
            assert_eq!(now.is_as_good_as(&[before]), good, "{latency_ms}: {now:?}");
        }
    }

    #[test]
    fn a_server_that_lacks_entries_has_not_caught_up() {
        let recent = Recent::default();
        feed_second(&recent, 0, 3, 2);
        assert!(recent.is_caught_up(1_000 * MS));
        let mut behind = Sample {
            time: 1_000 * MS,
            node: "n2".into(),
            up: true,
            ..Sample::default()
        };
        behind.status.applied = Some(100);
        recent.observe(&Observation::Sample(Box::new(behind.clone())));
        assert!(!recent.is_caught_up(1_000 * MS));
        behind.status.applied = Some(1_900);
        recent.observe(&Observation::Sample(Box::new(behind)));
        assert!(recent.is_caught_up(1_000 * MS));
    }
}
