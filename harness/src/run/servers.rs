//! Server operations other than faults, shared by runs, tunings and `system try`.

use crate::exit::{Failure, Result};
use std::time::Duration;
use systems::{DEFAULT_STARTUP_TIMEOUT, Servers, System};
use testbed::{Node, NodeId, Process, ProcessState, Signal};

/// Interval between checks of why the cluster is not ready.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Waits until the cluster is ready, for `min_timeout` or the servers' startup time, whichever is longer. `report` is
/// called whenever the reason for waiting changes.
pub async fn wait_ready(
    system: &dyn System,
    min_timeout: Duration,
    report: impl Fn(&str),
) -> systems::Result<()> {
    let limit = startup_timeout(system).max(min_timeout);
    let mut ready = system.ready(limit);
    let mut reported = None;
    loop {
        if let Ok(result) = tokio::time::timeout(POLL_INTERVAL, &mut ready).await {
            return result;
        }
        let why = system
            .diagnostics()
            .and_then(|diagnostics| diagnostics.awaited())
            .unwrap_or_else(|| "it is not ready".into());
        if reported.as_ref() != Some(&why) {
            let why = text::shown::lines(&why);
            report(&format!(
                "waiting up to {limit:?} for {}: {why}",
                system.name()
            ));
        }
        reported = Some(why);
    }
}

pub fn require(system: &dyn System) -> Result<&dyn Servers> {
    let no_servers = || Failure::usage(format!("system {} runs no servers", system.name()));
    system.servers().ok_or_else(no_servers)
}

/// Returns the maximum time from a server's start to its first response.
pub fn startup_timeout(system: &dyn System) -> Duration {
    system
        .servers()
        .map_or(DEFAULT_STARTUP_TIMEOUT, Servers::startup_timeout)
}

/// Returns the server process that was started on a node, unless it has been stopped since.
pub fn process(system: &dyn System, node: &NodeId) -> Option<Process> {
    system.servers()?.processes().get(node)
}

/// Kills the server of a node, if it has one, and waits until it has exited.
pub async fn kill(system: &dyn System, node: &dyn Node, limit: Duration) -> Result<()> {
    if let Some(process) = process(system, node.id()) {
        node.signal(&process, Signal::Kill).await?;
        node.await_state(&process, ProcessState::Gone, limit)
            .await?;
        require(system)?.processes().forget(node.id());
    }
    Ok(())
}
