//! From a checked spec to a run that can begin: its environment is made, with all that its faults need.

use super::program::Binary;
use super::{crash_points, filesystem, machines, prefill, workload};
use crate::exit::{Failure, Result};
use crate::progress::Progress;
use crate::spec::Spec;
use crate::watch::requests::Requests;
use futures::future::try_join_all;
use nemesis::explore::Explorer;
use nemesis::{Clock, Context, Kind, Plan, ProcessJournal};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use systems::{Client, System};
use testbed::doctor::Choice;
use testbed::{Environment, NodeId, environments};
use workloads::Workload;

pub(crate) use super::checked::check_explorable;
pub use super::checked::{Checked, check, wanted};
pub(crate) use super::plan::plan_for;
pub use super::plan::{fresh_seed, plan};

/// A run that can begin.
pub struct Prepared {
    pub spec: Spec,
    pub seed: u64,
    pub system: Arc<dyn System>,
    pub workload: Box<dyn Workload>,
    pub plan: Plan,
    /// What probes ask, if the system has anything for them.
    pub probes: Option<Requests>,
    /// Absent for a system without servers.
    pub environment: Option<Arc<dyn Environment>>,
    pub choice: Choice,
    pub(super) binary: Binary,
    /// Why some of the usual faults can't be had.
    pub(super) missing: Vec<String>,
    /// Present if the run is a round of an exploration. `plan` then has only the faults that are mixed in.
    pub(super) explorer: Option<Arc<Explorer>>,
}

impl Checked {
    /// Builds the environment in `dir` and settles the plan.
    pub async fn prepare(
        self,
        seed: u64,
        choice: Choice,
        dir: &Path,
        progress: &Progress,
    ) -> Result<Prepared> {
        let (mut kinds, missing) = self.faults_in(&choice.name)?;
        for fault in &missing {
            progress.note(&format!("left out, since it can't be had here: {fault}"));
        }
        let Checked {
            mut spec,
            system,
            binary,
            explorer,
            ..
        } = self;
        let most = (spec.rate as f64 * spec.time.0.as_secs_f64()) as u64;
        if most < spec.min_ops {
            progress.note(&format!(
                "this can only end as unknown: rate and time allow for {most} operations, and min_ops asks for {}",
                spec.min_ops
            ));
        }
        for change in Plan::of(seed, spec.nodes, spec.time.0, &spec.schedule).normalize() {
            progress.note(&change);
        }
        if let Some(warning) = filesystem::unused(&spec, &kinds) {
            progress.note(warning);
        }
        if !prefill::takes_texts(system.as_ref()) && spec.background.take().is_some() {
            progress.note("background: left out, since this system can't be told to write texts");
        }
        let plan = match explorer {
            Some(_) => super::plan::other_faults(&spec, &kinds, seed, system.as_ref())?,
            None => plan_for(&spec, &kinds, seed, system.as_ref())?,
        };
        // An exploration needs faulty disks, whatever its other faults are.
        kinds.extend(explorer.as_ref().map(|_| Kind::DiskError));
        let workload = workload::by_names(&spec.workloads)?;
        // With a workload of its own: that of the run remembers what it has made.
        let load = workloads::simulate::operations(workload::by_names(&spec.workloads)?.as_ref());
        let probes = Requests::choose(|op| system.supports(op), &load);
        let name = choice.name.as_str();
        let environment = match environments::by_name(name) {
            _ if system.servers().is_none() => None,
            Some(known) if known.elsewhere => {
                let required = system.requirements()?;
                Some(machines::open_for(name, &spec, dir, binary.path(), required, progress).await?)
            }
            _ => Some(testbed::open(name, spec.nodes, dir).await?),
        };
        if let Some(environment) = &environment
            && let Err(error) = equip(environment.as_ref(), system.as_ref(), &kinds, &spec).await
        {
            if let Err(other) = environment.teardown().await {
                tracing::error!(%other, "not everything was undone");
            }
            return Err(Failure::usage(error));
        }
        Ok(Prepared {
            spec,
            seed,
            system,
            workload,
            plan,
            probes,
            environment,
            choice,
            binary,
            missing,
            explorer,
        })
    }
}

/// Gives the nodes the disks and clocks that these faults need.
async fn equip(
    environment: &dyn Environment,
    system: &dyn System,
    kinds: &[Kind],
    spec: &Spec,
) -> nemesis::Result<()> {
    nemesis::check(kinds, environment, system)?;
    let nodes = environment.nodes();
    if nemesis::need_disks(kinds, system) || crash_points::are_scheduled(spec) {
        let mounting = nodes.iter().map(|node| async {
            let data = systems::data_folder(node.as_ref());
            node.mount_disk(&data).await
        });
        try_join_all(mounting).await?;
        if system.shares_folder() {
            let folder = systems::shared_folder(nodes[0].as_ref());
            environment.mount_shared_disk(&folder).await?;
        }
    }
    if kinds.contains(&Kind::Clock) {
        nodes.iter().try_for_each(|node| node.prepare_clock())?;
    }
    if nemesis::need_archive_disk(kinds)
        && let Some(archive) = systems::archive_folder(nodes[0].as_ref())
    {
        environment.mount_shared_disk(&archive).await?;
    }
    Ok(())
}

impl Prepared {
    pub fn nodes(&self) -> Vec<NodeId> {
        (1..=self.spec.nodes).map(NodeId::numbered).collect()
    }

    /// The clients with these numbers, which are dealt to the nodes in turn.
    pub(super) async fn clients(&self, numbers: Range<usize>) -> Result<Vec<Box<dyn Client>>> {
        let (nodes, mut clients) = (self.nodes(), Vec::new());
        for number in numbers {
            clients.push(self.system.connect(&nodes[number % nodes.len()]).await?);
        }
        Ok(clients)
    }

    /// What faults work with; without an environment there is nothing to break.
    pub(super) fn nemesis(&self, clock: Clock, processes: Arc<ProcessJournal>) -> Option<Context> {
        Some(Context {
            env: self.environment.clone()?,
            system: self.system.clone(),
            clock,
            processes,
            impairments: Arc::default(),
        })
    }

    pub fn environment_name(&self) -> &str {
        self.environment
            .as_ref()
            .map_or("no environment", |environment| environment.name())
    }

    /// The environment's name, if its nodes are other machines.
    pub fn elsewhere(&self) -> Option<&str> {
        let known = environments::by_name(self.environment_name())?;
        known.elsewhere.then_some(known.name)
    }

    /// Ends everything that runs. Idempotent.
    pub async fn teardown(&self) -> Result<()> {
        let Some(environment) = &self.environment else {
            return Ok(());
        };
        let ended = environment.teardown().await;
        if let Some(folder) = environment.client_folder() {
            let nodes = self
                .nodes()
                .into_iter()
                .map(|node| folder.join(node.as_str()));
            for folder in nodes.chain([folder.to_owned()]) {
                testbed::container::clean_up(&folder)?;
            }
        }
        Ok(ended?)
    }
}
