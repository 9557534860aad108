//! Runs blocking work off the async threads.
//!
//! Tokio's task code is compiled again for each type of closure and of result, which adds up to seconds of every build. Here
//! it is compiled once.

use std::any::Any;
use tokio::task::{JoinError, JoinHandle};

type Output = Box<dyn Any + Send>;

/// Starts `work` at once, like [`tokio::task::spawn_blocking`].
pub fn spawn<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Result<T, JoinError>> {
    let task = spawn_erased(Box::new(|| Box::new(work())));
    async { Ok(*task.await?.downcast().expect("the work returns a `T`")) }
}

fn spawn_erased(work: Box<dyn FnOnce() -> Output + Send>) -> JoinHandle<Output> {
    tokio::task::spawn_blocking(work)
}
