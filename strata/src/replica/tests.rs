use super::*;
use crate::api::{ClientId, KvOp, Request, Session};
use crate::checkpoint::chain::{self, Mode};
use crate::checkpoint::{Checkpoints, Policy, RetentionPolicy};
use crate::disk::SimDisk;
use crate::machine::Origin;
use crate::raft::{RecoveredLog, TransferConfig};
use crate::types::{
    Entry, EntryKind, HardState, Membership, ServerId, SnapshotMeta, StateChecksum,
};
use std::collections::BTreeMap;
use std::sync::Arc;

const BACKLOG: u64 = 64 << 10;

/// Returns a single-node leader with a 64 KiB log limit and no checkpoint triggers.
fn single_node_leader() -> Replica {
    start_leader(config())
}

pub fn config() -> Config {
    let id = ServerId(1);
    Config {
        raft: raft::Config {
            id,
            members: [id].into(),
            election_ticks: 10,
            heartbeat_ticks: 2,
            min_timeout_ticks: 6,
            cluster: None,
            lease_ms: None,
            seed: 1,
            nonce: u64::MAX,
            max_append_bytes: 1 << 20,
            max_inflight_messages: 16,
            max_inflight_bytes: 1 << 20,
            transfer: TransferConfig {
                chunk_bytes: 1 << 10,
                window_bytes: 4 << 10,
                bytes_per_tick: None,
                delta: true,
            },
        },
        checkpoint: Trigger::default(),
        mode: Mode::Levels,
        capture: CaptureBy::Cow,
        retention: Retention::Discard,
        backlog_bytes: BACKLOG,
        pinned_bytes: u64::MAX,
        reads: Reads::Linearizable,
        ack: Ack::Quorum,
        shard: None,
        archive: None,
        memory: None,
    }
}

fn start_leader(config: Config) -> Replica {
    let mut replica =
        Replica::new(config, RecoveredLog::default(), Machine::new(), vec![], 1).unwrap();
    for now_ms in 0..100 {
        run_step(&mut replica, Input::Tick { now_ms });
    }
    replica
}

/// Starts a single-node replica with the given log. `cluster` is the ID that it would assign.
fn start_with_log(cluster: Option<ClusterId>, entries: Vec<Entry>) -> Replica {
    let mut config = config();
    config.raft.cluster = cluster;
    let restored = RecoveredLog {
        hard_state: HardState {
            term: entries.last().map_or(0, |last| last.term),
            vote: None,
            commit: entries.len() as u64,
        },
        entries,
        ..RecoveredLog::default()
    };
    Replica::new(config, restored, Machine::new(), vec![], 1).unwrap()
}

/// Processes an input, acknowledges all writes immediately, and returns the other effects.
pub(crate) fn run_step(replica: &mut Replica, input: Input) -> Vec<Effect> {
    let (mut inputs, mut other_effects) = (vec![input], Vec::new());
    while let Some(input) = inputs.pop() {
        let mut effects = replica.step(input).unwrap();
        effects.extend(replica.checkpoint_if_due());
        for effect in effects {
            match effect {
                Effect::Store(batch) => inputs.push(Input::Stored {
                    sequence: batch.sequence,
                }),
                other => other_effects.push(other),
            }
        }
    }
    other_effects
}

fn put(replica: &mut Replica, ticket: Ticket) -> Vec<Effect> {
    let request = Request {
        op: KvOp::Put {
            key: format!("key{ticket}"),
            value: "v".repeat(1 << 10),
        },
        session: None,
        stale: false,
        timeout_ms: None,
    };
    run_step(replica, Input::Request { ticket, request })
}

fn error_code(effects: &[Effect]) -> Option<&str> {
    effects.iter().find_map(|effect| match effect {
        Effect::Respond {
            result: Err(error), ..
        } => Some(error.code.as_str()),
        _ => None,
    })
}

#[test]
fn a_half_full_log_triggers_a_checkpoint_and_a_full_one_rejects_writes() {
    let mut replica = single_node_leader();
    let mut checkpoint = None;
    let mut accepted = 0;
    for ticket in 0.. {
        let effects = put(&mut replica, ticket);
        if let Some(code) = error_code(&effects) {
            assert_eq!(code, "overloaded");
            break;
        }
        accepted += 1;
        checkpoint = checkpoint.or(effects.into_iter().find_map(|effect| match effect {
            Effect::WriteCheckpoint { meta, .. } => Some((accepted, meta)),
            _ => None,
        }));
    }
    let (after, meta) = checkpoint.expect("a checkpoint begins before writes are refused");
    assert!((30..=33).contains(&after), "{after}");
    assert!((60..=65).contains(&accepted), "{accepted}");
    // The writes that arrived during the checkpoint exceed half the limit, so the next checkpoint starts.
    let written = Input::CheckpointWritten {
        meta,
        file: None,
        chain: vec![],
        oldest: 0,
        millis: 1.0,
    };
    run_step(&mut replica, written);
    assert_eq!(error_code(&put(&mut replica, 1_000)), None);
}

/// Runs a server until it is the leader. Returns its log and the cluster IDs that it reported.
fn run_until_leader(cluster: u64, mut log: Vec<Entry>) -> (Vec<Entry>, Vec<ClusterId>) {
    let mut replica = start_with_log(Some(ClusterId(cluster)), log.clone());
    let mut cluster_ids = Vec::new();
    for now_ms in 0..100 {
        let mut inputs = vec![Input::Tick { now_ms }];
        while let Some(input) = inputs.pop() {
            for effect in replica.step(input).unwrap() {
                match effect {
                    Effect::Store(batch) => {
                        log.extend(batch.entries);
                        let sequence = batch.sequence;
                        inputs.push(Input::Stored { sequence });
                    }
                    Effect::Named(name) => cluster_ids.push(name),
                    _ => {}
                }
            }
        }
    }
    assert_eq!(replica.raft().role(), Role::Leader);
    assert_eq!(replica.cluster(), cluster_ids.last().copied());
    (log, cluster_ids)
}

#[test]
fn the_first_leader_assigns_the_cluster_id_and_later_ones_keep_it() {
    let (log, cluster_ids) = run_until_leader(7, vec![]);
    assert_eq!((log.len(), cluster_ids), (1, vec![ClusterId(7)]));
    let (log, cluster_ids) = run_until_leader(8, log);
    assert_eq!((log.len(), cluster_ids), (2, vec![ClusterId(7)]));
    assert_eq!(log[1].kind, EntryKind::Noop);

    // A log from an earlier version has a membership without a cluster ID.
    let mut old = log;
    let members = Membership::from_voters([ServerId(1)]);
    old[0].data = postcard::to_vec(&members).unwrap().into();
    let (log, cluster_ids) = run_until_leader(9, old);
    assert_eq!((log.len(), cluster_ids), (3, vec![ClusterId(9)]));
    let named: Membership = postcard::from_bytes(&log[2].data).unwrap();
    assert_eq!(named.voters, members.voters);
}

/// A server whose checkpoints are written, on a simulated disk.
struct Checkpointed {
    replica: Replica,
    checkpoints: Checkpoints,
    ticket: Ticket,
    longest_log: u64,
    longest_chain: usize,
}

impl Checkpointed {
    /// Creates a server with 6 MB of state that takes a checkpoint every `entries` entries.
    fn new(mode: Mode, entries: u64) -> Self {
        let policy = Policy {
            mode,
            keep: RetentionPolicy::default(),
        };
        let config = Config {
            mode,
            checkpoint: Trigger {
                entries: Some(entries),
                ..Trigger::default()
            },
            backlog_bytes: 1 << 30,
            ..config()
        };
        let mut server = Self {
            replica: start_leader(config),
            checkpoints: Checkpoints::open(Arc::new(SimDisk::new()), 0, policy).unwrap(),
            ticket: 0,
            longest_log: 0,
            longest_chain: 0,
        };
        for _ in 0..6_000 {
            let key = format!("filler{}", server.ticket);
            let value = "v".repeat(1 << 10);
            server.request_op(KvOp::Put { key, value });
        }
        server.step(Input::Checkpoint);
        server.longest_log = 0;
        server
    }

    fn request_op(&mut self, op: KvOp) {
        self.ticket += 1;
        let request = Request {
            op,
            session: None,
            stale: false,
            timeout_ms: None,
        };
        let ticket = self.ticket;
        self.step(Input::Request { ticket, request });
    }

    fn step(&mut self, input: Input) {
        for effect in run_step(&mut self.replica, input) {
            if let Effect::WriteCheckpoint {
                meta,
                captured,
                plan,
                ..
            } = effect
            {
                let file = self
                    .checkpoints
                    .write(&meta, &captured, plan, 0, None)
                    .unwrap();
                let manifest = self.checkpoints.manifest();
                let written = Input::CheckpointWritten {
                    meta,
                    file,
                    chain: manifest.chain(),
                    oldest: manifest.oldest(),
                    millis: 1.0,
                };
                self.longest_chain = self.longest_chain.max(manifest.chain().len());
                self.step(written);
            }
        }
        let log = self.replica.machine().applied() - self.checkpoints.newest().index;
        self.longest_log = self.longest_log.max(log);
    }
}

#[test]
fn a_large_state_with_few_changes_is_checkpointed_on_every_trigger() {
    for mode in [Mode::Levels, Mode::Incremental] {
        let mut server = Checkpointed::new(mode, 300);
        let before = server.replica.status().checkpoint;
        let written = 12_000;
        for number in 0..written {
            server.request_op(KvOp::Add {
                key: format!("account{}", number % 8),
                amount: 1,
            });
        }
        assert!(
            server.longest_log <= 310,
            "{mode:?}: {}",
            server.longest_log
        );
        assert!(server.longest_chain <= chain::MAX_CHAIN, "{mode:?}");
        let status = server.replica.status().checkpoint;
        assert!(status.written - before.written >= written / 300);
        // Each entry takes about 100 bytes of log, and each checkpoint rewrites every page of the accounts.
        let bytes = status.bytes_written - before.bytes_written;
        assert!(bytes < 5 * 2 * written * 100, "{mode:?}: {bytes}");
        let loaded = server.checkpoints.load(2).unwrap().machine;
        let sum: i64 = (0..8)
            .map(|number| loaded.get(&format!("account{number}")).unwrap())
            .map(|value| value.parse::<i64>().unwrap())
            .sum();
        assert_eq!(
            sum as u64,
            loaded.applied() - (server.replica.machine().applied() - written)
        );
    }
}

#[test]
fn checkpoints_of_scattered_small_changes_are_deferred() {
    let mut server = Checkpointed::new(Mode::Levels, 10);
    let before = server.replica.status().checkpoint;
    for number in 0..2_000 {
        server.request_op(KvOp::Add {
            key: format!("n{}", number * 7_919 % 6_000),
            amount: 1,
        });
        server.request_op(KvOp::Delete {
            key: format!("filler{}", number * 7_919 % 6_000),
        });
    }
    let status = server.replica.status().checkpoint;
    assert!(status.deferred > before.deferred);
    assert!(status.written > before.written, "deferred, not abandoned");
    let written = status.bytes_written - before.bytes_written;
    let changed = status.bytes_changed - before.bytes_changed;
    assert!(written <= 5 * changed, "{written} for {changed}");
}

#[test]
fn full_mode_writes_a_full_checkpoint_on_every_trigger() {
    let mut server = Checkpointed::new(Mode::Full, 300);
    let before = server.replica.status().checkpoint.written;
    for _ in 0..900 {
        server.request_op(KvOp::Add {
            key: "n".into(),
            amount: 1,
        });
    }
    let status = server.replica.status().checkpoint;
    assert!((3..=4).contains(&(status.written - before)));
    assert_eq!(status.chain.len(), 1);
}

#[test]
fn abandoned_requests_are_dropped() {
    let mut replica = single_node_leader();
    let request = |op| Request {
        op,
        session: None,
        stale: false,
        timeout_ms: None,
    };
    let add = KvOp::Add {
        key: "n".into(),
        amount: 1,
    };
    let get = KvOp::Get { key: "n".into() };
    // The writes are never acknowledged by the disk, so nothing is committed.
    for (ticket, op) in [(1, add.clone()), (2, add), (3, get)] {
        let request = request(op);
        replica.step(Input::Request { ticket, request }).unwrap();
    }
    let waiting = |replica: &Replica| replica.requests.waiting();
    let held = waiting(&replica);
    assert!(held >= 2, "{held}");
    let tickets = [1, 3].into();
    replica.step(Input::Abandoned { tickets }).unwrap();
    assert_eq!(waiting(&replica), 1);
    // Only the remaining request gets a response at its deadline.
    let effects = replica.step(Input::Tick { now_ms: 10_000 }).unwrap();
    let responded: Vec<Ticket> = effects
        .iter()
        .filter_map(|effect| match effect {
            Effect::Respond { ticket, .. } => Some(*ticket),
            _ => None,
        })
        .collect();
    assert_eq!(responded, [2]);
}

#[test]
fn writes_contained_in_a_snapshot_get_their_responses_from_it() {
    let mut replica = single_node_leader();
    let add = KvOp::Add {
        key: "n".into(),
        amount: 5,
    };
    let session = |client, sequence| {
        let client = ClientId::Chosen(client);
        Some(Session { client, sequence })
    };
    // The writes are never acknowledged by the disk, so nothing is committed locally.
    let sessions = [session(7, 1), None, session(8, 1)];
    for (ticket, session) in (1..).zip(sessions) {
        let request = Request {
            op: add.clone(),
            session,
            stale: false,
            timeout_ms: None,
        };
        let effects = replica.step(Input::Request { ticket, request }).unwrap();
        let responses = |effect: &Effect| matches!(effect, Effect::Respond { .. });
        assert!(!effects.iter().any(responses));
    }
    // The leader's snapshot contains the first two writes, after other entries.
    let mut machine = Machine::new();
    machine.skip(100);
    for (sequence, session) in (1..).zip(&sessions[..2]) {
        let origin = Some(Origin {
            server: ServerId(1),
            boot: 1,
            sequence,
        });
        let command = Command {
            origin,
            session: *session,
            op: add.clone(),
        };
        machine.apply(100 + sequence, &command);
    }
    let meta = SnapshotMeta {
        index: machine.applied(),
        term: replica.raft().term(),
        ..SnapshotMeta::default()
    };
    let installed = Input::Installed {
        meta,
        machine: Box::new(machine),
        chain: vec![],
    };
    let mut responses = BTreeMap::new();
    for effect in replica.step(installed).unwrap() {
        if let Effect::Respond { ticket, result } = effect {
            responses.insert(ticket, result);
        }
    }
    let response = responses[&1].as_ref().unwrap();
    assert_eq!(
        (response.value.as_deref(), response.index),
        (Some("5"), 101)
    );
    let error = responses[&2].as_ref().unwrap_err();
    assert_eq!((error.code.as_str(), error.definite), ("no-answer", false));
    assert!(
        !responses.contains_key(&3),
        "the third write is still pending"
    );
}

#[test]
fn a_log_left_uncompacted_by_a_crash_is_compacted_at_startup() {
    let entries = (1..=150).map(|index| Entry {
        term: 1,
        index,
        kind: EntryKind::Noop,
        data: Default::default(),
    });
    let meta = SnapshotMeta {
        index: 100,
        term: 1,
        members: Membership::from_voters([ServerId(1)]),
    };
    let restored = RecoveredLog {
        snapshot: meta.clone(),
        entries: entries.collect(),
        ..RecoveredLog::default()
    };
    let tip = FileRef {
        name: String::new(),
        level: chain::FULL,
        base: 0,
        meta,
        root: StateChecksum::default(),
        bytes: 0,
        pages: 0,
        time_ms: 0,
        proved: None,
    };
    let mut machine = Machine::new();
    machine.skip(100);
    let config = Config {
        retention: Retention::Trailing(10),
        ..config()
    };
    let mut replica = Replica::new(config, restored, machine, vec![tip], 2).unwrap();
    let effects = replica.step(Input::Tick { now_ms: 1 }).unwrap();
    let truncation = effects.iter().find_map(|effect| match effect {
        Effect::TruncateLog { first, covered, .. } => Some((*first, *covered)),
        _ => None,
    });
    assert_eq!(truncation, Some((91, 100)));
}
