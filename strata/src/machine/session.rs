//! Deduplication of commands, for exactly-once semantics.
//!
//! Duplicates have two sources. A *client* may retry a request whose response it did not receive, so its session
//! records the last request and its response. The *network between servers* may duplicate a forwarded command, so each
//! origin (server, boot, sequence) is admitted only once.
//!
//! Sessions expire in two steps, least recently used first. The response is dropped when [`MAX_SESSIONS`] other
//! sessions have one, and the client is dropped when [`MAX_CLIENTS`] others are known. A request that may have been
//! applied is never applied again, even if its response is gone. A request from an unknown client is treated as a
//! possible duplicate:
//! - always, if the client is registered, because the cluster must have assigned its ID earlier (Ongaro's thesis, 6.3);
//! - if the client chose its own ID and the sequence number is at least 2 and no higher than that of any expired
//!   client. A new client starts at 1.

use super::{Applied, Machine, stored};
use crate::api::{ClientId, Session};
use crate::types::{Index, ServerId};
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

/// Maximum number of sessions whose last response is kept.
pub const MAX_SESSIONS: u64 = 10_000;
/// Maximum number of clients whose last sequence number is kept, with or without the response.
pub const MAX_CLIENTS: u64 = 1_000_000;
/// Maximum reordering, in sequence numbers, among the commands of one origin.
const ORIGIN_WINDOW: u64 = 16_384;

/// The last request of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SessionRecord {
    pub sequence: u64,
    pub used: Index,
    pub result: Applied,
}

/// Session counters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Totals {
    pub known: u64,
    /// Number of sessions whose response was dropped. They are exactly those last used at or before
    /// `results_expired_to`.
    pub expired_results: u64,
    pub results_expired_to: Index,
    /// The highest sequence number of any expired client that chose its own ID.
    pub highest_forgotten: u64,
}

impl Machine {
    fn remembered(&self, client: ClientId) -> Option<SessionRecord> {
        // Decoding cannot fail, because this program encoded the value.
        stored::decode_session(self.pages.get(&stored::session(client))?).ok()
    }

    /// Returns the response to a request that was or may have been applied before, or `None` if it is new.
    pub(super) fn cached_result(&self, session: &Session) -> Option<Applied> {
        let Some(remembered) = self.remembered(session.client) else {
            let may_have_expired = match session.client {
                ClientId::Registered(_) => true,
                ClientId::Chosen(_) => {
                    (2..=self.totals.sessions.highest_forgotten).contains(&session.sequence)
                }
                ClientId::Forgettable(_) => false,
            };
            return may_have_expired.then_some(Applied::Duplicate);
        };
        match remembered.sequence.cmp(&session.sequence) {
            Ordering::Less => None,
            Ordering::Equal => Some(remembered.result),
            // The client has moved on to a later request, so it is not waiting for this one.
            Ordering::Greater => Some(Applied::Duplicate),
        }
    }

    /// Opens a session with a unique ID.
    pub(super) fn register_session(&mut self, index: Index, number: u64) {
        let session = Session {
            client: ClientId::Registered(number),
            sequence: 0,
        };
        if self.remembered(session.client).is_none() {
            self.remember(session, index, &Applied::Duplicate);
        }
    }

    pub(super) fn remember(&mut self, session: Session, index: Index, result: &Applied) {
        let client = session.client;
        match self.remembered(client) {
            Some(earlier) => {
                self.pages
                    .remove(index, &stored::used(earlier.used, client));
                let totals = &mut self.totals.sessions;
                totals.expired_results -= u64::from(earlier.used <= totals.results_expired_to);
            }
            None => self.totals.sessions.known += 1,
        }
        self.put_session(
            index,
            client,
            &SessionRecord {
                sequence: session.sequence,
                used: index,
                result: result.clone(),
            },
        );
        self.pages.put(index, &stored::used(index, client), &[]);
        let Totals {
            known,
            expired_results,
            ..
        } = self.totals.sessions;
        if let ClientId::Forgettable(_) = client {
            if known > MAX_SESSIONS {
                self.forget_client(index);
            }
            return;
        }
        if known - expired_results > MAX_SESSIONS {
            self.expire_result(index);
        }
        if known > MAX_CLIENTS
            && let Some(SessionRecord { sequence, .. }) = self.forget_client(index)
        {
            let highest = &mut self.totals.sessions.highest_forgotten;
            *highest = sequence.max(*highest);
        }
    }

    fn put_session(&mut self, index: Index, client: ClientId, remembered: &SessionRecord) {
        let value = stored::remembered(remembered);
        self.pages.put(index, &stored::session(client), &value);
    }

    /// Drops the oldest response. Two sessions share the same last use if one of them registered the other.
    fn expire_result(&mut self, index: Index) {
        let after = self.totals.sessions.results_expired_to + 1;
        let (mut clients, mut oldest) = (Vec::new(), None);
        self.pages.scan(
            &stored::used_since(after),
            |key, _| match stored::used_from(key) {
                Some((used, client)) if *oldest.get_or_insert(used) == used => {
                    clients.push(client);
                    ControlFlow::Continue(())
                }
                _ => ControlFlow::Break(()),
            },
        );
        for client in clients {
            if let Some(mut remembered) = self.remembered(client) {
                remembered.result = Applied::Duplicate;
                self.put_session(index, client, &remembered);
                self.totals.sessions.expired_results += 1;
                self.totals.sessions.results_expired_to = remembered.used;
            }
        }
    }

    /// Expires the least recently used client. Returns its record if it chose its own ID.
    fn forget_client(&mut self, index: Index) -> Option<SessionRecord> {
        let oldest = self.pages.scan(&stored::used_since(0), |key, _| {
            ControlFlow::Break(stored::used_from(key))
        });
        let (used, client) = oldest??;
        let remembered = self.remembered(client);
        self.pages.remove(index, &stored::used(used, client));
        self.pages.remove(index, &stored::session(client));
        let totals = &mut self.totals.sessions;
        totals.known -= 1;
        totals.expired_results -= u64::from(used <= totals.results_expired_to);
        remembered.filter(|_| !matches!(client, ClientId::Registered(_)))
    }
}

/// Which commands of each server were admitted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Origins {
    pub seen: BTreeMap<ServerId, Seen>,
    /// Servers whose commands were admitted since this state was last written to the pages.
    pub changed: BTreeSet<ServerId>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Seen {
    pub boot: u64,
    /// Every sequence number up to this one was admitted or is too old.
    pub floor: u64,
    /// The sequence numbers above the floor that were admitted.
    pub after: BTreeSet<u64>,
}

impl Origins {
    /// Returns whether the origin would be rejected as a duplicate or as too old.
    pub(crate) fn is_past(&self, origin: &super::Origin) -> bool {
        self.seen.get(&origin.server).is_some_and(|seen| {
            let same_boot = origin.boot == seen.boot
                && (origin.sequence <= seen.floor || seen.after.contains(&origin.sequence));
            origin.boot < seen.boot || same_boot
        })
    }

    /// Admits an origin. Returns false for a duplicate, or for a command from an earlier boot.
    pub fn admit(&mut self, origin: &super::Origin) -> bool {
        self.changed.insert(origin.server);
        let seen = self.seen.entry(origin.server).or_default();
        if origin.boot < seen.boot {
            return false;
        }
        if origin.boot > seen.boot {
            *seen = Seen {
                boot: origin.boot,
                ..Seen::default()
            };
        }
        if origin.sequence <= seen.floor || !seen.after.insert(origin.sequence) {
            return false;
        }
        while seen.after.remove(&(seen.floor + 1)) {
            seen.floor += 1;
        }
        if origin.sequence > seen.floor + ORIGIN_WINDOW {
            seen.floor = origin.sequence - ORIGIN_WINDOW;
            seen.after = seen.after.split_off(&(seen.floor + 1));
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Command, Origin};
    use super::*;
    use crate::api::KvOp;

    fn origin(boot: u64, sequence: u64) -> Origin {
        Origin {
            server: ServerId(1),
            boot,
            sequence,
        }
    }

    #[test]
    fn a_command_is_admitted_once_in_any_order() {
        let mut origins = Origins::default();
        let admitted: Vec<bool> = [1, 3, 3, 2, 1, 4]
            .map(|sequence| origins.admit(&origin(1, sequence)))
            .to_vec();
        assert_eq!(admitted, [true, true, false, true, false, true]);
        assert_eq!(
            (
                origins.seen[&ServerId(1)].floor,
                origins.seen[&ServerId(1)].after.len()
            ),
            (4, 0)
        );
    }

    #[test]
    fn a_command_of_an_earlier_boot_comes_too_late() {
        let mut origins = Origins::default();
        assert!(origins.admit(&origin(2, 1)));
        assert!(!origins.admit(&origin(1, 2)));
        assert!(origins.admit(&origin(3, 1)));
    }

    /// A machine with a counter that is incremented under sessions.
    struct Counter {
        machine: Machine,
        at: Index,
    }

    impl Counter {
        fn new() -> Self {
            Self {
                machine: Machine::new(),
                at: 0,
            }
        }

        fn apply(&mut self, session: Option<Session>, op: KvOp) -> Applied {
            self.at += 1;
            let command = Command {
                origin: None,
                session,
                op,
            };
            // Round-trip the command through its log encoding.
            let command = Command::decode(&command.encode()).unwrap();
            self.machine.apply(self.at, &command)
        }

        fn add(&mut self, client: ClientId, sequence: u64) -> Applied {
            let add = KvOp::Add {
                key: "n".into(),
                amount: 1,
            };
            self.apply(Some(Session { client, sequence }), add)
        }

        fn sum(&self) -> i64 {
            self.machine.get("n").unwrap().parse().unwrap()
        }

        /// Makes `count` other clients write once each.
        fn others(&mut self, count: u64, client: impl Fn(u64) -> ClientId) {
            for other in 0..count {
                let done = self.add(client((1 << 40) + other), 1);
                assert!(matches!(done, Applied::Sum { .. }), "{other}: {done:?}");
            }
        }

        /// Makes `count` new clients write while the client table is full, so that each evicts another.
        fn forget_clients(&mut self, count: u64) {
            let known = self.machine.totals.sessions.known;
            self.machine.totals.sessions.known = MAX_CLIENTS;
            self.others(count, ClientId::Chosen);
            self.machine.totals.sessions.known = known;
        }

        /// Simulates a restart from a checkpoint.
        fn restart(&mut self) {
            self.machine = Machine::from_capture(self.machine.capture()).unwrap();
        }
    }

    #[test]
    fn a_request_is_not_applied_again_after_its_response_expires() {
        for sequence in [0, 1, 7] {
            let mut counter = Counter::new();
            let client = ClientId::Chosen(3);
            let first = counter.add(client, sequence);
            counter.others(MAX_SESSIONS - 1, ClientId::Chosen);
            assert_eq!(counter.add(client, sequence), first, "still remembered");
            counter.others(1, |_| ClientId::Chosen(4));
            assert_eq!(counter.add(client, sequence), Applied::Duplicate);
            counter.restart();
            assert_eq!(counter.add(client, sequence), Applied::Duplicate);
            let sum = counter.sum();
            assert_eq!(sum as u64, MAX_SESSIONS + 1);
            // The client continues with its next request, whose response is cached again.
            let next = counter.add(client, sequence + 1);
            assert_eq!(counter.sum(), sum + 1);
            assert_eq!(counter.add(client, sequence + 1), next);
            assert_eq!(counter.sum(), sum + 1);
        }
    }

    #[test]
    fn an_expired_registered_client_is_not_treated_as_new() {
        let mut counter = Counter::new();
        let register = |counter: &mut Counter| {
            let Applied::Done { index } = counter.apply(None, KvOp::Register) else {
                panic!("a session is opened");
            };
            ClientId::Registered(index)
        };
        let (first_client, second_client) = (register(&mut counter), register(&mut counter));
        assert_ne!(first_client, second_client);
        let first = counter.add(first_client, 1);
        assert_eq!(counter.add(first_client, 1), first);
        // A client that chose the same number as its ID is a different client.
        let ClientId::Registered(number) = first_client else {
            unreachable!("it was registered");
        };
        assert!(matches!(
            counter.add(ClientId::Chosen(number), 1),
            Applied::Sum { sum: 2, .. }
        ));
        counter.forget_clients(4);
        for sequence in [1, 2] {
            assert_eq!(counter.add(first_client, sequence), Applied::Duplicate);
        }
        // This ID was never assigned.
        assert_eq!(
            counter.add(ClientId::Registered(999), 1),
            Applied::Duplicate
        );
        assert_eq!(counter.sum(), 2 + 4);
    }

    #[test]
    fn an_expired_chosen_id_is_new_only_if_its_sequence_allows_it() {
        let mut counter = Counter::new();
        counter.add(ClientId::Chosen(1), 1);
        counter.add(ClientId::Chosen(2), 5);
        counter.forget_clients(2);
        assert_eq!(counter.machine.totals.sessions.highest_forgotten, 5);
        counter.restart();
        let sum = counter.sum();
        for sequence in 2..=5 {
            assert_eq!(
                counter.add(ClientId::Chosen(2), sequence),
                Applied::Duplicate
            );
        }
        assert_eq!(counter.sum(), sum);
        // No expired client had reached sequence 6, and sequence 1 always counts as new.
        counter.add(ClientId::Chosen(2), 6);
        counter.add(ClientId::Chosen(1), 1);
        assert_eq!(counter.sum(), sum + 2);
    }

    #[test]
    fn commands_from_older_logs_keep_their_original_expiry() {
        let mut counter = Counter::new();
        let client = ClientId::Forgettable(3);
        counter.add(client, 1);
        counter.others(MAX_SESSIONS, ClientId::Forgettable);
        let totals = counter.machine.totals.sessions;
        assert_eq!((totals.known, totals.expired_results), (MAX_SESSIONS, 0));
        assert!(matches!(counter.add(client, 1), Applied::Sum { .. }));
        assert_eq!(counter.machine.totals.sessions.highest_forgotten, 0);
        // The first command in the current format keeps the existing sessions and expires no client.
        counter.others(1, |_| ClientId::Chosen(4));
        let totals = counter.machine.totals.sessions;
        assert_eq!(
            (totals.known, totals.expired_results),
            (MAX_SESSIONS + 1, 1)
        );
    }

    #[test]
    fn a_registration_can_be_repeated_under_a_session() {
        let mut counter = Counter::new();
        let session = Session {
            client: ClientId::Chosen(9),
            sequence: 1,
        };
        let opened = counter.apply(Some(session), KvOp::Register);
        assert_eq!(opened, Applied::Done { index: 1 });
        assert_eq!(counter.apply(Some(session), KvOp::Register), opened);
        assert_eq!(counter.machine.totals.sessions.known, 2);
        // Both sessions were last used by the same entry, so their responses are dropped together.
        counter.others(MAX_SESSIONS - 1, ClientId::Chosen);
        let totals = counter.machine.totals.sessions;
        assert_eq!((totals.expired_results, totals.results_expired_to), (2, 1));
        assert!(matches!(
            counter.add(ClientId::Registered(1), 1),
            Applied::Sum { .. }
        ));
        assert_eq!(counter.machine.totals.sessions.expired_results, 1);
    }
}
