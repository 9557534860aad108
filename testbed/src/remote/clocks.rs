//! How the clocks of a node's machine go against the controller's, told by round trips.
//!
//! By Cristian's method (*Probabilistic clock synchronization*, 1989) the middle of a round trip is taken for the
//! moment of the answer: at most half of it is wrong. The shorter it was, the more it tells.

use super::protocol::Clocks;
use std::fmt;
use std::time::{Duration, Instant};

/// In so many seconds two monotonic clocks of ordinary machines part by less than one.
const DRIFT: u32 = 5_000;

/// By how much a node's wall clock is ahead of the controller's.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ClockOffset {
    pub offset_ns: i64,
    /// Half of the round trip: how far off this may be.
    pub uncertainty_ns: u64,
}

/// The moment before a question, on both clocks of the controller.
#[derive(Clone, Copy)]
pub(super) struct Asked {
    at: Instant,
    unix_ns: u64,
}

impl Asked {
    pub fn now() -> Self {
        Self {
            at: Instant::now(),
            unix_ns: super::unix_ns(),
        }
    }
}

/// What the round trips of a run have told so far.
#[derive(Default)]
pub(super) struct Readings {
    /// Of the machine's present boot, in which its monotonic clock goes on.
    monotonic: Vec<Monotonic>,
    wall: Option<Wall>,
}

/// The machine's monotonic clock at a moment of the controller's.
struct Monotonic {
    middle: Instant,
    half: Duration,
    there_ns: u64,
}

#[derive(Clone, Copy)]
struct Wall {
    first: ClockOffset,
    last: ClockOffset,
    least_ns: i64,
    most_ns: i64,
}

impl Readings {
    /// Takes in an answer that came just now.
    pub fn add(&mut self, asked: Asked, clocks: &Clocks) -> ClockOffset {
        let half = asked.at.elapsed() / 2;
        self.monotonic.push(Monotonic {
            middle: asked.at + half,
            half,
            there_ns: clocks.monotonic_ns,
        });
        let half_ns = half.as_nanos() as u64;
        let offset = ClockOffset {
            offset_ns: clocks.unix_ns as i64 - (asked.unix_ns + half_ns) as i64,
            uncertainty_ns: half_ns,
        };
        let wall = self.wall.get_or_insert(Wall {
            first: offset,
            last: offset,
            least_ns: offset.offset_ns,
            most_ns: offset.offset_ns,
        });
        wall.last = offset;
        wall.least_ns = wall.least_ns.min(offset.offset_ns);
        wall.most_ns = wall.most_ns.max(offset.offset_ns);
        offset
    }

    /// The machine has started anew, and its monotonic clock from 0.
    pub fn new_boot(&mut self) {
        self.monotonic.clear();
    }

    /// When the machine's monotonic clock showed this, on the controller's. None is known before the first round trip.
    pub fn moment(&self, there_ns: u64) -> Option<Instant> {
        let away = |reading: &Monotonic| Duration::from_nanos(reading.there_ns.abs_diff(there_ns));
        let wrong = |reading: &&Monotonic| reading.half + away(reading) / DRIFT;
        let best = self.monotonic.iter().min_by_key(wrong)?;
        match there_ns >= best.there_ns {
            true => best.middle.checked_add(away(best)),
            false => best.middle.checked_sub(away(best)),
        }
    }
}

impl fmt::Display for Readings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(wall) = &self.wall else {
            return f.write_str("not known");
        };
        let ms = |ns: i64| ns as f64 / 1e6;
        let uncertain = ms(wall.first.uncertainty_ns.max(wall.last.uncertainty_ns) as i64);
        write!(
            f,
            "{:+.2} ms against the controller's at the start, {:+.2} ms now, from {:+.2} to {:+.2} ms between; give or \
             take {uncertain:.2} ms",
            ms(wall.first.offset_ns),
            ms(wall.last.offset_ns),
            ms(wall.least_ns),
            ms(wall.most_ns)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An answer after so many milliseconds, of a clock that showed `there_ms` in its middle.
    fn reading(start: Instant, asked_ms: u64, took_ms: u64, there_ms: u64) -> Monotonic {
        let half = Duration::from_millis(took_ms) / 2;
        Monotonic {
            middle: start + Duration::from_millis(asked_ms) + half,
            half,
            there_ns: there_ms * 1_000_000,
        }
    }

    #[test]
    fn a_moment_is_told_by_the_round_trip_that_is_wrong_by_the_least() {
        let start = Instant::now();
        let ms = |ms| start + Duration::from_millis(ms);
        let readings = Readings {
            // The second answer was slow on its way back only, and is 40 ms off for that.
            monotonic: vec![
                reading(start, 1_000, 2, 501_001),
                reading(start, 1_000_000, 100, 1_500_010),
            ],
            wall: None,
        };
        assert_eq!(readings.moment(501_001_000_000), Some(ms(1_001)));
        assert_eq!(readings.moment(500_001_000_000), Some(ms(1)));
        assert_eq!(readings.moment(600_000_000_000), Some(ms(100_000)));
        // By then the clocks may have parted by more.
        assert_eq!(readings.moment(1_500_010_000_000), Some(ms(1_000_050)));
        assert_eq!(Readings::default().moment(7), None);
    }

    #[test]
    fn what_is_told_of_a_wall_clock_are_its_first_and_last_offset_and_the_bounds() {
        let mut readings = Readings::default();
        assert_eq!(readings.to_string(), "not known");
        for ahead_ms in [1_000, -2_000, 60_000, 500] {
            let asked = Asked::now();
            let clocks = Clocks {
                unix_ns: (asked.unix_ns as i64 + ahead_ms * 1_000_000) as u64,
                monotonic_ns: 5,
            };
            let offset = readings.add(asked, &clocks);
            assert!((offset.offset_ns / 1_000_000 - ahead_ms).abs() <= 100);
        }
        let text = readings.to_string();
        let wall = readings.wall.unwrap();
        assert!(wall.first.offset_ns > 900_000_000 && wall.last.offset_ns < 600_000_000);
        assert!(wall.least_ns < -1_900_000_000 && wall.most_ns > 59_000_000_000);
        assert!(text.contains("against the controller's at the start"));
    }
}
