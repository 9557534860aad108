//! The settings of a store, which `--set key=value` changes, and which experiments and explorations vary.

use crate::{IntervalSetting, Retention, System};
use serde::Serialize;
use std::time::Duration;

/// Shown as the default of a setting that is not passed to the server unless it is chosen.
pub const SERVER_DEFAULT: &str = "the server's own";

/// Systems that have settings.
pub trait Configuration: Send + Sync {
    /// Returns the settings that `--set key=value` accepts.
    fn settings(&self) -> Vec<SettingDoc>;
    /// Returns the value that the next server would be started with.
    fn setting(&self, name: &str) -> Option<String>;
    /// Returns the value that the store uses for a setting when it is not configured, if that is known to differ from ours.
    fn stock_value(&self, name: &str) -> Option<String>;
    /// Returns whether this value of a setting must be kept out of reports.
    fn is_secret(&self, name: &str, value: &str) -> bool;
    /// Returns whether a setting keeps our default among the stock values, because the adapter or its checks depend on it.
    fn is_fixed(&self, name: &str) -> bool;
    /// Returns a value of a setting as the store's own configuration has it, such as `--snapshot-count=10000`.
    fn config_line(&self, name: &str, value: &str) -> Option<String>;
    /// Returns the settings that control the interval of automatic checkpoints, the most common one first.
    fn intervals(&self) -> Vec<IntervalSetting>;
    /// Returns those intervals of which the first to be reached starts a checkpoint.
    fn triggers(&self) -> Vec<IntervalSetting>;
    /// Returns how much of its log a leader keeps with the present settings, if that is known.
    fn retention(&self) -> Option<Retention>;
    /// Returns the setting that limits the size of the data, and its present value in bytes.
    fn capacity(&self) -> Option<(&'static str, u64)>;
    /// Returns other settings that may affect recovery time, each with the values that are worth trying.
    fn recovery_settings(&self) -> Vec<(&'static str, Vec<String>)>;
    /// Returns settings with the values that an exploration draws, such as small sizes that make a log roll over often.
    fn drawn_settings(&self) -> Vec<(&'static str, Vec<String>)>;
}

/// Documentation of a setting that `--set key=value` accepts.
#[derive(Clone, Debug, Serialize)]
pub struct SettingDoc {
    pub key: &'static str,
    pub default: &'static str,
    pub allowed: &'static str,
    pub help: &'static str,
}

/// A setting whose value is not the store's own default.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deviation {
    pub key: &'static str,
    pub value: String,
    pub stock: String,
    /// Whether it keeps its default when the others get their stock values.
    pub is_fixed: bool,
}

impl std::fmt::Display for Deviation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let [value, stock] = [&self.value, &self.stock].map(|text| text::shell::quoted(text));
        write!(f, "{}={value} (stock: {stock})", self.key)
    }
}

/// Returns the unit of a setting that is a time, which the end of its name states.
pub fn time_unit(setting: &str) -> Option<Duration> {
    use text::units::Unit;
    match Unit::from_name(setting)? {
        Unit::Milliseconds => Some(Duration::from_millis(1)),
        Unit::Seconds => Some(Duration::from_secs(1)),
        _ => None,
    }
}

/// A system without a [`Configuration`] has no settings.
impl dyn System + '_ {
    pub fn settings(&self) -> Vec<SettingDoc> {
        self.configuration()
            .map(Configuration::settings)
            .unwrap_or_default()
    }

    pub fn setting(&self, name: &str) -> Option<String> {
        self.configuration()?.setting(name)
    }

    pub fn intervals(&self) -> Vec<IntervalSetting> {
        self.configuration()
            .map(Configuration::intervals)
            .unwrap_or_default()
    }

    /// Returns the other intervals that start the same checkpoints as the interval `key`.
    pub fn other_triggers(&self, key: &str) -> Vec<IntervalSetting> {
        let triggers = self.configuration().map(Configuration::triggers);
        let (own, others): (Vec<_>, Vec<_>) =
            (triggers.into_iter().flatten()).partition(|trigger| trigger.key == key);
        if own.is_empty() { Vec::new() } else { others }
    }

    pub fn retention(&self) -> Option<Retention> {
        self.configuration()?.retention()
    }

    pub fn capacity(&self) -> Option<(&'static str, u64)> {
        self.configuration()?.capacity()
    }

    pub fn recovery_settings(&self) -> Vec<(&'static str, Vec<String>)> {
        self.configuration()
            .map(Configuration::recovery_settings)
            .unwrap_or_default()
    }

    pub fn drawn_settings(&self) -> Vec<(&'static str, Vec<String>)> {
        self.configuration()
            .map(Configuration::drawn_settings)
            .unwrap_or_default()
    }

    /// Returns the settings whose values are not the store's own defaults, apart from those that hold a secret.
    pub fn deviations(&self) -> Vec<Deviation> {
        let Some(configuration) = self.configuration() else {
            return Vec::new();
        };
        let deviation = |SettingDoc { key, default, .. }| {
            let value = configuration.setting(key)?;
            if configuration.is_secret(key, &value) || text::secrets::redact(&value) != value {
                return None;
            }
            let stock = configuration.stock_value(key);
            let stock = stock.unwrap_or_else(|| default.to_owned());
            (value != stock).then_some(Deviation {
                key,
                value,
                stock,
                is_fixed: configuration.is_fixed(key),
            })
        };
        let settings = configuration.settings().into_iter();
        settings.filter_map(deviation).collect()
    }
}
