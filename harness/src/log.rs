//! Writes the log messages of the harness and its libraries to `shakedown.log` in the run directory.
//!
//! The process has one `tracing` subscriber, which writes to the file of the most recently started run. Messages before
//! the first run are discarded.

use parking_lot::Mutex;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

#[doc(hidden)]
pub use crate::compat::log::*;

static FILE: Mutex<Option<File>> = Mutex::new(None);

/// Redirects all further log messages to this file.
pub fn redirect_to(path: &Path) -> io::Result<()> {
    let file = File::options().create(true).append(true).open(path)?;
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
        if let Some(file) = FILE.lock().as_mut() {
            // If the disk is full, a more important write will fail the run.
            let _ = file.write_all(bytes);
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
