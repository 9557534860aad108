//! Reads the session-based transaction formats of Plume and of AWDIT's tests.
//!
//! These formats record the order of transactions within each session but no real-time order, which is indicated by
//! [`History::sessions_only`]. Events are arranged as if the first transactions of all sessions were concurrent, then
//! the second ones, and so on.

use super::source::{Next, ReadError, Source};
use crate::{Event, History, Key, Mop, MopResult, Op, Phase, ProcessId, Reason, Ret, Value};
use rustc_hash::{FxHashMap, FxHashSet};
use std::io::BufRead;
use std::ops::Range;

/// Synthetic interval between events, since these formats have no timestamps.
const STEP_NS: u64 = 1_000_000;

/// A compact representation of a whole file, using 16 bytes per line.
#[derive(Default)]
pub struct Table {
    steps: Vec<Step>,
    /// The committed transactions. Once parsing finishes, they are sorted by round and then by session.
    pub transactions: Vec<Transaction>,
    /// Number of transactions in each session.
    pub lengths: Vec<u32>,
    /// The writes of aborted transactions.
    pub aborted: Vec<Step>,
    pub keys: Vec<i64>,
    key_numbers: FxHashMap<i64, u32>,
    /// Whether a read of 0 means nil if 0 was never written to the key.
    pub zero_is_nil: bool,
    pub truncated: bool,
}

#[derive(Clone, Copy)]
pub struct Step {
    /// An index into [`Table::keys`].
    pub key: u32,
    pub value: i64,
    /// Twice the transaction's number in file order, plus 1 if the step is a write.
    tag: u32,
}

pub struct Transaction {
    pub session: u32,
    /// The transaction's position within its session.
    round: u32,
    steps: Range<u32>,
}

impl Step {
    pub fn is_write(&self) -> bool {
        self.tag & 1 == 1
    }
}

impl Table {
    fn begin(&mut self, session: u32) -> u32 {
        self.lengths
            .resize(self.lengths.len().max(session as usize + 1), 0);
        let round = self.lengths[session as usize];
        self.lengths[session as usize] += 1;
        self.transactions.push(Transaction {
            session,
            round,
            steps: 0..0,
        });
        self.transactions.len() as u32 - 1
    }

    /// Adds a step. `transaction` is `None` if the transaction was aborted.
    fn add(&mut self, transaction: Option<u32>, is_write: bool, key: i64, value: i64) {
        let key = *self.key_numbers.entry(key).or_insert_with(|| {
            self.keys.push(key);
            self.keys.len() as u32 - 1
        });
        let step = Step {
            key,
            value,
            tag: 2 * transaction.unwrap_or(0) + u32::from(is_write),
        };
        match transaction {
            Some(_) => self.steps.push(step),
            None => self.aborted.extend(is_write.then_some(step)),
        }
    }

    fn finish(mut self, truncated: bool) -> Self {
        if !self.steps.is_sorted_by_key(|step| step.tag / 2) {
            self.steps.sort_by_key(|step| step.tag / 2);
        }
        let mut start = 0;
        for (transaction, steps) in self
            .transactions
            .iter_mut()
            .zip(self.steps.chunk_by(|a, b| a.tag / 2 == b.tag / 2))
        {
            transaction.steps = start..start + steps.len() as u32;
            start = transaction.steps.end;
        }
        self.transactions
            .sort_unstable_by_key(|txn| (txn.round, txn.session));
        Self {
            truncated,
            key_numbers: FxHashMap::default(),
            ..self
        }
    }

    pub fn steps(&self, transaction: u32) -> &[Step] {
        self.transaction_steps(&self.transactions[transaction as usize])
    }

    fn transaction_steps(&self, transaction: &Transaction) -> &[Step] {
        &self.steps[transaction.steps.start as usize..transaction.steps.end as usize]
    }

    /// Groups the transactions into rounds: the first of each session, then the second of each, and so on.
    pub fn rounds(&self) -> impl Iterator<Item = &[Transaction]> {
        self.transactions.chunk_by(|a, b| a.round == b.round)
    }

    /// Converts the table to a history in which the sessions run concurrently, round by round.
    pub fn history(&self) -> History {
        let zeros = self
            .steps
            .iter()
            .chain(&self.aborted)
            .filter(|step| step.is_write() && step.value == 0);
        let zeros: FxHashSet<u32> = zeros.map(|step| step.key).collect();
        let seen = |step: &Step| match step.value {
            _ if step.is_write() => MopResult::Done,
            0 if self.zero_is_nil && !zeros.contains(&step.key) => MopResult::Value(Value::Nil),
            value => MopResult::Value(value.into()),
        };
        let to_mop = |step: &Step| match (Key::Int(self.keys[step.key as usize]), step.is_write()) {
            (key, true) => Mop::Write {
                key,
                value: step.value.into(),
            },
            (key, false) => Mop::Read { key },
        };
        let op = |steps: &[Step]| Op::Txn {
            ops: steps.iter().map(to_mop).collect(),
        };
        let mut events = Vec::with_capacity(2 * (self.transactions.len() + self.aborted.len()));
        let mut push = |process: u32, phase: Phase, op: Op| {
            let index = events.len() as u64;
            events.push(Event {
                index,
                time: index * STEP_NS,
                process: ProcessId(process.into()),
                phase,
                op,
            });
        };
        let aborted = || (self.lengths.len() as u32..).zip(self.aborted.chunks(1));
        aborted().for_each(|(process, step)| push(process, Phase::Invoke, op(step)));
        for round in self.rounds() {
            let ops = Vec::from_iter(round.iter().map(|txn| op(self.transaction_steps(txn))));
            for (txn, op) in round.iter().zip(&ops) {
                push(txn.session, Phase::Invoke, op.clone());
            }
            for (txn, op) in round.iter().zip(ops) {
                push(
                    txn.session,
                    Phase::Ok(Ret::Txn(
                        self.transaction_steps(txn).iter().map(seen).collect(),
                    )),
                    op,
                );
            }
        }
        aborted().for_each(|(process, step)| {
            push(process, Phase::Fail(Reason::new("aborted")), op(step))
        });
        History {
            events,
            truncated: self.truncated,
            sessions_only: true,
            ..History::default()
        }
    }
}

/// Parses lines of the form `w(key,value,session,transaction)`. Transaction -1 means aborted.
pub fn plume(input: impl BufRead, file: &str) -> Result<Table, ReadError> {
    let mut table = Table {
        zero_is_nil: true,
        ..Table::default()
    };
    let (mut sessions, mut transactions) = (FxHashMap::default(), FxHashMap::default());
    let truncated = lines(input, file, |text| {
        let [f @ (b'r' | b'w'), b'(', .., b')'] = text.as_bytes() else {
            return Err(EXPECTED_PLUME);
        };
        let [key, value, session, name] = four_numbers(&text[2..text.len() - 1])?;
        let transaction = (name != -1).then(|| {
            *transactions.entry((session, name)).or_insert_with(|| {
                let next = sessions.len() as u32;
                table.begin(*sessions.entry(session).or_insert(next))
            })
        });
        table.add(transaction, *f == b'w', key, value);
        Ok(())
    })?;
    Ok(table.finish(truncated))
}

fn four_numbers(text: &str) -> Result<[i64; 4], &'static str> {
    let (mut numbers, mut start, bytes) = ([0i64; 4], 0, text.as_bytes());
    for found in &mut numbers {
        let (mut end, mut is_plain) = (start, true);
        while let Some(byte) = bytes.get(end).filter(|byte| **byte != b',') {
            is_plain &= byte.is_ascii_digit();
            *found = found.wrapping_mul(10).wrapping_add((byte & 0xf).into());
            end += 1;
        }
        // Short digit strings were already parsed while searching for the comma.
        if !is_plain || !(1..=18).contains(&(end - start)) {
            *found = number(text.get(start..end).unwrap_or_default(), EXPECTED_PLUME)?;
        }
        start = end + 1;
    }
    (start > bytes.len())
        .then_some(numbers)
        .ok_or(EXPECTED_PLUME)
}

/// Parses lines of the form `w key value`, with `-----` between transactions and `=====` between sessions.
pub fn awdit(input: impl BufRead, file: &str) -> Result<Table, ReadError> {
    let (mut table, mut session, mut transaction) = (Table::default(), 0, None);
    let truncated = lines(input, file, |text| {
        let only = |mark: u8| text.bytes().all(|byte| byte == mark);
        if only(b'=') || only(b'-') {
            session += u32::from(only(b'='));
            transaction = None;
            return Ok(());
        }
        let mut tokens = text.split_whitespace();
        let [Some(f @ ("r" | "w")), Some(key), Some(value), None] = [(); 4].map(|()| tokens.next())
        else {
            return Err(EXPECTED_AWDIT);
        };
        let (key, value) = (number(key, EXPECTED_AWDIT)?, number(value, EXPECTED_AWDIT)?);
        transaction.get_or_insert_with(|| table.begin(session));
        table.add(transaction, f == "w", key, value);
        Ok(())
    })?;
    Ok(table.finish(truncated))
}

const EXPECTED_PLUME: &str = "expected r(key,value,session,transaction) or w(...) with integers";
const EXPECTED_AWDIT: &str =
    "expected `r key value` or `w key value` with integers, ----- or =====";

/// Parses an integer. Returns `expected` as the error if `word` is not one.
fn number(word: &str, expected: &'static str) -> Result<i64, &'static str> {
    let word = word.trim();
    let digits = word.strip_prefix('-').unwrap_or(word);
    match word.parse() {
        Ok(number) => Ok(number),
        Err(_) if !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()) => {
            Err("the number does not fit in a signed 64-bit integer")
        }
        Err(_) => Err(expected),
    }
}

/// Calls `parse_line` for each non-blank line, and returns whether the last line was truncated.
fn lines(
    input: impl BufRead,
    file: &str,
    mut parse_line: impl FnMut(&str) -> Result<(), &'static str>,
) -> Result<bool, ReadError> {
    let mut source = Source::new(input, file);
    loop {
        let found = source.next_line()?;
        if matches!(found, Next::End | Next::Cut) {
            return Ok(found == Next::Cut);
        }
        let Some(text) = source.text()? else {
            return Ok(true);
        };
        let line = text.trim();
        if line.is_empty() {
            continue;
        }
        match parse_line(line) {
            Ok(()) => {}
            Err(_) if found == Next::Last => return Ok(true),
            Err(problem) => {
                let indent = text.len() - text.trim_start().len();
                return Err(source.error(indent, problem));
            }
        }
    }
}
