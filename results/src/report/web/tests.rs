use super::list::Filter;
use super::row::{Row, State};
use super::*;
use crate::analysis::statistics::censored::Reading;
use crate::records::recorded::Run;
use checker::Validity;

fn row(n: usize, state: State) -> Row {
    let run = Run {
        name: "nightly".into(),
        system: if n.is_multiple_of(2) {
            "strata"
        } else {
            "<script>"
        }
        .into(),
        seed: n as u64,
        started: format!("2026-11-23T{:02}:{:02}:00Z", n / 60, n % 60),
        ..Run::default()
    };
    Row::without_results(&format!("nightly/r{n}"), state, &run)
}

fn rows(n: usize) -> Vec<Row> {
    (0..n)
        .map(|n| row(n, State::Judged(Validity::Valid)))
        .collect()
}

fn filter(fields: &[(&str, &str)]) -> Filter {
    let fields: Vec<(String, String)> = fields
        .iter()
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect();
    Filter::from_fields(&fields)
}

#[test]
fn the_list_is_sorted_newest_first_and_paginated() {
    let page = list::render(&rows(250), &filter(&[]), "runs");
    assert!(page.find("/run/nightly/r249\"").unwrap() < page.find("/run/nightly/r150\"").unwrap());
    assert!(!page.contains("/run/nightly/r149\""));
    assert!(page.contains("href=\"/?page=2\""), "links to the next page");
    let last = list::render(&rows(250), &filter(&[("page", "99")]), "runs");
    assert!(
        last.contains("/run/nightly/r0\""),
        "a page number out of range shows the last page"
    );
}

#[test]
fn filters_narrow_the_list_and_stay_in_the_address() {
    let rows = rows(500);
    let page = list::render(&rows, &filter(&[("system", "strata"), ("q", "r4")]), "runs");
    assert!(page.contains("/run/nightly/r4\"") && !page.contains("/run/nightly/r41\""));
    let page = list::render(&rows, &filter(&[("system", "<script>")]), "runs");
    assert!(page.contains("&amp;system=%3Cscript%3E"), "{page}");
    let page = list::render(&rows, &filter(&[("verdict", "live")]), "runs");
    assert!(page.contains("No run matches the filter"));
}

#[test]
fn an_empty_store_explains_how_to_create_a_run() {
    let page = list::render(&[], &filter(&[]), "runs");
    assert!(page.contains("shakedown test --runs runs"), "{page}");
}

#[test]
fn no_page_loads_external_resources_or_executes_recorded_text() {
    let mut live = row(1, State::Live);
    live.name = "<img src=http://x>".into();
    let pages = [
        list::render(&rows(3), &filter(&[]), "runs"),
        run::render(&row(1, State::Interrupted), None, &[]),
        run::render(&row(1, State::Damaged("<b>".into())), None, &[]),
        live::render(
            &live,
            &follow::Follow::default(),
            &live::LiveState::default(),
        ),
        trend::render(&rows(3), "nightly", "rpo.lost"),
        collections::list(Vec::new()),
        refused("Not found", "<script>"),
    ];
    for page in pages {
        for attribute in ["src=\"", "href=\"", "action=\""] {
            for target in page.split(attribute).skip(1) {
                let target = target.split('"').next().unwrap_or_default();
                let is_local =
                    target.is_empty() || target.starts_with(['/', '#']) || target == "data:,";
                assert!(is_local && !target.starts_with("//"), "{target}");
            }
        }
        assert!(!page.contains("<script>") && !page.contains("<b>") && !page.contains(" style=\""));
        assert!(!page.contains("<img src=http"));
    }
}

#[test]
fn scripts_and_styles_load_nothing_external() {
    for name in ["style.css", "keys.js", "live.js"] {
        let (_, text) = asset(name).unwrap();
        for forbidden in ["://", "@import", "innerHTML", "eval(", "url("] {
            assert!(!text.contains(forbidden), "{name}: {forbidden}");
        }
    }
    assert!(asset("../style.css").is_none());
}

#[test]
fn a_trend_marks_the_run_with_which_a_level_changed() {
    let mut rows = rows(24);
    let at = crate::analysis::metrics::ALL
        .iter()
        .position(|metric| metric.name == "latency.p50")
        .unwrap();
    for (n, row) in rows.iter_mut().enumerate() {
        let mut metrics = vec![None; crate::analysis::metrics::ALL.len()];
        let ms = if n < 12 { 10.0 } else { 20.0 } + (n * 7 % 5) as f64 / 10.0;
        metrics[at] = Some(Reading::Exactly(ms));
        row.measured = Some(row::Measured {
            metrics,
            ..row::Measured::default()
        });
    }
    let page = trend::render(&rows, "nightly", "latency.p50");
    assert!(
        page.contains("(medians) with <a href=\"/run/nightly/r12\">"),
        "{page}"
    );
    let page = trend::render(&rows, "nightly", "rpo.lost");
    assert!(page.contains("No run named nightly has this metric"));
}
