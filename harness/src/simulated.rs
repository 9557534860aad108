//! Runs a workload's clients in strata's simulation. The generators, operations and checkers are those of a real run,
//! but disks, networks and clocks are simulated, so a seed always gives the same result.

use checker::{Budget, Event, History, Op, Outcome, Phase, ProcessId, Reason, Validity, check_all};
use simulation::{Load, Violation};
use std::collections::BTreeMap;
use std::time::Duration;
use strata::api::{ApiError, ApiResponse, KvOp, Request};
use strata::machine::Machine;
use strata::replica::Ticket;
use strata::types::ServerId;
use systems::strata::operations::{Exchange, ExchangeStep, Failure};
use workloads::{Context, Generator, Next, Workload};

/// Request timeout, in simulated milliseconds.
const TIMEOUT_MS: u64 = 1_500;
/// Limits of each checker.
const BUDGET: Budget = Budget {
    time: Duration::from_secs(10),
    memory: 256 << 20,
};

/// The clients of one simulation.
pub struct Simulated {
    workload: Box<dyn Workload>,
    seed: u64,
    generator: Box<dyn Generator>,
    stage: Stage,
    clients: Vec<Client>,
    in_flight: BTreeMap<Ticket, InFlight>,
    last_ticket: Ticket,
    acknowledged: u64,
    events: Vec<Event>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Main,
    /// Waiting for pending operations to complete before the final reads, as in a real run.
    Draining,
    FinalReads,
    Over,
}

struct Client {
    /// The current process. Its thread number is the client's index.
    process: ProcessId,
    /// The server that received the last request.
    server: ServerId,
    /// The pending operation, with the next request to send for it.
    pending: Option<(Exchange, Option<KvOp>, Op)>,
}

struct InFlight {
    client: usize,
    server: ServerId,
}

impl Simulated {
    /// Creates one client per thread.
    pub fn new(workload: Box<dyn Workload>, seed: u64, threads: u64) -> Self {
        let client = |number: u64| Client {
            process: ProcessId(number),
            server: ServerId(1 + number % 3),
            pending: None,
        };
        Self {
            generator: workload.generator(seed),
            workload,
            seed,
            stage: Stage::Main,
            clients: (0..threads.max(1)).map(client).collect(),
            in_flight: BTreeMap::new(),
            last_ticket: 0,
            acknowledged: 0,
            events: Vec::new(),
        }
    }

    fn record(&mut self, process: ProcessId, now_ms: u64, phase: Phase, op: Op) {
        let event = Event {
            index: self.events.len() as u64,
            time: now_ms * 1_000_000,
            process,
            phase,
            op,
        };
        self.generator.observe(&event);
        self.events.push(event);
    }

    /// Starts the next operation of an idle client.
    fn begin(&mut self, client: usize, now_ms: u64) {
        if self.stage == Stage::Draining {
            if !self.all_clients_idle() {
                return;
            }
            self.generator = self.workload.final_reads(self.seed);
            self.stage = Stage::FinalReads;
        }
        let process = self.clients[client].process;
        let next = self.generator.next(&Context {
            time: now_ms * 1_000_000,
            free: &[process],
            threads: self.clients.len() as u64,
        });
        match next {
            Next::Op(_, op) => {
                self.record(process, now_ms, Phase::Invoke, op.clone());
                match Exchange::begin(&op) {
                    Some((exchange, request)) => {
                        self.clients[client].pending = Some((exchange, Some(request), op));
                    }
                    None => {
                        let reason = Reason::new(format!("unsupported: {}", op.name()));
                        self.end(client, now_ms, Outcome::Fail(reason), op);
                    }
                }
            }
            Next::Pending { .. } => {}
            Next::Done if self.stage == Stage::FinalReads => self.stage = Stage::Over,
            Next::Done => {}
        }
    }

    fn all_clients_idle(&self) -> bool {
        self.clients.iter().all(|client| client.pending.is_none())
    }

    fn end(&mut self, client: usize, now_ms: u64, outcome: Outcome, op: Op) {
        let process = self.clients[client].process;
        match &outcome {
            Outcome::Ok(_) => self.acknowledged += 1,
            Outcome::Fail(_) => {}
            Outcome::Info(_) => {
                let threads = self.clients.len() as u64;
                self.clients[client].process = ProcessId(process.0 + threads);
            }
        }
        self.record(process, now_ms, outcome.into(), op);
    }
}

impl Load for Simulated {
    fn clients(&self) -> usize {
        self.clients.len()
    }

    fn is_idle(&self, client: usize) -> bool {
        let mut in_flight = self.in_flight.values();
        in_flight.all(|in_flight| in_flight.client != client)
    }

    fn ask(
        &mut self,
        client: usize,
        servers: &[ServerId],
        now_ms: u64,
        draw: &mut dyn FnMut(u64) -> u64,
    ) -> Option<(ServerId, Ticket, Request)> {
        if self.clients[client].pending.is_none() {
            self.begin(client, now_ms);
        }
        let op = self.clients[client].pending.as_mut()?.1.take()?;
        if draw(4) == 0 {
            let at = draw(servers.len() as u64) as usize;
            self.clients[client].server = servers[at];
        }
        let server = self.clients[client].server;
        self.last_ticket += 1;
        self.in_flight
            .insert(self.last_ticket, InFlight { client, server });
        let request = Request {
            op,
            session: None,
            stale: false,
            timeout_ms: Some(TIMEOUT_MS),
        };
        Some((server, self.last_ticket, request))
    }

    fn answered(&mut self, ticket: Ticket, result: Result<ApiResponse, ApiError>, now_ms: u64) {
        let Some(InFlight { client, .. }) = self.in_flight.remove(&ticket) else {
            return;
        };
        let Some((mut exchange, _, op)) = self.clients[client].pending.take() else {
            return;
        };
        let response = result.map_err(|error| {
            let reason = Reason::new(error.code);
            if error.definite {
                Failure::Definite(reason)
            } else {
                Failure::Indefinite(reason)
            }
        });
        match exchange.on_response(response) {
            ExchangeStep::Ask(next) => {
                self.clients[client].pending = Some((exchange, Some(next), op))
            }
            ExchangeStep::End(outcome) => self.end(client, now_ms, outcome, op),
        }
    }

    fn server_gone(&mut self, server: ServerId, now_ms: u64) {
        let lost: Vec<Ticket> = self
            .in_flight
            .iter()
            .filter(|(_, in_flight)| in_flight.server == server)
            .map(|(ticket, _)| *ticket)
            .collect();
        for ticket in lost {
            let error = ApiError::new("connection-lost", false, "");
            self.answered(ticket, Err(error), now_ms);
        }
    }

    fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    fn wind_up(&mut self) {
        self.stage = Stage::Draining;
    }

    fn is_done(&self) -> bool {
        self.stage == Stage::Over && self.all_clients_idle()
    }

    fn judge(&mut self, _machine: &Machine) -> Option<Result<(), Violation>> {
        let history = History {
            events: std::mem::take(&mut self.events),
            ..History::default()
        };
        let verdicts = check_all(&history, &self.workload.checkers(), BUDGET);
        let invalid = verdicts
            .iter()
            .find(|(_, verdict)| verdict.valid == Validity::Invalid);
        if let Some((name, verdict)) = invalid {
            let what = format!("{}, {name}: {}", self.workload.name(), verdict.reason);
            return Some(Err(Violation(what)));
        }
        let decided = verdicts
            .values()
            .all(|verdict| verdict.valid == Validity::Valid);
        decided.then_some(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use simulation::{Options, Report, run_with};

    fn simulate(workload: &str, seed: u64) -> Report {
        let workload = workloads::by_name(workload).unwrap();
        let options = Options::from_seed(seed);
        let load = Simulated::new(workload, seed, options.clients);
        run_with(seed, &options, Box::new(load))
    }

    #[test]
    fn every_workload_is_valid_and_deterministic_in_the_simulation() {
        // Strata has no subscriptions.
        let supported = workloads::ALL.iter().filter(|known| known.name != "watch");
        // This is the longest test, and one of the last to start, so it uses all cores.
        std::thread::scope(|scope| {
            for (number, known) in supported.enumerate() {
                scope.spawn(move || {
                    let seed = number as u64;
                    let report = simulate(known.name, seed);
                    assert_eq!(report.violation, None, "{} --seed {seed}", known.name);
                    // A lock has one holder at a time, and gets about 40 requests through a seed with many faults.
                    assert!(report.acknowledged > 30, "{}: {report:?}", known.name);
                    assert_eq!(report, simulate(known.name, seed), "{}", known.name);
                });
            }
        });
    }
}
