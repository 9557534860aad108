//! Detects the list anomalies that are not dependency cycles.

use super::super::Detected;
use super::{Append, List, Lists, NOWHERE, reads};
use crate::meter::{Exhausted, Meter};
use crate::transactions::anomalies::AnomalyKind;
use crate::transactions::intern::{Action, KeyId, TransactionStatus, TxnId};
use crate::transactions::witness::Shortened;

/// The state of one list within one transaction.
struct Slot<'a> {
    key: KeyId,
    /// The result of the latest read.
    read: Option<&'a [i64]>,
    /// The values appended since the latest read.
    own_appends: Vec<i64>,
    /// The result of the first read, if it came before any append.
    base: Option<&'a [i64]>,
    wrote: bool,
    /// Whether a contradiction was already reported. Later ones add no information.
    is_reported: bool,
}

/// A transaction that read a list and then appended to it: (list, length read, transaction).
type ReadModifyWrite = (KeyId, u32, TxnId);

impl<'a> Slot<'a> {
    fn new(key: KeyId) -> Self {
        Slot {
            key,
            read: None,
            own_appends: Vec::new(),
            base: None,
            wrote: false,
            is_reported: false,
        }
    }

    /// Returns whether reading `list` is consistent with the transaction's earlier reads and appends.
    fn allows(&self, list: &[i64]) -> bool {
        let extends_last_read = self.read.is_none_or(|read| {
            list.len() == read.len() + self.own_appends.len() && list.starts_with(read)
        });
        extends_last_read && list.ends_with(&self.own_appends)
    }
}

impl<'a> Lists<'_, 'a> {
    pub(super) fn inspect(
        &self,
        detected: &mut Detected,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        meter.stage("checking the elements of reads")?;
        for (reader, key, read) in reads(self.transactions) {
            meter.work(1)?;
            let list = self.list(key);
            if list.is_ambiguous {
                continue;
            }
            self.inspect_elements(list, (reader, key, read), detected, meter)?;
            self.inspect_last_element((reader, key, read), detected);
        }
        meter.stage("looking for dirty updates")?;
        for at in 0..self.index.lists.len() {
            self.inspect_order(KeyId(at as u32), detected, meter)?;
        }
        meter.stage("checking internal consistency")?;
        let mut read_modify_writes = Vec::new();
        for id in self.transactions.ids() {
            if self.transactions.get(id).status == TransactionStatus::Committed {
                self.inspect_transaction(id, &mut read_modify_writes, detected, meter)?;
            }
        }
        meter.reserve::<ReadModifyWrite>(read_modify_writes.capacity())?;
        self.detect_lost_updates(&mut read_modify_writes, detected);
        meter.release::<ReadModifyWrite>(read_modify_writes.capacity());
        Ok(())
    }

    fn is_aborted(&self, append: &Append) -> bool {
        self.transactions.get(append.writer).status == TransactionStatus::Aborted
    }

    fn inspect_elements(
        &self,
        list: &List<'_>,
        (reader, key, read): (TxnId, KeyId, &[i64]),
        detected: &mut Detected,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        let transactions = self.transactions;
        let name = transactions.keys[key.at()];
        let subject = || transactions.name(reader);
        let (mut garbage, mut aborted) = (None, None);
        if read.len() <= list.prefix_len {
            garbage = read.get(list.garbage_at);
            aborted = read.get(list.aborted_at);
        } else {
            meter.work(read.len())?;
            let mut sorted = read.to_vec();
            sorted.sort_unstable();
            if let Some(duplicate) = sorted.windows(2).find(|pair| pair[0] == pair[1]) {
                detected.add(AnomalyKind::DuplicateElements, transactions, &[reader], || {
                    format!(
                        "{} read {} more than once in {name}, where it was appended at most once",
                        subject(),
                        duplicate[0]
                    )
                });
            }
            for value in read {
                match self.find(key, *value) {
                    None => garbage = garbage.or(Some(value)),
                    Some(append) if self.is_aborted(append) => aborted = aborted.or(Some(value)),
                    Some(_) => {}
                }
            }
        }
        if let Some(value) = garbage {
            detected.add(AnomalyKind::GarbageRead, transactions, &[reader], || {
                format!(
                    "{} read {value} in {name}, which was never appended",
                    subject()
                )
            });
        }
        if let Some(append) = aborted.and_then(|value| self.find(key, *value)) {
            detected.add(
                AnomalyKind::G1a,
                transactions,
                &[reader, append.writer],
                || {
                    let writer = transactions.name(append.writer);
                    format!(
                        "{} read {} in {name}, which {writer} appended, but {writer} failed",
                        subject(),
                        append.value
                    )
                },
            );
        }
        Ok(())
    }

    fn inspect_last_element(
        &self,
        (reader, key, read): (TxnId, KeyId, &[i64]),
        detected: &mut Detected,
    ) {
        let transactions = self.transactions;
        let Some(append) = self.last_read(reader, key, read) else {
            return;
        };
        if append.is_intermediate {
            detected.add(AnomalyKind::G1b, transactions, &[reader, append.writer], || {
                let (subject, writer) = (transactions.name(reader), transactions.name(append.writer));
                format!(
                    "{subject} read {} as the last element that {writer} appended to {}, but {writer} appended more",
                    append.value,
                    transactions.keys[key.at()]
                )});
        }
    }

    /// Detects dirty updates: appends that directly follow an aborted append.
    fn inspect_order(
        &self,
        key: KeyId,
        detected: &mut Detected,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        let (list, transactions) = (self.list(key), self.transactions);
        let mut position = list.aborted_at;
        while position < list.prefix_len {
            meter.work(1)?;
            let next = position + 1;
            let before = self.at(list, position as u32);
            let after = (next < list.prefix_len)
                .then(|| self.at(list, next as u32))
                .flatten();
            position = next;
            let (Some(before), Some(after)) = (before, after) else {
                continue;
            };
            if self.is_aborted(before) && transactions.happened(after.writer) {
                detected.add(AnomalyKind::DirtyUpdate, transactions, &[after.writer, before.writer], || {
                    let failed = transactions.name(before.writer);
                    format!(
                        "{} appended {} to {} after {}, which {failed} appended, but {failed} failed",
                        transactions.name(after.writer),
                        after.value,
                        transactions.keys[key.at()],
                        before.value
                    )});
            }
        }
        Ok(())
    }

    fn inspect_transaction(
        &self,
        id: TxnId,
        read_modify_writes: &mut Vec<ReadModifyWrite>,
        detected: &mut Detected,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        let transactions = self.transactions;
        let steps = transactions.steps(id);
        if steps.len() < 2 {
            return Ok(());
        }
        let mut slots: Vec<Slot<'_>> = Vec::with_capacity(steps.len().min(16));
        for (at, step) in steps.iter().enumerate() {
            meter.work(1 + slots.len())?;
            let known = slots.iter().position(|slot| slot.key == step.key);
            let known = known.unwrap_or_else(|| {
                slots.push(Slot::new(step.key));
                slots.len() - 1
            });
            let slot = &mut slots[known];
            match step.action {
                Action::Append(value) => {
                    slot.own_appends.push(value);
                    slot.wrote = true;
                }
                Action::ReadList(list) => {
                    meter.work(steps.len() - at)?;
                    let future = steps[at + 1..].iter().find_map(|later| match later.action {
                        Action::Append(value) if later.key == step.key => {
                            self.read_contains(step.key, list, value).then_some(value)
                        }
                        _ => None,
                    });
                    let name = transactions.keys[step.key.at()];
                    if let Some(value) = future {
                        slot.is_reported = true;
                        detected.add(AnomalyKind::FutureRead, transactions, &[id], || {
                            let subject = transactions.name(id);
                            format!(
                                "{subject} read {value} in {name} before appending that value itself"
                            )
                        });
                    } else if !slot.allows(list) && !slot.is_reported {
                        slot.is_reported = true;
                        detected.add(AnomalyKind::Internal, transactions, &[id], || {
                            format!(
                                "{} read a value of {name} that contradicts its own earlier reads and appends",
                                transactions.name(id)
                            )});
                    }
                    if !slot.wrote && slot.base.is_none() {
                        slot.base = Some(list);
                    }
                    slot.read = Some(list);
                    slot.own_appends.clear();
                }
                _ => {}
            }
        }
        for slot in slots.iter().filter(|slot| slot.wrote && !slot.is_reported) {
            let list = self.list(slot.key);
            if let Some(base) = slot.base
                && base.len() <= list.prefix_len
                && !list.is_ambiguous
            {
                read_modify_writes.push((slot.key, base.len() as u32, id));
            }
        }
        Ok(())
    }

    /// Returns whether a read contains a value.
    fn read_contains(&self, key: KeyId, read: &[i64], value: i64) -> bool {
        let list = self.list(key);
        if list.is_ambiguous {
            return false;
        }
        if read.len() > list.prefix_len {
            return read.contains(&value);
        }
        self.find(key, value).is_some_and(|append| {
            append.position != NOWHERE && (append.position as usize) < read.len()
        })
    }

    /// Detects lost updates: two transactions that read the same version of a list and both appended to it.
    fn detect_lost_updates(
        &self,
        read_modify_writes: &mut [ReadModifyWrite],
        detected: &mut Detected,
    ) {
        let transactions = self.transactions;
        read_modify_writes.sort_unstable();
        let same = |a: &ReadModifyWrite, b: &ReadModifyWrite| (a.0, a.1) == (b.0, b.1);
        for conflicting in read_modify_writes
            .chunk_by(same)
            .filter(|conflicting| conflicting.len() > 1)
        {
            let (key, length, first) = conflicting[0];
            let second = conflicting[1].2;
            detected.add(
                AnomalyKind::LostUpdate,
                transactions,
                &[first, second],
                || {
                    format!(
                        "{} and {} both read {} as {} and appended to it",
                        transactions.name(first),
                        transactions.name(second),
                        transactions.keys[key.at()],
                        Shortened(&self.list(key).longest[..length as usize])
                    )
                },
            );
        }
    }
}
