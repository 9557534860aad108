//! Compares the outcomes that clients observed with the final contents of the lists.

use super::lists::{Append, AppendOutcome, List, Read};
use super::{LedgerReport, LedgerStats, MAX_LISTED};
use crate::explain::wording::ms;
use crate::history::Event;
use crate::violation::{Anomaly, Violation};
use crate::{Key, LostAppend};
use std::collections::{BTreeMap, HashMap, HashSet};

/// An acknowledged append, and whether it was lost.
struct Acknowledgement<'a> {
    by: &'a Event,
    key: &'a Key,
    value: i64,
    lost: bool,
    /// The index of the final read.
    read: u64,
}

/// The acknowledgements of one ledger, across all of its lists that have a final read.
#[derive(Default)]
struct LedgerAcks<'a> {
    /// The invocation time of the ledger's first append.
    first_append_at: Option<u64>,
    acknowledgements: Vec<Acknowledgement<'a>>,
}

/// The violations found, by kind.
#[derive(Default)]
struct AllCases {
    duplicated: Cases,
    out_of_order: Cases,
    phantom: Cases,
    failed_survived: Cases,
    stale: Cases,
    contradicted: Cases,
}

#[derive(Default)]
struct Cases {
    count: u64,
    /// Descriptions of the first few cases.
    descriptions: Vec<String>,
    /// Event indices of the operations involved in the first case.
    events: Vec<u64>,
}

pub fn analyze(
    lists: &BTreeMap<&Key, List<'_>>,
    group: fn(&Key) -> Key,
) -> (LedgerReport, Option<Violation>) {
    let mut stats = LedgerStats::default();
    let mut cases = AllCases::default();
    let mut by_ledger: BTreeMap<Key, LedgerAcks<'_>> = BTreeMap::new();
    let mut unread = None;
    for (key, list) in lists {
        stats.lists += 1;
        let ledger = by_ledger.entry(group(key)).or_default();
        count_outcomes(list, &mut stats);
        // Without a final read, the longest read serves as the reference.
        let finals = list.final_reads();
        let last = finals.iter().copied().max_by_key(|read| read.items.len());
        let last = last.map(|last| list.extended(last));
        if let Some(last) = last {
            check_final_read(key, list, last, &mut stats, &mut cases);
            record_acks(ledger, key, list, &finals, last);
        } else if !list.appends.is_empty() {
            stats.unread_lists += 1;
            unread.get_or_insert(*key);
        }
        let longest = || list.reads.iter().max_by_key(|read| read.items.len());
        if let Some(reference) = last.or_else(longest) {
            check_reads(key, list, reference, &mut cases);
        }
    }
    stats.duplicated = cases.duplicated.count;
    stats.phantom = cases.phantom.count;
    stats.failed_survived = cases.failed_survived.count;
    stats.out_of_order = cases.out_of_order.count;
    stats.contradicted_reads = cases.contradicted.count;
    stats.stale_reads = cases.stale.count;
    stats.ledgers = by_ledger.len() as u64;
    let (lost, read) = measure_losses(by_ledger, &mut stats);
    let (violations, operations) = violations(&stats, &lost, read, cases);
    let unknown = match unread {
        Some(key) => Some(format!(
            "{} of {} lists could not be checked because they were not read after the last append; the first is key {key}",
            stats.unread_lists, stats.lists
        )),
        None if stats.acknowledged == 0 => Some("no append was acknowledged".to_owned()),
        None => None,
    };
    let report = LedgerReport {
        stats,
        violations: violations.iter().map(Violation::to_string).collect(),
        operations,
        lost,
        unknown,
    };
    (report, violations.into_iter().next())
}

fn count_outcomes(list: &List<'_>, stats: &mut LedgerStats) {
    for append in list.appends.values() {
        match append.outcome {
            AppendOutcome::Acknowledged { .. } => stats.acknowledged += 1,
            AppendOutcome::Unknown => stats.unacknowledged += 1,
            AppendOutcome::Failed => {}
        }
    }
}

/// Checks that each element of the final read was appended, did not fail, appears once, and is in order.
fn check_final_read(
    key: &Key,
    list: &List<'_>,
    last: &Read<'_>,
    stats: &mut LedgerStats,
    cases: &mut AllCases,
) {
    let mut seen = HashSet::with_capacity(last.items.len());
    // The append that was invoked last, among the preceding elements.
    let mut latest: Option<&Append<'_>> = None;
    for value in last.items {
        if !seen.insert(*value) {
            let append = list.appends.get(value);
            let append = append.map(|append| append.invocation.index);
            let events = append.into_iter().chain([last.event.index]);
            cases
                .duplicated
                .add(events, || format!("{value} in key {key}"));
            continue;
        }
        let Some(append) = list
            .appends
            .get(value)
            .filter(|append| append.invoked_at < last.completed_at)
        else {
            cases.phantom.add([last.event.index], || {
                format!(
                    "{value} in key {key}, read by process {} at {}",
                    last.event.process,
                    at(last.event)
                )
            });
            continue;
        };
        match append.outcome {
            AppendOutcome::Failed => {
                let events = [append.invocation.index, last.event.index];
                cases.failed_survived.add(events, || {
                    format!("{value} in key {key}, {}", describe_outcome(append))
                });
            }
            AppendOutcome::Unknown => stats.unacknowledged_survived += 1,
            AppendOutcome::Acknowledged {
                at: acknowledged_at,
                ..
            } => {
                if let Some(before) = latest.filter(|before| before.invoked_at > acknowledged_at) {
                    let appends = [before, append].map(|append| append.invocation.index);
                    let events = appends.into_iter().chain([last.event.index]);
                    cases.out_of_order.add(events, || {
                        format!(
                            "{value} in key {key} comes after {}, whose append began at {}, when {value} was already acknowledged",
                            before.value,
                            at(before.invocation)
                        )
                    });
                }
            }
        }
        if latest.is_none_or(|latest| latest.invoked_at < append.invoked_at) {
            latest = Some(append);
        }
    }
}

fn record_acks<'a>(
    ledger: &mut LedgerAcks<'a>,
    key: &'a Key,
    list: &List<'a>,
    finals: &[&Read<'_>],
    last: &Read<'_>,
) {
    let survived: HashSet<i64> = finals.iter().flat_map(|read| read.items).copied().collect();
    for append in list.appends.values() {
        let invoked = append.invocation.time;
        ledger.first_append_at = Some(
            ledger
                .first_append_at
                .map_or(invoked, |first_append_at| first_append_at.min(invoked)),
        );
        if let Some((_, by)) = append.acknowledged() {
            ledger.acknowledgements.push(Acknowledgement {
                by,
                key,
                value: append.value,
                lost: !survived.contains(&append.value),
                read: last.event.index,
            });
        }
    }
}

/// Counts the lost appends and measures the longest loss in one ledger. Returns the first lost appends, and the index
/// of the final read that misses the first one.
fn measure_losses(
    by_ledger: BTreeMap<Key, LedgerAcks<'_>>,
    stats: &mut LedgerStats,
) -> (Vec<LostAppend>, Option<u64>) {
    let mut lost = Vec::new();
    for mut ledger in by_ledger.into_values() {
        ledger
            .acknowledgements
            .sort_by_key(|ack| (ack.by.time, ack.by.index));
        let mut safe_until = ledger.first_append_at.unwrap_or_default();
        for ack in &ledger.acknowledgements {
            if ack.lost {
                let seconds = ack.by.time.saturating_sub(safe_until) as f64 / 1e9;
                stats.lost_seconds = stats.lost_seconds.max(seconds);
                stats.lost += 1;
                let append = LostAppend {
                    process: ack.by.process.0,
                    key: ack.key.clone(),
                    value: ack.value.into(),
                    acknowledged_ms: ms(ack.by),
                    index: ack.by.index,
                };
                lost.push((append, ack.read));
            } else {
                safe_until = ack.by.time;
            }
        }
    }
    lost.sort_by_key(|(append, _)| append.index);
    let read = lost.first().map(|(_, read)| *read);
    let mut lost: Vec<LostAppend> = lost.into_iter().map(|(append, _)| append).collect();
    if let (Some(first), Some(last)) = (lost.first(), lost.last()) {
        stats.lost_span_seconds = (last.acknowledged_ms - first.acknowledged_ms).max(0.0) / 1e3;
    }
    lost.truncate(MAX_LISTED);
    (lost, read)
}

/// The prefix of a list that a read must include, given what completed before it began.
#[derive(Clone, Copy, Default)]
struct RequiredPrefix<'l, 'h> {
    /// The surviving acknowledged append with the highest position in the list, and that position.
    append: Option<(usize, &'l Append<'h>)>,
    /// The longest read that had completed.
    read: Option<&'l Read<'h>>,
}

/// Checks each read against the final list, and against the operations that completed before it began.
fn check_reads(key: &Key, list: &List<'_>, reference: &Read<'_>, cases: &mut AllCases) {
    let position: HashMap<i64, usize> = reference
        .items
        .iter()
        .enumerate()
        .map(|(i, v)| (*v, i))
        .collect();
    // The surviving acknowledged appends, in acknowledgement order.
    let mut acknowledged: Vec<(usize, usize, &Append<'_>)> = list
        .appends
        .values()
        .filter_map(|append| {
            Some((
                append.acknowledged()?.0,
                *position.get(&append.value)?,
                append,
            ))
        })
        .collect();
    acknowledged.sort_by_key(|(at, ..)| *at);
    let mut acknowledged = acknowledged.into_iter().peekable();
    // Sort reads by completion to find the longest one that precedes each read. Exclude reads that contradict the final
    // list: they are at fault, not the reads after them.
    let mut completed_reads: Vec<&Read<'_>> = list
        .reads
        .iter()
        .filter(|read| common_prefix_len(read, reference) == read.items.len())
        .collect();
    completed_reads.sort_by_key(|read| read.completed_at);
    let mut completed_reads = completed_reads.into_iter().peekable();
    let mut known = RequiredPrefix::default();
    for read in &list.reads {
        while let Some((_, position, append)) =
            acknowledged.next_if(|(at, ..)| *at < read.invoked_at)
        {
            if known.append.is_none_or(|(furthest, _)| position > furthest) {
                known.append = Some((position, append));
            }
        }
        while let Some(before) =
            completed_reads.next_if(|before| before.completed_at < read.invoked_at)
        {
            if known
                .read
                .is_none_or(|longest| before.items.len() > longest.items.len())
            {
                known.read = Some(before);
            }
        }
        check_read(key, (list, reference), (read, known), cases);
    }
}

/// Returns the length of the common prefix of two reads.
fn common_prefix_len(read: &Read<'_>, reference: &Read<'_>) -> usize {
    let pairs = read.items.iter().zip(reference.items);
    pairs.take_while(|(a, b)| a == b).count()
}

/// Checks one read. Only the first matching violation is recorded, so the order of the checks matters.
fn check_read(
    key: &Key,
    (list, reference): (&List<'_>, &Read<'_>),
    (read, known): (&Read<'_>, RequiredPrefix<'_, '_>),
    cases: &mut AllCases,
) {
    let who = || {
        format!(
            "process {} at {} (index {})",
            read.event.process,
            at(read.event),
            read.event.index
        )
    };
    let length = read.items.len();
    let prefix_len = common_prefix_len(read, reference);
    if prefix_len < length {
        let events = [read.event.index, reference.event.index];
        cases.contradicted.add(events, || {
            let (who, found) = (who(), read.items[prefix_len]);
            match reference.items.get(prefix_len) {
                Some(instead) if read.is_final => format!(
                    "{who} read {found} at position {} of key {key}, where the final read by process {} has {instead}",
                    prefix_len + 1,
                    reference.event.process
                ),
                Some(instead) => format!(
                    "{who} read {found} at position {} of key {key}, where the final list has {instead}",
                    prefix_len + 1
                ),
                None => format!("{who} read {found} in key {key}, which is missing from the final list"),
            }
        });
    } else if let Some((position, append)) =
        known.append.filter(|(position, _)| *position >= length)
    {
        let events = [append.invocation.index, read.event.index];
        cases.stale.add(events, || {
            format!(
                "{} read key {key} without {} ({} short), {}",
                who(),
                append.value,
                position + 1 - length,
                describe_outcome(append)
            )
        });
    } else if let Some(before) = known.read.filter(|before| before.items.len() > length) {
        let events = [before.event.index, read.event.index];
        cases.stale.add(events, || {
            format!(
                "{} read a list of length {length} in key {key} after process {} had read one of length {} at {}",
                who(),
                before.event.process,
                before.items.len(),
                at(before.event)
            )
        });
    } else if !read.is_final
        && let Some(value) = read.items.iter().find(|value| {
            let append = list.appends.get(value);
            append.is_none_or(|append| append.invoked_at > read.completed_at)
        })
    {
        cases.phantom.add([read.event.index], || {
            let who = who();
            format!("{value} in key {key}, read by {who} before it was appended")
        });
    }
}

/// Returns each kind of violation, and the events of the first one. `read` is the index of the final
/// read that misses the first of `lost`.
fn violations(
    stats: &LedgerStats,
    lost: &[LostAppend],
    read: Option<u64>,
    cases: AllCases,
) -> (Vec<Violation>, Vec<u64>) {
    let (mut violations, mut events) = (Vec::new(), Vec::new());
    if let Some(first) = lost.first() {
        let span = match stats.lost {
            1 => String::new(),
            _ => format!(" (written within {:.3} s)", stats.lost_span_seconds),
        };
        violations.push(Anomaly::LostWrite.seen(format!("{} acknowledged {} missing from the final reads{span}; the first: process {} appended {} to key {}, acknowledged at {:.1} ms (index {})",
            stats.lost,
            if stats.lost == 1 { "append is" } else { "appends are" },
            first.process,
            first.value,
            first.key,
            first.acknowledged_ms,
            first.index)));
        events.extend([Some(first.index), read].into_iter().flatten());
    }
    let kinds = [
        (cases.failed_survived, Anomaly::FailedAppendSurvived),
        (cases.phantom, Anomaly::PhantomElement),
        (cases.duplicated, Anomaly::DuplicateAppend),
        (cases.out_of_order, Anomaly::ReorderedAppend),
        (cases.contradicted, Anomaly::ContradictedRead),
        (cases.stale, Anomaly::StaleListRead),
    ];
    for (cases, anomaly) in kinds {
        let count = cases.count;
        if count > 0 {
            if violations.is_empty() {
                events = cases.events;
            }
            violations.push(
                anomaly
                    .seen(cases.descriptions.join("; "))
                    .about(format!("({count})")),
            );
        }
    }
    (violations, events)
}

impl Cases {
    fn add(&mut self, events: impl IntoIterator<Item = u64>, case: impl FnOnce() -> String) {
        self.count += 1;
        if self.descriptions.is_empty() {
            self.events.extend(events);
        }
        if self.descriptions.len() < MAX_LISTED {
            self.descriptions.push(case());
        }
    }
}

fn describe_outcome(append: &Append<'_>) -> String {
    let (what, event) = match append.outcome {
        AppendOutcome::Acknowledged { by, .. } => ("acknowledged to", by),
        AppendOutcome::Failed => ("reported as failed to", append.invocation),
        AppendOutcome::Unknown => ("invoked by", append.invocation),
    };
    format!(
        "{what} process {} at {} (index {})",
        event.process,
        at(event),
        event.index
    )
}

fn at(event: &Event) -> String {
    format!("{:.1} ms", ms(event))
}
