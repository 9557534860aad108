//! Reduces a failing test to a smaller one that still fails. `shrink` applies this to a spec, and `explore` to the steps
//! of a scenario. The caller runs the candidates; this module does no I/O.
//!
//! The method is delta debugging (Zeller and Hildebrandt 2002, "Simplifying and isolating failure-inducing input"). It is
//! greedy: a failing candidate replaces the test that it was derived from.

use std::collections::VecDeque;

/// The description of a reduction, and a function that returns the candidates one step smaller than a test, smallest first.
pub(crate) type Reduction<T> = (&'static str, fn(&T) -> Vec<T>);

/// What the runs of a candidate have shown.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Outcome {
    Failed,
    Passed,
    Undecided,
}

/// How long a reducer continues.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Effort {
    /// Each reduction is applied at most once. This suits reductions that list all their candidates at once.
    OnePass,
    /// The reductions are repeated until the result is 1-minimal: no single reduction of it fails.
    UntilMinimal,
}

pub(crate) struct Reducer<T: 'static> {
    smallest: T,
    reductions: &'static [Reduction<T>],
    effort: Effort,
    /// The index of the reduction to apply when `candidates` is empty.
    next_reduction: usize,
    candidates: VecDeque<(&'static str, T)>,
    needs_another_pass: bool,
    has_undecided: bool,
}

impl<T> Reducer<T> {
    pub fn new(failing: T, reductions: &'static [Reduction<T>], effort: Effort) -> Self {
        Self {
            smallest: failing,
            reductions,
            effort,
            next_reduction: 0,
            candidates: VecDeque::new(),
            needs_another_pass: false,
            has_undecided: false,
        }
    }

    /// Returns the next candidate with the description of its reduction, or `None` at the end. [`Self::record`] must follow.
    pub fn next_candidate(&mut self) -> Option<(&'static str, T)> {
        while self.candidates.is_empty() {
            if self.next_reduction == self.reductions.len() && self.needs_another_pass {
                (self.next_reduction, self.needs_another_pass) = (0, false);
            }
            let (description, smaller) = self.reductions.get(self.next_reduction)?;
            let candidates = smaller(&self.smallest).into_iter();
            self.candidates
                .extend(candidates.map(|candidate| (*description, candidate)));
            self.next_reduction += 1;
        }
        self.candidates.pop_front()
    }

    pub fn record(&mut self, candidate: T, outcome: Outcome) {
        match outcome {
            Outcome::Passed => {}
            Outcome::Undecided => self.has_undecided = true,
            Outcome::Failed => {
                self.smallest = candidate;
                self.candidates.clear();
                self.has_undecided = false;
                if self.effort == Effort::UntilMinimal {
                    self.next_reduction -= 1;
                    self.needs_another_pass = true;
                }
            }
        }
    }

    /// Returns whether a candidate that was derived from the smallest test has proved nothing, so that it might fail too.
    pub fn has_undecided(&self) -> bool {
        self.has_undecided
    }

    pub fn smallest(&self) -> &T {
        &self.smallest
    }

    pub fn into_smallest(self) -> T {
        self.smallest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REDUCTIONS: &[Reduction<u32>] = &[
        ("half", |number| {
            Vec::from_iter((number % 2 == 0).then(|| number / 2))
        }),
        ("less", |number| vec![number - 2, number - 1]),
    ];

    /// Returns the candidates in the order in which they were tried, and the reducer.
    fn reduce(effort: Effort, outcome: impl Fn(u32) -> Outcome) -> (Vec<u32>, Reducer<u32>) {
        let (mut tried, mut reducer) = (Vec::new(), Reducer::new(44, REDUCTIONS, effort));
        while let Some((_, candidate)) = reducer.next_candidate() {
            tried.push(candidate);
            reducer.record(candidate, outcome(candidate));
        }
        (tried, reducer)
    }

    fn fails_if_listed(number: u32) -> Outcome {
        match number {
            22 | 20 | 11 | 10 | 5 => Outcome::Failed,
            _ => Outcome::Passed,
        }
    }

    #[test]
    fn reductions_are_repeated_until_none_fails() {
        let (tried, reducer) = reduce(Effort::UntilMinimal, fails_if_listed);
        assert_eq!(tried, [22, 11, 9, 10, 8, 9, 5, 3, 4, 3, 4]);
        assert_eq!(*reducer.smallest(), 5);
    }

    #[test]
    fn one_pass_takes_the_first_failing_candidate_of_each_reduction() {
        let (tried, reducer) = reduce(Effort::OnePass, fails_if_listed);
        assert_eq!((tried, reducer.into_smallest()), (vec![22, 20], 20));
    }

    #[test]
    fn an_undecided_candidate_counts_until_a_later_one_fails() {
        let has_undecided = |failing| {
            let outcome = |number| match number {
                22 => Outcome::Undecided,
                _ if number == failing => Outcome::Failed,
                _ => Outcome::Passed,
            };
            reduce(Effort::OnePass, outcome).1.has_undecided()
        };
        assert!(has_undecided(0));
        assert!(!has_undecided(43));
    }
}
