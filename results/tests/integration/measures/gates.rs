//! The gates that make a run unknown if it tested too little.

use super::*;

#[test]
fn the_clean_run_passes_every_gate_and_is_valid() {
    let results = clean();
    let failed: Vec<_> = results
        .gates
        .iter()
        .filter(|(_, gate)| !gate.passed)
        .collect();
    assert!(failed.is_empty(), "{failed:?}");
    assert_eq!(results.valid, Validity::Valid);
}

/// Modifies the run, and asserts that this gate fails and that the verdict is unknown.
fn assert_gate_fails(gate: &str, change: impl FnOnce(&mut Recorded)) -> Gate {
    let mut recorded = specimen::recorded();
    change(&mut recorded);
    let results = measure(&recorded);
    assert_eq!(results.valid, Validity::Unknown, "{}", results.reason);
    let found = results.gates[gate].clone();
    assert!(!found.passed, "{gate} was passed: {}", found.reason);
    found
}

#[test]
fn too_few_operations_are_unknown() {
    let gate = assert_gate_fails("enough-operations", |run| run.history.events.clear());
    assert!(gate.reason.contains("0 operations"), "{}", gate.reason);
}

#[test]
fn a_run_without_its_requested_faults_is_unknown() {
    let gate = assert_gate_fails("faults-injected", |run| run.faults.clear());
    assert_eq!(gate.reason, "0 of 5 faults asked for took effect");
}

/// Makes the injection of the second fault fail with this error.
fn fail_second_fault(run: &mut Recorded, error: &str) {
    run.faults
        .retain(|r| r.fault != 2 || r.step == Step::Intend);
    let mut failed = run.faults.iter().find(|r| r.fault == 2).unwrap().clone();
    failed.step = Step::Failed;
    failed.error = Some(error.into());
    run.faults.push(failed);
}

#[test]
fn a_fault_cancelled_by_the_end_of_the_run_does_not_fail_the_gate() {
    let mut run = specimen::recorded();
    fail_second_fault(&mut run, RUN_STOPPED);
    let gate = &measure(&run).gates["every-fault-effective"];
    assert!(gate.passed, "{}", gate.reason);
}

#[test]
fn a_fault_without_effect_is_unknown_and_named() {
    let gate = assert_gate_fails("every-fault-effective", |run| {
        fail_second_fault(run, "the process still runs");
    });
    assert_eq!(
        gate.reason,
        "fault 2 (pause follower n3): the process still runs"
    );
}

#[test]
fn a_fault_that_was_not_healed_is_unknown() {
    assert_gate_fails("every-fault-healed", |run| {
        run.faults
            .retain(|r| r.fault != 5 || r.step != Step::Healed);
    });
}

#[test]
fn a_lag_that_ended_without_a_snapshot_is_unknown() {
    assert_gate_fails("lag-installs-snapshot", |run| {
        for sample in &mut run.samples {
            sample.status.snapshots_installed = Some(0);
            sample.status.snapshots_installed_total = Some(0);
        }
    });
}

#[test]
fn a_checker_that_did_not_run_is_unknown() {
    let gate = assert_gate_fails("checkers-ran", |run| {
        run.verdicts.remove("ledger");
    });
    assert_eq!(gate.reason, "ledger did not run");
    let gate = assert_gate_fails("checkers-ran", |run| {
        run.verdicts.clear();
        run.run.expected_checks.clear();
    });
    assert_eq!(gate.reason, "no checker ran");
}

#[test]
fn a_run_without_probes_is_unknown() {
    assert_gate_fails("probes-recorded", |run| run.probes.clear());
}

#[test]
fn an_unobserved_recovery_is_unknown() {
    assert_gate_fails("recovery-observed", |run| {
        run.probes.retain(|probe| probe.intended < 50_000 * MS);
    });
}

#[test]
fn a_proved_violation_outweighs_every_gate() {
    let mut recorded = specimen::recorded();
    recorded.probes.clear();
    recorded
        .verdicts
        .insert("linearizable".into(), Verdict::invalid("key 4: stale read"));
    let results = measure(&recorded);
    assert_eq!(results.valid, Validity::Invalid);
    assert_eq!(results.reason, "linearizable: key 4: stale read");
}

#[test]
fn a_run_that_recorded_nothing_is_unknown_and_measurable() {
    let results = measure(&Recorded::default());
    assert_eq!(results.valid, Validity::Unknown);
    assert!(!results.rpo.measured);
    assert_eq!(results.availability.service.ratio, None);
}
