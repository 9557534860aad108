//! The verifier must reject altered witnesses. The other tests show that it accepts the checker's own.

use super::{anomalies, check_history, notation};
use checker::transactions::{AnomalyWitness, Datatype, EdgeKind, Isolation, VerifyError, verify};
use checker::{History, Validity};

fn write_skew() -> (History, AnomalyWitness) {
    let script = "\
0 0..9 ok r(x, []) r(y, []) append(x, 1)
1 0..9 ok r(x, []) r(y, []) append(y, 1)
2 10..11 ok r(x, [1]) r(y, [1])
3 12..13 fail append(z, 1)
4 14..  info append(z, 2)";
    let history = notation::history(Datatype::ListAppend, script);
    let verdict = check_history(
        &history,
        Datatype::ListAppend,
        Isolation::StrictSerializable,
    );
    assert_eq!(verdict.valid, Validity::Invalid);
    let anomaly = anomalies(&verdict).remove(0);
    assert_eq!(anomaly.name.to_string(), "G2-item");
    (history, anomaly)
}

#[test]
fn an_altered_witness_is_refuted() {
    let (history, original) = write_skew();
    let refuted = |alter: fn(&mut AnomalyWitness)| {
        let mut altered = original.clone();
        alter(&mut altered);
        verify(&history, Datatype::ListAppend, &altered).unwrap_err()
    };
    assert_eq!(verify(&history, Datatype::ListAppend, &original), Ok(()));
    assert_eq!(refuted(|witness| witness.steps.clear()), VerifyError::Empty);
    assert_eq!(
        refuted(|witness| witness.left_out = 3),
        VerifyError::Shortened(3)
    );
    assert_eq!(
        refuted(|witness| witness.steps[0].index = 2),
        VerifyError::NoTransaction(2)
    );
    assert_eq!(
        refuted(|witness| witness.steps[1].edge = None),
        VerifyError::NoEdge { step: 1 }
    );
    let misnamed = refuted(|witness| witness.name = "G-single".parse().unwrap());
    assert!(
        matches!(misnamed, VerifyError::Misnamed { .. }),
        "{misnamed}"
    );
    for kind in [
        EdgeKind::Ww,
        EdgeKind::Wr,
        EdgeKind::Process,
        EdgeKind::Realtime,
    ] {
        let mut altered = original.clone();
        altered.steps[0].edge = Some(kind);
        let error = verify(&history, Datatype::ListAppend, &altered).unwrap_err();
        assert!(matches!(error, VerifyError::NoDependency { .. }), "{error}");
    }
}

#[test]
fn a_witness_of_transactions_that_did_not_happen_is_refuted() {
    let (history, original) = write_skew();
    let appends = history.events.iter().filter(|event| event.process.0 > 2);
    let indices: Vec<u64> = appends.map(|event| event.index).collect();
    assert_eq!(indices.len(), 3);
    for index in [indices[0], indices[2]] {
        let mut altered = original.clone();
        altered.steps[0].index = index;
        let error = verify(&history, Datatype::ListAppend, &altered).unwrap_err();
        assert_eq!(error, VerifyError::DidNotHappen(index));
    }
}
