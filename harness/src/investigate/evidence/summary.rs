//! The top of the bug report: its title, the versions, and the expected and the actual behaviour.

use super::Case;
use checker::Validity;
use checker::history::faults::Step;
use itertools::Itertools;
use results::report::document::{Facts, Section};

/// Maximum number of kinds of fault that a title names.
const MAX_TITLE_FAULTS: usize = 2;

/// What a check demands, and what its violation is called in a title.
struct Promise {
    check: &'static str,
    broken: &'static str,
    expected: &'static str,
}

/// The promises in the order in which they give a report its title. A server that cannot start explains the other symptoms.
const PROMISES: [Promise; 12] = [
    Promise {
        check: "recovery",
        broken: "a server does not recover",
        expected: "Once all faults are healed, every server starts and catches up.",
    },
    Promise {
        check: "durability",
        broken: "writes are lost in a way that the documentation excludes",
        expected: "A crash takes only the most recent writes, within the documented bound, and they stay lost.",
    },
    Promise {
        check: "ledger",
        broken: "acknowledged writes are missing, repeated or reordered",
        expected: "Every acknowledged append is in all later reads of its list, once and in one order.",
    },
    Promise {
        check: "integrity",
        broken: "the data fails the store's integrity check",
        expected: "The store's own integrity check passes after a recovery.",
    },
    Promise {
        check: "replicas",
        broken: "replicas diverge",
        expected: "Servers that have caught up have the same data.",
    },
    Promise {
        check: "digest",
        broken: "the servers' states differ",
        expected: "While nobody writes, all servers have the same state, and a restart does not change it.",
    },
    Promise {
        check: "linearizable",
        broken: "operations are not linearizable",
        expected: "Each operation takes effect at one instant between its request and its response.",
    },
    Promise {
        check: "backups",
        broken: "a backup does not restore its data",
        expected: "A restored backup has all writes that were acknowledged before it began.",
    },
    Promise {
        check: "crashes",
        broken: "a server crashes",
        expected: "No server exits unless it is killed or gets an I/O error.",
    },
    Promise {
        check: "log-patterns",
        broken: "a server logs a fatal error",
        expected: "No server logs a panic or a failed assertion.",
    },
    Promise {
        check: "server-status",
        broken: "the servers' status is contradictory",
        expected: "Each term has at most one leader, and a server's term never decreases.",
    },
    Promise {
        check: "availability",
        broken: "the cluster stops serving",
        expected: "A healthy majority serves requests.",
    },
];

/// Returns what is broken, the expected behaviour and the actual one.
fn violation(case: &Case) -> (String, String, &str) {
    let checks = case.results.checks.iter();
    let invalid = checks.filter(|(_, verdict)| verdict.valid == Validity::Invalid);
    let rank = |check: &str| PROMISES.iter().position(|promise| promise.check == check);
    let (check, verdict) = invalid
        .min_by_key(|(check, _)| rank(check).unwrap_or(usize::MAX))
        .expect("a case has a violation");
    let (broken, expected) = match rank(check).map(|rank| &PROMISES[rank]) {
        Some(promise) => (promise.broken.into(), promise.expected.into()),
        None => (
            format!("the {check} check fails"),
            format!("The responses satisfy the {check} check."),
        ),
    };
    (broken, expected, verdict.first_line())
}

pub(super) fn is_version(fact: &str) -> bool {
    fact.starts_with("version of ") || fact.starts_with("image of ")
}

pub(super) fn title(case: &Case) -> String {
    let run = &case.stored.run;
    let version = run.machine.iter().find(|(name, _)| is_version(name));
    let name = [run.system.as_str()]
        .into_iter()
        .chain(version.and_then(|(_, line)| version_number(line)))
        .join(" ");
    let faults = case
        .faults
        .iter()
        .filter(|fault| fault.step == Step::Effective);
    let kinds = Vec::from_iter(
        faults
            .map(|fault| fault.kind.name().replace('-', " "))
            .unique(),
    );
    let cause = match kinds.len() {
        0 => " without any fault".to_owned(),
        1..=MAX_TITLE_FAULTS => format!(" after a {}", kinds.join(" and a ")),
        _ => String::new(),
    };
    format!("{name}: {}{cause}", violation(case).0)
}

/// Returns the first dotted number in the line that a program prints as its version.
fn version_number(line: &str) -> Option<&str> {
    let words = line.split(|letter: char| !letter.is_ascii_digit() && letter != '.');
    words
        .map(|word| word.trim_matches('.'))
        .find(|word| word.contains('.'))
}

pub(super) fn section(case: &Case) -> Section {
    let (_, expected, actual) = violation(case);
    let versions = case
        .stored
        .run
        .machine
        .iter()
        .filter(|(name, _)| is_version(name));
    let mut version = versions.map(|(_, version)| version).join("; ");
    if version.is_empty() {
        version = "not reported by the store; see the checksums below".into();
    }
    let facts = Facts::default()
        .with("Version", version)
        .with("Expected", expected)
        .with("Actual", actual);
    Section::new("summary", "Summary").push(facts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_number_is_found_in_a_version_line() {
        let lines = [
            "etcd Version: 3.4.23",
            "Redis server v=7.0.15 sha=0",
            "github.com/lni/dragonboat/v3 v3.3.8",
            "dev",
        ];
        assert_eq!(
            lines.map(version_number),
            [Some("3.4.23"), Some("7.0.15"), Some("3.3.8"), None]
        );
    }
}
