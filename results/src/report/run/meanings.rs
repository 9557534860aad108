//! One-sentence descriptions of checks and gates, which reports show next to their names.

/// Returns the property that holds if a check is valid, or `None` for an unknown name, such as one from another tool.
/// This lists the checks of a whole run. The checks of histories declare their properties in `checker`.
pub(super) fn check(name: &str) -> Option<&'static str> {
    Some(match name {
        "stats" => "Every kind of operation succeeded at least once.",
        "availability" => {
            "The store served requests, except during faults and the recovery from them."
        }
        "crashes" => "No server exited unless a fault caused it to.",
        "log-patterns" => {
            "No server logs a panic, a failed assertion or a forbidden message, except to stop at an injected disk fault."
        }
        "recovery" => {
            "Once all faults are healed, every server starts, becomes ready and catches up."
        }
        "server-status" => {
            "No term has two leaders, no term goes back, no log has a gap at the applied index, and no removed member keeps its vote."
        }
        "replicas" => {
            "After each recovery and at the end, all servers hold the same data in their own copies."
        }
        "backups" => {
            "Every backup that reported success restores, holds every write acknowledged before it began, and is a consistent cut."
        }
        "durability" => {
            "Only the declared faults took writes, and no more than declared. What remained was a prefix, and no lost write returned."
        }
        "digest" => "The servers' digests of their whole state agreed whenever nobody wrote.",
        "integrity" => "The store's own integrity check passed after each recovery.",
        "history" => "The history is complete.",
        _ => return checker::property_of(name),
    })
}

/// Returns the reason why a gate exists, or `None` for an unknown name.
pub(super) fn gate(name: &str) -> Option<&'static str> {
    Some(match name {
        "completed" => "A run that was stopped early has not tested what it was asked to.",
        "no-fault-skipped" => {
            "A fault that was asked for and never injected has not been survived."
        }
        "enough-operations" => "A run with too few successful operations is inconclusive.",
        "faults-injected" => {
            "If no requested fault takes effect, the run does not test fault tolerance."
        }
        "every-fault-effective" => "A fault without proof may have had no effect.",
        "every-fault-healed" => "A fault that is not healed distorts the rest of the run.",
        "lag-installs-snapshot" => {
            "A lagging server must need a snapshot. Otherwise the log was not compacted, and snapshot transfer was not tested."
        }
        "load-delivered" => {
            "Without the state and the load of its spec, a run is easier than the one that was asked for."
        }
        "checkers-ran" => "A checker that did not run cannot find a violation.",
        "probes-recorded" => "Outages cannot be measured without probes.",
        "recovery-observed" => {
            "A recovery cannot be timed unless probes were sent after the fault."
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn meanings_are_sentences_and_foreign_names_have_none() {
        for name in ["linearizable", "ledger", "crashes", "bank", "unique-ids"] {
            assert!(
                super::check(name).is_some_and(|text| text.ends_with('.')),
                "{name}"
            );
        }
        assert_eq!(super::check("elle"), None);
        assert_eq!(super::gate("elle"), None);
    }
}
