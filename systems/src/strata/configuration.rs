//! The values of strata's settings that experiments and explorations try.

use super::{Strata, settings};
use crate::{Configuration, IntervalSetting, LogUnit, Retention, RetentionSetting, SettingDoc};

/// The options that an exploration draws besides sizes. None of them weakens a guarantee.
const DRAWN: [(&str, &[&str]); 4] = [
    ("checkpoint.mode", &["levels", "full", "incremental"]),
    ("checkpoint.capture", &["cow", "dirty-flush"]),
    ("transfer.mode", &["delta", "full"]),
    ("log.retention", &["trailing=100", "discard"]),
];

impl Configuration for Strata {
    fn settings(&self) -> Vec<SettingDoc> {
        settings::docs()
    }

    fn setting(&self, name: &str) -> Option<String> {
        self.settings.lock().get(name)
    }

    fn stock_value(&self, name: &str) -> Option<String> {
        settings::stock_value(name).map(str::to_owned)
    }

    fn is_secret(&self, name: &str, value: &str) -> bool {
        text::secrets::is_secret_setting(name, value)
    }

    fn is_fixed(&self, _name: &str) -> bool {
        false
    }

    fn config_line(&self, name: &str, value: &str) -> Option<String> {
        settings::flag(name).map(|flag| format!("{flag}={value}"))
    }

    fn intervals(&self) -> Vec<IntervalSetting> {
        settings::INTERVALS.to_vec()
    }

    fn triggers(&self) -> Vec<IntervalSetting> {
        self.intervals()
    }

    fn retention(&self) -> Option<Retention> {
        let (key, prefix) = ("log.retention", "trailing=");
        let amount = match self.setting(key)?.as_str() {
            "discard" => 0,
            value => text::units::count(value.strip_prefix(prefix)?)?,
        };
        Some(Retention {
            amount,
            unit: LogUnit::Entries,
            hold: None,
            setting: Some(RetentionSetting {
                key,
                prefix,
                step: 1,
                max: u64::MAX,
            }),
        })
    }

    fn capacity(&self) -> Option<(&'static str, u64)> {
        None
    }

    fn recovery_settings(&self) -> Vec<(&'static str, Vec<String>)> {
        vec![("load", vec!["first".into()])]
    }

    fn drawn_settings(&self) -> Vec<(&'static str, Vec<String>)> {
        let segment = vec!["64KiB".into(), "256KiB".into()];
        vec![
            ("log.segment", segment),
            ("transfer.chunk", vec!["16KiB".into()]),
        ]
        .into_iter()
        .chain(
            DRAWN.map(|(key, values)| (key, values.iter().map(|value| (*value).into()).collect())),
        )
        .collect()
    }
}
