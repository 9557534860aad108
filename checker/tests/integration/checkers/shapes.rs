//! End-to-end tests with values and results of every type. `shapes.txt` documents its own notation.

use checker::formats::{Format, Options, check_stream, read_for_model};
use checker::history::jsonl::Writer;
use checker::{Budget, History, Validity, Verdict, check_all, checkers_for, explain};
use std::collections::BTreeMap;
use std::io::Cursor;

/// Turns `write 1; read => 1` into EDN. Each operation has a process of its own.
fn edn(operations: &str) -> String {
    let mut text = String::new();
    for (process, operation) in operations.split(';').enumerate() {
        let (invocation, result) = operation.split_once("=>").unwrap_or((operation, ""));
        let invocation = invocation.trim();
        let (f, argument) = invocation.split_once(' ').unwrap_or((invocation, "nil"));
        let end = match result.trim() {
            "" => ("ok", argument),
            kind @ ("info" | "fail") => (kind, argument),
            result => ("ok", result),
        };
        for (kind, value) in [("invoke", argument), end] {
            text += &format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n");
        }
    }
    text
}

fn summary(verdicts: BTreeMap<String, Verdict>) -> String {
    let worst = verdicts.values().map(|entry| entry.valid).max().unwrap();
    let reasons: Vec<String> = verdicts.into_values().map(|entry| entry.reason).collect();
    format!("{worst}: {}", reasons.join(" | "))
}

fn history(text: &[u8], model: &str) -> Result<History, String> {
    let reading = read_for_model(text, "h", Options::default(), Some(model));
    reading
        .map(|reading| reading.history)
        .map_err(|error| format!("refused: {error}"))
}

fn check(history: &History, model: &str) -> String {
    summary(check_all(
        history,
        &checkers_for(model).unwrap(),
        Budget::default(),
    ))
}

fn converted(history: &History) -> Vec<u8> {
    let mut writer = Writer::without_header(Vec::new());
    history
        .events
        .iter()
        .for_each(|event| writer.append(event).unwrap());
    writer.into_inner().unwrap()
}

#[test]
fn the_script_gives_its_verdicts_also_after_conversion() {
    let mut failures = Vec::new();
    for line in include_str!("shapes.txt")
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        let [models, operations, expected] =
            line.split(" | ").map(str::trim).collect::<Vec<_>>()[..]
        else {
            panic!("{line}")
        };
        let (verdict, phrase) = expected.split_once(": ").unwrap_or((expected, ""));
        for model in models.split(' ') {
            let outcomes = match history(edn(operations).as_bytes(), model) {
                Ok(read) => {
                    let again = history(&converted(&read), model);
                    vec![
                        check(&read, model),
                        again.map_or_else(|error| error, |again| check(&again, model)),
                    ]
                }
                Err(error) => vec![error],
            };
            let wrong = outcomes
                .iter()
                .find(|outcome| !outcome.starts_with(verdict) || !outcome.contains(phrase));
            failures.extend(wrong.map(|outcome| format!("{line}\n  {model}: {outcome}")));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn a_stream_reads_values_as_a_whole_file_does() {
    for (model, round, wrong) in [
        (
            "fifo-queue",
            "enqueue [N 1]; dequeue => [N 1]",
            "dequeue => [0 2]",
        ),
        ("register", "write [N 1]; read => [N 1]", "read => [0 2]"),
        (
            "set",
            "add \"N\"; read => #{\"N\"}; remove \"N\"; read => nil",
            "read => 5",
        ),
        (
            "multi-register",
            "txn [N [[:w 0 1]]]; txn [N [[:r 0 nil]]] => [N [[:r 0 1]]]",
            "txn [-1 [[:r 0 nil]]] => [-1 [[:r 0 1]]]",
        ),
    ] {
        let rounds: Vec<String> = (0..400)
            .map(|n| round.replace('N', &n.to_string()))
            .collect();
        let valid_operations = rounds.join(";");
        for (operations, expected) in [
            (format!("{valid_operations}; {wrong}"), "invalid"),
            (valid_operations, "valid"),
        ] {
            let input = Cursor::new(edn(&operations));
            let checked = check_stream(
                input,
                "h",
                Options::default(),
                Some(model),
                Budget::default(),
                |_| {},
            );
            let outcome = summary(checked.unwrap().verdicts);
            assert!(outcome.starts_with(expected), "{model}: {outcome}");
        }
    }
}

#[test]
fn an_explanation_shows_elements_as_they_were_written() {
    let history = history(
        edn(r#"add "pear"; add "fig"; read => #{"fig"}"#).as_bytes(),
        "set",
    )
    .unwrap();
    let checkers = checkers_for("set").unwrap();
    let mut verdicts = check_all(&history, &checkers, Budget::default());
    explain::explain_all(&history, &checkers, &mut verdicts, Budget::default());
    let verdict = &verdicts["linearizable"];
    assert_eq!(verdict.valid, Validity::Invalid);
    let explanation = serde_json::to_string(verdict.explanation().unwrap()).unwrap();
    assert!(
        explanation.contains("pear") && !explanation.contains("7391846"),
        "{explanation}"
    );
}

#[test]
fn the_content_of_a_log_takes_precedence_over_its_file_name() {
    for head in [
        "0\t:invoke\t:read\tnil\n",
        ":nemesis\t:info\t:start\tnil\n",
        "[main] INFO jepsen.util - 0 :invoke :read nil\n",
    ] {
        for name in ["h.edn", "h.jsonl", "h.edn.gz", "h"] {
            assert_eq!(
                Format::recognize(name, head.as_bytes()),
                Format::PorcupineLog,
                "{name}: {head}"
            );
        }
    }
}

#[test]
fn messages_do_not_repeat_long_input() {
    let long = "x".repeat(100_000);
    for text in [
        format!("0\t:invoke\t:write\t{}\n", "[".repeat(100_000)),
        format!("0\t:invoke\t:write\t\"{long}\n"),
        format!("0\t:invoke\t:{long}\tnil\n"),
        format!("{{:process 0 :type :{long} :f :read}}\n"),
        format!("{{:process 0 :type :invoke :f :read :{long} 1}}\n"),
        format!(
            "{{:process 0 :type :invoke :f :read :key \"{long}\"}}\n{{:process 0 :type :ok :f :read :key 1}}\n"
        ),
        format!("{{\"version\":\"{long}\"}}\n"),
        format!("[[\"{long}\"]]\n"),
    ] {
        let message = match read_for_model(text.as_bytes(), "h", Options::default(), None) {
            Ok(reading) => reading.notes.concat(),
            Err(error) => error.to_string(),
        };
        assert!(
            (1..500).contains(&message.len()),
            "{}: {}",
            &text[..30],
            message.len()
        );
    }
}

#[test]
fn results_of_a_named_client_are_not_mistaken_for_faults() {
    let text = edn("write 1; read => 2").replace(":process 1", ":process :reader");
    let history = history(text.as_bytes(), "register").unwrap();
    assert_eq!((history.events.len(), history.nemesis.len()), (4, 0));
}
