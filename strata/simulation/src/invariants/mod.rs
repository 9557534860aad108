//! The safety properties that are checked after every step of a server.
//!
//! This file checks election safety, leader completeness and state machine safety (Raft, figure 3), and that leases are
//! exclusive. A bug often violates those only after several more faults, so the submodules check the properties that
//! they depend on: [`log_matching`], [`commitment`], [`promises`], [`abstention`], [`monotonicity`] and [`reads`].
//! [`cuts`] checks all shards together.

mod abstention;
mod commitment;
mod cuts;
mod log_matching;
mod monotonicity;
mod promises;
mod reads;

pub use cuts::Cuts;
pub use log_matching::EntryId;

use abstention::Abstention;
use commitment::Commitment;
use log_matching::LogMatching;
use monotonicity::Monotonicity;
use promises::Promises;
use reads::Reads;
use std::collections::BTreeMap;
use strata::api::Request;
use strata::machine::Command;
use strata::raft::{Message, Raft, Role};
use strata::replica::{Replica, Ticket};
use strata::types::{ClusterId, Index, ServerId, Term};

/// A property that did not hold.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Violation(pub String);

/// The observations so far, across all servers and restarts.
#[derive(Default)]
pub struct Invariants {
    leaders: BTreeMap<Term, ServerId>,
    /// The command at each index, as first applied by any server.
    applied: BTreeMap<Index, Command>,
    /// The term of each index that was committed anywhere.
    committed: BTreeMap<Index, Term>,
    /// The commit index of each server at its last check.
    seen: BTreeMap<ServerId, Index>,
    cluster: Option<ClusterId>,
    logs: LogMatching,
    commitment: Commitment,
    promises: Promises,
    abstention: Abstention,
    monotonicity: Monotonicity,
    reads: Reads,
}

impl Invariants {
    pub fn leaders(&self) -> u64 {
        self.leaders.len() as u64
    }

    /// Records that a server has started, which resets its volatile state.
    pub fn started(&mut self, id: ServerId) {
        self.commitment.started(id);
        self.monotonicity.started(id);
    }

    /// Records that a server has lost its disk.
    pub fn wiped(&mut self, id: ServerId) {
        self.promises.release(id);
        self.abstention.wiped(id, self.commitment.commit());
    }

    /// Records that a server has the disk back that it had lost.
    pub fn remounted(&mut self, id: ServerId) {
        self.promises.release(id);
        self.abstention.remounted(id);
    }

    /// Records a message that a server has sent, whether or not it arrives.
    pub fn sent(&mut self, from: ServerId, to: ServerId, message: &Message) {
        self.promises.record(from, to, message);
        self.abstention.record(from, message);
    }

    /// Records the arrival of a client's request.
    pub fn requested(&mut self, ticket: Ticket, request: &Request) {
        self.reads.record(ticket, request, self.commitment.commit());
    }

    /// Checks the response to a request. `served` is its index, unless it is an error.
    pub fn check_response(
        &mut self,
        id: ServerId,
        ticket: Ticket,
        served: Option<Index>,
    ) -> Result<(), Violation> {
        self.reads.check(id, ticket, served)
    }

    /// Checks that no leader is elected while an earlier one holds a lease (Raft thesis, 6.4.1). The server must just have
    /// read its clock.
    pub fn check_lease(&self, raft: &Raft) -> Result<(), Violation> {
        match self.leaders.last_key_value() {
            Some((&term, leader)) if term > raft.term() && raft.holds_lease() => {
                Err(Violation(format!(
                    "{} holds a lease in term {}, although {leader} was elected in term {term}",
                    raft.id(),
                    raft.term()
                )))
            }
            _ => Ok(()),
        }
    }

    /// Checks a server after a step. `durable` is the last entry that it has synced.
    pub fn check(&mut self, replica: &mut Replica, durable: EntryId) -> Result<(), Violation> {
        let raft = replica.raft();
        let (id, term, commit) = (raft.id(), raft.term(), raft.commit());
        self.monotonicity
            .check(id, monotonicity::Indexes::from_replica(replica))?;
        self.logs.check(raft)?;
        self.promises
            .check(id, term, raft.vote(), raft.last_index())?;
        self.abstention.check(id, raft.last_index())?;
        self.commitment.check(raft, durable, &self.logs)?;
        if raft.role() == Role::Leader {
            // Election safety: at most one leader in a term.
            let leader = *self.leaders.entry(term).or_insert(id);
            if leader != id {
                return Err(Violation(format!(
                    "{leader} and {id} are both leaders in term {term}"
                )));
            }
            // Leader completeness: the leader has every entry that was committed in earlier terms.
            if let Some((&index, &committed)) =
                self.committed.range(raft.first_index()..).next_back()
                && committed < term
                && raft.term_at(index) != Some(committed)
            {
                return Err(Violation(format!(
                    "{id} is the leader in term {term} but lacks entry {index}, which was committed in term {committed}"
                )));
            }
        }
        // The cluster id is assigned only once.
        if let Some(name) = replica.cluster()
            && name != *self.cluster.get_or_insert(name)
        {
            return Err(Violation(format!(
                "{id} belongs to cluster {name}, but other servers belong to a different one"
            )));
        }
        // Log matching for committed entries: an index has the same term on every server.
        let from = self.seen.get(&id).copied().unwrap_or(0).min(commit) + 1;
        for index in from.max(raft.first_index())..=commit {
            let Some(found) = raft.term_at(index) else {
                continue;
            };
            let first = *self.committed.entry(index).or_insert(found);
            if first != found {
                return Err(Violation(format!(
                    "{id} committed entry {index} with term {found}, but another server committed it with term {first}"
                )));
            }
        }
        self.seen.insert(id, commit);
        // State machine safety: the same command at the same index everywhere.
        for (index, command) in replica.take_applied() {
            let first = self.applied.entry(index).or_insert_with(|| command.clone());
            if *first != command {
                return Err(Violation(format!(
                    "{id} applied {command:?} at index {index}, but another server applied {first:?}"
                )));
            }
        }
        Ok(())
    }
}
