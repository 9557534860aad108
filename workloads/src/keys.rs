//! The key ranges of all workloads. A store may have a single keyspace, so the ranges must not overlap.
//!
//! Keys are numbered in blocks ([`BLOCK`]), and each workload owns one or more. Stored histories are interpreted by
//! these numbers, so existing assignments must never change. A new workload takes the next free block for its type of
//! object: [`checker::store`] defines which blocks hold lists, sets, semaphores and counters, and all others hold
//! registers.

use checker::store::{BLOCK, COUNTERS, LISTS, SEMAPHORES, SETS};

pub const REGISTER: i64 = 0;

pub const LEDGER: i64 = LISTS.start;
pub const LOG: i64 = LISTS.start + BLOCK;
pub const KAFKA: i64 = LISTS.start + 5 * BLOCK;
pub const LIST_APPEND: i64 = LISTS.start + 2 * BLOCK;

pub const SET: i64 = SETS.start;
pub const SET_FULL: i64 = SETS.start + BLOCK;

/// The block for semaphores with two permits. Those with more permits use the following blocks.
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

// The remaining keys are written by the harness itself, and do not appear in the history.

/// The data that is preloaded before a run and overwritten in the background.
pub const FILLING: i64 = 1_024 * BLOCK;
pub const PROBES: i64 = 1_025 * BLOCK;
pub const WARM_UP: i64 = 1_026 * BLOCK;
// Faults write their markers and filler in block 1,027.
/// The blocks for probes of stores that have no registers.
pub const PROBED_LISTS: i64 = LISTS.end - BLOCK;
pub const PROBED_SETS: i64 = SETS.end - BLOCK;
pub const PROBED_COUNTERS: i64 = COUNTERS.end - BLOCK;
