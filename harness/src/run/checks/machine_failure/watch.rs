//! Samples the machine during a run, and records its shortages in `machine.json`.

use super::incidents::quoted_shortage;
use crate::exit::Failure;
use crate::run::jobs::{Sample, Sampler};
use crate::run::load::interpreter::Clock;
use crate::run::prepare::PreparedRun;
use futures::future::join_all;
use results::amounts::duration;
use results::{MachineFailure, MachineFailureKind, RunDir};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

const FILE: &str = "machine.json";
/// The file has this size from the start and stays open, so that it can be written without free space or a free descriptor.
const FILE_BYTES: usize = 1 << 10;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);

/// A disk with less free space than this is full. A server that fails to allocate more than that reports the error itself.
const MIN_FREE_DISK_BYTES: u64 = 1 << 20;
/// With less free memory than this, programs wait for their own code to be read again.
const MIN_FREE_MEMORY_BYTES: u64 = 64 << 20;
/// A larger difference between the two clocks cannot result from slewing during one run.
const MAX_CLOCK_DRIFT: Duration = Duration::from_secs(2);
/// If a sample is this late, the clients have been suspended too.
const MAX_PAUSE: Duration = Duration::from_secs(2);

/// The pressure is averaged over this time, which is the order of the checks' timeouts.
const STARVATION_TIME: Duration = Duration::from_secs(10);
/// The pressure, in runnable threads for each CPU, at which a server may miss its timeouts.
const STARVING: f64 = 5.0;
/// The same for a run that is alone. Its result is the last word, so only a heavy load of other programs puts that in doubt.
const STARVING_ALONE: f64 = 10.0;
/// A run that is alone, and gets this share of the CPUs, causes the pressure itself. A server that spins does that.
const FAIR_SHARE: f64 = 0.5;

/// The file that is written to find out whether the disk of another machine is full, and its size.
const SPACE_PROBE: (&str, usize) = ("space-probe", 64 << 10);
const SPACE_PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Number of runs that this process is executing.
static RUNS: AtomicUsize = AtomicUsize::new(0);

/// The content of [`FILE`]. A healthy machine leaves every field empty.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Conditions {
    /// When the disk of the run's directory was first seen full, in nanoseconds since the start of the run.
    pub disk_full_at: Option<u64>,
    /// The other machines whose disks were full at the end, by the names of their nodes.
    pub full_hosts: Vec<String>,
    pub was_low_on_memory: bool,
    /// The highest pressure that others have put on the run, if that was enough to starve it.
    pub runnable_per_cpu: Option<u32>,
    /// The longest time for which the harness did not run.
    pub pause_ms: Option<u64>,
    pub clock_jump_ms: Option<u64>,
}

impl Conditions {
    /// Runs of earlier releases have no such file.
    pub fn read(directory: &RunDir) -> io::Result<Self> {
        match std::fs::read(directory.path().join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            text => Ok(serde_json::from_slice(&text?)?),
        }
    }

    /// Returns what has made programs late without stopping them, each with whether it can have stalled them altogether.
    pub fn delays(&self) -> Vec<(MachineFailure, bool)> {
        use MachineFailureKind::{ClockJump, OutOfMemory, Starvation};
        /// The pressure at which a server may make no progress at all, which takes more than to make it late.
        const STALLING: u32 = 15;
        let mut delays = Vec::new();
        let mut add = |kind, description: String, can_stall| {
            delays.push((MachineFailure::new(kind, description), can_stall));
        };
        if self.was_low_on_memory {
            add(OutOfMemory, "this machine ran out of memory".into(), true);
        }
        if let Some(ms) = self.clock_jump_ms {
            let time = duration(ms as f64);
            let description = format!("this machine slept, or its clock jumped, by {time}");
            add(ClockJump, description, true);
        }
        if let Some(pressure) = self.runnable_per_cpu {
            let description =
                format!("this machine was overloaded ({pressure} runnable threads per CPU)");
            add(Starvation, description, pressure >= STALLING);
        }
        if let Some(ms) = self.pause_ms {
            let description = format!("the harness got no CPU time for {}", duration(ms as f64));
            let can_stall = Duration::from_millis(ms) >= STARVATION_TIME;
            add(Starvation, description, can_stall);
        }
        delays
    }
}

/// Watches the machine until it is stopped or dropped.
pub(crate) struct Watch {
    record: Arc<Mutex<Record>>,
    /// The sampling thread ends when this is dropped.
    running: Mutex<Option<mpsc::Sender<()>>>,
}

struct Record {
    /// `None` if it could not be created. The run then fails at its own files.
    file: Option<File>,
    conditions: Conditions,
    /// `None` before the load.
    clock: Option<Clock>,
}

impl Watch {
    pub fn start(directory: &RunDir) -> Self {
        let record = Record {
            file: File::create(directory.path().join(FILE)).ok(),
            conditions: Conditions::default(),
            clock: None,
        };
        record.write();
        let record = Arc::new(Mutex::new(record));
        let (running, stopped) = mpsc::channel();
        let (shared, directory) = (record.clone(), directory.path().to_owned());
        let thread = std::thread::Builder::new().name("machine".into());
        if let Err(error) = thread.spawn(move || sample_until(&stopped, &shared, &directory)) {
            tracing::error!(%error, "cannot watch the machine");
        }
        RUNS.fetch_add(1, Ordering::Relaxed);
        Self {
            record,
            running: Mutex::new(Some(running)),
        }
    }

    /// Sets the clock with which the run records its times.
    pub fn set_clock(&self, clock: Clock) {
        lock(&self.record).clock = Some(clock);
    }

    /// Records the other machines whose disks are full. Their logs cannot show it, since they are on those disks.
    pub async fn inspect_hosts(&self, prepared: &PreparedRun) {
        let (Some(environment), Some(_)) = (&prepared.environment, prepared.remote_environment())
        else {
            return;
        };
        let (name, bytes) = SPACE_PROBE;
        let content = &vec![1; bytes];
        let probes = environment.nodes().iter().map(|node| async move {
            let path = node.dir().join(name);
            let written = tokio::time::timeout(SPACE_PROBE_TIMEOUT, node.write(&path, content));
            // The run reports an unreachable machine elsewhere.
            let error = written.await.ok()?.err()?.to_string();
            let is_full = quoted_shortage(&error) == Some(MachineFailureKind::FullDisk);
            is_full.then(|| node.id().to_string())
        });
        let full_hosts = join_all(probes).await.into_iter().flatten().collect();
        lock(&self.record).update(|conditions| conditions.full_hosts = full_hosts);
    }

    /// Stops sampling. Call this before the run is checked, which uses the machine heavily.
    pub fn stop(&self) {
        lock(&self.running).take();
    }

    /// Marks the error that has aborted a run as a failure of the machine, if that can have caused it.
    pub fn attribute(&self, failure: Failure) -> Failure {
        let failure = failure.attribute_shortage();
        // A server that is starved does not become ready, but it does not exit either.
        let may_be_late = matches!(failure, Failure::Harness(_))
            && failure.machine_failure().is_none()
            && !failure.to_string().contains("has exited");
        match lock(&self.record).conditions.delays().into_iter().next() {
            Some((delay, _)) if may_be_late => failure.caused_by(delay),
            _ => failure,
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        RUNS.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Failure {
    /// Marks it as a failure of the machine, if it quotes a full disk or a lack of file descriptors.
    pub(crate) fn attribute_shortage(self) -> Self {
        let (kind, description) = match quoted_shortage(&self.to_string()) {
            Some(kind @ MachineFailureKind::FullDisk) => (kind, "a disk is full"),
            Some(kind) => (kind, "too few file descriptors (ulimit -n)"),
            None => return self,
        };
        self.caused_by(MachineFailure::new(kind, description))
    }
}

impl Record {
    fn write(&self) {
        let Some(file) = &self.file else { return };
        let write = || -> io::Result<()> {
            let json = serde_json::to_string(&self.conditions)?;
            let padded = format!("{json:<0$}\n", FILE_BYTES - 1);
            file.write_all_at(padded.as_bytes(), 0)
        };
        if let Err(error) = write() {
            tracing::error!(%error, "cannot record the state of the machine");
        }
    }

    fn update(&mut self, change: impl FnOnce(&mut Conditions)) {
        let before = self.conditions.clone();
        change(&mut self.conditions);
        if self.conditions != before {
            self.write();
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn sample_until(stopped: &mpsc::Receiver<()>, record: &Mutex<Record>, directory: &Path) {
    let started = (Instant::now(), SystemTime::now());
    let mut sampler = Sampler::new(SAMPLE_INTERVAL / 2);
    let mut gauge = Gauge::default();
    while stopped.recv_timeout(SAMPLE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        let sample = sampler.sample();
        gauge.observe(&sample);
        let pressure = gauge.starving_pressure(RUNS.load(Ordering::Relaxed) <= 1);
        let pause = sample.elapsed.saturating_sub(SAMPLE_INTERVAL);
        let (is_full, drift) = (is_full(directory), clock_drift(started));
        let is_low = sample.free_memory < MIN_FREE_MEMORY_BYTES;
        let above = |time: Duration, limit| (time > limit).then_some(time.as_millis() as u64);

        let mut record = lock(record);
        let now = record.clock.map_or(0, |clock| clock.now());
        record.update(|seen| {
            seen.disk_full_at = seen.disk_full_at.or(is_full.then_some(now));
            seen.was_low_on_memory |= is_low;
            seen.runnable_per_cpu = seen.runnable_per_cpu.max(pressure);
            seen.pause_ms = seen.pause_ms.max(above(pause, MAX_PAUSE));
            seen.clock_jump_ms = seen.clock_jump_ms.or(above(drift, MAX_CLOCK_DRIFT));
        });
    }
}

fn is_full(directory: &Path) -> bool {
    nix::sys::statvfs::statvfs(directory).is_ok_and(|disk| {
        // A file system without a limit reports a total of 0.
        let free_bytes = disk.blocks_available() as f64 * disk.fragment_size() as f64;
        let lacks_space = disk.blocks() > 0 && free_bytes < MIN_FREE_DISK_BYTES as f64;
        let lacks_inodes = disk.files() > 0 && disk.files_available() == 0;
        lacks_space || lacks_inodes
    })
}

/// Returns how far the wall clock has moved against the monotonic one, in either direction.
fn clock_drift((monotonic, wall): (Instant, SystemTime)) -> Duration {
    let drift = SystemTime::now().duration_since(wall + monotonic.elapsed());
    drift.unwrap_or_else(|negative| negative.duration())
}

/// Moving averages of the machine's use.
#[derive(Default)]
struct Gauge {
    observed: Duration,
    pressure: Average,
    /// The share of the CPUs that this program gets while the pressure is high.
    own_share: Average,
}

/// An exponential moving average that does not begin at zero, so that it also holds for a short run.
#[derive(Default)]
struct Average {
    sum: f64,
    weight: f64,
}

impl Average {
    fn add(&mut self, sample: &Sample, value: f64, time: Duration) {
        sample.average(&mut self.sum, value, time);
        sample.average(&mut self.weight, 1.0, time);
    }

    fn value(&self) -> Option<f64> {
        (self.weight > 0.0).then(|| self.sum / self.weight)
    }
}

impl Gauge {
    fn observe(&mut self, sample: &Sample) {
        self.observed += sample.elapsed;
        (self.pressure).add(sample, sample.runnable_per_cpu, STARVATION_TIME);
        // A cluster that waits uses little of an idle machine, which says nothing about its share of a busy one.
        if sample.runnable_per_cpu >= STARVING {
            (self.own_share).add(sample, sample.own_share, STARVATION_TIME / 4);
        }
    }

    /// Returns the pressure, if it starves a run. `is_alone` is whether this process executes no other run.
    fn starving_pressure(&self, is_alone: bool) -> Option<u32> {
        if self.observed < STARVATION_TIME / 2 {
            return None;
        }
        let pressure = self.pressure.value()?;
        let is_starving = if is_alone {
            pressure >= STARVING_ALONE && self.own_share.value()? < FAIR_SHARE
        } else {
            pressure >= STARVING
        };
        is_starving.then_some(pressure.round() as u32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_is_starved_by_lasting_pressure_that_it_has_not_caused_itself() {
        for (pressure, own_share, seconds, is_alone, expected) in [
            (4.0, 0.1, 20, false, None),
            (20.0, 1.0, 20, false, Some(20)),
            (11.0, 0.1, 6, true, Some(11)),
            (20.0, 0.1, 3, true, None),
            (6.0, 0.1, 20, true, None),
            (20.0, 0.9, 20, true, None),
        ] {
            let (mut gauge, mut sample) = (Gauge::default(), Sample::default());
            sample.elapsed = Duration::from_secs(1);
            (sample.runnable_per_cpu, sample.own_share) = (pressure, own_share);
            (0..seconds).for_each(|_| gauge.observe(&sample));
            assert_eq!(gauge.starving_pressure(is_alone), expected, "{pressure}");
        }
    }

    #[test]
    fn a_clock_jump_in_either_direction_is_measured() {
        let (now, hour) = (SystemTime::now(), Duration::from_secs(3_600));
        for then in [now - hour, now + hour] {
            assert!(clock_drift((Instant::now(), then)) > hour / 2);
        }
    }

    #[test]
    fn an_aborted_run_is_the_machines_only_if_the_machine_can_have_caused_its_error() {
        use MachineFailureKind::{FileLimit, FullDisk, Starvation};
        let root = tempfile::tempdir().unwrap();
        let directory = RunDir::create(root.path(), "aborted", 1).unwrap();
        let watch = Watch::start(&directory);
        watch.stop();
        let kind = |failure| {
            let failure = watch.attribute(failure);
            let kind = failure.machine_failure().map(|cause| cause.kind);
            assert_eq!(failure.code() == crate::exit::UNKNOWN, kind.is_some());
            kind
        };
        let error = |errno| Failure::from(io::Error::from_raw_os_error(errno));
        assert_eq!(kind(error(nix::libc::ENOSPC)), Some(FullDisk));
        assert_eq!(kind(error(nix::libc::EMFILE)), Some(FileLimit));

        lock(&watch.record).update(|seen| seen.runnable_per_cpu = Some(12));
        let recorded = Conditions::read(&directory).unwrap();
        assert_eq!(recorded.runnable_per_cpu, Some(12));
        assert_eq!(kind(Failure::harness("n1 is not ready")), Some(Starvation));
        assert_eq!(kind(Failure::harness("n1 has exited with code 1")), None);
        assert_eq!(kind(Failure::usage("unknown setting")), None);
    }
}
