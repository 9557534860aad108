//! Runs a system's maintenance tasks, such as compaction: each once before the load, and then at its interval.

use crate::progress::Progress;
use crate::spec::TestSpec;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;
use systems::{System, log_excerpt};

/// Interval between checks for tasks that are due.
const TICK: Duration = Duration::from_millis(50);

pub(crate) struct Maintenance<'a> {
    system: &'a dyn System,
    progress: &'a Progress,
    tasks: Vec<(&'static str, Duration)>,
    /// The error of each task that failed before the first fault, and has not succeeded since.
    failures: Mutex<BTreeMap<&'static str, String>>,
}

impl<'a> Maintenance<'a> {
    /// Collects the system's tasks if the spec enables `maintenance`, and none otherwise.
    pub fn new(system: &'a dyn System, spec: &TestSpec, progress: &'a Progress) -> Self {
        let tasks = match spec.maintenance {
            Some(true) => system.periodic_tasks(),
            _ => Vec::new(),
        };
        Self {
            system,
            progress,
            tasks,
            failures: Mutex::default(),
        }
    }

    /// Leaves out the tasks that run less often than once in `period`.
    pub fn with_max_period(mut self, period: Duration) -> Self {
        self.tasks.retain(|(_, every)| *every <= period);
        self
    }

    pub async fn once(&self) {
        for (task, _) in &self.tasks {
            if let Some(error) = self.perform(task).await {
                self.failures.lock().insert(task, error);
            }
        }
    }

    /// Returns the errors of the tasks that have never succeeded, not even without faults.
    pub fn failures(&self) -> Vec<String> {
        self.failures.lock().values().cloned().collect()
    }

    /// Runs the tasks as they become due, until `load` completes. `elapsed` returns the time since the load started.
    pub async fn run_during<T>(
        &self,
        elapsed: impl Fn() -> Duration,
        load: impl Future<Output = T>,
    ) -> T {
        let periodic_tasks = async {
            let mut due: Vec<Duration> = self.tasks.iter().map(|(_, every)| *every).collect();
            loop {
                tokio::time::sleep(TICK).await;
                for ((task, every), due) in self.tasks.iter().zip(&mut due) {
                    if elapsed() >= *due {
                        self.perform(task).await;
                        *due = elapsed().max(*due + *every);
                    }
                }
            }
        };
        tokio::select! {
            done = load => done,
            never = periodic_tasks => never,
        }
    }

    /// Runs one task, and returns its error. That is only reported here, because a fault may have caused it.
    async fn perform(&self, task: &str) -> Option<String> {
        match self.system.run_task(task).await {
            Ok(()) => {
                tracing::info!(task, "maintenance task done");
                self.failures.lock().remove(task);
                None
            }
            Err(error) => {
                tracing::warn!(task, %error, "maintenance task failed");
                let error = log_excerpt::one_line(&error.to_string());
                self.progress.note(&error);
                Some(error)
            }
        }
    }
}
