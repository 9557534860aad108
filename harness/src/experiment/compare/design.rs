//! Lays out the experiment of a comparison: which faults apply to each side, what the report says about it, and how long a round takes.

use super::faults;
use super::sides::SideSpec;
use crate::exit::Result;
use crate::experiment::is_lost_to_machine;
use crate::run::environment::machine;
use crate::run::load::prefill::{self, VALUE};
use crate::run::prepare::{self, ValidatedTest};
use crate::spec::{Span, TestSpec};
use itertools::Itertools;
use results::amounts::{count, duration, size};
use results::conclusion::Subject;
use results::experiment::{Cell, Durability, Experiment, Fault, Interval, Method, Side, Variant};
use std::time::Duration;
use systems::PermittedAnomaly;
use systems::System;
use systems::durability::LossCause;

/// The expected seconds of a deployment with its checks, of a failover besides its timeout, of a lag besides its writes, of a power
/// loss, and of the restart and the loads for speed.
const DEPLOYMENT_S: f64 = 8.0;
const FAILOVER_S: f64 = 6.0;
const LAG_S: f64 = 10.0;
const POWER_LOSS_S: f64 = 10.0;
const RESTART_S: f64 = 3.0;
const SPEED_S: f64 = 18.0;
/// The speed at which a store is expected to load its state, and to get through a checkpoint interval.
const TYPICAL_WRITES_PER_S: f64 = 8_000.0;
/// The timeout of a store whose description gives none.
const TYPICAL_TIMEOUT_S: f64 = 3.0;

/// Returns the experiment with this many rounds. Its seed, its time and the command that resumes it are left to the caller.
/// `listed` are those of the faults that the user has named.
pub(crate) fn experiment(
    sides: &[SideSpec],
    faults: &[Fault],
    listed: &[Fault],
    rounds: u32,
    environment: &str,
) -> Result<Experiment> {
    let mut experiment = Experiment {
        title: format!(
            "Comparison of {}",
            sides.iter().map(|side| &side.name).join(", ")
        ),
        started: jiff::Timestamp::now().to_string(),
        version: text::RELEASE.into(),
        machine: machine::facts(),
        ..Experiment::default()
    };
    for (position, side) in sides.iter().enumerate() {
        let mut facts = Side {
            system: side.spec.system.clone(),
            error: side.error.clone(),
            nodes: side.spec.nodes,
            ..Side::default()
        };
        if side.error.is_none() {
            let checked = side.validate()?;
            facts = describe(&checked)?;
            facts.unavailable = faults
                .iter()
                .filter_map(|fault| {
                    Some((
                        *fault,
                        why_unavailable(*fault, side, &checked, environment)?,
                    ))
                })
                .collect();
            for fault in faults {
                let Some(why) = facts.unavailable.get(fault) else {
                    continue;
                };
                let is_possible_in =
                    |other: &str| why_unavailable(*fault, side, &checked, other).is_none();
                if listed.contains(fault)
                    || is_lost_to_machine(*fault, &side.spec, environment, is_possible_in)
                {
                    experiment.omit(
                        Subject::Fault,
                        format!("{} of {}", fault.title(), side.name),
                        why,
                    );
                }
            }
            let applicable = Vec::from_iter(
                faults
                    .iter()
                    .filter(|fault| !facts.unavailable.contains_key(fault)),
            );
            let method = |fault: &Fault| fault.comparison_method();
            for fault in &applicable {
                // The cells of a trial share its time equally.
                let trial = Vec::from_iter(
                    applicable
                        .iter()
                        .filter(|other| method(other) == method(fault)),
                );
                let trial_s = deployment_s(&checked, method(fault))
                    + trial
                        .iter()
                        .map(|fault| fault_s(***fault, &checked))
                        .sum::<f64>();
                let number = experiment.cells.len() as u32 + 1;
                experiment.cells.push(Cell {
                    wanted: rounds,
                    estimate_s: trial_s / trial.len() as f64,
                    ..Cell::new(number, position, **fault, method(fault))
                });
            }
            experiment.conditions = conditions(&side.spec, environment);
        }
        experiment.variants.push(Variant {
            name: side.name.clone(),
            side: Some(facts),
            ..Variant::default()
        });
    }
    if sides
        .iter()
        .filter(|side| side.error.is_none())
        .map(|side| side.spec.nodes)
        .unique()
        .count()
        > 1
    {
        experiment.remarks.push(
            "The sides have different numbers of servers. Pass --nodes to give all the same."
                .into(),
        );
    }
    crate::experiment::note_debug_build(&mut experiment);
    Ok(experiment)
}

fn conditions(spec: &TestSpec, environment: &str) -> Vec<(String, String)> {
    let load = spec.background.clone().unwrap_or_default();
    let is_local = testbed::environments::by_name(environment).is_none_or(|known| !known.elsewhere);
    let conditions = [
        (
            "environment",
            format!(
                "{environment}{}",
                if is_local {
                    "; the servers and the harness, which also carries their traffic, share this machine"
                } else {
                    ""
                }
            ),
        ),
        (
            "state",
            format!(
                "{} in values of {}; at most {} in a power loss",
                size(spec.prefill.0),
                size(VALUE),
                size(faults::MAX_POWER_LOSS_STATE_BYTES)
            ),
        ),
        (
            "checked load",
            format!(
                "{} at {} operations per second from {} clients, with probes every {}",
                spec.workloads.join(" and "),
                spec.rate,
                spec.clients,
                spec.probe_every
            ),
        ),
        (
            "loads for speed",
            format!(
                "writes of {} to random keys of the state, sent to all servers that accept them",
                size(load.value.0)
            ),
        ),
        (
            "common rate",
            format!(
                "{} writes per second; the CPU is that of all servers, and 100 % is one core",
                count(load.rate)
            ),
        ),
    ];
    let conditions = conditions.map(|(name, value)| (name.to_owned(), value));
    conditions.into_iter().chain(spec.conditions()).collect()
}

fn describe(checked: &ValidatedTest) -> Result<Side> {
    let system = checked.system.as_ref();
    let protocol = system.properties().protocol;
    let detection = system.failure_detection();
    let trade_offs = system.trade_offs().into_iter();
    Ok(Side {
        system: system.name().to_owned(),
        version: system
            .versions()
            .into_iter()
            .next()
            .map(|(_, version)| version),
        program: checked.program()?,
        nodes: checked.spec.nodes,
        acknowledgement: acknowledgement(system),
        failure_detection: detection
            .map(|detection| format!("{}: {}", Span(detection.timeout), detection.about)),
        protocol: protocol.to_owned(),
        speed_protocol: system
            .bulk_protocol()
            .or(system.properties().write_protocol)
            .unwrap_or(protocol)
            .to_owned(),
        deviations: system
            .deviations()
            .iter()
            .map(ToString::to_string)
            .collect(),
        trade_offs: trade_offs
            .map(|trade_off| (trade_off.name, (trade_off.about, trade_off.source)))
            .collect(),
        ..Side::default()
    })
}

/// Says what an acknowledged write survives. The checks of the runs hold the store to the same declarations.
fn acknowledgement(system: &dyn System) -> String {
    let declared = system
        .storage()
        .map(|storage| storage.permitted_losses())
        .unwrap_or_default();
    let mut losses = Vec::from_iter(declared.iter().map(|loss| {
        let causes = loss.at.iter().map(|cause| match cause {
            LossCause::Kill => "a crash",
            LossCause::PowerLoss => "a power loss",
            LossCause::Failover => "a failover",
            _ => "the loss of the disks",
        });
        let bound = loss.max_seconds.map_or(String::new(), |seconds| {
            format!(", within {}", duration(1e3 * seconds))
        });
        format!("in {} of {}{bound}", causes.format(" or "), loss.servers)
    }));
    match system.guarantees().durability {
        Some(Durability::WithinSeconds(seconds)) => losses.push(format!(
            "in a power loss, within {}",
            duration(1e3 * seconds)
        )),
        Some(Durability::Checkpointed) => {
            losses.push("in a power loss, until the next checkpoint".into())
        }
        Some(Durability::Always) | None => {}
    }
    if system
        .trade_offs()
        .iter()
        .any(|trade_off| trade_off.anomaly == PermittedAnomaly::FailoverLoss)
    {
        losses.insert(0, "in any failover".into());
    }
    if !losses.is_empty() {
        format!("may be lost {}", losses.join("; and "))
    } else if system.guarantees().durability == Some(Durability::Always) {
        "must survive a failover and a power loss".into()
    } else {
        // A description lists the losses that its store permits. It does not state that there are no others.
        "no loss is declared".into()
    }
}

fn why_unavailable(
    fault: Fault,
    side: &SideSpec,
    checked: &ValidatedTest,
    environment: &str,
) -> Option<String> {
    if fault == Fault::LoseEverything {
        return Some("its loss depends on the age of a backup; measure it with `shakedown tune --after lose-everything`".into());
    }
    if fault.comparison_method() == Method::Crash {
        return prefill::why_no_texts(&checked.spec, checked.system.as_ref());
    }
    if fault != Fault::PowerLoss && checked.spec.nodes < 3 {
        return Some("it needs at least 3 nodes, so that a majority remains".into());
    }
    let spec = faults::spec(&side.spec, &[fault], Duration::ZERO, 0);
    let kind = spec.schedule.first()?.kind;
    prepare::why_impossible(spec, side.binary.clone(), kind, environment)
}

fn deployment_s(checked: &ValidatedTest, method: Method) -> f64 {
    let mut bytes = checked.spec.prefill.0;
    if method == Method::Check {
        bytes = bytes.min(faults::MAX_POWER_LOSS_STATE_BYTES);
    }
    DEPLOYMENT_S + (bytes / VALUE) as f64 / TYPICAL_WRITES_PER_S
}

fn fault_s(fault: Fault, checked: &ValidatedTest) -> f64 {
    let system = checked.system.as_ref();
    match fault {
        Fault::KillLeader | Fault::PauseLeader | Fault::Partition => {
            let detection = system.failure_detection();
            FAILOVER_S
                + faults::demotion(system).as_secs_f64()
                + detection.map_or(TYPICAL_TIMEOUT_S, |detection| {
                    detection.timeout.as_secs_f64().min(faults::MAX_FAILOVER_S)
                })
        }
        Fault::Lag => match system.guarantees().interval {
            Some(Interval::Entries(entries)) => LAG_S + entries as f64 / TYPICAL_WRITES_PER_S,
            _ => LAG_S,
        },
        Fault::PowerLoss | Fault::LoseEverything => POWER_LOSS_S,
        Fault::KillAll | Fault::KillFollower => RESTART_S,
        Fault::Control => SPEED_S,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use systems::described::Described;

    #[test]
    fn the_promise_of_an_acknowledgement_follows_the_settings() {
        for (store, settings, expected) in [
            ("etcd", None, "no loss is declared"),
            (
                "nats",
                None,
                "may be lost in a power loss of the leader or a majority, within 120 s",
            ),
            ("nats", Some(("sync", "always")), "no loss is declared"),
            (
                "redis-sentinel",
                Some(("appendfsync", "always")),
                "may be lost in any failover",
            ),
        ] {
            let settings = settings
                .into_iter()
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .collect();
            let system = Described::uninstalled(
                systems::registry::described(store).unwrap().unwrap(),
                &settings,
            )
            .unwrap();
            assert_eq!(acknowledgement(&system), expected, "{store}");
        }
    }
}
