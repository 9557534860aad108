//! The JSON schema of descriptions, for editors.
//!
//! It is derived from the types that the file is parsed into, and their doc comments become its descriptions. This module
//! adds the types that have a deserializer of their own.

use super::{Description, OneOrMany, Request, StatusField, Template};
use crate::described::operations::{LOCAL_READS, names};
use crate::described::response::{Conditions, Selector};
use schemars::transform::{RecursiveTransform, RestrictFormats, Transform};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Map, Value, json};
use std::borrow::Cow;

impl Description {
    /// Returns the JSON schema of a description file.
    pub fn schema() -> Value {
        let mut schema = SchemaGenerator::default().into_root_schema_for::<Self>();
        let alternatives = json!([{"required": ["port", "server"]}, {"required": ["maelstrom"]}, {"required": ["library"]}]);
        schema.insert("anyOf".into(), alternatives);
        RestrictFormats::default().transform(&mut schema);
        RecursiveTransform(remove_placeholder_default).transform(&mut schema);
        schema.to_value()
    }
}

/// Removes a default that only stands for an absent field, so that editors do not insert it.
fn remove_placeholder_default(schema: &mut Schema) {
    if (schema.get("default")).is_some_and(|default| default.is_null() || *default == 0) {
        schema.remove("default");
    }
}

/// Returns the schema of a map that has no other keys than those of `fields`.
fn closed_map(fields: impl IntoIterator<Item = (String, Value)>) -> Schema {
    json_schema!({"type": "object", "properties": Map::from_iter(fields), "additionalProperties": false})
}

fn requests<T: JsonSchema>(generator: &mut SchemaGenerator, operations: &[&str]) -> Schema {
    let request = generator.subschema_for::<T>().to_value();
    closed_map(
        operations
            .iter()
            .map(|name| (name.to_string(), request.clone())),
    )
}

pub(super) fn operations(generator: &mut SchemaGenerator) -> Schema {
    requests::<OneOrMany<Request>>(generator, &names())
}

pub(super) fn local_reads(generator: &mut SchemaGenerator) -> Schema {
    requests::<Request>(generator, &LOCAL_READS)
}

/// Returns the schema of `reports`. Every variant of [`StatusField`] needs a doc comment to appear in it.
pub(in crate::described) fn status_fields(generator: &mut SchemaGenerator) -> Schema {
    let selector = generator.subschema_for::<Selector>().to_value();
    let fields = StatusField::json_schema(generator).to_value();
    closed_map(
        fields["oneOf"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|field| {
                let mut schema = selector.clone();
                schema["description"] = field["description"].clone();
                Some((field["const"].as_str()?.to_owned(), schema))
            }),
    )
}

impl JsonSchema for Template {
    fn schema_name() -> Cow<'static, str> {
        "Template".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": ["string", "number", "boolean"],
            "description": "A string in which placeholders such as `{addr}` are replaced. `{{` is a literal brace.",
        })
    }
}

impl JsonSchema for Selector {
    fn schema_name() -> Cow<'static, str> {
        "Selector".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "string",
            "description": "Selects a part of a response: `status`, `text`, `error`, `json.PATH`, `field.NAME`, `word.POSITION`, \
                            `header.NAME`, `metric.NAME` or `message.NUMBERS`. Filters such as `|unbase64` and `|non-empty` may follow.",
        })
    }
}

impl JsonSchema for Conditions {
    fn schema_name() -> Cow<'static, str> {
        "Conditions".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let pattern = generator.subschema_for::<Option<Template>>();
        let all = json!({
            "type": "object",
            "additionalProperties": {"anyOf": [pattern, {"type": "array", "items": pattern}]},
        });
        json_schema!({
            "anyOf": [all, {"type": "array", "items": all, "minItems": 1}],
            "description": "Maps selectors such as `status` and `json.PATH` to the \
                            expected value, to a list of alternatives, or to null for a missing value. Of a list of such maps, one must hold.",
        })
    }
}

impl<T: JsonSchema> JsonSchema for OneOrMany<T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        format!("OneOrMore{}", T::schema_name()).into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let item = generator.subschema_for::<T>();
        json_schema!({"anyOf": [item, {"type": "array", "items": item}]})
    }
}

#[cfg(test)]
mod tests {
    use super::super::renamed::tests::CURRENT;
    use super::*;
    use crate::described::shipped;

    /// Validates `value` by the keywords that give the schema its structure.
    fn is_valid(root: &Value, schema: &Value, value: &Value) -> bool {
        let Value::Object(keywords) = schema else {
            return *schema != false;
        };
        let check = |schema: &Value, value: &Value| is_valid(root, schema, value);
        let has_type = |name: &Value| match value {
            Value::Null => name == "null",
            Value::Bool(_) => name == "boolean",
            Value::Number(number) => name == "number" || name == "integer" && !number.is_f64(),
            Value::String(_) => name == "string",
            Value::Array(_) => name == "array",
            Value::Object(_) => name == "object",
        };
        let mut fields = value.as_object().into_iter().flatten();
        fields.all(|(name, field)| {
            check(
                schema["properties"]
                    .get(name)
                    .unwrap_or(&schema["additionalProperties"]),
                field,
            )
        }) && keywords.iter().all(|(keyword, argument)| {
            let mut listed = argument.as_array().into_iter().flatten();
            match keyword.as_str() {
                "$ref" => check(
                    root.pointer(&argument.as_str().unwrap()[1..]).unwrap(),
                    value,
                ),
                "type" => has_type(argument) || listed.any(has_type),
                "const" => argument == value,
                "enum" => listed.any(|allowed| allowed == value),
                "anyOf" => listed.any(|schema| check(schema, value)),
                "oneOf" => listed.filter(|schema| check(schema, value)).count() == 1,
                "items" => value
                    .as_array()
                    .into_iter()
                    .flatten()
                    .all(|item| check(argument, item)),
                "required" => {
                    !value.is_object()
                        || listed.all(|name| value.get(name.as_str().unwrap()).is_some())
                }
                _ => true,
            }
        })
    }

    fn accepts(text: &str) -> bool {
        let schema = Description::schema();
        is_valid(&schema, &schema, &serde_yaml::from_str(text).unwrap())
    }

    #[test]
    fn the_schema_accepts_the_shipped_descriptions() {
        for description in shipped::all() {
            assert!(accepts(&description.text), "{}", description.system);
        }
        assert!(accepts(CURRENT));
    }

    #[test]
    fn the_schema_rejects_what_the_parser_does_not_know() {
        for (from, to) in [
            ("port: 1", "prot: 1"),
            ("port: 1", "port: 1\n        logs: {forbids: [a]}"),
            ("start:", "strat:"),
            ("unprivileged", "nobody"),
            ("snapshots-installed", "snapshots"),
            ("operations: {read", "operations: {raed"),
            ("{post: /init}", "{purge: /init}"),
        ] {
            let text = CURRENT.replace(from, to);
            assert!(
                !accepts(&text) && Description::parse(&text, "a.yaml").is_err(),
                "{to}"
            );
        }
    }

    #[test]
    fn every_field_is_described() {
        let schema = Description::schema();
        for (name, section) in schema["$defs"]
            .as_object()
            .unwrap()
            .iter()
            .chain([(&String::new(), &schema)])
        {
            for (field, schema) in section["properties"].as_object().into_iter().flatten() {
                assert!(schema["description"].is_string(), "{name}.{field}");
            }
        }
        let status = &schema["$defs"]["Request"]["properties"]["reports"]["properties"];
        assert_eq!(status.as_object().unwrap().len(), 10, "{status}");
    }
}
