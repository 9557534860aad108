//! Validates the spec's `filesystem` field and applies it to the simulated disks.

use crate::exit::{Failure, Result};
use crate::run::prepare::PreparedRun;
use crate::spec::TestSpec;
use nemesis::FaultKind;
use systems::System;
use testbed::disk::Filesystem;

/// Rejects the level `posix` if the system simulates power losses itself.
pub fn check(spec: &TestSpec, system: &dyn System) -> Result<()> {
    if spec.filesystem == Some(Filesystem::Posix) && system.guarantees().kill_loses_unsynced {
        return Err(Failure::usage(format!(
            "filesystem: {} is set to simulate power losses itself, so the simulated disk cannot undo its directory operations. Remove that \
             setting or `filesystem`",
            system.name()
        )));
    }
    Ok(())
}

/// Returns a warning if the spec asks for a stricter level than the default, and none of these faults uses it.
pub fn unused(spec: &TestSpec, kinds: &[FaultKind]) -> Option<&'static str> {
    (spec.filesystem == Some(Filesystem::Posix) && !kinds.contains(&FaultKind::PowerLoss))
        .then_some("filesystem: this has no effect without the fault power-loss")
}

/// Lets power losses undo directory operations from now on, and adds the syncs that a search supplies for the store. Operations
/// during the setup remain durable.
pub async fn apply(prepared: &PreparedRun) -> Result<()> {
    if let (Some(filesystem), Some(environment)) = (prepared.spec.filesystem, &prepared.environment)
    {
        let seed = workloads::seed::derive(prepared.seed, "filesystem");
        testbed::disk::set_filesystem(environment.as_ref(), filesystem, seed).await?;
    }
    let added = prepared
        .explorer
        .as_deref()
        .map(|explorer| explorer.added_syncs());
    if let (Some(points), Some(environment)) = (
        added.filter(|points| !points.is_empty()),
        &prepared.environment,
    ) {
        testbed::disk::add_syncs(environment.as_ref(), points).await?;
    }
    Ok(())
}
