//! Golden tests. Each script has a model, a history in the [notation](super::notation), a `---` line, and the expected
//! output. `UPDATE=1 cargo test -p shakedown-checker --test integration transactions` rewrites the expected output; review the diff.

use super::{anomalies, check_history, notation};
use checker::transactions::Datatype;
use std::fmt::Write;
use std::fs;
use std::path::Path;

fn output(script: &str) -> String {
    let mut lines = script.lines().filter(|line| !line.starts_with('#'));
    let model = lines.next().expect("a script names its model");
    let (kind, model) = model
        .split_once('=')
        .unwrap_or((model, "strict-serializable"));
    let kind = match kind {
        "list-append" => Datatype::ListAppend,
        _ => Datatype::RwRegister,
    };
    let history = notation::history(kind, &lines.collect::<Vec<_>>().join("\n"));
    let verdict = check_history(&history, kind, model.parse().unwrap());
    let mut output = format!("{}\n", verdict.valid);
    if !verdict.reason.is_empty() {
        writeln!(output, "{}", verdict.reason).unwrap();
    }
    for anomaly in anomalies(&verdict) {
        writeln!(output, "- {}", anomaly.name).unwrap();
        for step in &anomaly.steps {
            writeln!(output, "    {}", step.text).unwrap();
            if let Some(edge) = step.edge {
                writeln!(output, "      {edge}: {}", step.why).unwrap();
            }
        }
        if anomaly.steps.iter().all(|step| step.edge.is_none()) {
            writeln!(output, "      {}", anomaly.why).unwrap();
        }
    }
    for list in ["not", "may_be"] {
        let models: Vec<String> =
            serde_json::from_value(verdict.details()[list].clone()).expect("names of models");
        writeln!(output, "{list}: {}", models.join(", ")).unwrap();
    }
    output
}

#[test]
fn every_script_gets_its_verdict() {
    let directory =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/integration/transactions/scripts");
    let mut paths: Vec<_> = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    paths.sort();
    assert!(paths.len() >= 20);
    let mut mismatches = String::new();
    for path in paths {
        let text = fs::read_to_string(&path).unwrap();
        let (script, expected) = text.split_once("---\n").expect("a script has a line ---");
        let output = output(script);
        if std::env::var_os("UPDATE").is_some() {
            fs::write(&path, format!("{script}---\n{output}")).unwrap();
        } else if output != expected {
            let name = path.file_name().unwrap().to_string_lossy();
            writeln!(mismatches, "{name}\nexpected:\n{expected}found:\n{output}").unwrap();
        }
    }
    assert!(mismatches.is_empty(), "{mismatches}");
}
