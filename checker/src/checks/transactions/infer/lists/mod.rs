//! Inference for lists. A read contains all earlier appends, so reads alone determine the version order.
//!
//! The longest read of a list gives its order, up to the first position where another read disagrees. This is the
//! list's *known prefix*. Appends that no read contains follow the known prefix, in an unknown order.

mod edges;
mod inspect;

use super::super::anomalies::AnomalyKind;
use super::super::intern::{Action, KeyId, TransactionStatus, Transactions, TxnId};
use super::super::order::{self, VersionId};
use super::super::witness::Shortened;
use super::{Ambiguities, Detected};
use crate::meter::{Exhausted, Meter};
use rustc_hash::FxHashMap;

/// An index into [`Index::appends`].
type AppendId = u32;

const NOWHERE: u32 = u32::MAX;

#[derive(Clone, Copy, Debug)]
struct Append {
    key: KeyId,
    value: i64,
    writer: TxnId,
    /// Position in the longest read, or `NOWHERE`.
    position: u32,
    /// Whether its transaction appended to the list again.
    is_intermediate: bool,
}

/// What the reads reveal about one list.
#[derive(Clone, Copy, Debug)]
struct List<'a> {
    longest: &'a [i64],
    longest_reader: TxnId,
    /// Offset of this list's appends in [`Index::order`].
    start: usize,
    /// Length of the known prefix: the elements of the longest read that no read contradicts and that do not repeat.
    prefix_len: usize,
    /// Position of the first element of the longest read that was never appended.
    garbage_at: usize,
    /// Position of the first element of the longest read that an aborted transaction appended.
    aborted_at: usize,
    /// Whether a value was appended twice, so that reads do not identify its writer.
    is_ambiguous: bool,
}

/// The result of inference for all lists.
pub(in super::super) struct Lists<'t, 'a> {
    transactions: &'t Transactions<'a>,
    index: Index<'a>,
}

struct Index<'a> {
    appends: Vec<Append>,
    by_value: FxHashMap<(KeyId, i64), AppendId>,
    lists: Vec<List<'a>>,
    /// The appends in the longest read of each list, concatenated. `NOWHERE` marks an element that was never appended.
    order: Vec<AppendId>,
    /// For each entry of `order`, the nearest position at or before it in the same list whose append took effect.
    last_happened: Vec<u32>,
    /// For each entry of `order`, the nearest position at or after it in the known prefix whose append took effect.
    next_happened: Vec<u32>,
    /// The version that each append installed, or `INITIAL` if it installed none.
    numbers: Vec<VersionId>,
}

/// Infers the versions and detects the anomalies that are not cycles. Indeterminate transactions whose appends were
/// read are marked as observed.
pub(in super::super) fn infer<'t, 'a>(
    transactions: &'t mut Transactions<'a>,
    detected: &mut Detected,
    ambiguities: &mut Ambiguities,
    meter: &mut Meter,
) -> Result<Lists<'t, 'a>, Exhausted> {
    let mut index = Index::new(transactions, ambiguities, meter)?;
    index.find_longest(transactions, meter)?;
    index.order_appends(transactions, meter)?;
    index.compare_reads(transactions, detected, meter)?;
    index.build_skip_tables(transactions, meter)?;
    index.number(transactions, meter)?;
    let lists = Lists {
        transactions,
        index,
    };
    lists.inspect(detected, meter)?;
    Ok(lists)
}

impl<'a> Index<'a> {
    /// Indexes the appends by list and value.
    fn new(
        transactions: &Transactions<'a>,
        ambiguities: &mut Ambiguities,
        meter: &mut Meter,
    ) -> Result<Self, Exhausted> {
        meter.stage("indexing appends")?;
        meter.reserve::<List<'_>>(transactions.keys.len())?;
        let unread = List {
            longest: &[],
            longest_reader: TxnId(0),
            start: 0,
            prefix_len: 0,
            garbage_at: usize::MAX,
            aborted_at: usize::MAX,
            is_ambiguous: false,
        };
        let mut index = Index {
            appends: Vec::new(),
            by_value: FxHashMap::default(),
            lists: vec![unread; transactions.keys.len()],
            order: Vec::new(),
            last_happened: Vec::new(),
            next_happened: Vec::new(),
            numbers: Vec::new(),
        };
        let count = transactions
            .ids()
            .flat_map(|id| transactions.steps(id))
            .filter(|step| matches!(step.action, Action::Append(_)))
            .count();
        // Each map entry also needs a control byte, and the total is doubled for spare capacity.
        meter.reserve::<Append>(count)?;
        meter.reserve::<(KeyId, i64, AppendId, u64)>(2 * count)?;
        index.appends.reserve_exact(count);
        index.by_value.reserve(count);
        let mut appended_by = vec![(TxnId(NOWHERE), 0); transactions.keys.len()];
        for id in transactions.ids() {
            for step in transactions.steps(id) {
                let Action::Append(value) = step.action else {
                    continue;
                };
                meter.work(1)?;
                let next = index.appends.len() as AppendId;
                let (by, earlier) = appended_by[step.key.at()];
                if by == id {
                    index.appends[earlier as usize].is_intermediate = true;
                }
                appended_by[step.key.at()] = (id, next);
                index.appends.push(Append {
                    key: step.key,
                    value,
                    writer: id,
                    position: NOWHERE,
                    is_intermediate: false,
                });
                let entry = index.by_value.entry((step.key, value)).or_insert(next);
                if *entry == next {
                    continue;
                }
                // An aborted append of the same value causes no ambiguity, because it did not take effect.
                let other_writer = index.appends[*entry as usize].writer;
                let aborted = |id| transactions.get(id).status == TransactionStatus::Aborted;
                if aborted(other_writer) {
                    *entry = next;
                } else if !aborted(id) {
                    let list = &mut index.lists[step.key.at()];
                    if !list.is_ambiguous {
                        list.is_ambiguous = true;
                        ambiguities.add(|| {
                            format!(
                                "{value} was appended to {} by {} and by {}: reads cannot identify the writer, so this list cannot be checked",
                                transactions.keys[step.key.at()],
                                transactions.name(other_writer),
                                transactions.name(id)
                            )
                        });
                    }
                }
            }
        }
        Ok(index)
    }

    fn find_longest(
        &mut self,
        transactions: &Transactions<'a>,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        meter.stage("looking for the longest reads")?;
        for (reader, key, read) in reads(transactions) {
            meter.work(1)?;
            let list = &mut self.lists[key.at()];
            if read.len() > list.longest.len() && !list.is_ambiguous {
                list.longest = read;
                list.longest_reader = reader;
            }
        }
        Ok(())
    }

    fn order_appends(
        &mut self,
        transactions: &mut Transactions<'a>,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        meter.stage("ordering appends")?;
        let count = self.lists.iter().map(|list| list.longest.len()).sum();
        meter.reserve::<AppendId>(count)?;
        self.order.reserve_exact(count);
        for at in 0..self.lists.len() {
            let list = &mut self.lists[at];
            list.start = self.order.len();
            list.prefix_len = list.longest.len();
            meter.work(list.longest.len())?;
            for (position, value) in list.longest.iter().enumerate() {
                let found = self.by_value.get(&(KeyId(at as u32), *value)).copied();
                self.order.push(found.unwrap_or(NOWHERE));
                let Some(found) = found else {
                    list.garbage_at = list.garbage_at.min(position);
                    continue;
                };
                let append = &mut self.appends[found as usize];
                if append.position != NOWHERE {
                    list.prefix_len = list.prefix_len.min(position);
                    continue;
                }
                append.position = position as u32;
                transactions.observe(append.writer);
                if transactions.get(append.writer).status == TransactionStatus::Aborted {
                    list.aborted_at = list.aborted_at.min(position);
                }
            }
        }
        Ok(())
    }

    /// Compares every read with the longest read of its list.
    fn compare_reads(
        &mut self,
        transactions: &mut Transactions<'a>,
        detected: &mut Detected,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        meter.stage("comparing reads")?;
        let mut seen_elsewhere = Vec::new();
        for (reader, key, read) in reads(transactions) {
            meter.work(1 + read.len() / 8)?;
            let list = &mut self.lists[key.at()];
            if list.is_ambiguous || list.longest.starts_with(read) {
                continue;
            }
            let differs = list
                .longest
                .iter()
                .zip(read)
                .position(|(a, b)| a != b)
                .unwrap_or(0);
            list.prefix_len = list.prefix_len.min(differs);
            for value in &read[differs..] {
                if let Some(append) = self.by_value.get(&(key, *value)) {
                    seen_elsewhere.push(self.appends[*append as usize].writer);
                }
            }
            detected.add(AnomalyKind::IncompatibleOrder, transactions, &[reader, list.longest_reader], || {
                let name = transactions.keys[key.at()];
                let why = format!(
                    "{} read {name} as {} and {} read it as {}: neither is a prefix of the other",
                    transactions.name(reader),
                    Shortened(&read[differs.saturating_sub(2)..]),
                    transactions.name(list.longest_reader),
                    Shortened(&list.longest[differs.saturating_sub(2)..]),
                );
                let from = if differs > 2 {
                    format!(" (from position {} on)", differs - 1)
                } else {
                    String::new()
                };
                                why + &from});
        }
        for id in seen_elsewhere {
            transactions.observe(id);
        }
        Ok(())
    }

    fn number(
        &mut self,
        transactions: &Transactions<'a>,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        meter.reserve::<VersionId>(self.appends.len())?;
        self.numbers = order::number(self.appends.iter().map(|append| {
            !append.is_intermediate
                && transactions.happened(append.writer)
                && !self.lists[append.key.at()].is_ambiguous
        }));
        Ok(())
    }

    /// Builds the tables that let neighbor lookups skip elements that were aborted or never appended.
    fn build_skip_tables(
        &mut self,
        transactions: &Transactions<'a>,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        meter.reserve::<(u32, u32)>(self.order.len())?;
        self.last_happened = vec![NOWHERE; self.order.len()];
        self.next_happened = vec![NOWHERE; self.order.len()];
        for list in &self.lists {
            meter.work(list.prefix_len)?;
            let happened = |at: usize| {
                let append = self.order[list.start + at];
                append != NOWHERE && transactions.happened(self.appends[append as usize].writer)
            };
            let mut last = NOWHERE;
            for at in 0..list.prefix_len {
                if happened(at) {
                    last = at as u32;
                }
                self.last_happened[list.start + at] = last;
            }
            let mut next = NOWHERE;
            for at in (0..list.prefix_len).rev() {
                if happened(at) {
                    next = at as u32;
                }
                self.next_happened[list.start + at] = next;
            }
        }
        Ok(())
    }
}

/// Returns all list reads of committed transactions.
fn reads<'t, 'a>(
    transactions: &'t Transactions<'a>,
) -> impl Iterator<Item = (TxnId, KeyId, &'a [i64])> + 't {
    transactions
        .ids()
        .filter(|id| transactions.get(*id).status == TransactionStatus::Committed)
        .flat_map(|id| transactions.steps(id).iter().map(move |step| (id, step)))
        .filter_map(|(id, step)| match step.action {
            Action::ReadList(list) => Some((id, step.key, list)),
            _ => None,
        })
}

impl<'a> Lists<'_, 'a> {
    fn list(&self, key: KeyId) -> &List<'a> {
        &self.index.lists[key.at()]
    }

    fn find(&self, key: KeyId, value: i64) -> Option<&Append> {
        let id = self.index.by_value.get(&(key, value))?;
        Some(&self.index.appends[*id as usize])
    }

    fn at(&self, list: &List<'_>, position: u32) -> Option<&Append> {
        let id = *self.index.order.get(list.start + position as usize)?;
        self.index.appends.get(id as usize)
    }

    /// Returns the last effective append among the first `end` elements of the known prefix.
    fn last_before(&self, list: &List<'_>, end: usize) -> Option<&Append> {
        let last = end.min(list.prefix_len).checked_sub(1)?;
        let position = self.index.last_happened[list.start + last];
        (position != NOWHERE).then(|| self.at(list, position))?
    }

    /// Returns the first effective append at or after `start` in the known prefix.
    fn first_from(&self, list: &List<'_>, start: usize) -> Option<&Append> {
        if start >= list.prefix_len {
            return None;
        }
        let position = self.index.next_happened[list.start + start];
        (position != NOWHERE).then(|| self.at(list, position))?
    }

    /// Returns the last effective append in a read that was made by another transaction.
    fn last_read(&self, reader: TxnId, key: KeyId, read: &[i64]) -> Option<&Append> {
        let list = self.list(key);
        if read.len() <= list.prefix_len {
            let mut last = self.last_before(list, read.len());
            while let Some(append) = last.filter(|append| append.writer == reader) {
                last = self.last_before(list, append.position as usize);
            }
            return last;
        }
        let others =
            |append: &&Append| append.writer != reader && self.transactions.happened(append.writer);
        read.iter()
            .rev()
            .find_map(|value| self.find(key, *value).filter(others))
    }

    /// Returns whether an append lies outside the known prefix, and therefore after it.
    fn is_in_tail(&self, append: &Append) -> bool {
        append.position == NOWHERE || append.position as usize >= self.list(append.key).prefix_len
    }
}
