//! End-to-end tests of Jepsen's files: the verdict must be the same for EDN, JSON and every log format.

use checker::Validity::{self, Invalid, Valid};
use checker::formats::{self, ParsedHistory};
use checker::{Budget, check_all, checkers_for};

fn read(text: &str) -> Result<ParsedHistory, String> {
    formats::read_for_model(text.as_bytes(), "h", Default::default(), None)
        .map_err(|error| error.to_string())
}

/// Renders events such as `0 invoke read null; 0 ok read [1,2]`, whose values are JSON, in every format.
fn files(events: &str) -> Vec<String> {
    let notations = [
        "{:process <p>, :type :<t>, :f :<f>, :value <edn>}",
        r#"{"process":<p>,"type":"<t>","f":"<f>","value":<json>}"#,
        "<p>\t:<t>\t:<f>\t<edn>",
        "INFO  jepsen.util - <p>\t:<t>\t:<f>\t<edn>",
        "INFO [2030-02-03 04:05:06,789] jepsen worker 1 - jepsen.util <p>\t:<t>\t:<f>\t<edn>",
        "2030-02-03 04:05:06,789{GMT}\tINFO\t[jepsen worker 1] jepsen.print: <p>\t:<t>\t:<f>\t<edn>",
        "2030-02-03 04:05:06,789{GMT}\tINFO\t[jepsen worker 1] jepsen.util: [ 77 ] <p>\t:<t>\t:<f>\t<edn>",
    ];
    let line = |notation: &str, event: &str| {
        let mut tokens: Vec<&str> = event.split_whitespace().collect();
        let edn = tokens[3]
            .replace("null", "nil")
            .replace(':', " ")
            .replace("[\"", "[:")
            .replace('"', "");
        tokens.push(&edn);
        let names = ["<p>", "<t>", "<f>", "<json>", "<edn>"]
            .into_iter()
            .zip(tokens);
        names.fold(format!("{notation}\n"), |line, (name, word)| {
            line.replace(name, word)
        })
    };
    notations
        .map(|notation| {
            events
                .split(';')
                .map(|event| line(notation, event))
                .collect()
        })
        .into()
}

#[track_caller]
fn expect(expected: Validity, model: &str, events: &str) {
    for file in files(events) {
        let reading = read(&file).unwrap_or_else(|error| panic!("{error}\n{file}"));
        let verdicts = check_all(
            &reading.history,
            &checkers_for(model).unwrap(),
            Budget::default(),
        );
        let worst = verdicts
            .values()
            .max_by_key(|verdict| verdict.valid)
            .unwrap();
        assert_eq!(worst.valid, expected, "{model}: {}\n{file}", worst.reason);
        assert!(reading.notes.is_empty(), "{:?}\n{file}", reading.notes);
    }
}

#[test]
fn a_read_without_a_result_changes_no_verdict() {
    for end in ["", "; 9 fail read null", "; 9 info read null"] {
        for (model, f) in [
            ("set", "add"),
            ("set-full", "add"),
            ("log", "append"),
            ("ledger", "append"),
            ("list-append", "append"),
            ("causal-reverse", "write"),
        ] {
            let before = format!(
                "9 invoke read null{end}; 0 invoke {f} 4; 0 ok {f} 4; 0 invoke {f} 5; 0 ok {f} 5; 1 invoke read null"
            );
            expect(Valid, model, &format!("{before}; 1 ok read [4,5]"));
            expect(Invalid, model, &format!("{before}; 1 ok read [5]"));
        }
        let bank =
            format!(r#"0 invoke read null; 0 ok read {{"3":8,"4":9}}; 9 invoke read null{end}"#);
        expect(Valid, "bank=17", &bank);
        expect(Invalid, "bank=18", &bank);
    }
}

#[test]
fn each_independent_key_has_its_own_type() {
    let set = "0 invoke add [1,7]; 0 ok add [1,7]; 0 invoke read [1,null]; 0 ok read [1,[7]]; 8 invoke read [2,null]";
    expect(Valid, "set-full", set);
    let register = "0 invoke write [3,7]; 0 ok write [3,7]; 0 invoke read [3,null]; 0 ok read [3,7]; 9 invoke read [3,null]";
    let both =
        format!("{set}; {register}; 0 invoke add [2,7]; 0 ok add [2,7]; 0 invoke read [2,null]");
    expect(
        Valid,
        "register+set-full",
        &format!("{both}; 0 ok read [2,[7]]"),
    );
    expect(
        Invalid,
        "register+set-full",
        &format!("{both}; 0 ok read [2,[]]"),
    );
}

#[test]
fn a_nil_read_of_a_list_is_empty_and_causes_no_warning() {
    let nil = "0 invoke read null; 0 ok read null";
    let added = "0 invoke add 3; 0 ok add 3; 0 invoke read null; 0 ok read [3]";
    expect(Valid, "set-full", &format!("{nil}; {added}"));
    expect(Invalid, "set-full", &format!("{added}; {nil}"));
    let appended = "0 invoke append 3; 0 ok append 3";
    expect(Invalid, "log", &format!("{appended}; {nil}"));
    expect(
        Invalid,
        "list-append",
        &format!(r#"{appended}; 0 invoke txn [["r",0,null]]; 0 ok txn [["r",0,null]]"#),
    );
    let notes = read(&files(nil)[0]).unwrap().notes;
    assert!(
        notes[0].contains("ignored, as in Knossos (1 in total)"),
        "{notes:?}"
    );
}

#[test]
fn a_long_fork_is_found_in_the_format_of_its_workload() {
    let events = r#"0 invoke write [["w",5,1]]; 0 ok write [["w",5,1]]; 1 invoke write [["w",6,1]]; 1 ok write [["w",6,1]];
        2 invoke read [["r",5,null],["r",6,null]]; 2 ok read [["r",5,1],["r",6,null]];
        3 invoke read [["r",6,null],["r",5,null]]; 3 ok read [["r",6,1],["r",5,null]]"#;
    expect(Invalid, "long-fork", events);
    expect(Invalid, "rw-register=snapshot-isolation", events);
    expect(Valid, "rw-register=session-causal", events);
}

#[test]
fn a_process_may_continue_after_a_timeout_and_supply_its_value_on_completion() {
    expect(
        Valid,
        "register",
        "0 invoke write 1; 0 info write 1; 0 invoke write null; 0 ok write 2; 0 invoke read null; 0 ok read 2",
    );
}

#[test]
fn a_line_that_looks_like_an_operation_is_parsed_or_reported() {
    let error =
        read("INFO jepsen.util - Relax\nINFO jepsen.util - n4 2 :invoke :write 1\n").unwrap_err();
    assert!(
        error.starts_with("h:2:20: this looks like an operation"),
        "{error}"
    );
    let other = read("INFO jepsen.core - Run\nINFO jepsen.mine - 2 :invoke :write 1\n").unwrap();
    assert!(other.notes[0].contains("line 2 looks like one"));
}

/// Parses `(process, second)` events as EDN and as a log. Each process alternates between invoking and completing.
fn timed(events: &[(usize, u64)]) -> [Result<ParsedHistory, String>; 2] {
    let (mut edn, mut log, mut open) = (String::new(), String::new(), [false; 3]);
    for &(process, second) in events {
        open[process] ^= true;
        let kind = if open[process] { ":invoke" } else { ":ok" };
        edn += &format!(
            "{{:time {second}000000000 :process {process} :type {kind} :f :write :value 1}}\n"
        );
        log += &format!(
            "2030-02-03 04:05:{second:02},000 INFO jepsen.util: {process} {kind} :write 1\n"
        );
    }
    [read(&edn), read(&log)]
}

#[test]
fn delayed_threads_and_clock_resets_are_distinguished_from_concatenated_logs() {
    let [edn, log] = timed(&[(0, 6), (1, 1), (0, 12), (1, 7), (1, 13), (1, 14)]);
    assert!(edn.unwrap().notes[0].starts_with("the times contradict the order of the lines"));
    assert!(log.unwrap().notes.is_empty());
    for set_back in timed(&[(0, 50), (1, 51), (0, 3), (1, 4), (0, 5), (0, 7)]) {
        let ParsedHistory { history, notes, .. } = set_back.unwrap();
        assert!(notes[0].starts_with("the clock was set back at line 3"));
        assert_eq!(
            history.events[5].time - history.events[4].time,
            2_000_000_000
        );
    }
    for concatenated in [
        &[(0, 1), (0, 2), (0, 8), (0, 9), (1, 3), (1, 4)][..],
        &[(0, 1), (0, 9), (1, 3), (1, 12)],
        &[(0, 1), (0, 2), (0, 9), (1, 3), (2, 4), (1, 12), (2, 13)],
    ] {
        for reading in timed(concatenated) {
            assert!(
                reading.unwrap_err().contains("time goes back"),
                "{concatenated:?}"
            );
        }
    }
    // Clients that flush their buffers at different times, and two logs that both contain process 0.
    for concatenated in [
        &[(0, 1), (0, 2), (0, 8), (1, 3), (1, 4), (0, 9)][..],
        &[(0, 1), (0, 9), (0, 3), (0, 4)],
    ] {
        assert!(timed(concatenated)[0].is_err(), "{concatenated:?}");
    }
}
