//! Prepares a validated spec for a run: creates the environment, with the disks and clocks that its faults need.

use super::crash_points;
use crate::exit::{Failure, Result};
use crate::progress::Progress;
use crate::run::checks::skipped_faults::{self, SkippedFaults};
use crate::run::environment::program::Binary;
use crate::run::environment::{filesystem, machines};
use crate::run::load::{prefill, workload};
use crate::run::observe::requests::Requests;
use crate::spec::TestSpec;
use futures::future::try_join_all;
use nemesis::explore::Explorer;
use nemesis::scenario::{LoadControl, Scenario};
use nemesis::{Capabilities, Clock, Context, FaultKind, FaultPlan, ProcessJournal};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use systems::{Client, System};
use testbed::doctor::Choice;
use testbed::{Environment, NodeId, environments};
use workloads::Workload;

pub use super::plan::fresh_seed;
pub(crate) use super::plan::{fault_plan, plan_for, targeted_fault};
pub(crate) use super::validation::{
    ValidatedTest, check_explorable, requested_environment_kind, set_planning, validate,
    why_impossible,
};

/// A run that is ready to start.
pub(crate) struct PreparedRun {
    pub spec: TestSpec,
    pub seed: u64,
    pub system: Arc<dyn System>,
    pub workload: Box<dyn Workload>,
    pub plan: FaultPlan,
    /// The requests that probes send, if the system supports any.
    pub probes: Option<Requests>,
    /// Absent for a system without servers.
    pub environment: Option<Arc<dyn Environment>>,
    pub choice: Choice,
    pub binary: Binary,
    /// For each default fault that is unavailable, the reason.
    pub missing: Vec<String>,
    /// The names of those faults.
    pub unavailable_faults: Vec<String>,
    /// The faults that were asked for, and that the plan lacks.
    pub skipped_faults: SkippedFaults,
    /// Present if the run is a round of an exploration, or repeats a scenario. `plan` then has only the faults that are
    /// mixed in.
    pub explorer: Option<Arc<Explorer>>,
}

impl ValidatedTest {
    /// Creates the environment `name` in `dir`, without the disks and clocks that faults need.
    pub(crate) async fn open_environment(
        &self,
        name: &str,
        dir: &Path,
        progress: &Progress,
    ) -> Result<Arc<dyn Environment>> {
        open_environment(
            name,
            &self.spec,
            self.system.as_ref(),
            &self.binary,
            dir,
            progress,
        )
        .await
    }

    /// Creates the environment in `dir` and builds the fault plan.
    pub async fn prepare(
        self,
        seed: u64,
        choice: Choice,
        dir: &Path,
        progress: &Progress,
    ) -> Result<PreparedRun> {
        let (mut kinds, missing) = self.faults_in(&choice.name)?;
        let mut unavailable_faults = Vec::new();
        if self.skips_unavailable_faults {
            unavailable_faults.clone_from(&self.spec.nemesis);
            unavailable_faults.retain(|name| kinds.iter().all(|kind| kind.name() != name));
        }
        let scenario = self.scenario();
        if let Some(scenario) = &scenario {
            // Alternatives that are impossible here are never drawn.
            kinds = self.available(&Vec::from_iter(scenario.kinds()), &choice.name)?;
        }
        for fault in &missing {
            progress.note(&format!(
                "skipping a fault that is unavailable here: {fault}"
            ));
        }
        let mut skipped_faults = SkippedFaults::new();
        if self.explorer.is_none() {
            skipped_faults = skipped_faults::by_environment(&self, &choice.name)?;
        }
        let ValidatedTest {
            spec,
            system,
            binary,
            explorer,
            ..
        } = self;
        let max_ops = (spec.rate as f64 * spec.time.0.as_secs_f64()) as u64;
        if max_ops < spec.min_ops {
            progress.note(&format!(
                "the verdict will be unknown: rate and time allow {max_ops} operations, but min_ops requires {}",
                spec.min_ops
            ));
        }
        for change in
            FaultPlan::from_faults(seed, spec.nodes, spec.time.0, &spec.schedule).normalize()
        {
            progress.note(&change);
        }
        if let Some(warning) = filesystem::unused(&spec, &kinds).filter(|_| scenario.is_none()) {
            progress.note(warning);
        }
        if let Some(why) = prefill::why_no_texts(&spec, system.as_ref())
            && spec.background.is_some()
        {
            progress.note(&format!("background: skipped, because {why}"));
        }
        if let Some(explorer) = &explorer {
            // Only scenarios upgrade the servers of a round.
            kinds.retain(|kind| *kind != FaultKind::Upgrade);
            let forbidden = spec
                .upgrade_once
                .then(|| nemesis::explore::ROLLBACK.to_owned());
            explorer.leave_alone(forbidden);
        }
        let plan = match explorer {
            Some(_) if scenario.is_some() => FaultPlan::quiet(seed, spec.nodes, spec.time.0),
            Some(_) => super::plan::other_faults(&spec, &kinds, seed, system.as_ref())?,
            None => plan_for(&spec, &kinds, seed, system.as_ref())?,
        };
        if explorer.is_none() {
            for (name, why) in skipped_faults::by_plan(&spec, &plan) {
                progress.note(&format!("the verdict will be unknown: {name}: {why}"));
                skipped_faults.insert(name, why);
            }
        }
        // Crash points need simulated disks, whatever the faults are.
        if scenario.map_or(explorer.is_some(), |scenario| scenario.uses_crash_points()) {
            kinds.push(FaultKind::DiskError);
        }
        let workload = workload::by_names(&spec.workloads)?;
        // Use a separate instance, because a workload remembers the operations that it has generated.
        let load = workloads::simulate::operations(workload::by_names(&spec.workloads)?.as_ref());
        let probes = Requests::choose(|op| system.supports(op), &load);
        let environment = match system.servers() {
            Some(_) => Some(
                open_environment(&choice.name, &spec, system.as_ref(), &binary, dir, progress)
                    .await?,
            ),
            None => None,
        };
        if let Some(environment) = &environment
            && let Err(error) = provision(
                environment.as_ref(),
                system.as_ref(),
                &kinds,
                &spec,
                explorer.as_deref(),
            )
            .await
        {
            if let Err(other) = environment.teardown().await {
                tracing::error!(%other, "teardown failed");
            }
            return Err(Failure::usage(error));
        }
        Ok(PreparedRun {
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
            unavailable_faults,
            skipped_faults,
            explorer,
        })
    }
}

async fn open_environment(
    name: &str,
    spec: &TestSpec,
    system: &dyn System,
    binary: &Binary,
    dir: &Path,
    progress: &Progress,
) -> Result<Arc<dyn Environment>> {
    if environments::by_name(name).is_some_and(|known| known.elsewhere) {
        machines::connect(
            name,
            spec,
            dir,
            binary.path(),
            system.requirements()?,
            progress,
        )
        .await
    } else {
        Ok(testbed::open(name, spec.nodes, dir).await?)
    }
}

/// Gives the nodes the disks, clocks and tracers that these faults need.
async fn provision(
    environment: &dyn Environment,
    system: &dyn System,
    kinds: &[FaultKind],
    spec: &TestSpec,
    explorer: Option<&Explorer>,
) -> nemesis::Result<()> {
    let mut kinds = kinds.to_vec();
    // Other machines may lack what only an optional step of a scenario needs.
    let capabilities = Capabilities::from_environment(environment);
    if let Some(scenario) = explorer.and_then(Explorer::repeated_scenario)
        && scenario.why_unavailable(&capabilities, system).is_none()
    {
        kinds = nemesis::available(&kinds, &capabilities, system).0;
    }
    let kinds = &kinds[..];
    nemesis::check(kinds, &capabilities, system)?;
    crash_points::trace_functions(environment, system, spec, explorer)?;
    if explorer.is_some() {
        environment.coalesce_timers();
    }
    let nodes = environment.nodes();
    if nemesis::need_disks(kinds, system)
        || crash_points::are_scheduled(spec)
        || spec.disk_speed.is_some()
    {
        let mounting = nodes.iter().map(|node| async {
            let data = systems::data_dir(node.as_ref());
            node.mount_disk(&data).await
        });
        try_join_all(mounting).await?;
        // Scenarios look for bugs, and do not measure the disk.
        if explorer.is_some() {
            for disk in nodes.iter().filter_map(|node| node.disk()) {
                disk.skip_real_syncs();
            }
        }
        if system.properties().uses_shared_dir {
            let directory = systems::shared_dir(nodes[0].as_ref());
            environment.mount_shared_disk(&directory).await?;
        }
    }
    if kinds.contains(&FaultKind::Clock) {
        nodes.iter().try_for_each(|node| node.prepare_clock())?;
    }
    if nemesis::need_archive_disk(kinds)
        && system.bucket_use().is_none()
        && let Some(archive) = systems::archive_dir(nodes[0].as_ref())
    {
        environment.mount_shared_disk(&archive).await?;
    }
    Ok(())
}

impl PreparedRun {
    /// Returns the scenario that the run repeats.
    pub(super) fn scenario(&self) -> Option<Scenario> {
        self.explorer.as_ref()?.repeated_scenario()
    }

    /// Returns the state through which scenarios steer the clients, if the run has any.
    pub(super) fn load_control(&self) -> Option<Arc<LoadControl>> {
        Some(self.explorer.as_ref()?.load())
    }

    /// Returns whether a planned fault restores an archive or a backup, and so undoes writes.
    pub(super) fn may_roll_back(&self) -> bool {
        self.plan
            .faults
            .iter()
            .any(|fault| fault.traits().rolls_back)
            && !self.system.restores_itself()
    }

    /// Applies the spec's `link` and `disk_speed`.
    pub(super) async fn limit_links_and_disks(&self) -> Result<()> {
        let Some(environment) = self.environment.as_deref() else {
            return Ok(());
        };
        if let Some(link) = &self.spec.link {
            link.apply(environment)?;
        }
        if let Some(speed) = self.spec.disk_speed {
            testbed::disk::throttle(environment, speed.limits()).await?;
        }
        Ok(())
    }

    pub fn nodes(&self) -> Vec<NodeId> {
        (1..=self.spec.nodes).map(NodeId::numbered).collect()
    }

    /// Connects the clients with these numbers, assigning them to nodes round-robin.
    pub(super) async fn clients(&self, numbers: Range<usize>) -> Result<Vec<Box<dyn Client>>> {
        let (nodes, mut clients) = (self.nodes(), Vec::new());
        for number in numbers {
            clients.push(self.system.connect(&nodes[number % nodes.len()]).await?);
        }
        Ok(clients)
    }

    /// Returns the context for injecting faults, or `None` if the system has no environment.
    pub(super) fn nemesis(&self, clock: Clock, processes: Arc<ProcessJournal>) -> Option<Context> {
        Some(Context {
            env: self.environment.clone()?,
            system: self.system.clone(),
            clock,
            processes,
            impairments: Arc::default(),
            status_interval: self.spec.status_every.0,
        })
    }

    pub fn environment_name(&self) -> &str {
        environment_name(self.environment.as_deref())
    }

    /// Returns the environment's name if its nodes are remote machines.
    pub fn remote_environment(&self) -> Option<&str> {
        remote_environment(self.environment.as_deref())
    }

    /// Stops all processes and removes the environment. This is idempotent.
    pub async fn teardown(&self) -> Result<()> {
        teardown(self.environment.as_deref(), self.spec.nodes).await
    }
}

pub(crate) fn environment_name(environment: Option<&dyn Environment>) -> &str {
    environment.map_or("no environment", Environment::name)
}

pub(crate) fn remote_environment(environment: Option<&dyn Environment>) -> Option<&'static str> {
    let known = environments::by_name(environment_name(environment))?;
    known.elsewhere.then_some(known.name)
}

/// Stops all processes of an environment with this many nodes, and removes it.
pub(crate) async fn teardown(environment: Option<&dyn Environment>, nodes: usize) -> Result<()> {
    let Some(environment) = environment else {
        return Ok(());
    };
    let teardown_result = environment.teardown().await;
    if let Some(directory) = environment.client_dir() {
        let nodes = (1..=nodes).map(|number| directory.join(NodeId::numbered(number).as_str()));
        for directory in nodes.chain([directory.to_owned()]) {
            testbed::container::clean_up(&directory)?;
            testbed::files::remove_dir(&directory.join(systems::described::CERTIFICATES_DIR))?;
        }
    }
    Ok(teardown_result?)
}
