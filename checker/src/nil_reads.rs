//! Keeps a read of nil that was ignored by default from hiding a lost register.
//!
//! Knossos ignores such reads, and histories rely on that: a register that is modelled as initially 0 is often read as nil until its
//! first write. A read of nil that begins after its key was seen to hold a value has no such explanation. If taking those reads
//! literally changes a valid verdict, only the user can say which one is right, so the verdict is unknown.

use crate::history::{IGNORED_NIL_READ, ProcessId};
use crate::{Event, History, Key, Op, Phase, Ret, UnknownReason, Validity, Value, Verdict};
use std::collections::{BTreeMap, HashSet};

pub(crate) const ADVICE: &str = "pass `--nil-reads seen` if nil means an empty register, or `--nil-reads unknown` if it means no result";

/// Finds the ignored reads of nil that began after their key was seen to hold a value.
#[derive(Default)]
pub(crate) struct LateNilReads {
    keys_with_values: HashSet<Key>,
    /// Whether an operation on several keys, such as a transaction, has written.
    is_any_key_written: bool,
    /// The processes whose pending read is of such a key.
    late_readers: HashSet<ProcessId>,
}

impl LateNilReads {
    /// Returns whether this event completes such a read. Events must arrive in the order of the history.
    pub fn observe(&mut self, event: &Event) -> bool {
        let is_late = self.late_readers.remove(&event.process);
        match (&event.op, &event.phase) {
            (Op::Read { key }, Phase::Invoke) => {
                if self.is_any_key_written || self.keys_with_values.contains(key) {
                    self.late_readers.insert(event.process);
                }
            }
            (_, Phase::Fail(reason)) => return is_late && *reason.0 == *IGNORED_NIL_READ,
            (op, Phase::Ok(_)) => match op.key() {
                Some(key) => drop(self.keys_with_values.insert(key.clone())),
                None => self.is_any_key_written |= !op.is_read_only(),
            },
            (_, Phase::Invoke | Phase::Info(_)) => {}
        }
        false
    }
}

/// Makes the valid verdicts unknown that `check` does not confirm if the late reads of nil are taken literally.
pub(crate) fn confirm(
    history: &History,
    verdicts: &mut BTreeMap<String, Verdict>,
    check: impl FnOnce(&History) -> BTreeMap<String, Verdict>,
) {
    let is_ignored =
        |event: &Event| matches!(&event.phase, Phase::Fail(why) if *why.0 == *IGNORED_NIL_READ);
    let has_violation = verdicts
        .values()
        .any(|each| each.valid == Validity::Invalid);
    if has_violation || !history.events.iter().any(is_ignored) {
        return;
    }
    let mut reads = LateNilReads::default();
    let positions = 0..history.events.len();
    let late = Vec::from_iter(positions.filter(|at| reads.observe(&history.events[*at])));
    if late.is_empty() {
        return;
    }
    let mut literal = history.clone();
    for position in late {
        literal.events[position].phase = Phase::Ok(Ret::Value(Value::Nil));
    }
    for (name, other) in check(&literal) {
        if let Some(verdict) = verdicts.get_mut(&name)
            && verdict.valid == Validity::Valid
            && other.valid != Validity::Valid
        {
            let reason = format!(
                "it is valid only if reads of nil are ignored; {ADVICE}. With them it is {}: {}",
                other.valid, other.reason
            );
            verdict.make_unknown(
                other.unknown_reason().unwrap_or(UnknownReason::Other),
                reason,
            );
        }
    }
}

#[cfg(all(test, feature = "formats"))]
mod tests {
    use super::*;
    use crate::formats::{NilReads, Options, check_stream, read_for_model};
    use crate::{Budget, check_all, checkers_for};

    /// Returns the verdicts in memory and as a stream, for operations such as `write 1` that happen one after the other.
    fn verdicts(operations: &str, model: &str, nil_reads: Option<NilReads>) -> [Validity; 2] {
        let mut edn = String::new();
        for (f, value) in operations.split("; ").filter_map(|op| op.split_once(' ')) {
            let argument = if f == "read" { "nil" } else { value };
            edn += &format!("{{:process 0 :type :invoke :f :{f} :value {argument}}}\n");
            edn += &format!("{{:process 0 :type :ok :f :{f} :value {value}}}\n");
        }
        let options = Options {
            nil_reads,
            ..Options::default()
        };
        let parsed = read_for_model(edn.as_bytes(), "h.edn", options, Some(model)).unwrap();
        let checkers = checkers_for(model).unwrap();
        let in_memory = check_all(&parsed.history, &checkers, Budget::default());
        let input = std::io::Cursor::new(edn);
        let streamed = check_stream(
            input,
            "h.edn",
            options,
            Some(model),
            Budget::default(),
            drop,
        );
        [in_memory, streamed.unwrap().verdicts]
            .map(|verdicts| verdicts.values().map(|each| each.valid).max().unwrap())
    }

    #[test]
    fn a_register_that_is_read_as_nil_after_it_had_a_value_is_not_valid_by_default() {
        use Validity::{Invalid, Unknown, Valid};
        let lost = "write 1; read 1; read nil";
        for (operations, model, nil_reads, expected) in [
            (lost, "register", None, [Unknown; 2]),
            (lost, "cas-register=0", None, [Unknown; 2]),
            (lost, "register", Some(NilReads::Seen), [Invalid; 2]),
            (lost, "register", Some(NilReads::Unknown), [Valid; 2]),
            (
                "read nil; write 1; read 1",
                "cas-register=0",
                None,
                [Valid; 2],
            ),
            ("write 1; read nil; read 2", "register", None, [Invalid; 2]),
            // A stream cannot be checked twice.
            (
                "write 1; read 1; write nil; read nil",
                "register",
                None,
                [Valid, Unknown],
            ),
        ] {
            let found = verdicts(operations, model, nil_reads);
            assert_eq!(found, expected, "{operations} as {model}");
        }
    }
}
