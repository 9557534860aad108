//! Builds an [`Explanation`]: shrinks the history, confirms the counterexample, and selects what to draw.

use super::drawing::{MAX_DRAWN_OPERATIONS, StuckPoint, choose, draw};
use super::explanation::{Counterexample, DrawnAnomaly, Explanation, Verification};
use super::shrink::{Hints, shrink};
use super::verify::{Limits, ORDERS_MAX, Refutation};
use super::{claims, cycles, faults};
use crate::checks::kafka::request::is_request;
use crate::findings::completions;
use crate::history::{Operation, jsonl};
use crate::verdict::{Budget, Checker, Verdict};
use crate::{History, Key, Validity};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::{Duration, Instant};

/// Maximum number of anomalies to draw. At most one of each type is drawn.
const MAX_ANOMALIES: usize = 4;
/// Maximum length of a cycle to draw. A diagram of a longer cycle is unreadable.
const MAX_CYCLE_STEPS: usize = 24;
/// Fraction of the time budget that is spent on shrinking.
const SHRINK_TIME_FRACTION: f64 = 0.7;
/// Time limit for checking one candidate history while shrinking.
const CANDIDATE_TIME_LIMIT: Duration = Duration::from_secs(2);
const CANDIDATE_MEMORY_LIMIT: usize = 512 << 20;
/// Maximum number of configurations that the independent search may store.
const MAX_CONFIGURATIONS: usize = 300_000;
/// Maximum size in bytes of the history file that is embedded in an explanation.
const MAX_FILE_BYTES: usize = 64 << 10;
/// Lower bound on the size in bytes of a serialized event.
const MIN_EVENT_BYTES: usize = 32;

/// Explains the invalid `verdict` that `checker` returned for `history`, within about the time and the memory of `budget`.
///
/// Returns `None` if the verdict is not invalid or the history is malformed.
pub fn explain(
    history: &History,
    checker: &dyn Checker,
    verdict: &Verdict,
    budget: Budget,
) -> Option<Explanation> {
    let time = budget.time;
    if verdict.valid != Validity::Invalid {
        return None;
    }
    let started = Instant::now();
    let operations = history.operations().ok()?;
    let hints = hints(verdict, &operations);
    let decide = |history: &History| {
        let time_left = time.saturating_sub(started.elapsed());
        let budget = Budget {
            time: time_left.min(CANDIDATE_TIME_LIMIT),
            memory: budget.memory.min(CANDIDATE_MEMORY_LIMIT),
        };
        checker.decide(history, budget)
    };
    let mut remarks = Vec::new();
    let (core, part, drawn_history) =
        find_counterexample(checker, history, &hints, &decide, time, &mut remarks)?;
    let core = Counterexample {
        total: operations.len(),
        ..core
    };
    let core_operations = part.operations().ok()?;
    let deadline = started + time;
    let verifier = Verifier {
        checker,
        all: &operations,
        deadline,
    };
    let verification = verifier.verify(&core_operations, &part, &decide);
    let drawn_operations = drawn_history.operations().ok()?;
    let stuck = stuck(&drawn_history, &drawn_operations, &decide);
    let located = stuck
        .zip(checker.object())
        .and_then(|(stuck, object)| StuckPoint::at(object, &drawn_operations, stuck));
    let window = choose(
        &drawn_operations,
        located.as_ref(),
        stuck,
        &hints,
        &mut remarks,
    );
    let (mut drawn, moments) = draw(&drawn_operations, &window, stuck);
    for shown in &mut drawn {
        shown.is_context = !core_operations
            .iter()
            .any(|core| core.invocation.index == shown.index);
    }
    let placement = located.and_then(|located| located.longest_order(&window));
    let (faults, more_faults) = faults::active(history, &moments);
    if more_faults > 0 {
        remarks.push(format!(
            "{} also active (not shown)",
            if more_faults == 1 {
                "1 earlier fault was".to_owned()
            } else {
                format!("{more_faults} earlier faults were")
            }
        ));
    }
    let anomalies = anomalies(verdict, &operations, deadline, &mut remarks);
    if !anomalies.is_empty() {
        // No single transaction of a cycle is to blame. Label them as the cycle diagram does.
        for shown in &mut drawn {
            shown.stuck = false;
            shown.label = format!("T{}: {}", shown.index, shown.label);
        }
    }
    let verification = match anomalies.first() {
        Some(anomaly) => anomaly.verification.clone(),
        None => verification,
    };
    Some(Explanation {
        sentence: verdict.reason.clone(),
        object: hints
            .key
            .as_ref()
            .map(|key| format!("key {key}"))
            .unwrap_or_default(),
        core: Counterexample { remarks, ..core },
        operations: drawn,
        longest_order: placement,
        anomalies,
        faults,
        verification,
        history: to_history_file(&part).unwrap_or_default(),
    })
}

/// Shrinks the history within the time limit.
///
/// Returns a summary, the counterexample, and the history to draw. The latter may include additional operations that
/// the verdict mentions.
fn find_counterexample(
    checker: &dyn Checker,
    history: &History,
    hints: &Hints,
    decide: &dyn Fn(&History) -> Validity,
    time: Duration,
    remarks: &mut Vec<String>,
) -> Option<(Counterexample, History, History)> {
    // A consumer's position depends on all of its polls, so removing some would create false skips and losses.
    if history.events.iter().any(|event| is_request(&event.op)) {
        let named = super::shrink::only(history, &hints.operations).ok()?;
        remarks.push("only the operations mentioned in the verdict are shown".to_owned());
        return Some((Counterexample::default(), named.clone(), named));
    }
    let Some(shrunk) = shrink(
        checker.object(),
        history,
        hints,
        decide,
        time.mul_f64(SHRINK_TIME_FRACTION),
    )
    .ok()?
    else {
        remarks.push("no smaller counterexample was found within the time limit".to_owned());
        let named = super::shrink::only(history, &hints.operations).ok()?;
        return Some((Counterexample::default(), named.clone(), named));
    };
    remarks.extend(shrunk.stopped);
    let core = Counterexample {
        operations: shrunk.operations.len(),
        minimal: shrunk.minimal,
        ..Counterexample::default()
    };
    // The diagram should include the operations that the verdict's reason mentions.
    let has_more = shrunk.with_named.events.len() > shrunk.core.events.len();
    let drawn = if has_more && decide(&shrunk.with_named) == Validity::Invalid {
        shrunk.with_named
    } else {
        shrunk.core.clone()
    };
    Some((core, shrunk.core, drawn))
}

/// Returns the key and the operations of the verdict's witness.
pub(super) fn hints(verdict: &Verdict, operations: &[Operation<'_>]) -> Hints {
    let witness = &verdict.witness;
    let mut named = BTreeSet::from_iter(witness.operations.iter().copied());
    if named.is_empty()
        && let Some(anomaly) = witness.anomalies.first()
    {
        named.extend(anomaly.steps.iter().map(|step| step.index));
    }
    // Ignore a key that no operation uses.
    let key = witness.key.clone().filter(|key| {
        operations
            .iter()
            .any(|operation| operation.op().key() == Some(key))
    });
    // Some checkers identify an operation by the index of its completion.
    let is_named = |operation: &&Operation<'_>| {
        let events = [Some(operation.invocation), operation.completion];
        let mut events = events.into_iter().flatten();
        events.any(|event| named.contains(&event.index))
    };
    let named = operations.iter().filter(is_named);
    Hints {
        key,
        operations: named.map(|operation| operation.invocation.index).collect(),
    }
}

/// Returns the position in `operations` of the operation whose completion ends the shortest invalid prefix of `part`.
fn stuck(
    part: &History,
    operations: &[Operation<'_>],
    decide: &dyn Fn(&History) -> Validity,
) -> Option<usize> {
    let refuted = |(end, _): &(usize, usize)| {
        let prefix = History {
            header: part.header.clone(),
            events: part.events[..=*end].to_vec(),
            sessions_only: part.sessions_only,
            untimed: part.untimed,
            ..History::default()
        };
        decide(&prefix) == Validity::Invalid
    };
    // Search backwards: in a minimal counterexample it is one of the last completions.
    let mut found = None;
    for completion in completions(operations)
        .iter()
        .rev()
        .take(MAX_DRAWN_OPERATIONS)
    {
        if !refuted(completion) {
            break;
        }
        found = Some(completion.1);
    }
    found
}

/// Confirms a counterexample, independently of the checker where possible.
struct Verifier<'l, 'h> {
    checker: &'l dyn Checker,
    /// The operations of the whole history.
    all: &'l [Operation<'h>],
    deadline: Instant,
}

impl Verifier<'_, '_> {
    fn verify(
        &self,
        operations: &[Operation<'_>],
        part: &History,
        decide: &dyn Fn(&History) -> Validity,
    ) -> Verification {
        let Some(object) = self.checker.object() else {
            return self.verify_claim(operations, part, decide);
        };
        let mut objects: BTreeMap<Option<Key>, Vec<Operation<'_>>> = BTreeMap::new();
        for operation in operations
            .iter()
            .filter(|operation| object.owns(operation.op()))
        {
            let key = object.partition(operation.op());
            objects.entry(key).or_default().push(*operation);
        }
        let limits = Limits {
            deadline: self.deadline,
            configurations: MAX_CONFIGURATIONS,
        };
        let mut failure_reason = "none of the operations belongs to the checked object".to_owned();
        for operations in objects.values() {
            // With too many operations to try every order, look for a direct contradiction first.
            if operations.len() > ORDERS_MAX
                && let Some(text) =
                    claims::confirm_list_violation(&self.in_full_history(operations), self.all)
            {
                return Verification::independent(true, text);
            }
            match object.refute(operations, limits) {
                Refutation::Proven(text) => return Verification::independent(true, text),
                Refutation::Found(_) => {
                    failure_reason =
                        "an independent search found a legal order of these operations, which contradicts \
                         the checker; please report this as a bug"
                            .to_owned();
                }
                Refutation::Open(text) => failure_reason = text,
            }
        }
        Verification::independent(false, failure_reason)
    }

    /// Confirms the verdict of a checker that does not search for an order.
    fn verify_claim(
        &self,
        operations: &[Operation<'_>],
        part: &History,
        decide: &dyn Fn(&History) -> Validity,
    ) -> Verification {
        let name = self.checker.name();
        if let Some(text) = claims::confirm(name, &self.in_full_history(operations), self.all) {
            return Verification::independent(true, text);
        }
        // Without their sends, the polls of Jepsen's `kafka` workload are always invalid, so checking them in isolation
        // proves nothing.
        let stands_alone = !operations
            .iter()
            .any(|operation| is_request(operation.op()));
        let (confirmed, text) = match decide(part) {
            Validity::Invalid if stands_alone => (
                true,
                format!("{name} also rejects these operations in isolation"),
            ),
            _ => (
                false,
                "the violation was not reproduced with these operations in isolation".to_owned(),
            ),
        };
        Verification {
            confirmed,
            independent: false,
            text,
        }
    }

    /// Returns the same operations with their event positions in the whole history.
    fn in_full_history(&self, operations: &[Operation<'_>]) -> Vec<Operation<'_>> {
        let indices = operations
            .iter()
            .map(|operation| operation.invocation.index);
        let indices: HashSet<u64> = indices.collect();
        let own = self.all.iter();
        own.filter(|operation| indices.contains(&operation.invocation.index))
            .copied()
            .collect()
    }
}

impl Verification {
    /// Creates the result of a verification that shares no code with the checker.
    fn independent(confirmed: bool, text: String) -> Self {
        Self {
            confirmed,
            independent: true,
            text,
        }
    }
}

/// Returns the first anomaly of each type, each with the result of its verification.
fn anomalies(
    verdict: &Verdict,
    operations: &[Operation<'_>],
    deadline: Instant,
    remarks: &mut Vec<String>,
) -> Vec<DrawnAnomaly> {
    let mut anomalies: Vec<DrawnAnomaly> = Vec::new();
    let mut omitted = 0;
    for found in &verdict.witness.anomalies {
        let mut anomaly = DrawnAnomaly::from(found);
        let known = anomalies.iter().any(|other| other.name == anomaly.name);
        if known || anomalies.len() == MAX_ANOMALIES || anomaly.steps.len() > MAX_CYCLE_STEPS {
            omitted += 1;
            continue;
        }
        let in_time = Instant::now() < deadline;
        anomaly.verification = match in_time.then(|| cycles::verify(operations, &anomaly)) {
            None => Verification::independent(false, "the verification timed out".to_owned()),
            Some(Ok(text)) => Verification::independent(true, text),
            Some(Err(flaw)) => Verification::independent(false, flaw.to_string()),
        };
        anomalies.push(anomaly);
    }
    if omitted > 0 {
        let noun = if omitted == 1 {
            "anomaly is"
        } else {
            "anomalies are"
        };
        remarks.push(format!("{omitted} more {noun} listed but not drawn"));
    }
    anomalies
}

/// Serializes `part` as a history file. Returns `None` if it is too large.
fn to_history_file(part: &History) -> Option<String> {
    if part.events.len() > MAX_FILE_BYTES / MIN_EVENT_BYTES {
        return None;
    }
    let mut writer = match &part.header {
        Some(header) => jsonl::Writer::new(Vec::new(), header).ok()?,
        // The original had no header either, so the user passes the model when checking the file.
        None => jsonl::Writer::without_header(Vec::new()),
    };
    for event in &part.events {
        writer.append(event).ok()?;
    }
    let text = String::from_utf8(writer.into_inner().ok()?).ok()?;
    (text.len() <= MAX_FILE_BYTES).then_some(text)
}
