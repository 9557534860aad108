//! Exactly-once: what was applied already.
//!
//! Two things may be repeated. A *client* may repeat a request whose answer it did not get: its session remembers
//! the last request and its answer. The *network between servers* may repeat a forwarded command: its origin (server,
//! boot, sequence) is admitted once.
//!
//! Sessions are forgotten in two steps, the one that was used longest ago first: the answer when [`MAX_SESSIONS`] others
//! have one, the client when [`MAX_CLIENTS`] others are known. A request that may have been applied is never applied
//! again, whether its answer is remembered or not. Of a client that is not known this can be said
//! - always, if it is registered: the cluster gave it its number, so it had a past (Ongaro's thesis, 6.3);
//! - of a number that the client chose, from its second request on: a new client begins with the first, unless its numbers
//!   are higher than those of all who were forgotten.

use super::{Applied, Machine, stored};
use crate::api::{ClientId, Session};
use crate::types::{Index, ServerId};
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

/// Sessions whose last answer is remembered.
pub const MAX_SESSIONS: u64 = 10_000;
/// Clients whose last request is remembered, with its answer or without.
pub const MAX_CLIENTS: u64 = 1_000_000;
/// How far apart commands of one origin may overtake each other.
const ORIGIN_WINDOW: u64 = 16_384;

/// The last request of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Remembered {
    pub sequence: u64,
    pub used: Index,
    pub answer: Applied,
}

/// What is counted of sessions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Totals {
    pub known: u64,
    /// Those whose answer was forgotten, and the last use of the latest of them: all were used up to there, and the
    /// others after it.
    pub unanswered: u64,
    pub unanswered_to: Index,
    /// The highest request number of a client that chose its number and was forgotten.
    pub highest_forgotten: u64,
}

impl Machine {
    fn remembered(&self, client: ClientId) -> Option<Remembered> {
        // What this program wrote, it reads.
        stored::remembered_from(self.pages.get(&stored::session(client))?).ok()
    }

    /// The answer to a request that was applied before, or may have been; `None`: it is new.
    pub(super) fn answered(&self, session: &Session) -> Option<Applied> {
        let Some(remembered) = self.remembered(session.client) else {
            let had_a_past = match session.client {
                ClientId::Registered(_) => true,
                ClientId::Chosen(_) => {
                    (2..=self.totals.sessions.highest_forgotten).contains(&session.sequence)
                }
                ClientId::Forgettable(_) => false,
            };
            return had_a_past.then_some(Applied::Duplicate);
        };
        match remembered.sequence.cmp(&session.sequence) {
            Ordering::Less => None,
            Ordering::Equal => Some(remembered.answer),
            // The client has gone on: nobody can be waiting for it.
            Ordering::Greater => Some(Applied::Duplicate),
        }
    }

    /// Opens a session under a number that nobody else has.
    pub(super) fn introduce(&mut self, index: Index, number: u64) {
        let session = Session {
            client: ClientId::Registered(number),
            sequence: 0,
        };
        if self.remembered(session.client).is_none() {
            self.remember(session, index, &Applied::Duplicate);
        }
    }

    pub(super) fn remember(&mut self, session: Session, index: Index, answer: &Applied) {
        let client = session.client;
        match self.remembered(client) {
            Some(earlier) => {
                self.pages
                    .remove(index, &stored::used(earlier.used, client));
                let totals = &mut self.totals.sessions;
                totals.unanswered -= u64::from(earlier.used <= totals.unanswered_to);
            }
            None => self.totals.sessions.known += 1,
        }
        self.put_session(
            index,
            client,
            &Remembered {
                sequence: session.sequence,
                used: index,
                answer: answer.clone(),
            },
        );
        self.pages.put(index, &stored::used(index, client), &[]);
        let Totals {
            known, unanswered, ..
        } = self.totals.sessions;
        if let ClientId::Forgettable(_) = client {
            if known > MAX_SESSIONS {
                self.forget_client(index);
            }
            return;
        }
        if known - unanswered > MAX_SESSIONS {
            self.forget_answer(index);
        }
        if known > MAX_CLIENTS
            && let Some(Remembered { sequence, .. }) = self.forget_client(index)
        {
            let highest = &mut self.totals.sessions.highest_forgotten;
            *highest = sequence.max(*highest);
        }
    }

    fn put_session(&mut self, index: Index, client: ClientId, remembered: &Remembered) {
        let value = stored::remembered(remembered);
        self.pages.put(index, &stored::session(client), &value);
    }

    /// Forgets the answer that is oldest. An entry that opened a session for a client that has one already was the last
    /// use of both.
    fn forget_answer(&mut self, index: Index) {
        let after = self.totals.sessions.unanswered_to + 1;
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
                remembered.answer = Applied::Duplicate;
                self.put_session(index, client, &remembered);
                self.totals.sessions.unanswered += 1;
                self.totals.sessions.unanswered_to = remembered.used;
            }
        }
    }

    /// Forgets the client that was heard of longest ago; returns what was known of it if it chose its number.
    fn forget_client(&mut self, index: Index) -> Option<Remembered> {
        let oldest = self.pages.scan(&stored::used_since(0), |key, _| {
            ControlFlow::Break(stored::used_from(key))
        });
        let (used, client) = oldest??;
        let remembered = self.remembered(client);
        self.pages.remove(index, &stored::used(used, client));
        self.pages.remove(index, &stored::session(client));
        let totals = &mut self.totals.sessions;
        totals.known -= 1;
        totals.unanswered -= u64::from(used <= totals.unanswered_to);
        remembered.filter(|_| !matches!(client, ClientId::Registered(_)))
    }
}

/// Which commands of each server were admitted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Origins {
    pub seen: BTreeMap<ServerId, Seen>,
    /// Servers whose commands were admitted since the pages were told.
    pub changed: BTreeSet<ServerId>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Seen {
    pub boot: u64,
    /// Everything up to here was admitted or is too old to be.
    pub floor: u64,
    /// What was admitted after the floor.
    pub after: BTreeSet<u64>,
}

impl Origins {
    /// Whether it would be refused, as it was admitted or comes too late.
    pub fn is_past(&self, origin: &super::Origin) -> bool {
        self.seen.get(&origin.server).is_some_and(|seen| {
            let same_boot = origin.boot == seen.boot
                && (origin.sequence <= seen.floor || seen.after.contains(&origin.sequence));
            origin.boot < seen.boot || same_boot
        })
    }

    /// True for the first time; commands of an earlier boot come too late.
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

    /// What adding 1 to a number gives under a session, and what becomes of the number.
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
            // As it comes out of the log.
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

        /// So many other clients write once each.
        fn others(&mut self, count: u64, client: impl Fn(u64) -> ClientId) {
            for other in 0..count {
                let done = self.add(client((1 << 40) + other), 1);
                assert!(matches!(done, Applied::Sum { .. }), "{other}: {done:?}");
            }
        }

        /// So many new clients write once each while as many are known as may be: each takes the place of another.
        fn forget_clients(&mut self, count: u64) {
            let known = self.machine.totals.sessions.known;
            self.machine.totals.sessions.known = MAX_CLIENTS;
            self.others(count, ClientId::Chosen);
            self.machine.totals.sessions.known = known;
        }

        /// The machine after a restart from its checkpoint.
        fn restart(&mut self) {
            self.machine = Machine::from_capture(self.machine.capture()).unwrap();
        }
    }

    #[test]
    fn a_request_is_not_applied_again_when_its_answer_is_forgotten() {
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
            // It goes on where it was, and is answered again from then on.
            let next = counter.add(client, sequence + 1);
            assert_eq!(counter.sum(), sum + 1);
            assert_eq!(counter.add(client, sequence + 1), next);
            assert_eq!(counter.sum(), sum + 1);
        }
    }

    #[test]
    fn a_registered_client_that_is_forgotten_is_not_taken_for_a_new_one() {
        let mut counter = Counter::new();
        let register = |counter: &mut Counter| {
            let Applied::Done { index } = counter.apply(None, KvOp::Register) else {
                panic!("a session is opened");
            };
            ClientId::Registered(index)
        };
        let (one, two) = (register(&mut counter), register(&mut counter));
        assert_ne!(one, two);
        let first = counter.add(one, 1);
        assert_eq!(counter.add(one, 1), first);
        // A client that chose the same number is another one.
        let ClientId::Registered(number) = one else {
            unreachable!("it was registered");
        };
        assert!(matches!(
            counter.add(ClientId::Chosen(number), 1),
            Applied::Sum { sum: 2, .. }
        ));
        counter.forget_clients(4);
        for sequence in [1, 2] {
            assert_eq!(counter.add(one, sequence), Applied::Duplicate);
        }
        // Nobody was ever given this number.
        assert_eq!(
            counter.add(ClientId::Registered(999), 1),
            Applied::Duplicate
        );
        assert_eq!(counter.sum(), 2 + 4);
    }

    #[test]
    fn a_chosen_number_that_is_forgotten_is_new_only_where_it_may_be() {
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
        // Nobody who was forgotten had come so far; and a first request tells nothing of a past.
        counter.add(ClientId::Chosen(2), 6);
        counter.add(ClientId::Chosen(1), 1);
        assert_eq!(counter.sum(), sum + 2);
    }

    #[test]
    fn commands_of_older_logs_forget_as_they_did() {
        let mut counter = Counter::new();
        let client = ClientId::Forgettable(3);
        counter.add(client, 1);
        counter.others(MAX_SESSIONS, ClientId::Forgettable);
        let totals = counter.machine.totals.sessions;
        assert_eq!((totals.known, totals.unanswered), (MAX_SESSIONS, 0));
        assert!(matches!(counter.add(client, 1), Applied::Sum { .. }));
        assert_eq!(counter.machine.totals.sessions.highest_forgotten, 0);
        // The first command of now finds the sessions as they are, and forgets nobody.
        counter.others(1, |_| ClientId::Chosen(4));
        let totals = counter.machine.totals.sessions;
        assert_eq!((totals.known, totals.unanswered), (MAX_SESSIONS + 1, 1));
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
        // Both were last used by the same entry, and lose their answers together.
        counter.others(MAX_SESSIONS - 1, ClientId::Chosen);
        let totals = counter.machine.totals.sessions;
        assert_eq!((totals.unanswered, totals.unanswered_to), (2, 1));
        assert!(matches!(
            counter.add(ClientId::Registered(1), 1),
            Applied::Sum { .. }
        ));
        assert_eq!(counter.machine.totals.sessions.unanswered, 1);
    }
}
