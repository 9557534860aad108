//! How the state machine's data is stored in the pages.
//!
//! | first byte | key | value |
//! |---|---|---|
//! | `c` | shard number, message number | a message that the shard may not have taken yet |
//! | `d` | shard number | numbers of the last messages sent to and taken from the shard |
//! | `k` | a user key | its value |
//! | `m` | `cut` | number of the newest global snapshot, and the last entry before its cut |
//! | `m` | `members` | the membership |
//! | `m` | `totals` | applied index, key count, key and value bytes, session count; then, unless all three are 0: sessions without a response, the latest use of those, the highest sequence number of an expired client |
//! | `o` | server ID | which of the server's commands were admitted |
//! | `r` | ID of a registered session | its last request and response |
//! | `s` | ID chosen by a client | its last request and response |
//! | `u` | index of a session's last use, its ID, and `r` if it is registered | empty; the keys give the order of expiry |
//!
//! Numbers are big-endian in keys, so that they sort correctly, and little-endian in values.

use super::channels::{Cut, Message, Outbox};
use super::command::{Input, put_count, put_option, put_text};
use super::session::{self, Origins, Seen, SessionRecord};
use super::{Applied, CommandError, Machine, Refusal, Totals};
use crate::api::ClientId;
use crate::bugs::Bug;
use crate::pages::Pages;
use crate::types::{Index, ServerId, ShardId};
use bytes::BufMut;
use std::ops::ControlFlow;

pub(crate) const USER: u8 = b'k';
pub const MEMBERS: &[u8] = b"mmembers";
pub(crate) const CUT: &[u8] = b"mcut";
const TOTALS: &[u8] = b"mtotals";
const ORIGIN: u8 = b'o';
const MESSAGE: u8 = b'c';
const CHANNEL: u8 = b'd';
const REGISTERED: u8 = b'r';
const SESSION: u8 = b's';
const USED: u8 = b'u';

/// Refusal reasons, indexed by their stored code.
const REFUSALS: [Refusal; 4] = [
    Refusal::NotANumber,
    Refusal::Overflow,
    Refusal::TooLong,
    Refusal::ResponseTooLong,
];

/// The pages are intact but do not hold a valid state of this version.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StateError {
    #[error("the state holds no totals")]
    NoTotals,
    #[error("found the state at index {found}, expected index {expected}")]
    Index { found: Index, expected: Index },
    #[error("{part} in the state: {source}")]
    Part {
        part: &'static str,
        source: CommandError,
    },
}

pub(crate) fn user(key: &str) -> Vec<u8> {
    let mut stored = Vec::with_capacity(key.len() + 1);
    stored.push(USER);
    stored.extend_from_slice(key.as_bytes());
    stored
}

pub fn session(client: ClientId) -> Vec<u8> {
    match client {
        ClientId::Chosen(number) | ClientId::Forgettable(number) => numbered(SESSION, &[number]),
        ClientId::Registered(number) => numbered(REGISTERED, &[number]),
    }
}

pub fn used(index: Index, client: ClientId) -> Vec<u8> {
    match client {
        ClientId::Chosen(number) | ClientId::Forgettable(number) => {
            numbered(USED, &[index, number])
        }
        ClientId::Registered(number) => {
            let mut key = numbered(USED, &[index, number]);
            key.push(REGISTERED);
            key
        }
    }
}

/// Returns a key that sorts before all uses at `index` and after all earlier ones.
pub(crate) fn used_since(index: Index) -> Vec<u8> {
    numbered(USED, &[index])
}

pub(crate) fn used_from(key: &[u8]) -> Option<(Index, ClientId)> {
    let index = key.get(1..9)?.try_into().ok()?;
    let number = u64::from_be_bytes(key.get(9..17)?.try_into().ok()?);
    let client = match key.get(17) {
        None => ClientId::Chosen(number),
        Some(_) => ClientId::Registered(number),
    };
    (key[0] == USED).then(|| (u64::from_be_bytes(index), client))
}

fn numbered(kind: u8, numbers: &[u64]) -> Vec<u8> {
    let mut key = vec![kind];
    for number in numbers {
        key.extend_from_slice(&number.to_be_bytes());
    }
    key
}

pub fn message(shard: ShardId, number: u64) -> Vec<u8> {
    let mut key = channel_key(MESSAGE, shard);
    key.extend_from_slice(&number.to_be_bytes());
    key
}

pub(crate) fn is_message_to(key: &[u8], shard: ShardId) -> bool {
    key.starts_with(&channel_key(MESSAGE, shard))
}

pub fn channel(shard: ShardId) -> Vec<u8> {
    channel_key(CHANNEL, shard)
}

fn channel_key(kind: u8, shard: ShardId) -> Vec<u8> {
    let [high, low] = shard.0.to_be_bytes();
    vec![kind, high, low]
}

pub(crate) fn encode_pair(first: u64, second: u64) -> Vec<u8> {
    [first.to_le_bytes(), second.to_le_bytes()].concat()
}

pub(crate) fn decode_pair(bytes: &[u8]) -> Result<(u64, u64), CommandError> {
    let mut input = Input(bytes);
    Ok((input.u64()?, input.u64()?))
}

pub(crate) fn put_message(out: &mut Vec<u8>, message: &Message) {
    let Message::Credit { from, to, amount } = message;
    out.push(0);
    put_text(out, from);
    put_text(out, to);
    out.put_u64_le(amount.cast_unsigned());
}

pub(crate) fn read_message(input: &mut Input<'_>) -> Result<Message, CommandError> {
    match input.u8()? {
        0 => Ok(Message::Credit {
            from: input.text()?,
            to: input.text()?,
            amount: input.u64()?.cast_signed(),
        }),
        _ => Err(CommandError("unknown message")),
    }
}

/// Reads the outbox summary from the pages.
fn outbox(pages: &Pages) -> Outbox {
    let mut outbox = Outbox::new();
    pages.scan(&[MESSAGE], |key, _| {
        let Some((shard, number)) = parse_message_key(key) else {
            return ControlFlow::Break(());
        };
        outbox.entry(shard).or_insert((number, number)).1 = number;
        ControlFlow::Continue(())
    });
    outbox
}

fn parse_message_key(key: &[u8]) -> Option<(ShardId, u64)> {
    let shard = u16::from_be_bytes(key.get(1..3)?.try_into().ok()?);
    let number = u64::from_be_bytes(key.get(3..11)?.try_into().ok()?);
    (key[0] == MESSAGE).then_some((ShardId(shard), number))
}

pub(crate) fn remembered(remembered: &SessionRecord) -> Vec<u8> {
    let mut out = Vec::new();
    out.put_u64_le(remembered.sequence);
    out.put_u64_le(remembered.used);
    match &remembered.result {
        Applied::Done { index } => {
            out.push(0);
            out.put_u64_le(*index);
        }
        Applied::Mismatch { found } => {
            out.push(1);
            put_option(&mut out, found.as_deref());
        }
        Applied::Duplicate => out.push(2),
        Applied::Sum { index, sum } => {
            out.push(3);
            out.put_u64_le(*index);
            out.put_u64_le(sum.cast_unsigned());
        }
        Applied::Steps { index, given } => {
            out.push(4);
            out.put_u64_le(*index);
            put_count(&mut out, given.len());
            for value in given {
                put_option(&mut out, value.as_deref());
            }
        }
        Applied::Unmet { condition } => {
            out.push(5);
            out.put_u64_le(u64::from(*condition));
        }
        Applied::Refused { step, why } => {
            out.push(6);
            out.put_u64_le(step.map_or(u64::MAX, u64::from));
            let why = REFUSALS.iter().position(|known| known == why);
            out.push(why.expect("all are listed") as u8);
        }
    }
    out
}

pub(crate) fn decode_session(bytes: &[u8]) -> Result<SessionRecord, CommandError> {
    let mut input = Input(bytes);
    let (sequence, used) = (input.u64()?, input.u64()?);
    let result = match input.u8()? {
        0 => Applied::Done {
            index: input.u64()?,
        },
        1 => Applied::Mismatch {
            found: input.option()?,
        },
        2 => Applied::Duplicate,
        3 => Applied::Sum {
            index: input.u64()?,
            sum: input.u64()?.cast_signed(),
        },
        4 => Applied::Steps {
            index: input.u64()?,
            given: input.list(Input::option)?,
        },
        5 => Applied::Unmet {
            condition: input.u64()? as u32,
        },
        6 => {
            let step = Some(input.u64()?).filter(|step| *step != u64::MAX);
            let why = REFUSALS.get(usize::from(input.u8()?));
            Applied::Refused {
                step: step.map(|step| step as u32),
                why: *why.ok_or(CommandError("unknown refusal"))?,
            }
        }
        _ => return Err(CommandError("unknown result")),
    };
    Ok(SessionRecord {
        sequence,
        used,
        result,
    })
}

fn seen(seen: &Seen) -> Vec<u8> {
    let mut out = Vec::new();
    out.put_u64_le(seen.boot);
    out.put_u64_le(seen.floor);
    for &sequence in &seen.after {
        out.put_u64_le(sequence);
    }
    out
}

fn decode_seen(bytes: &[u8]) -> Result<Seen, CommandError> {
    let mut input = Input(bytes);
    let mut seen = Seen {
        boot: input.u64()?,
        floor: input.u64()?,
        ..Seen::default()
    };
    while !input.0.is_empty() {
        seen.after.insert(input.u64()?);
    }
    Ok(seen)
}

impl Machine {
    /// Copies the pages that [`settle`](Self::settle) will write, if a capture shares them. The first write after a
    /// capture does this, so that the next capture does not have to copy anything.
    pub(super) fn prepare_to_settle(&mut self) {
        if std::mem::take(&mut self.captured) {
            self.pages.unshare(TOTALS);
            self.pages.unshare(&[ORIGIN]);
        }
    }

    /// Writes the in-memory origins and totals to the pages.
    pub(super) fn settle(&mut self) {
        self.apply_all_deferred();
        for server in std::mem::take(&mut self.origins.changed) {
            if Bug::DedupNotInImage.is_planted() {
                continue;
            }
            let key = numbered(ORIGIN, &[server.0]);
            let value = seen(&self.origins.seen[&server]);
            self.pages.put(self.applied, &key, &value);
        }
        let mut totals = Vec::new();
        let Totals {
            keys,
            bytes,
            sessions,
        } = self.totals;
        let session::Totals {
            known,
            expired_results,
            results_expired_to,
            highest_forgotten,
        } = sessions;
        let forgotten = [expired_results, results_expired_to, highest_forgotten];
        // If no session has expired, omit these fields, so that the bytes and the checksum match version 3.
        let forgotten = forgotten.iter().filter(|_| forgotten != [0; 3]);
        for number in [self.applied, keys, bytes, known].iter().chain(forgotten) {
            totals.put_u64_le(*number);
        }
        if self.pages.get(TOTALS) != Some(&totals) {
            self.pages.put(self.applied, TOTALS, &totals);
        }
        self.captured = true;
    }

    /// Creates a machine from pages that hold its state as of entry `applied`.
    pub(crate) fn from_pages(pages: Pages, applied: Index) -> Result<Self, StateError> {
        let part = |part| move |source| StateError::Part { part, source };
        let totals = pages.get(TOTALS).ok_or(StateError::NoTotals)?;
        let mut input = Input(totals);
        let has_forgotten = totals.len() > 4 * size_of::<u64>();
        let mut number = || input.u64().map_err(part("totals"));
        let found = number()?;
        let mut totals = Totals {
            keys: number()?,
            bytes: number()?,
            sessions: session::Totals {
                known: number()?,
                ..session::Totals::default()
            },
        };
        if has_forgotten {
            totals.sessions.expired_results = number()?;
            totals.sessions.results_expired_to = number()?;
            totals.sessions.highest_forgotten = number()?;
        }
        if found != applied {
            return Err(StateError::Index {
                found,
                expected: applied,
            });
        }
        let mut origins = Origins::default();
        let failed = pages.scan(&[ORIGIN], |key, value| {
            let Some(server) = key.get(1..9).filter(|_| key[0] == ORIGIN) else {
                return ControlFlow::Break(None);
            };
            let server = u64::from_be_bytes(server.try_into().expect("eight bytes"));
            match decode_seen(value) {
                Ok(seen) => {
                    origins.seen.insert(ServerId(server), seen);
                    ControlFlow::Continue(())
                }
                Err(error) => ControlFlow::Break(Some(error)),
            }
        });
        if let Some(Some(error)) = failed {
            return Err(part("origins")(error));
        }
        let cut = pages.get(CUT).map(decode_pair).transpose();
        let (snapshot, index) = cut.map_err(part("cut"))?.unwrap_or_default();
        let mut machine = Self {
            applied,
            cut: Cut { snapshot, index },
            outbox: outbox(&pages),
            pages,
            origins,
            totals,
            captured: true,
        };
        machine.mark_captured();
        Ok(machine)
    }

    /// Creates a machine from a capture.
    #[cfg(test)]
    pub(crate) fn from_capture(capture: super::Capture) -> Result<Self, StateError> {
        Self::from_pages(capture.pages, capture.applied)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Command, Origin};
    use super::*;
    use crate::api::{KvOp, Session};
    use crate::types::Membership;

    #[test]
    fn a_state_round_trips_through_pages_with_sessions_origins_and_members() {
        let mut machine = Machine::new();
        for n in 1..500u64 {
            let origin = Some(Origin {
                server: ServerId(n % 3 + 1),
                boot: 1,
                sequence: n,
            });
            let session = (n % 7 == 0).then_some(Session {
                client: ClientId::Chosen(n % 5),
                sequence: n,
            });
            let key = format!("k{}", n % 50);
            let op = match n % 4 {
                0 => KvOp::Append {
                    key,
                    value: format!("{n} "),
                },
                1 => KvOp::Cas {
                    key,
                    from: None,
                    to: n.to_string(),
                },
                2 => KvOp::Delete { key },
                _ => KvOp::Put {
                    key,
                    value: n.to_string(),
                },
            };
            machine.apply(
                n,
                &Command {
                    origin,
                    session,
                    op,
                },
            );
        }
        let members = Membership::from_voters([ServerId(1), ServerId(2)]);
        machine.apply_members(500, &members);
        let mut restored = Machine::from_capture(machine.capture()).unwrap();
        assert_eq!(restored, machine);
        assert_eq!(restored.members(), Some(members));
        assert_eq!(
            (restored.keys(), restored.bytes()),
            (machine.keys(), machine.bytes())
        );
        let late = Command {
            origin: Some(Origin {
                server: ServerId(1),
                boot: 1,
                sequence: 3,
            }),
            session: None,
            op: KvOp::Delete { key: "k3".into() },
        };
        assert_eq!(restored.apply(501, &late), Applied::Duplicate);
        let wrong = machine.capture();
        assert!(matches!(
            Machine::from_pages(wrong.pages, 7),
            Err(StateError::Index { .. })
        ));
    }
}
