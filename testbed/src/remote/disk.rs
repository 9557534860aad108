//! A simulated disk on a remote machine: its requests, the agent's side and the controller's side.

use super::channel::{Channel, request_as};
use super::protocol::{AgentCommand, AgentResponse};
use crate::disk::{
    Activity, Disk, DiskFault, ExternalLink, Filesystem, Flip, Freeze, Point, PointAction, Refusal,
    TornWrite,
};
use crate::process::lock;
use crate::{Error, Process, Result, files};
use futures::future::FutureExt;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::runtime::Handle;

/// Timeout of a disk request, which may block on file I/O.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A call of a method of [`Disk`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskCommand {
    SetFault(DiskFault),
    AffectedRequests,
    Probe,
    LosePower,
    Tear(TornWrite),
    /// Lists the files that can be corrupted.
    Files,
    Corrupt {
        seed: u64,
        /// Number of positions to corrupt.
        count: usize,
        files: BTreeSet<PathBuf>,
    },
    Repair(Vec<Flip>),
    /// Replaces the disk by one with this bandwidth and latency.
    MountThrottled(Option<u64>, Duration),
    Unmount,
    Throttle(Option<u64>, Duration),
    FinishSetup,
    StopWriteback,
    Activity,
    Points,
    Arm(Vec<Point>),
    ArmAllExcept(Vec<Point>),
    Skip(u64),
    DrainPoints,
    UnsyncedFiles,
    Frozen,
    Act(PointAction),
    SetFilesystem(Filesystem, u64),
    AddSyncs(Vec<Point>),
    WriteBackNames,
    LostOperations,
    Refusals,
    ExternalLinks,
    ExternalFile(Option<Process>, Vec<String>),
}

impl DiskCommand {
    /// Returns whether a second execution would change the disk again, as flipping a bit twice would restore it.
    fn is_executed_once(&self) -> bool {
        matches!(
            self,
            Self::SetFault(_)
                | Self::LosePower
                | Self::Tear(_)
                | Self::Corrupt { .. }
                | Self::Repair(_)
        )
    }
}

/// The agent's side of a remote disk.
pub struct AgentDisk {
    /// Why this machine cannot have a simulated disk, if it cannot.
    pub obstacle: Option<String>,
    mounted: Mutex<Option<(PathBuf, Arc<dyn Disk>)>>,
    /// The responses to the commands that are executed once, by request key.
    responses: Mutex<BTreeMap<u64, Json>>,
}

impl AgentDisk {
    /// Moves this process into a mount namespace that is destroyed with it and its servers. Must be called before it
    /// starts any thread.
    pub fn prepare() -> Self {
        let none = None::<&str>;
        let unshare_result = unshare(CloneFlags::CLONE_NEWNS)
            .and_then(|()| mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_SLAVE, none));
        let why_unavailable = match unshare_result {
            Ok(()) => crate::disk::unavailable()
                .map(|why| format!("{why}; run as root on that host: modprobe fuse")),
            Err(errno) => Some(format!("cannot create a mount namespace: {errno}")),
        };
        Self {
            obstacle: why_unavailable,
            mounted: Mutex::default(),
            responses: Mutex::default(),
        }
    }

    /// Executes a command, unless it must not be repeated and its key is known. Blocks.
    pub fn execute(&self, directory: PathBuf, key: u64, command: DiskCommand) -> Result<Json> {
        if !command.is_executed_once() {
            return self.call(directory, command);
        }
        let mut responses = lock(&self.responses);
        if let Some(response) = responses.get(&key) {
            return Ok(response.clone());
        }
        let response = self.call(directory, command)?;
        responses.insert(key, response.clone());
        Ok(response)
    }

    /// Mounts the disk over the directory if necessary, and calls the command's method.
    fn call(&self, directory: PathBuf, command: DiskCommand) -> Result<Json> {
        if let DiskCommand::MountThrottled(..) | DiskCommand::Unmount = command {
            self.unmount();
            // The next disk counts its keys from the start.
            lock(&self.responses).clear();
        }
        let disk = match command {
            DiskCommand::Unmount => return Ok(Json::Null),
            DiskCommand::MountThrottled(bytes_per_s, latency) => self
                .mounted(directory, |directory| {
                    crate::disk::mount_throttled(directory, bytes_per_s, latency)
                })?,
            _ => self.mounted(directory, crate::disk::mount)?,
        };
        Ok(match command {
            DiskCommand::MountThrottled(..) | DiskCommand::Unmount => Json::Null,
            DiskCommand::SetFault(fault) => json!(disk.set_fault(fault)),
            DiskCommand::AffectedRequests => json!(disk.affected_requests()),
            DiskCommand::Probe => json!(
                disk.probe()
                    .map_err(|error| error.raw_os_error().unwrap_or(nix::libc::EIO))
            ),
            DiskCommand::LosePower => json!(disk.lose_power()?),
            DiskCommand::Tear(tear) => json!(disk.tear(tear)?),
            DiskCommand::Files => {
                let files = Mutex::new(BTreeSet::new());
                disk.corrupt(0, 0, &|file| {
                    lock(&files).insert(file.display().to_string())
                })?;
                json!(files)
            }
            DiskCommand::Corrupt { seed, count, files } => {
                json!(disk.corrupt(seed, count, &|file| files.contains(file))?)
            }
            DiskCommand::Repair(flips) => json!(disk.repair(&flips)?),
            DiskCommand::Throttle(bytes_per_s, latency) => {
                json!(disk.throttle(bytes_per_s, latency)?)
            }
            DiskCommand::FinishSetup => json!(disk.finish_setup()?),
            DiskCommand::StopWriteback => json!(disk.stop_writeback()?),
            DiskCommand::Activity => json!(disk.activity()?),
            DiskCommand::Points => json!(disk.points()?),
            DiskCommand::Arm(points) => json!(disk.arm(&points)?),
            DiskCommand::ArmAllExcept(points) => json!(disk.arm_all_except(&points)?),
            DiskCommand::Skip(passes) => json!(disk.skip(passes)?),
            DiskCommand::DrainPoints => json!(disk.drain_points()?),
            DiskCommand::UnsyncedFiles => json!(disk.unsynced_files()?),
            DiskCommand::Frozen => json!(disk.frozen()?),
            DiskCommand::Act(action) => json!(disk.act(action)?),
            DiskCommand::SetFilesystem(filesystem, seed) => {
                json!(disk.set_filesystem(filesystem, seed)?)
            }
            DiskCommand::AddSyncs(points) => json!(disk.add_syncs(&points)?),
            DiskCommand::WriteBackNames => json!(disk.write_back_names()?),
            DiskCommand::LostOperations => json!(disk.lost_operations()?),
            DiskCommand::Refusals => json!(disk.refusals()?),
            DiskCommand::ExternalLinks => json!(disk.external_links()?),
            DiskCommand::ExternalFile(server, scratch) => {
                json!(disk.external_file(server.as_ref(), &scratch)?)
            }
        })
    }

    fn mounted(
        &self,
        directory: PathBuf,
        mount: impl FnOnce(&Path) -> Result<Arc<dyn Disk>>,
    ) -> Result<Arc<dyn Disk>> {
        if let Some(why) = &self.obstacle {
            return Err(Error::Unsupported(why.clone()));
        }
        let mut mounted = lock(&self.mounted);
        if let Some((_, disk)) = mounted.as_ref() {
            return Ok(disk.clone());
        }
        files::create_dir(&directory)?;
        let disk = mount(&directory)?;
        *mounted = Some((directory, disk.clone()));
        Ok(disk)
    }

    /// Clears the disk fault, so that processes that are blocked on the disk can exit.
    pub fn clear_fault(&self) {
        if let Some((_, disk)) = lock(&self.mounted).as_ref() {
            disk.set_fault(DiskFault::None);
        }
    }

    pub fn unmount(&self) {
        if let Some((directory, disk)) = lock(&self.mounted).take() {
            drop(disk);
            // This fails harmlessly if dropping the disk has already unmounted it. It is needed if the mount was still
            // busy.
            let _ = umount2(&directory, MntFlags::MNT_DETACH);
        }
    }
}

/// The controller's side of a remote disk.
pub(super) struct RemoteDisk {
    directory: PathBuf,
    channel: Arc<Channel>,
    runtime: Handle,
    next_key: AtomicU64,
    /// The commands that have set its file system and its speed, which a new agent needs too.
    settings: Mutex<Vec<DiskCommand>>,
    /// Whether it is unmounted when it is dropped, instead of with its agent.
    is_temporary: bool,
}

impl RemoteDisk {
    pub fn new(directory: PathBuf, channel: Arc<Channel>) -> Self {
        Self {
            directory,
            channel,
            runtime: Handle::current(),
            next_key: AtomicU64::new(0),
            settings: Mutex::default(),
            is_temporary: false,
        }
    }

    /// See [`crate::Node::mount_temporary_disk`].
    pub async fn temporary(
        directory: PathBuf,
        channel: Arc<Channel>,
        bytes_per_s: Option<u64>,
        latency: Duration,
    ) -> Result<Self> {
        let mut disk = Self::new(directory, channel);
        disk.send(DiskCommand::MountThrottled(bytes_per_s, latency))
            .await?;
        disk.is_temporary = true;
        Ok(disk)
    }

    /// Mounts the disk unless it is already mounted. This is needed again after the agent has been replaced.
    pub async fn mount(&self) -> Result<()> {
        self.send(DiskCommand::AffectedRequests).await?;
        let settings = lock(&self.settings).clone();
        for command in settings {
            self.send(command).await?;
        }
        Ok(())
    }

    async fn send(&self, command: DiskCommand) -> Result<Json> {
        let (directory, key) = (
            self.directory.clone(),
            self.next_key.fetch_add(1, Ordering::Relaxed),
        );
        request_as!(
            AgentResponse::Disk,
            self.channel,
            AgentCommand::Disk {
                directory,
                key,
                command
            },
            TIMEOUT
        )
    }

    fn call<T: DeserializeOwned>(&self, command: DiskCommand) -> Result<T> {
        let response = self.send(command).boxed();
        let response = tokio::task::block_in_place(|| self.runtime.block_on(response))?;
        serde_json::from_value(response).map_err(|_| self.channel.unexpected_response())
    }
}

impl Drop for RemoteDisk {
    fn drop(&mut self) {
        if self.is_temporary
            && !self.channel.is_closed()
            && let Err(error) = self.call::<()>(DiskCommand::Unmount)
        {
            tracing::warn!(%error, "cannot unmount a remote disk");
        }
    }
}

impl Disk for RemoteDisk {
    fn set_fault(&self, fault: DiskFault) {
        // The probe that follows detects a failure.
        if let Err(error) = self.call::<()>(DiskCommand::SetFault(fault)) {
            tracing::warn!(%error, ?fault, "cannot set the fault of a remote disk");
        }
    }

    fn affected_requests(&self) -> u64 {
        self.call(DiskCommand::AffectedRequests).unwrap_or_default()
    }

    fn probe(&self) -> io::Result<Duration> {
        match self.call::<std::result::Result<_, i32>>(DiskCommand::Probe) {
            Ok(probed) => probed.map_err(io::Error::from_raw_os_error),
            Err(error) => Err(io::Error::new(io::ErrorKind::NotConnected, error)),
        }
    }

    fn lose_power(&self) -> Result<u64> {
        self.call(DiskCommand::LosePower)
    }

    fn tear(&self, tear: TornWrite) -> Result<(u64, u64)> {
        self.call(DiskCommand::Tear(tear))
    }

    fn corrupt(&self, seed: u64, count: usize, among: &dyn Fn(&Path) -> bool) -> Result<Vec<Flip>> {
        let mut files: BTreeSet<PathBuf> = self.call(DiskCommand::Files)?;
        files.retain(|file| among(file));
        self.call(DiskCommand::Corrupt { seed, count, files })
    }

    fn repair(&self, flips: &[Flip]) -> Result<()> {
        self.call(DiskCommand::Repair(flips.to_vec()))
    }

    fn finish_setup(&self) -> Result<()> {
        self.call(DiskCommand::FinishSetup)
    }

    fn throttle(&self, bytes_per_s: Option<u64>, latency: Duration) -> Result<()> {
        let command = DiskCommand::Throttle(bytes_per_s, latency);
        lock(&self.settings).push(command.clone());
        self.call(command)
    }

    fn stop_writeback(&self) -> Result<()> {
        self.call(DiskCommand::StopWriteback)
    }

    fn activity(&self) -> Result<Activity> {
        self.call(DiskCommand::Activity)
    }

    fn points(&self) -> Result<BTreeMap<Point, u64>> {
        self.call(DiskCommand::Points)
    }

    fn arm(&self, points: &[Point]) -> Result<()> {
        self.call(DiskCommand::Arm(points.to_vec()))
    }

    fn arm_all_except(&self, points: &[Point]) -> Result<()> {
        self.call(DiskCommand::ArmAllExcept(points.to_vec()))
    }

    fn skip(&self, passes: u64) -> Result<()> {
        self.call(DiskCommand::Skip(passes))
    }

    fn drain_points(&self) -> Result<Vec<(Point, u64)>> {
        self.call(DiskCommand::DrainPoints)
    }

    fn unsynced_files(&self) -> Result<Vec<(String, bool)>> {
        self.call(DiskCommand::UnsyncedFiles)
    }

    fn frozen(&self) -> Result<Option<Freeze>> {
        self.call(DiskCommand::Frozen)
    }

    fn act(&self, action: PointAction) -> Result<()> {
        self.call(DiskCommand::Act(action))
    }

    fn set_filesystem(&self, filesystem: Filesystem, seed: u64) -> Result<()> {
        let command = DiskCommand::SetFilesystem(filesystem, seed);
        lock(&self.settings).push(command.clone());
        self.call(command)
    }

    fn add_syncs(&self, points: &[Point]) -> Result<()> {
        self.call(DiskCommand::AddSyncs(points.to_vec()))
    }

    /// Another machine may really be reset, so its syncs stay.
    fn skip_real_syncs(&self) {}

    fn write_back_names(&self) -> Result<()> {
        self.call(DiskCommand::WriteBackNames)
    }

    fn lost_operations(&self) -> Result<Vec<String>> {
        self.call(DiskCommand::LostOperations)
    }

    fn refusals(&self) -> Result<Vec<Refusal>> {
        self.call(DiskCommand::Refusals)
    }

    fn external_links(&self) -> Result<Vec<ExternalLink>> {
        self.call(DiskCommand::ExternalLinks)
    }

    fn external_file(
        &self,
        server: Option<&Process>,
        scratch: &[String],
    ) -> Result<Option<String>> {
        self.call(DiskCommand::ExternalFile(server.cloned(), scratch.to_vec()))
    }
}
