//! The sections of a sweep over the interval between backups, or between uploads to a bucket.

use super::wording;
use crate::amounts::{assigned, count, duration, optional};
use crate::analysis::statistics::mean;
use crate::analysis::sweep::backups::{BACKUP_INTERVAL, BackupCell};
use crate::records::bucket::BucketUsage;
use crate::report::document::{Rows, Section, Tone, badged, code, heading};
use crate::report::plots::sweep::backups as plots;
use crate::sweep::{Findings, Sweep};
use itertools::Itertools;
use std::collections::BTreeMap;

const BACKUP_METHOD: &str = "Each run loses everything once, at a random age of its newest backup. The worst case is a loss just before the next \
         backup has finished: the interval plus the mean duration of a backup. The RPO target applies to that case. RTO runs from the \
         loss to the first successful write, and includes the planned wait before the restore.";
const BUCKET_METHOD: &str = "Each run loses all disks once, at a random moment. The worst case is the largest loss, or the interval between \
         uploads if that is longer. The RPO target applies to that case. RTO runs from the start on an empty disk to the first successful request.";

pub(super) fn sections(
    sweep: &Sweep,
    findings: &Findings,
    buckets: &BTreeMap<String, BucketUsage>,
) -> Vec<Section> {
    if sweep.varies_backups() {
        let cells = BackupCell::all(sweep, &BTreeMap::new());
        return vec![
            recovery(sweep, &cells, findings),
            cost(sweep, &cells, findings),
        ];
    }
    let cells = BackupCell::all(sweep, buckets);
    vec![recovery(sweep, &cells, findings), bucket_cost(&cells)]
}

fn settings(cell: &BackupCell) -> String {
    assigned(&cell.cell.settings, " ")
}

fn recovery(sweep: &Sweep, cells: &[BackupCell], findings: &Findings) -> Section {
    let recommendation = &findings.recommendation;
    let is_chosen = |cell: &BackupCell| {
        recommendation
            .chosen()
            .is_some_and(|chosen| chosen.settings == settings(cell))
    };
    let mean_lost = |cell: &BackupCell, metric: fn(&(u64, f64)) -> f64| {
        mean(&cell.lost.iter().map(metric).collect_vec())
    };
    let mut rows = Rows::new(cells)
        .text("settings", |cell| code(settings(cell)))
        .number("losses", |cell| cell.lost.len())
        .group("RPO")
        .number("mean writes", |cell| {
            mean_lost(cell, |lost| lost.0 as f64).map(|writes| count(writes.round() as u64))
        })
        .number("mean", |cell| {
            optional(mean_lost(cell, |lost| lost.1 * 1e3))
        })
        .number("worst case", |cell| {
            optional(cell.worst_rpo_s().map(|seconds| seconds * 1e3))
        })
        .group("RTO")
        .number("mean", |cell| optional(cell.rto_summary().mean_ms))
        .number("max", |cell| wording::quantile(cell.rto_summary().max));
    let (mut interval, mut method) = (
        sweep
            .varied
            .iter()
            .find(|name| !name.starts_with("bucket."))
            .map_or("", String::as_str),
        BUCKET_METHOD,
    );
    if sweep.varies_backups() {
        (interval, method) = (BACKUP_INTERVAL, BACKUP_METHOD);
        rows = rows
            .number("restore", |cell| optional(cell.phases_ms[1]))
            .number("start", |cell| optional(cell.phases_ms[2]))
            .number("catch-up", |cell| optional(cell.phases_ms[3]));
    }
    let rows = rows.group("").text("", |cell| {
        if is_chosen(cell) {
            badged(Tone::Good, "recommended")
        } else {
            "".into()
        }
    });
    let mut section = Section::new("rpo", "RPO and RTO")
        .push(rows)
        .explain(method);
    let other_settings = |cell: &&BackupCell| {
        let mut settings = cell.cell.settings.clone();
        settings.remove(interval);
        assigned(&settings, " ")
    };
    let curves = cells
        .iter()
        .into_group_map_by(other_settings)
        .into_iter()
        .sorted_by(|a, b| a.0.cmp(&b.0));
    for (number, (name, cells)) in curves.enumerate() {
        let suffix = if name.is_empty() {
            String::new()
        } else {
            format!("-{number}")
        };
        section = section
            .push_details((!name.is_empty()).then(|| heading(name)))
            .plots(
                plots(&cells, recommendation.target, &suffix, interval),
                false,
            );
    }
    section
}

fn cost(sweep: &Sweep, cells: &[BackupCell], findings: &Findings) -> Section {
    let control = |cell: &BackupCell| {
        let mut costs = findings.costs.iter();
        costs.find(|cost| {
            sweep
                .cell(cost.cell)
                .is_some_and(|control| cell.cell.belongs_to(control))
        })
    };
    let rows = Rows::new(cells)
        .text("settings", |cell| code(settings(cell)))
        .group("one backup")
        .number("size", |cell| wording::bytes(cell.backup_bytes))
        .number("time", |cell| optional(cell.backup_ms))
        .group("")
        .number("per hour", |cell| wording::bytes(cell.bytes_per_hour()))
        .group("latency")
        .number("p50", |cell| {
            wording::spread(control(cell)?.p50_ms, duration)
        })
        .number("p99", |cell| {
            wording::spread(control(cell)?.p99_ms, duration)
        });
    Section::new("cost", "Cost").push(rows).explain(
        "Sizes and times are means over all backups, at the size that the state had in these runs. Latencies are from runs without \
         faults, with 95 % intervals.",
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
        .number("uploaded", |cell| wording::bytes(cell.bytes_per_hour()))
        .group("")
        .number("stored", |cell| {
            wording::bytes(cell.bucket.map(|usage| usage.stored_bytes as f64))
        })
        .number("after", |cell| {
            optional(cell.bucket.map(|usage| usage.seconds * 1e3))
        });
    Section::new("cost", "Cost").push(rows).explain(
        "These are from one run without faults. They lack the compactions and deletions whose intervals are longer than that run.",
    )
}
