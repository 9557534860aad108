//! The stable names of the kinds of violation, and the form in which a store's error identifies a finding.

use checker::Anomaly;
use checker::transactions::AnomalyKind;
use itertools::Itertools;

/// The symptoms, the worst first.
pub const SYMPTOMS: [&str; 5] = [
    WRONG_DATA,
    "does-not-recover",
    CRASH,
    "wrong-status",
    OUTAGE,
];
pub const WRONG_DATA: &str = "wrong-data";

pub const CRASH: &str = "crash";
pub const CRASH_LOOP: &str = "crash-loop";
pub const DIVERGED: &str = "replicas-diverged";
pub const LOST_WRITE: &str = "lost-write";
pub const NOT_LINEARIZABLE: &str = "linearizability-violation";
pub(crate) const OUTAGE: &str = "outage";
pub const STALE_READ: &str = "stale-read";
pub const STALLED: &str = "stalled";
pub(crate) const BROKEN_DECLARATION: &str = "durability-violation";
pub(crate) const CONTRADICTED_READ: &str = "contradicted-read";
const NOT_CAUSAL: &str = "causality-violation";
/// A check that names no anomaly has the kind `NAME-violation`.
const OF_CHECK: &str = "-violation";

/// The kinds that follow by chance once a power loss has destroyed a server's data.
pub(crate) const AFTERMATH_OF_LOSS: [&str; 4] =
    [OUTAGE, "log-gap", "term-regressed", "two-leaders"];

/// The anomalies of watches. Each has few possible causes, unless the replicas differ, in which case any of them may follow.
pub const OF_WATCHES: [&str; 9] = [
    "duplicate-event",
    "early-progress",
    "event-before-start",
    "lost-event",
    "reordered-event",
    "repeated-event",
    "skipped-event",
    "unexpected-event",
    "watchers-disagree",
];

/// The kinds that are seen on the servers. Those in a history are the checker's anomalies.
const OF_SERVERS: [&str; 18] = [
    CRASH,
    CRASH_LOOP,
    DIVERGED,
    STALLED,
    "late-join",
    "log-gap",
    "minority-write",
    "needed-restart",
    "no-failover",
    "no-service",
    "not-ready",
    "slow-shutdown",
    "snapshot-loop",
    "stale-membership",
    "stuck-task",
    "term-regressed",
    "two-leaders",
    "unresponsive",
];

/// The rest of an error mostly names the data at hand.
const MAX_ERROR_CHARS: usize = 100;
/// Words that the errors of unrelated bugs share.
const COMMON_WORDS: [&str; 15] = [
    "at",
    "call",
    "error",
    "exception",
    "failed",
    "fatal",
    "in",
    "last",
    "most",
    "panic",
    "panicked",
    "recent",
    "runtime",
    "thread",
    "traceback",
];
/// An error needs this many letters besides those to tell one bug from the others.
const MIN_DISTINCTIVE_LETTERS: usize = 6;

pub fn names() -> Vec<String> {
    let anomalies = Anomaly::NAMED
        .iter()
        .filter(|anomaly| **anomaly != Anomaly::ServerCrash);
    anomalies
        .map(|anomaly| anomaly.name())
        .chain(OF_SERVERS.map(String::from))
        .collect()
}

pub fn exists(kind: &str) -> bool {
    kind.ends_with(OF_CHECK)
        || names().iter().any(|name| name == kind)
        || kind.parse::<AnomalyKind>().is_ok()
}

/// Returns the kind of a check that names no anomaly.
pub fn from_check(check: &str) -> String {
    // A round may have two workloads with the same check.
    match check.trim_end_matches(|c: char| c.is_ascii_digit() || c == '-') {
        "availability" => OUTAGE.into(),
        "crashes" | "log-patterns" => CRASH.into(),
        "digest" | "replicas" => DIVERGED.into(),
        "linearizable" => NOT_LINEARIZABLE.into(),
        name => format!("{name}{OF_CHECK}"),
    }
}

pub fn is_crash(kind: &str) -> bool {
    [CRASH, CRASH_LOOP].contains(&kind)
}

/// Adds the kinds as which other checks see the same damage. Which of them is first to see it is a matter of chance.
pub fn with_consequences(kinds: &[String]) -> Vec<String> {
    let mut all = Vec::from_iter(kinds.iter().unique().cloned());
    let mut next = 0;
    while let Some(kind) = all.get(next) {
        let consequences: &[&str] = match kind.as_str() {
            BROKEN_DECLARATION => &[LOST_WRITE],
            LOST_WRITE => &[STALE_READ, CONTRADICTED_READ, DIVERGED, NOT_CAUSAL],
            STALE_READ => &["stale-list-read", NOT_LINEARIZABLE],
            "duplicate-append" | "reordered-append" => &[CONTRADICTED_READ, DIVERGED],
            CRASH_LOOP => &[CRASH],
            _ => &[],
        };
        for consequence in consequences {
            if all.iter().all(|kind| kind != consequence) {
                all.push(consequence.to_string());
            }
        }
        next += 1;
    }
    all
}

/// Returns the first kind that is no consequence of another one. A lost write often shows as a stale read before the final reads.
pub(super) fn leading(kinds: &[String]) -> Option<&String> {
    let follows_from = |kind: &String, other: &String| {
        kind != other && with_consequences(std::slice::from_ref(other)).contains(kind)
    };
    (kinds.iter()).find(|kind| !kinds.iter().any(|other| follows_from(kind, other)))
}

/// Removes from an error what varies between runs: times, directories, the thread before its log level, and each word with a digit,
/// which becomes `#` and loses its sign.
pub fn mask(error: &str) -> String {
    let words = Vec::from_iter(error.split_whitespace());
    let words = without_thread(&words)
        .iter()
        .map(|word| mask_word(word.rsplit('/').next().unwrap_or(word)));
    let has_no_letter = |word: &String| !word.contains(char::is_alphabetic);
    let is_time = |word: &String| has_no_letter(word) && word.contains("#:#:#");
    let masked = words
        .skip_while(has_no_letter)
        .filter(|word| !word.is_empty() && !is_time(word))
        .join(" ");
    String::from_iter(masked.chars().take(MAX_ERROR_CHARS))
        .trim_end()
        .to_owned()
}

/// Returns the words from the log level on, if a name in brackets precedes that, as in `[SyncThread:1] ERROR`.
fn without_thread<'w, 't>(words: &'w [&'t str]) -> &'w [&'t str] {
    const LEVELS: [&str; 4] = ["INFO", "WARN", "ERROR", "FATAL"];
    const MAX_WORDS_BEFORE_LEVEL: usize = 8;
    let level = words
        .iter()
        .take(MAX_WORDS_BEFORE_LEVEL + 1)
        .position(|word| LEVELS.contains(word));
    match level {
        Some(level) if level > 0 && words[level - 1].ends_with(']') => &words[level..],
        _ => words,
    }
}

/// Replaces each part of a word that has a digit by `#`.
pub fn mask_word(word: &str) -> String {
    let mut masked = String::new();
    for (_, part) in &word
        .chars()
        .chunk_by(|c| c.is_ascii_alphanumeric() || *c == '#')
    {
        let part = String::from_iter(part);
        let varies = part.contains(|c: char| c.is_ascii_digit() || c == '#');
        // The hyphen of `wal-9` joins two parts, and is no sign.
        if varies
            && let Some(before) = masked.strip_suffix('-')
            && !before.ends_with(|c: char| c.is_alphanumeric() || c == '#' || c == '-')
        {
            masked.pop();
        }
        masked += if varies { "#" } else { &part };
    }
    masked
}

/// Returns whether a masked error says more than that something has failed.
pub fn is_distinctive(error: &str) -> bool {
    let lowercase = error.to_lowercase();
    let words = lowercase.split(|c: char| !c.is_alphabetic());
    let letters: usize = words
        .filter(|word| !COMMON_WORDS.contains(word))
        .map(str::len)
        .sum();
    letters >= MIN_DISTINCTIVE_LETTERS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_leads_its_consequences_and_otherwise_the_first_kind_does() {
        for (kinds, expected) in [
            (["stale-list-read", STALE_READ, LOST_WRITE], LOST_WRITE),
            ([DIVERGED, CRASH, CRASH_LOOP], DIVERGED),
        ] {
            assert_eq!(leading(&kinds.map(String::from)).unwrap(), expected);
        }
    }

    #[test]
    fn an_error_loses_what_varies_between_runs() {
        for (error, expected) in [
            (
                "2026/01/02 10:11:12 bad record 17 in /runs/a1/nodes/n2/wal-9",
                "bad record # in wal-#",
            ),
            (
                "[71] 2026-01-02T10:11:12.5Z FATAL peer 8e9e05c5 is gone",
                "FATAL peer # is gone",
            ),
            (
                "10:11:12.345 [QuorumPeer[myid=2](plain=/10.0.0.2:2181)] ERROR Digests differ: -381 and expected=-17",
                "ERROR Digests differ: # and expected=#",
            ),
            (
                "10:11:12.345 [Commit Processor:1] ERROR Digests differ: 381 and expected=17",
                "ERROR Digests differ: # and expected=#",
            ),
            (
                "[ERROR] raft: entries 3-9 are missing",
                "[ERROR] raft: entries #-# are missing",
            ),
            ("# #:#:# walpb: crc mismatch", "walpb: crc mismatch"),
        ] {
            assert_eq!(mask(error), expected);
            assert_eq!(mask(expected), expected);
        }
    }
}
