//! The server around a [`crate::replica::Replica`]: threads, sockets and disk I/O.
//!
//! Replica threads each drive one or more shards ([`core`]). One thread writes the log with group commit ([`storage`]),
//! and others write checkpoints and read and install snapshots ([`checkpointing`]). Peers ([`peers`]) and clients
//! ([`http`], [`clients`]) are served on a small tokio runtime, within the limits that [`open_files`] sets. `/status`
//! is available from startup, while the state is still being loaded.
//!
//! An impossible state or a disk failure terminates the process, because a server that cannot trust its own state must
//! not vote.

mod admin;
mod archive;
mod bodies;
mod checkpointing;
mod clients;
pub(crate) mod config;
mod core;
mod http;
mod jobs;
mod loading;
mod metrics;
mod open_files;
mod peers;
mod route;
mod shared;
mod snapshots;
mod storage;
mod waiting;
mod wire;

pub use config::Config;
pub(crate) use peers::cluster_at;
pub use storage::now_ms;

use crate::api::RecoveryStatus;
use crate::checkpoint::lazy::BackgroundLoader;
use crate::checkpoint::{Checkpoints, LastWrite, RateLimit};
use crate::disk::{Disk, PowerLossDisk, RealDisk};
use crate::raft::InvariantViolation;
use crate::replica::Replica;
use crate::store;
use crate::types::ShardId;
use futures::FutureExt;
use jobs::Jobs;
use shared::Shared;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc;
use std::time::Instant;
use tokio::net::TcpListener;

/// Time limit for a graceful shutdown.
const SHUTDOWN_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);

/// Why a server could not start or had to stop.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    #[error("{what}: {source}")]
    Io {
        what: String,
        source: std::io::Error,
    },
    #[error("data directory {dir}: {source}")]
    Store {
        dir: String,
        source: store::StoreError,
    },
    #[error(transparent)]
    Impossible(#[from] InvariantViolation),
    #[error("{0}")]
    Stopped(String),
}

impl ServerError {
    fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        move |source| ServerError::Io { what, source }
    }
}

/// Spawns a named, detached thread.
fn thread(name: &str, run: impl FnOnce() + Send + 'static) -> Result<(), ServerError> {
    let run: Box<dyn FnOnce() + Send> = Box::new(run);
    let thread = std::thread::Builder::new().name(name.to_owned()).spawn(run);
    thread
        .map(drop)
        .map_err(ServerError::io(format!("{name} thread")))
}

/// Runs a server until it receives SIGTERM or SIGINT or, if so configured, its standard input is closed.
pub fn run(config: Config) -> Result<(), ServerError> {
    let connection_limits = open_files::connection_limits_for_process();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .map_err(ServerError::io("runtime"))?;
    let shared = Arc::new(Shared::new(config.id, &config.layout));
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let (jobs, queues) = Jobs::new(config.layout.shards(), cores);
    let (fatal, failed) = mpsc::channel();

    // Listen before recovery, so that clients can query the status.
    let listen = |kind: &str, address: SocketAddr| {
        let listener = runtime.block_on(TcpListener::bind(address));
        listener.map_err(ServerError::io(format!("{kind} address {address}")))
    };
    let client_listener = listen("client", config.client_listen)?;
    let peer_listener = listen("peer", config.peer_listen)?;
    let port = clients::ClientListener::new(
        client_listener,
        &connection_limits,
        clients::Timeouts::default(),
    );
    runtime.spawn(
        http::serve(
            port,
            bodies::BodyBudget::new(crate::api::limits::MAX_ALL_BODIES),
            shared.clone(),
            jobs.clone(),
            Arc::new(config.layout.clone()),
        )
        .boxed(),
    );

    let archive = archive::start(&config, &shared, &jobs)?;
    let RecoveredParts {
        replicas,
        log,
        checkpoints,
        loaders,
    } = recover(&config, &shared)?;
    let peers = peers::start(
        runtime.handle(),
        &config,
        peer_listener,
        connection_limits.peers,
        jobs.clone(),
    );
    let limit = config.backlog_bytes / 2;
    let writes = LastWrite::default();
    let mut rate_limit = RateLimit::new(config.checkpoint_rate);
    if config.checkpoint_uses_quiet_disk {
        rate_limit = rate_limit.yielding_to(writes.clone());
    }
    let log = storage::start(log, config.sync, limit, writes, jobs.clone(), fatal.clone())?;
    let checkpointing =
        checkpointing::start(checkpoints, &rate_limit, jobs.clone(), fatal.clone())?;
    let sinks = core::EffectSinks {
        peers,
        log,
        checkpointing,
        archive,
        jobs: jobs.clone(),
    };
    core::start(replicas, queues, &sinks, &shared, &fatal)?;
    loading::start(loaders, config.threads, &shared)?;
    if config.layout.shards() > 1 && config.archive_to.is_some() {
        let every = config.snapshot_every;
        runtime.spawn(snapshots::take_periodically(every, shared.clone(), jobs.clone()).boxed());
    }

    stop_on_signals(&runtime, config.exit_with_stdin, fatal);
    let outcome = failed.recv().unwrap_or(Ok(()));
    if outcome.is_ok() {
        stop(&jobs, &sinks.log, config.layout.shards());
    }
    runtime.shutdown_background();
    outcome
}

/// Shuts down gracefully: transfers leadership and syncs the log. The wait is bounded, because a server that is killed
/// instead loses nothing.
fn stop(jobs: &Jobs, log: &storage::Storage, shards: usize) {
    let end = Instant::now() + SHUTDOWN_TIMEOUT;
    let remaining = || end.saturating_duration_since(Instant::now());
    let (done, handed_over) = mpsc::channel();
    if jobs
        .to_threads(|| core::Job::Stop { done: done.clone() })
        .is_err()
    {
        return;
    }
    let applied = (0..shards).map_while(|_| handed_over.recv_timeout(remaining()).ok());
    let (done, synced) = mpsc::channel();
    log.stop(applied.collect(), done);
    let _ = synced.recv_timeout(remaining());
}

/// The recovered state that the threads start with.
struct RecoveredParts {
    replicas: Vec<Replica>,
    log: crate::log::DeltaLog,
    checkpoints: Vec<Checkpoints>,
    /// The parts of each shard's state that are not loaded yet.
    loaders: Vec<(ShardId, BackgroundLoader)>,
}

/// Recovers from the data directory and records the duration of each phase.
fn recover(config: &Config, shared: &Shared) -> Result<RecoveredParts, ServerError> {
    let dir = config.data.display().to_string();
    let failed = |source| ServerError::Store {
        dir: dir.clone(),
        source,
    };
    let real = RealDisk::open_exclusive(&config.data)
        .map_err(ServerError::io(format!("data directory {dir}")))?;
    let disk: Arc<dyn Disk> = match config.disk {
        config::DiskKind::Direct => Arc::new(real),
        config::DiskKind::PowerLoss => Arc::new(PowerLossDisk::new(real)),
    };
    let started = Instant::now();
    let opened = store::open(
        config.id,
        &config.layout,
        disk,
        config.segments(),
        now_ms(),
        config.checkpoint_policy(),
        config.threads,
    )
    .map_err(failed)?;
    if let Err(error) = store::privacy::close_directory(&config.data) {
        tracing::warn!(%dir, %error, "the data directory stays open to other users; new files in it are private");
    }
    shared.phase_done("open", started, "load");
    let started = Instant::now();
    let recovered = if config.load_later {
        opened.load_shards_later(config.memory_of_shard())
    } else {
        opened.load_shards()
    };
    let recovered = recovered.map_err(failed)?;
    for (shard, recovered) in config.layout.all().zip(&recovered.shards) {
        let phases = &mut shared.lock(shard).recovery.phases_ms;
        phases.insert("full".into(), recovered.loaded.full.as_secs_f64() * 1e3);
        phases.insert("deltas".into(), recovered.loaded.deltas.as_secs_f64() * 1e3);
    }
    shared.phase_done("load", started, "replay");
    let started = Instant::now();
    let mut parts = RecoveredParts {
        replicas: Vec::new(),
        log: recovered.log,
        checkpoints: Vec::new(),
        loaders: Vec::new(),
    };
    for (shard, recovered_shard) in config.layout.all().zip(recovered.shards) {
        let checkpoint = recovered_shard.restored.snapshot.index;
        let is_broken = recovered_shard.loaded.broken.is_some();
        let loaded_bytes = recovered_shard.loaded.bytes_read;
        let start_result = recovered_shard.begin(config.replica(shard), config.load_later);
        let (replica, checkpoints, loader) = start_result.map_err(|error| {
            if is_broken {
                ServerError::Stopped(format!("data directory {dir}: {}", error.0))
            } else {
                error.into()
            }
        })?;
        let mut status = shared.lock(shard);
        status.install.installed_total = checkpoints.manifest().installed_total;
        status.recovery = RecoveryStatus {
            checkpoint_index: checkpoint,
            replayed_entries: replica.replayed(),
            // Replaying the log has already loaded some parts.
            loaded_bytes: loader
                .as_ref()
                .map_or(loaded_bytes, BackgroundLoader::bytes_read),
            loads_later: loader.is_some(),
            torn_bytes: recovered.torn_bytes,
            ..status.recovery.clone()
        };
        drop(status);
        tracing::info!(
            shard = shard.0,
            checkpoint,
            replayed = replica.replayed(),
            torn_bytes = recovered.torn_bytes,
            term = replica.raft().term(),
            "recovered"
        );
        parts.replicas.push(replica);
        parts.checkpoints.push(checkpoints);
        parts.loaders.extend(loader.map(|loader| (shard, loader)));
    }
    shared.phase_done("replay", started, "join");
    Ok(parts)
}

fn stop_on_signals(
    runtime: &tokio::runtime::Runtime,
    with_stdin: bool,
    stop: mpsc::Sender<Result<(), ServerError>>,
) {
    use tokio::signal::unix::{SignalKind, signal};
    let signals = stop.clone();
    let work = async move {
        let (Ok(mut term), Ok(mut int)) = (
            signal(SignalKind::terminate()),
            signal(SignalKind::interrupt()),
        ) else {
            return;
        };
        tokio::select! {
            _ = term.recv() => {}
            _ = int.recv() => {}
        }
        // This fails only if the server is already shutting down.
        let _ = signals.send(Ok(()));
    };
    runtime.spawn(work.boxed());
    if with_stdin {
        std::thread::spawn(move || {
            let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
            let _ = stop.send(Ok(()));
        });
    }
}
