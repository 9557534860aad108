//! Threads that load the parts of the state which nobody has asked for yet.

use super::shared::{Shared, millis};
use super::{ServerError, thread};
use crate::checkpoint::lazy::Rest;
use crate::types::ShardId;
use std::sync::Arc;
use std::time::Instant;

/// They end when all is loaded. A part that can't be is met by the replica, which looks at its state with every step.
pub fn start(
    rests: Vec<(ShardId, Rest)>,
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
                // The last part may still be with another thread: then that one says it.
                if rest.is_loaded() {
                    let recovery = &mut shared.lock(*shard).recovery;
                    recovery.loaded_ms.get_or_insert(millis(began));
                }
            }
        })?;
    }
    Ok(())
}
