//! Tracks a check's time and memory against its budget, and records the stage at which either ran out.

use crate::verdict::Budget;
use std::time::{Duration, Instant};

/// Units of work between two deadline checks. A unit takes well under a microsecond.
const WORK_PER_DEADLINE_CHECK: usize = 1 << 13;

#[derive(Debug)]
pub(crate) struct Meter {
    started: Instant,
    deadline: Instant,
    memory: usize,
    memory_max: usize,
    work_until_check: usize,
    stage: &'static str,
}

/// The reason why a check had to stop.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Exhausted {
    #[error("time ran out after {:.1} s while {stage}", after.as_secs_f64())]
    Time {
        after: Duration,
        stage: &'static str,
    },
    #[error(
        "memory ran out: {stage} would take {needed_mib} MiB of memory, but the limit is {allowed_mib} MiB"
    )]
    Memory {
        needed_mib: usize,
        allowed_mib: usize,
        stage: &'static str,
    },
}

impl Meter {
    pub fn new(budget: Budget) -> Self {
        let started = Instant::now();
        Self {
            started,
            deadline: budget.deadline(started),
            memory: 0,
            memory_max: budget.memory,
            work_until_check: WORK_PER_DEADLINE_CHECK,
            stage: "starting",
        }
    }

    /// Sets the current stage, which is reported if the budget runs out, and checks the deadline.
    pub fn stage(&mut self, stage: &'static str) -> Result<(), Exhausted> {
        self.stage = stage;
        self.check_deadline()
    }

    /// Accounts for `units` of work, and periodically checks the deadline.
    #[inline]
    pub fn work(&mut self, units: usize) -> Result<(), Exhausted> {
        if units < self.work_until_check {
            self.work_until_check -= units;
            return Ok(());
        }
        self.work_until_check = WORK_PER_DEADLINE_CHECK;
        self.check_deadline()
    }

    fn check_deadline(&self) -> Result<(), Exhausted> {
        if Instant::now() < self.deadline {
            return Ok(());
        }
        Err(Exhausted::Time {
            after: self.elapsed(),
            stage: self.stage,
        })
    }

    /// Reserves memory for `count` values of type `T`. Call this before allocating them.
    pub fn reserve<T>(&mut self, count: usize) -> Result<(), Exhausted> {
        self.memory += count * size_of::<T>();
        if self.memory <= self.memory_max {
            return Ok(());
        }
        Err(Exhausted::Memory {
            needed_mib: self.memory.div_ceil(1 << 20),
            allowed_mib: self.memory_max >> 20,
            stage: self.stage,
        })
    }

    /// Releases memory that was reserved by [`reserve`](Self::reserve).
    pub fn release<T>(&mut self, count: usize) {
        self.memory = self.memory.saturating_sub(count * size_of::<T>());
    }

    /// Runs `f`, then releases all memory that it reserved.
    pub fn scoped<R>(&mut self, f: impl FnOnce(&mut Self) -> R) -> R {
        let before = self.memory;
        let result = f(self);
        self.memory = before;
        result
    }

    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    pub fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exceeding_the_budget_reports_the_stage() {
        let mut meter = Meter::new(Budget {
            time: Duration::ZERO,
            memory: 1 << 20,
        });
        assert_eq!(meter.reserve::<u64>(1 << 17), Ok(()));
        meter.release::<u64>(1 << 17);
        assert_eq!(meter.scoped(|meter| meter.reserve::<u64>(1 << 17)), Ok(()));
        assert!(meter.stage("looking for cycles").is_err());
        assert_eq!(
            meter.reserve::<u64>(1 << 18).unwrap_err().to_string(),
            "memory ran out: looking for cycles would take 2 MiB of memory, but the limit is 1 MiB"
        );
        let error = (0..).find_map(|_| meter.work(1).err()).unwrap();
        assert_eq!(
            error.to_string(),
            "time ran out after 0.0 s while looking for cycles"
        );
    }
}
