//! Prepares a run with upgrades: locates the new release and rehearses the upgrade on a disposable, idle cluster.
//!
//! Releases that cannot interoperate or read each other's files are rejected as a usage error. No store promises that
//! for every pair of releases, so it must not be reported as a violation.

use super::prefill::{self, Writes};
use super::prepare::PreparedRun;
use crate::exit::{Failure, Result};
use crate::interrupt::Interrupt;
use crate::progress::Progress;
use crate::spec::TestSpec;
use checker::history::faults::{FaultRecord, Step};
use nemesis::kill::Kill;
use nemesis::upgrade::{Direction, Upgrade};
use nemesis::{Clock, Context, FaultTarget, Kind, Nemesis, ProcessJournal, Target};
use results::amounts::pluralize;
use std::sync::Arc;
use std::time::Duration;
use systems::System;
use testbed::NodeId;
use tokio::time::{Instant, sleep};

/// Maximum number of bytes to write under each release so that it creates data files, and the timeout for those writes.
const REHEARSAL_WRITES: (u64, Duration) = (1 << 20, Duration::from_secs(30));
/// Time to wait before a rollback. Stores switch to a new format a few seconds after their last server is upgraded.
const ROLLBACK_DELAY: Duration = Duration::from_secs(6);

/// Adds the fault `upgrade` if the spec has `upgrade_to`. It replaces the default faults, and joins explicitly chosen
/// ones.
pub fn add_fault(spec: &mut TestSpec) {
    let name = Kind::Upgrade.to_string();
    if spec.upgrade_to.is_some() && !spec.nemesis.contains(&name) && spec.scenario_entry().is_none()
    {
        if spec.is_automatic(crate::spec::Adaptable::Nemesis) {
            spec.nemesis.clear();
        }
        spec.nemesis.push(name);
    }
}

/// Registers the new release with the system, if the spec has one.
pub fn offer(spec: &TestSpec, system: &dyn System) -> Result<()> {
    let Some(directory) = &spec.upgrade_to else {
        return Ok(());
    };
    let offered = match system.servers().and_then(|servers| servers.releases()) {
        _ if !spec.schedule.is_empty()
            && spec
                .schedule
                .iter()
                .all(|fault| fault.kind != Kind::Upgrade) =>
        {
            Err("the schedule has no fault `upgrade`".to_owned())
        }
        Some(releases) => releases.offer(directory).map_err(|error| error.to_string()),
        None => Err(format!(
            "system {} has no server program that could be replaced",
            system.name()
        )),
    };
    offered.map_err(|why| Failure::usage(format!("upgrade_to: {why}")))
}

/// Returns the new program's path and hash, as a name and value for the results.
pub fn described(system: &dyn System) -> Option<(String, String)> {
    let path = system.servers()?.releases()?.new_program()?;
    let program = super::program::identify(&path).ok()?;
    let version = system
        .operator()
        .and_then(|operator| operator.version_of(&path));
    let version = version.map(|version| version + ", ").unwrap_or_default();
    Some((
        "new release".into(),
        format!("{version}{}, SHA-256 {}", path.display(), program.sha256),
    ))
}

/// Returns a sentence that names both releases, and says whether the servers went back to the old one.
pub(super) fn remark(run: &results::Run, faults: &[FaultRecord]) -> Option<String> {
    let fact = |prefix: &str| {
        run.machine
            .iter()
            .find(|(name, _)| name.starts_with(prefix))
    };
    let new = fact("new release")?.1.split(", ").next()?;
    let program = run.program.as_ref().map(|program| &program.path);
    let old = fact("version of ")
        .map(|(_, version)| version)
        .or(program)?;
    let count = |direction: Direction| {
        let variant = nemesis::Variant::from(direction).to_string();
        let is_done = |record: &&FaultRecord| {
            record.step == Step::Healed
                && record.kind == Kind::Upgrade.name()
                && record.variant == variant
        };
        pluralize(
            faults
                .iter()
                .filter(is_done)
                .map(|record| record.targets.len())
                .sum(),
            "time",
        )
    };
    let rollbacks = match count(Direction::ToOld) {
        none if none == pluralize(0, "time") => "No rollback was tested".into(),
        times => format!("A server was rolled back {times}"),
    };
    Some(format!(
        "A server was upgraded from `{old}` to `{new}` {}. {rollbacks}.",
        count(Direction::ToNew)
    ))
}

pub fn needs_rehearsal(prepared: &PreparedRun) -> bool {
    match &prepared.explorer {
        Some(explorer) => {
            prepared.spec.upgrade_to.is_some() && !nemesis::internal::is_upgrade_rehearsed(explorer)
        }
        None => prepared.plan.count(Kind::Upgrade) > 0,
    }
}

/// Performs the planned upgrade and rollback on the deployed cluster without load, and then wipes the cluster.
pub async fn rehearse(
    prepared: &PreparedRun,
    processes: &Arc<ProcessJournal>,
    progress: &Progress,
    interrupt: &Interrupt,
) -> Result<()> {
    let Some(ctx) = prepared.nemesis(Clock::start(), processes.clone()) else {
        return Ok(());
    };
    let (system, nodes, servers) = (prepared.system.as_ref(), prepared.nodes(), ctx.servers()?);
    let mut faults = prepared.plan.faults.iter();
    let at_once = prepared.explorer.is_none()
        && faults.all(|fault| fault.kind != Kind::Upgrade || fault.target == Target::All);
    let directions = [
        (Direction::ToNew, "upgrade to the new release", ""),
        (
            Direction::ToOld,
            "roll back to the old release",
            "; --upgrade-once skips the rollback",
        ),
    ];
    for (direction, what, remedy) in directions
        .into_iter()
        .take(1 + usize::from(prepared.plan.downgrades()))
    {
        progress.phase("rehearse", &format!("whether idle servers can {what}"));
        if prefill::takes_texts(system) {
            let writes = Writes::filling(
                prepared.spec.prefill.0.min(REHEARSAL_WRITES.0),
                prepared.spec.deadline.0,
            );
            if let Err(shortfall) = writes
                .make(system, &nodes, Instant::now() + REHEARSAL_WRITES.1)
                .await?
            {
                progress.note(&shortfall);
            }
        }
        if direction == Direction::ToOld {
            sleep(ROLLBACK_DELAY).await;
        }
        for group in nodes
            .chunks(if at_once { nodes.len() } else { 1 })
            .take_while(|_| !interrupt.happened())
        {
            switch_release(&ctx, group, direction).await.map_err(|why| {
                Failure::usage(format!("upgrade_to: even without load the servers can't {what}, so the test was not started{remedy}.\n{why}"))
            })?;
        }
    }
    Kill::default().inject(&ctx, &target_for(&nodes)).await?;
    for node in &nodes {
        servers.wipe(node).await?;
        servers
            .releases()
            .into_iter()
            .for_each(|releases| releases.choose(node, false));
    }
    if let Some(explorer) = prepared.explorer.as_ref().filter(|_| !interrupt.happened()) {
        nemesis::internal::record_rehearsal(explorer);
    }
    Ok(())
}

async fn switch_release(
    ctx: &Context,
    nodes: &[NodeId],
    direction: Direction,
) -> nemesis::Result<()> {
    let mut upgrade = Upgrade::new(direction);
    upgrade.inject(ctx, &target_for(nodes)).await?;
    upgrade.heal(ctx).await?;
    Ok(ctx
        .system
        .ready(2 * ctx.servers()?.answers_within())
        .await?)
}

fn target_for(nodes: &[NodeId]) -> FaultTarget {
    FaultTarget {
        nodes: nodes.to_vec(),
        ..FaultTarget::default()
    }
}
