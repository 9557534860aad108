//! The lines that fail a run although the server goes on: one of its own alarms and, with `strict_logs`, a programming error that it
//! has caught, and background work that keeps failing without a fault.

use super::LogLine;
use crate::run::checks::consequences::{Consequences, DiskEffect};
use crate::run::checks::recovery::SECOND;
use checker::fault_windows::FaultWindow;
use checker::log_patterns::{LogPatterns, MAX_SHOWN_CHARS};
use std::cell::Cell;
use std::collections::BTreeSet;
use systems::described::{BackgroundWork, LogRules};

/// The categories of the patterns, as they follow "n1 logged a".
pub const CAUGHT: &str = "caught programming error";
pub const PERSISTENT: &str = "persistent failure";
pub const ALARM: &str = "failed self-check";

const PROGRAMMING_ERRORS: [&str; 10] = [
    "java.lang.NullPointerException",
    "java.lang.AssertionError",
    "java.lang.ArrayIndexOutOfBoundsException",
    "java.lang.IndexOutOfBoundsException",
    "java.lang.ClassCastException",
    "java.util.ConcurrentModificationException",
    "runtime error: ",
    "http: panic serving",
    "panic recovered",
    "recovered from panic",
];
/// The frames of the JDK, which throws on behalf of its caller.
const JDK_FRAMES: [&str; 3] = ["at java.", "at jdk.", "at sun."];
/// Libraries that many stores bundle. What they throw is no error in the store's own code.
const LIBRARIES: [&str; 5] = [
    "io.netty.",
    "io.grpc.",
    "org.eclipse.jetty.",
    "org.slf4j.",
    "ch.qos.logback.",
];
/// Work that a fault has hit may fail this long after its healing.
const AFTERMATH: u64 = SECOND;
/// Background work counts as broken after this many failures without a fault, and no later success.
const MIN_FAILURES: usize = 3;
/// Go prints an empty line between a panic and its stack trace.
const GO_TRACE_OFFSET: u64 = 2;

/// Adds the patterns of `strict_logs`.
pub fn add_patterns(patterns: LogPatterns, rules: &LogRules) -> LogPatterns {
    let caught = PROGRAMMING_ERRORS.iter().map(|text| (CAUGHT, *text));
    let failures = rules
        .background
        .iter()
        .map(|work| (PERSISTENT, work.failed.as_str()));
    caught
        .chain(failures)
        .fold(patterns, |patterns, (category, text)| {
            patterns.with(category, text)
        })
}

/// Returns a line of a log as the error of a finding, without what varies between runs.
pub fn mask_line(line: &str) -> String {
    let shown = String::from_iter(line.trim_end().chars().take(MAX_SHOWN_CHARS));
    results::explore::kinds::mask(&systems::log_excerpt::readable(&shown))
}

/// Recognizes the errors of one log that an exploration has already reported.
pub struct IgnoredErrors<'a> {
    errors: &'a [String],
    /// The number of the last line that had one.
    last: Cell<Option<u64>>,
}

impl<'a> IgnoredErrors<'a> {
    pub fn new(errors: &'a [String]) -> Self {
        Self {
            errors,
            last: Cell::new(None),
        }
    }

    /// Returns whether a line has such an error, or begins its stack trace, which would otherwise count as a panic of its own.
    pub fn excuses(&self, number: u64, line: &str) -> bool {
        if self.errors.contains(&mask_line(line)) {
            self.last.set(Some(number));
            return true;
        }
        let follows_error = self
            .last
            .get()
            .is_some_and(|last| number <= last + GO_TRACE_OFFSET);
        follows_error && line.starts_with("goroutine ")
    }
}

/// What the other lines of one log say about those that match a pattern. Lines are identified by their numbers.
pub struct Context<'a> {
    rules: &'a LogRules,
    faults: &'a [FaultWindow],
    /// For each kind of work, its failures without a fault since its last success.
    failures: Vec<(&'a BackgroundWork, Vec<u64>)>,
    /// The lines of an exception whose origin is not known yet.
    exception: Vec<u64>,
    of_libraries: BTreeSet<u64>,
    /// The first line that may have been written after we corrupted a server's data. Any server may notice that.
    first_after_corruption: Option<u64>,
    /// Whether the last line was in a part of the log whose alarms the description declares transient.
    is_transient: bool,
    transient_lines: BTreeSet<u64>,
}

impl<'a> Context<'a> {
    pub fn new(rules: &'a LogRules, faults: &'a [FaultWindow]) -> Self {
        let background = rules.background.iter();
        Self {
            rules,
            faults,
            failures: background.map(|work| (work, Vec::new())).collect(),
            exception: Vec::new(),
            of_libraries: BTreeSet::new(),
            first_after_corruption: None,
            is_transient: false,
            transient_lines: BTreeSet::new(),
        }
    }

    pub fn add(&mut self, line: &LogLine) {
        let text = line.text.trim_start();
        if PROGRAMMING_ERRORS.iter().any(|error| text.contains(error)) {
            self.exception.push(line.number);
        } else if !JDK_FRAMES.iter().any(|frame| text.starts_with(frame)) {
            let exception = std::mem::take(&mut self.exception);
            if text.starts_with("at ") && LIBRARIES.iter().any(|name| text.contains(name)) {
                self.of_libraries.extend(exception);
            }
        }
        let may_follow_corruption = self.faults.iter().any(|fault| {
            Consequences::new(fault.kind).disk == DiskEffect::Corruption
                && line.time.is_none_or(|time| time >= fault.from)
        });
        if may_follow_corruption {
            self.first_after_corruption.get_or_insert(line.number);
        }
        if let Some(transient) = &self.rules.transient {
            if text.contains(&transient.from) {
                self.is_transient = true;
            } else if transient.until.iter().any(|end| text.contains(end)) {
                self.is_transient = false;
            } else if self.is_transient {
                self.transient_lines.insert(line.number);
            }
        }
        let is_in_fault = |time| {
            self.faults.iter().any(|fault| {
                fault.from <= time && fault.to.is_none_or(|end| time <= end + AFTERMATH)
            })
        };
        for (work, failures) in &mut self.failures {
            if text.contains(&work.failed) {
                if line.time.is_some_and(|time| !is_in_fault(time)) {
                    failures.push(line.number);
                }
            } else if text.contains(&work.succeeded) {
                failures.clear();
            }
        }
    }

    pub fn excuses(&self, number: u64, category: &str) -> bool {
        match category {
            CAUGHT => self.of_libraries.contains(&number),
            ALARM => {
                let first = self.first_after_corruption;
                first.is_some_and(|first| number >= first) || self.transient_lines.contains(&number)
            }
            PERSISTENT => !self
                .failures
                .iter()
                .any(|(_, failures)| failures.len() >= MIN_FAILURES && failures.contains(&number)),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ignored_panic_excuses_its_own_stack_trace_and_no_other() {
        let errors = ["panic: tx closed".to_owned()];
        let ignored = IgnoredErrors::new(&errors);
        for (number, line, is_excused) in [
            (1, "goroutine 1 [running]:", false),
            (10, "panic: tx closed", true),
            (11, "panic: index out of range", false),
            (12, "goroutine 1 [running]:", true),
            (13, "goroutine 1 [running]:", false),
        ] {
            assert_eq!(ignored.excuses(number, line), is_excused, "line {number}");
        }
    }

    /// Returns whether the first line is excused, in a log with a line every ten seconds and a fault that ends at this time.
    fn excuses_first(lines: &[&str], category: &str, healed_s: u64) -> bool {
        let rules = "background: [{failed: failed, succeeded: done}]";
        let rules: LogRules = serde_yaml::from_str(rules).unwrap();
        let faults = [FaultWindow {
            kind: nemesis::FaultKind::Kill,
            targets: Vec::new(),
            from: 0,
            to: Some(healed_s * SECOND),
            ends_servers: true,
        }];
        let mut context = Context::new(&rules, &faults);
        for (number, text) in (1..).zip(lines) {
            context.add(&LogLine {
                file: String::new(),
                number,
                time: Some(number * 10 * SECOND),
                text: text.to_string(),
            });
        }
        context.excuses(1, category)
    }

    #[test]
    fn only_an_exception_that_a_bundled_library_has_thrown_is_excused() {
        let [error, jdk, own, netty] = [
            "java.lang.NullPointerException",
            "\tat java.base/java.util.Objects.a",
            "\tat org.store.Log.a",
            "\tat io.netty.Channel.a",
        ];
        assert!(excuses_first(&[error, jdk, netty, own], CAUGHT, 0));
        assert!(!excuses_first(&[error, jdk, own, netty], CAUGHT, 0));
        assert!(!excuses_first(
            &[error, "INFO io.netty.Channel closed", error, netty],
            CAUGHT,
            0
        ));
        assert!(!excuses_first(&[error, netty], ALARM, 0));
    }

    #[test]
    fn an_alarm_is_excused_only_after_an_injected_corruption() {
        for (kind, logged_s, is_excused) in [
            ("corrupt", 20, true),
            ("corrupt", 5, false),
            ("power-loss", 20, false),
            ("disk-error", 11, false),
        ] {
            let faults = [FaultWindow {
                kind: nemesis::FaultKind::from_name(kind).unwrap(),
                targets: vec!["n2".into()],
                from: 10 * SECOND,
                to: Some(12 * SECOND),
                ends_servers: true,
            }];
            let rules = LogRules::default();
            let mut context = Context::new(&rules, &faults);
            context.add(&LogLine {
                file: String::new(),
                number: 1,
                time: Some(logged_s * SECOND),
                text: "digest mismatch".into(),
            });
            assert_eq!(context.excuses(1, ALARM), is_excused, "{kind}");
        }
    }

    #[test]
    fn a_digest_mismatch_of_zookeeper_is_excused_only_while_it_installs_a_snapshot() {
        let mut all = systems::described::shipped::all().iter();
        let zookeeper = all.find(|description| description.system == "zookeeper");
        let rules = zookeeper.unwrap().log_rules(Default::default());
        let snapshot = "Getting a snapshot from leader 0x3000000c1";
        for (before, is_excused) in [
            (vec![snapshot], true),
            (vec![snapshot, "DIFF sync got first proposal"], true),
            (vec!["Getting a diff from the leader 0x10000000b"], false),
            (vec![snapshot, "Learner received NEWLEADER message"], false),
            (vec![snapshot, "PeerState set to LOOKING"], false),
            (vec![snapshot, "Starting quorum peer, myid=1"], false),
        ] {
            let mut context = Context::new(&rules, &[]);
            let lines = before.iter().chain(&["First digest mismatch on txn: 1"]);
            for (number, text) in (1..).zip(lines) {
                context.add(&LogLine {
                    file: String::new(),
                    number,
                    time: None,
                    text: text.to_string(),
                });
            }
            let last = before.len() as u64 + 1;
            assert_eq!(context.excuses(last, ALARM), is_excused, "{before:?}");
            assert!(!context.excuses(last, "panic"), "{before:?}");
        }
    }

    #[test]
    fn background_work_is_broken_if_it_keeps_failing_without_a_fault() {
        assert!(!excuses_first(&["failed"; 3], PERSISTENT, 0));
        assert!(excuses_first(&["failed"; 2], PERSISTENT, 0));
        assert!(excuses_first(&["failed"; 3], PERSISTENT, 10));
        assert!(excuses_first(
            &["failed", "failed", "failed", "done"],
            PERSISTENT,
            0
        ));
    }
}
