//! Which keys are whose. A store may have one space of keys for everything, so nobody's may overlap.
//!
//! Keys are numbered in blocks ([`BLOCK`]), and a workload has one or more for itself. Histories that were stored are
//! told apart by these numbers: what a workload has it keeps, and a new one takes the next free block of its kind of
//! object ([`checker::store`] says which blocks hold lists, sets, semaphores and counters; all others hold registers).

use checker::store::{BLOCK, COUNTERS, LISTS, SEMAPHORES, SETS};

pub const REGISTER: i64 = 0;

pub const LEDGER: i64 = LISTS.start;
pub const LOG: i64 = LISTS.start + BLOCK;
pub const KAFKA: i64 = LISTS.start + 5 * BLOCK;
pub const LIST_APPEND: i64 = LISTS.start + 2 * BLOCK;

pub const SET: i64 = SETS.start;
pub const SET_FULL: i64 = SETS.start + BLOCK;

/// Of semaphores with two permits; those with more have the blocks after it.
pub const SEMAPHORE: i64 = SEMAPHORES.start;

pub const COUNTER: i64 = COUNTERS.start;
pub const COUNTER_BOUNDS: i64 = COUNTERS.start + BLOCK;
pub const MONOTONIC: i64 = COUNTERS.start + 2 * BLOCK;

pub const CAS_REGISTER: i64 = 64 * BLOCK;
pub const KEY_VALUE: i64 = 65 * BLOCK;
pub const MULTI_REGISTER: i64 = 66 * BLOCK;
pub const MUTEX: i64 = 67 * BLOCK;
pub const FENCED_LOCK: i64 = 68 * BLOCK;
pub const FIFO_QUEUE: i64 = 69 * BLOCK;
pub const TOTAL_QUEUE: i64 = 70 * BLOCK;
pub const STACK: i64 = 71 * BLOCK;
pub const BANK: i64 = 72 * BLOCK;
pub const RW_REGISTER: i64 = 73 * BLOCK;
pub const UNIQUE_IDS: i64 = 74 * BLOCK;
pub const LONG_FORK: i64 = 75 * BLOCK;
pub const CAUSAL: i64 = 76 * BLOCK;
pub const CAUSAL_REVERSE: i64 = 77 * BLOCK;
pub const TRANSFERS: i64 = 78 * BLOCK;
pub const WATCH: i64 = checker::store::STREAMS.start;

// What a run writes beside its workloads is in no history.

/// The values that a store holds before a run, and those that are written over them in the background.
pub const FILLING: i64 = 1_024 * BLOCK;
pub const PROBES: i64 = 1_025 * BLOCK;
pub const WARM_UP: i64 = 1_026 * BLOCK;
// Faults write their markers and filler in block 1,027.
/// For probes of stores that have no registers.
pub const PROBED_LISTS: i64 = LISTS.end - BLOCK;
pub const PROBED_SETS: i64 = SETS.end - BLOCK;
pub const PROBED_COUNTERS: i64 = COUNTERS.end - BLOCK;
