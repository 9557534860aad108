//! Client requests. Each gets exactly one response, at the latest at its deadline.
//!
//! Messages get lost and leaders crash, so a request is retried when the leader changes and after [`RETRY_MS`] without
//! a response. During a short failover, requests wait for the new leader. A write that is proposed twice takes effect
//! once, because the state machine deduplicates by origin and sequence number.

use super::{Ack, Effect, Reads, Replica, Ticket};
use crate::api::limits::MAX_RESPONSE_BYTES;
use crate::api::{ApiError, ApiResponse, KvOp, Request};
use crate::machine::{Applied, Command, Origin, Refusal};
use crate::raft::{InvariantViolation, Proposed};
use crate::types::{Index, ServerId, Term};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Default and maximum timeout of a request.
pub const MAX_TIMEOUT_MS: u64 = 5_000;

/// A request is retried after this long without a response.
const RETRY_MS: u64 = 1_000;

/// The error message for a transfer with insufficient funds.
pub const INSUFFICIENT_FUNDS: &str = "`from` holds less than `amount`";

/// Pending requests, by sequence number or read ID.
type PendingRequests = BTreeMap<u64, Pending>;

#[derive(Default)]
pub struct Requests {
    /// The term and leader to which the pending requests were sent.
    sent_to: Option<(Term, ServerId)>,
    /// Whether some requests are unsent and waiting for a leader, which may be the same as before.
    has_unsent: bool,
    /// When the pending requests were last checked for retries.
    checked_ms: u64,
    /// Sequence numbers of the last write and the last read. Writes have their own sequence, with as few gaps as
    /// possible, because the state machine has to remember the gaps.
    last_write: u64,
    last_read: u64,
    /// Writes by the sequence of their command.
    writes: PendingRequests,
    /// Reads by ID, until the leader returns an index.
    reads: PendingRequests,
    /// Reads that wait for this index to be applied.
    admitted: BTreeMap<Index, Vec<Pending>>,
}

pub struct Pending {
    ticket: Ticket,
    deadline_ms: u64,
    sent_ms: u64,
    /// Whether the request was sent to any leader. If not, it definitely had no effect.
    sent: bool,
    kind: RequestKind,
}

enum RequestKind {
    /// A read-only operation.
    Read(KvOp),
    /// The encoded command.
    Write(Arc<[u8]>),
}

impl Requests {
    #[cfg(test)]
    pub fn waiting(&self) -> usize {
        self.writes.len() + self.reads.len() + self.admitted.values().map(Vec::len).sum::<usize>()
    }

    /// Returns whether a local client is waiting for a write.
    pub(crate) fn awaits_writes(&self) -> bool {
        !self.writes.is_empty()
    }

    /// Drops these requests without responding to them or retrying them.
    pub(crate) fn forget(&mut self, tickets: &BTreeSet<Ticket>) {
        let should_keep = |pending: &Pending| !tickets.contains(&pending.ticket);
        self.writes.retain(|_, pending| should_keep(pending));
        self.reads.retain(|_, pending| should_keep(pending));
        self.admitted.retain(|_, waiting| {
            waiting.retain(should_keep);
            !waiting.is_empty()
        });
    }
}

impl Replica {
    pub(super) fn receive_request(
        &mut self,
        ticket: Ticket,
        request: Request,
    ) -> Result<(), InvariantViolation> {
        let timeout_ms = request
            .timeout_ms
            .unwrap_or(MAX_TIMEOUT_MS)
            .min(MAX_TIMEOUT_MS);
        let (sent_ms, deadline_ms) = (self.now_ms, self.now_ms + timeout_ms);
        let pending = |sent, kind| Pending {
            ticket,
            deadline_ms,
            sent_ms,
            sent,
            kind,
        };
        match request.op {
            op if op.is_read_only() => {
                if request.stale || self.config.reads == Reads::Local {
                    self.serve_read(ticket, &op);
                    return Ok(());
                }
                self.requests.last_read += 1;
                let id = self.read_id(self.requests.last_read);
                let sent = self.raft.read(id);
                if sent || self.expects_leader() {
                    self.requests.has_unsent |= !sent;
                    let pending = pending(sent, RequestKind::Read(op));
                    self.requests.reads.insert(id, pending);
                } else {
                    self.refuse(ticket);
                }
            }
            _ if self.leader_is_overloaded() => {
                let message = "checkpoints do not keep up with the writes";
                self.fail(ticket, "overloaded", true, message);
            }
            op => {
                let sequence = self.requests.last_write + 1;
                let origin = Origin {
                    server: self.raft.id(),
                    boot: self.boot,
                    sequence,
                };
                let command = Command {
                    origin: Some(origin),
                    session: request.session,
                    op,
                };
                let data: Arc<[u8]> = command.encode().into();
                let proposed = self.raft.propose(data.clone())?;
                match proposed {
                    Proposed::NoLeader if !self.expects_leader() => self.refuse(ticket),
                    Proposed::Transferring if !self.spread.in_progress => {
                        let message = "a leadership transfer is in progress";
                        self.fail(ticket, "transferring", true, message);
                    }
                    Proposed::Appended(index) if self.config.ack == Ack::Leader => {
                        self.requests.last_write = sequence;
                        let predicted = self.machine.evaluate(index, &command.op);
                        self.send_response(ticket, result(&command.op, predicted));
                    }
                    _ => {
                        let sent = is_sent(proposed);
                        self.requests.last_write = sequence;
                        self.requests.has_unsent |= !sent;
                        let pending = pending(sent, RequestKind::Write(data));
                        self.requests.writes.insert(sequence, pending);
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns whether a leader is expected soon, so that requests may wait for it.
    fn expects_leader(&self) -> bool {
        self.spread.in_progress || self.raft.expects_leader()
    }

    /// Returns a read ID that differs from those of earlier boots, whose responses may still be in flight.
    fn read_id(&self, sequence: u64) -> u64 {
        self.boot.wrapping_mul(1 << 24).wrapping_add(sequence)
    }

    /// Responds to the client if the applied command originated on this server.
    pub(super) fn respond_to_write(&mut self, command: &Command, applied: &Applied) {
        if let Some(origin) = &command.origin
            && (origin.server, origin.boot) == (self.raft.id(), self.boot)
            && let Some(pending) = self.requests.writes.remove(&origin.sequence)
        {
            self.send_response(pending.ticket, result(&command.op, applied.clone()));
        }
    }

    /// Responds to pending writes that an installed snapshot already contains. They will not be applied again, so the
    /// responses come from the results recorded in the state.
    pub(super) fn respond_to_writes_in_snapshot(&mut self) -> Result<(), InvariantViolation> {
        for (sequence, pending) in std::mem::take(&mut self.requests.writes) {
            let RequestKind::Write(data) = &pending.kind else {
                unreachable!("reads wait elsewhere");
            };
            let command = Command::decode(data).map_err(|error| {
                InvariantViolation(format!("write {sequence} of a client: {error}"))
            })?;
            let Some(applied) = self.machine.recall(&command) else {
                self.requests.writes.insert(sequence, pending);
                continue;
            };
            let response = match applied {
                Applied::Duplicate if command.session.is_none() => Err(self.error(
                    "no-answer",
                    false,
                    "this server was behind and installed a snapshot, which does not record the result of the write",
                )),
                applied => result(&command.op, applied),
            };
            self.send_response(pending.ticket, response);
        }
        Ok(())
    }

    pub(super) fn admit_read(&mut self, id: u64, index: Index) {
        if let Some(pending) = self.requests.reads.remove(&id) {
            self.requests
                .admitted
                .entry(index)
                .or_default()
                .push(pending);
        }
    }

    pub(super) fn serve_ready_reads(&mut self) {
        while let Some(entry) = self.requests.admitted.first_entry() {
            if *entry.key() > self.machine.applied() {
                return;
            }
            for pending in entry.remove() {
                if let RequestKind::Read(op) = &pending.kind {
                    self.serve_read(pending.ticket, op);
                }
            }
        }
    }

    /// Serves a read from the current state.
    fn serve_read(&mut self, ticket: Ticket, op: &KvOp) {
        let index = self.machine.applied();
        let response = match op {
            KvOp::Get { key } => Ok(ApiResponse {
                value: self.machine.get(key).map(|value| value.into_owned()),
                index,
                ..ApiResponse::default()
            }),
            KvOp::Scan(scan) => {
                let (entries, next) = self.machine.scan(scan, MAX_RESPONSE_BYTES);
                Ok(ApiResponse {
                    index,
                    entries: Some(entries),
                    next,
                    ..ApiResponse::default()
                })
            }
            // A read-only transaction.
            op => result(op, self.machine.evaluate(index, op)),
        };
        self.send_response(ticket, response);
    }

    pub(super) fn expire_requests(&mut self) {
        let now_ms = self.now_ms;
        // No leader appeared within the expected time.
        let is_leaderless = self.raft.leader().is_none() && !self.expects_leader();
        let is_expired = |pending: &mut Pending| {
            pending.deadline_ms <= now_ms || (is_leaderless && !pending.sent)
        };
        let requests = &mut self.requests;
        let mut expired = Vec::new();
        for waiting in [&mut requests.writes, &mut requests.reads] {
            let waiting = waiting.extract_if(.., |_, pending| is_expired(pending));
            expired.extend(waiting.map(|(_, pending)| pending));
        }
        for waiting in requests.admitted.values_mut() {
            expired.extend(waiting.extract_if(.., is_expired));
        }
        requests.admitted.retain(|_, waiting| !waiting.is_empty());
        for pending in expired {
            let (definite, message) = match pending.kind {
                RequestKind::Write(_) if !pending.sent => {
                    self.refuse(pending.ticket);
                    continue;
                }
                RequestKind::Write(_) => {
                    (false, "not committed in time; it may still be committed")
                }
                RequestKind::Read(_) => (true, "no leader confirmed the read in time"),
            };
            self.fail(pending.ticket, "timeout", definite, message);
        }
    }

    /// Retries requests that may have been lost in transit or in a leader change. Returns whether there were any.
    pub(super) fn retry_requests(&mut self) -> Result<bool, InvariantViolation> {
        let Some(leader) = self.raft.leader() else {
            return Ok(false);
        };
        let target = Some((self.raft.term(), leader));
        let changed = self.requests.sent_to != target;
        let has_unsent = std::mem::take(&mut self.requests.has_unsent);
        if !changed && !has_unsent && self.now_ms < self.requests.checked_ms + RETRY_MS / 10 {
            return Ok(false);
        }
        self.requests.checked_ms = self.now_ms;
        self.requests.sent_to = target;
        let now_ms = self.now_ms;
        let waiting = self
            .requests
            .writes
            .iter_mut()
            .chain(self.requests.reads.iter_mut());
        let mut retried = false;
        for (&id, pending) in waiting {
            if changed || !pending.sent || now_ms.saturating_sub(pending.sent_ms) >= RETRY_MS {
                pending.sent_ms = now_ms;
                // If this attempt is lost too, a later call retries it.
                pending.sent |= match &pending.kind {
                    RequestKind::Read(_) => self.raft.read(id),
                    RequestKind::Write(data) => is_sent(self.raft.propose(data.clone())?),
                };
                self.requests.has_unsent |= !pending.sent;
                retried = true;
            }
        }
        Ok(retried)
    }

    fn refuse(&mut self, ticket: Ticket) {
        self.fail(ticket, "no-leader", true, "no leader is known");
    }

    pub(super) fn error(&self, code: &str, definite: bool, message: &str) -> ApiError {
        ApiError {
            leader: self.raft.leader().map(|leader| leader.to_string()),
            ..ApiError::new(code, definite, message)
        }
    }

    pub(super) fn fail(&mut self, ticket: Ticket, code: &str, definite: bool, message: &str) {
        let error = self.error(code, definite, message);
        self.send_response(ticket, Err(error));
    }

    pub(super) fn send_response(
        &mut self,
        ticket: Ticket,
        mut result: Result<ApiResponse, ApiError>,
    ) {
        if let Ok(response) = &mut result {
            response.snapshot = self.machine.cut().snapshot;
        }
        self.effects.push(Effect::Respond { ticket, result });
    }
}

fn is_sent(proposed: Proposed) -> bool {
    matches!(proposed, Proposed::Appended(_) | Proposed::Forwarded)
}

fn result(op: &KvOp, applied: Applied) -> Result<ApiResponse, ApiError> {
    let refused = |code, definite, message: String| Err(ApiError::new(code, definite, message));
    match applied {
        Applied::Done { index } => Ok(ApiResponse {
            index,
            registered: matches!(op, KvOp::Register).then_some(index),
            ..ApiResponse::default()
        }),
        Applied::Sum { index, sum } => Ok(ApiResponse {
            value: Some(sum.to_string()),
            index,
            ..ApiResponse::default()
        }),
        Applied::Steps { index, given } => Ok(ApiResponse {
            index,
            steps: Some(given),
            ..ApiResponse::default()
        }),
        Applied::Mismatch { found } => {
            let message = match found {
                Some(_) => "the key holds another value",
                None => "the key is absent",
            };
            refused("cas-mismatch", true, message.into())
        }
        Applied::Unmet { condition } => {
            let message = match op {
                KvOp::Transfer { .. } => INSUFFICIENT_FUNDS.to_owned(),
                _ => format!("if[{condition}] does not hold"),
            };
            refused("condition-failed", true, message)
        }
        Applied::Refused { step, why } => {
            let code = match why {
                Refusal::NotANumber => "not-a-number",
                Refusal::Overflow => "overflow",
                Refusal::TooLong | Refusal::ResponseTooLong => "too-large",
            };
            let message = match step {
                Some(step) => format!("steps[{step}]: {why}"),
                None => why.to_string(),
            };
            refused(code, true, message)
        }
        Applied::Duplicate => {
            let message = "the session has moved on to a later request, or has expired; this request was \
                           not applied now, but may have been applied earlier";
            refused("superseded", false, message.into())
        }
    }
}
