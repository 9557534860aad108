//! An operator's task that a scenario starts, while other faults may be active.
//!
//! It is tried once. It may be refused, fail or be blocked, none of which is a violation. Healing waits for its response and
//! until it has settled, and then undoes it.

use super::maintenance::{RETRY_PAUSE, RETRY_TIMEOUT};
use crate::explore::TargetState;
use crate::{Breach, BreachKind, Context, Effect, Error, FaultTarget, Nemesis, Result, proof_from};
use async_trait::async_trait;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use systems::System;
use systems::{Call, Performed, Task, TaskEffect, TaskTarget};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

/// The task that every store has which can transfer its leadership. Unlike the fault of that name, it may fail.
pub const TRANSFER_TASK: &str = "transfer";
/// A scenario goes on without a task that has not responded by then.
const BLOCKED_AFTER: Duration = Duration::from_secs(1);
/// A transfer to a server that cannot take over is given up after this time.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// A request that has met a faulty server may never get a response. Its healing waits this long.
const LOST_AFTER: Duration = Duration::from_secs(8);
const SETTLE_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What has become of a task.
#[derive(Clone, Debug)]
pub struct TaskResult {
    pub name: &'static str,
    pub target_state: TargetState,
    /// Why it was skipped, has failed or has not responded.
    pub error: Option<String>,
}

/// Whether a task has taken effect, as the proof of its healing records it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TaskOutcome {
    Done,
    /// Its precondition did not hold, so it was never requested.
    Skipped,
    /// It was refused, has failed or has not responded.
    Failed,
}

impl TaskOutcome {
    const KEY: &str = "outcome";

    pub fn from_proof(proof: &serde_json::Map<String, serde_json::Value>) -> Option<Self> {
        Self::deserialize(proof.get(Self::KEY)?).ok()
    }
}

/// Returns the tasks that a scenario can start.
pub(crate) fn available(system: &dyn System, nodes: usize) -> Vec<Task> {
    let mut tasks = system.tasks();
    tasks.retain(|task| nodes > 1 || task.target != Some(TaskTarget::Follower));
    let can_transfer = nodes > 1
        && system
            .admin()
            .is_some_and(|admin| admin.transfers_leadership());
    if can_transfer && !system.task_names().contains(&TRANSFER_TASK) {
        tasks.push(Task {
            target: Some(TaskTarget::Follower),
            effects: vec![TaskEffect::Failover],
            ..Task::named(TRANSFER_TASK)
        });
    }
    tasks
}

/// What a scenario shares with a task that it has started.
pub(crate) struct TaskState {
    pub result: Mutex<TaskResult>,
    outcome: Mutex<TaskOutcome>,
    /// Whether the cluster is free of other faults, so that the task must settle within its limit.
    pub must_settle: AtomicBool,
    /// Whether this task or another of its episode has exceeded that limit. Waiting again would prove nothing new.
    pub is_stuck: AtomicBool,
}

pub(crate) struct RunningTask {
    task: Task,
    call: Call,
    state: Arc<TaskState>,
    /// How long the injection waits for the response.
    wait: Duration,
    /// The task begins when the first is notified, and sets the second when it has settled.
    window: Option<(oneshot::Receiver<()>, watch::Sender<bool>)>,
    running: JoinSet<()>,
    breach: Option<Breach>,
}

impl RunningTask {
    pub fn new(task: Task, call: Call, target_state: TargetState, is_in_background: bool) -> Self {
        let result = TaskResult {
            name: task.name,
            target_state,
            error: Some("it has not responded".into()),
        };
        Self {
            state: Arc::new(TaskState {
                result: Mutex::new(result),
                outcome: Mutex::new(TaskOutcome::Failed),
                must_settle: AtomicBool::new(false),
                is_stuck: AtomicBool::new(false),
            }),
            task,
            call,
            wait: if is_in_background {
                Duration::ZERO
            } else {
                BLOCKED_AFTER
            },
            window: None,
            running: JoinSet::new(),
            breach: None,
        }
    }

    /// Makes it wait until the points of a window are armed, and end that window.
    pub fn in_window(self, is_armed: oneshot::Receiver<()>, done: watch::Sender<bool>) -> Self {
        let window = Some((is_armed, done));
        Self { window, ..self }
    }

    pub fn state(&self) -> Arc<TaskState> {
        self.state.clone()
    }

    fn result(&self) -> String {
        let error = self.state.result.lock().error.clone();
        error.unwrap_or_else(|| "done".into())
    }

    /// Waits until the task has settled, and records a breach if that takes longer than the store states.
    async fn settle(&mut self, ctx: &Context, node: &testbed::NodeId) -> Option<String> {
        if self.state.is_stuck.load(Ordering::Relaxed) {
            return Some("an earlier task is stuck".into());
        }
        let (since, limit) = (ctx.clock.now(), self.task.settle_limit);
        let why = why_unsettled(
            ctx.system.as_ref(),
            &self.call,
            limit.unwrap_or(RETRY_TIMEOUT),
        )
        .await?;
        // A server that has exited has a finding of its own, which names the cause.
        if !self.state.must_settle.load(Ordering::Relaxed) || has_exited_server(ctx).await {
            return Some(why);
        }
        self.state
            .is_stuck
            .store(limit.is_some(), Ordering::Relaxed);
        self.breach = limit.map(|limit| Breach {
            kind: BreachKind::StuckTask,
            node: node.clone(),
            description: format!(
                "has not finished the task `{}` in {limit:?} without faults ({why})",
                self.task.name
            ),
            since,
        });
        Some(why)
    }
}

async fn perform(system: &dyn System, call: &Call) -> systems::Result<Performed> {
    let is_built_in = call.name == TRANSFER_TASK && !system.task_names().contains(&TRANSFER_TASK);
    match system.admin().filter(|_| is_built_in) {
        Some(admin) => {
            let refusal = admin
                .transfer_leadership(call.target.as_ref(), TRANSFER_TIMEOUT)
                .await?;
            Ok(refusal.map_or(Performed::Done, Performed::Skipped))
        }
        None => system.start_task(call).await,
    }
}

async fn has_exited_server(ctx: &Context) -> bool {
    let Ok(servers) = ctx.servers() else {
        return false;
    };
    for node in ctx.node_ids() {
        if servers.processes().exit_report(&node).await.is_some() {
            return true;
        }
    }
    false
}

/// Returns why a task has not settled within `limit`.
async fn why_unsettled(system: &dyn System, call: &Call, limit: Duration) -> Option<String> {
    let deadline = Instant::now() + limit;
    loop {
        let is_last = Instant::now() >= deadline;
        let why = system.maintenance()?.why_unsettled(call).await?;
        if is_last {
            return Some(why);
        }
        sleep(SETTLE_POLL_INTERVAL).await;
    }
}

#[async_trait]
impl Nemesis for RunningTask {
    fn limit(&self) -> Duration {
        4 * RETRY_TIMEOUT + self.task.settle_limit.unwrap_or_default()
    }

    async fn inject(&mut self, ctx: &Context, _target: &FaultTarget) -> Result<Effect> {
        let (at, system, call) = (ctx.clock.now(), ctx.system.clone(), self.call.clone());
        let (state, settles) = (self.state(), self.task.settles);
        let (is_armed, done) = self.window.take().unzip();
        self.running.spawn(async move {
            if let Some(is_armed) = is_armed {
                let _ = is_armed.await;
            }
            let performed = perform(system.as_ref(), &call).await;
            *state.outcome.lock() = match performed {
                Ok(Performed::Done) => TaskOutcome::Done,
                // A transfer that was given up may still take place.
                Ok(Performed::Skipped(_)) if call.name != TRANSFER_TASK => TaskOutcome::Skipped,
                _ => TaskOutcome::Failed,
            };
            let error = match performed {
                Ok(Performed::Done) => None,
                Ok(Performed::Skipped(why)) => Some(format!("skipped: {why}")),
                Err(error) => Some(format!("failed: {error}")),
            };
            let goes_on = settles && error.is_none();
            state.result.lock().error = error.map(|error| systems::log_excerpt::one_line(&error));
            if let Some(done) = done {
                if goes_on {
                    tokio::select! {
                        _ = why_unsettled(system.as_ref(), &call, RETRY_TIMEOUT) => {}
                        () = done.closed() => {}
                    }
                }
                done.send_replace(true);
            }
        });
        let _ = timeout(self.wait, self.running.join_next()).await;
        let mut proof = proof_from([
            ("task", json!(self.task.name)),
            ("result", json!(self.result())),
        ]);
        proof.extend(
            self.call
                .target
                .iter()
                .map(|target| ("target".into(), json!(target))),
        );
        proof.extend(
            (!self.call.arguments.is_empty())
                .then(|| ("arguments".into(), json!(self.call.arguments))),
        );
        Ok(Effect { at, proof })
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let max_wait = match self.state.result.lock().target_state {
            TargetState::Healthy => RETRY_TIMEOUT,
            _ => LOST_AFTER,
        };
        let _ = timeout(max_wait, self.running.join_next()).await;
        self.running.shutdown().await;
        let mut proof = proof_from([
            ("result", json!(self.result())),
            (TaskOutcome::KEY, json!(*self.state.outcome.lock())),
        ]);
        let node = self
            .call
            .target
            .clone()
            .unwrap_or_else(|| ctx.node_ids().remove(0));
        let is_done = self.state.result.lock().error.is_none();
        if is_done && std::mem::take(&mut self.task.settles) {
            proof.extend(
                self.settle(ctx, &node)
                    .await
                    .map(|why| ("unsettled".into(), json!(why))),
            );
        }
        if self.task.effects.contains(&TaskEffect::Exit) {
            ctx.running_or_started(&node).await?;
        }
        if let Some(maintenance) = ctx.system.maintenance().filter(|_| self.task.has_undo) {
            let undo = || async { maintenance.undo(&self.call).await.map_err(Error::from) };
            crate::until(RETRY_TIMEOUT, RETRY_PAUSE, undo).await?;
        }
        Ok(Effect::now(ctx, proof))
    }

    fn take_breach(&mut self) -> Option<Breach> {
        self.breach.take()
    }
}
