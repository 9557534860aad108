//! Independent verification of transactional anomalies confirms real anomalies and rejects all others.

use crate::explain::script::{Script, append, get, put, read};
use checker::History;
use checker::explain::cycles::{self, Flaw};
use checker::explain::{CycleStep, DrawnAnomaly, Verification};

fn verify(history: &History, anomaly: &DrawnAnomaly) -> Result<String, Flaw> {
    cycles::verify(&history.operations().unwrap(), anomaly)
}

fn cycle(name: &str, steps: &[(u64, &str)]) -> DrawnAnomaly {
    DrawnAnomaly {
        name: name.to_owned(),
        why: String::new(),
        steps: steps
            .iter()
            .map(|(index, edge)| CycleStep {
                index: *index,
                text: String::new(),
                edge: (!edge.is_empty()).then(|| (*edge).to_owned()),
                why: String::new(),
                because: Vec::new(),
            })
            .collect(),
        verification: Verification::default(),
    }
}

fn acyclic_anomaly(name: &str, steps: &[u64]) -> DrawnAnomaly {
    let steps: Vec<(u64, &str)> = steps.iter().map(|index| (*index, "")).collect();
    cycle(name, &steps)
}

/// One transaction sees another's second append but not its first.
fn read_skew() -> (History, u64, u64) {
    let mut script = Script::default();
    let writer = script.txn(0, &[append("x", 1), append("y", 1)]);
    let reader = script.txn(1, &[read("x", &[]), read("y", &[1])]);
    (script.history, writer, reader)
}

/// Each of two transactions misses the other's append.
fn write_skew() -> (History, u64, u64) {
    let mut script = Script::default();
    let first_txn = script.txn(0, &[read("x", &[]), append("y", 1)]);
    let second_txn = script.txn(1, &[read("y", &[]), append("x", 1)]);
    script.txn(2, &[read("x", &[1]), read("y", &[1])]);
    (script.history, first_txn, second_txn)
}

#[test]
fn a_real_cycle_is_confirmed() {
    let (history, writer, reader) = read_skew();
    let single = cycle("G-single", &[(reader, "rw"), (writer, "wr")]);
    let text = verify(&history, &single).unwrap();
    assert_eq!(
        text,
        "each of the 2 dependencies was verified against the history, and they form a G-single"
    );
    let (history, first_txn, second_txn) = write_skew();
    assert!(
        verify(
            &history,
            &cycle("G2-item", &[(first_txn, "rw"), (second_txn, "rw")])
        )
        .is_ok()
    );

    let mut script = Script::default();
    let first_txn = script.txn(0, &[append("x", 1), append("y", 2)]);
    let second_txn = script.txn(1, &[append("x", 2), append("y", 1)]);
    script.txn(2, &[read("x", &[1, 2]), read("y", &[1, 2])]);
    assert!(
        verify(
            &script.history,
            &cycle("G0", &[(first_txn, "ww"), (second_txn, "ww")])
        )
        .is_ok()
    );
}

#[test]
fn register_versions_are_ordered_by_read_modify_writes() {
    let mut script = Script::default();
    let first = script.txn(0, &[put("x", 1), put("y", 1)]);
    let second = script.txn(1, &[get("x", Some(1)), put("x", 2), put("y", 2)]);
    let third = script.txn(2, &[get("x", Some(1)), get("y", Some(2))]);
    let history = &script.history;
    // 2 follows 1 because the second read 1 and wrote 2.
    assert!(
        verify(
            history,
            &cycle("G-single", &[(third, "rw"), (second, "wr")])
        )
        .is_ok()
    );
    assert!(verify(history, &cycle("G1c", &[(first, "ww"), (second, "wr")])).is_err());
    // No read establishes the version order of y; only real time does.
    let mut script = Script::default();
    script.txn(0, &[put("y", 1)]);
    let second = script.txn(1, &[put("x", 2), put("y", 2)]);
    let third = script.txn(2, &[get("x", Some(2)), get("y", Some(1))]);
    let text = verify(
        &script.history,
        &cycle("G-single", &[(third, "rw"), (second, "wr")]),
    )
    .unwrap();
    assert!(
        text.contains("provided that a register's versions follow the order"),
        "{text}"
    );
}

#[test]
fn a_cycle_that_was_tampered_with_is_refused() {
    let (history, writer, reader) = read_skew();
    let steps = [(reader, "rw"), (writer, "wr")];
    assert!(verify(&history, &cycle("G-single", &steps)).is_ok());
    // Change the type of either edge.
    for (at, kind) in [
        (0, "wr"),
        (0, "ww"),
        (1, "rw"),
        (1, "ww"),
        (1, "nonsense"),
        (0, "realtime"),
    ] {
        let mut tampered = steps;
        tampered[at].1 = kind;
        for name in [
            "G-single",
            "G1c",
            "G0",
            "G2-item",
            "G-single-realtime",
            "G2",
        ] {
            assert!(
                verify(&history, &cycle(name, &tampered)).is_err(),
                "{kind} {name}"
            );
        }
    }
    // Change the name of the anomaly.
    for name in ["G0", "G1c", "G2-item", "G-nonadjacent", "G-other"] {
        let flaw = verify(&history, &cycle(name, &steps)).unwrap_err();
        assert!(matches!(flaw, Flaw::Misnamed { .. }), "{flaw}");
    }
    // Reverse the cycle, repeat a transaction, drop one, use an unknown one, and drop an edge.
    let reversed = [(writer, "rw"), (reader, "wr")];
    assert!(verify(&history, &cycle("G-single", &reversed)).is_err());
    let twice = [(reader, "rw"), (writer, "wr"), (reader, "rw")];
    assert_eq!(
        verify(&history, &cycle("G-single", &twice)),
        Err(Flaw::Twice(reader))
    );
    assert_eq!(
        verify(&history, &cycle("G-single", &steps[..1])),
        Err(Flaw::Short)
    );
    let unknown = [(reader, "rw"), (77, "wr")];
    assert_eq!(
        verify(&history, &cycle("G-single", &unknown)),
        Err(Flaw::Unknown(77))
    );
    let open = [(reader, "rw"), (writer, "")];
    assert_eq!(
        verify(&history, &cycle("G-single", &open)),
        Err(Flaw::Open(writer))
    );
}

#[test]
fn a_real_time_cycle_requires_a_realtime_anomaly_name() {
    let mut script = Script::default();
    let writer = script.txn(0, &[append("x", 1)]);
    let stale = script.txn(0, &[read("x", &[])]);
    let history = &script.history;
    let realtime_cycle = [(writer, "realtime"), (stale, "rw")];
    assert!(verify(history, &cycle("G-single-realtime", &realtime_cycle)).is_ok());
    assert!(verify(history, &cycle("G-single-process", &realtime_cycle)).is_err());
    assert!(verify(history, &cycle("G-single", &realtime_cycle)).is_err());
    let process_cycle = [(writer, "process"), (stale, "rw")];
    assert!(verify(history, &cycle("G-single-process", &process_cycle)).is_ok());
    let backwards = [(stale, "realtime"), (writer, "rw")];
    assert!(verify(history, &cycle("G-single-realtime", &backwards)).is_err());
}

#[test]
fn anomalies_without_a_cycle_are_verified() {
    let mut script = Script::default();
    let failed = script.failed_txn(0, &[append("x", 1)]);
    let intermediate = script.txn(1, &[append("y", 1), append("y", 2)]);
    let dirty = script.txn(2, &[read("x", &[1]), read("y", &[1])]);
    let clean = script.txn(3, &[read("y", &[1, 2])]);
    let unknown = script.txn(4, &[read("z", &[9])]);
    let twice = script.txn(5, &[read("y", &[1, 2, 1])]);
    let incompatible = script.txn(6, &[read("y", &[2])]);
    let misses_own_write = script.txn(7, &[append("w", 5), read("w", &[])]);
    let future_read = script.txn(8, &[read("v", &[6]), append("v", 6)]);
    let history = &script.history;
    for (name, affected, unaffected) in [
        ("G1a", vec![failed, dirty], vec![failed, clean]),
        ("G1b", vec![intermediate, dirty], vec![intermediate, clean]),
        ("garbage-read", vec![unknown], vec![clean]),
        ("duplicate-elements", vec![twice], vec![clean]),
        (
            "incompatible-order",
            vec![incompatible, clean],
            vec![dirty, clean],
        ),
        ("internal", vec![misses_own_write], vec![clean]),
        ("future-read", vec![future_read], vec![clean]),
    ] {
        assert!(
            verify(history, &acyclic_anomaly(name, &affected)).is_ok(),
            "{name}"
        );
        assert!(
            matches!(
                verify(history, &acyclic_anomaly(name, &unaffected)),
                Err(Flaw::NotShown(_))
            ),
            "{name}"
        );
    }
    assert!(matches!(
        verify(history, &acyclic_anomaly("cyclic-versions", &[dirty])),
        Err(Flaw::NoSecondLook(_))
    ));
}

#[test]
fn a_lost_update_is_distinguished_from_sequential_updates() {
    let mut script = Script::default();
    let first_txn = script.txn(0, &[get("x", None), put("x", 1)]);
    let second_txn = script.txn(1, &[get("x", None), put("x", 2)]);
    let third = script.txn(2, &[get("x", Some(2)), put("x", 3)]);
    let history = &script.history;
    assert!(
        verify(
            history,
            &acyclic_anomaly("lost-update", &[first_txn, second_txn])
        )
        .is_ok()
    );
    assert!(
        verify(
            history,
            &acyclic_anomaly("lost-update", &[second_txn, third])
        )
        .is_err()
    );
}
