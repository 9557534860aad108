//! What a checker says, and how much time and memory it may use to say it.

use crate::explain::sequential::Sequential;
use crate::{Event, History, Key, Op, Ret};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::HashSet;
use std::fmt;
use std::time::{Duration, Instant};

/// Three-valued; ordered so that the worst is the greatest: `max` combines verdicts.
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

/// A judgement with its reason.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Verdict {
    pub valid: Validity,
    /// One sentence: what was violated, by which operations; or why it is unknown. Empty when valid.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// Figures and evidence of this checker, flattened into its entry in `results.json`.
    #[serde(flatten)]
    pub details: serde_json::Map<String, serde_json::Value>,
}

/// Limits of one check. When either runs out, the verdict is unknown with the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    pub time: Duration,
    /// Bytes that the checker may hold in its own search structures.
    pub memory: usize,
}

/// Judges a history.
pub trait Checker: Send + Sync {
    /// Kebab-case; the key under `checks` in `results.json`.
    fn name(&self) -> &'static str;
    fn check(&self, history: &History, budget: Budget) -> Verdict;

    /// Whether operations like this one count for the verdict. A history is not called valid while there are
    /// some that nobody looks at: see [`check_all`](crate::check_all).
    fn looks_at(&self, _op: &Op, _ret: Option<&Ret>) -> bool {
        true
    }

    /// Objects that it takes for something else than it judges: it looks at none of their operations.
    fn passes_over<'h>(&self, _history: &'h History) -> HashSet<&'h Key> {
        HashSet::new()
    }

    /// Whether a violation may rest on the order in time between processes. Where a history tells nothing
    /// of that ([`History::sessions_only`]), such a violation proves nothing.
    fn compares_processes_in_time(&self) -> bool {
        true
    }

    /// The validity alone. Shrinking asks for it thousands of times; checkers whose reasons take long
    /// to find say it here without them.
    fn decide(&self, history: &History, budget: Budget) -> Validity {
        self.check(history, budget).valid
    }

    /// For checkers that look for a legal order of the operations: the object that they are held
    /// against, so that a violation can be verified and drawn.
    fn object(&self) -> Option<&dyn Sequential> {
        None
    }

    /// For checkers that can judge a history while it is recorded: such a judgement, within this budget of
    /// time spent and memory held.
    fn watch(&self, _budget: Budget) -> Option<Box<dyn Watch>> {
        None
    }
}

/// A judgement that goes on while its history is recorded.
pub trait Watch: Send {
    /// Takes in the next event, in the order of the history.
    fn observe(&mut self, event: &Event);

    /// The verdict, if it is certain before the end: a violation, or that a limit was met.
    fn early(&self) -> Option<&Verdict>;

    /// The verdict on all that was taken in.
    fn finish(self: Box<Self>) -> Verdict;
}

impl Budget {
    pub(crate) const UNLIMITED: Self = Self {
        time: Duration::MAX,
        memory: usize::MAX,
    };

    /// When it ends, if it began at `started`. One too long for the clock is no limit.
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

    /// Shortens texts of users wherever they stand in it: a value may have megabytes. The history has all of it.
    pub fn shorten(&mut self) {
        shorten(&mut self.reason, SENTENCE_MAX);
        for (name, detail) in &mut self.details {
            shorten_all(name, detail);
        }
    }

    /// Adds a figure or a piece of evidence.
    pub fn with(mut self, name: &str, value: impl Into<serde_json::Value>) -> Self {
        self.details.insert(name.to_owned(), value.into());
        self
    }
}

/// Characters of a sentence, and of what stands beside an operation in a picture.
const SENTENCE_MAX: usize = 1_000;
const LABEL_MAX: usize = 80;

fn shorten(text: &mut String, most: usize) {
    if let Cow::Owned(short) = shakedown_text::shown::short(text, most) {
        *text = short;
    }
}

fn shorten_all(name: &str, detail: &mut serde_json::Value) {
    match (name, detail) {
        // A file to be judged again is whole or not there.
        ("history", _) => {}
        ("label", serde_json::Value::String(text)) => shorten(text, LABEL_MAX),
        (_, serde_json::Value::String(text)) => shorten(text, SENTENCE_MAX),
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
    fn what_users_wrote_is_shortened_and_a_history_is_not() {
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
