//! Detects problems with the machine during a run, so that the failures they cause are not blamed on the store.

use crate::run::machine;
use itertools::Itertools;
use results::amounts::{duration, size};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

/// With less free disk space or memory than this, a server has probably had a write or an allocation refused.
const MIN_FREE_BYTES: u64 = 64 << 20;
/// A clock difference above this is too large to result from slewing during one run.
const MAX_CLOCK_DRIFT: Duration = Duration::from_secs(2);

/// The monotonic and the wall-clock time at the start of a run.
pub struct Health(Instant, SystemTime);

impl Health {
    pub fn watch() -> Self {
        Self(Instant::now(), SystemTime::now())
    }

    /// Describes the machine's problems, or returns an empty string. Call this after the run, while its data is still
    /// in `dir`.
    pub fn problems(&self, dir: &Path) -> String {
        let disk = nix::sys::statvfs::statvfs(dir)
            .ok()
            .filter(|disk| disk.blocks() > 0);
        let disk =
            disk.map(|disk| (disk.blocks_available() as f64 * disk.fragment_size() as f64) as u64);
        let shortages = [("disk", disk), ("memory", machine::free_memory())].map(|(what, free)| {
            let free = free.filter(|free| *free < MIN_FREE_BYTES)?;
            Some(format!("only {} of {what} were left", size(free)))
        });
        let drift = SystemTime::now().duration_since(self.1 + self.0.elapsed());
        let drift = drift.unwrap_or_else(|negative| negative.duration());
        let jump = (drift > MAX_CLOCK_DRIFT).then(|| {
            format!(
                "the machine slept, or its clock jumped, by {}",
                duration(drift.as_secs_f64() * 1e3)
            )
        });
        shortages.into_iter().chain([jump]).flatten().join("; ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_jump_in_either_direction_is_reported() {
        let (now, hour) = (SystemTime::now(), Duration::from_secs(3_600));
        for then in [now - hour, now + hour] {
            let problem = Health(Instant::now(), then).problems(Path::new("."));
            assert!(problem.contains("clock jumped"), "{problem}");
        }
    }
}
