//! Turns the operations of a versioned store, as in MIT's 6.5840, into those of a register.
//!
//! A put names a version. If the key has that version, the put stores its value and increments the version. The register holds
//! both, as in `"a@3"`, and version 0 is nil. A put is then a cas, but its record lacks the value that it replaced.
//!
//! In a legal history each version has one value, so any successful put or get of that version shows it. If two of them disagree,
//! the history is invalid whichever is chosen. If there is none, nothing depends on the value, and it is left out.

use super::{Outcome, Record};
use crate::formats::datum::{Datum, Notation};
use rustc_hash::FxHashMap;

pub enum Versioned {
    Get {
        value: String,
        version: u64,
    },
    /// `version` is the one that it replaces.
    Put {
        value: String,
        version: u64,
    },
}

impl Versioned {
    /// Returns the version and the value of the key after the operation has succeeded.
    fn state_after(&self) -> (u64, &str) {
        match self {
            Versioned::Get { value, version } => (*version, value),
            Versioned::Put { value, version } => (version + 1, value),
        }
    }
}

/// Fills in the arguments and the results of the versioned operations.
pub fn resolve(records: &mut [Record], notation: Notation) {
    let mut values: FxHashMap<(Option<String>, u64), String> = FxHashMap::default();
    for Record { action, .. } in &*records {
        if let (Some(versioned), Outcome::Ok) = (&action.versioned, action.outcome)
            && let (version @ 1.., value) = versioned.state_after()
        {
            let known = values.entry((action.key.clone(), version));
            known.or_insert_with(|| value.to_owned());
        }
    }
    let state = |value: &str, version: u64| match (value, version) {
        ("", 0) => Datum::Nil.to_text(notation),
        _ => Datum::Text(&format!("{value}@{version}")).to_text(notation),
    };
    for Record { action, .. } in records {
        let known = |version: u64| values.get(&(action.key.clone(), version));
        match action.versioned.take().map(|versioned| *versioned) {
            None => {}
            Some(Versioned::Get { value, version }) => action.result = Some(state(&value, version)),
            Some(Versioned::Put { value, version }) => {
                let from = state(known(version).map_or("", String::as_str), version);
                let to = state(known(version + 1).map_or("", |_| &value), version + 1);
                action.argument = Some(format!("[{from},{to}]"));
            }
        }
    }
}
