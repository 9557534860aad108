//! The properties that the fuzz targets check on arbitrary input.

use checker::formats::{self, Format, Options};
use checker::history::Operation;
use checker::history::jsonl::Writer;
use checker::linearizability::Linearizable;
use checker::{
    Budget, Checker, Event, History, Key, Op, Phase, ProcessId, Reason, Ret, Validity, Value,
};

/// Maximum number of operations in a history, beyond which brute force takes too long.
const OPERATIONS_MAX: usize = 7;

/// Checks that a parser either returns an error or returns a history that survives a round trip through the writer.
pub fn parse(format: Format, bytes: &[u8]) {
    let Ok(history) = read(format, bytes) else {
        if format == Format::Jsonl {
            assert!(read(format, &with_unknown_field(bytes)).is_err());
        }
        return;
    };
    history
        .operations()
        .expect("a parsed history is well formed");
    let again = read(Format::Jsonl, &serialize(&history)).expect("a written history can be parsed");
    assert_eq!(again.events, history.events);
    assert_eq!(again.nemesis.len(), history.nemesis.len());
    if format == Format::Jsonl {
        let full = read(format, &with_unknown_field(bytes)).expect("both readers agree");
        assert_eq!(full.events, history.events);
        assert_eq!(full.truncated, history.truncated);
    }
}

/// Checks that the linearizability search agrees with brute force.
pub fn linearizability(bytes: &[u8]) {
    let history = history(bytes);
    let operations = history
        .operations()
        .expect("the generated history is well formed");
    let verdict = Linearizable::cas_register().check(&history, Budget::default());
    let expected = if brute_force(&operations) {
        Validity::Valid
    } else {
        Validity::Invalid
    };
    // A history without a successful operation proves nothing.
    if operations.iter().any(Operation::is_ok) {
        assert_eq!(verdict.valid, expected, "{}: {history:#?}", verdict.reason);
    }
}

fn read(format: Format, bytes: &[u8]) -> Result<History, formats::ReadError> {
    let options = Options {
        format: Some(format),
        ..Options::default()
    };
    formats::read_for_model(bytes, "bytes", options, None).map(|reading| reading.history)
}

fn serialize(history: &History) -> Vec<u8> {
    let mut writer = Writer::without_header(Vec::new());
    let mut nemesis = history.nemesis.iter().peekable();
    for event in &history.events {
        while let Some(fault) = nemesis.next_if(|fault| fault.index < event.index) {
            writer.append_nemesis(fault).expect("a Vec takes all bytes");
        }
        writer.append(event).expect("a Vec takes all bytes");
    }
    for fault in nemesis {
        writer.append_nemesis(fault).expect("a Vec takes all bytes");
    }
    writer.into_inner().expect("a Vec takes all bytes")
}

/// Adds an unknown field to every line, which bypasses the parser's fast path.
fn with_unknown_field(bytes: &[u8]) -> Vec<u8> {
    let mut lines = Vec::new();
    for line in bytes.split_inclusive(|byte| *byte == b'\n') {
        match line.strip_prefix(b"{") {
            Some(rest) => {
                lines.extend_from_slice(b"{\"unusual\":{},");
                lines.extend_from_slice(rest);
            }
            None => lines.extend_from_slice(line),
        }
    }
    lines
}

/// Builds a history of one register and three workers from the fuzzer's bytes.
fn history(bytes: &[u8]) -> History {
    let mut history = History::default();
    let mut open: [Option<Op>; 3] = [const { None }; 3];
    let mut process_ids = [ProcessId(0), ProcessId(1), ProcessId(2)];
    let mut invoked = 0;
    for pair in bytes.as_chunks::<2>().0 {
        let worker = usize::from(pair[0] % 3);
        let value = |shift: u8| match (pair[1] >> shift) & 3 {
            0 => Value::Nil,
            n => Value::Int(i64::from(n)),
        };
        let (phase, op) = match open[worker].take() {
            None if invoked == OPERATIONS_MAX => continue,
            None => {
                let key = Key::Int(0);
                let op = match pair[0] / 3 % 3 {
                    0 => Op::Read { key },
                    1 => Op::Write {
                        key,
                        value: value(0),
                    },
                    _ => Op::Cas {
                        key,
                        from: value(0),
                        to: value(2),
                    },
                };
                invoked += 1;
                open[worker] = Some(op.clone());
                (Phase::Invoke, op)
            }
            Some(op) => {
                let phase = match (pair[0] / 3 % 5, &op) {
                    (0, _) => Phase::Info(Reason::new("timeout")),
                    (1, _) => Phase::Fail(Reason::new("refused")),
                    (_, Op::Read { .. }) => Phase::Ok(Ret::Value(value(0))),
                    _ => Phase::Ok(Ret::Done),
                };
                (phase, op)
            }
        };
        let at = history.events.len() as u64;
        let crashed = matches!(phase, Phase::Info(_));
        history.events.push(Event {
            index: at,
            time: at,
            process: process_ids[worker],
            phase,
            op,
        });
        if crashed {
            process_ids[worker].0 += 3;
        }
    }
    history
}

/// Tries all orders that real time allows, with and without the operations whose outcome is unknown.
fn brute_force(operations: &[Operation<'_>]) -> bool {
    let candidates: Vec<&Operation<'_>> = operations
        .iter()
        .filter(|operation| operation.failure().is_none())
        .collect();
    let mut orders = vec![(0u32, Value::Nil)];
    while let Some((done, state)) = orders.pop() {
        let is_pending = |at: usize| done & (1 << at) == 0;
        if (0..candidates.len()).all(|at| !is_pending(at) || candidates[at].is_unknown()) {
            return true;
        }
        let deadline = |operation: &Operation<'_>| {
            if operation.is_ok() {
                operation.completed_at.unwrap_or(usize::MAX)
            } else {
                usize::MAX
            }
        };
        let min_deadline = (0..candidates.len())
            .filter(|at| is_pending(*at))
            .map(|at| deadline(candidates[at]))
            .min()
            .unwrap_or(usize::MAX);
        for (at, operation) in candidates.iter().enumerate() {
            if !is_pending(at) || operation.invoked_at > min_deadline {
                continue;
            }
            let after = match (operation.op(), operation.ret()) {
                (Op::Read { .. }, Some(Ret::Value(read))) if *read != state => continue,
                (Op::Cas { from, .. }, _) if *from != state => continue,
                (Op::Write { value, .. } | Op::Cas { to: value, .. }, _) => value.clone(),
                _ => state.clone(),
            };
            orders.push((done | 1 << at, after));
        }
    }
    false
}
