//! Extracts the lines of a log that explain why a program exited.

mod json;

use std::borrow::Cow;

/// Number of bytes to examine at the end of a log. It is large because some programs print the stacks of all their
/// threads.
pub const BYTES: u64 = 256 << 10;
const LINES: usize = 5;
const LINE_CHARS: usize = 500;
/// Number of words at the start of a line to search for a log level, which follows a time and perhaps a thread name.
const LEVEL_WORDS: usize = 8;

/// Marks a crash report whose first lines are the same for every failure, so that only its innermost cause explains it.
const WRAPPED_CRASH: &str = "Fatal error occurred";
/// Markers of the first line of a crash report.
const CRASHES: [&str; 9] = [
    WRAPPED_CRASH,
    "panicked at",
    "panic: ",
    "fatal error",
    "Exception in thread",
    "Traceback (most recent",
    "terminate called",
    "BUG REPORT START",
    "Assertion",
];

/// Returns a line as it is quoted. Of a JSON record, that is its level, its message and its error.
pub fn readable(line: &str) -> Cow<'_, str> {
    let Some(record) = json::Record::parse(line) else {
        return line.into();
    };
    let level = match record.severity {
        None => "",
        Some(Severity::Normal) => "INFO ",
        Some(Severity::Warning) => "WARN ",
        Some(Severity::Error) => "ERROR ",
        Some(Severity::Crash) => "FATAL ",
    };
    format!("{level}{}", record.text).into()
}

/// Returns whether a line is a JSON record of a logging library, with a message.
pub(crate) fn is_record(line: &str) -> bool {
    json::Record::parse(line).is_some()
}

/// Returns the last lines of a log, preceded by the first lines of a crash report, because the end of a backtrace is
/// uninformative.
pub fn excerpt(log: &str) -> String {
    let log = text::secrets::masked(log);
    let lines = Vec::from_iter(log.trim_end().lines().map(readable));
    let lines = Vec::from_iter(lines.iter().map(|line| &**line));
    let tail = lines.len().saturating_sub(LINES);
    let shown = match crash(&lines) {
        Some(at) if at + LINES < tail => {
            let mut shown = lines[at..at + LINES].to_vec();
            if lines[at].contains(WRAPPED_CRASH) {
                shown.extend(innermost_cause(&lines[at + LINES..tail]));
            }
            shown.push("...");
            shown.extend(&lines[tail..]);
            shown
        }
        at => lines[at.unwrap_or(tail).min(tail)..].to_vec(),
    };
    let shown = shown
        .iter()
        .map(|line| text::shown::abbreviate(line, LINE_CHARS));
    shown.collect::<Vec<_>>().join("\n")
}

/// Returns the last `Caused by` of the Java backtrace that these lines continue. The next log record ends the backtrace.
fn innermost_cause<'t>(lines: &[&'t str]) -> Option<&'t str> {
    let backtrace = lines.iter().take_while(|line| !begins_record(line));
    let causes = backtrace.filter(|line| line.starts_with("Caused by: "));
    causes.last().copied()
}

/// Returns the one line that best explains an exit, given the end of a log or an error that quotes it.
pub fn cause(text: &str) -> String {
    let lines = Vec::from_iter(
        text.lines()
            .filter(|line| !line.trim().is_empty())
            .map(readable),
    );
    let lines = Vec::from_iter(lines.iter().map(|line| &**line));
    let unindented = |from: usize| lines[from..].iter().filter(|line| !is_frame(line));
    let crash = lines
        .iter()
        .rposition(|line| !is_frame(line) && begins_crash(line));
    let cause = match crash {
        // Python prints the exception after the frames, Rust the message after the location.
        Some(at) if lines[at].contains("Traceback") => {
            let exception = unindented(at + 1).find(|line| **line != "...");
            exception.unwrap_or(&lines[at]).to_string()
        }
        Some(at) if lines[at].contains("panicked at") => {
            lines[at..lines.len().min(at + 2)].join(" ")
        }
        Some(at) => {
            let root = unindented(at).rfind(|line| line.starts_with("Caused by: "));
            (*root.unwrap_or(&lines[at])).to_owned()
        }
        None => {
            let most_severe = unindented(0).max_by_key(|line| severity(line));
            // A last line without a log level was printed at exit, and is more relevant than an earlier warning.
            let final_message = lines
                .last()
                .filter(|line| !is_frame(line) && level(&line.to_lowercase()).is_none());
            let is_leveled_warning =
                |line: &&&str| level(&line.to_lowercase()) == Some(Severity::Warning);
            let most_severe =
                most_severe.filter(|line| final_message.is_none() || !is_leveled_warning(line));
            let root = root_cause_at_end(&lines);
            root.or(most_severe)
                .or(lines.last())
                .unwrap_or(&"")
                .to_string()
        }
    };
    let cause = cause.trim().trim_start_matches("Caused by: ");
    text::shown::abbreviate(cause, LINE_CHARS).into_owned()
}

/// Returns the innermost cause of a Java exception that is followed only by its frames and by a few errors, such as "Exiting".
fn root_cause_at_end<'l, 't>(lines: &'l [&'t str]) -> Option<&'l &'t str> {
    let has_frames = |at: usize| {
        lines
            .get(at + 1)
            .is_some_and(|next| next.starts_with("\tat "))
    };
    let at = (0..lines.len()).rfind(|at| {
        let line = lines[*at];
        line.starts_with("Caused by: ") || !is_frame(line) && line != "..." && has_frames(*at)
    })?;
    let later = Vec::from_iter(
        lines[at + 1..]
            .iter()
            .filter(|line| !is_frame(line) && **line != "..."),
    );
    (later.len() < LINES && later.iter().all(|line| severity(line) >= Severity::Error))
        .then_some(&lines[at])
}

/// Shortens an error that quotes the end of a log to its first line and the [`cause`].
pub fn one_line(error: &str) -> String {
    match error.split_once('\n') {
        Some((head, log)) => format!("{head} {}", cause(log)),
        None => error.to_owned(),
    }
}

/// The severity of a log line, inferred from its words.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    Normal,
    Warning,
    Error,
    Crash,
}

/// Classifies a log line. The frames of a backtrace are [`Severity::Normal`].
pub fn severity(line: &str) -> Severity {
    let line = &*readable(line);
    let lowercase = line.to_lowercase();
    let has = |words: &[&str]| words.iter().any(|word| lowercase.contains(word));
    if is_frame(line) {
        Severity::Normal
    } else if begins_crash(line) {
        Severity::Crash
    } else if let Some(severity) = level(&lowercase) {
        severity
    } else if has(&["fatal", "panic"]) {
        Severity::Crash
    } else if has(&["error", "exception", "corrupt"]) {
        Severity::Error
    } else if has(&["warn", "fail", "cannot", "can't"]) {
        Severity::Warning
    } else {
        Severity::Normal
    }
}

/// Returns the log level that a line states near its beginning.
fn level(lowercase: &str) -> Option<Severity> {
    let words = lowercase.split(|c: char| !c.is_ascii_alphabetic());
    let mut words = words.filter(|word| !word.is_empty()).take(LEVEL_WORDS);
    words.find_map(|word| match word {
        "trace" | "debug" | "info" | "inf" => Some(Severity::Normal),
        "warn" | "warning" | "wrn" => Some(Severity::Warning),
        "error" | "err" | "severe" => Some(Severity::Error),
        "fatal" | "panic" | "ftl" => Some(Severity::Crash),
        _ => None,
    })
}

fn is_frame(line: &str) -> bool {
    line.starts_with([' ', '\t', '#']) && !begins_record(line.trim_start())
}

/// Returns whether a text begins with a date, a time or a log level. Some servers indent every line of their logs.
fn begins_record(text: &str) -> bool {
    const TIMESTAMPS: [&str; 4] = ["0000-00-00", "0000/00/00", "00:00:00", "E0000 00:00"];
    const FIRST_WORDS: [&str; 11] = [
        "DEBUG", "INFO", "WARN", "WARNING", "ERROR", "SEVERE", "FATAL", "PANIC", "level", "time",
        "ts",
    ];
    let text = text.trim_start_matches('[');
    let shape = String::from_iter(
        text.chars()
            .take(16)
            .map(|c| if c.is_ascii_digit() { '0' } else { c }),
    );
    let (word, rest) = text.split_at(
        text.find(|c: char| !c.is_ascii_alphabetic())
            .unwrap_or(text.len()),
    );
    // A frame of Python quotes a line of code, which may begin with `time.sleep(` or `ERROR = `.
    let is_field = rest.starts_with('=');
    let is_level = word.starts_with(char::is_uppercase)
        && rest.starts_with([' ', ']', ':'])
        && !rest.starts_with(" =");
    TIMESTAMPS
        .iter()
        .any(|timestamp| shape.starts_with(timestamp))
        || FIRST_WORDS.contains(&word) && (is_field || is_level)
}

/// Returns whether a crash report begins with this line.
pub fn begins_crash(line: &str) -> bool {
    CRASHES.iter().any(|words| line.contains(words))
}

/// Returns the index at which the last crash report begins: at a known marker, or just before the indented lines that
/// end the log.
fn crash(lines: &[&str]) -> Option<usize> {
    let known = lines
        .iter()
        .rposition(|line| !is_frame(line) && begins_crash(line));
    known.or_else(|| {
        let last = lines
            .iter()
            .rposition(|line| is_frame(line))
            .filter(|at| at + LINES >= lines.len())?;
        let head = lines[..last].iter().rposition(|line| !is_frame(line))?;
        Some(head.saturating_sub(1))
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_log_level_takes_precedence_over_keywords() {
        use super::{Severity, severity};
        for (line, expected) in [
            (
                "12:00:01 [n3-election] INFO received 0 exception(s)",
                Severity::Normal,
            ),
            (
                r#"{"level":"warn","error":"connection refused"}"#,
                Severity::Warning,
            ),
            ("java.io.EOFException", Severity::Error),
            ("\tat Store.error(Store.java:48)", Severity::Normal),
            (
                "INFO thread 'raft' panicked at log.rs:3:1:",
                Severity::Crash,
            ),
        ] {
            assert_eq!(severity(line), expected, "{line}");
        }
    }

    #[test]
    fn an_indented_record_is_no_frame() {
        use super::{Severity, cause, severity};
        for (line, expected) in [
            (
                "    2027-01-03T10:00:00.000Z [ERROR] raft: failed to append",
                Severity::Error,
            ),
            ("  10:00:01 WARN slow disk", Severity::Warning),
            ("\t[FATAL] no space", Severity::Crash),
            ("  level=error msg=gone", Severity::Error),
            ("  12: store::error::report", Severity::Normal),
            ("    ERROR = load(path)", Severity::Normal),
            ("    time.sleep(error.delay)", Severity::Normal),
        ] {
            assert_eq!(severity(line), expected, "{line}");
        }
        let log = "==> No TLS certificate\n    10:00:01 [ERROR] failed to append\n    10:00:02 [INFO] stopping";
        assert_eq!(cause(log), "10:00:01 [ERROR] failed to append");
    }

    #[test]
    fn a_json_record_is_read_by_its_level_and_its_message() {
        let time = r#""t":{"$date":"2026-01-01T00:00:00Z"}"#;
        let noise = format!(
            r#"{{{time},"s":"I","msg":"Failed to authenticate","attr":{{"error":"no user"}}}}"#
        );
        let stale = format!(
            r#"{{{time},"s":"E","c":"REPL","msg":"Too stale to catch up","attr":{{"lag":7}}}}"#
        );
        assert_eq!(super::severity(&noise), super::Severity::Normal);
        assert_eq!(
            super::cause(&format!("{noise}\n{stale}\n{noise}")),
            "ERROR Too stale to catch up"
        );
        for (line, expected) in [
            (
                r#"{"level":"fatal","msg":"failed to read WAL","error":"out of range","stacktrace":"a\nb"}"#,
                "FATAL failed to read WAL: out of range",
            ),
            (
                r#"{"@level":"warn","@message":"slow\ndisk"}"#,
                "WARN slow disk",
            ),
            (
                r#"{"Level":"ERROR","fields":{"message":"no space"}}"#,
                "ERROR no space",
            ),
            (r#"{"level":50,"msg":"no port"}"#, "ERROR no port"),
            (r#"{"key":1}"#, r#"{"key":1}"#),
            ("{ not JSON", "{ not JSON"),
        ] {
            assert_eq!(super::readable(line), expected);
        }
    }

    #[test]
    fn the_cause_of_a_crash_is_shown_however_long_its_backtrace() {
        for (head, frame, end) in [
            (
                "thread 'main' panicked at a.rs:1:\nno port\nstack backtrace:\n",
                "  1: f\n",
                "note: more",
            ),
            (
                "panic: no port\n\ngoroutine 1:\n",
                "main.f()\n\ta.go:1\n",
                "",
            ),
            ("java.io.IOException: no port\n", "\tat A.f(A.java:1)\n", ""),
            (
                "Traceback (most recent call last):\n",
                "  File a\n",
                "OSError: no port",
            ),
        ] {
            let shown = super::excerpt(&format!(
                "{}{head}{}{end}",
                "fine\n".repeat(50),
                frame.repeat(90)
            ));
            assert!(
                shown.contains("no port") && shown.lines().count() <= 11,
                "{shown}"
            );
            let cause = super::cause(&format!("its log ends:\n{shown}"));
            assert!(
                cause.contains("no port") && !cause.contains('\n'),
                "{cause}"
            );
        }
    }

    #[test]
    fn a_logged_java_exception_explains_an_exit_unless_the_server_has_carried_on() {
        let exception = "ERROR Cannot start\njava.lang.RuntimeException\n\tat A.b\nCaused by: java.io.EOFException\n\tat C.d";
        let cause = |later| super::cause(&format!("{exception}\n{later}"));
        assert_eq!(cause("ERROR Exiting with code 1"), "java.io.EOFException");
        assert_eq!(cause("INFO Started\nERROR No space"), "ERROR No space");
        let plain = format!(
            "java.lang.IllegalStateException: gap\n{}ERROR Exiting with code 1",
            "\tat A.b\n".repeat(20)
        );
        assert_eq!(
            super::cause(&super::excerpt(&plain)),
            "java.lang.IllegalStateException: gap"
        );
    }

    #[test]
    fn a_wrapped_crash_is_explained_by_its_innermost_cause_and_not_by_the_shutdown() {
        let frames = "\tat A.b\n".repeat(20);
        let log = format!(
            "10:00:01 ERROR Fatal error occurred in the entrypoint.\nJobException: failed\n{frames}\
             Caused by: StoreException: broken\n{frames}Caused by: FileNotFoundException: checkpoint\n{frames}\
             10:00:02 WARN Cannot close\nCloseException\n{frames}Caused by: InterruptedException\n{frames}\
             WARNING: A deprecated method has been called\n10:00:03 INFO Shutting down"
        );
        assert_eq!(
            super::cause(&super::excerpt(&log)),
            "FileNotFoundException: checkpoint"
        );
    }

    #[test]
    fn a_final_message_outranks_a_warning_but_not_an_error() {
        let final_message = "store: entries 7 to 9 are missing";
        assert_eq!(
            super::cause(&format!("WARN slow disk\n{final_message}")),
            final_message
        );
        assert_eq!(super::cause("ERROR no port\nbye"), "ERROR no port");
        assert_eq!(super::cause("WARN no port\nINFO bye"), "WARN no port");
    }
}
