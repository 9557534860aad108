//! Forms a cluster: starts servers in order (`server.in-order`), performs `server.bootstrap`, and waits until all are ready.

use super::Described;
use super::request::Request;
use super::response::plain;
use super::steps::StepError;
use crate::{Diagnostics, Error, Result, Servers};
use schemars::JsonSchema;
use serde::de::value::MapAccessDeserializer;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use std::sync::atomic::Ordering;
use std::time::Duration;
use testbed::{Environment, NodeId};
use tokio::time::{Instant, sleep};

/// Interval between readiness checks.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout of one step that forms a cluster.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// What a server waits for before it starts.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(untagged)]
pub enum InOrder {
    /// With `true`, the servers before it accept connections.
    Listening(bool),
    /// In a new cluster, this request also succeeds on the server before it.
    After(Box<Request>),
}

/// A step of `server.bootstrap`, with the server that it is about.
struct Step {
    request: &'static Request,
    target: Option<NodeId>,
}

impl Described {
    /// Waits for the servers that precede a node, if the description has `in-order`.
    pub(super) async fn await_predecessors(&self, id: &NodeId) -> Result<()> {
        let request = match &self.description.server.in_order {
            None | Some(InOrder::Listening(false)) => return Ok(()),
            Some(InOrder::Listening(true)) => None,
            Some(InOrder::After(request)) => Some(request.as_ref()),
        };
        let env = self.deployment.env()?;
        let is_first_start = !self.deployment.state.lock().started.contains_key(id);
        let earlier = env.nodes().iter().take_while(|node| node.id() != id);
        // A server that a fault keeps down must not delay the restart of another.
        let running =
            Vec::from_iter(earlier.filter(|node| self.processes.get(node.id()).is_some()));
        let Some(previous) = running.last() else {
            return Ok(());
        };
        let previous_context = self.deployment.on(previous.id())?;
        let end = Instant::now() + self.startup_timeout();
        loop {
            // After a restart of all servers, the request may need a majority, which this server is a part of.
            let result = match request {
                Some(request) if is_first_start => self
                    .send_checked(request, &previous_context, STEP_TIMEOUT)
                    .await
                    .map(drop),
                _ => self.probe_port(&previous_context, STEP_TIMEOUT).await,
            };
            let Err(why) = result else {
                return Ok(());
            };
            let is_alive = self
                .processes
                .check_all(std::slice::from_ref(previous))
                .await;
            let is_hopeless = is_alive.is_err() || Instant::now() >= end;
            if is_hopeless && is_first_start {
                is_alive?;
                let previous = previous.id();
                return Err(Error::Failed(format!(
                    "server.in-order: {id} has waited in vain for {previous}: {why}"
                )));
            }
            if is_hopeless {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Performs the steps of `server.bootstrap`, each until it succeeds, and then waits until every server is ready.
    pub(super) async fn form(&self, limit: Duration) -> Result<()> {
        let env = self.deployment.env()?;
        let limit = limit.max(self.startup_timeout.unwrap_or_default());
        let end = Instant::now() + limit;
        let was_formed = self.formed.load(Ordering::Relaxed);
        let mut first = self.deployment.on(env.nodes()[0].id())?;
        for step in self.bootstrap_steps(env.as_ref(), was_formed) {
            first = first.with_target(step.target);
            while let Err(error) = self.perform_bootstrap_step(step.request, &mut first).await {
                // A cluster that works may refuse to be formed a second time.
                if was_formed
                    && error.is_refusal()
                    && self.why_not_ready(env.as_ref()).await.is_none()
                {
                    break;
                }
                let why = Error::from(error.within("server.bootstrap")).to_string();
                self.pause_unless_hopeless(env.as_ref(), why, end, limit)
                    .await?;
            }
        }
        self.formed.store(true, Ordering::Relaxed);
        while let Some(why) = self.why_not_ready(env.as_ref()).await {
            self.pause_unless_hopeless(env.as_ref(), why, end, limit)
                .await?;
        }
        self.deployment.state.lock().has_been_ready = true;
        self.processes.check_foreground(env.nodes()).await
    }

    /// Returns the steps in their order. One that uses `{target}` is repeated for each server but the first.
    fn bootstrap_steps(&self, env: &dyn Environment, was_formed: bool) -> Vec<Step> {
        let present = self.deployment.present(env);
        let mut steps = Vec::new();
        for request in &self.description.server.bootstrap.0 {
            // A command such as CREATE TABLE would fail the second time.
            if was_formed && !request.command.is_empty() {
                continue;
            }
            if request.uses(|name| name.split('.').next() == Some("target")) {
                let others = present.iter().filter(|id| *id != env.nodes()[0].id());
                steps.extend(others.map(|id| Step {
                    request,
                    target: Some(id.clone()),
                }));
            } else {
                steps.push(Step {
                    request,
                    target: None,
                });
            }
        }
        steps
    }

    /// Performs a step, and keeps the value that it reads for the next ones.
    async fn perform_bootstrap_step(
        &self,
        request: &Request,
        node: &mut super::NodeContext,
    ) -> std::result::Result<(), StepError> {
        let response = self
            .send_expecting_success(request, node, STEP_TIMEOUT)
            .await?;
        let value = request
            .read_value(&response, node)
            .map_err(StepError::refused)?;
        if let Some(value) = plain(&value) {
            node.values.insert("value".into(), value.into_owned());
        }
        Ok(())
    }

    /// Waits before the next attempt. Fails if a server has exited, or if the time is up.
    async fn pause_unless_hopeless(
        &self,
        env: &dyn Environment,
        why: String,
        end: Instant,
        limit: Duration,
    ) -> Result<()> {
        if let Err(exit) = self.processes.check_all(env.nodes()).await {
            return Err(self.with_advice_on_order(env, exit).await);
        }
        let helpers = self.failed_helpers().into_values();
        let why = helpers.fold(why, |why, helper| format!("{why}; {helper}"));
        *self.awaited.lock() = Some(why.clone());
        if Instant::now() >= end {
            let name = &self.description.system;
            return Err(Error::Failed(format!(
                "{name} is not ready after {limit:?}: {why}"
            )));
        }
        sleep(POLL_INTERVAL).await;
        Ok(())
    }

    /// Mentions `in-order` if a later server has exited while the first one still runs.
    async fn with_advice_on_order(&self, env: &dyn Environment, exit: Error) -> Error {
        let is_new = !self.deployment.state.lock().has_been_ready;
        let may_help = is_new
            && self.description.server.in_order.is_none()
            && !self.description.directory.as_os_str().is_empty();
        match exit {
            Error::Failed(why)
                if may_help && self.processes.check_all(&env.nodes()[..1]).await.is_ok() =>
            {
                Error::Failed(format!(
                    "{why}\nAll servers start at once. If one must wait for the first, add `in-order: true` under `server`."
                ))
            }
            exit => exit,
        }
    }
}

impl<'de> Deserialize<'de> for InOrder {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        struct FlagOrRequest;
        impl<'de> Visitor<'de> for FlagOrRequest {
            type Value = InOrder;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("true, false or a request")
            }

            fn visit_bool<E>(self, flag: bool) -> std::result::Result<InOrder, E> {
                Ok(InOrder::Listening(flag))
            }

            fn visit_map<A: MapAccess<'de>>(
                self,
                map: A,
            ) -> std::result::Result<InOrder, A::Error> {
                Box::deserialize(MapAccessDeserializer::new(map)).map(InOrder::After)
            }
        }
        deserializer.deserialize_any(FlagOrRequest)
    }
}
