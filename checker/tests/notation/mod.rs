//! Parses histories from the short notation that `tests/histories/README.md` describes.

use checker::History;
use serde_json::{Value as Json, json};
use std::fmt::Write;

pub fn history(script: &str) -> History {
    let file = json_lines(script);
    History::from_reader(file.as_bytes(), "script")
        .unwrap_or_else(|error| panic!("{error}\n{file}"))
}

/// Translates a script into the text of a history file.
pub fn json_lines(script: &str) -> String {
    let mut file = String::new();
    let mut open: Vec<(u64, Json)> = Vec::new();
    for line in script.lines().filter(|line| !line.trim().is_empty()) {
        let (tokens, result) = match line.split_once('=') {
            Some((tokens, result)) => (tokens, result.trim()),
            None => (line, ""),
        };
        let tokens: Vec<&str> = tokens.split_whitespace().collect();
        let ms: u64 = tokens[0].parse().expect("a line begins with a time");
        let mut event = |ms: u64, process: Json, kind: &str, mut fields: Json| {
            fields["time"] = json!(ms * 1_000_000);
            fields["process"] = process;
            fields["type"] = json!(kind);
            writeln!(file, "{fields}").unwrap();
        };
        if tokens[1] == "nemesis" {
            event(ms, json!("nemesis"), "info", json!({"f": tokens[2]}));
            continue;
        }
        let process: u64 = tokens[1].parse().expect("a process is a number");
        let rest = tokens.get(3).copied().unwrap_or_default();
        match tokens[2] {
            "invoke" => {
                let invocation = invocation(&tokens[3..]);
                open.push((process, invocation.clone()));
                event(ms, json!(process), "invoke", invocation);
            }
            kind @ ("ok" | "fail" | "info") => {
                let at = open.iter().position(|(other, _)| *other == process);
                let (_, mut invocation) = open.remove(at.expect("a completion has an invocation"));
                match kind {
                    "ok" => invocation = with_result(invocation, rest),
                    _ => invocation["error"] = json!(rest),
                }
                event(ms, json!(process), kind, invocation);
            }
            _ => {
                let invocation = invocation(&tokens[2..]);
                event(ms, json!(process), "invoke", invocation.clone());
                event(
                    ms + 1,
                    json!(process),
                    "ok",
                    with_result(invocation, result),
                );
            }
        }
    }
    file
}

/// Converts an invocation to the fields of a history event.
fn invocation(tokens: &[&str]) -> Json {
    let (f, first) = (tokens[0], value(tokens[1]));
    match f {
        "transfer" => {
            let (to, amount) = (value(tokens[2]), value(tokens[3]));
            json!({"f": f, "value": {"from": first, "to": to, "amount": amount}})
        }
        "read-all" => json!({"f": f, "value": values(tokens[1])}),
        "txn" => {
            let reads = values(tokens[1])
                .into_iter()
                .map(|key| json!(["r", key, null]));
            json!({"f": f, "value": reads.collect::<Json>()})
        }
        _ => {
            let values: Vec<Json> = tokens[2..].iter().map(|word| value(word)).collect();
            let argument = match &values[..] {
                [] => Json::Null,
                [one] => one.clone(),
                more => json!(more),
            };
            json!({"f": f, "key": first, "value": argument})
        }
    }
}

/// Adds the result to the fields of an invocation.
fn with_result(mut invocation: Json, text: &str) -> Json {
    let several = || values(text).into_iter();
    let with_result = match invocation["f"].as_str().expect("an operation has a name") {
        "read" | "dequeue" | "pop" | "generate" | "acquire" => value(text),
        "list" => several().collect(),
        "read-all" => {
            let keys = invocation["value"].as_array().expect("keys").iter();
            keys.zip(several())
                .map(|(key, value)| json!([key, value]))
                .collect()
        }
        "txn" => {
            let reads = invocation["value"].as_array().expect("reads").iter();
            let reads = reads.zip(several());
            reads
                .map(|(read, value)| json!(["r", read[1], value]))
                .collect()
        }
        _ => return invocation,
    };
    invocation["value"] = with_result;
    invocation
}

fn values(text: &str) -> Vec<Json> {
    let texts = text.split(',').filter(|text| !text.is_empty());
    texts.map(value).collect()
}

/// Parses a number or a string. `-` and the empty string are nil.
fn value(text: &str) -> Json {
    match text.parse::<i64>() {
        Ok(number) => json!(number),
        Err(_) if text.is_empty() || text == "-" => Json::Null,
        Err(_) => json!(text),
    }
}
