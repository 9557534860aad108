//! Stores whose keys begin as the empty string.

use super::{events, expect, files, in_memory, with_edn};
use checker::Validity::{Invalid, Valid};
use checker::generate::{self, Kind, Planted};

/// Returns the files of operations such as `put "a"` that happen one after the other.
fn sequence(operations: &str) -> [String; 2] {
    let events = operations.split("; ").flat_map(|operation| {
        let (f, value) = operation.split_once(' ').unwrap();
        let argument = if f == "get" { "null" } else { value };
        [("invoke", argument), ("ok", value)].map(|(kind, value)| {
            format!(
                "{{\"process\":1,\"type\":\"{kind}\",\"f\":\"{f}\",\"key\":7,\"value\":{value}}}\n"
            )
        })
    });
    with_edn(&String::from_iter(events))
}

#[test]
fn keys_may_begin_with_any_value() {
    let empty = r#"get ""; append "a"; get "a"; delete null; get ""; cas ["","b"]; get "b""#;
    for (valid, model, operations) in [
        (Valid, "key-value=\"\"", empty),
        (Valid, "key-value=", empty),
        (Valid, "register=\"\"", r#"get ""; put "a"; get "a""#),
        (Invalid, "key-value=\"\"", r#"put "a"; get """#),
        (Valid, "key-value=x", r#"get "x"; append "a"; get "xa""#),
        (Invalid, "key-value=x", r#"append "a"; get "a""#),
        (
            Valid,
            "key-value=0",
            r#"get 0; put "a"; append "b"; get "ab""#,
        ),
    ] {
        for file in sequence(operations) {
            expect(valid, "", model, &file);
        }
    }
    let [file, _] = sequence(empty);
    assert_eq!(
        in_memory(&file, "sequential:key-value=\"\"").unwrap().valid,
        Valid
    );
}

#[test]
fn the_hint_appears_if_the_empty_string_stood_for_nil() {
    const HINT: &str = "use the model key-value=\"\"";
    for operations in [
        r#"get ""; put "a"; append "b"; get "ab""#,
        r#"put "a"; delete null; get """#,
        r#"cas ["","a"]"#,
    ] {
        for file in sequence(operations) {
            expect(Invalid, HINT, "key-value", &file);
        }
    }
    let [stale, _] = sequence(r#"put "a"; get """#);
    assert!(!in_memory(&stale, "key-value").unwrap().text.contains(HINT));
}

#[test]
fn generated_histories_keep_their_verdicts_with_the_empty_string_for_nil() {
    for seed in 0..8 {
        let planted = (seed % 2 == 1).then_some(Planted::StaleRead);
        let parameters = generate::History {
            model: Kind::KeyValue,
            operations: 1_000,
            processes: 20,
            keys: 2,
            values: [0, 0, 30, 30][seed as usize % 4],
            crashed: 0.02,
            planted,
            seed,
        };
        let [file, _] = files(&events(&parameters.generate().unwrap()));
        let checked = in_memory(&file.replace("null", "\"\""), "key-value=\"\"").unwrap();
        assert_eq!(
            checked.valid,
            if planted.is_some() { Invalid } else { Valid },
            "seed {seed}: {checked:?}"
        );
    }
}
