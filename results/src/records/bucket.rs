//! What a run's load has cost in its bucket.

use crate::records::lines::read_lines;
use serde::{Deserialize, Serialize};
use std::path::Path;

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct BucketUsage {
    /// The duration of the load, to which the next three belong.
    pub seconds: f64,
    /// The requests that S3 charges most for: PUT, COPY, POST and LIST.
    pub writes_and_lists: u64,
    pub other_requests: u64,
    pub uploaded_bytes: u64,
    /// The size of all objects at the end of the load.
    pub stored_bytes: u64,
    /// The duration of the slowest upload during the load.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub longest_upload_s: Option<f64>,
}

impl BucketUsage {
    pub const FILE: &str = "bucket.jsonl";

    /// Returns `None` for a run without a bucket.
    pub fn read(run: &Path) -> Option<Self> {
        read_lines(&run.join(Self::FILE)).ok()?.items.pop()
    }

    pub(crate) fn per_hour(&self, total: u64) -> f64 {
        total as f64 * 3_600.0 / self.seconds
    }
}
