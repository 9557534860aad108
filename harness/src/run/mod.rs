//! A single run, from its spec to its verdict. Start at `run_phases`, which lists the phases.
//!
//! [`environment`] provides the machines, [`load`] drives the clients, [`observe`] watches the servers, and [`checks`] gives
//! the verdicts.
//!
//! The run directory is written as the run progresses, so even an aborted run can be checked later with `shakedown
//! analyze`.

pub(crate) mod checks;
mod crash_points;
pub(crate) mod data;
pub(crate) mod environment;
pub(crate) mod episodes;
mod faults;
pub(crate) mod jobs;
pub(crate) mod load;
pub(crate) mod observe;
mod plan;
pub mod prepare;
pub(crate) mod profile;
pub(crate) mod record;
pub(crate) mod replication;
pub mod servers;
pub mod session;
mod upgrade;
mod validation;

use crate::exit::{Failure, Result};
use crate::interrupt::Interrupt;
use crate::progress::Progress;
use crate::spec::{files, stored::SavedSpec};
use anyhow::Context;
use checks::evaluation::CheckedRun;
use checks::machine_failure::Watch;
use checks::{backups, disk_limits, evaluation, server_checks};
use environment::{filesystem, tunnel};
use prepare::PreparedRun;
use results::RunDir;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use testbed::Node;

/// Timeout for the cluster to start and elect a leader. Some systems take half a minute.
pub(crate) const READY_TIMEOUT: Duration = Duration::from_secs(90);

/// Maximum number of bytes to download from a remote server's log.
const MAX_REMOTE_LOG_BYTES: u64 = 64 << 20;

/// Runs one test. The caller has already created the run directory and printed its path, so that it can be found after
/// any failure.
pub(crate) async fn execute(
    prepared: PreparedRun,
    directory: RunDir,
    progress: &Progress,
    interrupt: &Interrupt,
) -> Result<CheckedRun> {
    let machine = Watch::start(&directory);
    let run = run_phases(prepared, directory, &machine, progress, interrupt);
    let checked = Box::pin(run).await;
    checked.map_err(|failure| machine.attribute(failure))
}

async fn run_phases(
    prepared: PreparedRun,
    directory: RunDir,
    machine: &Watch,
    progress: &Progress,
    interrupt: &Interrupt,
) -> Result<CheckedRun> {
    let spec = prepared.spec.clone();
    let (mut stored, processes) = match begin(&prepared, &directory, progress).await {
        Ok(initialized) => initialized,
        Err(failure) => {
            // Release the machines. The original error is the one that is returned.
            if let Err(other) = prepared.teardown().await {
                tracing::error!(%other, "teardown failed");
            }
            return Err(failure);
        }
    };
    let recording = async {
        deploy(&prepared, &processes, progress).await?;
        let (prepared, directory) = (&prepared, &directory);
        disk_limits::save(prepared, directory, None).await?;
        let mut remarks = load::run(
            prepared,
            directory,
            processes.clone(),
            &mut stored,
            machine,
            progress,
            interrupt,
        )
        .await?;
        remarks
            .extend(server_checks::record_late_exits(prepared, directory, stored.marks.end).await?);
        if let Some(environment) = &prepared.environment {
            remarks.extend(tunnel::remark(environment.as_ref()));
            tunnel::save(directory, environment.as_ref())?;
        }
        Ok::<_, Failure>(remarks)
    };
    let recorded = recording.await;
    if let Err(failure) = &recorded {
        tracing::error!(%failure, "the run failed");
    }
    progress.phase("collect", "logs");
    let missing = collect(&prepared, &directory).await;
    crash_points::save(&prepared, &directory).await;
    stored.run.data_bytes = data_bytes(&prepared).await;
    machine.inspect_hosts(&prepared).await;
    stored.run.malformed_responses = prepared.system.malformed_responses();
    stored.run.failed_helpers = prepared.system.failed_helpers();
    describe_machines(&prepared, &mut stored).await;
    // This destroys the cluster, so it comes after all other inspections.
    let recorded = match recorded {
        Ok(remarks) => backups::verify(&prepared, &directory, processes, progress, interrupt)
            .await
            .map(|()| remarks),
        Err(failure) => disk_limits::excuse_start(&prepared, &directory, failure)
            .await
            .map(|()| Vec::new()),
    };
    machine.stop();
    // A search stops its rounds whenever it sees fit.
    let is_round = prepared.explorer.is_some() && prepared.scenario().is_none();
    let is_interrupted = interrupt.happened() && !is_round;
    let is_abandoned = (prepared.environment.iter()).any(|machines| machines.is_abandoned());
    stored.run.is_cut_short = recorded.is_err() || is_interrupted || is_abandoned;
    let mut torn_down = prepared.teardown().await;
    let recorded = recorded.map(|remarks| stored.run.remarks = remarks);
    if prepared.remote_environment().is_some() {
        stored.run.missing_logs = missing;
        if let Err(failure) = torn_down {
            // An unreachable machine cleans up by itself, and the recorded history can still be checked.
            let remark = failure.to_string();
            progress.note(&remark);
            stored.run.remarks.push(remark);
            torn_down = Ok(());
        }
    }
    let failure = recorded.and(torn_down).err();
    let has_history = stored.marks.load_start > 0;
    let remark = failure
        .iter()
        .map(|failure| format!("The run failed: {failure}"));
    stored.run.remarks.extend(remark);
    stored.save(&directory).await?;

    // Checking is CPU-bound and must not block the runtime's threads.
    let progress = progress.clone();
    let evaluate = move || match failure {
        None => evaluation::evaluate(directory, &spec, &progress),
        // A proved violation outranks the error.
        Some(failure) if has_history => {
            evaluation::evaluate_if_violated(directory, &spec, &progress).ok_or(failure)
        }
        Some(failure) => Err(failure),
    };
    testbed::blocking::spawn(evaluate)
        .await
        .map_err(|error| Failure::harness(format!("checking was aborted: {error}")))?
}

/// Stores the spec and the system's description before anything is started.
async fn begin(
    prepared: &PreparedRun,
    directory: &RunDir,
    progress: &Progress,
) -> Result<(SavedSpec, Arc<nemesis::ProcessJournal>)> {
    if prepared.spec.data.is_some() {
        data::make_private(directory.path())?;
    }
    let mut stored = prepared.stored(directory)?;
    describe_machines(prepared, &mut stored).await;
    if let Some(description) = systems::registry::described(&prepared.spec.system)? {
        stored.files = files::copy_description(description, &prepared.spec, directory.path())?;
    }
    if let Some(scenario) = prepared.scenario() {
        episodes::adopt_scenario(&mut stored, &scenario, directory)?;
    }
    directory.write_spec(&stored.yaml()?)?;
    progress.phase(
        "deploy",
        &format!(
            "{} of {} in {}",
            results::amounts::pluralize(prepared.spec.nodes, "node"),
            prepared.system.name(),
            prepared.environment_name()
        ),
    );
    let journal = nemesis::ProcessJournal::create(directory.path(), prepared.remote_environment())?;
    Ok((stored, Arc::new(journal)))
}

/// Records the machines' properties and clock offsets. It is called again at the end, when the clock estimates are
/// better.
async fn describe_machines(prepared: &PreparedRun, stored: &mut SavedSpec) {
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
    prepared: &PreparedRun,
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
    servers::wait_ready(prepared.system.as_ref(), READY_TIMEOUT, |why| {
        progress.note(why)
    })
    .await?;
    data::load(prepared, processes, progress).await?;
    testbed::disk::finish_setup(environment.as_ref()).await?;
    filesystem::apply(prepared).await
}

/// Copies the servers' logs into the run directory, unless they were written there. A missing log does not fail the
/// run; one message is returned for each.
async fn collect(prepared: &PreparedRun, directory: &RunDir) -> Vec<String> {
    let mut missing = Vec::new();
    for node in prepared.environment.iter().flat_map(|env| env.nodes()) {
        let servers = prepared.system.servers();
        let logs = servers.map(|servers| servers.processes().logs(node.id()));
        for file in logs.into_iter().flatten() {
            if let Err(error) = download_log(node.as_ref(), &file, directory).await {
                let log = format!(
                    "{}: {}: {}",
                    node.id(),
                    file.display(),
                    Failure::from(error)
                );
                tracing::warn!("cannot collect a log: {log}");
                missing.push(log);
            }
        }
    }
    missing
}

async fn download_log(node: &dyn Node, file: &Path, directory: &RunDir) -> anyhow::Result<()> {
    let name = file.file_name().context("the path has no file name")?;
    let saved = directory.node(node.id().as_str())?.join(name);
    // Do not copy a local log onto itself.
    let is_same_file = |saved: PathBuf| file.canonicalize().is_ok_and(|file| file == saved);
    if saved.canonicalize().is_ok_and(is_same_file) {
        return Ok(());
    }
    let end = node.bytes(file).await?;
    // If the log is too large, its end is the most useful part.
    let bytes = node
        .read(
            file,
            Some(end.saturating_sub(MAX_REMOTE_LOG_BYTES)),
            MAX_REMOTE_LOG_BYTES,
        )
        .await?;
    Ok(std::fs::write(saved, bytes)?)
}

/// Returns the size of the largest node directory, or `None` if there are no nodes or one cannot be inspected.
async fn data_bytes(prepared: &PreparedRun) -> Option<u64> {
    let mut largest = None;
    for node in prepared.environment.as_ref()?.nodes() {
        largest = largest.max(Some(node.bytes(node.dir()).await.ok()?));
    }
    largest
}
