//! Decides how many runs take place side by side.
//!
//! A cluster mostly waits, so several fit on one CPU, but how many depends on the store and on what else the machine does. The
//! number therefore grows while CPUs are idle, and shrinks when many threads wait for one. The *pressure* is the
//! average number of runnable threads for each CPU.

use crate::run::environment::machine;
use std::time::{Duration, Instant};
use testbed::process::usage::total_cpu_time;

const DEFAULT_JOBS_PER_CPU: usize = 8;
/// If the user has asked for a number of jobs, at most this many for each CPU start at once.
const INITIAL_JOBS_PER_CPU: usize = 2;
/// No job is added with less memory available than this, which three Java servers need.
const MEMORY_PER_JOB: u64 = 1 << 30;
/// A job is added while the CPUs are less busy than this.
const TARGET_BUSY: f64 = 0.85;
/// A job is removed while both of these are exceeded.
const MAX_BUSY: f64 = 0.92;
const MAX_PRESSURE: f64 = 3.0;
/// At this pressure, the number keeps falling while the surplus jobs are still finishing.
const SEVERE_PRESSURE: f64 = 15.0;
/// The time over which these are averaged. The number changes at most once in that time.
const SETTLING_TIME: Duration = Duration::from_secs(3);
/// A number of jobs that has made the machine thrash is not tried again for this long. Every such try costs its rounds.
const BACKOFF_TIME: Duration = Duration::from_secs(120);

fn default_max() -> usize {
    let by_memory = machine::free_memory().map_or(u64::MAX, |bytes| bytes / MEMORY_PER_JOB);
    (DEFAULT_JOBS_PER_CPU * machine::cpus()).min(by_memory.max(1) as usize)
}

/// The use of the machine since the previous sample.
#[derive(Clone, Copy, Default)]
pub(crate) struct Sample {
    pub elapsed: Duration,
    /// The CPU time of this program and of all that it has started.
    pub own_cpu: Duration,
    /// That time as a share of the available CPU time.
    pub own_share: f64,
    /// The share of the available CPU time that any program has used.
    busy: f64,
    pub runnable_per_cpu: f64,
    pub free_memory: u64,
}

impl Sample {
    /// Returns the share of the available CPU time that other programs have used.
    pub fn others_share(&self) -> f64 {
        (self.busy - self.own_share).max(0.0)
    }

    /// Updates an exponential moving average over `time` with a value of this sample.
    pub fn average(&self, average: &mut f64, value: f64, time: Duration) {
        *average += (value - *average) * (1.0 - (-self.elapsed.div_duration_f64(time)).exp());
    }
}

pub(crate) struct Sampler {
    at: Instant,
    own_cpu: Duration,
    ticks: (u64, u64),
    cpus: usize,
    samples: usize,
    max_age: Duration,
}

impl Sampler {
    /// Creates a sampler that may reuse the CPU time which another has read, up to `max_age` ago.
    pub fn new(max_age: Duration) -> Self {
        Self {
            max_age,
            at: Instant::now(),
            own_cpu: total_cpu_time(max_age),
            ticks: machine::idle_and_total_ticks(),
            cpus: machine::cpus(),
            samples: 0,
        }
    }

    pub fn sample(&mut self) -> Sample {
        let elapsed = std::mem::replace(&mut self.at, Instant::now()).elapsed();
        // The total is briefly too low while a process is being reaped.
        let own_cpu = total_cpu_time(self.max_age).saturating_sub(self.own_cpu);
        self.own_cpu += own_cpu;
        let before = std::mem::replace(&mut self.ticks, machine::idle_and_total_ticks());
        let (idle, total) = (
            self.ticks.0.saturating_sub(before.0),
            self.ticks.1.saturating_sub(before.1),
        );
        // In a container, this program can exhaust its quota on an idle machine.
        let of_quota = own_cpu.div_duration_f64(elapsed) / self.cpus as f64;
        self.samples += 1;
        Sample {
            elapsed,
            own_cpu,
            own_share: of_quota,
            busy: (total.saturating_sub(idle) as f64 / total.max(1) as f64)
                .max(of_quota)
                .min(1.0),
            runnable_per_cpu: machine::runnable_per_cpu(self.samples),
            free_memory: machine::free_memory().unwrap_or(u64::MAX),
        }
    }
}

pub(crate) struct Jobs {
    max: usize,
    limit: usize,
    busy: f64,
    pressure: f64,
    since_change: Duration,
    /// The highest limit after thrashing, and the time for which that still holds.
    ceiling: (usize, Duration),
}

impl Jobs {
    /// Starts with one job, unless the user has asked for a number, which is then the maximum.
    pub fn new(requested: Option<usize>) -> Self {
        Self {
            max: requested.unwrap_or_else(default_max),
            limit: requested.map_or(1, |jobs| {
                // The rest is reached step by step. Too many clusters that start at once can take minutes to time out.
                jobs.min(INITIAL_JOBS_PER_CPU * machine::cpus())
            }),
            // An average that began at zero would let a second job start beside a first that uses all CPUs.
            busy: 1.0,
            pressure: 0.0,
            since_change: Duration::ZERO,
            ceiling: (usize::MAX, Duration::ZERO),
        }
    }

    /// Returns how many jobs should be running.
    pub fn limit(&self) -> usize {
        self.limit
    }

    /// Returns whether the machine is so overloaded that the jobs beyond the limit should be stopped.
    pub fn is_thrashing(&self) -> bool {
        self.busy > MAX_BUSY && self.pressure > SEVERE_PRESSURE
    }

    pub fn observe(&mut self, sample: Sample, running: usize) {
        sample.average(&mut self.busy, sample.busy, SETTLING_TIME);
        // CPUs that are idle below the limit say nothing about the limit.
        if running < self.limit {
            self.busy = self.busy.max(TARGET_BUSY);
        }
        self.ceiling.1 = self.ceiling.1.saturating_sub(sample.elapsed);
        if self.ceiling.1.is_zero() {
            self.ceiling.0 = usize::MAX;
        }
        sample.average(&mut self.pressure, sample.runnable_per_cpu, SETTLING_TIME);
        self.since_change += sample.elapsed;
        if self.since_change < SETTLING_TIME {
            return;
        }
        if self.is_thrashing() {
            self.ceiling = (self.ceiling.0.min(running.max(2) - 1), BACKOFF_TIME);
        }
        // The state of the machine says nothing about a limit that has not taken effect.
        let is_overloaded = self.busy > MAX_BUSY && self.pressure > MAX_PRESSURE;
        let limit = if running <= self.limit
            && (is_overloaded || sample.free_memory < MEMORY_PER_JOB / 2)
        {
            running - running.div_ceil(8)
        } else if self.is_thrashing() {
            (self.limit - 1).max(running / 2).min(self.limit)
        } else if running >= self.limit
            && self.busy < TARGET_BUSY
            && sample.free_memory >= MEMORY_PER_JOB
        {
            // A large machine is filled in a few steps.
            let step = if self.busy < TARGET_BUSY / 2.0 {
                self.limit / 2
            } else {
                1
            };
            self.limit + step.clamp(1, (sample.free_memory / MEMORY_PER_JOB) as usize)
        } else {
            return;
        };
        let limit = limit.clamp(1, self.max.min(self.ceiling.0));
        if limit > self.limit {
            self.busy = TARGET_BUSY;
        }
        (self.limit, self.since_change) = (limit, Duration::ZERO);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the limit after three minutes in which each job adds this much pressure to that of other programs.
    fn settle(jobs: &mut Jobs, per_job: f64, others: f64, free_memory: u64) -> usize {
        for _ in 0..1_800 {
            let runnable_per_cpu = others + per_job * jobs.limit() as f64;
            let (elapsed, busy) = (Duration::from_millis(100), runnable_per_cpu.min(1.0));
            jobs.observe(
                Sample {
                    elapsed,
                    busy,
                    runnable_per_cpu,
                    free_memory,
                    ..Sample::default()
                },
                jobs.limit(),
            );
        }
        jobs.limit()
    }

    #[test]
    fn a_severe_overload_halves_the_number_before_any_job_has_finished() {
        for (runnable_per_cpu, expected) in [(5.0, 7), (50.0, 4)] {
            let mut jobs = Jobs {
                limit: 8,
                ..Jobs::new(Some(8))
            };
            let sample = Sample {
                elapsed: 3 * SETTLING_TIME,
                busy: 1.0,
                runnable_per_cpu,
                free_memory: u64::MAX,
                ..Sample::default()
            };
            (0..20).for_each(|_| jobs.observe(sample, 8));
            assert_eq!(jobs.limit(), expected);
        }
    }

    #[test]
    fn no_job_is_added_to_busy_cpus_or_soon_after_thrashing() {
        let mut jobs = Jobs {
            max: 8,
            ..Jobs::new(None)
        };
        let mut observe = |seconds: u32, runnable_per_cpu: f64| {
            let (elapsed, busy) = (Duration::from_secs(1), runnable_per_cpu.min(1.0));
            let sample = Sample {
                elapsed,
                busy,
                runnable_per_cpu,
                free_memory: u64::MAX,
                ..Sample::default()
            };
            (0..seconds).for_each(|_| jobs.observe(sample, jobs.limit()));
            jobs.limit()
        };
        assert_eq!(observe(10, 2.0), 1);
        assert_eq!(observe(3, 0.5), 2);
        assert_eq!(observe(6, 30.0), 1);
        assert_eq!(observe(100, 0.5), 1);
        assert!(observe(30, 0.5) > 1);
    }

    #[test]
    fn the_number_of_jobs_follows_the_use_of_the_cpus_and_the_memory() {
        let (mut jobs, plenty) = (Jobs::new(Some(40)), 64 * MEMORY_PER_JOB);
        assert_eq!(settle(&mut jobs, 0.01, 0.0, 0), 1);
        assert_eq!(settle(&mut jobs, 0.01, 0.0, MEMORY_PER_JOB - 1), 1);
        assert_eq!(settle(&mut jobs, 0.01, 0.0, plenty), 40);
        assert!((4..=10).contains(&settle(&mut jobs, 0.3, 0.0, plenty)));
        assert_eq!(settle(&mut jobs, 0.3, 10.0, plenty), 1);
        assert!((3..=4).contains(&settle(&mut jobs, 0.3, 0.0, plenty)));
    }
}
