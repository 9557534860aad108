//! Finds the moment of a violation in the witnesses of the verdicts: a lost write, or else a stale read, or else whatever
//! has a time.

use crate::amounts::count;
use crate::analysis::measure::{deciding_check, ms};
use crate::records::diagnosis::Suspect;
use crate::records::recorded::Recorded;
use crate::records::story::{Violation, ViolationKind};

use checker::{Anomaly, Event, Op, Phase, Ret, Validity, Value, Verdict};

pub(super) fn find(recorded: &Recorded) -> Option<Violation> {
    let deciding = deciding_check(&recorded.verdicts, Validity::Invalid);
    let invalid = deciding.into_iter().chain(&recorded.verdicts);
    let invalid = Vec::from_iter(invalid.filter(|(_, v)| v.valid == Validity::Invalid));
    let verdicts = || invalid.iter().map(|(_, verdict)| *verdict);
    let any_moment = |(check, verdict): &(&String, &Verdict)| {
        wrong_result(recorded, check, verdict).or_else(|| bad_state(verdict))
    };
    verdicts()
        .find_map(|verdict| lost_write(recorded, verdict))
        .or_else(|| verdicts().find_map(|verdict| stale_read(recorded, verdict)))
        .or_else(|| invalid.iter().find_map(any_moment))
}

/// Returns when a client first received a response that one of the verdicts objects to. A lost write is wrong from the first read
/// that lacks it.
pub(super) fn first_wrong_response_ms(recorded: &Recorded) -> Option<f64> {
    let verdicts = recorded.verdicts.values();
    let invalid = verdicts.filter(|verdict| verdict.valid == Validity::Invalid);
    let responses = invalid.flat_map(|verdict| {
        [
            offending_event(recorded, verdict),
            first_read_without_lost_write(recorded, verdict),
        ]
    });
    responses
        .flatten()
        .map(|event| ms(event.time))
        .reduce(f64::min)
}

fn first_read_without_lost_write<'r>(
    recorded: &'r Recorded,
    verdict: &Verdict,
) -> Option<&'r Event> {
    let acknowledgement = event(recorded, verdict.witness.lost_appends.first()?.index)?;
    let Op::Append { key, value } = &acknowledgement.op else {
        return None;
    };
    let events = recorded.history.events.iter();
    let later = events.skip_while(|event| event.index <= acknowledgement.index);
    let read = Op::List { key: key.clone() };
    let invocations = later.filter(|event| event.phase == Phase::Invoke && event.op == read);
    let mut responses = invocations.filter_map(|invocation| event(recorded, invocation.index));
    responses.find(
        |response| matches!(&response.phase, Phase::Ok(Ret::List(list)) if !list.contains(value)),
    )
}

fn lost_write(recorded: &Recorded, verdict: &Verdict) -> Option<Violation> {
    let acknowledgement = event(recorded, verdict.witness.lost_appends.first()?.index)?;
    let mut description = describe(acknowledgement);
    if let Some(lost @ 2..) = verdict.counts.lost {
        description += &format!(", the first of {}", count(lost));
    }
    let kind = ViolationKind::LostWrite;
    Some(at_event(recorded, acknowledgement, kind, description))
}

fn stale_read(recorded: &Recorded, verdict: &Verdict) -> Option<Violation> {
    let read = offending_event(recorded, verdict)?;
    let is_stale = if verdict.witness.culprit.is_some() {
        // The checker also recognizes a stale value whose write was never acknowledged.
        verdict.anomaly() == Some(Anomaly::StaleRead) || returns_earlier_value(recorded, read)
    } else {
        verdict.anomaly() == Some(Anomaly::StaleListRead)
    };
    is_stale.then(|| at_event(recorded, read, ViolationKind::StaleRead, describe(read)))
}

/// Returns whether a read returned a value that its register once had. If it is not linearizable, it is then stale.
fn returns_earlier_value(recorded: &Recorded, read: &Event) -> bool {
    let (Op::Read { key }, Phase::Ok(Ret::Value(returned))) = (&read.op, &read.phase) else {
        return false;
    };
    let stored_it = |event: &Event| match (&event.op, &event.phase) {
        (Op::Write { value, .. } | Op::Cas { to: value, .. }, Phase::Ok(_)) => {
            value == returned && event.op.key() == Some(key)
        }
        _ => false,
    };
    let events = recorded.history.events.iter();
    let mut earlier = events.take_while(|event| event.index < read.index);
    *returned == Value::Nil || earlier.any(stored_it)
}

fn wrong_result(recorded: &Recorded, check: &str, verdict: &Verdict) -> Option<Violation> {
    let event = offending_event(recorded, verdict)?;
    let description = format!("{} ({check})", describe(event));
    Some(at_event(recorded, event, ViolationKind::Other, description))
}

/// Returns the operation that could not be linearized, or else the last one that the verdict names.
fn offending_event<'r>(recorded: &'r Recorded, verdict: &Verdict) -> Option<&'r Event> {
    let named = || verdict.witness.operations.iter().copied().max();
    let drawn = || {
        let operations = &verdict.explanation()?.operations;
        Some(operations.iter().max_by_key(|op| (op.stuck, op.to))?.index)
    };
    let stuck = verdict
        .witness
        .culprit
        .as_ref()
        .and_then(|culprit| culprit.index);
    event(recorded, stuck.or_else(named).or_else(drawn)?)
}

/// Returns the moment of a violation that was observed on the servers and not in the history.
fn bad_state(verdict: &Verdict) -> Option<Violation> {
    let witness = &verdict.witness;
    let (node, time_ms, description) = if let Some(suspect) = verdict.attachment::<Suspect>() {
        (
            Some(suspect.node),
            suspect.first_bad_ms,
            suspect.description,
        )
    } else if let Some(crash) = witness.crashes.first() {
        (
            Some(crash.node.clone()),
            crash.time_ms,
            "exited unexpectedly".into(),
        )
    } else {
        (
            None,
            witness.outages.first()?.from_ms,
            "an outage began".into(),
        )
    };
    Some(Violation {
        kind: ViolationKind::Other,
        node,
        time_ms,
        description,
    })
}

/// Returns the event with an index, or its completion if it is an invocation. Verdicts may have renumbered the
/// processes, so only the index identifies an event.
fn event(recorded: &Recorded, index: u64) -> Option<&Event> {
    let events = &recorded.history.events;
    let position = events.binary_search_by_key(&index, |e| e.index).ok()?;
    let named = &events[position];
    let completes = |e: &&Event| e.process == named.process && e.phase != Phase::Invoke;
    events[position..].iter().find(completes).or(Some(named))
}

fn at_event(
    recorded: &Recorded,
    event: &Event,
    kind: ViolationKind,
    description: String,
) -> Violation {
    let node = recorded.run.node_of_process(event.process.0);
    Violation {
        kind,
        node: node.map(str::to_owned),
        time_ms: ms(event.time),
        description,
    }
}

fn describe(event: &Event) -> String {
    match (&event.op, &event.phase) {
        (Op::Append { key, value }, _) => format!("append {value} to key {key}"),
        (Op::Read { key }, Phase::Ok(Ret::Value(value))) => format!("key {key} returned {value}"),
        (op, _) => match op.key() {
            Some(key) => format!("{} of key {key}", op.name()),
            None => op.name().to_owned(),
        },
    }
}
