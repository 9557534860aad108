//! What runs, tunings and `system try` do with the servers of a system, apart from faults.

use crate::exit::{Failure, Result};
use std::time::Duration;
use systems::{Servers, System, USUALLY_ANSWERS};
use testbed::{Node, NodeId, Process, ProcessState, Signal};

/// Between two looks at what is missing.
const LOOK: Duration = Duration::from_secs(5);

/// Waits for the cluster: for `least`, or as long as its servers may take to answer. `tell` hears what is missing whenever that has changed.
pub async fn wait_ready(
    system: &dyn System,
    least: Duration,
    tell: impl Fn(&str),
) -> systems::Result<()> {
    let limit = answer_within(system).max(least);
    let mut ready = system.ready(limit);
    let mut told = None;
    loop {
        if let Ok(ended) = tokio::time::timeout(LOOK, &mut ready).await {
            return ended;
        }
        let why = system.awaited().unwrap_or_else(|| "it is not ready".into());
        if told.as_ref() != Some(&why) {
            let why = text::shown::lines(&why);
            tell(&format!(
                "waiting up to {limit:?} for {}: {why}",
                system.name()
            ));
        }
        told = Some(why);
    }
}

pub fn of(system: &dyn System) -> Result<&dyn Servers> {
    let none = || Failure::usage(format!("system {} runs no servers", system.name()));
    system.servers().ok_or_else(none)
}

/// From the start of a server to its first answer, at the most.
pub fn answer_within(system: &dyn System) -> Duration {
    system
        .servers()
        .map_or(USUALLY_ANSWERS, Servers::answers_within)
}

/// The server that was started on a node, unless it has been ended since.
pub fn process(system: &dyn System, node: &NodeId) -> Option<Process> {
    system.servers()?.processes().get(node)
}

/// Kills the server of a node, if it has one, and sees that it is gone.
pub async fn kill(system: &dyn System, node: &dyn Node, limit: Duration) -> Result<()> {
    if let Some(process) = process(system, node.id()) {
        node.signal(&process, Signal::Kill).await?;
        node.await_state(&process, ProcessState::Gone, limit)
            .await?;
        of(system)?.processes().forget(node.id());
    }
    Ok(())
}
