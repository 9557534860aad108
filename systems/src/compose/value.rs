//! Access to YAML values whose shape varies, and the two ways in which Compose merges them.

use super::Result;
use serde_yaml::{Mapping, Value};

pub fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        Value::Bool(truth) => Some(truth.to_string()),
        _ => None,
    }
}

/// Returns the elements of a list. Any other value counts as a list of one.
pub fn list(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Sequence(all) => all,
        single => std::slice::from_ref(single),
    }
}

pub fn strings(value: &Value) -> Vec<String> {
    list(value).iter().filter_map(scalar).collect()
}

pub fn entries(value: &Value) -> impl Iterator<Item = (String, &Value)> {
    let pairs = value.as_mapping().into_iter().flatten();
    pairs.filter_map(|(name, value)| Some((scalar(name)?, value)))
}

/// Inserts a value unless it is null or an empty map.
pub fn put(fields: &mut Mapping, name: &str, value: impl Into<Value>) {
    let value = value.into();
    if !value.is_null() && !value.as_mapping().is_some_and(Mapping::is_empty) {
        fields.insert(name.into(), value);
    }
}

/// Returns the value inside a tag such as `!override`.
pub fn untagged(value: &mut Value) -> &mut Value {
    match value {
        Value::Tagged(tagged) => &mut tagged.value,
        plain => plain,
    }
}

/// Estimates the memory that a value takes, in bytes.
pub fn weight(value: &Value) -> usize {
    let content = match value {
        Value::String(text) => text.len(),
        Value::Sequence(all) => all.iter().map(weight).sum(),
        Value::Mapping(all) => all
            .iter()
            .map(|(key, value)| weight(key) + weight(value))
            .sum(),
        Value::Tagged(tagged) => weight(&tagged.value),
        _ => 0,
    };
    size_of::<Value>() + content
}

/// Resolves YAML's `<<` keys, innermost first. `Value::apply_merge` would miss those of a map that is itself merged.
pub fn resolve_merge_keys(value: &mut Value) -> Result<()> {
    match untagged(value) {
        Value::Sequence(all) => all.iter_mut().try_for_each(resolve_merge_keys),
        Value::Mapping(own) => {
            own.values_mut().try_for_each(resolve_merge_keys)?;
            let bases = match own.shift_remove("<<") {
                None => Vec::new(),
                Some(Value::Sequence(all)) => all,
                Some(single) => vec![single],
            };
            for base in bases {
                let Value::Mapping(base) = base else {
                    return Err("`<<` needs a map or a list of maps".into());
                };
                for (key, value) in base {
                    own.entry(key).or_insert(value);
                }
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Applies an override file or an extending service ("Merge and override" in the Compose specification). The result has no tags.
///
/// Lists are concatenated. Of several mounts with one target, the reader takes the last.
pub fn merge(base: &mut Value, over: Value) {
    match over {
        Value::Tagged(tagged) => {
            *base = Value::Null;
            merge(base, tagged.value);
        }
        Value::Mapping(over) => {
            if !base.is_mapping() {
                *base = Mapping::new().into();
            }
            let Value::Mapping(base) = base else { return };
            for (key, value) in over {
                if matches!(&value, Value::Tagged(tagged) if tagged.tag == "reset") {
                    base.shift_remove(&key);
                    continue;
                }
                let is_replaced = key == "command" || key == "entrypoint";
                let old = base.entry(key).or_insert(Value::Null);
                if is_replaced {
                    *old = Value::Null;
                }
                merge(old, value);
            }
        }
        Value::Sequence(more) => match base {
            Value::Sequence(all) => all.extend(more),
            _ => *base = Value::Sequence(more),
        },
        Value::Null if base.is_mapping() || base.is_sequence() => {}
        other => *base = other,
    }
}
