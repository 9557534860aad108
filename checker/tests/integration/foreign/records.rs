//! Files with one record for each operation.

use super::{expect, expect_refusal, files, in_memory, pairs, with_edn};
use checker::Validity::{Invalid, Valid};
use checker::generate::{self, Kind, Planted};
use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_pcg::Pcg64;
use serde_json::{Value as Json, json};

/// Returns a JSON array of `porcupine.Operation`s, each given by its input, its output, and its times.
fn porcupine(operations: &[(&str, &str, i64, i64)]) -> String {
    let records = operations.iter().map(|(input, output, call, returned)| {
        format!(r#"{{"ClientId":0,"Input":{input},"Call":{call},"Output":{output},"Return":{returned}}}"#)
    });
    format!("[{}]", Vec::from_iter(records).join(",\n"))
}

/// The same for operations that happen one after the other.
fn sequence(operations: &[(&str, &str)]) -> String {
    let timed = (1..).zip(operations);
    porcupine(&Vec::from_iter(timed.map(|(at, (input, output))| {
        (*input, *output, 10 * at, 10 * at + 5)
    })))
}

const GET: &str = r#"{"Op":0,"Key":"x","Value":""}"#;
const PUT: &str = r#"{"Op":1,"Key":"x","Value":"a"}"#;
const EMPTY: &str = r#"{"Value":""}"#;
const A: &str = r#"{"Value":"a"}"#;

#[test]
fn generated_histories_keep_their_verdicts_as_shuffled_records() {
    for (seed, (kind, model)) in (0..12).zip(
        [
            (Kind::CasRegister, "cas-register"),
            (Kind::KeyValue, "key-value"),
            (Kind::ListAppend, "list-append"),
        ]
        .iter()
        .cycle(),
    ) {
        let planted = (seed % 2 == 1 && *kind != Kind::ListAppend).then_some(Planted::StaleRead);
        let parameters = generate::History {
            model: *kind,
            operations: 400,
            processes: 4,
            keys: 2,
            values: 0,
            crashed: 0.01,
            planted,
            seed,
        };
        let record = |[invocation, mut record]: [Json; 2]| {
            record["call"] = invocation["time"].clone();
            let fields = record.as_object_mut().unwrap();
            let returned = fields.remove("time").unwrap();
            if fields["type"] == "info" {
                fields.retain(|name, _| name != "type" && name != "error");
            } else {
                fields.insert("return".into(), returned);
            }
            record
        };
        let mut records = Vec::from_iter(
            pairs(&parameters.generate().unwrap())
                .into_iter()
                .map(record),
        );
        records.shuffle(&mut Pcg64::seed_from_u64(seed));
        let [lines, edn] = files(&records);
        let array = serde_json::to_string_pretty(&records).unwrap();
        let valid = if planted.is_some() { Invalid } else { Valid };
        for file in [lines, edn, array] {
            match kind {
                Kind::ListAppend => assert_eq!(in_memory(&file, model).unwrap().valid, valid),
                _ => expect(valid, "", model, &file),
            }
        }
    }
}

#[test]
fn the_key_value_model_of_porcupine_begins_with_the_empty_string() {
    let append = r#"{"Op":2,"Key":"x","Value":"b"}"#;
    for model in ["key-value", "key-value=\"\""] {
        let file = sequence(&[
            (GET, EMPTY),
            (PUT, EMPTY),
            (append, "null"),
            (GET, r#"{"Value":"ab"}"#),
        ]);
        expect(Valid, "", model, &file);
        expect(Valid, "", model, &file.to_lowercase());
        expect(Invalid, "", model, &sequence(&[(PUT, EMPTY), (GET, EMPTY)]));
    }
}

#[test]
fn operations_that_touch_overlap() {
    let file = |call| porcupine(&[(GET, EMPTY, call, 30), (PUT, EMPTY, 10, 20)]);
    expect(
        Valid,
        "count as different processes",
        "key-value",
        &file(20),
    );
    expect(Invalid, "", "key-value", &file(21));
    expect(
        Valid,
        "",
        "key-value",
        &porcupine(&[(GET, A, 0, 0), (PUT, EMPTY, 0, 0)]),
    );
    // A model without real time keeps the order of the client.
    assert_eq!(
        in_memory(&file(20), "sequential:key-value").unwrap().valid,
        Invalid
    );
}

#[test]
fn an_operation_without_a_return_may_take_effect_at_any_later_time() {
    for never in ["0", "-1", "null", "9223372036854775807"] {
        let file = |first, second| {
            let file = porcupine(&[
                (PUT, "null", 10, 11),
                (GET, first, 20, 25),
                (GET, second, 30, 35),
                (GET, "null", 40, 11),
            ]);
            file.replace("\"Return\":11", &format!("\"Return\":{never}"))
        };
        expect(Valid, "", "key-value", &file(EMPTY, A));
        expect(Valid, "", "key-value", &file(EMPTY, EMPTY));
        expect(Invalid, "", "key-value", &file(A, EMPTY));
    }
    let timeout = r#"{"Value":"","Err":"timeout"}"#;
    expect(
        Valid,
        "",
        "key-value",
        &sequence(&[(PUT, timeout), (GET, EMPTY), (GET, timeout), (GET, A)]),
    );
}

#[test]
fn the_register_models_of_porcupine_are_read() {
    let (put, get) = (r#"{"Op":false,"Value":100}"#, r#"{"Op":true,"Value":0}"#);
    let file = porcupine(&[(put, "0", 0, 100), (get, "100", 25, 75), (get, "0", 30, 60)]);
    expect(Valid, "", "register=0", &file);
    expect(Invalid, "use the model register=0", "register", &file);
    let file = porcupine(&[(put, "0", 0, 100), (get, "100", 10, 30), (get, "0", 40, 90)]);
    expect(Invalid, "", "register=0", &file);

    let input = |op: u8, first: u8, second: u8| {
        json!({"Op": op, "Arg1": first, "Arg2": second}).to_string()
    };
    let output = |ok: bool, exists: bool, value: u8| {
        json!({"Ok": ok, "Exists": exists, "Value": value, "Unknown": false}).to_string()
    };
    let nothing = output(false, false, 0);
    for (from, has_swapped, read, valid) in [
        (1, true, 2, Valid),
        (3, false, 1, Valid),
        (1, false, 1, Invalid),
        (3, true, 2, Invalid),
    ] {
        let file = sequence(&[
            (&input(0, 0, 0), &nothing),
            (&input(1, 1, 0), &nothing),
            (&input(2, from, 2), &output(has_swapped, false, 0)),
            (&input(0, 0, 0), &output(false, true, read)),
        ]);
        expect(valid, "", "cas-register", &file);
    }
}

#[test]
fn a_versioned_put_succeeds_exactly_if_it_names_the_current_version() {
    // Each step is the operation, the value, the version and the error.
    let file = |steps: &str| {
        let operations = Vec::from_iter(steps.split("; ").map(|step| {
            let [f, value, version, error] = Vec::from_iter(step.split(' '))[..] else {
                panic!("{step}")
            };
            let version: u64 = version.parse().unwrap();
            let (input, output) = match f {
                "get" => ((0, "", 0), (value, version)),
                _ => ((1, value, version), ("", 0)),
            };
            (
                json!({"Op": input.0, "Key": "k", "Value": input.1, "Version": input.2})
                    .to_string(),
                json!({"Value": output.0, "Version": output.1, "Err": error}).to_string(),
            )
        }));
        sequence(&Vec::from_iter(
            operations
                .iter()
                .map(|(input, output)| (&**input, &**output)),
        ))
    };
    for (valid, steps) in [
        (
            Valid,
            "get  0 ErrNoKey; put z 4 ErrNoKey; put a 0 OK; put b 0 ErrVersion; get a 1 OK; put a 1 OK; get a 2 OK",
        ),
        (
            Valid,
            "put a 0 ErrMaybe; put b 0 ErrMaybe; put c 1 OK; get c 2 OK",
        ),
        (Valid, "put a 0 ErrMaybe; put b 0 ErrMaybe; get b 1 OK"),
        (Valid, "put a 0 ErrMaybe; put b 0 ErrVersion"),
        (
            Invalid,
            "put a 0 ErrMaybe; put b 0 ErrMaybe; get b 1 OK; get a 1 OK",
        ),
        (Invalid, "put a 0 OK; put b 0 OK"),
        (Invalid, "put a 0 OK; put b 1 ErrVersion"),
        (Invalid, "put a 0 OK; put b 2 OK"),
        (Invalid, "put a 0 OK; put a 1 OK; get a 1 OK"),
        (Invalid, "put a 0 OK; get  0 ErrNoKey"),
    ] {
        expect(valid, "", "key-value", &file(steps));
    }
}

#[test]
fn an_input_or_output_of_unknown_meaning_is_refused_with_its_place() {
    for (input, output, phrase) in [
        (
            "{}",
            "{}",
            "h:2:15: cannot interpret Input: it has no field Op; Go writes only",
        ),
        ("7", "7", "h:2:15: cannot interpret Input: it is not a map"),
        (
            r#"{"Op":3,"Key":"x","Value":"a"}"#,
            EMPTY,
            "the meaning of Op 3 is unknown; write Op as a name",
        ),
        (
            r#"{"Op":0,"Key":"x","Value":"a"}"#,
            EMPTY,
            "Op 0 is unknown",
        ),
        (r#"{"Op":2,"Key":"x","Value":""}"#, EMPTY, "Op 2 is unknown"),
        (r#"{"Op":1,"Value":4}"#, "0", "Op 1 is unknown"),
        (r#"{"Op":true,"Value":4}"#, "0", "Op true is unknown"),
        (
            r#"{"Op":"scan","Key":"x"}"#,
            EMPTY,
            "Op \"scan\" is unknown",
        ),
        (
            r#"{"Op":1,"Key":"x","Value":"a","Ttl":5}"#,
            EMPTY,
            "its field \"Ttl\" is unknown",
        ),
        (
            r#"{"Op":"cas","Key":"x","From":1,"To":2}"#,
            "null",
            "a cas has no Ok",
        ),
        (GET, "{}", "a read has no Value"),
        (GET, r#"{"Value":"","Ok":false}"#, "Ok is false"),
        (
            GET,
            r#"{"Value":"","Stale":true}"#,
            "its field \"Stale\" is unknown",
        ),
        (PUT, r#"{"Value":"old"}"#, "this one returned \"old\""),
    ] {
        expect_refusal(phrase, &sequence(&[(PUT, EMPTY), (input, output)]));
    }
    expect_refusal(
        "returns at 5, before its call at 10",
        &porcupine(&[(PUT, EMPTY, 10, 5)]),
    );
    let whole = sequence(&[(GET, A), (PUT, EMPTY)]);
    expect_refusal("the file is cut off", &whole[..whole.len() - 9]);
}

#[test]
fn flat_records_may_use_other_names_and_share_their_file_with_faults_and_markers() {
    let json = r#"{"event":"start","start":1}
{"process":"nemesis","f":"kill","time":900000000}
{"client":"reader","op":"Get","key":"x","output":2,"start_ms":5,"end_ms":6}
{"process":"nemesis","f":"heal","call":3}
{"event":"phase"}
{"client_id":4,"op":"put","key":"x","input":1,"call_time":1000000,"return_time":2000000,"ok":true}
{"client_id":4,"op":"put","key":"x","input":2,"startUs":3000,"endUs":4000,"error":"timeout"}"#;
    for file in with_edn(json) {
        expect(Valid, "skipped 2 lines", "register", &file);
    }
    for file in with_edn(&json.replace("\"error\"", "\"type\":\"fail\",\"error\"")) {
        expect(Invalid, "is \"reader\"", "register", &file);
    }
}

#[test]
fn a_flat_record_with_a_mistake_is_refused() {
    for (fields, phrase) in [
        (
            r#""f":"write","value":1,"call":1,"retrun":2"#,
            "found the unknown field \"retrun\"",
        ),
        (
            r#""f":"write","vaule":1,"call":1,"return":2"#,
            "found the unknown field \"vaule\"",
        ),
        (
            r#""f":"write","value":1,"return":2"#,
            "field \"call\" is missing",
        ),
        (
            r#""f":"read","call":1,"return":2"#,
            "field \"value\" is missing",
        ),
        (
            r#""f":"wirte","value":1,"call":1,"return":2"#,
            "unknown operation",
        ),
        (
            r#""f":"write","value":1,"call":1.5,"return":2"#,
            "expected an integer, in nanoseconds",
        ),
        (
            r#""f":"write","value":1,"call":1,"return":2,"ok":false"#,
            "add \"type\"",
        ),
        (
            r#""f":"write","value":1,"call":1,"return":2,"tpye":"fail""#,
            "add \"type\"",
        ),
        (
            r#""f":"cas","value":[1,2],"result":false,"call":1,"return":2"#,
            "\"mismatch\": true",
        ),
        (
            r#""type":"invoke","f":"read","time":1"#,
            "field \"call\" is missing",
        ),
    ] {
        let json = format!(
            "{{\"process\":0,\"f\":\"write\",\"value\":1,\"call\":0,\"return\":0}}\n{{\"process\":0,{fields}}}"
        );
        for file in with_edn(&json) {
            expect_refusal(phrase, &file);
            expect_refusal("h:2:", &file);
        }
    }
}
