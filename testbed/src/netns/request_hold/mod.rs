//! Holds the requests of single TCP connections on one directed link, while newer connections pass.
//!
//! Delaying packets cannot reorder requests, because the sender waits behind them on the same connection. Instead, the
//! switch acts as a stalled proxy: it accepts the request, aborts the connection at the sender only, and delivers the
//! request later on the receiver's half, which is still open. No knowledge of the application protocol is needed.
//!
//! This file decides which connections to seize, [`connection`] proxies one of them, and [`capture`] decides when its
//! request is complete. None of them does I/O: segments and the time go in, and frames come out.

mod capture;
mod connection;
#[cfg(test)]
mod tests;

use super::segment::{ACK, RST, SYN, Segment};
use crate::HeldRequests;
use connection::Connection;
use std::time::{Duration, Instant};

/// Maximum number of connections seized per arming: enough for a small pool, or a few immediate retries.
const MAX_CONNECTIONS: u64 = 4;
/// Time after the first seizure in which further connections are seized. Later retries must pass.
const SEIZURE_PERIOD: Duration = Duration::from_millis(100);

/// The seized connections of one link, and the rule for seizing more.
#[derive(Debug, Default)]
pub(super) struct RequestHold {
    trigger: Option<Trigger>,
    connections: Vec<Connection>,
    /// Number of times that the link has been armed. The counters cover only the connections of the latest round.
    round: u64,
    seized: u64,
    captured_bytes: u64,
    delivered_bytes: u64,
}

/// The condition under which an armed link seizes a connection.
#[derive(Debug)]
struct Trigger {
    min_bytes: u64,
    /// Set by the first seizure.
    expires: Option<Instant>,
}

/// The state of the switch at one step of a [`RequestHold`], and the frames that the step produces.
#[derive(Debug)]
pub(super) struct Step {
    pub now: Instant,
    /// Whether the link from the sender to the receiver is cut.
    pub is_cut: bool,
    /// Free space in the switch's queues.
    pub free_bytes: usize,
    pub to_sender: Vec<Vec<u8>>,
    pub to_receiver: Vec<Vec<u8>>,
}

/// What the switch must do with a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Forward,
    Absorb,
}

impl Step {
    pub fn new(now: Instant, is_cut: bool, free_bytes: usize) -> Self {
        Self {
            now,
            is_cut,
            free_bytes,
            to_sender: Vec::new(),
            to_receiver: Vec::new(),
        }
    }
}

impl RequestHold {
    /// Resets the counters and starts seizing connections. Those of earlier rounds are unaffected.
    pub fn arm(&mut self, min_bytes: u64) {
        *self = Self {
            trigger: Some(Trigger {
                min_bytes: min_bytes.max(1),
                expires: None,
            }),
            connections: std::mem::take(&mut self.connections),
            round: self.round + 1,
            ..Self::default()
        };
    }

    /// Stops seizing connections. The next [`Self::tick`] starts to deliver the held data.
    pub fn release(&mut self, now: Instant) {
        self.trigger = None;
        for connection in &mut self.connections {
            connection.release(now);
        }
    }

    pub fn status(&self) -> HeldRequests {
        HeldRequests {
            connections: self.seized,
            bytes: self.captured_bytes,
            is_capturing: self.trigger.is_some()
                || self.connections.iter().any(Connection::is_capturing),
            delivered_bytes: self.delivered_bytes,
            is_delivering: self.connections.iter().any(Connection::is_delivering),
        }
    }

    /// Returns whether the hold needs to see the link's segments.
    pub fn is_active(&self) -> bool {
        self.trigger.is_some() || !self.connections.is_empty()
    }

    /// Returns whether [`Self::tick`] must be called. Only a segment can change this to true.
    pub fn has_timers(&self) -> bool {
        let expires = self.trigger.as_ref().and_then(|trigger| trigger.expires);
        expires.is_some() || !self.connections.is_empty()
    }

    /// Returns the size of the data in memory.
    pub fn queued_bytes(&self) -> usize {
        self.connections.iter().map(Connection::held_bytes).sum()
    }

    /// Takes a segment that travels in the direction of the link.
    pub fn on_sender_segment(&mut self, segment: &Segment, step: &mut Step) -> Verdict {
        let known = self
            .connections
            .iter()
            .position(|known| known.flow == segment.flow);
        let Some(index) = known.or_else(|| self.seize(segment, step)) else {
            return Verdict::Forward;
        };
        if segment.opens_connection() {
            // The sender reuses the port, and the receiver cannot have both connections.
            self.connections.remove(index).reset_receiver(step);
            return Verdict::Forward;
        }
        let connection = &mut self.connections[index];
        let captured_bytes = connection.on_sender_segment(segment, step);
        if connection.round == self.round {
            self.captured_bytes += captured_bytes as u64;
        }
        Verdict::Absorb
    }

    /// Takes a segment that travels against the direction of the link.
    pub fn on_receiver_segment(&mut self, segment: &Segment, step: &mut Step) -> Verdict {
        let flow = segment.flow.reversed();
        let Some(index) = self.connections.iter().position(|known| known.flow == flow) else {
            return Verdict::Forward;
        };
        if segment.opens_connection() {
            self.connections.remove(index).reset_sender(step);
            return Verdict::Forward;
        }
        if segment.has(RST) {
            self.connections.remove(index).reset_sender(step);
            return Verdict::Absorb;
        }
        let connection = &mut self.connections[index];
        let delivered_bytes = connection.on_receiver_segment(segment, step);
        if connection.round == self.round {
            self.delivered_bytes += delivered_bytes as u64;
        }
        Verdict::Absorb
    }

    /// Runs the timers. Must be called every few milliseconds while [`Self::has_timers`] is true.
    pub fn tick(&mut self, step: &mut Step) {
        self.trigger
            .take_if(|trigger| trigger.has_expired(step.now));
        self.connections
            .retain_mut(|connection| connection.tick(step).is_continue());
    }

    /// Seizes the segment's connection if it meets the trigger, and returns its index.
    fn seize(&mut self, segment: &Segment, step: &Step) -> Option<usize> {
        let trigger = self.trigger.as_mut()?;
        let is_request = segment.flags & (SYN | RST | ACK) == ACK
            && segment.payload.len() as u64 >= trigger.min_bytes;
        let fits = segment.payload.len() <= step.free_bytes;
        if !is_request || !fits || step.is_cut || trigger.has_expired(step.now) {
            return None;
        }
        trigger.expires.get_or_insert(step.now + SEIZURE_PERIOD);
        self.seized += 1;
        if self.seized == MAX_CONNECTIONS {
            self.trigger = None;
        }
        self.connections
            .push(Connection::new(segment, self.round, step.now));
        Some(self.connections.len() - 1)
    }
}

impl Trigger {
    fn has_expired(&self, now: Instant) -> bool {
        self.expires.is_some_and(|expires| now >= expires)
    }
}
