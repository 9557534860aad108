//! The trial without checks: a new cluster loads the state, restarts cold, and then takes writes at several rates.
//!
//! Memory, disk and the restart come first, while all sides have had the same writes. The loads have no history, and keep many writes in
//! flight. Each sends at a fixed rate, so a stall counts against every write that it delays.

use crate::exit::{Failure, Result};
use crate::experiment::crash::{Restarts, largest, overwrites, state_timeout};
use crate::progress::Progress;
use crate::run::environment::machine;
use crate::run::load::prefill::{VALUE, Writes};
use crate::run::prepare::ValidatedTest;
use crate::run::{READY_TIMEOUT, servers};
use results::Measurement;
use results::amounts::count;
use results::experiment::{LoadStep, Metric, Trial};
use results::statistics::quantile;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use testbed::page_cache::PageCache;
use testbed::process::{stat, usage};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use workloads::seed::derive;

/// Number of writes in flight: if they share a connection, if each has its own, and if each needs a process. With too few on one
/// connection, the harness and a fast store take turns instead of working at the same time.
const PIPELINED_WRITERS: usize = 512;
const CONNECTED_WRITERS: usize = 128;
const PROGRAM_WRITERS: usize = 32;
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// A load that has not ended this long after it should have is a failure.
const MAX_DELAY: Duration = Duration::from_secs(60);
/// The warm-up is a load at full speed. It ends once this many windows in a row were not faster than the earlier ones by this factor.
const WARM_UP_WINDOW: Duration = Duration::from_secs(1);
const STEADY_WINDOWS: u32 = 2;
const MIN_SPEED_UP: f64 = 1.05;
const MAX_WARM_UP_WINDOWS: u32 = 12;
/// The first load offers this multiple of the warm-up's speed. If the store keeps up, it is raised by the same factor, up to this many times.
const OVERLOAD: f64 = 1.5;
const MAX_RAISES: u32 = 4;
/// The loads in between, as shares of the sustained rate.
const SHARES: [f64; 3] = [0.75, 0.5, 0.25];
/// The durations of the loads whose results are in the table, and of those that are only plotted.
const LONG_STEP_S: f64 = 4.0;
const SHORT_STEP_S: f64 = 1.5;
/// A store keeps up if it acknowledges this share of the offered rate.
const MIN_RATE_SHARE: f64 = 0.9;
/// A CPU is fully used at this share, and so are the writers.
const BUSY: f64 = 0.8;
/// If the harness has this share of a busy machine, the store would be at least one and a half times as fast without it.
const MAX_HARNESS_SHARE: f64 = 1.0 / 3.0;
/// A machine is busy at this share of its CPUs. Processes that wait for each other leave a part idle even if CPU time is their limit.
const BUSY_MACHINE: f64 = 2.0 / 3.0;

pub(super) struct SpeedTrial<'a> {
    pub cluster: &'a Restarts,
    pub checked: &'a ValidatedTest,
    pub seed: u64,
    pub progress: &'a Progress,
}

/// The CPU that a load has used, in cores.
#[derive(Clone, Copy, Debug)]
struct CpuUse {
    /// It includes the client programs, and the switch or the proxies.
    harness: f64,
    /// `None` if a server could not be inspected.
    servers: Option<f64>,
}

impl SpeedTrial<'_> {
    /// Deploys the cluster and loads the state. Adds the memory and the disk that this takes.
    pub async fn load_state(&self, trial: &mut Trial) -> Result<()> {
        let (cluster, system, spec) = (
            self.cluster,
            self.checked.system.as_ref(),
            &self.checked.spec,
        );
        self.progress.phase(
            "deploy",
            &format!(
                "{} of {}",
                results::amounts::pluralize(spec.nodes, "node"),
                system.name()
            ),
        );
        match &spec.data {
            Some(file) => cluster.start_from(self.checked, file).await?,
            None => cluster.deploy(system).await?,
        }
        servers::wait_ready(system, READY_TIMEOUT, |why| self.progress.note(why)).await?;
        self.progress.phase("prefill", &spec.prefill.to_string());
        // Batches would give some stores a shorter log than others.
        let writes =
            Writes::filling(spec.prefill.0.max(VALUE), WRITE_TIMEOUT).at_full_speed(system);
        let load = async {
            cluster
                .send(system, &writes, state_timeout(self.checked))
                .await?;
            cluster.settle(self.checked).await;
            Ok(())
        };
        let ((), peaks) = cluster.with_peaks(system, load).await?;
        for (metric, peaks) in [(Metric::Memory, &peaks.memory), (Metric::Disk, &peaks.disk)] {
            trial.add(metric, largest(peaks).map(|bytes| bytes as f64).into());
        }
        cluster.limit_links(self.checked)
    }

    /// Kills all servers, and adds the time from their cold start to the first write.
    pub async fn restart(&self, trial: &mut Trial) -> Result<()> {
        self.progress
            .phase("restart", "all servers, with a cold page cache");
        self.cluster.stop(self.checked).await?;
        let restart = self
            .cluster
            .restart(self.checked, PageCache::Cold, state_timeout(self.checked))
            .await?;
        trial.add(Metric::Rto, restart.time_s);
        Ok(())
    }

    /// Adds the loads, the sustained rate, and the latency and the CPU at the common rate.
    pub async fn measure_speed(&self, trial: &mut Trial) -> Result<()> {
        let system = self.checked.system.as_ref();
        servers::wait_ready(system, READY_TIMEOUT, |why| self.progress.note(why)).await?;
        timeout(READY_TIMEOUT, self.cluster.first_write(system))
            .await
            .map_err(|_| Failure::harness("the cluster accepts no write"))??;
        // A leader is much faster until its followers are back.
        self.cluster.settle(self.checked).await;
        let mut offered = OVERLOAD * self.warm_up().await?;
        let (mut overload, mut overload_cpu) =
            self.step(offered, offered * LONG_STEP_S / OVERLOAD).await?;
        for _ in 0..MAX_RAISES {
            if overload.is_saturated {
                break;
            }
            offered *= OVERLOAD;
            (overload, overload_cpu) = self.step(offered, offered * LONG_STEP_S / OVERLOAD).await?;
        }
        trial.steps.push(overload);
        let sustained = overload.acknowledged_per_s;
        for rate in SHARES.map(|share| share * sustained) {
            self.cluster.await_idle(self.checked).await;
            trial
                .steps
                .push(self.step(rate, rate * SHORT_STEP_S).await?.0);
        }
        self.cluster.settle(self.checked).await;
        let rate = self
            .checked
            .spec
            .background
            .clone()
            .unwrap_or_default()
            .rate as f64;
        let (common, cpu) = self.step(rate, rate.min(sustained) * LONG_STEP_S).await?;
        trial.steps.push(common);

        // Servers on other machines do not compete with the harness.
        let local_cpu = CpuUse {
            servers: if self.cluster.is_remote() {
                None
            } else {
                overload_cpu.servers
            },
            ..overload_cpu
        };
        let is_limited = self.cluster.has_tunnels()
            || is_limited_by_harness(&trial.steps, local_cpu, self.writers(), machine::cpus());
        // A store that has done better at a lower rate was disturbed during the overload.
        let rates = trial.steps.iter().map(|step| step.acknowledged_per_s);
        let best = rates.fold(sustained, f64::max);
        trial.add(
            Metric::Throughput,
            reading(best, is_limited || best > sustained),
        );
        trial.add(Metric::HarnessCpuShare, overload_cpu.harness_share().into());
        trial.add(Metric::P50, reading(common.p50_s, common.is_saturated));
        trial.add(Metric::P99, reading(common.p99_s, common.is_saturated));
        trial.add(
            Metric::Cpu,
            cpu.servers.map_or_else(Measurement::default, |cores| {
                reading(cores, common.is_saturated)
            }),
        );
        Ok(())
    }

    fn writers(&self) -> usize {
        let system = self.checked.system.as_ref();
        if system.bulk_protocol().is_some() {
            PIPELINED_WRITERS
        } else if system.properties().clients_are_programs {
            PROGRAM_WRITERS
        } else {
            CONNECTED_WRITERS
        }
    }

    fn writes(&self, count: u64, rate: Option<f64>, label: &str) -> Arc<Writes> {
        let writes = overwrites(self.checked, count, derive(self.seed, label));
        Arc::new(Writes {
            clients: self.writers(),
            rate,
            deadline: WRITE_TIMEOUT,
            ..writes
        })
    }

    /// Sends the writes from a task of their own, which saves a wake-up of this thread for each response. Returns their latencies.
    async fn send(&self, writes: &Arc<Writes>) -> Result<Vec<f64>> {
        let (system, nodes, writes) = (
            self.checked.system.clone(),
            self.cluster.nodes(),
            writes.clone(),
        );
        let mut task = JoinSet::new();
        task.spawn(async move {
            writes
                .make(system.as_ref(), &nodes, Instant::now() + MAX_DELAY)
                .await
        });
        let sent = async { task.join_next().await.expect("a task was spawned")? };
        self.cluster
            .unless_exited(self.checked.system.as_ref(), sent)
            .await?
            .map_err(Failure::harness)
    }

    /// Writes at full speed until the store has stopped getting faster, as one in Java does for a while. Returns its best speed.
    async fn warm_up(&self) -> Result<f64> {
        self.progress.phase("warm up", "writes at full speed");
        let writes = self.writes(u64::MAX, None, "warm up");
        let watch = async {
            while writes.started.get().is_none() {
                sleep(WARM_UP_WINDOW / 20).await;
            }
            let (mut best, mut steady) = (1.0, 0);
            for _ in 0..MAX_WARM_UP_WINDOWS {
                let (before, start) = (writes.begun.load(Ordering::Relaxed), Instant::now());
                sleep(WARM_UP_WINDOW).await;
                let speed = (writes.begun.load(Ordering::Relaxed) - before) as f64
                    / start.elapsed().as_secs_f64();
                steady = if speed > MIN_SPEED_UP * best {
                    0
                } else {
                    steady + 1
                };
                best = speed.max(best);
                if steady == STEADY_WINDOWS {
                    break;
                }
            }
            writes.ends_at.get_or_init(Instant::now);
            Ok(best)
        };
        Ok(tokio::try_join!(self.send(&writes), watch)?.1)
    }

    /// Sends this many writes at a fixed rate.
    async fn step(&self, rate: f64, number: f64) -> Result<(LoadStep, CpuUse)> {
        self.progress
            .phase("load", &format!("{} writes per second", count(rate as u64)));
        // Each writer's first write opens its connection, and is not on the schedule.
        let writes = self.writes(
            number.ceil() as u64 + self.writers() as u64 + 1,
            Some(rate),
            &rate.to_string(),
        );
        let first_usage = async {
            while writes.started.get().is_none() {
                sleep(Duration::from_millis(5)).await;
            }
            Ok((Instant::now(), self.cpu_times().await?))
        };
        let (latencies_ms, (counted_from, before)) =
            tokio::try_join!(self.send(&writes), first_usage)?;
        if let Some(reason) = writes.first_failure.get() {
            self.progress.note(&format!(
                "some writes failed and were sent again, which lowers the rate: {reason}"
            ));
        }
        let seconds = writes
            .started
            .get()
            .map_or(counted_from, |(start, _)| *start)
            .elapsed()
            .as_secs_f64();
        let (after, counted_s) = (
            self.cpu_times().await?,
            counted_from.elapsed().as_secs_f64(),
        );
        let latency_s = |share| {
            quantile(&latencies_ms, share)
                .map(|ms| ms / 1e3)
                .ok_or_else(|| Failure::harness("no write was acknowledged"))
        };
        let acknowledged_per_s = latencies_ms.len() as f64 / seconds;
        let step = LoadStep {
            offered_per_s: rate,
            acknowledged_per_s,
            p50_s: latency_s(0.5)?,
            p99_s: latency_s(0.99)?,
            is_saturated: acknowledged_per_s < MIN_RATE_SHARE * rate,
        };
        let cores = |after: Duration, before: Duration| {
            after.saturating_sub(before).as_secs_f64() / counted_s
        };
        let servers = after
            .1
            .zip(before.1)
            .map(|(after, before)| cores(after, before));
        Ok((
            step,
            CpuUse {
                harness: cores(after.0, before.0),
                servers,
            },
        ))
    }

    /// Returns the CPU time of the harness, and that of the servers.
    async fn cpu_times(&self) -> Result<(Duration, Option<Duration>)> {
        let servers = self.cluster.cpu_time(self.checked.system.as_ref()).await;
        let own = stat::identify(testbed::NodeId::numbered(1), std::process::id() as i32)?;
        let all = usage::cpu_time_and_bytes_read(&own).0;
        // Servers on this machine are descendants of the harness.
        let descendants = if self.cluster.is_remote() {
            None
        } else {
            servers
        };
        Ok((all.saturating_sub(descendants.unwrap_or_default()), servers))
    }
}

impl CpuUse {
    fn harness_share(self) -> Option<f64> {
        let total = self.harness + self.servers?;
        (total > 0.0).then(|| self.harness / total)
    }
}

fn reading(value: f64, is_lower_bound: bool) -> Measurement {
    if is_lower_bound {
        Measurement::AtLeast(value)
    } else {
        Measurement::Measured(value)
    }
}

/// Returns whether the store may be much faster than in the first of these loads, which has used this much of the CPUs.
fn is_limited_by_harness(steps: &[LoadStep], cpu: CpuUse, writers: usize, cpus: usize) -> bool {
    let Some(overload) = steps.first().filter(|step| step.is_saturated) else {
        return true;
    };
    // One task sends all writes.
    let has_busy_sender = cpu.harness >= BUSY;
    let is_machine_busy =
        cpu.harness + cpu.servers.unwrap_or_default() >= BUSY_MACHINE * cpus as f64;
    let takes_cpu_from_servers = is_machine_busy && cpu.harness_share() >= Some(MAX_HARNESS_SHARE);
    // By Little's law, this many writes would be in flight even if none of them had to queue.
    let least_latency_s = steps
        .iter()
        .map(|step| step.p50_s)
        .fold(f64::INFINITY, f64::min);
    let lacks_writers = overload.acknowledged_per_s * least_latency_s >= BUSY * writers as f64;
    has_busy_sender || takes_cpu_from_servers || lacks_writers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_a_bound_if_the_harness_lacks_cpu_or_writers() {
        for (harness, servers, cpus, latency_s, is_saturated, expected) in [
            (0.4, 1.5, 2, 0.002, true, false),
            // The store waits for its disk.
            (0.2, 0.1, 2, 0.002, true, false),
            (0.7, 1.2, 2, 0.002, true, true),
            (0.56, 0.98, 2, 0.001, true, true),
            (0.7, 1.2, 16, 0.002, true, false),
            (1.0, 4.0, 16, 0.002, true, true),
            (0.1, 0.1, 2, 0.012, true, true),
            (0.1, 0.1, 2, 0.002, false, true),
        ] {
            let overload = LoadStep {
                offered_per_s: 15_000.0,
                acknowledged_per_s: 10_000.0,
                p50_s: 0.5,
                p99_s: 1.0,
                is_saturated,
            };
            let steps = [
                overload,
                LoadStep {
                    p50_s: latency_s,
                    ..overload
                },
            ];
            let cpu = CpuUse {
                harness,
                servers: Some(servers),
            };
            assert_eq!(
                is_limited_by_harness(&steps, cpu, 128, cpus),
                expected,
                "{cpu:?} of {cpus}, {latency_s} s"
            );
        }
    }
}
