//! Fast heuristic searches for a linearization, each specialized for one data type.
//!
//! The general search copies the object's state at every step and tries every order, which is too slow for long
//! histories of stacks and of multi-register transactions. The searches here either return an order or give up. They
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

/// A generous estimate of the memory that a search needs per operation, in bytes.
pub(crate) const BYTES_PER_OPERATION: usize = 256;

/// Number of steps between deadline checks.
const CLOCK_INTERVAL: u64 = 1 << 12;

/// Decides when a search gives up.
#[derive(Debug)]
pub struct Effort {
    deadline: Instant,
    /// Maximum number of steps without progress through the history.
    max_stalled_steps: u64,
    steps: u64,
    steps_at_furthest: u64,
    next_clock_reading: u64,
    furthest: u32,
}

impl Effort {
    pub(crate) fn new(max_stalled_steps: u64, deadline: Instant) -> Self {
        Self {
            deadline,
            max_stalled_steps,
            steps: 0,
            steps_at_furthest: 0,
            next_clock_reading: CLOCK_INTERVAL,
            furthest: 0,
        }
    }

    /// Returns the furthest position in the history that the search has reached, or `None` if none has run.
    pub(crate) fn furthest(&self) -> Option<usize> {
        (self.steps > 0).then_some(self.furthest as usize)
    }

    /// Accounts for steps that led to a position in the history. Returns `None` if the search has to give up.
    fn spend(&mut self, steps: usize, position: u32) -> Option<()> {
        if position > self.furthest {
            (self.furthest, self.steps_at_furthest) = (position, self.steps);
        }
        self.steps += steps as u64;
        if self.steps >= self.next_clock_reading {
            self.next_clock_reading = self.steps + CLOCK_INTERVAL;
            if Instant::now() > self.deadline {
                return None;
            }
        }
        (self.steps - self.steps_at_furthest <= self.max_stalled_steps).then_some(())
    }
}

/// Hashes a number with the finalizer of SplitMix64.
fn mix(number: u64) -> u64 {
    let number = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

fn pair(high: u32, low: u32) -> u64 {
    u64::from(high) << u32::BITS | u64::from(low)
}
