//! The report section on recovery: how long it took until clients were served again, and whether data was lost.

use super::times::{format_censored, format_reading};
use crate::amounts::{count, duration, optional, ratio};
use crate::analysis::measure::{CatchUpMethod, FaultSummary, KindRto, RecoveryStep, Results};
use crate::analysis::statistics::censored::Reading;
use crate::records::recorded::LedgerMetrics;
use crate::report::document::{Block, Rows, Section, Table, Text, explained, heading, link};
use crate::report::plots::Plots;
use itertools::Itertools;

pub(super) fn section(results: &Results, plots: &Plots) -> Section {
    let section = Section::new("recovery", "Recovery").push_details(ledgers(results));
    if results.rto.all.effective == 0 {
        return section
            .push_detail("No fault took effect, so there was nothing to recover from.")
            .push_detail(definitions(results));
    }
    let charts = plots.recoveries.iter();
    section
        .explain("Each row starts when the fault took effect (t0). The thick bar is the outage. The thin blue bar lasts until \
        throughput and p99 had recovered, and the green bar shows the targets catching up after the heal. The pale \
        background is the fault itself. The time to the first write is on the right.")
        .plots(charts, false)
        .push(kinds(results))
        .push_detail(heading("Fault by fault"))
        .push_detail(Block::Table(fault_by_fault(results)))
        .push_detail(definitions(results))
}

fn ledgers(results: &Results) -> Option<Rows<&LedgerMetrics>> {
    let rpo = &results.rpo;
    let rows = || {
        Rows::new(&rpo.ledgers)
            .text("ledger", |ledger| &ledger.name)
            .number("acknowledged", |ledger| count(ledger.acknowledged))
            .number("lost", |ledger| count(ledger.lost))
            .number("written within", |ledger| {
                format!("{:.3} s", ledger.lost_span_seconds)
            })
            .number("unknown outcome", |ledger| count(ledger.unacknowledged))
            .number("of these survived", |ledger| {
                count(ledger.unacknowledged_survived)
            })
    };
    (rpo.ledgers.len() > 1 || rpo.lost > 0).then(rows)
}

fn kinds(results: &Results) -> Rows<(&str, &KindRto, u64)> {
    let due = |kind: &String| {
        let due = results.faults.iter().filter(|fault| {
            let due = fault.rto.as_ref().is_some_and(|rto| rto.due);
            due && fault.kind.name() == kind
        });
        due.count() as u64
    };
    let kinds = results.rto.by_kind.iter();
    let kinds = kinds.map(|(name, kind)| (name.as_str(), kind, due(name)));
    let all = [("all", &results.rto.all, results.rto.due)];
    let format_probed = |reading: Option<Reading>| results.format_probed_reading(reading);
    let format_sampled = |reading: Option<Reading>| results.format_sampled_reading(reading);
    Rows::new(kinds.chain(all))
        .text("after", |(name, ..)| *name)
        .number("faults", |(_, kind, _)| kind.effective)
        .number("with RTO", |(_, kind, due)| match kind.first_write.censored {
            0 => due.to_string(),
            censored_count => format!("{due}, {censored_count} censored"),
        })
        .meaning("Faults that hit the leader or a majority; censored: no write succeeded before the next fault or the end of the run")
        .group("first write")
        .number("p50", |(_, kind, _)| format_probed(kind.first_write.p50()))
        .wide(true)
        .number("p95", |(_, kind, _)| format_probed(kind.first_write.p95()))
        .wide(false)
        .number("max", |(_, kind, _)| format_probed(kind.first_write.max()))
        .group("")
        .number("first success p50", |(_, kind, _)| format_probed(kind.first_success.p50()))
        .number("steady p50", |(_, kind, _)| format_reading(0.0, kind.steady.p50()))
        .group("caught up")
        .number("p50", |(_, kind, _)| match kind.rejoin.p50() {
            None => "not measured".to_owned(),
            reading => format_sampled(reading),
        })
        .wide(true)
        .number("p95", |(_, kind, _)| format_sampled(kind.rejoin.p95()))
        .wide(false)
        .number("max", |(_, kind, _)| format_sampled(kind.rejoin.max()))
}

/// Lists the overlapping faults as ` (with 2, 3)`, or returns an empty string if there are none.
pub(super) fn together(fault: &FaultSummary) -> String {
    match fault.together.iter().map(u32::to_string).join(", ") {
        none if none.is_empty() => none,
        others => format!(" (with {others})"),
    }
}

pub fn fault_by_fault(results: &Results) -> Table {
    let due = |fault: &FaultSummary| fault.rto.as_ref().is_some_and(|rto| rto.due);
    let format_first_success = |fault: &FaultSummary, name: &str| {
        let Some(rto) = &fault.rto else {
            return String::new();
        };
        let ms = match name {
            "first_success_kept" => rto.first_success_kept_ms,
            "first_success_new" => rto.first_success_new_ms,
            _ => rto.first_write_ms,
        };
        if let Some(later_fault) = rto.measured_from {
            return format!("see {later_fault}");
        }
        match ms {
            None if rto.is_censored(name) => format_censored(rto.window_ms),
            ms => results.format_probed(ms),
        }
    };
    let format_step = |fault: &FaultSummary, step: RecoveryStep| -> Text {
        let Some(rto) = &fault.rto else {
            return "".into();
        };
        let (exact_text, reason) = match step {
            RecoveryStep::Steady => (optional(rto.steady_ms), &rto.steady_reason),
            _ => (results.format_sampled(rto.rejoin_ms), &rto.rejoin_reason),
        };
        let cell = match results.observed().reading(fault, step) {
            Some(Reading::AtLeast(ms)) => format_censored(ms),
            _ => exact_text,
        };
        Text::from(cell).hint(reason.as_deref())
    };
    let format_observed = |ms: Option<f64>| results.format_sampled(ms);
    Rows::new(&results.faults)
        .number("#", |fault| link(fault.id, format!("#fault-{}", fault.id)))
        .text("fault", |fault| fault.title() + &together(fault))
        .text("targets", |fault| fault.targets.join(" "))
        .text("hit", |fault| fault.role.replace('+', " and "))
        .number("at", |fault| {
            duration(fault.effective_ms.unwrap_or(fault.intend_ms))
        })
        .group("first success")
        .number("kept", |fault| match &fault.rto {
            Some(_) => format_first_success(fault, "first_success_kept"),
            None => "no effect".to_owned(),
        })
        .meaning("On connections that were open before the fault")
        .number("new", |fault| {
            format_first_success(fault, "first_success_new")
        })
        .meaning("On connections that were opened after the fault")
        .group("")
        .number("first write", |fault| {
            format_first_success(fault, "first_write")
        })
        .wide(true)
        .number("detected", |fault| {
            format_observed(fault.rto.as_ref().and_then(|rto| rto.detect_ms))
        })
        .number("new leader", |fault| {
            format_observed(fault.rto.as_ref().and_then(|rto| rto.elect_ms))
        })
        .wide(false)
        .number("steady", |fault| format_step(fault, RecoveryStep::Steady))
        .number("caught up", |fault| {
            format_step(fault, RecoveryStep::Rejoin)
        })
        .text("by", |fault| {
            let mut catch_ups = fault.returns.iter().map(|catch_up| match catch_up.ratio {
                Some(part) if catch_up.by == CatchUpMethod::Delta => {
                    format!("delta {}", ratio(Some(part)))
                }
                _ => catch_up.by.name().to_owned(),
            });
            catch_ups.join(", ")
        })
        .faint(|fault| !due(fault))
        .into()
}

fn definitions(results: &Results) -> Block {
    let (rto, method) = (&results.rto, &results.method);
    let (probes, samples) = (
        duration(rto.resolution_ms),
        duration(rto.sample_resolution_ms),
    );
    let terms = [
        (
            "t0",
            "the time at which the fault was confirmed to have taken effect, not when it was requested. Only a leadership \
            transfer counts from its request, because the leader accepts no writes from then on."
                .to_owned(),
        ),
        ("first write", format!(
            "the RTO: the time until a write that was sent after t0 was acknowledged. An isolated leader does not count. If \
             the fault was healed first, the time may be that of the old leader's return, and the summary says \"no failover\". \
             The resolution is {probes}."
        )),
        (
            "first success",
            format!(
                "the time until the first response to a probe that was scheduled and sent after t0 and that follows a failure \
                caused by the fault. Only nodes that the fault did not hit count, unless it hit a majority or no other node \
                served. Kept-open and new connections are measured separately, because a partition stalls an open TCP \
                connection for longer than the partition lasts. The resolution is {probes}, the probe interval; shorter \
                times are shown as < {probes}."
            ),
        ),
        (
            "detected, new leader",
            format!(
                "the time until a server reported a higher term, being a candidate or having no leader, and from then until a \
                new leader was observed. The resolution is {samples}, the status polling interval."
            ),
        ),
        (
            "steady",
            format!(
                "the time until, for a whole window of {}, throughput was at least {:.0} % of its baseline and p99 at most {} \
                times its baseline. If that did not happen in time, hover over the value for the reason.",
                duration(rto.steady_hold_ms),
                method.steady_throughput * 100.0,
                method.steady_p99
            ),
        ),
        (
            "caught up",
            format!(
                "the time from the start of the heal until every target stayed in step with the others: at most a second \
                behind them, and without a further snapshot. A server that reports no index must hold a write that was made at the heal. The resolution is {samples}."
            ),
        ),
        (
            "> time",
            "a censored time: the event had not happened by the next fault or the end of the run. Censored times rank above \
            all others, so a percentile that falls on one is a lower bound (≥)."
                .to_owned(),
        ),
        (
            "RPO",
            "acknowledged writes that the final reads found on no server; as a duration, the time from the first of them to the last."
                .to_owned(),
        ),
    ];
    Block::folded(
        "Definitions and resolution of these times",
        vec![
            Block::Terms(terms.map(|(term, meaning)| (term, meaning.into())).into()),
            explained("The verdict does not depend on any of these times."),
        ],
    )
}
