//! Protobuf messages without a schema, whose fields a description gives by number.
//!
//! The wire format does not say whether a field is a string or a nested message. A response is therefore not decoded as a whole:
//! the path of a selector says which fields are messages.

use bytes::Buf;
use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};
use serde_json::Value;

const MAX_FIELD_NUMBER: u32 = (1 << 29) - 1;

/// One field in the path of a selector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    number: u32,
    /// Whether it selects all occurrences of a repeated field, and not only the first.
    is_all: bool,
}

enum Content<'a> {
    Number(i64),
    Bytes(&'a [u8]),
}

pub(super) fn field_number(name: &str) -> Result<u32, String> {
    let number = name.parse().ok();
    let number = number.filter(|number| (1..=MAX_FIELD_NUMBER).contains(number));
    number.ok_or_else(|| {
        format!("`{name}` is not a field number; names need a file under `grpc.proto`")
    })
}

/// Appends a message. A string is a string or bytes, a map is a nested message, and a list is a repeated field.
pub(super) fn encode(message: &Value, output: &mut Vec<u8>) -> Result<(), String> {
    let fields = message.as_object().ok_or("`fields` must be a map")?;
    for (name, value) in fields {
        encode_field(field_number(name)?, value, output)?;
    }
    Ok(())
}

fn encode_field(number: u32, value: &Value, output: &mut Vec<u8>) -> Result<(), String> {
    match value {
        Value::Null => {}
        Value::Bool(flag) => encode_number(number, u64::from(*flag), output),
        Value::Number(found) => {
            let bits = found.as_u64().or(found.as_i64().map(i64::cast_unsigned));
            let bits = bits.ok_or_else(|| format!("{found} needs a file under `grpc.proto`"))?;
            encode_number(number, bits, output);
        }
        Value::String(text) => encode_bytes(number, text.as_bytes(), output),
        Value::Array(items) => {
            for item in items {
                encode_field(number, item, output)?;
            }
        }
        Value::Object(_) => {
            let mut nested = Vec::new();
            encode(value, &mut nested)?;
            encode_bytes(number, &nested, output);
        }
    }
    Ok(())
}

fn encode_number(number: u32, bits: u64, output: &mut Vec<u8>) {
    encode_key(number, WireType::Varint, output);
    encode_varint(bits, output);
}

fn encode_bytes(number: u32, bytes: &[u8], output: &mut Vec<u8>) {
    encode_key(number, WireType::LengthDelimited, output);
    encode_varint(bytes.len() as u64, output);
    output.extend_from_slice(bytes);
}

/// Parses a path such as `2.*.5`.
pub fn parse_path(path: &str) -> Result<Vec<Step>, String> {
    let mut steps: Vec<Step> = Vec::new();
    for part in path.split('.') {
        match (part, steps.last_mut()) {
            ("*", Some(last)) => last.is_all = true,
            _ => steps.push(Step {
                number: field_number(part)?,
                is_all: false,
            }),
        }
    }
    Ok(steps)
}

/// Returns the string or the number at a path, or null if the message does not have it.
pub fn select(message: &[u8], path: &[Step]) -> Result<Value, String> {
    let Some((step, rest)) = path.split_first() else {
        return Ok(String::from_utf8_lossy(message).into());
    };
    let mut values = occurrences(message, step.number)?
        .into_iter()
        .map(|content| match content {
            Content::Bytes(bytes) => select(bytes, rest),
            Content::Number(number) if rest.is_empty() => Ok(number.into()),
            Content::Number(_) => Err(format!("field {} is a number, not a message", step.number)),
        });
    if step.is_all {
        values.collect()
    } else {
        values.next().unwrap_or(Ok(Value::Null))
    }
}

fn occurrences(mut message: &[u8], number: u32) -> Result<Vec<Content<'_>>, String> {
    let mut found = Vec::new();
    while !message.is_empty() {
        let field = next_field(&mut message);
        let (field_number, content) = field.ok_or("a selected field is not a protobuf message")?;
        if field_number == number {
            found.push(content);
        }
    }
    Ok(found)
}

fn next_field<'a>(message: &mut &'a [u8]) -> Option<(u32, Content<'a>)> {
    let (number, wire_type) = decode_key(message).ok()?;
    let content = match wire_type {
        WireType::Varint => Content::Number(decode_varint(message).ok()?.cast_signed()),
        WireType::SixtyFourBit => Content::Number(message.try_get_i64_le().ok()?),
        WireType::ThirtyTwoBit => Content::Number(message.try_get_u32_le().ok()?.into()),
        WireType::LengthDelimited => {
            let length = usize::try_from(decode_varint(message).ok()?).ok()?;
            Content::Bytes(message.split_off(..length)?)
        }
        WireType::StartGroup | WireType::EndGroup => return None,
    };
    Some((number, content))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn encoded(message: Value) -> Vec<u8> {
        let mut output = Vec::new();
        encode(&message, &mut output).unwrap();
        output
    }

    /// The expected bytes are the examples of protobuf's guide to its encoding.
    #[test]
    fn fields_are_encoded_as_protobuf_prescribes() {
        assert_eq!(encoded(json!({"1": 150})), [0x08, 0x96, 0x01]);
        assert_eq!(encoded(json!({"2": "testing"})), b"\x12\x07testing");
        assert_eq!(
            encoded(json!({"3": {"1": 150}})),
            [0x1a, 3, 0x08, 0x96, 0x01]
        );
        assert_eq!(encoded(json!({"5": [1, 2]})), [0x28, 1, 0x28, 2]);
        assert_eq!(encoded(json!({"16": true})), [0x80, 1, 1]);
    }

    #[test]
    fn a_path_selects_through_nested_and_repeated_fields() {
        let message = encoded(json!({"1": -2, "2": [{"5": "a"}, {"5": "b"}]}));
        let at = |path| select(&message, &parse_path(path).unwrap());
        assert_eq!(at("1"), Ok(json!(-2)));
        assert_eq!(at("2.5"), Ok(json!("a")));
        assert_eq!(at("2.*.5"), Ok(json!(["a", "b"])));
        assert_eq!(at("3.5"), Ok(Value::Null));
        assert!(at("1.1").is_err() && at("2.5.1").is_err());
        assert!(select(&message[..message.len() - 1], &parse_path("1").unwrap()).is_err());
    }
}
