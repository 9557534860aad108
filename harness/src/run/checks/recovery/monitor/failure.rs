//! Decides when a server is certain not to recover, rules out causes outside the store, and describes the failure.

use super::{Monitor, Server, TIME_WAIT};
use crate::exit::Result;
use crate::run::checks::disk_stops::names_disk_error;
use crate::run::checks::recovery::events::{EventKind, Finding};
use crate::run::checks::recovery::progress::{Cluster, Symptom};
use crate::run::checks::recovery::{SECOND, seconds};
use itertools::Itertools;
use nemesis::CrashLoop;
use std::time::Duration;
use systems::log_excerpt;

/// Timeout of the final request that confirms that a server is unresponsive or not ready.
const LAST_REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
/// Minimum number of failed starts that make a crash loop certain.
const MIN_FAILED_STARTS: usize = 3;
/// Minimum number of failed starts with the same error, and without a change on the disk, that make it certain at once.
const MIN_IDENTICAL_STARTS: usize = 4;
/// Words of the errors that may go away by themselves, when a lock or a lease of the server's predecessor has expired.
const TRANSIENT_WORDS: [&str; 10] = [
    "lock", "lease", "already", "busy", "again", "retry", "wait", "expir", "timeout", "timed",
];

impl Monitor<'_> {
    /// Records the servers that are certain not to recover, and returns whether there are any.
    pub(super) async fn record_failures(&self, now: u64, cluster: &Cluster) -> Result<bool> {
        let mut has_proof = false;
        for server in &self.servers {
            has_proof = has_proof
                || self.has_failed(server, now)
                    && self.uncertainty(server, now, cluster).await.is_none();
        }
        if !has_proof {
            return Ok(false);
        }
        for server in self.servers.iter().filter(|server| !self.is_exempt(server)) {
            // Servers that broke together are reported together, even if one needs another start to be certain.
            if self.keeps_exiting(server, now) || self.has_failed(server, now) {
                self.reporter
                    .record(EventKind::Failed(self.finding(server, now, cluster)))?;
            }
        }
        Ok(true)
    }

    pub(super) fn keeps_exiting(&self, server: &Server, now: u64) -> bool {
        let crash_loop = self.control.supervisor.crash_loop(&server.node, now);
        crash_loop.is_some_and(|crash_loop| crash_loop.exits.len() >= MIN_FAILED_STARTS)
    }

    fn has_failed(&self, server: &Server, now: u64) -> bool {
        let Some(crash_loop) = self.control.supervisor.crash_loop(&server.node, now) else {
            return server.progress.has_failed(now, self.stall_timeout());
        };
        let mut peers = self.servers.iter().filter(|peer| peer.node != server.node);
        let has_healthy_peers = peers.all(|peer| peer.progress.is_recovered);
        if self.settings.is_exploring
            && has_healthy_peers
            && is_stable(&crash_loop, self.free_since())
        {
            return true;
        }
        is_certain(
            &crash_loop,
            self.free_since(),
            self.settings.startup_timeout,
        )
    }

    /// Returns why the store may not be to blame for the state of this server.
    async fn uncertainty(&self, server: &Server, now: u64, cluster: &Cluster) -> Option<String> {
        let crash_loop = self.control.supervisor.crash_loop(&server.node, now);
        let is_damaged = |other: &Server| self.is_exempt(other) && !other.progress.is_recovered;
        let is_exiting = |other: &Server| {
            self.control
                .supervisor
                .crash_loop(&other.node, now)
                .is_some()
        };
        if self.is_exempt(server) {
            return Some("its data were corrupted on purpose".into());
        }
        if !cluster.commits && self.servers.iter().any(is_damaged) {
            return Some(
                "it may be waiting for a server whose data were corrupted on purpose".into(),
            );
        }
        let is_advancing = |other: &Server| {
            !other.progress.is_recovered
                && now < other.progress.stuck_since() + self.stall_timeout() / 2
        };
        let is_awaited = |other: &Server| {
            other.node != server.node && (is_exiting(other) || is_advancing(other))
        };
        if !cluster.commits && crash_loop.is_none() && self.servers.iter().any(is_awaited) {
            return Some("it may be waiting for a server that has not started".into());
        }
        let (in_force, had_disk_fault) = {
            let faults = self.control.faults.lock();
            (
                faults.in_force(),
                faults.disk_faulted.contains(server.node.as_str()),
            )
        };
        if let Some(fault) = in_force {
            return Some(format!("fault {fault} could not be healed"));
        }
        // Healing that failed at an unreachable machine may have left servers stopped for the rest of the run.
        let mut gaps = self
            .ctx
            .env
            .outages()
            .into_iter()
            .chain(self.ctx.env.tunnel_breaks());
        if crash_loop.is_none()
            && let Some(gap) = gaps.find(|gap| !gap.is_requested)
        {
            return Some(format!("the controller had no connection to {}", gap.node));
        }
        if let Some(CrashLoop {
            host_lost,
            first_error,
            ..
        }) = &crash_loop
        {
            if *host_lost {
                return Some("its machine went down or ran out of memory".into());
            }
            if !had_disk_fault && names_disk_error(first_error) {
                return Some("its disk failed, although no disk fault was injected".into());
            }
        }
        if let Some(step) = self.ctx.system.failed_steps().into_iter().next() {
            return Some(step);
        }
        if crash_loop.is_none()
            && let Some(line) = nemesis::stranded_line(self.ctx, &server.node).await
        {
            return Some(format!(
                "it waits for the repair under `snapshots.stranded`, which only the fault `lag` performs: {line}. For other faults and for `explore`, let the servers retain more of their log"
            ));
        }
        if let Some(helper) = self.ctx.system.failed_helpers().into_values().next() {
            return Some(helper.lines().next().unwrap_or_default().to_owned());
        }
        let (node, Some(process)) = (self.ctx.node(&server.node).ok()?, &server.process) else {
            return Some("its server could not be launched".into());
        };
        if let Err(error) = node.state(process).await {
            return Some(format!("its machine cannot be reached: {error}"));
        }
        // On an overloaded machine, the usual requests may all have timed out.
        if let (None, Some(monitor)) = (&crash_loop, self.ctx.system.monitor()) {
            let last_request = match server.progress.symptom() {
                Symptom::Unresponsive => monitor
                    .status(&server.node, LAST_REQUEST_TIMEOUT)
                    .await
                    .is_ok(),
                Symptom::NotReady => monitor
                    .check_ready(&server.node, LAST_REQUEST_TIMEOUT)
                    .await
                    .is_ok(),
                Symptom::NoService => self.observer.takes_a_write(LAST_REQUEST_TIMEOUT).await,
                Symptom::Stalled | Symptom::SnapshotLoop => false,
            };
            if last_request {
                return Some("it responds, although slowly".into());
            }
        }
        let disk = node.disk()?;
        let error = testbed::blocking::spawn(move || disk.probe())
            .await
            .ok()?
            .err()?;
        Some(format!("its disk still fails: {error}"))
    }

    /// Records the servers that have not recovered in time without being proved stuck.
    pub(super) async fn give_up(&self, now: u64, cluster: &Cluster) -> Result<()> {
        for server in self
            .servers
            .iter()
            .filter(|server| !server.progress.is_recovered)
        {
            let mut finding = self.finding(server, now, cluster);
            let is_advancing = now < server.progress.stuck_since() + self.stall_timeout();
            let why = match self.uncertainty(server, now, cluster).await {
                Some(uncertainty) => uncertainty,
                None if is_advancing => {
                    "it may only be slow; raise `startup-timeout` to wait longer".into()
                }
                None if !cluster.commits => "no server commits writes".into(),
                None => "it serves clients".into(),
            };
            let after = seconds(now.saturating_sub(self.free_since()));
            let state = self.describe_state(server, cluster);
            finding.description = format!(
                "had not recovered after {after} without faults: {state}. That proves no failure, since {why}"
            );
            self.reporter.record(if self.is_exempt(server) {
                EventKind::Exempt(finding)
            } else {
                EventKind::Undecided(finding)
            })?;
        }
        Ok(())
    }

    fn describe_state(&self, server: &Server, cluster: &Cluster) -> String {
        let progress = &server.progress;
        match progress.symptom() {
            Symptom::Unresponsive => "it does not respond".into(),
            Symptom::NotReady => "it is not ready".into(),
            Symptom::NoService => "no server takes writes".into(),
            Symptom::Stalled | Symptom::SnapshotLoop => format!(
                "its {} is {}, the newest is {}",
                self.observer.position_name(),
                progress.position.iter().join("/"),
                cluster.head.iter().join("/")
            ),
        }
    }

    fn finding(&self, server: &Server, now: u64, cluster: &Cluster) -> Finding {
        let progress = &server.progress;
        let mut finding = Finding {
            node: server.node.to_string(),
            last_good: server.last_good,
            first_bad: server.first_bad.unwrap_or(now),
            error: progress.latest.not_ready.as_deref().map(log_excerpt::cause),
            ..Finding::default()
        };
        if let Some(CrashLoop {
            exits, first_error, ..
        }) = self.control.supervisor.crash_loop(&server.node, now)
        {
            finding.symptom = "crash-loop".into();
            finding.description = format!(
                "exits at every start ({} times in {})",
                exits.len(),
                seconds(exits[exits.len() - 1] - exits[0])
            );
            finding.error = Some(log_excerpt::cause(&first_error));
            finding.first_bad = finding
                .first_bad
                .min(exits[0])
                .max(exits[0].min(self.free_since()));
            finding.last_good = finding.last_good.min(finding.first_bad);
            return finding;
        }
        let duration = seconds(now.saturating_sub(progress.stuck_since()));
        let state = self.describe_state(server, cluster);
        let (symptom, description) = match progress.symptom() {
            Symptom::Unresponsive => ("unresponsive", format!("has not responded for {duration}")),
            Symptom::NotReady => (
                "not-ready",
                format!("has not become ready in {duration} while the others commit"),
            ),
            Symptom::NoService => (
                "no-service",
                format!("has made no progress and no server has taken a write for {duration}"),
            ),
            Symptom::Stalled => (
                "stalled",
                format!("has made no progress for {duration} while the others commit ({state})"),
            ),
            Symptom::SnapshotLoop => (
                "snapshot-loop",
                format!(
                    "has installed {} snapshots in {duration} and never follows the log ({state})",
                    progress.snapshots
                ),
            ),
        };
        (finding.symptom, finding.description) = (symptom.into(), description);
        finding
    }
}

/// Returns whether the exits since the end of the last fault prove that a server will never start.
fn is_certain(crash_loop: &CrashLoop, free_since: u64, startup_timeout: u64) -> bool {
    // A correct server may refuse to start for a while, until a lease or a lock of its predecessor has expired.
    let is_port_busy = (crash_loop.first_error.to_lowercase()).contains("address already in use");
    let timeout = startup_timeout.max(5 * SECOND) + if is_port_busy { TIME_WAIT } else { 0 };
    let exits = Vec::from_iter(crash_loop.exits.iter().filter(|exit| **exit >= free_since));
    // Only a start after the timeout proves a failure. An earlier one may take long to exit, or be noticed late.
    exits.len() >= MIN_FAILED_STARTS && crash_loop.last_start >= exits[0] + timeout
}

/// Returns whether the exits since the end of the last fault are so alike that time will not change them.
fn is_stable(crash_loop: &CrashLoop, free_since: u64) -> bool {
    let cause = log_excerpt::cause(&crash_loop.first_error).to_lowercase();
    let mut words = cause.split(|letter: char| !letter.is_alphabetic());
    let may_pass = words.any(|word| TRANSIENT_WORDS.iter().any(|stem| word.starts_with(stem)));
    let exits = crash_loop.exits.iter().filter(|exit| **exit >= free_since);
    !may_pass && exits.count().min(crash_loop.identical_exits) >= MIN_IDENTICAL_STARTS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identical_exits_prove_a_crash_loop_at_once_unless_their_error_may_go_away() {
        for (exits_s, identical_exits, error, expected) in [
            ([10, 11, 12, 13], 4, "corrupt block", true),
            ([10, 11, 12, 13], 3, "corrupt block", false),
            ([9, 11, 12, 13], 4, "corrupt block", false),
            ([10, 11, 12, 13], 4, "the directory is locked", false),
            ([10, 11, 12, 13], 4, "Lease held by another", false),
            ([10, 11, 12, 13], 4, "Address already in use", false),
        ] {
            let crash_loop = CrashLoop {
                exits: exits_s.map(|s| s * SECOND).into(),
                identical_exits,
                first_error: error.into(),
                ..CrashLoop::default()
            };
            assert_eq!(is_stable(&crash_loop, 10 * SECOND), expected, "{error}");
        }
    }

    #[test]
    fn a_crash_loop_is_certain_after_three_exits_without_faults_and_a_start_after_the_timeout() {
        for (exits_s, last_start_s, error, expected) in [
            (&[10, 11, 26][..], 25, "bad manifest", true),
            (&[10, 26], 25, "bad manifest", false),
            (&[10, 11, 40], 24, "bad manifest", false),
            (&[1, 2, 3, 26], 25, "bad manifest", false),
            (&[10, 11, 26], 25, "Address already in use", false),
            (&[10, 11, 86], 85, "Address already in use", true),
        ] {
            let crash_loop = CrashLoop {
                exits: exits_s.iter().map(|s| s * SECOND).collect(),
                last_start: last_start_s * SECOND,
                first_error: error.into(),
                ..CrashLoop::default()
            };
            assert_eq!(
                is_certain(&crash_loop, 10 * SECOND, 15 * SECOND),
                expected,
                "{exits_s:?} {error}"
            );
        }
    }
}
