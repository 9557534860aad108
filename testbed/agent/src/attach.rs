//! The host's end of a controller connection. It relays bytes between its standard streams and the agent daemon, and
//! starts the daemon if none is running.

use crate::{RunArgs, daemon, leftovers};
use anyhow::{Context, Result, bail};
use std::fs::{self, File};
use std::io::ErrorKind::{ConnectionRefused, NotFound};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};
use tokio::net::UnixStream;

/// Maximum time to wait for the daemon to start.
const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Relays bytes until the controller or the daemon closes the connection.
pub async fn attach(args: &RunArgs, only_if_there: bool) -> Result<()> {
    let run = &args.run;
    let dir = leftovers::run_dir(&args.base, run)?;
    let socket = daemon::socket(&dir);
    let stream = match UnixStream::connect(&socket).await {
        Ok(stream) => stream,
        Err(error) if !matches!(error.kind(), ConnectionRefused | NotFound) => {
            return Err(error).with_context(|| socket.display().to_string());
        }
        Err(_) if only_if_there => bail!("no agent of run {run} is running on this host"),
        Err(_) => start(args, &dir).await?,
    };
    let (mut from, mut to) = stream.into_split();
    let (mut input, mut output) = (tokio::io::stdin(), tokio::io::stdout());
    tokio::select! {
        exit_result = tokio::io::copy(&mut input, &mut to) => exit_result,
        exit_result = tokio::io::copy(&mut from, &mut output) => exit_result,
    }
    .context("the connection to the agent failed")?;
    Ok(())
}

async fn start(args: &RunArgs, dir: &Path) -> Result<UnixStream> {
    let socket = daemon::socket(dir);
    // Take the lock first, because an agent that is shutting down removes the directory.
    let lock = match leftovers::create_and_lock_host(&args.base, &args.run) {
        Ok(lock) => lock,
        // Another connection may have started the daemon first.
        Err(error) => return UnixStream::connect(&socket).await.map_err(|_| error),
    };
    let is_new = !dir.exists();
    leftovers::create_private_dir(dir)?;
    let log = dir.join(leftovers::LOG);
    let log = File::options()
        .create(true)
        .append(true)
        .open(&log)
        .with_context(|| log.display().to_string())?;
    let mut command = args.command("serve")?;
    command
        .current_dir(dir)
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log);
    drop(lock);
    let mut child = command.spawn()?;
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        let exit_result = child.try_wait()?;
        // Try even if the child has exited: another connection may have started the daemon first.
        if let Ok(stream) = UnixStream::connect(&socket).await {
            return Ok(stream);
        }
        if let Some(status) = exit_result {
            let log_tail = testbed::files::read(&dir.join(leftovers::LOG), None, 2_000)?;
            let log_tail = String::from_utf8_lossy(&log_tail);
            if is_new {
                // The run has not used the directory yet.
                let _ = fs::remove_dir_all(dir);
            }
            bail!(
                "the agent exited during startup ({status}): {}",
                log_tail.trim()
            );
        }
        if Instant::now() >= deadline {
            child.kill()?;
            child.wait()?;
            bail!("the agent did not start within {START_TIMEOUT:?}");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
