//! The records of a run that only serve its measurements. The released [`Recorded`](super::recorded::Recorded) has no fields
//! for them.

use super::lines::{Lines, read_lines};
use super::run_dir::{Result, RunDir};
use checker::history::observed::Probe;
use serde::{Deserialize, Serialize};

const WRITE_PROBES: &str = "write-probes.jsonl";
const CATCH_UPS: &str = "catch-ups.jsonl";

/// What the measurements need besides the other records. Earlier releases recorded no probes of
/// these kinds.
#[derive(Clone, Debug, Default)]
pub struct Supplement {
    /// The writes that were sent because no server had acknowledged one for a probe interval. They have no fixed schedule, so
    /// they would bias the share of served probes, and their latency.
    pub write_probes: Vec<Probe>,
    pub catch_ups: Vec<CatchUpProbe>,
    /// Requests per second that the clients were to send, if they had one fixed rate.
    pub rate: Option<f64>,
}

/// The wait for a marker write in the copy of a server that reports no log index.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CatchUpProbe {
    pub fault: u32,
    pub node: String,
    /// When the marker was first read, in nanoseconds since the start of the run. `None` if it never was.
    pub caught_up: Option<u64>,
}

impl CatchUpProbe {
    pub fn new(fault: u32, node: String, caught_up: Option<u64>) -> Self {
        Self {
            fault,
            node,
            caught_up,
        }
    }
}

impl RunDir {
    pub fn append_write_probes(&self) -> Result<Lines<Probe>> {
        Lines::open(self.path().join(WRITE_PROBES))
    }

    pub fn append_catch_ups(&self) -> Result<Lines<CatchUpProbe>> {
        Lines::open(self.path().join(CATCH_UPS))
    }

    pub fn read_supplement(&self, rate: Option<f64>) -> Result<Supplement> {
        Ok(Supplement {
            write_probes: read_lines(&self.path().join(WRITE_PROBES))?.items,
            catch_ups: read_lines(&self.path().join(CATCH_UPS))?.items,
            rate,
        })
    }
}
