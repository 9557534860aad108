//! A watchdog process that waits for the agent to exit, and cleans up if it was killed.
//!
//! The two processes share a pipe. The kernel closes the agent's end however the agent exits.

use crate::{RunArgs, leftovers};
use anyhow::{Context, Result};
use std::io::{Read, Write};
use std::process::{Child, Stdio};
use std::time::Duration;

/// Interval between checks for the run directory, which `heal` may remove.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The message that the agent sends when it has cleaned up by itself.
const DONE: &str = "done";

/// The agent's handle to the watcher process.
pub struct Watcher(Child);

impl Watcher {
    pub fn start(args: &RunArgs) -> Result<Self> {
        let watcher = args.command("watch")?.stdin(Stdio::piped()).spawn();
        Ok(Self(watcher.context("start the watcher")?))
    }

    /// Notifies the watcher that no cleanup is needed, and waits for it to exit.
    pub fn dismiss(mut self) -> Result<()> {
        if let Some(mut pipe) = self.0.stdin.take() {
            pipe.write_all(DONE.as_bytes())?;
        }
        self.0.wait()?;
        Ok(())
    }
}

/// Runs the watcher. Returns when the agent has exited and cleanup is complete.
pub fn watch(args: &RunArgs) -> Result<()> {
    let mut message = String::new();
    std::io::stdin().read_to_string(&mut message)?;
    if message == DONE {
        return Ok(());
    }
    // If another agent holds the host lock by now, it did the same cleanup at startup.
    let Ok(mut host_lock) = leftovers::hold(&args.base, &args.run) else {
        return Ok(());
    };
    leftovers::undo(&args.base)?;
    let dir = leftovers::run_dir(&args.base, &args.run)?;
    if dir.exists() {
        drop(host_lock);
        // The controller may continue with another agent, which needs the servers' data.
        testbed::process::within(args.idle_timeout, POLL_INTERVAL, || !dir.exists());
        host_lock = match leftovers::hold(&args.base, &args.run) {
            Ok(host_lock) => host_lock,
            // Another agent holds the lock, or the base directory is gone.
            Err(_) => return Ok(()),
        };
    }
    if dir.exists() {
        leftovers::remove(&args.base, &dir, args.keep_programs)?
    } else {
        // `heal` has removed everything except the lock, which this process held.
        leftovers::remove_empty(&args.base)
    }
    drop(host_lock);
    Ok(())
}
