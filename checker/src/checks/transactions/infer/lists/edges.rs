//! Infers dependencies from list reads and appends.
//!
//! The *known prefix* of a list is the part on which all reads agree. It yields a ww edge from each append to the next,
//! a wr edge from the last append in a read to the reader, and an rw edge from a reader to the first append that it
//! missed. All other dependencies follow transitively. The appends outside the known prefix form the *tail*. They are
//! unordered among themselves, but follow the whole prefix and every transaction that read no more than the prefix.

use super::super::Evidence;
use super::{Append, Lists, reads};
use crate::meter::{Exhausted, Meter};
use crate::transactions::graph::{Builder, Kinds, RW, WR, WW};
use crate::transactions::intern::{Action, KeyId, TransactionStatus, Transactions, TxnId};
use crate::transactions::order::{self, Versions};
use crate::transactions::witness::Shortened;

/// A transaction that precedes every append in a list's tail.
type Source = (KeyId, TxnId, Kinds);

impl Evidence for Lists<'_, '_> {
    fn transactions(&self) -> &Transactions<'_> {
        self.transactions
    }

    fn add_edges(&self, graph: &mut Builder, meter: &mut Meter) -> Result<(), Exhausted> {
        meter.stage("finding dependencies")?;
        let mut tails: Vec<(KeyId, TxnId)> = self
            .index
            .appends
            .iter()
            .filter(|append| self.is_tail_append(append))
            .map(|append| (append.key, append.writer))
            .collect();
        meter.reserve::<(KeyId, TxnId)>(tails.capacity())?;
        tails.sort_unstable();
        tails.dedup();
        let mut has_tail = vec![false; self.index.lists.len()];
        for (key, _) in &tails {
            has_tail[key.at()] = true;
        }
        let mut sources: Vec<Source> = Vec::new();
        for (at, list) in self.index.lists.iter().enumerate() {
            let mut last: Option<&Append> = None;
            let mut next = self.first_from(list, 0);
            while let Some(append) = next {
                meter.work(1)?;
                if let Some(last) = last.filter(|last| last.writer != append.writer) {
                    graph.edge(last.writer.0, append.writer.0, WW);
                }
                last = next;
                next = self.first_from(list, append.position as usize + 1);
            }
            if let Some(last) = last.filter(|_| has_tail[at]) {
                sources.push((KeyId(at as u32), last.writer, WW));
            }
        }
        for (reader, key, read) in reads(self.transactions) {
            meter.work(1)?;
            let list = self.list(key);
            if list.is_ambiguous {
                continue;
            }
            if let Some(append) = self.last_read(reader, key, read) {
                graph.edge(append.writer.0, reader.0, WR);
            }
            if read.len() > list.prefix_len {
                continue;
            }
            match self.first_from(list, read.len()) {
                // The reader made the next append itself, so its ww edge already reaches the later ones.
                Some(append) if append.writer == reader => {}
                Some(append) => graph.edge(reader.0, append.writer.0, RW),
                None if has_tail[key.at()] => sources.push((key, reader, RW)),
                None => {}
            }
        }
        graph.settle(meter)?;
        meter.reserve::<Source>(sources.capacity())?;
        sources.sort_unstable();
        sources.dedup();
        let mut from = sources.chunk_by(|a, b| a.0 == b.0).peekable();
        for tail in tails.chunk_by(|a, b| a.0 == b.0) {
            let key = tail[0].0;
            let Some(sources) = from.next_if(|sources| sources[0].0 == key) else {
                continue;
            };
            meter.work(sources.len() + tail.len())?;
            let sources: Vec<(TxnId, Kinds)> =
                sources.iter().map(|(_, id, kind)| (*id, *kind)).collect();
            let targets: Vec<TxnId> = tail.iter().map(|(_, id)| *id).collect();
            graph.fan(&sources, &targets);
        }
        meter.release::<Source>(sources.capacity());
        meter.release::<(KeyId, TxnId)>(tails.capacity());
        graph.settle(meter)
    }

    fn reads(&self, id: TxnId, into: &mut Vec<order::Read>) {
        if self.transactions.get(id).status != TransactionStatus::Committed {
            return;
        }
        for (key, read) in self.read_by(id) {
            let last = self.last_read(id, key, read);
            // Intermediate appends have no version. Reads of them were already reported as G1b.
            if let Some(version) = last.map_or(Some(order::INITIAL), |append| self.number(append)) {
                into.push(order::Read { key, version });
            }
        }
    }

    fn versions(&self, meter: &mut Meter) -> Result<Versions, Exhausted> {
        let numbers = self.index.numbers.iter().copied();
        let written = self.index.appends.iter().map(|append| order::Version {
            key: append.key,
            writer: append.writer,
        });
        let reads = |id, into: &mut Vec<order::Read>| Evidence::reads(self, id, into);
        let (transactions, keys) = (self.transactions.all.len(), self.transactions.keys.len());
        let mut versions = Versions::new((transactions, keys), numbers.zip(written), reads, meter)?;
        meter
            .reserve::<(Vec<order::VersionId>, order::VersionId)>(keys + self.index.order.len())?;
        for list in &self.index.lists {
            let order = (0..list.prefix_len as u32).filter_map(|position| self.at(list, position));
            let certain = order.filter_map(|append| self.number(append));
            versions.certain.push(certain.collect());
        }
        Ok(versions)
    }

    fn written(&self, id: TxnId, key: KeyId) -> String {
        let last = self.appends(id).filter(|append| append.key == key).last();
        last.map_or_else(|| "something".to_owned(), |append| append.value.to_string())
    }

    fn why(&self, from: TxnId, to: TxnId, kind: Kinds) -> Option<String> {
        match kind {
            WR => self.why_wr(from, to),
            WW => self.why_ww(from, to),
            RW => self.why_rw(from, to),
            _ => None,
        }
    }
}

impl Lists<'_, '_> {
    /// Returns the version that an append installed, if it was its transaction's last append to the list.
    fn number(&self, append: &Append) -> Option<order::VersionId> {
        let id = self.index.by_value.get(&(append.key, append.value))?;
        let number = self.index.numbers[*id as usize];
        (number != order::INITIAL).then_some(number)
    }

    /// Returns whether an append took effect and lies in the tail of an unambiguous list.
    fn is_tail_append(&self, append: &Append) -> bool {
        self.transactions.happened(append.writer)
            && self.is_in_tail(append)
            && !self.list(append.key).is_ambiguous
    }

    /// Returns a transaction's appends to unambiguous lists.
    fn appends(&self, id: TxnId) -> impl Iterator<Item = &Append> {
        self.transactions.steps(id).iter().filter_map(move |step| {
            let Action::Append(value) = step.action else {
                return None;
            };
            self.find(step.key, value)
                .filter(|append| append.writer == id && !self.list(append.key).is_ambiguous)
        })
    }

    /// Returns a transaction's reads of unambiguous lists.
    fn read_by(&self, id: TxnId) -> impl Iterator<Item = (KeyId, &[i64])> {
        self.transactions
            .steps(id)
            .iter()
            .filter_map(|step| match step.action {
                Action::ReadList(read) => Some((step.key, read)),
                _ => None,
            })
            .filter(|(key, _)| !self.list(*key).is_ambiguous)
    }

    fn why_wr(&self, from: TxnId, to: TxnId) -> Option<String> {
        let transactions: &Transactions<'_> = self.transactions;
        self.read_by(to).find_map(|(key, read)| {
            let append = self
                .last_read(to, key, read)
                .filter(|append| append.writer == from)?;
            Some(format!(
                "{} read {} in {}, which {} appended",
                transactions.name(to),
                append.value,
                transactions.keys[key.at()],
                transactions.name(from),
            ))
        })
    }

    fn why_ww(&self, from: TxnId, to: TxnId) -> Option<String> {
        let transactions = self.transactions;
        self.appends(to).find_map(|append| {
            let list = self.list(append.key);
            let is_tail_append = self.is_tail_append(append);
            let end = if is_tail_append {
                list.prefix_len
            } else {
                append.position as usize
            };
            let comes_before = |other: &&Append| {
                other.key == append.key
                    && !self.is_tail_append(other)
                    && (other.position as usize) < end
            };
            let before = self.appends(from).filter(comes_before).last()?;
            let shown = if is_tail_append {
                "contains only the first"
            } else {
                "contains both"
            };
            Some(format!(
                "{} appended {} to {} and {} appended {} after it: {} read {}, which {shown}",
                transactions.name(from),
                before.value,
                transactions.keys[append.key.at()],
                transactions.name(to),
                append.value,
                transactions.name(list.longest_reader),
                Shortened(list.longest),
            ))
        })
    }

    fn why_rw(&self, from: TxnId, to: TxnId) -> Option<String> {
        let transactions = self.transactions;
        self.read_by(from).find_map(|(key, read)| {
            let list = self.list(key);
            if read.len() > list.prefix_len {
                return None;
            }
            let was_missed = |append: &&Append| {
                append.key == key
                    && (self.is_tail_append(append) || append.position as usize >= read.len())
            };
            let append = self.appends(to).find(was_missed)?;
            Some(format!(
                "{} read {} without {}, which {} appended",
                transactions.name(from),
                transactions.keys[key.at()],
                append.value,
                transactions.name(to),
            ))
        })
    }
}
