//! Turns the variables and the secrets of a Compose project into settings, so that the description has none of their values.
//!
//! During the translation, one character of Unicode's private use area stands for each such value.

use super::service::{Mount, Service};
use super::value::put;
use itertools::Itertools;
use serde_yaml::{Mapping, Value};
use std::cell::RefCell;
use text::secrets::{is_secret_name, is_secret_setting, is_secret_variable, url_passwords};

const MARKERS: std::ops::RangeInclusive<char> = '\u{f0000}'..='\u{ffffd}';
/// A number of up to this many digits is a port, a count or an id, which the translation has to understand.
const MAX_PLAIN_DIGITS: usize = 5;

/// The values that are kept out of the description.
#[derive(Default)]
pub struct Withheld(RefCell<Vec<Variable>>);

struct Variable {
    name: String,
    value: String,
}

impl Withheld {
    /// Returns the marker for a value. The variable that will supply it is named after `name`.
    pub fn marker(&self, name: &str, value: &str) -> String {
        let name = name
            .trim_start_matches('-')
            .replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        let mut all = self.0.borrow_mut();
        let numbered = (2..).map(|number| format!("{name}_{number}"));
        let is_free = |name: &String| {
            all.iter()
                .all(|other| other.name != *name || other.value == value)
        };
        let name = [name.clone()]
            .into_iter()
            .chain(numbered)
            .find(is_free)
            .unwrap_or_default();
        let index = all
            .iter()
            .position(|other| other.name == name)
            .unwrap_or(all.len());
        if index == all.len() {
            all.push(Variable {
                name,
                value: value.to_owned(),
            });
        }
        char::from_u32(*MARKERS.start() as u32 + index as u32)
            .unwrap_or(char::REPLACEMENT_CHARACTER)
            .into()
    }

    /// Returns the marker for the value of a variable, or the value itself if it is harmless.
    pub fn variable(&self, name: &str, value: &str) -> String {
        let is_number =
            value.len() <= MAX_PLAIN_DIGITS && value.bytes().all(|byte| byte.is_ascii_digit());
        let is_secret =
            is_secret_setting(name, value) || is_secret_variable(name, value) && !is_number;
        if is_secret && !value.contains(is_marker) {
            self.marker(name, value)
        } else {
            value.to_owned()
        }
    }

    /// Like [`Self::variable`], for an entry of a private env file, which may contain markers already.
    pub fn private_entry(&self, name: &str, value: &str) -> String {
        if value.chars().all(is_marker) {
            return value.to_owned();
        }
        self.variable(
            name,
            &self.replace_markers(value, &mut |variable| variable.value.clone()),
        )
    }

    /// Returns the marker for a value whose name is that of a secret, or else the value.
    pub fn if_named_secret(&self, name: &str, value: &str) -> String {
        // `$$NAME` in the Compose file is for a shell in the container.
        if is_secret_setting(name, value) && !value.contains(is_marker) && !value.starts_with('$') {
            self.marker(&name.to_uppercase(), value)
        } else {
            value.to_owned()
        }
    }

    /// Withholds the secrets that are written in the Compose file itself.
    pub fn take_from(&self, service: &mut Service) {
        for (name, value) in &mut service.environment {
            *value = self.text(&self.if_named_secret(name, value));
        }
        let mut previous = String::new();
        for word in service
            .entrypoint
            .iter_mut()
            .chain(&mut service.command)
            .flatten()
        {
            let withheld = self.text(&self.argument(&previous, word));
            previous = std::mem::replace(word, withheld);
        }
        for mount in service.mounts.values_mut() {
            if let Mount::Inline { content, .. } = mount {
                *content = self.text(content);
            }
        }
        // A note quotes it, and it may have a password after any option.
        if let Some(check) = &mut service.health_check {
            *check = self.text(check);
            for (marker, variable) in MARKERS.zip(self.0.borrow().iter()) {
                if is_secret_name(&variable.name) {
                    *check = check.replace(&variable.value, &marker.to_string());
                }
            }
        }
    }

    /// Withholds an argument that is the value of a secret option, as in `--password x` and `--password=x`.
    fn argument(&self, previous: &str, word: &str) -> String {
        let is_option = |word: &str| word.starts_with('-') && !word.contains([' ', '=']);
        match word.split_once('=') {
            _ if is_option(previous) && is_secret_name(previous) && !word.starts_with('-') => {
                self.if_named_secret(previous, word)
            }
            Some((name, value)) if is_option(name) => {
                format!("{name}={}", self.if_named_secret(name, value))
            }
            _ => word.to_owned(),
        }
    }

    /// Withholds the passwords of URLs, and the values that a script or a configuration file gives to a secret name.
    fn text(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for range in url_passwords(text.as_bytes()).into_iter().rev() {
            let marker = self.if_named_secret("URL_PASSWORD", &text[range.clone()]);
            text.replace_range(range, &marker);
        }
        text.split_inclusive('\n')
            .map(|line| self.line(line))
            .collect()
    }

    fn line(&self, line: &str) -> String {
        let is_name = |word: &str| {
            word.chars()
                .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
        };
        let is_separator = |c: char| c.is_whitespace() || "=:".contains(c);
        let (mut withheld, mut rest) = (String::new(), line);
        while let Some((name, after)) = rest.split_once(is_separator) {
            let value = after.trim_start_matches(is_separator);
            let separator = &rest[name.len()..rest.len() - value.len()];
            let is_first = withheld.trim().is_empty();
            let assigns = name.starts_with('-')
                || is_first
                || separator.contains('=')
                || separator.contains(": ");
            withheld.extend([name, separator]);
            rest = value;
            let name = name.trim_matches(['"', '\'', '{']);
            if assigns && is_name(name) && is_secret_name(name) && !value.starts_with('-') {
                let (quote, value, after) = split_value(value);
                withheld.extend([quote, &self.if_named_secret(name, value)]);
                rest = after;
            }
        }
        withheld + rest
    }

    /// Returns the values, in which the servers may be named.
    pub fn values(&self) -> Vec<String> {
        self.0
            .borrow()
            .iter()
            .map(|variable| variable.value.clone())
            .collect()
    }

    /// Replaces the markers in a note by `${NAME}`.
    pub fn name_in(&self, note: &str) -> String {
        self.replace_markers(note, &mut |variable| format!("${{{}}}", variable.name))
    }

    fn replace_markers(
        &self,
        text: &str,
        replacement: &mut dyn FnMut(&Variable) -> String,
    ) -> String {
        let all = self.0.borrow();
        let index = |c: char| (c as usize).checked_sub(*MARKERS.start() as usize);
        let replace = |c: char| {
            index(c)
                .and_then(|at| all.get(at))
                .map_or(c.to_string(), &mut *replacement)
        };
        text.chars().map(replace).collect()
    }

    /// Replaces the markers in the templates of a description by placeholders, and returns the settings that they need.
    pub fn insert_settings(&self, description: &mut Mapping, notes: &mut Vec<String>) -> Mapping {
        let (mut settings, mut names, mut with_spaces) = (Mapping::new(), Vec::new(), Vec::new());
        let mut placeholder = |Variable { name, value }: &Variable| {
            let mut setting = Mapping::new();
            put(&mut setting, "default", format!("${name}"));
            put(&mut setting, "variable", name.as_str());
            put(&mut setting, "help", format!("the value of {name}"));
            put(&mut settings, name, setting);
            names.push(name.clone());
            with_spaces.extend(value.trim().contains(' ').then(|| name.clone()));
            format!("{{set.{name}}}")
        };
        let mut pending = Vec::from_iter(description.values_mut());
        while let Some(value) = pending.pop() {
            match value {
                Value::String(text) => *text = self.replace_markers(text, &mut placeholder),
                Value::Sequence(items) => pending.extend(items),
                Value::Mapping(fields) => pending.extend(fields.values_mut()),
                _ => {}
            }
        }
        for (names, note) in [
            (
                names,
                "the description takes these values from environment variables, so export them before a run",
            ),
            (
                with_spaces,
                "these values have spaces, but do not split an argument of a command",
            ),
        ] {
            if !names.is_empty() {
                notes.push(format!(
                    "{note}: {}",
                    names.iter().sorted().dedup().join(", ")
                ));
            }
        }
        settings
    }
}

pub fn is_marker(c: char) -> bool {
    MARKERS.contains(&c)
}

/// Splits a text into an opening quote, the value at its start, and the rest.
fn split_value(text: &str) -> (&str, &str, &str) {
    let (quote, text) = text.split_at(usize::from(text.starts_with(['"', '\''])));
    let end = match quote {
        "" => text.find(|c: char| c.is_whitespace() || ";,\"'".contains(c)),
        quote => text.find(quote),
    };
    let (value, rest) = text.split_at(end.unwrap_or(text.trim_end().len()));
    (quote, value, rest)
}
