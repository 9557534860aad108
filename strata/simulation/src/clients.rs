//! The default simulated clients, and the checks on their results.
//!
//! Each client has one operation in flight. Reads, writes and cas on a few registers are checked for linearizability.
//! Appends of unique values to lists reveal lost and duplicated writes. Large values under many keys make the state
//! span many pages. Transactions move amounts between [`accounts`](super::accounts).

use super::accounts::{self, Accounts};
use super::invariants::Violation;
use super::load::Load;
use checker::linearizability::Linearizable;
use checker::{
    Budget, Checker, Event, History, Key, Op, Phase, ProcessId, Reason, Ret, Validity, Value,
};
use std::collections::BTreeMap;
use std::time::Duration;
use strata::api::{ApiError, ApiResponse, ClientId, KvOp, Request, Session};
use strata::machine::Machine;
use strata::replica::Ticket;
use strata::types::ServerId;

const REGISTERS: u64 = 2;
const LISTS: u64 = 4;
const TIMEOUT_MS: u64 = 1_500;

#[derive(Default)]
pub struct Clients {
    clients: Vec<Client>,
    waiting: BTreeMap<Ticket, Waiting>,
    next_ticket: Ticket,
    next_process: u64,
    next_value: i64,
    events: Vec<Event>,
    appends: BTreeMap<i64, Append>,
    accounts: Accounts,
    acknowledged: u64,
}

struct Client {
    process: ProcessId,
    session: u64,
    sequence: u64,
    /// The server that received the last request.
    server: ServerId,
    /// An append with an indefinite outcome, which the client may retry within its session.
    retryable: Option<PendingOp>,
}

struct Waiting {
    client: usize,
    server: ServerId,
    pending: PendingOp,
}

struct PendingOp {
    op: KvOp,
    session: Option<Session>,
    purpose: Purpose,
}

/// The check that a request's response belongs to.
enum Purpose {
    Register(Op),
    /// The append of this value.
    Append(i64),
    Accounts(accounts::Request),
    Unchecked,
}

struct Append {
    list: u64,
    outcome: AppendOutcome,
    was_retried: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum AppendOutcome {
    Unknown,
    Acknowledged,
    Refused,
}

impl Clients {
    pub fn new(count: u64) -> Self {
        let client = |number: u64| Client {
            process: ProcessId(number),
            session: number + 1,
            sequence: 0,
            server: ServerId(1 + number % 3),
            retryable: None,
        };
        Self {
            clients: (0..count).map(client).collect(),
            next_ticket: 1,
            next_process: count,
            next_value: 1,
            ..Self::default()
        }
    }
}

impl Load for Clients {
    fn clients(&self) -> usize {
        self.clients.len()
    }

    fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    fn is_idle(&self, client: usize) -> bool {
        !self
            .waiting
            .values()
            .any(|waiting| waiting.client == client)
    }

    fn ask(
        &mut self,
        client: usize,
        servers: &[ServerId],
        now_ms: u64,
        draw: &mut dyn FnMut(u64) -> u64,
    ) -> Option<(ServerId, Ticket, Request)> {
        if draw(4) == 0 {
            self.clients[client].server = servers[draw(servers.len() as u64) as usize];
        }
        let server = self.clients[client].server;
        let pending = match self.clients[client].retryable.take() {
            Some(retryable) if draw(4) > 0 => {
                // However often it is retried, it must take effect at most once.
                if let Purpose::Append(value) = retryable.purpose {
                    self.appends
                        .get_mut(&value)
                        .expect("the append was recorded")
                        .was_retried = true;
                }
                retryable
            }
            _ => self.next_pending_op(client, now_ms, draw),
        };
        let request = Request {
            op: pending.op.clone(),
            session: pending.session,
            stale: false,
            timeout_ms: Some(TIMEOUT_MS),
        };
        let ticket = self.next_ticket;
        self.next_ticket += 1;
        let waiting = Waiting {
            client,
            server,
            pending,
        };
        self.waiting.insert(ticket, waiting);
        Some((server, ticket, request))
    }

    fn answered(&mut self, ticket: Ticket, result: Result<ApiResponse, ApiError>, now_ms: u64) {
        let Some(waiting) = self.waiting.remove(&ticket) else {
            return;
        };
        let Waiting {
            client, pending, ..
        } = waiting;
        if let Purpose::Accounts(request) = pending.purpose {
            self.accounts.on_response(request, &result);
        }
        let definite = result.as_ref().err().map(|error| error.definite);
        if definite.is_none() {
            self.acknowledged += 1;
        }
        if let Purpose::Append(value) = pending.purpose
            && let Some(append) = self.appends.get_mut(&value)
        {
            append.outcome = match (definite, append.was_retried) {
                (None, _) => AppendOutcome::Acknowledged,
                (Some(true), false) => AppendOutcome::Refused,
                // An earlier attempt may still take effect.
                (Some(true), true) | (Some(false), _) => AppendOutcome::Unknown,
            };
            if append.outcome == AppendOutcome::Unknown && pending.session.is_some() {
                self.clients[client].retryable = Some(pending);
            }
            return;
        }
        let Purpose::Register(op) = pending.purpose else {
            return;
        };
        let phase = match result {
            Ok(response) => Phase::Ok(match &op {
                Op::Read { .. } => Ret::Value(match response.value {
                    None => Value::Nil,
                    Some(text) => text.parse().map_or(Value::Text(text.into()), Value::Int),
                }),
                _ => Ret::Done,
            }),
            Err(error) if error.definite => Phase::Fail(Reason::new(error.code)),
            Err(error) => Phase::Info(Reason::new(error.code)),
        };
        let unknown = matches!(phase, Phase::Info(_));
        self.record(client, now_ms, phase, op);
        if unknown {
            self.clients[client].process = ProcessId(self.next_process);
            self.next_process += 1;
        }
    }

    fn server_gone(&mut self, server: ServerId, now_ms: u64) {
        let lost: Vec<Ticket> = self
            .waiting
            .iter()
            .filter(|(_, waiting)| waiting.server == server)
            .map(|(&ticket, _)| ticket)
            .collect();
        for ticket in lost {
            let error = ApiError::new("connection-lost", false, "");
            self.answered(ticket, Err(error), now_ms);
        }
    }

    fn judge(&mut self, machine: &Machine) -> Option<Result<(), Violation>> {
        let checked = self
            .check_appends(machine)
            .and_then(|()| self.accounts.check(machine));
        match checked {
            Ok(()) => self.check_registers(),
            failure => Some(failure),
        }
    }
}

impl Clients {
    /// Creates a client's next request. A third of the writes use its session.
    fn next_pending_op(
        &mut self,
        client: usize,
        now_ms: u64,
        draw: &mut dyn FnMut(u64) -> u64,
    ) -> PendingOp {
        let (op, purpose) = self.random_op(draw);
        if let Purpose::Register(op) = &purpose {
            self.record(client, now_ms, Phase::Invoke, op.clone());
        }
        let session = (!op.is_read_only() && draw(3) == 0).then(|| {
            let client = &mut self.clients[client];
            client.sequence += 1;
            Session {
                client: ClientId::Chosen(client.session),
                sequence: client.sequence,
            }
        });
        PendingOp {
            op,
            session,
            purpose,
        }
    }

    fn random_op(&mut self, draw: &mut dyn FnMut(u64) -> u64) -> (KvOp, Purpose) {
        let register = draw(REGISTERS);
        let key = format!("r{register}");
        let name = Key::Int(register as i64);
        let value = self.next_value;
        self.next_value += 1;
        match draw(12) {
            0..2 => (KvOp::Get { key }, Purpose::Register(Op::Read { key: name })),
            2..4 => {
                let op = KvOp::Put {
                    key,
                    value: value.to_string(),
                };
                let value = Value::Int(value);
                (op, Purpose::Register(Op::Write { key: name, value }))
            }
            4 => {
                let from = value - 1 - draw(6) as i64;
                let op = KvOp::Cas {
                    key,
                    from: Some(from.to_string()),
                    to: value.to_string(),
                };
                let cas = Op::Cas {
                    key: name,
                    from: Value::Int(from),
                    to: Value::Int(value),
                };
                (op, Purpose::Register(cas))
            }
            5..7 => {
                let list = draw(LISTS);
                let append = Append {
                    list,
                    outcome: AppendOutcome::Unknown,
                    was_retried: false,
                };
                self.appends.insert(value, append);
                let op = KvOp::Append {
                    key: format!("list{list}"),
                    value: format!("{value} "),
                };
                (op, Purpose::Append(value))
            }
            7..9 => {
                let (op, request) = self.accounts.next_request(draw);
                (op, Purpose::Accounts(request))
            }
            _ => {
                let key = format!("fill{:04}", draw(2_000));
                let value = "x".repeat(500 + draw(1_500) as usize);
                (KvOp::Put { key, value }, Purpose::Unchecked)
            }
        }
    }

    fn record(&mut self, client: usize, now_ms: u64, phase: Phase, op: Op) {
        self.events.push(Event {
            index: self.events.len() as u64,
            time: now_ms * 1_000_000,
            process: self.clients[client].process,
            phase,
            op,
        });
    }

    /// Checks at the end that acknowledged appends appear exactly once, rejected ones never, and all others at most
    /// once.
    fn check_appends(&self, machine: &Machine) -> Result<(), Violation> {
        let mut found: BTreeMap<i64, u64> = BTreeMap::new();
        for list in 0..LISTS {
            let text = machine.get(&format!("list{list}")).unwrap_or_default();
            for value in text.split_whitespace() {
                let number = value.parse().ok().filter(|number| {
                    self.appends
                        .get(number)
                        .is_some_and(|append| append.list == list)
                });
                let Some(number) = number else {
                    return Err(Violation(format!(
                        "list{list} holds {value}, which was never written"
                    )));
                };
                *found.entry(number).or_default() += 1;
            }
        }
        for (value, append) in &self.appends {
            let times = found.get(value).copied().unwrap_or(0);
            let holds = match append.outcome {
                AppendOutcome::Acknowledged => times == 1,
                AppendOutcome::Refused => times == 0,
                AppendOutcome::Unknown => times <= 1,
            };
            if !holds {
                return Err(Violation(format!(
                    "append {value} to list{} was {:?} but its count in the list is {times}",
                    append.list, append.outcome
                )));
            }
        }
        Ok(())
    }

    /// Checks at the end that the register history is linearizable. Returns `None` if the checker exceeds its budget.
    fn check_registers(&mut self) -> Option<Result<(), Violation>> {
        let history = History {
            events: std::mem::take(&mut self.events),
            ..History::default()
        };
        let budget = Budget {
            time: Duration::from_secs(10),
            memory: 256 << 20,
        };
        let verdict = Linearizable::cas_register().check(&history, budget);
        match verdict.valid {
            Validity::Valid => Some(Ok(())),
            Validity::Unknown => None,
            Validity::Invalid => Some(Err(Violation(format!(
                "the registers were not linearizable: {}",
                verdict.reason
            )))),
        }
    }
}
