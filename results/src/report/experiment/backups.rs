//! The further sections of a sweep over the interval between backups, or between uploads to a bucket.

use crate::BucketUsage;
use crate::amounts::{assigned, count, optional, size};
use crate::analysis::experiment::BackupCell;
use crate::analysis::statistics::mean;
use crate::records::experiment::Experiment;
use crate::report::document::{Rows, Section, code};
use itertools::Itertools;
use std::collections::BTreeMap;

const BACKUP_METHOD: &str = "Each run loses everything once, at a random age of its newest backup. The worst case is a loss just before the next \
         backup has finished: the interval plus the mean duration of a backup. The RPO target applies to that case. RTO runs from the \
         loss to the first successful write, and includes the planned wait before the restore.";
const BUCKET_METHOD: &str = "Each run loses all disks once, at a random moment. The worst case is a loss just before the next upload has \
         finished: the interval plus the slowest upload, or the largest loss if that is longer. The RPO target applies to that case. RTO runs from the start on an empty disk to the first successful request.";

/// `buckets` has the usage of each run that had a bucket, by its directory. Any other sweep gets no section.
pub fn backup_sections(
    experiment: &Experiment,
    buckets: &BTreeMap<String, BucketUsage>,
) -> Vec<Section> {
    if experiment.varies_backups() {
        let cells = BackupCell::all(experiment, &BTreeMap::new());
        let rows = losses(&cells)
            .group("RTO")
            .number("restore", |cell| optional(cell.restore_ms[0]))
            .number("start", |cell| optional(cell.restore_ms[1]))
            .number("catch-up", |cell| optional(cell.restore_ms[2]));
        vec![
            Section::new("losses", "Losses")
                .push(rows)
                .explain(BACKUP_METHOD),
            backup_cost(&cells),
        ]
    } else if experiment.only_restores() && !buckets.is_empty() {
        let cells = BackupCell::all(experiment, buckets);
        vec![
            Section::new("losses", "Losses")
                .push(losses(&cells))
                .explain(BUCKET_METHOD),
            bucket_cost(&cells),
        ]
    } else {
        Vec::new()
    }
}

fn settings(cell: &BackupCell) -> String {
    assigned(&cell.cell.settings, " ")
}

fn bytes(value: Option<f64>) -> Option<String> {
    value.map(|bytes| size(bytes.round() as u64))
}

fn losses(cells: &[BackupCell]) -> Rows<&BackupCell> {
    let mean_lost = |cell: &BackupCell, metric: fn(&(u64, f64)) -> f64| {
        mean(&cell.lost.iter().map(metric).collect_vec())
    };
    Rows::new(cells)
        .text("settings", |cell| code(settings(cell)))
        .number("losses", |cell| cell.lost.len())
        .group("lost")
        .number("mean writes", |cell| {
            mean_lost(cell, |lost| lost.0 as f64).map(|writes| count(writes.round() as u64))
        })
        .number("mean", |cell| {
            optional(mean_lost(cell, |lost| lost.1 * 1e3))
        })
        .number("worst case", |cell| {
            optional(cell.worst_rpo_s().map(|seconds| seconds * 1e3))
        })
}

fn backup_cost(cells: &[BackupCell]) -> Section {
    let rows = Rows::new(cells)
        .text("settings", |cell| code(settings(cell)))
        .group("one backup")
        .number("size", |cell| bytes(cell.backup_bytes))
        .number("time", |cell| optional(cell.backup_ms))
        .group("")
        .number("per hour", |cell| bytes(cell.bytes_per_hour()));
    Section::new("cost", "Backups").push(rows).explain(
        "Sizes and times are means over all backups, at the size that the state had in these runs.",
    )
}

fn bucket_cost(cells: &[BackupCell]) -> Section {
    let per_hour = |cell: &BackupCell, total: fn(BucketUsage) -> u64| {
        cell.bucket
            .map(|usage| count(usage.per_hour(total(usage)) as u64))
    };
    let rows = Rows::new(cells)
        .text("settings", |cell| code(settings(cell)))
        .group("per hour")
        .number("writes and lists", |cell| {
            per_hour(cell, |usage| usage.writes_and_lists)
        })
        .number("other requests", |cell| {
            per_hour(cell, |usage| usage.other_requests)
        })
        .number("uploaded", |cell| bytes(cell.bytes_per_hour()))
        .group("")
        .number("stored", |cell| {
            bytes(cell.bucket.map(|usage| usage.stored_bytes as f64))
        })
        .number("after", |cell| {
            optional(cell.bucket.map(|usage| usage.seconds * 1e3))
        });
    Section::new("cost", "Bucket").push(rows).explain(
        "These are from one run without faults. They lack the compactions and deletions whose intervals are longer than that run.",
    )
}
