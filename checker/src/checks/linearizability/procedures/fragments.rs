//! Decides linearizability of a string with put, append and read, where the same suffix may be appended several times.
//!
//! Each string that was read is split into fragments, starting from its end. A fragment can only come from an operation
//! that began before the read completed and was not definitely overwritten before the read began. Once the writer of
//! each fragment is known, the history is equivalent to that of a register with unique values, as in
//! [`texts`](super::texts).
//!
//! If several writers are possible, the latest one is guessed. A linearization is valid regardless of the guesses, but
//! a refutation counts only if it follows from the reads that needed no guess.
//!
//! Precondition: the initial value is nil or the empty string, the other of the two does not occur, and there are no CAS
//! operations or numbers.

use super::{NO_DEADLINE, Proof, Span, spans};
use crate::history::Operation;
use crate::history::jsonl::SINGLE_KEY;
use crate::linearizability::Linearizable;
use crate::{Event, Op, Phase, Ret, Value};
use rustc_hash::FxHashMap;

/// Maximum number of operations with the same string, and of distinct string lengths. Each is tried for every fragment.
const MAX_CHOICES: usize = 32;

struct Fragments<'a> {
    initial: &'a Value,
    spans: Vec<Span<'a>>,
    /// The spans that put or append each string. Nil is represented by the empty string.
    writers: FxHashMap<&'a [u8], Vec<usize>>,
    lengths: Vec<usize>,
    /// The sorted deadlines of the puts, each with the latest call among the puts up to it.
    puts: Vec<(u32, u32)>,
}

/// The span that wrote a fragment, or `None` for the initial value.
type Writer = Option<usize>;

pub(crate) fn prove(initial: &Value, operations: &[Operation<'_>], end: u32) -> Option<Proof> {
    if *initial != Value::Nil && *initial != Value::from("") {
        return None;
    }
    operations
        .iter()
        .find(|operation| matches!(operation.op(), Op::Concat { .. }))?;
    let fragments = Fragments::new(initial, spans(operations, end))?;
    let mut guessed = false;
    match fragments.as_register(operations, true, &mut guessed)? {
        Err(_) if guessed => fragments
            .as_register(operations, false, &mut guessed)
            .filter(Result::is_err),
        proof => Some(proof),
    }
}

fn bytes<'v>(value: &'v Value, initial: &Value) -> Option<&'v [u8]> {
    match value {
        Value::Text(text) if !text.is_empty() => Some(text.as_bytes()),
        _ if value == initial => Some(&[]),
        _ => None,
    }
}

impl<'a> Fragments<'a> {
    fn new(initial: &'a Value, spans: Vec<Span<'a>>) -> Option<Self> {
        let mut writers: FxHashMap<&[u8], Vec<usize>> = FxHashMap::default();
        let (mut lengths, mut puts) = (Vec::new(), Vec::new());
        for (at, span) in spans.iter().enumerate() {
            let text = match span.op {
                Op::Read { .. } => continue,
                Op::Concat { suffix, .. } if !suffix.is_empty() => suffix.as_bytes(),
                Op::Write { value, .. } => bytes(value, initial)?,
                Op::Delete { .. } => bytes(&Value::Nil, initial)?,
                _ => return None,
            };
            if !matches!(span.op, Op::Concat { .. }) {
                puts.push((span.deadline, span.call));
            }
            if !lengths.contains(&text.len()) {
                lengths.push(text.len());
            }
            let identical = writers.entry(text).or_default();
            identical.push(at);
            if identical.len().max(lengths.len()) > MAX_CHOICES {
                return None;
            }
        }
        puts.sort_unstable();
        for at in 1..puts.len() {
            puts[at].1 = puts[at].1.max(puts[at - 1].1);
        }
        Some(Self {
            initial,
            spans,
            writers,
            lengths,
            puts,
        })
    }

    /// Fills `chain` with the writers of a string's fragments from last to first, or clears it if a fragment has no
    /// writer. Returns whether any writer was guessed.
    fn split(&self, mut text: &[u8], read: &Span<'_>, chain: &mut Vec<Writer>) -> bool {
        let completed_puts = self
            .puts
            .partition_point(|(deadline, _)| *deadline < read.call);
        let last_put_call = self.puts[..completed_puts].last().map(|(_, call)| *call);
        let mut guessed = false;
        chain.clear();
        loop {
            // The best writer so far, and the length of the string before its fragment.
            let mut latest = (text.is_empty() && last_put_call.is_none()).then_some((None, None));
            for cut in self
                .lengths
                .iter()
                .filter_map(|length| text.len().checked_sub(*length))
            {
                for &at in self.writers.get(&text[cut..]).into_iter().flatten() {
                    let span = &self.spans[at];
                    let appends = matches!(span.op, Op::Concat { .. });
                    if (appends || cut == 0)
                        && span.call < read.deadline
                        && Some(span.deadline) >= last_put_call
                    {
                        guessed |= latest.is_some();
                        latest = latest.max(Some((Some(at), appends.then_some(cut))));
                    }
                }
            }
            let Some((writer, before)) = latest else {
                chain.clear();
                return guessed;
            };
            chain.push(writer);
            let Some(cut) = before else { return guessed };
            text = &text[..cut];
        }
    }

    fn as_register(
        &self,
        operations: &[Operation<'_>],
        may_guess: bool,
        guessed: &mut bool,
    ) -> Option<Proof> {
        // For each span, the writer whose result it observed, and the read that shows this.
        let mut found: Vec<Option<(Writer, usize)>> = vec![None; self.spans.len()];
        let mut chain = Vec::new();
        for (at, read) in self.spans.iter().enumerate() {
            let Some(Ret::Value(value)) = read.ret else {
                continue;
            };
            if self.split(bytes(value, self.initial)?, read, &mut chain) {
                *guessed = true;
                if !may_guess {
                    continue;
                }
            }
            if chain.is_empty() {
                return Some(Err(vec![read.at]));
            }
            for (later, writer) in [at].iter().chain(chain.iter().flatten()).zip(&chain) {
                let (known, first_read) = *found[*later].get_or_insert((*writer, read.at));
                if known != *writer {
                    return Some(Err(vec![first_read, read.at]));
                }
            }
        }
        let value = |writer: Writer| writer.map_or(Value::Nil, |at| Value::Int(at as i64));
        let mut events = Vec::with_capacity(found.len());
        for (at, (span, found)) in self.spans.iter().zip(found).enumerate() {
            let (key, own_value) = (SINGLE_KEY, value(Some(at)));
            let (op, ret) = match (span.op, found) {
                (Op::Read { .. }, None) => continue,
                (Op::Read { .. }, Some((writer, _))) => {
                    (Op::Read { key }, Ret::Value(value(writer)))
                }
                (_, Some((writer, _))) => (
                    Op::Cas {
                        key,
                        from: value(writer),
                        to: own_value,
                    },
                    Ret::Done,
                ),
                (_, None) => (
                    Op::Write {
                        key,
                        value: own_value,
                    },
                    Ret::Done,
                ),
            };
            events.push((
                span,
                Event {
                    op,
                    phase: Phase::Ok(ret),
                    ..*operations[span.at].invocation
                },
            ));
        }
        let register = Vec::from_iter(events.iter().map(|(span, event)| Operation {
            invocation: event,
            completion: span.ret.map(|_| event),
            invoked_at: span.call as usize,
            completed_at: (span.deadline != NO_DEADLINE).then_some(span.deadline as usize),
        }));
        let to_original_indices =
            |indices: Vec<u32>| Vec::from_iter(indices.iter().map(|at| events[*at as usize].0.at));
        Some(
            Linearizable::cas_register()
                .at_first_try(&register)?
                .map(to_original_indices)
                .map_err(to_original_indices),
        )
    }
}
