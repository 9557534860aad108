//! Estimates the offsets of a remote machine's clocks from the controller's, using round trips.
//!
//! As in Cristian's algorithm (*Probabilistic clock synchronization*, 1989), the response is assumed to be from the
//! midpoint of the round trip. The error is at most half of the round trip, so shorter ones are more precise.

use super::protocol::Clocks;
use std::fmt;
use std::time::{Duration, Instant};

/// Inverse of the maximum drift rate: two ordinary monotonic clocks diverge by less than one second in this many.
const INVERSE_DRIFT: u32 = 5_000;

/// How far a node's wall clock is ahead of the controller's.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ClockOffset {
    pub offset_ns: i64,
    /// The maximum error, which is half of the round trip.
    pub uncertainty_ns: u64,
}

/// The time of a request, on both of the controller's clocks.
#[derive(Clone, Copy)]
pub(super) struct RequestTime {
    at: Instant,
    unix_ns: u64,
}

impl RequestTime {
    pub fn now() -> Self {
        Self {
            at: Instant::now(),
            unix_ns: super::unix_ns(),
        }
    }
}

/// The clock samples of a run.
#[derive(Default)]
pub(super) struct Readings {
    /// The samples from the machine's current boot, within which its monotonic clock is continuous.
    monotonic: Vec<Monotonic>,
    wall: Option<Wall>,
}

/// A reading of the machine's monotonic clock, with the corresponding time on the controller's.
struct Monotonic {
    midpoint: Instant,
    half_round_trip: Duration,
    remote_ns: u64,
}

#[derive(Clone, Copy)]
struct Wall {
    first: ClockOffset,
    last: ClockOffset,
    min_ns: i64,
    max_ns: i64,
}

impl Readings {
    /// Records a response that has just arrived, and returns the wall clock offset that it shows.
    pub fn add(&mut self, request: RequestTime, clocks: &Clocks) -> ClockOffset {
        let half_round_trip = request.at.elapsed() / 2;
        self.monotonic.push(Monotonic {
            midpoint: request.at + half_round_trip,
            half_round_trip,
            remote_ns: clocks.monotonic_ns,
        });
        let half_ns = half_round_trip.as_nanos() as u64;
        let offset = ClockOffset {
            offset_ns: clocks.unix_ns as i64 - (request.unix_ns + half_ns) as i64,
            uncertainty_ns: half_ns,
        };
        let wall = self.wall.get_or_insert(Wall {
            first: offset,
            last: offset,
            min_ns: offset.offset_ns,
            max_ns: offset.offset_ns,
        });
        wall.last = offset;
        wall.min_ns = wall.min_ns.min(offset.offset_ns);
        wall.max_ns = wall.max_ns.max(offset.offset_ns);
        offset
    }

    /// Records a reboot, which resets the machine's monotonic clock.
    pub fn new_boot(&mut self) {
        self.monotonic.clear();
    }

    /// Converts a time on the machine's monotonic clock to the controller's. Returns `None` before the first round
    /// trip.
    pub fn moment(&self, remote_ns: u64) -> Option<Instant> {
        let distance =
            |reading: &Monotonic| Duration::from_nanos(reading.remote_ns.abs_diff(remote_ns));
        let max_error =
            |reading: &&Monotonic| reading.half_round_trip + distance(reading) / INVERSE_DRIFT;
        let best = self.monotonic.iter().min_by_key(max_error)?;
        if remote_ns >= best.remote_ns {
            best.midpoint.checked_add(distance(best))
        } else {
            best.midpoint.checked_sub(distance(best))
        }
    }
}

impl fmt::Display for Readings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(wall) = &self.wall else {
            return f.write_str("unknown");
        };
        let ms = |ns: i64| ns as f64 / 1e6;
        let uncertainty_ms = ms(wall.first.uncertainty_ns.max(wall.last.uncertainty_ns) as i64);
        write!(
            f,
            "offset from the controller: {:+.2} ms at the start, {:+.2} ms now, between {:+.2} and {:+.2} ms overall \
             (± {uncertainty_ms:.2} ms)",
            ms(wall.first.offset_ns),
            ms(wall.last.offset_ns),
            ms(wall.min_ns),
            ms(wall.max_ns)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a round trip of `took_ms`, at whose midpoint the remote clock showed `remote_ms`.
    fn reading(start: Instant, sent_ms: u64, took_ms: u64, remote_ms: u64) -> Monotonic {
        let half_round_trip = Duration::from_millis(took_ms) / 2;
        Monotonic {
            midpoint: start + Duration::from_millis(sent_ms) + half_round_trip,
            half_round_trip,
            remote_ns: remote_ms * 1_000_000,
        }
    }

    #[test]
    fn a_time_is_converted_with_the_most_precise_round_trip() {
        let start = Instant::now();
        let ms = |ms| start + Duration::from_millis(ms);
        let readings = Readings {
            // The second response was slow only on the return path, so it is 40 ms off.
            monotonic: vec![
                reading(start, 1_000, 2, 501_001),
                reading(start, 1_000_000, 100, 1_500_010),
            ],
            wall: None,
        };
        assert_eq!(readings.moment(501_001_000_000), Some(ms(1_001)));
        assert_eq!(readings.moment(500_001_000_000), Some(ms(1)));
        assert_eq!(readings.moment(600_000_000_000), Some(ms(100_000)));
        // By then, the possible drift exceeds that error.
        assert_eq!(readings.moment(1_500_010_000_000), Some(ms(1_000_050)));
        assert_eq!(Readings::default().moment(7), None);
    }

    #[test]
    fn the_summary_has_the_first_and_last_offset_and_their_range() {
        let mut readings = Readings::default();
        assert_eq!(readings.to_string(), "unknown");
        for ahead_ms in [1_000, -2_000, 60_000, 500] {
            let request = RequestTime::now();
            let clocks = Clocks {
                unix_ns: (request.unix_ns as i64 + ahead_ms * 1_000_000) as u64,
                monotonic_ns: 5,
            };
            let offset = readings.add(request, &clocks);
            assert!((offset.offset_ns / 1_000_000 - ahead_ms).abs() <= 100);
        }
        let text = readings.to_string();
        let wall = readings.wall.unwrap();
        assert!(wall.first.offset_ns > 900_000_000 && wall.last.offset_ns < 600_000_000);
        assert!(wall.min_ns < -1_900_000_000 && wall.max_ns > 59_000_000_000);
        assert!(text.contains("offset from the controller: "));
    }
}
