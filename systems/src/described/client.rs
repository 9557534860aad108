//! A client that performs each operation with the requests that the description defines for it.
//!
//! A response is matched against the operation's `ok`, then its `fail`, then the top-level `fail`. If nothing matches,
//! the outcome is indefinite. Only the last request of an operation may change anything, so the operation has definitely failed if
//! an earlier one does not succeed.

use super::connections::{Connections, IdleConnections};
use super::description::Description;
use super::node_context::NodeContext;
use super::operations;
use super::request::Request;
use super::response::{Selector, ServerResponse};
use super::template::{PREVIOUS, Placeholder, Resolver};
use crate::replicas::NOT_A_REPLICA;
use crate::request::{Failure, outcome};
use crate::{Client, Result};
use async_trait::async_trait;
use checker::{Op, Outcome, Reason, Value};
use std::borrow::Cow;
use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

/// The id of the next client. It starts at random, because a store may remember the clients of another process, as a cached state of
/// a tuning does. Ids fit into a signed 32-bit integer.
static NEXT_CLIENT_ID: LazyLock<AtomicU32> =
    LazyLock::new(|| AtomicU32::new((RandomState::new().hash_one(()) >> 34) as u32 + 1));

pub struct RequestClient {
    description: &'static Description,
    sender: Sender,
    connections: Connections,
    idle: IdleConnections,
}

impl Drop for RequestClient {
    fn drop(&mut self) {
        self.connections.release(&self.idle);
    }
}

/// Resolves the placeholders of a client's server, and those with which a store recognizes a duplicate request.
struct Sender {
    node: NodeContext,
    id: u32,
    /// The number of the current request, from 1.
    sequence: u64,
}

impl Resolver for Sender {
    fn value(&self, name: &Placeholder) -> Option<Cow<'_, str>> {
        let own = || match name.name.as_str() {
            "client" => Some(self.id.to_string().into()),
            "seq" => Some(self.sequence.to_string().into()),
            _ => None,
        };
        self.node.value(name).or_else(own)
    }
}

/// Returns whether the description has a request for the operation, or a program that supports it.
pub fn supports(description: &Description, op: &Op) -> bool {
    if let Some(maelstrom) = &description.maelstrom {
        return maelstrom.workload.request(op).is_some();
    }
    is_for_program(description, op) || has_request(description, op)
}

fn is_for_program(description: &Description, op: &Op) -> bool {
    let mut names = description
        .client
        .iter()
        .flat_map(|client| &client.operations);
    names.any(|name| name == op.name())
}

fn has_request(description: &Description, op: &Op) -> bool {
    let request = operations::name(op).and_then(|name| description.request(name));
    // Nil has no placeholder value, so an operation with nil is supported only if its request does not use it.
    let resolver = placeholder_resolver(op, &|_: &Placeholder| Some("0".into()), Duration::ZERO);
    request.is_some_and(|request| request.describe(&resolver).is_ok())
}

/// Returns whether the description supports this read against a server's local replica.
pub fn supports_local_read(description: &Description, read: &Op) -> bool {
    let mut of_program = description
        .client
        .iter()
        .flat_map(|client| &client.local_reads);
    of_program.any(|name| name == read.name()) || has_local_request(description, read)
}

fn has_local_request(description: &Description, read: &Op) -> bool {
    operations::name(read).is_some_and(|name| description.local_reads.contains_key(name))
}

/// The client of a store that has both requests and a client program.
pub(super) struct MixedClient {
    pub requests: RequestClient,
    pub program: Box<dyn Client>,
}

impl MixedClient {
    fn for_operation(&mut self, op: &Op) -> &mut dyn Client {
        if is_for_program(self.requests.description, op) {
            self.program.as_mut()
        } else {
            &mut self.requests
        }
    }
}

#[async_trait]
impl Client for MixedClient {
    async fn invoke(&mut self, op: &Op, deadline: Duration) -> Outcome {
        self.for_operation(op).invoke(op, deadline).await
    }

    async fn trace(&mut self, op: &Op, deadline: Duration) -> (Outcome, Vec<String>) {
        self.for_operation(op).trace(op, deadline).await
    }

    async fn read_local(&mut self, read: &Op, deadline: Duration) -> Outcome {
        if has_local_request(self.requests.description, read) {
            self.requests.read_local(read, deadline).await
        } else {
            self.program.read_local(read, deadline).await
        }
    }

    fn disconnect(&mut self) {
        self.requests.disconnect();
        self.program.disconnect();
    }
}

impl RequestClient {
    pub fn new(description: &'static Description, node: NodeContext) -> Result<Self> {
        let idle = node.idle_connections();
        Ok(Self {
            description,
            sender: Sender {
                node,
                id: NEXT_CLIENT_ID.fetch_add(1, Ordering::Relaxed),
                sequence: 0,
            },
            connections: Connections::persistent(&idle)?,
            idle,
        })
    }

    /// Performs all requests of an operation. `lines` gets each request with the response to the earlier ones.
    async fn perform_all(
        &mut self,
        op: &Op,
        deadline: Duration,
        mut lines: Option<&mut Vec<String>>,
    ) -> (Outcome, Option<ServerResponse>) {
        let (began, name) = (Instant::now(), operations::name(op).unwrap_or_default());
        let mut previous = None;
        for lookup in self.description.lookups(name) {
            let remaining = deadline.saturating_sub(began.elapsed());
            self.sender.sequence += 1;
            let server = match self.sender.node.endpoint(lookup.port, lookup.tls) {
                Ok(server) => server,
                Err(failure) => return (failure.outcome(op), None),
            };
            let response = {
                let resolver = resolver_after(previous.as_ref(), op, &self.sender, remaining);
                let response = lookup
                    .send(&mut self.connections, &server, &resolver, remaining)
                    .await;
                if let Some(lines) = &mut lines {
                    lines.extend(lookup.describe(&resolver));
                    lines.extend(response.iter().map(ServerResponse::in_short));
                }
                match response {
                    Ok(response) if lookup.is_success(&response, &resolver) => Ok(response),
                    Ok(response) => Err(Failure::definite(format!(
                        "refused: {}",
                        response.in_short()
                    ))
                    .outcome(op)),
                    Err(failure) => Err(failure.outcome(op)),
                }
            };
            match response {
                Ok(response) => previous = Some(response),
                Err(Outcome::Info(reason)) => return (Outcome::Fail(reason), None),
                Err(outcome) => return (outcome, None),
            }
        }
        self.sender.sequence += 1;
        let request = self.description.request(name);
        if let Some((lines, request)) = lines.zip(request) {
            lines.extend(request.describe(&resolver_after(
                previous.as_ref(),
                op,
                &self.sender,
                deadline,
            )));
        }
        let remaining = match previous {
            Some(_) => deadline.saturating_sub(began.elapsed()),
            None => deadline,
        };
        self.perform(request, op, previous.as_ref(), remaining)
            .await
    }

    /// Sends the last request of an operation, and returns its outcome and the response, if any.
    async fn perform(
        &mut self,
        request: Option<&Request>,
        op: &Op,
        previous: Option<&ServerResponse>,
        deadline: Duration,
    ) -> (Outcome, Option<ServerResponse>) {
        let Some(request) = request else {
            let reason = Reason::new(format!(
                "unsupported: the description of {} has no {}",
                self.description.system,
                op.name()
            ));
            return (Outcome::Fail(reason), None);
        };
        let resolver = resolver_after(previous, op, &self.sender, deadline);
        let expects_nil = matches!(op, Op::Cas { from, .. } if *from == Value::Nil);
        if expects_nil && !supports(self.description, op) {
            let reason = "unsupported: a cas that expects a missing key is not sent, since `{from}` would be empty";
            return (Outcome::Fail(Reason::new(reason)), None);
        }
        let server = match self.sender.node.endpoint(request.port, request.tls) {
            Ok(server) => server,
            Err(failure) => return (failure.outcome(op), None),
        };
        if let Some(events) = &request.events {
            let result = events
                .watch(
                    (request, op),
                    &mut self.connections,
                    &server,
                    &resolver,
                    deadline,
                )
                .await;
            return (outcome(op, result), None);
        }
        let response = request
            .send(&mut self.connections, &server, &resolver, deadline)
            .await;
        let outcome = match &response {
            Err(failure) => failure.clone().outcome(op),
            Ok(response) if request.is_success(response, &resolver) => {
                operations::outcome(op, || request.read_value(response, &resolver))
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
        let mut refusals = self.description.fail.0.iter();
        request.is_refused(response, resolver)
            || refusals.any(|refusal| refusal.hold(response, resolver))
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
                let unmet = request.ok.unmet(response, &request.scope(resolver))?;
                Some(format!("`ok` does not match: {}", unmet.replace('\n', "\\n")))
            }
            _ => None,
        }
    }
}

#[async_trait]
impl Client for RequestClient {
    async fn invoke(&mut self, op: &Op, deadline: Duration) -> Outcome {
        self.perform_all(op, deadline, None).await.0
    }

    async fn trace(&mut self, op: &Op, deadline: Duration) -> (Outcome, Vec<String>) {
        let template = operations::name(op).and_then(|name| self.description.request(name));
        let mut lines = Vec::new();
        let (outcome, response) = self.perform_all(op, deadline, Some(&mut lines)).await;
        let hint = template
            .zip(response.as_ref())
            .and_then(|(template, response)| {
                self.explain(
                    template,
                    response,
                    &placeholder_resolver(op, &self.sender, deadline),
                )
            });
        let response = response.map(|response| response.in_short());
        (
            outcome,
            lines.into_iter().chain(response).chain(hint).collect(),
        )
    }

    async fn read_local(&mut self, read: &Op, deadline: Duration) -> Outcome {
        let local_reads = &self.description.local_reads;
        let request = operations::name(read).and_then(|name| local_reads.get(name));
        self.sender.sequence += 1;
        let (outcome, response) = self.perform(request, read, None, deadline).await;
        // The `fail` of a local read recognizes a server that holds no replica.
        let mut refusals = request.into_iter().flat_map(|request| &request.fail.0);
        match (outcome, response) {
            (Outcome::Fail(_), Some(response))
                if refusals.any(|refusal| refusal.hold(&response, &self.sender)) =>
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
        self.connections.close_plain();
    }
}

/// Resolves the placeholders of a request that may follow a response. What that lacks is empty.
fn resolver_after(
    previous: Option<&ServerResponse>,
    op: &Op,
    node: &dyn Resolver,
    deadline: Duration,
) -> impl Resolver {
    let others = placeholder_resolver(op, node, deadline);
    move |name: &Placeholder| match name.name.strip_prefix(PREVIOUS).zip(previous) {
        Some((selector, response)) => Some(
            selector
                .parse::<Selector>()
                .ok()?
                .text(response, &others)
                .unwrap_or_default(),
        ),
        None => others.owned(name),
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
