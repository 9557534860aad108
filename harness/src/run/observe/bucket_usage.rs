//! Records the requests and bytes that the load causes in the run's bucket.

use crate::exit::Result;
use results::lines::Lines;
use results::{BucketUsage, RunDir};
use std::time::Instant;
use systems::System;

/// Begins the measurement, and returns the function that ends and saves it.
pub(crate) fn start(system: &dyn System) -> impl FnOnce(&RunDir) -> Result<()> + use<> {
    let began = Instant::now();
    let measured = system.bucket().map(|bucket| (bucket.usage(), bucket));
    if let Some((_, bucket)) = &measured {
        // The uploads of the prefill do not count.
        bucket.take_longest_upload();
    }
    move |directory| {
        let Some((before, bucket)) = measured else {
            return Ok(());
        };
        let after = bucket.usage();
        let usage = BucketUsage {
            seconds: began.elapsed().as_secs_f64(),
            writes_and_lists: after.writes_and_lists - before.writes_and_lists,
            other_requests: after.other_requests - before.other_requests,
            uploaded_bytes: after.uploaded_bytes - before.uploaded_bytes,
            stored_bytes: after.stored_bytes,
            longest_upload_s: bucket.take_longest_upload().map(|time| time.as_secs_f64()),
        };
        Ok(Lines::open(directory.path().join(BucketUsage::FILE))?.append(&usage)?)
    }
}
