//! The switch: one thread that forwards packets between the interfaces of all endpoints, applying the state of each
//! directed link.
//!
//! Frames are forwarded by their IPv4 destination. All other frames are dropped, since they are not needed. A packet
//! without delay is sent from the receive buffer, which takes two system calls and no allocation.

use super::address;
use super::link_state::{Link, PacketAction};
use super::packet::{self, HEADER};
use super::request_hold::{RequestHold, Step, Verdict};
use super::segment::Segment;
use crate::endpoints::{Endpoint, Endpoints, Pairs};
use crate::{Error, Result};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, ppoll};
use nix::sys::socket::{MsgFlags, recv, send};
use nix::sys::time::TimeSpec;
use rand::SeedableRng;
use rand_pcg::Pcg64;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{PipeReader, PipeWriter};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// Maximum size of a frame with segmentation offload: 64 KiB of IP, plus headers.
const MAX_FRAME_BYTES: usize = HEADER + 14 + 4 + 65_536;
/// Maximum number of packets read from one interface before the others get their turn.
const BATCH: usize = 64;
const SOCKET_BUFFER_BYTES: usize = 16 << 20;
/// Maximum total size of delayed packets, held packets and held requests. Further packets are dropped, as in any queue.
const MAX_QUEUED_BYTES: usize = 64 << 20;
/// A sender with a limited rate drops packets that would have to wait longer than this, which makes TCP slow down.
const MAX_BACKLOG: Duration = Duration::from_millis(100);
/// Interval at which links with held packets or requests are checked for their release and their timers.
const HELD_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Offsets of fields in a frame, after the socket's header.
const ETHERTYPE: usize = 12;
const IPV4_DESTINATION: usize = 14 + 16;

pub(super) struct Switch {
    running: Mutex<Option<(PipeWriter, JoinHandle<()>)>>,
}

impl Switch {
    /// Opens a socket per interface, in the calling thread's network namespace, and starts forwarding.
    /// `interfaces` are in the order of `endpoints`.
    pub fn start(
        endpoints: &Endpoints,
        interfaces: &[u32],
        links: Arc<Pairs<Link>>,
    ) -> Result<Self> {
        let mut ports = Vec::new();
        for (endpoint, interface) in endpoints.all().zip(interfaces) {
            let socket = packet::open(*interface, SOCKET_BUFFER_BYTES).map_err(Error::io(
                format!("open the switch's port to {}", endpoints.name(endpoint)),
            ))?;
            ports.push(Port { endpoint, socket });
        }
        let names = endpoints.clone();
        let (stopped, stop) = std::io::pipe().map_err(Error::io("create a pipe to the switch"))?;
        let thread = thread::Builder::new()
            .name("switch".into())
            .spawn(move || {
                run(&ports, &links, &stopped);
                report_dropped(&ports, &names);
            })
            .map_err(Error::io("start the switch"))?;
        Ok(Self {
            running: Mutex::new(Some((stop, thread))),
        })
    }

    /// Stops the switch. No packet is forwarded afterwards. Idempotent.
    pub fn stop(&self) {
        if let Some((stop, thread)) = crate::process::lock(&self.running).take() {
            drop(stop);
            // A panic in the switch has been printed; there is nothing left to stop.
            let _ = thread.join();
        }
    }
}

impl Drop for Switch {
    fn drop(&mut self) {
        self.stop();
    }
}

struct Port {
    endpoint: Endpoint,
    socket: OwnedFd,
}

struct Forwarding<'a> {
    ports: &'a [Port],
    links: &'a Pairs<Link>,
    /// Not seeded from the run's seed: the packet sequence depends on kernel timing, so it would not be repeatable
    /// anyway.
    rng: Pcg64,
    delayed: Delayed,
    /// The queue of each port, for its links with a limited rate.
    senders: Vec<Sender>,
    /// Held frames in arrival order, by source and destination port.
    held: BTreeMap<(usize, usize), Vec<Vec<u8>>>,
    /// The links whose request hold has seized a connection and has timers to run, by source and destination port.
    seizing: BTreeSet<(usize, usize)>,
}

/// The queue of delayed packets.
#[derive(Default)]
struct Delayed {
    /// Ordered by due time, then by arrival.
    queue: BTreeMap<(Instant, u64), DelayedPacket>,
    bytes: usize,
    order: u64,
}

/// Sends the packets of one port one after another.
#[derive(Clone, Default)]
struct Sender {
    busy_until: Option<Instant>,
}

impl Sender {
    /// Queues a packet that takes `transmission` to send. Returns the time until it has been sent, or `None` if the queue is full.
    fn enqueue(&mut self, now: Instant, transmission: Duration) -> Option<Duration> {
        let backlog = self
            .busy_until
            .unwrap_or(now)
            .saturating_duration_since(now);
        if backlog > MAX_BACKLOG {
            return None;
        }
        self.busy_until = Some(now + backlog + transmission);
        Some(backlog + transmission)
    }
}

struct DelayedPacket {
    from: usize,
    to: usize,
    frame: Vec<u8>,
}

/// Forwards until the other end of `stopped` is closed.
fn run(ports: &[Port], links: &Pairs<Link>, stopped: &PipeReader) {
    let mut forwarding = Forwarding {
        ports,
        links,
        rng: Pcg64::seed_from_u64(std::process::id().into()),
        delayed: Delayed::default(),
        senders: vec![Sender::default(); ports.len()],
        held: BTreeMap::new(),
        seizing: BTreeSet::new(),
    };
    let mut buffer = vec![0; MAX_FRAME_BYTES];
    let mut poll_fds: Vec<PollFd> = ports
        .iter()
        .map(|port| port.socket.as_fd())
        .chain([stopped.as_fd()])
        .map(|fd| PollFd::new(fd, PollFlags::POLLIN))
        .collect();
    loop {
        // Request holds tick after the ports are drained, with the time from before the poll. Otherwise, a stall of this
        // thread would look like a pause of the sender.
        let tick_time = (!forwarding.seizing.is_empty()).then(Instant::now);
        let held =
            (!forwarding.held.is_empty() || tick_time.is_some()).then_some(HELD_POLL_INTERVAL);
        let timeout = held
            .into_iter()
            .chain(forwarding.delayed.next())
            .min()
            .map(TimeSpec::from_duration);
        match ppoll(&mut poll_fds, timeout, None) {
            Ok(_) => {}
            Err(Errno::EINTR) => continue,
            Err(errno) => {
                tracing::error!(%errno, "the switch can't wait for packets");
                return;
            }
        }
        let ready = |fd: &PollFd| fd.any().unwrap_or(true);
        let (stopped, sockets) = poll_fds
            .split_last()
            .expect("the poll set contains at least `stopped`");
        if ready(stopped) {
            return;
        }
        forwarding.release();
        for (from, socket) in sockets.iter().enumerate() {
            if ready(socket) {
                forwarding.drain(from, &mut buffer);
            }
        }
        if let Some(now) = tick_time {
            forwarding.tick_request_holds(now);
        }
    }
}

/// Logs the endpoints that sent more than the switch could receive. This indicates a busy machine, not an injected
/// fault.
fn report_dropped(ports: &[Port], names: &Endpoints) {
    for port in ports {
        match packet::dropped(&port.socket) {
            Ok(0) => {}
            Ok(packets) => {
                tracing::warn!(from = %names.name(port.endpoint), packets, "the switch dropped packets because its buffer was full");
            }
            Err(error) => {
                tracing::warn!(%error, "cannot read the switch's count of dropped packets")
            }
        }
    }
}

impl<'a> Forwarding<'a> {
    /// Receives and forwards a batch of packets from one port.
    fn drain(&mut self, from: usize, buffer: &mut [u8]) {
        for _ in 0..BATCH {
            let socket = self.ports[from].socket.as_raw_fd();
            match recv(socket, buffer, MsgFlags::MSG_DONTWAIT) {
                Ok(length) => self.forward(from, &buffer[..length]),
                Err(Errno::EINTR) => {}
                // The queue is empty, or the interface is being removed with its namespace.
                Err(_) => return,
            }
        }
    }

    fn forward(&mut self, from: usize, frame: &[u8]) {
        let Some(to) = self.destination(frame).filter(|to| *to != from) else {
            return;
        };
        let link = self.link(from, to);
        let may_be_seized = link.holds_requests() || !self.seizing.is_empty();
        if may_be_seized && self.intercept(from, to, frame) == Verdict::Absorb {
            return;
        }
        match link.decide(&mut self.rng) {
            PacketAction::Drop if link.resets() => self.reset(from, frame),
            PacketAction::Drop => {}
            // New packets must not overtake those that are still to be released.
            _ if link.holds() || link.held() > 0 => self.hold(from, to, frame),
            PacketAction::Pass { mut delay, copies } => {
                if let Some(transmission) = link.transmission_time(frame.len()) {
                    match self.senders[from].enqueue(Instant::now(), transmission) {
                        Some(until_sent) => delay += until_sent,
                        None => return link.count_overrun(),
                    }
                }
                for _ in 0..copies {
                    if delay.is_zero() {
                        self.send(from, to, frame);
                    } else if !self.delayed.add(from, to, delay, frame) {
                        self.link(from, to).count_overrun();
                    }
                }
            }
        }
    }

    /// Offers a frame to the request holds of both directions.
    fn intercept(&mut self, from: usize, to: usize, frame: &[u8]) -> Verdict {
        let Some(segment) = Segment::parse(frame) else {
            return Verdict::Forward;
        };
        // The reverse link comes first, so that a connection is never seized in both directions.
        if self.link(to, from).holds_requests() {
            let verdict = self.step_request_hold(to, from, Instant::now(), |hold, step| {
                hold.on_receiver_segment(&segment, step)
            });
            if verdict == Verdict::Absorb {
                return verdict;
            }
        }
        if !self.link(from, to).holds_requests() {
            return Verdict::Forward;
        }
        self.step_request_hold(from, to, Instant::now(), |hold, step| {
            hold.on_sender_segment(&segment, step)
        })
    }

    fn tick_request_holds(&mut self, now: Instant) {
        for (from, to) in std::mem::take(&mut self.seizing) {
            self.step_request_hold(from, to, now, RequestHold::tick);
        }
    }

    /// Runs one step of a link's request hold, and sends the frames that it produces.
    fn step_request_hold<T>(
        &mut self,
        from: usize,
        to: usize,
        now: Instant,
        advance: impl FnOnce(&mut RequestHold, &mut Step) -> T,
    ) -> T {
        let link = self.link(from, to);
        // The frames are sent under the lock, so that the status never reports a reset that has not been sent.
        link.with_request_hold(|hold| {
            let mut step = Step::new(now, link.is_cut(), MAX_QUEUED_BYTES - self.delayed.bytes);
            self.delayed.bytes -= hold.queued_bytes();
            let result = advance(hold, &mut step);
            self.delayed.bytes += hold.queued_bytes();
            if hold.has_timers() {
                self.seizing.insert((from, to));
            }
            for frame in &step.to_sender {
                self.reply(from, frame);
            }
            for frame in &step.to_receiver {
                if !link.stops() {
                    self.send(from, to, frame);
                }
            }
            result
        })
    }

    /// Aborts the TCP connection of a frame at its sender.
    fn reset(&self, sender: usize, frame: &[u8]) {
        if let Some(reply) = Segment::parse(frame)
            .as_ref()
            .and_then(super::reset::reply_to)
        {
            self.reply(sender, &reply);
        }
    }

    /// Sends a frame from the switch itself to a sender. It crosses no link, so it is not counted.
    fn reply(&self, sender: usize, frame: &[u8]) {
        // If this fails, the sender's next segment triggers another reply.
        let socket = self.ports[sender].socket.as_raw_fd();
        let _ = send(socket, frame, MsgFlags::MSG_DONTWAIT);
    }

    fn hold(&mut self, from: usize, to: usize, frame: &[u8]) {
        let link = self.link(from, to);
        if self.delayed.bytes + frame.len() > MAX_QUEUED_BYTES {
            return link.count_overrun();
        }
        self.delayed.bytes += frame.len();
        let held = self.held.entry((from, to)).or_default();
        held.push(frame.to_vec());
        link.count_held(held.len());
    }

    /// Sends the released and the due packets, unless their link has been cut since.
    fn release(&mut self) {
        let mut held = std::mem::take(&mut self.held);
        held.retain(|&(from, to), frames| {
            let link = self.link(from, to);
            if link.holds() {
                return true;
            }
            for frame in frames {
                self.delayed.bytes -= frame.len();
                if !link.stops() {
                    self.send(from, to, frame);
                }
            }
            link.count_held(0);
            false
        });
        self.held = held;
        while let Some(delayed_packet) = self.delayed.take_due(Instant::now()) {
            if !self.link(delayed_packet.from, delayed_packet.to).stops() {
                self.send(
                    delayed_packet.from,
                    delayed_packet.to,
                    &delayed_packet.frame,
                );
            }
        }
    }

    fn send(&self, from: usize, to: usize, frame: &[u8]) {
        let socket = self.ports[to].socket.as_raw_fd();
        let link = self.link(from, to);
        // Count first, so that an observer who sees the packet arrive also sees it counted.
        link.count_passed();
        link.count_bytes(frame.len());
        if send(socket, frame, MsgFlags::MSG_DONTWAIT).is_err() {
            link.count_refused();
        }
    }

    fn link(&self, from: usize, to: usize) -> &'a Link {
        self.links
            .get(self.ports[from].endpoint, self.ports[to].endpoint)
    }

    fn destination(&self, frame: &[u8]) -> Option<usize> {
        let host = address::host(ipv4_destination(frame.get(HEADER..)?)?)?;
        self.ports
            .iter()
            .position(|port| port.endpoint.octet() == host)
    }
}

impl Delayed {
    /// Queues a packet. Returns false if the queue is full.
    fn add(&mut self, from: usize, to: usize, delay: Duration, frame: &[u8]) -> bool {
        if self.bytes + frame.len() > MAX_QUEUED_BYTES {
            return false;
        }
        self.bytes += frame.len();
        self.order += 1;
        let (queue_key, frame) = ((Instant::now() + delay, self.order), frame.to_vec());
        self.queue
            .insert(queue_key, DelayedPacket { from, to, frame });
        true
    }

    /// Returns the time until the next packet is due.
    fn next(&self) -> Option<Duration> {
        let (due, _) = self.queue.keys().next()?;
        Some(due.saturating_duration_since(Instant::now()))
    }

    fn take_due(&mut self, now: Instant) -> Option<DelayedPacket> {
        let first = self.queue.first_entry()?;
        let delayed_packet = (first.key().0 <= now).then(|| first.remove())?;
        self.bytes -= delayed_packet.frame.len();
        Some(delayed_packet)
    }
}

fn ipv4_destination(frame: &[u8]) -> Option<[u8; 4]> {
    let ethertype = frame.get(ETHERTYPE..ETHERTYPE + 2)?;
    if ethertype != [0x08, 0x00] {
        return None;
    }
    let destination = frame.get(IPV4_DESTINATION..IPV4_DESTINATION + 4)?;
    destination.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ipv4_frames_have_a_destination() {
        let mut frame = vec![0; 60];
        frame[12..14].copy_from_slice(&[0x08, 0x00]);
        frame[30..34].copy_from_slice(&[10, 88, 0, 3]);
        assert_eq!(ipv4_destination(&frame), Some([10, 88, 0, 3]));
        assert_eq!(ipv4_destination(&frame[..33]), None);
        frame[13] = 0x06;
        assert_eq!(ipv4_destination(&frame), None);
    }

    #[test]
    fn delayed_packets_leave_by_due_time_then_by_arrival() {
        let mut delayed = Delayed::default();
        assert!(delayed.add(0, 1, Duration::from_secs(2), b"late"));
        assert!(delayed.add(0, 1, Duration::from_secs(1), b"soon"));
        assert!(delayed.next().is_some());
        assert!(delayed.take_due(Instant::now()).is_none());
        let later = Instant::now() + Duration::from_secs(3);
        let order: Vec<_> = std::iter::from_fn(|| delayed.take_due(later))
            .map(|delayed_packet| delayed_packet.frame)
            .collect();
        assert_eq!(order, [b"soon", b"late"]);
        assert_eq!(delayed.bytes, 0);
    }

    #[test]
    fn a_limited_sender_queues_packets_until_its_backlog_is_full() {
        let (mut sender, start) = (Sender::default(), Instant::now());
        let sent_after_ms = [0, 0, 0, 0, 30, 500].map(|ms| {
            let now = start + Duration::from_millis(ms);
            Some(sender.enqueue(now, Duration::from_millis(40))?.as_millis())
        });
        assert_eq!(
            sent_after_ms,
            [Some(40), Some(80), Some(120), None, Some(130), Some(40)]
        );
    }

    #[test]
    fn a_full_delay_queue_refuses_more() {
        let mut delayed = Delayed::default();
        let frame = vec![0; MAX_QUEUED_BYTES];
        assert!(delayed.add(0, 1, Duration::from_secs(1), &frame));
        assert!(!delayed.add(0, 1, Duration::from_secs(1), b"x"));
    }
}
