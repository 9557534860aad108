//! What an exploration cannot test because the store's description does not allow it, each with the field that would.

use super::variation::workloads;
use crate::run::load::{prefill, workload};
use crate::spec::TestSpec;
use std::collections::BTreeMap;
use systems::System;

/// Returns one sentence for the actions, one for the data and one for the checks that are missing.
pub(super) fn sentences(spec: &TestSpec, system: &dyn System) -> Vec<String> {
    let (promises, is_cluster) = (system.promises(), spec.nodes > 1);
    let names = system.task_and_traffic_names();
    let tasks = system.tasks();
    let admin = |can: fn(&dyn systems::Admin) -> bool| system.admin().is_some_and(can);
    let has_own_reads = system.supports_local_read(&checker::Op::Read { key: 0.into() })
        || system.supports_local_read(&checker::Op::List { key: 0.into() });
    let may_lose = workloads::may_lose_writes(system);
    let actions = [
        (
            tasks.is_empty() && names.is_empty(),
            "an operator's tasks (`maintenance`)",
        ),
        (
            is_cluster && !admin(|admin| admin.transfers_leadership()),
            "leadership transfers (`server.transfer`)",
        ),
        (
            is_cluster && !system.promises().is_partial && !admin(|admin| admin.changes_members()),
            "a cluster that grows and shrinks (`members`)",
        ),
        (
            system.drawn_settings().is_empty(),
            "other values of the store's options (`settings.NAME.draw`)",
        ),
        (
            spec.upgrade_to.is_none(),
            "upgrades and rollbacks (`--upgrade-to`)",
        ),
    ];
    let data = [
        (
            !workload::can_delete(system),
            "deletions (the operation `delete`)",
        ),
        (
            workload::can_delete(system) && may_lose,
            "deletions (they are not checked while `durability` permits losses)",
        ),
        (
            promises.max_value_bytes.is_none() && prefill::takes_texts(system),
            "large values and bulk writes (`limits.value-size`)",
        ),
        (
            system.traffic_kinds().is_empty(),
            "features beyond keys and values (`traffic`)",
        ),
    ];
    let checks = [
        (
            is_cluster && !has_own_reads,
            "each replica's own copy (`local-reads`)",
        ),
        (system.digests().is_none(), "the whole state (`digest`)"),
        (
            promises.shutdown.is_none(),
            "the time of a graceful stop (`limits.shutdown`)",
        ),
        (
            spec.nodes >= 3 && promises.failover.is_none(),
            "the time until a majority serves (`limits.failover`)",
        ),
        (
            spec.nodes >= 3 && !promises.needs_majority,
            "writes without a majority (`cluster.quorum`)",
        ),
    ];
    let groups = [
        ("Actions that are not described", &actions[..]),
        ("Data that are not described", &data),
        ("Not checked", &checks),
    ];
    let sentence = |(title, gaps): (&str, &[(bool, &str)])| {
        let missing = Vec::from_iter(
            gaps.iter()
                .filter(|(is_missing, _)| *is_missing)
                .map(|(_, what)| *what),
        );
        (!missing.is_empty()).then(|| format!("{title}: {}.", missing.join("; ")))
    };
    let described = groups.into_iter().filter_map(sentence);
    described.chain(left_out_workloads(spec, system)).collect()
}

/// Returns sentences on the workloads that the store supports, if no round draws them or some rounds do not.
fn left_out_workloads(spec: &TestSpec, system: &dyn System) -> Vec<String> {
    let (mut supported, chosen) = (workloads::supported(system), workloads::names(spec));
    supported.retain(|name| !chosen.contains(name));
    let mut by_reason: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for name in supported {
        let why = match workloads::why_not_drawn(&name, spec, system) {
            Some(why) => format!("are not drawn, since {why}"),
            None if workloads::may_lose_writes(system) => {
                "are only drawn with settings for which `durability` permits no loss".into()
            }
            None => continue,
        };
        by_reason.entry(why).or_default().push(name);
    }
    let sentence = |(why, names): (String, Vec<String>)| {
        format!("These workloads {why}: {}.", names.join(", "))
    };
    by_reason.into_iter().map(sentence).collect()
}
