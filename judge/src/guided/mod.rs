//! Fast searches for a linearization that know their data type, and may give up.
//!
//! The general search copies the object's state at every step and tries every order, which is too slow for long
//! histories of stacks and of registers that are used together. The searches here return an order or nothing. They
//! never refute a history, and the caller verifies each order, so they cannot cause a wrong verdict.
//!
//! | module | purpose |
//! |---|---|
//! | `registers` | transactions over registers, for `rw-register` and `multi-register` |
//! | `multi_register` | translates that model's operations for `registers` |
//! | `stack` | stacks |

pub(crate) mod multi_register;
pub(crate) mod registers;
pub(crate) mod stack;

use std::time::Instant;

/// Steps that a search may take without getting further, besides [`STALLED_STEPS_PER_OPERATION`].
const STALLED_STEPS: usize = 1_000;
/// This bounds the time that is wasted on an invalid history to a multiple of the time for a valid one.
const STALLED_STEPS_PER_OPERATION: usize = 8;

/// Steps between two readings of the clock.
const CLOCK_INTERVAL: usize = 1 << 12;

/// Decides when a search gives up.
pub(crate) struct Effort {
    deadline: Instant,
    max_stalled_steps: usize,
    pub stalled_steps: usize,
    pub steps: usize,
    pub worst: usize,
    next_clock_reading: usize,
    /// The furthest position in the history that the search has reached.
    pub furthest: u32,
}

impl Effort {
    pub fn new(operations: usize, deadline: Instant) -> Self {
        Self {
            deadline,
            max_stalled_steps: STALLED_STEPS + STALLED_STEPS_PER_OPERATION * operations,
            stalled_steps: 0,
            steps: 0,
            worst: 0,
            next_clock_reading: CLOCK_INTERVAL,
            furthest: 0,
        }
    }

    /// Accounts for steps that led to a position in the history. Returns `None` if the search has to give up.
    fn spend(&mut self, steps: usize, position: u32) -> Option<()> {
        if position > self.furthest {
            self.furthest = position;
            self.stalled_steps = 0;
        }
        self.steps += steps;
        self.stalled_steps += steps;
        self.worst = self.worst.max(self.stalled_steps);
        if self.steps >= self.next_clock_reading {
            self.next_clock_reading = self.steps + CLOCK_INTERVAL;
            if Instant::now() > self.deadline {
                return None;
            }
        }
        (self.stalled_steps <= self.max_stalled_steps).then_some(())
    }
}

/// Scrambles a number (the finalizer of SplitMix64).
fn mix(number: u64) -> u64 {
    let number = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

fn pair(high: u32, low: u32) -> u64 {
    u64::from(high) << u32::BITS | u64::from(low)
}
