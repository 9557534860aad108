//! Confirms a violation with the [plain search](crate::explain::plain) before it is reported.
//!
//! That search cannot cope with a long history, so it gets a *window*. Only three rules shorten the evidence, and none uses anything
//! that the optimized search has inferred. Each keeps every linearization of the history, so a window without one refutes the history.
//!
//! 1. A window ends at a completion. Operations that are open there are optional, and later ones are dropped.
//! 2. It begins at an *anchor*: an operation after which the state is known, such as a write of a register. Every linearization passes
//!    through that state. Operations that precede the anchor are dropped, and all that might precede it are optional.
//! 3. Any read may be dropped, and an indeterminate operation may be allowed to take effect repeatedly.
//!
//! The optimized search only suggests where to look. An order of a window proves nothing, but an order of the whole history
//! overturns the verdict.

use crate::UnknownReason;
use crate::explain::plain::{self, Candidate, Use};
use crate::explain::verify::{Limits, Refutation, linearization};
use crate::history::Operation;
use crate::model::Model;
use crate::verdict::Verdict;
use std::time::{Duration, Instant};

/// The statistic that says whether its violation was confirmed.
const CONFIRMED: &str = "violation_confirmed";
/// A confirmation may take as long as the check itself did, within these bounds.
const MIN_TIME: Duration = Duration::from_secs(1);
const MAX_TIME: Duration = Duration::from_secs(5);
/// The configurations that each attempt may visit, beyond two for each operation. All attempts get the first limit before any gets
/// the next, because it is not known which is the cheap one.
const CONFIGURATION_LIMITS: [usize; 3] = [300, 10_000, 300_000];
/// The anchors to try, counted backwards from the end of the window.
const ANCHOR_DISTANCES: [usize; 8] = [0, 1, 2, 3, 6, 12, 32, 128];

/// What is known about one object.
pub(super) struct Evidence<'e, 'a, M> {
    pub initial: &'e M,
    pub operations: &'e [Operation<'a>],
    /// If `operations` lacks some successful operations, the position by which all of those had completed.
    pub missing_until: Option<usize>,
}

enum Opinion {
    Confirmed,
    /// The history has a linearization.
    Overturned,
    Undecided,
}

/// One question to the plain search.
#[derive(Clone, Copy)]
enum Attempt<'a> {
    Window(Window<'a>),
    /// The whole history, in which an operation cannot take effect after its timeout. Only an order is conclusive.
    WithoutLateEffects,
    Whole,
}

#[derive(Clone, Copy)]
struct Window<'a> {
    /// `None` stands for the initial state.
    anchor: Option<Operation<'a>>,
    end: usize,
    /// Whether it keeps all reads, or only those that the verdict names.
    has_all_reads: bool,
    /// How indeterminate operations may be used.
    indeterminate: Use,
}

impl<'a, M: Model> Evidence<'_, 'a, M> {
    /// Returns the verdict to report in place of an invalid one on the object `name`, which took `search_time` to find.
    pub fn review(&self, name: &str, mut verdict: Verdict, search_time: Duration) -> Verdict {
        match self.opinion(
            &verdict.witness.operations,
            Instant::now() + search_time.clamp(MIN_TIME, MAX_TIME),
        ) {
            Opinion::Confirmed => verdict.with(CONFIRMED, true),
            Opinion::Overturned => Verdict::unknown(
                UnknownReason::CheckerFailed,
                format!(
                    "{name}: shakedown has a bug, which you should report with this history. Its search found a violation, but an \
                 independent search found a legal order"
                ),
            ),
            Opinion::Undecided => {
                verdict.reason += "; unconfirmed: an independent search reached its limits";
                verdict.with(CONFIRMED, false)
            }
        }
    }

    fn opinion(&self, named: &[u64], deadline: Instant) -> Opinion {
        let all = plain::candidates(self.operations);
        let mut attempts = self.attempts(named);
        for limit in CONFIGURATION_LIMITS {
            for attempt in std::mem::take(&mut attempts) {
                if Instant::now() > deadline {
                    return Opinion::Undecided;
                }
                let candidates = Vec::from_iter(all.iter().filter_map(|candidate| {
                    let usage = attempt.usage(candidate, named)?;
                    Some(Candidate {
                        usage,
                        ..*candidate
                    })
                }));
                let anchored = match attempt {
                    Attempt::Window(window) => window.anchor.as_ref().and_then(state_after),
                    _ => None,
                };
                let limits = Limits {
                    deadline,
                    configurations: limit + 2 * candidates.len(),
                };
                match (
                    plain::search(
                        anchored.as_ref().unwrap_or(self.initial),
                        &candidates,
                        limits,
                    ),
                    attempt,
                ) {
                    (Refutation::Open(_), _) => attempts.push(attempt),
                    (Refutation::Proven(_), Attempt::WithoutLateEffects)
                    | (Refutation::Found(_), Attempt::Window(_)) => {}
                    (Refutation::Proven(_), _) => return Opinion::Confirmed,
                    (Refutation::Found(order), _) => {
                        if linearization(self.initial, self.operations, &order).is_ok() {
                            return Opinion::Overturned;
                        }
                    }
                }
            }
        }
        Opinion::Undecided
    }

    /// Returns the attempts that the evidence allows, the likeliest first.
    fn attempts(&self, named: &[u64]) -> Vec<Attempt<'a>> {
        let suspects = self
            .operations
            .iter()
            .filter(|operation| operation.is_ok() && named.contains(&operation.invocation.index));
        let mut attempts = Vec::new();
        if let Some(end) = suspects.clone().filter_map(Operation::succeeded_at).max() {
            let is_anchor = |operation: &&Operation<'a>| {
                operation.completed_at < Some(end)
                    && self.missing_until < Some(operation.invoked_at)
                    && state_after::<M>(operation).is_some()
            };
            let earlier = self.operations.iter().rev().filter(is_anchor);
            let earlier = ANCHOR_DISTANCES
                .into_iter()
                .map_while(|distance| earlier.clone().nth(distance));
            let mut anchors = Vec::from_iter(
                suspects
                    .filter(is_anchor)
                    .chain(earlier)
                    .map(|anchor| Some(*anchor)),
            );
            if self.missing_until.is_none() {
                anchors.push(None);
            }
            let mut usages = vec![Use::OptionalUntil(usize::MAX)];
            if self.operations.iter().any(Operation::is_unknown) {
                usages.insert(0, Use::Repeatable);
            }
            for anchor in anchors {
                for &indeterminate in &usages {
                    for has_all_reads in [false, true] {
                        attempts.push(Attempt::Window(Window {
                            anchor,
                            end,
                            has_all_reads,
                            indeterminate,
                        }));
                    }
                }
            }
        }
        if self.missing_until.is_none() {
            attempts.extend([Attempt::WithoutLateEffects, Attempt::Whole]);
        }
        attempts
    }
}

fn state_after<M: Model>(operation: &Operation<'_>) -> Option<M> {
    M::known_state_after(operation.op(), operation.ret()?)
}

impl Attempt<'_> {
    /// Returns how the attempt may use a candidate, or `None` if it drops it.
    fn usage(&self, candidate: &Candidate<'_>, named: &[u64]) -> Option<Use> {
        let operation = &candidate.operation;
        match self {
            Self::Window(window) => window.usage(operation, named),
            Self::WithoutLateEffects if operation.is_unknown() => Some(Use::OptionalUntil(
                operation.completed_at.unwrap_or(usize::MAX),
            )),
            Self::WithoutLateEffects | Self::Whole => Some(candidate.usage),
        }
    }
}

impl Window<'_> {
    fn usage(&self, operation: &Operation<'_>, named: &[u64]) -> Option<Use> {
        let is_before = self.anchor.is_some_and(|anchor| {
            operation.precedes(&anchor) || operation.invoked_at == anchor.invoked_at
        });
        if is_before || operation.invoked_at > self.end {
            return None;
        }
        let Some(completed_at) = operation.succeeded_at() else {
            return Some(self.indeterminate);
        };
        let is_inside =
            completed_at <= self.end && self.anchor.is_none_or(|anchor| anchor.precedes(operation));
        if operation.op().is_read_only() {
            let is_wanted = self.has_all_reads || named.contains(&operation.invocation.index);
            return (is_inside && is_wanted).then_some(Use::Once);
        }
        Some(if is_inside {
            Use::Once
        } else {
            Use::OptionalUntil(completed_at)
        })
    }
}
