//! Simulates the clients of a generated history, one step at a time.

use super::script::Script;
use super::world::{self, Applied, Completion, Values, World};
use super::{GenerateError, History};
use crate::store::Store;
use crate::{Event, Op, Phase, ProcessId, Reason, Ret};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;

/// Average number of steps between the delayed effects of crashed operations.
const DELAY_STEPS: u32 = 64;

/// Maximum number of attempts to plant the violation.
const MAX_ATTEMPTS: usize = 1_000;

pub struct Run<'h, F> {
    plan: &'h History,
    emit: F,
    rng: Pcg64,
    values: Values,
    store: Store,
    world: Box<dyn World>,
    /// The current process of each worker.
    processes: Vec<ProcessId>,
    next_process: u64,
    idle: Vec<u32>,
    pending: Vec<PendingOp>,
    /// Crashed operations that will take effect later.
    delayed: Vec<Op>,
    index: u64,
    time: u64,
}

/// A worker with a pending operation.
struct PendingOp {
    worker: u32,
    op: Op,
    crashes: bool,
    /// The result, once the operation has taken effect.
    result: Option<Result<Ret, Reason>>,
}

impl<'h, F: FnMut(Event)> Run<'h, F> {
    pub fn new(plan: &'h History, emit: F) -> Self {
        let processes = plan.processes as u64;
        let (world, store) = world::create(plan);
        Self {
            plan,
            emit,
            rng: Pcg64::seed_from_u64(plan.seed),
            values: Values::new(plan.values),
            store,
            world,
            processes: (0..processes).map(ProcessId).collect(),
            next_process: processes,
            idle: (0..plan.processes as u32).collect(),
            pending: Vec::with_capacity(plan.processes),
            delayed: Vec::new(),
            index: 0,
            time: 0,
        }
    }

    /// Runs the simulation. At least `plant_after` operations precede the violation.
    pub fn run(mut self, plant_after: usize) -> Result<(), GenerateError> {
        let mut plant_at = match self.plan.planted {
            Some(_) => plant_after,
            None => usize::MAX,
        };
        let mut attempts = 0;
        let mut invoked = 0;
        loop {
            let plant_due = invoked >= plant_at;
            if plant_due && self.pending.is_empty() {
                if self.try_plant() {
                    plant_at = usize::MAX;
                    continue;
                }
                attempts += 1;
                if attempts == MAX_ATTEMPTS || invoked == self.plan.operations {
                    break;
                }
                plant_at = invoked + 1;
                continue;
            }
            let invokes = !plant_due && invoked < self.plan.operations && !self.idle.is_empty();
            if invokes && (self.pending.is_empty() || self.rng.random_bool(0.5)) {
                self.invoke();
                invoked += 1;
            } else if !self.pending.is_empty() {
                self.advance_pending(!invokes);
            } else {
                break;
            }
            if !self.delayed.is_empty() && self.rng.random_ratio(1, DELAY_STEPS) {
                self.apply_delayed();
            }
        }
        if plant_at != usize::MAX
            && let Some(planted) = self.plan.planted
        {
            return Err(GenerateError::NoPlace { planted });
        }
        for op in self.world.final_reads() {
            if let Applied::Ok(ret) = self.world.apply(&op, &mut self.store) {
                let worker = self.idle[0];
                self.record(worker, Phase::Invoke, op.clone());
                self.record(worker, Phase::Ok(ret), op);
            }
        }
        Ok(())
    }

    fn invoke(&mut self) {
        let at = self.rng.random_range(0..self.idle.len());
        let worker = self.idle.swap_remove(at);
        let (store, rng, values) = (&mut self.store, &mut self.rng, &mut self.values);
        let op = self.world.next(worker, store, rng, values);
        let crashes = self.plan.crashed > 0.0 && self.rng.random_bool(self.plan.crashed);
        self.record(worker, Phase::Invoke, op.clone());
        self.pending.push(PendingOp {
            worker,
            op,
            crashes,
            result: None,
        });
    }

    /// Applies or completes a random pending operation. Set `fail_if_blocked` when nothing more is being invoked: a blocked
    /// operation then fails, because it would otherwise wait forever.
    fn advance_pending(&mut self, fail_if_blocked: bool) {
        let at = self.rng.random_range(0..self.pending.len());
        let pending = &mut self.pending[at];
        let is_delayed = pending.crashes && pending.result.is_none() && self.rng.random_bool(0.5);
        if pending.result.is_none() && !is_delayed {
            pending.result = match self.world.apply(&pending.op, &mut self.store) {
                Applied::Ok(ret) => Some(Ok(ret)),
                Applied::Fail(reason) => Some(Err(reason)),
                Applied::Wait if fail_if_blocked || self.rng.random_ratio(1, 8) => {
                    Some(Err(Reason::new("busy")))
                }
                Applied::Wait => None,
            };
            return;
        }
        let PendingOp {
            worker,
            op,
            crashes,
            result,
        } = self.pending.swap_remove(at);
        let phase = match result {
            Some(result) if !crashes => match result {
                Ok(ret) => Phase::Ok(ret),
                Err(reason) => Phase::Fail(reason),
            },
            result => {
                if result.is_none() && self.world.may_be_delayed(&op) && self.rng.random_bool(0.5) {
                    self.delayed.push(op.clone());
                }
                Phase::Info(Reason::new("timeout"))
            }
        };
        let outcome = match phase {
            Phase::Ok(_) => Completion::Ok,
            Phase::Fail(_) => Completion::Fail,
            _ => Completion::Crashed,
        };
        self.world.completed(worker, &op, outcome);
        self.record(worker, phase, op);
        if crashes {
            self.processes[worker as usize] = ProcessId(self.next_process);
            self.next_process += 1;
        }
        self.idle.push(worker);
    }

    fn apply_delayed(&mut self) {
        let at = self.rng.random_range(0..self.delayed.len());
        let applied = self.world.apply(&self.delayed[at], &mut self.store);
        if !matches!(applied, Applied::Wait) {
            self.delayed.swap_remove(at);
        }
    }

    /// Tries to plant the violation. Returns false if that is not possible at this point.
    fn try_plant(&mut self) -> bool {
        let Some(planted) = self.plan.planted else {
            return true;
        };
        let workers = self.processes.len() as u32;
        let (store, rng, values) = (&mut self.store, &mut self.rng, &mut self.values);
        let mut script = Script::new(workers, store, values, rng);
        let is_planted = self.world.plant(planted, &mut script);
        let lines = if is_planted { script.lines } else { Vec::new() };
        for line in lines {
            self.record(line.worker, line.phase, line.op);
        }
        is_planted
    }

    fn record(&mut self, worker: u32, phase: Phase, op: Op) {
        self.time += self.rng.random_range(1_000..=20_000);
        (self.emit)(Event {
            index: self.index,
            time: self.time,
            process: self.processes[worker as usize],
            phase,
            op,
        });
        self.index += 1;
    }
}
