//! Writes the log messages of the harness and its libraries to `shakedown.log` in the run directory.
//!
//! The process has one `tracing` subscriber, which writes to the file of the most recently started run. Runs that
//! take place side by side each have a `Scope` for their threads. Messages before the first run are discarded.

use parking_lot::Mutex;
use std::cell::OnceCell;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::{Arc, OnceLock};

static FILE: Mutex<Option<Arc<File>>> = Mutex::new(None);

thread_local! {
    static SCOPE: OnceCell<Scope> = const { OnceCell::new() };
}

/// A group of threads whose messages go to the file that one of them has chosen.
#[derive(Clone, Default)]
pub(crate) struct Scope(Arc<OnceLock<Arc<File>>>);

impl Scope {
    /// Adds the calling thread.
    pub fn enter(&self) {
        SCOPE.with(|scope| drop(scope.set(self.clone())));
    }
}

/// Redirects all further log messages to this file, except those of other scopes.
pub fn redirect_to(path: &Path) -> io::Result<()> {
    let file = Arc::new(File::options().create(true).append(true).open(path)?);
    SCOPE.with(|scope| drop(scope.get().map(|scope| scope.0.set(file.clone()))));
    if FILE.lock().replace(file).is_none() {
        // This fails only if a subscriber is already installed, which is fine.
        let _ = tracing_subscriber::fmt()
            .with_ansi(false)
            .with_writer(|| Target)
            .try_init();
    }
    Ok(())
}

struct Target;

impl Write for Target {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let own = SCOPE.try_with(|scope| scope.get()?.0.get().cloned());
        if let Some(file) = own.ok().flatten().or_else(|| FILE.lock().clone()) {
            // If the disk is full, a more important write will fail the run.
            let _ = (&*file).write_all(&text::secrets::redact_bytes(bytes));
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
