//! How long until clients were served again, and whether anything was lost.

use super::known::{known_as, longer};
use crate::amounts::{count, duration, optional, ratio};
use crate::analysis::measure::{By, FaultSummary, KindRto, RecoveryStep, Results};
use crate::analysis::statistics::censored::Reading;
use crate::records::recorded::LedgerFigures;
use crate::report::document::{Block, Rows, Section, Table, Text, explained, heading, link};
use crate::report::plots::Plots;
use itertools::Itertools;

pub(super) fn section(results: &Results, plots: &Plots) -> Section {
    let section = Section::new("recovery", "Recovery").more_all(ledgers(results));
    if results.rto.all.effective == 0 {
        return section
            .more("No fault took effect, so there was nothing to recover from.")
            .more(definitions(results));
    }
    let pictures = plots.recoveries.iter();
    section
        .explain("Each row starts when the fault took effect (t0). The thick bar is the time without service, the thin blue one \
             lasts until throughput and p99 were back, the green one below is the hit nodes catching up after the heal; the \
             pale ground is the fault itself. On the right: first success.")
        .pictures(pictures, false)
        .say(kinds(results))
        .more(heading("Fault by fault"))
        .more(Block::Table(fault_by_fault(results)))
        .more(definitions(results))
}

fn ledgers(results: &Results) -> Option<Rows<&LedgerFigures>> {
    let rpo = &results.rpo;
    let rows = || {
        Rows::of(&rpo.ledgers)
            .text("ledger", |ledger| &ledger.name)
            .number("acknowledged", |ledger| count(ledger.acknowledged))
            .number("lost", |ledger| count(ledger.lost))
            .number("written within", |ledger| {
                format!("{:.3} s", ledger.lost_span_seconds)
            })
            .number("without an answer", |ledger| count(ledger.unacknowledged))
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
            due && fault.kind == *kind
        });
        due.count() as u64
    };
    let kinds = results.rto.by_kind.iter();
    let kinds = kinds.map(|(name, kind)| (name.as_str(), kind, due(name)));
    let all = [("all", &results.rto.all, results.rto.due)];
    let served = |reading: Option<Reading>| results.restored_as(reading);
    let sampled = |reading: Option<Reading>| results.sampled_as(reading);
    Rows::of(kinds.chain(all))
        .text("after", |(name, ..)| *name)
        .number("faults", |(_, kind, _)| kind.effective)
        .number("due", |(_, kind, due)| match kind.censored {
            0 => due.to_string(),
            open => format!("{due}, {open} open"),
        })
        .meaning("Faults that took the leader or the majority away; open: no success came before the next fault or the end")
        .group("first success")
        .number("p50", |(_, kind, _)| served(kind.first_success.p50()))
        .wide(true)
        .number("p95", |(_, kind, _)| served(kind.first_success.p95()))
        .wide(false)
        .number("max", |(_, kind, _)| served(kind.first_success.max()))
        .group("")
        .number("first write p50", |(_, kind, _)| served(kind.first_write.p50()))
        .number("steady p50", |(_, kind, _)| known_as(0.0, kind.steady.p50()))
        .group("caught up")
        .number("p50", |(_, kind, _)| match kind.rejoin.p50() {
            None => "not measured".to_owned(),
            reading => sampled(reading),
        })
        .wide(true)
        .number("p95", |(_, kind, _)| sampled(kind.rejoin.p95()))
        .wide(false)
        .number("max", |(_, kind, _)| sampled(kind.rejoin.max()))
}

/// ` (with 2, 3)`; nothing of a fault that was alone.
pub(super) fn together(fault: &FaultSummary) -> String {
    match fault.together.iter().map(u32::to_string).join(", ") {
        none if none.is_empty() => none,
        others => format!(" (with {others})"),
    }
}

pub fn fault_by_fault(results: &Results) -> Table {
    let due = |fault: &FaultSummary| fault.rto.as_ref().is_some_and(|rto| rto.due);
    let served = |fault: &FaultSummary, name: &str| {
        let Some(rto) = &fault.rto else {
            return String::new();
        };
        let ms = match name {
            "first_success_kept" => rto.first_success_kept_ms,
            "first_success_new" => rto.first_success_new_ms,
            _ => rto.first_write_ms,
        };
        if let Some(later) = rto.measured_from {
            return format!("see {later}");
        }
        match ms {
            None if rto.cut_off(name) => longer(rto.window_ms),
            ms => results.restored(ms),
        }
    };
    let later = |fault: &FaultSummary, step: RecoveryStep| -> Text {
        let Some(rto) = &fault.rto else {
            return "".into();
        };
        let (ended, reason) = match step {
            RecoveryStep::Steady => (optional(rto.steady_ms), &rto.steady_reason),
            _ => (results.sampled(rto.rejoin_ms), &rto.rejoin_reason),
        };
        let said = match results.observed().reading(fault, step) {
            Some(Reading::AtLeast(ms)) => longer(ms),
            _ => ended,
        };
        Text::from(said).hint(reason.as_deref())
    };
    let seen = |ms: Option<f64>| results.sampled(ms);
    Rows::of(&results.faults)
        .number("#", |fault| link(fault.id, format!("#fault-{}", fault.id)))
        .text("fault", |fault| fault.title() + &together(fault))
        .text("targets", |fault| fault.targets.join(" "))
        .text("hit", |fault| fault.role.replace('+', " and "))
        .number("at", |fault| {
            duration(fault.effective_ms.unwrap_or(fault.intend_ms))
        })
        .group("first success")
        .number("kept", |fault| match &fault.rto {
            Some(_) => served(fault, "first_success_kept"),
            None => "no effect".to_owned(),
        })
        .meaning("On connections that were open before the fault")
        .number("new", |fault| served(fault, "first_success_new"))
        .meaning("On connections that were opened after the fault")
        .group("")
        .number("first write", |fault| served(fault, "first_write"))
        .wide(true)
        .number("noticed", |fault| {
            seen(fault.rto.as_ref().and_then(|rto| rto.detect_ms))
        })
        .number("new leader", |fault| {
            seen(fault.rto.as_ref().and_then(|rto| rto.elect_ms))
        })
        .wide(false)
        .number("steady", |fault| later(fault, RecoveryStep::Steady))
        .number("caught up", |fault| later(fault, RecoveryStep::Rejoin))
        .text("by", |fault| {
            let mut ways = fault.returns.iter().map(|way| match way.ratio {
                Some(part) if way.by == By::Delta => format!("delta {}", ratio(Some(part))),
                _ => way.by.name().to_owned(),
            });
            ways.join(", ")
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
            "the moment the fault took effect, as it was shown, not the moment it was ordered. Only a hand-over counts from \
             its order: from then on the leader takes no more writes."
                .to_owned(),
        ),
        (
            "first success",
            format!(
                "until the first answer to a probe that was meant and sent after t0 and follows a failure caused by the \
                 fault, on the nodes that were not hit (on all nodes, if the majority was, or if no other served). \
                 Connections that were kept open \
                 and connections opened afresh are told apart, because a cut stalls an open TCP connection for longer than \
                 the cut itself. Known to {probes}, the time between two probes; shorter is shown as < {probes}."
            ),
        ),
        (
            "noticed, new leader",
            format!(
                "until a server was seen with a higher term, as a candidate or without a leader, and from then until a new \
                 leader was seen. Known to {samples}, the time between two looks at a server."
            ),
        ),
        (
            "steady",
            format!(
                "until, for {} on end, throughput was at least {:.0} % of what it was before the fault, and p99 at most {} \
                 times. Hover for the reason where it did not come in time.",
                duration(rto.steady_hold_ms),
                method.steady_throughput * 100.0,
                method.steady_p99
            ),
        ),
        (
            "caught up",
            format!(
                "from the beginning of the heal until every node that was hit had applied all that anyone had seen \
                 committed when it came back. Known to {samples}."
            ),
        ),
        (
            "> time",
            "it had not come when the next fault took effect, or the run ended. Such times count as longer than all that \
             came: a percentile that falls on one is only known to be at least so much (≥)."
                .to_owned(),
        ),
        (
            "RPO",
            "acknowledged writes that the final reads found on no server; as time, from the first of them to the last."
                .to_owned(),
        ),
    ];
    Block::folded(
        "What these times mean, and how finely they are known",
        vec![
            Block::Terms(terms.map(|(term, meaning)| (term, meaning.into())).into()),
            explained("The verdict does not depend on any of these times."),
        ],
    )
}
