//! A client that performs each operation with the single request that the description defines for it.
//!
//! A response is matched against the operation's `ok`, then its `fail`, then the top-level `fail`. If nothing matches,
//! the outcome is indefinite.

use super::description::Description;
use super::node_context::NodeContext;
use super::operations;
use super::request::{Connections, Request};
use super::response::ServerResponse;
use super::template::{Placeholder, Resolver};
use crate::internal::NOT_A_REPLICA;
use crate::request::{Failure, outcome};
use crate::{Client, Result};
use async_trait::async_trait;
use checker::{Op, Outcome, Reason, Value};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

pub struct RequestClient {
    description: &'static Description,
    node: NodeContext,
    connections: Connections,
}

/// Returns whether the description has a request for the operation, or a program that supports it.
pub fn supports(description: &Description, op: &Op) -> bool {
    if let Some(client) = &description.client {
        return client.operations.iter().any(|name| name == op.name());
    }
    if let Some(maelstrom) = &description.maelstrom {
        return maelstrom.workload.request(op).is_some();
    }
    let request = operations::name(op).and_then(|name| description.operations.get(name));
    // Nil has no placeholder value, so an operation with nil is supported only if its request does not use it.
    let resolver = placeholder_resolver(op, &|_: &Placeholder| Some("0".into()), Duration::ZERO);
    request.is_some_and(|request| request.describe(&resolver).is_ok())
}

/// Returns whether the description supports this read against a server's local replica.
pub fn supports_own(description: &Description, read: &Op) -> bool {
    match &description.client {
        Some(client) => client.own.iter().any(|name| name == read.name()),
        None => operations::name(read).is_some_and(|name| description.own.contains_key(name)),
    }
}

impl RequestClient {
    pub fn new(description: &'static Description, node: NodeContext) -> Result<Self> {
        Ok(Self {
            description,
            node,
            connections: Connections::persistent()?,
        })
    }

    /// Performs an operation, and returns its outcome and the response, if any.
    async fn perform(
        &mut self,
        requests: &BTreeMap<String, Request>,
        op: &Op,
        deadline: Duration,
    ) -> (Outcome, Option<ServerResponse>) {
        let request = operations::name(op).and_then(|name| requests.get(name));
        let Some(request) = request else {
            let reason = Reason::new(format!(
                "unsupported: the description of {} has no {}",
                self.description.system,
                op.name()
            ));
            return (Outcome::Fail(reason), None);
        };
        let resolver = placeholder_resolver(op, &self.node, deadline);
        let expects_nil = matches!(op, Op::Cas { from, .. } if *from == Value::Nil);
        if expects_nil && !supports(self.description, op) {
            let reason = "unsupported: a cas that expects a missing key is not sent, since `{from}` would be empty";
            return (Outcome::Fail(Reason::new(reason)), None);
        }
        let server = self.node.server(request.port);
        if let Some(events) = &request.events {
            let result = events
                .watch(
                    (request, op),
                    &mut self.connections,
                    server,
                    &resolver,
                    deadline,
                )
                .await;
            return (outcome(op, result), None);
        }
        let response = request
            .send(&mut self.connections, server, &resolver, deadline)
            .await;
        let outcome = match &response {
            Err(failure) => failure.clone().outcome(op),
            Ok(response) if request.is_success(response, &resolver) => {
                operations::outcome(op, request.value.as_ref(), response)
            }
            Ok(response) => {
                let failure = if self.is_refusal(request, response, &resolver) {
                    Failure::definite(format!("refused: {}", response.in_short()))
                } else {
                    Failure::indefinite(format!("answer: {}", response.in_short()))
                };
                failure.outcome(op)
            }
        };
        (outcome, response.ok())
    }

    /// Returns whether a response matches a `fail` condition.
    fn is_refusal(
        &self,
        request: &Request,
        response: &ServerResponse,
        resolver: &dyn Resolver,
    ) -> bool {
        let mut refusals = request.fail.0.iter().chain(&self.description.fail.0);
        refusals.any(|refusal| refusal.hold(response, resolver))
    }

    /// Explains a classification that the author of the description may not have intended.
    fn explain(
        &self,
        request: &Request,
        response: &ServerResponse,
        resolver: &dyn Resolver,
    ) -> Option<String> {
        match (request.is_success(response, resolver), self.is_refusal(request, response, resolver)) {
            (true, true) if request.ok.is_empty() => Some(
                "WARNING: this response matches `fail`, but the default `ok` applies first. Define an `ok` that excludes it.".into(),
            ),
            (false, false) => {
                let unmet = request.ok.unmet(response, resolver)?;
                Some(format!("`ok` does not match: {}", unmet.replace('\n', "\\n")))
            }
            _ => None,
        }
    }
}

#[async_trait]
impl Client for RequestClient {
    async fn invoke(&mut self, op: &Op, deadline: Duration) -> Outcome {
        self.perform(&self.description.operations, op, deadline)
            .await
            .0
    }

    async fn trace(&mut self, op: &Op, deadline: Duration) -> (Outcome, Vec<String>) {
        let template = operations::name(op).and_then(|name| self.description.operations.get(name));
        let request = template.and_then(|template| {
            template
                .describe(&placeholder_resolver(op, &self.node, deadline))
                .ok()
        });
        let (outcome, response) = self
            .perform(&self.description.operations, op, deadline)
            .await;
        let hint = template
            .zip(response.as_ref())
            .and_then(|(template, response)| {
                self.explain(
                    template,
                    response,
                    &placeholder_resolver(op, &self.node, deadline),
                )
            });
        let response = response.map(|response| response.in_short());
        (
            outcome,
            request.into_iter().chain(response).chain(hint).collect(),
        )
    }

    async fn read_own(&mut self, read: &Op, deadline: Duration) -> Outcome {
        let (outcome, response) = self.perform(&self.description.own, read, deadline).await;
        // The `fail` of a local read recognizes a server that holds no replica.
        let request = operations::name(read).and_then(|name| self.description.own.get(name));
        let mut refusals = request.into_iter().flat_map(|request| &request.fail.0);
        match (outcome, response) {
            (Outcome::Fail(_), Some(response))
                if refusals.any(|refusal| refusal.hold(&response, &self.node)) =>
            {
                Outcome::Fail(Reason::new(format!(
                    "{NOT_A_REPLICA}: {}",
                    response.in_short()
                )))
            }
            (outcome, _) => outcome,
        }
    }

    fn disconnect(&mut self) {
        // Building a client should not fail after it has succeeded once. If it does, the old connection is kept.
        if let Ok(fresh) = Connections::persistent() {
            self.connections = fresh;
        }
    }
}

/// Resolves the placeholders in the request for an operation.
fn placeholder_resolver(op: &Op, node: &dyn Resolver, deadline: Duration) -> impl Resolver {
    move |name: &Placeholder| match name.name.as_str() {
        "deadline_ms" => Some(deadline.as_millis().to_string()),
        "key" | "value" | "from" | "to" | "owner" => {
            operations::value(op, &name.name).map(Cow::into_owned)
        }
        // For other operations, a description may have a list of this name.
        "other" if matches!(op, Op::Txn { .. }) => {
            operations::value(op, "other").map(Cow::into_owned)
        }
        _ => node.owned(name),
    }
}
