//! Infers dependencies from register reads and writes, using the rules listed in the [parent module](super).

use super::super::Evidence;
use super::{Registers, Version};
use crate::Value;
use crate::meter::{Exhausted, Meter};
use crate::transactions::graph::{Builder, Kinds, LATE_RW, Node, RW, VIA, WR};
use crate::transactions::intern::{Action, KeyId, Transactions, TxnId};
use crate::transactions::order::{self, Versions};

/// A read of a version by a transaction.
type Reading = (KeyId, Version, TxnId);

/// Maximum number of direct real-time rw edges from a transaction that both read and wrote a register.
const MAX_LATE_EDGES: usize = 64;

impl Evidence for Registers<'_, '_> {
    fn transactions(&self) -> &Transactions<'_> {
        self.transactions
    }

    fn add_edges(&self, graph: &mut Builder, meter: &mut Meter) -> Result<(), Exhausted> {
        meter.stage("finding dependencies")?;
        let mut readings: Vec<Reading> = Vec::new();
        let mut read_modify_writes: Vec<Reading> = Vec::new();
        for id in self.committed() {
            meter.work(1)?;
            for (key, version) in Registers::reads(self, id) {
                match version {
                    Version::Initial => readings.push((key, version, id)),
                    Version::Written(write) => {
                        let writer = self.write(write).writer;
                        if writer == id || !self.transactions.happened(writer) {
                            continue;
                        }
                        graph.edge(writer.0, id.0, WR);
                        readings.push((key, version, id));
                    }
                    Version::Garbage | Version::Unknown => {}
                }
            }
            let modified = self.read_modify_writes(id).into_iter();
            read_modify_writes.extend(modified.map(|(key, version)| (key, version, id)));
        }
        meter.reserve::<Reading>(readings.capacity() + read_modify_writes.capacity())?;
        let mut writers: Vec<(KeyId, TxnId)> = self
            .index
            .writes
            .iter()
            .filter(|write| self.transactions.happened(write.writer))
            .map(|write| (write.key, write.writer))
            .collect();
        meter.reserve::<(KeyId, TxnId)>(writers.capacity())?;
        for sorted in [&mut readings, &mut read_modify_writes] {
            sorted.sort_unstable();
            sorted.dedup();
        }
        writers.sort_unstable();
        writers.dedup();
        self.add_rw(&readings, &read_modify_writes, &writers, graph, meter)?;
        if self.transactions.has_time {
            self.add_late_rw(&readings, &writers, graph, meter)?;
        }
        meter.release::<Reading>(readings.capacity() + read_modify_writes.capacity());
        meter.release::<(KeyId, TxnId)>(writers.capacity());
        graph.settle(meter)
    }

    fn reads(&self, id: TxnId, into: &mut Vec<order::Read>) {
        for (key, version) in Registers::reads(self, id) {
            let version = match version {
                Version::Initial => order::INITIAL,
                Version::Written(write) if self.write(write).writer != id => {
                    match self.index.numbers[write as usize] {
                        // Aborted and intermediate writes have no version. Reads of them were already reported.
                        order::INITIAL => continue,
                        number => number,
                    }
                }
                _ => continue,
            };
            into.push(order::Read { key, version });
        }
    }

    fn versions(&self, meter: &mut Meter) -> Result<Versions, Exhausted> {
        let numbers = self.index.numbers.iter().copied();
        let written = self.index.writes.iter().map(|write| order::Version {
            key: write.key,
            writer: write.writer,
        });
        let reads = |id, into: &mut Vec<order::Read>| Evidence::reads(self, id, into);
        let counts = (self.transactions.all.len(), self.transactions.keys.len());
        Versions::new(counts, numbers.zip(written), reads, meter)
    }

    fn written(&self, id: TxnId, key: KeyId) -> String {
        let value = self.last_write(id, key);
        value.map_or_else(|| "something".to_owned(), Value::to_string)
    }

    fn why(&self, from: TxnId, to: TxnId, kind: Kinds) -> Option<String> {
        let transactions = self.transactions;
        let (first, second) = (transactions.name(from), transactions.name(to));
        if kind == WR {
            return Registers::reads(self, to).find_map(|(key, version)| {
                let write = self.written(version).filter(|write| write.writer == from)?;
                let name = transactions.keys[key.at()];
                Some(format!(
                    "{second} read {} in {name}, which {first} wrote",
                    write.value
                ))
            });
        }
        Registers::reads(self, from).find_map(|(key, version)| {
            let name = transactions.keys[key.at()];
            let new = self.last_write(to, key)?;
            match version {
                Version::Initial if kind == RW => {
                    Some(format!("{first} read nil in {name}, where {second} wrote {new}"))
                }
                Version::Written(_) if kind == RW => {
                    let old = self.written(version)?.value;
                    self.read_modify_writes(to)
                        .contains(&(key, version))
                        .then(|| {
                            format!(
                                "{first} read {old} in {name}, which {second} read too and overwrote with {new}"
                            )
                        })
                }
                Version::Written(_) if kind == LATE_RW => {
                    let old = self.written(version)?;
                    let operation = &transactions.get(old.writer).operation;
                    let completed = operation.succeeded_at()?;
                    (completed < transactions.get(to).operation.invoked_at).then(|| {
                        format!(
                            "{first} read {} in {name}, and {second} wrote {new} there after {}, which wrote {0}, had completed",
                            old.value,
                            transactions.name(old.writer)
                        )
                    })
                }
                _ => None,
            }
        })
    }
}

impl<'a> Registers<'_, 'a> {
    fn written(&self, version: Version) -> Option<&super::Write<'a>> {
        match version {
            Version::Written(write) => Some(self.write(write)),
            _ => None,
        }
    }

    fn last_write(&self, id: TxnId, key: KeyId) -> Option<&'a Value> {
        let steps = self.transactions.steps(id);
        steps.iter().rev().find_map(|step| match step.action {
            Action::Write(value) if step.key == key => Some(value),
            _ => None,
        })
    }

    /// Adds rw edges from the readers of each version to the transactions known to have overwritten it.
    fn add_rw(
        &self,
        readings: &[Reading],
        read_modify_writes: &[Reading],
        writers: &[(KeyId, TxnId)],
        graph: &mut Builder,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        let version = |reading: &Reading| (reading.0, reading.1);
        for readers in readings.chunk_by(|a, b| version(a) == version(b)) {
            let (key, read) = version(&readers[0]);
            let sources: Vec<(TxnId, Kinds)> = readers.iter().map(|(.., id)| (*id, RW)).collect();
            let targets: Vec<TxnId> = if read == Version::Initial {
                let start = writers.partition_point(|(other, _)| *other < key);
                let key_writers = writers[start..]
                    .iter()
                    .take_while(|(other, _)| *other == key);
                key_writers.map(|(_, id)| *id).collect()
            } else {
                let start =
                    read_modify_writes.partition_point(|reading| version(reading) < (key, read));
                let same = |reading: &&Reading| version(reading) == (key, read);
                let overwriters = read_modify_writes[start..].iter().take_while(same);
                overwriters.map(|(.., id)| *id).collect()
            };
            meter.work(sources.len() + targets.len())?;
            graph.fan(&sources, &targets);
        }
        graph.settle(meter)
    }

    /// Adds rw edges from the readers of each version to the writers of the register that were invoked after that
    /// version's writer completed. Each register has a chain of junction nodes that reaches its writers in invocation
    /// order.
    fn add_late_rw(
        &self,
        readings: &[Reading],
        writers: &[(KeyId, TxnId)],
        graph: &mut Builder,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        let mut writers_by_key = writers.chunk_by(|a, b| a.0 == b.0).peekable();
        for readings in readings.chunk_by(|a, b| a.0 == b.0) {
            let key = readings[0].0;
            while writers_by_key.next_if(|group| group[0].0 < key).is_some() {}
            let Some(writers) = writers_by_key.next_if(|group| group[0].0 == key) else {
                continue;
            };
            meter.work(writers.len() + readings.len())?;
            let chain: Vec<Node> = writers.iter().map(|_| graph.junction()).collect();
            for (at, (_, writer)) in writers.iter().enumerate() {
                graph.edge(chain[at], writer.0, VIA);
                if at > 0 {
                    graph.edge(chain[at - 1], chain[at], VIA);
                }
            }
            for (_, version, reader) in readings {
                let Some(write) = self.written(*version) else {
                    continue;
                };
                let written = &self.transactions.get(write.writer).operation;
                let Some(completed_at) = written.succeeded_at() else {
                    continue;
                };
                let operation = |at: usize| &self.transactions.get(writers[at].1).operation;
                let first = writers.partition_point(|(_, id)| {
                    self.transactions.get(*id).operation.invoked_at < completed_at
                });
                let reader_position = writers[first..].binary_search_by_key(reader, |(_, id)| *id);
                let Ok(reader_position) = reader_position.map(|at| first + at) else {
                    if let Some(junction) = chain.get(first) {
                        graph.edge(reader.0, *junction, LATE_RW);
                    }
                    continue;
                };
                // The chain would lead back to the reader, so enter it just after the reader. The skipped writers get
                // direct edges, unless another skipped writer precedes them in real time.
                if let Some(junction) = chain.get(reader_position + 1) {
                    graph.edge(reader.0, *junction, LATE_RW);
                }
                let mut completed_first = usize::MAX;
                for at in (first..reader_position).take(MAX_LATE_EDGES) {
                    meter.work(1)?;
                    if operation(at).invoked_at > completed_first {
                        break;
                    }
                    graph.edge(reader.0, writers[at].1.0, LATE_RW);
                    let completed_at = operation(at).succeeded_at();
                    completed_first = completed_first.min(completed_at.unwrap_or(usize::MAX));
                }
            }
        }
        Ok(())
    }
}
