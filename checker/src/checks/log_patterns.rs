//! Searches server logs for panics, failed assertions and memory errors.
//!
//! A server may crash and restart before any client notices, or lose a thread and keep running, so its log is the only
//! evidence. Patterns are plain substrings. [`LogPatterns::except`] declares lines that are always harmless, and
//! [`LogSearch::read`] lets the caller excuse individual lines, such as a deliberate stop after an injected disk
//! error.

use crate::verdict::{LogMatch, Verdict};
use std::collections::BTreeMap;
use std::io::{self, BufRead, Read};

/// Maximum number of bytes of a line to search.
const MAX_LINE_BYTES: usize = 64 << 10;
/// Maximum number of characters of a matching line to report.
pub const MAX_SHOWN_CHARS: usize = 300;
/// Maximum number of matching lines to report for each category.
const MAX_SHOWN_LINES: usize = 10;

/// The built-in patterns, as pairs of a category and a substring.
const STANDARD: &[(&str, &str)] = &[
    ("panic", "panicked at"),
    ("panic", "panic: "),
    ("panic", "goroutine 1 [running]"),
    ("assertion", "assertion failed"),
    ("assertion", "assertion `"),
    ("assertion", "Assertion `"),
    ("assertion", "Assertion failed"),
    ("memory", "AddressSanitizer"),
    ("memory", "Segmentation fault"),
    ("memory", "segmentation violation"),
    ("memory", "double free or corruption"),
    ("memory", "has overflowed its stack"),
    ("memory", "stack smashing detected"),
    ("memory", "memory allocation of "),
    ("memory", "java.lang.OutOfMemoryError"),
    ("race", "WARNING: DATA RACE"),
    ("race", "ThreadSanitizer"),
    ("fatal", "fatal error: "),
    ("fatal", "Exception in thread \""),
    ("fatal", "unexpected signal during runtime execution"),
];

/// A set of patterns to search for.
#[derive(Clone, Debug)]
pub struct LogPatterns {
    patterns: Vec<(String, String)>,
    harmless: Vec<String>,
}

/// The accumulated results of searching logs.
#[derive(Debug)]
pub struct LogSearch<'p> {
    patterns: &'p LogPatterns,
    found: BTreeMap<String, Vec<LogMatch>>,
    matches: u64,
    files: u64,
    lines: u64,
    excused: u64,
}

impl LogPatterns {
    /// Returns the patterns for panics, failed assertions, memory errors and data races in Rust, Go, C, C++ and Java.
    pub fn standard() -> Self {
        let to_owned_pair =
            |(category, text): &(&str, &str)| ((*category).to_owned(), (*text).to_owned());
        Self {
            patterns: STANDARD.iter().map(to_owned_pair).collect(),
            harmless: Vec::new(),
        }
    }

    /// Adds the pattern `text`. `category` is its one-word category.
    pub fn with(mut self, category: &str, text: &str) -> Self {
        self.patterns.push((category.to_owned(), text.to_owned()));
        self
    }

    /// Ignores lines that contain `text`.
    pub fn except(mut self, text: &str) -> Self {
        self.harmless.push(text.to_owned());
        self
    }

    pub fn search(&self) -> LogSearch<'_> {
        LogSearch {
            patterns: self,
            found: BTreeMap::new(),
            matches: 0,
            files: 0,
            lines: 0,
            excused: 0,
        }
    }

    fn find(&self, line: &str) -> Option<&str> {
        let (category, _) = self
            .patterns
            .iter()
            .find(|(_, text)| line.contains(text.as_str()))?;
        let harmless = self
            .harmless
            .iter()
            .any(|text| line.contains(text.as_str()));
        (!harmless).then_some(category.as_str())
    }
}

impl LogSearch<'_> {
    /// Searches a log to its end. Lines may be arbitrarily long and need not be valid UTF-8.
    ///
    /// A matching line is only counted as `excused` if `is_excused` returns true for its
    /// number (from 1), the category of the pattern and its text.
    pub fn read(
        &mut self,
        node: &str,
        file: &str,
        mut log: impl BufRead,
        is_excused: impl Fn(u64, &str, &str) -> bool,
    ) -> io::Result<()> {
        self.files += 1;
        let mut line = Vec::new();
        for number in 1.. {
            line.clear();
            let mut part = (&mut log).take(MAX_LINE_BYTES as u64);
            if part.read_until(b'\n', &mut line)? == 0 {
                break;
            }
            if line.len() == MAX_LINE_BYTES && !line.ends_with(b"\n") {
                skip_line(&mut log)?;
            }
            self.lines += 1;
            let text = String::from_utf8_lossy(&line);
            if let Some(category) = self.patterns.find(&text) {
                if is_excused(number, category, &text) {
                    self.excused += 1;
                    continue;
                }
                let text = text.trim_end().chars().take(MAX_SHOWN_CHARS).collect();
                self.record_match(
                    category,
                    LogMatch {
                        node: node.to_owned(),
                        file: file.to_owned(),
                        line: number,
                        text,
                        is_quoted: self.matches == 0,
                    },
                );
            }
        }
        Ok(())
    }

    fn record_match(&mut self, category: &str, found: LogMatch) {
        self.matches += 1;
        let matches_in_category = self.found.entry(category.to_owned()).or_default();
        if matches_in_category.len() < MAX_SHOWN_LINES {
            matches_in_category.push(found);
        }
    }

    /// Returns the verdict, which is unknown if no log was searched.
    pub fn verdict(self) -> Verdict {
        let quoted = self.found.iter().find(|(_, lines)| lines[0].is_quoted);
        let mut verdict = match quoted {
            Some((category, lines)) => Verdict::invalid(lines[0].describe(category, self.matches)),
            None if self.files == 0 => Verdict::too_little_data("no server log is available"),
            None => Verdict::valid(),
        };
        verdict.witness.log_matches = self.found;
        verdict
            .with("files", self.files)
            .with("lines", self.lines)
            .with("matches", self.matches)
            .with("excused", self.excused)
    }
}

impl LogMatch {
    fn describe(&self, category: &str, count: u64) -> String {
        let Self {
            node,
            file,
            line,
            text,
            ..
        } = self;
        let more = match count {
            1 => String::new(),
            n => format!(" ({n} such lines)"),
        };
        let category = match category {
            "assertion" => "failed assertion",
            "memory" => "memory error",
            "race" => "data race",
            "fatal" => "fatal error",
            "forbidden" => "forbidden message",
            other => other,
        };
        let text = text.trim();
        format!("{node} logged a {category} ({file}:{line}): {text}{more}")
    }
}

/// Discards the rest of the current line.
fn skip_line(log: &mut impl BufRead) -> io::Result<()> {
    loop {
        let available = log.fill_buf()?;
        let end = available.iter().position(|byte| *byte == b'\n');
        let (length, done) = match end {
            Some(at) => (at + 1, true),
            None => (available.len(), available.is_empty()),
        };
        log.consume(length);
        if done {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Validity;

    fn search(patterns: &LogPatterns, log: &[u8]) -> Verdict {
        let mut search = patterns.search();
        search
            .read("n1", "server.log", log, |_, _, _| false)
            .unwrap();
        search.verdict()
    }

    #[test]
    fn a_panic_is_reported_with_its_location() {
        let log = b"starting\nthread 'main' panicked at src/log.rs:7:5:\nindex out of bounds\n";
        let verdict = search(&LogPatterns::standard(), log);
        assert_eq!(
            verdict.reason,
            "n1 logged a panic (server.log:2): thread 'main' panicked at src/log.rs:7:5:"
        );
        assert_eq!(verdict.witness.log_matches["panic"][0].line, 2);
    }

    #[test]
    fn messages_from_other_languages_match_and_ordinary_lines_do_not() {
        let standard = LogPatterns::standard();
        for line in [
            "panic: runtime error: invalid memory address",
            "a.out: x.c:3: main: Assertion `n > 0' failed.",
            "assertion `left == right` failed: terms",
            "Exception in thread \"main\" java.lang.NullPointerException",
            "==7==ERROR: AddressSanitizer: heap-use-after-free",
            "WARNING: DATA RACE",
        ] {
            assert_eq!(
                search(&standard, line.as_bytes()).valid,
                Validity::Invalid,
                "{line}"
            );
        }
        let plain = b"no panic\nelected in term 3\nerror: connection refused\nassertive\n";
        assert_eq!(search(&standard, plain).valid, Validity::Valid);
    }

    #[test]
    fn harmless_lines_are_ignored_and_custom_patterns_match() {
        let patterns = LogPatterns::standard()
            .with("corruption", "checksum mismatch")
            .except("panic: (test)");
        assert_eq!(search(&patterns, b"panic: (test)\n").valid, Validity::Valid);
        let verdict = search(&patterns, b"checksum mismatch\nchecksum mismatch\n");
        assert!(
            verdict.reason.ends_with("(2 such lines)"),
            "{}",
            verdict.reason
        );
        assert!(
            verdict.reason.contains("a corruption"),
            "{}",
            verdict.reason
        );
    }

    #[test]
    fn long_lines_and_invalid_utf8_are_tolerated() {
        let mut log = vec![b'x'; 3 * MAX_LINE_BYTES];
        log.extend(b"\n\xff\xfe\x00\npanicked at the end");
        let verdict = search(&LogPatterns::standard(), &log);
        assert!(verdict.reason.contains("log:3)"), "{}", verdict.reason);
        assert_eq!(verdict.details()["lines"], 3);
    }

    #[test]
    fn the_verdict_is_unknown_without_logs() {
        let patterns = LogPatterns::standard();
        assert_eq!(patterns.search().verdict().valid, Validity::Unknown);
        assert_eq!(search(&patterns, b"").valid, Validity::Valid);
    }
}
