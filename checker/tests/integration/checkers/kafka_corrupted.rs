//! Generates runs of a correct broker in Jepsen's format, corrupts one result, and compares the verdict with a
//! brute-force reference.

use crate::checkers::kafka_jepsen::check;
use checker::Validity;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use std::collections::BTreeMap;

const KEYS: usize = 2;

#[derive(Clone, Copy, PartialEq)]
struct Record {
    key: usize,
    offset: Option<i64>,
    value: i64,
}

#[derive(Clone)]
enum Step {
    Send(Record),
    Poll(Vec<Record>),
}

#[derive(Clone, Default)]
struct Operation {
    process: usize,
    /// `txn`, `assign` or `subscribe`.
    f: &'static str,
    keys: Vec<usize>,
    steps: Vec<Step>,
    outcome: &'static str,
    invoked: usize,
    completed: usize,
    /// Replaces the result in the file.
    garbage: Option<&'static str>,
}

#[derive(Clone, Default)]
struct Consumer {
    is_subscribed: bool,
    /// The index of the next record of each assigned key.
    positions: BTreeMap<usize, usize>,
}

#[derive(Default)]
struct Broker {
    logs: [Vec<Record>; KEYS],
    /// The last offset or value. All share one sequence, so offsets have gaps.
    counter: i64,
}

impl Operation {
    fn sends(&self) -> Vec<Record> {
        let sends = self.steps.iter().filter_map(|step| match step {
            Step::Send(record) => Some(*record),
            Step::Poll(_) => None,
        });
        sends.collect()
    }

    fn polled(&self) -> Vec<Record> {
        let polls = self.steps.iter().flat_map(|step| match step {
            Step::Poll(records) => &records[..],
            Step::Send(_) => &[],
        });
        polls.copied().collect()
    }
}

impl Record {
    fn is_same_as(&self, other: &Self) -> bool {
        (self.key, self.value) == (other.key, other.value)
    }
}

impl Broker {
    fn transaction(
        &mut self,
        consumer: &mut Consumer,
        rng: &mut Pcg64,
    ) -> (Vec<Step>, &'static str) {
        let (mut after, mut sent) = (consumer.clone(), Vec::new());
        if after.is_subscribed {
            after.positions = (0..KEYS)
                .map(|key| (key, rng.random_range(0..=self.logs[key].len())))
                .collect();
        }
        let steps = (0..rng.random_range(1..4)).map(|_| {
            if rng.random_bool(0.5) {
                let mut records = Vec::new();
                for (key, position) in &mut after.positions {
                    let end = rng.random_range(*position..=self.logs[*key].len());
                    records.extend(&self.logs[*key][std::mem::replace(position, end)..end]);
                }
                return Step::Poll(records);
            }
            self.counter += 1;
            let record = Record {
                key: rng.random_range(0..KEYS),
                offset: Some(self.counter),
                value: 100 + self.counter,
            };
            sent.push(record);
            let offset = record.offset.filter(|_| rng.random_bool(0.8));
            Step::Send(Record { offset, ..record })
        });
        let steps = steps.collect();
        let outcome = *["ok", "ok", "ok", "ok", "fail", "info"]
            .choose(rng)
            .unwrap();
        if outcome == "ok" || (outcome == "info" && rng.random_bool(0.5)) {
            sent.into_iter()
                .for_each(|record| self.logs[record.key].push(record));
            *consumer = after;
        }
        (steps, outcome)
    }
}

/// Simulates a run. Operations may overlap and take effect in completion order. Finally, a new consumer polls
/// everything.
fn run(rng: &mut Pcg64) -> Vec<Operation> {
    let mut broker = Broker::default();
    let mut clients: Vec<_> = (0..3)
        .map(|process| (process, Consumer::default(), 0))
        .collect();
    let mut operations = Vec::new();
    for turn in 1..rng.random_range(4..20) {
        let (process, consumer, idle_since) = &mut clients[rng.random_range(0..3)];
        let mut operation = Operation {
            process: *process,
            f: "txn",
            outcome: "ok",
            invoked: 100 * rng.random_range(*idle_since..turn) + turn,
            completed: 100 * turn,
            ..Operation::default()
        };
        *idle_since = turn;
        if rng.random_bool(if consumer.positions.is_empty() {
            0.6
        } else {
            0.1
        }) {
            consumer.is_subscribed = rng.random_bool(0.2);
            operation.f = if consumer.is_subscribed {
                "subscribe"
            } else {
                "assign"
            };
            operation.keys = (0..KEYS).filter(|_| rng.random_bool(0.8)).collect();
            let position = |key: &usize| {
                let committed = rng.random_range(0..=broker.logs[*key].len());
                (*key, *consumer.positions.get(key).unwrap_or(&committed))
            };
            consumer.positions = operation.keys.iter().map(position).collect();
        } else {
            (operation.steps, operation.outcome) = broker.transaction(consumer, rng);
        }
        if operation.outcome == "info" {
            (*process, *consumer) = (*process + 3, Consumer::default());
        }
        operations.push(operation);
    }
    operations.push(Operation {
        process: 1_000,
        f: "txn",
        steps: vec![Step::Poll(broker.logs.concat())],
        outcome: "ok",
        invoked: 10_000,
        completed: 10_001,
        ..Operation::default()
    });
    operations
}

fn corrupt(operations: &mut [Operation], rng: &mut Pcg64) {
    let candidates = operations
        .iter_mut()
        .filter(|call| call.f == "txn" && call.outcome == "ok");
    let mut candidates: Vec<_> = candidates.collect();
    let operation = candidates.swap_remove(rng.random_range(0..candidates.len()));
    if rng.random_bool(0.1) {
        operation.garbage = ["nil", "7", "[[:poll [[0 1]]]]", "[[:send 0 [:x 1]]]", "{}"]
            .choose(rng)
            .copied();
        return;
    }
    let step = rng.random_range(0..operation.steps.len());
    match &mut operation.steps[step] {
        Step::Send(record) => record.offset = Some(rng.random_range(0..20)),
        Step::Poll(records) => {
            let number = rng.random_range(0..20);
            let at = rng.random_range(0..records.len().max(1));
            match (rng.random_range(0..7), records.get_mut(at)) {
                (0, Some(record)) => record.offset = Some(number),
                (1, Some(record)) => record.value = 100 + number,
                (2, Some(record)) => record.key = 1 - record.key,
                (3, Some(_)) => drop(records.remove(at)),
                (4, Some(_)) => records.swap(0, at),
                (5, Some(&mut record)) => records.push(record),
                _ => records.push(Record {
                    key: rng.random_range(0..KEYS),
                    offset: Some(number),
                    value: 100 + number,
                }),
            }
        }
    }
}

fn edn(operations: &[Operation]) -> String {
    let pair = |record: &Record| match (record.offset, record.value % 2) {
        (None, 0) => format!("[nil {}]", record.value),
        (offset, _) => format!("[{} {}]", offset.unwrap_or(-1), record.value),
    };
    let step = |step: &Step, is_completed| match (step, is_completed) {
        (Step::Send(record), false) => format!("[:send {} {}]", record.key, record.value),
        (Step::Send(record), true) => format!("[:send {} {}]", record.key, pair(record)),
        (Step::Poll(_), false) => "[:poll]".to_owned(),
        (Step::Poll(records), true) => {
            let batch = |key| {
                let records = records.iter().filter(|record| record.key == key);
                format!("\"{key}\" [{}]", records.map(pair).collect::<String>())
            };
            format!("[:poll {{{}}}]", (0..KEYS).map(batch).collect::<String>())
        }
    };
    let mut events = BTreeMap::new();
    for call in operations {
        for (time, kind) in [(call.invoked, "invoke"), (call.completed, call.outcome)] {
            let steps = call
                .steps
                .iter()
                .map(|txn_step| step(txn_step, kind != "invoke"));
            let value = match call.garbage {
                Some(garbage) if kind == "ok" => garbage.to_owned(),
                _ if call.f == "txn" => format!("[{}]", steps.collect::<String>()),
                _ => format!("{:?}", call.keys),
            };
            let (process, f) = (call.process, call.f);
            events.insert(
                time,
                format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n"),
            );
        }
    }
    events.into_values().collect()
}

fn reference_accepts(history_ops: &[Operation]) -> bool {
    let sender = |record: &Record| {
        history_ops
            .iter()
            .position(|call| call.sends().iter().any(|sent| sent.is_same_as(record)))
    };
    let successful = || history_ops.iter().filter(|call| call.outcome == "ok");
    let is_polled = |record: &Record| {
        successful().any(|call| call.polled().iter().any(|other| other.is_same_as(record)))
    };
    let has_committed =
        |call: &Operation| call.outcome == "ok" || call.sends().iter().any(is_polled);
    // Each record with an offset, and the operation that reported it.
    let mut reported: Vec<(Record, &Operation)> = Vec::new();
    for call in history_ops {
        let sends = call
            .sends()
            .into_iter()
            .filter(|sent| has_committed(call) && sent.offset.is_some());
        reported.extend(sends.chain(call.polled()).map(|record| (record, call)));
    }
    let was_sent = |(record, _): &(Record, _)| {
        sender(record).is_some_and(|at| history_ops[at].outcome != "fail")
    };
    if history_ops.iter().any(|call| call.garbage.is_some()) || !reported.iter().all(was_sent) {
        return false;
    }
    let is_one_log = reported.iter().all(|(a, reporter)| {
        reported
            .iter()
            .filter(|(b, _)| a.key == b.key)
            .all(|(b, _)| {
                let [sender_a, sender_b] =
                    [a, b].map(|record| &history_ops[sender(record).unwrap()]);
                let is_earlier = reporter.completed < sender_b.invoked
                    || (sender_a.outcome == "ok" && sender_a.completed < sender_b.invoked)
                    || (sender_a.invoked == sender_b.invoked && a.value < b.value);
                (a.offset == b.offset) == (a.value == b.value)
                    && (!is_earlier || a.offset < b.offset)
            })
    });
    let polls_only_committed = history_ops.iter().enumerate().all(|(at, reader)| {
        let sources =
            |at: usize| Vec::from_iter(history_ops[at].polled().iter().filter_map(sender));
        let (mut pending, mut seen) = (sources(at), Vec::new());
        while let Some(source) = pending.pop() {
            if !seen.contains(&source) {
                seen.push(source);
                pending.extend(sources(source));
            }
        }
        seen.iter()
            .all(|source| *source != at && history_ops[*source].invoked < reader.completed)
    });
    let is_skipped = |record: &Record| {
        let is_higher = |other: &Record| other.key == record.key && other.offset > record.offset;
        successful().any(|call| call.polled().iter().any(is_higher))
    };
    let is_lost = |record: &Record| {
        has_committed(&history_ops[sender(record).unwrap()])
            && !is_polled(record)
            && is_skipped(record)
    };
    let acknowledged: Vec<Record> = successful().flat_map(Operation::sends).collect();
    let log: Vec<Record> = reported.iter().map(|(record, _)| *record).collect();
    is_one_log
        && polls_only_committed
        && !log.iter().any(is_lost)
        && !acknowledged.is_empty()
        && acknowledged.iter().all(is_polled)
        && history_ops
            .iter()
            .all(|call| consumer_has_no_gaps(history_ops, call.process, &log))
}

fn consumer_has_no_gaps(history_ops: &[Operation], process: usize, log: &[Record]) -> bool {
    // By key: the last offset that a successful transaction polled, and that any transaction polled.
    let mut positions: BTreeMap<usize, (Option<i64>, Option<i64>)> = BTreeMap::new();
    let mut is_subscribed = false;
    for call in history_ops.iter().filter(|call| call.process == process) {
        if call.f != "txn" {
            is_subscribed = call.f == "subscribe";
            positions.retain(|key, _| !is_subscribed && call.keys.contains(key));
        }
        let mut txn_positions = positions.clone();
        for record in call.polled() {
            if let Some((committed, latest)) =
                txn_positions.insert(record.key, (record.offset, record.offset))
            {
                let is_between = |other: &Record| {
                    other.key == record.key
                        && latest.max(committed) < other.offset
                        && other.offset < record.offset
                };
                if record.offset <= committed || log.iter().any(is_between) {
                    return false;
                }
            }
        }
        if call.outcome != "ok" {
            positions
                .iter_mut()
                .for_each(|(key, position)| position.1 = txn_positions[key].1);
        } else if !is_subscribed {
            positions = txn_positions;
        }
    }
    true
}

#[test]
fn a_corrupted_result_is_valid_exactly_if_the_reference_accepts_it() {
    let (mut accepted, mut rejected) = (0, 0);
    for seed in 0..crate::cases::cases(600) {
        let mut rng = Pcg64::seed_from_u64(seed);
        let mut operations = run(&mut rng);
        if !operations
            .iter()
            .any(|call| call.outcome == "ok" && !call.sends().is_empty())
        {
            continue;
        }
        let (text, verdict) = (edn(&operations), check(&edn(&operations)));
        assert_eq!(
            verdict.valid,
            Validity::Valid,
            "seed {seed}: {}\n{text}",
            verdict.reason
        );
        corrupt(&mut operations, &mut rng);
        let (text, verdict) = (edn(&operations), check(&edn(&operations)));
        let is_accepted = reference_accepts(&operations);
        assert_eq!(
            verdict.valid == Validity::Valid,
            is_accepted,
            "seed {seed}: {}\n{text}",
            verdict.reason
        );
        *(if is_accepted {
            &mut accepted
        } else {
            &mut rejected
        }) += 1;
    }
    assert!(
        accepted > 10 && rejected > 200,
        "{accepted} accepted, {rejected} rejected"
    );
}
