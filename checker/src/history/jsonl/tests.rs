use super::super::*;
use super::*;

fn event(index: u64, process: u64, phase: Phase, op: Op) -> Event {
    Event {
        index,
        time: index * 1_000,
        process: ProcessId(process),
        phase,
        op,
    }
}

fn read(text: &str) -> Result<History, String> {
    History::from_reader(text.as_bytes(), "h.jsonl").map_err(|error| error.to_string())
}

fn sample_history() -> History {
    let key = Key::Int(7);
    let name = Key::Text("a \"b\"\n".into());
    let read = Op::Read { key: key.clone() };
    let write = Op::Write {
        key: name.clone(),
        value: Value::Text("é".into()),
    };
    let cas = Op::Cas {
        key: key.clone(),
        from: Value::Nil,
        to: Value::Int(i64::MIN),
    };
    let append = Op::Append {
        key: key.clone(),
        value: -3,
    };
    let list = Op::List { key };
    let events = vec![
        event(0, 0, Phase::Invoke, read.clone()),
        event(1, 1, Phase::Invoke, write.clone()),
        event(2, 0, Phase::Ok(Ret::Value(Value::Nil)), read),
        event(3, 1, Phase::Info(Reason::new("timeout: \"slow\"")), write),
        event(5, 2, Phase::Invoke, cas.clone()),
        event(6, 2, Phase::Fail(Reason::new("mismatch")), cas),
        event(7, 0, Phase::Invoke, append.clone()),
        event(8, 0, Phase::Ok(Ret::Done), append),
        event(9, 0, Phase::Invoke, list.clone()),
        event(10, 0, Phase::Ok(Ret::List(vec![1, -3])), list),
    ];
    History {
        header: Some(Header {
            version: VERSION,
            workload: "register+ledger".into(),
            model: "cas-register".into(),
        }),
        events,
        nemesis: vec![NemesisEvent {
            index: 4,
            time: 4_000,
            f: "kill".into(),
            value: serde_json::json!(["n1", {"role": "leader"}]),
        }],
        ..History::default()
    }
}

fn write(history: &History) -> String {
    let header = history.header.as_ref().unwrap();
    let mut writer = Writer::new(Vec::new(), header).unwrap();
    let mut nemesis = history.nemesis.iter().peekable();
    for event in &history.events {
        while let Some(fault) = nemesis.next_if(|fault| fault.index < event.index) {
            writer.append_nemesis(fault).unwrap();
        }
        writer.append(event).unwrap();
    }
    String::from_utf8(writer.into_inner().unwrap()).unwrap()
}

#[test]
fn a_history_round_trips() {
    let history = sample_history();
    assert_eq!(read(&write(&history)).unwrap(), history);
}

#[test]
fn the_lines_are_those_of_the_documented_format() {
    let text = write(&sample_history());
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(
        lines[0],
        r#"{"version":1,"workload":"register+ledger","model":"cas-register"}"#
    );
    assert_eq!(
        lines[1],
        r#"{"index":0,"time":0,"process":0,"type":"invoke","f":"read","key":7,"value":null}"#
    );
    assert_eq!(
        lines[7],
        r#"{"index":6,"time":6000,"process":2,"type":"fail","f":"cas","key":7,"value":[null,-9223372036854775808],"error":"mismatch"}"#
    );
    assert_eq!(
        lines[5],
        r#"{"index":4,"time":4000,"process":"nemesis","type":"info","f":"kill","value":["n1",{"role":"leader"}]}"#
    );
}

#[test]
fn a_truncated_file_is_read_up_to_the_truncation() {
    let history = sample_history();
    let text = write(&history);
    for cut in 0..text.len() {
        let part = &text.as_bytes()[..cut];
        let read =
            History::from_reader(part, "cut").unwrap_or_else(|e| panic!("cut at {cut}: {e}"));
        let whole_lines = part.iter().filter(|byte| **byte == b'\n').count();
        let lines = usize::from(read.header.is_some()) + read.events.len() + read.nemesis.len();
        // A last line that lacks only its newline is complete.
        let tail_whole = text.as_bytes().get(cut) == Some(&b'\n');
        assert_eq!(lines, whole_lines + usize::from(tail_whole), "cut at {cut}");
        let clean = cut == 0 || tail_whole || part.ends_with(b"\n");
        assert_eq!(read.truncated, !clean, "cut at {cut}");
    }
}

#[test]
fn fields_that_other_tools_omit_are_optional() {
    let history = read(
        r#"
        {"process":0,"type":"invoke","f":"write","value":1,"extra":{"x":[1]}}
        {"process":0,"type":"ok","f":"write"}
        {"process":0,"type":"invoke","f":"list","time":9}
        {"process":0,"type":"info","f":"list","value":"timed-out"}
        "#,
    )
    .unwrap();
    assert_eq!(history.header, None);
    let indices: Vec<u64> = history.events.iter().map(|event| event.index).collect();
    assert_eq!(indices, [0, 1, 2, 3]);
    assert_eq!(history.events[1].phase, Phase::Ok(Ret::Done));
    assert_eq!(history.events[0].op.key(), Some(&SINGLE_KEY));
    assert_eq!(history.events[3].time, 9);
    assert!(!history.truncated);
}

#[test]
fn errors_include_the_position_and_the_expected_value() {
    let invoke = r#"{"index":0,"process":3,"type":"invoke","f":"write","key":7,"value":1}"#;
    for (line, expected) in [
        (
            r#"{"process":3,"type":"o"#,
            "h.jsonl:2:22: invalid JSON: EOF while parsing a string",
        ),
        (
            r#"garbage"#,
            "h.jsonl:2:1: invalid JSON: expected a value, found garbage",
        ),
        (
            r#"{"process":1,"value":NaN}"#,
            "h.jsonl:2:22: invalid JSON: expected a value, found NaN",
        ),
        (
            r#"{"process":[1],"type":"ok","f":"write"}"#,
            r#"h.jsonl:2:2: field "process" is [1]; expected a non-negative integer or a name"#,
        ),
        (
            r#"{"process":1,"type":"invoke","f":"drop"}"#,
            r#"h.jsonl:2:30: unknown operation "drop"; expected read, write, cas, append, list, delete, concat, add, remove, enqueue, dequeue, drain, push, pop, acquire, release, generate, send, poll, assign, subscribe, insert, publish, watch, transfer, read-all or txn"#,
        ),
        (
            r#"{"process":1,"type":"invoke","f":"cas","key":1,"value":[1]}"#,
            r#"h.jsonl:2:48: field "value" is [1]; expected [from, to]"#,
        ),
        (
            r#"{"process":1,"type":"invoke","f":"append","key":1,"value":null}"#,
            r#"h.jsonl:2:51: field "value" is nil; expected an element or an amount"#,
        ),
        (
            r#"{"process":1,"type":"done","f":"read"}"#,
            r#"h.jsonl:2:14: unknown type "done"; expected invoke, ok, fail or info"#,
        ),
        (
            r#"{"process":1,"f":"read"}"#,
            r#"h.jsonl:2:1: field "type" is missing"#,
        ),
        (
            r#"{"process":1,"type":"ok","f":"write","key":7}"#,
            "h.jsonl:2:2: process 1 completes write without having invoked it",
        ),
        (
            r#"{"process":3,"type":"ok","f":"write","key":8,"value":1}"#,
            "h.jsonl:2:38: process 3 invoked write on key 7 (index 0) but completes write on key 8",
        ),
        (
            r#"{"process":3,"type":"ok","f":"write","key":7,"value":2}"#,
            "h.jsonl:2:46: process 3 completes its write with a different value than it invoked",
        ),
        (
            r#"{"process":3,"type":"invoke","f":"read","key":7}"#,
            "h.jsonl:2:2: process 3 invokes read while its write (index 0) is still open; after an unknown outcome a client must continue as a new process",
        ),
        (
            r#"{"index":0,"process":4,"type":"invoke","f":"read","key":7}"#,
            "h.jsonl:2:2: index 0 after index 0: lines are duplicated or out of order",
        ),
        (
            r#"{"version":1}"#,
            "h.jsonl:2:2: a second header in the middle of the file",
        ),
    ] {
        assert_eq!(read(&format!("{invoke}\n{line}\n")).unwrap_err(), expected);
    }
    assert_eq!(
        read("{\"version\":2,\"workload\":\"x\"}\n").unwrap_err(),
        "h.jsonl:1:2: format version 2; this program reads up to version 1"
    );
}

#[test]
fn a_process_whose_operation_ended_unknown_never_invokes_again() {
    let text = r#"{"version":1}
{"process":0,"type":"invoke","f":"read"}
{"process":0,"type":"info","f":"read","error":"timeout"}
{"process":0,"type":"invoke","f":"read"}
"#;
    assert!(
        read(text)
            .unwrap_err()
            .starts_with("h.jsonl:4:2: process 0 invokes read while")
    );
}

#[test]
fn a_failed_write_neither_loses_nor_duplicates_events() {
    /// A writer that accepts `room` bytes and then fails once.
    struct FullDisk {
        written: Vec<u8>,
        room: usize,
    }
    impl std::io::Write for FullDisk {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            if self.room == 0 {
                self.room = usize::MAX;
                return Err(std::io::ErrorKind::StorageFull.into());
            }
            let n = bytes.len().min(self.room);
            self.room -= n;
            self.written.extend_from_slice(&bytes[..n]);
            Ok(n)
        }
        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }
    let history = sample_history();
    let header = history.header.as_ref().unwrap();
    let header_bytes = serde_json::to_vec(header).unwrap().len() + 1;
    let disk = FullDisk {
        written: Vec::new(),
        room: header_bytes + 10,
    };
    let mut writer = Writer::new(disk, header).unwrap();
    for event in &history.events {
        writer.append(event).unwrap();
    }
    assert!(writer.flush().is_err());
    let disk = writer.into_inner().unwrap();
    let read = History::from_reader(disk.written.as_slice(), "full").unwrap();
    assert_eq!(read.events, history.events);
}

/// Returns one example of each operation with a possible result.
fn example_operations() -> Vec<(Op, Ret)> {
    let key = || Key::from("k");
    let one = Value::Int(1);
    let no_owner = Value::Nil;
    vec![
        (Op::Delete { key: key() }, Ret::Done),
        (
            Op::Concat {
                key: key(),
                suffix: "x \"0\" 1".into(),
            },
            Ret::Done,
        ),
        (
            Op::Add {
                key: key(),
                value: -3,
            },
            Ret::Done,
        ),
        (
            Op::Remove {
                key: key(),
                value: 7,
            },
            Ret::Done,
        ),
        (
            Op::Enqueue {
                key: key(),
                value: one.clone(),
            },
            Ret::Done,
        ),
        (Op::Dequeue { key: key() }, Ret::Value(one.clone())),
        (Op::Dequeue { key: key() }, Ret::Value(Value::Nil)),
        (
            Op::Push {
                key: key(),
                value: "top".into(),
            },
            Ret::Done,
        ),
        (Op::Pop { key: key() }, Ret::Value("top".into())),
        (
            Op::Acquire {
                key: key(),
                owner: one.clone(),
            },
            Ret::Value(Value::Int(33)),
        ),
        (
            Op::Acquire {
                key: key(),
                owner: no_owner,
            },
            Ret::Done,
        ),
        (
            Op::Release {
                key: key(),
                owner: one.clone(),
            },
            Ret::Done,
        ),
        (Op::Generate { key: key() }, Ret::Value("id-1".into())),
        (
            Op::Transfer {
                from: 1.into(),
                to: key(),
                amount: 5,
            },
            Ret::Done,
        ),
        (
            Op::ReadAll {
                keys: [Key::Int(1), key()].into(),
            },
            Ret::Map([(Key::Int(1), one.clone()), (key(), Value::Nil)].into()),
        ),
        (
            Op::Txn {
                ops: [
                    Mop::Read { key: 1.into() },
                    Mop::Append {
                        key: 1.into(),
                        value: 9,
                    },
                    Mop::Read { key: key() },
                    Mop::Write {
                        key: key(),
                        value: one,
                    },
                ]
                .into(),
            },
            Ret::Txn(
                [
                    MopResult::List([4, 5].into()),
                    MopResult::Done,
                    MopResult::Value(Value::Nil),
                    MopResult::Done,
                ]
                .into(),
            ),
        ),
    ]
}

#[test]
fn every_operation_round_trips() {
    for (op, ret) in example_operations() {
        assert!(op.returns(&ret), "{op:?} {ret:?}");
        let header = Header {
            version: VERSION,
            workload: "each".into(),
            model: "each".into(),
        };
        let mut history = History {
            header: Some(header.clone()),
            ..History::default()
        };
        let phases = [
            Phase::Invoke,
            Phase::Ok(ret.clone()),
            Phase::Invoke,
            Phase::Fail(Reason::new("refused")),
            Phase::Invoke,
            Phase::Info(Reason::new("timeout: 5 s")),
        ];
        for (index, phase) in phases.into_iter().enumerate() {
            history.events.push(Event {
                index: index as u64,
                time: 10 * index as u64,
                process: ProcessId(2),
                phase,
                op: op.clone(),
            });
        }
        let mut writer = Writer::new(Vec::new(), &header).unwrap();
        for event in &history.events {
            writer.append(event).unwrap();
        }
        let bytes = writer.into_inner().unwrap();
        let read = History::from_reader(&bytes[..], "each").unwrap();
        assert_eq!(read, history, "{}", String::from_utf8_lossy(&bytes));
        assert_eq!(read.operations().unwrap()[0].ret(), Some(&ret));
    }
}

fn compressed(text: &str) -> Vec<u8> {
    use std::io::Write;
    let mut frames = compressed::Frames::new(Vec::new());
    for line in text.split_inclusive('\n') {
        frames.write_all(line.as_bytes()).unwrap();
    }
    frames.into_inner().unwrap()
}

#[test]
fn a_compressed_history_is_read_like_any_other() {
    let history = sample_history();
    let file = compressed(&write(&history));
    assert_eq!(
        History::from_reader(&file[..], "h.jsonl.zst").unwrap(),
        history
    );
}

#[test]
fn a_truncated_compressed_history_keeps_its_complete_frames() {
    let line = |index: usize| {
        format!(
            "{{\"index\":{index},\"process\":{index},\"type\":\"invoke\",\"f\":\"write\",\"key\":\"some key {index}\",\"value\":{index}}}\n"
        )
    };
    let text: String = (0..40_000).map(line).collect();
    let file = compressed(&text);
    let whole = History::from_reader(&file[..], "whole").unwrap();
    assert_eq!((whole.events.len(), whole.truncated), (40_000, false));
    let cut = History::from_reader(&file[..file.len() - 10], "cut").unwrap();
    assert!(cut.truncated);
    assert!(cut.events.len() >= 20_000 && cut.events.len() < 40_000);
    assert_eq!(cut.events[..], whole.events[..cut.events.len()]);
    let damaged: Vec<u8> = file
        .iter()
        .enumerate()
        .map(|(at, byte)| byte ^ u8::from(at == 5_000))
        .collect();
    assert!(History::from_reader(&damaged[..], "damaged").is_err());
}

#[test]
fn an_endless_line_does_not_exhaust_memory() {
    use std::io::{BufReader, Read};
    let endless = BufReader::new(std::io::repeat(b' ').take(2 * LINE_BYTES_MAX as u64));
    let error = History::from_reader(endless, "endless").unwrap_err();
    assert_eq!(
        error.to_string(),
        "endless:1:1: the line is longer than 64 MiB"
    );
}

const WRITE: [&str; 2] = [
    r#"{"process":0,"type":"invoke","f":"write","key":"a","value":7}"#,
    r#"{"process":0,"type":"ok","f":"write","key":"a","value":7}"#,
];

#[test]
fn events_are_read_from_an_array_or_over_several_lines_too() {
    let plain = read(&WRITE.join("\n")).unwrap();
    assert_eq!(plain.events.len(), 2);
    let spread = WRITE.map(|event| event.replace(',', ",\n  ").replace('{', "{\n  "));
    for text in [
        format!("[{}]", WRITE.join(",")),
        format!("\n [\r\n{}\n]\n", WRITE.join(",\r\n")),
        format!("[{}]", spread.join(",")),
        spread.join("\n"),
        WRITE.map(|event| format!("{event},\n")).concat(),
        WRITE.concat(),
    ] {
        assert_eq!(read(&text).unwrap(), plain, "{text}");
    }
    let cut = read(&format!("[{},\n{}", WRITE[0], &WRITE[1][..30])).unwrap();
    assert_eq!((cut.events.len(), cut.truncated), (1, true));
    let wrong = spread.join("\n").replace("\"ok\"", "\"done\"");
    assert_eq!(
        read(&wrong).unwrap_err(),
        r#"h.jsonl:9:3: unknown type "done"; expected invoke, ok, fail or info"#
    );
    assert_eq!(
        read("[7]").unwrap_err(),
        "h.jsonl:1:2: an event must be a map, not 7"
    );
}

#[test]
fn a_misspelled_field_is_an_error() {
    for (line, expected) in [
        (
            r#"{"process":0,"type":"invoke","f":"write","vaule":7}"#,
            r#"field "value" is missing; found the unknown field "vaule" instead"#,
        ),
        (
            r#"{"client":0,"type":"invoke","f":"write","value":7}"#,
            r#"field "process" is missing; found the unknown field "client" instead"#,
        ),
        (
            r#"{"process":0,"type":"invoke","op":"write","value":7}"#,
            r#"field "f" is missing; found the unknown field "op" instead"#,
        ),
        (
            r#"{"process":0,"type":"invoke","f":"write","Key":"a","value":7}"#,
            r#"unknown field "Key"; did you mean "key"?"#,
        ),
    ] {
        let error = read(line).unwrap_err();
        assert_eq!(error, format!("h.jsonl:1:1: {expected}"));
    }
    let input = r#"{"process":1,"type":"invoke","f":"read"}
{"process":1,"type":"ok","f":"read","result":9}"#;
    let error = read(input).unwrap_err();
    assert!(
        error.starts_with(
            r#"h.jsonl:2:1: field "value" is missing; found the unknown field "result""#
        )
    );
}

fn notes(text: &str) -> Vec<String> {
    let reading = crate::formats::read_for_model(
        text.as_bytes(),
        "h",
        crate::formats::Options::default(),
        None,
    );
    reading.unwrap().notes
}

#[test]
fn ignored_input_is_reported_once() {
    let text = WRITE.join("\n");
    assert!(notes(&text).is_empty());
    let warnings = notes(&text.replace("\"key\"", "\"k\""));
    assert_eq!(
        warnings,
        ["ignored unknown fields: \"k\" (line 1, did you mean \"key\"?)"]
    );
    let warnings = notes(r#"{"version":1,"modle":"register"}"#);
    assert_eq!(warnings, ["ignored unknown fields: \"modle\" (line 1)"]);
    let faults = read(r#"{"process":"nemesis","f":"kill"}"#).unwrap().nemesis;
    assert_eq!((faults.len(), &*faults[0].f), (1, "kill"));
    let warnings = notes(
        r#"{"process":1,"type":"invoke","f":"read"}
{"process":1,"type":"ok","f":"read"}"#,
    );
    assert_eq!(
        warnings,
        ["a missing \"value\" was treated as nil, first on line 2"]
    );
}

#[test]
fn time_does_not_go_back() {
    let events = |times: [u64; 4]| {
        let lines = ["invoke", "ok", "invoke", "ok"].into_iter().zip(times);
        let lines = lines.enumerate().map(|(at, (kind, time))| {
            let process = at / 2;
            format!("{{\"process\":{process},\"time\":{time},\"type\":\"{kind}\",\"f\":\"write\",\"value\":3}}\n")
        });
        lines.collect::<String>()
    };
    let concatenation_error = read(&events([10, 50, 20, 60])).unwrap_err();
    assert!(
        concatenation_error.starts_with("h.jsonl:3:1: time goes back from 50 to 20"),
        "{concatenation_error}"
    );
    // Concurrent threads may write their lines slightly out of order.
    let second = 1_000_000_000;
    let reordered = read(&events([0, second, second - 2_000_000, second])).unwrap();
    assert_eq!(reordered.events[2].time, second);
}

#[test]
fn integers_beyond_64_bits_are_valid_as_keys_and_ids_but_not_as_numbers() {
    let id = 1u64 << 63;
    let text = format!(
        "{{\"process\":0,\"type\":\"invoke\",\"f\":\"generate\",\"key\":{id}}}
{{\"process\":0,\"type\":\"ok\",\"f\":\"generate\",\"key\":{id},\"value\":{id}}}"
    );
    let history = read(&text).unwrap();
    let name = id.to_string();
    assert_eq!(history.events[0].op.key(), Some(&Key::from(&*name)));
    assert_eq!(
        history.events[1].phase,
        Phase::Ok(Ret::Value(Value::from_edn(&name)))
    );
    for (value, expected) in [
        ("9223372036854775808", "so at most 9223372036854775807"),
        ("1e30", "expected an integer"),
    ] {
        let line =
            format!("{{\"process\":0,\"type\":\"invoke\",\"f\":\"publish\",\"value\":{value}}}");
        let error = read(&line).unwrap_err();
        assert!(
            error.starts_with("h.jsonl:1:44: field \"value\" is ") && error.contains(expected),
            "{error}"
        );
    }
}

#[test]
fn a_history_is_the_same_in_every_encoding() {
    let plain = write(&sample_history());
    let crlf = plain.replace('\n', "\r\n\r\n");
    let with_bom = format!("\u{feff}{crlf}");
    let utf16: Vec<u8> = with_bom.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [crlf.into_bytes(), with_bom.into_bytes(), utf16] {
        let read = History::from_reader(&bytes[..], "h").unwrap();
        assert_eq!(read, sample_history());
    }
    let latin1: Vec<u8> = plain.chars().map(|c| u8::try_from(c).unwrap()).collect();
    let error = History::from_reader(&latin1[..], "h")
        .unwrap_err()
        .to_string();
    assert!(error.contains("byte 0xe9 is not UTF-8"), "{error}");
}

#[test]
fn integers_may_have_a_decimal_point() {
    let plain = read(&WRITE.join("\n")).unwrap();
    let with_points = WRITE.join("\n").replace(":0", ":0.0").replace(":7", ":7.0");
    assert_eq!(read(&with_points).unwrap(), plain);
}
