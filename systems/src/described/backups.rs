//! The section `backup` of a description: how backups are taken, and how a cluster is restored from them.
//!
//! A backup is a directory on the node that took it, next to the data directory and unaffected by disk faults. A
//! restore works on a private copy in which the incremental backups are overlaid on their full backup (`files`).
//! `catalog` tracks the backups, and keeps clients away from a cluster that is being restored.

mod catalog;
mod files;

pub(super) use catalog::Catalog;

use super::description::{DurationField, Setting};
use super::request::Request;
use super::steps::{RETRY_PAUSE, Steps};
use super::{Described, NodeContext, programs};
use crate::backups::{Backup, BackupPolicy, INTERVAL_SETTING, RestoreError};
use crate::{Backups, Error, Result, Servers, System};
use async_trait::async_trait;
use futures::future::{join_all, try_join_all};
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

const INCREMENTAL: &str = "backup.incremental";
const FULL_EVERY_SETTING: &str = "backup.full-every";
const VERIFY_SETTING: &str = "backup.verify";
const MIN_DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

/// The servers on which a backup is taken.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "BackupServers")]
enum Scope {
    /// The first server where it succeeds.
    #[default]
    One,
    /// All servers.
    Each,
}

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "Backup")]
pub(crate) struct Section {
    /// The servers on which a backup is taken.
    #[serde(default)]
    servers: Scope,
    /// Writes a full backup into the directory `{backup}`.
    full: Steps,
    /// Writes the changes since the backup in `{base}` into `{backup}`.
    #[serde(default)]
    incremental: Steps,
    /// Commands that fill `{data}` from `{backup}`, on each node before its server starts.
    #[serde(default)]
    restore: Steps,
    /// Loads `{backup}` into one server of the running, empty cluster.
    #[serde(default)]
    load: Steps,
    /// Whether a backup shows all keys at one moment.
    #[serde(default)]
    consistency: Consistency,
    /// Programs that must be installed, besides those that the commands begin with.
    #[serde(default)]
    #[schemars(inner(length(min = 1)))]
    needs: Vec<String>,
    /// The Debian package that provides the programs for backups.
    package: Option<String>,
    /// Maximum duration of one step.
    timeout: Option<DurationField>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Consistency {
    #[default]
    PointInTime,
    PerKey,
}

impl Section {
    pub fn procedures(&self) -> [(&'static str, &[Request]); 4] {
        [
            ("backup.full", &self.full.0),
            (INCREMENTAL, &self.incremental.0),
            ("backup.restore", &self.restore.0),
            ("backup.load", &self.load.0),
        ]
    }

    /// Adds the settings of backups that the description does not define itself.
    pub fn add_settings(&self, settings: &mut BTreeMap<String, Setting>) {
        let mut add = |key: &str, default, allowed, help| {
            settings
                .entry(key.to_owned())
                .or_insert_with(|| Setting::built_in(default, allowed, help));
        };
        let help = "seconds between two backups; if it is set, backups are taken even without `lose-everything`";
        add(INTERVAL_SETTING, "5", Ok((1, 86_400)), help);
        let help = "the backups that are restored after the run: all, or the last one and those that faults have used";
        add(VERIFY_SETTING, "all", Err(&["all", "last"]), help);
        if !self.incremental.0.is_empty() {
            add(
                FULL_EVERY_SETTING,
                "4",
                Ok((1, 1_000_000)),
                "every Nth backup is a full one",
            );
        }
    }

    /// Validates the section. An error holds the path of the invalid field and the problem.
    pub fn check(
        &self,
        settings: &BTreeMap<String, Setting>,
    ) -> std::result::Result<(), (&'static str, String)> {
        if self.full.0.is_empty() {
            return Err(("backup.full", "a request or a command is needed".into()));
        }
        if self.restore.0.is_empty() && self.load.0.is_empty() {
            return Err(("backup", "`restore` or `load` is needed".into()));
        }
        if self.restore.0.iter().any(|step| step.command.is_empty()) {
            let problem = "it runs before the servers start, so each step must be a `command`; requests belong under `load`";
            return Err(("backup.restore", problem.into()));
        }
        for key in [INTERVAL_SETTING, FULL_EVERY_SETTING] {
            if settings
                .get(key)
                .is_some_and(|setting| setting.from.is_none_or(|from| from == 0))
            {
                return Err((
                    "settings",
                    format!("`{key}` must be a number with `from: 1` or more"),
                ));
            }
        }
        Ok(())
    }
}

impl Described {
    fn backup_section(&self) -> Result<&Section> {
        let section = self.description.backup.as_ref();
        section.ok_or_else(|| self.unsupported_error("take a backup"))
    }

    fn number_setting(&self, key: &str) -> u64 {
        let settings = self.deployment.settings.lock();
        settings
            .get(key)
            .and_then(|value| value.parse().ok())
            .unwrap_or(1)
    }

    /// Takes an incremental backup if one is due and possible, and otherwise a full one.
    async fn take_next(&self, number: u32) -> Result<Backup> {
        let servers = self.running_servers(None).await?;
        let is_due =
            |base: &Backup| base.bases.len() as u64 + 1 < self.number_setting(FULL_EVERY_SETTING);
        if let Some(base) = self.catalog.next_base().filter(is_due) {
            // An incremental backup must be taken on the same servers as its base.
            let mut base_servers = servers.clone();
            base_servers.retain(|server| base.nodes.contains(server.node().id()));
            if base_servers.len() == base.nodes.len() {
                let increment = self.take_on(&base_servers, number, Some(&base)).await;
                if increment.is_err() {
                    // The failure counts against the step only if a full backup shows that the servers work.
                    let full = self.take_full(servers, number).await?;
                    let _ = self.failed_steps.record_optional(INCREMENTAL, increment);
                    return Ok(full);
                }
                return self.failed_steps.record_optional(INCREMENTAL, increment);
            }
        }
        self.take_full(servers, number).await
    }

    async fn take_full(&self, servers: Vec<NodeContext>, number: u32) -> Result<Backup> {
        let section = self.backup_section()?;
        if section.servers == Scope::Each {
            if servers.len() < self.deployment.env()?.nodes().len() {
                return Err(Error::Failed("a server is down".into()));
            }
            return self.take_on(&servers, number, None).await;
        }
        let mut first_error = None;
        for server in servers {
            match self.take_on(&[server], number, None).await {
                Ok(backup) => return Ok(backup),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.unwrap_or_else(|| Error::Failed("no server is running".into())))
    }

    async fn take_on(
        &self,
        servers: &[NodeContext],
        number: u32,
        base: Option<&Backup>,
    ) -> Result<Backup> {
        let [full, incremental, ..] = self.backup_section()?.procedures();
        let (path, steps) = if base.is_some() { incremental } else { full };
        let began = Instant::now();
        let per_server = servers.iter().cloned().map(|mut server| async move {
            let directory = files::create(&server, number).await?;
            server
                .values
                .insert("backup".into(), directory.display().to_string());
            server
                .values
                .insert("backup.number".into(), number.to_string());
            if let Some(base) = base {
                let base = files::directory(&server, base.number);
                server
                    .values
                    .insert("base".into(), base.display().to_string());
            }
            self.perform(server.clone(), path, steps, self.policy().timeout)
                .await?;
            files::keep(&server, &directory).await
        });
        let sizes = join_all(per_server)
            .await
            .into_iter()
            .collect::<Result<Vec<u64>>>()?;
        Ok(Backup {
            number,
            bases: base.map_or(Vec::new(), |base| {
                [&base.bases[..], &[base.number]].concat()
            }),
            nodes: servers
                .iter()
                .map(|server| server.node().id().clone())
                .collect(),
            began,
            finished: Instant::now(),
            bytes: sizes.iter().sum(),
        })
    }

    /// Makes a backup of the first node from a copy of `file` with this name.
    pub(super) async fn backup_from_file(&self, file: &Path, name: &str) -> Result<Backup> {
        let (id, number) = (self.deployment.env()?.nodes()[0].id().clone(), 1);
        let node = self.deployment.on(&id)?;
        let copy = files::create(&node, number).await?.join(name);
        let bytes = files::upload(file, &node, &copy).await?;
        Ok(Backup {
            number,
            bases: Vec::new(),
            nodes: vec![id],
            began: Instant::now(),
            finished: Instant::now(),
            bytes,
        })
    }

    /// Wipes all nodes, and fills their data directories from a backup with the procedure at `path`.
    pub(super) async fn restore_with(
        &self,
        backup: &Backup,
        path: &str,
        steps: &[Request],
    ) -> std::result::Result<(), RestoreError> {
        let (section, env) = (self.backup_section()?, self.deployment.env()?);
        self.catalog.begin_restore();
        try_join_all(env.nodes().iter().map(|node| self.wipe(node.id()))).await?;
        self.deployment.forget_cluster();
        let restoring = env.nodes().iter().map(|node| async move {
            let node = self.deployment.on(node.id())?;
            node.prepare().await?;
            if !steps.is_empty() {
                let node = self.with_copy(node, backup).await?;
                self.perform(node, path, steps, self.policy().timeout)
                    .await?;
            }
            Ok::<_, RestoreError>(())
        });
        join_all(restoring)
            .await
            .into_iter()
            .collect::<std::result::Result<(), _>>()?;
        if section.load.0.is_empty() {
            self.catalog.admit_clients();
        }
        Ok(())
    }

    async fn load_into_leader(
        &self,
        backup: &Backup,
        steps: &[Request],
    ) -> std::result::Result<(), RestoreError> {
        let server = self.running_servers(None).await?.into_iter().next();
        let server = server.ok_or_else(|| Error::Failed("no server is running".into()))?;
        let (server, timeout) = (self.with_copy(server, backup).await?, self.policy().timeout);
        Ok(self.perform(server, "backup.load", steps, timeout).await?)
    }

    /// Copies the backup to `node`, and returns the node with `{backup}` set to that copy.
    async fn with_copy(&self, mut node: NodeContext, backup: &Backup) -> Result<NodeContext> {
        let local_source = backup
            .nodes
            .iter()
            .find(|source| *source == node.node().id());
        let source = self
            .deployment
            .on(local_source.unwrap_or(&backup.nodes[0]))?;
        let copy = files::copy(&source, &node, backup, self.policy().timeout).await?;
        node.values
            .insert("backup".into(), copy.display().to_string());
        Ok(node)
    }
}

#[async_trait]
impl Backups for Described {
    fn policy(&self) -> BackupPolicy {
        let section = self.description.backup.as_ref();
        let timeout = section.and_then(|section| section.timeout);
        let verified = self.deployment.settings.lock().get(VERIFY_SETTING).cloned();
        BackupPolicy {
            interval: Duration::from_secs(self.number_setting(INTERVAL_SETTING)),
            timeout: timeout.map_or(MIN_DEFAULT_TIMEOUT.max(self.startup_timeout()), |timeout| {
                timeout.0
            }),
            verifies_all: verified.as_deref() != Some("last"),
            is_point_in_time: section
                .is_some_and(|section| section.consistency == Consistency::PointInTime),
        }
    }

    fn check_installed(&self) -> Result<()> {
        let (section, description) = (self.backup_section()?, self.description);
        if !self.deployment.installation.is_this_machine() {
            return Ok(());
        }
        let settings = self.deployment.settings.lock();
        let steps = section
            .procedures()
            .into_iter()
            .flat_map(|(_, steps)| steps);
        let programs =
            steps.filter_map(|step| Some(programs::outline(step.command.first()?, &settings)));
        let mut needed = programs
            .chain(section.needs.iter().cloned())
            .filter(|word| programs::is_installed(word));
        match needed.find(|word| {
            programs::find(word, &description.directory, &description.server.paths).is_none()
        }) {
            None => Ok(()),
            Some(program) => Err(Error::Setting(format!(
                "backups of {} need the program `{program}`, which is not installed{}",
                description.system,
                section
                    .package
                    .as_ref()
                    .map_or(String::new(), |package| format!(
                        "; on Debian: apt-get install {package}"
                    ))
            ))),
        }
    }

    async fn take(&self) -> Result<Option<Backup>> {
        self.catalog.record(|number| self.take_next(number)).await
    }

    fn taken(&self) -> Vec<Backup> {
        self.catalog.all()
    }

    fn newest(&self) -> Option<Backup> {
        self.catalog.newest()
    }

    fn suspend(&self) {
        self.catalog.suspend();
    }

    fn resume(&self) {
        self.catalog.resume();
    }

    async fn remove_except(&self, retained: &[u32]) -> Result<()> {
        for node in self.deployment.env()?.nodes() {
            files::remove_except(
                &self.deployment.on(node.id())?,
                self.catalog.attempts(),
                retained,
            )
            .await?;
        }
        Ok(())
    }

    async fn restore(&self, backup: &Backup) -> std::result::Result<(), RestoreError> {
        let steps = &self.backup_section()?.restore.0;
        self.restore_with(backup, "backup.restore", steps).await
    }

    async fn bootstrap(&self) -> std::result::Result<(), RestoreError> {
        if !self.description.server.bootstrap.0.is_empty() {
            // A bootstrap command, such as one that creates a table, would fail on restored data.
            let starts_empty = !self.backup_section()?.load.0.is_empty();
            self.formed.store(!starts_empty, Ordering::Relaxed);
            self.ready(self.policy().timeout).await?;
        }
        Ok(())
    }

    async fn load(&self, backup: &Backup) -> std::result::Result<bool, RestoreError> {
        let steps = &self.backup_section()?.load.0;
        if !steps.is_empty() {
            self.ready(self.policy().timeout).await?;
            // A cluster may report that it is ready before it has a leader that accepts writes.
            let deadline = Instant::now() + self.startup_timeout();
            while let Err(error) = self.load_into_leader(backup, steps).await {
                if Instant::now() >= deadline {
                    return Err(error);
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
        self.catalog.admit_clients();
        self.catalog.resume();
        Ok(!steps.is_empty())
    }
}
