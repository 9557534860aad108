//! Finds the faults that were active during the drawn operations, using the history's nemesis events.

use super::explanation::FaultSpan;
use crate::History;
use crate::history::NemesisEvent;
use crate::history::faults::{FaultColor, FaultKind, FaultTraits, migrate_kind};
use serde_json::Value as Json;

/// Maximum number of faults to show.
const MAX_SHOWN_FAULTS: usize = 6;

/// The meaning of a nemesis event, derived from its name. shakedown writes `kill` and `heal-kill`; other tools write
/// `start-kill` and `stop-kill`, or `start` and `stop`.
enum NemesisAction<'a> {
    Begins(&'a str),
    Ends(&'a str),
    /// An injection that had no effect.
    Fails,
}

fn classify(event: &NemesisEvent) -> NemesisAction<'_> {
    let f = event.f.as_str();
    let begins = |name| NemesisAction::Begins(kind_name(name, event));
    for prefix in ["heal-", "stop-"] {
        if let Some(kind) = f.strip_prefix(prefix) {
            return NemesisAction::Ends(kind_name(kind, event));
        }
    }
    match f {
        // Only shakedown numbers its faults, and its `stop` is a graceful stop.
        "stop" if !fault_id(event).is_null() => begins(f),
        "stop" | "heal" => NemesisAction::Ends("fault"),
        "start" => NemesisAction::Begins("fault"),
        _ if f.starts_with("failed-") => NemesisAction::Fails,
        _ => begins(f.strip_prefix("start-").unwrap_or(f)),
    }
}

/// Returns the current name of the kind of fault that an event calls `name`. Other tools have kinds of their own.
fn kind_name<'a>(name: &'a str, event: &NemesisEvent) -> &'a str {
    let Some(mut kind) = FaultKind::from_name(name) else {
        return name;
    };
    let variant = event.value.get("variant").and_then(Json::as_str);
    migrate_kind(&mut kind, &mut variant.unwrap_or_default().to_owned());
    kind.name()
}

/// A fault, as reconstructed from its nemesis events.
pub(super) struct Fault {
    pub span: FaultSpan,
    /// The fault's number, or null if the events have none.
    pub id: Json,
    pub targets: Vec<String>,
    /// The indices of the events that began and ended it.
    begin: u64,
    end: Option<u64>,
}

/// Returns the faults of a history in the order in which they began.
pub(super) fn all(history: &History) -> Vec<Fault> {
    let mut faults: Vec<Fault> = Vec::new();
    for event in &history.nemesis {
        let is_open = |fault: &Fault, kind: &str| {
            fault.span.kind == kind && fault.end.is_none() && fault.id == fault_id(event)
        };
        match classify(event) {
            NemesisAction::Begins(kind) => {
                // Some tools record both the invocation and the completion of a nemesis operation.
                if !faults.iter().any(|fault| is_open(fault, kind)) {
                    faults.push(new_fault(kind, event));
                }
            }
            NemesisAction::Ends(kind) => {
                if let Some(fault) = faults.iter_mut().rfind(|fault| is_open(fault, kind)) {
                    fault.span.to = Some(event.time);
                    fault.end = Some(event.index);
                }
            }
            NemesisAction::Fails => {}
        }
    }
    faults
}

/// Returns the faults that were active between the first and the last of `moments`, and the number of faults omitted.
/// `moments` holds the index and time of each drawn event.
pub fn active(history: &History, moments: &[(u64, u64)]) -> (Vec<FaultSpan>, usize) {
    let (Some((first, _)), Some((last, _))) = (moments.first(), moments.last()) else {
        return (Vec::new(), 0);
    };
    let position = |index: u64| moments.partition_point(|(other, _)| *other < index);
    let mut active: Vec<FaultSpan> = all(history)
        .into_iter()
        .filter(|fault| fault.begin < *last && fault.end.is_none_or(|end| end > *first))
        .map(|fault| FaultSpan {
            from_at: position(fault.begin),
            to_at: fault.end.map_or(moments.len(), position),
            ..fault.span
        })
        .collect();
    let more = active.len().saturating_sub(MAX_SHOWN_FAULTS);
    // Keep the most recent faults, which are the most likely causes.
    active.drain(..more);
    (active, more)
}

fn fault_id(event: &NemesisEvent) -> Json {
    event.value.get("fault").cloned().unwrap_or(Json::Null)
}

fn new_fault(kind: &str, event: &NemesisEvent) -> Fault {
    let targets: Vec<&str> = event
        .value
        .get("targets")
        .and_then(Json::as_array)
        .map(|targets| targets.iter().filter_map(Json::as_str).collect())
        .unwrap_or_default();
    let mut name = kind.to_owned();
    if !targets.is_empty() {
        name.push(' ');
        name.push_str(&targets.join(" "));
    }
    let span = FaultSpan {
        name,
        kind: kind.to_owned(),
        color: color(kind, event),
        from: event.time,
        to: None,
        from_at: 0,
        to_at: 0,
    };
    Fault {
        span,
        id: fault_id(event),
        targets: targets.into_iter().map(str::to_owned).collect(),
        begin: event.index,
        end: None,
    }
}

/// Returns the color recorded in the event. If it has none, it is derived from the fault's kind.
fn color(kind: &str, event: &NemesisEvent) -> FaultColor {
    let recorded = event.value.get("color").cloned();
    recorded
        .and_then(|recorded| serde_json::from_value(recorded).ok())
        .or_else(|| Some(FaultTraits::from_kind(FaultKind::from_name(kind)?, "").color))
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn event(index: u64, f: &str, fault: u32) -> NemesisEvent {
        NemesisEvent {
            index,
            time: index * 1_000,
            f: f.to_owned(),
            value: json!({"fault": fault, "targets": ["n1"]}),
        }
    }

    #[test]
    fn a_fault_is_shown_if_it_was_active_between_the_first_and_the_last_event() {
        let history = History {
            nemesis: vec![
                event(1, "kill", 1),
                event(3, "heal-kill", 1),
                event(4, "partition", 2),
                event(11, "heal-partition", 2),
                event(12, "pause", 3),
                event(13, "failed-lag", 4),
                event(40, "kill", 5),
            ],
            ..History::default()
        };
        let (spans, more) = active(&history, &[(10, 10_000), (15, 15_000), (20, 20_000)]);
        let actual: Vec<(&str, usize, usize)> = spans
            .iter()
            .map(|span| (span.name.as_str(), span.from_at, span.to_at))
            .collect();
        assert_eq!(actual, [("partition n1", 0, 1), ("pause n1", 1, 3)]);
        assert_eq!(more, 0);
    }

    #[test]
    fn a_graceful_stop_begins_a_fault_and_the_stop_of_another_tool_ends_one() {
        let with_value = |index, f, value: &Json| NemesisEvent {
            value: value.clone(),
            ..event(index, f, 0)
        };
        let stored_as_kill = json!({"fault": 2, "variant": "graceful"});
        let history = History {
            nemesis: vec![
                event(1, "stop", 1),
                event(2, "heal-stop", 1),
                with_value(3, "kill", &stored_as_kill),
                with_value(4, "heal-kill", &stored_as_kill),
                with_value(5, "start", &Json::Null),
                with_value(6, "stop", &Json::Null),
            ],
            ..History::default()
        };
        let faults = all(&history);
        let actual = Vec::from_iter(faults.iter().map(|fault| (&*fault.span.kind, fault.end)));
        assert_eq!(
            actual,
            [("stop", Some(2)), ("stop", Some(4)), ("fault", Some(6))]
        );
    }
}
