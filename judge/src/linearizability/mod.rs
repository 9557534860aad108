//! Linearizability: every operation seems to take effect at one moment between its invocation and its
//! completion (Herlihy and Wing 1990).
//!
//! Objects are judged one by one:
//!
//! | where | what |
//! |---|---|
//! | [`special`](crate::special) | answers for some objects that need no search |
//! | `heuristic` | runs the model's own search for an order first, where it has one |
//! | `entries` | the operations of an object that happened, or may have, and what they do |
//! | `look_ahead`, `zones`, `chains`, `overwritten` | what the whole history tells of objects that hold one value: often the answer |
//! | `schedule` | who can take effect when, as bare numbers |
//! | `moves`, `memo`, `states`, `slots` | the configurations of the search, and the steps between them |
//! | `search`, `depth`, `breadth`, `window` | the search for an order, in several ways |
//! | `few` | a few operations that have none by themselves |
//! | `explain` | why there is none |
//! | [`Online`] | the same while the history is still being recorded |
//!
//! This file deals the objects out to threads, under the limits of the budget.

mod breadth;
mod chains;
mod confirm;
mod depth;
mod entries;
pub(crate) mod explain;
mod few;
mod heuristic;
mod look_ahead;
mod memo;
mod moves;
mod online;
mod overwritten;
mod schedule;
pub(crate) mod search;
pub(crate) mod slots;
mod states;
mod window;
mod zones;

#[cfg(test)]
mod tests;

pub use online::Online;

use crate::explain::sequential::Sequential;
use crate::explain::traces::Traces;
use crate::history::Operation;
use crate::model::{Model, Register, of_registers};
use crate::special::Decision;
use crate::verdict::{Budget, Checker, Validity, Verdict, Watch};
use crate::{History, Key, Op, Ret, stats};
use entries::{Entries, NEVER, position};
use rustc_hash::FxHashMap;
use search::{Answer, Limit, Limits, MORE, SearchResult, first_try, search};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// At the first go an object gets so many configurations, or what [`search`] tries first if that is more,
/// and [`MORE`] times as many at each further one: so that one hard object does not keep an easy violation
/// from being found.
const FIRST_GO: u64 = 4_000;

/// After so many configurations a look for a few operations that contradict one another costs less than going on.
const WORTH_FEW: u64 = 32_000;

/// Objects with fewer operations in all are judged before a thread would have started.
const WORTH_THREADS: usize = 4_000;

/// Tables begin with room for a short history, which would otherwise spend most of its time on growing them.
const RESERVED_MAX: usize = 400;
/// More threads would share the memory without being faster.
const THREADS_MAX: usize = 8;

/// Judges the operations that `owns` picks, against a model.
#[derive(Clone)]
pub struct Linearizable<M> {
    initial: M,
    owns: Arc<dyn Fn(&Op) -> bool + Send + Sync>,
}

/// One of the goes at the objects that are undecided.
#[derive(Clone, Copy)]
struct Go {
    /// Counted from 0.
    number: u32,
    deadline: Instant,
    memory: usize,
}

impl Go {
    /// For an object with so many operations.
    fn limits(self, operations: usize) -> Limits {
        let first = FIRST_GO.max(first_try(operations));
        let at_go = |number: u32| first.saturating_mul(MORE.saturating_pow(number));
        Limits {
            deadline: self.deadline,
            memory: self.memory,
            configurations: at_go(self.number),
            tried: self.number.checked_sub(1).map_or(0, at_go),
        }
    }
}

/// The operations on one object.
pub(crate) struct Object<'a> {
    pub key: Option<Key>,
    pub operations: Vec<Operation<'a>>,
}

impl Object<'_> {
    pub fn name(&self) -> String {
        name(&self.key)
    }
}

impl Linearizable<Register> {
    /// Registers that hold nothing at first, with read, write and cas.
    pub fn cas_register() -> Self {
        Self::new(Register::default(), of_registers)
    }
}

impl<M: Model> Linearizable<M> {
    /// `initial` is the state of every object before its first operation.
    pub fn new(initial: M, owns: impl Fn(&Op) -> bool + Send + Sync + 'static) -> Self {
        Self {
            initial,
            owns: Arc::new(owns),
        }
    }

    /// The judgement of a history while it is being recorded.
    pub fn online(&self, budget: Budget) -> Online<M> {
        Online::new(self.clone(), budget)
    }

    /// Judges the objects with growing limits until all are decided, one is refuted, or the budget is
    /// used up. The answers are in the order of the objects.
    fn judge(&self, objects: &[Object<'_>], deadline: Instant, memory: usize) -> Vec<SearchResult> {
        let mut answers: Vec<Option<SearchResult>> = objects.iter().map(|_| None).collect();
        for go in 0.. {
            let undecided: Vec<usize> = (0..objects.len())
                .filter(|at| {
                    answers[*at]
                        .as_ref()
                        .is_none_or(|found| found.answer == Answer::OutOf(Limit::Configurations))
                })
                .collect();
            let refuted = answers
                .iter()
                .flatten()
                .any(|found| found.answer == Answer::NotLinearizable);
            if undecided.is_empty() || refuted {
                break;
            }
            let operations = undecided.iter().map(|at| objects[*at].operations.len());
            let threads = match go == 0 && operations.sum::<usize>() < WORTH_THREADS {
                true => 1,
                false => std::thread::available_parallelism()
                    .map_or(1, |threads| threads.get())
                    .min(THREADS_MAX)
                    .min(undecided.len()),
            };
            let go = Go {
                number: go,
                deadline,
                memory: memory / threads,
            };
            for (at, found) in self.go(objects, &undecided, go, threads) {
                answers[at] = Some(found);
            }
            self.refute_by_few(objects, &mut answers, go);
        }
        answers.into_iter().flatten().collect()
    }

    /// Looks for a few operations that show it where the search did not get through, in the order of how little
    /// there is to look at, until they are found for one object.
    fn refute_by_few(&self, objects: &[Object<'_>], answers: &mut [Option<SearchResult>], go: Go) {
        let open = answers
            .iter_mut()
            .zip(objects)
            .filter_map(|(found, object)| {
                let found = found.as_mut()?;
                let is_open = found.answer == Answer::OutOf(Limit::Configurations);
                let limits = go.limits(object.operations.len());
                let is_worth_it = limits.configurations >= WORTH_FEW;
                (is_open && is_worth_it).then_some((found, object))
            });
        let mut open: Vec<(&mut SearchResult, &Object<'_>)> = open.collect();
        open.sort_by_key(|(_, object)| object.operations.len());
        for (found, object) in open {
            let [stuck] = found.near[..] else { continue };
            let traces = Traces::under::<M>(&object.operations);
            let limits = go.limits(object.operations.len());
            if let Some(few) = self.few(&object.operations, &traces, stuck, limits) {
                found.answer = Answer::NotLinearizable;
                found.near = few;
                return;
            }
        }
    }

    fn go(
        &self,
        objects: &[Object<'_>],
        undecided: &[usize],
        go: Go,
        threads: usize,
    ) -> Vec<(usize, SearchResult)> {
        let judged = |at: usize| {
            let operations = &objects[at].operations;
            let limits = go.limits(operations.len());
            let found = self.try_heuristic(operations, limits);
            (
                at,
                found.unwrap_or_else(|| self.judge_one(operations, NEVER, limits)),
            )
        };
        if threads == 1 {
            return undecided.iter().map(|at| judged(*at)).collect();
        }
        let next = AtomicUsize::new(0);
        let answers = Mutex::new(Vec::with_capacity(undecided.len()));
        std::thread::scope(|scope| {
            for _ in 0..threads {
                scope.spawn(|| {
                    while let Some(at) = undecided.get(next.fetch_add(1, Ordering::Relaxed)) {
                        let found = judged(*at);
                        answers
                            .lock()
                            .unwrap_or_else(PoisonError::into_inner)
                            .push(found);
                    }
                });
            }
        });
        answers.into_inner().unwrap_or_else(PoisonError::into_inner)
    }

    /// An order of one object's operations, or some that are near the reason why there is none; `None` if that takes a longer search.
    pub(crate) fn at_first_try(
        &self,
        operations: &[Operation<'_>],
    ) -> Option<Result<Vec<u32>, Vec<u32>>> {
        let budget = Budget::default();
        let limits = Limits {
            deadline: budget.deadline(Instant::now()),
            memory: budget.memory,
            configurations: 0,
            tried: 0,
        };
        let found = self.judge_one(operations, NEVER, limits);
        match found.answer {
            Answer::Linearizable(order) => Some(Ok(order)),
            Answer::NotLinearizable => Some(Err(found.near)),
            Answer::OutOf(_) => None,
        }
    }

    /// Judges what one object's operations had shown just before position `end`. An order that shows it, and
    /// what is near the reason why there is none, are positions among them.
    fn judge_one(&self, operations: &[Operation<'_>], end: u32, limits: Limits) -> SearchResult {
        if Instant::now() > limits.deadline {
            return Answer::OutOf(Limit::Time).into();
        }
        match self.initial.decide(operations, end) {
            Some(Decision::Linearizable(order)) => {
                return Answer::Linearizable(order.into_iter().map(position).collect()).into();
            }
            Some(Decision::NotLinearizable) => return Answer::NotLinearizable.into(),
            None => {}
        }
        let entries = Entries::prepare(operations, end, self.initial.clone(), true);
        let at_least = first_try(operations.len());
        let mut found = search(
            &entries,
            Limits {
                configurations: limits.configurations.max(at_least),
                ..limits
            },
        );
        let order = match &mut found.answer {
            Answer::Linearizable(order) => order.as_mut_slice(),
            _ => &mut [],
        };
        for at in order.iter_mut().chain(&mut found.near) {
            *at = entries.entries[*at as usize].at;
        }
        found
    }
}

impl<M: Model + 'static> Checker for Linearizable<M> {
    fn name(&self) -> &'static str {
        "linearizable"
    }

    fn looks_at(&self, op: &Op, ret: Option<&Ret>) -> bool {
        (self.owns)(op) && ret.is_none_or(|ret| M::understands(op, ret))
    }

    fn decide(&self, history: &History, budget: Budget) -> Validity {
        self.decide_only(history, budget)
    }

    fn object(&self) -> Option<&dyn Sequential> {
        Some(self)
    }

    fn watch(&self, budget: Budget) -> Option<Box<dyn Watch>> {
        Some(Box::new(self.online(budget)))
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        match history.operations() {
            Ok(operations) => self.check_operations(&operations, budget),
            Err(error) => Verdict::unknown(format!("not a history: {error}")),
        }
    }
}

impl<M: Model + 'static> Linearizable<M> {
    /// Judges operations, in the order of their positions of invocation, by these positions.
    pub fn check_operations(&self, operations: &[Operation<'_>], budget: Budget) -> Verdict {
        let started = Instant::now();
        let objects = objects::<M>(operations, |op| (self.owns)(op));
        let judged: usize = objects.iter().map(|object| object.operations.len()).sum();
        if !any_succeeded(&objects) {
            return stats::nothing_succeeded(operations.iter().any(Operation::is_ignored_nil_read))
                .with("judged", judged);
        }
        let answers = self.judge(&objects, budget.deadline(started), budget.memory);
        let refuted: Vec<(&Object<'_>, &SearchResult)> = objects
            .iter()
            .zip(&answers)
            .filter(|(_, found)| found.answer == Answer::NotLinearizable)
            .collect();
        let verdict = if let Some((object, found)) = refuted.first() {
            let limits = explain::limits(budget.deadline(started), budget.memory);
            self.explain(object, found, limits).with(
                "refuted",
                refuted
                    .iter()
                    .take(20)
                    .map(|(object, _)| object.name())
                    .collect::<Vec<_>>(),
            )
        } else {
            undecided(&objects, &answers, started.elapsed())
                .unwrap_or_else(|| self.confirm(&objects, &answers, started.elapsed()))
        };
        let configurations: u64 = answers.iter().map(|found| found.configurations).sum();
        verdict
            .with("objects", objects.len())
            .with("judged", judged)
            .with("configurations", configurations)
            .with("check_ms", started.elapsed().as_millis() as u64)
    }
}

/// The objects that operations concern, in order, each with its operations in the order of their invocations.
pub(crate) fn objects<'a, M: Model>(
    operations: &[Operation<'a>],
    owns: impl Fn(&Op) -> bool,
) -> Vec<Object<'a>> {
    let mut places: FxHashMap<Option<Key>, usize> = FxHashMap::default();
    let mut objects: Vec<Object<'a>> = Vec::new();
    let mut place = 0;
    for operation in operations.iter().filter(|operation| owns(operation.op())) {
        let is_understood = |ret| M::understands(operation.op(), ret);
        if !operation.ret().is_none_or(is_understood) && operation.op().is_read_only() {
            continue;
        }
        let key = M::partition(operation.op());
        if objects.get(place).is_none_or(|last| last.key != key) {
            place = *places.entry(key).or_insert_with_key(|key| {
                // The first object is often the only one.
                let expected = if objects.is_empty() {
                    operations.len()
                } else {
                    0
                };
                objects.push(Object {
                    key: key.clone(),
                    operations: Vec::with_capacity(expected.min(RESERVED_MAX)),
                });
                objects.len() - 1
            });
        }
        objects[place].operations.push(*operation);
    }
    objects.sort_unstable_by(|a, b| a.key.cmp(&b.key));
    objects
}

fn any_succeeded(objects: &[Object<'_>]) -> bool {
    objects
        .iter()
        .any(|object| object.operations.iter().any(Operation::is_ok))
}

/// The verdict if some object could not be judged.
fn undecided(
    objects: &[Object<'_>],
    answers: &[SearchResult],
    elapsed: Duration,
) -> Option<Verdict> {
    let open: Vec<(&Object<'_>, &SearchResult, Limit)> = objects
        .iter()
        .zip(answers)
        .filter_map(|(object, found)| match found.answer {
            Answer::OutOf(limit) => Some((object, found, limit)),
            _ => None,
        })
        .collect();
    let (object, found, limit) = open
        .iter()
        .max_by_key(|(_, found, _)| found.configurations)?;
    let what = match limit {
        Limit::Time | Limit::Configurations => {
            format!("time ran out after {:.1} s", elapsed.as_secs_f64())
        }
        Limit::Memory => "memory ran out".to_owned(),
    };
    let completed = object
        .operations
        .iter()
        .filter(|operation| operation.is_ok())
        .count();
    Some(
        Verdict::unknown(format!(
            "{what} with {} of {} objects undecided; the hardest, {}, was followed through {} of {completed} completed operations over {} configurations",
            open.len(),
            objects.len(),
            object.name(),
            found.reached,
            found.configurations,
        ))
        .with("undecided", open.iter().take(20).map(|(object, ..)| object.name()).collect::<Vec<_>>()),
    )
}

fn name(key: &Option<Key>) -> String {
    key.as_ref()
        .map_or_else(|| "the object".to_owned(), |key| format!("key {key}"))
}
