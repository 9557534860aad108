//! The section `tuning` of a description: the store's own defaults, its log and checkpoint files, and batch loading.

use super::body::Body;
use super::description::Setting;
use super::request::Request;
use super::template::{Check, Placeholder, Resolver, Template, fill_all};
use super::{Described, operations, redis};
use crate::backups::Backup;
use crate::{Error, LogFiles, Result, Tunable};
use async_trait::async_trait;
use checker::Op;
use schemars::JsonSchema;
use serde::Deserialize;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::path::{Component, Path};
use std::time::Duration;
use testbed::NodeId;

/// Placeholders for the log index in a file name, each with its radix.
const INDEX_PLACEHOLDERS: [(&str, u32); 2] = [("{index}", 10), ("{index|hex}", 16)];
const MAX_BATCH_SIZE: usize = 10_000;

#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "Tuning")]
pub(crate) struct Section {
    /// For each interval setting, the value that the store uses when it is not configured.
    store_defaults: BTreeMap<String, Template>,
    /// The checkpoint files. The file name may contain `*`, and `{index}` or `{index|hex}`.
    checkpoint_files: Option<FilePattern>,
    /// The files that a restart replays. The file name may contain `*`.
    log_files: Option<FilePattern>,
    /// The only file in `{backup}` that a restore reads. `tune --from FILE` provides it.
    backup_file: Option<String>,
    /// How to load many writes with one request.
    batch: Option<Batch>,
}

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Batch {
    /// Maximum number of writes in one request.
    size: usize,
    /// One write. An HTTP request gets the JSON array of all writes as `{batch}`; a Redis command gets their words appended.
    #[schemars(with = "serde_json::Value")]
    each: Body,
    /// An HTTP request with `{batch|json}` in its body, or a Redis command.
    request: Request,
}

/// A path below the data directory. Its file name may contain `*` and one of [`INDEX_PLACEHOLDERS`].
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(try_from = "String")]
#[schemars(description = "A path below the data directory.")]
struct FilePattern {
    directory: String,
    /// The file name, with `*` in place of the index.
    name: String,
    /// Which `*` is the index, and its radix.
    index: Option<(usize, u32)>,
}

impl TryFrom<String> for FilePattern {
    type Error = String;

    fn try_from(text: String) -> std::result::Result<Self, String> {
        let (directory, name) = text.rsplit_once('/').unwrap_or(("", &text));
        let (mut name, mut index) = (name.to_owned(), None);
        for (placeholder, radix) in INDEX_PLACEHOLDERS {
            if let Some((before, after)) = name.split_once(placeholder).filter(|_| index.is_none())
            {
                index = Some((before.matches('*').count(), radix));
                name = format!("{before}*{after}");
            }
        }
        let mut components = Path::new(&text).components();
        if name.is_empty()
            || name.contains('{')
            || directory.contains(['*', '{'])
            || !components.all(|part| matches!(part, Component::Normal(_)))
        {
            return Err(format!(
                "{text:?} must be a path below the data directory; only its file name may contain `*` and one `{{index}}` or \
                 `{{index|hex}}`"
            ));
        }
        Ok(Self {
            directory: directory.to_owned(),
            name,
            index,
        })
    }
}

impl FilePattern {
    /// Returns the matching files, each with the index in its name if the pattern has one.
    fn find(&self, data: &Path) -> Vec<(Option<u64>, Metadata)> {
        let entries = fs::read_dir(data.join(&self.directory));
        let matching = entries.into_iter().flatten().flatten().filter_map(|entry| {
            let name = entry.file_name().into_string().ok()?;
            let parts = captures(&self.name, &name)?;
            let index = match self.index {
                Some((part, radix)) => Some(u64::from_str_radix(parts[part], radix).ok()?),
                None => None,
            };
            Some((index, entry.metadata().ok()?))
        });
        matching.collect()
    }
}

/// Returns the text that each `*` of `pattern` matches in `name`, or `None` if the name does not match.
fn captures<'a>(pattern: &str, name: &'a str) -> Option<Vec<&'a str>> {
    let Some((prefix, rest)) = pattern.split_once('*') else {
        return (pattern == name).then(Vec::new);
    };
    let name = name.strip_prefix(prefix)?;
    (0..=name.len()).find_map(|end| {
        let (captured, after) = name.split_at_checked(end)?;
        Some([vec![captured], captures(rest, after)?].concat())
    })
}

impl Section {
    /// Returns the path of an invalid field, and the problem. `known` accepts the placeholders of a node.
    pub fn check(
        &self,
        settings: &BTreeMap<String, Setting>,
        known: Check<'_>,
    ) -> std::result::Result<(), (&'static str, String)> {
        for (key, value) in &self.store_defaults {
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
        let batch = self.batch.as_ref();
        batch.map_or(Ok(()), |batch| {
            batch.check(known).map_err(|why| ("tuning.batch", why))
        })
    }

    fn log_files(&self, data: &Path) -> LogFiles {
        let mut found = LogFiles::default();
        if let Some(pattern) = &self.checkpoint_files {
            let files = pattern.find(data).into_iter();
            let newest = files.max_by_key(|(index, file)| (*index, file.modified().ok()));
            found.checkpoint_bytes = newest.as_ref().map(|(_, file)| file.len());
            found.checkpoint_modified = newest.as_ref().and_then(|(_, file)| file.modified().ok());
            let index = newest.and_then(|(index, _)| index).unwrap_or(0);
            found.checkpoint_index = pattern.index.map(|_| index);
        }
        if let Some(pattern) = &self.log_files {
            found.log_bytes = Some(pattern.find(data).iter().map(|(_, file)| file.len()).sum());
        }
        found
    }
}

impl Batch {
    fn check(&self, known: Check<'_>) -> std::result::Result<(), String> {
        if !(1..=MAX_BATCH_SIZE).contains(&self.size) {
            return Err(format!("`size` must be from 1 to {MAX_BATCH_SIZE}"));
        }
        self.each.check(&|name| match name.name.as_str() {
            "key" | "value" => Ok(()),
            other => Err(format!(
                "`each` can use `{{key}}` and `{{value}}`, not `{{{other}}}`"
            )),
        })?;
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
            _ if has_batch.get() && self.request.body.is_some() => Ok(()),
            _ => Err(
                "`request` must be a Redis command, or an HTTP request with `{batch}` in its body"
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

fn write_resolver(write: &Op) -> impl Resolver {
    move |name: &Placeholder| operations::value(write, &name.name).map(Cow::into_owned)
}

#[async_trait]
impl Tunable for Described {
    fn store_default(&self, setting: &str) -> Option<String> {
        let section = self.extensions.tuning.as_ref()?;
        section.store_defaults.get(setting)?.literal()
    }

    fn log_files(&self, data: &Path) -> LogFiles {
        let section = self.extensions.tuning.as_ref();
        section.map_or_else(LogFiles::default, |section| section.log_files(data))
    }

    fn backup_file(&self) -> Option<&str> {
        self.extensions.tuning.as_ref()?.backup_file.as_deref()
    }

    async fn import_backup(&self, file: &Path) -> Result<Backup> {
        let name = self
            .backup_file()
            .ok_or_else(|| self.unsupported_error("import a backup"))?;
        self.backup_from_file(file, name).await
    }

    fn batch_size(&self) -> Option<usize> {
        Some(self.extensions.tuning.as_ref()?.batch.as_ref()?.size)
    }

    async fn write_batch(&self, id: &NodeId, writes: &[Op], timeout: Duration) -> Result<()> {
        let failed = |why: String| Error::Failed(format!("{id}: tuning.batch: {why}"));
        let section = self.extensions.tuning.as_ref();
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
            redis::send(&mut None, node.server(request.port), &command, timeout)
                .await
                .map_err(|failure| failure.reason().to_string())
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

    fn parse(section: &str) -> Result<Section> {
        let text = format!(
            "{{system: a, port: 1, server: {{start: [a]}}, operations: {{read: {{get: /}}}}, \
             settings: {{every: {{default: 1, to: 9, help: h}}}}, tuning: {section}}}"
        );
        Ok(Description::parse(&text, "a.yaml")?
            .extensions()
            .tuning
            .unwrap())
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
    fn invalid_fields_are_rejected() {
        for (section, expected) in [
            ("{store-defaults: {other: 1}}", "no such setting"),
            ("{store-defaults: {every: 10}}", "not allowed"),
            ("{backup-file: ../a}", "without a directory"),
            ("{log-files: ../a}", "below the data directory"),
            ("{log-files: '*/a'}", "only its file name"),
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
                "`each` can use",
            ),
        ] {
            let error = parse(section).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
