//! The replicated key-value state machine.
//!
//! It is deterministic: servers that applied the same entries hold the same contents. Everything that affects a
//! response (keys, client sessions, command origins and the membership) is stored in the pages ([`crate::pages`]), so
//! it is included in every snapshot and checkpoint. The first byte of a stored key identifies its kind; see [`stored`].

mod channels;
mod command;
mod entry;
mod files;
mod replay;
mod session;
mod stored;
mod transaction;

pub use channels::{ChannelOp, Cut, MAX_MESSAGES_PER_ENTRY, Message};
pub use command::{Command, CommandError, Origin};
pub use entry::{EntryOutcome, ReplayError};
pub use replay::ReplaySummary;
pub use session::{MAX_CLIENTS, MAX_SESSIONS};
pub use stored::StateError;

use crate::api::limits::MAX_STORED;
use crate::api::{Entry, KvOp, Scan};
use crate::bugs::Bug;
use crate::pages::{Corruption, Counters, Page, Pages};
use crate::types::{Index, Membership};
use session::Origins;
use std::borrow::Cow;
use std::ops::ControlFlow;

/// The result of applying a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Applied {
    /// The command took effect at this index.
    Done { index: Index },
    /// An addition took effect, with `sum` as the new value.
    Sum { index: Index, sum: i64 },
    /// A transaction took effect. `given` holds the result of each step.
    Steps {
        index: Index,
        given: Vec<Option<String>>,
    },
    /// The transaction's condition at this position did not hold. Nothing changed.
    Unmet { condition: u32 },
    /// The stored values do not allow the operation. Nothing changed.
    Refused { step: Option<u32>, why: Refusal },
    /// A compare-and-set found a different value. Nothing changed.
    Mismatch { found: Option<String> },
    /// The command was superseded, or was or may have been applied before. Nothing changed.
    Duplicate,
}

/// The reason why a stored value does not allow an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("the value is not a 64-bit decimal integer")]
    NotANumber,
    #[error("the sum overflows a 64-bit integer")]
    Overflow,
    #[error("the value would have more than {MAX_STORED} bytes")]
    TooLong,
    /// The response would exceed the size limit.
    #[error("the values read exceed the maximum response size")]
    ResponseTooLong,
}

/// The state machine.
#[derive(Clone, Debug, Default)]
pub struct Machine {
    applied: Index,
    pages: Pages,
    /// The origins stored in the pages, plus the changes since the last capture.
    origins: Origins,
    /// A cached summary of the outbox in the pages.
    outbox: channels::Outbox,
    /// A cached copy of the newest global snapshot's cut.
    cut: Cut,
    totals: Totals,
    /// Whether nothing was applied since the last capture, which may therefore share every page.
    captured: bool,
}

/// Counters that are kept in memory and written to the pages for each capture.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Totals {
    keys: u64,
    bytes: u64,
    sessions: session::Totals,
}

/// An immutable view of the state at one index.
#[derive(Clone, Debug)]
pub struct Capture {
    pub applied: Index,
    pub pages: Pages,
}

impl Machine {
    pub fn new() -> Self {
        Self::default()
    }

    /// The index of the last applied entry.
    pub fn applied(&self) -> Index {
        self.applied
    }

    pub fn keys(&self) -> u64 {
        self.totals.keys
    }

    /// Bytes of all keys and values.
    pub fn bytes(&self) -> u64 {
        self.totals.bytes
    }

    /// Sizes of the pages.
    pub fn counters(&self) -> &Counters {
        self.pages.counters()
    }

    /// Returns a view of the current state that later changes do not affect. Takes constant time.
    pub fn capture(&mut self) -> Capture {
        self.settle();
        Capture {
            applied: self.applied,
            pages: self.pages.clone(),
        }
    }

    /// Returns the pages changed after `base`, for checkpoint strategies that do not hold the whole state.
    pub(crate) fn capture_changed(&mut self, base: Index) -> Vec<Page> {
        self.settle();
        self.pages.changed_since(base, base == 0)
    }

    /// Returns a hash of the keys, the values and the membership. It leaves out the sessions and origins, which change when
    /// servers restart. It reads the whole state.
    pub(crate) fn digest(&mut self) -> u128 {
        self.settle();
        let mut hasher = xxhash_rust::xxh3::Xxh3::new();
        self.pages.scan(&[], |key, value| {
            if key.first() == Some(&stored::USER) || key == stored::MEMBERS {
                for part in [key, value] {
                    hasher.update(&(part.len() as u64).to_le_bytes());
                    hasher.update(part);
                }
            }
            ControlFlow::<()>::Continue(())
        });
        hasher.digest128()
    }

    /// Resets the count of changed pages, because a checkpoint of the current state is about to be written.
    pub fn mark_captured(&mut self) {
        self.pages.mark_captured(self.applied);
    }

    pub fn get(&self, key: &str) -> Option<Cow<'_, str>> {
        let value = self.pages.get(&stored::user(key))?;
        Some(String::from_utf8_lossy(value))
    }

    /// Returns the entries of a scan in key order, up to `bytes` in total but at least one, and the first key that was
    /// left out.
    pub fn scan(&self, scan: &Scan, bytes: usize) -> (Vec<Entry>, Option<String>) {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let end = match &scan.to {
            Some(to) => stored::user(to),
            None => vec![stored::USER + 1],
        };
        let (mut found, mut scanned_bytes) = (Vec::new(), 0);
        let next = self.pages.scan(&stored::user(&scan.from), |key, value| {
            if key >= end.as_slice() {
                return ControlFlow::Break(None);
            }
            scanned_bytes += key.len() + value.len();
            if found.len() as u64 >= scan.limit || (scanned_bytes > bytes && !found.is_empty()) {
                return ControlFlow::Break(Some(text(&key[1..])));
            }
            found.push(Entry {
                key: text(&key[1..]),
                value: text(value),
            });
            ControlFlow::Continue(())
        });
        (found, next.flatten())
    }

    /// Skips an entry that holds no command.
    pub fn skip(&mut self, index: Index) {
        self.applied = index;
    }

    /// Applies a committed membership change.
    pub fn apply_members(&mut self, index: Index, members: &Membership) {
        self.applied = index;
        self.pages.put(index, stored::MEMBERS, &members.encode());
    }

    /// Returns the last applied membership, if there is one.
    pub fn members(&self) -> Option<Membership> {
        postcard::from_bytes(self.pages.get(stored::MEMBERS)?).ok()
    }

    /// Applies a committed command.
    pub fn apply(&mut self, index: Index, command: &Command) -> Applied {
        self.applied = index;
        self.prepare_to_settle();
        if let Some(origin) = &command.origin
            && !self.origins.admit(origin)
            && !Bug::RetryAppliedTwice.is_planted()
        {
            return Applied::Duplicate;
        }
        if let Some(number) = command.registered_session() {
            self.register_session(index, number);
            return Applied::Done { index };
        }
        if let Some(session) = &command.session
            && let Some(earlier) = self.cached_result(session)
        {
            return earlier;
        }
        let applied = self.perform(index, &command.op);
        if let Some(session) = &command.session {
            self.remember(*session, index, &applied);
        }
        applied
    }

    /// Returns the corruption found in a lazily loaded part of the state, if any. The machine must then be discarded,
    /// along with all results since the previous check.
    pub fn corruption(&self) -> Option<&Corruption> {
        self.pages.corruption()
    }

    /// Returns the result of a command that this state already includes, or `None` if it has not been applied yet. The
    /// result is [`Applied::Duplicate`] if no session has recorded it.
    pub(crate) fn recall(&self, command: &Command) -> Option<Applied> {
        self.origins.is_past(&command.origin?).then(|| {
            let result = command
                .session
                .and_then(|session| self.cached_result(&session));
            result.unwrap_or(Applied::Duplicate)
        })
    }

    /// Returns the result that an operation would have now, without applying it.
    pub(crate) fn evaluate(&self, index: Index, op: &KvOp) -> Applied {
        match op {
            KvOp::Cas { key, from, .. } => {
                let found = self.get(key);
                if found.as_deref() == from.as_deref() {
                    return Applied::Done { index };
                }
                Applied::Mismatch {
                    found: found.map(Cow::into_owned),
                }
            }
            KvOp::Append { key, value } => {
                let current = self.get(key).map_or(0, |current| current.len());
                match current + value.len() {
                    0..=MAX_STORED => Applied::Done { index },
                    _ => Applied::Refused {
                        step: None,
                        why: Refusal::TooLong,
                    },
                }
            }
            KvOp::Add { key, amount } => {
                match transaction::sum(self.get(key).as_deref(), *amount) {
                    Ok(sum) => Applied::Sum { index, sum },
                    Err(why) => Applied::Refused { step: None, why },
                }
            }
            KvOp::Txn(transaction) => self.attempt(index, transaction).0,
            KvOp::Transfer { from, amount, .. } => self.evaluate_transfer(index, from, *amount),
            KvOp::Get { .. }
            | KvOp::Put { .. }
            | KvOp::Delete { .. }
            | KvOp::Scan(_)
            | KvOp::Register
            | KvOp::Channel(_) => Applied::Done { index },
        }
    }

    fn perform(&mut self, index: Index, op: &KvOp) -> Applied {
        if let KvOp::Txn(transaction) = op {
            let (applied, writes) = self.attempt(index, transaction);
            self.write(index, writes);
            return applied;
        }
        let predicted = self.evaluate(index, op);
        match (&predicted, op) {
            (Applied::Done { .. }, KvOp::Put { key, value } | KvOp::Cas { key, to: value, .. }) => {
                self.set(index, key, value.as_bytes());
            }
            (Applied::Done { .. }, KvOp::Delete { key }) => self.remove(index, key),
            (Applied::Done { .. }, KvOp::Append { key, value }) => {
                let mut whole = self
                    .pages
                    .get(&stored::user(key))
                    .map_or_else(Vec::new, <[u8]>::to_vec);
                whole.extend_from_slice(value.as_bytes());
                self.set(index, key, &whole);
            }
            // The session's ID is the index of this entry.
            (Applied::Done { .. }, KvOp::Register) => self.register_session(index, index),
            (Applied::Done { .. }, KvOp::Channel(op)) => self.apply_channel(index, op),
            (
                Applied::Sum { sum, .. },
                KvOp::Transfer {
                    from,
                    to,
                    amount,
                    shard,
                },
            ) => {
                self.set(index, from, sum.to_string().as_bytes());
                let (from, to) = (from.clone(), to.clone());
                let credit = Message::Credit {
                    from,
                    to,
                    amount: *amount,
                };
                self.send(index, *shard, &credit);
            }
            (Applied::Sum { sum, .. }, KvOp::Add { key, .. }) => {
                self.set(index, key, sum.to_string().as_bytes());
            }
            _ => {}
        }
        predicted
    }

    fn remove(&mut self, index: Index, key: &str) {
        let old = self.pages.remove(index, &stored::user(key));
        self.count_late();
        if let Some(old) = old {
            self.totals.keys -= 1;
            self.totals.bytes -= (key.len() + old) as u64;
        }
    }

    fn set(&mut self, index: Index, key: &str, value: &[u8]) {
        let old = self.pages.put(index, &stored::user(key), value);
        self.count_late();
        let totals = &mut self.totals;
        totals.bytes += value.len() as u64;
        match old {
            Some(old) => totals.bytes -= old as u64,
            None => {
                totals.keys += 1;
                totals.bytes += key.len() as u64;
            }
        }
    }
}

/// Two machines are equal if they have the same contents and applied index.
impl PartialEq for Machine {
    fn eq(&self, other: &Self) -> bool {
        let settled = |machine: &Machine| {
            let capture = machine.clone().capture();
            (capture.applied, capture.pages.sum())
        };
        settled(self) == settled(other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{ClientId, Session};

    fn put(key: &str, value: &str) -> Command {
        Command {
            origin: None,
            session: None,
            op: KvOp::Put {
                key: key.into(),
                value: value.into(),
            },
        }
    }

    #[test]
    fn a_capture_does_not_see_later_writes() {
        let mut machine = Machine::new();
        machine.apply(1, &put("a", "1"));
        let snapshot = machine.clone();
        machine.apply(2, &put("a", "2"));
        assert_eq!(snapshot.get("a").as_deref(), Some("1"));
        assert_eq!(machine.get("a").as_deref(), Some("2"));
        assert_eq!((snapshot.applied(), machine.applied()), (1, 2));
    }

    #[test]
    fn a_cas_that_finds_another_value_changes_nothing() {
        let mut machine = Machine::new();
        machine.apply(1, &put("a", "1"));
        let cas = |from: Option<&str>| Command {
            origin: None,
            session: None,
            op: KvOp::Cas {
                key: "a".into(),
                from: from.map(Into::into),
                to: "9".into(),
            },
        };
        assert_eq!(
            machine.apply(2, &cas(None)),
            Applied::Mismatch {
                found: Some("1".into())
            }
        );
        assert_eq!(
            machine.apply(3, &cas(Some("1"))),
            Applied::Done { index: 3 }
        );
        assert_eq!(machine.get("a").as_deref(), Some("9"));
    }

    #[test]
    fn a_repeated_session_request_returns_its_result_and_is_not_applied() {
        let mut machine = Machine::new();
        let append = Command {
            origin: None,
            session: Some(Session {
                client: ClientId::Chosen(1),
                sequence: 1,
            }),
            op: KvOp::Append {
                key: "a".into(),
                value: "x".into(),
            },
        };
        assert_eq!(machine.apply(1, &append), Applied::Done { index: 1 });
        assert_eq!(machine.apply(2, &append), Applied::Done { index: 1 });
        assert_eq!(machine.get("a").as_deref(), Some("x"));
    }

    #[test]
    fn sizes_follow_every_change() {
        let mut machine = Machine::new();
        machine.apply(1, &put("key", "12345"));
        machine.apply(2, &put("key", "1"));
        let append = KvOp::Append {
            key: "key".into(),
            value: "23".into(),
        };
        machine.apply(
            3,
            &Command {
                origin: None,
                session: None,
                op: append,
            },
        );
        assert_eq!((machine.keys(), machine.bytes()), (1, 6));
        let delete = KvOp::Delete { key: "key".into() };
        machine.apply(
            4,
            &Command {
                origin: None,
                session: None,
                op: delete,
            },
        );
        assert_eq!((machine.keys(), machine.bytes()), (0, 0));
    }
}
