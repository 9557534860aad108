//! Samples what the running jobs are doing, and charges them for the time.

use crate::progress::Progress;
use crate::run::jobs::{Sample, Sampler};
use nemesis::explore::Explorer;
use results::explore::StepTime;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The jobs that are running, by their numbers.
pub(super) struct Activity {
    jobs: BTreeMap<usize, Job>,
    sampler: Sampler,
}

struct Job {
    /// `None` for a reduction.
    round: Option<(Arc<Explorer>, Progress)>,
    usage: Usage,
    /// The step that a round is taking, and the time that it has taken so far.
    step: (String, Duration),
    steps_begun: u64,
}

/// What a job has used.
#[derive(Default)]
pub(super) struct Usage {
    /// Its share of the elapsed time.
    pub share: Duration,
    /// The elapsed time, weighted by the share of the CPUs that other programs have used.
    pub of_other_programs: Duration,
    pub steps: BTreeMap<String, StepTime>,
}

impl Activity {
    pub fn new() -> Self {
        Self {
            jobs: BTreeMap::new(),
            sampler: Sampler::new(Duration::ZERO),
        }
    }

    pub fn begin(&mut self, number: usize, round: Option<(Arc<Explorer>, Progress)>) {
        let usage = Usage::default();
        self.jobs.insert(
            number,
            Job {
                round,
                usage,
                step: Default::default(),
                steps_begun: 0,
            },
        );
    }

    pub fn end(&mut self, number: usize) -> Usage {
        self.jobs
            .remove(&number)
            .map(|job| job.usage)
            .unwrap_or_default()
    }

    pub fn running(&self) -> usize {
        self.jobs.len()
    }

    /// Returns the number of each round's job, its current step and the time that this has taken. A deployment has timeouts of its
    /// own.
    pub fn waits(&self) -> impl Iterator<Item = (usize, &str, Duration)> {
        let waits = self
            .jobs
            .iter()
            .map(|(number, job)| (*number, &*job.step.0, job.step.1));
        waits.filter(|(_, step, _)| !["", "deploy", "prefill", "report"].contains(step))
    }

    /// Charges the time since the last call to what the jobs are doing now, and returns the state of the machine.
    pub fn sample(&mut self) -> Sample {
        let sample = self.sampler.sample();
        let count = self.jobs.len() as u32;
        for Job {
            round,
            usage,
            step: current,
            steps_begun,
        } in self.jobs.values_mut()
        {
            usage.share += sample.elapsed / count;
            usage.of_other_programs += sample.elapsed.mul_f64(sample.others_share());
            if let Some((explorer, progress)) = round {
                let name = step_name(explorer, progress);
                let begun_before = std::mem::replace(steps_begun, explorer.steps_begun());
                if current.0 != name || begun_before != *steps_begun {
                    *current = (name.clone(), Duration::ZERO);
                }
                current.1 += sample.elapsed;
                let step = usage.steps.entry(name).or_default();
                step.wall_s += sample.elapsed.as_secs_f64();
                step.cpu_s += (sample.own_cpu / count).as_secs_f64();
            }
        }
        sample
    }
}

fn step_name(explorer: &Explorer, progress: &Progress) -> String {
    match (&*progress.current_phase(), explorer.activity()) {
        ("" | "deploy", _) => "deploy".into(),
        ("prefill", _) => "prefill".into(),
        ("load", activity) if activity.is_empty() => "deploy".into(),
        ("load", activity) => activity,
        ("measure", _) => "report".into(),
        _ => "final checks".into(),
    }
}
