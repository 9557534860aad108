//! Reads from the fault journal what each fault did, and to which servers and links.

use crate::analysis::measure::{FaultLifecycle, lifecycles, ms};
use crate::records::recorded::Recorded;
use crate::records::story::{FaultEffect, StoryFault};
use checker::history::faults::{FaultKind, Step};
use serde_json::{Map, Value};

type Proof = Map<String, Value>;

/// The kinds of fault that allow servers to exit, but do not stop them when they take effect.
const TOLERATE_EXITS: [FaultKind; 6] = [
    FaultKind::DiskError,
    FaultKind::DiskFull,
    FaultKind::DiskHang,
    FaultKind::Archive,
    FaultKind::RequestError,
    FaultKind::Takeover,
];

/// Returns the faults that took effect, in the order of their numbers.
pub(super) fn effective(recorded: &Recorded) -> Vec<StoryFault> {
    let describe = |fault: &FaultLifecycle| {
        let mut records = recorded.faults.iter();
        let intent = records.find(|record| record.fault == fault.id && record.step == Step::Intend);
        let mut proof = intent.map_or_else(Proof::new, |record| record.proof.clone());
        proof.extend(fault.proof.clone());
        let links = listed_links(&proof)
            .or_else(|| unreachable_links(&proof, &fault.targets))
            .unwrap_or_default();
        Some(StoryFault {
            number: fault.id,
            title: fault.title(),
            effect: effect(fault, !links.is_empty()),
            targets: fault.targets.clone(),
            links,
            from_ms: ms(start(fault)?),
            to_ms: fault.heal.or(fault.healed).map(ms),
            point: string(&proof, "point").map(str::to_owned),
            reached_by: string(&proof, "reached_by").map(str::to_owned),
        })
    };
    let mut faults = Vec::from_iter(lifecycles(recorded).iter().filter_map(describe));
    faults.sort_by_key(|fault| fault.number);
    faults
}

/// Returns when a fault began, or `None` if it had no effect. A `lag` cuts its links at once, but counts as effective
/// only when the follower is far enough behind, just before it is healed.
fn start(fault: &FaultLifecycle) -> Option<u64> {
    let effective = fault.effective?;
    Some(if fault.kind == FaultKind::Lag {
        fault.intend
    } else {
        effective
    })
}

fn effect(fault: &FaultLifecycle, has_links: bool) -> FaultEffect {
    match fault.kind {
        // The variant of a pause names a helper program, whose server keeps running.
        FaultKind::Pause if fault.variant.is_empty() => FaultEffect::Pause,
        FaultKind::Hold if fault.variant == "requests" => FaultEffect::HeldRequests,
        FaultKind::Hold => FaultEffect::HeldLinks,
        FaultKind::SlowLink => FaultEffect::SlowLinks,
        _ if has_links => FaultEffect::CutLinks,
        kind if fault.traits.ends_servers && !TOLERATE_EXITS.contains(&kind) => FaultEffect::Crash,
        _ => FaultEffect::Other,
    }
}

/// Returns the links of a proof such as `links: "n1->n2 n1->n3"`.
fn listed_links(proof: &Proof) -> Option<Vec<(String, String)>> {
    let links = string(proof, "links")?.split_whitespace();
    let links = links.filter_map(|link| link.split_once("->"));
    Some(links.map(|(from, to)| (from.into(), to.into())).collect())
}

/// Returns the links that are missing from `reach`, which lists the peers that each node reaches in both directions.
/// For a one-way partition, `direction` tells which of the two is cut.
fn unreachable_links(proof: &Proof, targets: &[String]) -> Option<Vec<(String, String)>> {
    let reach = proof.get("reach")?.as_object()?;
    let is_cut = |from: &String, to: &String| match string(proof, "direction") {
        Some("can't send") => targets.contains(from),
        Some("can't hear") => targets.contains(to),
        _ => true,
    };
    let mut links = Vec::new();
    for (from, reached) in reach {
        let reached = Vec::from_iter(reached.as_str()?.split_whitespace());
        let missing = reach.keys().filter(|to| !reached.contains(&to.as_str()));
        let cut = missing.filter(|to| is_cut(from, to));
        links.extend(cut.map(|to| (from.clone(), to.clone())));
    }
    Some(links)
}

fn string<'a>(proof: &'a Proof, name: &str) -> Option<&'a str> {
    proof.get(name)?.as_str()
}
