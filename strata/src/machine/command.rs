//! The encoding of commands in the log.
//!
//! Optional parts have a presence byte, numbers are little-endian, and text is a length followed by UTF-8. This
//! encoding is part of the log and checkpoint formats, so change it only together with their versions. That includes
//! adding an operation: a program that does not know it must reject the whole file rather than one entry.
//!
//! ```text
//! origin     0, or 1 | server u64 | boot u64 | sequence u64
//! session    0, or kind u8 | client u64 | sequence u64     kinds: 1 chosen, of logs before version 3; 2 chosen; 3 registered
//! operation  kind u8 | ...     text is length u32 | UTF-8; an option is 0, or 1 | text
//!   0 get      key                  3 cas     key | from option | to option     6 txn       conditions u32 | ... | steps u32 | ...
//!   1 put      key | option         4 append  key | option                      7 register
//!   2 delete   key                  5 add     key | amount u64                  8 transfer  from | to | amount u64 | shard u64
//! condition  0 is  key | option, or 1 at least  key | amount u64
//! ```
//! Amounts are in two's complement. Kinds from 9 on are messages between shards: see [`put_op`].

use super::channels::ChannelOp;
use super::stored::{put_message, read_message};
use crate::api::{ClientId, Condition, KvOp, Session, Step, Transaction};
use crate::types::{ServerId, ShardId};
use bytes::{Buf, BufMut};

/// A client's write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// The server that proposed the command, used to deduplicate it and to respond to the client.
    pub origin: Option<Origin>,
    pub session: Option<Session>,
    pub op: KvOp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Origin {
    pub server: ServerId,
    /// Increases with every start of the server.
    pub boot: u64,
    /// Starts at 1 for each boot.
    pub sequence: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("command: {0}")]
pub struct CommandError(pub(super) &'static str);

impl Command {
    /// Returns the session ID if this command registers a session that another shard opened.
    pub(super) fn registered_session(&self) -> Option<u64> {
        let Session { client, sequence } = self.session?;
        match (&self.op, client, sequence) {
            (KvOp::Register, ClientId::Registered(number), 0) => Some(number),
            _ => None,
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(64);
        match &self.origin {
            None => out.push(0),
            Some(origin) => {
                out.push(1);
                out.put_u64_le(origin.server.0);
                out.put_u64_le(origin.boot);
                out.put_u64_le(origin.sequence);
            }
        }
        match &self.session {
            None => out.push(0),
            Some(session) => {
                let (kind, client) = match session.client {
                    ClientId::Forgettable(number) => (1, number),
                    ClientId::Chosen(number) => (2, number),
                    ClientId::Registered(number) => (3, number),
                };
                out.push(kind);
                out.put_u64_le(client);
                out.put_u64_le(session.sequence);
            }
        }
        put_op(&mut out, &self.op);
        out
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, CommandError> {
        let mut input = Input(bytes);
        let origin = read_origin(&mut input)?;
        let session = match input.u8()? {
            0 => None,
            kind @ 1..=3 => {
                let number = input.u64()?;
                let client = match kind {
                    1 => ClientId::Forgettable(number),
                    2 => ClientId::Chosen(number),
                    _ => ClientId::Registered(number),
                };
                let sequence = input.u64()?;
                Some(Session { client, sequence })
            }
            _ => return Err(CommandError("bad session")),
        };
        let op = read_op(&mut input)?;
        if input.0.is_empty() {
            Ok(Self {
                origin,
                session,
                op,
            })
        } else {
            Err(CommandError("bytes left over"))
        }
    }
}

/// A blind write of one key without a session, borrowed from the encoded command.
pub(super) struct BlindWrite<'a> {
    pub origin: Option<Origin>,
    pub key: &'a str,
    /// The new value, or `None` to delete the key.
    pub value: Option<&'a str>,
}

impl<'a> BlindWrite<'a> {
    /// Decodes a blind write. Returns `None` for any other command, which needs a full decode.
    pub fn read(bytes: &'a [u8]) -> Result<Option<Self>, CommandError> {
        let mut input = Input(bytes);
        let origin = read_origin(&mut input)?;
        if input.u8()? != 0 {
            return Ok(None);
        }
        let (key, value) = match input.u8()? {
            1 => {
                let key = input.str()?;
                match input.u8()? {
                    1 => (key, Some(input.str()?)),
                    _ => return Err(CommandError("a put without a value")),
                }
            }
            2 => (input.str()?, None),
            _ => return Ok(None),
        };
        if input.0.is_empty() {
            Ok(Some(Self { origin, key, value }))
        } else {
            Err(CommandError("bytes left over"))
        }
    }
}

fn read_origin(input: &mut Input<'_>) -> Result<Option<Origin>, CommandError> {
    match input.u8()? {
        0 => Ok(None),
        1 => Ok(Some(Origin {
            server: ServerId(input.u64()?),
            boot: input.u64()?,
            sequence: input.u64()?,
        })),
        _ => Err(CommandError("bad origin")),
    }
}

fn put_op(out: &mut Vec<u8>, op: &KvOp) {
    match op {
        KvOp::Get { key } => put_keyed(out, 0, key),
        KvOp::Put { key, value } => {
            put_keyed(out, 1, key);
            put_option(out, Some(value));
        }
        KvOp::Delete { key } => put_keyed(out, 2, key),
        KvOp::Cas { key, from, to } => {
            put_keyed(out, 3, key);
            put_option(out, from.as_deref());
            put_option(out, Some(to));
        }
        KvOp::Append { key, value } => {
            put_keyed(out, 4, key);
            put_option(out, Some(value));
        }
        KvOp::Add { key, amount } => {
            put_keyed(out, 5, key);
            out.put_u64_le(amount.cast_unsigned());
        }
        KvOp::Txn(transaction) => {
            out.push(6);
            put_count(out, transaction.conditions.len());
            for condition in &transaction.conditions {
                put_condition(out, condition);
            }
            put_count(out, transaction.steps.len());
            for step in &transaction.steps {
                // A step is encoded like the operation of the same name.
                put_op(out, &step.clone().into());
            }
        }
        KvOp::Register => out.push(7),
        KvOp::Transfer {
            from,
            to,
            amount,
            shard,
        } => {
            put_keyed(out, 8, from);
            put_text(out, to);
            out.put_u64_le(amount.cast_unsigned());
            out.put_u64_le(shard.0.into());
        }
        KvOp::Channel(ChannelOp::Take {
            from,
            first,
            messages,
            snapshot,
        }) => {
            out.push(11);
            out.put_u64_le(*snapshot);
            out.put_u64_le(from.0.into());
            out.put_u64_le(*first);
            put_count(out, messages.len());
            for message in messages {
                put_message(out, message);
            }
        }
        KvOp::Channel(ChannelOp::Taken {
            by,
            up_to,
            snapshot,
        }) => {
            out.push(12);
            out.put_u64_le(*snapshot);
            out.put_u64_le(by.0.into());
            out.put_u64_le(*up_to);
        }
        KvOp::Channel(ChannelOp::Snapshot(number)) => {
            out.push(13);
            out.put_u64_le(*number);
        }
        KvOp::Scan(_) => unreachable!("a scan only reads and is never in the log"),
    }
}

fn put_keyed(out: &mut Vec<u8>, tag: u8, key: &str) {
    out.push(tag);
    put_text(out, key);
}

fn put_condition(out: &mut Vec<u8>, condition: &Condition) {
    match condition {
        Condition::Is { key, value } => {
            put_keyed(out, 0, key);
            put_option(out, value.as_deref());
        }
        Condition::AtLeast { key, amount } => {
            put_keyed(out, 1, key);
            out.put_u64_le(amount.cast_unsigned());
        }
    }
}

fn read_op(input: &mut Input<'_>) -> Result<KvOp, CommandError> {
    Ok(match input.u8()? {
        0 => KvOp::Get { key: input.text()? },
        1 => KvOp::Put {
            key: input.text()?,
            value: input.value()?,
        },
        2 => KvOp::Delete { key: input.text()? },
        3 => KvOp::Cas {
            key: input.text()?,
            from: input.option()?,
            to: input.value()?,
        },
        4 => KvOp::Append {
            key: input.text()?,
            value: input.value()?,
        },
        5 => KvOp::Add {
            key: input.text()?,
            amount: input.u64()?.cast_signed(),
        },
        6 => KvOp::Txn(Transaction {
            conditions: input.list(read_condition)?,
            steps: input.list(read_step)?,
        }),
        7 => KvOp::Register,
        8 => KvOp::Transfer {
            from: input.text()?,
            to: input.text()?,
            amount: input.u64()?.cast_signed(),
            shard: read_shard(input)?,
        },
        // Kinds 9 and 10 appear in logs that predate global snapshots.
        kind @ (9 | 11) => KvOp::Channel(ChannelOp::Take {
            snapshot: if kind == 11 { input.u64()? } else { 0 },
            from: read_shard(input)?,
            first: input.u64()?,
            messages: input.list(read_message)?,
        }),
        kind @ (10 | 12) => KvOp::Channel(ChannelOp::Taken {
            snapshot: if kind == 12 { input.u64()? } else { 0 },
            by: read_shard(input)?,
            up_to: input.u64()?,
        }),
        13 => KvOp::Channel(ChannelOp::Snapshot(input.u64()?)),
        _ => return Err(CommandError("unknown operation")),
    })
}

fn read_shard(input: &mut Input<'_>) -> Result<ShardId, CommandError> {
    let number = input.u64()?.try_into();
    number.map(ShardId).map_err(|_| CommandError("bad shard"))
}

fn read_condition(input: &mut Input<'_>) -> Result<Condition, CommandError> {
    let (tag, key) = (input.u8()?, input.text()?);
    Ok(match tag {
        0 => Condition::Is {
            key,
            value: input.option()?,
        },
        1 => Condition::AtLeast {
            key,
            amount: input.u64()?.cast_signed(),
        },
        _ => return Err(CommandError("unknown condition")),
    })
}

fn read_step(input: &mut Input<'_>) -> Result<Step, CommandError> {
    // Reject nested transactions before decoding them, since they would allow unbounded recursion.
    if matches!(input.0.first(), Some(3 | 6)) {
        return Err(CommandError("unknown step"));
    }
    Ok(match read_op(input)? {
        KvOp::Get { key } => Step::Get { key },
        KvOp::Put { key, value } => Step::Put { key, value },
        KvOp::Delete { key } => Step::Delete { key },
        KvOp::Append { key, value } => Step::Append { key, value },
        KvOp::Add { key, amount } => Step::Add { key, amount },
        _ => return Err(CommandError("unknown step")),
    })
}

pub(super) fn put_count(out: &mut Vec<u8>, count: usize) {
    out.put_u32_le(u32::try_from(count).expect("limits keep counts small"));
}

pub(super) fn put_text(out: &mut Vec<u8>, text: &str) {
    out.put_u32_le(text.len() as u32);
    out.extend_from_slice(text.as_bytes());
}

pub(super) fn put_option(out: &mut Vec<u8>, text: Option<&str>) {
    out.push(u8::from(text.is_some()));
    if let Some(text) = text {
        put_text(out, text);
    }
}

const TRUNCATED: CommandError = CommandError("ends too early");

/// A decoder for the encodings above.
pub(super) struct Input<'a>(pub &'a [u8]);

impl<'a> Input<'a> {
    fn take(&mut self, bytes: usize) -> Result<&'a [u8], CommandError> {
        let (taken, rest) = self.0.split_at_checked(bytes).ok_or(TRUNCATED)?;
        self.0 = rest;
        Ok(taken)
    }

    pub fn u8(&mut self) -> Result<u8, CommandError> {
        self.0.try_get_u8().map_err(|_| TRUNCATED)
    }

    pub fn u64(&mut self) -> Result<u64, CommandError> {
        self.0.try_get_u64_le().map_err(|_| TRUNCATED)
    }

    /// Reads an element count.
    pub fn count(&mut self) -> Result<u32, CommandError> {
        self.0.try_get_u32_le().map_err(|_| TRUNCATED)
    }

    pub fn list<T>(
        &mut self,
        read: fn(&mut Self) -> Result<T, CommandError>,
    ) -> Result<Vec<T>, CommandError> {
        (0..self.count()?).map(|_| read(self)).collect()
    }

    pub fn text(&mut self) -> Result<String, CommandError> {
        self.str().map(str::to_owned)
    }

    /// Reads text without copying it.
    fn str(&mut self) -> Result<&'a str, CommandError> {
        let len = self.count()?;
        std::str::from_utf8(self.take(len as usize)?).map_err(|_| CommandError("text is not UTF-8"))
    }

    pub fn option(&mut self) -> Result<Option<String>, CommandError> {
        match self.u8()? {
            0 => Ok(None),
            1 => Ok(Some(self.text()?)),
            _ => Err(CommandError("bad option")),
        }
    }

    fn value(&mut self) -> Result<String, CommandError> {
        self.option()?.ok_or(CommandError("value is missing"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_round_trips_and_truncated_ones_are_rejected() {
        let ops = [
            KvOp::Get { key: "k".into() },
            KvOp::Put {
                key: "k".into(),
                value: "v".into(),
            },
            KvOp::Delete { key: String::new() },
            KvOp::Register,
            KvOp::Cas {
                key: "k".into(),
                from: None,
                to: "ä".into(),
            },
            KvOp::Append {
                key: "k".into(),
                value: "1 ".into(),
            },
            KvOp::Add {
                key: "k".into(),
                amount: -7,
            },
            KvOp::Txn(Transaction {
                conditions: vec![
                    Condition::Is {
                        key: "k".into(),
                        value: None,
                    },
                    Condition::AtLeast {
                        key: "l".into(),
                        amount: i64::MIN,
                    },
                ],
                steps: vec![
                    Step::Get { key: "k".into() },
                    Step::Put {
                        key: "k".into(),
                        value: String::new(),
                    },
                    Step::Delete { key: "k".into() },
                    Step::Append {
                        key: "k".into(),
                        value: "v".into(),
                    },
                    Step::Add {
                        key: "k".into(),
                        amount: 1,
                    },
                ],
            }),
        ];
        for op in ops {
            let origin = Some(Origin {
                server: ServerId(3),
                boot: 7,
                sequence: 9,
            });
            for client in [
                ClientId::Forgettable(1),
                ClientId::Chosen(1),
                ClientId::Registered(1),
            ] {
                let session = Some(Session {
                    client,
                    sequence: 2,
                });
                let command = Command {
                    origin,
                    session,
                    op: op.clone(),
                };
                let bytes = command.encode();
                assert_eq!(Command::decode(&bytes), Ok(command));
                for cut in 0..bytes.len() {
                    assert!(Command::decode(&bytes[..cut]).is_err());
                }
            }
        }
    }

    #[test]
    fn channel_operations_from_before_global_snapshots_are_decoded() {
        let taken = |kind: u8, numbers: &[u64]| {
            let mut bytes = vec![0, 0, kind];
            for number in numbers {
                bytes.put_u64_le(*number);
            }
            Command::decode(&bytes).unwrap().op
        };
        let expected = |snapshot| {
            KvOp::Channel(ChannelOp::Taken {
                by: ShardId(2),
                up_to: 7,
                snapshot,
            })
        };
        assert_eq!(taken(10, &[2, 7]), expected(0));
        assert_eq!(taken(12, &[5, 2, 7]), expected(5));
    }

    #[test]
    fn nested_transactions_are_rejected_before_decoding() {
        let mut bytes = vec![0, 0];
        // Transactions nested ten thousand deep.
        for _ in 0..10_000 {
            bytes.extend_from_slice(&[6, 0, 0, 0, 0, 1, 0, 0, 0]);
        }
        assert_eq!(Command::decode(&bytes), Err(CommandError("unknown step")));
    }
}
