//! Generates random histories by simulating concurrent clients.

use checker::history::Operation;
use checker::{Event, History, Op, Phase, ProcessId, Reason, Ret};
use rand::RngExt;
use rand_pcg::Pcg64;
use std::collections::BTreeMap;

/// A history under construction, whose events are one millisecond apart.
#[derive(Default)]
struct HistoryBuilder {
    history: History,
    open: BTreeMap<u64, Op>,
}

impl HistoryBuilder {
    fn invoke(&mut self, process: u64, op: Op) {
        self.open.insert(process, op.clone());
        self.event(process, Phase::Invoke, op);
    }

    fn complete(&mut self, process: u64, phase: Phase) {
        let op = self.open.remove(&process).expect("the process has invoked");
        self.event(process, phase, op);
    }

    fn event(&mut self, process: u64, phase: Phase, op: Op) {
        let index = self.history.events.len() as u64;
        self.history.events.push(Event {
            index,
            time: index * 1_000_000,
            process: ProcessId(process),
            phase,
            op,
        });
    }
}

/// An object, possibly buggy, that the simulated clients use.
pub trait Object {
    fn next_op(&mut self, rng: &mut Pcg64) -> Op;
    /// Applies the operation and returns its result.
    fn apply(&mut self, op: &Op, rng: &mut Pcg64) -> Ret;
}

/// Simulates up to four concurrent clients that make `operations` calls in total. An operation takes effect at its
/// invocation or at its completion. Failed operations usually have no effect.
pub fn simulate(rng: &mut Pcg64, operations: usize, object: &mut dyn Object) -> History {
    const CLIENTS: u64 = 4;
    let mut builder = HistoryBuilder::default();
    let mut processes: Vec<u64> = (0..CLIENTS).collect();
    let mut early_results: BTreeMap<u64, Ret> = BTreeMap::new();
    let mut requested = 0;
    while requested < operations || !builder.open.is_empty() {
        let at = rng.random_range(0..processes.len());
        let process = processes[at];
        let Some(op) = builder.open.get(&process).cloned() else {
            if requested < operations {
                requested += 1;
                let op = object.next_op(rng);
                if rng.random_bool(0.5) {
                    early_results.insert(process, object.apply(&op, rng));
                }
                builder.invoke(process, op);
            }
            continue;
        };
        let effect = early_results.remove(&process);
        let phase = match rng.random_range(0..20) {
            0 if effect.is_none() || rng.random_bool(0.2) => Phase::Fail(Reason::new("refused")),
            0..=2 => {
                if effect.is_none() && rng.random_bool(0.5) {
                    object.apply(&op, rng);
                }
                processes[at] += CLIENTS;
                Phase::Info(Reason::new("timeout"))
            }
            _ => Phase::Ok(effect.unwrap_or_else(|| object.apply(&op, rng))),
        };
        builder.complete(process, phase);
    }
    builder.history
}

/// Returns the operations of a well-formed history.
pub fn operations(history: &History) -> Vec<Operation<'_>> {
    history.operations().expect("the history is well-formed")
}

/// Tries every order to decide whether the operations are linearizable from `state`. `step` applies an operation and
/// returns its result.
pub fn linearizable<S: Clone>(
    remaining: &[Operation<'_>],
    state: &S,
    step: fn(&mut S, &Op) -> Ret,
) -> bool {
    !remaining.iter().any(Operation::is_ok)
        || (0..remaining.len()).any(|at| {
            let (mut rest, mut state) = (remaining.to_vec(), state.clone());
            let next = rest.remove(at);
            let result = step(&mut state, next.op());
            (next.ret() == Some(&result) || (next.is_unknown() && !next.op().is_read_only()))
                && !rest
                    .iter()
                    .any(|other| other.is_ok() && before(other, &next))
                && linearizable(&rest, &state, step)
        })
}

/// Returns whether `first` completed before `second` began.
pub fn before(first: &Operation<'_>, second: &Operation<'_>) -> bool {
    first.completed_at.is_some_and(|at| at < second.invoked_at)
}
