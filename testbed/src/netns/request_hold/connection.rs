//! Proxies one seized connection: plays the receiver towards the sender, and the sender towards the receiver.
//!
//! The switch has not seen the handshake, so it does not know the window scale. It offers the largest window field,
//! distinguishes only between an open and a closed window at the receiver, and repairs overruns with go-back-N. Its
//! segments have no timestamp option, which Linux accepts even if the option was negotiated.

use super::Step;
use super::capture::Capture;
use crate::netns::reset;
use crate::netns::segment::{ACK, Flow, MAX_PAYLOAD_BYTES, PSH, RST, Segment, distance, later};
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

/// Maximum amount of unacknowledged data during delivery. About half of Linux's initial receive window.
const MAX_IN_FLIGHT_BYTES: usize = 22 * MAX_PAYLOAD_BYTES;
const RETRANSMISSION_TIMEOUT: Duration = Duration::from_millis(20);
/// Time without a new acknowledgement after which a delivery is abandoned.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(1);
/// Time for which the receiver's side stays open after delivery, so that the application can read and respond.
const LINGER: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub(super) struct Connection {
    /// The direction from the sender to the receiver.
    pub flow: Flow,
    /// The arming of the link during which the connection was seized.
    pub round: u64,
    /// The sequence number of the first byte of `data`.
    start: u32,
    data: Vec<u8>,
    /// Segments that have arrived after a gap, by their offset. A sender on several CPUs reorders its segments.
    early: BTreeMap<usize, Vec<u8>>,
    /// The next sequence number that the sender expects.
    sender_expects: u32,
    /// The next sequence number that the receiver expects.
    receiver_expects: u32,
    /// The end of what the receiver has sent. It is acknowledged and discarded, so that the receiver never blocks.
    receiver_end: u32,
    /// Present until the sender's side is reset.
    capture: Option<Capture>,
    phase: Phase,
}

/// The state of the receiver's side.
#[derive(Debug)]
enum Phase {
    Holding,
    Delivering(Delivery),
    Lingering { until: Instant },
}

/// The progress of a delivery, in offsets into the held data.
#[derive(Debug)]
struct Delivery {
    acknowledged: usize,
    sent: usize,
    is_window_closed: bool,
    retransmit_at: Instant,
    give_up_at: Instant,
}

impl Connection {
    /// Creates a connection whose data starts at `first`, which must then be passed to [`Self::on_sender_segment`].
    pub fn new(first: &Segment, round: u64, now: Instant) -> Self {
        Self {
            flow: first.flow,
            round,
            start: first.seq,
            data: Vec::new(),
            early: BTreeMap::new(),
            sender_expects: first.ack,
            receiver_expects: first.seq,
            receiver_end: first.ack,
            capture: Some(Capture::new(now)),
            phase: Phase::Holding,
        }
    }

    pub fn is_capturing(&self) -> bool {
        self.capture.is_some() && matches!(self.phase, Phase::Holding)
    }

    pub fn is_delivering(&self) -> bool {
        matches!(self.phase, Phase::Delivering(_))
    }

    pub fn held_bytes(&self) -> usize {
        self.data.len() + self.early.values().map(Vec::len).sum::<usize>()
    }

    pub fn release(&mut self, now: Instant) {
        if matches!(self.phase, Phase::Holding) {
            self.phase = Phase::Delivering(Delivery {
                acknowledged: 0,
                sent: 0,
                is_window_closed: false,
                retransmit_at: now + RETRANSMISSION_TIMEOUT,
                give_up_at: now + PROGRESS_TIMEOUT,
            });
        }
    }

    /// Keeps and acknowledges the segment's data, and returns the number of bytes that are newly in order.
    pub fn on_sender_segment(&mut self, segment: &Segment, step: &mut Step) -> usize {
        if segment.has(RST) {
            self.capture = None;
            return 0;
        }
        let end = self.seq_at(self.data.len());
        let (Some(capture), Phase::Holding) = (&mut self.capture, &self.phase) else {
            // The sender has not been reset yet, or has rejected the reset's sequence number.
            step.to_sender.extend(reset::reply_to(segment));
            return 0;
        };
        if segment.has(ACK) {
            self.sender_expects = later(self.sender_expects, segment.ack);
        }
        if segment.payload.is_empty() {
            return 0;
        }
        let captured_before = self.data.len();
        let is_new = distance(end, segment.end()).is_some_and(|bytes| bytes > 0);
        if is_new && segment.payload.len() <= step.free_bytes {
            capture.record(segment.payload.len(), step.now);
            self.keep(segment);
        }
        let end = self.seq_at(self.data.len());
        let reply = Segment::acknowledgement(self.flow.reversed(), self.sender_expects, end);
        step.to_sender.push(reply.to_frame());
        self.data.len() - captured_before
    }

    /// Stores a segment's payload, and appends to the data whatever is then in order.
    fn keep(&mut self, segment: &Segment) {
        let (offset, payload) = match distance(self.start, segment.seq) {
            Some(offset) => (offset, segment.payload),
            // The segment starts with bytes that were forwarded before the seizure.
            None => {
                let forwarded = distance(segment.seq, self.start).unwrap_or_default();
                (0, segment.payload.get(forwarded..).unwrap_or_default())
            }
        };
        let stored = self.early.entry(offset).or_default();
        if payload.len() > stored.len() {
            *stored = payload.to_vec();
        }
        while let Some(next) = self.early.first_entry()
            && let Some(known_bytes) = self.data.len().checked_sub(*next.key())
        {
            let payload = next.remove();
            self.data
                .extend_from_slice(payload.get(known_bytes..).unwrap_or_default());
        }
    }

    /// Absorbs a segment of the receiver, and returns the number of delivered bytes that it newly acknowledges.
    pub fn on_receiver_segment(&mut self, segment: &Segment, step: &mut Step) -> usize {
        if !segment.has(ACK) {
            return 0;
        }
        // A keepalive probe is empty, but precedes the next sequence number.
        let needs_reply =
            segment.end() != segment.seq || distance(self.receiver_end, segment.seq).is_none();
        self.receiver_end = later(self.receiver_end, segment.end());
        self.receiver_expects = later(self.receiver_expects, segment.ack);
        if needs_reply {
            let reply = Segment::acknowledgement(self.flow, segment.ack, self.receiver_end);
            step.to_receiver.push(reply.to_frame());
        }
        let Phase::Delivering(delivery) = &mut self.phase else {
            return 0;
        };
        let offset =
            distance(self.start, segment.ack).map_or(0, |offset| offset.min(self.data.len()));
        let delivered_bytes = delivery.acknowledge(offset, segment.window == 0, step.now);
        self.deliver(step);
        delivered_bytes
    }

    /// Runs the timers. Returns `Break` once both sides are reset.
    pub fn tick(&mut self, step: &mut Step) -> ControlFlow<()> {
        let is_complete = self
            .capture
            .as_ref()
            .is_some_and(|capture| capture.is_complete(step.now, !self.early.is_empty()));
        if is_complete || !self.is_capturing() {
            self.reset_sender(step);
        }
        self.deliver(step);
        // A reset on a cut link would be lost, and leave the receiver's side open.
        if matches!(self.phase, Phase::Lingering { until } if step.now >= until) && !step.is_cut {
            self.reset_receiver(step);
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }

    /// Aborts the connection at the sender. Idempotent.
    pub fn reset_sender(&mut self, step: &mut Step) {
        self.early.clear();
        if self.capture.take().is_some() {
            let reset = Segment::reset(self.flow.reversed(), self.sender_expects);
            step.to_sender.push(reset.to_frame());
        }
    }

    pub fn reset_receiver(&self, step: &mut Step) {
        let reset = Segment::reset(self.flow, self.receiver_expects);
        step.to_receiver.push(reset.to_frame());
    }

    /// Sends the data that is due, or ends the delivery if it is complete or stuck.
    fn deliver(&mut self, step: &mut Step) {
        let Phase::Delivering(delivery) = &mut self.phase else {
            return;
        };
        if delivery.acknowledged == self.data.len() || step.now >= delivery.give_up_at {
            self.data = Vec::new();
            self.phase = Phase::Lingering {
                until: step.now + LINGER,
            };
            return;
        }
        let due = delivery.take_due(self.data.len(), step.now);
        let mut seq = self.seq_at(due.start);
        for payload in self.data[due].chunks(MAX_PAYLOAD_BYTES) {
            let segment = Segment {
                flags: ACK | PSH,
                payload,
                ..Segment::acknowledgement(self.flow, seq, self.receiver_end)
            };
            step.to_receiver.push(segment.to_frame());
            seq = segment.end();
        }
    }

    fn seq_at(&self, offset: usize) -> u32 {
        self.start.wrapping_add(offset as u32)
    }
}

impl Delivery {
    /// Records an acknowledgement up to `offset`, and returns the number of bytes that it newly covers.
    fn acknowledge(&mut self, offset: usize, is_window_closed: bool, now: Instant) -> usize {
        let new_bytes = offset.saturating_sub(self.acknowledged);
        if new_bytes > 0 {
            self.acknowledged = offset;
            self.sent = self.sent.max(offset);
            self.retransmit_at = now + RETRANSMISSION_TIMEOUT;
            self.give_up_at = now + PROGRESS_TIMEOUT;
        }
        if self.is_window_closed && !is_window_closed {
            // The receiver has discarded what was beyond its window.
            self.sent = self.acknowledged;
        }
        self.is_window_closed = is_window_closed;
        new_bytes
    }

    /// Returns the offsets to send now, out of `total_bytes`, and marks them as sent.
    fn take_due(&mut self, total_bytes: usize, now: Instant) -> std::ops::Range<usize> {
        if now >= self.retransmit_at {
            self.sent = self.acknowledged;
            self.retransmit_at = now + RETRANSMISSION_TIMEOUT;
        }
        // A closed window is probed with one byte (RFC 9293, section 3.8.6.1).
        let window = if self.is_window_closed {
            1
        } else {
            MAX_IN_FLIGHT_BYTES
        };
        let first = self.sent;
        self.sent = first.max(total_bytes.min(self.acknowledged + window));
        first..self.sent
    }
}
