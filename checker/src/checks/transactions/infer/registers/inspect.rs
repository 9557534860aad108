//! Detects the register anomalies that are not dependency cycles.

use super::super::Detected;
use super::{Registers, Version};
use crate::Value;
use crate::meter::{Exhausted, Meter};
use crate::transactions::anomalies::AnomalyKind;
use crate::transactions::intern::{Action, KeyId, TransactionStatus, TxnId, TxnStep};

/// The value that one transaction last read from or wrote to a register.
struct Slot<'a> {
    key: KeyId,
    last_value: &'a Value,
    is_reported: bool,
}

impl<'a> Registers<'_, 'a> {
    pub(super) fn inspect(
        &self,
        detected: &mut Detected,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        meter.stage("checking the reads of transactions")?;
        let mut read_modify_writes: Vec<(KeyId, Version, TxnId)> = Vec::new();
        for id in self.committed() {
            self.inspect_transaction(id, detected, meter)?;
            for (key, version) in self.read_modify_writes(id) {
                if !matches!(version, Version::Initial | Version::Written(_)) {
                    continue;
                }
                read_modify_writes.push((key, version, id));
                self.detect_dirty_update(id, key, version, detected);
            }
        }
        meter.reserve::<(KeyId, Version, TxnId)>(read_modify_writes.capacity())?;
        read_modify_writes.sort_unstable();
        for conflicting in read_modify_writes.chunk_by(|a, b| (a.0, a.1) == (b.0, b.1)) {
            if let [(key, version, first), (.., second), ..] = conflicting {
                self.lost_update(*key, *version, [*first, *second], detected);
            }
        }
        meter.release::<(KeyId, Version, TxnId)>(read_modify_writes.capacity());
        Ok(())
    }

    fn inspect_transaction(
        &self,
        id: TxnId,
        detected: &mut Detected,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        let transactions = self.transactions;
        let steps = transactions.steps(id);
        let mut slots: Vec<Slot<'a>> = Vec::new();
        for (at, step) in steps.iter().enumerate() {
            meter.work(1 + slots.len())?;
            let (value, is_read) = match step.action {
                Action::Read(value) => (value, true),
                Action::Write(value) => (value, false),
                _ => continue,
            };
            let known = slots.iter().position(|slot| slot.key == step.key);
            let mut is_future = false;
            if is_read {
                let is_this_write = |later: &TxnStep<'_>| {
                    later.key == step.key && later.action == Action::Write(value)
                };
                let is_own = known.is_some_and(|known| slots[known].last_value == value);
                let version = self.seen(id)[at].unwrap_or(Version::Unknown);
                is_future = !is_own
                    && matches!(version, Version::Written(write) if self.write(write).writer == id)
                    && steps[at + 1..].iter().any(is_this_write);
                if is_future {
                    detected.add(AnomalyKind::FutureRead, transactions, &[id], || {
                        format!(
                            "{} read {value} in {} before writing that value itself",
                            transactions.name(id),
                            transactions.keys[step.key.at()]
                        )
                    });
                }
                self.inspect_read(id, step.key, value, version, detected);
            }
            let Some(known) = known else {
                slots.push(Slot {
                    key: step.key,
                    last_value: value,
                    is_reported: is_future,
                });
                continue;
            };
            let slot = &mut slots[known];
            let last_value = std::mem::replace(&mut slot.last_value, value);
            if is_read && last_value != value && !is_future && !slot.is_reported {
                slot.is_reported = true;
                detected.add(AnomalyKind::Internal, transactions, &[id], || {
                    format!(
                        "{} read {value} in {}, where it had last read or written {last_value}",
                        transactions.name(id),
                        transactions.keys[step.key.at()]
                    )
                });
            }
        }
        Ok(())
    }

    fn inspect_read(
        &self,
        reader: TxnId,
        key: KeyId,
        value: &Value,
        version: Version,
        detected: &mut Detected,
    ) {
        let transactions = self.transactions;
        let (subject, name) = (|| transactions.name(reader), transactions.keys[key.at()]);
        let write = match version {
            Version::Initial | Version::Unknown => return,
            Version::Garbage => {
                return detected.add(AnomalyKind::GarbageRead, transactions, &[reader], || {
                    format!(
                        "{} read {value} in {name}, which was never written",
                        subject()
                    )
                });
            }
            Version::Written(write) => self.write(write),
        };
        let involved = [reader, write.writer];
        let writer = || transactions.name(write.writer);
        if transactions.get(write.writer).status == TransactionStatus::Aborted {
            detected.add(AnomalyKind::G1a, transactions, &involved, || {
                let writer = writer();
                format!(
                    "{} read {value} in {name}, which {writer} wrote, but {writer} failed",
                    subject()
                )
            });
        } else if write.is_intermediate && write.writer != reader {
            detected.add(AnomalyKind::G1b, transactions, &involved, || {
                let writer = writer();
                format!(
                    "{} read {value} in {name}, which {writer} wrote, but {writer} overwrote it before committing",
                    subject()
                )});
        }
    }

    fn detect_dirty_update(
        &self,
        id: TxnId,
        key: KeyId,
        version: Version,
        detected: &mut Detected,
    ) {
        let transactions = self.transactions;
        let Version::Written(write) = version else {
            return;
        };
        let write = self.write(write);
        if transactions.get(write.writer).status != TransactionStatus::Aborted {
            return;
        }
        detected.add(
            AnomalyKind::DirtyUpdate,
            transactions,
            &[id, write.writer],
            || {
                let failed = transactions.name(write.writer);
                format!(
                    "{} wrote {} after reading {}, which {failed} wrote, but {failed} failed",
                    transactions.name(id),
                    transactions.keys[key.at()],
                    write.value
                )
            },
        );
    }

    fn lost_update(
        &self,
        key: KeyId,
        version: Version,
        conflicting: [TxnId; 2],
        detected: &mut Detected,
    ) {
        let transactions = self.transactions;
        let value = match version {
            Version::Written(write) => self.write(write).value,
            _ => &Value::Nil,
        };
        detected.add(AnomalyKind::LostUpdate, transactions, &conflicting, || {
            format!(
                "{} and {} both read {value} in {} and then overwrote it",
                transactions.name(conflicting[0]),
                transactions.name(conflicting[1]),
                transactions.keys[key.at()]
            )
        });
    }
}
