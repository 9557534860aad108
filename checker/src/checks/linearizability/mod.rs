//! Checks linearizability: every operation appears to take effect atomically at some instant between its invocation and
//! its completion (Herlihy and Wing 1990).
//!
//! Each object is checked separately. This file distributes the objects over threads, within the budget.
//!
//! | module | purpose |
//! |---|---|
//! | `procedures` | decides some data types without a search |
//! | `heuristic`, `heuristics` | runs the model's own heuristic search first, if it has one |
//! | `entries` | the operations of an object that took effect or may have |
//! | `look_ahead`, `zones`, `chains`, `overwritten` | preprocess single-value objects, which often decides them |
//! | `schedule` | which entries can take effect at each point |
//! | `moves`, `prefixes`, `memo`, `states`, `slots` | the configurations of the search, and the transitions between them |
//! | `search`, `depth`, `breadth`, `window` | the search strategies |
//! | `counterexample` | finds a small subset of the operations that is not linearizable |
//! | `confirm` | verifies the linearizations that were found |
//! | `second_opinion` | confirms a violation with an independent search |
//! | `explain` | explains a violation |
//! | [`OnlineLinearizable`] | checks a history while it is being recorded |

mod breadth;
mod chains;
mod confirm;
mod counterexample;
mod depth;
mod entries;
pub(crate) mod explain;
mod heuristic;
pub(crate) mod heuristics;
mod look_ahead;
mod memo;
mod moves;
mod online;
mod overwritten;
mod planted;
mod prefixes;
pub(crate) mod procedures;
mod schedule;
pub(crate) mod search;
mod second_opinion;
pub(crate) mod slots;
mod states;
mod window;
mod zones;

#[cfg(test)]
mod tests;

pub use online::OnlineLinearizable;

use crate::explain::sequential::Sequential;
use crate::explain::traces::Traces;
use crate::history::Operation;
use crate::linearizability::procedures::Decision;
use crate::model::{Model, Register, is_register_op};
use crate::verdict::{Budget, Checker, OnlineChecker, Validity, Verdict};
use crate::{History, Key, Op, Ret, UnknownReason, stats};
use entries::{Entries, NO_DEADLINE, position};
use rustc_hash::FxHashMap;
use search::{GROWTH_FACTOR, Limit, Limits, SearchOutcome, SearchResult, first_try, search};
use second_opinion::Evidence;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The name of the verdict, which is the same for all models.
pub(crate) const NAME: &str = "linearizable";
pub(crate) const PROPERTY: &str = "There is a total order of all operations that is consistent with every response, and in which each \
    operation takes effect between its invocation and its completion.";

/// Minimum number of configurations that each object gets in the first round. Each later round allows [`GROWTH_FACTOR`]
/// times as many, so that one hard object cannot hide an easy violation in another.
const FIRST_ROUND_CONFIGURATIONS: u64 = 4_000;

/// Number of configurations after which searching for a small counterexample is cheaper than continuing.
const MIN_CONFIGURATIONS_FOR_COUNTEREXAMPLE: u64 = 32_000;

/// Minimum total number of operations for which threads are worth their startup cost.
const MIN_OPERATIONS_FOR_THREADS: usize = 4_000;

/// Maximum initial capacity of tables. Without preallocation, a short history would spend most of its time growing
/// them.
const MAX_PREALLOCATED: usize = 400;
/// Maximum number of threads. More would split the memory budget further without being faster.
const MAX_THREADS: usize = 8;

/// Checks the operations selected by `owns` for linearizability with respect to a model.
#[derive(Clone)]
pub struct Linearizable<M> {
    initial: M,
    owns: Arc<dyn Fn(&Op) -> bool + Send + Sync>,
}

/// One round of attempts at the undecided objects.
#[derive(Clone, Copy)]
struct Round {
    /// Counts from 0.
    number: u32,
    deadline: Instant,
    memory: usize,
}

impl Round {
    /// Returns this round's limits for an object with the given number of operations.
    fn limits(self, operations: usize) -> Limits {
        let first = FIRST_ROUND_CONFIGURATIONS.max(first_try(operations));
        let at_round = |number: u32| first.saturating_mul(GROWTH_FACTOR.saturating_pow(number));
        Limits {
            deadline: self.deadline,
            memory: self.memory,
            configurations: at_round(self.number),
            tried: self.number.checked_sub(1).map_or(0, at_round),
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
    /// Creates a checker for registers that are initially nil and support read, write and CAS.
    pub fn cas_register() -> Self {
        Self::new(Register::default(), is_register_op)
    }
}

impl<M: Model> Linearizable<M> {
    /// Creates a checker. `initial` is the state of every object before its first operation.
    pub fn new(initial: M, owns: impl Fn(&Op) -> bool + Send + Sync + 'static) -> Self {
        Self {
            initial,
            owns: Arc::new(owns),
        }
    }

    /// Returns a checker that processes a history while it is being recorded.
    pub fn online(&self, budget: Budget) -> OnlineLinearizable<M> {
        OnlineLinearizable::new(self.clone(), budget)
    }

    /// Checks the objects with growing limits until all are decided, one is refuted, or the budget runs out. The
    /// results are in the same order as the objects.
    fn check_objects(
        &self,
        objects: &[Object<'_>],
        deadline: Instant,
        memory: usize,
    ) -> Vec<SearchResult> {
        let mut results: Vec<Option<SearchResult>> = objects.iter().map(|_| None).collect();
        for round in 0.. {
            let undecided: Vec<usize> = (0..objects.len())
                .filter(|at| {
                    results[*at].as_ref().is_none_or(|found| {
                        found.outcome == SearchOutcome::OutOf(Limit::Configurations)
                    })
                })
                .collect();
            let refuted = results
                .iter()
                .flatten()
                .any(|found| found.outcome == SearchOutcome::NotLinearizable);
            if undecided.is_empty() || refuted {
                break;
            }
            let operations = undecided.iter().map(|at| objects[*at].operations.len());
            let threads = if round == 0 && operations.sum::<usize>() < MIN_OPERATIONS_FOR_THREADS {
                1
            } else {
                std::thread::available_parallelism()
                    .map_or(1, |threads| threads.get())
                    .min(MAX_THREADS)
                    .min(undecided.len())
            };
            let round = Round {
                number: round,
                deadline,
                memory: memory / threads,
            };
            for (at, found) in self.round(objects, &undecided, round, threads) {
                results[at] = Some(found);
            }
            self.refute_by_counterexample(objects, &mut results, round);
        }
        results.into_iter().flatten().collect()
    }

    /// Searches the undecided objects for a small counterexample, smallest object first, and stops at the first one
    /// found.
    fn refute_by_counterexample(
        &self,
        objects: &[Object<'_>],
        results: &mut [Option<SearchResult>],
        round: Round,
    ) {
        for (found, object) in expensive_objects(objects, results, round) {
            if let Some(culprit) = self.initial.refute_by_counting(&object.operations) {
                found.outcome = SearchOutcome::NotLinearizable;
                found.near = vec![position(culprit)];
                return;
            }
            let [stuck] = found.near[..] else { continue };
            let traces = Traces::under::<M>(&object.operations);
            let limits = round.limits(object.operations.len());
            if let Some(counterexample) =
                self.counterexample(&object.operations, &traces, stuck, limits)
            {
                found.outcome = SearchOutcome::NotLinearizable;
                found.near = counterexample;
                return;
            }
        }
    }

    fn round(
        &self,
        objects: &[Object<'_>],
        undecided: &[usize],
        round: Round,
        threads: usize,
    ) -> Vec<(usize, SearchResult)> {
        let checked = |at: usize| {
            let operations = &objects[at].operations;
            let limits = round.limits(operations.len());
            let found = self.try_heuristic(operations, limits);
            (
                at,
                found.unwrap_or_else(|| self.check_object(operations, NO_DEADLINE, limits)),
            )
        };
        in_parallel(undecided, threads, &checked)
    }

    /// Makes one short attempt at an object. Returns a linearization, or some operations near the violation, or `None`
    /// if a longer search is needed.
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
        let found = self.check_object(operations, NO_DEADLINE, limits);
        match found.outcome {
            SearchOutcome::Linearizable(order) => Some(Ok(order)),
            SearchOutcome::NotLinearizable => Some(Err(found.near)),
            SearchOutcome::OutOf(_) => None,
        }
    }

    /// Checks one object's operations as they are known just before position `end`. The linearization and the suspects
    /// in the result are indices into `operations`.
    fn check_object(&self, operations: &[Operation<'_>], end: u32, limits: Limits) -> SearchResult {
        if Instant::now() > limits.deadline {
            return SearchOutcome::OutOf(Limit::Time).into();
        }
        match self.initial.decide(operations, end) {
            Some(Decision::Linearizable(order)) => {
                return SearchOutcome::Linearizable(order.into_iter().map(position).collect())
                    .into();
            }
            Some(Decision::NotLinearizable) => return SearchOutcome::NotLinearizable.into(),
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
        let order = match &mut found.outcome {
            SearchOutcome::Linearizable(order) => order.as_mut_slice(),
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
        NAME
    }

    fn covers(&self, op: &Op, ret: Option<&Ret>) -> bool {
        (self.owns)(op) && ret.is_none_or(|ret| M::understands(op, ret))
    }

    fn decide(&self, history: &History, budget: Budget) -> Validity {
        self.decide_only(history, budget)
    }

    fn object(&self) -> Option<&dyn Sequential> {
        Some(self)
    }

    fn online_checker(&self, budget: Budget) -> Option<Box<dyn OnlineChecker>> {
        Some(Box::new(self.online(budget)))
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        match history.operations() {
            Ok(operations) => self.check_operations(&operations, budget),
            Err(error) => Verdict::malformed(error),
        }
    }
}

impl<M: Model + 'static> Linearizable<M> {
    /// Checks operations, which must be sorted by invocation position. Their positions define real-time order.
    pub fn check_operations(&self, operations: &[Operation<'_>], budget: Budget) -> Verdict {
        let started = Instant::now();
        let objects = objects::<M>(operations, |op| (self.owns)(op));
        let checked: usize = objects.iter().map(|object| object.operations.len()).sum();
        if !any_succeeded(&objects) {
            return stats::nothing_succeeded(operations.iter().any(Operation::is_ignored_nil_read))
                .with("judged", checked);
        }
        let results = self.check_objects(&objects, budget.deadline(started), budget.memory);
        let refuted: Vec<(&Object<'_>, &SearchResult)> = objects
            .iter()
            .zip(&results)
            .filter(|(_, found)| found.outcome == SearchOutcome::NotLinearizable)
            .collect();
        let verdict = if let Some((object, found)) = refuted.first() {
            let limits = explain::limits(budget.deadline(started), budget.memory);
            let names = Vec::from_iter(refuted.iter().take(20).map(|(object, _)| object.name()));
            let verdict = self.explain(object, found, limits).with("refuted", names);
            let evidence = Evidence {
                initial: &self.initial,
                operations: &object.operations,
                missing_until: None,
            };
            evidence.review(&object.name(), verdict, started.elapsed())
        } else {
            undecided(&objects, &results, started.elapsed())
                .unwrap_or_else(|| self.confirm(&objects, &results, started.elapsed()))
        };
        let configurations: u64 = results.iter().map(|found| found.configurations).sum();
        verdict
            .with("objects", objects.len())
            .with("judged", checked)
            .with("configurations", configurations)
            .with("check_ms", started.elapsed().as_millis() as u64)
    }
}

/// Returns the undecided objects for which a search for a counterexample pays off, shortest first.
fn expensive_objects<'a, 'b>(
    objects: &'a [Object<'b>],
    results: &'a mut [Option<SearchResult>],
    round: Round,
) -> Vec<(&'a mut SearchResult, &'a Object<'b>)> {
    let open = results
        .iter_mut()
        .zip(objects)
        .filter_map(|(found, object)| {
            let found = found.as_mut()?;
            let is_undecided = found.outcome == SearchOutcome::OutOf(Limit::Configurations);
            let limits = round.limits(object.operations.len());
            let is_expensive = limits.configurations >= MIN_CONFIGURATIONS_FOR_COUNTEREXAMPLE;
            (is_undecided && is_expensive).then_some((found, object))
        });
    let mut open: Vec<(&mut SearchResult, &Object<'_>)> = open.collect();
    open.sort_by_key(|(_, object)| object.operations.len());
    open
}

/// Checks the objects with these indices. The results are in any order.
fn in_parallel(
    undecided: &[usize],
    threads: usize,
    checked: &(dyn Fn(usize) -> (usize, SearchResult) + Sync),
) -> Vec<(usize, SearchResult)> {
    if threads == 1 {
        return undecided.iter().map(|at| checked(*at)).collect();
    }
    let next = AtomicUsize::new(0);
    let results = Mutex::new(Vec::with_capacity(undecided.len()));
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while let Some(at) = undecided.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let found = checked(*at);
                    results
                        .lock()
                        .unwrap_or_else(PoisonError::into_inner)
                        .push(found);
                }
            });
        }
    });
    results.into_inner().unwrap_or_else(PoisonError::into_inner)
}

/// Partitions operations by object. The objects are sorted by key, and their operations stay in invocation order.
pub(crate) fn objects<'a, M: Model>(
    operations: &[Operation<'a>],
    owns: impl Fn(&Op) -> bool,
) -> Vec<Object<'a>> {
    let mut slot_by_key: FxHashMap<Option<Key>, usize> = FxHashMap::default();
    let mut objects: Vec<Object<'a>> = Vec::new();
    let mut slot = 0;
    for operation in operations.iter().filter(|operation| owns(operation.op())) {
        let is_understood = |ret| M::understands(operation.op(), ret);
        if !operation.ret().is_none_or(is_understood) && operation.op().is_read_only() {
            continue;
        }
        let key = M::partition(operation.op());
        if objects.get(slot).is_none_or(|last| last.key != key) {
            slot = *slot_by_key.entry(key).or_insert_with_key(|key| {
                // The first object is often the only one.
                let expected = if objects.is_empty() {
                    operations.len()
                } else {
                    0
                };
                objects.push(Object {
                    key: key.clone(),
                    operations: Vec::with_capacity(expected.min(MAX_PREALLOCATED)),
                });
                objects.len() - 1
            });
        }
        objects[slot].operations.push(*operation);
    }
    fn by_key(a: &Object<'_>, b: &Object<'_>) -> std::cmp::Ordering {
        a.key.cmp(&b.key)
    }
    objects.sort_unstable_by(by_key);
    objects
}

fn any_succeeded(objects: &[Object<'_>]) -> bool {
    objects
        .iter()
        .any(|object| object.operations.iter().any(Operation::is_ok))
}

/// Returns an unknown verdict if any object is undecided.
fn undecided(
    objects: &[Object<'_>],
    results: &[SearchResult],
    elapsed: Duration,
) -> Option<Verdict> {
    let open: Vec<(&Object<'_>, &SearchResult, Limit)> = objects
        .iter()
        .zip(results)
        .filter_map(|(object, found)| match found.outcome {
            SearchOutcome::OutOf(limit) => Some((object, found, limit)),
            _ => None,
        })
        .collect();
    let (object, found, limit) = open
        .iter()
        .max_by_key(|(_, found, _)| found.configurations)?;
    let (reason, what) = match limit {
        Limit::Time | Limit::Configurations => (
            UnknownReason::TimeLimit,
            format!("time ran out after {:.1} s", elapsed.as_secs_f64()),
        ),
        Limit::Memory => (UnknownReason::MemoryLimit, "memory ran out".to_owned()),
    };
    let completed = object
        .operations
        .iter()
        .filter(|operation| operation.is_ok())
        .count();
    Some(
        Verdict::unknown(reason, format!(
            "{what} with {} of {} objects undecided; for the hardest, {}, the search linearized {} of {completed} completed operations and visited {} configurations",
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
