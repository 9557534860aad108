//! The state of a directed link: its quality, its counters, and the decision to pass or drop each packet.

use super::request_hold::RequestHold;
use crate::process::lock;
use crate::{HeldRequests, LinkCapacity, LinkCounters, LinkQuality};
use rand::RngExt;
use rand_pcg::Pcg64;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The state of one link. The controller changes it and the switch reads it, through atomics so that neither blocks the
/// other. Only the request hold has a lock, which the switch takes only while the hold is active.
#[derive(Debug, Default)]
pub(super) struct Link {
    cut: AtomicBool,
    resets: AtomicBool,
    holds: AtomicBool,
    held: AtomicU64,
    request_hold: Mutex<RequestHold>,
    /// A copy of [`RequestHold::is_active`] that can be read without the lock.
    holds_requests: AtomicBool,
    loss: Probability,
    duplicate: Probability,
    delay_ns: AtomicU64,
    jitter_ns: AtomicU64,
    /// The [`LinkCapacity`]. A rate of 0 is unlimited.
    bytes_per_s: AtomicU64,
    base_delay_ns: AtomicU64,
    passed: AtomicU64,
    bytes: AtomicU64,
    dropped_while_cut: AtomicU64,
    lost: AtomicU64,
    doubled: AtomicU64,
}

/// A probability as a fraction of 2^32.
#[derive(Debug, Default)]
struct Probability(AtomicU32);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PacketAction {
    Drop,
    Pass { delay: Duration, copies: u8 },
}

impl Link {
    pub fn cut(&self) {
        self.cut.store(true, Relaxed);
    }

    pub fn is_cut(&self) -> bool {
        self.cut.load(Relaxed)
    }

    pub fn heal(&self) {
        self.cut.store(false, Relaxed);
        self.resets.store(false, Relaxed);
    }

    pub fn reset_until_healed(&self) {
        self.resets.store(true, Relaxed);
    }

    /// Returns whether the link is cut and responds to TCP segments with a reset.
    pub fn resets(&self) -> bool {
        self.resets.load(Relaxed) && self.cut.load(Relaxed)
    }

    pub fn hold(&self, holds: bool) {
        self.holds.store(holds, Relaxed);
    }

    pub fn holds(&self) -> bool {
        self.holds.load(Relaxed)
    }

    /// Returns the number of packets that the switch currently holds for this link.
    pub fn held(&self) -> u64 {
        self.held.load(Relaxed)
    }

    pub fn count_held(&self, packets: usize) {
        self.held.store(packets as u64, Relaxed);
    }

    /// Returns whether the link is armed or has seized connections.
    pub fn holds_requests(&self) -> bool {
        self.holds_requests.load(Relaxed)
    }

    /// Runs `change` on the locked request hold.
    pub fn with_request_hold<T>(&self, change: impl FnOnce(&mut RequestHold) -> T) -> T {
        let mut hold = lock(&self.request_hold);
        let result = change(&mut hold);
        self.holds_requests.store(hold.is_active(), Relaxed);
        result
    }

    pub fn release_requests(&self) {
        self.with_request_hold(|hold| hold.release(Instant::now()));
    }

    pub fn held_requests(&self) -> HeldRequests {
        lock(&self.request_hold).status()
    }

    pub fn shape(&self, quality: &LinkQuality) {
        self.loss.set(quality.loss);
        self.duplicate.set(quality.duplicate);
        self.delay_ns.store(nanoseconds(quality.delay), Relaxed);
        self.jitter_ns.store(nanoseconds(quality.jitter), Relaxed);
    }

    pub fn set_capacity(&self, capacity: LinkCapacity) {
        self.bytes_per_s
            .store(capacity.bytes_per_s.unwrap_or(0), Relaxed);
        self.base_delay_ns
            .store(nanoseconds(capacity.delay), Relaxed);
    }

    /// Returns how long it takes to send this many bytes, or `None` if the rate is unlimited.
    pub fn transmission_time(&self, bytes: usize) -> Option<Duration> {
        let nanoseconds =
            (bytes as u64 * 1_000_000_000).checked_div(self.bytes_per_s.load(Relaxed));
        nanoseconds.map(Duration::from_nanos)
    }

    pub fn counters(&self) -> LinkCounters {
        LinkCounters {
            passed: self.passed.load(Relaxed),
            cut: self.dropped_while_cut.load(Relaxed),
            lost: self.lost.load(Relaxed),
            doubled: self.doubled.load(Relaxed),
        }
    }

    /// Decides what happens to one packet. A dropped packet is counted here, a passed one when it is sent.
    pub fn decide(&self, rng: &mut Pcg64) -> PacketAction {
        if self.stops() {
            return PacketAction::Drop;
        }
        if self.loss.hit(rng) {
            self.lost.fetch_add(1, Relaxed);
            return PacketAction::Drop;
        }
        let mut delay_ns = self
            .base_delay_ns
            .load(Relaxed)
            .saturating_add(self.delay_ns.load(Relaxed));
        let jitter_ns = self.jitter_ns.load(Relaxed);
        if jitter_ns > 0 {
            delay_ns = delay_ns.saturating_add(rng.random_range(0..jitter_ns));
        }
        let is_duplicated = self.duplicate.hit(rng);
        self.doubled.fetch_add(u64::from(is_duplicated), Relaxed);
        PacketAction::Pass {
            delay: Duration::from_nanos(delay_ns),
            copies: 1 + u8::from(is_duplicated),
        }
    }

    /// Returns whether the link is cut, and if so counts the packet as dropped. Also called when a delayed packet is
    /// due, because a cut link delivers nothing.
    pub fn stops(&self) -> bool {
        let cut = self.cut.load(Relaxed);
        if cut {
            self.dropped_while_cut.fetch_add(1, Relaxed);
        }
        cut
    }

    /// Returns the total size of the forwarded frames.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Relaxed)
    }

    pub fn count_bytes(&self, bytes: usize) {
        self.bytes.fetch_add(bytes as u64, Relaxed);
    }

    pub fn count_passed(&self) {
        self.passed.fetch_add(1, Relaxed);
    }

    /// Reclassifies a passed packet as lost, because the kernel had no buffer space for it.
    pub fn count_refused(&self) {
        self.passed.fetch_sub(1, Relaxed);
        self.count_overrun();
    }

    /// Counts a packet as lost because a queue was full.
    pub fn count_overrun(&self) {
        self.lost.fetch_add(1, Relaxed);
    }
}

impl Probability {
    fn set(&self, probability: f64) {
        let threshold = probability.clamp(0.0, 1.0) * f64::from(u32::MAX);
        self.0.store(threshold as u32, Relaxed);
    }

    fn hit(&self, rng: &mut Pcg64) -> bool {
        match self.0.load(Relaxed) {
            0 => false,
            threshold => rng.random_ratio(threshold, u32::MAX),
        }
    }
}

fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;

    fn actions(quality: LinkQuality, packets: usize) -> (Link, Vec<PacketAction>) {
        let (link, mut rng) = (Link::default(), Pcg64::seed_from_u64(7));
        link.shape(&quality);
        let actions = (0..packets).map(|_| link.decide(&mut rng)).collect();
        (link, actions)
    }

    #[test]
    fn a_perfect_link_passes_everything_at_once() {
        let (link, actions) = actions(LinkQuality::default(), 1000);
        let pass = PacketAction::Pass {
            delay: Duration::ZERO,
            copies: 1,
        };
        assert!(actions.iter().all(|action| *action == pass));
        assert_eq!(link.counters(), LinkCounters::default());
    }

    #[test]
    fn a_cut_link_passes_nothing_and_counts_it_until_healed() {
        let (link, mut rng) = (Link::default(), Pcg64::seed_from_u64(1));
        link.cut();
        assert_eq!(link.decide(&mut rng), PacketAction::Drop);
        link.heal();
        assert_ne!(link.decide(&mut rng), PacketAction::Drop);
        assert_eq!(link.counters().cut, 1);
    }

    #[test]
    fn ten_percent_loss_drops_about_ten_percent_of_packets() {
        let quality = LinkQuality {
            loss: 0.1,
            ..LinkQuality::default()
        };
        let (link, _) = actions(quality, 100_000);
        let lost = link.counters().lost;
        assert!((9_000..11_000).contains(&lost), "{lost} of 100000 lost");
        let total_loss = LinkQuality {
            loss: 1.0,
            ..LinkQuality::default()
        };
        assert!(
            actions(total_loss, 100)
                .1
                .iter()
                .all(|action| *action == PacketAction::Drop)
        );
    }

    #[test]
    fn jitter_adds_to_delay_and_stays_below_its_bound() {
        let (delay, jitter) = (Duration::from_millis(10), Duration::from_millis(4));
        let quality = LinkQuality {
            delay,
            jitter,
            ..LinkQuality::default()
        };
        for action in actions(quality, 1000).1 {
            let PacketAction::Pass { delay: drawn, .. } = action else {
                panic!("dropped")
            };
            assert!((delay..delay + jitter).contains(&drawn), "{drawn:?}");
        }
    }

    #[test]
    fn duplication_sends_two_copies() {
        let quality = LinkQuality {
            duplicate: 1.0,
            ..LinkQuality::default()
        };
        let (link, actions) = actions(quality, 10);
        assert_eq!(link.counters().doubled, 10);
        assert!(
            actions
                .iter()
                .all(|action| matches!(action, PacketAction::Pass { copies: 2, .. }))
        );
    }
}
