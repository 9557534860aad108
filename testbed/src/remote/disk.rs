//! A simulated disk on a remote machine: its requests, the agent's side and the controller's side.

use super::channel::{Channel, request_as};
use super::protocol::{AgentCommand, AgentResponse};
use crate::disk::{
    Activity, Disk, DiskFault, ExternalLink, Filesystem, Flip, Freeze, Point, PointAction, Refusal,
    TornWrite,
};
use crate::process::lock;
use crate::{Error, Process, Result, files};
use futures::future::{BoxFuture, FutureExt};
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
    /// Sets the disk fault.
    SetFault(DiskFault),
    Met,
    Probe,
    LosePower,
    Tear(TornWrite),
    /// Lists the files that can be corrupted.
    Files,
    Corrupt {
        seed: u64,
        /// Number of positions to corrupt.
        places: usize,
        files: BTreeSet<PathBuf>,
    },
    Repair(Vec<Flip>),
}

/// A call of a method of [`Disk`] that [`DiskCommand`] lacks. Repeating it after a lost reply is harmless.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DiskRequest {
    directory: PathBuf,
    method: Method,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Method {
    /// Replaces the disk by one with this bandwidth and latency.
    MountThrottled(Option<u64>, Duration),
    Unmount,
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

/// The agent's side of a remote disk.
pub struct AgentDisk {
    /// Why this machine cannot have a simulated disk, if it cannot.
    pub obstacle: Option<String>,
    mounted: Mutex<Option<(PathBuf, Arc<dyn Disk>)>>,
    /// Responses by request key, so that a retry is not executed twice. Flipping a bit twice would restore it.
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

    /// Mounts the disk over the directory if necessary, and executes the request. Blocks.
    pub fn execute_command(
        &self,
        directory: PathBuf,
        key: u64,
        order: DiskCommand,
    ) -> Result<Json> {
        let disk = self.mounted(directory)?;
        if let DiskCommand::Probe = order {
            return Ok(json!(
                disk.probe()
                    .map_err(|error| error.raw_os_error().unwrap_or(nix::libc::EIO))
            ));
        }
        let mut responses = lock(&self.responses);
        if let Some(response) = responses.get(&key) {
            return Ok(response.clone());
        }
        let response = match order {
            DiskCommand::SetFault(fault) => json!(disk.set_fault(fault)),
            DiskCommand::Met | DiskCommand::Probe => json!(disk.affected_requests()),
            DiskCommand::LosePower => json!(disk.lose_power()?),
            DiskCommand::Tear(tear) => json!(disk.tear(tear)?),
            DiskCommand::Files => {
                let files = Mutex::new(BTreeSet::new());
                disk.corrupt(0, 0, &|file| {
                    lock(&files).insert(file.display().to_string())
                })?;
                json!(files)
            }
            DiskCommand::Corrupt {
                seed,
                places: count,
                files,
            } => json!(disk.corrupt(seed, count, &|file| files.contains(file))?),
            DiskCommand::Repair(flips) => json!(disk.repair(&flips)?),
        };
        responses.insert(key, response.clone());
        Ok(response)
    }

    /// Mounts the disk if necessary, and executes the request. Blocks.
    pub fn execute(&self, request: DiskRequest) -> Result<Json> {
        if let Method::MountThrottled(..) | Method::Unmount = request.method {
            self.unmount();
            // The next disk counts its keys from the start.
            lock(&self.responses).clear();
        }
        let disk = match request.method {
            Method::Unmount => return Ok(Json::Null),
            Method::MountThrottled(bytes_per_s, latency) => self
                .mounted_with(request.directory, |directory| {
                    crate::disk::mount_throttled(directory, bytes_per_s, latency)
                })?,
            _ => self.mounted(request.directory)?,
        };
        Ok(match request.method {
            Method::MountThrottled(..) | Method::Unmount => Json::Null,
            Method::FinishSetup => json!(disk.finish_setup()?),
            Method::StopWriteback => json!(disk.stop_writeback()?),
            Method::Activity => json!(disk.activity()?),
            Method::Points => json!(disk.points()?),
            Method::Arm(points) => json!(disk.arm(&points)?),
            Method::ArmAllExcept(points) => json!(disk.arm_all_except(&points)?),
            Method::Skip(passes) => json!(disk.skip(passes)?),
            Method::DrainPoints => json!(disk.drain_points()?),
            Method::UnsyncedFiles => json!(disk.unsynced_files()?),
            Method::Frozen => json!(disk.frozen()?),
            Method::Act(action) => json!(disk.act(action)?),
            Method::SetFilesystem(filesystem, seed) => {
                json!(disk.set_filesystem(filesystem, seed)?)
            }
            Method::AddSyncs(points) => json!(disk.add_syncs(&points)?),
            Method::WriteBackNames => json!(disk.write_back_names()?),
            Method::LostOperations => json!(disk.lost_operations()?),
            Method::Refusals => json!(disk.refusals()?),
            Method::ExternalLinks => json!(disk.external_links()?),
            Method::ExternalFile(server, scratch) => {
                json!(disk.external_file(server.as_ref(), &scratch)?)
            }
        })
    }

    fn mounted(&self, directory: PathBuf) -> Result<Arc<dyn Disk>> {
        self.mounted_with(directory, crate::disk::mount)
    }

    fn mounted_with(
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
    /// The last [`Method::SetFilesystem`], which a new agent needs too.
    filesystem: Mutex<Option<Method>>,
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
            filesystem: Mutex::default(),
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
        let request = DiskRequest {
            directory: directory.clone(),
            method: Method::MountThrottled(bytes_per_s, latency),
        };
        channel.request_disk(request, TIMEOUT).await?;
        let mut disk = Self::new(directory, channel);
        disk.is_temporary = true;
        Ok(disk)
    }

    /// Mounts the disk unless it is already mounted. This is needed again after the agent has been replaced.
    pub async fn mount(&self) -> Result<()> {
        self.send_command(DiskCommand::Met).await?;
        let filesystem = lock(&self.filesystem).clone();
        if let Some(method) = filesystem {
            let directory = self.directory.clone();
            self.channel
                .request_disk(DiskRequest { directory, method }, TIMEOUT)
                .await?;
        }
        Ok(())
    }

    async fn send_command(&self, order: DiskCommand) -> Result<Json> {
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
                order
            },
            TIMEOUT
        )
    }

    fn wait<T>(&self, response: BoxFuture<'_, T>) -> T {
        tokio::task::block_in_place(|| self.runtime.block_on(response))
    }

    fn order<T: DeserializeOwned>(&self, order: DiskCommand) -> Result<T> {
        let response = self.wait(self.send_command(order).boxed())?;
        serde_json::from_value(response).map_err(|_| self.channel.unexpected_response())
    }

    fn call<T: DeserializeOwned>(&self, method: Method) -> Result<T> {
        let directory = self.directory.clone();
        let response = self
            .channel
            .request_disk(DiskRequest { directory, method }, TIMEOUT);
        match self.wait(response.boxed())? {
            AgentResponse::Disk(value) => serde_json::from_value(value).ok(),
            _ => None,
        }
        .ok_or_else(|| self.channel.unexpected_response())
    }
}

impl Drop for RemoteDisk {
    fn drop(&mut self) {
        if self.is_temporary
            && !self.channel.is_closed()
            && let Err(error) = self.call::<()>(Method::Unmount)
        {
            tracing::warn!(%error, "cannot unmount a remote disk");
        }
    }
}

impl Disk for RemoteDisk {
    fn set_fault(&self, fault: DiskFault) {
        // The probe that follows detects a failure.
        if let Err(error) = self.order::<()>(DiskCommand::SetFault(fault)) {
            tracing::warn!(%error, ?fault, "cannot set the fault of a remote disk");
        }
    }

    fn affected_requests(&self) -> u64 {
        self.order(DiskCommand::Met).unwrap_or_default()
    }

    fn probe(&self) -> io::Result<Duration> {
        match self.order::<std::result::Result<_, i32>>(DiskCommand::Probe) {
            Ok(probed) => probed.map_err(io::Error::from_raw_os_error),
            Err(error) => Err(io::Error::new(io::ErrorKind::NotConnected, error)),
        }
    }

    fn lose_power(&self) -> Result<u64> {
        self.order(DiskCommand::LosePower)
    }

    fn tear(&self, tear: TornWrite) -> Result<(u64, u64)> {
        self.order(DiskCommand::Tear(tear))
    }

    fn corrupt(&self, seed: u64, count: usize, among: &dyn Fn(&Path) -> bool) -> Result<Vec<Flip>> {
        let mut files: BTreeSet<PathBuf> = self.order(DiskCommand::Files)?;
        files.retain(|file| among(file));
        self.order(DiskCommand::Corrupt {
            seed,
            places: count,
            files,
        })
    }

    fn repair(&self, flips: &[Flip]) -> Result<()> {
        self.order(DiskCommand::Repair(flips.to_vec()))
    }

    fn finish_setup(&self) -> Result<()> {
        self.call(Method::FinishSetup)
    }

    fn stop_writeback(&self) -> Result<()> {
        self.call(Method::StopWriteback)
    }

    fn activity(&self) -> Result<Option<Activity>> {
        self.call(Method::Activity)
    }

    fn points(&self) -> Result<BTreeMap<Point, u64>> {
        self.call(Method::Points)
    }

    fn arm(&self, points: &[Point]) -> Result<()> {
        self.call(Method::Arm(points.to_vec()))
    }

    fn arm_all_except(&self, points: &[Point]) -> Result<()> {
        self.call(Method::ArmAllExcept(points.to_vec()))
    }

    fn skip(&self, passes: u64) -> Result<()> {
        self.call(Method::Skip(passes))
    }

    fn drain_points(&self) -> Result<Vec<(Point, u64)>> {
        self.call(Method::DrainPoints)
    }

    fn unsynced_files(&self) -> Result<Vec<(String, bool)>> {
        self.call(Method::UnsyncedFiles)
    }

    fn frozen(&self) -> Result<Option<Freeze>> {
        self.call(Method::Frozen)
    }

    fn act(&self, action: PointAction) -> Result<()> {
        self.call(Method::Act(action))
    }

    fn set_filesystem(&self, filesystem: Filesystem, seed: u64) -> Result<()> {
        let method = Method::SetFilesystem(filesystem, seed);
        *lock(&self.filesystem) = Some(method.clone());
        self.call(method)
    }

    fn add_syncs(&self, points: &[Point]) -> Result<()> {
        self.call(Method::AddSyncs(points.to_vec()))
    }

    fn write_back_names(&self) -> Result<()> {
        self.call(Method::WriteBackNames)
    }

    fn lost_operations(&self) -> Result<Vec<String>> {
        self.call(Method::LostOperations)
    }

    fn refusals(&self) -> Result<Vec<Refusal>> {
        self.call(Method::Refusals)
    }

    fn external_links(&self) -> Result<Vec<ExternalLink>> {
        self.call(Method::ExternalLinks)
    }

    fn external_file(
        &self,
        server: Option<&Process>,
        scratch: &[String],
    ) -> Result<Option<String>> {
        self.call(Method::ExternalFile(server.cloned(), scratch.to_vec()))
    }
}
