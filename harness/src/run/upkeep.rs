//! The upkeep of a system, such as compaction: each task once before the load, and then at its interval.

use crate::progress::Progress;
use crate::spec::Spec;
use std::time::Duration;
use systems::System;

/// Between two looks at what is due.
const TICK: Duration = Duration::from_millis(50);

pub(crate) struct Upkeep<'a> {
    system: &'a dyn System,
    progress: &'a Progress,
    tasks: Vec<(&'static str, Duration)>,
}

impl<'a> Upkeep<'a> {
    /// It has no tasks unless the spec asks for them.
    pub fn of(system: &'a dyn System, spec: &Spec, progress: &'a Progress) -> Self {
        let tasks = match spec.upkeep {
            Some(true) => system.upkeep(),
            _ => Vec::new(),
        };
        Self {
            system,
            progress,
            tasks,
        }
    }

    pub async fn once(&self) {
        for (task, _) in &self.tasks {
            self.perform(task).await;
        }
    }

    /// Performs what is due for as long as `load` takes. `elapsed` tells how far that has come.
    pub async fn beside<T>(
        &self,
        elapsed: impl Fn() -> Duration,
        load: impl Future<Output = T>,
    ) -> T {
        let regularly = async {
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
            never = regularly => never,
        }
    }

    /// A fault may well keep it from succeeding.
    async fn perform(&self, task: &str) {
        match self.system.perform_upkeep(task).await {
            Ok(()) => tracing::info!(task, "upkeep done"),
            Err(error) => {
                tracing::warn!(task, %error, "upkeep failed");
                self.progress
                    .note(&format!("upkeep {task} failed: {error}"));
            }
        }
    }
}
