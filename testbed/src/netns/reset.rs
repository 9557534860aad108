//! Builds the TCP reset with which the switch aborts a connection at a sender (RFC 9293, section 3.5.2).

use super::segment::{ACK, RST, Segment};

/// Returns the frame that aborts the connection of `segment` at its sender, or `None` if the segment is not part of an
/// established connection.
pub(super) fn reply_to(segment: &Segment) -> Option<Vec<u8>> {
    // The sender accepts only the sequence number that it has just acknowledged.
    (segment.has(ACK) && !segment.has(RST))
        .then(|| Segment::reset(segment.flow.reversed(), segment.ack).to_frame())
}
