//! Formats operations as text: in full for sentences, and abbreviated for diagram labels.

use crate::checks::kafka::request::{Request, is_request};
use crate::history::Operation;
use crate::{Event, Mop, MopResult, Op, Ret, Value};

/// Maximum number of list elements to print. A longer list is abbreviated to its last elements.
const MAX_LIST_ITEMS: usize = 8;

/// Describes an operation for use in a sentence: its process, action, time span and history index.
pub fn describe(operation: &Operation<'_>) -> String {
    let invocation = operation.invocation;
    let (outcome, event) = match operation.completion {
        Some(event) if operation.is_ok() => ("", event),
        Some(event) if operation.failure().is_some() => ("failed", event),
        _ => ("unknown outcome", invocation),
    };
    let untimed = invocation.time == 0 && operation.completion.is_none_or(|event| event.time == 0);
    let begin = format!("{:.1} ms", ms(invocation));
    let when = match outcome {
        _ if untimed => outcome.to_owned(),
        "unknown outcome" => format!("{begin} to {outcome}"),
        "" => format!("{begin} to {:.1} ms", ms(event)),
        failed => format!("{begin} to {:.1} ms, {failed}", ms(event)),
    };
    let comma = if when.is_empty() { "" } else { ", " };
    format!(
        "process {} {} ({when}{comma}index {})",
        invocation.process,
        action(operation),
        event.index
    )
}

/// Describes an operation in the past tense, such as `read 3` or `changed 1 to 2 by cas`.
pub fn action(operation: &Operation<'_>) -> String {
    match (operation.op(), operation.ret()) {
        (Op::Read { .. }, Some(Ret::Value(value))) => format!("read {value}"),
        (Op::Write { value, .. }, _) => format!("wrote {value}"),
        (Op::Cas { from, to, .. }, _) => format!("changed {from} to {to} by cas"),
        (Op::CasMismatch { from, .. }, _) => format!("found another value than {from} by cas"),
        (Op::Append { value, .. }, _) => format!("appended {value}"),
        (Op::List { .. }, Some(Ret::List(items))) => format!("read {}", list(items)),
        (Op::Delete { .. }, _) => "deleted the value".to_owned(),
        (Op::Concat { suffix, .. }, _) => format!("appended {suffix:?}"),
        (Op::Add { value, .. }, _) => format!("added {value}"),
        (Op::Remove { value, .. }, _) => format!("removed {value}"),
        (Op::Enqueue { value, .. }, _) => format!("enqueued {value}"),
        (Op::Dequeue { .. }, Some(Ret::Value(Value::Nil))) => "found the queue empty".to_owned(),
        (Op::Dequeue { .. }, Some(Ret::Value(value))) => format!("dequeued {value}"),
        (Op::Push { value, .. }, _) => format!("pushed {value}"),
        (Op::Pop { .. }, Some(Ret::Value(Value::Nil))) => "found the stack empty".to_owned(),
        (Op::Pop { .. }, Some(Ret::Value(value))) => format!("popped {value}"),
        (Op::Acquire { owner, .. }, ret) => {
            let token = match ret {
                Some(Ret::Value(token)) => format!(" with token {token}"),
                _ => String::new(),
            };
            format!("acquired it{}{token}", for_owner(owner))
        }
        (Op::Release { owner, .. }, _) => format!("released it{}", for_owner(owner)),
        (Op::Generate { .. }, Some(Ret::Value(id))) => format!("got id {id}"),
        (Op::Publish { value, .. }, _) => format!("published {value}"),
        (Op::Watch { after, .. }, Some(Ret::Map(events))) => {
            format!("watched after {after} and got {}", records(events))
        }
        (Op::Transfer { from, to, amount }, _) => format!("moved {amount} from {from} to {to}"),
        (Op::ReadAll { .. }, Some(Ret::Map(entries))) => format!("read {}", balances(entries)),
        (Op::Txn { ops }, ret) => format!("ran {}", steps(ops, ret)),
        (Op::Send { value, .. }, Some(Ret::Value(offset))) => {
            format!("sent {value} at offset {offset}")
        }
        (Op::Send { value, .. }, _) => format!("sent {value}"),
        (Op::Poll { from, .. }, Some(Ret::Map(polled))) => {
            format!("polled {} from offset {from}", records(polled))
        }
        (op, _) if is_request(op) => format!("ran {}", label(operation)),
        (Op::Call { .. }, _) => format!("called {}", label(operation)),
        (op, _) => op.name().to_owned(),
    }
}

/// Returns a short label for an operation, such as `read 3` or `cas 1→2`.
pub fn label(operation: &Operation<'_>) -> String {
    if let Some(request) = Request::from_op(operation.op()) {
        return request.to_string();
    }
    let seen = match operation.ret() {
        Some(Ret::Value(Value::Nil)) => "nil".to_owned(),
        Some(Ret::Value(value)) => value.to_string(),
        Some(Ret::List(items)) => list(items),
        Some(Ret::Map(polled)) if matches!(operation.op(), Op::Poll { .. } | Op::Watch { .. }) => {
            records(polled)
        }
        Some(Ret::Map(entries)) => balances(entries),
        Some(Ret::Done | Ret::Txn(_)) | None => String::new(),
    };
    let with_result = |name: &str| {
        if operation.is_ok() {
            format!("{name} {seen}")
        } else {
            format!("{name} ?")
        }
    };
    match operation.op() {
        Op::Write { value, .. } => format!("write {value}"),
        Op::Cas { from, to, .. } => format!("cas {from}→{to}"),
        Op::CasMismatch { from, to, .. } => format!("cas {from}→{to}: mismatch"),
        Op::Append { value, .. } => format!("append {value}"),
        Op::Concat { suffix, .. } => format!("append {suffix:?}"),
        Op::Add { value, .. } => format!("add {value}"),
        Op::Remove { value, .. } => format!("remove {value}"),
        Op::Enqueue { value, .. } => format!("enqueue {value}"),
        Op::Push { value, .. } => format!("push {value}"),
        Op::Publish { value, .. } => format!("publish {value}"),
        Op::Watch { after, .. } => with_result(&format!("after {after}:")),
        Op::Delete { .. } => "delete".to_owned(),
        Op::Acquire { owner, .. } if seen.is_empty() => format!("acquire{}", for_owner(owner)),
        Op::Acquire { owner, .. } => format!("acquire{} #{seen}", for_owner(owner)),
        Op::Release { owner, .. } => format!("release{}", for_owner(owner)),
        Op::Transfer { from, to, amount } => format!("move {amount}: {from}→{to}"),
        Op::Txn { ops } => steps(ops, operation.ret()),
        Op::List { .. } | Op::ReadAll { .. } => with_result("read"),
        Op::Send { value, .. } => with_result(&format!("send {value} at")),
        Op::Poll { from, .. } => with_result(&format!("poll from {from}:")),
        Op::Call { text, .. } => match operation.ret() {
            Some(Ret::Value(Value::Text(output))) => format!("{text} → {output}"),
            _ => text.to_string(),
        },
        op => with_result(op.name()),
    }
}

/// Formats the steps of a transaction with their results: `r(x, [1]) append(y, 2)`.
pub fn steps(ops: &[Mop], ret: Option<&Ret>) -> String {
    let seen: &[MopResult] = match ret {
        Some(Ret::Txn(seen)) => seen,
        _ => &[],
    };
    let step = |(at, op): (usize, &Mop)| match (op, seen.get(at)) {
        (Mop::Read { key }, Some(MopResult::Value(value))) => format!("r({key}, {value})"),
        (Mop::Read { key }, Some(MopResult::List(items))) => format!("r({key}, {})", list(items)),
        (Mop::Read { key }, _) => format!("r({key}, ?)"),
        (Mop::Write { key, value }, _) => format!("w({key}, {value})"),
        (Mop::Append { key, value }, _) => format!("append({key}, {value})"),
    };
    let steps: Vec<String> = ops.iter().enumerate().map(step).collect();
    steps.join(" ")
}

pub fn list(items: &[i64]) -> String {
    let shown = items.len().saturating_sub(MAX_LIST_ITEMS);
    let mut texts: Vec<String> = Vec::new();
    if shown > 0 {
        texts.push(format!("({shown} more)"));
    }
    texts.extend(items[shown..].iter().map(i64::to_string));
    format!("[{}]", texts.join(" "))
}

/// Formats records as `[7 at 0, 9 at 1]`. A long list is abbreviated to its first and last record.
fn records(polled: &[(crate::Key, Value)]) -> String {
    let record = |(offset, value): &(crate::Key, Value)| format!("{value} at {offset}");
    match polled {
        [first, between @ .., last] if between.len() > 2 => format!(
            "[{}, ({} more), {}]",
            record(first),
            between.len(),
            record(last)
        ),
        few => format!("[{}]", Vec::from_iter(few.iter().map(record)).join(", ")),
    }
}

fn balances(entries: &[(crate::Key, Value)]) -> String {
    let texts: Vec<String> = entries
        .iter()
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    let amounts: Option<i128> = entries
        .iter()
        .map(|(_, value)| match value {
            Value::Int(n) => Some(i128::from(*n)),
            _ => None,
        })
        .sum();
    match amounts {
        Some(sum) if entries.len() > 1 => format!("{}, total {sum}", texts.join(" ")),
        _ => texts.join(" "),
    }
}

fn for_owner(owner: &Value) -> String {
    match owner {
        Value::Nil => String::new(),
        owner => format!(" for {owner}"),
    }
}

pub fn ms(event: &Event) -> f64 {
    event.time as f64 / 1e6
}

/// Formats a timestamp in a unit that suits its magnitude.
pub fn timestamp(nanoseconds: u64) -> String {
    let ms = nanoseconds as f64 / 1e6;
    match ms {
        ms if ms >= 10_000.0 => format!("{:.3} s", ms / 1e3),
        ms if ms >= 0.1 || nanoseconds == 0 => format!("{ms:.1} ms"),
        ms => format!("{:.1} µs", ms * 1e3),
    }
}

/// Strips type names and wrappers from derived `Debug` output. For example, `FifoQueue { values: [Int(1), Int(2)] }`
/// becomes `[1 2]`, and `Mutex { holder: Some(Int(3)) }` becomes `holder 3`.
pub fn plain(debug: &str) -> String {
    let mut text = debug.to_owned();
    for wrapper in ["Int(", "Text(", "Some("] {
        text = unwrapped(&text, wrapper);
    }
    for (from, to) in [("Nil", "nil"), ("None", "none"), (", ", " ")] {
        text = text.replace(from, to);
    }
    let fields = text
        .split_once(" { ")
        .and_then(|(_, fields)| fields.strip_suffix(" }"))
        .filter(|fields| !fields.contains('{'));
    match fields.map(|fields| fields.split_once(": ")) {
        // Omit the field name of a single list.
        Some(Some((_, list))) if list.starts_with('[') && !list.contains(": ") => list.to_owned(),
        Some(_) => fields.unwrap_or(&text).replace(": ", " "),
        None => text,
    }
}

/// Removes each occurrence of `wrapper` at the start of a word, together with its closing parenthesis.
fn unwrapped(text: &str, wrapper: &str) -> String {
    let mut retained = String::with_capacity(text.len());
    // Whether each currently open parenthesis is kept.
    let mut open: Vec<bool> = Vec::new();
    let mut in_word = false;
    let mut rest = text;
    while let Some(next) = rest.chars().next() {
        let is_wrapper = !in_word && rest.starts_with(wrapper);
        let step = if is_wrapper {
            wrapper.len()
        } else {
            next.len_utf8()
        };
        let is_kept = match next {
            _ if is_wrapper => {
                open.push(false);
                false
            }
            '(' => {
                open.push(true);
                true
            }
            ')' => open.pop().unwrap_or(true),
            _ => true,
        };
        if is_kept {
            retained.push_str(&rest[..step]);
        }
        in_word = next.is_alphanumeric() && !is_wrapper;
        rest = &rest[step..];
    }
    retained
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_are_formatted_without_type_names() {
        for (debug, expected) in [
            ("FifoQueue { values: [Int(1), Int(2)] }", "[1 2]"),
            ("Mutex { holder: Some(Int(3)) }", "holder 3"),
            ("Mutex { holder: None }", "holder none"),
            (
                "FencedLock { holder: Some(Text(\"a\")), token: Some(4) }",
                "holder \"a\" token 4",
            ),
            ("Counter { sum: -5 }", "sum -5"),
            ("Set { elements: [] }", "[]"),
            (
                "MultiRegister { held: [(Int(1), Nil), (Text(\"x\"), Int(2))] }",
                "[(1 nil) (\"x\" 2)]",
            ),
            ("PrintInt(7)", "PrintInt(7)"),
        ] {
            assert_eq!(plain(debug), expected);
        }
    }
}
