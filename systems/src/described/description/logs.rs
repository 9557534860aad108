//! The section `logs`: the store's own rules for the check `log-patterns`.

use super::{Description, EmptyResolver};
use crate::described::when::When;
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;

/// A store's own rules for the check `log-patterns`. Patterns are plain, case-sensitive substrings of a line.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LogRules {
    /// A line that contains one of these makes the run invalid.
    #[schemars(inner(length(min = 1)))]
    pub forbid: Vec<String>,
    /// A line that contains one of these is harmless, whatever else it contains.
    #[schemars(inner(length(min = 1)))]
    pub allow: Vec<String>,
    /// The settings under which `forbid` applies.
    pub(super) when: Option<When>,
    /// The store's own alarms, such as a digest mismatch. A line that contains one is a finding of an exploration.
    #[schemars(inner(length(min = 1)))]
    pub alarms: Vec<String>,
    /// The part of a log in which the store's self-checks fail although nothing is wrong.
    pub transient: Option<TransientAlarms>,
    /// Background work that must succeed again after the faults of an exploration.
    pub background: Vec<BackgroundWork>,
}

/// The lines between which an alarm is harmless.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TransientAlarms {
    /// A part of the line after which alarms are harmless.
    pub from: String,
    /// Alarms count again from a line that contains one of these. Include a line that the server logs when it starts.
    pub until: Vec<String>,
}

/// How a server logs the result of one kind of background work.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackgroundWork {
    /// A part of the line that reports a failure.
    pub failed: String,
    /// A part of the line that reports a success.
    pub succeeded: String,
}

impl LogRules {
    /// Returns every pattern with the path of its field.
    pub(super) fn patterns(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let lists = [
            ("logs.forbid", &self.forbid),
            ("logs.allow", &self.allow),
            ("logs.alarms", &self.alarms),
        ];
        let listed = lists
            .into_iter()
            .flat_map(|(path, patterns)| patterns.iter().map(move |pattern| (path, pattern)));
        let background = self.background.iter();
        let background = background.flat_map(|work| [&work.failed, &work.succeeded]);
        let transient = self.transient.iter();
        let transient = transient.flat_map(|lines| lines.until.iter().chain([&lines.from]));
        listed
            .chain(background.map(|pattern| ("logs.background", pattern)))
            .chain(transient.map(|pattern| ("logs.transient", pattern)))
    }
}

impl Description {
    /// Returns the rules for a run with these settings, which need not include the defaults.
    pub fn log_rules(&self, mut settings: BTreeMap<String, String>) -> LogRules {
        for (name, setting) in &self.settings {
            if let Ok(default) = setting.default.fill(&EmptyResolver) {
                settings.entry(name.clone()).or_insert(default);
            }
        }
        let mut rules = self.logs.clone();
        if rules
            .when
            .as_ref()
            .is_some_and(|when| !when.holds(&settings))
        {
            rules.forbid.clear();
        }
        rules
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_forbidden_only_under_the_settings_of_when() {
        let text = "{system: a, library: {program: [a], operations: [read]}, \
            settings: {sync: {default: always, one-of: [always, never], help: h}}, \
            logs: {forbid: [malformed], allow: ['panic: test'], when: {sync: always}}}";
        let description = Description::parse(text, "a.yaml").unwrap();
        let rules = description.log_rules(BTreeMap::new());
        assert_eq!(rules.forbid, ["malformed"]);
        assert_eq!(rules.allow, ["panic: test"]);
        let unsynced = BTreeMap::from([("sync".into(), "never".into())]);
        assert!(description.log_rules(unsynced).forbid.is_empty());
    }
}
