//! Finds secrets in text.
//!
//! Replacing every occurrence of the password `1` or `postgres` would destroy histories, JSON and paths. How boldly a
//! value is replaced therefore depends on how likely it is to occur by chance, which is its [`Shape`], and on how much
//! syntax the text has, which is the [`Scope`].

use super::encodings;
use super::names::url_passwords;
use memchr::memmem::{self, Finder};
use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// A shorter value occurs by chance, even as a whole word.
const MIN_SEARCHED_BYTES: usize = 6;
/// Letters up to this length may be an ordinary word.
const MAX_WORD_BYTES: usize = 20;
/// Letters and punctuation up to this length may be one of shakedown's own names, such as `power-loss`.
const MAX_NAME_BYTES: usize = 12;
/// Minimum length of the start or the end of a secret that is recognized beside an ellipsis.
const MIN_FRAGMENT_BYTES: usize = 6;
/// The same for a start that is also the start of a word.
const MIN_START_BYTES: usize = 3;
/// Maximum length of the quotes, signs and spaces between a label and its value.
const MAX_SEPARATOR_BYTES: usize = 32;
/// What marks the omitted part of a long line.
const ELLIPSES: [&str; 3] = ["...", "[...", "…"];
/// Replaces the password of a URL that has no reference.
const UNKNOWN_PASSWORD: &str = "***";

/// The kind of text that is searched.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// A program or its configuration, which must still work.
    Code,
    /// A record or a page, whose syntax must stay intact.
    Document,
    /// A log, a response or a generated file, which only people read.
    Server,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Shape {
    /// It does not occur by chance, and is replaced everywhere.
    Distinctive,
    /// It is replaced where it is a whole word.
    Word,
    /// It is replaced only after the name of its setting, or in a URL.
    Common,
}

impl Shape {
    fn from_value(value: &str) -> Self {
        let unit = value.trim_start_matches(|c: char| c.is_ascii_digit() || ".:".contains(c));
        let is_number = unit.len() <= "MiB".len() && unit.chars().all(|c| c.is_ascii_alphabetic());
        let is_word =
            value.len() <= MAX_WORD_BYTES && value.chars().skip(1).all(|c| c.is_ascii_lowercase());
        let is_name = value.len() <= MAX_NAME_BYTES
            && value
                .chars()
                .all(|c| c.is_ascii_alphabetic() || "-_. ".contains(c));
        if value.len() < MIN_SEARCHED_BYTES {
            Self::Common
        } else if is_word || is_name || is_number && value.len() <= MAX_WORD_BYTES {
            Self::Word
        } else {
            Self::Distinctive
        }
    }
}

pub(super) struct Secret {
    variable: String,
    value: String,
    shape: Shape,
    /// The settings that have it as their value.
    settings: BTreeSet<String>,
    /// Its forms, grouped by their first bytes. Each group takes one pass over a text.
    forms: Vec<(Finder<'static>, Vec<String>)>,
}

/// An occurrence of a secret.
struct Found<'s> {
    range: Range<usize>,
    variable: Option<&'s str>,
}

impl Secret {
    pub fn new(variable: &str, value: &str) -> Self {
        Self {
            variable: variable.to_owned(),
            value: value.to_owned(),
            shape: Shape::from_value(value),
            settings: BTreeSet::new(),
            forms: Vec::new(),
        }
    }

    fn list_forms(&mut self) {
        let mut forms = encodings::escaped(&self.value);
        forms.extend(encodings::base64(&self.value));
        // A server may log one line of a key, or the password of a URL.
        let passwords = url_passwords(self.value.as_bytes()).into_iter();
        let parts = passwords
            .map(|range| &self.value[range])
            .chain(self.value.lines());
        for part in parts.map(str::trim).filter(|part| *part != self.value) {
            if Shape::from_value(part) == Shape::Distinctive {
                forms.extend(encodings::escaped(part));
            }
        }
        let mut groups: BTreeMap<Vec<u8>, Vec<String>> = BTreeMap::new();
        for form in forms.into_iter().filter(|form| !form.is_empty()) {
            let start = &form.as_bytes()[..form.len().min(MIN_FRAGMENT_BYTES)];
            groups.entry(start.to_vec()).or_default().push(form);
        }
        let with_finder = |(start, forms): (Vec<u8>, _)| (Finder::new(&start).into_owned(), forms);
        self.forms = groups.into_iter().map(with_finder).collect();
    }

    fn all_forms(&self) -> impl Iterator<Item = &[u8]> {
        self.forms
            .iter()
            .flat_map(|(_, forms)| forms)
            .map(String::as_bytes)
    }

    /// Returns the occurrences that its shape allows to replace wherever they are.
    fn occurrences(&self, text: &[u8], scope: Scope) -> Vec<Range<usize>> {
        let is_distinctive = match (self.shape, scope) {
            (Shape::Common, _) | (Shape::Word, Scope::Code) => return Vec::new(),
            (shape, _) => shape == Shape::Distinctive,
        };
        let mut found = Vec::new();
        for (finder, forms) in &self.forms {
            let mut from = 0;
            while let Some(start) = finder.find(&text[from..]).map(|at| from + at) {
                from = start + 1;
                for form in forms.iter().map(String::as_bytes) {
                    let pairs = form.iter().zip(&text[start..]);
                    let end = start + pairs.take_while(|(a, b)| a == b).count();
                    let is_whole = end - start == form.len();
                    let is_cut = ELLIPSES
                        .iter()
                        .any(|mark| text[end..].starts_with(mark.as_bytes()));
                    // Base64 of a word is no word.
                    let is_encoded = form.len() > self.value.len();
                    let is_found = if is_distinctive || is_encoded {
                        is_whole || is_cut
                    } else {
                        is_whole && self.stands_alone(text, start..end, scope)
                    };
                    found.extend(is_found.then_some(start..end));
                }
            }
        }
        if is_distinctive {
            found.extend(self.short_starts_before_ellipses(text));
            found.extend(self.ends_after_ellipses(text));
        }
        found
    }

    /// Returns whether an occurrence is a whole word. In a document, it must also be in a sentence or an assignment, and
    /// no number, because anything else may be syntax.
    fn stands_alone(&self, text: &[u8], range: Range<usize>, scope: Scope) -> bool {
        let before = text[..range.start].last();
        let is_word = !before.is_some_and(is_in_word) && ends_word(text, range.end);
        let is_in_sentence = matches!(before, Some(b' ' | b'='))
            && !text[..range.start].ends_with(b"  ")
            && !self.value.starts_with(|c: char| c.is_ascii_digit());
        is_word && (scope == Scope::Server || is_in_sentence)
    }

    /// Returns the words before an ellipsis that are too short a start of it for its finders.
    fn short_starts_before_ellipses(&self, text: &[u8]) -> Vec<Range<usize>> {
        let start_before = |end: usize| {
            let ranges = (MIN_START_BYTES..MIN_FRAGMENT_BYTES)
                .filter_map(|length| Some(end.checked_sub(length)?..end));
            let mut words =
                ranges.filter(|range| !text[..range.start].last().is_some_and(is_in_word));
            words.rfind(|range| {
                self.all_forms()
                    .any(|form| form.starts_with(&text[range.clone()]))
            })
        };
        memmem::find_iter(text, "...")
            .filter_map(start_before)
            .collect()
    }

    /// Returns the ends of it that remain of abbreviated lines.
    fn ends_after_ellipses(&self, text: &[u8]) -> Vec<Range<usize>> {
        let end_at = |start: usize| {
            let ends = self
                .all_forms()
                .flat_map(|form| (1..form.len()).map(move |at| &form[at..]));
            let ends = ends
                .filter(|end| end.len() >= MIN_FRAGMENT_BYTES && text[start..].starts_with(end));
            Some(start..start + ends.map(<[u8]>::len).max()?)
        };
        let starts = memmem::find_iter(text, "...]").map(|at| at + "...]".len());
        starts.filter_map(end_at).collect()
    }

    /// Returns the occurrences that follow a label, as in `password=1`.
    fn occurrences_after(&self, label: &str, text: &[u8], scope: Scope) -> Vec<Range<usize>> {
        let mut found = Vec::new();
        for at in memmem::find_iter(text, label) {
            if text[..at].last().is_some_and(u8::is_ascii_alphanumeric) {
                continue;
            }
            let label_end = at + label.len();
            let mut start = label_end;
            while start - label_end < MAX_SEPARATOR_BYTES {
                start += match &text[start..] {
                    rest if rest.starts_with(b"&quot;") => "&quot;".len(),
                    [byte, ..] if b" \t=:,\"'\\".contains(byte) => 1,
                    _ => break,
                };
                if scope == Scope::Server || is_assignment(&text[label_end..start]) {
                    let forms = self
                        .all_forms()
                        .filter(|form| text[start..].starts_with(form));
                    let ranges = forms.map(|form| start..start + form.len());
                    found.extend(ranges.filter(|range| ends_word(text, range.end)));
                }
            }
        }
        found
    }
}

fn is_in_word(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || *byte == b'_'
}

fn ends_word(text: &[u8], end: usize) -> bool {
    let is_decimal_point = matches!(text[end..], [b'.', b'0'..=b'9', ..]);
    !text.get(end).is_some_and(is_in_word) && !is_decimal_point
}

/// Returns whether a separator assigns a text to the name before it. A number in JSON cannot become a reference.
fn is_assignment(separator: &[u8]) -> bool {
    let is_json_number = separator.starts_with(b"\":") && !separator.ends_with(b"\"");
    let assigns = separator.contains(&b'=') || separator.contains(&b':');
    assigns && !is_json_number && !separator.contains(&b',')
}

/// A set of secrets.
pub(super) struct Secrets {
    secrets: Vec<Secret>,
    /// For each setting, the further words that precede its value.
    labels: BTreeMap<String, BTreeSet<String>>,
    /// Names and paths that must stay intact.
    public: BTreeSet<String>,
}

impl Secrets {
    pub const fn new() -> Self {
        Self {
            secrets: Vec::new(),
            labels: BTreeMap::new(),
            public: BTreeSet::new(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.secrets.is_empty()
    }

    pub fn value(&self, variable: &str) -> Option<&str> {
        let secret = self
            .secrets
            .iter()
            .find(|secret| secret.variable == variable)?;
        Some(&secret.value)
    }

    /// Adds a secret, unless its variable is known, and records the setting that it belongs to.
    pub fn add(&mut self, mut secret: Secret, setting: Option<&str>) {
        let setting = setting.map(str::to_owned);
        if let Some(known) = self
            .secrets
            .iter_mut()
            .find(|known| known.variable == secret.variable)
        {
            return known.settings.extend(setting);
        }
        if self.public.iter().any(|text| text.contains(&secret.value)) {
            secret.shape = Shape::Common;
        }
        secret.settings.extend(setting);
        secret.list_forms();
        self.secrets.push(secret);
    }

    pub fn add_labels(&mut self, setting: &str, labels: impl IntoIterator<Item = String>) {
        self.labels
            .entry(setting.to_owned())
            .or_default()
            .extend(labels);
    }

    pub fn keep_public(&mut self, text: &str) {
        for secret in self
            .secrets
            .iter_mut()
            .filter(|secret| text.contains(&secret.value))
        {
            secret.shape = Shape::Common;
        }
        self.public.insert(text.to_owned());
    }

    /// Returns the occurrences of all secrets, in order and without overlaps.
    fn find(&self, text: &[u8], scope: Scope) -> Vec<Found<'_>> {
        let (mut labelled, mut others) = (Vec::new(), Vec::new());
        for secret in &self.secrets {
            let variable = Some(secret.variable.as_str());
            let found = |range| Found { range, variable };
            for setting in &secret.settings {
                let further = self.labels.get(setting).filter(|_| scope == Scope::Server);
                for label in further.into_iter().flatten().chain([setting]) {
                    labelled.extend(
                        secret
                            .occurrences_after(label, text, scope)
                            .into_iter()
                            .map(found),
                    );
                }
            }
            others.extend(secret.occurrences(text, scope).into_iter().map(found));
        }
        let in_urls = url_passwords(text).into_iter().map(|range| {
            let is_it =
                |secret: &&Secret| secret.all_forms().any(|form| *form == text[range.clone()]);
            let variable = self
                .secrets
                .iter()
                .find(is_it)
                .map(|secret| secret.variable.as_str());
            Found { range, variable }
        });
        // The sort is stable, so of two secrets with one value, a label chooses that of its setting.
        let mut all = Vec::from_iter(labelled.into_iter().chain(others).chain(in_urls));
        all.sort_by_key(|found| (found.range.start, Reverse(found.range.end)));
        let mut merged: Vec<Found<'_>> = Vec::new();
        for found in all {
            match merged.last_mut() {
                Some(last) if found.range.start < last.range.end => {
                    last.range.end = last.range.end.max(found.range.end);
                }
                _ => merged.push(found),
            }
        }
        merged
    }

    /// Returns whether a text has one of the secrets. The password of another URL does not count.
    pub fn occurs_in(&self, text: &[u8], scope: Scope) -> bool {
        self.find(text, scope)
            .iter()
            .any(|found| found.variable.is_some())
    }

    /// Replaces each secret by its reference.
    pub fn replace<'t>(&self, text: &'t [u8], scope: Scope) -> Cow<'t, [u8]> {
        let all = self.find(text, scope);
        if all.is_empty() {
            return text.into();
        }
        let (mut replaced, mut copied) = (Vec::with_capacity(text.len()), 0);
        for Found { range, variable } in all {
            let reference = variable.map_or(UNKNOWN_PASSWORD.into(), |name| format!("${name}"));
            replaced.extend_from_slice(&text[copied..range.start]);
            replaced.extend_from_slice(reference.as_bytes());
            copied = range.end;
        }
        replaced.extend_from_slice(&text[copied..]);
        replaced.into()
    }

    /// Overwrites each secret, and returns whether there was one. Lines keep their numbers.
    pub fn mask(&self, text: &mut [u8], scope: Scope) -> bool {
        let all = self.find(text, scope);
        for found in &all {
            for byte in text[found.range.clone()]
                .iter_mut()
                .filter(|byte| **byte != b'\n')
            {
                *byte = b'*';
            }
        }
        !all.is_empty()
    }
}
