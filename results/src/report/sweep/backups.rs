//! The sections of a sweep over the interval between backups.

use super::wording;
use crate::amounts::{assigned, count, duration, optional};
use crate::analysis::statistics::mean;
use crate::analysis::sweep::backups::{BACKUP_INTERVAL, BackupCell};
use crate::report::document::{Rows, Section, Tone, badged, code, heading};
use crate::report::plots::sweep::backups as plots;
use crate::sweep::{Findings, Sweep};
use itertools::Itertools;

pub(super) fn sections(sweep: &Sweep, findings: &Findings) -> Vec<Section> {
    let cells = BackupCell::all(sweep);
    vec![recovery(&cells, findings), cost(sweep, &cells, findings)]
}

fn settings(cell: &BackupCell) -> String {
    assigned(&cell.cell.settings, " ")
}

fn recovery(cells: &[BackupCell], findings: &Findings) -> Section {
    let recommendation = &findings.recommendation;
    let is_chosen = |cell: &BackupCell| {
        recommendation
            .chosen()
            .is_some_and(|chosen| chosen.settings == settings(cell))
    };
    let mean_lost = |cell: &BackupCell, metric: fn(&(u64, f64)) -> f64| {
        mean(&cell.lost.iter().map(metric).collect_vec())
    };
    let rows = Rows::new(cells)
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
        .number("max", |cell| wording::quantile(cell.rto_summary().max))
        .number("restore", |cell| optional(cell.phases_ms[1]))
        .number("start", |cell| optional(cell.phases_ms[2]))
        .number("catch-up", |cell| optional(cell.phases_ms[3]))
        .group("")
        .text("", |cell| {
            if is_chosen(cell) {
                badged(Tone::Good, "recommended")
            } else {
                "".into()
            }
        });
    let mut section = Section::new("rpo", "RPO and RTO").push(rows).explain(
        "Each run loses everything once, at a random age of its newest backup. The worst case is a loss just before the next \
         backup has finished: the interval plus the mean duration of a backup. The RPO target applies to that case. RTO runs from the \
         loss to the first successful write, and includes the planned wait before the restore.",
    );
    let other_settings = |cell: &&BackupCell| {
        let mut settings = cell.cell.settings.clone();
        settings.remove(BACKUP_INTERVAL);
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
            .plots(plots(&cells, recommendation.target, &suffix), false);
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
