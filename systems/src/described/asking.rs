//! Control requests to a described system: readiness checks, status polls, leadership transfers and membership changes.

use super::answer::ServerAnswer;
use super::ask::{Ask, Connections};
use super::status::{Told, Words};
use super::template::Names;
use super::{Described, OnNode, description, lines, members};
use crate::request::connect;
use crate::{Admin, Error, Monitor, RemovedMember, Result, ServerStatus};
use async_trait::async_trait;
use futures::future::join_all;
use std::sync::Arc;
use std::time::Duration;
use testbed::{Environment, NodeId};

/// Timeout of one request while waiting for a cluster.
const ASK_LIMIT: Duration = Duration::from_millis(500);

impl Described {
    /// Sends a control request on a new connection. A store that declares `late-after` may get a longer timeout.
    pub(super) async fn send(
        &self,
        ask: &Ask,
        node: &OnNode,
        names: &dyn Names,
        limit: Duration,
    ) -> std::result::Result<ServerAnswer, String> {
        let told = self.description.server.late_after;
        let limit = told.map_or(limit, |late| limit.max(2 * late.0));
        if !ask.command.is_empty() {
            let ran = async { node.run(&node.command(&ask.command, "command")?).await };
            return ran
                .await
                .map(|()| Default::default())
                .map_err(|error| error.to_string());
        }
        if !ask.client.is_empty() {
            let mut client = lines::LinesClient::new(Arc::clone(&self.clients), node.clone());
            let value = client.call(&ask.client_words(names)?, limit).await?;
            return Ok(ServerAnswer::of_json(value));
        }
        let mut connections = Connections::through(self.http.clone());
        let sent = ask
            .send(&mut connections, node.server(ask.port), names, limit)
            .await;
        sent.map_err(|failure| failure.reason().to_string())
    }

    /// Like [`Self::send`], but a response that does not report success is an error.
    pub(super) async fn ask(
        &self,
        ask: &Ask,
        names: &OnNode,
        limit: Duration,
    ) -> std::result::Result<ServerAnswer, String> {
        let server = names.server(ask.port);
        let why = match self.send(ask, names, names, limit).await {
            Ok(answer) if ask.done(&answer, names) => return Ok(answer),
            Ok(answer) => match ask.ok.unmet(&answer, names) {
                Some(unmet) => format!("{unmet}, in the response {}", answer.in_short()),
                None => answer.in_short(),
            },
            Err(why) if !ask.command.is_empty() => return Err(why),
            Err(why) => why,
        };
        Err(format!("`{}` at {server}: {why}", ask.shown(names)?.trim()))
    }

    async fn words(&self, id: &NodeId, limit: Duration) -> std::result::Result<Words, String> {
        let names = self.deployment.on(id).map_err(|error| error.to_string())?;
        let mut words = Words::default();
        // Read first: a response of the previous process must not get the uptime of the next one.
        let started = self.deployment.state.lock().started.get(id).copied();
        for (i, ask) in self.description.server.status.0.iter().enumerate() {
            // Only the first request is sent on every poll. The others fetch counters, which are expensive for the
            // server, so they are cached.
            let answer = match names.recent(i).filter(|_| i > 0) {
                Some(answer) => answer,
                None => names.keep(i, self.ask(ask, &names, limit).await?),
            };
            words.add(ask, &answer, &names);
        }
        if self.description.server.status.0.is_empty() {
            let server = match names.node().addr() {
                // On loopback, clients go through a proxy, which accepts connections even if the server is down.
                own if own.is_loopback() => (own, self.description.port).into(),
                _ => names.server(None),
            };
            connect(server, limit)
                .await
                .map_err(|_| format!("cannot connect to {server}"))?;
        }
        // The uptime is how readers of the counters notice that a restart has reset them.
        if let (0, Some(started)) = (words.status.uptime_ms, started) {
            words.status.uptime_ms = (started.elapsed().as_millis() as u64).max(1);
        }
        if let (None, Some(applied), Some(kept)) = (
            words.status.first_index,
            words.status.applied,
            Monitor::entries_kept(self),
        ) {
            words.status.first_index = Some(applied.saturating_sub(kept).max(1));
        }
        Ok(words)
    }

    async fn ask_ready(&self, id: &NodeId, limit: Duration) -> std::result::Result<(), String> {
        let ready = &self.description.server.ready.0;
        if ready.is_empty() {
            return self.words(id, limit).await.map(drop);
        }
        let names = self.deployment.on(id).map_err(|error| error.to_string())?;
        for ask in ready {
            self.ask(ask, &names, limit).await?;
        }
        Ok(())
    }

    /// Returns the server that claims leadership in the highest term. As a side effect, records the ids of the servers.
    pub(super) async fn leader(&self, env: &dyn Environment) -> Option<NodeId> {
        let leading = env.nodes().iter().map(|node| async move {
            let words = self.words(node.id(), ASK_LIMIT).await.ok()?;
            let status = self.deployment.translate(node.id(), words);
            (status.role == "leader").then(|| (status.term, node.id().clone()))
        });
        let leading = join_all(leading).await.into_iter().flatten().rev();
        leading.max_by_key(|(term, _)| *term).map(|(_, node)| node)
    }

    /// Returns why the cluster is not serving, or `None` if every server is ready.
    pub(super) async fn why_not_ready(&self, env: &dyn Environment) -> Option<String> {
        let present = self.deployment.present(env);
        let ids = || present.iter();
        let answers = join_all(ids().map(|id| self.ask_ready(id, ASK_LIMIT))).await;
        ids()
            .zip(answers)
            .find_map(|(id, answer)| Some(format!("{id}: {}", answer.err()?)))
    }
}

#[async_trait]
impl Monitor for Described {
    async fn status(&self, id: &NodeId, limit: Duration) -> Result<ServerStatus> {
        match self.words(id, limit).await {
            Ok(words) => Ok(self.deployment.translate(id, words)),
            Err(error) => Err(self.processes.no_status(id, error).await),
        }
    }

    async fn check_ready(&self, id: &NodeId, limit: Duration) -> Result<()> {
        self.ask_ready(id, limit).await.map_err(Error::Failed)
    }

    fn tells_log_start(&self) -> bool {
        self.missing_log_fields().is_empty()
    }

    fn missing_log_fields(&self) -> Vec<&'static str> {
        let server = &self.description.server;
        let has_log_start = server.tells(Told::FirstIndex) || !server.keeps_entries.is_empty();
        let fields = [
            ("first-index", has_log_start),
            ("last-index", server.tells(Told::LastIndex)),
            ("applied", server.tells(Told::Applied)),
            ("images-received", server.tells(Told::ImagesReceived)),
        ];
        let missing = fields.into_iter().filter(|(_, is_reported)| !is_reported);
        missing.map(|(name, _)| name).collect()
    }

    fn entries_kept(&self) -> Option<u64> {
        let server = &self.description.server;
        if !server.keeps_entries_since.is_empty()
            && let Some(version) = self.version()
            && let Some(kept) = server.kept_by(&version)
        {
            return Some(kept);
        }
        let settings = self.deployment.settings.lock();
        let names = description::Settings(&settings);
        let numbers = self.description.server.keeps_entries.iter();
        let numbers = numbers.map(|number| number.fill(&names).ok()?.parse::<u64>().ok());
        numbers.reduce(|sum, number| Some(sum? + number?)).flatten()
    }
}

#[async_trait]
impl Admin for Described {
    async fn transfer_leadership(&self, to: Option<&NodeId>, limit: Duration) -> Result<()> {
        let refusal = self.try_transfer(to, limit).await?;
        refusal.map_or(Ok(()), |why| Err(Error::Failed(why)))
    }

    async fn try_transfer(&self, to: Option<&NodeId>, limit: Duration) -> Result<Option<String>> {
        let Some(ask) = &self.description.server.transfer else {
            return Err(self.can_t("transfer leadership"));
        };
        let env = self.deployment.env()?;
        let leader = self.leader(env.as_ref()).await;
        let leader = leader.ok_or_else(|| Error::Failed("there is no leader".into()))?;
        let mut ids = env.nodes().iter().map(|node| node.id());
        let heir = to.or(ids.find(|id| **id != leader)).cloned();
        let names = self.deployment.on(&leader)?.with_target(heir);
        let said = |why: String| format!("{leader} did not transfer leadership: {why}");
        match self.send(ask, &names, &names, limit).await {
            Ok(answer) if ask.done(&answer, &names) => Ok(None),
            Ok(answer) if ask.fail.0.iter().any(|fail| fail.hold(&answer, &names)) => {
                Ok(Some(said(answer.in_short())))
            }
            Ok(answer) => Err(Error::Failed(said(answer.in_short()))),
            Err(why) => Err(Error::Failed(said(why))),
        }
    }

    fn transfers_leadership(&self) -> bool {
        self.description.server.transfer.is_some()
    }

    fn changes_members(&self) -> bool {
        self.extensions.members.is_some()
    }

    async fn remove_member(&self, node: &NodeId, limit: Duration) -> Result<()> {
        let steps = Some(&members::section(self)?.remove);
        self.perform_for(node, "members.remove", steps, limit).await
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
        members::list(self, except).await.map(Some)
    }

    fn removed_member(&self) -> RemovedMember {
        if members::section(self).is_ok_and(|members| members.keeps_data) {
            RemovedMember::KeepsData
        } else {
            RemovedMember::LosesData
        }
    }
}
