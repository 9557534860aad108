//! Executes a run beside others in this process: on a thread with its own network, mounts, runtime and log.

use crate::exit::{Failure, Result};
use crate::log;
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::sync::oneshot;

/// Stack size of a job, equal to that of a main thread. The futures of a run are large in a debug build.
const STACK_BYTES: usize = 8 << 20;
/// How long the end of a run waits for its blocking tasks.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// Must be called inside the namespaces of `netns`. Dropping the future does not stop `work`.
pub(crate) async fn run<T: Send + 'static>(
    work: impl AsyncFnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let isolated = move || {
        testbed::netns::isolate_thread()?;
        let log = log::Scope::default();
        log.enter();
        let runtime = Builder::new_multi_thread()
            .worker_threads(2)
            .on_thread_start(move || log.enter())
            .enable_all()
            .build()?;
        let result = runtime.block_on(Box::pin(work()));
        runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
        result
    };
    let (sender, receiver) = oneshot::channel();
    let thread = std::thread::Builder::new()
        .name("job".into())
        .stack_size(STACK_BYTES);
    thread.spawn(move || drop(sender.send(isolated())))?;
    receiver
        .await
        .map_err(|_| Failure::harness("a job has panicked"))?
}
