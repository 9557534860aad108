//! Size limits for requests and responses. All are documented in `docs/strata/api.md`.

use super::{Condition, KvOp, Step, Transaction};
use std::fmt::Display;

/// Maximum bytes of a request body. Two maximal unescaped values fit, but a heavily escaped one may not.
pub(crate) const MAX_BODY: usize = 2 << 20;
/// Maximum bytes of memory for all request bodies together, apart from small ones.
pub(crate) const MAX_ALL_BODIES: usize = 256 << 20;
/// Maximum bytes of a body that does not count towards [`MAX_ALL_BODIES`]. A connection's own buffer is as large.
pub(crate) const SMALL_BODY: usize = 8 << 10;
/// Maximum bytes of a key, so that several fit in a checkpoint block and the block index stays small.
pub const MAX_KEY: usize = 4 << 10;
/// Maximum bytes of a value in a request, so that a log entry can be sent between two heartbeats.
pub const MAX_VALUE: usize = 1 << 20;
/// Maximum bytes that a value can reach through `append`. A value is stored in one page and sent in one chunk.
pub(crate) const MAX_STORED: usize = 16 << 20;
/// Maximum number of steps, and of conditions, in a transaction, so that one log entry does not delay the others.
pub(crate) const MAX_STEPS: usize = 128;
/// Maximum number of entries in a scan.
pub const MAX_SCAN: u64 = 1_000;
/// Default number of entries in a scan.
pub(crate) const DEFAULT_SCAN: u64 = 100;
/// Maximum bytes of values that a writing transaction may read, because its response is stored in its session.
pub(crate) const MAX_READ: usize = 64 << 10;
/// Maximum bytes of keys and values in a scan, or of values in a read-only transaction. A scan stops at this limit but
/// returns at least one entry.
pub const MAX_RESPONSE_BYTES: usize = 2 << 20;
/// Maximum number of requests waiting for the replica.
pub(crate) const MAX_WAITING: u64 = 20_000;

/// A field that exceeds its limit, identified by its path in the request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("field `{field}` has {found} {unit}, {limit} are allowed")]
pub struct TooLarge {
    pub field: String,
    pub found: u64,
    pub limit: u64,
    pub unit: &'static str,
}

/// Checks an operation against the size limits.
pub fn check(op: &KvOp) -> Result<(), TooLarge> {
    match op {
        KvOp::Get { key } | KvOp::Delete { key } | KvOp::Add { key, .. } => {
            text("key", key, MAX_KEY)
        }
        KvOp::Put { key, value } | KvOp::Append { key, value } => {
            text("key", key, MAX_KEY)?;
            text("value", value, MAX_VALUE)
        }
        KvOp::Cas { key, from, to } => {
            text("key", key, MAX_KEY)?;
            text("from", from.as_deref().unwrap_or_default(), MAX_VALUE)?;
            text("to", to, MAX_VALUE)
        }
        KvOp::Scan(scan) => {
            text("from", &scan.from, MAX_KEY)?;
            text("to", scan.to.as_deref().unwrap_or_default(), MAX_KEY)?;
            within("limit", scan.limit, MAX_SCAN, "entries")
        }
        KvOp::Txn(Transaction { conditions, steps }) => {
            let max_steps = MAX_STEPS as u64;
            within("if", conditions.len() as u64, max_steps, "conditions")?;
            within("steps", steps.len() as u64, max_steps, "steps")?;
            for (at, condition) in conditions.iter().enumerate() {
                text(format_args!("if[{at}].key"), condition.key(), MAX_KEY)?;
                if let Condition::Is { value, .. } = condition {
                    let value = value.as_deref().unwrap_or_default();
                    text(format_args!("if[{at}].is"), value, MAX_VALUE)?;
                }
            }
            for (at, step) in steps.iter().enumerate() {
                text(format_args!("steps[{at}].key"), step.key(), MAX_KEY)?;
                if let Step::Put { value, .. } | Step::Append { value, .. } = step {
                    text(format_args!("steps[{at}].value"), value, MAX_VALUE)?;
                }
            }
            Ok(())
        }
        KvOp::Transfer { from, to, .. } => {
            text("from", from, MAX_KEY)?;
            text("to", to, MAX_KEY)
        }
        KvOp::Register | KvOp::Channel(_) => Ok(()),
    }
}

fn text(field: impl Display, text: &str, limit: usize) -> Result<(), TooLarge> {
    within(field, text.len() as u64, limit as u64, "bytes")
}

fn within(field: impl Display, found: u64, limit: u64, unit: &'static str) -> Result<(), TooLarge> {
    if found <= limit {
        return Ok(());
    }
    Err(TooLarge {
        field: field.to_string(),
        found,
        limit,
        unit,
    })
}

#[cfg(test)]
mod tests {
    use super::super::{Scan, Transaction};
    use super::*;

    #[test]
    fn each_limit_can_be_reached_and_the_field_that_exceeds_it_is_named() {
        let get = |bytes: usize| KvOp::Get {
            key: "k".repeat(bytes),
        };
        let put = |bytes: usize| KvOp::Put {
            key: "k".into(),
            value: "v".repeat(bytes),
        };
        let cas = |bytes: usize| KvOp::Cas {
            key: "k".into(),
            from: Some("v".repeat(bytes)),
            to: String::new(),
        };
        let scan = |limit: u64| {
            KvOp::Scan(Scan {
                limit,
                ..Scan::default()
            })
        };
        let txn = |conditions: usize, steps: usize| {
            let condition = Condition::Is {
                key: "k".into(),
                value: None,
            };
            KvOp::Txn(Transaction {
                conditions: vec![condition; conditions],
                steps: vec![Step::Get { key: "k".into() }; steps],
            })
        };
        let step = |bytes: usize| {
            KvOp::Txn(Transaction {
                conditions: Vec::new(),
                steps: vec![
                    Step::Get { key: "k".into() },
                    Step::Add {
                        key: "k".repeat(bytes),
                        amount: 1,
                    },
                ],
            })
        };
        let condition = |bytes: usize| {
            KvOp::Txn(Transaction {
                conditions: vec![Condition::Is {
                    key: "k".into(),
                    value: Some("v".repeat(bytes)),
                }],
                steps: vec![Step::Get { key: "k".into() }],
            })
        };
        for (reached, exceeded, message) in [
            (
                get(MAX_KEY),
                get(MAX_KEY + 1),
                "field `key` has 4097 bytes, 4096 are allowed",
            ),
            (
                put(MAX_VALUE),
                put(MAX_VALUE + 1),
                "field `value` has 1048577 bytes, 1048576 are allowed",
            ),
            (
                cas(MAX_VALUE),
                cas(MAX_VALUE + 1),
                "field `from` has 1048577 bytes, 1048576 are allowed",
            ),
            (
                scan(MAX_SCAN),
                scan(MAX_SCAN + 1),
                "field `limit` has 1001 entries, 1000 are allowed",
            ),
            (
                txn(0, MAX_STEPS),
                txn(0, MAX_STEPS + 1),
                "field `steps` has 129 steps, 128 are allowed",
            ),
            (
                txn(MAX_STEPS, 1),
                txn(MAX_STEPS + 1, 1),
                "field `if` has 129 conditions, 128 are allowed",
            ),
            (
                step(MAX_KEY),
                step(MAX_KEY + 1),
                "field `steps[1].key` has 4097 bytes, 4096 are allowed",
            ),
            (
                condition(MAX_VALUE),
                condition(MAX_VALUE + 1),
                "field `if[0].is` has 1048577 bytes, 1048576 are allowed",
            ),
        ] {
            assert_eq!(check(&reached), Ok(()));
            assert_eq!(check(&exceeded).unwrap_err().to_string(), message);
        }
    }
}
