use crate::checkers::agreement::{Witness, agree, checker_for};
use crate::checkers::simulation::{Object, before, operations};
use checker::{History, Key, Op, Ret, Validity, Value};
use rand::RngExt;
use rand_pcg::Pcg64;

/// A log with offset gaps that loses, duplicates and reorders records.
struct FlawedLog {
    records: Vec<(i64, i64)>,
    sent: i64,
    flaw_rate: f64,
}

impl Object for FlawedLog {
    fn next_op(&mut self, rng: &mut Pcg64) -> Op {
        self.sent += 1;
        if rng.random_bool(0.35) {
            Op::Send {
                key: 1.into(),
                value: self.sent,
            }
        } else {
            Op::Poll {
                key: 1.into(),
                from: rng.random_range(-4..5).max(0),
            }
        }
    }

    fn apply(&mut self, op: &Op, rng: &mut Pcg64) -> Ret {
        let next = self.records.last().map_or(0, |last| last.0) + rng.random_range(1..3);
        if !self.records.is_empty() && rng.random_bool(self.flaw_rate) {
            let at = rng.random_range(0..self.records.len());
            match rng.random_range(0..4) {
                0 => drop(self.records.remove(at)),
                1 => self.records.push((next + 1, self.records[at].1)),
                2 => self.records[at].1 += 1,
                _ => self.records.swap(0, at),
            }
        }
        match op {
            Op::Send { value, .. } => {
                self.records.push((next, *value));
                Ret::Value(next.into())
            }
            Op::Poll { from, .. } => {
                let records = self
                    .records
                    .iter()
                    .filter(|record| record.0 >= *from)
                    .take(rng.random_range(0..12));
                Ret::Map(
                    records
                        .map(|&(offset, value)| (offset.into(), value.into()))
                        .collect(),
                )
            }
            _ => unreachable!(),
        }
    }
}

/// Builds the only log that could explain all results, and replays the polls against it.
fn oracle(history: &History) -> Validity {
    let history_ops = operations(history);
    let (mut reported, mut polls, mut acknowledged) = (Vec::new(), Vec::new(), Vec::new());
    for operation in &history_ops {
        match (operation.op(), operation.ret()) {
            (Op::Send { value, .. }, Some(Ret::Value(Value::Int(offset)))) => {
                reported.push(((Key::Int(*offset), Value::Int(*value)), operation));
                acknowledged.extend(reported.last().cloned());
            }
            (Op::Poll { from, .. }, Some(Ret::Map(records))) => {
                reported.extend(records.iter().map(|record| (record.clone(), operation)));
                polls.push((Key::Int(*from), records, operation));
            }
            _ => {}
        }
    }
    let mut log: Vec<_> = reported.iter().map(|(record, _)| record.clone()).collect();
    log.sort();
    log.dedup();
    let is_consistent_log = log.iter().all(|(offset, held)| {
        let send = history_ops
            .iter()
            .find(|operation| matches!(operation.op(), Op::Send { value, .. } if Value::Int(*value) == *held));
        send.is_some_and(|send| {
            send.failure().is_none()
                && reported.iter().all(|((at, other), reporter)| {
                    (at == offset) == (other == held) && (at < offset || !before(reporter, send))
                })
        })
    });
    let polls_fit = polls.iter().all(|(from, records, _)| {
        log[log.partition_point(|(at, _)| at < from)..].starts_with(records)
    });
    let ends_early = polls.last().is_some_and(|(from, records, last)| {
        records.is_empty()
            && acknowledged.iter().all(|(_, send)| before(send, last))
            && reported
                .iter()
                .any(|((at, _), reporter)| at >= from && before(reporter, last))
    });
    let all_seen = acknowledged
        .iter()
        .all(|(record, _)| polls.iter().any(|poll| poll.1.contains(record)));
    match (
        is_consistent_log && polls_fit && !ends_early,
        all_seen && !acknowledged.is_empty(),
    ) {
        (false, _) => Validity::Invalid,
        (_, true) => Validity::Valid,
        _ => Validity::Unknown,
    }
}

#[test]
fn random_logs_are_checked_by_building_the_log() {
    let log = |rng: &mut Pcg64| FlawedLog {
        records: Vec::new(),
        sent: 0,
        flaw_rate: [0.0, 0.1, 0.3][rng.random_range(0..3)],
    };
    agree(&*checker_for("kafka"), log, oracle, Witness::Alone);
}
