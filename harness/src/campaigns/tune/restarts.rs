//! Many recoveries from one state: a cluster takes its writes and is killed, its folders are kept as they lie, and servers are
//! started from a copy of them as often as wanted.
//!
//! Servers write paths and addresses into their files, so all variants take turns on the same nodes:
//!
//! | below `states/` | what |
//! |---|---|
//! | `nodes/` | the folders of the cluster that runs |
//! | `empty/` | the same as the environment made them |
//! | `N/kept/` | those of variant N as its servers left them |
//! | `N/copy/` | the copy that it is started from, while another variant has the nodes |
//! | `N/nodes.txt` | paths and addresses of the nodes; written last |

use super::design::{Speed, writes_made};
use super::{first_write, mirror};
use crate::exit::{At as _, Failure, Result};
use crate::progress::Progress;
use crate::run::prefill::{VALUE, Writes};
use crate::run::prepare::Checked;
use crate::run::upkeep::Upkeep;
use crate::run::{READY_TIMEOUT, background, servers};
use futures::future::{join_all, try_join_all};
use results::statistics::{median, quantile};
use results::sweep::{Cost, Recovered, Waited};
use results::tune::Design;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use systems::{ServerStatus, System};
use testbed::process::usage::Usage;
use testbed::{Environment, NodeId, files};
use tokio::time::{Instant, sleep, timeout};

/// Of the pilot: how long it writes, and over how many keys.
const PILOT: (Duration, u64) = (Duration::from_secs(3), 1_000);
/// Between two looks at memory and disk.
const SAMPLE: Duration = Duration::from_millis(250);
/// After the last write, for followers to get it.
const SETTLE: Duration = Duration::from_millis(300);
const STATUS_LIMIT: Duration = Duration::from_millis(500);
const KILL_LIMIT: Duration = Duration::from_secs(30);
/// A write that fails is tried again for so long after all of them should have been made.
const PATIENCE: Duration = Duration::from_secs(60);

pub struct Restarts {
    environment: Arc<dyn Environment>,
    folder: PathBuf,
    /// Of the variants whose nodes have been prepared.
    systems: BTreeMap<usize, Arc<dyn System>>,
}

impl Restarts {
    pub async fn open(environment: &str, nodes: usize, folder: &Path) -> Result<Self> {
        let (running, empty) = (folder.join("nodes"), folder.join("empty"));
        files::remove_folder(&running)?;
        let environment = testbed::open(environment, nodes, &running).await?;
        mirror::folder(&running, &empty).harness_at(&empty)?;
        Ok(Self {
            environment,
            folder: folder.to_owned(),
            systems: BTreeMap::new(),
        })
    }

    pub async fn close(self) -> Result<()> {
        Ok(self.environment.teardown().await?)
    }

    /// One of an earlier start of this tuning serves if the nodes are what they were.
    pub fn has_state(&self, variant: usize) -> bool {
        std::fs::read_to_string(self.path(variant, "nodes.txt"))
            .is_ok_and(|nodes| nodes == self.described())
    }

    /// How long a cluster takes to come up, and how fast it takes writes.
    pub async fn pilot(&self, checked: &Checked) -> Result<Speed> {
        let (system, began) = (checked.system.as_ref(), Instant::now());
        self.deploy(system).await?;
        system.ready(READY_TIMEOUT).await?;
        let deploy_s = began.elapsed().as_secs_f64();
        let writes = Writes {
            count: u64::MAX,
            ..Writes::filling(PILOT.1 * VALUE, checked.spec.deadline.0)
        };
        if let Ok(ended) = timeout(
            PILOT.0,
            writes.make(system, &self.nodes(), Instant::now() + PATIENCE),
        )
        .await
        {
            ended?.map_err(Failure::harness)?;
        }
        self.kill(system).await?;
        let most_per_s = writes.begun.into_inner() as f64 / PILOT.0.as_secs_f64();
        Ok(Speed {
            deploy_s,
            most_per_s,
        })
    }

    /// Writes the state of a variant and keeps it. Returns what that cost, and the entries since the last checkpoint if the
    /// servers say them.
    pub async fn write_state(
        &mut self,
        variant: usize,
        checked: &Checked,
        design: &Design,
        seed: u64,
        progress: &Progress,
    ) -> Result<(Cost, Option<u64>)> {
        let system = checked.system.as_ref();
        files::remove_folder(&self.path(variant, ""))?;
        self.deploy(system).await?;
        system.ready(READY_TIMEOUT).await?;
        let (memory, disk) = (Cell::new(0), Cell::new(0));
        let sampling = async {
            loop {
                memory.set(
                    self.usage(system)
                        .map(|usage| usage.resident)
                        .fold(memory.get(), u64::max),
                );
                let folders = self
                    .environment
                    .nodes()
                    .iter()
                    .map(|node| systems::data_folder(node.as_ref()));
                disk.set(
                    folders
                        .filter_map(|folder| files::bytes(&folder).ok())
                        .fold(disk.get(), u64::max),
                );
                sleep(SAMPLE).await;
            }
        };
        let cost = tokio::select! {
            cost = self.write(checked, design, seed, progress) => cost?,
            never = sampling => never,
        };
        let told = self.statuses(system).await;
        let logs = told.iter().filter_map(|status| {
            Some(status.applied?.saturating_sub(status.checkpoint_index?) as f64)
        });
        let log = median(&Vec::from_iter(logs)).map(|log| log as u64);
        let cost = Cost {
            resident_bytes: Some(memory.get()),
            disk_bytes: Some(disk.get()),
            written_bytes: self.usage(system).map(|usage| usage.written).sum(),
            checkpoints: told
                .iter()
                .filter_map(|status| status.checkpoints_written)
                .sum(),
            checkpoint_bytes: told
                .iter()
                .map(|status| status.checkpoint_bytes_written)
                .sum(),
            checkpoint_ms: told
                .iter()
                .map(|status| status.checkpoint_last_ms)
                .find(|ms| *ms > 0.0),
            ..cost
        };
        self.kill(system).await?;
        files::make_folder(&self.path(variant, ""))?;
        rename(&self.folder.join("nodes"), &self.path(variant, "kept"))?;
        self.copy(variant)?;
        files::write(
            &self.path(variant, "nodes.txt"),
            self.described().as_bytes(),
        )?;
        self.systems.insert(variant, checked.system.clone());
        Ok((cost, log))
    }

    /// The prefill as fast as it is taken, then the rest at the pace of the design.
    async fn write(
        &self,
        checked: &Checked,
        design: &Design,
        seed: u64,
        progress: &Progress,
    ) -> Result<Cost> {
        let (system, spec, nodes) = (checked.system.as_ref(), &checked.spec, self.nodes());
        let end = Instant::now()
            + PATIENCE
            + Duration::from_secs_f64(2.0 * (design.setup_s + design.load_s));
        let prefill = Writes::filling(spec.prefill.0, spec.deadline.0);
        progress.phase("prefill", &spec.prefill.to_string());
        prefill
            .make_shown(system, &nodes, end, progress)
            .await?
            .map_err(Failure::harness)?;
        let upkeep = Upkeep::new(system, spec, progress);
        upkeep.once().await;
        let load = spec.background.clone().unwrap_or_default();
        let writes = Writes {
            count: writes_made(design).saturating_sub(prefill.count),
            keys: match (load.keys, prefill.keys) {
                (0, 1..) => prefill.keys,
                _ => background::keys(&load, spec.prefill),
            },
            seed,
            bytes: load.value.0 as usize,
            clients: load.clients,
            rate: Some(design.writes_per_s),
            ..Writes::filling(0, spec.deadline.0)
        };
        // Upkeep comes after the same writes in all variants, also in one that falls behind.
        let elapsed = || {
            Duration::from_secs_f64(
                writes.begun.load(Ordering::Relaxed) as f64 / design.writes_per_s,
            )
        };
        let began = Instant::now();
        let latencies = upkeep
            .beside(elapsed, writes.make(system, &nodes, end))
            .await?
            .map_err(Failure::harness)?;
        let entries_per_s = latencies.len() as f64 / began.elapsed().as_secs_f64();
        sleep(SETTLE).await;
        Ok(Cost {
            entries_per_s,
            entries: prefill.count + writes.count,
            p50_ms: median(&latencies),
            p99_ms: quantile(&latencies, 0.99),
            ..Cost::default()
        })
    }

    /// Starts all servers of a variant from its state, and takes the time until a write succeeds.
    pub async fn recover(
        &mut self,
        variant: usize,
        checked: &Checked,
        limit: Duration,
    ) -> Result<Recovered> {
        if !self.systems.contains_key(&variant) {
            // What a first start does to a node must not be done to the state.
            self.deploy(checked.system.as_ref()).await?;
            self.kill(checked.system.as_ref()).await?;
        }
        let system = self
            .systems
            .entry(variant)
            .or_insert_with(|| checked.system.clone())
            .clone();
        let (nodes, copy) = (self.folder.join("nodes"), self.copy(variant)?);
        files::remove_folder(&nodes)?;
        rename(&copy, &nodes)?;
        let service = self.time_to_serve(system.as_ref(), limit).await?;
        let told = self.statuses(system.as_ref()).await;
        let leader = told
            .into_iter()
            .find(|status| status.role == "leader")
            .unwrap_or_default();
        self.kill(system.as_ref()).await?;
        rename(&nodes, &copy)?;
        Ok(Recovered {
            service: Some(service),
            replayed_entries: leader.recovery_counts.get("replayed_entries").copied(),
            loaded_bytes: leader.recovery_counts.get("loaded_bytes").copied(),
            phases_ms: leader.recovery_ms,
            ..Recovered::default()
        })
    }

    async fn time_to_serve(&self, system: &dyn System, limit: Duration) -> Result<Waited> {
        let (nodes, began) = (self.nodes(), Instant::now());
        self.start(system).await?;
        let served = timeout(limit, first_write::at_any(system, &nodes)).await;
        let ms = began.elapsed().as_secs_f64() * 1e3;
        match served {
            Ok(served) => served.map(|()| Waited::Ms(ms)),
            Err(_) => Ok(Waited::LongerThanMs(ms)),
        }
    }

    /// Starts a new cluster on empty nodes.
    async fn deploy(&self, system: &dyn System) -> Result<()> {
        let nodes = self.folder.join("nodes");
        mirror::folder(&self.folder.join("empty"), &nodes).harness_at(&nodes)?;
        system.setup(self.environment.clone()).await?;
        self.start(system).await
    }

    async fn start(&self, system: &dyn System) -> Result<()> {
        for node in self.environment.nodes() {
            servers::of(system)?.start(node.id()).await?;
        }
        Ok(())
    }

    /// A server that has ended by itself is an error: the trial was not of the whole cluster.
    async fn kill(&self, system: &dyn System) -> Result<()> {
        let processes = servers::of(system)?.processes();
        for node in self.environment.nodes() {
            if let Some(ended) = processes.exit_report(node.id()).await {
                return Err(ended.into());
            }
        }
        let nodes = self.environment.nodes().iter();
        let kills = nodes.map(|node| servers::kill(system, node.as_ref(), KILL_LIMIT));
        try_join_all(kills).await.map(drop)
    }

    /// Makes the copy of a variant what its kept folders are.
    fn copy(&self, variant: usize) -> Result<PathBuf> {
        let copy = self.path(variant, "copy");
        mirror::folder(&self.path(variant, "kept"), &copy).harness_at(&copy)?;
        Ok(copy)
    }

    async fn statuses(&self, system: &dyn System) -> Vec<ServerStatus> {
        let nodes = self.environment.nodes().iter();
        let asked =
            nodes.filter_map(|node| Some(system.monitor()?.status(node.id(), STATUS_LIMIT)));
        join_all(asked).await.into_iter().flatten().collect()
    }

    fn usage(&self, system: &dyn System) -> impl Iterator<Item = Usage> {
        let nodes = self.environment.nodes().iter();
        nodes.filter_map(|node| Some(Usage::of(&servers::process(system, node.id())?)))
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.environment
            .nodes()
            .iter()
            .map(|node| node.id().clone())
            .collect()
    }

    fn described(&self) -> String {
        let nodes = self.environment.nodes().iter();
        nodes
            .map(|node| format!("{} {}\n", node.addr(), node.dir().display()))
            .collect()
    }

    fn path(&self, variant: usize, name: &str) -> PathBuf {
        self.folder.join(variant.to_string()).join(name)
    }
}

fn rename(from: &Path, to: &Path) -> Result<()> {
    std::fs::rename(from, to).harness_at(to)
}
