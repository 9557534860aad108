//! Runs many seeds on several threads.

use super::{Coverage, Options, Report, run};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use strata::bugs::Bug;

/// The combined results of many seeds.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    pub seeds: u64,
    /// The reports of the seeds that found a violation, in ascending order of seed.
    pub violations: Vec<Report>,
    pub undecided: u64,
    pub coverage: Coverage,
    pub events: u64,
    pub acknowledged: u64,
    pub simulated: Duration,
    pub elapsed: Duration,
}

/// Runs `count` seeds starting at `first`, calling `run_seed` for each. Stops early when `interrupted` is set, or at
/// the first violation if `stop` is true. `progress` is called with the number of finished seeds and of violations.
pub fn run_seeds(
    first: u64,
    count: u64,
    threads: usize,
    stop: bool,
    interrupted: &AtomicBool,
    progress: &(dyn Fn(u64, usize) + Sync),
    run_seed: &(dyn Fn(u64) -> Report + Sync),
) -> Summary {
    let started_at = Instant::now();
    let next = AtomicU64::new(0);
    let stopped = AtomicBool::new(false);
    let summary = Mutex::new(Summary::default());
    let work = || {
        while !stopped.load(Ordering::Relaxed) && !interrupted.load(Ordering::Relaxed) {
            let at = next.fetch_add(1, Ordering::Relaxed);
            if at >= count {
                return;
            }
            let seed = first + at;
            let report = run_seed(seed);
            let mut summary = summary.lock();
            summary.seeds += 1;
            summary.undecided += u64::from(report.undecided);
            summary.coverage.add(&report.coverage);
            summary.events += report.events;
            summary.acknowledged += report.acknowledged;
            summary.simulated += Duration::from_millis(report.simulated_ms);
            if report.violation.is_some() {
                summary.violations.push(report);
                if stop {
                    stopped.store(true, Ordering::Relaxed);
                }
            }
            progress(summary.seeds, summary.violations.len());
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..threads.max(1) {
            scope.spawn(work);
        }
    });
    let mut summary = summary.into_inner();
    summary.violations.sort_by_key(|report| report.seed);
    summary.elapsed = started_at.elapsed();
    summary
}

/// How quickly a planted bug was found.
#[derive(Clone, Debug, Default)]
pub struct Detection {
    /// The seeds and seconds that each trial needed, or `None` if it reached the limit.
    pub trials: Vec<Option<(u64, f64)>>,
    /// The seed and the violation of the first trial that found the bug.
    pub first_violation: Option<(u64, String)>,
}

impl Detection {
    /// Returns the number of trials that found the bug.
    pub fn found(&self) -> usize {
        self.trials.iter().flatten().count()
    }

    /// Returns the median seeds and seconds. A trial that did not find the bug counts as slower than all others.
    pub fn median(&self) -> Option<(u64, f64)> {
        let mut found: Vec<_> = self.trials.iter().flatten().copied().collect();
        found.sort_by_key(|(seeds, _)| *seeds);
        found.get(self.trials.len() / 2).copied()
    }
}

/// Plants a bug and looks for it in `trials` disjoint ranges of at most `limit` seeds. Returns `None` if this build has no
/// planted bugs.
pub fn detect(bug: Bug, trials: u64, limit: u64, interrupted: &AtomicBool) -> Option<Detection> {
    if !bug.plant() {
        return None;
    }
    let mut detection = Detection::default();
    for trial in 0..trials {
        let started_at = Instant::now();
        let first = trial * 1_000_000;
        let run_seed = |seed| run(seed, &Options::from_seed(seed));
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        // All seeds below the first failing one have been run, regardless of thread scheduling.
        let summary = run_seeds(
            first,
            limit,
            threads,
            true,
            interrupted,
            &|_, _| {},
            &run_seed,
        );
        let found = summary.violations.into_iter().next();
        let found = found.and_then(|report| Some((report.seed - first + 1, report.violation?)));
        if let Some((seeds, violation)) = &found
            && detection.first_violation.is_none()
        {
            detection.first_violation = Some((first + seeds - 1, violation.0.clone()));
        }
        let seconds = started_at.elapsed().as_secs_f64();
        detection
            .trials
            .push(found.map(|(seeds, _)| (seeds, seconds)));
    }
    bug.remove();
    Some(detection)
}
