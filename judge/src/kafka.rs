//! Logs whose records have offsets, as the partitions of Kafka.
//!
//! Each key is one log. A [`send`](Op::Send) adds a unique value and gives its offset; a [`poll`](Op::Poll) gives the
//! records from an offset on, in order, and may stop anywhere. Offsets may have gaps. All answers must fit one log, in which
//! a record stands behind all that were acknowledged or polled before it was sent.
//!
//! Consumers may lag, so an empty poll proves nothing, except the last one of a log if it began after the last
//! acknowledgement: there the log ends.

use crate::findings::{Case, Findings, examine, who};
use crate::history::Operation;
use crate::meter::{Exhausted, Meter};
use crate::{Budget, Checker, History, Key, Op, Ret, Value, Verdict};
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::BTreeMap;

/// Judges `send` and `poll`, in O(n log n).
#[derive(Clone, Copy, Debug, Default)]
pub struct Kafka;

type Ref<'a> = &'a Operation<'a>;

/// A value at an offset, and the first answer that told of it.
#[derive(Clone, Copy)]
struct Record<'a> {
    offset: i64,
    value: i64,
    by: Ref<'a>,
}

#[derive(Default)]
struct Log<'a> {
    sends: BTreeMap<i64, Ref<'a>>,
    /// Those with an answer, each with the offset it began at.
    polls: Vec<(i64, Ref<'a>)>,
    records: BTreeMap<i64, Record<'a>>,
    polled: FxHashSet<i64>,
}

impl Checker for Kafka {
    fn name(&self) -> &'static str {
        "kafka"
    }

    fn looks_at(&self, op: &Op, _ret: Option<&Ret>) -> bool {
        matches!(op, Op::Send { .. } | Op::Poll { .. })
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        examine(history, budget, judge)
    }
}

fn judge(operations: &[Operation<'_>], meter: &mut Meter) -> Result<Verdict, Exhausted> {
    let mut logs: BTreeMap<&Key, Log<'_>> = BTreeMap::new();
    for operation in operations {
        match operation.op() {
            Op::Send { key, value } => {
                let known = logs
                    .entry(key)
                    .or_default()
                    .sends
                    .entry(*value)
                    .or_insert(operation);
                if known.failure().is_some() {
                    *known = operation;
                } else if known.invoked_at != operation.invoked_at && operation.failure().is_none()
                {
                    return Ok(Verdict::unknown(format!(
                        "{value} was sent to log {key} twice, the second time by {}: values must be unique",
                        who(operation)
                    )));
                }
            }
            Op::Poll { key, from } if operation.is_ok() => {
                logs.entry(key).or_default().polls.push((*from, operation))
            }
            _ => {}
        }
    }
    let mut findings = Findings::of(&[
        ("lost", "records are lost"),
        ("duplicated", "records are there again"),
        ("unexpected", "records were not sent"),
        ("reordered", "records are out of order"),
        ("skipped", "records were skipped"),
    ]);
    let (mut acknowledged, mut polled, mut unseen) = (0, 0, 0);
    for (key, log) in &mut logs {
        log.place(key, &mut findings, meter)?;
        log.order(key, &mut findings);
        log.gaps(key, &mut findings, meter)?;
        polled += log.polled.len();
        for (value, _) in log.sends.iter().filter(|(_, send)| send.is_ok()) {
            acknowledged += 1;
            unseen += u64::from(!log.polled.contains(value));
        }
    }
    let verdict = findings.verdict(|| match (acknowledged, unseen) {
        (0, _) => Verdict::unknown("no send was acknowledged"),
        (_, 0) => Verdict::valid(),
        _ => Verdict::unknown(format!(
            "{unseen} acknowledged records were never polled: in the end, poll each log from its beginning until nothing comes"
        )),
    });
    Ok(verdict
        .with("logs", logs.len())
        .with("acknowledged", acknowledged)
        .with("polled", polled)
        .with("unseen", unseen))
}

/// The records that an answer tells of.
fn records(by: Ref<'_>) -> Vec<Record<'_>> {
    let record = |&offset, &value| Record { offset, value, by };
    match (by.op(), by.ret()) {
        (Op::Send { value, .. }, Some(Ret::Value(Value::Int(offset)))) => {
            vec![record(offset, value)]
        }
        (_, Some(Ret::Map(pairs))) => Vec::from_iter(pairs.iter().filter_map(|pair| match pair {
            (Key::Int(offset), Value::Int(value)) => Some(record(offset, value)),
            _ => None,
        })),
        _ => Vec::new(),
    }
}

impl std::fmt::Display for Record<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let did = if self.by.op().is_read_only() {
            "polled"
        } else {
            "sent"
        };
        write!(
            f,
            "{} {did} {} at offset {}",
            who(self.by),
            self.value,
            self.offset
        )
    }
}

impl Log<'_> {
    /// An offset has one value, a value has one offset, and somebody sent it.
    fn place(
        &mut self,
        key: &Key,
        findings: &mut Findings,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        let polls = self.polls.iter().map(|(_, poll)| poll);
        let mut answers: Vec<Ref<'_>> = self.sends.values().chain(polls).copied().collect();
        answers.sort_unstable_by_key(|answer| answer.completed_at);
        let (mut known, mut by_value) = (FxHashSet::default(), FxHashMap::default());
        for record in answers.into_iter().flat_map(records) {
            meter.work(1)?;
            let Record { offset, value, by } = record;
            if by.op().is_read_only() {
                self.polled.insert(value);
            }
            if !known.insert((offset, value)) {
                continue;
            }
            if let Some(old) = self.records.insert(offset, record) {
                findings.add("lost", || {
                    Case::new(
                        format!("log {key} lost a record to another: {old}, and {record}"),
                        [old.by, by],
                    )
                });
            }
            if let Some(old) = by_value.insert(value, record) {
                findings.add("duplicated", || {
                    Case::new(
                        format!("log {key} has a record twice: {old}, and {record}"),
                        [old.by, by],
                    )
                });
            }
            let send = self.sends.get(&value).copied();
            let why = match send {
                None => "nobody sent it".to_owned(),
                Some(send) if send.failure().is_some() => {
                    format!("the send of {} failed", who(send))
                }
                Some(send) if Some(send.invoked_at) > by.completed_at => {
                    format!("{} sent it only later", who(send))
                }
                Some(_) => continue,
            };
            findings.add("unexpected", || {
                Case::new(
                    format!("in log {key}, {record}, but {why}"),
                    send.into_iter().chain([by]),
                )
            });
        }
        Ok(())
    }

    /// No record stands before one that was known when it was sent.
    fn order(&self, key: &Key, findings: &mut Findings) {
        let mut sent_last: Option<(&Record<'_>, Ref<'_>)> = None;
        for record in self.records.values() {
            if let Some((lower, send)) = sent_last
                && record.by.completed_at < Some(send.invoked_at)
            {
                findings.add("reordered", || {
                    let text = format!(
                        "log {key} is out of order: {record}, and afterwards {} sent {}, which got offset {}",
                        who(send), lower.value, lower.offset
                    );
                    Case::new(text, [record.by, send, lower.by])
                });
            }
            let own = self.sends.get(&record.value).map(|send| (record, *send));
            sent_last = sent_last
                .into_iter()
                .chain(own)
                .max_by_key(|(_, send)| send.invoked_at);
        }
    }

    /// Polls go forward and leave nothing out, and the log does not end early.
    fn gaps(&self, key: &Key, findings: &mut Findings, meter: &mut Meter) -> Result<(), Exhausted> {
        // Each is counted once.
        let mut left = self.records.clone();
        let acknowledged = self.sends.values().filter(|send| send.is_ok());
        let acknowledged = acknowledged.filter_map(|send| send.completed_at).max();
        if let Some(&(from, last)) = self.polls.last()
            && acknowledged < Some(last.invoked_at)
            && records(last).is_empty()
        {
            for (_, record) in left.extract_if(from.., |_, record| {
                record.by.completed_at < Some(last.invoked_at)
            }) {
                findings.add("lost", || {
                    let text = format!(
                        "log {key} lost a record: {record}, but in the end {} found nothing from offset {from} on",
                        who(last)
                    );
                    Case::new(text, [record.by, last])
                });
            }
        }
        for &(from, poll) in &self.polls {
            let mut next = from;
            for record in records(poll) {
                meter.work(1)?;
                if record.offset < next {
                    findings.add("reordered", || {
                        Case::new(
                            format!(
                                "a poll of log {key} went back: {record}, where {next} was due"
                            ),
                            [poll],
                        )
                    });
                    break;
                }
                for (_, missed) in left.extract_if(next..record.offset, |_, _| true) {
                    let kind = if self.polled.contains(&missed.value) {
                        "skipped"
                    } else {
                        "lost"
                    };
                    findings.add(kind, || {
                        let text = format!(
                            "log {key} {kind} a record: {missed}, but {record} as the first from offset {next} on"
                        );
                        Case::new(text, [missed.by, poll])
                    });
                }
                next = record.offset.saturating_add(1);
            }
        }
        Ok(())
    }
}
