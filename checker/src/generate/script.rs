//! Builds the short sequence of operations that makes up a planted violation.

use super::world::Values;
use crate::store::Store;
use crate::{Op, Phase, Reason, Ret};
use rand_pcg::Pcg64;

/// An event of the script, and the worker that it belongs to.
pub struct Line {
    pub worker: u32,
    pub phase: Phase,
    pub op: Op,
}

pub struct Script<'r> {
    pub lines: Vec<Line>,
    pub store: &'r mut Store,
    pub values: &'r mut Values,
    pub rng: &'r mut Pcg64,
    workers: u32,
    next: u32,
}

impl<'r> Script<'r> {
    pub fn new(
        workers: u32,
        store: &'r mut Store,
        values: &'r mut Values,
        rng: &'r mut Pcg64,
    ) -> Self {
        Self {
            lines: Vec::new(),
            store,
            values,
            rng,
            workers,
            next: 0,
        }
    }

    /// Applies an operation to the store without recording it, so that the rest of the history continues from that
    /// state.
    pub fn change(&mut self, op: &Op) -> Ret {
        let applied = self.store.apply(op);
        applied.expect("a script applies only valid operations")
    }

    pub fn workers(&self) -> u32 {
        self.workers
    }

    /// Returns the next worker in round-robin order.
    pub fn turn(&mut self) -> u32 {
        let worker = self.next;
        self.next = (self.next + 1) % self.workers;
        worker
    }

    pub fn ok(&mut self, op: Op, ret: Ret) {
        let worker = self.turn();
        self.ok_by(worker, op, ret);
    }

    pub fn ok_by(&mut self, worker: u32, op: Op, ret: Ret) {
        self.line(worker, Phase::Invoke, op.clone());
        self.line(worker, Phase::Ok(ret), op);
    }

    pub fn done(&mut self, op: Op) {
        self.ok(op, Ret::Done);
    }

    pub fn fail(&mut self, op: Op) {
        let worker = self.turn();
        self.line(worker, Phase::Invoke, op.clone());
        self.line(worker, Phase::Fail(Reason::new("rejected")), op);
    }

    /// Adds two concurrent operations, or two sequential ones if there is only one worker.
    pub fn both(&mut self, first: (Op, Ret), second: (Op, Ret)) {
        if self.workers == 1 {
            self.ok(first.0, first.1);
            self.ok(second.0, second.1);
            return;
        }
        let (first_worker, second_worker) = (self.turn(), self.turn());
        self.line(first_worker, Phase::Invoke, first.0.clone());
        self.line(second_worker, Phase::Invoke, second.0.clone());
        self.line(first_worker, Phase::Ok(first.1), first.0);
        self.line(second_worker, Phase::Ok(second.1), second.0);
    }

    fn line(&mut self, worker: u32, phase: Phase, op: Op) {
        self.lines.push(Line { worker, phase, op });
    }
}
