//! Servers that speak [Maelstrom](https://github.com/jepsen-io/maelstrom)'s protocol: any program that reads messages from
//! its standard input and writes messages to its standard output, one JSON object per line.
//!
//! [`node`] connects such a program to the network of its node, so that the same faults apply as for other servers.
//! [`Workload`] lists the supported Maelstrom workloads, and `client` sends their operations.

pub(crate) mod client;
pub mod node;

use crate::request::{self, Failure};
use checker::history::jsonl::single;
use checker::{Op, Outcome, Reason, Ret, store};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value as Json, json};

/// The `shakedown` subcommand that runs [`node`], and the path with which a process re-executes itself.
pub const BUILT_IN: (&str, &str) = ("maelstrom-node", "/proc/self/exe");

/// The port on which a node receives messages from clients and from other nodes.
pub const PORT: u16 = 7000;
/// Maelstrom error codes that mean that the request did not take effect and never will.
const DEFINITE: [i64; 9] = [1, 10, 11, 12, 14, 20, 21, 22, 30];
const NO_SUCH_KEY: i64 = 20;

/// The Maelstrom workload that the program implements.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Workload {
    LinKv,
    TxnListAppend,
    TxnRwRegister,
    UniqueIds,
}

impl Workload {
    /// Returns the request body for an operation, or `None` if the workload does not support it.
    pub(crate) fn request(self, op: &Op) -> Option<Json> {
        let encoded = format!("{{{}}}", single::encode_request(op));
        let encoded: Json = serde_json::from_str(&encoded).ok()?;
        let (key, value) = (&encoded["key"], &encoded["value"]);
        let steps = |write_op: &str| {
            let mut steps = value.as_array()?.iter();
            let known = |step: &Json| step[0] == "r" || step[0] == write_op;
            steps
                .all(known)
                .then(|| json!({"type": "txn", "txn": value}))
        };
        match (self, op) {
            (Self::LinKv, Op::Read { .. }) => Some(json!({"type": "read", "key": key})),
            (Self::LinKv, Op::Write { .. }) if !value.is_null() => {
                Some(json!({"type": "write", "key": key, "value": value}))
            }
            (Self::LinKv, Op::Cas { .. }) if !value[1].is_null() => {
                Some(json!({"type": "cas", "key": key, "from": value[0], "to": value[1]}))
            }
            (Self::TxnListAppend, op) if op.name() == "txn" => steps("append"),
            (Self::TxnRwRegister, op) if op.name() == "txn" => steps("w"),
            (Self::UniqueIds, op) if op.name() == "generate" => Some(json!({"type": "generate"})),
            _ => None,
        }
    }

    /// Converts a response body to the outcome of the operation.
    pub(crate) fn outcome(self, op: &Op, response: &Json) -> Outcome {
        let kind = response["type"].as_str().unwrap_or_default();
        if kind == "error" {
            return error(op, response);
        }
        if !kind.ends_with("_ok") {
            return Failure::bad_response(response).outcome(op);
        }
        if op.has_no_result() {
            return Outcome::Ok(Ret::Done);
        }
        let result = match self {
            Self::LinKv => response["value"].clone(),
            Self::TxnListAppend | Self::TxnRwRegister => response["txn"].clone(),
            // An id can be any JSON value.
            Self::UniqueIds => match &response["id"] {
                id @ (Json::Number(_) | Json::String(_)) => id.clone(),
                id => id.to_string().into(),
            },
        };
        request::outcome(
            op,
            single::decode_result(op, &result).map_err(Failure::bad_response),
        )
    }
}

fn error(op: &Op, response: &Json) -> Outcome {
    let code = response["code"].as_i64().unwrap_or_default();
    if let (NO_SUCH_KEY, Op::Read { key }) = (code, op) {
        return Outcome::Ok(Ret::Value(store::initial_value(key)));
    }
    let text = response["text"].as_str().unwrap_or_default();
    let reason = Reason::new(format!("error-{code}: {text}"));
    if DEFINITE.contains(&code) {
        Failure::Definite(reason).outcome(op)
    } else {
        Failure::Indefinite(reason).outcome(op)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::Value;

    #[test]
    fn operations_are_encoded_for_the_workload() {
        let cas = Op::Cas {
            key: 1.into(),
            from: 2.into(),
            to: 3.into(),
        };
        let request = Workload::LinKv.request(&cas).unwrap();
        assert_eq!(
            request,
            json!({"type": "cas", "key": 1, "from": 2, "to": 3})
        );
        assert_eq!(Workload::TxnListAppend.request(&cas), None);
        let delete = Op::Delete { key: 1.into() };
        assert_eq!(Workload::LinKv.request(&delete), None);
    }

    #[test]
    fn only_definite_errors_fail_a_write() {
        let write = Op::Write {
            key: 1.into(),
            value: 2.into(),
        };
        let read = Op::Read { key: 1.into() };
        let error = |code: i64| json!({"type": "error", "code": code, "text": "why"});
        let lin_kv = Workload::LinKv;
        assert!(matches!(
            lin_kv.outcome(&write, &error(22)),
            Outcome::Fail(_)
        ));
        for code in [0, 13, 1000] {
            assert!(matches!(
                lin_kv.outcome(&write, &error(code)),
                Outcome::Info(_)
            ));
        }
        assert!(matches!(
            lin_kv.outcome(&read, &error(13)),
            Outcome::Fail(_)
        ));
        let nil = Outcome::Ok(Ret::Value(Value::Nil));
        assert_eq!(lin_kv.outcome(&read, &error(20)), nil);
        let malformed = json!({"type": "written"});
        assert!(matches!(
            lin_kv.outcome(&write, &malformed),
            Outcome::Info(_)
        ));
        let value = json!({"type": "read_ok", "value": 5});
        assert_eq!(
            lin_kv.outcome(&read, &value),
            Outcome::Ok(Ret::Value(5.into()))
        );
    }
}
