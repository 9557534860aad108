//! Expands `vary` in suites and sweeps into all combinations of its values. Suites also accept it under the name
//! `matrix`.
//!
//! For example, `{nemesis: [[kill], [partition]], sync: [always, never]}` has four combinations. A name is either a
//! spec field, such as `rate` or `background.rate`, or a setting of the system. The prefix `settings.` marks it
//! explicitly as a setting.

use crate::exit::{Failure, Result};
use crate::spec::renamed::replace_field;
use crate::spec::{Setting, TestSpec};
use itertools::Itertools;
use serde::de::{Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_yaml::{Mapping, Value};
use std::collections::BTreeMap;
use std::fmt;
use systems::System;

/// A larger grid is almost certainly a mistake.
pub(crate) const MAX_COMBINATIONS: usize = 1_000;

/// The varied names and their values, in file order.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Axes(Vec<(String, Vec<Value>)>);

impl Axes {
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(name, _)| name.as_str())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns these axes merged with `other`, whose values win for shared names. New names are appended.
    pub fn overridden(&self, other: &Axes) -> Axes {
        let mut axes = self.clone();
        for (name, values) in &other.0 {
            match axes.0.iter_mut().find(|(known, _)| known == name) {
                Some((_, known)) => known.clone_from(values),
                None => axes.0.push((name.clone(), values.clone())),
            }
        }
        axes
    }

    /// Returns the number of combinations.
    pub fn count(&self) -> usize {
        let counts = self.0.iter().map(|(_, values)| values.len());
        counts.fold(1, usize::saturating_mul)
    }

    /// Rejects a grid that is too large, and numbers that their commas have split.
    pub(crate) fn check(&self) -> std::result::Result<(), String> {
        if self.count() > MAX_COMBINATIONS {
            return Err(format!("vary: more than {MAX_COMBINATIONS} combinations"));
        }
        for (name, values) in &self.0 {
            check_digit_groups(&Vec::from_iter(values.iter().map(text)))
                .map_err(|why| format!("vary: {name}: {why}"))?;
        }
        Ok(())
    }

    /// Returns all combinations, with the last name varying fastest. Without axes, there is one empty combination.
    pub fn combinations(&self) -> Vec<Vec<(&str, &Value)>> {
        let axes = self
            .0
            .iter()
            .map(|(name, values)| values.iter().map(|value| (name.as_str(), value)));
        axes.multi_cartesian_product().collect()
    }
}

/// Rejects a list in which a number such as `10,000` has become two values.
pub(crate) fn check_digit_groups(values: &[String]) -> std::result::Result<(), String> {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    for (first, second) in values.iter().map(|value| value.trim()).tuple_windows() {
        let is_leading_group = is_digits(first) && first.len() <= 3 && !first.starts_with('0');
        if is_leading_group && is_digits(second) && second.len() == 3 && second.starts_with('0') {
            return Err(format!(
                "a comma separates values, so `{first},{second}` is two of them; write {first}{second}"
            ));
        }
    }
    Ok(())
}

/// Formats a value as the text of a setting.
pub fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Number(number) if number.is_f64() => {
            Setting::from_float(number.as_f64().unwrap_or_default()).0
        }
        // JSON is valid YAML.
        other => serde_json::to_string(other).unwrap_or_default(),
    }
}

/// Applies values to a spec. A name that the system documents is a setting, and any other name is a spec field.
pub(crate) fn apply_values(
    spec: &mut TestSpec,
    system: &dyn System,
    values: &BTreeMap<String, String>,
) -> Result<()> {
    let documented = system.settings();
    for (name, value) in values {
        let setting = name.strip_prefix("settings.").unwrap_or(name);
        if documented.iter().any(|known| known.key == setting) {
            TestSpec::check_varied(&spec.system, setting, value)?;
            let value = Setting(value.clone());
            spec.settings.insert(setting.to_owned(), value);
        } else {
            set_field(spec, name, value)?;
        }
    }
    Ok(())
}

/// Sets a field such as `background.rate` to a value in YAML syntax.
fn set_field(spec: &mut TestSpec, name: &str, value: &str) -> Result<()> {
    let failed = |why: String| Failure::usage(format!("vary: {name}: {why}"));
    let system = spec.system.clone();
    let unknown = || {
        failed(format!(
            "neither a setting of {system} nor a field of the base"
        ))
    };
    let parsed = text::yaml::parse(value, &text::shown::abbreviate(value, 80))
        .map_err(|error| failed(error.to_string()))?;
    let mut fields = serde_yaml::to_value(&*spec)?;
    if !fields
        .as_mapping_mut()
        .is_some_and(|fields| assign(fields, name, parsed))
    {
        return Err(unknown());
    }
    *spec = serde_yaml::from_value(fields.clone()).map_err(|error| {
        if text::yaml::has_unknown_field::<TestSpec>(&fields) {
            unknown()
        } else {
            failed(format!("{value}: {error}"))
        }
    })?;
    spec.mark_given([name]);
    Ok(())
}

/// Inserts a value into the fields of a test at the path `name`. Returns `false` if the parent is not a mapping.
pub fn assign(fields: &mut Mapping, name: &str, value: Value) -> bool {
    let Some((field, inner)) = name.split_once('.') else {
        replace_field(fields, name.into(), value);
        return true;
    };
    let slot = fields.entry(field.into());
    let slot = slot.or_insert_with(|| Value::Mapping(Mapping::new()));
    let inner = slot
        .as_mapping_mut()
        .map(|map| map.insert(inner.into(), value));
    inner.is_some()
}

impl Serialize for Axes {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, values)| (name, values)))
    }
}

impl<'de> Deserialize<'de> for Axes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        struct Map;
        impl<'de> Visitor<'de> for Map {
            type Value = Axes;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a map from names to lists of values")
            }

            fn visit_map<A: MapAccess<'de>>(
                self,
                mut map: A,
            ) -> std::result::Result<Axes, A::Error> {
                let mut axes: Vec<(String, Vec<Value>)> = Vec::new();
                while let Some((name, values)) = map.next_entry::<String, Value>()? {
                    let error = |text| Err(A::Error::custom(format!("{name}: {text}")));
                    let Value::Sequence(values) = values else {
                        return error("expected a list of values");
                    };
                    if values.is_empty() {
                        return error("no values; expected a list of values");
                    }
                    if axes.iter().any(|(known, _)| *known == name) {
                        return error("listed twice");
                    }
                    if !values.iter().all_unique() {
                        return error("a value is listed twice");
                    }
                    axes.push((name, values));
                }
                Ok(Axes(axes))
            }
        }
        deserializer.deserialize_map(Map)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn axes(text: &str) -> Axes {
        serde_yaml::from_str(text).unwrap()
    }

    #[test]
    fn all_combinations_are_made_in_the_order_of_the_file() {
        let axes = axes("{b: [1, 2], a: [x, y]}");
        let all = axes.combinations().into_iter().map(|combination| {
            let values = combination
                .iter()
                .map(|(name, value)| format!("{name}{}", text(value)));
            values.collect::<String>()
        });
        assert_eq!(Vec::from_iter(all), ["b1ax", "b1ay", "b2ax", "b2ay"]);
        assert_eq!(axes.count(), 4);
        assert_eq!(Axes::default().combinations().len(), 1);
    }

    #[test]
    fn values_of_a_scenario_replace_those_of_the_sweep() {
        let both = axes("{b: [1, 2], a: [x]}").overridden(&axes("{c: [7], b: [3]}"));
        assert_eq!(both, axes("{b: [3], a: [x], c: [7]}"));
    }

    #[test]
    fn a_name_without_values_or_with_one_twice_is_refused() {
        for (text, named) in [
            ("{a: 5}", "a: expected a list of values"),
            ("{a: []}", "a: no values"),
            ("{a: [1, 1]}", "a: a value"),
        ] {
            let error = serde_yaml::from_str::<Axes>(text).unwrap_err().to_string();
            assert!(error.contains(named), "{error}");
        }
    }

    #[test]
    fn a_field_is_set_at_its_path() {
        let mut spec = TestSpec::default();
        set_field(&mut spec, "nodes", "3").unwrap();
        set_field(&mut spec, "background", "{rate: 9, value: 4KiB}").unwrap();
        set_field(&mut spec, "background.clients", "2").unwrap();
        let background = spec.background.unwrap();
        assert_eq!((spec.nodes, background.rate, background.clients), (3, 9, 2));
    }

    #[test]
    fn a_renamed_field_is_set_under_either_name() {
        let mut spec = TestSpec::default();
        for (name, value) in [("quiet_period", "7s"), ("quiet", "8s")] {
            set_field(&mut spec, name, value).unwrap();
            assert_eq!(spec.quiet_period.to_string(), value);
        }
    }

    #[test]
    fn an_unknown_name_is_rejected() {
        let refused = |path: &str, value: &str| {
            let failure = set_field(&mut TestSpec::default(), path, value).expect_err("refused");
            failure.to_string()
        };
        for path in ["checkpoint.evry", "nodse", "background.rates", "nodes.x"] {
            let text = refused(path, "3");
            assert!(
                text.starts_with(&format!("vary: {path}: neither")),
                "{text}"
            );
        }
        let text = refused("nodes", "many");
        assert!(text.starts_with("vary: nodes: many:"), "{text}");
    }
}
