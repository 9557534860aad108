//! Performs the sections `maintenance`, `traffic` and `digest` of a description, and reads its `limits`.

use super::description::{DurationField, Settings};
use super::maintenance::{Scope, Task};
use super::request::Request;
use super::steps::{RETRY_PAUSE, StepError};
use super::{Described, NodeContext};
use crate::cluster::Quorum;
use crate::internal::{self, Call, Digest, Operator, Performed, Promises, TaskTarget};
use crate::{Error, Result, Servers};
use async_trait::async_trait;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use testbed::NodeId;
use tokio::time::{Instant, sleep};

/// Minimum timeout of one step of a task.
const TASK_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout of a step that only reads, and of traffic.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);
/// What shakedown itself keeps in a node's directory, apart from the output of the server, its helpers and commands.
const OWN_NODE_FILES: [&str; 4] = ["backups", "classes.*", "*.signalled", "*.starts"];

/// The limits that the store states. A limit that is left out is not tested.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct Limits {
    /// The size of the largest value that a write may have, such as `1MiB`.
    #[serde(deserialize_with = "text::units::field::optional_bytes")]
    #[schemars(with = "Option<super::template::Template>")]
    value_size: Option<u64>,
    /// Maximum time from SIGTERM to the server's exit.
    shutdown: Option<DurationField>,
    /// Maximum time until a healthy, connected majority serves writes.
    failover: Option<DurationField>,
}

type Tasks = BTreeMap<&'static str, Task>;

/// The tasks and the traffic of a description, by name.
pub(super) struct Repertoire {
    pub tasks: Tasks,
    traffic: Tasks,
    /// Whether a task with `rescales` has been requested.
    is_rescaled: AtomicBool,
}

impl Repertoire {
    pub fn new(description: &'static super::Description, extensions: &super::Extensions) -> Self {
        let tasks = description.upkeep.iter().map(|(name, basics)| {
            (
                name.as_str(),
                Task::with_basics(extensions.maintenance.get(name), basics),
            )
        });
        // The names must live as long as the description, whose text has them unless they are escaped there.
        let traffic = extensions.traffic.iter().filter_map(|(name, traffic)| {
            let start = description.text.find(name)?;
            Some((
                &description.text[start..start + name.len()],
                traffic.clone().into(),
            ))
        });
        Self {
            tasks: tasks.collect(),
            traffic: traffic.collect(),
            is_rescaled: AtomicBool::new(false),
        }
    }
}

impl Described {
    fn available(&self, tasks: &Tasks) -> Vec<internal::Task> {
        let settings = self.deployment.settings.lock();
        let available = tasks.iter().filter(|(_, task)| task.applies(&settings));
        available.map(|(name, task)| task.summary(name)).collect()
    }

    fn task(&self, name: &str) -> Result<&Task> {
        let task = self.repertoire.tasks.get(name);
        task.ok_or_else(|| self.unsupported_error(&format!("perform `{name}`")))
    }

    fn context_for(&self, node: &NodeId, call: &Call) -> Result<NodeContext> {
        let mut context = self.deployment.on(node)?.with_target(call.target.clone());
        let arguments = call.arguments.clone().into_iter();
        context
            .values
            .extend(arguments.map(|(name, value)| (name.into(), value)));
        Ok(context)
    }

    /// Performs one field of a task on the task's servers.
    async fn perform_field(
        &self,
        call: &Call,
        field: &str,
        steps: &[Request],
        timeout: Duration,
    ) -> std::result::Result<(), StepError> {
        let (scope, path) = (
            self.task(&call.name)?.servers,
            format!("maintenance.{}{field}", call.name),
        );
        let mut result = Ok(());
        for node in self.deployment.env()?.nodes().iter().map(|node| node.id()) {
            if scope == Scope::Target && call.target.as_ref() != Some(node) {
                continue;
            }
            match self
                .perform(self.context_for(node, call)?, &path, steps, timeout)
                .await
            {
                Ok(()) if scope == Scope::One => return Ok(()),
                outcome => result = result.and(outcome),
            }
        }
        result
    }

    /// Performs a task from its precondition to its undoing, with a target and arguments that are drawn here.
    pub(super) async fn perform_whole_task(&self, name: &str) -> Result<()> {
        let (task, env) = (self.task(name)?, self.deployment.env()?);
        let below = |bound: u64| RandomState::new().hash_one(()) % bound;
        let mut call = Call {
            name: name.to_owned(),
            target: None,
            arguments: task.summary("").draw(below),
        };
        if let Some(role) = task.target {
            let (leader, mut nodes) = (
                self.leader(env.as_ref()).await,
                self.deployment.present(env.as_ref()),
            );
            nodes.retain(|node| match (role, &leader) {
                (TaskTarget::Leader, Some(leader)) => node == leader,
                (TaskTarget::Follower, Some(leader)) => node != leader,
                _ => true,
            });
            let Some(target) = nodes.get(below(nodes.len().max(1) as u64) as usize) else {
                return Err(Error::Failed(format!(
                    "maintenance.{name} has no server to aim at"
                )));
            };
            call.target = Some(target.clone());
        }
        let settled = async {
            if let Performed::Skipped(why) = Operator::perform(self, &call).await? {
                return Err(Error::Failed(why));
            }
            let deadline = Instant::now() + task.within.map_or(TASK_TIMEOUT, |within| within.0);
            while let Some(why) = self.why_unsettled(&call).await {
                if Instant::now() >= deadline {
                    return Err(Error::Failed(why));
                }
                sleep(RETRY_PAUSE).await;
            }
            Ok(())
        };
        settled.await.and(self.undo(&call).await)
    }
}

#[async_trait]
impl Operator for Described {
    fn shorten_starts(&self) {
        self.collects_rarely.store(true, Ordering::Relaxed);
        let installation = &self.deployment.installation;
        if !installation.elsewhere && installation.image.is_none() {
            self.class_archive.enable();
        }
    }

    async fn fill_start_cache(&self) -> Result<()> {
        self.class_archive.build(&self.deployment).await
    }

    fn promises(&self) -> Promises {
        let (limits, cluster) = (&self.extensions.limits, &self.extensions.cluster);
        let replicas = cluster.replicas.as_ref();
        let replicas =
            replicas.and_then(|count| count.fill(&Settings(&self.deployment.settings.lock())).ok());
        let replicas = replicas.and_then(|count| count.parse::<usize>().ok());
        let is_rescaled = self.repertoire.is_rescaled.load(Ordering::Relaxed);
        let operations = &self.description.operations;
        let watch_events = operations
            .get("watch")
            .and_then(|watch| watch.events.as_ref());
        Promises {
            min_replicas: replicas.map_or(0, |count| if is_rescaled { 1 } else { count }),
            max_value_bytes: limits.value_size,
            shutdown: limits.shutdown.map(|limit| limit.0),
            failover: limits.failover.map(|limit| limit.0),
            needs_majority: cluster.quorum == Some(Quorum::Majority),
            is_partial: replicas.is_some(),
            has_learners: self
                .extensions
                .members
                .iter()
                .any(|members| !members.promote.0.is_empty()),
            runs_alone: cluster.runs_alone,
            watches_future: watch_events.is_some_and(|events| events.future_starts),
            notifies_progress: operations.contains_key(super::operations::WATCH_PROGRESS.0),
        }
    }

    fn tasks(&self) -> Vec<internal::Task> {
        self.available(&self.repertoire.tasks)
    }

    fn scratch_files(&self) -> Option<Vec<String>> {
        let server = &self.description.server;
        let programs = server.helpers.keys().chain([&self.description.system]);
        let logs = programs.map(|name| format!("{name}.log"));
        let declared = server.scratch.iter().chain(server.files.keys()).cloned();
        let own = OWN_NODE_FILES.map(String::from);
        let outputs = self.deployment.state.lock().command_outputs.clone();
        Some(declared.chain(logs).chain(own).chain(outputs).collect())
    }

    fn functions(&self) -> testbed::tracer::Patterns {
        let section = self.extensions.functions.clone();
        testbed::tracer::Patterns {
            only: section.only,
            include: section.include,
            exclude: section.exclude,
            only_crate: None,
        }
    }

    fn bucket_use(&self) -> Option<internal::BucketUse> {
        self.described_bucket_use()
    }

    fn bucket(&self) -> Option<std::sync::Arc<bucket::Bucket>> {
        self.deployment.state.lock().bucket.clone()
    }

    async fn replace_machine(&self, node: &NodeId, is_takeover: bool) -> Result<()> {
        self.deployment.on(node)?.replace_machine(is_takeover).await
    }

    fn route_to_predecessor(&self, node: Option<&NodeId>) {
        self.deployment.state.lock().served_by_predecessor = node.cloned();
    }

    fn trade_offs(&self) -> Vec<internal::TradeOff> {
        let all = self.extensions.trade_offs.iter();
        all.map(|(name, each)| each.summary(name)).collect()
    }

    fn version_of(&self, program: &std::path::Path) -> Option<String> {
        let settings = self.deployment.settings.lock().clone();
        // Any other command would report the installed release.
        let command = self
            .description
            .server
            .version
            .first()?
            .fill(&Settings(&settings))
            .ok();
        (command == self.description.server_program(&settings))
            .then(|| super::programs::version(self.description, &settings, program))?
    }

    fn names(&self) -> Vec<&'static str> {
        let Repertoire { tasks, traffic, .. } = &self.repertoire;
        tasks.keys().chain(traffic.keys()).copied().collect()
    }

    async fn perform(&self, call: &Call) -> Result<Performed> {
        let task = self.task(&call.name)?;
        if let Err(unmet) = self
            .perform_field(call, ".if", &task.precondition.0, QUERY_TIMEOUT)
            .await
        {
            return Ok(Performed::Skipped(Error::from(unmet).to_string()));
        }
        self.repertoire
            .is_rescaled
            .fetch_or(task.rescales, Ordering::Relaxed);
        let timeout = TASK_TIMEOUT.max(self.answers_within());
        self.perform_field(call, "", &task.steps(), timeout).await?;
        Ok(Performed::Done)
    }

    async fn why_unsettled(&self, call: &Call) -> Option<String> {
        let steps = &self.task(&call.name).ok()?.settled.0;
        let unmet = self
            .perform_field(call, ".settled", steps, QUERY_TIMEOUT)
            .await
            .err()?;
        Some(Error::from(unmet).to_string())
    }

    async fn undo(&self, call: &Call) -> Result<()> {
        let steps = &self.task(&call.name)?.undo.0;
        Ok(self
            .perform_field(call, ".undo", steps, self.answers_within())
            .await?)
    }

    fn traffic(&self) -> Vec<internal::Task> {
        self.available(&self.repertoire.traffic)
    }

    async fn send_traffic(&self, call: &Call) -> Result<()> {
        let traffic = self.repertoire.traffic.get(call.name.as_str());
        let Some((traffic, node)) = traffic.zip(call.target.as_ref()) else {
            return Err(self.unsupported_error(&format!("send `{}`", call.name)));
        };
        let (context, path) = (
            self.context_for(node, call)?,
            format!("traffic.{}", call.name),
        );
        Ok(Described::perform(self, context, &path, &traffic.steps(), QUERY_TIMEOUT).await?)
    }

    fn has_digest(&self) -> bool {
        !self.extensions.digest.is_empty()
    }

    async fn digest(&self, node: &NodeId) -> Result<Digest> {
        let mut digest = Digest::new();
        for (name, steps) in &self.extensions.digest {
            let (context, path) = (self.deployment.on(node)?, format!("digest.{name}"));
            let read = self
                .read_by_steps(context, &path, &steps.0, QUERY_TIMEOUT)
                .await;
            let mut value = read.map_err(|error| error.within(&path))?;
            // Stores list their members, leases and users in any order.
            if let Value::Array(items) = &mut value {
                items.sort_by_cached_key(Value::to_string);
            }
            digest.insert(name.clone(), value);
        }
        Ok(digest)
    }

    fn setting(&self, name: &str) -> Option<String> {
        self.deployment.settings.lock().get(name).cloned()
    }

    fn stock_value(&self, name: &str) -> Option<String> {
        let by_version = crate::Tunable::store_default(self, name);
        by_version.or_else(|| self.description.settings.get(name)?.stock_value())
    }

    fn bulk_writer(&self, node: &NodeId) -> Option<Box<dyn crate::Client>> {
        self.fast_writer(node)
    }

    fn bulk_protocol(&self) -> Option<&'static str> {
        self.fast_protocol()
    }

    fn clients_per_program(&self) -> usize {
        let client = self.description.client.as_ref();
        client.map_or(1, |client| client.parallel)
    }

    fn protocol(&self) -> &'static str {
        let mut operations = self.description.operations.values();
        if !self.description.client_command().is_empty() {
            "a client program"
        } else if operations.any(|request| !request.redis.is_empty()) {
            "the Redis protocol"
        } else {
            "HTTP/1.1"
        }
    }

    fn failure_detection(&self) -> Option<internal::FailureDetection> {
        let declared = self.extensions.cluster.failure_detection.as_ref()?;
        declared.resolve(&Settings(&self.deployment.settings.lock()))
    }

    fn is_fixed(&self, name: &str) -> bool {
        self.description
            .settings
            .get(name)
            .is_some_and(|setting| setting.is_fixed())
    }

    fn config_line(&self, name: &str, value: &str) -> Option<String> {
        self.description.config_line(name, value)
    }
}
