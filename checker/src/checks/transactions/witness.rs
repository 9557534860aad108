//! Anomalies in the form in which they are reported: the transactions involved, and an explanation of each step.

use super::anomalies::AnomalyKind;
use super::graph::{EdgeKind, Kinds, PROCESS, REALTIME};
use super::infer::Evidence;
use super::intern::{Action, Transactions, TxnId};
use serde::{Deserialize, Serialize};
use std::fmt::{self, Display};

/// An anomaly with its evidence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnomalyWitness {
    pub name: AnomalyKind,
    /// A one-sentence explanation.
    pub why: String,
    /// The transactions involved. In a cycle, each leads to the next and the last leads to the first.
    pub steps: Vec<AnomalyStep>,
    /// Number of steps omitted before the last step of a very long cycle.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub left_out: usize,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

/// A transaction involved in an anomaly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnomalyStep {
    /// The index of the invocation event. Explanations refer to the transaction as `T` followed by this number.
    pub index: u64,
    /// The transaction with the results of its reads, such as `T3: r(x, [1]) append(y, 2)`.
    pub text: String,
    /// In a cycle, the kind of the dependency from this step to the next.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub edge: Option<EdgeKind>,
    /// In a cycle, the evidence for that dependency.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub why: String,
    /// For a dependency without direct evidence, the path that implies it or the cycle that would exist without it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub because: Vec<AnomalyStep>,
}

/// Formats a list, omitting the middle of a long one.
pub(super) struct Shortened<'a>(pub &'a [i64]);

/// Numbers of elements shown at the start and at the end of a long list.
const SHOWN_FIRST: usize = 3;
const SHOWN_LAST: usize = 5;

impl Display for Shortened<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = self.0;
        let cut = list.len() > SHOWN_FIRST + SHOWN_LAST + 1;
        f.write_str("[")?;
        for (at, element) in list.iter().enumerate() {
            if cut && at == SHOWN_FIRST {
                f.write_str(" ...")?;
            }
            if cut && (SHOWN_FIRST..list.len() - SHOWN_LAST).contains(&at) {
                continue;
            }
            let space = if at == 0 { "" } else { " " };
            write!(f, "{space}{element}")?;
        }
        f.write_str("]")
    }
}

impl Transactions<'_> {
    /// Returns the index of a transaction's invocation event.
    pub fn index(&self, id: TxnId) -> u64 {
        self.get(id).operation.invocation.index
    }

    /// Returns a transaction's name: `T` followed by the index of its invocation.
    pub fn name(&self, id: TxnId) -> String {
        format!("T{}", self.index(id))
    }

    /// Formats a transaction with the results of its reads.
    pub fn text(&self, id: TxnId) -> String {
        let mut text = self.name(id) + ":";
        for step in self.steps(id) {
            let key = self.keys[step.key.at()];
            text += &match step.action {
                Action::Append(value) => format!(" append({key}, {value})"),
                Action::Write(value) => format!(" w({key}, {value})"),
                Action::ReadList(list) => format!(" r({key}, {})", Shortened(list)),
                Action::Read(value) => format!(" r({key}, {value})"),
                Action::Unseen => format!(" r({key}, ?)"),
            };
        }
        text
    }

    /// Describes an anomaly that is not a cycle.
    pub fn anomaly(&self, name: AnomalyKind, involved: &[TxnId], why: String) -> AnomalyWitness {
        let steps = involved
            .iter()
            .map(|id| AnomalyStep {
                index: self.index(*id),
                text: self.text(*id),
                edge: None,
                why: String::new(),
                because: Vec::new(),
            })
            .collect();
        AnomalyWitness {
            name,
            why,
            steps,
            left_out: 0,
        }
    }

    /// Describes a dependency cycle, given each transaction with the kind of its edge to the next.
    pub fn cycle(
        &self,
        name: AnomalyKind,
        cycle: &[(TxnId, Kinds)],
        data: &impl Evidence,
    ) -> AnomalyWitness {
        let shown = |at: &usize| *at < MAX_STEPS || *at + 1 == cycle.len();
        let mut steps = Vec::new();
        for at in (0..cycle.len()).filter(shown) {
            let (from, kind) = cycle[at];
            let (to, _) = cycle[(at + 1) % cycle.len()];
            let why = timed(self, from, to, kind).or_else(|| data.why(from, to, kind));
            steps.push(AnomalyStep {
                index: self.index(from),
                text: self.text(from),
                edge: EdgeKind::from_mask(kind),
                why: why.unwrap_or_default(),
                because: Vec::new(),
            });
        }
        let reasons: Vec<&str> = steps.iter().map(|step| step.why.as_str()).collect();
        AnomalyWitness {
            name,
            why: sentence(&reasons, cycle.len()),
            left_out: cycle.len() - steps.len(),
            steps,
        }
    }
}

/// Explains a process-order or real-time dependency.
pub(super) fn timed(
    transactions: &Transactions<'_>,
    from: TxnId,
    to: TxnId,
    kind: Kinds,
) -> Option<String> {
    let (first, second) = (transactions.name(from), transactions.name(to));
    match kind {
        PROCESS => {
            let process = transactions.get(from).operation.invocation.process;
            Some(format!(
                "process {process} executed {first} before {second}"
            ))
        }
        REALTIME => Some(format!("{first} completed before {second} was invoked")),
        _ => None,
    }
}

/// Maximum number of a cycle's steps to keep, in addition to the last one.
const MAX_STEPS: usize = 500;

/// Maximum number of a cycle's steps to include in its one-sentence explanation.
const MAX_REASONS: usize = 4;

pub(super) fn sentence(reasons: &[&str], length: usize) -> String {
    if length <= MAX_REASONS {
        return reasons.join("; ");
    }
    let shown = reasons[..MAX_REASONS].join("; ");
    format!("{shown}; and {}", more_steps(length - MAX_REASONS))
}
pub(super) fn more_steps(count: usize) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} more step{plural}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lists_are_shortened_in_the_middle() {
        let list: Vec<i64> = (1..=20).collect();
        assert_eq!(Shortened(&list).to_string(), "[1 2 3 ... 16 17 18 19 20]");
        assert_eq!(Shortened(&list[..9]).to_string(), "[1 2 3 4 5 6 7 8 9]");
        assert_eq!(Shortened(&[]).to_string(), "[]");
    }
}
