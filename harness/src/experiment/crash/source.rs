//! Starts a cluster on a copy of the user's data (`--from`), and proves that it has loaded them.
//!
//! The data are a backup file, or the data directory of one server. A server that does not find them starts empty, and would seem
//! very fast. So [`opened`] watches which files of the [`copy`] it opens, and a store that can count its keys must have some.

mod copy;
mod opened;

use super::{Restarts, state_timeout};
use crate::exit::{At as _, Failure, Result};
use crate::run::data;
use crate::run::prepare::ValidatedTest;
use futures::future::join_all;
use itertools::{Either, Itertools};
use opened::{OpenedFiles, Watch};
use results::amounts::size;
use std::path::Path;
use systems::{System, Tunable};

/// Number of copies of the data that even a tuning of one value keeps: the base state, one cluster, and the running server.
const MIN_COPIES: u64 = 3;
/// A store that loads all its keys must open this share of the bytes. It may ignore a second form of the same data.
const MIN_OPENED_SHARE: f64 = 0.1;
/// Number of keys that the wait for the first write adds.
const PROBE_KEYS: u64 = 1;

impl Restarts {
    /// Starts the servers on a copy of the data. Any failure with them is an error in the user's input.
    pub async fn start_from(&self, checked: &ValidatedTest, source: &Path) -> Result<()> {
        self.bootstrap(checked.system.as_ref()).await?;
        let started = self.load_source(checked, source).await;
        started.map_err(|failure| Failure::usage(format!("--from {}: {failure}", source.display())))
    }

    async fn load_source(&self, checked: &ValidatedTest, source: &Path) -> Result<()> {
        let system = checked.system.as_ref();
        let tunable =
            (system.tunable()).ok_or_else(|| Failure::usage("the store cannot be cloned"))?;
        let (needed, free) = (MIN_COPIES * checked.spec.prefill.0, self.free_disk_bytes()?);
        if needed > free {
            return Err(Failure::usage(format!(
                "its copies need at least {} of disk space, but only {} is free. Pass --runs with a directory on a larger disk",
                size(needed),
                size(free)
            )));
        }
        let opened = if source.is_dir() {
            self.start_from_directory(checked, tunable, source).await?
        } else {
            self.start_from_backup(checked, source).await?;
            None
        };
        let keys = self.count_keys(tunable).await?;
        why_not_loaded(opened.as_ref(), keys).map_or(Ok(()), |why| {
            Err(Failure::usage(format!(
                "the server has not read the data: {why}{}",
                backup_hint(tunable, source)
            )))
        })
    }

    async fn start_from_backup(&self, checked: &ValidatedTest, file: &Path) -> Result<()> {
        let (system, limit) = (checked.system.as_ref(), state_timeout(checked));
        data::restore(system, file, self.start(system), limit).await?;
        let written = tokio::time::timeout(limit, self.first_write(system)).await;
        written.map_err(|_| Failure::usage(format!("no write was accepted within {limit:?}")))?
    }

    /// Returns the files that the server opened until its first write, if they could be watched.
    async fn start_from_directory(
        &self,
        checked: &ValidatedTest,
        tunable: &dyn Tunable,
        source: &Path,
    ) -> Result<Option<OpenedFiles>> {
        let system: &dyn System = checked.system.as_ref();
        let [node] = self.environment().nodes() else {
            return Err(Failure::usage(
                "a data directory starts only one server; pass a backup file instead",
            ));
        };
        let data = systems::data_dir(node.as_ref());
        let has_checkpoint = tunable.log_files(source).checkpoint_bytes.is_some();
        let target = match copy::target(source, &data)? {
            _ if has_checkpoint => data.clone(),
            Some(target) => target,
            None => {
                let usual = copy::names(&data).harness_at(&data)?;
                let mut usual = usual
                    .iter()
                    .map(|name| format!(", and no `{}`", name.display()));
                return Err(Failure::usage(format!(
                    "not a data directory of {}: it has no checkpoint{}{}",
                    system.name(),
                    usual.join(""),
                    backup_hint(tunable, source)
                )));
            }
        };
        testbed::files::remove_dir(&data)?;
        copy::directory(source, &target)?;
        let limit = state_timeout(checked);
        tunable.prepare_copy(node.id(), limit).await?;

        let watch = Watch::start(&target)
            .inspect_err(|error| tracing::warn!(%error, "cannot watch the copied files"));
        if self.time_to_serve(system, limit).await?.is_measured() {
            return Ok(watch.ok().and_then(Watch::finish));
        }
        Err(Failure::usage(format!(
            "the server accepted no write within {limit:?}. It must be able to start alone, which a member of a cluster usually cannot"
        )))
    }

    /// Returns the largest number of keys on any server, if the store can count them.
    async fn count_keys(&self, tunable: &dyn Tunable) -> Result<Option<u64>> {
        let nodes = self.nodes();
        let counts = join_all(nodes.iter().map(|node| tunable.count_keys(node))).await;
        // A replica may still be loading.
        let (counts, errors): (Vec<_>, Vec<_>) = counts
            .into_iter()
            .partition_map(|count| count.map_or_else(Either::Right, Either::Left));
        match errors.into_iter().next() {
            Some(error) if counts.is_empty() => Err(error.into()),
            _ => Ok(counts.into_iter().flatten().max()),
        }
    }
}

/// Returns the evidence that a server has started without the data, if there is any.
fn why_not_loaded(files: Option<&OpenedFiles>, keys: Option<u64>) -> Option<String> {
    // Only a store that counts its keys is known to load all of them when it starts.
    let min_share = keys.map_or(0.0, |_| MIN_OPENED_SHARE);
    if let Some(files) = files
        && let Some((ignored, bytes)) = &files.largest_ignored
        && files.opened_bytes as f64 <= min_share * files.total_bytes as f64
    {
        return Some(format!(
            "it opened only {} of {}, and not `{}` ({}). The files must have the names that the store's description configures",
            size(files.opened_bytes),
            size(files.total_bytes),
            ignored.display(),
            size(*bytes)
        ));
    }
    keys.filter(|keys| *keys <= PROBE_KEYS).map(|_| {
        "it has loaded no key. The data may be empty, or their keys may have expired".into()
    })
}

/// Returns advice for a directory that holds a backup file.
fn backup_hint(tunable: &dyn Tunable, source: &Path) -> String {
    let file = tunable.backup_file().map(|name| source.join(name));
    file.filter(|file| file.is_file())
        .map_or(String::new(), |file| {
            format!(". To restore its backup, pass --from {}", file.display())
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_must_open_its_files_and_have_keys_if_it_counts_them() {
        let files = |opened_bytes| OpenedFiles {
            total_bytes: 1_000,
            opened_bytes,
            largest_ignored: (opened_bytes < 1_000)
                .then(|| ("big.aof".into(), 1_000 - opened_bytes)),
        };
        for (opened_bytes, keys, expected) in [
            (Some(0), None, Some("not `big.aof`")),
            (Some(0), Some(1), Some("not `big.aof`")),
            // A small, stale snapshot beside the real data.
            (Some(10), Some(5), Some("not `big.aof`")),
            // A store that reads its tables on demand.
            (Some(10), None, None),
            (Some(400), Some(5), None),
            (Some(1_000), Some(1), Some("no key")),
            (None, Some(1), Some("no key")),
            (None, Some(2), None),
        ] {
            let why = why_not_loaded(opened_bytes.map(files).as_ref(), keys);
            assert_eq!(
                why.is_some(),
                expected.is_some(),
                "{opened_bytes:?}, {keys:?}"
            );
            assert!(
                why.unwrap_or_default()
                    .contains(expected.unwrap_or_default())
            );
        }
    }
}
