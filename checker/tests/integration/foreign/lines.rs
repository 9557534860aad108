//! Lines that are no operations, and processes with names.

use super::{expect, expect_refusal, with_edn};
use checker::History;
use checker::Validity::{Invalid, Valid};

const WRITE: &str = r#"{"process":0,"type":"invoke","f":"write","value":1}
{"process":0,"type":"ok","f":"write","value":1}"#;

#[test]
fn a_line_that_is_no_operation_is_skipped_with_a_note() {
    for marker in [
        r#"{"t_ns":1790000000006000000,"type":"info","event":"phase","phase":"HEAL"}"#,
        r#"{"event":"phase","phase":"read"}"#,
        r#"{"type":"marker","time":5}"#,
        r#"{"type":"info","f":"start-partition","value":["n1"]}"#,
        r#"{"event":"check","status":"ok"}"#,
        r#"{"process":0,"type":"info","message":"reconnected"}"#,
        r#"{"process":"driver","type":"log","message":"done"}"#,
    ] {
        for file in with_edn(&format!("{WRITE}\n{marker}\n{WRITE}")) {
            expect(
                Valid,
                "skipped line 3, which is not an operation",
                "register",
                &file,
            );
        }
        for file in with_edn(&format!("{marker}\n{WRITE}\n{marker}")) {
            expect(
                Valid,
                "skipped 2 lines that are not operations, first line 1",
                "register",
                &file,
            );
        }
    }
    expect(
        Valid,
        "skipped 2 lines",
        "register",
        &format!("{WRITE}\n# heal\n  // done\n"),
    );
}

#[test]
fn an_operation_with_a_mistake_is_not_skipped() {
    for line in [
        r#"{"proces":0,"type":"invoke","f":"write","value":2}"#,
        r#"{"process":0,"tpye":"invoke","f":"write","value":2}"#,
        r#"{"process":0,"type":"invoke","ff":"write","value":2}"#,
        r#"{"type":"info","f":"write","value":2}"#,
        r#"{"client":0,"kind":"begin","op":"PUT"}"#,
        r#"{"who":0,"event":"write","val":2}"#,
        r#"{"process":0,"type":"invok","call_name":"frob"}"#,
        r#"{"process":"writer","f":"write","value":2}"#,
        r#"{"process":"writer","type":"invoke","f":"wirte","value":2}"#,
        r#"{"process":"writer","type":"ok","f":"write","value":2}"#,
        "{}",
    ] {
        for file in with_edn(&format!("{WRITE}\n{line}")) {
            expect_refusal("h:3:", &file);
        }
    }
}

#[test]
fn processes_may_have_names() {
    let json = r#"{"process":"writer","type":"invoke","f":"write","value":1}
{"process":0,"type":"invoke","f":"write","value":2}
{"process":"nemesis","type":"info","f":"kill"}
{"process":"partitioner","type":"info","f":"start"}
{"process":"writer","type":"info","f":"write","value":1}
{"process":0,"type":"ok","f":"write","value":2}
{"process":"writer","type":"invoke","f":"read"}
{"process":"writer","type":"ok","f":"read","value":1}"#;
    for file in with_edn(json) {
        expect(
            Valid,
            "process 0 is \"writer\", process 1 is \"0\"",
            "register",
            &file,
        );
    }
    for file in with_edn(&json.replace("\"info\",\"f\":\"write\"", "\"fail\",\"f\":\"write\"")) {
        expect(Invalid, "", "register", &file);
    }
    assert_eq!(
        History::from_reader(json.as_bytes(), "h")
            .unwrap()
            .nemesis
            .len(),
        2
    );
    let log = ":w :invoke :write 1\n:w :ok :write 1\n:nemesis :info :start nil\n:r :invoke :read nil\n:r :ok :read 2\n";
    expect(Invalid, "process 1 is \"r\"", "register", log);
    let invocation = json.lines().next().unwrap();
    expect_refusal(
        "(process 0 is \"writer\")",
        &format!("{invocation}\n{invocation}"),
    );
}
