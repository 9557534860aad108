//! Validates the crash points in a schedule, and records those that the nodes passed during a run.

use super::prepare::PreparedRun;
use crate::exit::{Failure, Result};
use crate::spec::TestSpec;
use nemesis::explore::Explorer;
use nemesis::scenario::Scenario;
use nemesis::{Capabilities, ScheduledFault};
use results::RunDir;
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::Arc;
use systems::System;
use systems::Writers;
use testbed::disk::Point;
use testbed::tracer::Catalog;
use testbed::{Environment, NodeId};

const FILE: &str = "crash-points.jsonl";

/// One line of the file.
#[derive(Serialize)]
struct Line {
    point: Point,
    counts: BTreeMap<NodeId, u64>,
}

/// Returns whether a fault waits for a crash point, which needs simulated disks.
pub fn are_scheduled(spec: &TestSpec) -> bool {
    let mut faults = spec.schedule.iter();
    faults.any(ScheduledFault::is_at_point)
}

/// Rejects crash points in an environment without simulated disks.
pub fn check(spec: &TestSpec, capabilities: &Capabilities) -> Result<()> {
    match &capabilities.no_disks {
        Some(why) if are_scheduled(spec) => Err(Failure::usage(format!(
            "schedule: `when.file` needs simulated disks: {why}"
        ))),
        _ => Ok(()),
    }
}

/// Traces the servers of a search, and those of a test whose faults need a function.
pub(super) fn trace_functions(
    environment: &dyn Environment,
    system: &dyn System,
    spec: &TestSpec,
    explorer: Option<&Explorer>,
) -> testbed::Result<()> {
    let scenario = explorer.and_then(Explorer::repeated_scenario);
    let scheduled = spec.schedule.iter().filter_map(ScheduledFault::crash_point);
    let planned = scenario.iter().flat_map(|scenario| scenario.hits());
    let points = scheduled.chain(planned.map(|(site, _)| site.point));
    let named =
        Vec::from_iter(points.filter_map(|point: Point| point.function().map(str::to_owned)));
    let is_needed = !named.is_empty() || scenario.as_ref().is_some_and(Scenario::needs_tracer);
    // A node has one tracer, which cannot follow a zombie and its successor.
    let servers = system
        .servers()
        .filter(|_| system.bucket_writers() == Writers::One);
    let described = servers.map(|servers| servers.traced_functions());
    if !is_needed && (described.is_none() || explorer.is_none() || scenario.is_some()) {
        return Ok(());
    }
    let mut patterns = described.unwrap_or_default();
    patterns.include.extend(named);
    let catalog = match explorer {
        Some(explorer) => explorer.begin_tracing(patterns),
        None => Some(Arc::new(Catalog::new(patterns))),
    };
    let Some(catalog) = catalog else {
        return Ok(());
    };
    let traced = (environment.nodes().iter()).try_for_each(|node| node.trace(catalog.clone()));
    // A search does without, and reports that.
    if is_needed { traced } else { Ok(()) }
}

/// Saves how often each node reached each crash point. Errors do not affect the verdict, so they are only logged.
pub async fn save(prepared: &PreparedRun, directory: &RunDir) {
    let mut points: BTreeMap<Point, BTreeMap<NodeId, u64>> = BTreeMap::new();
    for node in prepared.environment.iter().flat_map(|env| env.nodes()) {
        let Some(disk) = node.disk() else { continue };
        match testbed::blocking::spawn(move || disk.points()).await {
            Ok(Ok(passed)) => {
                let requests = prepared
                    .system
                    .bucket()
                    .map(|bucket| bucket.gate(node.id().as_str()).totals());
                for (point, count) in passed.into_iter().chain(requests.unwrap_or_default()) {
                    let counts = points.entry(point).or_default();
                    counts.insert(node.id().clone(), count);
                }
            }
            error => tracing::warn!(node = %node.id(), ?error, "cannot list the crash points"),
        }
    }
    if !points.is_empty()
        && let Err(error) = write(points, directory)
    {
        tracing::warn!(%error, "cannot write {FILE}");
    }
}

fn write(
    points: BTreeMap<Point, BTreeMap<NodeId, u64>>,
    directory: &RunDir,
) -> std::io::Result<()> {
    let mut text = Vec::new();
    for (point, counts) in points {
        serde_json::to_writer(&mut text, &Line { point, counts })?;
        text.push(b'\n');
    }
    std::fs::write(directory.path().join(FILE), text)
}
