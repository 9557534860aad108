//! Checks that the environment and the system support the requested faults.
//!
//! An unsupported fault is rejected by name before the run, never skipped silently. The check first uses what is known
//! about the environment before it is created, so that a plan is rejected for the same reasons as a run, and is then
//! repeated on the real environment.

use crate::faults::definition;
use crate::faults::members::Change;
use crate::planning::definition::Need;
use crate::{Error, FaultKind, Result, ScheduledFault};
use systems::{Admin, RemovedMember, Servers, System};
use testbed::{Environment, environments};

/// The capabilities of an environment that faults depend on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Capabilities {
    /// The environment's name.
    pub name: String,
    pub nodes: usize,
    /// Whether links can be blocked.
    pub cuts: bool,
    /// Why links cannot be delayed or made lossy, or `None` if they can.
    pub no_shapes: Option<String>,
    /// Whether the nodes are machines that can be rebooted.
    pub reboots: bool,
    /// Why the nodes' clocks cannot be skewed, or `None` if they can.
    pub no_clocks: Option<String>,
    /// Why the nodes cannot have simulated disks, or `None` if they can.
    pub no_disks: Option<String>,
}

impl Capabilities {
    pub fn from_environment(env: &dyn Environment) -> Self {
        Self {
            name: env.name().to_owned(),
            nodes: env.nodes().len(),
            cuts: env.network().is_some(),
            no_shapes: env.network().map_or_else(
                || Some(environments::NO_TRAFFIC_SHAPING.into()),
                |network| network.no_shapes(),
            ),
            reboots: env.reboots(),
            no_clocks: env.no_clocks(),
            no_disks: env.no_disks(),
        }
    }
}

/// Returns whether these faults need simulated disks, which must be mounted before any data is written.
pub fn need_disks(kinds: &[FaultKind], system: &dyn System) -> bool {
    let mut needs = kinds.iter().flat_map(|kind| definition(*kind).needs);
    needs.any(|need| match need {
        Need::Disks => true,
        Need::UnsyncedLoss => !system.guarantees().kill_loses_unsynced,
        _ => false,
    })
}

/// Returns whether these faults need a system that keeps an archive.
pub fn need_archive(kinds: &[FaultKind]) -> bool {
    let mut needs = kinds.iter().flat_map(|kind| definition(*kind).needs);
    needs.any(|need| [Need::Archive, Need::ArchiveDisk].contains(need))
}

/// Returns whether these faults need the archive on a simulated disk, which must be mounted before the archive is
/// created.
pub fn need_archive_disk(kinds: &[FaultKind]) -> bool {
    let mut needs = kinds.iter().flat_map(|kind| definition(*kind).needs);
    needs.any(|need| *need == Need::ArchiveDisk)
}

/// Returns the supported faults among `kinds`, and the reason why each of the others is unsupported.
pub fn available(
    kinds: &[FaultKind],
    capabilities: &Capabilities,
    system: &dyn System,
) -> (Vec<FaultKind>, Vec<String>) {
    let (mut supported, mut missing) = (Vec::new(), Vec::new());
    for kind in kinds {
        match why_not(*kind, capabilities, system) {
            None => supported.push(*kind),
            Some(reason) => missing.push(format!("{kind}: {reason}")),
        }
    }
    (supported, missing)
}

/// Fails with a list of every fault that this environment or system does not support, and why.
pub fn check(kinds: &[FaultKind], capabilities: &Capabilities, system: &dyn System) -> Result<()> {
    Error::refuse_all(kinds.iter().filter_map(|kind| {
        let reason = why_not(*kind, capabilities, system)?;
        Some(format!("cannot inject `{kind}`: {reason}"))
    }))
}

/// Fails if a scheduled fault has a variant or a task that the system does not support.
pub fn check_faults(faults: &[ScheduledFault], system: &dyn System) -> Result<()> {
    let (name, tasks) = (system.name(), system.task_names());
    let has_effects = |name: &str| {
        let mut tasks = system.tasks().into_iter();
        tasks.any(|task| task.name == name && !task.effects.is_empty())
    };
    let loses_data = system
        .admin()
        .is_some_and(|admin| admin.removed_member() == RemovedMember::LosesData);
    for (number, fault) in (1..).zip(faults) {
        let tears = fault.kind == FaultKind::PowerLoss && fault.variant.is_some();
        let why = match &fault.details.task {
            Some(task) if !tasks.contains(&task.as_str()) => {
                format!("{name} has no task `{task}` (known: {})", tasks.join(", "))
            }
            Some(task) if has_effects(task) => {
                format!(
                    "the task `{task}` has `may`, so only the step `task` of a scenario can start it"
                )
            }
            _ if fault.kind == FaultKind::Members
                && fault.variant_as() != Some(Change::Replace)
                && loses_data =>
            {
                format!(
                    "a removed server of {name} cannot return with its data (`members.keeps-data`); write `variant: replace`"
                )
            }
            _ if tears && system.guarantees().kill_loses_unsynced => {
                format!("{name} is configured to lose all unsynced data, so writes cannot be torn")
            }
            _ => continue,
        };
        return Err(Error::Refused(format!(
            "fault {number} ({}): {why}",
            fault.title()
        )));
    }
    Ok(())
}

fn why_not(kind: FaultKind, capabilities: &Capabilities, system: &dyn System) -> Option<String> {
    let (nodes, name) = (capabilities.nodes, system.name());
    if system.servers().is_none() {
        return Some(format!("system {name} runs no servers"));
    }
    let min_nodes = definition(kind).min_nodes;
    let may_share = system.bucket_writers() == systems::Writers::Concurrent;
    if nodes < min_nodes
        && !may_share
        && system.storage().is_some_and(|storage| storage.is_library())
    {
        return Some("a library runs on one node".into());
    }
    if nodes < min_nodes {
        return Some(format!(
            "it needs {min_nodes} nodes, but the cluster has {nodes}; use --nodes {min_nodes}"
        ));
    }
    let why_missing = |need: &Need| missing(*need, capabilities, system);
    definition(kind).needs.iter().find_map(why_missing)
}

fn missing(need: Need, capabilities: &Capabilities, system: &dyn System) -> Option<String> {
    let (env, name) = (&capabilities.name, system.name());
    let is_netns = environments::by_name(env).is_none_or(|known| known.name == "netns");
    let (is_supported, reason) = match need {
        Need::Links if env == "loopback" && system.properties().shares_addresses => (
            false,
            format!(
                "all servers of {name} must reach a server at the same address, so proxies cannot partition them; \
                 use --env netns"
            ),
        ),
        Need::Links => (
            capabilities.cuts,
            format!("environment {env} cannot partition the network; use --env netns"),
        ),
        Need::ShapedLinks => return capabilities.no_shapes.clone(),
        Need::HeldLinks => (
            is_netns,
            format!("environment {env} cannot hold packets back; use --env netns"),
        ),
        Need::Maintenance => (
            !system.task_names().is_empty(),
            format!(
                "system {name} defines no maintenance tasks; add one under `maintenance` in its description \
                 (docs/description.md)"
            ),
        ),
        Need::OwnClocks => {
            let preloaded = system.program().filter(|_| !capabilities.reboots);
            return capabilities
                .no_clocks
                .clone()
                .or_else(|| testbed::netns::clock::incompatibility(preloaded?));
        }
        Need::ClientClocks => (
            system.client_clocks().is_some(),
            format!(
                "clients of {name} do not timestamp their writes; add `client.timestamps` to its description"
            ),
        ),
        Need::Machines => (
            capabilities.reboots,
            format!(
                "nodes of environment {env} are not separate machines; use --env ssh or --env vagrant"
            ),
        ),
        Need::CompactedLog => return missing_snapshot_proof(system, is_netns),
        Need::Rejoin | Need::Members if system.promises().is_partial => (
            false,
            format!("with these settings, a server of {name} may hold the only copy of some data"),
        ),
        Need::Rejoin => (
            system.servers().is_some_and(Servers::rejoins_empty) || system.admin().is_some_and(Admin::changes_members),
            format!(
                "the description of {name} does not define how a server without data rejoins; add the section `wipe` \
                 or `members` (docs/membership.md)"
            ),
        ),
        Need::LateJoin if name == systems::strata::NAME => (
            false,
            "strata always starts with all of its nodes; to add an empty server, use `members` with the variant \
             `replace`".into(),
        ),
        Need::LateJoin => (
            system.servers().is_some_and(Servers::can_join_late),
            format!(
                "the description of {name} does not define how a new server joins; add the section `members`, or \
                 `wipe` without `joins: false` (docs/membership.md)"
            ),
        ),
        Need::Admin => (
            system.admin().is_some_and(Admin::transfers_leadership),
            format!(
                "system {name} has no request that transfers leadership; add `server.transfer` to its description \
                 (docs/description.md)"
            ),
        ),
        Need::Members => (
            system.admin().is_some_and(Admin::changes_members),
            format!(
                "the description of {name} does not define how servers are removed and added; add the section \
                 `members` (docs/membership.md)"
            ),
        ),
        Need::UnsyncedLoss => (
            system.guarantees().kill_loses_unsynced || capabilities.no_disks.is_none(),
            format!(
                "killing {name} does not lose unsynced data, and {}{}",
                capabilities.no_disks.as_deref().unwrap_or_default(),
                if name == systems::strata::NAME {
                    "; or use --set disk=power-loss"
                } else {
                    ""
                }
            ),
        ),
        Need::Disks => return capabilities.no_disks.clone(),
        Need::Release if system.servers().and_then(Servers::releases).is_none() => (
            false,
            format!(
                "the server program of {name} cannot be replaced during a run; to upgrade a store, describe it \
                 without `image` or `root`"
            ),
        ),
        Need::Release => (
            system
                .servers()
                .and_then(|servers| servers.releases()?.new_program())
                .is_some(),
            "specify the other release with --upgrade-to".into(),
        ),
        Need::Archive => (
            system.archive().is_some() || system.backups().is_some() || system.restores_itself(),
            format!(
                "system {name} keeps no archive, and has no way to be backed up; add the section `backup` to its description \
                 (docs/backups.md)"
            ),
        ),
        Need::ArchiveDisk => match system.archive() {
            None => (
                false,
                format!("system {name} keeps no archive; only strata does"),
            ),
            Some(archive) if !archive.is_in_run() => (
                false,
                format!(
                    "the archive of {name} is outside of the run, where faults cannot be injected; remove the \
                     setting `archive`"
                ),
            ),
            Some(_) if system.bucket_use().is_some() => return None,
            Some(_) => return capabilities.no_disks.clone(),
        },
    };
    (!is_supported).then_some(reason)
}

/// Explains what `lag` needs to prove a snapshot transfer, if the system provides no such evidence.
fn missing_snapshot_proof(system: &dyn System, counts_bytes: bool) -> Option<String> {
    if crate::faults::lag::can_prove(system, counts_bytes) {
        return None;
    }
    let name = system.name();
    if system
        .monitor()
        .is_none_or(|monitor| monitor.missing_log_fields().is_empty())
    {
        return Some(format!(
            "system {name} does not report where its log begins; its adapter needs a monitor that does \
             (docs/extending.md)"
        ));
    }
    let by_switch = if crate::faults::lag::can_prove(system, true) {
        ", or use --env netns, whose switch can prove it"
    } else if system.properties().uses_shared_dir {
        ""
    } else {
        ", or the operation `write` and `local-reads.read`, with which the switch of netns can prove it"
    };
    Some(format!(
        "nothing would prove that a follower of {name} has received a snapshot; add a log line under `snapshots.installed`, \
         or `snapshots-installed` under `server.status.reports`{by_switch} (docs/membership.md)"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fakes::{FakeCluster, Flaw};
    use testbed::disk::NO_DISKS;

    fn refusal(kinds: &[FaultKind], cluster: &FakeCluster) -> String {
        check(
            kinds,
            &Capabilities::from_environment(cluster.env().as_ref()),
            cluster.system().as_ref(),
        )
        .err()
        .map(|error| error.to_string())
        .unwrap_or_default()
    }

    #[test]
    fn a_fully_capable_cluster_supports_all_faults() {
        let cluster = FakeCluster::new(5);
        assert_eq!(refusal(&crate::DEFAULT_KINDS, &cluster), "");
        assert_eq!(
            refusal(
                &[FaultKind::Reboot, FaultKind::PowerLoss, FaultKind::Corrupt],
                &cluster
            ),
            ""
        );
        let system = cluster.system();
        assert!(!need_disks(&crate::DEFAULT_KINDS, system.as_ref()));
        assert!(need_disks(&[FaultKind::PowerLoss], system.as_ref()));
        assert!(need_disks(
            &[FaultKind::Kill, FaultKind::DiskSlow],
            system.as_ref()
        ));
    }

    #[test]
    fn each_unsupported_fault_is_named_with_what_it_needs() {
        let cluster = FakeCluster::new(2);
        cluster.enable_flaw(Flaw::NoNetwork);
        cluster.enable_flaw(Flaw::NoMachines);
        cluster.enable_flaw(Flaw::NoShapes);
        cluster.enable_flaw(Flaw::NoClocks);
        cluster.enable_flaw(Flaw::NoDisks);
        assert_eq!(
            refusal(&[FaultKind::PowerLoss, FaultKind::DiskFull], &cluster),
            format!(
                "cannot inject `power-loss`: killing fake does not lose unsynced data, and {NO_DISKS}\n\
                 cannot inject `disk-full`: {NO_DISKS}"
            )
        );
        assert_eq!(
            refusal(&[FaultKind::Clock], &cluster),
            "cannot inject `clock`: the nodes share this machine's clock; use --env netns, ssh or vagrant"
        );
        assert_eq!(
            refusal(&[FaultKind::SlowLink], &cluster),
            "cannot inject `slow-link`: this environment can only block links; use --env netns, or ssh or vagrant on \
             hosts where `tc` has netem"
        );
        assert_eq!(
            refusal(&[FaultKind::Reboot], &cluster),
            "cannot inject `reboot`: nodes of environment fake are not separate machines; use --env ssh or --env \
             vagrant"
        );
        assert_eq!(
            refusal(&crate::DEFAULT_KINDS, &cluster),
            "cannot inject `partition`: environment fake cannot partition the network; use --env netns\n\
             cannot inject `lag`: it needs 3 nodes, but the cluster has 2; use --nodes 3"
        );
    }

    #[test]
    fn a_refusal_names_the_ability_that_is_missing_and_no_other() {
        let cluster = FakeCluster::new(3);
        assert_eq!(
            refusal(&[FaultKind::Transfer, FaultKind::Members], &cluster),
            ""
        );
        cluster.enable_flaw(Flaw::FixedMembers);
        assert_eq!(
            refusal(&[FaultKind::Transfer, FaultKind::Members], &cluster),
            "cannot inject `members`: the description of fake does not define how servers are removed and added; add \
             the section `members` (docs/membership.md)"
        );
        cluster.enable_flaw(Flaw::NoAdmin);
        assert_eq!(
            refusal(&[FaultKind::Transfer], &cluster),
            "cannot inject `transfer`: system fake has no request that transfers leadership; add \
             `server.transfer` to its description (docs/description.md)"
        );
        assert!(
            refusal(&[FaultKind::Upgrade], &cluster).contains("cannot be replaced during a run")
        );
    }

    #[test]
    fn lose_everything_and_archive_need_an_archive() {
        let cluster = FakeCluster::new(3);
        assert_eq!(refusal(&[FaultKind::LoseEverything], &cluster), "");
        assert!(
            need_archive(&[FaultKind::Kill, FaultKind::LoseEverything])
                && !need_archive(&crate::DEFAULT_KINDS)
        );
        assert!(need_archive(&[FaultKind::Archive]) && need_archive_disk(&[FaultKind::Archive]));
        assert!(!need_archive_disk(&[FaultKind::LoseEverything]));
        cluster.enable_flaw(Flaw::RemoteArchive);
        assert_eq!(refusal(&[FaultKind::LoseEverything], &cluster), "");
        assert_eq!(
            refusal(&[FaultKind::Archive], &cluster),
            "cannot inject `archive`: the archive of fake is outside of the run, where faults cannot be injected; \
             remove the setting `archive`"
        );
        cluster.enable_flaw(Flaw::NoArchive);
        assert_eq!(
            refusal(&[FaultKind::LoseEverything], &cluster),
            "cannot inject `lose-everything`: system fake keeps no archive, and has no way to be backed up; \
             add the section `backup` to its description (docs/backups.md)"
        );
    }

    #[test]
    fn a_system_without_servers_supports_no_faults() {
        let cluster = FakeCluster::new(3);
        let null = systems::Null::new();
        let error = check(
            &[FaultKind::Kill],
            &Capabilities::from_environment(cluster.env().as_ref()),
            &null,
        )
        .unwrap_err();
        assert_eq!(
            error.to_string(),
            "cannot inject `kill`: system null runs no servers"
        );
    }
}
