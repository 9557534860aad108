//! A connection's end on the host: passes bytes between its standard streams and the agent in the background, which it
//! starts if there is none.

use crate::{RunArgs, daemon, leftovers};
use anyhow::{Context, Result, bail};
use std::fs::{self, File};
use std::io::ErrorKind::{ConnectionRefused, NotFound};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};
use tokio::net::UnixStream;

/// For the agent to come up.
const START_LIMIT: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_millis(5);

/// Ends when the controller's side, or the agent, does.
pub async fn attach(args: &RunArgs, only_if_there: bool) -> Result<()> {
    let run = &args.run;
    let dir = leftovers::run_folder(&args.base, run)?;
    let socket = daemon::socket(&dir);
    let stream = match UnixStream::connect(&socket).await {
        Ok(stream) => stream,
        Err(error) if !matches!(error.kind(), ConnectionRefused | NotFound) => {
            return Err(error).with_context(|| socket.display().to_string());
        }
        Err(_) if only_if_there => bail!("no agent of run {run} is on this host"),
        Err(_) => start(args, &dir).await?,
    };
    let (mut from, mut to) = stream.into_split();
    let (mut input, mut output) = (tokio::io::stdin(), tokio::io::stdout());
    tokio::select! {
        ended = tokio::io::copy(&mut input, &mut to) => ended,
        ended = tokio::io::copy(&mut from, &mut output) => ended,
    }
    .context("the connection to the agent")?;
    Ok(())
}

async fn start(args: &RunArgs, dir: &Path) -> Result<UnixStream> {
    let socket = daemon::socket(dir);
    // An agent that is just leaving removes the folder.
    let held = match leftovers::hold_or_make(&args.base, &args.run) {
        Ok(held) => held,
        // Another connection's may have been faster.
        Err(error) => return UnixStream::connect(&socket).await.map_err(|_| error),
    };
    let is_new = !dir.exists();
    leftovers::make_private(dir)?;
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
    drop(held);
    let mut child = command.spawn()?;
    let end = Instant::now() + START_LIMIT;
    loop {
        let ended = child.try_wait()?;
        // Also if it has ended: another connection's may have been faster.
        if let Ok(stream) = UnixStream::connect(&socket).await {
            return Ok(stream);
        }
        if let Some(status) = ended {
            let said = testbed::files::read(&dir.join(leftovers::LOG), None, 2_000)?;
            let said = String::from_utf8_lossy(&said);
            if is_new {
                // Nothing was done there.
                let _ = fs::remove_dir_all(dir);
            }
            bail!("the agent ended at its start ({status}): {}", said.trim());
        }
        if Instant::now() >= end {
            child.kill()?;
            child.wait()?;
            bail!("the agent did not come up within {START_LIMIT:?}");
        }
        tokio::time::sleep(LOOK).await;
    }
}
