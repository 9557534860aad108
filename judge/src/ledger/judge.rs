//! Compares what clients were told with what the lists finally held.

use super::lists::{Append, AppendOutcome, List, Read};
use super::{Judgement, LedgerFigures, LostAppend, NAMED};
use crate::Key;
use crate::explain::words::ms;
use crate::history::Event;
use std::collections::{BTreeMap, HashMap, HashSet};

/// An acknowledgement in the life of a ledger.
struct Acknowledgement<'a> {
    by: &'a Event,
    key: &'a Key,
    value: i64,
    lost: bool,
    /// The index of the final read.
    read: u64,
}

/// The life of one ledger, over all its lists that were finally read.
#[derive(Default)]
struct Life<'a> {
    /// When its first append was invoked.
    began: Option<u64>,
    acknowledgements: Vec<Acknowledgement<'a>>,
}

/// Cases of each kind of violation.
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
    /// The first cases in words.
    told: Vec<String>,
    /// Events of the operations that show the first one, by index.
    events: Vec<u64>,
}

pub fn judge(lists: &BTreeMap<&Key, List<'_>>, group: fn(&Key) -> Key) -> Judgement {
    let mut figures = LedgerFigures::default();
    let mut cases = AllCases::default();
    let mut lives: BTreeMap<Key, Life<'_>> = BTreeMap::new();
    let mut unread = None;
    for (key, list) in lists {
        figures.lists += 1;
        let life = lives.entry(group(key)).or_default();
        count_outcomes(list, &mut figures);
        // Without a final read, the longest read is what the others are compared with.
        let finals = list.final_reads();
        let last = finals.iter().copied().max_by_key(|read| read.items.len());
        let last = last.map(|last| list.extended(last));
        if let Some(last) = last {
            judge_final(key, list, last, &mut figures, &mut cases);
            live(life, key, list, &finals, last);
        } else if !list.appends.is_empty() {
            figures.unread_lists += 1;
            unread.get_or_insert(*key);
        }
        let longest = || list.reads.iter().max_by_key(|read| read.items.len());
        if let Some(reference) = last.or_else(longest) {
            judge_reads(key, list, reference, &mut cases);
        }
    }
    figures.duplicated = cases.duplicated.count;
    figures.phantom = cases.phantom.count;
    figures.failed_survived = cases.failed_survived.count;
    figures.out_of_order = cases.out_of_order.count;
    figures.contradicted_reads = cases.contradicted.count;
    figures.stale_reads = cases.stale.count;
    figures.ledgers = lives.len() as u64;
    let (lost, read) = judge_lives(lives, &mut figures);
    let (violations, operations) = violations(&figures, &lost, read, cases);
    let unknown = match unread {
        Some(key) => Some(format!(
            "{} of {} lists were never read after the last append, so nothing can be said of them; the first: key {key}",
            figures.unread_lists, figures.lists
        )),
        None if figures.acknowledged == 0 => Some("no append was acknowledged".to_owned()),
        None => None,
    };
    Judgement {
        figures,
        violations,
        operations,
        lost,
        unknown,
    }
}

fn count_outcomes(list: &List<'_>, figures: &mut LedgerFigures) {
    for append in list.appends.values() {
        match append.outcome {
            AppendOutcome::Acknowledged { .. } => figures.acknowledged += 1,
            AppendOutcome::Unknown => figures.unacknowledged += 1,
            AppendOutcome::Failed => {}
        }
    }
}

/// Each number of the final read: was it appended, not declared failed, once, in order?
fn judge_final(
    key: &Key,
    list: &List<'_>,
    last: &Read<'_>,
    figures: &mut LedgerFigures,
    cases: &mut AllCases,
) {
    let mut seen = HashSet::with_capacity(last.items.len());
    // Of what stands before, the append that was invoked last.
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
                    format!("{value} in key {key}, {}", whose(append))
                });
            }
            AppendOutcome::Unknown => figures.unacknowledged_survived += 1,
            AppendOutcome::Acknowledged {
                at: acknowledged_at,
                ..
            } => {
                if let Some(before) = latest.filter(|before| before.invoked_at > acknowledged_at) {
                    let appends = [before, append].map(|one| one.invocation.index);
                    let events = appends.into_iter().chain([last.event.index]);
                    cases.out_of_order.add(events, || {
                        format!(
                            "{value} in key {key} stands after {}, which was invoked only at {} when {value} was already acknowledged",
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

fn live<'a>(
    life: &mut Life<'a>,
    key: &'a Key,
    list: &List<'a>,
    finals: &[&Read<'_>],
    last: &Read<'_>,
) {
    let survived: HashSet<i64> = finals.iter().flat_map(|read| read.items).copied().collect();
    for append in list.appends.values() {
        let invoked = append.invocation.time;
        life.began = Some(life.began.map_or(invoked, |began| began.min(invoked)));
        if let Some((_, by)) = append.acknowledged() {
            life.acknowledgements.push(Acknowledgement {
                by,
                key,
                value: append.value,
                lost: !survived.contains(&append.value),
                read: last.event.index,
            });
        }
    }
}

/// Counts what was lost, and how much time the longest loss of one ledger spans. With the index of the final read that
/// lacks the first.
fn judge_lives(
    lives: BTreeMap<Key, Life<'_>>,
    figures: &mut LedgerFigures,
) -> (Vec<LostAppend>, Option<u64>) {
    let mut lost = Vec::new();
    for mut life in lives.into_values() {
        life.acknowledgements
            .sort_by_key(|ack| (ack.by.time, ack.by.index));
        let mut safe_until = life.began.unwrap_or_default();
        for ack in &life.acknowledgements {
            if ack.lost {
                let seconds = ack.by.time.saturating_sub(safe_until) as f64 / 1e9;
                figures.lost_seconds = figures.lost_seconds.max(seconds);
                figures.lost += 1;
                let append = LostAppend {
                    process: ack.by.process.0,
                    key: ack.key.clone(),
                    value: ack.value,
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
        figures.lost_span_seconds = (last.acknowledged_ms - first.acknowledged_ms).max(0.0) / 1e3;
    }
    lost.truncate(NAMED);
    (lost, read)
}

/// What a client could already know of a list when it began to read it.
#[derive(Clone, Copy, Default)]
struct Known<'l, 'h> {
    /// Of the acknowledged appends that survive, the one that stands last, with its place.
    append: Option<(usize, &'l Append<'h>)>,
    /// The longest read that had ended.
    read: Option<&'l Read<'h>>,
}

/// Each read against what the list finally held, and against what its client could already know.
fn judge_reads(key: &Key, list: &List<'_>, reference: &Read<'_>, cases: &mut AllCases) {
    let place: HashMap<i64, usize> = reference
        .items
        .iter()
        .enumerate()
        .map(|(i, v)| (*v, i))
        .collect();
    // Acknowledged appends that survive, in the order of acknowledgement.
    let mut acknowledged: Vec<(usize, usize, &Append<'_>)> = list
        .appends
        .values()
        .filter_map(|append| Some((append.acknowledged()?.0, *place.get(&append.value)?, append)))
        .collect();
    acknowledged.sort_by_key(|(at, ..)| *at);
    let mut acknowledged = acknowledged.into_iter().peekable();
    // Reads by completion, to know the longest that ended before another began. Those that saw what was
    // not kept are blamed for that, not the reads after them.
    let mut ended: Vec<&Read<'_>> = list
        .reads
        .iter()
        .filter(|read| kept(read, reference) == read.items.len())
        .collect();
    ended.sort_by_key(|read| read.completed_at);
    let mut ended = ended.into_iter().peekable();
    let mut known = Known::default();
    for read in &list.reads {
        while let Some((_, place, append)) = acknowledged.next_if(|(at, ..)| *at < read.invoked_at)
        {
            if known.append.is_none_or(|(furthest, _)| place > furthest) {
                known.append = Some((place, append));
            }
        }
        while let Some(before) = ended.next_if(|before| before.completed_at < read.invoked_at) {
            if known
                .read
                .is_none_or(|longest| before.items.len() > longest.items.len())
            {
                known.read = Some(before);
            }
        }
        judge_read(key, (list, reference), (read, known), cases);
    }
}

/// How many numbers of a read stand at the same places in another.
fn kept(read: &Read<'_>, reference: &Read<'_>) -> usize {
    let pairs = read.items.iter().zip(reference.items);
    pairs.take_while(|(a, b)| a == b).count()
}

/// A read is blamed for the first of these faults only: their order matters.
fn judge_read(
    key: &Key,
    (list, reference): (&List<'_>, &Read<'_>),
    (read, known): (&Read<'_>, Known<'_, '_>),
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
    let same = kept(read, reference);
    if same < length {
        let events = [read.event.index, reference.event.index];
        cases.contradicted.add(events, || {
            let (who, found) = (who(), read.items[same]);
            match reference.items.get(same) {
                Some(instead) if read.is_final => format!(
                    "{who} read {found} in place {} of key {key}, where process {} finally read {instead}",
                    same + 1,
                    reference.event.process
                ),
                Some(instead) => format!(
                    "{who} read {found} in place {} of key {key}, where {instead} stands at the end",
                    same + 1
                ),
                None => format!("{who} read {found} in key {key}, which is gone at the end"),
            }
        });
    } else if let Some((place, append)) = known.append.filter(|(place, _)| *place >= length) {
        let events = [append.invocation.index, read.event.index];
        cases.stale.add(events, || {
            format!(
                "{} read key {key} without {} ({} short), {}",
                who(),
                append.value,
                place + 1 - length,
                whose(append)
            )
        });
    } else if let Some(before) = known.read.filter(|before| before.items.len() > length) {
        let events = [before.event.index, read.event.index];
        cases.stale.add(events, || {
            format!(
                "{} read {length} numbers in key {key} after process {} had read {} at {}",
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
            format!("{value} in key {key}, read by {who} before anybody appended it")
        });
    }
}

/// The violations in words, and the events that show the first; `read`: the final read that lacks what is `lost`.
fn violations(
    figures: &LedgerFigures,
    lost: &[LostAppend],
    read: Option<u64>,
    cases: AllCases,
) -> (Vec<String>, Vec<u64>) {
    let (mut violations, mut events) = (Vec::new(), Vec::new());
    if let Some(first) = lost.first() {
        let span = match figures.lost {
            1 => String::new(),
            _ => format!(" (written within {:.3} s)", figures.lost_span_seconds),
        };
        violations.push(format!(
            "{} acknowledged {} missing from the final reads{span}; the first: process {} appended {} to key {}, acknowledged at {:.1} ms (index {})",
            figures.lost,
            if figures.lost == 1 { "append is" } else { "appends are" },
            first.process,
            first.value,
            first.key,
            first.acknowledged_ms,
            first.index,
        ));
        events.extend([Some(first.index), read].into_iter().flatten());
    }
    let kinds = [
        (cases.failed_survived, "appends declared failed are there"),
        (cases.phantom, "numbers are there that nobody had appended"),
        (cases.duplicated, "numbers are there more than once"),
        (cases.out_of_order, "appends are out of order"),
        (cases.contradicted, "reads saw what the list did not keep"),
        (cases.stale, "reads were stale"),
    ];
    for (cases, what) in kinds {
        let count = cases.count;
        if count > 0 {
            if violations.is_empty() {
                events = cases.events;
            }
            violations.push(format!("{what} ({count}): {}", cases.told.join("; ")));
        }
    }
    (violations, events)
}

impl Cases {
    fn add(&mut self, events: impl IntoIterator<Item = u64>, case: impl FnOnce() -> String) {
        self.count += 1;
        if self.told.is_empty() {
            self.events.extend(events);
        }
        if self.told.len() < NAMED {
            self.told.push(case());
        }
    }
}

fn whose(append: &Append<'_>) -> String {
    let (what, event) = match append.outcome {
        AppendOutcome::Acknowledged { by, .. } => ("acknowledged to", by),
        AppendOutcome::Failed => ("declared failed to", append.invocation),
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
