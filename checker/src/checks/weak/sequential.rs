//! Checks sequential consistency of each object (Lamport 1979): its operations have a total order that explains their
//! results and respects process order. The order need not respect real time, so a process may see a stale state
//! indefinitely, as long as it never goes back to an older one.
//!
//! A linearizable history is sequentially consistent, and a history that violates a session guarantee is not, so those
//! two faster checks run first. Any other history is searched. A configuration consists of the progress of each
//! process, the indeterminate operations used, and the state, and each configuration is visited once. A possible read
//! is applied immediately, since it affects no other operation. Operations are tried in completion order, because a
//! correct system is usually close to linearizable. An indeterminate operation is the last of its process, and among
//! equal available ones only the first is tried.
//!
//! The problem is NP-complete (Gibbons and Korach 1997), and harder in practice than linearizability, because processes
//! may drift arbitrarily far apart. Only the budget bounds the search.

use super::session::Session;
use crate::history::Operation;
use crate::linearizability::{Linearizable, objects};
use crate::model::Model;
use crate::verdict::{Budget, Checker, Validity, Verdict};
use crate::{History, Op, Ret, UnknownReason};
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Instant;

/// Checks each object separately for sequential consistency.
pub struct Sequential<M> {
    initial: M,
    owns: Arc<dyn Fn(&Op) -> bool + Send + Sync>,
}

/// Number of steps between deadline checks.
const CLOCK_INTERVAL: u64 = 256;

/// Maximum number of operations to mention in a verdict.
const MAX_NAMED: usize = 8;

impl<M: Model + 'static> Sequential<M> {
    /// Creates a checker. `initial` is the state of every object before its first operation.
    pub fn new(initial: M, owns: impl Fn(&Op) -> bool + Send + Sync + 'static) -> Self {
        Self {
            initial,
            owns: Arc::new(owns),
        }
    }

    /// Checks one object.
    fn check_object(
        &self,
        operations: &[Operation<'_>],
        deadline: Instant,
        memory: usize,
    ) -> Verdict {
        let time_left = deadline.saturating_duration_since(Instant::now());
        let linearizable = Linearizable::new(self.initial.clone(), |_| true);
        // Reserve half of the time for the search.
        let budget = Budget {
            time: time_left / 2,
            memory,
        };
        if linearizable.decide_operations(operations, budget) == Validity::Valid {
            return Verdict::valid();
        }
        if let Some(initial) = self.initial.value()
            && let Some(found) = Session::default().contradiction::<M>(&initial, operations)
        {
            return Verdict::invalid(found.reason).with_operations(found.operations);
        }
        OrderSearch::new(operations).run(&self.initial, deadline, memory)
    }
}

impl<M: Model + 'static> Checker for Sequential<M> {
    fn name(&self) -> &'static str {
        super::SEQUENTIAL.name
    }

    fn covers(&self, op: &Op, ret: Option<&Ret>) -> bool {
        (self.owns)(op) && ret.is_none_or(|ret| M::understands(op, ret))
    }

    fn compares_processes_in_time(&self) -> bool {
        false
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        let deadline = budget.deadline(Instant::now());
        let operations = match history.operations() {
            Ok(operations) => operations,
            Err(error) => return Verdict::malformed(error),
        };
        let objects = objects::<M>(&operations, |op| (self.owns)(op));
        let mut any_succeeded = false;
        let mut worst = Verdict::valid();
        for object in &objects {
            let operations = &object.operations;
            if !operations.iter().any(Operation::is_ok) {
                continue;
            }
            any_succeeded = true;
            let mut verdict = self.check_object(operations, deadline, budget.memory);
            if verdict.valid > worst.valid {
                let name = object.name();
                verdict.reason = match verdict.valid {
                    Validity::Invalid => {
                        format!("{name} is not sequentially consistent: {}", verdict.reason)
                    }
                    _ => format!("{name} is undecided: {}", verdict.reason),
                };
                worst = verdict.with_key(object.key.clone());
            }
            if worst.valid == Validity::Invalid {
                break;
            }
        }
        if !any_succeeded {
            worst = crate::stats::nothing_succeeded(
                operations.iter().any(Operation::is_ignored_nil_read),
            );
        }
        worst.with("objects", objects.len())
    }
}

/// The operations of one object, grouped by process.
struct OrderSearch<'a> {
    /// The successful operations of each process, in process order.
    processes: Vec<Vec<Operation<'a>>>,
    /// The indeterminate operations, each with the process whose operations must precede it.
    optional: Vec<(usize, Operation<'a>)>,
}

/// The number of operations ordered for each process, followed by a bitset of the optional operations used.
type Progress = Box<[u32]>;

struct Frame<M> {
    cursors: Progress,
    state: M,
    /// The steps still to be tried, best last.
    untried: Vec<usize>,
}

impl<'a> OrderSearch<'a> {
    fn new(operations: &[Operation<'a>]) -> Self {
        let mut cursors: BTreeMap<u64, usize> = BTreeMap::new();
        let mut search = Self {
            processes: Vec::new(),
            optional: Vec::new(),
        };
        for operation in operations {
            if operation.failure().is_some() {
                continue;
            }
            let processes = &mut search.processes;
            let process = *cursors
                .entry(operation.invocation.process.0)
                .or_insert_with(|| {
                    processes.push(Vec::new());
                    processes.len() - 1
                });
            let step = *operation;
            match step.ret() {
                Some(_) => search.processes[process].push(step),
                None if operation.op().is_read_only() => {}
                None => search.optional.push((process, step)),
            }
        }
        search
    }

    fn run<M: Model>(&self, initial: &M, deadline: Instant, memory: usize) -> Verdict {
        let total: usize = self.processes.iter().map(Vec::len).sum();
        let words = self.processes.len() + self.optional.len().div_ceil(32);
        let mut tried: HashSet<(Progress, M)> = HashSet::new();
        let mut bytes = 0;
        let mut steps: u64 = 0;
        // The largest number of operations ordered so far, and the configuration that reached it.
        let mut best: (usize, Option<(Progress, M)>) = (0, None);
        let mut cursors: Progress = vec![0; words].into();
        self.settle(&mut cursors, initial);
        let untried = self.next(&cursors, initial);
        let mut path = vec![Frame {
            cursors,
            state: initial.clone(),
            untried,
        }];
        while let Some(frame) = path.last_mut() {
            let ordered: usize = self.progress(&frame.cursors);
            if ordered == total {
                return Verdict::valid();
            }
            if ordered >= best.0 {
                best = (ordered, Some((frame.cursors.clone(), frame.state.clone())));
            }
            let Some(step) = frame.untried.pop() else {
                path.pop();
                continue;
            };
            steps += 1;
            if steps.is_multiple_of(CLOCK_INTERVAL) && Instant::now() > deadline {
                return Verdict::unknown(
                    UnknownReason::TimeLimit,
                    format!(
                        "time ran out after {steps} steps, with at most {} of {total} operations ordered",
                        best.0
                    ),
                );
            }
            let (mut cursors, state) = self.take(frame, step);
            self.settle(&mut cursors, &state);
            let size = words * size_of::<u32>() + state.memory() + 3 * size_of::<usize>();
            let untried = self.next(&cursors, &state);
            if !tried.insert((cursors.clone(), state.clone())) {
                continue;
            }
            bytes += size;
            // The path uses at most as much memory again.
            if bytes > memory / 2 {
                return Verdict::unknown(
                    UnknownReason::MemoryLimit,
                    format!(
                        "memory ran out after {steps} steps, with at most {} of {total} operations ordered",
                        best.0
                    ),
                );
            }
            path.push(Frame {
                cursors,
                state,
                untried,
            });
        }
        self.refuted(&best)
    }

    fn progress(&self, cursors: &[u32]) -> usize {
        let ordered = cursors[..self.processes.len()].iter();
        ordered.map(|cursor| *cursor as usize).sum()
    }

    fn head(&self, cursors: &[u32], process: usize) -> Option<&Operation<'a>> {
        self.processes[process].get(cursors[process] as usize)
    }

    fn is_used(&self, cursors: &[u32], optional: usize) -> bool {
        cursors[self.processes.len() + optional / 32] & (1 << (optional % 32)) != 0
    }

    /// Applies all reads that are possible in this state.
    fn settle<M: Model>(&self, cursors: &mut Progress, state: &M) {
        for process in 0..self.processes.len() {
            while self.head(cursors, process).is_some_and(|step| {
                step.op().is_read_only() && state.step(step.op(), step.ret()).is_some()
            }) {
                cursors[process] += 1;
            }
        }
    }

    /// Returns the possible next steps, best last. A step is a process index, or the number of processes plus the index
    /// of an optional operation.
    fn next<M: Model>(&self, cursors: &Progress, state: &M) -> Vec<usize> {
        let mut heads: Vec<(usize, usize)> = Vec::new();
        for process in 0..self.processes.len() {
            if let Some(step) = self.head(cursors, process)
                && state.step(step.op(), step.ret()).is_some()
            {
                let completed_at = step.completed_at.unwrap_or(usize::MAX);
                heads.push((completed_at, process));
            }
        }
        heads.sort_unstable();
        heads.reverse();
        let mut next: Vec<usize> = Vec::new();
        let mut ops: HashSet<&Op> = HashSet::new();
        for (number, (process, step)) in self.optional.iter().enumerate() {
            let op = step.op();
            if !self.is_used(cursors, number)
                && self.head(cursors, *process).is_none()
                && state.step(op, None).is_some_and(|after| after != *state)
                && ops.insert(op)
            {
                next.push(self.processes.len() + number);
            }
        }
        next.reverse();
        next.extend(heads.into_iter().map(|(_, process)| process));
        next
    }

    fn take<M: Model>(&self, frame: &Frame<M>, step: usize) -> (Progress, M) {
        let mut cursors = frame.cursors.clone();
        let ordered = match step.checked_sub(self.processes.len()) {
            None => {
                let head = self
                    .head(&cursors, step)
                    .expect("the process has a next operation");
                cursors[step] += 1;
                head
            }
            Some(number) => {
                cursors[self.processes.len() + number / 32] |= 1 << (number % 32);
                &self.optional[number].1
            }
        };
        let state = frame.state.step(ordered.op(), ordered.ret());
        (cursors, state.expect("only possible steps are tried"))
    }

    /// Builds the verdict after all orders have failed.
    fn refuted<M: Model>(&self, best: &(usize, Option<(Progress, M)>)) -> Verdict {
        let (ordered, Some((cursors, state))) = best else {
            return Verdict::invalid("no order explains the results");
        };
        self.stuck_at(*ordered, cursors, &state.describe())
    }

    fn stuck_at(&self, ordered: usize, cursors: &[u32], state: &str) -> Verdict {
        let stuck = (0..self.processes.len()).filter_map(|process| self.head(cursors, process));
        let stuck: Vec<&Operation<'_>> = stuck.take(MAX_NAMED).collect();
        let named: Vec<String> = stuck
            .iter()
            .map(|step| {
                format!(
                    "{} of process {} (index {})",
                    step.op().name(),
                    step.invocation.process,
                    step.invocation.index
                )
            })
            .collect();
        let indexes: Vec<u64> = stuck.iter().map(|step| step.invocation.index).collect();
        Verdict::invalid(format!(
            "no order that respects process order explains all results; the longest valid prefix has length {ordered} and ends in state {state}, after which none of these can follow: {}",
            named.join(", ")
        ))
        .with_operations(indexes)
    }
}
