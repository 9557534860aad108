//! Runs one command on a node, and waits for its exit code.

use super::node_context::NodeContext;
use super::steps::StepError;
use crate::{Result, log_excerpt};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use testbed::{Node, Process, ProcessState, Program, Signal};

/// Minimum timeout of a command that prepares a node.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(60);

/// Kills a command that has timed out or has been abandoned.
struct Running(Arc<dyn Node>, Option<Process>);

impl Drop for Running {
    fn drop(&mut self) {
        if let (Some(process), Ok(runtime)) = (self.1.take(), tokio::runtime::Handle::try_current())
        {
            let node = self.0.clone();
            runtime.spawn(async move { node.signal(&process, Signal::Kill).await });
        }
    }
}

/// The file for the exit code of one command. No other command uses it meanwhile, even if they share a log.
struct ExitCodeFile(PathBuf);

static EXIT_CODE_FILES: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

impl ExitCodeFile {
    fn beside(log: &Path) -> Self {
        let (mut in_use, mut number) = (EXIT_CODE_FILES.lock(), 1);
        let mut path = log.with_extension("code");
        while !in_use.insert(path.clone()) {
            number += 1;
            path = log.with_extension(format!("{number}.code"));
        }
        Self(path)
    }
}

impl Drop for ExitCodeFile {
    fn drop(&mut self) {
        EXIT_CODE_FILES.lock().remove(&self.0);
    }
}

impl NodeContext {
    /// Runs a command with the store's programs.
    pub(super) async fn run(&self, argv: &[String]) -> Result<()> {
        self.run_on_host(&self.in_context(argv.to_vec(), None)?, &argv.join(" "))
            .await
    }

    /// Runs a command with the programs of the node's machine, outside any container. Errors refer to it as `shown`.
    pub(super) async fn run_on_host(&self, argv: &[String], shown: &str) -> Result<()> {
        let declared = self.deployment.description.server.startup_timeout;
        let timeout = declared.map_or(PREPARE_TIMEOUT, |within| within.0.max(PREPARE_TIMEOUT));
        Ok(self.run_logged(argv, shown, "prepare.log", timeout).await?)
    }

    /// Like [`Self::run`], and returns the end of what the command has printed. One such command runs at a time.
    pub(super) async fn output(&self, argv: &[String]) -> Result<String> {
        self.output_on_host(&self.in_context(argv.to_vec(), None)?, &argv.join(" "))
            .await
    }

    /// Like [`Self::output`], outside any container.
    pub(super) async fn output_on_host(&self, argv: &[String], shown: &str) -> Result<String> {
        const FILE: &str = "query.log";
        const MAX_BYTES: u64 = 1 << 20;
        let log = self.node.dir().join(FILE);
        self.node.write(&log, b"").await?;
        self.run_logged(argv, shown, FILE, PREPARE_TIMEOUT).await?;
        Ok(String::from_utf8_lossy(&self.node.read(&log, None, MAX_BYTES).await?).into_owned())
    }

    /// Like [`Self::run_on_host`], with the output appended to the node's file `output`.
    pub(super) async fn run_logged(
        &self,
        argv: &[String],
        shown: &str,
        output: &str,
        timeout: Duration,
    ) -> std::result::Result<(), StepError> {
        let (node, id) = (&self.node, self.node.id());
        let log = node.dir().join(output);
        (self.deployment.state.lock().command_outputs).insert(output.to_owned());
        let ExitCodeFile(code) = &ExitCodeFile::beside(&log);
        // Nodes do not report exit codes, so a shell writes the code to a file. The file stays empty if the shell is
        // killed.
        node.write(code, b"").await?;
        let logged_before = node.bytes(&log).await.unwrap_or(0);
        let script = r#"code=$0; "$@"; echo $? > "$code""#;
        let shell = [
            "-c".to_owned(),
            script.to_owned(),
            code.display().to_string(),
        ];
        let program = self.as_user(Program {
            path: "/bin/sh".into(),
            args: [&shell, argv].concat(),
            env: self.environment()?,
            log: log.clone(),
        });
        let process = node.spawn(&program).await?;
        let mut running = Running(node.clone(), Some(process.clone()));
        let exited = node
            .await_state(&process, ProcessState::Gone, timeout)
            .await;
        exited.map_err(|error| {
            StepError::no_response(format!("{id}: `{shown}` did not finish: {error}"))
        })?;
        running.1 = None;
        let code = node.read(code, None, 16).await?;
        let code = match String::from_utf8_lossy(&code).trim() {
            "0" => return Ok(()),
            "" => {
                return Err(StepError::no_response(format!(
                    "{id}: `{shown}` was killed"
                )));
            }
            code => code.to_owned(),
        };
        let logged = node.bytes(&log).await?.saturating_sub(logged_before);
        let output = node
            .read(&log, None, logged.min(log_excerpt::BYTES))
            .await?;
        Err(StepError::refused(format!(
            "{id}: `{shown}` exited with code {code}; its log {} ends:\n{}",
            log.display(),
            log_excerpt::excerpt(&String::from_utf8_lossy(&output))
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_that_share_a_log_never_share_the_file_of_an_exit_code() {
        let log = Path::new("/one/backup.txt");
        let (first, second) = (ExitCodeFile::beside(log), ExitCodeFile::beside(log));
        assert_ne!(first.0, second.0);
        drop(first);
        assert_eq!(ExitCodeFile::beside(log).0, Path::new("/one/backup.code"));
    }
}
