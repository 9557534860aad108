//! A run, from a spec to a judged folder. [`test()`] reads as its phases.
//!
//! The folder is written as the run goes on, so whatever happens, what was recorded before it can be
//! judged later with `shakedown analyze`.

pub(crate) mod background;
mod backups;
mod checked;
mod client_errors;
mod crash_points;
mod disk_stops;
mod faults;
mod filesystem;
pub mod judge;
mod load;
pub mod machine;
pub mod machines;
pub mod online;
mod plan;
pub mod prefill;
pub mod prepare;
pub mod program;
mod record;
mod recovering;
pub(crate) mod recovery;
mod replicas;
mod server_checks;
mod server_load;
mod server_logs;
pub mod servers;
pub mod session;
mod suspect;
mod upgrade;
pub(crate) mod upkeep;
pub mod vagrant;
mod warm;
pub mod watched;
mod watchers;
pub mod workload;

use crate::exit::{Failure, Result};
use crate::interrupt::Interrupt;
use crate::progress::Progress;
use crate::spec::{files, stored::Stored};
use anyhow::Context;
use judge::Judged;
use prepare::Prepared;
use results::Folder;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use testbed::Node;

/// Limit for the cluster to come up and elect a leader: some systems take half a minute.
pub(crate) const READY: Duration = Duration::from_secs(90);

/// Maximum number of bytes to download from a remote server's log.
const MAX_REMOTE_LOG_BYTES: u64 = 64 << 20;

/// Runs one test. The folder exists from the first phase on; its path is printed before anything else
/// happens, so that it can be found whatever comes.
pub async fn test(
    prepared: Prepared,
    folder: Folder,
    progress: &Progress,
    interrupt: &Interrupt,
) -> Result<Judged> {
    let spec = prepared.spec.clone();
    let (mut stored, processes) = match begin(&prepared, &folder, progress).await {
        Ok(begun) => begun,
        Err(failure) => {
            // Machines that are held must not stay so. What failed first is what is told.
            if let Err(other) = prepared.teardown().await {
                tracing::error!(%other, "not everything was undone");
            }
            return Err(failure);
        }
    };
    let recording = async {
        deploy(&prepared, &processes, progress).await?;
        if prepared.plan.count(nemesis::Kind::Upgrade) > 0 {
            upgrade::rehearse(&prepared, &processes, progress, interrupt).await?;
            deploy(&prepared, &processes, progress).await?;
        }
        let (prepared, folder) = (&prepared, &folder);
        let mut remarks = load::run(
            prepared,
            folder,
            processes.clone(),
            &mut stored,
            progress,
            interrupt,
        )
        .await?;
        remarks.extend(server_checks::last_look(prepared, folder, stored.marks.end).await?);
        Ok::<_, Failure>(remarks)
    };
    let recorded = recording.await;
    if let Err(failure) = &recorded {
        tracing::error!(%failure, "the run failed");
    }
    progress.phase("collect", "logs");
    let missing = collect(&prepared, &folder).await;
    crash_points::keep(&prepared, &folder).await;
    stored.run.data_bytes = data_bytes(&prepared).await;
    stored.run.misunderstood = prepared.system.misunderstood();
    stored.run.failed_helpers = prepared.system.failed_helpers();
    describe_machines(&prepared, &mut stored).await;
    // This destroys the cluster, so it comes after every look at it.
    let recorded = match recorded {
        Ok(remarks) => backups::verify(&prepared, &folder, processes, progress, interrupt)
            .await
            .map(|()| remarks),
        failed => failed,
    };
    let mut torn_down = prepared.teardown().await;
    let recorded = recorded.map(|remarks| stored.run.remarks = remarks);
    if prepared.elsewhere().is_some() {
        stored.run.missing_logs = missing;
        if let Err(failure) = torn_down {
            // A machine that is out of reach undoes everything by itself; what was recorded is judged all the same.
            let remark = failure.to_string();
            progress.note(&remark);
            stored.run.remarks.push(remark);
            torn_down = Ok(());
        }
    }
    stored.keep(&folder).await?;
    recorded?;
    torn_down?;

    // Judging is computation: it must not hold up the runtime's threads.
    let progress = progress.clone();
    tokio::task::spawn_blocking(move || judge::judge(folder, &spec, &progress))
        .await
        .map_err(|error| Failure::harness(format!("judging ended abnormally: {error}")))?
}

/// Writes down what is to be run, before anything of it is.
async fn begin(
    prepared: &Prepared,
    folder: &Folder,
    progress: &Progress,
) -> Result<(Stored, Arc<nemesis::ProcessJournal>)> {
    let mut stored = prepared.stored(folder)?;
    describe_machines(prepared, &mut stored).await;
    if let Some(description) = systems::registry::described(&prepared.spec.system)? {
        // What it said is part of what was tested.
        let copy = folder.path().join("system.yaml");
        std::fs::write(copy, &description.text).context("keep the system's description")?;
        stored.files = files::keep(description, &prepared.spec, folder.path())?;
    }
    folder.write_spec(&stored.yaml()?)?;
    progress.phase(
        "deploy",
        &format!(
            "{} nodes of {} in {}",
            prepared.spec.nodes,
            prepared.system.name(),
            prepared.environment_name()
        ),
    );
    let journal = nemesis::ProcessJournal::create(folder.path(), prepared.elsewhere())?;
    Ok((stored, Arc::new(journal)))
}

/// What the machines are and how their clocks go; once more at the end, when more is known of the clocks.
async fn describe_machines(prepared: &Prepared, stored: &mut Stored) {
    let Some(environment) = &prepared.environment else {
        return;
    };
    let machines = environment.machines().await;
    for (name, value) in machines.into_iter().chain(prepared.system.versions()) {
        let known = &mut stored.run.machine;
        match known.iter_mut().find(|(known, _)| *known == name) {
            Some(known) => known.1 = value,
            None => known.push((name, value)),
        }
    }
}

async fn deploy(
    prepared: &Prepared,
    processes: &nemesis::ProcessJournal,
    progress: &Progress,
) -> Result<()> {
    let Some(environment) = &prepared.environment else {
        return Ok(());
    };
    prepared.system.setup(environment.clone()).await?;
    if let Some(servers) = prepared.system.servers() {
        let late = prepared.plan.late_node();
        late.iter().try_for_each(|node| servers.leave_out(node))?;
        for node in environment
            .nodes()
            .iter()
            .filter(|node| Some(node.id()) != late.as_ref())
        {
            processes.started(&servers.start(node.id()).await?)?;
        }
    }
    servers::wait_ready(prepared.system.as_ref(), READY, |why| progress.note(why)).await?;
    testbed::disk::finish_setup(environment.as_ref()).await?;
    filesystem::apply(prepared).await
}

/// Copies the servers' logs into the run folder, unless they were written there. A log that is missing is worth
/// a line, not a failure; they are returned.
async fn collect(prepared: &Prepared, folder: &Folder) -> Vec<String> {
    let mut missing = Vec::new();
    for node in prepared.environment.iter().flat_map(|env| env.nodes()) {
        let servers = prepared.system.servers();
        let logs = servers.map(|servers| servers.processes().logs(node.id()));
        for file in logs.into_iter().flatten() {
            if let Err(error) = keep(node.as_ref(), &file, folder).await {
                let log = format!("{}: {}: {error:#}", node.id(), file.display());
                tracing::warn!("not kept: {log}");
                missing.push(log);
            }
        }
    }
    missing
}

async fn keep(node: &dyn Node, file: &Path, folder: &Folder) -> anyhow::Result<()> {
    let name = file.file_name().context("it has no name")?;
    let kept = folder.node(node.id().as_str())?.join(name);
    // A log that was written here is not copied onto itself.
    let is_it = |kept: PathBuf| file.canonicalize().is_ok_and(|file| file == kept);
    if kept.canonicalize().is_ok_and(is_it) {
        return Ok(());
    }
    let end = node.bytes(file).await?;
    // Of a log that is beyond all measure the end tells most.
    let bytes = node
        .read(
            file,
            Some(end.saturating_sub(MAX_REMOTE_LOG_BYTES)),
            MAX_REMOTE_LOG_BYTES,
        )
        .await?;
    Ok(std::fs::write(kept, bytes)?)
}

/// Of the largest node's folder; `None` where there are no nodes, or one can't be looked at.
async fn data_bytes(prepared: &Prepared) -> Option<u64> {
    let mut most = None;
    for node in prepared.environment.as_ref()?.nodes() {
        most = most.max(Some(node.bytes(node.dir()).await.ok()?));
    }
    most
}

// Where it was found before.
pub use crate::spec::stored;
