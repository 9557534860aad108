//! The fake system under test, with status queries and administrative requests.

use super::*;
use systems::{Call, Maintenance, Performed, Properties, Task};

struct NoClient;

#[async_trait]
impl Client for NoClient {
    async fn invoke(&mut self, _op: &Op, _deadline: Duration) -> Outcome {
        Outcome::Fail(checker::Reason::new("fake"))
    }

    fn disconnect(&mut self) {}
}

#[async_trait]
impl System for FakeSystem {
    fn name(&self) -> &'static str {
        "fake"
    }

    fn supports(&self, op: &Op) -> bool {
        self.0.lock().store.is_some() && matches!(op, Op::Write { .. })
    }

    fn properties(&self) -> Properties {
        Properties::default()
    }

    fn supports_local_read(&self, _read: &Op) -> bool {
        false
    }

    async fn setup(&self, _env: Arc<dyn Environment>) -> systems::Result<()> {
        Ok(())
    }

    async fn ready(&self, _limit: Duration) -> systems::Result<()> {
        Ok(())
    }

    async fn connect(&self, node: &NodeId) -> systems::Result<Box<dyn Client>> {
        // Only the step `fill` connects, once for each of its writes.
        if let Some(replica) = self.0.lock().replica(node) {
            replica.tail += 1;
        }
        Ok(Box::new(NoClient))
    }

    fn maintenance(&self) -> Option<&dyn Maintenance> {
        Some(self)
    }

    fn servers(&self) -> Option<&dyn Servers> {
        Some(self)
    }

    fn monitor(&self) -> Option<&dyn Monitor> {
        Some(self)
    }

    fn admin(&self) -> Option<&dyn Admin> {
        let missing = self.0.lock().has(Flaw::NoAdmin);
        (!missing).then_some(self)
    }

    fn snapshots(&self) -> Option<&dyn systems::Snapshots> {
        systems::Snapshots::rules(self).can_take.then_some(self)
    }

    fn archive(&self) -> Option<&dyn Archive> {
        let missing = self.0.lock().has(Flaw::NoArchive);
        (!missing).then_some(self)
    }
}

#[async_trait]
impl Maintenance for FakeSystem {
    fn tasks(&self) -> Vec<Task> {
        self.all_names().into_iter().map(Task::named).collect()
    }

    fn all_names(&self) -> Vec<&'static str> {
        vec!["compaction", "backup"]
    }

    async fn run_task(&self, task: &str) -> systems::Result<()> {
        self.status(&NodeId::numbered(1), Duration::ZERO).await?;
        self.0.lock().record_action(task.to_owned());
        let has_started = self
            .0
            .lock()
            .store
            .as_mut()
            .map(|store| store.start_task(task));
        if has_started.is_some() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    }

    async fn start_task(&self, call: &Call) -> systems::Result<Performed> {
        self.run_task(&call.name).await.map(|()| Performed::Done)
    }

    async fn why_unsettled(&self, _call: &Call) -> Option<String> {
        None
    }

    async fn undo(&self, _call: &Call) -> systems::Result<()> {
        Ok(())
    }
}

#[async_trait]
impl systems::Snapshots for FakeSystem {
    fn rules(&self) -> systems::SnapshotRules {
        let mut rules = systems::SnapshotRules::default();
        for fault in &self.0.lock().flaws {
            if let Flaw::SnapshotsOnRequest { kills, strands } = *fault {
                (rules.can_take, rules.kills) = (true, kills);
                rules
                    .stranded
                    .extend(strands.then(|| "too stale".to_owned()));
            }
        }
        rules
    }

    async fn take(&self, node: &NodeId) -> systems::Result<()> {
        self.0.lock().record_action(format!("snapshot {node}"));
        Ok(())
    }

    async fn repair(&self, node: &NodeId) -> systems::Result<()> {
        self.0.lock().record_action(format!("repair {node}"));
        Ok(())
    }
}

#[async_trait]
impl Archive for FakeSystem {
    fn is_in_run(&self) -> bool {
        !self.0.lock().has(Flaw::RemoteArchive)
    }

    async fn restore(&self, node: &NodeId, _limit: Duration) -> systems::Result<String> {
        let mut state = self.0.lock();
        assert!(!state.runs(node), "the data of a running server");
        state.record_action(format!("restore {node}"));
        Ok("restored index 9".into())
    }
}

#[async_trait]
impl Servers for FakeSystem {
    fn processes(&self) -> &Processes {
        &self.0.processes
    }

    async fn start(&self, id: &NodeId) -> systems::Result<Process> {
        let node = self.0.nodes.iter().find(|node| node.id() == id).unwrap();
        self.0.processes.start(node, &program()).await
    }

    fn traced_functions(&self) -> testbed::tracer::Patterns {
        Default::default()
    }

    fn startup_timeout(&self) -> Duration {
        let unresponsive_until = self.0.lock().unresponsive_for();
        unresponsive_until.map_or(systems::DEFAULT_STARTUP_TIMEOUT, |_| {
            Duration::from_secs(100)
        })
    }

    fn rejoins_empty(&self) -> bool {
        self.0.lock().has(Flaw::RejoinsEmpty)
    }

    async fn wipe(&self, node: &NodeId) -> systems::Result<()> {
        let mut state = self.0.lock();
        assert!(!state.runs(node), "the data of a running server");
        state.record_action(format!("wipe {node}"));
        let server = state.servers.get_mut(node).unwrap();
        (server.last_index, server.snapshots, server.deltas) = (0, 0, 0);
        Ok(())
    }

    fn set(&self, settings: &BTreeMap<String, String>) -> systems::Result<()> {
        self.0.lock().record_action(format!("set {settings:?}"));
        Ok(())
    }
}

#[async_trait]
impl Monitor for FakeSystem {
    async fn status(&self, node: &NodeId, _limit: Duration) -> systems::Result<ServerStatus> {
        let mut state = self.0.lock();
        state.advance();
        if !state.runs(node) || state.unresponsive_until > Some(tokio::time::Instant::now()) {
            let text = format!("{node}: connection refused");
            return Err(systems::Error::Failed(text));
        }
        let with_leader = state
            .leader
            .clone()
            .filter(|leader| state.connected_peers(leader).contains(node));
        let leads = state.leader.as_ref() == Some(node);
        let server = &state.servers[node];
        let status = ServerStatus {
            role: if leads { "leader" } else { "follower" }.into(),
            term: state.term,
            leader: with_leader.map(|leader| leader.to_string()),
            commit: Some(server.last_index),
            applied: Some(server.last_index),
            first_index: Some(state.first_index().min(server.last_index + 1)),
            last_index: Some(server.last_index),
            snapshots_installed_total: Some(server.snapshots),
            snapshots_installed_delta: server.deltas,
            archive_index: Some(9),
            archive_lag_ms: leads.then(|| {
                if state.has(Flaw::StaleArchive) {
                    60_000
                } else {
                    500
                }
            }),
            voters: state.members.iter().map(NodeId::to_string).collect(),
            ..ServerStatus::default()
        };
        let Some(store) = &state.store else {
            return Ok(status);
        };
        (store.status(node, status))
            .ok_or_else(|| systems::Error::Failed(format!("{node}: starting")))
    }

    fn reports_log_start(&self) -> bool {
        true
    }
}

#[async_trait]
impl Admin for FakeSystem {
    fn changes_members(&self) -> bool {
        !self.0.lock().has(Flaw::FixedMembers)
    }

    async fn transfer_leadership(
        &self,
        to: Option<&NodeId>,
        _limit: Duration,
    ) -> systems::Result<Option<String>> {
        let mut state = self.0.lock();
        if state.has(Flaw::RefusesTransfer) {
            state.record_action("refused".to_owned());
            return Ok(Some("no standby yet".into()));
        }
        state.advance();
        let old = state.leader.clone().unwrap();
        let successor = to.cloned();
        let next = state.members.iter().find(|node| **node != old).cloned();
        let next = successor.or(next).unwrap();
        state.record_action(format!("transfer {old} to {next}"));
        if !state.has(Flaw::IgnoresTransfer) {
            state.leader = Some(next);
            state.term += 1;
        }
        Ok(None)
    }

    async fn remove_member(&self, node: &NodeId, _limit: Duration) -> systems::Result<()> {
        let mut state = self.0.lock();
        state.advance();
        state.record_action(format!("remove {node}"));
        if !state.has(Flaw::NoRemovals) {
            state.members.remove(node);
        }
        Ok(())
    }

    async fn add_member(&self, node: &NodeId, _limit: Duration) -> systems::Result<()> {
        let mut state = self.0.lock();
        state.advance();
        state.record_action(format!("add {node}"));
        state.members.insert(node.clone());
        Ok(())
    }
}
