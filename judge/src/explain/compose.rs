//! Puts an explanation together from its parts.

use super::drawing::{Located, OPERATIONS_MAX, choose, draw};
use super::explanation::{Anomaly, Core, Explanation, Witness};
use super::shrink::{Hints, shrink_under};
use super::verify::{Limits, ORDERS_MAX, Refutation};
use super::{claims, cycles, faults};
use crate::findings::completions;
use crate::history::{Operation, jsonl};
use crate::kafka::request::is_request;
use crate::verdict::{Budget, Checker, Verdict};
use crate::{History, Key, Validity};
use serde_json::Value as Json;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::{Duration, Instant};

/// Anomalies that are drawn, one of each name.
const ANOMALIES_MAX: usize = 4;
/// Steps of a cycle that are drawn; of a longer one no picture helps.
const STEPS_MAX: usize = 24;
/// Of the time, this share is for shrinking.
const SHRINKING: f64 = 0.7;
/// Of one judgement while shrinking.
const JUDGEMENT: Duration = Duration::from_secs(2);
const JUDGEMENT_MEMORY: usize = 512 << 20;
/// Configurations that the second search may remember.
const CONFIGURATIONS: usize = 300_000;
/// Bytes of the core as a history file.
const FILE_MAX: usize = 64 << 10;
/// No event takes less of it.
const EVENT_MIN: usize = 32;

/// Explains an invalid verdict that `checker` gave of `history`, within about `time`; `None` if the
/// verdict is not invalid or the history is none.
pub fn explain(
    history: &History,
    checker: &dyn Checker,
    verdict: &Verdict,
    time: Duration,
) -> Option<Explanation> {
    let memory = Budget::default().memory;
    explain_within(history, checker, verdict, Budget { time, memory })
}

/// As [`explain`], within limits of memory, too. The steps of an explanation, one after the other.
pub fn explain_within(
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
        let left = time.saturating_sub(started.elapsed());
        let budget = Budget {
            time: left.min(JUDGEMENT),
            memory: budget.memory.min(JUDGEMENT_MEMORY),
        };
        checker.decide(history, budget)
    };
    let mut remarks = Vec::new();
    let (core, part, drawn_history) =
        smaller_part(checker, history, &hints, &decide, time, &mut remarks)?;
    let core = Core {
        of: operations.len(),
        ..core
    };
    let core_operations = part.operations().ok()?;
    let deadline = started + time;
    let looked = Looked {
        checker,
        all: &operations,
        deadline,
    };
    let witness = looked.witness(&core_operations, &part, &decide);
    let drawn_operations = drawn_history.operations().ok()?;
    let stuck = stuck(&drawn_history, &drawn_operations, &decide);
    let located = stuck
        .zip(checker.object())
        .and_then(|(stuck, object)| Located::at(object, &drawn_operations, stuck));
    let window = choose(
        &drawn_operations,
        located.as_ref(),
        stuck,
        &hints,
        &mut remarks,
    );
    let (mut drawn, moments) = draw(&drawn_operations, &window, stuck);
    for one in &mut drawn {
        one.beside = !core_operations
            .iter()
            .any(|core| core.invocation.index == one.index);
    }
    let place = located.and_then(|located| located.place(&window));
    let (faults, more_faults) = faults::active(history, &moments);
    if more_faults > 0 {
        remarks.push(format!(
            "{more_faults} more faults were active and are not shown"
        ));
    }
    let anomalies = anomalies(verdict, &operations, deadline, &mut remarks);
    if !anomalies.is_empty() {
        // All of a circle are wrong together; the pictures name them alike.
        for one in &mut drawn {
            one.stuck = false;
            one.label = format!("T{}: {}", one.index, one.label);
        }
    }
    let witness = match anomalies.first() {
        Some(anomaly) => anomaly.witness.clone(),
        None => witness,
    };
    Some(Explanation {
        sentence: verdict.reason.clone(),
        object: hints
            .key
            .as_ref()
            .map(|key| format!("key {key}"))
            .unwrap_or_default(),
        core: Core { remarks, ..core },
        operations: drawn,
        place,
        anomalies,
        faults,
        witness,
        history: file(&part).unwrap_or_default(),
    })
}

/// A part of the history that is wrong by itself, as small as was found in time, and the part that is drawn: it may have
/// more of what the verdict names.
fn smaller_part(
    checker: &dyn Checker,
    history: &History,
    hints: &Hints,
    decide: &dyn Fn(&History) -> Validity,
    time: Duration,
    remarks: &mut Vec<String>,
) -> Option<(Core, History, History)> {
    // A consumer's position depends on all its polls, and leaving some out would make up skips and losses.
    if history.events.iter().any(|event| is_request(&event.op)) {
        let named = super::shrink::only(history, &hints.operations).ok()?;
        remarks.push("only the operations that the verdict names are shown".to_owned());
        return Some((Core::default(), named.clone(), named));
    }
    let Some(shrunk) = shrink_under(
        checker.object(),
        history,
        hints,
        decide,
        time.mul_f64(SHRINKING),
    )
    .ok()?
    else {
        remarks.push("a smaller part that is wrong by itself was not found in time".to_owned());
        let named = super::shrink::only(history, &hints.operations).ok()?;
        return Some((Core::default(), named.clone(), named));
    };
    remarks.extend(shrunk.stopped);
    let core = Core {
        operations: shrunk.operations.len(),
        minimal: shrunk.minimal,
        ..Core::default()
    };
    // A picture should show what its sentence tells.
    let has_more = shrunk.with_named.events.len() > shrunk.core.events.len();
    let drawn = match has_more && decide(&shrunk.with_named) == Validity::Invalid {
        true => shrunk.with_named,
        false => shrunk.core.clone(),
    };
    Some((core, shrunk.core, drawn))
}

/// What the verdict's details tell of the place to look at.
fn hints(verdict: &Verdict, operations: &[Operation<'_>]) -> Hints {
    let mut named: BTreeSet<u64> = numbers(verdict.details.get("operations")).collect();
    if named.is_empty() {
        let steps = verdict.details.get("anomalies").and_then(|all| all.get(0));
        let steps = steps.and_then(|anomaly| anomaly.get("steps"));
        for step in steps.and_then(Json::as_array).into_iter().flatten() {
            named.extend(step.get("index").and_then(Json::as_u64));
        }
    }
    let key = verdict.details.get("key").and_then(|key| match key {
        Json::Number(number) => number.as_i64().map(Key::Int),
        Json::String(text) => Some(Key::from(text.as_str())),
        _ => None,
    });
    // A key is only a hint if some operation has it.
    let key = key.filter(|key| {
        operations
            .iter()
            .any(|operation| operation.op().key() == Some(key))
    });
    // Some name an operation by the event of its completion.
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

fn numbers(list: Option<&Json>) -> impl Iterator<Item = u64> {
    let list = list.and_then(Json::as_array).into_iter().flatten();
    list.filter_map(Json::as_u64)
}

/// The operation by whose completion the part became invalid: the first completion up to which the judge
/// calls it so. As a position in the operations.
fn stuck(
    part: &History,
    operations: &[Operation<'_>],
    decide: &dyn Fn(&History) -> Validity,
) -> Option<usize> {
    let refuted = |(end, _): &(usize, usize)| {
        let beginning = History {
            header: part.header.clone(),
            events: part.events[..=*end].to_vec(),
            sessions_only: part.sessions_only,
            ..History::default()
        };
        decide(&beginning) == Validity::Invalid
    };
    // From the end: in a minimal part it is one of the last.
    let mut found = None;
    for completion in completions(operations).iter().rev().take(OPERATIONS_MAX) {
        if !refuted(completion) {
            break;
        }
        found = Some(completion.1);
    }
    found
}

/// A second look at a part of a history, by other means than the checker's where there are any.
struct Looked<'l, 'h> {
    checker: &'l dyn Checker,
    /// The operations of the whole history.
    all: &'l [Operation<'h>],
    deadline: Instant,
}

impl Looked<'_, '_> {
    fn witness(
        &self,
        operations: &[Operation<'_>],
        part: &History,
        decide: &dyn Fn(&History) -> Validity,
    ) -> Witness {
        let Some(object) = self.checker.object() else {
            return self.claimed(operations, part, decide);
        };
        let mut objects: BTreeMap<Option<Key>, Vec<Operation<'_>>> = BTreeMap::new();
        for operation in operations.iter().filter(|one| object.owns(one.op())) {
            let key = object.partition(operation.op());
            objects.entry(key).or_default().push(*operation);
        }
        let limits = Limits {
            deadline: self.deadline,
            configurations: CONFIGURATIONS,
        };
        let mut open = "no operation of the object is among them".to_owned();
        for operations in objects.values() {
            // Of many operations all orders can't be tried: what they show is looked at first.
            if operations.len() > ORDERS_MAX
                && let Some(text) = claims::of_lists(&self.in_whole(operations), self.all)
            {
                return Witness::of_its_own(true, text);
            }
            match object.refute(operations, limits) {
                Refutation::Proven(text) => return Witness::of_its_own(true, text),
                Refutation::Found(_) => {
                    open =
                        "a second search found an order of these operations: the checker and it \
                            disagree, please report this"
                            .to_owned();
                }
                Refutation::Open(text) => open = text,
            }
        }
        Witness::of_its_own(false, open)
    }

    /// For checkers that ask for no order.
    fn claimed(
        &self,
        operations: &[Operation<'_>],
        part: &History,
        decide: &dyn Fn(&History) -> Validity,
    ) -> Witness {
        let name = self.checker.name();
        if let Some(text) = claims::shown(name, &self.in_whole(operations), self.all) {
            return Witness::of_its_own(true, text);
        }
        // Alone, the polls of Jepsen's `kafka` workload would be invalid merely for lack of their sends.
        let stands_alone = !operations.iter().any(|one| is_request(one.op()));
        let (confirmed, text) = match decide(part) {
            Validity::Invalid if stands_alone => (
                true,
                format!("{name} judges these operations alone invalid too"),
            ),
            _ => (
                false,
                "these operations alone were not judged again".to_owned(),
            ),
        };
        Witness {
            confirmed,
            independent: false,
            text,
        }
    }

    /// The operations as the whole history has them: when they began and ended among all.
    fn in_whole(&self, operations: &[Operation<'_>]) -> Vec<Operation<'_>> {
        let indices = operations.iter().map(|one| one.invocation.index);
        let indices: HashSet<u64> = indices.collect();
        let own = self.all.iter();
        own.filter(|one| indices.contains(&one.invocation.index))
            .copied()
            .collect()
    }
}

impl Witness {
    /// Of a look that shares nothing with the checker.
    fn of_its_own(confirmed: bool, text: String) -> Self {
        Self {
            confirmed,
            independent: true,
            text,
        }
    }
}

/// The first anomaly of each name, checked again.
fn anomalies(
    verdict: &Verdict,
    operations: &[Operation<'_>],
    deadline: Instant,
    remarks: &mut Vec<String>,
) -> Vec<Anomaly> {
    let Some(listed) = verdict.details.get("anomalies").and_then(Json::as_array) else {
        return Vec::new();
    };
    let mut anomalies: Vec<Anomaly> = Vec::new();
    let mut unshown = 0;
    for json in listed {
        let Ok(mut anomaly) = serde_json::from_value::<Anomaly>(json.clone()) else {
            continue;
        };
        let known = anomalies.iter().any(|other| other.name == anomaly.name);
        if known || anomalies.len() == ANOMALIES_MAX || anomaly.steps.len() > STEPS_MAX {
            unshown += 1;
            continue;
        }
        let in_time = Instant::now() < deadline;
        anomaly.witness = match in_time.then(|| cycles::verify_among(operations, &anomaly)) {
            None => Witness::of_its_own(false, "time for a second look ran out".to_owned()),
            Some(Ok(text)) => Witness::of_its_own(true, text),
            Some(Err(flaw)) => Witness::of_its_own(false, flaw.to_string()),
        };
        anomalies.push(anomaly);
    }
    if unshown > 0 {
        remarks.push(format!("{unshown} more anomalies are listed and not drawn"));
    }
    anomalies
}

/// The part as a history file, if it is short.
fn file(part: &History) -> Option<String> {
    if part.events.len() > FILE_MAX / EVENT_MIN {
        return None;
    }
    let mut writer = match &part.header {
        Some(header) => jsonl::Writer::new(Vec::new(), header).ok()?,
        // Whoever left the header out names the model when the file is judged.
        None => jsonl::Writer::without_header(Vec::new()),
    };
    for event in &part.events {
        writer.append(event).ok()?;
    }
    let text = String::from_utf8(writer.into_inner().ok()?).ok()?;
    (text.len() <= FILE_MAX).then_some(text)
}
