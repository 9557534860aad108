//! The rules for one log: its records must be consistent, ordered, and polled without gaps.
//!
//! Consumers may lag, so an empty poll normally proves nothing. The exception is a log's last poll: if it began after
//! the last acknowledgement, it marks the end of the log.

use super::Ref;
use super::request::Batch;
use crate::findings::{Case, Findings, who};
use crate::meter::{Exhausted, Meter};
use crate::violation::Anomaly;
use crate::{Key, Value};
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::BTreeMap;
use std::fmt;

#[derive(Default)]
pub(super) struct Log<'a> {
    pub sends: FxHashMap<Value, Send<'a>>,
    /// The polls in invocation order. Includes those of failed transactions, which must be correct too.
    pub polls: Vec<Poll<'a>>,
    /// The last successful poll by a consumer that read this log from its beginning, and whether it returned nothing.
    pub last_rewound_poll: Option<(Ref<'a>, bool)>,
}

pub(super) struct Send<'a> {
    pub by: Ref<'a>,
    pub offset: Option<i64>,
    /// The value that the same transaction sent to this log just before.
    pub follows: Option<Value>,
}

pub(super) struct Poll<'a> {
    pub by: Ref<'a>,
    pub start: Start,
    pub records: Batch,
}

/// Where a poll has to start.
#[derive(Clone, Copy)]
pub(super) enum Start {
    Anywhere,
    Offset(i64),
    /// After the consumer's earlier polls, given as indices into [`Log::polls`]. The two differ after an aborted
    /// transaction, whose records the client may or may not poll again.
    After {
        committed: usize,
        latest: usize,
    },
}

/// Facts about the whole history that the rules need.
pub(super) struct Context<'c> {
    /// The invocation positions of operations with an unknown outcome that must have committed.
    pub committed: &'c FxHashSet<usize>,
    /// Whether the results of all successful polls are known.
    pub has_all_polls: bool,
}

pub(super) struct Summary {
    pub acknowledged: u64,
    pub polled: u64,
    /// Acknowledged records that no successful poll returned.
    pub unseen: u64,
    /// Why the log could not be checked completely.
    pub unknown_reason: Option<String>,
}

/// A value at an offset, and an operation that reported it.
#[derive(Clone, Copy)]
struct Record<'l> {
    offset: i64,
    value: &'l Value,
    by: Ref<'l>,
    is_polled: bool,
}

/// The contents of a log, as reconstructed from the results.
struct Analysis<'l, 'f> {
    key: &'l Key,
    log: &'l Log<'l>,
    context: &'l Context<'l>,
    findings: &'f mut Findings,
    by_offset: BTreeMap<i64, Record<'l>>,
    by_value: FxHashMap<&'l Value, Record<'l>>,
    /// The values that successful polls returned.
    polled: FxHashSet<&'l Value>,
}

impl Start {
    pub fn after(poll: usize) -> Self {
        Self::After {
            committed: poll,
            latest: poll,
        }
    }
}

impl Context<'_> {
    fn has_committed(&self, by: Ref<'_>) -> bool {
        by.is_ok() || self.committed.contains(&by.invoked_at)
    }
}

impl fmt::Display for Record<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.is_polled { "polled" } else { "sent" };
        let (who, value, offset) = (who(self.by), self.value, self.offset);
        write!(f, "{who} {verb} {value} at offset {offset}")
    }
}

impl Log<'_> {
    pub fn check(
        &self,
        key: &Key,
        context: &Context<'_>,
        findings: &mut Findings,
        meter: &mut Meter,
    ) -> Result<Summary, Exhausted> {
        let mut analysis = Analysis {
            key,
            log: self,
            context,
            findings,
            by_offset: BTreeMap::new(),
            by_value: FxHashMap::default(),
            polled: FxHashSet::default(),
        };
        analysis.index_records(meter)?;
        analysis.check_real_time_order();
        analysis.check_transaction_order();
        // The rules below remove the records that they report, so that each is counted once.
        let mut unreported = analysis.by_offset.clone();
        analysis.check_end(&mut unreported);
        let unknown_reason = analysis.check_polls(&mut unreported, meter)?;
        let acknowledged = self.sends.iter().filter(|(_, send)| send.by.is_ok());
        let is_unseen = |(value, _): &(&Value, _)| !analysis.polled.contains(value);
        let summary = Summary {
            acknowledged: acknowledged.clone().count() as u64,
            polled: analysis.polled.len() as u64,
            unseen: acknowledged.filter(is_unseen).count() as u64,
            unknown_reason,
        };
        if context.has_all_polls && (summary.unseen > 0 || !context.committed.is_empty()) {
            analysis.check_unseen(&unreported);
        }
        Ok(summary)
    }

    /// Returns whether an operation began after all acknowledgements of this log.
    fn is_final(&self, poll: Ref<'_>) -> bool {
        let mut acknowledgements = self
            .sends
            .values()
            .filter_map(|send| send.by.succeeded_at());
        acknowledgements.all(|at| at < poll.invoked_at)
    }

    /// Returns the empty poll that marks the end of the log, if it names an offset.
    fn end_by_offset(&self) -> Option<(i64, Ref<'_>)> {
        let last = self.polls.last()?;
        match last.start {
            Start::Offset(from) if last.records.is_empty() && self.is_final(last.by) => {
                Some((from, last.by))
            }
            _ => None,
        }
    }
}

impl<'l> Analysis<'l, '_> {
    /// Checks that each offset has one value, that each value has one offset, and that the value was sent.
    fn index_records(&mut self, meter: &mut Meter) -> Result<(), Exhausted> {
        enum Report<'l> {
            Sent(i64, &'l Value),
            Polled(&'l Batch),
        }
        let (log, context) = (self.log, self.context);
        let sends = log.sends.iter().filter_map(|(value, send)| {
            let offset = send.offset.filter(|_| context.has_committed(send.by))?;
            Some((send.by, Report::Sent(offset, value)))
        });
        let polls = log.polls.iter();
        let polls = polls.map(|poll| (poll.by, Report::Polled(&poll.records)));
        let mut reports: Vec<_> = sends.chain(polls).collect();
        reports.sort_by_key(|(by, _)| by.completed_at);
        let mut known = FxHashSet::default();
        for (by, report) in reports {
            let record = |offset, value, is_polled| Record {
                offset,
                value,
                by,
                is_polled,
            };
            let batch = match report {
                Report::Polled(batch) => batch,
                Report::Sent(offset, value) => {
                    if known.insert((Some(offset), value)) {
                        self.insert_record(record(offset, value, false));
                    }
                    continue;
                }
            };
            meter.work(1 + batch.len())?;
            for (offset, value) in batch {
                if by.is_ok() {
                    self.polled.insert(value);
                }
                if !known.insert((*offset, value)) {
                    continue;
                }
                if let Some(offset) = offset {
                    self.insert_record(record(*offset, value, true));
                }
                self.check_origin(by, *offset, value);
            }
        }
        Ok(())
    }

    fn insert_record(&mut self, record: Record<'l>) {
        let key = self.key;
        if let Some(old) = self.by_offset.insert(record.offset, record) {
            self.findings.add("lost", || {
                let violation = Anomaly::LostRecord.seen(format!(
                    "log {key} has two records at the same offset: {old}, and {record}"
                ));
                Case::new(violation, [old.by, record.by])
            });
        }
        if let Some(old) = self.by_value.insert(record.value, record) {
            self.findings.add("duplicated", || {
                let violation = Anomaly::DuplicateRecord
                    .seen(format!("{old}, and {record}"))
                    .about(format!("in log {key}"));
                Case::new(violation, [old.by, record.by])
            });
        }
    }

    fn check_origin(&mut self, poll: Ref<'l>, offset: Option<i64>, value: &Value) {
        let send = self.log.sends.get(value).map(|send| send.by);
        let why = match send {
            None => "it was never sent".to_owned(),
            Some(send) if send.failure().is_some() => {
                format!("the send by {} failed (aborted read, G1a)", who(send))
            }
            Some(send) if Some(send.invoked_at) > poll.completed_at => {
                format!("{} sent it only later", who(send))
            }
            Some(_) => return,
        };
        let key = self.key;
        self.findings.add("unexpected", || {
            let at = offset.map_or_else(String::new, |offset| format!(" at offset {offset}"));
            let violation = Anomaly::UnexpectedRecord
                .seen(format!("{} polled {value}{at}, but {why}", who(poll)))
                .about(format!("in log {key}"));
            Case::new(violation, send.into_iter().chain([poll]))
        });
    }

    /// Checks that no record precedes one that was acknowledged or polled before it was sent.
    fn check_real_time_order(&mut self) {
        let key = self.key;
        let mut sent_last: Option<(&Record<'_>, Ref<'_>)> = None;
        for record in self.by_offset.values() {
            let record_send = self.log.sends.get(record.value).map(|send| send.by);
            if let Some((lower, send)) = sent_last {
                let is_reported = record.by.completed_at < Some(send.invoked_at);
                // A send may have been acknowledged without an offset before any result reported the record's offset.
                let acknowledged =
                    record_send.filter(|record_send| !is_reported && record_send.precedes(send));
                if is_reported || acknowledged.is_some() {
                    self.findings.add("reordered", || {
                        let earlier = acknowledged.map_or_else(String::new, |record_send| {
                            format!(", which had been acknowledged to {}", who(record_send))
                        });
                        let violation = Anomaly::ReorderedRecord
                            .seen(format!(
                                "{record}{earlier}, and afterwards {} sent {}, which got offset {}",
                                who(send),
                                lower.value,
                                lower.offset
                            ))
                            .about(format!("in log {key}"));
                        Case::new(
                            violation,
                            [record.by, send, lower.by].into_iter().chain(acknowledged),
                        )
                    });
                }
            }
            sent_last = sent_last
                .into_iter()
                .chain(record_send.map(|record_send| (record, record_send)))
                .max_by_key(|(_, send)| send.invoked_at);
        }
    }

    /// Checks that the sends of a transaction keep their order. Other transactions' sends may be interleaved.
    fn check_transaction_order(&mut self) {
        let key = self.key;
        for (value, send) in &self.log.sends {
            let Some(first) = &send.follows else { continue };
            if let (Some(first), Some(second)) =
                (self.by_value.get(first), self.by_value.get(value))
                && first.offset > second.offset
            {
                self.findings.add("reordered", || {
                    let violation = Anomaly::ReorderedRecord
                        .seen(format!(
                            "{} sent {} and then {value}, but they got offsets {} and {}",
                            who(send.by),
                            first.value,
                            first.offset,
                            second.offset
                        ))
                        .about(format!("in log {key}"));
                    Case::new(violation, [send.by, first.by, second.by])
                });
            }
        }
    }

    /// Checks that the log does not end before a known record.
    fn check_end(&mut self, unreported: &mut BTreeMap<i64, Record<'l>>) {
        let Some((from, last)) = self.log.end_by_offset() else {
            return;
        };
        let key = self.key;
        let was_known = |_: &i64, record: &mut Record<'_>| record.by.precedes(last);
        for (_, record) in unreported.extract_if(from.., was_known) {
            self.findings.add("lost", || {
                let violation = Anomaly::LostRecord
                    .seen(format!(
                        "{record}, but the final poll by {} found nothing from offset {from} on",
                        who(last)
                    ))
                    .about(format!("in log {key}"));
                Case::new(violation, [record.by, last])
            });
        }
    }

    /// Returns a polled record. If the poll lacks its offset, another result may have it.
    fn resolve(&self, by: Ref<'l>, polled: &'l (Option<i64>, Value)) -> Option<Record<'l>> {
        let (offset, value) = polled;
        Some(Record {
            offset: offset.or_else(|| Some(self.by_value.get(value)?.offset))?,
            value,
            by,
            is_polled: true,
        })
    }

    fn last_record(&self, poll: &'l Poll<'l>) -> Option<Record<'l>> {
        self.resolve(poll.by, poll.records.last()?)
    }

    /// Checks that polls advance and skip no records. Returns the reason if some could not be checked.
    fn check_polls(
        &mut self,
        unreported: &mut BTreeMap<i64, Record<'l>>,
        meter: &mut Meter,
    ) -> Result<Option<String>, Exhausted> {
        let (key, polls) = (self.key, &self.log.polls);
        let mut unknown_reason = None;
        for poll in polls {
            meter.work(1 + poll.records.len())?;
            // The next record must have at least offset `min_offset`, and must not skip a record at or after offset
            // `next`.
            let (mut min_offset, mut next, mut previous) = (i64::MIN, i64::MAX, None);
            match poll.start {
                Start::Anywhere => {}
                Start::Offset(from) => (min_offset, next) = (from, from),
                Start::After { committed, latest } => {
                    let ends = [committed, latest].map(|at| self.last_record(&polls[at]));
                    if let [Some(committed), Some(latest)] = ends {
                        min_offset = committed.offset.saturating_add(1);
                        next = latest.offset.saturating_add(1).max(min_offset);
                        previous = Some(committed).filter(|record| record.by != poll.by);
                    }
                }
            }
            for polled in &poll.records {
                let Some(record) = self.resolve(poll.by, polled) else {
                    unknown_reason.get_or_insert_with(|| {
                        format!(
                            "{} polled {} from log {key}, and no result has its offset: its order cannot be checked",
                            who(poll.by), polled.1
                        )
                    });
                    continue;
                };
                let earlier = previous.take();
                let after =
                    || earlier.map_or_else(String::new, |record| format!(", after {record}"));
                let involved = [poll.by].into_iter().chain(earlier.map(|record| record.by));
                if record.offset < min_offset {
                    self.findings.add("reordered", || {
                        let after = after();
                        let violation = Anomaly::NonMonotonicPoll
                            .seen(format!(
                                "{record}, but the offset had to be at least {min_offset}{after}"
                            ))
                            .about(format!("of log {key}"));
                        Case::new(violation, involved)
                    });
                    break;
                }
                let gap = next.min(record.offset)..record.offset;
                if !gap.is_empty() {
                    for (_, missed) in unreported.extract_if(gap, |_, _| true) {
                        let is_seen = self.polled.contains(missed.value);
                        let (kind, anomaly) = if is_seen {
                            ("skipped", Anomaly::SkippedRecord)
                        } else {
                            ("lost", Anomaly::LostRecord)
                        };
                        self.findings.add(kind, || {
                            let after = after();
                            let violation = anomaly.seen(format!("{missed}, but {record} as the first record from offset {next} on{after}")).about(format!("in log {key}"));
                            Case::new(violation, involved.clone().chain([missed.by]))
                        });
                    }
                }
                min_offset = record.offset.saturating_add(1);
                next = min_offset;
            }
        }
        Ok(unknown_reason)
    }

    /// Returns the highest record up to which successful polls should have returned everything.
    ///
    /// A consumer starts where others left off, so together they cover the log up to the highest record that they
    /// polled. Polls by offset cover it only as far as they follow one another from offset 0.
    fn polled_up_to(&self) -> Option<Record<'l>> {
        let polls = self.log.polls.iter().filter(|poll| poll.by.is_ok());
        let mut ranges: Vec<(i64, Record<'l>)> = polls
            .filter_map(|poll| match poll.start {
                Start::Offset(from) => Some((from, self.last_record(poll)?)),
                _ => Some((0, self.last_record(poll)?)),
            })
            .collect();
        ranges.sort_by_key(|(from, _)| *from);
        let mut highest: Option<Record<'l>> = None;
        for (from, last) in ranges {
            let next = highest.map_or(0, |record| record.offset.saturating_add(1));
            if from <= next && last.offset >= next {
                highest = Some(last);
            }
        }
        highest
    }

    /// Reports committed records that no successful poll returned, although the polls went past them.
    fn check_unseen(&mut self, unreported: &BTreeMap<i64, Record<'l>>) {
        let (key, log) = (self.key, self.log);
        let highest = self.polled_up_to();
        let next = highest.map_or(0, |record| record.offset.saturating_add(1));
        let end = match log.last_rewound_poll {
            Some((last, true)) if log.is_final(last) => Some(last),
            _ => log
                .end_by_offset()
                .filter(|end| end.0 <= next)
                .map(|end| end.1),
        };
        // Any record acknowledged before this position precedes a record that the polls have passed.
        let passed = self.by_offset.range(..next).map(|(_, record)| record.value);
        let passed = passed.filter_map(|value| Some(log.sends.get(value)?.by.invoked_at));
        let sent_last = passed.max();
        let mut unseen: Vec<_> = log.sends.iter().collect();
        unseen.retain(|(value, send)| {
            self.context.has_committed(send.by) && !self.polled.contains(value)
        });
        unseen.sort_by_key(|(value, send)| (send.by.invoked_at, *value));
        for (value, send) in unseen {
            let offset = self.by_value.get(value).map(|record| record.offset);
            let is_passed = match offset {
                Some(offset) if !unreported.contains_key(&offset) => continue,
                Some(offset) => (0..next).contains(&offset),
                None => send.by.is_ok() && send.by.completed_at < sent_last,
            };
            let (evidence, by) = match (highest, end) {
                (Some(highest), _) if is_passed => (format!("{highest}"), highest.by),
                (_, Some(end)) if send.by.is_ok() => (
                    format!("the final poll by {} found nothing more", who(end)),
                    end,
                ),
                _ => continue,
            };
            self.findings.add("lost", || {
                let at = offset.map_or_else(String::new, |offset| format!(" at offset {offset}"));
                let violation = Anomaly::LostRecord
                    .seen(format!(
                        "{} sent {value}{at}, and no poll returned it, although {evidence}",
                        who(send.by)
                    ))
                    .about(format!("in log {key}"));
                Case::new(violation, [send.by, by])
            });
        }
    }
}
