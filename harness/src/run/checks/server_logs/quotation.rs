//! Chooses the log line that a headline quotes.
//!
//! Servers log warnings at every start, and errors whenever a peer is down. The line that explains a failure is usually of a
//! kind that the cluster had not logged before it. The rules compare the logs of a run with themselves, and know no store.

use super::{LogLine, ServerLogs};
use crate::run::checks::disk_stops::names_disk_error;
use crate::run::checks::recovery::SECOND;
use crate::run::checks::recovery::events::Finding;
use itertools::Itertools;
use results::explore::kinds::is_distinctive;
use std::cell::OnceCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use systems::log_excerpt::{self, Severity};

/// An error counts as persistent if it is repeated at most this long before the verdict.
const PERSISTENCE_WINDOW: u64 = 10 * SECOND;
const MAX_QUOTED_CHARS: usize = 400;
/// A longer word is taken for a random id.
const MAX_WORD_CHARS: usize = 40;
/// In the list of a run's errors, those that begin with this many equal words are of one kind.
const WORDS_OF_KIND: usize = 12;
const MAX_KINDS: usize = 30;
/// The operating system's words for a peer that is down or partitioned, in lower case.
const CONNECTION_ERRORS: [&str; 6] = [
    "connection refused",
    "connection reset",
    "broken pipe",
    "no route to host",
    "network is unreachable",
    "i/o timeout",
];

/// How likely a kind of line is to explain a failure.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Relevance {
    /// A connection error that has ceased, as the fault that caused it has.
    PeerWasDown,
    /// The cluster had logged it while the server was still well.
    Familiar,
    /// It is new, but had ceased when the server was first seen in its bad state.
    Ceased,
    /// It is familiar, but the server keeps repeating it.
    Persistent,
    New,
}

/// When any server first logged a kind of line.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum FirstSeen {
    InHealthyStart,
    At(u64),
}

/// The lines of one kind that a server has logged since its last good state.
struct Occurrences {
    first: LogLine,
    last_time: u64,
    is_repeated: bool,
}

pub struct Quotations<'a> {
    logs: &'a ServerLogs,
    /// By [`kind`]. The logs are read only if a run has failed.
    first_seen: OnceCell<HashMap<String, FirstSeen>>,
}

impl<'a> Quotations<'a> {
    pub fn new(logs: &'a ServerLogs) -> Self {
        Self {
            logs,
            first_seen: OnceCell::new(),
        }
    }

    /// Returns the error that explains a finding, with its location. An exit quotes its own error, unless healthy starts
    /// print that too. Otherwise the log is searched up to `until`, with the server's last response as the fallback.
    pub fn for_finding(&self, finding: &Finding, until: u64) -> Option<String> {
        match &finding.error {
            Some(error) if finding.symptom == "crash-loop" && !self.is_routine(error) => {
                self.logs.locate(finding, error).or(Some(error.clone()))
            }
            Some(_) if finding.symptom == "crash-loop" => self.best_error(finding, until),
            response => self.best_error(finding, until).or(response.clone()),
        }
    }

    /// Shortens the report of an exit, which quotes the end of a log, to its first line and the cause.
    pub fn for_exit(&self, report: &str) -> String {
        match report.split_once('\n') {
            Some((head, _)) => format!("{head} {}", self.cause_of_exit(report)),
            None => report.to_owned(),
        }
    }

    /// Returns the line that best explains an exit, from its report.
    pub fn cause_of_exit(&self, report: &str) -> String {
        let Some((_, log)) = report.split_once('\n') else {
            return log_excerpt::cause(report);
        };
        // The frames of a backtrace identify the exception above them.
        let is_kept = |line: &&str| {
            line.starts_with('\t') || log_excerpt::begins_crash(line) || !self.is_routine(line)
        };
        let cause = log_excerpt::cause(&log.lines().filter(is_kept).join("\n"));
        if cause.is_empty() {
            let routine = log_excerpt::cause(log);
            return format!("nothing new since the load began. Before that: {routine}");
        }
        cause
    }

    /// Returns the first error of a kind that no server had logged before `since`, with its location. It often precedes the last
    /// words of a server by far, or is in another server's log.
    pub fn first_new_error(&self, since: u64) -> Option<String> {
        let mut first: Option<LogLine> = None;
        self.logs.read_cluster(|line, _| {
            let is_in_time = line.time >= Some(since)
                && first.as_ref().is_none_or(|first| line.time < first.time);
            if !is_in_time || log_excerpt::severity(&line.text) < Severity::Error {
                return;
            }
            let is_new = self.first_seen(&kind(&line.text)) >= Some(FirstSeen::At(since));
            if is_new && !reports_fault(&line.text) && is_distinctive(&line.text) {
                first = Some(line.clone());
            }
        });
        first.as_ref().map(quote)
    }

    fn first_seen(&self, kind: &str) -> Option<FirstSeen> {
        let all = self.first_seen.get_or_init(|| {
            let mut all = HashMap::new();
            self.logs.read_cluster(|line, is_in_start| {
                let seen = match line.time {
                    Some(time) if !is_in_start => FirstSeen::At(time),
                    _ => FirstSeen::InHealthyStart,
                };
                let first = all.entry(self::kind(&line.text)).or_insert(seen);
                *first = seen.min(*first);
            });
            all
        });
        all.get(kind).copied()
    }

    fn is_routine(&self, line: &str) -> bool {
        !is_bare_exception(line) && self.first_seen(&kind(line)) == Some(FirstSeen::InHealthyStart)
    }

    /// Returns the warning or error that best explains a server's bad state. [`Relevance`] decides. Among equals,
    /// the more severe, the persistent and the earlier one is preferred.
    fn best_error(&self, finding: &Finding, until: u64) -> Option<String> {
        // If no server serves, any of them may know why.
        let mut nodes = vec![&finding.node];
        if finding.symptom == "no-service" {
            nodes.extend(self.logs.offsets.keys().map(|(node, _)| node));
        }
        let ranked = nodes
            .into_iter()
            .unique()
            .flat_map(|node| self.errors(node, finding, until))
            .filter_map(|(kind, lines)| {
                let severity = log_excerpt::severity(&lines.first.text);
                let persists = lines.is_repeated && lines.last_time + PERSISTENCE_WINDOW >= until;
                let text = lines.first.text.to_lowercase();
                let is_connection_error =
                    CONNECTION_ERRORS.iter().any(|error| text.contains(error));
                let relevance = match self.first_seen(&kind) {
                    // Each start of a crash loop repeats it.
                    Some(FirstSeen::InHealthyStart)
                        if !persists || finding.symptom == "crash-loop" =>
                    {
                        return None;
                    }
                    Some(FirstSeen::InHealthyStart) => Relevance::Persistent,
                    _ if severity == Severity::Crash => Relevance::New,
                    _ if is_connection_error && !persists => Relevance::PeerWasDown,
                    Some(FirstSeen::At(time)) if time < finding.last_good && persists => {
                        Relevance::Persistent
                    }
                    Some(FirstSeen::At(time)) if time < finding.last_good => Relevance::Familiar,
                    _ if lines.last_time + SECOND < finding.first_bad => Relevance::Ceased,
                    _ => Relevance::New,
                };
                let rank = (
                    relevance,
                    severity == Severity::Crash,
                    !is_connection_error,
                    severity >= Severity::Error,
                    persists,
                    Reverse((lines.first.time, lines.first.number)),
                );
                Some((rank, lines.first))
            });
        let (_, line) = ranked.max_by_key(|(rank, _)| *rank)?;
        Some(quote(&line))
    }

    /// Returns the warnings and errors of a server from its last good state up to `until`, by [`kind`].
    fn errors(&self, node: &str, finding: &Finding, until: u64) -> HashMap<String, Occurrences> {
        let mut errors: HashMap<String, Occurrences> = HashMap::new();
        self.logs.read_all(node, |line| {
            let time = line
                .time
                .filter(|time| (finding.last_good..=until).contains(time));
            if let Some(time) = time
                && log_excerpt::severity(&line.text) > Severity::Normal
            {
                let entry = errors.entry(kind(&line.text));
                entry
                    .and_modify(|lines| (lines.last_time, lines.is_repeated) = (time, true))
                    .or_insert_with(|| Occurrences {
                        first: line.clone(),
                        last_time: time,
                        is_repeated: false,
                    });
            }
        });
        errors
    }
}

/// Returns the first line of each kind of error that no server had logged before `since`, except for the faults themselves.
pub fn errors_only_after(logs: &ServerLogs, since: u64) -> BTreeMap<String, String> {
    let mut first = BTreeMap::<String, LogLine>::new();
    logs.read_cluster(|line, _| {
        // A crash has its own check, and would add the frames of its backtrace.
        if log_excerpt::severity(&line.text) == Severity::Error && !reports_fault(&line.text) {
            let kind = kind(&line.text).split(' ').take(WORDS_OF_KIND).join(" ");
            if first.get(&kind).is_none_or(|first| line.time < first.time) {
                first.insert(kind, line.clone());
            }
        }
    });
    first.retain(|kind, line| line.time >= Some(since) && is_distinctive(kind));
    first
        .into_iter()
        .take(MAX_KINDS)
        .map(|(kind, line)| (kind, quote(&line)))
        .collect()
}

/// Returns whether a line is only the class of a Java exception. That tells nothing about where it was thrown: a healthy start logs the
/// same `java.io.EOFException` for a closed connection as a crash does for an empty file.
fn is_bare_exception(line: &str) -> bool {
    let is_class = line
        .chars()
        .all(|c| c.is_alphanumeric() || "._$".contains(c));
    is_class && line.contains('.') && line.ends_with("Exception")
}

fn reports_fault(line: &str) -> bool {
    let text = line.to_lowercase();
    CONNECTION_ERRORS.iter().any(|error| text.contains(error)) || names_disk_error(line)
}

fn quote(line: &LogLine) -> String {
    let text = log_excerpt::readable(line.text.trim());
    let text = text::shown::abbreviate(&text, MAX_QUOTED_CHARS);
    format!("{text} ({}:{})", line.file, line.number)
}

/// Returns what all lines from one logging statement have in common: their words, without times, numbers and ids.
fn kind(line: &str) -> String {
    let is_fixed = |word: &&str| {
        (1..=MAX_WORD_CHARS).contains(&word.len()) && !word.contains(|c: char| c.is_ascii_digit())
    };
    let text = log_excerpt::readable(line);
    text.split(|c: char| !c.is_alphanumeric())
        .filter(is_fixed)
        .join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::checks::server_logs::tests::write_log;
    use results::RunDir;

    const START: (u64, &str) = (0, "[11] WARN node QX7A has no password");
    const RESTART: (u64, &str) = (21, "[25] WARN node B2ZK has no password");

    fn with_log<T>(lines: &[(u64, &str)], test: impl FnOnce(Quotations) -> T) -> T {
        let root = tempfile::tempdir().unwrap();
        let directory = RunDir::create(root.path(), "logs", 1).unwrap();
        test(Quotations::new(&write_log(
            &directory,
            &[&[START], lines].concat(),
        )))
    }

    /// Returns the finding of a server that was well until second 15 and bad from second 20.
    fn finding() -> Finding {
        Finding {
            node: "n1".into(),
            last_good: 15 * SECOND,
            first_bad: 20 * SECOND,
            ..Finding::default()
        }
    }

    fn quoted(lines: &[(u64, &str)]) -> Option<String> {
        with_log(lines, |quotations| {
            quotations.for_finding(&finding(), 60 * SECOND)
        })
    }

    #[test]
    fn the_first_occurrence_of_an_error_that_persists_is_quoted() {
        let lines = [
            (1, "ERROR append 1 failed"),
            (16, "ERROR cannot reach n2"),
            (21, "ERROR append 57 failed"),
            (59, "ERROR append 980 failed"),
        ];
        assert_eq!(
            quoted(&lines).unwrap(),
            "ERROR append 57 failed (nodes/n1/server.log:4)"
        );
    }

    #[test]
    fn what_a_healthy_start_prints_is_not_quoted() {
        assert_eq!(quoted(&[RESTART]), None);
        let quotation = quoted(&[RESTART, (22, "WARN bad snapshot")]).unwrap();
        assert!(quotation.starts_with("WARN bad snapshot"), "{quotation}");
    }

    #[test]
    fn a_new_warning_outranks_an_error_from_before_the_failure() {
        let noise = "ERROR metrics endpoint is slow";
        let quotation = quoted(&[
            (5, noise),
            (21, noise),
            (22, "WARN bad snapshot"),
            (59, noise),
        ])
        .unwrap();
        assert!(quotation.starts_with("WARN bad snapshot"), "{quotation}");
    }

    #[test]
    fn a_repeated_warning_outranks_a_refused_connection_even_if_it_is_familiar() {
        let (gap, refused) = (
            "WARN entry 387 is missing",
            "ERROR dial n2: Connection refused",
        );
        for earlier in [gap, refused, "INFO all is well"] {
            let quotation = quoted(&[(5, earlier), (20, refused), (23, gap), (58, gap)]).unwrap();
            assert!(quotation.starts_with(gap), "{quotation}");
        }
    }

    #[test]
    fn an_exit_is_not_explained_by_what_a_healthy_start_prints() {
        let (cause, routine) = ("WARN bad snapshot", RESTART.1);
        with_log(&[(21, cause), RESTART], |quotations| {
            let for_exit = |log: &str| quotations.for_exit(&format!("its log ends:\n{log}"));
            assert_eq!(
                for_exit(&format!("{cause}\n{routine}")),
                format!("its log ends: {cause}")
            );
            assert!(for_exit(routine).contains("nothing new"));
            let crash_loop = Finding {
                symptom: "crash-loop".into(),
                error: Some(routine.into()),
                ..finding()
            };
            let quotation = quotations.for_finding(&crash_loop, 60 * SECOND).unwrap();
            assert!(quotation.starts_with(cause), "{quotation}");
        });
    }

    #[test]
    fn an_exit_is_explained_by_an_exception_whose_class_alone_a_healthy_start_has_logged() {
        let wrapper = "ERROR unable to load the database";
        for (error, expected) in [
            ("java.io.EOFException", "java.io.EOFException"),
            ("java.io.IOException: no plugins", wrapper),
        ] {
            with_log(&[(0, error), (21, wrapper), (21, error)], |quotations| {
                let crash_loop = Finding {
                    symptom: "crash-loop".into(),
                    error: Some(error.into()),
                    ..finding()
                };
                let quotation = quotations.for_finding(&crash_loop, 60 * SECOND).unwrap();
                assert!(quotation.starts_with(expected), "{quotation}");
            });
        }
    }

    #[test]
    fn each_kind_of_error_that_only_follows_a_fault_is_listed_once() {
        let root = tempfile::tempdir().unwrap();
        let directory = crate::run::checks::server_checks::tests::run_dir(root.path());
        let lines = [
            (1, "ERROR missing license"),
            (6, "ERROR missing license"),
            (6, "ERROR peer: connection refused"),
            (7, "ERROR compaction 1"),
            (8, "ERROR compaction 2"),
        ];
        let errors = errors_only_after(
            &super::super::tests::write_log(&directory, &lines),
            5 * SECOND,
        );
        assert_eq!(
            Vec::from_iter(errors.into_values()),
            ["ERROR compaction 1 (nodes/n1/server.log:4)"]
        );
    }
}
