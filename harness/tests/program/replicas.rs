//! Tests the comparison of replicas and the per-server `load` rules.

use crate::blame::run_expecting;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::is_installed;
use crate::tools::skip;
use checker::{History, Phase};

const SHORT: &str = "--nodes 3 --nemesis none --workload ledger --min-ops 1 --quiet-period 0s -q";

/// Returns a sandbox with a store whose replicas behave according to this `mode` of `copies.py`.
fn copies(mode: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    sandbox.write("copies.py", include_str!("../stores/copies.py"));
    let server = "start: [python3, -m, http.server, '8080', --bind, '{addr}'], startup-timeout: 2s";
    let client = format!(
        "program: [python3, copies.py, {mode}], operations: [append, list], local-reads: [list], parallel: 200"
    );
    sandbox.write(
        "a.yaml",
        &format!("system: a\nport: 8080\nserver: {{{server}}}\nclient: {{{client}}}"),
    );
    sandbox
}

#[test]
fn replicas_are_found_diverged_stale_or_equal_although_the_history_is_valid() {
    if !is_installed("python3") {
        return skip("python3 is not installed");
    }
    let _permit = cluster_permit();
    for (mode, code, reason_prefix) in [
        ("skips", 1, "diverged: "),
        ("lags", 2, "stale: "),
        ("agrees", 0, ""),
    ] {
        let sandbox = copies(mode);
        run_expecting(
            &sandbox,
            &format!("test --system a.yaml --rate 50 --clients 3 --time 2s {SHORT}"),
            code,
        );
        run_expecting(&sandbox, "analyze -q", code);
        let checks = &sandbox.results()["checks"];
        let reason = checks["replicas"]["reason"].as_str().unwrap_or_default();
        assert!(
            reason.starts_with(reason_prefix) && (code == 0 || reason.contains("; n2 holds")),
            "{reason}"
        );
        assert_eq!(checks["replicas"]["keys_compared"], 3);
        assert_eq!(checks["ledger"]["valid"], "valid");
    }
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_a_server_of_strata_that_skips_entries_has_diverged() {
    if !cfg!(any(debug_assertions, feature = "bugs")) {
        return crate::tools::skip_unavailable("only a debug build has planted bugs");
    }
    let _permit = cluster_permit();
    let sandbox = Sandbox::new();
    run_expecting(
        &sandbox,
        &format!("test --set bug=entry-skipped --prefill 0B --time 5s {SHORT}"),
        1,
    );
    let replicas = &sandbox.results()["checks"]["replicas"];
    let reason = replicas["reason"].as_str().unwrap();
    assert!(
        reason.starts_with("diverged") && reason.contains("n2"),
        "{replicas}"
    );
}

#[test]
fn each_server_gets_the_load_of_its_rule() {
    let _permit = cluster_permit();
    let sandbox = Sandbox::new();
    sandbox.write("s.yaml", "load: [{servers: n4, rate: 1}]");
    assert!(
        run_expecting(&sandbox, "test s.yaml --nodes 3 --plan", 254)
            .contains("`n4` names no servers")
    );
    sandbox.write(
        "s.yaml",
        "schedule: [{kind: partition, variant: one, target: n3, start_ms: 1000, duration_ms: 2000, pause_ms: 500}]\n\
         load: [{servers: hit, during: 1, rate: 0}, {servers: n1, read_percent: 100}, {servers: n2, rate: 5}]",
    );
    run_expecting(
        &sandbox,
        "test s.yaml --nodes 3 --clients 9 --rate 200 --time 5s --min-ops 1 --quiet-period 0s -q",
        0,
    );
    let history = History::from_path(sandbox.dir.path().join("runs/latest/history.jsonl")).unwrap();
    let invocations = |server: u64, during: std::ops::Range<u64>| {
        let events = history
            .events
            .iter()
            .filter(|event| event.phase == Phase::Invoke && during.contains(&event.time));
        Vec::from_iter(events.filter(|event| event.process.0 % 3 == server))
    };
    let (cut, healed) = (history.nemesis[0].time, history.nemesis[1].time);
    let load = || 0..4_000_000_000;
    assert!(
        !invocations(0, load()).is_empty()
            && invocations(0, load())
                .iter()
                .all(|event| event.op.is_read_only())
    );
    assert!((1..=21).contains(&invocations(1, load()).len()));
    assert!(
        !invocations(2, 0..cut).is_empty() && invocations(2, (cut + healed) / 2..healed).is_empty()
    );
}
