//! The section `tuning` of a description: the store's own defaults, its log and checkpoint files, batch loading, and how to
//! start on the user's data.

mod files;
mod grpc;
mod pipeline;
mod pool;

use super::body::Body;
use super::description::Setting;
use super::request::Request;
use super::response::plain;
use super::steps::{self, Steps};
use super::template::{Check, Placeholder, Resolver, Template, fill_all};
use super::versions::for_version;
use super::{Described, NodeContext, operations, redis};
use crate::backups::Backup;
use crate::{BulkWrites, Error, LogFiles, Result, Tunable};
use async_trait::async_trait;
use checker::Op;
use files::{FilePattern, MatchedFile};
use schemars::JsonSchema;
use serde::Deserialize;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use testbed::NodeId;

const MAX_BATCH_SIZE: usize = 10_000;
const COUNT_TIMEOUT: Duration = Duration::from_secs(60);
const RESTORE: &str = "tuning.restore";
const PREPARE_COPY: &str = "tuning.prepare-copy";
const KEY_COUNT: &str = "tuning.key-count";

#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "Tuning")]
pub(crate) struct Section {
    /// For each interval setting, the value that the store uses when it is not configured.
    store_defaults: BTreeMap<String, Template>,
    /// Overrides `store-defaults` for the given version and later ones.
    store_defaults_since: BTreeMap<String, BTreeMap<String, Template>>,
    /// A command that prints the number of log entries that a restart would replay.
    log_entries: Vec<Template>,
    /// A command that prints the number of log bytes that a restart would replay.
    log_bytes: Vec<Template>,
    /// The checkpoint files. The file name may contain `*`, and `{index}` or `{index|hex}`.
    checkpoint_files: Option<FilePattern>,
    /// The files that a restart replays. The file name may contain `*`.
    log_files: Option<FilePattern>,
    /// The only file in `{backup}` that a restore reads. `tune --from FILE` provides it.
    backup_file: Option<String>,
    /// Commands that replace `backup.restore` for `tune --from FILE`, if that would change the data.
    restore: Steps,
    /// Commands that adapt the copy in `{data}` before a server first starts on it, for `tune --from DIR`.
    prepare_copy: Steps,
    /// A request whose `value` is the number of keys, for a store that loads all of them when it starts.
    key_count: Option<Request>,
    /// How to load many writes with one request.
    batch: Option<Batch>,
    /// Writes over gRPC, for loads that are not checked.
    grpc: Option<grpc::Section>,
    /// Pipelined writes in the protocol of Redis, ZooKeeper or NATS, for loads that are not checked.
    pipeline: Option<pipeline::Section>,
}

/// The connections of the loads that are not checked.
#[derive(Default)]
pub(super) struct BulkConnections {
    grpc: Arc<pool::Pool<super::grpc::Connection>>,
    pipeline: Arc<pool::Pool<pipeline::Connection>>,
}

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Batch {
    /// Maximum number of writes in one request.
    size: usize,
    /// One write. An HTTP request gets the JSON array of all writes as `{batch}`; a Redis command gets their words appended.
    #[schemars(with = "serde_json::Value")]
    each: Body,
    /// An HTTP request with `{batch|json}` in its body, a call of the client program with `{batch}`, or a Redis command.
    request: Request,
}

impl Section {
    /// Returns the path of an invalid field, and the problem. `known` accepts the placeholders of a node.
    pub fn check(
        &self,
        settings: &BTreeMap<String, Setting>,
        known: Check<'_>,
    ) -> std::result::Result<(), (&'static str, String)> {
        for (path, command) in [
            ("tuning.log-entries", &self.log_entries),
            ("tuning.log-bytes", &self.log_bytes),
        ] {
            command
                .iter()
                .try_for_each(|word| word.check(known))
                .map_err(|problem| (path, problem))?;
        }
        for (key, value) in self
            .store_defaults
            .iter()
            .chain(self.store_defaults_since.values().flatten())
        {
            let setting = settings.get(key).ok_or("there is no such setting".into());
            setting
                .and_then(|setting| setting.accept(&value.literal().unwrap_or_default()))
                .map_err(|problem| ("tuning.store-defaults", format!("`{key}`: {problem}")))?;
        }
        if let Some(name) = &self.backup_file
            && Path::new(name).file_name() != Some(name.as_ref())
        {
            return Err((
                "tuning.backup-file",
                "expected a file name without a directory".into(),
            ));
        }
        let with_backup: Check<'_> = &|name| match name.name.as_str() {
            "backup" => Ok(()),
            _ => known(name),
        };
        for (path, commands, known) in [
            (RESTORE, &self.restore.0, with_backup),
            (PREPARE_COPY, &self.prepare_copy.0, known),
        ] {
            if commands.iter().any(|step| step.command.is_empty()) {
                let problem = "it runs before the server starts, so each step must be a `command`";
                return Err((path, problem.into()));
            }
            steps::check(commands, known).map_err(|problem| (path, problem))?;
        }
        if let Some(request) = &self.key_count {
            if request.value.is_none() || !request.command.is_empty() {
                return Err((KEY_COUNT, "expected a request with a `value`".into()));
            }
            request.check(known).map_err(|why| (KEY_COUNT, why))?;
        }
        if let Some(grpc) = &self.grpc {
            grpc.check().map_err(|why| ("tuning.grpc", why))?;
        }
        if let Some(pipeline) = &self.pipeline {
            pipeline.check().map_err(|why| ("tuning.pipeline", why))?;
        }
        let batch = self.batch.as_ref();
        batch.map_or(Ok(()), |batch| {
            batch.check(known).map_err(|why| ("tuning.batch", why))
        })
    }

    /// Returns the store's default for a setting, in the release that prints this version line.
    fn store_default(&self, setting: &str, version: Option<&str>) -> Option<String> {
        let newer = version
            .and_then(|version| for_version(&self.store_defaults_since, version)?.get(setting));
        newer.or(self.store_defaults.get(setting))?.literal()
    }

    fn log_files(&self, data: &Path) -> LogFiles {
        let find = |pattern: &Option<FilePattern>| Some(pattern.as_ref()?.find(data));
        self.summarize(find(&self.checkpoint_files), find(&self.log_files))
    }

    async fn inspect_log(&self, node: &NodeContext, is_remote: bool) -> Result<LogFiles> {
        let [mut checkpoints, mut logs] = [None, None];
        for (files, pattern) in [
            (&mut checkpoints, &self.checkpoint_files),
            (&mut logs, &self.log_files),
        ] {
            if let Some(pattern) = pattern {
                *files = Some(pattern.find_on(node, is_remote).await?);
            }
        }
        let found = self.summarize(checkpoints, logs);
        Ok(LogFiles {
            log_entries: printed_number(node, &self.log_entries, "tuning.log-entries").await?,
            log_bytes: printed_number(node, &self.log_bytes, "tuning.log-bytes")
                .await?
                .or(found.log_bytes),
            ..found
        })
    }

    fn summarize(
        &self,
        checkpoints: Option<Vec<MatchedFile>>,
        logs: Option<Vec<MatchedFile>>,
    ) -> LogFiles {
        let newest = checkpoints
            .iter()
            .flatten()
            .max_by_key(|file| (file.index, file.modified));
        let has_index = self
            .checkpoint_files
            .as_ref()
            .is_some_and(FilePattern::has_index);
        LogFiles {
            checkpoint_index: has_index.then(|| newest.and_then(|file| file.index).unwrap_or(0)),
            checkpoint_bytes: newest.map(|file| file.bytes),
            checkpoint_modified: newest.map(|file| file.modified),
            log_bytes: logs.map(|files| files.iter().map(|file| file.bytes).sum()),
            log_entries: None,
        }
    }
}

/// Returns the number on the last line that a command prints, or `None` if there is no command.
async fn printed_number(
    node: &NodeContext,
    command: &[Template],
    field: &str,
) -> Result<Option<u64>> {
    if command.is_empty() {
        return Ok(None);
    }
    let output = node.output(&node.command(command, field)?).await?;
    let last = output.trim().lines().last().unwrap_or_default().trim();
    let number = last.parse().map_err(|_| {
        Error::Failed(format!(
            "{field}: expected a number, but the command printed {last:?}"
        ))
    })?;
    Ok(Some(number))
}

impl Batch {
    fn check(&self, known: Check<'_>) -> std::result::Result<(), String> {
        if !(1..=MAX_BATCH_SIZE).contains(&self.size) {
            return Err(format!("`size` must be from 1 to {MAX_BATCH_SIZE}"));
        }
        self.each.check(&check_write_placeholder)?;
        let is_redis = !self.request.redis.is_empty();
        let has_batch = std::cell::Cell::new(false);
        self.request.check(&|name| {
            if name.name == "batch" && !is_redis {
                has_batch.set(true);
                return Ok(());
            }
            known(name)
        })?;
        match &self.each {
            Body::List(args)
                if is_redis && args.iter().all(|word| matches!(word, Body::Text(_))) =>
            {
                Ok(())
            }
            _ if is_redis => Err("for a Redis command, `each` must be a list of strings".into()),
            _ if has_batch.get() && (self.request.body.is_some() || self.request.json.is_some() || !self.request.client.is_empty()) => Ok(()),
            _ => Err(
                "`request` must be a Redis command, a `client` call with `{batch}`, or an HTTP request with `{batch}` in its body"
                    .into(),
            ),
        }
    }

    /// Returns the Redis command for these writes.
    fn command(
        &self,
        writes: &[Op],
        node: &dyn Resolver,
    ) -> std::result::Result<Vec<String>, String> {
        let mut command = fill_all(&self.request.redis, node)?;
        let Body::List(args) = &self.each else {
            return Ok(command);
        };
        for write in writes {
            for word in args {
                command.push(word.fill(&write_resolver(write))?.0);
            }
        }
        Ok(command)
    }

    /// Returns the value of `{batch}` for these writes.
    fn json(&self, writes: &[Op]) -> std::result::Result<String, String> {
        let items = writes
            .iter()
            .map(|write| Ok(self.each.fill(&write_resolver(write))?.0));
        let items: Vec<String> = items.collect::<std::result::Result<_, String>>()?;
        Ok(format!("[{}]", items.join(",")))
    }
}

fn check_write_placeholder(name: &Placeholder) -> std::result::Result<(), String> {
    match name.name.as_str() {
        "key" | "value" => Ok(()),
        other => Err(format!(
            "a write can use `{{key}}` and `{{value}}`, not `{{{other}}}`"
        )),
    }
}

fn write_resolver(write: &Op) -> impl Resolver {
    move |name: &Placeholder| operations::value(write, &name.name).map(Cow::into_owned)
}

impl Described {
    /// Returns the value that `tuning` states as the default of the installed version.
    pub(super) fn store_default(&self, setting: &str) -> Option<String> {
        let section = self.description.tuning.as_ref()?;
        // Finding the version may run the server's program.
        let has_versions = section
            .store_defaults_since
            .values()
            .any(|defaults| defaults.contains_key(setting));
        let version = if has_versions { self.version() } else { None };
        section.store_default(setting, version.as_deref())
    }

    fn grpc(&self) -> Option<&grpc::Section> {
        self.description.tuning.as_ref()?.grpc.as_ref()
    }

    fn pipeline(&self) -> Option<&pipeline::Section> {
        self.description.tuning.as_ref()?.pipeline.as_ref()
    }
}

impl BulkWrites for Described {
    fn protocol(&self) -> Option<&'static str> {
        self.grpc()
            .map(|_| "gRPC")
            .or_else(|| self.pipeline()?.protocol_name())
    }

    fn writer(&self, id: &NodeId) -> Option<Box<dyn crate::Client>> {
        let (node, pools) = (self.deployment.on(id).ok()?, &self.bulk_connections);
        if let Some(grpc) = self.grpc() {
            return Some(Box::new(grpc::Writer::new(
                &grpc.write,
                &pools.grpc,
                node.endpoint(grpc.port, None).ok()?,
            )));
        }
        let pipeline = self.pipeline()?;
        Some(Box::new(pipeline.writer(
            &pools.pipeline,
            node.endpoint(pipeline.port, None).ok()?,
            &self.description.fail.0,
        )?))
    }
}

#[async_trait]
impl Tunable for Described {
    async fn inspect_log(&self, id: &NodeId) -> Result<LogFiles> {
        match &self.description.tuning {
            Some(section) => {
                section
                    .inspect_log(
                        &self.deployment.on(id)?,
                        self.deployment.installation.is_remote,
                    )
                    .await
            }
            None => Ok(LogFiles::default()),
        }
    }

    fn log_files(&self, data: &Path) -> LogFiles {
        let section = self.description.tuning.as_ref();
        section.map_or_else(LogFiles::default, |section| section.log_files(data))
    }

    fn backup_file(&self) -> Option<&str> {
        self.description.tuning.as_ref()?.backup_file.as_deref()
    }

    async fn import_backup(&self, file: &Path) -> Result<Backup> {
        let name = self
            .backup_file()
            .ok_or_else(|| self.unsupported_error("import a backup"))?;
        self.backup_from_file(file, name).await
    }

    async fn restore_unchanged(&self, backup: &Backup) -> Result<bool> {
        let section = self.description.tuning.as_ref();
        let Some(section) = section.filter(|section| !section.restore.0.is_empty()) else {
            return Ok(false);
        };
        let restored = self.restore_with(backup, RESTORE, &section.restore.0).await;
        restored.map_err(|error| Error::Failed(error.to_string()))?;
        Ok(true)
    }

    async fn prepare_copy(&self, id: &NodeId, timeout: Duration) -> Result<()> {
        let section = self.description.tuning.as_ref();
        let commands = section.map_or(&[][..], |section| &section.prepare_copy.0);
        let node = self.deployment.on(id)?;
        Ok(self.perform(node, PREPARE_COPY, commands, timeout).await?)
    }

    async fn count_keys(&self, id: &NodeId) -> Result<Option<u64>> {
        let section = self.description.tuning.as_ref();
        let request = section.and_then(|section| section.key_count.as_ref());
        let Some(request) = request else {
            return Ok(None);
        };
        let failed = |why: String| Error::Failed(format!("{id}: {KEY_COUNT}: {why}"));
        let node = self.deployment.on(id)?;
        let response = self.send(request, &node, &node, COUNT_TIMEOUT).await;
        let response = response.map_err(failed)?;
        let value = request.read_value(&response, &node).ok();
        let count = value.and_then(|value| plain(&value)?.parse().ok());
        let count = count.filter(|_| request.is_success(&response, &node));
        count
            .map(Some)
            .ok_or_else(|| failed(format!("expected a number: {}", response.in_short())))
    }

    fn batch_size(&self) -> Option<usize> {
        match self.grpc() {
            Some(grpc) if grpc.batch.is_some() => Some(grpc.batch_size),
            _ => Some(self.description.tuning.as_ref()?.batch.as_ref()?.size),
        }
    }

    async fn write_batch(&self, id: &NodeId, writes: &[Op], timeout: Duration) -> Result<()> {
        if let Some(grpc) = self.grpc()
            && let Some(call) = &grpc.batch
        {
            let node = self.deployment.on(id)?;
            let sent = match node.endpoint(grpc.port, None) {
                Ok(server) => {
                    grpc::Writer::new(call, &self.bulk_connections.grpc, server)
                        .send(writes, timeout)
                        .await
                }
                Err(failure) => Err(failure),
            };
            return sent.map_err(|failure| {
                Error::Failed(format!("{id}: tuning.grpc.batch: {}", failure.reason()))
            });
        }
        let failed = |why: String| Error::Failed(format!("{id}: tuning.batch: {why}"));
        let section = self.description.tuning.as_ref();
        let batch = section.and_then(|section| section.batch.as_ref());
        let batch = batch.ok_or_else(|| failed("it is not in the description".into()))?;
        let (node, request) = (self.deployment.on(id)?, &batch.request);
        let response = if request.redis.is_empty() {
            let json = batch.json(writes).map_err(failed)?;
            let resolver = |name: &Placeholder| match name.name.as_str() {
                "batch" => Some(json.clone()),
                _ => node.owned(name),
            };
            self.send(request, &node, &resolver, timeout).await
        } else {
            let command = batch.command(writes, &node).map_err(failed)?;
            let sent = match node.endpoint(request.port, request.tls) {
                Ok(server) => redis::send(&mut None, &server, &command, timeout).await,
                Err(failure) => Err(failure),
            };
            sent.map_err(|failure| failure.reason().to_string())
        };
        let response = response.map_err(failed)?;
        if request.is_success(&response, &node) {
            Ok(())
        } else {
            Err(failed(response.in_short()))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::described::Description;
    use crate::described::description::EmptyResolver;
    use std::fs;

    fn parse(section: &str) -> Result<Section> {
        let text = format!(
            "{{system: a, port: 1, server: {{start: [a]}}, operations: {{read: {{get: /, value: text}}}}, \
             settings: {{every: {{default: 1, to: 9, help: h}}}}, tuning: {section}}}"
        );
        Ok(Description::parse(&text, "a.yaml")?.tuning.unwrap())
    }

    #[test]
    fn the_newest_checkpoint_and_the_log_are_found_by_their_file_names() {
        let data = tempfile::tempdir().unwrap();
        let section =
            parse("{checkpoint-files: 'snap/*-{index|hex}.snap', log-files: '*.log'}").unwrap();
        assert_eq!(section.log_files(data.path()).checkpoint_index, Some(0));

        fs::create_dir(data.path().join("snap")).unwrap();
        for (name, bytes) in [
            ("snap/02-00ff.snap", 7),
            ("snap/03-0010.snap", 1),
            ("snap/04-0fff.snap.tmp", 2),
            ("1.log", 10),
            ("2.log", 20),
        ] {
            fs::write(data.path().join(name), vec![0; bytes]).unwrap();
        }
        let newest = data.path().join("snap/02-00ff.snap").metadata().unwrap();
        let expected = LogFiles {
            checkpoint_modified: newest.modified().ok(),
            checkpoint_index: Some(255),
            checkpoint_bytes: Some(7),
            log_bytes: Some(30),
            log_entries: None,
        };
        assert_eq!(section.log_files(data.path()), expected);
    }

    #[test]
    fn a_batch_becomes_a_json_array_or_one_redis_command() {
        let writes = [1, 2].map(|n: i64| Op::Write {
            key: n.into(),
            value: (n * 10).into(),
        });
        let http =
            "{batch: {size: 2, each: {'{key}': '{value}'}, request: {post: /, body: '{batch}'}}}";
        let json = parse(http).unwrap().batch.unwrap().json(&writes);
        assert_eq!(json.unwrap(), r#"[{"1":"10"},{"2":"20"}]"#);
        let redis = "{batch: {size: 2, each: ['{key}', '{value}'], request: {redis: [MSET]}}}";
        let command = parse(redis)
            .unwrap()
            .batch
            .unwrap()
            .command(&writes, &EmptyResolver);
        assert_eq!(command.unwrap(), ["MSET", "1", "10", "2", "20"]);
    }

    #[test]
    fn a_default_depends_on_the_version() {
        let section =
            parse("{store-defaults: {every: 9}, store-defaults-since: {'3.6': {every: 2}}}")
                .unwrap();
        let versions = [None, Some("a 3.5.21"), Some("a 3.6.0"), Some("a 3.10.1")];
        assert_eq!(
            versions.map(|version| section.store_default("every", version).unwrap()),
            ["9", "9", "2", "2"]
        );
    }

    #[test]
    fn invalid_fields_are_rejected() {
        for (section, expected) in [
            ("{store-defaults: {other: 1}}", "no such setting"),
            ("{store-defaults: {every: 10}}", "not allowed"),
            ("{backup-file: ../a}", "without a directory"),
            ("{restore: {get: /}}", "must be a `command`"),
            (
                "{prepare-copy: {command: ['{backup}']}}",
                "tuning.prepare-copy",
            ),
            ("{key-count: {redis: [DBSIZE]}}", "with a `value`"),
            ("{log-files: ../a}", "below the data directory"),
            ("{log-files: '*/a'}", "only its last part"),
            (
                "{batch: {size: 0, each: [a], request: {redis: [A]}}}",
                "`size`",
            ),
            (
                "{batch: {size: 1, each: a, request: {redis: [A]}}}",
                "list of strings",
            ),
            (
                "{batch: {size: 1, each: a, request: {post: /}}}",
                "in its body",
            ),
            (
                "{batch: {size: 1, each: ['{addr}'], request: {redis: [A]}}}",
                "a write can use",
            ),
            ("{pipeline: {}}", "exactly one of"),
            ("{pipeline: {nats: a, zookeeper: /a}}", "exactly one of"),
            ("{pipeline: {redis: [SET, '{addr}']}}", "a write can use"),
            (
                "{grpc: {write: {method: Put, fields: {1: a}}}}",
                "must be a path",
            ),
            (
                "{grpc: {write: {method: /a/b, fields: {0: a}}}}",
                "not a field number",
            ),
            (
                "{grpc: {write: {method: /a/b, fields: {1: {2: '{addr}'}}}}}",
                "a write can use",
            ),
            (
                "{grpc: {write: {method: /a/b, fields: [a]}}}",
                "must be a map",
            ),
        ] {
            let error = parse(section).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
