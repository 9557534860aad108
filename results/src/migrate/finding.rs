//! The findings that are identified only by their `messages`, and not by kinds and errors.

use crate::analysis::explore::kinds::{
    CRASH, CRASH_LOOP, exists, from_check, is_distinctive, mask,
};
use crate::records::known::{Cause, KnownFinding};
use checker::Anomaly;
use itertools::Itertools;

/// Returns whether `accept` of 0.1.6 has written an entry. Its kinds need not be current ones.
pub fn has_whole_cause(entry: &KnownFinding) -> bool {
    !entry.matches.messages.is_empty() && !entry.accepted.is_empty()
}

/// Masks the errors of an entry. If it has its whole cause under `matches`, reduces that to the identity.
pub fn known_finding(entry: &mut KnownFinding) {
    read_messages(&mut entry.matches);
    if has_whole_cause(entry) {
        let cause = entry.matches.clone();
        entry.matches = Cause {
            messages: cause.messages.clone(),
            ..cause.identity()
        };
        if entry.triggers().is_empty() {
            entry.avoid.add(&cause);
        }
    }
}

/// Adds the kinds and the errors that `messages` stands for, and masks all errors.
pub(crate) fn read_messages(cause: &mut Cause) {
    for message in &cause.messages {
        let (kind, error) = kind_and_error(message);
        if !cause.kinds.contains(&kind) {
            cause.kinds.push(kind);
        }
        cause.errors.extend(error);
    }
    cause.errors = cause
        .errors
        .iter()
        .map(|error| mask(error))
        .unique()
        .collect();
}

/// Returns the kind and the error of an item of `messages`. 0.1.6 wrote the beginning of a headline there, or the name of a check.
fn kind_and_error(message: &str) -> (String, Option<String>) {
    if let Some((name, error)) = message.split_once(": ") {
        let kind = if name == CRASH_LOOP {
            CRASH_LOOP
        } else {
            CRASH
        };
        return (
            kind.into(),
            Some(mask(error)).filter(|error| is_distinctive(error)),
        );
    }
    if exists(message) {
        return (message.into(), None);
    }
    let lowercase = message.to_lowercase();
    let phrases = Anomaly::NAMED
        .iter()
        .map(|anomaly| (anomaly.name(), anomaly.to_string()));
    let named = phrases.filter(|(_, phrase)| lowercase.starts_with(phrase));
    let kind = match (
        lowercase.as_str(),
        named.max_by_key(|(_, phrase)| phrase.len()),
    ) {
        ("server crash", _) => CRASH.into(),
        (
            "availability" | "backups" | "crashes" | "digest" | "durability" | "integrity"
            | "linearizable" | "replicas",
            _,
        ) => from_check(&lowercase),
        (_, Some((name, _))) => name,
        _ => lowercase.replace(' ', "-"),
    };
    (kind, None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::explore::kinds::*;

    #[test]
    fn the_messages_of_the_earlier_release_keep_their_meaning() {
        for (message, kind, error) in [
            ("Lost write", LOST_WRITE, None),
            ("Stale read", STALE_READ, None),
            ("Stale reads", "stale-list-read", None),
            ("Duplicate elements", "duplicate-append", None),
            ("Appends out of order", "reordered-append", None),
            (
                "Reads that contradict the final list",
                CONTRADICTED_READ,
                None,
            ),
            (
                "Failed appends that took effect",
                "failed-append-survived",
                None,
            ),
            ("Linearizability violation", NOT_LINEARIZABLE, None),
            ("Lost record in log #", "lost-record", None),
            ("Replicas diverged", DIVERGED, None),
            ("digest", DIVERGED, None),
            ("durability", BROKEN_DECLARATION, None),
            ("Server crash", CRASH, None),
            ("two-leaders", "two-leaders", None),
            (
                "crash-loop: # #:#:# bad record #",
                CRASH_LOOP,
                Some("bad record #"),
            ),
            ("panic: Traceback (most recent call last):", CRASH, None),
        ] {
            assert_eq!(
                kind_and_error(message),
                (kind.to_owned(), error.map(String::from))
            );
            assert!(exists(kind), "{kind}");
        }
    }
}
