//! The field `when`, which ties a part of a description to its settings.

use super::description::{EmptyResolver, Setting};
use super::template::Template;
use crate::Argument;
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;

/// A condition on the settings: each must have one of its values.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(transparent)]
pub(super) struct When(BTreeMap<String, Values>);

impl When {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn holds(&self, settings: &BTreeMap<String, String>) -> bool {
        let holds = |(key, values): (&String, &Values)| {
            settings
                .get(key)
                .is_some_and(|value| values.contains(value))
        };
        self.0.iter().all(holds)
    }

    pub fn check(&self, settings: &BTreeMap<String, Setting>) -> Result<(), String> {
        for (key, values) in &self.0 {
            let Some(setting) = settings.get(key) else {
                let hint = text::similar::hint(key, settings.keys().map(String::as_str));
                return Err(format!("`when`: there is no setting `{key}`{hint}"));
            };
            let checked = values.resolve().and_then(|values| match values {
                Argument::OneOf(values) => {
                    values.iter().try_for_each(|value| setting.accept(value))
                }
                Argument::Between(..) => Ok(()),
            });
            checked.map_err(|problem| format!("`when`: `{key}`: {problem}"))?;
        }
        Ok(())
    }
}

/// A value, a list of values, or a range of whole numbers.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = "a value, a list of values, or a range such as {from: 1, to: 9}"
)]
pub(super) enum Values {
    One(Template),
    List(Vec<Template>),
    Range { from: u64, to: u64 },
}

impl Values {
    pub fn resolve(&self) -> Result<Argument, String> {
        let texts = match self {
            Self::Range { from, to } if from <= to => return Ok(Argument::Between(*from, *to)),
            Self::Range { .. } => return Err("`from` must not be above `to`".into()),
            Self::List(values) if values.is_empty() => return Err("the list is empty".into()),
            Self::List(values) => values.as_slice(),
            Self::One(value) => std::slice::from_ref(value),
        };
        let texts = texts.iter().map(|text| text.fill(&EmptyResolver));
        texts.collect::<Result<_, _>>().map(Argument::OneOf)
    }

    fn contains(&self, value: &str) -> bool {
        match self.resolve() {
            Ok(Argument::OneOf(values)) => values.iter().any(|other| other == value),
            Ok(Argument::Between(min, max)) => value
                .parse()
                .is_ok_and(|number| (min..=max).contains(&number)),
            Err(_) => false,
        }
    }
}
