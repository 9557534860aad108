//! Three servers that hear each other at once, and what becomes of them when their leader ends.

use super::tests::{carry_out, config};
use super::*;
use crate::api::{Answer, ApiError, KvOp, Request};
use crate::raft::RecoveredLog;
use crate::types::ServerId;
use std::collections::{BTreeMap, VecDeque};

const ELECTION_TICKS: u64 = 10;

struct Three {
    running: BTreeMap<ServerId, Replica>,
    now_ms: u64,
    answers: BTreeMap<Ticket, Result<Answer, ApiError>>,
}

fn server(id: u64, lease: bool) -> Replica {
    let mut config = config();
    config.raft.id = ServerId(id);
    config.raft.members = (1..=3).map(ServerId).collect();
    config.raft.lease_ms = lease.then_some(50);
    Replica::new(config, RecoveredLog::default(), Machine::new(), vec![], id).unwrap()
}

impl Three {
    /// With a leader that the others have heard.
    fn start(lease: bool) -> Self {
        let mut three = Self {
            running: (1..=3)
                .map(|id| (ServerId(id), server(id, lease)))
                .collect(),
            now_ms: 0,
            answers: BTreeMap::new(),
        };
        while three.leader().is_none() {
            three.tick();
        }
        for _ in 0..5 {
            three.tick();
        }
        three
    }

    fn leader(&self) -> Option<ServerId> {
        let leads = |one: &&Replica| one.raft().role() == Role::Leader;
        self.running.values().find(leads).map(|one| one.raft().id())
    }

    fn term(&self) -> u64 {
        self.running
            .values()
            .map(|one| one.raft().term())
            .max()
            .unwrap()
    }

    fn tick(&mut self) {
        self.now_ms += 10;
        let now_ms = self.now_ms;
        for id in self.running.keys().copied().collect::<Vec<_>>() {
            self.step(id, Input::Tick { now_ms });
        }
    }

    /// With all that follows from it.
    fn step(&mut self, id: ServerId, input: Input) {
        let mut inputs = VecDeque::from([(id, input)]);
        while let Some((to, input)) = inputs.pop_front() {
            let Some(replica) = self.running.get_mut(&to) else {
                continue;
            };
            for effect in carry_out(replica, input) {
                match effect {
                    Effect::Send { to: peer, message } => inputs.push_back((
                        peer,
                        Input::Introduced {
                            from: to,
                            standing: replica.standing(),
                            message,
                        },
                    )),
                    Effect::Answer { ticket, result } => {
                        self.answers.insert(ticket, result);
                    }
                    _ => {}
                }
            }
        }
    }

    fn put(&mut self, id: ServerId, ticket: Ticket) {
        let request = Request {
            op: KvOp::Put {
                key: format!("key{ticket}"),
                value: "v".into(),
            },
            session: None,
            stale: false,
            timeout_ms: None,
        };
        self.step(id, Input::Request { ticket, request });
    }

    /// The leader's process ends; the others, from the last to the first.
    fn end_leader(&mut self) -> (ServerId, Vec<ServerId>) {
        let leader = self.leader().unwrap();
        self.running.remove(&leader);
        (leader, self.running.keys().rev().copied().collect())
    }
}

#[test]
fn a_leader_that_has_ended_is_replaced_before_it_would_be_missed() {
    let mut three = Three::start(false);
    let (ended, others) = three.end_leader();
    three.step(others[0], Input::Ended { server: ended });
    assert_eq!(three.leader(), None);
    // Neither sent nor refused.
    three.put(others[0], 1);
    assert!(three.answers.is_empty());
    three.step(others[1], Input::Ended { server: ended });
    // The lowest id asks first, and at once.
    assert_eq!(three.leader(), Some(others[1]));
    assert!(three.answers[&1].is_ok(), "{:?}", three.answers);
}

#[test]
fn who_asked_before_the_others_knew_is_answered_when_they_do() {
    let mut three = Three::start(false);
    let (ended, others) = three.end_leader();
    three.step(others[1], Input::Ended { server: ended });
    assert_eq!(three.leader(), None);
    three.step(others[0], Input::Ended { server: ended });
    assert_eq!(three.leader(), Some(others[1]));
}

#[test]
fn a_lease_holds_although_the_leader_seems_to_have_ended() {
    let mut three = Three::start(true);
    let (ended, others) = three.end_leader();
    for &id in &others {
        three.step(id, Input::Ended { server: ended });
    }
    let mut ticks = 0;
    while three.leader().is_none() {
        three.tick();
        ticks += 1;
    }
    // The last heartbeat was up to two ticks ago.
    assert!(
        (ELECTION_TICKS - 2..ELECTION_TICKS + 3).contains(&ticks),
        "{ticks}"
    );
}

#[test]
fn a_leader_that_one_server_takes_for_ended_goes_on() {
    let mut three = Three::start(false);
    let (leader, term) = (three.leader().unwrap(), three.term());
    let other = three.running.keys().find(|id| **id != leader).copied();
    for ticket in 0..20 {
        three.step(other.unwrap(), Input::Ended { server: leader });
        three.put(other.unwrap(), ticket);
        three.tick();
        three.tick();
    }
    assert_eq!((three.leader(), three.term()), (Some(leader), term));
    assert_eq!(three.answers.len(), 20);
    assert!(three.answers.values().all(Result::is_ok));
}

#[test]
fn what_waited_for_a_leader_that_does_not_come_was_certainly_not_done() {
    let mut three = Three::start(false);
    let (ended, others) = three.end_leader();
    // Nor does the third one live.
    three.running.remove(&others[1]);
    three.step(others[0], Input::Ended { server: ended });
    three.put(others[0], 1);
    for _ in 0..ELECTION_TICKS {
        three.tick();
    }
    let error = three.answers[&1].as_ref().unwrap_err();
    assert_eq!((error.code.as_str(), error.definite), ("no-leader", true));
    // By now nobody waits.
    three.put(others[0], 2);
    assert!(three.answers[&2].is_err());
}

#[test]
fn a_leader_is_found_as_soon_as_there_is_a_majority_again() {
    for leader_stays in [false, true] {
        let mut three = Three::start(false);
        let leader = three.leader().unwrap();
        let others = three.running.keys().copied().filter(|id| *id != leader);
        let others: Vec<_> = others.collect();
        let (stays, ended) = match leader_stays {
            true => (leader, others),
            false => (others[0], vec![leader, others[1]]),
        };
        for &server in &ended {
            three.running.remove(&server);
            three.step(stays, Input::Ended { server });
        }
        // Longer than a leader that has ended is remembered.
        for _ in 0..5 * ELECTION_TICKS {
            three.tick();
        }
        assert_eq!(three.leader(), None);
        three.running.insert(ended[0], server(ended[0].0, false));
        three.step(stays, Input::Returned { server: ended[0] });
        let mut ticks = 0;
        while three.leader().is_none() {
            three.tick();
            ticks += 1;
        }
        // One for each server that might have asked before.
        assert!(ticks <= 3, "{ticks}");
        assert_eq!(three.leader(), Some(stays));
    }
}

#[test]
fn a_full_log_takes_no_writes_whoever_hands_them_on() {
    let mut three = Three::start(false);
    let leader = three.leader().unwrap();
    let follower = ServerId(leader.0 % 3 + 1);
    // No checkpoint is ever finished here.
    let refused = (1..10_000).find_map(|ticket| {
        three.put(follower, ticket);
        three.tick();
        three.answers.remove(&ticket)?.err()
    });
    let refused = refused.expect("there is a limit");
    assert_eq!((&*refused.code, refused.definite), ("overloaded", true));
    assert!(three.running[&leader].images.backlog < config().backlog_bytes + 200);

    // Nor from a follower that has not heard of it.
    let raft = three.running[&leader].raft();
    let last = raft.last_index();
    let data = raft.entries(last, last, 0).remove(0).data;
    three.step(
        leader,
        Input::Message {
            from: follower,
            message: raft::Message::Propose { data },
        },
    );
    assert_eq!(three.running[&leader].raft().last_index(), last);
}
