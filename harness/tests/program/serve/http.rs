//! Tests the server's HTTP responses, including the requests that it must reject.

use super::site::{Site, contents};
use crate::fixtures::{self, CUT_SHORT, OTHER_RUN, RUN, SUITE, SUITE_RUN, SWEEP};
use std::fs;
use std::os::unix::fs::symlink;

#[test]
fn an_empty_runs_directory_is_shown_with_instructions() {
    let site = Site::new();
    let response = site.get("/");
    assert_eq!(response.status, 200);
    assert!(response.body.contains("No runs yet"), "{}", response.body);
    assert!(!site.runs().exists(), "serving creates no directory");
    assert_eq!(site.get("/collections").status, 200);
    assert_eq!(site.get("/trend").status, 200);
}

#[test]
fn runs_are_listed_shown_and_compared() {
    let site = Site::new();
    let (a, b) = (site.test("quick", "1"), site.test("quick", "2"));
    let list = site.get("/").body;
    assert!(
        list.contains(&format!("/run/{a}\"")) && list.contains("2 runs"),
        "{list}"
    );
    assert!(
        site.get("/?q=nothing-like-it")
            .body
            .contains("No run matches the filter")
    );

    let run = site.get(&format!("/run/{a}"));
    assert_eq!(run.status, 200);
    assert!(
        run.body.contains("shakedown test") && run.body.contains("history.jsonl"),
        "{}",
        run.body
    );

    let report = site.get(&format!("/files/{a}/report.html"));
    assert!(
        report.head.contains("sandbox allow-scripts"),
        "{}",
        report.head
    );
    assert!(report.body.contains("<h1>"));
    let history = site.get(&format!("/files/{a}/history.jsonl"));
    let written = fs::metadata(site.runs().join(&a).join("history.jsonl"))
        .unwrap()
        .len();
    assert_eq!(history.body.len() as u64, written);
    let plot = site.get(&format!("/files/{a}/plots/latency.svg"));
    assert!(plot.head.contains("image/svg+xml") && plot.head.contains("sandbox"));

    let comparison = site.get(&format!("/compare?base={a}&new={b}"));
    assert!(
        comparison.body.contains("not comparable"),
        "{}",
        comparison.body
    );
    let absolute = site.sandbox.path().to_str().unwrap();
    assert!(
        !comparison.body.contains(absolute),
        "paths of the machine are not shown"
    );
    let without_other = site.get(&format!("/compare?base={a}"));
    assert!(
        without_other.status == 400 && without_other.body.contains("selected as new"),
        "{}",
        without_other.body
    );
    let traversal = site.get(&format!("/compare?base={a}&new=..%2F..%2Fetc"));
    assert_eq!(traversal.status, 404);

    let trend = site.get("/trend?name=quick&metric=throughput.ok");
    assert!(trend.body.contains("<svg"), "{}", trend.body);
}

#[test]
fn nothing_outside_the_store_is_served() {
    let site = Site::new();
    let run = site.test("quick", "1");
    let directory = site.runs().join(&run);
    fs::write(site.sandbox.path().join("results.json"), "a secret").unwrap();
    fs::create_dir(site.sandbox.path().join("outside")).unwrap();
    fs::write(site.sandbox.path().join("outside/spec.yaml"), "a secret").unwrap();
    fs::write(directory.join("notes.txt"), "a secret").unwrap();
    symlink(
        site.sandbox.path().join("outside"),
        site.runs().join("linked"),
    )
    .unwrap();
    symlink(
        site.sandbox.path().join("results.json"),
        directory.join("summary.md"),
    )
    .unwrap();
    for path in [
        "/files/../results.json".to_owned(),
        "/files/quick/../../results.json".into(),
        "/files/%2e%2e/results.json".into(),
        "/files/quick/..%2f..%2fresults.json".into(),
        "/files/..%5cresults.json".into(),
        "/files//etc/passwd".into(),
        "/files/linked/spec.yaml".into(),
        "/run/linked".into(),
        "/live/..".into(),
        "/collection/linked".into(),
        format!("/files/{run}/summary.md"),
        format!("/files/{run}/notes.txt"),
        format!("/files/{run}/results.json%00.html"),
        format!("/files/{run}/plots/../../../../results.json"),
        format!("/files/{run}/nodes"),
        "/assets/../results.json".into(),
    ] {
        let response = site.get(&path);
        assert_eq!(response.status, 404, "{path}");
        assert!(!response.body.contains("a secret"), "{path}");
    }
    assert_eq!(site.get(&format!("/files/{run}/results.json")).status, 200);
}

#[test]
fn only_local_hosts_and_read_methods_are_accepted() {
    let site = Site::new();
    for host in ["example.org", "127.0.0.1.example.org", "10.0.0.1:80", ""] {
        assert_eq!(site.request("GET", "/", host).status, 403, "{host}");
    }
    assert_eq!(
        site.send(
            "GET http://example.org/ HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
        )
        .status,
        403
    );
    assert_eq!(site.request("GET", "/", "localhost:1").status, 200);
    for method in ["POST", "PUT", "DELETE", "OPTIONS"] {
        assert_eq!(
            site.request(method, "/", "localhost").status,
            405,
            "{method}"
        );
    }
    let head = site.request("HEAD", "/", "localhost");
    assert!(head.status == 200 && head.body.is_empty());
    for header in [
        "content-security-policy: default-src 'none'; style-src 'self'; script-src 'self'",
        "x-content-type-options: nosniff",
        "referrer-policy: no-referrer",
        "cross-origin-resource-policy: same-origin",
    ] {
        assert!(head.head.contains(header), "{header}: {}", head.head);
    }
}

#[test]
fn missing_and_damaged_runs_are_reported() {
    let site = Site::new();
    let run = site.test("quick", "1");
    assert_eq!(site.get("/run/quick/20000101T000000Z-9").status, 404);
    assert_eq!(site.get("/nowhere").status, 404);
    fs::write(
        site.runs().join(&run).join("results.json"),
        "{\"valid\": \"va",
    )
    .unwrap();
    assert!(site.get("/").body.contains("DAMAGED"));
    let page = site.get(&format!("/run/{run}"));
    assert!(
        page.status == 200 && page.body.contains("shakedown analyze"),
        "{}",
        page.body
    );

    // A run without results and without a running harness is not live.
    fs::remove_file(site.runs().join(&run).join("results.json")).unwrap();
    assert!(site.get("/").body.contains("INTERRUPTED"));
    let live = site.get(&format!("/live/{run}"));
    assert!(
        live.body.contains("data-state=\"interrupted\""),
        "{}",
        live.body
    );
    assert!(!live.body.contains("live.js"), "the page does not poll");
}

#[test]
fn sweeps_and_suites_are_listed_with_their_reports() {
    let site = Site::new();
    let suite_run = site.runs().join("suites/nightly/20261123T000000Z");
    fs::create_dir_all(&suite_run).unwrap();
    fs::write(suite_run.join("suite.json"), "{}").unwrap();
    fs::write(suite_run.join("report.html"), "<h1>The night</h1>").unwrap();
    let sweep = site.runs().join("sweep-1");
    fs::create_dir_all(&sweep).unwrap();
    fs::write(sweep.join("sweep.json"), "{}").unwrap();
    let all = site.get("/collections").body;
    assert!(
        all.contains("/collection/suites/nightly/20261123T000000Z\"")
            && all.contains("/collection/sweep-1\""),
        "{all}"
    );
    assert!(
        site.get("/collection/sweep-1")
            .body
            .contains("no report yet")
    );
    let suite_page = site.get("/collection/suites/nightly/20261123T000000Z").body;
    assert!(
        suite_page.contains("/files/suites/nightly/20261123T000000Z/report.html"),
        "{suite_page}"
    );
    let report = site.get("/files/suites/nightly/20261123T000000Z/report.html");
    assert!(report.body.contains("The night") && report.head.contains("sandbox"));
}

#[test]
fn two_thousand_runs_are_listed_from_the_cache() {
    let site = Site::new();
    let run = site.test("quick", "1");
    let original = site.runs().join(&run);
    for n in 0..2_000 {
        let copy = site.runs().join(format!("many/20261122T000000Z-{n}"));
        fs::create_dir_all(&copy).unwrap();
        for file in ["spec.yaml", "results.json"] {
            fs::copy(original.join(file), copy.join(file)).unwrap();
        }
    }
    assert!(site.get("/").body.contains("2,001 runs"));
    let started = std::time::Instant::now();
    assert!(site.get("/?page=3").body.contains("page 3 of 21"));
    // The limit is generous, to allow for a busy machine and a debug build.
    assert!(
        started.elapsed() < std::time::Duration::from_secs(5),
        "{:?}",
        started.elapsed()
    );
}

#[test]
fn the_server_does_not_modify_the_runs_directory() {
    let mut site = Site::new();
    let run = site.test("quick", "1");
    let before = contents(site.sandbox.path());
    for path in [
        "/".to_owned(),
        format!("/run/{run}"),
        format!("/live/{run}"),
        format!("/compare?base={run}&new={run}"),
    ] {
        assert_eq!(site.get(&path).status, 200, "{path}");
    }
    site.kill();
    assert!(contents(site.sandbox.path()) == before);
    let mut site = Site::new();
    site.get("/");
    assert_eq!(site.interrupt(), Some(0));
    assert!(contents(site.sandbox.path()).is_empty());
}

#[test]
fn runs_of_an_earlier_version_are_shown_and_compared() {
    let site = Site::new();
    fixtures::copy_to(&site.runs());
    for run in [RUN, OTHER_RUN] {
        let page = site.get(&format!("/run/{run}"));
        assert!(page.status == 200 && page.body.contains("VALID"), "{run}");
    }
    assert!(site.get(&format!("/run/{CUT_SHORT}")).status < 400);
    let steady = site.get("/trend?name=old&metric=rto.steady_p95").body;
    assert!(
        steady.contains("≥ "),
        "a censored value is shown as a lower bound: {steady}"
    );
    let collections = site.get("/collections").body;
    for directory in [SUITE_RUN, SWEEP] {
        let checkbox = format!("name=\"base\" value=\"{directory}\"");
        assert!(collections.contains(&checkbox), "{collections}");
        assert_eq!(site.get(&format!("/collection/{directory}")).status, 200);
    }
    for (base, new) in [(RUN, OTHER_RUN), (SUITE, SUITE_RUN), (SWEEP, SWEEP)] {
        let page = site.get(&format!("/compare?base={base}&new={new}"));
        assert_eq!(page.status, 200, "{base}: {}", page.body);
        assert!(page.body.contains("throughput.ok"), "{base}: {}", page.body);
        let absolute = site.sandbox.path().to_str().unwrap();
        assert!(!page.body.contains(absolute), "{base}");
    }
}

#[test]
fn suite_runs_show_their_verdicts_and_no_link_is_dead_after_gc() {
    let site = Site::new();
    assert!(site.get("/nights").body.contains("None yet"));
    fixtures::copy_8ebd162_to(&site.runs());
    let suite_run = "suites/small/20261222T134047Z";
    let missed = format!("{suite_run}/kills/20261222T134052Z-347347280");
    let passed = "calm/20261222T134047Z-699549094";
    let assert_page_has = |path: &str, text: &str| {
        let page = site.get(path).body;
        assert!(page.contains(text), "{path} lacks {text}: {page}");
    };
    assert_page_has("/nights", "2026-12-22 13:40</a>, 2 suite runs");
    assert_page_has("/nights", "rto.first_success_max is 92.2 ms");
    assert_page_has("/collections", "THRESHOLD MISSED");
    assert_page_has("/?verdict=missed", &missed);
    assert_page_has(&format!("/run/{missed}"), "THRESHOLD MISSED");
    assert_page_has(
        &format!("/run/{missed}"),
        &format!("\"/collection/{suite_run}\""),
    );
    assert_page_has(&format!("/collection/{suite_run}"), passed);

    let runs = site.runs();
    let gc = [
        "gc",
        "--keep-last",
        "1",
        "--also",
        "suites",
        "--delete",
        "--runs",
        runs.to_str().unwrap(),
    ];
    let (code, _, stderr) = crate::sandbox::Sandbox::new().run(&gc);
    assert_eq!(code, 0, "{stderr}");
    for path in [
        format!("/collection/{suite_run}"),
        format!("/files/{suite_run}/report.html"),
    ] {
        assert_page_has(&path, "the run was removed");
        assert!(!site.get(&path).body.contains(passed), "{path}");
    }
    assert_page_has(
        &format!("/files/{suite_run}/{passed}/report.html"),
        "no longer exists",
    );

    fs::write(runs.join("compare-20261222T121902Z-9/compare.md"), "## a").unwrap();
    assert_page_has("/files/compare-20261222T121902Z-9/compare.md", "## a");
}
