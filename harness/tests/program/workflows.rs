//! The workflows of the manual, as they stand there: their commands run in a shell, and what they cache is all that the next
//! night gets.

use crate::workplace::Workplace;
use serde_yaml::Value;
use std::fs;
use std::path::Path;
use std::process::Command;

/// Red every night.
const SUITE: &str = "{name: nightly, tests: [{name: a, expect: {throughput.ok: '> 9000/s, no regression'}}],
    defaults: {system: 'null', nemesis: [], time: 1s, quiet: 0s, rate: 200, min_ops: 10, prefill: 0B}}";

fn workflow(heading: &str) -> Value {
    let (_, section) = include_str!("../../../docs/nightly.md")
        .split_once(heading)
        .unwrap();
    let block = section.split("```").nth(1).unwrap();
    serde_yaml::from_str(block.strip_prefix("yaml").unwrap()).unwrap()
}

fn texts(list: &Value) -> Vec<&str> {
    list.as_sequence()
        .unwrap()
        .iter()
        .map(|text| text.as_str().unwrap())
        .collect()
}

/// `always`: what runs after a failure too.
fn two_nights(script: &[&str], always: &[&str], cache: &str, published: &[&str]) {
    let programs = Path::new(env!("CARGO_BIN_EXE_shakedown")).parent().unwrap();
    let places = [Workplace::new(), Workplace::new()];
    let [first, second] = [0, 1].map(|night| places[night].dir.path());
    for place in [first, second] {
        fs::create_dir(place.join("suites")).unwrap();
        fs::write(place.join("suites/nightly.yaml"), SUITE).unwrap();
        if place == second {
            fs::rename(first.join(cache), second.join(cache)).unwrap();
        }
        for (lines, code) in [(script, 3), (always, 0)] {
            let output = Command::new("bash")
                .args(["-eo", "pipefail", "-c", &lines.join("\n")])
                .current_dir(place)
                .env_clear()
                .env("PATH", format!("{}:/usr/bin:/bin", programs.display()))
                .env("NIGHT", "10s")
                .output()
                .unwrap();
            assert_eq!(output.status.code(), Some(code), "{output:?}");
        }
    }
    assert!(published.contains(&"junit.xml") && published.contains(&"public"));
    for place in [first, second] {
        let junit = fs::read_to_string(place.join("junit.xml")).unwrap();
        assert!(
            junit.contains(" name=\"a\" ") && junit.contains(">[store] throughput.ok is"),
            "{junit}"
        );
    }
    let page = fs::read_to_string(second.join("public/index.html")).unwrap();
    assert!(page.contains(", 2 nights."), "{page}");
    let links = page
        .split("href=\"")
        .skip(1)
        .filter_map(|rest| rest.split(['"', '#']).next());
    for link in links {
        assert!(second.join("public").join(link).exists(), "{link}");
    }
}

#[test]
fn that_for_github_keeps_and_publishes_red_nights() {
    let workflow = workflow("## On GitHub");
    let steps = workflow["jobs"]["nightly"]["steps"].as_sequence().unwrap();
    let of = |always: bool| {
        steps
            .iter()
            .filter(move |step| (step["if"] == "always()") == always)
    };
    let commands = |always| Vec::from_iter(of(always).filter_map(|step| step["run"].as_str()));
    let path = |always, action: &str| {
        let step = of(always).find(|step| {
            step["uses"]
                .as_str()
                .is_some_and(|uses| uses.contains(action))
        });
        step.unwrap()["with"]["path"].as_str().unwrap()
    };
    let cache = path(true, "cache/save");
    assert_eq!(cache, path(false, "cache/restore"));
    two_nights(
        &commands(false),
        &commands(true),
        cache,
        &Vec::from_iter(path(true, "upload-artifact").lines()),
    );
}

#[test]
fn that_for_gitlab_keeps_and_publishes_red_nights() {
    let job = &workflow("## On GitLab")["nightly"];
    let (cache, artifacts) = (&job["cache"], &job["artifacts"]);
    assert!(cache["when"] == "always" && artifacts["when"] == "always");
    let mut published = texts(&artifacts["paths"]);
    published.extend(artifacts["reports"]["junit"].as_str());
    two_nights(
        &texts(&job["script"]),
        &texts(&job["after_script"]),
        texts(&cache["paths"])[0],
        &published,
    );
}
