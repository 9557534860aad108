//! Starts a cluster on a copy of the user's data (`--from`): a backup file, or the data directory of one server.

use super::{Restarts, state_timeout};
use crate::exit::{At as _, Failure, Result};
use crate::run::prepare::ValidatedTest;
use itertools::Itertools;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use testbed::files;

impl Restarts {
    pub(super) async fn start_from(&self, checked: &ValidatedTest, source: &Path) -> Result<()> {
        self.bootstrap(checked.system.as_ref()).await?;
        let started = if source.is_dir() {
            self.start_from_directory(checked, source).await
        } else {
            self.start_from_backup(checked, source).await
        };
        started.map_err(|failure| failure.context(format!("--from {}", source.display())))
    }

    async fn start_from_backup(&self, checked: &ValidatedTest, file: &Path) -> Result<()> {
        let system = checked.system.as_ref();
        let (tunable, backups) = (system.tunable().zip(system.backups()))
            .ok_or_else(|| Failure::usage("the store has no backups"))?;
        let backup = tunable.import_backup(file).await?;
        backups.restore(&backup).await.map_err(Failure::usage)?;
        self.start(system).await?;
        backups.bootstrap().await.map_err(Failure::usage)?;
        backups.load(&backup).await.map_err(Failure::usage)?;
        backups.remove_except(&[]).await?;
        Ok(system.ready(state_timeout(checked)).await?)
    }

    async fn start_from_directory(&self, checked: &ValidatedTest, source: &Path) -> Result<()> {
        let [node] = self.environment().nodes() else {
            return Err(Failure::usage(
                "a data directory starts only one server; pass a backup file instead",
            ));
        };
        let data = systems::data_dir(node.as_ref());
        // A server that is given the wrong directory starts empty, and would seem very fast.
        let entries = fs::read_dir(&data).harness_at(&data)?.flatten();
        let usual = Vec::from_iter(entries.map(|entry| entry.file_name()).sorted());
        let files = checked
            .system
            .tunable()
            .map(|tunable| tunable.log_files(source));
        let has_checkpoint = files.is_some_and(|files| files.checkpoint_bytes.is_some());
        if !has_checkpoint && !usual.iter().any(|name| source.join(name).exists()) {
            let names = usual
                .iter()
                .map(|name| format!(", and no `{}`", name.display()))
                .join("");
            let system = checked.system.name();
            return Err(Failure::usage(format!(
                "not a data directory of {system}: it has no checkpoint{names}"
            )));
        }
        files::remove_dir(&data)?;
        copy(source, &data)?;
        let started = self.start_serving(checked).await.map(drop);
        started.map_err(|failure| failure.context("the server must be able to start alone, which a member of a cluster usually cannot"))
    }
}

/// Makes a writable copy of a directory. A symbolic link is refused, because the server would write to the original through it.
fn copy(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir(to).harness_at(to)?;
    for entry in fs::read_dir(from).usage_at(from)? {
        let entry = entry.usage_at(from)?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        let kind = entry.file_type().usage_at(&from)?;
        if kind.is_symlink() {
            return Err(Failure::usage(format!(
                "{} is a symbolic link; pass a copy made with `cp -RL`",
                from.display()
            )));
        } else if kind.is_dir() {
            copy(&from, &to)?;
        } else if kind.is_file() {
            let mut source = File::open(&from).usage_at(&from)?;
            File::create(&to)
                .and_then(|mut target| io::copy(&mut source, &mut target))
                .harness_at(&to)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_in_a_copy_leads_back_to_the_original() {
        let root = tempfile::tempdir().unwrap();
        let path = |name| root.path().join(name);
        fs::create_dir_all(path("original/wal")).unwrap();
        fs::write(path("original/wal/1"), "old").unwrap();
        copy(&path("original"), &path("copy")).unwrap();
        assert_eq!(fs::read(path("copy/wal/1")).unwrap(), b"old");
        fs::write(path("copy/wal/1"), "new").unwrap();
        assert_eq!(fs::read(path("original/wal/1")).unwrap(), b"old");

        std::os::unix::fs::symlink(path("original/wal"), path("original/link")).unwrap();
        let refusal = copy(&path("original"), &path("second"))
            .unwrap_err()
            .to_string();
        assert!(refusal.contains("link is a symbolic link"), "{refusal}");
    }
}
