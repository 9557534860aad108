//! The native history format, `history.jsonl`, with one JSON object per line.
//!
//! The first line is the [`Header`](super::Header); every other line is an event:
//!
//! ```json
//! {"version":1,"workload":"register+ledger","model":"cas-register"}
//! {"index":0,"time":123,"process":3,"type":"invoke","f":"cas","key":7,"value":[1,2]}
//! {"index":1,"time":456,"process":3,"type":"info","f":"cas","key":7,"value":[1,2],"error":"timeout"}
//! {"index":2,"time":500,"process":"nemesis","type":"info","f":"kill","value":["n1"]}
//! ```
//!
//! If `workload` is `plume` or `awdit`, the history was converted from that format. It then records the order within
//! each process, but no real-time order between processes.
//!
//! `time` is in nanoseconds since the start of the run, `type` is `invoke`, `ok`, `fail` or `info`, and `error` is
//! optional. The content of `value` depends on the operation:
//!
//! | `f`      | in `invoke`  | in `ok`          | in `fail`, `info` |
//! |----------|--------------|------------------|-------------------|
//! | `read`   | `null`       | the value read: a number, a string, or `null` for nil | `null` |
//! | `write`  | the value    | the value        | the value         |
//! | `cas`    | `[from, to]` | `[from, to]`     | `[from, to]`      |
//! | `append` | the number   | the number       | the number        |
//! | `list`   | `null`       | the numbers, oldest first | `null`   |
//! | `delete` | `null`       | `null`           | `null`            |
//! | `concat` | the suffix | the same      | the same          |
//! | `add`, `remove` | the number | the number  | the number        |
//! | `enqueue`, `push` | the value | the value  | the value         |
//! | `dequeue`, `pop` | `null` | the value; `null` if empty | `null` |
//! | `acquire` | the owner or `null` | the fencing token or `null` | the owner or `null` |
//! | `release` | the owner or `null` | the same  | the same          |
//! | `generate` | `null`     | the id           | `null`            |
//! | `send`   | the number   | its offset       | the number        |
//! | `poll`   | the first offset | `[[offset, number], ...]` | as invoked |
//! | `transfer` | `{"from":a,"to":b,"amount":n}`, no `key` | the same | the same |
//! | `read-all` | `[key, ...]`, no `key` | `[[key, value], ...]` in the same order | as invoked |
//! | `txn`    | `[["r",key,null],["w",key,value],["append",key,number],...]`, no `key` | the same with the values read | as invoked |
//!
//! The `fail` event of a `cas` has `"mismatch":true` if the cas compared and found another value.
//!
//! The writer always produces this exact format. The reader also accepts a missing header, `index` (the line order is
//! used), `time` (the previous line's time is used) or `key` ([`SINGLE_KEY`] is used), a completion that omits the
//! `value` of its invocation, and unknown fields. It accepts Jepsen's conventions in JSON too: `[key, value]` for
//! independent keys, `read` for all kinds of read, and transactions without `f`. A malformed line is an error, except
//! that the last line may be truncated.

#[cfg(feature = "formats")]
pub mod single;
mod write;

#[cfg(feature = "formats")]
pub use crate::formats::{LINE_BYTES_MAX, ReadError};
pub use write::Writer;

use super::Key;

/// Version of the format that this crate writes, and the newest that it reads.
pub const VERSION: u32 = 1;

/// The key of events that do not specify one.
pub(crate) const SINGLE_KEY: Key = Key::Int(0);

#[cfg(test)]
mod tests;
