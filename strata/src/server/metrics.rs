//! `GET /metrics`: the server's status in the Prometheus text format.

use super::http::AppState;
use crate::api::Status;
use axum::extract::State;
use std::sync::atomic::Ordering;

struct Metric {
    name: &'static str,
    /// The `# HELP` and `# TYPE` lines.
    head: &'static str,
    value: fn(&AppState, &Status) -> f64,
}

/// Declares metrics. Each line has the type, the name without `strata_`, the value and the help text.
macro_rules! metrics {
    ($app:ident, $status:ident: $($kind:ident $name:ident = $value:expr, $help:literal;)*) => {
        &[$(Metric {
            name: concat!("strata_", stringify!($name)),
            head: concat!(
                "# HELP strata_", stringify!($name), " ", $help, "\n",
                "# TYPE strata_", stringify!($name), " ", stringify!($kind), "\n",
            ),
            value: |$app, $status| {
                let _ = ($app, $status);
                $value as f64
            },
        }),*]
    };
}

const SERVER_METRICS: &[Metric] = metrics! { app, status:
    gauge requests_waiting = app.waiting.count(), "requests in progress";
    gauge request_body_bytes = app.bodies.used_bytes(), "memory of the request bodies that count towards the limit";
    gauge client_connections = app.slots.taken(), "open client connections";
    gauge client_connections_limit = app.slots.limit, "maximum number of client connections";
    gauge uptime_ms = status.uptime_ms, "time since startup";
    counter client_connections_refused_total = app.slots.refused.load(Ordering::Relaxed),
        "client connections rejected because the limit was reached";
    counter client_connections_displaced_total = app.slots.displaced.load(Ordering::Relaxed),
        "idle connections that were closed to make room";
};

const SHARD_METRICS: &[Metric] = metrics! { app, status:
    gauge term = status.term, "current term";
    gauge is_leader = u8::from(status.role == "leader"), "1 if this server is the leader";
    gauge abstains = u8::from(status.abstains.is_some()), "1 if this server started without data and does not vote yet";
    gauge commit_index = status.commit, "last committed log index";
    gauge applied_index = status.applied, "last applied log index";
    gauge first_index = status.first_index, "first log index that is kept";
    gauge last_index = status.last_index, "last log index";
    gauge keys = status.keys, "number of keys";
    gauge checkpoint_index = status.checkpoint.index, "log index of the newest checkpoint";
    gauge checkpoint_bytes = status.checkpoint.bytes, "size of the newest checkpoint";
    gauge checkpoint_last_ms = status.checkpoint.last_duration_ms, "duration of the last checkpoint";
    gauge checkpoint_chain_files = status.checkpoint.chain.len(), "files in the checkpoint chain";
    gauge checkpoint_chain_bytes = status.checkpoint.chain_bytes, "size of the checkpoint chain";
    gauge checkpoint_longest_pause_us = status.checkpoint.longest_pause_us,
        "longest pause of the state machine for a checkpoint, in microseconds";
    gauge bytes = status.bytes, "bytes of keys and values";
    gauge bytes_in_memory = status.bytes_in_memory, "bytes of the state's pages that are in memory";
    gauge voters = status.members.voters.len(), "members that vote";
    gauge learners = status.members.learners.len(), "members that do not vote";
    gauge archive_lag_ms = status.archive.lag_ms, "time span of the writes that would be lost if all servers were lost";
    gauge archive_lag_entries = status.archive.lag_entries, "log entries that would be lost if all servers were lost";
    gauge archive_index = status.archive.index,
        "last log index that can be restored from the archive; 0 on followers";
    counter checkpoints_total = status.checkpoint.written, "checkpoints written";
    counter snapshots_installed_total = status.install.installed, "snapshots installed from leaders";
    counter checkpoint_written_bytes_total = status.checkpoint.bytes_written, "bytes of checkpoints written";
    counter checkpoint_changed_bytes_total = status.checkpoint.bytes_changed,
        "bytes of pages that had changed between checkpoints";
    counter checkpoints_deferred_total = status.checkpoint.deferred,
        "checkpoints deferred because too little had changed";
    counter snapshots_installed_delta_total = status.install.installed_delta,
        "delta snapshots installed";
    counter snapshot_sent_bytes_total = status.install.bytes_sent, "snapshot bytes sent";
    counter snapshot_resent_bytes_total = status.install.bytes_resent, "snapshot bytes retransmitted";
    counter snapshots_sent_total = status.install.sent, "snapshot transfers started";
    counter archive_failures_total = status.archive.failures, "failed archive operations";
    counter archive_gaps_total = status.archive.gaps, "times that the log was compacted before it was archived";
    counter archive_checkpoint_bytes_total = status.archive.checkpoint_bytes, "bytes of checkpoints archived";
    counter archive_log_bytes_total = status.archive.log_bytes, "bytes of log archived";
    counter snapshot_received_bytes_total = status.install.bytes_received, "snapshot bytes received";
};

pub async fn metrics(State(app): State<AppState>) -> String {
    let status = app.shared.status();
    let mut text = String::new();
    for Metric { name, head, value } in SERVER_METRICS {
        text += &format!("{head}{name} {}\n", value(&app, &status));
    }
    for Metric { name, head, value } in SHARD_METRICS {
        text += head;
        // With a single shard, there is no shard label.
        if status.shards.is_empty() {
            text += &format!("{name} {}\n", value(&app, &status));
        }
        for (shard, status) in status.shards.iter().enumerate() {
            text += &format!("{name}{{shard=\"{shard}\"}} {}\n", value(&app, status));
        }
    }
    let mut phases = |label: &str, status: &Status| {
        for (phase, ms) in &status.recovery.phases_ms {
            text += &format!("strata_recovery_ms{{{label}phase=\"{phase}\"}} {ms}\n");
        }
    };
    if status.shards.is_empty() {
        phases("", &status);
    }
    for (shard, status) in status.shards.iter().enumerate() {
        phases(&format!("shard=\"{shard}\","), status);
    }
    text
}
