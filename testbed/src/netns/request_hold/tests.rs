//! Drives a [`RequestHold`] with made-up segments and a simulated clock.

use super::Verdict::{Absorb, Forward};
use super::*;
use crate::netns::segment::FIN;
use crate::netns::segment::tests::flow;

/// The sender's first sequence number. Every request of more than two bytes wraps around.
const START: u32 = u32::MAX - 1;
/// The receiver's first sequence number.
const RECEIVER_START: u32 = u32::MAX;

struct Bench {
    hold: RequestHold,
    step: Step,
}

impl Bench {
    fn armed(min_bytes: u64) -> Self {
        let mut hold = RequestHold::default();
        hold.arm(min_bytes);
        let step = Step::new(Instant::now(), false, usize::MAX);
        Self { hold, step }
    }

    /// Returns a bench that has captured `data`, reset the sender and been released.
    fn released(data: &[u8]) -> Self {
        let mut bench = Self::armed(1);
        bench.send(request(1, 0, data));
        bench.advance(200);
        bench.hold.release(bench.step.now);
        assert!(bench.hold.status().is_delivering);
        bench
    }

    fn send(&mut self, segment: Segment) -> Verdict {
        self.hold.on_sender_segment(&segment, &mut self.step)
    }

    fn respond(&mut self, segment: Segment) -> Verdict {
        self.hold.on_receiver_segment(&segment, &mut self.step)
    }

    fn advance(&mut self, ms: u64) {
        for _ in 0..ms {
            self.step.now += Duration::from_millis(1);
            self.hold.tick(&mut self.step);
        }
    }

    /// Returns the time in milliseconds until a sender that writes `bytes` every 5 ms is reset.
    fn stream_until_reset(&mut self, bytes: usize) -> usize {
        let (chunk, mut writes) = (vec![0; bytes], 0);
        while self.hold.status().is_capturing {
            self.send(request(1, writes * bytes, &chunk));
            self.advance(5);
            writes += 1;
        }
        writes * 5
    }

    /// Removes the frames for the receiver, and returns their payload.
    fn take_delivered(&mut self) -> Vec<u8> {
        let frames = self.step.to_receiver.drain(..);
        frames
            .flat_map(|frame| Segment::parse(&frame).unwrap().payload.to_vec())
            .collect()
    }
}

fn last(frames: &[Vec<u8>]) -> Segment<'_> {
    Segment::parse(frames.last().unwrap()).unwrap()
}

fn seq(offset: usize) -> u32 {
    START.wrapping_add(offset as u32)
}

fn request(port: u16, offset: usize, payload: &[u8]) -> Segment<'_> {
    Segment {
        payload,
        ..Segment::acknowledgement(flow(port), seq(offset), RECEIVER_START)
    }
}

fn ack(offset: usize) -> Segment<'static> {
    Segment::acknowledgement(flow(1).reversed(), RECEIVER_START, seq(offset))
}

fn with_flags(flags: u8, segment: Segment) -> Segment {
    Segment { flags, ..segment }
}

#[test]
fn only_a_large_enough_segment_on_an_uncut_link_seizes_its_connection() {
    assert_eq!(Bench::armed(0).send(request(1, 0, b"")), Forward);
    let mut bench = Bench::armed(4);
    assert_eq!(bench.send(request(1, 0, b"abc")), Forward);
    bench.step.is_cut = true;
    assert_eq!(bench.send(request(1, 3, b"defg")), Forward);
    bench.step.is_cut = false;
    assert_eq!(bench.send(request(1, 3, b"defg")), Absorb);
    assert_eq!(bench.send(request(1, 7, b"h")), Absorb);
    assert_eq!(bench.respond(ack(3)), Absorb);
    assert_eq!(bench.send(request(2, 0, b"abc")), Forward);
}

#[test]
fn data_is_kept_once_and_in_order() {
    let mut bench = Bench::armed(1);
    for (offset, payload, end) in [
        (0, b"abc", 3),
        (6, b"ghi", 3),
        (0, b"abc", 3),
        (2, b"cde", 5),
        (4, b"efg", 9),
        (12, b"mno", 9),
    ] {
        bench.send(request(1, offset, payload));
        assert_eq!(last(&bench.step.to_sender), ack(end));
    }
    assert_eq!(bench.hold.status().bytes, 9);
    bench.hold.release(bench.step.now);
    assert!(!bench.hold.status().is_capturing);
    bench.advance(1);
    assert!(last(&bench.step.to_sender).has(RST));
    assert_eq!(bench.take_delivered(), b"abcdefghi");
}

#[test]
fn a_capture_waits_for_the_retransmission_of_a_missing_segment() {
    let mut bench = Bench::armed(1);
    bench.send(request(1, 0, b"abc"));
    bench.send(request(1, 6, b"ghi"));
    bench.advance(250);
    assert!(bench.hold.status().is_capturing);
    bench.send(request(1, 3, b"def"));
    bench.advance(1);
    assert!(!bench.hold.status().is_capturing);
    assert_eq!(bench.hold.status().bytes, 9);

    let mut bench = Bench::armed(1);
    bench.send(request(1, 0, b"abc"));
    bench.send(request(1, 6, b"ghi"));
    bench.advance(2000);
    assert!(!bench.hold.status().is_capturing);
    assert_eq!(bench.hold.queued_bytes(), 3);
}

#[test]
fn a_full_queue_accepts_no_more_data() {
    let mut bench = Bench::armed(1);
    bench.send(request(1, 0, b"abc"));
    bench.step.free_bytes = 2;
    bench.send(request(1, 3, b"def"));
    assert_eq!(last(&bench.step.to_sender), ack(3));
    assert_eq!(bench.send(request(2, 0, b"abc")), Forward);
    assert_eq!(bench.hold.queued_bytes(), 3);
}

#[test]
fn an_idle_sender_is_reset_and_the_receiver_sees_nothing() {
    let mut bench = Bench::armed(1);
    bench.send(request(1, 0, b"abc"));
    bench.advance(19);
    assert_eq!(last(&bench.step.to_sender), ack(3));
    bench.advance(1);
    let reset = Segment::reset(flow(1).reversed(), RECEIVER_START);
    assert_eq!(last(&bench.step.to_sender), reset);
    for flags in [ACK, ACK | FIN, RST] {
        assert_eq!(bench.send(with_flags(flags, request(1, 3, b"d"))), Absorb);
    }
    bench.advance(5000);
    assert!(bench.step.to_receiver.is_empty());
    assert_eq!(bench.hold.status().bytes, 3);
}

#[test]
fn a_streaming_sender_is_reset_later_if_it_sends_bulk_data() {
    assert_eq!(Bench::armed(1).stream_until_reset(100), 150);
    assert_eq!(Bench::armed(1).stream_until_reset(2000), 150);
    assert_eq!(Bench::armed(1).stream_until_reset(20_000), 2000);
}

#[test]
fn seizures_are_limited_in_number_and_time() {
    let mut bench = Bench::armed(1);
    let verdicts = [1, 2, 3, 4, 5].map(|port| bench.send(request(port, 0, b"a")));
    assert_eq!(verdicts, [Absorb, Absorb, Absorb, Absorb, Forward]);
    bench.advance(20);
    assert!(!bench.hold.status().is_capturing);

    let mut bench = Bench::armed(1);
    bench.advance(1000);
    assert_eq!(bench.send(request(1, 0, b"a")), Absorb);
    bench.advance(99);
    assert!(bench.hold.status().is_capturing);
    bench.advance(1);
    assert!(!bench.hold.status().is_capturing);
    assert_eq!(bench.send(request(2, 0, b"a")), Forward);
}

#[test]
fn delivery_is_paced_retransmitted_and_followed_by_a_reset() {
    let data: Vec<u8> = (0..50_000).map(|index| (index % 251) as u8).collect();
    let mut bench = Bench::released(&data);
    bench.advance(1);
    let flight = bench.take_delivered();
    assert!(flight.len() < data.len() && data.starts_with(&flight));
    bench.advance(20);
    assert_eq!(bench.take_delivered(), flight);
    bench.respond(ack(flight.len()));
    assert_eq!(bench.take_delivered(), data[flight.len()..]);
    bench.respond(ack(data.len()));
    assert_eq!(bench.hold.status().delivered_bytes, 50_000);
    bench.hold.release(bench.step.now);
    assert!(!bench.hold.status().is_delivering);
    bench.advance(199);
    assert!(bench.step.to_receiver.is_empty());
    bench.advance(1);
    assert_eq!(
        last(&bench.step.to_receiver),
        Segment::reset(flow(1), seq(data.len()))
    );
    assert!(!bench.hold.is_active());
}

#[test]
fn a_closed_window_is_probed_until_it_opens() {
    let mut bench = Bench::released(b"abcdef");
    bench.advance(1);
    bench.take_delivered();
    bench.respond(Segment {
        window: 0,
        ..ack(2)
    });
    bench.advance(20);
    assert_eq!(bench.take_delivered(), b"c");
    bench.respond(ack(2));
    assert_eq!(bench.take_delivered(), b"cdef");
}

#[test]
fn responses_and_keepalives_of_the_receiver_are_acknowledged() {
    let mut bench = Bench::armed(1);
    bench.send(request(1, 0, b"abc"));
    bench.respond(ack(0));
    assert!(bench.step.to_receiver.is_empty());
    bench.respond(Segment {
        payload: b"ok",
        ..ack(0)
    });
    bench.respond(Segment { seq: 0, ..ack(0) });
    let reply = Segment::acknowledgement(flow(1), START, 1).to_frame();
    assert_eq!(bench.step.to_receiver, [reply.clone(), reply]);
}

#[test]
fn delivery_ends_when_the_receiver_resets() {
    let mut bench = Bench::released(b"abc");
    assert_eq!(bench.respond(with_flags(RST, ack(0))), Absorb);
    assert!(!bench.hold.status().is_delivering && !bench.hold.is_active());
}

#[test]
fn a_stuck_delivery_is_abandoned_and_the_reset_waits_for_the_link() {
    let mut bench = Bench::released(b"abc");
    bench.step.is_cut = true;
    bench.advance(999);
    assert!(bench.hold.status().is_delivering);
    bench.advance(1);
    assert!(!bench.hold.status().is_delivering);
    assert_eq!(bench.hold.queued_bytes(), 0);
    bench.advance(1000);
    assert!(bench.hold.is_active());
    bench.step.is_cut = false;
    bench.advance(1);
    assert_eq!(
        last(&bench.step.to_receiver),
        Segment::reset(flow(1), START)
    );
}

#[test]
fn a_new_connection_from_the_same_port_replaces_the_held_one() {
    let mut bench = Bench::released(b"abc");
    assert_eq!(bench.send(with_flags(SYN, request(1, 999, b""))), Forward);
    assert!(last(&bench.step.to_receiver).has(RST));
    assert!(!bench.hold.is_active());
}

#[test]
fn arming_again_counts_only_new_connections() {
    let mut bench = Bench::released(b"abc");
    bench.hold.arm(1);
    bench.advance(1);
    assert_eq!(bench.take_delivered(), b"abc");
    bench.respond(ack(3));
    let armed = HeldRequests {
        is_capturing: true,
        ..HeldRequests::default()
    };
    assert_eq!(bench.hold.status(), armed);
}
