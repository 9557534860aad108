//! Measures how long a follower takes to catch up after it was down (`--after lag`), while the writes go on at the user's rate.
//!
//! This is for a fixed `--downtime`. Otherwise a run lags the follower until the log is compacted.

use super::{KILL_TIMEOUT, POLL_INTERVAL, Restarts, nominal_time, overwrites, status};
use crate::exit::{Failure, Result};
use crate::progress::Progress;
use crate::run::load::maintenance::Maintenance;
use crate::run::load::prefill::Writes;
use crate::run::observe::catch_up::Marker;
use crate::run::observe::requests::Requests;
use crate::run::prepare::ValidatedTest;
use crate::run::{replication, servers};
use crate::spec::link::Link;
use results::experiment::{Design, Metric, Trial};
use results::measure::{InStep, MIN_LOOP_INSTALLS, Race};
use results::{Measurement, Replication};
use std::time::Duration;
use systems::System;
use testbed::NodeId;
use testbed::page_cache::PageCache;
use tokio::time::{Instant, sleep, timeout};
use workloads::seed::derive;

/// Counters in a status may be this old.
const COUNTER_DELAY: Duration = Duration::from_secs(1);
/// Maximum number of bytes of a server's log that are searched for a snapshot transfer.
const MAX_LOG_BYTES: u64 = 4 << 20;

/// The absence of a follower.
pub struct Absence<'a> {
    pub design: &'a Design,
    pub seconds: f64,
    pub seed: u64,
    /// The number of the round, from 1.
    pub round: u32,
    /// Maximum time to catch up.
    pub limit: Duration,
}

impl Restarts {
    /// Adds the time from the follower's start until it has caught up, whether it needed a snapshot, and its margin.
    pub async fn catch_up(
        &self,
        checked: &ValidatedTest,
        absence: &Absence<'_>,
        progress: &Progress,
        trial: &mut Trial,
    ) -> Result<()> {
        let (system, environment) = (checked.system.as_ref(), self.environment().clone());
        self.settle(checked).await;
        let leader = self
            .leader(system)
            .await
            .ok_or_else(|| Failure::harness("no server responds"))?
            .0;
        let follower = environment
            .nodes()
            .iter()
            .rfind(|node| *node.id() != leader);
        let follower = follower.ok_or_else(|| Failure::usage("--after lag needs a follower"))?;
        servers::kill(system, follower.as_ref(), KILL_TIMEOUT).await?;
        // Checkpoints depend on the number of writes, so the absence is replayed at full speed.
        let count = (absence.seconds * absence.design.writes_per_s) as u64;
        let writes = overwrites(checked, count, absence.seed);
        let load = self.send(system, &writes, Duration::from_secs_f64(absence.seconds));
        let maintenance = Maintenance::new(system, &checked.spec, progress)
            .with_max_period(super::tail::MAX_MAINTENANCE_PERIOD);
        maintenance
            .run_during(|| nominal_time(&writes, absence.design), load)
            .await?;
        self.await_idle(checked).await;
        let index = self
            .leader(system)
            .await
            .and_then(|(_, status)| status.applied);
        let marker = match index {
            Some(_) => None,
            None => Some(self.write_marker(system, &leader, absence).await?),
        };

        self.prepare_disk(follower, PageCache::Cold).await?;
        let mut logs = Vec::new();
        for log in servers::require(system)?.processes().logs(follower.id()) {
            logs.push((follower.bytes(&log).await.unwrap_or(0), log));
        }
        self.limit_links(checked)?;
        let rate = absence.design.writes_per_s;
        let count = (absence.limit.as_secs_f64() * rate).ceil() as u64;
        let writes = Writes {
            rate: Some(rate),
            ..overwrites(checked, count, derive(absence.seed, "catch-up"))
        };
        let start = Instant::now();
        servers::require(system)?.start(follower.id()).await?;
        let mut seen = Follower::new(follower.id(), start);
        let catching_up = async {
            if let Some(index) = index {
                return seen.until_in_step(system, &leader, index).await;
            }
            if let Some(marker) = &marker {
                marker.await_on(follower.id()).await;
            }
            Some(start.elapsed())
        };
        let measuring = async {
            let caught_up = timeout(absence.limit, catching_up).await;
            writes.ends_at.get_or_init(Instant::now);
            caught_up
        };
        let (caught_up, sent) = tokio::join!(measuring, self.send(system, &writes, absence.limit));
        // The next trial may have to load a state.
        if checked.spec.link.is_some() {
            Link::default().apply(environment.as_ref())?;
        }
        sent?;
        let waited = match caught_up {
            Ok(Some(time)) => Measurement::Measured(time.as_secs_f64()),
            Ok(None) => Measurement::AtLeast(start.elapsed().as_secs_f64()),
            // It may have been in step for just too short a time.
            Err(_) => {
                Measurement::AtLeast(absence.limit.saturating_sub(InStep::HOLD).as_secs_f64())
            }
        };

        sleep(COUNTER_DELAY).await;
        let installed = status(system, follower.id())
            .await
            .and_then(|status| status.snapshots_installed);
        let patterns = system
            .snapshots()
            .map(|snapshots| snapshots.rules().installed);
        let mut text = String::new();
        for (offset, log) in &logs {
            let added = follower.read(log, Some(*offset), MAX_LOG_BYTES).await;
            text += &String::from_utf8_lossy(&added.unwrap_or_default());
        }
        let logged = patterns
            .filter(|patterns| !patterns.is_empty())
            .map(|patterns| patterns.iter().any(|pattern| text.contains(pattern)));

        let has_installed = installed.map(|count| count > 0).or(logged);
        trial.add(Metric::CatchUp, waited);
        trial.add_value(Metric::Transfers, has_installed.map(f64::from));
        if let Some(replication) = replication::conditions(&checked.spec, system) {
            let mut race = seen.race();
            if has_installed == Some(true) && waited.is_measured() {
                race.install_s = race.install_s.or(waited.value());
            }
            let is_loop =
                !waited.is_measured() && seen.installed_at.len() as u64 >= MIN_LOOP_INSTALLS;
            let replication = Replication {
                writes_per_s: rate,
                ..replication
            };
            trial.add_race(replication, &race, is_loop);
        }
        Ok(())
    }

    /// Writes the marker by which the catch-up of a store without a log index is seen.
    async fn write_marker<'a>(
        &self,
        system: &'a dyn System,
        leader: &NodeId,
        absence: &Absence<'_>,
    ) -> Result<Marker<'a>> {
        let requests = Requests::choose(|op| system.supports(op), &[]);
        let marker = requests
            .and_then(|requests| Marker::new(system, requests, absence.round, POLL_INTERVAL));
        let marker = marker.ok_or_else(|| {
            Failure::usage(format!(
                "--after lag cannot tell when a follower of {} has caught up. Add `applied` under `server.status.reports`, or \
                 `local-reads` (docs/description.md)",
                system.name()
            ))
        })?;
        let written = timeout(absence.limit, marker.write(std::slice::from_ref(leader))).await;
        written.map_err(|_| Failure::harness(format!("{leader} accepts no writes")))?;
        Ok(marker)
    }
}

/// A follower that has just been started. Times are in nanoseconds since its start.
struct Follower<'a> {
    node: &'a NodeId,
    start: Instant,
    /// When it first responded, and when each of its installs was counted.
    returned_at: Option<u64>,
    installed_at: Vec<u64>,
    /// The leader's applied index over time.
    heads: Vec<(u64, u64)>,
}

impl<'a> Follower<'a> {
    fn new(node: &'a NodeId, start: Instant) -> Self {
        Self {
            node,
            start,
            returned_at: None,
            installed_at: Vec::new(),
            heads: Vec::new(),
        }
    }

    fn now(&self) -> u64 {
        self.start.elapsed().as_nanos() as u64
    }

    /// Returns the time until it stays in step with the leader, or `None` if it is in a loop. The caller must set a timeout.
    async fn until_in_step(
        &mut self,
        system: &dyn System,
        leader: &NodeId,
        goal: u64,
    ) -> Option<Duration> {
        let mut in_step = InStep::new(goal);
        let mut first_count = None;
        // The last of three installs may still be the one that succeeds.
        while self.installed_at.len() as u64 <= MIN_LOOP_INSTALLS {
            let own = status(system, self.node).await;
            let now = self.now();
            if let Some(own) = own {
                self.returned_at.get_or_insert(now);
                let count = own.snapshots_installed.unwrap_or(0);
                let installs = count.saturating_sub(*first_count.get_or_insert(count));
                if installs as usize > self.installed_at.len() {
                    self.installed_at.resize(installs as usize, now);
                }
                in_step.observe(now, own.applied.unwrap_or(0), installs);
            }
            if let Some(end) = in_step.end(now) {
                return Some(Duration::from_nanos(end));
            }
            let head = status(system, leader).await;
            if let Some(applied) = head.and_then(|status| status.applied) {
                self.heads.push((self.now(), applied));
                in_step.observe_other(self.now(), leader.as_str(), applied);
            }
            sleep(POLL_INTERVAL).await;
        }
        None
    }

    fn race(&self) -> Race {
        Race {
            install_s: Race::install_time_s(
                self.returned_at.unwrap_or_default(),
                &self.installed_at,
            ),
            entries_per_s: Race::growth_per_s(&self.heads),
            retained_entries: None,
        }
    }
}
