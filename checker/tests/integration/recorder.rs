//! Tests the recorder and its assertions the way that another project would use them.

use shakedown_judge::{Op, Recorder, Ret, Specification, Validity};
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

/// A fetch-and-add counter.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Sum(i64);

impl Specification for Sum {
    type Input = i64;
    type Output = i64;

    fn apply(&mut self, amount: &i64) -> i64 {
        self.0 += amount;
        self.0 - amount
    }

    fn is_read(amount: &i64) -> bool {
        *amount == 0
    }
}

#[test]
fn threads_on_an_atomic_are_linearizable() {
    let (sum, recorder) = (&AtomicI64::new(0), Recorder::new());
    std::thread::scope(|scope| {
        for amount in 0..4 {
            let mut client = recorder.client();
            scope.spawn(move || {
                for _ in 0..2_000 {
                    client.call(amount, || sum.fetch_add(amount, Ordering::SeqCst));
                }
            });
        }
    });
    recorder.assert_linearizable(Sum(0));
}

#[test]
fn a_lost_update_among_thousands_of_calls_is_explained_by_three() {
    let recorder = Recorder::new();
    let (mut a, mut b) = (recorder.client(), recorder.client());
    for count in 0..3_000 {
        let call = a.invoke(1);
        b.call(0, || count);
        if count == 2_000 {
            b.call(5, || count);
        }
        call.ok(count);
    }
    let result = recorder.check_linearizable(Sum(0));
    let explanation = result.verdicts()["linearizable"].explanation().unwrap();
    let labels = Vec::from_iter(
        explanation
            .operations
            .iter()
            .map(|operation| &operation.label),
    );
    assert_eq!(labels, ["1 → 1999", "1 → 2000", "5 → 2000"], "{result}");
    assert!(explanation.verification.confirmed && explanation.verification.independent);
    let panic = std::panic::catch_unwind(|| result.assert()).unwrap_err();
    let message = panic.downcast_ref::<String>().unwrap();
    assert!(
        message.contains("3 of 6001 operations are shown; they start from Sum(1999)"),
        "{message}"
    );
    let (_, page) = message.split_once("diagram: ").unwrap();
    assert!(std::fs::read_to_string(page).unwrap().contains("5 → 2000"));
    std::fs::remove_file(page).unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_call_may_take_effect_later_and_a_failed_one_never() {
    for (read, expected) in [
        (0, Validity::Valid),
        (1, Validity::Valid),
        (2, Validity::Invalid),
    ] {
        let recorder = Recorder::new();
        let mut client = recorder.client();
        let task = tokio::spawn(async move {
            let stuck = client.call_async(1, std::future::pending);
            tokio::time::timeout(Duration::from_secs(1), stuck)
                .await
                .unwrap_err();
            client.invoke(2).fail();
            client.call_async(0, async || 0).await;
            client.call_async(0, async || read).await;
        });
        task.await.unwrap();
        assert_eq!(recorder.check_linearizable(Sum(0)).validity(), expected);
    }
}

#[test]
#[should_panic(expected = "unknown: no operation")]
fn an_empty_recording_does_not_pass() {
    Recorder::new().assert_linearizable(Sum(0));
}

#[test]
fn built_in_models_are_found_by_name() {
    let recorder = Recorder::new();
    let mut client = recorder.client();
    for value in [1, 2] {
        client.call(
            Op::Enqueue {
                key: 0.into(),
                value: value.into(),
            },
            || Ret::Done,
        );
    }
    client.call(Op::Dequeue { key: 0.into() }, || Ret::Value(2.into()));
    let message = recorder.check_model("fifo-queue").unwrap().to_string();
    assert!(message.contains("dequeue 2  <- impossible"), "{message}");
    assert!(Recorder::new().check_model("fifo").is_err());
}
