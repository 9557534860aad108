//! The list of requested faults in a run of 0.3.0 or earlier, which named a stop, a takeover and a request error after other kinds.
//!
//! The journal itself is converted in `checker::history::faults`, which also reads histories without a run directory.

use checker::history::faults::{FaultKind, FaultRecord};

/// Each kind with the one under which it was requested.
const FORMER_KINDS: [(FaultKind, FaultKind); 3] = [
    (FaultKind::Stop, FaultKind::Kill),
    (FaultKind::Takeover, FaultKind::Hold),
    (FaultKind::RequestError, FaultKind::DiskError),
];

/// Names the requested faults as the journal does. Otherwise a run that only stopped its servers would seem to lack its kills.
pub fn requested_faults(names: &mut Vec<String>, journal: &[FaultRecord]) {
    let is_journaled = |kind| journal.iter().any(|record| record.kind == kind);
    for (kind, former) in FORMER_KINDS {
        let is_named = |kind: FaultKind| names.iter().any(|name| name == kind.name());
        if is_journaled(kind) && is_named(former) && !is_named(kind) {
            names.push(kind.to_string());
            if !is_journaled(former) {
                names.retain(|name| name != former.name());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_requested_kill_is_a_stop_if_the_journal_has_only_stops() {
        for (requested, variants, expected) in [
            ("kill", &["graceful"][..], "stop"),
            ("kill", &["graceful", ""], "kill stop"),
            ("kill", &[], "kill"),
            ("kill stop", &["graceful"], "kill stop"),
        ] {
            let record = |variant| {
                let stored = json!({"fault": 1, "step": "intend", "time": 5, "kind": "kill", "variant": variant, "targets": []});
                serde_json::from_value(stored).unwrap()
            };
            let mut names = Vec::from_iter(requested.split(' ').map(String::from));
            requested_faults(&mut names, &Vec::from_iter(variants.iter().map(record)));
            assert_eq!(names.join(" "), expected);
        }
    }
}
