//! Tests that a real mistake fails inside each excuse that a description can declare. The one for overload is in `explore`.

use crate::disk::INVALID;
use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::systems::store;
use crate::tools::has;

/// Runs a command on a test store with an edited description, and with these steps as its scenario. Returns what it has printed.
#[track_caller]
fn run(
    name: &str,
    edit: impl Fn(String) -> String,
    steps: &str,
    command: &str,
    expected: i32,
) -> String {
    let _permit = cluster_permit();
    let sandbox = Sandbox::new();
    let program = name.replace('-', "_") + ".py";
    let description = std::fs::read_to_string(store(&format!("{name}.yaml"))).unwrap();
    sandbox.write(
        "store.yaml",
        &edit(description.replace(&program, &store(&program))),
    );
    sandbox.write("steps.yaml", &format!("steps: [{steps}]"));
    let command = format!("{command} --system store.yaml --scenario steps.yaml");
    let (code, stdout, stderr) = sandbox.run(&Vec::from_iter(command.split(' ')));
    assert_eq!(code, expected, "{stdout}{stderr}");
    stdout
}

#[test]
fn a_loss_that_is_declared_for_kills_excuses_no_write_that_is_dropped_at_an_error_of_the_bucket() {
    if !has(&["python3"]) || !can_inject("power-loss") {
        return;
    }
    let edit = |text: String| {
        text.replace("overwrites]", "ignores-errors]")
            + "durability: {may-lose: {at: [kill], keeps: key-prefix}}"
    };
    let steps = "{inject: {phase: steady, hits: [{action: server-error, at: 'before PUT-if-absent log/*'}]}}";
    let printed = run(
        "bucket-log",
        edit,
        steps,
        "test --time 6s --set mistake=ignores-errors",
        INVALID,
    );
    assert!(printed.contains("Lost write"), "{printed}");
}

#[test]
fn a_failover_that_is_refused_excuses_no_loss() {
    if !has(&["python3"]) {
        return;
    }
    let edit = |text: String| {
        text.replace(
            "[{get: /state}]",
            "{get: /state, is-leader: {json.leads: true}}",
        ) + "durability: {may-lose: {at: [failover], keeps: key-prefix}}\nmaintenance: {switch: {requests: {delete: /409}, may: [failover]}}"
    };
    let printed = run(
        "mirrors",
        edit,
        "{task: {name: switch}}",
        "test --time 4s",
        INVALID,
    );
    assert!(printed.contains("Lost write"), "{printed}");
}

#[test]
fn the_stale_reads_of_an_isolated_leader_excuse_none_of_its_lost_writes() {
    if !has(&["python3"]) || !can_inject("power-loss") || !can_inject("partition") {
        return;
    }
    let edit = |text| {
        text + "trade-offs: {lease: {about: a, source: 'https://example.org', anomaly: stale-read, during: [partition], afterwards: 2s}}"
    };
    let steps = "{name: {as: old, from: leader}}, {name: {as: others, except: old, count: all}}, {load: pause}, {fault: {kind: partition, variant: one, target: old}}, \
        {wait: {leader: {among: others}}}, {write: {to: others, count: 10}}, {send: {to: old, reads: 10, wait_ms: 500}}, {send: {to: old, writes: 10, wait_ms: 1000}}";
    let command =
        "explore --only steps --jobs 1 --no-shrink --fail-fast --set mistake=leader-reads-locally";
    let printed = run(
        "raft-mistakes",
        edit,
        steps,
        &format!("{command} --for 2m --set also=commit-without-majority"),
        INVALID,
    );
    assert!(printed.contains("Finding 1: wrong-data"), "{printed}");
}
