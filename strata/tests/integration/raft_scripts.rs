//! Golden scripts for the Raft core. Each file in `tests/raft` is a sequence of commands and their expected output.
//!
//! A block consists of commands, `---`, the expected output and an empty line. The commands are:
//!
//! - `cluster N [lease]`: start N servers, optionally with 70 ms leases, and silently let them become founders.
//! - `empty nX N`: start or restart a server on an empty disk, configured for a cluster of N servers.
//! - `join nX`: start a server that waits to be added.
//! - `tick nX T`: run T ticks of 10 ms.
//! - `elect nX`: tick until the server requests votes, then deliver.
//! - `deliver`: deliver all messages in flight, and those that they cause.
//! - `cut nX`, `cut nX->nY`, `mend`: isolate a server, cut one link, heal all links.
//! - `lose`: drop all messages in flight.
//! - `again`: deliver the last delivered messages a second time.
//! - `propose nX TEXT`, `read nX ID`: make a client request.
//! - `compact nX INDEX`: take a checkpoint at INDEX and keep no trailing entries.
//! - `hold nX`, `store nX`: stall the server's disk, and complete the stalled writes.
//! - `status`, `members`: print each server's state or membership.
//! - `change nX add|learner|promote|remove nY`, `change nX replace nY nZ`: change the membership.
//! - `transfer nX [nY]`: transfer leadership.
//! - `pause nX MS`: advance the server's clock without ticks.
//! - `crash nX`, `restart nX [losing INDEX]`: crash a server, and restart it from its stored state, optionally without
//!   the entries from INDEX on.
//! - `append nX->nY term T after I@T I@T ... commit C`: inject a forged message.
//!
//! A server that reaches an impossible state prints the error and stops.
//!
//! `STRATA_SCRIPTS=write cargo test -p strata --test integration raft_scripts` rewrites the files with the current output. Review
//! the diff before committing it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write;
use std::path::Path;
use strata::raft::{
    AdmissionMessage, AppendResult, Batch, Change, ChunkData, Config, InvariantViolation, Message,
    Raft, RecoveredLog, Role, TransferConfig, TransferResult,
};
use strata::types::{
    Entry, EntryKind, Index, Membership, ServerId, SnapshotMeta, StateChecksum, Term,
};

type Sent = (ServerId, ServerId, Message);

#[derive(Default)]
struct Cluster {
    servers: BTreeMap<ServerId, Raft>,
    /// The entries that each server has applied, as text.
    applied: BTreeMap<ServerId, BTreeMap<Index, String>>,
    network: VecDeque<Sent>,
    delivered: Vec<Sent>,
    cut: BTreeSet<(ServerId, ServerId)>,
    /// Servers whose disk is stalled, and their pending writes.
    held: BTreeMap<ServerId, Vec<Batch>>,
    disks: BTreeMap<ServerId, RecoveredLog>,
    /// Each server's clock.
    clocks: BTreeMap<ServerId, u64>,
    lease_ms: Option<u64>,
    tickets: u64,
    /// Number of starts of all servers together, which serves as the nonce.
    starts: u64,
    out: String,
}

impl Cluster {
    fn command(&mut self, line: &str) {
        let tokens: Vec<&str> = line.split_whitespace().collect();
        match tokens[..] {
            ["cluster", count] => self.cluster(count.parse().unwrap()),
            ["cluster", count, "lease"] => {
                self.lease_ms = Some(70);
                self.cluster(count.parse().unwrap());
            }
            ["join", server] => self.start(id(server), BTreeSet::new()),
            ["empty", server, count] => {
                let members = (1..=count.parse().unwrap()).map(ServerId);
                self.start(id(server), members.collect());
            }
            ["tick", server, times] => {
                for _ in 0..times.parse::<u32>().unwrap() {
                    self.tick(id(server));
                }
            }
            ["elect", server] => {
                for _ in 0..50 {
                    if self.servers[&id(server)].role() != Role::Follower {
                        break;
                    }
                    self.tick(id(server));
                }
                self.deliver();
            }
            ["pause", server, millis] => {
                *self.clocks.get_mut(&id(server)).unwrap() += millis.parse::<u64>().unwrap();
            }
            ["change", server, ref what @ ..] => self.change(id(server), what),
            ["transfer", server, ref to @ ..] => {
                self.tickets += 1;
                let ticket = self.tickets;
                let to = to.first().map(|to| id(to));
                self.act(id(server), |raft, out| {
                    match raft.transfer(ticket, to) {
                        Ok(to) => writeln!(out, "{server} hands over to {to}").unwrap(),
                        Err(refused) => writeln!(out, "{server} refused: {refused}").unwrap(),
                    }
                    Ok(())
                });
            }
            ["members"] => self.members(),
            ["crash", server] => {
                self.servers.remove(&id(server));
                self.held.remove(&id(server));
            }
            ["restart", server] => self.restart(id(server), Index::MAX),
            ["restart", server, "losing", index] => {
                self.restart(id(server), index.parse().unwrap());
            }
            [
                "append",
                link,
                "term",
                term,
                "after",
                prev,
                ref entries @ ..,
                "commit",
                commit,
            ] => {
                let (from, to) = link.split_once("->").unwrap();
                let entries = entries.iter().map(|entry| {
                    let (index, term) = position(entry);
                    Entry {
                        term,
                        index,
                        kind: EntryKind::Command,
                        data: [].into(),
                    }
                });
                let (prev_index, prev_term) = position(prev);
                let message = Message::Append {
                    term: term.parse().unwrap(),
                    prev_index,
                    prev_term,
                    entries: entries.collect(),
                    commit: commit.parse().unwrap(),
                };
                self.network.push_back((id(from), id(to), message));
            }
            ["deliver"] => self.deliver(),
            ["again"] => {
                self.network.extend(self.delivered.clone());
                self.deliver();
            }
            ["lose"] => self.network.clear(),
            ["mend"] => self.cut.clear(),
            ["cut", link] => match link.split_once("->") {
                Some((from, to)) => drop(self.cut.insert((id(from), id(to)))),
                None => {
                    for &other in self.servers.keys() {
                        self.cut.insert((id(link), other));
                        self.cut.insert((other, id(link)));
                    }
                }
            },
            ["propose", server, text] => {
                self.act(id(server), |raft, out| {
                    let proposed = raft.propose(text.as_bytes().into())?;
                    writeln!(out, "{server} {proposed:?}").unwrap();
                    Ok(())
                });
            }
            ["read", server, number] => self.act(id(server), |raft, out| {
                let sent = raft.read(number.parse().unwrap());
                let what = if sent { "asked" } else { "refused" };
                writeln!(out, "{server} read {what}").unwrap();
                Ok(())
            }),
            ["compact", server, index] => {
                let index = index.parse().unwrap();
                let raft = &self.servers[&id(server)];
                let meta = SnapshotMeta {
                    index,
                    term: raft.term_at(index).expect("an entry that is kept"),
                    members: raft.members_at(index),
                };
                self.disks.get_mut(&id(server)).unwrap().snapshot = meta.clone();
                self.act(id(server), |raft, _| {
                    raft.checkpointed(meta, index);
                    Ok(())
                });
            }
            ["hold", server] => drop(self.held.insert(id(server), Vec::new())),
            ["store", server] => {
                let batches = self.held.remove(&id(server)).unwrap();
                let sequence = batches.last().map_or(0, |batch| batch.sequence);
                for batch in batches {
                    store(self.disks.get_mut(&id(server)).unwrap(), batch);
                }
                self.act(id(server), |raft, _| raft.stored(sequence));
            }
            ["status"] => self.status(),
            _ => panic!("unknown command {line:?}"),
        }
    }

    fn cluster(&mut self, count: u64) {
        let members: BTreeSet<ServerId> = (1..=count).map(ServerId).collect();
        for &id in &members {
            self.start(id, members.clone());
        }
        let printed = self.out.len();
        self.deliver();
        self.out.truncate(printed);
    }

    fn start(&mut self, id: ServerId, members: BTreeSet<ServerId>) {
        self.disks.insert(id, RecoveredLog::default());
        self.clocks.insert(id, 0);
        self.boot(id, members);
    }

    fn boot(&mut self, id: ServerId, members: BTreeSet<ServerId>) {
        self.starts += 1;
        let config = Config {
            nonce: self.starts,
            ..config(id, members, self.lease_ms)
        };
        let raft = Raft::new(config, self.disks[&id].clone()).unwrap();
        self.servers.insert(id, raft);
        self.applied.insert(id, BTreeMap::new());
        self.act(id, |_, _| Ok(()));
    }

    /// Restarts a server with a wrong initial membership, which it must ignore because it has a log.
    fn restart(&mut self, id: ServerId, losing: Index) {
        let disk = self.disks.get_mut(&id).unwrap();
        disk.entries.retain(|entry| entry.index < losing);
        self.boot(id, BTreeSet::from([id]));
    }

    fn tick(&mut self, id: ServerId) {
        let clock = self.clocks.get_mut(&id).unwrap();
        *clock += 10;
        let now_ms = *clock;
        self.act(id, |raft, _| raft.tick(now_ms));
    }

    fn change(&mut self, server: ServerId, what: &[&str]) {
        let change = match *what {
            ["add", server_name] => Change::Add {
                id: id(server_name),
                address: Some(format!("{server_name}:1")),
            },
            ["learner", server_name] => Change::AddLearner {
                id: id(server_name),
                address: None,
            },
            ["promote", server_name] => Change::Promote {
                id: id(server_name),
            },
            ["remove", server_name] => Change::Remove {
                id: id(server_name),
            },
            ["replace", remove, add] => Change::Replace {
                remove: id(remove),
                add: id(add),
                address: None,
            },
            _ => panic!("unknown change {what:?}"),
        };
        self.tickets += 1;
        let ticket = self.tickets;
        self.act(server, |raft, out| {
            match raft.change(ticket, change)? {
                Ok(()) => writeln!(out, "{server} begins change {ticket}").unwrap(),
                Err(refused) => writeln!(out, "{server} refused: {refused}").unwrap(),
            }
            Ok(())
        });
    }

    fn members(&mut self) {
        for (id, raft) in &self.servers {
            writeln!(self.out, "{id} {}", format_members(raft.members())).unwrap();
        }
    }

    /// Runs an action on a server and processes the resulting output.
    fn act(
        &mut self,
        id: ServerId,
        act: impl FnOnce(&mut Raft, &mut String) -> Result<(), InvariantViolation>,
    ) {
        let Some(raft) = self.servers.get_mut(&id) else {
            return;
        };
        let outcome = act(raft, &mut self.out).and_then(|()| self.process_ready(id));
        if let Err(impossible) = outcome {
            writeln!(self.out, "{id} stops: {impossible}").unwrap();
            self.servers.remove(&id);
        }
    }

    fn process_ready(&mut self, id: ServerId) -> Result<(), InvariantViolation> {
        loop {
            let raft = self.servers.get_mut(&id).unwrap();
            let ready = raft.ready();
            if ready == Default::default() {
                return Ok(());
            }
            for entry in &ready.apply {
                let text = match entry.kind {
                    EntryKind::Noop => "(noop)".to_owned(),
                    EntryKind::Config => {
                        format_members(&postcard::from_bytes(&entry.data).expect("a membership"))
                    }
                    EntryKind::Command => String::from_utf8_lossy(&entry.data).into_owned(),
                };
                writeln!(self.out, "{id} applies {} {text}", entry.index).unwrap();
                self.applied.get_mut(&id).unwrap().insert(entry.index, text);
            }
            for (number, index) in ready.reads {
                writeln!(self.out, "{id} read {number} at {index}").unwrap();
            }
            for (ticket, outcome) in ready.outcomes {
                writeln!(self.out, "{id} change {ticket}: {outcome:?}").unwrap();
            }
            self.network.extend(
                ready
                    .send
                    .into_iter()
                    .map(|(to, message)| (id, to, message)),
            );
            for to in ready.offers {
                let index = raft.applied();
                let meta = SnapshotMeta {
                    index,
                    term: raft.term_at(index).expect("a term that is known"),
                    members: raft.members_at(index),
                };
                raft.offer(to, meta);
            }
            for request in ready.chunks {
                // A snapshot consists of three 10-byte chunks: up to key a, up to key b, and the rest.
                let reached = match request.from.as_slice() {
                    b"" => Some(b"a".to_vec()),
                    b"a" => Some(b"b".to_vec()),
                    _ => None,
                };
                let chunk = ChunkData {
                    data: vec![0; 10],
                    reached,
                    root: StateChecksum(7),
                };
                raft.chunk_read(&request, Some(chunk));
            }
            for chunk in ready.stage {
                raft.staged(chunk.meta.index, chunk.base, chunk.reached);
            }
            if let Some((meta, _)) = raft.installing().cloned() {
                writeln!(self.out, "{id} installs {}", meta.index).unwrap();
                self.disks.get_mut(&id).unwrap().snapshot = meta.clone();
                raft.installed(meta);
            }
            if let Some(batch) = ready.store {
                match self.held.get_mut(&id) {
                    Some(held) => held.push(batch),
                    None => {
                        let sequence = batch.sequence;
                        store(self.disks.get_mut(&id).unwrap(), batch);
                        raft.stored(sequence)?;
                    }
                }
            }
        }
    }

    fn deliver(&mut self) {
        self.delivered.clear();
        for _ in 0..1_000 {
            let Some((from, to, message)) = self.network.pop_front() else {
                return;
            };
            let lost = self.cut.contains(&(from, to)) || !self.servers.contains_key(&to);
            writeln!(
                self.out,
                "{from}->{to} {}{}",
                describe(&message),
                if lost { "  LOST" } else { "" }
            )
            .unwrap();
            if !lost {
                self.delivered.push((from, to, message.clone()));
                self.act(to, |raft, _| raft.receive(from, message));
            }
        }
        panic!("the servers never stopped sending messages");
    }

    fn status(&mut self) {
        for (id, raft) in &self.servers {
            let leader = raft
                .leader()
                .map_or("nobody".to_owned(), |leader| leader.to_string());
            writeln!(
                self.out,
                "{id} {:?} of term {}, follows {leader}, log {}..={}, commit {}{}",
                raft.role(),
                raft.term(),
                raft.first_index(),
                raft.last_index(),
                raft.commit(),
                if raft.abstains() { ", abstains" } else { "" }
            )
            .unwrap();
        }
    }
}

fn config(id: ServerId, members: BTreeSet<ServerId>, lease_ms: Option<u64>) -> Config {
    Config {
        id,
        members,
        election_ticks: 10,
        heartbeat_ticks: 2,
        // Disables the adaptive election timeout, because scripts rely on fixed tick counts.
        min_timeout_ticks: 10,
        cluster: None,
        lease_ms,
        seed: 1,
        nonce: 0,
        max_append_bytes: 1_000,
        max_inflight_messages: 4,
        max_inflight_bytes: 10_000,
        transfer: TransferConfig {
            chunk_bytes: 10,
            window_bytes: 20,
            bytes_per_tick: None,
            delta: true,
        },
    }
}

fn id(name: &str) -> ServerId {
    ServerId(
        name.trim_start_matches('n')
            .parse()
            .unwrap_or_else(|_| panic!("no server {name:?}")),
    )
}

/// Reads `INDEX@TERM`.
fn position(text: &str) -> (Index, Term) {
    let (index, term) = text.split_once('@').unwrap();
    (index.parse().unwrap(), term.parse().unwrap())
}

fn format_members(members: &Membership) -> String {
    let set = |set: &BTreeSet<ServerId>| -> String {
        let names: Vec<String> = set.iter().map(ServerId::to_string).collect();
        names.join(" ")
    };
    let mut text = format!("voters [{}]", set(&members.voters));
    for (name, ids) in [
        ("outgoing", &members.outgoing),
        ("learners", &members.learners),
    ] {
        if !ids.is_empty() {
            write!(text, ", {name} [{}]", set(ids)).unwrap();
        }
    }
    text
}

/// Writes a batch to the disk.
fn store(disk: &mut RecoveredLog, batch: Batch) {
    if let Some(base) = batch.mark {
        disk.entries.retain(|entry| entry.index > base.0);
        disk.base = base;
    }
    if let Some(first) = batch.entries.first() {
        disk.entries.retain(|entry| entry.index < first.index);
    }
    disk.entries.extend(batch.entries);
    disk.hard_state = batch.hard_state.unwrap_or(disk.hard_state);
}

fn describe(message: &Message) -> String {
    match message {
        Message::VoteRequest {
            term,
            pre,
            transfer,
            last_index,
            last_term,
        } => {
            let kind = match (pre, transfer) {
                (true, _) => "pre-vote?",
                (false, false) => "vote?",
                (false, true) => "vote, handed over?",
            };
            format!("{kind} term {term}, log ends {last_index}@{last_term}")
        }
        Message::VoteReply { term, pre, granted } => {
            let kind = if *pre { "pre-vote" } else { "vote" };
            format!("{kind} {} term {term}", if *granted { "yes" } else { "no" })
        }
        Message::Append {
            term,
            prev_index,
            prev_term,
            entries,
            commit,
        } => {
            let entries: Vec<String> = entries
                .iter()
                .map(|entry| format!("{}@{}", entry.index, entry.term))
                .collect();
            format!(
                "append term {term}, after {prev_index}@{prev_term} [{}], commit {commit}",
                entries.join(" ")
            )
        }
        Message::AppendReply {
            term,
            result: AppendResult::Matched { index },
        } => format!("matched {index} term {term}"),
        Message::AppendReply {
            term,
            result:
                AppendResult::Conflict {
                    at,
                    last,
                    term: hint,
                },
        } => {
            format!("conflict at {at}, try {last}@{hint} term {term}")
        }
        Message::Heartbeat {
            term,
            commit,
            round,
        } => format!("heartbeat term {term}, commit {commit}, round {round}"),
        Message::HeartbeatReply { term, round } => format!("heard term {term}, round {round}"),
        Message::Offer {
            term,
            transfer,
            meta,
            ..
        } => format!("image {transfer}: offer {} term {term}", meta.index),
        Message::Chunk {
            term,
            transfer,
            base,
            from,
            reached,
            ..
        } => format!(
            "image {transfer}: since {base}, keys {}..{} term {term}",
            text(from),
            reached.as_deref().map_or("end".to_owned(), text)
        ),
        Message::TransferReply {
            term,
            transfer,
            result,
        } => match result {
            TransferResult::Want { base, have } => {
                let have: Vec<String> = have
                    .iter()
                    .map(|(key, index)| format!("..{} at {index}", text(key)))
                    .collect();
                format!(
                    "image {transfer}: wanted since {base}, has [{}] term {term}",
                    have.join(", ")
                )
            }
            TransferResult::Reached { key } => format!(
                "image {transfer}: has ..{} term {term}",
                key.as_deref().map_or("end".to_owned(), text)
            ),
            TransferResult::Have { commit } => {
                format!("image {transfer}: has committed {commit} term {term}")
            }
        },
        Message::TimeoutNow { term } => format!("stand now term {term}"),
        Message::Propose { data } => format!("propose {}", String::from_utf8_lossy(data)),
        Message::ReadIndex { id } => format!("read {id}?"),
        Message::ReadIndexReply { id, index } => format!("read {id} at {index}"),
        Message::Admission(message) => match message {
            AdmissionMessage::EmptyQuery { nonce } => format!("empty? nonce {nonce}"),
            AdmissionMessage::EmptyReply { nonce, term } => {
                format!("empty in term {term}, nonce {nonce}")
            }
            AdmissionMessage::Request { nonce } => format!("admit? nonce {nonce}"),
            AdmissionMessage::Grant { nonce, term, index } => {
                format!("admitted at {index} term {term}, nonce {nonce}")
            }
        },
    }
}

fn text(key: &[u8]) -> String {
    String::from_utf8_lossy(key).into_owned()
}

/// Runs a script and returns it with the actual output.
fn run_script(script: &str) -> String {
    let mut world = Cluster::default();
    let mut actual = String::new();
    for block in script.trim().split("\n\n") {
        let commands = block.split("\n---").next().unwrap_or_default();
        for line in commands.lines().filter(|line| !line.starts_with('#')) {
            world.command(line);
        }
        let out = std::mem::take(&mut world.out);
        actual += &format!("{commands}\n---\n{out}\n");
    }
    actual
}

#[test]
fn every_script_produces_its_expected_output() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/raft");
    let mut scripts: Vec<_> = std::fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    scripts.sort();
    assert!(scripts.len() >= 20, "{scripts:?}");
    for path in scripts {
        let expected = std::fs::read_to_string(&path).unwrap();
        let actual = run_script(&expected);
        if std::env::var("STRATA_SCRIPTS").is_ok_and(|mode| mode == "write") {
            std::fs::write(&path, &actual).unwrap();
        } else {
            assert_eq!(expected.trim(), actual.trim(), "{}", path.display());
        }
    }
}

/// A snapshot mark (`Batch::mark`) restarts the stored log at its index. Writing one here would drop later entries that
/// the server has already acknowledged.
#[test]
fn a_snapshot_within_the_log_keeps_the_stored_entries_after_it() {
    let entries = (1..=5).map(|index| Entry {
        term: 1,
        index,
        kind: EntryKind::Command,
        data: b"x".to_vec().into(),
    });
    let stored = RecoveredLog {
        entries: entries.collect(),
        ..RecoveredLog::default()
    };
    let members: BTreeSet<ServerId> = (1..=3).map(ServerId).collect();
    for (index, mark) in [(3, None), (5, Some((5, 1))), (7, Some((7, 1)))] {
        let config = config(ServerId(1), members.clone(), None);
        let mut raft = Raft::new(config, stored.clone()).unwrap();
        raft.installed(SnapshotMeta {
            index,
            term: 1,
            members: Membership::from_voters(members.clone()),
        });
        assert_eq!(raft.ready().store.and_then(|batch| batch.mark), mark);
        assert_eq!(raft.last_index(), index.max(5));
    }
}

/// A quorum check resets which followers count as active. A caller that polls in step with these checks must still find
/// a successor, or a shard would never move to its preferred leader.
#[test]
fn a_responsive_follower_can_always_take_over_and_a_partitioned_one_cannot() {
    let after = |commands: &[&str], ticks: u32| {
        let mut world = Cluster::default();
        ["cluster 3", "elect n1"]
            .iter()
            .chain(commands)
            .for_each(|line| world.command(line));
        for _ in 0..ticks {
            world.command("deliver");
            world.command("tick n1 1");
        }
        let leader = world.servers.get_mut(&ServerId(1)).unwrap();
        (
            leader.could_lead(ServerId(2)),
            leader.transfer(1, None).ok(),
        )
    };
    for ticks in 0..25 {
        assert_eq!(after(&[], ticks), (true, Some(ServerId(2))), "{ticks}");
        assert_eq!(
            after(&["cut n2"], 20 + ticks),
            (false, Some(ServerId(3))),
            "{ticks}"
        );
    }
}
