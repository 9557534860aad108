//! How the parts of the state stand in the pages.
//!
//! | first byte | key | value |
//! |---|---|---|
//! | `c` | number of a shard, number of a message | the message, which that shard may not have taken yet |
//! | `d` | number of a shard | the last message sent to it, and the last one taken from it |
//! | `k` | a client's key | its value |
//! | `m` | `cut` | where the newest global snapshot cut the log: its number, the last entry before it |
//! | `m` | `members` | the membership |
//! | `m` | `totals` | index of the last applied entry; number of keys, their bytes, sessions; of sessions also, unless all are 0: how many have no answer, the last use of the latest of these, the highest request number of a forgotten client |
//! | `o` | id of a server | which of its commands were admitted |
//! | `r` | number of a registered session | its last request and the answer |
//! | `s` | number that a client chose | the same |
//! | `u` | index of a session's last use, its number; `r` if it is registered | nothing: the order in which sessions are forgotten |
//!
//! Numbers in keys are big-endian, so that they sort; in values little-endian.

use super::channels::{Cut, Message, Outbox};
use super::command::{Input, put_count, put_option, put_text};
use super::session::{self, Origins, Remembered, Seen};
use super::{Applied, Capture, CommandError, Machine, Refusal, Totals};
use crate::api::ClientId;
use crate::bugs::{Bug, planted};
use crate::pages::Pages;
use crate::types::{Index, ServerId, ShardId};
use bytes::BufMut;
use std::ops::ControlFlow;

pub const USER: u8 = b'k';
pub const MEMBERS: &[u8] = b"mmembers";
pub const CUT: &[u8] = b"mcut";
const TOTALS: &[u8] = b"mtotals";
const ORIGIN: u8 = b'o';
const MESSAGE: u8 = b'c';
const CHANNEL: u8 = b'd';
const REGISTERED: u8 = b'r';
const SESSION: u8 = b's';
const USED: u8 = b'u';

/// By the number that stands for each.
const REFUSALS: [Refusal; 4] = [
    Refusal::NotANumber,
    Refusal::Overflow,
    Refusal::TooLong,
    Refusal::AnswerTooLong,
];

/// Pages that are sound and hold no state of this version.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImageError {
    #[error("the state holds no totals")]
    NoTotals,
    #[error("the state of index {found} where {expected} belongs")]
    Index { found: Index, expected: Index },
    #[error("{part} in the state: {source}")]
    Part {
        part: &'static str,
        source: CommandError,
    },
}

pub fn user(key: &str) -> Vec<u8> {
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

/// Comes before the uses at this index, and after those before it.
pub fn used_since(index: Index) -> Vec<u8> {
    numbered(USED, &[index])
}

pub fn used_from(key: &[u8]) -> Option<(Index, ClientId)> {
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

pub fn is_message_to(key: &[u8], shard: ShardId) -> bool {
    key.starts_with(&channel_key(MESSAGE, shard))
}

pub fn channel(shard: ShardId) -> Vec<u8> {
    channel_key(CHANNEL, shard)
}

fn channel_key(kind: u8, shard: ShardId) -> Vec<u8> {
    let [high, low] = shard.0.to_be_bytes();
    vec![kind, high, low]
}

pub fn two(first: u64, second: u64) -> Vec<u8> {
    [first.to_le_bytes(), second.to_le_bytes()].concat()
}

pub fn two_from(bytes: &[u8]) -> Result<(u64, u64), CommandError> {
    let mut input = Input(bytes);
    Ok((input.u64()?, input.u64()?))
}

pub fn put_message(out: &mut Vec<u8>, message: &Message) {
    let Message::Credit { from, to, amount } = message;
    out.push(0);
    put_text(out, from);
    put_text(out, to);
    out.put_u64_le(amount.cast_unsigned());
}

pub fn read_message(input: &mut Input<'_>) -> Result<Message, CommandError> {
    match input.u8()? {
        0 => Ok(Message::Credit {
            from: input.text()?,
            to: input.text()?,
            amount: input.u64()?.cast_signed(),
        }),
        _ => Err(CommandError("unknown message")),
    }
}

/// The messages that these pages hold for other shards.
fn outbox(pages: &Pages) -> Outbox {
    let mut outbox = Outbox::new();
    pages.scan(&[MESSAGE], |key, _| {
        let Some((shard, number)) = message_place(key) else {
            return ControlFlow::Break(());
        };
        outbox.entry(shard).or_insert((number, number)).1 = number;
        ControlFlow::Continue(())
    });
    outbox
}

fn message_place(key: &[u8]) -> Option<(ShardId, u64)> {
    let shard = u16::from_be_bytes(key.get(1..3)?.try_into().ok()?);
    let number = u64::from_be_bytes(key.get(3..11)?.try_into().ok()?);
    (key[0] == MESSAGE).then_some((ShardId(shard), number))
}

pub fn remembered(remembered: &Remembered) -> Vec<u8> {
    let mut out = Vec::new();
    out.put_u64_le(remembered.sequence);
    out.put_u64_le(remembered.used);
    match &remembered.answer {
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

pub fn remembered_from(bytes: &[u8]) -> Result<Remembered, CommandError> {
    let mut input = Input(bytes);
    let (sequence, used) = (input.u64()?, input.u64()?);
    let answer = match input.u8()? {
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
        _ => return Err(CommandError("unknown answer")),
    };
    Ok(Remembered {
        sequence,
        used,
        answer,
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

fn seen_from(bytes: &[u8]) -> Result<Seen, CommandError> {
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
    /// Copies the pages that [`settle`](Self::settle) will write, if a capture holds them. The first write after a
    /// capture does this, since writes copy pages anyway, and a capture should not.
    pub(super) fn prepare_to_settle(&mut self) {
        if std::mem::take(&mut self.captured) {
            self.pages.unshare(TOTALS);
            self.pages.unshare(&[ORIGIN]);
        }
    }

    /// Puts into the pages what is kept beside them.
    pub(super) fn settle(&mut self) {
        self.take_in_all();
        for server in std::mem::take(&mut self.origins.changed) {
            if planted(Bug::DedupNotInImage) {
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
            unanswered,
            unanswered_to,
            highest_forgotten,
        } = sessions;
        let forgotten = [unanswered, unanswered_to, highest_forgotten];
        // A state in which nothing was forgotten has the same bytes, and so the same root, as in version 3.
        let forgotten = forgotten.iter().filter(|_| forgotten != [0; 3]);
        for number in [self.applied, keys, bytes, known].iter().chain(forgotten) {
            totals.put_u64_le(*number);
        }
        if self.pages.get(TOTALS) != Some(&totals) {
            self.pages.put(self.applied, TOTALS, &totals);
        }
        self.captured = true;
    }

    /// The machine whose state these pages hold, after entry `applied`.
    pub fn from_pages(pages: Pages, applied: Index) -> Result<Self, ImageError> {
        let part = |part| move |source| ImageError::Part { part, source };
        let totals = pages.get(TOTALS).ok_or(ImageError::NoTotals)?;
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
            totals.sessions.unanswered = number()?;
            totals.sessions.unanswered_to = number()?;
            totals.sessions.highest_forgotten = number()?;
        }
        if found != applied {
            return Err(ImageError::Index {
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
            match seen_from(value) {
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
        let cut = pages.get(CUT).map(two_from).transpose();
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

    /// The same, out of a capture.
    pub fn from_capture(capture: Capture) -> Result<Self, ImageError> {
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
    fn a_state_survives_the_way_through_pages_with_sessions_origins_and_members() {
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
        let members = Membership::of([ServerId(1), ServerId(2)]);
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
            Err(ImageError::Index { .. })
        ));
    }
}
