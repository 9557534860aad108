//! A selection of pages to write or send.

use super::{Key, Leaf, Lsn, Page, Pages};
use std::ops::ControlFlow;

/// A sequence of pages in key order that can be traversed repeatedly.
#[derive(Clone, Copy)]
pub enum PageSelection<'a> {
    Picked(&'a [Page]),
    /// The pages of a state that changed after an LSN, or all pages for LSN 0. Unloaded pages are read from disk on
    /// each traversal.
    Since(&'a Pages, Lsn),
}

impl PageSelection<'_> {
    /// Calls `visit` with each page and its range (an end of `None` is unbounded), stopping at the first error.
    pub fn each<E>(
        self,
        mut visit: impl FnMut(&Key, Option<&Key>, &Leaf) -> Result<(), E>,
    ) -> Result<(), E> {
        match self {
            PageSelection::Since(pages, base) => {
                let should_visit = |_: &_, _: Option<&_>, lsn| base == 0 || lsn > base;
                let failed = pages.visit(&[], should_visit, |low, high, leaf| {
                    match visit(low, high, leaf) {
                        Ok(()) => ControlFlow::Continue(()),
                        Err(error) => ControlFlow::Break(error),
                    }
                });
                failed.map_or(Ok(()), Err)
            }
            PageSelection::Picked(pages) => pages
                .iter()
                .try_for_each(|page| visit(&page.low, page.high.as_ref(), page.leaf())),
        }
    }

    /// Returns the total size of the pages, but stops counting once it reaches `limit`.
    pub fn bytes(self, limit: u64) -> u64 {
        let mut bytes = 0;
        let _ = self.each(|_, _, leaf| {
            bytes += leaf.bytes().len() as u64;
            (bytes < limit).then_some(()).ok_or(())
        });
        bytes
    }
}
