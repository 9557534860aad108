//! Checks files without building their [`History`]: events are streamed, and session formats use a compact table.

use super::assemble::Part;
use super::stream_prefix::StreamPrefix;
use super::{Format, Options, ReadError, read_in_parts, sessions, sessions_note};
use crate::history::elements;
use crate::nil_reads::{self, LateNilReads};
use crate::stats::{self, Outcomes};
use crate::transactions::CommitOrder;
use crate::{
    Budget, Checker, Event, History, OnlineChecker, Phase, UnknownModel, UnknownReason, Verdict,
    checkers_for,
};
use std::collections::BTreeMap;
use std::io::{BufRead, Read};
use std::path::Path;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};
use text::input::{self, Text};

/// The verdicts for a file, and how the file was interpreted.
#[derive(Clone, Debug)]
pub struct FileVerdicts {
    pub model: String,
    pub format: Format,
    pub events: usize,
    /// Whether the file ends in the middle of an event.
    pub truncated: bool,
    pub notes: Vec<String>,
    pub verdicts: BTreeMap<String, Verdict>,
}

#[derive(Debug, thiserror::Error)]
pub enum StreamError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Model(#[from] UnknownModel),
    #[error(
        "{0} needs the whole history; only linearizable models and timestamped can check a stream"
    )]
    NeedsAll(String),
    #[error("{0} has no real-time order, so it cannot be checked as a stream")]
    Sessions(String),
}

/// A faster equivalent of [`check_all`](crate::check_all) for a file in a session format and an isolation level that is
/// defined by a commit order.
///
/// Returns `None` in all other cases and on errors. The caller should then read the history normally.
pub fn check_sessions(
    path: &Path,
    options: Options,
    model: &str,
    budget: Budget,
) -> Option<FileVerdicts> {
    let (datatype, level) = model.split_once('=')?;
    // The fallback could not read a pipe a second time.
    let level = CommitOrder::by_name(datatype, level).filter(|_| path.is_file())?;
    let (text, file) = (
        Text::new(input::open(path).ok()?).ok()?,
        path.to_string_lossy(),
    );
    let format = options
        .format
        .unwrap_or_else(|| Format::recognize(&file, text.beginning()));
    // The table may be a few times as large as its text.
    let mut text = text.take(budget.memory as u64 / 4);
    let table = match format {
        Format::Plume => sessions::plume(&mut text, &file).ok()?,
        Format::Awdit => sessions::awdit(&mut text, &file).ok()?,
        _ => return None,
    };
    let (ok, fail) = (table.transactions.len() as u64, table.aborted.len() as u64);
    if ok == 0 || text.limit() == 0 {
        return None;
    }
    let errors = (fail > 0).then(|| {
        (
            "aborted".to_owned(),
            Outcomes {
                fail,
                ..Outcomes::default()
            },
        )
    });
    let stats = stats::verdict(
        &[("txn", Outcomes { ok, fail, info: 0 })].into(),
        errors.into_iter().collect(),
        false,
    );
    Some(FileVerdicts {
        model: model.to_owned(),
        format,
        events: 2 * (ok + fail) as usize,
        truncated: table.truncated,
        notes: vec![sessions_note(format.name())],
        verdicts: [
            (level.name().to_owned(), level.check_table(table, budget)?),
            ("stats".to_owned(), stats),
        ]
        .into(),
    })
}

/// Maximum number of batches that the reader may be ahead of the checkers.
const MAX_QUEUED_BATCHES: usize = 64;

/// Maximum time to go on reading after a violation, if later lines may record earlier events.
const MAX_LOOK_AHEAD: Duration = Duration::from_secs(1);

/// Checks events while another thread parses them, until the input ends or the verdict is final.
///
/// If `model` is `None`, it is taken from the header. `progress` is called with the number of events checked so far.
pub fn check_stream(
    input: impl BufRead + Send + 'static,
    file: &str,
    options: Options,
    model: Option<&str>,
    budget: Budget,
    mut progress: impl FnMut(usize),
) -> Result<FileVerdicts, StreamError> {
    let mut stream = model.map(|model| Stream::new(model, budget)).transpose()?;
    let (sender, parts) = mpsc::sync_channel(MAX_QUEUED_BATCHES);
    let name = file.to_owned();
    // The reader thread is not joined after a violation, because the input may never end.
    let model = model.map(str::to_owned);
    let reader = std::thread::spawn(move || {
        read_in_parts(
            input,
            &name,
            options,
            model.as_deref(),
            budget.memory / 2,
            sender,
        )
    });
    let mut checked = FileVerdicts {
        model: String::new(),
        format: Format::Jsonl,
        events: 0,
        truncated: false,
        notes: Vec::new(),
        verdicts: BTreeMap::new(),
    };
    let mut is_final = false;
    let mut prefix = StreamPrefix::new(budget);
    for Part {
        parsed: part,
        order,
    } in &parts
    {
        let History {
            header,
            events,
            truncated,
            sessions_only,
            ..
        } = part.history;
        if sessions_only {
            return Err(StreamError::Sessions(file.to_owned()));
        }
        let stream = match &mut stream {
            Some(stream) => stream,
            none => none.insert(Stream::new(
                header.as_ref().map_or("", |header| &header.model),
                budget,
            )?),
        };
        (checked.format, checked.truncated, checked.notes) = (part.format, truncated, part.notes);
        checked.events += events.len();
        events.iter().for_each(|event| stream.observe(event));
        // Only this format ignores reads by default, and the search for them remembers every key.
        if part.format == Format::JepsenEdn {
            events
                .iter()
                .for_each(|event| stream.observe_nil_read(event));
        }
        prefix.add(events, order);
        progress(checked.events);
        is_final = stream.first_unchecked.is_some()
            || stream
                .online_checkers
                .iter()
                .any(|(_, watch)| watch.early().is_some());
        if is_final {
            break;
        }
    }
    let has_ended = !is_final || look_ahead(&parts, &mut prefix, &mut checked);
    if has_ended {
        reader
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
    }
    if let Some(mut stream) = stream {
        checked.model.clone_from(&stream.model);
        let checkers = std::mem::take(&mut stream.checkers);
        checked.verdicts = stream.finish(is_final);
        let is_complete = has_ended && !checked.truncated;
        prefix.confirm(&checkers, &mut checked.verdicts, is_complete, budget);
    }
    Ok(checked)
}

/// Adds the batches after a violation to `prefix` while it wants them, and returns whether the input has ended.
fn look_ahead(
    parts: &Receiver<Part>,
    prefix: &mut StreamPrefix,
    checked: &mut FileVerdicts,
) -> bool {
    let deadline = Instant::now() + MAX_LOOK_AHEAD;
    while prefix.wants_more() {
        let Some(time_left) = deadline.checked_duration_since(Instant::now()) else {
            break;
        };
        match parts.recv_timeout(time_left) {
            Ok(Part { parsed, order }) => {
                (checked.truncated, checked.notes) = (parsed.history.truncated, parsed.notes);
                prefix.add(parsed.history.events, order);
            }
            Err(RecvTimeoutError::Disconnected) => return true,
            Err(RecvTimeoutError::Timeout) => break,
        }
    }
    false
}

struct Stream {
    model: String,
    checkers: Vec<Box<dyn Checker>>,
    online_checkers: Vec<(String, Box<dyn OnlineChecker>)>,
    counts: Vec<(&'static str, Outcomes)>,
    has_ignored_nil_reads: bool,
    late_nil_reads: LateNilReads,
    /// The index of the first of these. A stream cannot be checked again with it.
    first_late_nil_read: Option<u64>,
    /// Describes the first operation that no checker covers. Later events cannot be checked.
    first_unchecked: Option<String>,
}

impl Stream {
    fn new(model: &str, budget: Budget) -> Result<Self, StreamError> {
        // Skip the `stats` checker, which comes first.
        let checkers = checkers_for(model)?.split_off(1);
        let online_checkers = crate::check::named(&checkers).map(|(name, checker)| {
            match checker.online_checker(budget) {
                Some(watch) => Ok((name, watch)),
                None => Err(StreamError::NeedsAll(name)),
            }
        });
        Ok(Self {
            model: model.to_owned(),
            online_checkers: online_checkers.collect::<Result<_, _>>()?,
            checkers,
            counts: Vec::new(),
            has_ignored_nil_reads: false,
            late_nil_reads: LateNilReads::default(),
            first_late_nil_read: None,
            first_unchecked: None,
        })
    }

    fn observe(&mut self, event: &Event) {
        let name = event.op.name();
        let at = self
            .counts
            .iter()
            .position(|(known, _)| *known == name)
            .unwrap_or_else(|| {
                self.counts.push((name, Outcomes::default()));
                self.counts.len() - 1
            });
        let Outcomes { ok, fail, info } = &mut self.counts[at].1;
        let is_covered = |ret| {
            self.checkers
                .iter()
                .any(|checker| checker.covers(&event.op, ret))
        };
        let is_unchecked = match &event.phase {
            Phase::Invoke => {
                *info += 1;
                !event.op.is_read_only() && !is_covered(None)
            }
            Phase::Ok(ret) => {
                (*ok, *info) = (*ok + 1, info.saturating_sub(1));
                !is_covered(Some(ret))
            }
            Phase::Fail(reason) => {
                self.has_ignored_nil_reads |= reason.is_ignored_nil_read();
                (*fail, *info) = (*fail + 1, info.saturating_sub(1));
                false
            }
            Phase::Info(_) => false,
        };
        if is_unchecked {
            self.first_unchecked.get_or_insert_with(|| {
                format!(
                    "the {name} at index {} is not checked by this model",
                    event.index
                )
            });
        }
        if self.first_unchecked.is_none() {
            self.online_checkers
                .iter_mut()
                .for_each(|(_, watch)| watch.observe(event));
        }
    }

    fn observe_nil_read(&mut self, event: &Event) {
        if self.first_late_nil_read.is_none() && self.late_nil_reads.observe(event) {
            self.first_late_nil_read = Some(event.index);
        }
    }

    fn finish(self, stopped_early: bool) -> BTreeMap<String, Verdict> {
        let stats = stats::verdict(
            &self.counts.into_iter().collect(),
            BTreeMap::new(),
            self.has_ignored_nil_reads,
        );
        let stop_reason = self
            .first_unchecked
            .as_deref()
            .unwrap_or("another check ended the stream");
        let verdicts = self
            .online_checkers
            .into_iter()
            .map(|(name, watch)| match watch.finish() {
                verdict if stopped_early && verdict.valid == crate::Validity::Valid => {
                    (name, Verdict::unknown(UnknownReason::Other, stop_reason))
                }
                verdict
                    if self.first_unchecked.is_some()
                        && verdict.valid == crate::Validity::Unknown =>
                {
                    (name, Verdict::unknown(UnknownReason::Other, stop_reason))
                }
                verdict
                    if self.has_ignored_nil_reads
                        && verdict.unknown_reason() == Some(UnknownReason::TooLittleData) =>
                {
                    (name, stats::nothing_succeeded(true))
                }
                verdict => match self.first_late_nil_read {
                    Some(index) if verdict.valid == crate::Validity::Valid => {
                        let reason = format!(
                            "the read at index {index} returned nil after its register had a value; {}",
                            nil_reads::ADVICE
                        );
                        (name, Verdict::unknown(UnknownReason::Other, reason))
                    }
                    _ => (name, verdict),
                },
            });
        let mut verdicts: BTreeMap<_, _> = verdicts.chain([("stats".to_owned(), stats)]).collect();
        verdicts.values_mut().for_each(elements::restore);
        verdicts
    }
}
