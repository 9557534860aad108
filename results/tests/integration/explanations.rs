//! Tests the pages that explain violations: their text, snapshots of their diagrams, and that they load nothing
//! external.

use crate::violations;
use crate::violations::Case;
use checker::Verdict;
use checker::explain::Explanation;
use results::explanation::{Source, page, section};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

fn render_page(case: &Case) -> String {
    let source = Source {
        file: case.name,
        model: case.model,
        events: case.history.events.len(),
    };
    page(&source, &case.verdicts)
}

fn explanation(case: &Case) -> Explanation {
    let explained = case
        .verdicts
        .values()
        .find_map(|verdict| verdict.explanation().cloned());
    explained.unwrap_or_else(|| panic!("{} is not explained", case.name))
}

/// Returns the SVG diagrams of the page, with one tag per line.
fn plots(case: &Case) -> String {
    let html = section(&explanation(case), &BTreeMap::new()).into_string();
    let mut plots = String::new();
    for part in html.split("<svg ").skip(1) {
        let svg = part.split("</svg>").next().unwrap_or_default();
        plots.push_str(&format!("<svg {svg}</svg>\n").replace("><", ">\n<"));
    }
    plots
}

#[test]
fn diagrams_match_their_snapshots() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/shown");
    for case in [violations::stale_read(), violations::g_single()] {
        let path = dir.join(format!("{}.svg.txt", case.name));
        let drawn = plots(&case);
        if std::env::var_os("UPDATE").is_some() {
            fs::write(&path, &drawn).unwrap();
        }
        let expected = fs::read_to_string(&path).unwrap();
        assert!(
            drawn == expected,
            "{}: review the change, then run with UPDATE=1\n{drawn}",
            case.name
        );
    }
}

#[test]
fn every_violation_has_a_minimal_confirmed_explanation() {
    for case in violations::all() {
        let explanation = explanation(&case);
        assert!(
            explanation.verification.confirmed,
            "{}: {}",
            case.name, explanation.verification.text
        );
        assert!(explanation.core.minimal, "{}", case.name);
        let shown = explanation.operations.len();
        assert!((1..=9).contains(&shown), "{}: {shown}", case.name);
        let stuck = explanation
            .operations
            .iter()
            .any(|operation| operation.stuck);
        assert_eq!(stuck, explanation.anomalies.is_empty(), "{}", case.name);
    }
}

#[test]
fn a_page_describes_its_diagram_in_text() {
    for (case, texts) in [
        (
            violations::stale_read(),
            vec![
                "INVALID",
                "✗ read 41: the state here can only be 42",
                "with 3 of the history's 43 operations. This is minimal: removing any of them",
                "Active fault: partition n1",
            ],
        ),
        (
            violations::lost_write(),
            vec!["✗ read nil: the state here can only be 17", "kill n2"],
        ),
        (
            violations::split_brain_cas(),
            vec!["cas 5→6", "cas 5→7", "partition n1 n2"],
        ),
        (
            violations::read_of_a_failed_write(),
            vec![
                "write 9 (failed)",
                "✗ read 9: the state here can only be 8",
                "Counterexample with 2 operations, and 1 more mentioned in the verdict",
            ],
        ),
        (
            violations::g_single(),
            vec![
                "G-single: read skew (a transaction saw some effects",
                "they form a G-single",
                "A cycle means that no such order exists.",
            ],
        ),
        (
            violations::g2_item(),
            vec!["G2-item: ", "each of the 3 dependencies"],
        ),
        (
            violations::lost_element(),
            vec![
                "element 6 of set s is lost",
                "without 6",
                "kill n1 n2 n3",
                "The diagram omits 11 of these operations",
            ],
        ),
        (
            violations::unbalanced_bank(),
            vec!["total 95 instead of 100", "read 0=45 1=30 2=20, total 95"],
        ),
        (
            violations::long_order(),
            vec!["25 omitted", "✗ cas 29→30: the state here can only be 30"],
        ),
        (
            violations::unknown_outcomes(),
            vec!["write 1 (unknown)", "the state here can only be 2"],
        ),
    ] {
        let page = render_page(&case);
        for text in texts {
            assert!(page.contains(text), "{}: {text}", case.name);
        }
    }
}

#[test]
fn pages_load_nothing_run_nothing_and_stay_small() {
    for case in violations::all() {
        let page = render_page(&case);
        for forbidden in [
            "http://", "https://", "src=", "url(", "@import", "<script", "<link",
        ] {
            assert!(!page.contains(forbidden), "{}: {forbidden}", case.name);
        }
        assert!(page.len() < 100_000, "{}: {} bytes", case.name, page.len());
    }
}

#[test]
fn texts_of_a_history_are_shown_and_not_interpreted() {
    let mut case = violations::stale_read();
    let verdict = case.verdicts.get_mut("linearizable").unwrap();
    let text = serde_json::to_string(verdict).unwrap();
    let evil = text.replace("write 42", "<img onerror=alert(1)>");
    *verdict = serde_json::from_str(&evil).unwrap();
    verdict.reason = "</style><script>".to_owned();
    let page = render_page(&case);
    assert!(!page.contains("<img") && !page.contains("<script"));
    assert!(page.contains("&lt;img"));
}

#[test]
fn a_malformed_stored_explanation_does_not_panic() {
    let mut case = violations::stale_read();
    let verdict = case.verdicts.get_mut("linearizable").unwrap();
    for (name, value) in [
        ("operations", serde_json::json!([])),
        (
            "place",
            serde_json::json!({"stuck": 77, "initial": "", "order": [], "before": 3, "states": [], "complete": true}),
        ),
        (
            "faults",
            serde_json::json!([{"name": "kill", "kind": "kill", "from": 1, "to": null, "from_at": 900, "to_at": 2}]),
        ),
    ] {
        let mut broken = serde_json::json!(verdict);
        broken["explanation"][name] = value;
        let broken = serde_json::from_value(broken).unwrap();
        let verdicts = BTreeMap::from([("linearizable".to_owned(), broken)]);
        let source = Source {
            file: "f",
            model: "m",
            events: 1,
        };
        assert!(page(&source, &verdicts).contains("INVALID"), "{name}");
    }
}

#[test]
fn a_valid_history_has_a_page_too() {
    let verdicts = BTreeMap::from([("linearizable".to_owned(), Verdict::valid())]);
    let source = Source {
        file: "good.jsonl",
        model: "register",
        events: 12_345,
    };
    let page = page(&source, &verdicts);
    assert!(page.contains("All 12,345 events were checked"));
}
