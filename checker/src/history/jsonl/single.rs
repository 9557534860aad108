//! Encodes a single operation and decodes its result in the history format, for external client programs.

use super::write;
use crate::formats::returned;
use crate::{Op, Ret};
use serde_json::Value as Json;

/// Encodes an operation as the fields of a JSON object: `"f":"cas","key":7,"value":[1,2]`.
pub fn encode_request(op: &Op) -> String {
    let mut line = Vec::new();
    write::operation(&mut line, op);
    write::argument(&mut line, op);
    String::from_utf8_lossy(&line).into_owned()
}

/// Decodes the `value` of an `ok` response as the result of `op`. An error describes the expected value.
pub fn decode_result(op: &Op, value: &Json) -> Result<Ret, String> {
    returned(op, value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_request_is_encoded_like_a_history_event() {
        let cas = Op::Cas {
            key: 7.into(),
            from: 1.into(),
            to: 2.into(),
        };
        assert_eq!(encode_request(&cas), r#""f":"cas","key":7,"value":[1,2]"#);
        assert_eq!(decode_result(&cas, &Json::Null), Ok(Ret::Done));
        let list = Op::List { key: 7.into() };
        assert_eq!(
            decode_result(&list, &json!([3, 4])),
            Ok(Ret::List(vec![3, 4]))
        );
        let error = decode_result(&list, &json!("x")).unwrap_err();
        assert!(error.contains("a list of integers"), "{error}");
    }
}
