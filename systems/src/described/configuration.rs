//! The settings of a described store, and the values that are worth trying.

use super::Described;
use super::description::SettingMeaning;
use crate::{Configuration, IntervalSetting, Retention, SettingDoc, Software, Unit};

impl Configuration for Described {
    fn settings(&self) -> Vec<SettingDoc> {
        self.description.docs()
    }

    fn setting(&self, name: &str) -> Option<String> {
        self.deployment.settings.lock().get(name).cloned()
    }

    fn stock_value(&self, name: &str) -> Option<String> {
        let by_version = self.store_default(name);
        by_version.or_else(|| self.description.settings.get(name)?.stock_value())
    }

    fn is_secret(&self, name: &str, value: &str) -> bool {
        let setting = self.description.settings.get(name);
        setting.is_some_and(|setting| setting.is_secret_from_variable(name, value))
    }

    fn is_fixed(&self, name: &str) -> bool {
        self.description
            .settings
            .get(name)
            .is_some_and(|setting| setting.is_fixed())
    }

    fn config_line(&self, name: &str, value: &str) -> Option<String> {
        self.description.config_line(name, value)
    }

    fn intervals(&self) -> Vec<IntervalSetting> {
        let settings = self.description.settings.iter();
        let intervals = settings.filter_map(|(key, setting)| {
            let unit = setting.interval_unit(key)?;
            Some(IntervalSetting {
                key,
                unit,
                from: setting.from.unwrap_or(1).max(1),
                to: setting.to.unwrap_or(1_000_000_000),
                never: match unit {
                    Unit::SecondsAndChanges => Some(""),
                    Unit::Percent => Some("0"),
                    _ => None,
                },
            })
        });
        intervals.collect()
    }

    fn triggers(&self) -> Vec<IntervalSetting> {
        let mut intervals = self.intervals();
        intervals.retain(|interval| self.description.settings[interval.key].whichever_first);
        intervals
    }

    fn retention(&self) -> Option<Retention> {
        let section = self.description.snapshots.as_ref()?;
        section.retention(self.description, &self.deployment.settings.lock())
    }

    fn capacity(&self) -> Option<(&'static str, u64)> {
        let mut settings = self.description.settings.iter();
        let (key, _) =
            settings.find(|(_, setting)| setting.means == Some(SettingMeaning::CapacityBytes))?;
        let bytes = text::units::Unit::Bytes.count(&self.setting(key)?).ok()?;
        Some((key, bytes))
    }

    fn recovery_settings(&self) -> Vec<(&'static str, Vec<String>)> {
        let settings = self.description.settings.iter();
        let named = settings.map(|(key, setting)| (key.as_str(), setting.values_to_try()));
        named.filter(|(_, values)| !values.is_empty()).collect()
    }

    fn drawn_settings(&self) -> Vec<(&'static str, Vec<String>)> {
        let version = || {
            self.versions()
                .into_iter()
                .next()
                .map(|(_, version)| version)
                .unwrap_or_default()
        };
        let settings = self
            .description
            .settings
            .iter()
            .filter(|(_, setting)| setting.can_be_drawn(version));
        let named = settings.map(|(key, setting)| (key.as_str(), setting.values_to_draw()));
        named.filter(|(_, values)| !values.is_empty()).collect()
    }
}
