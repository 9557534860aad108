//! End-to-end tests of histories from Jepsen's and Maelstrom's `kafka` workload.

use checker::Validity::{self, Invalid, Unknown, Valid};
use checker::history::jsonl::Writer;
use checker::{Budget, History, Verdict, check_all, checkers_for, explain, formats};

/// Turns events such as `0 send [[:send 1 7]] => ok [[:send 1 [0 7]]]`, separated by `;`, into EDN. Without `=>` the
/// event is `PROCESS TYPE F VALUE` alone. Further fields may follow a value.
fn edn(script: &str) -> String {
    let event = |process: &str, kind: &str, f: &str, value: &str| {
        format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n")
    };
    let word = |text: &str| {
        let (word, rest) = text.trim().split_once(' ').unwrap();
        (word.to_owned(), rest.to_owned())
    };
    let lines = script.split(';').map(|line| {
        let (process, rest) = word(line);
        let (first, rest) = word(&rest);
        let Some((invoked, completed)) = rest.split_once("=>") else {
            let (f, value) = word(&rest);
            return event(&process, &first, &f, &value);
        };
        let (kind, value) = word(completed);
        event(&process, "invoke", &first, invoked) + &event(&process, &kind, &first, &value)
    });
    lines.collect()
}

fn read(text: &str) -> History {
    let reading = formats::read_for_model(text.as_bytes(), "h", Default::default(), None);
    let reading = reading.unwrap_or_else(|error| panic!("{error}\n{text}"));
    assert_eq!(reading.notes, [""; 0]);
    reading.history
}

/// Checks a file, and asserts that converting it to the native format does not change the verdict.
pub fn check(text: &str) -> Verdict {
    let history = read(text);
    let mut writer = Writer::without_header(Vec::new());
    for event in &history.events {
        writer.append(event).unwrap();
    }
    let converted = String::from_utf8(writer.into_inner().unwrap()).unwrap();
    let [verdict, converted_verdict] = [history, read(&converted)].map(|history| {
        let verdicts = check_all(&history, &checkers_for("kafka").unwrap(), Budget::default());
        verdicts["kafka"].clone()
    });
    assert_eq!(
        verdict.valid, converted_verdict.valid,
        "{text}\n{converted}"
    );
    verdict
}

#[track_caller]
fn expect(expected: Validity, reason: &str, script: &str) {
    let verdict = check(&edn(script));
    assert_eq!(verdict.valid, expected, "{}", verdict.reason);
    assert!(verdict.reason.contains(reason), "{}", verdict.reason);
}

/// Log 1 gets the values 7, 8 and 9 at the offsets 0, 1 and 4.
const SENT: &str = "0 send [[:send 1 7]] => ok [[:send 1 [0 7]]];
    0 send [[:send 1 8]] => ok [[:send 1 [1 8]]]; 0 send [[:send 1 9]] => ok [[:send 1 [4 9]]]";
const ALL: &str = "[0 7] [1 8] [4 9]";

fn poll(process: u32, records: &str) -> String {
    format!("{process} poll [[:poll]] => ok [[:poll {{1 [{records}]}}]]")
}

/// Checks the polls of process 1 after process 2 has polled all of [`SENT`].
#[track_caller]
fn expect_consumer(expected: Validity, reason: &str, steps: &[&str]) {
    let script = format!("{SENT}; {}; {}", poll(2, ALL), steps.join(";"));
    expect(expected, reason, &script);
}

#[test]
fn keys_may_be_numbers_strings_or_keywords_and_values_anything() {
    expect(
        Valid,
        "",
        r#"0 send [[:send "4" "a"]] => ok [[:send "4" [0 "a"]]]; 0 send [[:send "x" [1 2]]] => ok [[:send "x" [3 [1 2]]]];
        1 assign [4 "x"] => ok [4 "x"]; 1 poll [[:poll]] => ok [[:poll {4 [[0 "a"]], :x [[3 [1 2]]], "y" nil}]];
        1 poll [[:poll]] => ok [[:poll nil]]; 1 poll [[:poll]], :poll-ms 1000 => ok [[:poll]]"#,
    );
}

#[test]
fn control_operations_are_left_out_and_a_crash_starts_a_new_consumer() {
    let crash = "1 crash nil => info nil";
    let debug = "3 debug-topic-partitions (1) => ok {:node \"n1\", :partitions {}}";
    expect_consumer(Valid, "", &[&poll(1, ALL), crash, debug, &poll(1, ALL)]);
    let history = read(&edn(&format!("{crash}; {SENT}; {}", poll(2, ALL))));
    let verdicts = check_all(&history, &checkers_for("kafka").unwrap(), Budget::default());
    assert_eq!(verdicts["stats"].valid, Valid);
    assert_eq!(verdicts["stats"].details()["by_f"]["send"]["ok"], 3);
}

#[test]
fn an_assigned_consumer_neither_skips_nor_goes_back() {
    let (assign, first) = ("1 assign [1] => ok [1]", &poll(1, "[0 7]"));
    let last = &poll(1, "[4 9]");
    expect_consumer(Valid, "", &[assign, first, &poll(1, "[1 8] [4 9]")]);
    expect_consumer(Valid, "", &[assign, last]);
    expect_consumer(Invalid, "skipped record", &[assign, first, last]);
    expect_consumer(Invalid, "non-monotonic poll", &[assign, first, first]);
    expect_consumer(
        Invalid,
        "skipped",
        &[assign, first, "1 assign [1 2] => ok [1 2]", last],
    );
    expect_consumer(
        Invalid,
        "skipped",
        &[assign, first, "1 assign [2] => fail [2]", last],
    );
    expect_consumer(
        Valid,
        "",
        &[assign, first, "1 assign [2] => ok [2]", assign, last],
    );
    let rewind = "1 assign [1], :seek-to-beginning? true => ok [1]";
    expect_consumer(Valid, "", &[assign, last, rewind, first]);
}

#[test]
fn a_subscribed_consumer_may_jump_between_transactions_and_at_rebalances() {
    let subscribe = "1 subscribe [1] => ok [1]";
    let (first, last) = (&poll(1, "[0 7]"), &poll(1, "[4 9]"));
    expect_consumer(Valid, "", &[subscribe, first, last, first]);
    expect_consumer(Invalid, "skipped", &[subscribe, &poll(1, "[0 7] [4 9]")]);
    let jump = "1 poll [[:poll] [:poll]] => ok [[:poll {1 [[0 7]]}] [:poll {1 [[4 9]]}]]";
    expect_consumer(Invalid, "skipped", &[subscribe, jump]);
    let rebalanced = format!("{jump}, :rebalance-log ({{:type :revoked, :keys [1]}})");
    expect_consumer(Valid, "", &[subscribe, &rebalanced]);
}

#[test]
fn the_polls_of_an_aborted_transaction_may_be_repeated_and_must_be_right() {
    let first = &poll(1, "[0 7]");
    let aborted = "1 poll [[:poll] [:poll]] => fail [[:poll {1 [[1 8]]}] [:poll]]";
    expect_consumer(Valid, "", &[first, aborted, &poll(1, "[1 8]")]);
    expect_consumer(Valid, "", &[first, aborted, &poll(1, "[4 9]")]);
    expect_consumer(Invalid, "non-monotonic poll", &[first, aborted, first]);
    let wrong = "1 poll [[:poll]] => fail [[:poll {1 [[0 8]]}]]";
    expect_consumer(Invalid, "two records at the same offset", &[wrong]);
}

#[test]
fn an_unpolled_record_is_lost_only_if_the_polls_went_past_it() {
    let after_sends = |steps: &[&str]| format!("{SENT}; {}", steps.join(";"));
    let (assign, partial_poll) = ("1 assign [1] => ok [1]", &poll(1, "[0 7] [1 8]"));
    let empty = "1 poll [[:poll]] => ok [[:poll {}]]";
    expect(
        Invalid,
        "no poll returned it",
        &after_sends(&[&poll(1, "[1 8] [4 9]")]),
    );
    expect(
        Unknown,
        "never polled",
        &after_sends(&[assign, partial_poll]),
    );
    expect(
        Unknown,
        "never polled",
        &after_sends(&[assign, partial_poll, empty]),
    );
    let rewind = "1 assign [1], :seek-to-beginning? true => ok [1]";
    expect(
        Invalid,
        "found nothing more",
        &after_sends(&[rewind, partial_poll, empty]),
    );
    for (polls, expected) in [(&**partial_poll, Valid), (empty, Unknown)] {
        let checkers = checkers_for("kafka=allow-unseen").unwrap();
        let verdict = checkers[1].check(&read(&edn(&after_sends(&[polls]))), Budget::default());
        assert_eq!(verdict.valid, expected);
    }
    expect(
        Unknown,
        "never polled",
        &after_sends(&["1 subscribe [1] => ok [1]", partial_poll, empty]),
    );
    let reused = "3 send [[:send 1 5]] => ok [[:send 1 [4 5]]]";
    expect(
        Invalid,
        "two records at the same offset",
        &after_sends(&[reused]),
    );
    expect(
        Invalid,
        "duplicate record",
        &after_sends(&[&poll(1, "[0 7] [1 8] [4 9] [5 9]")]),
    );
}

#[test]
fn transactions_poll_only_committed_records() {
    let aborted = "3 txn [[:send 1 5] [:poll]] => fail [[:send 1 [5 5]] [:poll]]";
    expect_consumer(Invalid, "G1a", &[aborted, &poll(1, "[5 5]")]);
    let reused = "0 send [[:send 1 6]] => ok [[:send 1 [5 6]]]";
    expect_consumer(Valid, "", &[aborted, reused, &poll(1, "[5 6]")]);
    let own = "3 txn [[:send 1 5] [:poll]] => ok [[:send 1 [5 5]] [:poll {1 [[5 5]]}]]";
    expect(Invalid, "before its commit", own);
    expect(
        Invalid,
        "G1c",
        "0 invoke txn [[:send 1 1] [:poll]]; 1 txn [[:send 2 2] [:poll]] => ok [[:send 2 [0 2]] [:poll {1 [[0 1]]}]];
        0 ok txn [[:send 1 [0 1]] [:poll {2 [[0 2]]}]]",
    );
    expect(
        Invalid,
        "began only later",
        "0 invoke txn [[:send 1 1] [:poll]]; 1 poll [[:poll]] => ok [[:poll {1 [[0 1]]}]];
        2 send [[:send 2 2]] => ok [[:send 2 [0 2]]]; 0 ok txn [[:send 1 [0 1]] [:poll {2 [[0 2]]}]]",
    );
}

#[test]
fn the_sends_of_transactions_interleave_but_keep_their_order() {
    let script = |first: u32, second: u32| {
        let mut log = [(first, 1), (1, 3), (second, 2)];
        log.sort_unstable();
        let records = log.map(|(offset, value)| format!("[{offset} {value}]"));
        format!(
            "0 invoke send [[:send 1 1] [:send 1 2]]; 1 send [[:send 1 3]] => ok [[:send 1 [1 3]]];
            0 ok send [[:send 1 [{first} 1]] [:send 1 [{second} 2]]]; {}",
            poll(2, &records.join(" "))
        )
    };
    expect(Valid, "", &script(0, 2));
    expect(Invalid, "out of order", &script(2, 0));
}

#[test]
fn a_transaction_of_unknown_outcome_commits_as_a_whole() {
    let unknown = "3 send [[:send 1 5] [:send 1 6]] => info [[:send 1 [5 5]] [:send 1 [6 6]]]";
    expect_consumer(Valid, "", &[unknown]);
    expect_consumer(Valid, "", &[unknown, &poll(1, "[5 5]")]);
    expect_consumer(Invalid, "lost record", &[unknown, &poll(1, "[6 6]")]);
}

#[test]
fn an_unknown_offset_is_taken_from_other_results() {
    for unknown in ["nil", "-1"] {
        let sent = format!(
            "0 send [[:send 1 7]] => ok [[:send 1 [{unknown} 7]]]; 0 send [[:send 1 8]] => ok [[:send 1 [{unknown} 8]]]"
        );
        let polled = |records: &str| format!("{sent}; {}", poll(1, &records.replace('?', unknown)));
        expect(Valid, "", &polled("[0 7] [1 8]"));
        expect(Invalid, "out of order", &polled("[0 8] [1 7]"));
        expect(Invalid, "no poll returned it", &polled("[1 8]"));
        expect(Unknown, "never polled", &polled("[0 7]"));
        expect(Unknown, "cannot be checked", &polled("[? 8] [? 7]"));
        let skips = poll(1, &"[? 7] [? 9]".replace('?', unknown));
        expect_consumer(Invalid, "skipped", &[&skips]);

        let by_offset = |records: &str| {
            format!(
                "0 send 7 => ok {unknown}; 0 send 8 => ok {unknown}; 1 poll 0 => ok [{records}]"
            )
        };
        expect(Valid, "", &by_offset("[0 7] [1 8]"));
        expect(Invalid, "out of order", &by_offset("[0 8] [1 7]"));
        expect(Invalid, "no poll returned it", &by_offset("[1 8]"));
        let ends = format!("{}; 1 poll 1 => ok []", by_offset("[0 7]"));
        expect(Invalid, "found nothing more", &ends);
    }
}

#[test]
fn a_result_that_does_not_fit_its_steps_is_reported() {
    for result in [
        "nil",
        "[]",
        "[[:poll 3]]",
        "[[:poll {1 [7]}]]",
        "[[:poll {1 [[\"0\" 7]]}]]",
        "[[:poll {1 [[0 7]], \"1\" []}]]",
        "[[:poll {}] [:poll {}]]",
        "[[:send 1 [0 7]]]",
    ] {
        let poll = format!("1 poll [[:poll]] => ok {result}");
        expect_consumer(Unknown, "is malformed", &[&poll]);
    }
    for result in ["[[:send 1 [5 6]]]", "[[:send 2 [5 5]]]", "[[:send 1 6]]"] {
        let send = format!("1 send [[:send 1 5]] => ok {result}");
        expect_consumer(Unknown, "is malformed", &[&send, &poll(3, "[5 5]")]);
    }
    expect_consumer(Invalid, "it was never sent", &[&poll(1, "[5 \"7\"]")]);
}

#[test]
fn an_explanation_shows_the_operations_that_the_verdict_names() {
    let history = read(&edn(&format!("{SENT}; {}", poll(1, "[0 7] [4 9]"))));
    let kafka = crate::checkers::agreement::checker_for("kafka");
    let verdict = kafka.check(&history, Budget::default());
    let explanation = explain::explain(&history, &*kafka, &verdict, Budget::default());
    let operations = explanation.unwrap().operations;
    let labels: Vec<&str> = operations
        .iter()
        .map(|operation| &*operation.label)
        .collect();
    assert_eq!(labels, ["send(1, 8 at 1)", "poll(1: [7 at 0, 9 at 4])"]);
}
