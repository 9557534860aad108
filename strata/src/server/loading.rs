//! Background threads that load the parts of the state that have not been accessed yet.

use super::shared::{Shared, millis};
use super::{ServerError, thread};
use crate::checkpoint::lazy::BackgroundLoader;
use crate::types::ShardId;
use std::sync::Arc;
use std::time::Instant;

/// Starts the threads, which exit when everything is loaded. If a part cannot be loaded, the replica notices on its
/// next step.
pub fn start(
    rests: Vec<(ShardId, BackgroundLoader)>,
    threads: usize,
    shared: &Arc<Shared>,
) -> Result<(), ServerError> {
    if rests.is_empty() {
        return Ok(());
    }
    let began = Instant::now();
    let rests = Arc::new(rests);
    for _ in 0..threads.max(1) {
        let (rests, shared) = (rests.clone(), shared.clone());
        thread("load", move || {
            for (shard, rest) in rests.iter() {
                while rest.load_next() {}
                // If another thread is still loading the last part, that thread records the time.
                if rest.is_loaded() {
                    let recovery = &mut shared.lock(*shard).recovery;
                    recovery.loaded_ms.get_or_insert(millis(began));
                }
            }
        })?;
    }
    Ok(())
}
