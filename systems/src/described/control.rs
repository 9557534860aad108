//! Control requests to a described system: readiness checks, status polls, leadership transfers and membership changes.

use super::connections::Connections;
use super::request::Request;
use super::response::ServerResponse;
use super::status::{Detail, ReportedStatus, StatusField, only_counts};
use super::steps::StepError;
use super::template::Resolver;
use super::{Described, NodeContext, description, lines, members};
use crate::request::connect;
use crate::{Admin, Contract, Error, IdleSelector, Monitor, RemovedMember, Result, ServerStatus};
use async_trait::async_trait;
use futures::future::join_all;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use testbed::{Environment, NodeId};

/// Timeout of one request while waiting for a cluster.
const POLL_TIMEOUT: Duration = Duration::from_millis(500);

impl Described {
    /// Sends a control request, on a new connection unless it uses TLS or the run saves CPU time. A store that declares `slow-response-threshold` may get a longer timeout.
    pub(super) async fn send(
        &self,
        request: &Request,
        node: &NodeContext,
        context: &dyn Resolver,
        limit: Duration,
    ) -> std::result::Result<ServerResponse, String> {
        let result = self.exchange(request, node, context, limit).await;
        let server = &self.description.server;
        let mut polls = server.status.0.iter().chain(&server.ready.0);
        self.exchanges.record(|| crate::Exchange {
            node: node.node().id().clone(),
            request: request.describe(context).unwrap_or_default(),
            response: match &result {
                Ok(_) if !request.command.is_empty() => super::steps::SUCCESS.into(),
                Ok(response) => response.in_short(),
                Err(why) => why.clone(),
            },
            is_status: polls.any(|poll| std::ptr::eq(poll, request)),
        });
        result
    }

    async fn exchange(
        &self,
        request: &Request,
        node: &NodeContext,
        context: &dyn Resolver,
        limit: Duration,
    ) -> std::result::Result<ServerResponse, String> {
        let configured = self.description.server.slow_response_threshold;
        let limit = configured.map_or(limit, |threshold| limit.max(2 * threshold.0));
        if !request.command.is_empty() {
            let execution = async { node.run(&node.command(&request.command, "command")?).await };
            return execution
                .await
                .map(|()| Default::default())
                .map_err(|error| error.to_string());
        }
        if !request.client.is_empty() {
            let mut client = lines::LinesClient::new(Arc::clone(&self.clients), node.clone());
            let value = client.call(&request.client_args(context)?, limit).await?;
            return Ok(ServerResponse::of_json(value));
        }
        let server = node.endpoint(request.port, request.tls);
        let server = server.map_err(|failure| failure.reason().to_string())?;
        let idle = server.tls.is_some().then(|| node.idle_connections());
        let reused = idle.as_ref().and_then(|idle| idle.lock().pop());
        let mut connections =
            reused.unwrap_or_else(|| Connections::through(self.http_for(request)));
        let sent = request
            .send(&mut connections, &server, context, limit)
            .await;
        if let Some(idle) = &idle {
            connections.release(idle);
        }
        sent.map_err(|failure| failure.reason().to_string())
    }

    /// Returns the client for a control request without TLS. Only a new connection shows that a server still accepts clients.
    fn http_for(&self, request: &Request) -> reqwest::Client {
        let mut readiness_checks = self.description.server.ready.0.iter();
        let checks_readiness = readiness_checks.any(|check| std::ptr::eq(check, request));
        if self.saves_cpu_time.load(Ordering::Relaxed) && !checks_readiness {
            self.persistent_http.clone()
        } else {
            self.http.clone()
        }
    }

    /// Like [`Self::send`], but a response that does not report success is an error.
    pub(super) async fn send_checked(
        &self,
        request: &Request,
        context: &NodeContext,
        limit: Duration,
    ) -> std::result::Result<ServerResponse, String> {
        let response = self.send_expecting_success(request, context, limit).await;
        response.map_err(|error| Error::from(error).to_string())
    }

    /// Like [`Self::send_checked`], with an error that says whether the server has responded.
    pub(super) async fn send_expecting_success(
        &self,
        request: &Request,
        context: &NodeContext,
        limit: Duration,
    ) -> std::result::Result<ServerResponse, StepError> {
        let located = |why: String| {
            let shown = request.describe(context).unwrap_or_default();
            format!(
                "`{}` at {}: {why}",
                shown.trim(),
                context.server(request.port)
            )
        };
        let response = match self.send(request, context, context, limit).await {
            Ok(response) if request.is_success(&response, context) => return Ok(response),
            Ok(response) => response,
            Err(why) if !request.command.is_empty() => return Err(StepError::no_response(why)),
            Err(why) => return Err(StepError::no_response(located(why))),
        };
        let why = match request.ok.unmet(&response, &request.scope(context)) {
            Some(unmet) => format!("{unmet}, in the response {}", response.in_short()),
            None => response.in_short(),
        };
        Err(StepError::refused(located(why)))
    }

    /// Checks that the server accepts connections on its port.
    pub(super) async fn probe_port(
        &self,
        context: &NodeContext,
        limit: Duration,
    ) -> std::result::Result<(), String> {
        let server = match context.node().addr() {
            // On loopback, clients go through a proxy, which accepts connections even if the server is down.
            node_addr if node_addr.is_loopback() => {
                (node_addr, context.own_port(context.port())).into()
            }
            _ => context.server(None),
        };
        match connect(server, limit).await {
            Ok(_) => Ok(()),
            Err(_) if self.description.is_library() => {
                Err("the program has not responded to `ping`".into())
            }
            Err(_) => Err(format!("cannot connect to {server}")),
        }
    }

    async fn fetch_status(
        &self,
        id: &NodeId,
        limit: Duration,
        detail: Detail,
    ) -> std::result::Result<ReportedStatus, String> {
        let context = self.deployment.on(id).map_err(|error| error.to_string())?;
        let mut reported = ReportedStatus::default();
        // Read the start time first, so that a response from the previous process does not get the next one's uptime.
        let started = self.deployment.state.lock().started.get(id).copied();
        for (i, request) in self.description.server.status.0.iter().enumerate() {
            // Only the first request is sent on every poll. The others fetch counters, which are expensive for the
            // server, so they are cached.
            let response = match context.cached_status(i).filter(|_| i > 0) {
                Some(response) => response,
                None if i > 0 && detail == Detail::Brief && only_counts(request) => continue,
                None => context.cache_status(i, self.send_checked(request, &context, limit).await?),
            };
            if request.is_refused(&response, &context) {
                return Err(response.in_short());
            }
            reported.add(request, &response, &context);
        }
        if self.description.server.status.0.is_empty() {
            self.probe_port(&context, limit).await?;
        }
        // The uptime is how readers of the counters notice that a restart has reset them.
        if let (0, Some(started)) = (reported.status.uptime_ms, started) {
            reported.status.uptime_ms = (started.elapsed().as_millis() as u64).max(1);
        }
        if let (None, Some(applied), Some(retained)) = (
            reported.status.first_index,
            reported.status.applied,
            Monitor::retained_entries(self),
        ) {
            reported.status.first_index = Some(applied.saturating_sub(retained).max(1));
        }
        Ok(reported)
    }

    async fn query_status(
        &self,
        id: &NodeId,
        limit: Duration,
        detail: Detail,
    ) -> Result<ServerStatus> {
        let status = self.fetch_status(id, limit, detail).await;
        if !self.description.server.status.0.is_empty() {
            let failure = |why| Error::Failed(format!("server.status has never succeeded: {why}"));
            let result = status.as_ref().map(drop).map_err(failure);
            let _ = self.failed_steps.record_optional("server.status", result);
        }
        match status {
            Ok(reported) => {
                let mut status = self.deployment.translate(id, reported);
                // A server that holds no replica need not know the leader.
                if status.leader.is_none() && self.promises().is_partial {
                    status.leader = self.deployment.last_leader();
                }
                Ok(status)
            }
            Err(error) => Err(self.processes.no_status(id, error).await),
        }
    }

    /// Waits until the relay of a killed library has exited. Its open port would be mistaken for a response of the next process.
    pub(super) async fn await_closed_relay(&self, id: &NodeId) {
        let closed = async {
            while self
                .fetch_status(id, POLL_TIMEOUT, Detail::Brief)
                .await
                .is_ok()
            {
                tokio::time::sleep(POLL_TIMEOUT / 100).await;
            }
        };
        if self.description.is_library() {
            let _ = tokio::time::timeout(POLL_TIMEOUT, closed).await;
        }
    }

    async fn probe_ready(&self, id: &NodeId, limit: Duration) -> std::result::Result<(), String> {
        let ready = &self.description.server.ready.0;
        if ready.is_empty() {
            let status = self.fetch_status(id, limit, Detail::Brief).await;
            return status
                .map(drop)
                .map_err(|why| match &self.description.server.status.0[..] {
                    [] => why,
                    _ => format!("server.status: {why}"),
                });
        }
        let context = self.deployment.on(id).map_err(|error| error.to_string())?;
        for request in ready {
            let response = self.send_checked(request, &context, limit).await;
            let response = response.map_err(|why| format!("server.ready: {why}"))?;
            if request.is_refused(&response, &context) {
                return Err(format!(
                    "server.ready: `fail` matches the response {}",
                    response.in_short()
                ));
            }
        }
        Ok(())
    }

    /// Returns the server that claims leadership in the highest term. As a side effect, records the ids of the servers.
    pub(super) async fn leader(&self, env: &dyn Environment) -> Option<NodeId> {
        let leader_claims = env.nodes().iter().map(|node| async move {
            let reported = self
                .fetch_status(node.id(), POLL_TIMEOUT, Detail::Brief)
                .await
                .ok()?;
            let status = self.deployment.translate(node.id(), reported);
            (status.role == "leader").then(|| (status.term, node.id().clone()))
        });
        let leader_claims = join_all(leader_claims).await.into_iter().flatten().rev();
        leader_claims
            .max_by_key(|(term, _)| *term)
            .map(|(_, node)| node)
    }

    /// Returns why the cluster is not serving, or `None` if every server is ready.
    pub(super) async fn why_not_ready(&self, env: &dyn Environment) -> Option<String> {
        let present = self.deployment.present(env);
        let ids = || present.iter();
        let responses = join_all(ids().map(|id| self.probe_ready(id, POLL_TIMEOUT))).await;
        ids()
            .zip(responses)
            .find_map(|(id, response)| Some(format!("{id}: {}", response.err()?)))
    }
}

#[async_trait]
impl Monitor for Described {
    async fn status(&self, id: &NodeId, limit: Duration) -> Result<ServerStatus> {
        self.query_status(id, limit, Detail::Full).await
    }

    async fn brief_status(&self, id: &NodeId, limit: Duration) -> Result<ServerStatus> {
        self.query_status(id, limit, Detail::Brief).await
    }

    async fn check_ready(&self, id: &NodeId, limit: Duration) -> Result<()> {
        self.probe_ready(id, limit).await.map_err(Error::Failed)
    }

    async fn idle_selectors(&self, limit: Duration) -> Vec<IdleSelector> {
        let nodes = self.running_servers(None).await.unwrap_or_default();
        let mut idle = Vec::new();
        for request in &self.description.server.status.0 {
            let mut responses = Vec::new();
            for node in &nodes {
                let response = self.send_checked(request, node, limit).await;
                responses.extend(response.map(|response| (response, request.scope(node))));
            }
            for (field, selector) in &request.reports {
                let mut all = responses.iter();
                let is_selected =
                    all.any(|(response, scope)| field.is_selected(selector, response, scope));
                if !is_selected && !responses.is_empty() {
                    idle.push(IdleSelector {
                        selector: selector.to_string(),
                        may_appear_later: field.may_appear_later(),
                    });
                }
            }
        }
        idle
    }

    fn reports_log_start(&self) -> bool {
        self.missing_log_fields().is_empty()
    }

    fn missing_log_fields(&self) -> Vec<&'static str> {
        let server = &self.description.server;
        let has_log_start =
            server.reports(StatusField::FirstIndex) || !server.retained_entries.is_empty();
        let fields = [
            ("first-index", has_log_start),
            ("last-index", server.reports(StatusField::LastIndex)),
            ("applied", server.reports(StatusField::Applied)),
            (
                "snapshots-installed",
                server.reports(StatusField::SnapshotsInstalled),
            ),
        ];
        let missing = fields.into_iter().filter(|(_, is_reported)| !is_reported);
        missing.map(|(name, _)| name).collect()
    }

    fn retained_entries(&self) -> Option<u64> {
        let server = &self.description.server;
        if !server.retained_entries_since.is_empty()
            && let Some(version) = self.version()
            && let Some(retained) = server.retained_entries_for(&version)
        {
            return Some(retained);
        }
        let settings = self.deployment.settings.lock();
        let context = description::Settings(&settings);
        let numbers = self.description.server.retained_entries.iter();
        let numbers = numbers.map(|number| number.fill(&context).ok()?.parse::<u64>().ok());
        numbers.reduce(|sum, number| Some(sum? + number?)).flatten()
    }
}

#[async_trait]
impl Admin for Described {
    async fn transfer_leadership(
        &self,
        to: Option<&NodeId>,
        limit: Duration,
    ) -> Result<Option<String>> {
        let Some(request) = &self.description.server.transfer else {
            return Err(self.unsupported_error("transfer leadership"));
        };
        let env = self.deployment.env()?;
        let leader = self.leader(env.as_ref()).await;
        let leader = leader.ok_or_else(|| Error::Failed("there is no leader".into()))?;
        let mut ids = env.nodes().iter().map(|node| node.id());
        let successor = to.or(ids.find(|id| **id != leader)).cloned();
        let context = self.deployment.on(&leader)?.with_target(successor);
        let describe_failure = |why: String| {
            format!("server.transfer failed: {leader} did not transfer leadership: {why}")
        };
        let mut sent = std::pin::pin!(self.send(request, &context, &context, limit));
        // Other commands that `send` runs may take a minute.
        let response = match tokio::time::timeout(limit, &mut sent).await {
            Ok(response) => response,
            Err(_) if request.command.is_empty() => sent.await,
            Err(_) => Err(format!("its command did not finish within {limit:?}")),
        };
        match response {
            Ok(response) if request.is_success(&response, &context) => Ok(None),
            Ok(response) if request.is_refused(&response, &context) => {
                Ok(Some(describe_failure(response.in_short())))
            }
            Ok(response) => Err(Error::Failed(describe_failure(response.in_short()))),
            Err(why) => Err(Error::Failed(describe_failure(why))),
        }
    }

    fn transfers_leadership(&self) -> bool {
        self.description.server.transfer.is_some()
    }

    fn changes_members(&self) -> bool {
        // A removed server may hold the only copy.
        self.description.members.is_some() && !self.promises().is_partial
    }

    async fn remove_member(&self, node: &NodeId, limit: Duration) -> Result<()> {
        let steps = Some(&members::section(self)?.remove);
        let result = self.perform_for(node, members::REMOVE, steps, limit).await;
        // A removal whose response was lost fails when it is repeated.
        if result.is_err()
            && self
                .members(node)
                .await
                .is_ok_and(|listed| !listed.unwrap_or_default().contains(node))
        {
            return self
                .failed_steps
                .record_required(members::REMOVE, node, Ok(()));
        }
        result
    }

    async fn register_member(&self, node: &NodeId, timeout: Duration) -> Result<()> {
        let steps = Some(&members::section(self)?.add);
        self.perform_for(node, "members.add", steps, timeout).await
    }

    async fn add_member(&self, node: &NodeId, limit: Duration) -> Result<()> {
        let steps = Some(&members::section(self)?.promote);
        self.perform_for(node, "members.promote", steps, limit)
            .await
    }

    async fn members(&self, except: &NodeId) -> Result<Option<Vec<NodeId>>> {
        let listed = members::list(self, except).await;
        self.failed_steps
            .record_optional("members.list", listed)
            .map(Some)
    }

    fn removed_member(&self) -> RemovedMember {
        if members::section(self).is_ok_and(|members| members.keeps_data) {
            RemovedMember::KeepsData
        } else {
            RemovedMember::LosesData
        }
    }
}
