//! A second process that waits for the agent's end, and undoes what it did if it was killed.
//!
//! The two hold the ends of a pipe: the kernel closes the agent's, whatever ends it.

use crate::{RunArgs, leftovers};
use anyhow::{Context, Result};
use std::io::{Read, Write};
use std::process::{Child, Stdio};
use std::time::Duration;

/// How often the folder is looked for that `heal` may remove.
const LOOK: Duration = Duration::from_secs(1);

/// What the agent says when it has undone everything by itself.
const DONE: &str = "done";

/// The agent's side.
pub struct Watcher(Child);

impl Watcher {
    pub fn start(args: &RunArgs) -> Result<Self> {
        let watcher = args.command("watch")?.stdin(Stdio::piped()).spawn();
        Ok(Self(watcher.context("start the watcher")?))
    }

    /// There is nothing left to undo.
    pub fn dismiss(mut self) -> Result<()> {
        if let Some(mut pipe) = self.0.stdin.take() {
            pipe.write_all(DONE.as_bytes())?;
        }
        self.0.wait()?;
        Ok(())
    }
}

/// Be the watcher: returns when there is nothing left to watch or undo.
pub fn watch(args: &RunArgs) -> Result<()> {
    let mut said = String::new();
    std::io::stdin().read_to_string(&mut said)?;
    if said == DONE {
        return Ok(());
    }
    // Another agent that has the host by now has done the same at its start.
    let Ok(mut held) = leftovers::hold(&args.base, &args.run) else {
        return Ok(());
    };
    leftovers::undo(&args.base)?;
    let dir = leftovers::run_folder(&args.base, &args.run)?;
    if dir.exists() {
        drop(held);
        // The controller may go on with another agent, which needs the data of its servers.
        testbed::process::within(args.patience.into(), LOOK, || !dir.exists());
        held = match leftovers::hold(&args.base, &args.run) {
            Ok(held) => held,
            // Another agent has the host, or nothing is left of the base.
            Err(_) => return Ok(()),
        };
    }
    match dir.exists() {
        true => leftovers::remove(&args.base, &dir, args.keep_programs)?,
        // `heal` was faster, but for the lock, which was ours.
        false => leftovers::remove_empty(&args.base),
    }
    drop(held);
    Ok(())
}
