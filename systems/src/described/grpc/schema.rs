//! The section `grpc`: `.proto` files, which give names and types to the fields of requests and responses.
//!
//! Messages are converted from and to JSON values. Unlike in protobuf's own JSON mapping, a field keeps the name that the file
//! gives it, `bytes` are plain text, and a 64-bit integer is a number.

use itertools::Itertools;
use prost::Message as _;
use prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor,
    MethodDescriptor, ReflectMessage as _, Value as Field,
};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;
use std::path::{Path, PathBuf};

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "Protos")]
pub struct Section {
    /// The `.proto` files that define the services.
    proto: Vec<String>,
    /// Directories in which their imports are found, besides those of the files themselves.
    #[serde(default)]
    import_paths: Vec<String>,
}

/// The compiled files of a [`Section`].
#[derive(Clone, Debug)]
pub struct Schema {
    pool: DescriptorPool,
    /// All files that were read, including the imports.
    pub files: Vec<PathBuf>,
}

impl Section {
    /// Compiles the files, whose paths are relative to `directory`.
    pub fn compile(&self, directory: &Path) -> Result<Schema, String> {
        let files = Vec::from_iter(self.proto.iter().map(|file| directory.join(file)));
        if let Some(missing) = files.iter().find(|file| !file.is_file()) {
            return Err(format!("there is no file {}", missing.display()));
        }
        let import_paths = self.import_paths.iter().map(|path| directory.join(path));
        let parents = files
            .iter()
            .filter_map(|file| Some(file.parent()?.to_owned()));
        // The debug form of an error has its file and line.
        let located = |error: protox::Error| format!("{error:?}");
        let mut compiler = protox::Compiler::new(import_paths.chain(parents)).map_err(located)?;
        compiler.include_imports(true);
        compiler.open_files(&files).map_err(located)?;
        let paths = compiler.files().filter_map(|file| file.path());
        Ok(Schema {
            files: paths.map(Path::to_owned).collect(),
            pool: compiler.descriptor_pool(),
        })
    }
}

impl Schema {
    /// Returns the method at a path such as `/package.Service/Method`.
    pub(super) fn method(&self, path: &str) -> Result<MethodDescriptor, String> {
        let (service, name) = path
            .trim_start_matches('/')
            .split_once('/')
            .unwrap_or_default();
        let service = self.pool.get_service_by_name(service);
        let method =
            service.and_then(|service| service.methods().find(|method| method.name() == name));
        let method = method.ok_or_else(|| {
            let services = Vec::from_iter(self.pool.services());
            let methods = services.iter().flat_map(|service| service.methods());
            let known = Vec::from_iter(methods.map(|method| {
                format!("/{}/{}", method.parent_service().full_name(), method.name())
            }));
            let hint = text::similar::hint(path, known.iter().map(String::as_str));
            format!("the `.proto` files have no method {path}{hint}")
        })?;
        if method.is_server_streaming() {
            return Err(format!(
                "{path} responds with a stream, which needs a client program"
            ));
        }
        Ok(method)
    }
}

/// Returns the field of a message that has this name or number.
pub(super) fn field(message: &MessageDescriptor, name: &str) -> Result<FieldDescriptor, String> {
    let by_number = || message.get_field(name.parse().ok()?);
    message
        .get_field_by_name(name)
        .or_else(by_number)
        .ok_or_else(|| {
            let known = message
                .fields()
                .map(|field| field.name().to_owned())
                .join(", ");
            format!("{} has no field `{name}`; known: {known}", message.name())
        })
}

pub(super) fn encode(
    method: &MethodDescriptor,
    fields: &Value,
    output: &mut Vec<u8>,
) -> Result<(), String> {
    let message = to_message(method.input(), fields)?;
    message.encode(output).map_err(|error| error.to_string())
}

pub(super) fn decode(method: &MethodDescriptor, bytes: &[u8]) -> Result<Value, String> {
    let message = DynamicMessage::decode(method.output(), bytes);
    Ok(from_message(&message.map_err(|error| error.to_string())?))
}

fn to_message(descriptor: MessageDescriptor, fields: &Value) -> Result<DynamicMessage, String> {
    let not_a_map = || format!("{} needs a map of its fields", descriptor.name());
    let mut message = DynamicMessage::new(descriptor.clone());
    for (name, value) in fields.as_object().ok_or_else(not_a_map)? {
        let field = field(&descriptor, name)?;
        if !value.is_null() {
            let converted = to_field(&field, value).map_err(|why| format!("`{name}`: {why}"))?;
            message
                .try_set_field(&field, converted)
                .map_err(|error| error.to_string())?;
        }
    }
    Ok(message)
}

fn to_field(field: &FieldDescriptor, value: &Value) -> Result<Field, String> {
    match (field.kind(), value) {
        (Kind::Message(entry), Value::Object(entries)) if field.is_map() => {
            let convert = |(key, value): (&String, &Value)| {
                let key = to_single(entry.map_entry_key_field().kind(), &key.as_str().into())?;
                let value = to_single(entry.map_entry_value_field().kind(), value)?;
                Ok((key.into_map_key().ok_or("invalid key of a map")?, value))
            };
            Result::from_iter(entries.iter().map(convert)).map(Field::Map)
        }
        (kind, Value::Array(items)) if field.is_list() => {
            Result::from_iter(items.iter().map(|item| to_single(kind.clone(), item)))
                .map(Field::List)
        }
        (kind, single) if field.is_list() => Ok(Field::List(vec![to_single(kind, single)?])),
        (kind, single) => to_single(kind, single),
    }
}

/// Converts a value that is neither a list nor a map field. A placeholder yields a string, so strings are parsed as needed.
pub(super) fn to_single(kind: Kind, value: &Value) -> Result<Field, String> {
    let text = match (&kind, value) {
        (Kind::Message(descriptor), _) => {
            return to_message(descriptor.clone(), value).map(Field::Message);
        }
        (_, Value::String(text)) => text.clone(),
        (_, Value::Bool(_) | Value::Number(_)) => value.to_string(),
        _ => return Err(format!("{value} is not a value of the type {kind:?}")),
    };
    let converted = match &kind {
        Kind::String => return Ok(Field::String(text)),
        Kind::Bytes => return Ok(Field::Bytes(text.into())),
        Kind::Bool => text.parse().ok().map(Field::Bool),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => text.parse().ok().map(Field::I32),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => text.parse().ok().map(Field::I64),
        Kind::Uint32 | Kind::Fixed32 => text.parse().ok().map(Field::U32),
        Kind::Uint64 | Kind::Fixed64 => text.parse().ok().map(Field::U64),
        Kind::Float => text.parse().ok().map(Field::F32),
        Kind::Double => text.parse().ok().map(Field::F64),
        Kind::Enum(values) => {
            let by_name = values.get_value_by_name(&text).map(|value| value.number());
            by_name.or(text.parse().ok()).map(Field::EnumNumber)
        }
        Kind::Message(_) => None,
    };
    converted.ok_or_else(|| format!("{value} is not a value of the type {kind:?}"))
}

/// Returns all fields of a message. One that was not sent has its default value, unless the file makes it optional.
fn from_message(message: &DynamicMessage) -> Value {
    let descriptor = message.descriptor();
    let fields = descriptor.fields();
    fields
        .filter(|field| message.has_field(field) || !field.supports_presence())
        .map(|field| {
            let value = from_field(&field.kind(), &message.get_field(&field));
            (field.name().to_owned(), value)
        })
        .collect()
}

fn from_field(kind: &Kind, value: &Field) -> Value {
    match value {
        Field::Bool(flag) => (*flag).into(),
        Field::I32(number) => (*number).into(),
        Field::I64(number) => (*number).into(),
        Field::U32(number) => (*number).into(),
        Field::U64(number) => (*number).into(),
        Field::F32(number) => (*number).into(),
        Field::F64(number) => (*number).into(),
        Field::String(text) => text.as_str().into(),
        Field::Bytes(bytes) => String::from_utf8_lossy(bytes).into(),
        Field::EnumNumber(number) => {
            let named = kind.as_enum().and_then(|values| values.get_value(*number));
            named.map_or((*number).into(), |value| value.name().into())
        }
        Field::Message(message) => from_message(message),
        Field::List(items) => items.iter().map(|item| from_field(kind, item)).collect(),
        Field::Map(entries) => {
            let entry = kind.as_message();
            let kind = entry.map_or(kind.clone(), |entry| entry.map_entry_value_field().kind());
            let key_text = |key: &MapKey| match from_field(&kind, &key.clone().into()) {
                Value::String(text) => text,
                other => other.to_string(),
            };
            let entries = entries.iter();
            entries
                .map(|(key, value)| (key_text(key), from_field(&kind, value)))
                .collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const PROTO: &str = "syntax = 'proto3'; package kv;
        service Store { rpc Echo(Entry) returns (Entry); rpc Watch(Entry) returns (stream Entry); }
        enum Mode { FAST = 0; SAFE = 1; }
        message Entry {
            bytes key = 1; sint64 version = 2; Mode mode = 3; repeated string tags = 4;
            map<string, uint64> terms = 5; optional string note = 6; Entry previous = 7;
        }";

    fn compile(text: &str) -> Result<Schema, String> {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("kv.proto"), text).unwrap();
        let section: Section = serde_yaml::from_str("proto: [kv.proto]").unwrap();
        section.compile(directory.path())
    }

    #[test]
    fn strings_become_the_types_of_their_fields_and_unset_fields_have_defaults() {
        let method = compile(PROTO).unwrap().method("/kv.Store/Echo").unwrap();
        let mut bytes = Vec::new();
        encode(&method, &json!({"key": "a", "version": "-1"}), &mut bytes).unwrap();
        assert_eq!(bytes, [0x0a, 1, b'a', 0x10, 1]);
        let rest = json!({"mode": "SAFE", "tags": "x", "terms": {"n1": "7"}, "previous": {}});
        encode(&method, &rest, &mut bytes).unwrap();
        let empty = json!({"key": "", "version": 0, "mode": "FAST", "tags": [], "terms": {}});
        assert_eq!(
            decode(&method, &bytes).unwrap(),
            json!({"key": "a", "version": -1, "mode": "SAFE", "tags": ["x"], "terms": {"n1": 7}, "previous": empty})
        );
    }

    #[test]
    fn mistakes_are_named() {
        let schema = compile(PROTO).unwrap();
        let refusal = |path| schema.method(path).unwrap_err();
        assert!(refusal("/kv.Store/Eco").contains("/kv.Store/Echo"));
        assert!(refusal("/kv.Store/Watch").contains("stream"));
        let method = schema.method("/kv.Store/Echo").unwrap();
        let refusal = |fields| encode(&method, &fields, &mut Vec::new()).unwrap_err();
        assert!(refusal(json!({"kei": "a"})).contains("known: key, version"));
        assert!(refusal(json!({"mode": "SLOW"})).contains("kv.Mode"));
        let error = compile("syntax = 'proto3';\nmessage {").unwrap_err();
        assert!(error.contains("kv.proto:2"), "{error}");
    }
}
