//! `GET /metrics`: what a server says of itself, in the text format of Prometheus.

use super::http::Door;
use crate::api::Status;
use axum::extract::State;
use std::sync::atomic::Ordering;

struct Metric {
    name: &'static str,
    /// The lines before its values.
    head: &'static str,
    value: fn(&Door, &Status) -> f64,
}

/// Each line: kind, name without `strata_`, value, meaning.
macro_rules! metrics {
    ($door:ident, $status:ident: $($kind:ident $name:ident = $value:expr, $help:literal;)*) => {
        &[$(Metric {
            name: concat!("strata_", stringify!($name)),
            head: concat!(
                "# HELP strata_", stringify!($name), " ", $help, "\n",
                "# TYPE strata_", stringify!($name), " ", stringify!($kind), "\n",
            ),
            value: |$door, $status| {
                let _ = ($door, $status);
                $value as f64
            },
        }),*]
    };
}

const OF_SERVER: &[Metric] = metrics! { door, status:
    gauge requests_waiting = door.waiting.count(), "requests under way";
    gauge client_connections = door.places.taken(), "connections of clients";
    gauge client_connections_limit = door.places.limit, "how many there may be";
    gauge uptime_ms = status.uptime_ms, "time since the start";
    counter client_connections_refused_total = door.places.refused.load(Ordering::Relaxed),
        "clients that were told that there is no room";
    counter client_connections_displaced_total = door.places.displaced.load(Ordering::Relaxed),
        "idle connections that were closed to make room";
};

const OF_SHARD: &[Metric] = metrics! { door, status:
    gauge term = status.term, "current term";
    gauge is_leader = u8::from(status.role == "leader"), "1 if this server leads";
    gauge commit_index = status.commit, "last committed log index";
    gauge applied_index = status.applied, "last applied log index";
    gauge first_index = status.first_index, "first log index that is kept";
    gauge last_index = status.last_index, "last log index";
    gauge keys = status.keys, "keys held";
    gauge checkpoint_index = status.checkpoint.index, "log index of the newest checkpoint";
    gauge checkpoint_bytes = status.checkpoint.bytes, "size of the newest checkpoint";
    gauge checkpoint_last_ms = status.checkpoint.last_duration_ms, "duration of the last checkpoint";
    gauge checkpoint_chain_files = status.checkpoint.chain.len(), "files to restart from";
    gauge checkpoint_chain_bytes = status.checkpoint.chain_bytes, "their bytes";
    gauge checkpoint_longest_pause_us = status.checkpoint.longest_pause_us,
        "longest stop of the machine by a capture, in microseconds";
    gauge bytes = status.bytes, "bytes of keys and values";
    gauge bytes_in_memory = status.bytes_in_memory, "bytes of the state's pages that are in memory";
    gauge voters = status.members.voters.len(), "members that vote";
    gauge learners = status.members.learners.len(), "members that do not vote";
    gauge archive_lag_ms = status.archive.lag_ms, "time whose writes a loss of all servers would take";
    gauge archive_lag_entries = status.archive.lag_entries, "their log entries";
    gauge archive_index = status.archive.index,
        "last log index that can be restored from the archive; 0 on servers that do not lead";
    counter checkpoints_total = status.checkpoint.written, "checkpoints written";
    counter snapshots_installed_total = status.install.installed, "images installed from leaders";
    counter checkpoint_written_bytes_total = status.checkpoint.bytes_written, "bytes of checkpoints written";
    counter checkpoint_changed_bytes_total = status.checkpoint.bytes_changed,
        "bytes of pages that had changed between checkpoints";
    counter checkpoints_deferred_total = status.checkpoint.deferred,
        "checkpoints put off because too little had changed";
    counter snapshots_installed_delta_total = status.install.installed_delta,
        "images installed that brought only what had changed";
    counter snapshot_sent_bytes_total = status.install.bytes_sent, "image bytes sent";
    counter snapshot_resent_bytes_total = status.install.bytes_resent, "image bytes sent again after a break";
    counter snapshots_sent_total = status.install.sent, "images begun to be sent";
    counter archive_failures_total = status.archive.failures, "tries to archive that failed";
    counter archive_gaps_total = status.archive.gaps, "how often the log went before it was archived";
    counter archive_checkpoint_bytes_total = status.archive.checkpoint_bytes, "bytes of checkpoints archived";
    counter archive_log_bytes_total = status.archive.log_bytes, "bytes of log archived";
    counter snapshot_received_bytes_total = status.install.bytes_received, "image bytes received";
};

pub async fn metrics(State(door): State<Door>) -> String {
    let status = door.shared.status();
    let mut text = String::new();
    for Metric { name, head, value } in OF_SERVER {
        text += &format!("{head}{name} {}\n", value(&door, &status));
    }
    for Metric { name, head, value } in OF_SHARD {
        text += head;
        // Those of one shard have no label.
        if status.shards.is_empty() {
            text += &format!("{name} {}\n", value(&door, &status));
        }
        for (shard, status) in status.shards.iter().enumerate() {
            text += &format!("{name}{{shard=\"{shard}\"}} {}\n", value(&door, status));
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
