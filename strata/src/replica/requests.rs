//! Clients' requests, from arrival to answer. Each is answered exactly once, by its deadline at the latest.
//!
//! What was asked of a leader is asked again when another one leads, and after [`ASK_AGAIN_MS`] without an answer:
//! messages get lost and leaders die. Between two leaders that follow each other at once, requests wait. A write that is proposed twice takes effect once, because the machine
//! admits each origin's sequence once.

use super::{Ack, Effect, Reads, Replica, Ticket};
use crate::api::limits::MAX_ANSWER;
use crate::api::{Answer, ApiError, KvOp, Request};
use crate::machine::{Applied, Command, Origin, Refusal};
use crate::raft::{Impossible, Proposed};
use crate::types::{Index, ServerId, Term};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Limit of a request that names none, and of those that name more.
pub const MAX_TIMEOUT_MS: u64 = 5_000;

/// Without an answer for so long, a request is asked again.
const ASK_AGAIN_MS: u64 = 1_000;

/// Why a transfer is refused.
pub const HOLDS_LESS: &str = "`from` holds less than `amount`";

/// Requests under way, by what they wait for.
type Waiting = BTreeMap<u64, Pending>;

#[derive(Default)]
pub struct Requests {
    /// Whom the requests under way were asked of.
    asked: Option<(Term, ServerId)>,
    /// Some of them wait for a leader, who may be the same as before.
    waits: bool,
    /// When it was last looked for requests that took too long.
    looked_ms: u64,
    /// Of the last write and the last read. Writes count for themselves, without gaps where possible: the machine
    /// remembers what is missing in an origin's sequence.
    last_write: u64,
    last_read: u64,
    /// Writes by the sequence of their command.
    writes: Waiting,
    /// Reads by id, until the leader names an index.
    reads: Waiting,
    /// Reads that wait for this index to be applied.
    admitted: BTreeMap<Index, Vec<Pending>>,
}

pub struct Pending {
    ticket: Ticket,
    deadline_ms: u64,
    asked_ms: u64,
    /// Whether any leader was asked: if not, it was certainly not done.
    sent: bool,
    what: Asked,
}

enum Asked {
    /// What only reads.
    Read(KvOp),
    /// The encoded command.
    Write(Arc<[u8]>),
}

impl Requests {
    #[cfg(test)]
    pub fn waiting(&self) -> usize {
        self.writes.len() + self.reads.len() + self.admitted.values().map(Vec::len).sum::<usize>()
    }

    /// Whether a client here waits for a write.
    pub fn awaits_writes(&self) -> bool {
        !self.writes.is_empty()
    }

    /// These are answered to nobody, and not asked again.
    pub fn forget(&mut self, tickets: &BTreeSet<Ticket>) {
        let wanted = |pending: &Pending| !tickets.contains(&pending.ticket);
        self.writes.retain(|_, pending| wanted(pending));
        self.reads.retain(|_, pending| wanted(pending));
        self.admitted.retain(|_, waiting| {
            waiting.retain(wanted);
            !waiting.is_empty()
        });
    }
}

impl Replica {
    pub(super) fn take_request(
        &mut self,
        ticket: Ticket,
        request: Request,
    ) -> Result<(), Impossible> {
        let timeout_ms = request
            .timeout_ms
            .unwrap_or(MAX_TIMEOUT_MS)
            .min(MAX_TIMEOUT_MS);
        let (asked_ms, deadline_ms) = (self.now_ms, self.now_ms + timeout_ms);
        let pending = |sent, what| Pending {
            ticket,
            deadline_ms,
            asked_ms,
            sent,
            what,
        };
        match request.op {
            op if op.is_read_only() => {
                if request.stale || self.config.reads == Reads::Local {
                    self.answer_read(ticket, &op);
                    return Ok(());
                }
                self.requests.last_read += 1;
                let id = self.read_id(self.requests.last_read);
                let sent = self.raft.read(id);
                if sent || self.expects_leader() {
                    self.requests.waits |= !sent;
                    let pending = pending(sent, Asked::Read(op));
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
                    Proposed::Transferring if !self.spread.under_way => {
                        let message = "the leadership is being handed over";
                        self.fail(ticket, "transferring", true, message);
                    }
                    Proposed::Appended(index) if self.config.ack == Ack::Leader => {
                        self.requests.last_write = sequence;
                        let foreseen = self.machine.foresee(index, &command.op);
                        self.answer(ticket, result(&command.op, foreseen));
                    }
                    _ => {
                        let sent = is_sent(proposed);
                        self.requests.last_write = sequence;
                        self.requests.waits |= !sent;
                        let pending = pending(sent, Asked::Write(data));
                        self.requests.writes.insert(sequence, pending);
                    }
                }
            }
        }
        Ok(())
    }

    /// Whether requests may wait for a leader, as there will be one soon.
    fn expects_leader(&self) -> bool {
        self.spread.under_way || self.raft.expects_leader()
    }

    /// Ids must differ from those of earlier boots, whose answers may still be under way.
    fn read_id(&self, sequence: u64) -> u64 {
        self.boot.wrapping_mul(1 << 24).wrapping_add(sequence)
    }

    /// A command was applied here: if it came from a client of this server, the client learns it.
    pub(super) fn answer_write(&mut self, command: &Command, applied: &Applied) {
        if let Some(origin) = &command.origin
            && (origin.server, origin.boot) == (self.raft.id(), self.boot)
            && let Some(pending) = self.requests.writes.remove(&origin.sequence)
        {
            self.answer(pending.ticket, result(&command.op, applied.clone()));
        }
    }

    /// The state was replaced by one that may hold writes of this server's clients. It will not apply them again, so they
    /// are answered from what it remembers.
    pub(super) fn answer_writes_of_image(&mut self) -> Result<(), Impossible> {
        for (sequence, pending) in std::mem::take(&mut self.requests.writes) {
            let Asked::Write(data) = &pending.what else {
                unreachable!("reads wait elsewhere");
            };
            let command = Command::decode(data)
                .map_err(|error| Impossible(format!("write {sequence} of a client: {error}")))?;
            let Some(applied) = self.machine.recall(&command) else {
                self.requests.writes.insert(sequence, pending);
                continue;
            };
            let answer = match applied {
                Applied::Duplicate if command.session.is_none() => Err(self.error(
                    "no-answer",
                    false,
                    "this server was behind and got a newer state, which does not tell what became of the write",
                )),
                applied => result(&command.op, applied),
            };
            self.answer(pending.ticket, answer);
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

    pub(super) fn answer_reads(&mut self) {
        while let Some(entry) = self.requests.admitted.first_entry() {
            if *entry.key() > self.machine.applied() {
                return;
            }
            for pending in entry.remove() {
                if let Asked::Read(op) = &pending.what {
                    self.answer_read(pending.ticket, op);
                }
            }
        }
    }

    /// Answers from the state as it is.
    fn answer_read(&mut self, ticket: Ticket, op: &KvOp) {
        let index = self.machine.applied();
        let answer = match op {
            KvOp::Get { key } => Ok(Answer {
                value: self.machine.get(key).map(|value| value.into_owned()),
                index,
                ..Answer::default()
            }),
            KvOp::Scan(scan) => {
                let (entries, next) = self.machine.scan(scan, MAX_ANSWER);
                Ok(Answer {
                    index,
                    entries: Some(entries),
                    next,
                    ..Answer::default()
                })
            }
            // A transaction that only reads.
            op => result(op, self.machine.foresee(index, op)),
        };
        self.answer(ticket, answer);
    }

    pub(super) fn expire_requests(&mut self) {
        let now_ms = self.now_ms;
        // No leader came as soon as was expected.
        let alone = self.raft.leader().is_none() && !self.expects_leader();
        let is_late =
            |pending: &mut Pending| pending.deadline_ms <= now_ms || (alone && !pending.sent);
        let requests = &mut self.requests;
        let mut late = Vec::new();
        for waiting in [&mut requests.writes, &mut requests.reads] {
            let waiting = waiting.extract_if(.., |_, pending| is_late(pending));
            late.extend(waiting.map(|(_, pending)| pending));
        }
        for waiting in requests.admitted.values_mut() {
            late.extend(waiting.extract_if(.., is_late));
        }
        requests.admitted.retain(|_, waiting| !waiting.is_empty());
        for pending in late {
            let (definite, message) = match pending.what {
                Asked::Write(_) if !pending.sent => {
                    self.refuse(pending.ticket);
                    continue;
                }
                Asked::Write(_) => (false, "not committed in time; it may yet be"),
                Asked::Read(_) => (true, "no leader confirmed the read in time"),
            };
            self.fail(pending.ticket, "timeout", definite, message);
        }
    }

    /// Asks again what a leader that is gone, or a lost message, may have left unanswered.
    pub(super) fn ask_again(&mut self) -> Result<bool, Impossible> {
        let Some(leader) = self.raft.leader() else {
            return Ok(false);
        };
        let whom = Some((self.raft.term(), leader));
        let changed = self.requests.asked != whom;
        let waits = std::mem::take(&mut self.requests.waits);
        if !changed && !waits && self.now_ms < self.requests.looked_ms + ASK_AGAIN_MS / 10 {
            return Ok(false);
        }
        self.requests.looked_ms = self.now_ms;
        self.requests.asked = whom;
        let now_ms = self.now_ms;
        let waiting = self
            .requests
            .writes
            .iter_mut()
            .chain(self.requests.reads.iter_mut());
        let mut again = false;
        for (&id, pending) in waiting {
            if changed || !pending.sent || now_ms.saturating_sub(pending.asked_ms) >= ASK_AGAIN_MS {
                pending.asked_ms = now_ms;
                // Whether it reaches the leader shows in the answer, or in the next turn here.
                pending.sent |= match &pending.what {
                    Asked::Read(_) => self.raft.read(id),
                    Asked::Write(data) => is_sent(self.raft.propose(data.clone())?),
                };
                self.requests.waits |= !pending.sent;
                again = true;
            }
        }
        Ok(again)
    }

    fn refuse(&mut self, ticket: Ticket) {
        self.fail(ticket, "no-leader", true, "no server is known to lead");
    }

    pub(super) fn error(&self, code: &str, definite: bool, message: &str) -> ApiError {
        ApiError {
            leader: self.raft.leader().map(|leader| leader.to_string()),
            ..ApiError::new(code, definite, message)
        }
    }

    pub(super) fn fail(&mut self, ticket: Ticket, code: &str, definite: bool, message: &str) {
        let error = self.error(code, definite, message);
        self.answer(ticket, Err(error));
    }

    pub(super) fn answer(&mut self, ticket: Ticket, mut result: Result<Answer, ApiError>) {
        if let Ok(answer) = &mut result {
            answer.snapshot = self.machine.cut().snapshot;
        }
        self.effects.push(Effect::Answer { ticket, result });
    }
}

fn is_sent(proposed: Proposed) -> bool {
    matches!(proposed, Proposed::Appended(_) | Proposed::Forwarded)
}

fn result(op: &KvOp, applied: Applied) -> Result<Answer, ApiError> {
    let refused = |code, definite, message: String| Err(ApiError::new(code, definite, message));
    match applied {
        Applied::Done { index } => Ok(Answer {
            index,
            registered: matches!(op, KvOp::Register).then_some(index),
            ..Answer::default()
        }),
        Applied::Sum { index, sum } => Ok(Answer {
            value: Some(sum.to_string()),
            index,
            ..Answer::default()
        }),
        Applied::Steps { index, given } => Ok(Answer {
            index,
            steps: Some(given),
            ..Answer::default()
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
                KvOp::Transfer { .. } => HOLDS_LESS.to_owned(),
                _ => format!("if[{condition}] does not hold"),
            };
            refused("condition-failed", true, message)
        }
        Applied::Refused { step, why } => {
            let code = match why {
                Refusal::NotANumber => "not-a-number",
                Refusal::Overflow => "overflow",
                Refusal::TooLong | Refusal::AnswerTooLong => "too-large",
            };
            let message = match step {
                Some(step) => format!("steps[{step}]: {why}"),
                None => why.to_string(),
            };
            refused(code, true, message)
        }
        Applied::Duplicate => {
            let message = "the session has gone on to a later request, or is not remembered any more; this request was \
                           not applied now, and may have been before";
            refused("superseded", false, message.into())
        }
    }
}
