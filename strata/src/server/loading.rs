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
    loaders: Vec<(ShardId, BackgroundLoader)>,
    threads: usize,
    shared: &Arc<Shared>,
) -> Result<(), ServerError> {
    if loaders.is_empty() {
        return Ok(());
    }
    let began = Instant::now();
    let loaders = Arc::new(loaders);
    for _ in 0..threads.max(1) {
        let (loaders, shared) = (loaders.clone(), shared.clone());
        thread("load", move || {
            for (shard, loader) in loaders.iter() {
                while loader.load_next() {}
                // If another thread is still loading the last part, that thread records the time.
                if loader.is_loaded() {
                    let recovery = &mut shared.lock(*shard).recovery;
                    recovery.loaded_ms.get_or_insert(millis(began));
                }
            }
        })?;
    }
    Ok(())
}
