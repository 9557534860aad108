//! Failover tests with three replicas and instant message delivery.

use super::tests::{config, run_step};
use super::*;
use crate::api::{ApiError, ApiResponse, KvOp, Request};
use crate::raft::RecoveredLog;
use crate::types::{HardState, ServerId};
use std::collections::{BTreeMap, VecDeque};

const ELECTION_TICKS: u64 = 10;

struct Cluster {
    running: BTreeMap<ServerId, Replica>,
    now_ms: u64,
    /// A server that behaves as release 0.3.0 does, which knows nothing of admission.
    earlier_release: Option<ServerId>,
    responses: BTreeMap<Ticket, Result<ApiResponse, ApiError>>,
}

fn server(id: u64, lease: bool) -> Replica {
    server_with_log(id, lease, RecoveredLog::default())
}

/// Returns a server that has taken part in the cluster, but has not received any entry.
fn lagging_server(id: u64) -> Replica {
    let log = RecoveredLog {
        hard_state: HardState {
            term: 1,
            ..HardState::default()
        },
        ..RecoveredLog::default()
    };
    server_with_log(id, false, log)
}

fn server_with_log(id: u64, lease: bool, log: RecoveredLog) -> Replica {
    let mut config = config();
    config.raft.id = ServerId(id);
    config.raft.members = (1..=3).map(ServerId).collect();
    config.raft.lease_ms = lease.then_some(50);
    Replica::new(config, log, Machine::new(), vec![], id).unwrap()
}

impl Cluster {
    /// Starts three replicas and runs them until all know the leader.
    fn start(lease: bool) -> Self {
        let mut cluster = Self {
            running: (1..=3)
                .map(|id| (ServerId(id), server(id, lease)))
                .collect(),
            now_ms: 0,
            earlier_release: None,
            responses: BTreeMap::new(),
        };
        while cluster.leader().is_none() {
            cluster.tick();
        }
        for _ in 0..5 {
            cluster.tick();
        }
        cluster
    }

    fn leader(&self) -> Option<ServerId> {
        let is_leader = |node: &&Replica| node.raft().role() == Role::Leader;
        self.running
            .values()
            .find(is_leader)
            .map(|node| node.raft().id())
    }

    fn term(&self) -> u64 {
        self.running
            .values()
            .map(|node| node.raft().term())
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

    /// Processes an input and all the messages that it causes.
    fn step(&mut self, id: ServerId, input: Input) {
        let mut inputs = VecDeque::from([(id, input)]);
        while let Some((to, input)) = inputs.pop_front() {
            let Some(replica) = self.running.get_mut(&to) else {
                continue;
            };
            for effect in run_step(replica, input) {
                match effect {
                    Effect::Send {
                        to: peer,
                        message: raft::Message::Admission(_),
                    } if self.earlier_release == Some(peer) => {}
                    Effect::Send { to: peer, message } => inputs.push_back((
                        peer,
                        Input::Introduced {
                            from: to,
                            standing: SenderInfo {
                                admits: self.earlier_release != Some(to),
                                ..replica.sender_info()
                            },
                            message,
                        },
                    )),
                    Effect::Respond { ticket, result } => {
                        self.responses.insert(ticket, result);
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

    /// Crashes the leader. Returns its ID and the other IDs in descending order.
    fn crash_leader(&mut self) -> (ServerId, Vec<ServerId>) {
        let leader = self.leader().unwrap();
        self.running.remove(&leader);
        (leader, self.running.keys().rev().copied().collect())
    }
}

#[test]
fn a_crashed_leader_is_replaced_before_the_election_timeout() {
    let mut cluster = Cluster::start(false);
    let (crashed, others) = cluster.crash_leader();
    cluster.step(others[0], Input::Ended { server: crashed });
    assert_eq!(cluster.leader(), None);
    // The write waits: it is neither sent nor rejected.
    cluster.put(others[0], 1);
    assert!(cluster.responses.is_empty());
    cluster.step(others[1], Input::Ended { server: crashed });
    // The server with the lowest ID campaigns first, immediately.
    assert_eq!(cluster.leader(), Some(others[1]));
    assert!(cluster.responses[&1].is_ok(), "{:?}", cluster.responses);
}

#[test]
fn an_early_vote_request_is_granted_once_the_crash_is_detected() {
    let mut cluster = Cluster::start(false);
    let (crashed, others) = cluster.crash_leader();
    cluster.step(others[1], Input::Ended { server: crashed });
    assert_eq!(cluster.leader(), None);
    cluster.step(others[0], Input::Ended { server: crashed });
    assert_eq!(cluster.leader(), Some(others[1]));
}

#[test]
fn a_lease_is_honoured_even_if_the_leader_seems_to_have_crashed() {
    let mut cluster = Cluster::start(true);
    let (crashed, others) = cluster.crash_leader();
    for &id in &others {
        cluster.step(id, Input::Ended { server: crashed });
    }
    let mut ticks = 0;
    while cluster.leader().is_none() {
        cluster.tick();
        ticks += 1;
    }
    // The last heartbeat was up to two ticks ago.
    assert!(
        (ELECTION_TICKS - 2..ELECTION_TICKS + 3).contains(&ticks),
        "{ticks}"
    );
}

#[test]
fn a_leader_survives_false_suspicion_by_one_server() {
    let mut cluster = Cluster::start(false);
    let (leader, term) = (cluster.leader().unwrap(), cluster.term());
    let other = cluster.running.keys().find(|id| **id != leader).copied();
    for ticket in 0..20 {
        cluster.step(other.unwrap(), Input::Ended { server: leader });
        cluster.put(other.unwrap(), ticket);
        cluster.tick();
        cluster.tick();
    }
    assert_eq!((cluster.leader(), cluster.term()), (Some(leader), term));
    assert_eq!(cluster.responses.len(), 20);
    assert!(cluster.responses.values().all(Result::is_ok));
}

#[test]
fn a_write_fails_definitely_if_no_leader_appears() {
    let mut cluster = Cluster::start(false);
    let (crashed, others) = cluster.crash_leader();
    // The third server crashes too.
    cluster.running.remove(&others[1]);
    cluster.step(others[0], Input::Ended { server: crashed });
    cluster.put(others[0], 1);
    for _ in 0..ELECTION_TICKS {
        cluster.tick();
    }
    let error = cluster.responses[&1].as_ref().unwrap_err();
    assert_eq!((error.code.as_str(), error.definite), ("no-leader", true));
    // By now, requests no longer wait for a leader.
    cluster.put(others[0], 2);
    assert!(cluster.responses[&2].is_err());
}

#[test]
fn a_leader_is_found_as_soon_as_there_is_a_majority_again() {
    for leader_stays in [false, true] {
        let mut cluster = Cluster::start(false);
        let leader = cluster.leader().unwrap();
        let others = cluster.running.keys().copied().filter(|id| *id != leader);
        let others: Vec<_> = others.collect();
        let (survivor, crashed) = if leader_stays {
            (leader, others)
        } else {
            (others[0], vec![leader, others[1]])
        };
        for &server in &crashed {
            cluster.running.remove(&server);
            cluster.step(survivor, Input::Ended { server });
        }
        // Wait until the period of fast retries is over.
        for _ in 0..5 * ELECTION_TICKS {
            cluster.tick();
        }
        assert_eq!(cluster.leader(), None);
        cluster
            .running
            .insert(crashed[0], lagging_server(crashed[0].0));
        cluster.step(survivor, Input::Returned { server: crashed[0] });
        let mut ticks = 0;
        while cluster.leader().is_none() {
            cluster.tick();
            ticks += 1;
        }
        // One tick for each server that might have campaigned first.
        assert!(ticks <= 3, "{ticks}");
        assert_eq!(cluster.leader(), Some(survivor));
    }
}

#[test]
fn a_leader_of_an_earlier_release_admits_an_empty_server_only_with_a_majority() {
    for has_majority in [true, false] {
        let mut cluster = Cluster::start(false);
        let leader = cluster.leader().unwrap();
        cluster.earlier_release = Some(leader);
        let wiped = ServerId(leader.0 % 3 + 1);
        cluster.running.insert(wiped, server(wiped.0, false));
        if !has_majority {
            cluster.running.remove(&ServerId(wiped.0 % 3 + 1));
        }
        for ticket in 0..ELECTION_TICKS {
            cluster.put(leader, ticket);
            cluster.tick();
        }
        let raft = cluster.running[&wiped].raft();
        assert_eq!(raft.abstains(), !has_majority);
        assert_eq!(raft.last_index() > 0, has_majority);
    }
}

#[test]
fn a_full_log_rejects_writes_forwarded_by_followers() {
    let mut cluster = Cluster::start(false);
    let leader = cluster.leader().unwrap();
    let follower = ServerId(leader.0 % 3 + 1);
    // No checkpoint ever completes in this test.
    let refused = (1..10_000).find_map(|ticket| {
        cluster.put(follower, ticket);
        cluster.tick();
        cluster.responses.remove(&ticket)?.err()
    });
    let refused = refused.expect("there is a limit");
    assert_eq!((&*refused.code, refused.definite), ("overloaded", true));
    assert!(cluster.running[&leader].checkpointing.backlog < config().backlog_bytes + 200);

    // The leader also drops a proposal from a follower that does not know about the overload.
    let raft = cluster.running[&leader].raft();
    let last = raft.last_index();
    let data = raft.entries(last, last, 0).remove(0).data;
    cluster.step(
        leader,
        Input::Message {
            from: follower,
            message: raft::Message::Propose { data },
        },
    );
    assert_eq!(cluster.running[&leader].raft().last_index(), last);
}
