//! Reads the snapshot data that a leader sends: the pages that the follower is missing, in key order.
//!
//! [`Captures`] holds the states being sent and reads chunks from them. [`crate::raft`] decides what to send and when,
//! and [`crate::checkpoint`] stores it on the follower. A chunk is a sequence of pages, encoded as in checkpoint files.

use crate::checkpoint::file::put_page_parts;
use crate::machine::Capture;
use crate::raft::{ChunkData, ChunkRequest};
use crate::types::{Index, StateChecksum};
use std::collections::BTreeMap;
use std::ops::ControlFlow;

/// The captured states that are being sent, by transfer number.
#[derive(Default)]
pub struct Captures(BTreeMap<u64, Capture>);

impl Captures {
    pub fn hold(&mut self, transfer: u64, capture: Capture) {
        self.0.insert(transfer, capture);
    }

    /// Releases all captures except those of `transfers`.
    pub fn keep(&mut self, transfers: &[u64]) {
        self.0.retain(|transfer, _| transfers.contains(transfer));
    }

    /// Returns the next pages that the receiver is missing, or `None` if the capture was released.
    pub fn read(&self, request: &ChunkRequest) -> Option<ChunkData> {
        let capture = self.0.get(&request.transfer)?;
        Some(chunk(capture, request))
    }
}

fn chunk(capture: &Capture, request: &ChunkRequest) -> ChunkData {
    let receiver = ReceiverState {
        base: request.base,
        have: &request.have,
    };
    let mut data = Vec::with_capacity(request.bytes + 4096);
    let reached = capture.pages.visit(
        &request.from,
        |low, high, lsn| receiver.is_missing(low, high, lsn),
        |low, high, leaf| {
            if data.len() >= request.bytes {
                return ControlFlow::Break(low.to_vec());
            }
            put_page_parts(&mut data, low, high, leaf);
            ControlFlow::Continue(())
        },
    );
    ChunkData {
        data,
        reached,
        root: StateChecksum(capture.pages.sum()),
    }
}

/// The state that the receiver reported it already has.
struct ReceiverState<'a> {
    base: Index,
    /// Sorted key ranges, each given by its end key and the index of its state. Later keys are at `base`.
    have: &'a [(Vec<u8>, Index)],
}

impl ReceiverState<'_> {
    /// Returns whether the receiver is missing pages of this range that last changed at `lsn`. If the receiver has
    /// parts of the range at different indexes, the oldest counts.
    fn is_missing(&self, low: &[u8], high: Option<&[u8]>, lsn: u64) -> bool {
        let mut begin: &[u8] = &[];
        for (end, index) in self.have {
            let overlaps = low < end.as_slice() && high.is_none_or(|high| high > begin);
            if overlaps && lsn > *index {
                return true;
            }
            begin = end;
        }
        let extends_past = high.is_none_or(|high| high > begin);
        extends_past && (self.base == 0 || lsn > self.base)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::checkpoint::file::decode_pages;
    use crate::pages::Pages;
    use crate::pages::overlay::overlay;
    use crate::types::ServerId;
    use std::sync::Arc;

    fn state(pages: Pages, applied: Index) -> Capture {
        Capture { applied, pages }
    }

    fn fill(pages: &mut Pages, lsn: Index, keys: std::ops::Range<u32>) {
        for key in keys {
            pages.put(lsn, format!("{key:06}").as_bytes(), &[lsn as u8; 100]);
        }
    }

    /// Returns up to `max_chunks` chunks of about `bytes` each, as a follower would receive them.
    pub fn chunks(
        capture: &Capture,
        base: Index,
        have: &[(Vec<u8>, Index)],
        bytes: usize,
        max_chunks: usize,
    ) -> Vec<ChunkData> {
        let mut captures = Captures::default();
        captures.hold(1, capture.clone());
        let (mut chunks, mut from) = (Vec::new(), Some(Vec::new()));
        while chunks.len() < max_chunks
            && let Some(begin) = from
        {
            let request = ChunkRequest {
                to: ServerId(2),
                transfer: 1,
                base,
                have: have.to_vec(),
                from: begin,
                bytes,
            };
            let chunk = captures.read(&request).unwrap();
            from = chunk.reached.clone();
            chunks.push(chunk);
        }
        chunks
    }

    /// Returns the pages of a transfer and the key at which it stopped.
    fn receive(
        capture: &Capture,
        base: Index,
        have: &[(Vec<u8>, Index)],
        stop_after: usize,
    ) -> (Vec<crate::pages::Page>, Option<Vec<u8>>) {
        let (mut pages, mut reached) = (Vec::new(), None);
        for chunk in chunks(capture, base, have, 20_000, stop_after) {
            pages.extend(decode_pages(Arc::new(chunk.data), 0).unwrap());
            reached = chunk.reached;
        }
        (pages, reached)
    }

    #[test]
    fn a_delta_snapshot_sends_only_changed_pages_and_rebuilds_the_state() {
        let mut pages = Pages::default();
        fill(&mut pages, 1, 0..20_000);
        let base = pages.clone();
        fill(&mut pages, 2, 5_000..5_200);
        let (sent, _) = receive(&state(pages.clone(), 2), 1, &[], usize::MAX);
        assert!(sent.len() < 20, "{} of {}", sent.len(), base.all().len());
        let built = Pages::build(overlay(sent, base.all())).unwrap();
        assert_eq!(built.sum(), pages.sum());
    }

    #[test]
    fn another_leader_resumes_an_interrupted_transfer_from_a_later_state() {
        let mut pages = Pages::default();
        fill(&mut pages, 1, 0..20_000);
        let base = pages.clone();
        fill(&mut pages, 2, 0..20_000);
        let (first, reached) = receive(&state(pages.clone(), 2), 1, &[], 60);
        let reached = reached.expect("the transfer was interrupted");
        // The new leader resumes from a state in which both halves have changed slightly.
        fill(&mut pages, 3, 100..110);
        fill(&mut pages, 3, 19_000..19_010);
        let have = [(reached, 2)];
        let (second, end) = receive(&state(pages.clone(), 3), 1, &have, usize::MAX);
        assert_eq!(end, None);
        let all = pages.all().len();
        assert!(
            first.len() + second.len() < all + 5,
            "{} + {} of {all}",
            first.len(),
            second.len()
        );
        let built = Pages::build(overlay(overlay(second, first), base.all())).unwrap();
        assert_eq!(built.sum(), pages.sum());
    }
}
