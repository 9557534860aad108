//! The findings that are identified only by their `messages`, and not by kinds and errors.

use crate::analysis::explore::kinds::{
    CRASH, CRASH_LOOP, exists, from_check, is_distinctive, mask,
};
use checker::Anomaly;

/// Returns the kind and the error of an item of `messages`. 0.1.6 wrote the beginning of a headline there, or the name of a check.
pub(crate) fn kind_and_error(message: &str) -> (String, Option<String>) {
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
