//! The secrets of a description: which settings have one, and a copy of its text that has none.
//!
//! Settings hold references (see [`text::secrets`]) everywhere but in a running [`super::Described`]. A value from the
//! `variable` of a setting has the reference `$VARIABLE`, so that it is supplied again in the way it was.

use super::description::{Description, Setting};
use super::programs;
use super::template::Template;
use crate::{Error, Result};
use serde_yaml::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use text::secrets::{self, Missing};

/// A shorter word before a placeholder, such as `-p`, would match too much.
const MIN_LABEL_CHARS: usize = 3;

/// Returns the value of a setting with references in place of its secrets. `declared` is `None` for a store without a description.
pub fn conceal_setting(name: &str, declared: Option<&Setting>, value: &str) -> String {
    conceal_as(name, name, declared, value)
}

fn conceal_as(stem: &str, name: &str, declared: Option<&Setting>, value: &str) -> String {
    if declared.is_some_and(|setting| setting.refers_to_variable(value)) {
        return value.to_owned();
    }
    let is_secret = match declared {
        Some(setting) => setting.is_secret(name, value),
        None => secrets::is_secret_setting(name, value),
    };
    if is_secret && secrets::references(value).next().is_none() {
        secrets::conceal(stem, name, value)
    } else {
        secrets::conceal_parts(stem, value)
    }
}

/// Returns settings with values in place of their references. An error says what to supply.
pub(crate) fn reveal_settings(
    description: Option<&Description>,
    settings: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>> {
    let reveal = |(name, value): (&String, &String)| {
        let declared = description.and_then(|store| store.settings.get(name));
        let revealed = reveal_setting(name, declared, value);
        let revealed =
            revealed.map_err(|missing| Error::Setting(format!("setting `{name}`: {missing}")))?;
        Ok((name.clone(), revealed))
    };
    settings.iter().map(reveal).collect()
}

/// Returns the value of a setting without references.
pub fn reveal_setting(
    name: &str,
    declared: Option<&Setting>,
    value: &str,
) -> std::result::Result<String, Missing> {
    if !declared.is_some_and(|setting| setting.refers_to_variable(value)) {
        return secrets::reveal(Some(name), value);
    }
    let variable = value[1..].to_owned();
    let value = secrets::from_environment(&variable);
    value
        .inspect(|value| secrets::remember_variable(&variable, Some(name), value))
        .ok_or(Missing { variable })
}

impl Setting {
    /// Returns whether a value is the reference to the setting's `variable`.
    pub fn refers_to_variable(&self, value: &str) -> bool {
        self.variable.is_some() && value.strip_prefix('$') == self.variable.as_deref()
    }

    /// Returns whether a value is a secret wherever it comes from.
    fn is_secret(&self, name: &str, value: &str) -> bool {
        let mut names = self.variable.as_deref().into_iter().chain([name]);
        match self.secret {
            Some(is_marked) => is_marked && !value.is_empty(),
            None => {
                self.is_free_text() && names.any(|name| secrets::is_secret_setting(name, value))
            }
        }
    }

    /// Returns whether this value of its `variable` is a secret. A number or one of the listed choices is none.
    pub fn is_secret_from_variable(&self, name: &str, value: &str) -> bool {
        let mut names = self.variable.as_deref().into_iter().chain([name]);
        let is_secret_by_origin = self.variable.is_some()
            && self.secret.is_none()
            && self.is_free_text()
            && names.all(|name| secrets::is_secret_variable(name, value));
        is_secret_by_origin || self.is_secret(name, value)
    }

    /// Returns the value of its `variable`, or else `default`, with references in place of secrets.
    pub(super) fn concealed_default(&self, name: &str, default: &str) -> String {
        let variable = self.variable.as_deref().unwrap_or_default();
        let default = self.conceal_default(name, default);
        match self.variable.as_deref().and_then(secrets::from_environment) {
            Some(value) if self.is_secret_from_variable(name, &value) => {
                secrets::remember_variable(variable, Some(name), &value);
                format!("${variable}")
            }
            Some(value) => secrets::conceal_parts(variable, &value),
            None => default,
        }
    }

    /// A default has a variable of its own, so that it never stands in for a value that a run was given.
    fn conceal_default(&self, name: &str, default: &str) -> String {
        conceal_as(&format!("default_{name}"), name, Some(self), default)
    }
}

impl Description {
    /// Replaces the secrets among the chosen settings by references, and adds one for each secret that comes from a
    /// `variable`. A run that is repeated without it is then refused, and does not fall back to the default.
    pub fn conceal_settings(&self, chosen: &mut BTreeMap<String, String>) {
        for (name, value) in chosen.iter_mut() {
            *value = conceal_setting(name, self.settings.get(name), value);
        }
        for (name, setting) in &self.settings {
            if setting.refers_to_variable(&setting.default_text) {
                chosen
                    .entry(name.clone())
                    .or_insert(setting.default_text.clone());
            }
            if chosen
                .get(name)
                .unwrap_or(&setting.default_text)
                .contains('$')
            {
                secrets::add_labels(name, self.labels(name));
            }
        }
    }

    /// Like [`Self::resolve_settings`], with the values of the secrets.
    pub(super) fn revealed_settings(
        &self,
        chosen: &BTreeMap<String, String>,
    ) -> Result<BTreeMap<String, String>> {
        self.resolve_settings(&reveal_settings(
            Some(self),
            &self.resolve_settings(chosen)?,
        )?)
    }

    /// Returns the words that precede the placeholder of a setting.
    fn labels(&self, setting: &str) -> Vec<String> {
        let placeholder = format!("{{set.{setting}}}");
        let label_before = |(at, _)| {
            let before = self.text[..at].trim_end_matches([' ', '=', ':', ',', '"', '\'']);
            // In a quoted YAML string, a line begins after `\n`.
            let before = before.rsplit("\\n").next()?;
            let word = before
                .rsplit(|c: char| !c.is_ascii_alphanumeric() && c != '_')
                .next()?;
            (word.len() >= MIN_LABEL_CHARS).then(|| word.to_owned())
        };
        self.text
            .match_indices(&placeholder)
            .filter_map(label_before)
            .collect()
    }

    /// Returns the secrets that its templates refer to, and that have not been supplied.
    pub fn missing_secrets(&self) -> Vec<Missing> {
        let variables = self.secret_variables().into_iter();
        variables
            .filter_map(|name| secrets::reveal(None, &format!("${name}")).err())
            .collect()
    }

    /// Returns the variables that the references in its templates name.
    pub fn secret_variables(&self) -> Vec<String> {
        if secrets::references(&self.text).next().is_none() {
            return Vec::new();
        }
        let mut fields: serde_yaml::Mapping =
            text::yaml::parse(&self.text, &self.system).unwrap_or_default();
        // A setting may be given another value, and the other fields are not used.
        fields.retain(|name, _| !matches!(name.as_str(), Some("settings" | "defaults" | "about")));
        let text = serde_yaml::to_string(&fields).unwrap_or_default();
        secrets::references(&text).map(str::to_owned).collect()
    }

    /// Returns its text with references in place of secrets. If it has any, its comments are lost.
    pub fn shareable_text(&self) -> String {
        // The shipped descriptions are public.
        if super::shipped::find(&self.system).is_some_and(|shipped| shipped.text == self.text) {
            return self.text.clone();
        }
        let original: Value = text::yaml::parse(&self.text, &self.system).unwrap_or_default();
        let mut concealed = original.clone();
        for (name, setting) in &self.settings {
            let declared = field(&mut concealed, &["settings", name, "default"]);
            conceal_scalar(declared, |value| setting.conceal_default(name, value));
            let of_specs = field(&mut concealed, &["defaults", "settings", name]);
            conceal_scalar(of_specs, |value| {
                conceal_setting(name, Some(setting), value)
            });
        }
        for_each_string(&mut concealed, "", &mut |key, text| {
            let is_variable_or_header = key.starts_with(|c: char| c.is_ascii_uppercase());
            *text = match literal(text) {
                Some(value) if is_variable_or_header && secrets::is_secret_setting(key, &value) => {
                    secrets::conceal(&format!("default_{key}"), key, &value)
                }
                _ => secrets::conceal_parts("url", text),
            };
        });
        if concealed == original {
            // Only a comment can still have one.
            return String::from_utf8_lossy(&secrets::redact_code(self.text.as_bytes()))
                .into_owned();
        }
        serde_yaml::to_string(&concealed).unwrap_or_default()
    }

    /// Returns the description that [`Self::shareable_text`] is, in the same directory.
    pub fn shareable(&'static self) -> Result<&'static Self> {
        let text = self.shareable_text();
        if text == self.text {
            return Ok(self);
        }
        let mut description = Self::parse(&text, &self.system)?;
        description.directory.clone_from(&self.directory);
        description.schema.clone_from(&self.schema);
        description.expand_here();
        Ok(Box::leak(Box::new(description)))
    }

    /// Returns the files and directories on this machine that its commands, its templates or these settings name.
    pub fn mentioned_files(&self, settings: &BTreeMap<String, String>) -> BTreeSet<PathBuf> {
        let mut files = BTreeSet::from_iter(settings.values().map(PathBuf::from));
        files.retain(|path| path.is_absolute() && path.is_file());
        if self.directory != Path::new("") {
            let named = programs::named_files(self, settings).into_iter();
            files.extend(named.map(|path| self.directory.join(path)));
            files.extend(programs::node_files(self, settings).unwrap_or_default());
            files.extend(programs::own_files(
                self,
                settings,
                self.client_command().iter(),
            ));
        }
        files
    }
}

/// Returns the text of a template that has neither placeholders nor references.
fn literal(template: &str) -> Option<String> {
    if template.starts_with('$') || secrets::references(template).next().is_some() {
        return None;
    }
    template.parse::<Template>().ok()?.literal()
}

fn field<'v>(value: &'v mut Value, path: &[&str]) -> Option<&'v mut Value> {
    path.iter()
        .try_fold(value, |value, key| value.get_mut(*key))
}

/// Replaces a string or a number by what `conceal` makes of it, if that differs.
fn conceal_scalar(scalar: Option<&mut Value>, conceal: impl Fn(&str) -> String) {
    let Some(scalar) = scalar else {
        return;
    };
    let value = match &*scalar {
        Value::String(text) if secrets::references(text).next().is_none() => text
            .parse()
            .ok()
            .and_then(|template: Template| template.literal()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    };
    if let Some(value) = value {
        let concealed = conceal(&value);
        if concealed != value {
            *scalar = concealed.replace('{', "{{").replace('}', "}}").into();
        }
    }
}

/// Calls `visit` with each string and the key that it belongs to.
fn for_each_string(value: &mut Value, key: &str, visit: &mut dyn FnMut(&str, &mut String)) {
    match value {
        Value::String(text) => visit(key, text),
        Value::Sequence(items) => items
            .iter_mut()
            .for_each(|item| for_each_string(item, "", visit)),
        Value::Mapping(fields) => {
            for (key, field) in fields {
                for_each_string(field, key.as_str().unwrap_or_default(), visit);
            }
        }
        _ => {}
    }
}
