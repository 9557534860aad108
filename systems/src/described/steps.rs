//! An operator's procedure: requests and commands that are performed on one server, one after the other.

use super::request::{OneOrMany, Request};
use super::response::plain;
use super::template::Check;
use super::{Described, NodeContext};
use crate::backups::RestoreError;
use crate::{Error, Result};
use serde_json::Value;
use std::time::Duration;
use testbed::NodeId;
use tokio::time::{Instant, sleep};

/// Pause before a procedure that has failed on every server is tried again.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// Maximum length of a command in a message.
const MAX_SHOWN_CHARS: usize = 160;

/// What is shown as the response of a command that has succeeded.
pub(super) const SUCCESS: &str = "exit code 0";

pub(super) type Steps = OneOrMany<Request>;

/// Why a step did not succeed.
#[derive(Debug)]
pub(super) struct StepError {
    message: String,
    /// Whether the server or the command has reported the failure.
    is_refusal: bool,
}

impl StepError {
    pub fn refused(message: String) -> Self {
        Self {
            message,
            is_refusal: true,
        }
    }

    pub fn no_response(message: String) -> Self {
        Self {
            message,
            is_refusal: false,
        }
    }

    pub fn is_refusal(&self) -> bool {
        self.is_refusal
    }

    /// Returns what the server or the command has reported. Fails if there was no response.
    pub fn into_refusal(self) -> Result<String> {
        if self.is_refusal {
            Ok(self.message)
        } else {
            Err(self.into())
        }
    }

    /// Names the procedure that has failed.
    pub fn within(mut self, path: &str) -> Self {
        self.message = format!("{path} failed: {}", self.message);
        self
    }
}

impl From<Error> for StepError {
    fn from(error: Error) -> Self {
        Self::no_response(error.to_string())
    }
}

impl From<testbed::Error> for StepError {
    fn from(error: testbed::Error) -> Self {
        Self::no_response(error.to_string())
    }
}

impl From<StepError> for Error {
    fn from(error: StepError) -> Self {
        Self::Failed(error.message)
    }
}

impl From<StepError> for RestoreError {
    fn from(error: StepError) -> Self {
        if error.is_refusal {
            Self::Refused(error.message)
        } else {
            Self::Undecided(error.message)
        }
    }
}

/// Checks the steps of a procedure, in which `{value}` is what an earlier step has read.
pub(super) fn check(steps: &[Request], known: Check<'_>) -> std::result::Result<(), String> {
    let mut has_value = false;
    for step in steps {
        let known: Check<'_> = &|name| match name.name.as_str() {
            "value" if has_value => Ok(()),
            "value" => Err("`{value}` needs a request before it that reads a `value`".into()),
            _ => known(name),
        };
        step.check(known)?;
        has_value |= step.value.is_some();
    }
    Ok(())
}

impl Described {
    /// Performs the procedure at `path` of the description on one server. Each step may take `timeout`.
    pub(super) async fn perform(
        &self,
        node: NodeContext,
        path: &str,
        steps: &[Request],
        timeout: Duration,
    ) -> std::result::Result<(), StepError> {
        let result = self.perform_steps(node, path, steps, timeout).await;
        result.map_err(|error| error.within(path))
    }

    /// Like [`Self::perform`], but an error does not name the procedure.
    pub(super) async fn perform_steps(
        &self,
        node: NodeContext,
        path: &str,
        steps: &[Request],
        timeout: Duration,
    ) -> std::result::Result<(), StepError> {
        self.read_by_steps(node, path, steps, timeout)
            .await
            .map(drop)
    }

    /// Like [`Self::perform_steps`], and returns the last value that a step has read.
    pub(super) async fn read_by_steps(
        &self,
        mut node: NodeContext,
        path: &str,
        steps: &[Request],
        timeout: Duration,
    ) -> std::result::Result<Value, StepError> {
        let (id, mut last_value) = (node.node().id().clone(), Value::Null);
        for step in steps {
            if !step.command.is_empty() {
                let argv = node.command(&step.command, path)?;
                let shown = text::shown::abbreviate(&argv.join(" "), MAX_SHOWN_CHARS).to_string();
                // Avoid the `.log` extension: there, a tool that fails during a fault would be mistaken for a server
                // crash.
                let output = format!("{}.txt", path.split('.').next().unwrap_or(path));
                let in_context = node.in_context(argv, None)?;
                node.run_logged(&in_context, &shown, &output, timeout)
                    .await?;
                self.exchanges.record(|| crate::Exchange {
                    node: id.clone(),
                    request: shown,
                    response: SUCCESS.into(),
                    is_status: false,
                });
                continue;
            }
            let message = |why: String| format!("{id}: {why}");
            let response = self.send(step, &node, &node, timeout).await;
            let response = response.map_err(|why| StepError::no_response(message(why)))?;
            if !step.is_success(&response, &node) {
                return Err(StepError::refused(message(response.in_short())));
            }
            if step.value.is_some() {
                let value = step
                    .read_value(&response, &node)
                    .map_err(|why| StepError::refused(message(why)))?;
                match plain(&value) {
                    Some(value) => node.values.insert("value".into(), value.into_owned()),
                    None => node.values.remove("value"),
                };
                last_value = value;
            }
        }
        Ok(last_value)
    }

    /// Returns the running servers other than `except`, with the leader first.
    pub(super) async fn running_servers(
        &self,
        except: Option<&NodeId>,
    ) -> Result<Vec<NodeContext>> {
        let env = self.deployment.env()?;
        let leader = self.leader(env.as_ref()).await;
        let mut nodes = self.deployment.present(env.as_ref());
        nodes.retain(|node| Some(node) != except && self.processes.get(node).is_some());
        nodes.sort_by_key(|node| Some(node) != leader.as_ref());
        nodes.iter().map(|node| self.deployment.on(node)).collect()
    }

    /// Performs a procedure about `target` on another server. Retries until it succeeds on one of them or `timeout`
    /// expires.
    pub(super) async fn perform_for(
        &self,
        target: &NodeId,
        path: &str,
        steps: Option<&Steps>,
        timeout: Duration,
    ) -> Result<()> {
        let Some(steps) = steps.filter(|steps| !steps.0.is_empty()) else {
            return Ok(());
        };
        let attempt = || async {
            let mut first_error = None;
            for node in self.running_servers(Some(target)).await? {
                let node = node.with_target(Some(target.clone()));
                match self.perform_steps(node, path, &steps.0, timeout / 2).await {
                    Ok(()) => return Ok(()),
                    Err(error) => first_error = first_error.or(Some(error.into())),
                }
            }
            Err(first_error.unwrap_or_else(|| Error::Failed("no other server is running".into())))
        };
        let result = retry(path, timeout, attempt).await;
        self.failed_steps.record_required(path, target, result)
    }

    /// Performs a procedure on the node itself, with `{leader}` set to the leader if that is another server. Retries
    /// like [`Self::perform_for`].
    pub(super) async fn perform_on(
        &self,
        id: &NodeId,
        path: &str,
        steps: &[Request],
        timeout: Duration,
    ) -> Result<()> {
        let attempt = || async {
            let mut node = self.deployment.on(id)?;
            node.leader = self
                .leader(node.env.as_ref())
                .await
                .filter(|leader| leader != id);
            Ok(self.perform_steps(node, path, steps, timeout).await?)
        };
        let result = retry(path, timeout, attempt).await;
        self.failed_steps.record_required(path, id, result)
    }
}

async fn retry<F: Future<Output = Result<()>>>(
    path: &str,
    timeout: Duration,
    attempt: impl Fn() -> F,
) -> Result<()> {
    let deadline = Instant::now() + timeout;
    while let Err(error) = attempt().await {
        if Instant::now() + RETRY_PAUSE >= deadline {
            return Err(Error::Failed(format!(
                "{path} did not succeed within {timeout:?}: {error}"
            )));
        }
        sleep(RETRY_PAUSE).await;
    }
    Ok(())
}
