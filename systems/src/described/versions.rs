//! Compares versions of a store, and makes sure that other machines do not run one that is too old for its description.

use super::{Described, programs};
use crate::{Error, Result};
use futures::future::join_all;
use itertools::Itertools;
use std::collections::BTreeMap;
use std::path::PathBuf;
use testbed::{Environment, NodeId};

/// Returns the numbers at the beginning of a word such as `3.4.23`.
fn numbers(word: &str) -> Vec<u64> {
    word.split('.')
        .map_while(|number| number.parse().ok())
        .collect()
}

/// Returns the numbers of the version in what `server.version` has printed.
fn reported(line: &str) -> Option<Vec<u64>> {
    let tokens = line.split(|c: char| c != '.' && !c.is_ascii_digit());
    tokens.map(numbers).find(|numbers| numbers.len() > 1)
}

/// Returns the entry of the highest version that is not above the one in a server's version line.
pub(super) fn for_version<'a, T>(since: &'a BTreeMap<String, T>, line: &str) -> Option<&'a T> {
    let version = reported(line)?;
    let all = since.iter().map(|(since, entry)| (numbers(since), entry));
    all.filter(|(since, _)| !since.is_empty() && *since <= version)
        .max_by(|a, b| a.0.cmp(&b.0))
        .map(|(_, entry)| entry)
}

/// Returns the store's oldest version in a list such as `15, 16, Patroni 3.0`, whose named entries are other programs.
fn oldest(written_for: &str) -> Option<Vec<u64>> {
    let versions = written_for.split(',').map(|entry| numbers(entry.trim()));
    versions.filter(|version| !version.is_empty()).min()
}

fn is_older(line: &str, oldest: &[u64]) -> bool {
    reported(line).is_some_and(|version| version.as_slice() < oldest)
}

/// The version lines of the nodes that have printed one.
type Versions = Vec<(NodeId, String)>;

/// Formats the version that all nodes run, or a list by node if they differ.
fn summary(versions: &Versions) -> Option<String> {
    let (_, first) = versions.first()?;
    if versions.iter().all(|(_, version)| version == first) {
        return Some(first.clone());
    }
    let mut by_node = versions
        .iter()
        .map(|(node, version)| format!("{node}: {version}"));
    Some(by_node.join("; "))
}

impl Described {
    /// Records the version on other machines. If any has one that is too old, all get this machine's program, provided that it runs there.
    pub(super) async fn check_versions(&self, env: &dyn Environment) -> Result<()> {
        let installation = &self.deployment.installation;
        if !installation.is_remote || installation.version.get().is_some() {
            return Ok(());
        }
        let mut versions = self.versions_on(env).await;
        if let Some(oldest) = self.oldest_installed_version()
            && let Some((node, line)) = versions.iter().find(|(_, line)| is_older(line, &oldest))
        {
            let (system, oldest_name) = (&self.description.system, oldest.iter().join("."));
            let problem = format!(
                "{node} has `{line}`, but the description of {system} is written for {oldest_name}"
            );
            let refusal = |why: &str| {
                Error::Failed(format!(
                    "{problem}, and {why}. Install {system} {oldest_name} or newer on the machines, or pass a program that runs \
                     there with --binary"
                ))
            };
            let (program, own_line) = self.own_program(&oldest).ok_or_else(|| {
                refusal("this machine has no newer program that could be uploaded")
            })?;
            installation.replace_program(program.clone());
            installation.upload(self.description, env.nodes()).await?;
            versions = self.versions_on(env).await;
            let running = versions.iter().filter(|(_, line)| *line == own_line);
            if running.count() < env.nodes().len() {
                let why = format!("this machine's {} does not run there", program.display());
                return Err(refusal(&why));
            }
            let remark = format!("{problem}, so the machines run this machine's `{own_line}`");
            eprintln!("{}", text::shown::lines(&remark));
        }
        installation.version.get_or_init(|| summary(&versions));
        Ok(())
    }

    async fn versions_on(&self, env: &dyn Environment) -> Versions {
        let queries = env.nodes().iter().map(|node| async {
            let context = self.deployment.on(node.id()).ok()?;
            Some((node.id().clone(), context.version(&self.program).await?))
        });
        join_all(queries).await.into_iter().flatten().collect()
    }

    /// Returns the oldest version that may be installed. There is no limit if the user has chosen the program or an image.
    fn oldest_installed_version(&self) -> Option<Vec<u64>> {
        if self.tested.is_some() {
            return None;
        }
        oldest(self.description.written_for.as_deref()?)
    }

    /// Returns this machine's server program with its version line, if it is new enough and is all that the store consists of.
    fn own_program(&self, oldest: &[u64]) -> Option<(PathBuf, String)> {
        // A store with directories of its own has further programs and files, which belong to one release.
        if !self.description.server.paths.is_empty() || self.program.is_absolute() {
            return None;
        }
        let settings = self.deployment.settings.lock().clone();
        let program = programs::program(self.description, &settings).ok()?;
        let line = crate::Software::version_of(self, &program)?;
        (reported(&line)?.as_slice() >= oldest).then_some((program, line))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_is_too_old_only_if_it_precedes_all_that_the_description_names() {
        for (written_for, line, expected) in [
            ("3.4, 3.5", "etcd Version: 3.3.25", true),
            ("3.5, 3.4", "etcd Version: 3.4.0", false),
            ("3.4", "etcd Version: 3.10.1", false),
            ("15, Patroni 3.0", "postgres (PostgreSQL) 14.9", true),
            ("15, Patroni 3.0", "postgres (PostgreSQL) 15.0", false),
            ("7.0, Valkey 9.1", "Redis server v=6.0.16 sha=0", true),
            ("7.0", "a build without a number", false),
        ] {
            let oldest = oldest(written_for).unwrap();
            assert_eq!(is_older(line, &oldest), expected, "{written_for}: {line}");
        }
        assert_eq!(oldest("the main branch"), None);
    }
}
