//! Sends the description's `traffic` during the load. Its results are only counted; its effects show in the digests.

use super::recovering::Recovering;
use crate::exit::{Failure, Result};
use crate::run::prepare::PreparedRun;
use crate::spec::TestSpec;
use futures::FutureExt;
use itertools::Itertools;
use parking_lot::Mutex;
use rand::RngExt;
use results::RunDir;
use results::explore::TrafficTally;
use results::lines::{Lines, read_lines};
use std::sync::Arc;
use std::time::Duration;
use systems::Call;
use systems::System;
use tokio::task::JoinSet;

const FILE: &str = "traffic.jsonl";
/// Number of senders, so that one which waits for a dead server does not stop the traffic.
const SENDERS: usize = 2;
/// Pause of a sender between two kinds of traffic.
const PAUSE: Duration = Duration::from_millis(100);

/// Rejects a spec that names traffic which the store does not have.
pub(crate) fn check(spec: &TestSpec, system: &dyn System) -> Result<()> {
    let known = Vec::from_iter(system.traffic_kinds().iter().map(|traffic| traffic.name));
    match spec
        .traffic
        .iter()
        .find(|name| !known.contains(&name.as_str()))
    {
        None => Ok(()),
        Some(name) => Err(Failure::usage(format!(
            "traffic: with these settings, {} has no traffic `{name}`{} (known: {})",
            system.name(),
            text::similar::hint(name, known.iter().copied()),
            if known.is_empty() {
                "none".into()
            } else {
                known.iter().join(", ")
            },
        ))),
    }
}

/// Starts the senders in `tasks`, if the spec has traffic.
pub(crate) fn start(
    prepared: &PreparedRun,
    recovering: &Recovering,
    tasks: &mut JoinSet<()>,
) -> Arc<Mutex<Vec<TrafficTally>>> {
    let mut kinds = prepared.system.traffic_kinds();
    kinds.retain(|kind| prepared.spec.traffic.iter().any(|name| name == kind.name));
    let tallies = Arc::new(Mutex::new(Vec::from_iter(
        kinds.iter().map(|kind| TrafficTally::new(kind.name)),
    )));
    for number in (0..SENDERS).filter(|_| !kinds.is_empty()) {
        let tallies = tallies.clone();
        let (system, kinds, nodes) = (prepared.system.clone(), kinds.clone(), prepared.nodes());
        let gate = super::background::Gate::new(prepared, recovering);
        let mut rng = workloads::seed::stream(prepared.seed, &format!("traffic {number}"));
        let work = async move {
            while let Some(traffic) = system.traffic() {
                tokio::time::sleep(PAUSE).await;
                let Some(_writing) = gate.enter() else {
                    continue;
                };
                let index = rng.random_range(0..kinds.len());
                let kind = &kinds[index];
                let call = Call {
                    name: kind.name.to_owned(),
                    target: Some(nodes[rng.random_range(0..nodes.len())].clone()),
                    arguments: kind.draw(|bound| rng.random_range(0..bound)),
                };
                let error = traffic
                    .send_traffic(&call)
                    .await
                    .err()
                    .map(|error| error.to_string());
                tracing::info!(traffic = call.name, node = ?call.target, arguments = ?call.arguments, error, "traffic");
                tallies.lock()[index].count(error.as_deref().map(systems::log_excerpt::one_line));
            }
        };
        tasks.spawn(work.boxed());
    }
    tallies
}

/// Saves the tallies, and returns a remark on each kind that has never succeeded.
pub(crate) fn save(tallies: &Mutex<Vec<TrafficTally>>, directory: &RunDir) -> Result<Vec<String>> {
    let tallies = tallies.lock();
    for tally in tallies.iter() {
        Lines::open(directory.path().join(FILE))?.append(tally)?;
    }
    Ok(TrafficTally::gaps(tallies.iter()))
}

pub(crate) fn read(directory: &RunDir) -> Result<Vec<TrafficTally>> {
    Ok(read_lines(&directory.path().join(FILE))?.items)
}
