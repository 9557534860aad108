//! A parallel map over a slice.

use parking_lot::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Applies `act` to each item on up to `threads` threads. Returns the results in item order, or an error.
pub fn in_parallel<T: Sync, R: Send, E: Send>(
    items: &[T],
    threads: usize,
    act: impl Fn(&T) -> Result<R, E> + Sync,
) -> Result<Vec<R>, E> {
    let threads = threads.min(items.len());
    if threads < 2 {
        return items.iter().map(&act).collect();
    }
    let next = AtomicUsize::new(0);
    let results = Vec::from_iter(items.iter().map(|_| Mutex::new(None)));
    on_threads(threads, &|| {
        loop {
            let at = next.fetch_add(1, Ordering::Relaxed);
            let Some(item) = items.get(at) else { return };
            let result = act(item);
            if result.is_err() {
                // Stop the other workers from starting another item.
                next.store(items.len(), Ordering::Relaxed);
            }
            *results[at].lock() = Some(result);
        }
    });
    results.into_iter().filter_map(Mutex::into_inner).collect()
}

fn on_threads(threads: usize, work: &(dyn Fn() + Sync)) {
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(work);
        }
    });
}
