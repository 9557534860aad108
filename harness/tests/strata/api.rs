//! Tests of the HTTP API against one real server.

use crate::support::Server;
use serde_json::{Value, json};

#[test]
fn transactions_scans_and_additions_are_served_and_errors_name_the_field() {
    let server = Server::alone(None, &[]);
    let index = |response: &Value| response["index"].as_u64().unwrap();

    let (status, response) = server.kv(json!({"op": "add", "key": "n", "amount": 5}));
    assert_eq!((status, &response["value"]), (200, &json!("5")));
    let txn = json!({
        "if": [{"key": "n", "at_least": 5}, {"key": "a", "is": null}],
        "steps": [
            {"op": "add", "key": "n", "amount": -5}, {"op": "put", "key": "a", "value": "1"},
            {"op": "get", "key": "a"}, {"op": "put", "key": "b", "value": "2"},
        ],
    })
    .to_string();
    let (status, first) = server.post("/v1/txn", &txn);
    assert_eq!(status, 200, "{first}");
    assert_eq!(first["steps"], json!(["0", null, "1", null]));
    let (status, refused) = server.post("/v1/txn", &txn);
    assert_eq!(
        (status, &refused["code"]),
        (409, &json!("condition-failed"))
    );
    assert_eq!(refused["message"], "if[0] does not hold");
    assert_eq!(refused["definite"], true);

    let (_, scanned) = server.post("/v1/scan", r#"{"to":"o","limit":2}"#);
    assert_eq!(
        (&scanned["entries"], &scanned["next"]),
        (
            &json!([{"key": "a", "value": "1"}, {"key": "b", "value": "2"}]),
            &json!("n")
        )
    );
    // Read-only requests add no log entries.
    assert!(index(&scanned) <= index(&first) + 1);
    let read =
        json!({"op": "txn", "steps": [{"op": "get", "key": "a"}, {"op": "get", "key": "n"}]});
    let (_, read) = server.kv(read);
    assert_eq!(read["steps"], json!(["1", "0"]));
    assert_eq!(index(&read), index(&scanned));

    // A repeated transaction returns its original result.
    let session_txn = json!({
        "session": {"client": 1, "sequence": 1},
        "steps": [{"op": "add", "key": "n", "amount": 1}],
    })
    .to_string();
    let responses = [(); 2].map(|()| server.post("/v1/txn", &session_txn));
    assert_eq!(responses[0], responses[1]);

    for (body, expected, expected_message) in [
        (json!({"op": "get"}), 400, "missing field `key`"),
        (
            json!({"op": "get", "key": "a", "stael": true}),
            400,
            "`stael`",
        ),
        (json!({"op": "txn", "steps": []}), 400, "field `steps`"),
        (
            json!({"op": "put", "key": "k".repeat(4_097), "value": ""}),
            413,
            "field `key` has 4097 bytes",
        ),
        (
            json!({"op": "put", "key": "k", "value": "v".repeat((1 << 20) + 1)}),
            413,
            "field `value`",
        ),
        (json!({"op": "scan", "limit": 1_001}), 413, "field `limit`"),
        (
            json!({"op": "txn", "steps": vec![json!({"op": "get", "key": "a"}); 129]}),
            413,
            "field `steps` has 129 steps",
        ),
        (
            json!({"op": "txn", "steps": [{"op": "delete", "key": "k".repeat(5_000)}]}),
            413,
            "field `steps[0].key`",
        ),
        (
            json!({"op": "put", "key": "k", "value": "v".repeat(3 << 20)}),
            413,
            "the body has more than",
        ),
        (
            json!({"op": "add", "key": "ready", "amount": 1}),
            409,
            "not a 64-bit decimal integer",
        ),
    ] {
        let (status, error) = server.kv(body);
        assert_eq!(status, expected, "{error}");
        assert_eq!(error["definite"], true, "{error}");
        let message = error["message"].as_str().unwrap();
        assert!(message.contains(expected_message), "{message}");
    }
    let (status, error) = server.post("/v1/txn", "{");
    assert_eq!((status, &error["code"]), (400, &json!("bad-request")));
}
