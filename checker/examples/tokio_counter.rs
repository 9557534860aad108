//! Records tasks that share a counter with a lost-update bug, and prints the violation.

use shakedown_judge::{Recorder, Specification};
use std::sync::Arc;
use tokio::sync::Mutex;

#[derive(Debug)]
struct Increment;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Counter(u64);

impl Specification for Counter {
    type Input = Increment;
    type Output = u64;

    fn apply(&mut self, _: &Increment) -> u64 {
        self.0 += 1;
        self.0
    }
}

async fn increment(counter: &Mutex<u64>) -> u64 {
    let next = *counter.lock().await + 1;
    if next > 50 {
        tokio::task::yield_now().await;
    }
    *counter.lock().await = next;
    next
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let (counter, recorder) = (Arc::new(Mutex::new(0)), Recorder::new());
    let mut tasks = tokio::task::JoinSet::new();
    for _ in 0..3 {
        let (counter, mut client) = (Arc::clone(&counter), recorder.client());
        tasks.spawn(async move {
            for _ in 0..100 {
                client.call_async(Increment, || increment(&counter)).await;
            }
        });
    }
    tasks.join_all().await;
    // A test would call `assert_linearizable`.
    print!("{}", recorder.check_linearizable(Counter(0)));
}
