//! Validates the crash points in a schedule, and records those that the nodes passed during a run.

use super::prepare::PreparedRun;
use crate::exit::{Failure, Result};
use crate::spec::TestSpec;
use nemesis::Capabilities;
use results::RunDir;
use serde::Serialize;
use std::collections::BTreeMap;
use testbed::NodeId;
use testbed::disk::Point;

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
    faults.any(|fault| fault.trigger.file.is_some())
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

/// Saves how often each node reached each crash point. Errors do not affect the verdict, so they are only logged.
pub async fn save(prepared: &PreparedRun, directory: &RunDir) {
    let mut points: BTreeMap<Point, BTreeMap<NodeId, u64>> = BTreeMap::new();
    for node in prepared.environment.iter().flat_map(|env| env.nodes()) {
        let Some(disk) = node.disk() else { continue };
        match tokio::task::spawn_blocking(move || disk.points()).await {
            Ok(Ok(passed)) => {
                for (point, count) in passed {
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
