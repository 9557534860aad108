//! The body of an HTTP request: plain text, or a structure that is sent as JSON.

use super::template::{Check, Resolver, Template};
use serde::{Deserialize, Deserializer, de};
use serde_json::{Map, Value};

#[derive(Clone, Debug, PartialEq)]
pub enum Body {
    /// A literal from the description: a number, a boolean or null.
    Plain(Value),
    Text(Template),
    List(Vec<Body>),
    Map(Vec<(Template, Body)>),
}

impl Body {
    pub fn check(&self, known: Check<'_>) -> Result<(), String> {
        match self {
            Body::Plain(_) => Ok(()),
            Body::Text(text) => text.check(known),
            Body::List(items) => items.iter().try_for_each(|item| item.check(known)),
            Body::Map(fields) => fields.iter().try_for_each(|(name, node)| {
                name.check(known)?;
                node.check(known)
            }),
        }
    }

    /// Returns the text to send and its content type.
    pub fn fill(&self, resolver: &dyn Resolver) -> Result<(String, &'static str), String> {
        Ok(match self {
            Body::Text(text) => (text.fill(resolver)?, "text/plain; charset=utf-8"),
            structure => (structure.json(resolver)?.to_string(), "application/json"),
        })
    }

    pub fn json(&self, resolver: &dyn Resolver) -> Result<Value, String> {
        Ok(match self {
            Body::Plain(value) => value.clone(),
            Body::Text(text) => text.fill_json(resolver)?,
            Body::List(items) => {
                let items = items.iter().map(|item| item.json(resolver));
                Value::Array(items.collect::<Result<_, _>>()?)
            }
            Body::Map(fields) => {
                let fields = fields
                    .iter()
                    .map(|(name, node)| Ok((name.fill(resolver)?, node.json(resolver)?)));
                Value::Object(fields.collect::<Result<Map<_, _>, String>>()?)
            }
        })
    }

    fn from_yaml(value: &serde_yaml::Value) -> Result<Self, serde_yaml::Error> {
        use serde_yaml::Value as Yaml;
        Ok(match value {
            Yaml::String(_) => Body::Text(Template::deserialize(value)?),
            Yaml::Sequence(items) => Body::List(
                items
                    .iter()
                    .map(Body::from_yaml)
                    .collect::<Result<_, _>>()?,
            ),
            Yaml::Mapping(fields) => {
                let fields = fields.iter().map(|(name, value)| {
                    Ok((Template::deserialize(name)?, Body::from_yaml(value)?))
                });
                Body::Map(fields.collect::<Result<_, serde_yaml::Error>>()?)
            }
            other => Body::Plain(Value::deserialize(other)?),
        })
    }
}

impl<'de> Deserialize<'de> for Body {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::from_yaml(&serde_yaml::Value::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}
