//! A one-block cache. Consecutive parts of a state often need the same block.

use super::CheckpointError;
use crate::pages::Page;
use parking_lot::Mutex;
use std::sync::Arc;

pub type Read = Arc<Vec<Page>>;

/// The number and pages of the block that was read last.
#[derive(Default)]
pub struct LastRead(Mutex<Option<(usize, Read)>>);

impl LastRead {
    /// Returns the pages of a block, calling `read` unless they are cached.
    pub fn pages(
        &self,
        block: usize,
        read: impl FnOnce() -> Result<Vec<Page>, CheckpointError>,
    ) -> Result<Read, CheckpointError> {
        if let Some((_, pages)) = self
            .0
            .lock()
            .as_ref()
            .filter(|(number, _)| *number == block)
        {
            return Ok(pages.clone());
        }
        // The lock is not held here, so other threads can read concurrently.
        let pages = Arc::new(read()?);
        *self.0.lock() = Some((block, pages.clone()));
        Ok(pages)
    }
}
