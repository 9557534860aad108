//! Checks register transactions whose commit order is reported by the database.
//!
//! A transaction reads its timestamps as if they were registers: [`COMMIT`], and under snapshot isolation also
//! [`START`]. Under snapshot isolation, its *snapshot* contains everything that committed up to its start. Under
//! serializability, the snapshot contains everything before its commit timestamp, or up to and including it for a
//! read-only transaction. The transaction must read from that snapshot, and no other transaction may write the
//! registers that it writes between its snapshot and its commit.
//!
//! This needs no search, allows repeated values, and works on a stream: a transaction's reads are checked as soon as
//! all writers that began before it completed have finished. A writer that begins later and commits into its snapshot
//! is a violation.

use crate::history::Structure;
use crate::history::data::SCOPE_SEPARATOR;
use crate::meter::Meter;
use crate::registry::{Create, Definition, ReadShape, Reads};
use crate::violation::{Anomaly, Violation};
use crate::{
    Budget, Checker, Event, History, Key, Mop, MopResult, OnlineChecker, Op, Phase, ProcessId, Ret,
    UnknownReason, Value, Verdict,
};
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::{BTreeSet, VecDeque};

pub(super) static DEFINITION: Definition = Definition {
    name: "timestamped",
    help: "register transactions that read their commit-ts and start-ts; serializable in that order, or \
        timestamped=snapshot-isolation",
    property: "Every transaction is consistent with the order of the timestamps that the store reported.",
    reads: Reads::Returning(ReadShape::Registers),
    confirm: None,
    create: Create::WithArgument(|argument| match argument {
        None | Some("serializable") => Some(Box::new(Timestamped::Serializable)),
        Some("snapshot-isolation") => Some(Box::new(Timestamped::SnapshotIsolation)),
        Some(_) => None,
    }),
};

/// The pseudo-register from which a transaction reads its start timestamp.
pub const START: &str = "start-ts";
/// The pseudo-register from which a transaction reads its commit timestamp.
pub const COMMIT: &str = "commit-ts";

/// Maximum number of overwritten versions to keep when checking a stream.
const MAX_STREAM_VERSIONS: usize = 250_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timestamped {
    Serializable,
    SnapshotIsolation,
}

struct Version {
    commit: i64,
    value: Value,
    /// The writer's invocation index and snapshot, or `None` for the initial version.
    writer: Option<(u64, i64)>,
    /// The latest snapshot in which this version was read, and the reader.
    reader: Option<(i64, u64)>,
}

/// A read that has not been checked yet. Transactions are identified by their event indices.
struct Read {
    key: Key,
    value: Value,
    snapshot: i64,
    invoked: u64,
    completed: u64,
}

struct Replay {
    level: Timestamped,
    meter: Meter,
    structure: Structure,
    invoked: FxHashMap<ProcessId, (u64, Op)>,
    open_writers: BTreeSet<u64>,
    waiting: VecDeque<Read>,
    /// The versions of each register, in commit order.
    versions: FxHashMap<Key, VecDeque<Version>>,
    /// The register of each write, oldest first. At most `max_retained` are retained.
    written: VecDeque<Key>,
    max_retained: usize,
    /// Writes with an unknown outcome, which have no timestamp.
    unknown: FxHashSet<(Key, Value)>,
    committed: u64,
    unknown_reason: Option<String>,
    /// The read that ended the replay, if no write so far explains it.
    unexplained: Option<Read>,
    end: Option<Box<Verdict>>,
}

impl Checker for Timestamped {
    fn name(&self) -> &'static str {
        DEFINITION.name
    }

    fn covers(&self, op: &Op, ret: Option<&Ret>) -> bool {
        matches!(op, Op::Txn { ops } if !ops.iter().any(|step| matches!(step, Mop::Append { .. })))
            && !matches!(ret, Some(Ret::Txn(seen)) if seen.iter().any(|seen| matches!(seen, MopResult::List(_))))
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        let mut replay = Replay::new(*self, budget, usize::MAX);
        history
            .events
            .iter()
            .for_each(|event| replay.observe(event));
        let later = replay
            .unexplained
            .take()
            .and_then(|read| later_writer(history, &read));
        let mut verdict = replay.finish();
        if let Some(writer) = later {
            verdict.append(&format!(
                "; T{writer} wrote that value, but began after the reader had completed"
            ));
        }
        verdict
    }

    fn online_checker(&self, budget: Budget) -> Option<Box<dyn OnlineChecker>> {
        // No time limit: there is no search, and a stream spends most of its time waiting for input.
        let budget = Budget {
            memory: budget.memory,
            ..Budget::UNLIMITED
        };
        Some(Replay::new(*self, budget, MAX_STREAM_VERSIONS))
    }
}

impl OnlineChecker for Replay {
    fn observe(&mut self, event: &Event) {
        if self.end.is_none() && matches!(event.op, Op::Txn { .. }) {
            self.end = self.take(event).and_then(|()| self.check_reads()).err();
        }
    }

    fn early(&self) -> Option<&Verdict> {
        self.end.as_deref()
    }

    fn finish(mut self: Box<Self>) -> Verdict {
        for (_, (_, op)) in std::mem::take(&mut self.invoked) {
            self.unknown.extend(writes(&op));
        }
        self.open_writers.clear();
        let end = self.end.take().or_else(|| self.check_reads().err());
        let verdict = match (end, self.unknown_reason) {
            (Some(verdict), _) => *verdict,
            (_, Some(unknown_reason)) => Verdict::unknown(UnknownReason::Other, unknown_reason),
            _ if self.committed == 0 => Verdict::too_little_data("no transaction was committed"),
            _ => Verdict::valid(),
        };
        verdict.with("committed", self.committed)
    }
}

fn writes(op: &Op) -> impl Iterator<Item = (Key, Value)> {
    let written = crate::findings::registers::written(op).into_iter();
    written.map(|(key, value)| (key.clone(), value.clone()))
}

/// Returns the first transaction that wrote the value of `read` but began after it had completed.
fn later_writer(history: &History, read: &Read) -> Option<u64> {
    let is_writer = |event: &&Event| {
        event.phase == Phase::Invoke
            && event.index > read.completed
            && writes(&event.op).any(|(key, value)| key == read.key && value == read.value)
    };
    history
        .events
        .iter()
        .find(is_writer)
        .map(|event| event.index)
}

fn violation(why: Violation, named: impl IntoIterator<Item = u64>) -> Box<Verdict> {
    Box::new(why.verdict().with_operations(named))
}

/// Returns the verdict on timestamps that cannot be checked.
fn unusable(why: String) -> Box<Verdict> {
    Box::new(Verdict::unknown(UnknownReason::Other, why))
}

impl Replay {
    fn new(level: Timestamped, budget: Budget, max_retained: usize) -> Box<Self> {
        let mut meter = Meter::new(budget);
        let exhausted_at_start = meter.stage("replaying the transactions").err();
        Box::new(Self {
            level,
            meter,
            structure: Structure::default(),
            invoked: FxHashMap::default(),
            open_writers: BTreeSet::new(),
            waiting: VecDeque::new(),
            versions: FxHashMap::default(),
            written: VecDeque::new(),
            max_retained,
            unknown: FxHashSet::default(),
            committed: 0,
            unknown_reason: None,
            unexplained: None,
            end: exhausted_at_start.map(|exhausted| Box::new(exhausted.verdict())),
        })
    }

    fn take(&mut self, event: &Event) -> Result<(), Box<Verdict>> {
        let paired = self.structure.accept(0, event);
        paired.map_err(Verdict::malformed)?;
        let buffered =
            self.waiting.len() + self.written.len() + 4 * self.versions.len() + self.unknown.len();
        let allowed = self
            .meter
            .scoped(|meter| meter.work(1).and(meter.reserve::<(Version, Key)>(buffered)));
        allowed.map_err(|exhausted| exhausted.verdict())?;
        let Some((invoked, _)) = self.invoked.remove(&event.process) else {
            self.invoked
                .insert(event.process, (event.index, event.op.clone()));
            self.open_writers
                .extend((!event.op.is_read_only()).then_some(event.index));
            return Ok(());
        };
        self.open_writers.remove(&invoked);
        match (&event.op, &event.phase) {
            (Op::Txn { ops }, Phase::Ok(Ret::Txn(seen))) => {
                self.commit(ops, seen, invoked, event.index)?
            }
            (op, Phase::Info(_)) => self.unknown.extend(writes(op)),
            _ => {}
        }
        Ok(())
    }

    fn commit(
        &mut self,
        ops: &[Mop],
        seen: &[MopResult],
        invoked: u64,
        completed: u64,
    ) -> Result<(), Box<Verdict>> {
        let is_pseudo_register = |key: &Key, name: &str| matches!(key, Key::Text(text) if text.strip_suffix(name).is_some_and(|scope| scope.is_empty() || scope.ends_with(SCOPE_SEPARATOR)));
        let timestamp = |name: &str| match ops
            .iter()
            .zip(seen)
            .find(|(step, _)| is_pseudo_register(step.key(), name))
        {
            Some((_, MopResult::Value(Value::Int(at)))) => Ok(*at),
            _ => Err(unusable(format!(
                "T{invoked} has no step [\"r\", \"{name}\", NUMBER]"
            ))),
        };
        let is_writer = ops.iter().any(|step| matches!(step, Mop::Write { .. }));
        let snapshot = match self.level {
            Timestamped::Serializable => timestamp(COMMIT)?.saturating_sub(is_writer.into()),
            Timestamped::SnapshotIsolation => timestamp(START)?,
        };
        self.committed += 1;
        let mut own_writes = FxHashMap::default();
        for (step, seen) in ops.iter().zip(seen) {
            match (step, seen) {
                (Mop::Write { key, value }, _) => drop(own_writes.insert(key, value)),
                (Mop::Read { key }, MopResult::Value(value))
                    if !is_pseudo_register(key, START) && !is_pseudo_register(key, COMMIT) =>
                {
                    match own_writes.get(key) {
                        Some(written) if *written == value => {}
                        Some(written) => {
                            let why = Anomaly::InternalInconsistency.seen(format!(
                                "T{invoked} read {value} in {key}, where it had written {written}"
                            ));
                            return Err(violation(why, [invoked]));
                        }
                        None => self.waiting.push_back(Read {
                            key: key.clone(),
                            value: value.clone(),
                            snapshot,
                            invoked,
                            completed,
                        }),
                    }
                }
                _ => {}
            }
        }
        if !is_writer {
            return Ok(());
        }
        let commit = timestamp(COMMIT)?;
        if commit <= snapshot {
            return Err(unusable(format!(
                "T{invoked} wrote, so its {COMMIT} must be greater than its {START}"
            )));
        }
        own_writes
            .into_iter()
            .try_for_each(|(key, value)| self.install(key, value, invoked, snapshot, commit))
    }

    /// Returns a register's versions and the index of the one that was current at `time`. Fails if it has been
    /// discarded.
    fn version_at(
        &mut self,
        key: &Key,
        time: i64,
    ) -> Result<(usize, &mut VecDeque<Version>), Box<Verdict>> {
        let first = || {
            [Version {
                commit: i64::MIN,
                value: Value::Nil,
                writer: None,
                reader: None,
            }]
            .into()
        };
        let versions = self.versions.entry(key.clone()).or_insert_with(first);
        let at = versions
            .partition_point(|version| version.commit <= time)
            .checked_sub(1);
        at.map(|at| (at, versions)).ok_or_else(|| unusable(format!(
"timestamp {time} in {key} is older than the {MAX_STREAM_VERSIONS} versions that are kept when checking a stream")))
    }

    fn install(
        &mut self,
        key: &Key,
        value: &Value,
        writer: u64,
        snapshot: i64,
        commit: i64,
    ) -> Result<(), Box<Verdict>> {
        let (at, versions) = self.version_at(key, commit)?;
        for other in versions.range(at..).take(2) {
            if let Some((name, other_snapshot)) = other.writer
                && snapshot < other.commit
                && other_snapshot < commit
            {
                let why = Anomaly::WriteConflict.seen(format!("T{name} and T{writer} both wrote {key} and committed, at {} and {commit}, but neither is in the snapshot of the other",
                    other.commit));
                return Err(violation(why, [name, writer]));
            }
        }
        let (old, reader) = (versions[at].value.clone(), versions[at].reader);
        versions.insert(
            at + 1,
            Version {
                commit,
                value: value.clone(),
                writer: Some((writer, snapshot)),
                reader: None,
            },
        );
        self.written.push_back(key.clone());
        if self.written.len() > self.max_retained
            && let Some(oldest) = self
                .written
                .pop_front()
                .and_then(|key| self.versions.get_mut(&key))
        {
            oldest.pop_front();
            oldest.shrink_to(4 * oldest.len());
        }
        match reader {
            Some((time, reader)) if time >= commit => {
                let contradiction = format!(
                    "T{writer} began after it had completed and wrote {value} there at {commit}"
                );
                self.report_wrong_read(
                    reader,
                    (key.clone(), old),
                    time,
                    &contradiction,
                    Some(writer),
                )
            }
            _ => Ok(()),
        }
    }

    fn check_reads(&mut self) -> Result<(), Box<Verdict>> {
        let known = self.open_writers.first().copied().unwrap_or(u64::MAX);
        while let Some(read) = self.waiting.pop_front_if(|read| read.completed < known) {
            let (at, versions) = self.version_at(&read.key, read.snapshot)?;
            let Version {
                commit,
                value,
                writer,
                reader,
            } = &mut versions[at];
            let writer = writer.map(|(name, _)| name);
            let contradiction = match writer {
                Some(name) if name > read.completed => {
                    format!(
                        "T{name} began after it had completed and wrote {value} there at {commit}"
                    )
                }
                _ if *value == read.value => {
                    *reader = (*reader).max(Some((read.snapshot, read.invoked)));
                    continue;
                }
                Some(name) => format!("T{name} wrote {value} there at {commit}"),
                None => "no transaction that began before it completed had written there by then"
                    .to_owned(),
            };
            let seen = (read.key.clone(), read.value.clone());
            self.report_wrong_read(read.invoked, seen, read.snapshot, &contradiction, writer)
                .inspect_err(|_| self.unexplained = Some(read))?;
        }
        Ok(())
    }

    /// Reports a read that contradicts its snapshot. It is a violation unless a transaction with an unknown outcome may
    /// explain it.
    fn report_wrong_read(
        &mut self,
        reader: u64,
        read: (Key, Value),
        time: i64,
        contradiction: &str,
        writer: Option<u64>,
    ) -> Result<(), Box<Verdict>> {
        let description = format!(
            "T{reader} read {} in {} at timestamp {time}",
            read.1, read.0
        );
        if !self.unknown.contains(&read) {
            return Err(violation(
                Anomaly::InconsistentSnapshotRead
                    .seen(format!("{description}, but {contradiction}")),
                writer.into_iter().chain([reader]),
            ));
        }
        self.unknown_reason.get_or_insert_with(|| {
            format!(
                "{description}, which a transaction with an unknown outcome and timestamp wrote"
            )
        });
        Ok(())
    }
}
