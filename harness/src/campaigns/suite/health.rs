//! What can be wrong with the machine during a run, so that a red is not laid on the store.

use crate::run::machine;
use itertools::Itertools;
use results::amounts::{duration, size};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

/// With less disk or memory than this, a server is likely to have been refused some.
const FREE_LEAST: u64 = 64 << 20;
/// More than a clock is slewed by in a run.
const JUMP: Duration = Duration::from_secs(2);

/// Both clocks when a run began.
pub struct Health(Instant, SystemTime);

impl Health {
    pub fn watch() -> Self {
        Self(Instant::now(), SystemTime::now())
    }

    /// After the run, while its data are still in `folder`. Empty: nothing.
    pub fn trouble(&self, folder: &Path) -> String {
        let disk = nix::sys::statvfs::statvfs(folder)
            .ok()
            .filter(|disk| disk.blocks() > 0);
        let disk =
            disk.map(|disk| (disk.blocks_available() as f64 * disk.fragment_size() as f64) as u64);
        let scarce = [("disk", disk), ("memory", machine::free_memory())].map(|(what, free)| {
            let free = free.filter(|free| *free < FREE_LEAST)?;
            Some(format!("only {} of {what} were left", size(free)))
        });
        let off = SystemTime::now().duration_since(self.1 + self.0.elapsed());
        let off = off.unwrap_or_else(|back| back.duration());
        let jump = (off > JUMP).then(|| {
            format!(
                "the machine slept, or its clock jumped, by {}",
                duration(off.as_secs_f64() * 1e3)
            )
        });
        scarce.into_iter().chain([jump]).flatten().join("; ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_jumped_either_way_is_told() {
        let (now, hour) = (SystemTime::now(), Duration::from_secs(3_600));
        for then in [now - hour, now + hour] {
            let trouble = Health(Instant::now(), then).trouble(Path::new("."));
            assert!(trouble.contains("clock jumped"), "{trouble}");
        }
    }
}
