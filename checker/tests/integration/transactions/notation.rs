//! A compact notation for transaction histories, with one transaction per line:
//!
//! ```text
//! 0 1..4 ok append(x, 1) r(y, [1 2])     process, invocation and completion, outcome, steps
//! 1 2..  info w(x, 1) r(y)               never completed; the result of the read is unknown
//! ```

use checker::transactions::Datatype;
use checker::{Event, History, Key, Mop, MopResult, Op, Phase, ProcessId, Reason, Ret, Value};

pub fn history(kind: Datatype, script: &str) -> History {
    let mut events: Vec<(u64, Event)> = Vec::new();
    for line in script.lines().filter(|line| !line.is_empty()) {
        let mut tokens = line.splitn(4, ' ').filter(|word| !word.is_empty());
        let process = ProcessId(tokens.next().unwrap().parse().expect("a process"));
        let (start, end) = tokens.next().unwrap().split_once("..").expect("times");
        let rest = line.split_once("..").unwrap().1;
        let rest = rest
            .trim_start_matches(|c: char| c.is_ascii_digit())
            .trim_start();
        let (outcome, steps) = rest.split_once(' ').expect("steps");
        let (ops, seen): (Vec<Mop>, Vec<MopResult>) = steps
            .split_inclusive(')')
            .map(|step| self::step(kind, step.trim()))
            .unzip();
        let op = Op::Txn { ops: ops.into() };
        let event = |phase| Event {
            index: 0,
            time: 0,
            process,
            phase,
            op: op.clone(),
        };
        events.push((start.parse().expect("a time"), event(Phase::Invoke)));
        if let Ok(end) = end.parse() {
            let phase = match outcome {
                "ok" => Phase::Ok(Ret::Txn(seen.into())),
                "fail" => Phase::Fail(Reason::new("conflict")),
                _ => Phase::Info(Reason::new("timeout")),
            };
            events.push((end, event(phase)));
        }
    }
    events.sort_by_key(|(time, _)| *time);
    let number = |(index, (time, event)): (usize, (u64, Event))| Event {
        index: index as u64,
        time: time * 1_000_000,
        ..event
    };
    History {
        events: events.into_iter().enumerate().map(number).collect(),
        ..History::default()
    }
}

fn step(kind: Datatype, text: &str) -> (Mop, MopResult) {
    let (f, rest) = text.split_once('(').expect("a step has arguments");
    let rest = rest.trim_end_matches(')');
    let (key, argument) = rest.split_once(", ").unwrap_or((rest, "nil"));
    let key = Key::from(key);
    let number = |text: &str| text.parse::<i64>().expect("a number");
    let value = |text: &str| match text {
        "nil" => Value::Nil,
        text => Value::Int(number(text)),
    };
    match f {
        "append" => (
            Mop::Append {
                key,
                value: number(argument),
            },
            MopResult::Done,
        ),
        "w" => (
            Mop::Write {
                key,
                value: value(argument),
            },
            MopResult::Done,
        ),
        _ if kind == Datatype::ListAppend && argument != "nil" => {
            let list = argument.trim_matches(['[', ']']).split_whitespace();
            (
                Mop::Read { key },
                MopResult::List(list.map(number).collect()),
            )
        }
        _ => (Mop::Read { key }, MopResult::Value(value(argument))),
    }
}

/// Formats a history in this notation, for failure messages.
pub fn to_script(history: &History) -> String {
    let line = |operation: &checker::history::Operation<'_>| {
        let Op::Txn { ops } = operation.op() else {
            panic!("only transactions");
        };
        let seen = |at: usize| match operation.ret() {
            Some(Ret::Txn(seen)) => Some(&seen[at]),
            _ => None,
        };
        let step = |(at, op): (usize, &Mop)| match (op, seen(at)) {
            (Mop::Append { key, value }, _) => format!(" append({key}, {value})"),
            (Mop::Write { key, value }, _) => format!(" w({key}, {value})"),
            (Mop::Read { key }, Some(MopResult::Value(value))) => format!(" r({key}, {value})"),
            (Mop::Read { key }, Some(MopResult::List(list))) => {
                let list: Vec<String> = list.iter().map(i64::to_string).collect();
                format!(" r({key}, [{}])", list.join(" "))
            }
            (Mop::Read { key }, _) => format!(" r({key})"),
        };
        let outcome = match (operation.is_ok(), operation.failure()) {
            (true, _) => "ok",
            (_, Some(_)) => "fail",
            _ => "info",
        };
        let ended = operation
            .completed_at
            .map_or(String::new(), |at| at.to_string());
        let steps: String = ops.iter().enumerate().map(step).collect();
        let (process, began) = (operation.invocation.process, operation.invoked_at);
        format!("{process} {began}..{ended} {outcome}{steps}\n")
    };
    history.operations().unwrap().iter().map(line).collect()
}
