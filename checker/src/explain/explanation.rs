//! The data model of an explanation. It is serialized into `results.json` and rendered by the HTML pages.

use crate::history::faults::FaultColor;
use crate::transactions;
use serde::{Deserialize, Serialize};

/// The explanation of an invalid verdict.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Explanation {
    /// One sentence that describes the violation and the operations involved.
    pub sentence: String,
    /// The object that violates the model, for example `key 7`. Empty if there is no single object.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub object: String,
    pub core: Counterexample,
    /// The operations to be drawn, in the order of their invocations.
    pub operations: Vec<DrawnOperation>,
    /// The longest legal order, for checkers that search for a linearization.
    #[serde(rename = "place", default, skip_serializing_if = "Option::is_none")]
    pub longest_order: Option<LongestOrder>,
    /// Transactional anomalies, most severe first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub anomalies: Vec<DrawnAnomaly>,
    /// The faults that were active while the operations ran.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<FaultSpan>,
    #[serde(rename = "witness")]
    pub verification: Verification,
    /// The counterexample as a history file, so that it can be checked again.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub history: String,
}

/// A summary of the counterexample (the "core") that shrinking produced.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Counterexample {
    /// Number of operations in the counterexample.
    pub operations: usize,
    /// Number of operations in the whole history.
    #[serde(rename = "of")]
    pub total: usize,
    /// Whether removing any one operation, together with its dependents, makes the rest legal.
    pub minimal: bool,
    /// Notes on why the counterexample may not be minimal, or why some operations are not shown.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remarks: Vec<String>,
}

/// An operation in a diagram.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DrawnOperation {
    /// Index of the invocation event.
    pub index: u64,
    pub process: u64,
    /// A short label, such as `read 1`.
    pub label: String,
    /// A full description for use in a sentence.
    #[serde(rename = "told")]
    pub description: String,
    /// Invocation time in nanoseconds since the start of the history.
    pub from: u64,
    /// Completion time, or `None` if the operation never completed or its outcome is unknown.
    pub to: Option<u64>,
    /// Position of the invocation among the drawn events. Together with `completed_at` it gives the real-time order,
    /// even when timestamps are equal.
    pub invoked_at: usize,
    pub completed_at: Option<usize>,
    /// The operation's outcome.
    #[serde(rename = "fate")]
    pub outcome: DrawnOutcome,
    /// Whether this is the offending operation, whose completion made the history invalid.
    #[serde(default)]
    pub stuck: bool,
    /// Whether the operation is shown only because the verdict mentions it, and is not part of the counterexample.
    #[serde(rename = "beside", default)]
    pub is_context: bool,
}

/// The outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DrawnOutcome {
    Happened,
    Failed,
    /// The operation may have taken effect at any time after its invocation, or never.
    Unknown,
}

/// The longest legal order, and the states that the offending operation could have observed. Operations are identified
/// by their positions in [`Explanation::operations`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LongestOrder {
    /// The offending operation, which cannot be linearized.
    pub stuck: usize,
    /// The initial state, or the state after the operations that are not drawn.
    pub initial: String,
    /// Number of operations at the start of the order that are not drawn.
    #[serde(default)]
    pub hidden: usize,
    pub order: Vec<OrderStep>,
    /// Maximum number of steps of `order` that can precede the offending operation.
    pub before: usize,
    /// The states that the offending operation could observe in any order and that contradict its result.
    pub states: Vec<String>,
    /// The states that allow its result but leave no legal order for the remaining operations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fitting: Vec<String>,
    /// Whether `states` and `fitting` are exhaustive.
    pub complete: bool,
}

/// A step of a legal order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OrderStep {
    pub operation: usize,
    /// The state after this step.
    pub after: String,
}

/// A transactional anomaly: a dependency cycle, or a few transactions that contradict each other.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DrawnAnomaly {
    pub name: String,
    #[serde(default)]
    pub why: String,
    /// The transactions involved. In a cycle, each has an edge to the next, and the last to the first.
    pub steps: Vec<CycleStep>,
    /// The result of independent verification, filled in when the explanation is built.
    #[serde(rename = "witness", default)]
    pub verification: Verification,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CycleStep {
    /// Index of the invocation event.
    pub index: u64,
    /// The transaction as text, such as `T3: r(x, [1]) append(y, 2)`.
    pub text: String,
    /// `ww`, `wr`, `rw`, `process` or `realtime`: the dependency to the next step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub edge: Option<String>,
    /// The evidence for the dependency.
    #[serde(default)]
    pub why: String,
    /// The dependencies that imply this one, if it has no direct evidence.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub because: Vec<CycleStep>,
}

impl From<&transactions::AnomalyWitness> for DrawnAnomaly {
    fn from(anomaly: &transactions::AnomalyWitness) -> Self {
        Self {
            name: anomaly.name.to_string(),
            why: anomaly.why.clone(),
            steps: anomaly.steps.iter().map(CycleStep::from).collect(),
            verification: Verification::default(),
        }
    }
}

impl From<&transactions::AnomalyStep> for CycleStep {
    fn from(step: &transactions::AnomalyStep) -> Self {
        Self {
            index: step.index,
            text: step.text.clone(),
            edge: step.edge.map(|edge| edge.to_string()),
            why: step.why.clone(),
            because: step.because.iter().map(Self::from).collect(),
        }
    }
}

/// The result of verifying a violation a second time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Verification {
    pub confirmed: bool,
    /// Whether the verification shares no code with the checker.
    #[serde(default)]
    pub independent: bool,
    /// How the violation was confirmed, or why it was not.
    pub text: String,
}

/// A fault that was active while the operations ran.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FaultSpan {
    /// The fault and its targets, such as `kill n1`.
    pub name: String,
    pub kind: String,
    #[serde(default)]
    pub color: FaultColor,
    /// Start time in nanoseconds since the start of the history.
    pub from: u64,
    pub to: Option<u64>,
    /// Number of drawn events that precede the start of the fault. `to_at` is the same for its end.
    pub from_at: usize,
    pub to_at: usize,
}
