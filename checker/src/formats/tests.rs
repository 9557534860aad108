use super::*;
use crate::{Event, Key, Mop, MopResult, Op, Phase, Reason, Ret, Validity, Value};

fn read_as(format: Format, text: &str) -> Result<History, String> {
    let options = Options {
        format: Some(format),
        ..Options::default()
    };
    match read_for_model(text.as_bytes(), "h", options, None) {
        Ok(reading) => {
            // Every accepted input must be a well-formed history.
            reading
                .history
                .operations()
                .map_err(|error| error.to_string())?;
            Ok(reading.history)
        }
        Err(error) => Err(error.to_string()),
    }
}

fn edn(text: &str) -> History {
    read_as(Format::JepsenEdn, text).unwrap()
}

/// Formats each event as a short line for comparison.
fn describe(events: &[Event]) -> Vec<String> {
    let line = |event: &Event| {
        let phase = match &event.phase {
            Phase::Invoke => "invoke".to_owned(),
            Phase::Ok(ret) => format!("ok {ret:?}"),
            Phase::Fail(reason) => format!("fail {reason}"),
            Phase::Info(reason) => format!("info {reason}"),
        };
        let key = event.op.key().map(Key::to_string).unwrap_or_default();
        format!("{} {} {key} {phase}", event.process, event.op.name())
    };
    events.iter().map(line).collect()
}

#[test]
fn jepsen_events_are_read_one_by_one_or_from_a_vector_or_as_records() {
    let events = [
        "{:process 0, :type :invoke, :f :write, :value 3, :time 5, :index 0}",
        "{:process 0, :type :ok, :f :write, :value 3, :time 9, :index 1}",
        "{:process :nemesis, :type :info, :f :start, :value nil, :time 9, :index 2}",
        "{:process 1, :type :invoke, :f :read, :value nil, :time 10, :index 3}",
        "{:process 1, :type :ok, :f :read, :value 3, :time 12, :index 4}",
    ];
    let plain = edn(&events.join("\n"));
    assert_eq!(
        describe(&plain.events),
        [
            "0 write 0 invoke",
            "0 write 0 ok Done",
            "1 read 0 invoke",
            "1 read 0 ok Value(Int(3))"
        ]
    );
    assert_eq!((plain.events[3].index, plain.events[3].time), (4, 12));
    assert_eq!((plain.nemesis.len(), plain.nemesis[0].index), (1, 2));
    assert_eq!(edn(&format!("; made up\n[{}]", events.join(",\n "))), plain);
    let records: String = events
        .iter()
        .map(|event| format!("#jepsen.history.Op{event} #_ignored\n"))
        .collect();
    assert_eq!(edn(&records), plain);
}

#[test]
fn the_result_determines_the_kind_of_read() {
    let read = |value: &str| {
        let history = edn(&format!(
            "{{:process 0 :type :invoke :f :read :value nil}} {{:process 0 :type :ok :f :read :value {value}}}"
        ));
        (
            history.events[0].op.clone(),
            history.events[1].phase.clone(),
        )
    };
    let key = Key::Int(0);
    let list = Op::List { key: key.clone() };
    assert_eq!(
        read("[3 1]"),
        (list.clone(), Phase::Ok(Ret::List(vec![3, 1])))
    );
    assert_eq!(read("#{2}"), (list, Phase::Ok(Ret::List(vec![2]))));
    assert_eq!(
        read("\"a\\u0041\""),
        (
            Op::Read { key },
            Phase::Ok(Ret::Value(Value::Text("aA".into())))
        )
    );
    let (op, phase) = read("{0 100, 1 nil}");
    let keys = [Key::Int(0), Key::Int(1)].into();
    assert_eq!(op, Op::ReadAll { keys });
    let held = [(Key::Int(0), Value::Int(100)), (Key::Int(1), Value::Nil)];
    assert_eq!(phase, Phase::Ok(Ret::Map(held.into())));
}

#[test]
fn a_nil_read_in_edn_is_ignored_by_default() {
    let text =
        "{:process 0 :type :invoke :f :read :value nil} {:process 0 :type :ok :f :read :value nil}";
    assert!(matches!(edn(text).events[1].phase, Phase::Fail(_)));
    let options = Options {
        format: Some(Format::JepsenEdn),
        nil_reads: Some(NilReads::Seen),
        ..Options::default()
    };
    let reading = read_for_model(text.as_bytes(), "h", options, None).unwrap();
    assert_eq!(
        reading.history.events[1].phase,
        Phase::Ok(Ret::Value(Value::Nil))
    );
}

#[test]
fn independent_keys_are_split_from_their_values() {
    let history = edn("
        {:process 0 :type :invoke :f :cas :value [7 [1 2]]}
        {:process 1 :type :invoke :f :read :value [\"x\" nil]}
        {:process 0 :type :fail :f :cas :value [7 [1 2]]}
        {:process 1 :type :ok :f :read :value [\"x\" 5]}");
    assert_eq!(
        describe(&history.events),
        [
            "0 cas 7 invoke",
            "1 read x invoke",
            "0 cas 7 fail unstated",
            "1 read x ok Value(Int(5))"
        ]
    );
}

#[test]
fn transactions_keep_what_each_step_saw() {
    let history = edn("
        {:process 0 :type :invoke :value [[:append 1 5] [:r 1 nil] [:w :x 2] [:r :x nil]]}
        {:process 0 :type :ok :value [[:append 1 5] [:r 1 [4 5]] [:w :x 2] [:r :x 2]]}");
    let Op::Txn { ops } = &history.events[1].op else {
        panic!("{history:?}")
    };
    assert_eq!(ops[3], Mop::Read { key: ":x".into() });
    let seen = [
        MopResult::Done,
        MopResult::List([4, 5].into()),
        MopResult::Done,
        MopResult::Value(Value::Int(2)),
    ];
    assert_eq!(history.events[1].phase, Phase::Ok(Ret::Txn(seen.into())));
}

#[test]
fn a_process_that_continues_after_a_crash_gets_a_new_id() {
    let history = edn("
        {:process 3 :type :invoke :f :write :value 1}
        {:process 3 :type :info :f :write :value :timed-out}
        {:process 3 :type :invoke :f :write :value 2}
        {:process 3 :type :ok :f :write :value 2}");
    assert_eq!(
        describe(&history.events),
        [
            "3 write 0 invoke",
            "3 write 0 info timed-out",
            "1000000 write 0 invoke",
            "1000000 write 0 ok Done"
        ]
    );
}

#[test]
fn a_drain_takes_all_values_and_finds_the_queue_empty() {
    let history = edn("
        {:process 0 :type :invoke :f :drain :value nil}
        {:process 0 :type :ok :f :drain :value [8 9]}
        {:process 0 :type :invoke :f :drain :value nil}
        {:process 0 :type :ok :f :drain :value []}");
    assert_eq!(
        describe(&history.events),
        [
            "0 dequeue 0 invoke",
            "1000000 dequeue 0 invoke",
            "1000000 dequeue 0 ok Value(Int(8))",
            "1000000 dequeue 0 invoke",
            "1000000 dequeue 0 ok Value(Int(9))",
            "0 dequeue 0 ok Value(Nil)",
            "0 dequeue 0 invoke",
            "0 dequeue 0 ok Value(Nil)",
        ]
    );
}

#[test]
fn a_value_that_a_drain_misses_is_lost() {
    let verdicts = |drained: &str| {
        let history = edn(&format!(
            "{{:process 3 :type :invoke :f :enqueue :value 7}}
            {{:process 3 :type :ok :f :enqueue :value 7}}
            {{:process 4 :type :invoke :f :drain :value nil}}
            {{:process 3 :type :invoke :f :enqueue :value 8}}
            {{:process 3 :type :ok :f :enqueue :value 8}}
            {{:process 4 :type :ok :f :drain :value {drained}}}"
        ));
        let checkers = crate::checkers_for("total-queue").unwrap();
        crate::check_all(&history, &checkers, crate::Budget::default())["total-queue"].valid
    };
    assert_eq!(verdicts("[7 8]"), Validity::Valid);
    assert_eq!(verdicts("[8]"), Validity::Invalid);
    // 8 was enqueued during the drain, so it may still be in the queue.
    assert_eq!(verdicts("[7]"), Validity::Unknown);
}

#[test]
fn other_edn_syntax_is_skipped_or_kept_as_text() {
    let history = edn(
        "{:process 0N :type :invoke :f :write :value 1/2 :clock #inst \"2026\" :chars [\\a \\newline \\[] :x #{} :y ##Inf #_ #_ 1 2}",
    );
    let value = Value::Text("1/2".into());
    assert_eq!(
        history.events[0].op,
        Op::Write {
            key: Key::Int(0),
            value
        }
    );
}

#[test]
fn edn_errors_include_their_position() {
    let invoke = "{:process 0 :type :invoke :f :write :value 1}\n";
    for (text, expected) in [
        ("]", "h:2:1: unmatched ]"),
        (
            "{:process 0 :type [1 2)}",
            "h:2:23: unexpected ); expected ]",
        ),
        ("{:process}", "h:2:10: the last key of the map has no value"),
        (
            "{:process 7 :type :invoke :f :fly}",
            "h:2:27: unknown operation :fly; expected read, write, cas, append, list, delete, concat, add, remove, enqueue, dequeue, drain, push, pop, acquire, release, generate, send, poll, assign, subscribe, insert, publish, watch, transfer, read-all or txn",
        ),
        ("42", "h:2:1: an event must be a map, not 42"),
        (
            "{:f :read :type :ok}",
            "h:2:1: field \"process\" is missing",
        ),
        (
            "{:process 9 :type :ok :f :read}",
            "h:2:2: process 9 completes read without having invoked it",
        ),
        (
            "{:process 0 :type :invoke :f :read}",
            "h:2:2: process 0 invokes read while its write (index 0) is still open; after an unknown outcome a client must continue as a new process",
        ),
        (
            "{:process 1, :type :invoke, :f :cas, :value [1]}",
            "h:2:38: field \"value\" is [1]; expected [from, to]",
        ),
        ("\"\\q\"", "h:2:2: invalid escape sequence in a string"),
        ("#", "h:2:1: expected a tag after #"),
    ] {
        let error = read_as(Format::JepsenEdn, &format!("{invoke}{text}\n")).unwrap_err();
        assert_eq!(error, expected, "{text}");
    }
}

#[test]
fn unbounded_nesting_is_an_error_instead_of_a_stack_overflow() {
    for open in ["[", "{", "#{", "#_", "#a ", "(", "[{", "#_[", "#t{"] {
        let text = format!("{{:process 0 :value {}", open.repeat(1_000_000));
        let error = read_as(Format::JepsenEdn, &text).unwrap_err();
        assert!(error.contains("nested deeper than 64"), "{open}: {error}");
    }
    assert!(read_as(Format::JepsenEdn, &"[".repeat(1_000_000)).is_err());
    let json = format!("{{\"process\":{}", "[".repeat(1_000_000));
    assert!(read_as(Format::Jsonl, &json).is_err());
}

#[test]
fn a_truncated_file_is_read_up_to_the_truncation_in_every_format() {
    let kinds = [
        (
            Format::JepsenEdn,
            "[{:process 0 :type :invoke :f :write :value \"a b\"}\n #op{:process 0 :type :ok :f :write :value \"a b\"}]",
        ),
        (
            Format::PorcupineKv,
            "{:process 9, :type :invoke, :f :append, :key \"0\", :value \"x 9 0 y\"}\n{:process 9, :type :ok, :f :append, :key \"0\", :value \"x 9 0 y\"}\n",
        ),
        (
            Format::PorcupineLog,
            "INFO  jepsen.util - 0\t:invoke\t:cas\t[1 2]\nINFO  jepsen.util - 0\t:fail\t:cas\t[1 2]\n",
        ),
        (Format::Plume, "w(1,2,0,0)\nr(1,2,1,1)\n"),
        (Format::Awdit, "w 1 2\n=====\nr 1 2\n-----\nw 3 4\n"),
    ];
    for (format, text) in kinds {
        let whole = read_as(format, text).unwrap();
        assert!(!whole.truncated && !whole.events.is_empty(), "{format}");
        for cut in 0..text.len() {
            let part = read_as(format, &text[..cut])
                .unwrap_or_else(|error| panic!("{format} cut at {cut}: {error}"));
            assert!(part.events.len() <= whole.events.len(), "{format} at {cut}");
        }
    }
}

#[test]
fn only_the_operation_lines_of_a_log_are_used() {
    let history = read_as(
        Format::PorcupineLog,
        "INFO  jepsen.core - Worker 0 starting
INFO  jepsen.util - 0\t:invoke\t:read\tnil
INFO  jepsen.util - :nemesis\t:info\t:start\tnil
INFO  jepsen.util - Relax
INFO  jepsen.util - 0\t:ok\t:read\tnil
INFO  jepsen.util - 0\t:invoke\t:cas\t[1 4]
INFO  jepsen.util - 0\t:info\t:cas\t:timed-out
INFO  jepsen.util - 5\t:invoke\t:write\t3
INFO  jepsen.util - 5\t:fail\t:write\t3\t:refused
",
    )
    .unwrap();
    assert_eq!(
        describe(&history.events),
        [
            "0 read 0 invoke",
            "0 read 0 ok Value(Nil)",
            "0 cas 0 invoke",
            "0 cas 0 info timed-out",
            "5 write 0 invoke",
            "5 write 0 fail refused"
        ]
    );
    assert_eq!(history.nemesis.len(), 1);
    for (line, expected) in [
        ("INFO  jepsen.util - 0\t:invoke\t:read\n", "h:1:"),
        (
            "INFO  jepsen.util - 0\t:ok\t:read\tnil\n",
            "h:1:21: process 0 completes read",
        ),
        (
            "INFO  jepsen.util - 0\t:invoke\tread\tnil\n",
            "h:1:31: the event has no operation",
        ),
    ] {
        let error = read_as(Format::PorcupineLog, line).unwrap_err();
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn the_empty_string_is_nil_in_key_value_logs() {
    let history = read_as(
        Format::PorcupineKv,
        "{:process 0, :type :invoke, :f :get, :key \"5\", :value nil}
{:process 1, :type :invoke, :f :append, :key \"5\", :value \"x 1 0 y\"}
{:process 0, :type :ok, :f :get, :key \"5\", :value \"\"}
",
    )
    .unwrap();
    assert_eq!(
        describe(&history.events),
        [
            "0 read 5 invoke",
            "1 concat 5 invoke",
            "0 read 5 ok Value(Nil)"
        ]
    );
}

#[test]
fn sessions_become_maximally_concurrent_processes() {
    let history = read_as(
        Format::Plume,
        "w(1,5,0,0)\nr(1,0,1,7)\nr(1,5,0,1)\nw(1,6,9,-1)\n",
    )
    .unwrap();
    assert_eq!(
        describe(&history.events),
        [
            "2 txn  invoke",
            "0 txn  invoke",
            "1 txn  invoke",
            "0 txn  ok Txn([Done])",
            "1 txn  ok Txn([Value(Nil)])",
            "0 txn  invoke",
            "0 txn  ok Txn([Value(Int(5))])",
            "2 txn  fail aborted"
        ]
    );
    let history = read_as(Format::Awdit, "w 0 0\n=====\nr 0 0\nw 0 1\n-----\nr 0 1").unwrap();
    assert_eq!(history.events.len(), 6);
    for (format, text, expected) in [
        (
            Format::Plume,
            "w(1,5,0,0)\nx(1,2,3,4)\n",
            "h:2:1: expected r(key",
        ),
        (Format::Plume, "w(1,5,0)\n", "h:1:1: expected r(key"),
        (Format::Awdit, "w 0 0\n  r 0\n", "h:2:3: expected `r key"),
    ] {
        let error = read_as(format, text).unwrap_err();
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn formats_are_recognized_and_named() {
    for (file, head, format) in [
        ("h.jsonl", "", Format::Jsonl),
        ("h.jsonl.zst", "x", Format::Jsonl),
        ("-", "{\"version\":1}", Format::Jsonl),
        ("-", "{:process 0}", Format::JepsenEdn),
        ("h.edn", "", Format::JepsenEdn),
        ("-", "[{:type :invoke", Format::JepsenEdn),
        ("-", "#jepsen.history.Op{:index 0", Format::JepsenEdn),
        (
            "-",
            "{:process 9, :type :invoke, :f :append, :key \"0\", :value \"x\"}",
            Format::PorcupineKv,
        ),
        (
            "etcd.log",
            "INFO  jepsen.util - 0\t:invoke",
            Format::PorcupineLog,
        ),
        ("-", "r(1,2,3,4)", Format::Plume),
        ("-", "w 0 0\n=====", Format::Awdit),
    ] {
        assert_eq!(
            Format::recognize(file, head.as_bytes()),
            format,
            "{file} {head}"
        );
    }
    for format in Format::ALL {
        assert_eq!(format.name().parse(), Ok(format));
    }
    assert_eq!("porcupine-jepsen-log".parse(), Ok(Format::PorcupineLog));
    assert!("xml".parse::<Format>().is_err());
}

#[test]
fn input_beyond_the_limit_is_truncated_and_flagged() {
    let event = |kind| format!("{{:process 0 :type :{kind} :f :write :value 5}}\n");
    let text = event("invoke") + &event("ok");
    let read_with_limit = |text_max| {
        let options = Options {
            text_max: Some(text_max),
            ..Options::default()
        };
        read_for_model(text.as_bytes(), "h.edn", options, None).unwrap()
    };
    let whole = read_with_limit(text.len() as u64);
    assert!(!whole.cut && !whole.history.truncated);
    assert_eq!(whole.history.events.len(), 2);
    for text_max in event("invoke").len()..text.len() - 1 {
        let part = read_with_limit(text_max as u64);
        assert!(part.cut && part.history.truncated, "{text_max}");
        assert_eq!(part.history.events.len(), 1, "{text_max}");
    }
}

#[test]
fn the_completion_may_supply_the_value() {
    let written = |invoked: &str, responded: &str, f: &str| {
        let history = edn(&format!(
            "{{:process 0 :type :invoke :f {f} :value {invoked}}} {{:process 0 :type :ok :f {f} :value {responded}}}"
        ));
        assert_eq!(history.events[0].op, history.events[1].op);
        history.events[0].op.clone()
    };
    let write = |key: i64, value: i64| Op::Write {
        key: key.into(),
        value: value.into(),
    };
    assert_eq!(written("nil", "8", ":write"), write(0, 8));
    assert_eq!(written("5", "8", ":write"), write(0, 8));
    assert_eq!(written("5", "nil", ":write"), write(0, 5));
    assert_eq!(written("[3 nil]", "[3 8]", ":write"), write(3, 8));
    let enqueue = Op::Enqueue {
        key: 0.into(),
        value: 8.into(),
    };
    assert_eq!(written("5", "8", ":enqueue"), enqueue);
    let txn = written("[[:w 1 nil] [:r 1 nil]]", "[[:w 1 6] [:r 1 6]]", ":txn");
    let ops = [
        Mop::Write {
            key: 1.into(),
            value: 6.into(),
        },
        Mop::Read { key: 1.into() },
    ];
    assert_eq!(txn, Op::Txn { ops: ops.into() });
}

#[test]
fn misspelled_fields_and_out_of_order_events_in_edn_are_rejected() {
    for (text, expected) in [
        (
            "{:process 0 :type :invoke :f :write :val 3}",
            "h:1:1: field \"value\" is missing; found the unknown field \"val\" instead",
        ),
        (
            "{:process 0 :type :invoke :function :write :value 3}",
            "h:1:1: field \"f\" is missing; found the unknown field \"function\" instead",
        ),
        (
            "{:process 0 :type :invoke :f :write :value 3 :index 4} {:process 0 :type :ok :f :write :value 3 :index 4}",
            "h:1:97: index 4 after index 4: lines are duplicated or out of order",
        ),
        (
            "{:process 0 :type :invoke :f :read :time 90} {:process 1 :type :invoke :f :read :time 20}",
            "h:1:1: time goes back from 90 to 20",
        ),
    ] {
        let error = read_as(Format::JepsenEdn, text).unwrap_err();
        assert!(error.starts_with(expected), "{error}");
    }
    let text = "{:process 0 :type :invoke :f :read :node \"n1\"}";
    let warnings = read_for_model(text.as_bytes(), "h", Options::default(), None)
        .unwrap()
        .notes;
    assert!(
        warnings[0].ends_with("ignored unknown fields: \"node\" (line 1)"),
        "{warnings:?}"
    );
}

#[test]
fn the_current_jepsen_log_format_is_parsed() {
    let line = |clock: &str, rest: &str| {
        format!("2031-05-06 07:{clock}{{GMT}}\tINFO\t[jepsen worker 3] jepsen.{rest}\n")
    };
    let text = [
        line("08:09,100", "core: Running test"),
        line("08:09,200", "util: 3\t:invoke\t:write\t6"),
        line("08:10,200", "util: 3\t:ok\t:write\t6"),
        line("08:10,900", "util: :nemesis\t:info\t:start\tnil"),
    ]
    .concat();
    let read = |text: &str| read_for_model(text.as_bytes(), "jepsen.log", Options::default(), None);
    let reading = read(&text).unwrap();
    assert_eq!(reading.format, Format::PorcupineLog);
    let shown = describe(&reading.history.events);
    assert_eq!(shown, ["3 write 0 invoke", "3 write 0 ok Done"]);
    assert_eq!(reading.history.events[1].time, 1_000_000_000);
    assert!(reading.notes.is_empty());
    let failed = line(
        "08:10,200",
        "util: 3\t:info\t:write\t6\tindeterminate: [11600] it's shutting down",
    );
    let reading =
        read(&[line("08:09,200", "util: 3\t:invoke\t:write\t6"), failed].concat()).unwrap();
    let reason = Reason::new("indeterminate: [11600] it's shutting down");
    assert_eq!(reading.history.events[1].phase, Phase::Info(reason));
    let silent = read(&line("08:09,100", "core: Running test")).unwrap();
    assert!(
        silent.notes[0].starts_with("no operation was found up to the end of the file (line 1)")
    );
}

#[test]
fn json_is_recognized_in_an_array_and_under_any_name() {
    for (file, head, format) in [
        ("h.json", "[\n {\"process\":0}]", Format::Jsonl),
        ("history.edn", "[{\"process\" : 0}]", Format::Jsonl),
        ("h.jsonl.gz", "", Format::Jsonl),
        ("h.jsonl", "{:process 0}", Format::JepsenEdn),
        ("-", "[{\"process\" 0}]", Format::JepsenEdn),
        (
            "jepsen.log",
            "2024-01-01 10:00:00,123{GMT}\tINFO\t[main] jepsen.cli: Test options",
            Format::PorcupineLog,
        ),
    ] {
        assert_eq!(
            Format::recognize(file, head.as_bytes()),
            format,
            "{file} {head}"
        );
    }
}

#[test]
fn an_empty_file_causes_a_warning() {
    let reading = read_for_model(&b""[..], "h.edn", Options::default(), None).unwrap();
    assert_eq!(reading.notes, ["the file is empty"]);
}

#[test]
fn numbers_in_session_formats_are_signed_64_bit_integers() {
    for (format, text) in [
        (Format::Plume, "w(1,18446744073709551615,0,0)\n"),
        (Format::Awdit, "w 1 18446744073709551615\n"),
    ] {
        let error = read_as(format, text).unwrap_err();
        assert_eq!(
            error,
            "h:1:1: the number does not fit in a signed 64-bit integer"
        );
    }
}

#[test]
fn conversion_preserves_sessions_only() {
    // In event order, the read begins long after the first write was overwritten, but the real order is unknown.
    let stale = [
        (
            Format::Plume,
            "w(1,5,0,0)\nw(1,6,0,1)\nw(2,1,1,2)\nw(2,2,1,3)\nr(1,5,1,4)\n",
        ),
        (
            Format::Awdit,
            "w 1 5\n-----\nw 1 6\n=====\nw 2 1\n-----\nw 2 2\n-----\nr 1 5\n",
        ),
    ];
    for (format, text) in stale {
        let history = read_as(format, text).unwrap();
        assert!(history.sessions_only);
        for model in ["", "rw-register"] {
            let header = Header {
                model: model.to_owned(),
                ..history.header.clone().unwrap()
            };
            let mut writer = jsonl::Writer::new(Vec::new(), &header).unwrap();
            for event in &history.events {
                writer.append(event).unwrap();
            }
            let file = writer.into_inner().unwrap();
            let converted = read_for_model(&file[..], "h", Options::default(), None).unwrap();
            assert!(converted.notes[0].starts_with(&format!("{format} records only the order")));
            let mut expected = history.clone();
            expected.header = Some(header);
            assert_eq!(converted.history, expected);

            let checkers = crate::checkers_for("rw-register").unwrap();
            let valid = |history: &History| {
                let verdicts = crate::check_all(history, &checkers, crate::Budget::default());
                verdicts["rw-register"].valid
            };
            assert_eq!(valid(&converted.history), Validity::Valid);
            // The same events are invalid in a history with a real-time order.
            let timed = History {
                sessions_only: false,
                ..converted.history
            };
            assert_eq!(valid(&timed), Validity::Invalid);
        }
    }
}

#[test]
fn events_of_jepsen_are_the_same_in_json_and_in_edn() {
    for (edn, json) in [
        (
            r#"{:process 0 :type :invoke :value [[:append "x" 3] [:r "x" nil]]}
            {:process 0 :type :ok :value [[:append "x" 3] [:r "x" [3]]]}"#,
            r#"{"process":0,"type":"invoke","value":[["append","x",3],["r","x",null]]}
            {"process":0,"type":"ok","value":[["append","x",3],["r","x",[3]]]}"#,
        ),
        (
            "{:process 4 :type :invoke :f :read :value nil} {:process 4 :type :ok :f :read :value {0 30 -7 12}}",
            r#"[{"process":4,"type":"invoke","f":"read","value":null},
            {"process":4,"type":"ok","f":"read","value":{"0":30,"-7":12}}]"#,
        ),
        (
            "{:process 1 :type :invoke :f :cas :value [9 [1 2]]} {:process 1 :type :ok :f :cas :value [9 [1 2]]}",
            r#"{"process":1,"type":"invoke","f":"cas","value":[9,[1,2]]}
            {"process":1,"type":"ok","f":"cas","value":[9,[1,2]]}"#,
        ),
        (
            "{:process 1 :type :invoke :f :lock} {:process 1 :type :ok :f :lock}",
            r#"{"process":1,"type":"invoke","f":"lock"}
            {"process":1,"type":"ok","f":"lock"}"#,
        ),
    ] {
        let from_edn = read_as(Format::JepsenEdn, edn).unwrap();
        let from_json = read_as(Format::Jsonl, json).unwrap();
        let ops_and_phases = |history: &History| -> Vec<_> {
            let events = history.events.iter();
            events
                .map(|event| (event.op.clone(), event.phase.clone()))
                .collect()
        };
        assert_eq!(
            ops_and_phases(&from_json),
            ops_and_phases(&from_edn),
            "{json}"
        );
        assert_eq!(from_json.events.len(), 2);
    }
}

#[test]
fn a_nil_read_can_be_ignored_in_json_too() {
    let text = r#"{"process":0,"type":"invoke","f":"read"}
{"process":0,"type":"ok","f":"read","value":null}"#;
    for (nil_reads, is_ignored) in [(None, false), (Some(NilReads::Unknown), true)] {
        let options = Options {
            nil_reads,
            ..Options::default()
        };
        let history = read_for_model(text.as_bytes(), "h", options, None)
            .unwrap()
            .history;
        assert_eq!(
            matches!(history.events[1].phase, Phase::Fail(_)),
            is_ignored
        );
    }
}

#[test]
fn transactions_may_be_named_read_or_write() {
    let history = edn("{:process 5 :type :invoke :f :write :value [[:w 8 1]]}
        {:process 5 :type :ok :f :write :value [[:w 8 1]]}
        {:process 6 :type :invoke :f :read :value [[:r 8 nil] [:r 9 nil]]}
        {:process 6 :type :ok :f :read :value [[:r 8 1] [:r 9 nil]]}");
    assert_eq!(
        describe(&history.events),
        [
            "5 txn  invoke",
            "5 txn  ok Txn([Done])",
            "6 txn  invoke",
            "6 txn  ok Txn([Value(Int(1)), Value(Nil)])"
        ]
    );
}

#[test]
fn times_may_decrease_if_events_have_indices() {
    let event = |index, time, kind| {
        format!("{{:index {index} :time {time} :process 2 :type {kind} :f :write :value 6}}\n")
    };
    let text = event(0, 900_070_000, ":invoke") + &event(1, 900_010_000, ":ok");
    let history = edn(&text);
    assert_eq!(history.events[1].time, 900_070_000);
}
