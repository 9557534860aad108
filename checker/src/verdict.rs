//! The [`Checker`] trait, its [`Verdict`], and the [`Budget`] that limits a check.

use crate::explain::sequential::Sequential;
use crate::{Event, History, Key, Op, Ret};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::HashSet;
use std::fmt;
use std::time::{Duration, Instant};

/// The outcome of a check. Variants are ordered from best to worst, so `max` combines verdicts.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Validity {
    Valid,
    #[default]
    Unknown,
    Invalid,
}

/// The result of a check, with its reason and supporting details.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Verdict {
    pub valid: Validity,
    /// One sentence that describes the violation and its operations, or why the verdict is unknown. Empty if valid.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// The checker's metrics and evidence, flattened into its entry in `results.json`.
    #[serde(flatten)]
    pub details: serde_json::Map<String, serde_json::Value>,
}

/// The resource limits of one check. If either is exceeded, the verdict is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    pub time: Duration,
    /// Maximum number of bytes for the checker's own data structures.
    pub memory: usize,
}

/// Checks a property of a history.
pub trait Checker: Send + Sync {
    /// Returns the checker's kebab-case name, which is its key under `checks` in `results.json`.
    fn name(&self) -> &'static str;
    fn check(&self, history: &History, budget: Budget) -> Verdict;

    /// Returns whether the checker covers this operation. A history is not reported as valid if it has operations that
    /// no checker covers; see [`check_all`](crate::check_all).
    fn looks_at(&self, _op: &Op, _ret: Option<&Ret>) -> bool {
        true
    }

    /// Returns the keys that the checker ignores because their objects have another type. It covers none of their
    /// operations.
    fn passes_over<'h>(&self, _history: &'h History) -> HashSet<&'h Key> {
        HashSet::new()
    }

    /// Returns whether a violation may depend on the real-time order between processes. Such a violation proves nothing
    /// in a history that lacks this order ([`History::sessions_only`]).
    fn compares_processes_in_time(&self) -> bool {
        true
    }

    /// Returns only the validity. Shrinking calls this thousands of times, so checkers whose reasons are expensive to
    /// compute should override it.
    fn decide(&self, history: &History, budget: Budget) -> Validity {
        self.check(history, budget).valid
    }

    /// Returns the sequential specification, if the checker searches for a legal order. It is used to verify and draw
    /// violations.
    fn object(&self) -> Option<&dyn Sequential> {
        None
    }

    /// Returns an online checker with the given budget, if this checker can check a history while it is being recorded.
    fn watch(&self, _budget: Budget) -> Option<Box<dyn OnlineChecker>> {
        None
    }
}

/// An online checker, which checks a history while it is being recorded.
pub trait OnlineChecker: Send {
    /// Processes the next event. Events must arrive in history order.
    fn observe(&mut self, event: &Event);

    /// Returns the verdict if it is already final, because a violation was found or a limit was reached.
    fn early(&self) -> Option<&Verdict>;

    /// Returns the verdict for all events observed.
    fn finish(self: Box<Self>) -> Verdict;
}

impl Budget {
    pub(crate) const UNLIMITED: Self = Self {
        time: Duration::MAX,
        memory: usize::MAX,
    };

    /// Returns the deadline for a check that began at `started`, capped at one year to avoid overflow.
    pub(crate) fn deadline(self, started: Instant) -> Instant {
        let year = Duration::from_secs(365 * 24 * 3600);
        started + self.time.min(year)
    }
}

impl Default for Budget {
    fn default() -> Self {
        Self {
            time: Duration::from_secs(60),
            memory: 2 << 30,
        }
    }
}

impl fmt::Display for Validity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Validity::Valid => "valid",
            Validity::Unknown => "unknown",
            Validity::Invalid => "invalid",
        })
    }
}

impl Verdict {
    fn new(valid: Validity, reason: String) -> Self {
        Self {
            valid,
            reason,
            details: Default::default(),
        }
    }

    pub fn valid() -> Self {
        Self::new(Validity::Valid, String::new())
    }

    pub fn unknown(reason: impl Into<String>) -> Self {
        Self::new(Validity::Unknown, reason.into())
    }

    pub fn invalid(reason: impl Into<String>) -> Self {
        Self::new(Validity::Invalid, reason.into())
    }

    /// Truncates long strings in the reason and details, since a value may be megabytes long. The history keeps the
    /// full values.
    pub fn shorten(&mut self) {
        shorten(&mut self.reason, MAX_SENTENCE_CHARS);
        for (name, detail) in &mut self.details {
            shorten_all(name, detail);
        }
    }

    /// Adds a metric or a piece of evidence to the details.
    pub fn with(mut self, name: &str, value: impl Into<serde_json::Value>) -> Self {
        self.details.insert(name.to_owned(), value.into());
        self
    }
}

/// Maximum number of characters in a sentence.
const MAX_SENTENCE_CHARS: usize = 1_000;
/// Maximum number of characters in an operation's label in a diagram.
const MAX_LABEL_CHARS: usize = 80;

fn shorten(text: &mut String, max_chars: usize) {
    if let Cow::Owned(short) = shakedown_text::shown::abbreviate(text, max_chars) {
        *text = short;
    }
}

fn shorten_all(name: &str, detail: &mut serde_json::Value) {
    match (name, detail) {
        // An embedded history file is useless if truncated.
        ("history", _) => {}
        ("label", serde_json::Value::String(text)) => shorten(text, MAX_LABEL_CHARS),
        (_, serde_json::Value::String(text)) => shorten(text, MAX_SENTENCE_CHARS),
        (_, serde_json::Value::Array(items)) => {
            items.iter_mut().for_each(|item| shorten_all(name, item));
        }
        (_, serde_json::Value::Object(fields)) => {
            fields
                .iter_mut()
                .for_each(|(name, field)| shorten_all(name, field));
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn long_strings_are_shortened_except_for_the_history() {
        let long = "x".repeat(10_000);
        let mut verdict = Verdict::invalid(format!("process 1 read {long}"))
            .with("possible", json!([long]))
            .with(
                "explanation",
                json!({"operations": [{"label": long}], "history": long}),
            );
        verdict.shorten();
        assert!(verdict.reason.starts_with("process 1 read x") && verdict.reason.len() < 1_100);
        assert!(verdict.details["possible"][0].as_str().unwrap().len() < 1_100);
        let explanation = &verdict.details["explanation"];
        assert!(
            explanation["operations"][0]["label"]
                .as_str()
                .unwrap()
                .len()
                < 150
        );
        assert_eq!(explanation["history"], json!(long));
    }
}
