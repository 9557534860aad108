//! The settings that a description declares, with their defaults and allowed values.

use super::{Description, Placeholder, Template};
use crate::described::programs;
use crate::{Error, SettingDoc};
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::Path;
use text::similar;
use text::units::Unit;

/// A setting of the store.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Setting {
    /// The value that applies unless the setting is given.
    pub default: Template,
    /// The value that the store uses when it is not configured, if that is not `default`.
    pub(in crate::described) stock: Option<Template>,
    /// Whether `default` also applies where the other settings get their `stock` values, because the checks assume it.
    #[serde(default)]
    pub(super) keep_default: bool,
    /// The setting as the store's own configuration has it, with `{value}`. By default, it is the argument or the line that uses it.
    pub(in crate::described) line: Option<Template>,
    /// An environment variable that overrides the default when it is set.
    pub variable: Option<String>,
    /// Whether its value is kept out of all records and reports. By default, that depends on its name and on whether the
    /// value comes from `variable`.
    pub(in crate::described) secret: Option<bool>,
    /// The minimum. If `from` or `to` is set, the value must be an integer.
    pub from: Option<u64>,
    /// The maximum.
    pub to: Option<u64>,
    /// The allowed values.
    #[serde(default)]
    pub one_of: Vec<Template>,
    /// An explanation, for `shakedown list`.
    pub help: String,
    /// Declares the setting to be a checkpoint interval or the store's capacity, for sweeps and tunings.
    pub means: Option<SettingMeaning>,
    /// Marks the intervals of which the first to be reached starts a checkpoint.
    #[serde(default)]
    pub(in crate::described) whichever_first: bool,
    /// Alternative values that tuning compares with the current one, for a setting that may affect recovery time.
    #[serde(default, rename = "try")]
    pub to_try: Vec<Template>,
    /// Values that an exploration draws in place of the default.
    #[serde(default)]
    pub(in crate::described) draw: Vec<Template>,
    /// The first release of the store in which those are drawn.
    draw_since: Option<String>,
    /// The programs that must be installed for those to be drawn.
    #[serde(default)]
    draw_needs: Vec<String>,
    /// The effective default, with `{here}` expanded, `variable` applied, and references in place of secrets.
    #[serde(skip)]
    pub(in crate::described) default_text: String,
    #[serde(skip)]
    allowed_text: String,
    /// The unit of a numeric setting, if `means` or its name gives one.
    #[serde(skip)]
    unit: Option<Unit>,
}

/// The meaning of a setting, in system-independent terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum SettingMeaning {
    IntervalEntries,
    IntervalBytes,
    IntervalSeconds,
    /// A checkpoint is due when the log has grown by this percentage of the last checkpoint's size. 0 means never.
    IntervalPercent,
    /// Redis's `save` format: pairs of seconds and a minimum number of changes. The pair that is reached first
    /// gives the interval. An empty value means never.
    IntervalSecondsChanges,
    /// The size of the data at which the store refuses writes.
    CapacityBytes,
}

impl Setting {
    /// Returns a setting that shakedown adds to a description. `allowed` is either numeric bounds or a list of choices.
    pub(in crate::described) fn built_in(
        default: &str,
        allowed: Result<(u64, u64), &[&str]>,
        help: &str,
    ) -> Self {
        let text = |text: &str| text.parse().unwrap_or_default();
        Self {
            default: text(default),
            stock: None,
            keep_default: false,
            line: None,
            variable: None,
            secret: None,
            from: allowed.ok().map(|(from, _)| from),
            to: allowed.ok().map(|(_, to)| to),
            one_of: allowed
                .err()
                .into_iter()
                .flatten()
                .copied()
                .map(text)
                .collect(),
            help: help.to_owned(),
            means: None,
            whichever_first: false,
            to_try: Vec::new(),
            draw: Vec::new(),
            draw_since: None,
            draw_needs: Vec::new(),
            default_text: String::new(),
            allowed_text: String::new(),
            unit: None,
        }
    }

    /// Computes the effective default and the text that lists the allowed values. `here` is the value of `{here}` in
    /// the default.
    pub(in crate::described) fn complete(&mut self, name: &str, here: &str) {
        self.unit = match self.interval_unit(name) {
            _ if !self.is_numeric() => None,
            _ if self.means == Some(SettingMeaning::CapacityBytes) => Some(Unit::Bytes),
            Some(crate::Unit::Bytes) => Some(Unit::Bytes),
            Some(crate::Unit::Seconds) => Some(Unit::Seconds),
            _ => Unit::from_name(name),
        };
        let default = self.concealed_default(name, &self.default_in(here).unwrap_or_default());
        self.default_text = self.without_unit(&default);
        if let Some(stock) = self.stock_value().filter(|stock| !stock.is_empty()) {
            self.help += &format!("; the store's own default is {stock}");
        }
        self.allowed_text = self.allowed();
    }

    /// Returns the unit in which the store takes this interval. `means` gives the dimension, and the name or the default the scale.
    pub(in crate::described) fn interval_unit(&self, name: &str) -> Option<crate::Unit> {
        let default = self.default.literal().unwrap_or_default();
        let takes_unit = !self.is_numeric()
            && default.ends_with(char::is_alphabetic)
            && text::units::duration(&default).is_some();
        Some(match (self.means?, Unit::from_name(name)) {
            (SettingMeaning::CapacityBytes, _) => return None,
            (SettingMeaning::IntervalEntries, _) => crate::Unit::Entries,
            (SettingMeaning::IntervalPercent, _) => crate::Unit::Percent,
            (SettingMeaning::IntervalSecondsChanges, _) => crate::Unit::SecondsAndChanges,
            (SettingMeaning::IntervalBytes, Some(Unit::Mebibytes)) => crate::Unit::Mebibytes,
            (SettingMeaning::IntervalBytes, _) => crate::Unit::Bytes,
            (SettingMeaning::IntervalSeconds, _) if takes_unit => crate::Unit::SecondsWithUnit,
            (SettingMeaning::IntervalSeconds, Some(Unit::Milliseconds)) => {
                crate::Unit::Milliseconds
            }
            (SettingMeaning::IntervalSeconds, _) => crate::Unit::Seconds,
        })
    }

    /// Returns whether any text is allowed as its value.
    pub(in crate::described) fn is_free_text(&self) -> bool {
        self.one_of.is_empty() && !self.is_numeric()
    }

    /// Returns whether this is the default that the description gives.
    pub fn has_default(&self, value: &str) -> bool {
        self.default.literal().as_deref() == Some(value)
    }

    fn is_numeric(&self) -> bool {
        self.one_of.is_empty() && self.from.or(self.to).is_some()
    }

    /// Converts a value such as `1.5s` or `10k` to the plain number that the store expects. Other values are unchanged.
    fn without_unit(&self, value: &str) -> String {
        if !self.is_numeric() || value.parse::<u64>().is_ok() {
            return value.to_owned();
        }
        let number = match self.unit {
            Some(unit) => unit.count(value).ok(),
            None => text::units::count(value),
        };
        number.map_or_else(|| value.to_owned(), |number| number.to_string())
    }

    /// Returns a remark if a value has a unit such as MB, which is decimal here and binary in many stores' configurations.
    pub fn ambiguous_unit(&self, value: &str) -> Option<String> {
        let (number, unit) = text::units::number_and_unit(value);
        let is_size = matches!(self.unit, Some(Unit::Bytes | Unit::Mebibytes));
        if !is_size || !["kB", "KB", "MB", "GB", "TB"].contains(&unit) {
            return None;
        }
        let binary = format!("{number}{}iB", unit[..1].to_uppercase());
        let [bytes, binary_bytes] = [value, &binary].map(text::units::size);
        Some(format!(
            "{value} is {} bytes; write {binary} for {} bytes",
            bytes?, binary_bytes?
        ))
    }

    /// Returns the default for a description in the directory `here`.
    pub(super) fn default_in(&self, here: &str) -> Result<String, String> {
        let names = |name: &Placeholder| (name.name == "here").then(|| here.to_owned());
        self.default.fill(&names)
    }

    pub(crate) fn stock_value(&self) -> Option<String> {
        self.plain_values(self.stock.as_slice()).pop()
    }

    pub(crate) fn is_fixed(&self) -> bool {
        self.keep_default || self.one_of.len() == 1
    }

    pub(crate) fn values_to_try(&self) -> Vec<String> {
        self.plain_values(&self.to_try)
    }

    pub(crate) fn values_to_draw(&self) -> Vec<String> {
        self.plain_values(&self.draw)
    }

    /// Returns whether the installed programs allow the values under `draw`. `version` returns that of the store.
    pub(crate) fn can_be_drawn(&self, version: impl FnOnce() -> String) -> bool {
        let is_released = |since: &String| {
            crate::described::versions::for_version(
                &BTreeMap::from([(since.clone(), ())]),
                &version(),
            )
            .is_some()
        };
        let is_installed = |name: &String| programs::find(name, Path::new("/"), &[]).is_some();
        self.draw_since.as_ref().is_none_or(is_released) && self.draw_needs.iter().all(is_installed)
    }

    fn plain_values(&self, values: &[Template]) -> Vec<String> {
        let values = values.iter().filter_map(Template::literal);
        values.map(|value| self.without_unit(&value)).collect()
    }

    fn choices(&self) -> Vec<String> {
        self.one_of.iter().filter_map(Template::literal).collect()
    }

    fn allowed(&self) -> String {
        let choices = self.choices();
        match (choices.is_empty(), self.from, self.to) {
            (false, ..) => choices.join(", "),
            (true, None, None) => "any text".into(),
            (true, from, None) => format!("a whole number from {}", from.unwrap_or_default()),
            (true, from, Some(to)) => format!("{} to {to}", from.unwrap_or_default()),
        }
    }

    pub(in crate::described) fn accept(&self, value: &str) -> Result<(), String> {
        let choices = self.choices();
        let is_allowed = match (choices.is_empty(), self.from, self.to) {
            (false, ..) => choices.iter().any(|choice| choice == value),
            (true, None, None) => true,
            (true, from, to) => self.without_unit(value).parse::<u64>().is_ok_and(|number| {
                number >= from.unwrap_or_default() && to.is_none_or(|to| number <= to)
            }),
        };
        // The value of a secret is checked when it is revealed.
        let is_reference =
            self.refers_to_variable(value) || text::secrets::references(value).next().is_some();
        if is_allowed || is_reference {
            Ok(())
        } else {
            Err(format!(
                "{value:?} is not allowed; allowed: {}{}",
                self.allowed(),
                self.ambiguous_unit(value)
                    .map_or(String::new(), |remark| format!(". {remark}"))
            ))
        }
    }
}

impl Description {
    /// Validates the chosen settings, and adds the defaults of all others.
    pub fn resolve_settings(
        &self,
        chosen: &BTreeMap<String, String>,
    ) -> crate::Result<BTreeMap<String, String>> {
        let name = &self.system;
        for (key, value) in chosen {
            let Some(setting) = self.settings.get(key) else {
                let keys = || self.settings.keys().map(String::as_str);
                let known = if self.settings.is_empty() {
                    "it has none".to_owned()
                } else {
                    format!("known: {}", keys().collect::<Vec<_>>().join(", "))
                };
                let hint = similar::hint(key, keys());
                return Err(Error::Setting(format!(
                    "{name}: unknown setting `{key}`{hint}; {known}"
                )));
            };
            let checked = setting.accept(value);
            checked.map_err(|problem| Error::Setting(format!("{name}: `{key}`: {problem}")))?;
        }
        let all = self.settings.iter().map(|(key, setting)| {
            let value = chosen.get(key).unwrap_or(&setting.default_text);
            (key.clone(), setting.without_unit(value))
        });
        Ok(all.collect())
    }

    /// Returns whether a setting reaches the server only through its command line or its environment, so that a restart can change it.
    pub fn is_command_line_only(&self, setting: &str) -> bool {
        let is_setting = |name: &Placeholder| name.name.strip_prefix("set.") == Some(setting);
        let uses_setting = |text: &Template| text.names().any(is_setting);
        let server = &self.server;
        let expanded_once = server.prepare.iter().flatten().chain(server.files.values());
        // The program is located once, before the run.
        let expanded_once = expanded_once.chain(server.start.first());
        (server.start.iter().chain(server.environment.values())).any(uses_setting)
            && !expanded_once.chain(self.client_command()).any(uses_setting)
    }

    /// Returns a value of a setting as the store's own configuration has it, or `None` if the setting does not reach the server.
    pub(crate) fn config_line(&self, key: &str, value: &str) -> Option<String> {
        let setting = self.settings.get(key)?;
        let value = setting.without_unit(value);
        if let (Some(line), false) = (&setting.line, value.is_empty()) {
            return line.fill(&|_: &Placeholder| Some(value.clone())).ok();
        }
        let is_own = |name: &Placeholder| name.name.strip_prefix("set.") == Some(key);
        // Any other placeholder stays as it is written.
        let fill = |text: &Template, value: &str| {
            text.fill(&|name: &Placeholder| {
                Some(if is_own(name) {
                    value.to_owned()
                } else {
                    format!("{{{}}}", name.name)
                })
            })
            .ok()
        };
        let server = &self.server;
        if let Some(at) = server
            .start
            .iter()
            .position(|argument| argument.names().any(is_own))
        {
            let argument = fill(&server.start[at], &value)?;
            let flag = server.start[..at]
                .last()
                .and_then(Template::literal)
                .filter(|flag| flag.starts_with('-') && argument == value);
            return Some(flag.map_or(argument.clone(), |flag| format!("{flag} {argument}")));
        }
        if let Some((name, text)) = server
            .environment
            .iter()
            .find(|(_, text)| text.names().any(is_own))
        {
            return Some(format!("{name}={}", fill(text, &value)?));
        }
        server.files.values().find_map(|file| {
            let (filled, other) = (fill(file, &value)?, fill(file, &format!("{value}?"))?);
            filled
                .lines()
                .zip(other.lines())
                .find(|(line, other)| line != other)
                .map(|(line, _)| line.trim().to_owned())
        })
    }

    /// Returns the documentation of the settings, for `shakedown list`.
    pub fn docs(&'static self) -> Vec<SettingDoc> {
        let docs = self.settings.iter().map(|(key, setting)| SettingDoc {
            key,
            default: &setting.default_text,
            allowed: &setting.allowed_text,
            help: &setting.help,
        });
        docs.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_numeric_setting_with_a_unit_takes_a_size_or_a_duration() {
        let text =
            "{system: a, port: 1, server: {start: [a]}, operations: {read: {get: /, value: text}}, settings: {
            election.ms: {default: 1.5s, from: 10, to: 5000, help: a},
            wal: {default: 1, from: 1, means: interval-bytes, help: a},
            items: {default: 1, from: 1, help: a},
            free.ms: {default: 1s, help: a}}}";
        let description = Description::parse(text, "a.yaml").unwrap();
        let resolve = |key: &str, value: &str| {
            let chosen = BTreeMap::from([(key.to_owned(), value.to_owned())]);
            description.resolve_settings(&chosen)
        };
        let settings = resolve("wal", "1.5KiB").unwrap();
        let values = ["election.ms", "wal", "free.ms"].map(|key| &settings[key]);
        assert_eq!(values, ["1500", "1536", "1s"]);
        for (key, value) in [
            ("election.ms", "6s"),
            ("election.ms", "10.5ms"),
            ("items", "1KiB"),
        ] {
            assert!(resolve(key, value).is_err(), "{key}={value}");
        }
    }

    #[test]
    fn an_interval_has_the_scale_of_its_name_or_its_default() {
        let text =
            "{system: a, port: 1, server: {start: [a]}, operations: {read: {get: /, value: text}}, settings: {
            every.ms: {default: 2min, from: 100, means: interval-seconds, help: a},
            wal.mib: {default: 1GiB, from: 1, means: interval-bytes, help: a},
            timer: {default: 2m, means: interval-seconds, help: a},
            seconds: {default: 2m, from: 1, means: interval-seconds, help: a}}}";
        let description = Description::parse(text, "a.yaml").unwrap();
        let values = description.resolve_settings(&BTreeMap::new()).unwrap();
        for (key, unit, value) in [
            ("every.ms", crate::Unit::Milliseconds, "120000"),
            ("wal.mib", crate::Unit::Mebibytes, "1024"),
            ("timer", crate::Unit::SecondsWithUnit, "2m"),
            ("seconds", crate::Unit::Seconds, "120"),
        ] {
            assert_eq!(description.settings[key].interval_unit(key), Some(unit));
            assert_eq!(values[key], value);
        }
    }

    #[test]
    fn values_are_drawn_only_with_the_release_and_the_programs_that_they_need() {
        for (field, version, expected) in [
            ("draw-since: 2.10", "v2.10.1", true),
            ("draw-since: 2.10", "v2.9.10", false),
            ("draw-since: 2.10", "", false),
            ("draw-needs: [sh]", "", true),
            ("draw-needs: [no-such-program]", "", false),
        ] {
            let setting: Setting =
                serde_yaml::from_str(&format!("{{default: a, help: a, {field}}}")).unwrap();
            assert_eq!(
                setting.can_be_drawn(|| version.into()),
                expected,
                "{field}, {version}"
            );
        }
    }
}
