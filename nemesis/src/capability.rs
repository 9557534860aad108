//! Whether the faults that were asked for can be had here. One that can't is refused by name before the
//! run, never left out in silence: first of what is known of the place before it is made, so that a plan is refused
//! for the same reasons as a run, and then of the place itself.

use crate::definition::Need;
use crate::members::Change;
use crate::{Error, Kind, PlannedFault, Result};
use systems::{Admin, RemovedMember, Servers, System};
use testbed::{Environment, environments};

/// What matters to faults of the place where they are to happen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Surroundings {
    /// The environment's name.
    pub name: String,
    pub nodes: usize,
    /// Whether links can be cut.
    pub cuts: bool,
    /// Why links can't be slowed or made lossy, if they can't.
    pub no_shapes: Option<String>,
    /// Whether its nodes are machines that can be started anew.
    pub reboots: bool,
    /// Why their clocks can't be set wrong, if they can't.
    pub no_clocks: Option<String>,
    /// Why nodes can't have disks on which things can go wrong, if they can't.
    pub no_disks: Option<String>,
}

impl Surroundings {
    pub fn of(env: &dyn Environment) -> Self {
        Self {
            name: env.name().to_owned(),
            nodes: env.nodes().len(),
            cuts: env.network().is_some(),
            no_shapes: env.network().map_or_else(
                || Some(environments::NO_SHAPES.into()),
                |network| network.no_shapes(),
            ),
            reboots: env.reboots(),
            no_clocks: env.no_clocks(),
            no_disks: env.no_disks(),
        }
    }
}

/// Whether these faults need disks on which things can go wrong, to be mounted before there is any data.
pub fn need_disks(kinds: &[Kind], system: &dyn System) -> bool {
    let mut needs = kinds.iter().flat_map(|kind| kind.definition().needs);
    needs.any(|need| match need {
        Need::Disks => true,
        Need::UnsyncedLoss => !system.guarantees().kill_loses_unsynced,
        _ => false,
    })
}

/// Whether these faults need a system that keeps an archive.
pub fn need_archive(kinds: &[Kind]) -> bool {
    let mut needs = kinds.iter().flat_map(|kind| kind.definition().needs);
    needs.any(|need| [Need::Archive, Need::ArchiveDisk].contains(need))
}

/// Whether these faults need that archive on a disk on which things can go wrong, to be mounted before there is any.
pub fn need_archive_disk(kinds: &[Kind]) -> bool {
    let mut needs = kinds.iter().flat_map(|kind| kind.definition().needs);
    needs.any(|need| *need == Need::ArchiveDisk)
}

/// An error that names every fault that this environment or system lacks, and why.
pub fn check(kinds: &[Kind], env: &dyn Environment, system: &dyn System) -> Result<()> {
    check_at(kinds, &Surroundings::of(env), system)
}

/// Of these faults, those that can be had there, and why not the others.
pub fn available(
    kinds: &[Kind],
    place: &Surroundings,
    system: &dyn System,
) -> (Vec<Kind>, Vec<String>) {
    let (mut had, mut missing) = (Vec::new(), Vec::new());
    for kind in kinds {
        match why_not(*kind, place, system) {
            None => had.push(*kind),
            Some(reason) => missing.push(format!("{kind}: {reason}")),
        }
    }
    (had, missing)
}

/// The same of a place that need not exist yet.
pub fn check_at(kinds: &[Kind], place: &Surroundings, system: &dyn System) -> Result<()> {
    Error::refuse_all(kinds.iter().filter_map(|kind| {
        let reason = why_not(*kind, place, system)?;
        Some(format!("fault `{kind}` can't be had: {reason}"))
    }))
}

/// An error if a fault of a schedule asks for more of the system than its kind does, and can't have it.
pub fn check_schedule(faults: &[PlannedFault], system: &dyn System) -> Result<()> {
    let (name, tasks) = (system.name(), system.maintenance());
    let loses_data = system
        .admin()
        .is_some_and(|admin| admin.removed_member() == RemovedMember::LosesData);
    for (number, fault) in (1..).zip(faults) {
        let tears = fault.kind == Kind::PowerLoss && fault.variant.is_some();
        let why = match &fault.details.task {
            Some(task) if !tasks.contains(&task.as_str()) => {
                format!("{name} has no task `{task}` (known: {})", tasks.join(", "))
            }
            _ if fault.kind == Kind::Members
                && fault.way() != Some(Change::Replace)
                && loses_data =>
            {
                format!(
                    "a removed server of {name} cannot return with its data (`members.keeps-data`); write `variant: replace`"
                )
            }
            _ if tears && system.guarantees().kill_loses_unsynced => {
                format!("{name} is set to lose all that it has not synced, so nothing can be torn")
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

fn why_not(kind: Kind, place: &Surroundings, system: &dyn System) -> Option<String> {
    let (nodes, name) = (place.nodes, system.name());
    if system.servers().is_none() {
        return Some(format!("system {name} runs no servers"));
    }
    let least = kind.definition().least_nodes;
    if nodes < least {
        return Some(format!(
            "it needs {least} nodes, there are {nodes}; use --nodes {least}"
        ));
    }
    let missed = |need: &Need| missing(*need, place, system);
    kind.definition().needs.iter().find_map(missed)
}

fn missing(need: Need, place: &Surroundings, system: &dyn System) -> Option<String> {
    let (env, name) = (&place.name, system.name());
    let is_netns = environments::by_name(env).is_none_or(|known| known.name == "netns");
    let (there, otherwise) = match need {
        Need::Links if env == "loopback" && system.shares_addresses() => (
            false,
            format!(
                "all servers of {name} must know a server by one address, so no proxy can cut them off; --env netns can"
            ),
        ),
        Need::Links => (
            place.cuts,
            format!("environment {env} has no links that can be cut; use --env netns"),
        ),
        Need::ShapedLinks => return place.no_shapes.clone(),
        Need::HeldLinks => (
            is_netns,
            format!("links of environment {env} can't hold packets back; those of netns can"),
        ),
        Need::Maintenance => (
            !system.maintenance().is_empty(),
            format!(
                "system {name} names no tasks under `upkeep`; add one to its description (docs/your-store.md)"
            ),
        ),
        Need::OwnClocks => {
            let preloaded = system.program().filter(|_| !place.reboots);
            return place
                .no_clocks
                .clone()
                .or_else(|| testbed::netns::clock::unfit(preloaded?));
        }
        Need::ClientClocks => (
            system.client_clocks().is_some(),
            format!(
                "clients of {name} don't stamp their writes (`client.stamps` of a description)"
            ),
        ),
        Need::Machines => (
            place.reboots,
            format!(
                "nodes of environment {env} are no machines of their own; those of ssh and vagrant are"
            ),
        ),
        Need::CompactedLog => return missing_snapshot_proof(system, is_netns),
        Need::Rejoin => (
            system.servers().is_some_and(Servers::rejoins_empty) || system.admin().is_some_and(Admin::changes_members),
            format!(
                "the description of {name} does not say how a server without data returns; add the section `wipe` or \
                 `members` (docs/membership.md)"
            ),
        ),
        Need::LateJoin if name == systems::strata::NAME => (
            false,
            "strata forms with all of its nodes; `members` with the variant `replace` adds an empty server".into(),
        ),
        Need::LateJoin => (
            system.servers().is_some_and(Servers::can_join_late),
            format!(
                "the description of {name} does not say how a new server joins; that takes the section `members`, or `wipe` without `joins: false` \
                 (docs/membership.md)"
            ),
        ),
        Need::Admin => (
            system.admin().is_some_and(Admin::transfers_leadership),
            format!(
                "system {name} has no request that transfers leadership; add `server.transfer` to its description \
                 (docs/your-store.md)"
            ),
        ),
        Need::Members => (
            system.admin().is_some_and(Admin::changes_members),
            format!(
                "the description of {name} does not say how servers are removed and added; add the section `members` \
                 (docs/membership.md)"
            ),
        ),
        Need::UnsyncedLoss => (
            system.guarantees().kill_loses_unsynced || place.no_disks.is_none(),
            format!(
                "a kill of {name} loses nothing that it wrote, and {}{}",
                place.no_disks.as_deref().unwrap_or_default(),
                if name == systems::strata::NAME {
                    "; or use --set disk=power-loss"
                } else {
                    ""
                }
            ),
        ),
        Need::Disks => return place.no_disks.clone(),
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
            "name the other release with --upgrade-to".into(),
        ),
        Need::Archive => (
            system.archive().is_some() || system.backups().is_some(),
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
                    "the archive of {name} is outside of the run, where nothing can be made to go wrong with it; it can \
                     without the setting `archive`"
                ),
            ),
            Some(_) => return place.no_disks.clone(),
        },
    };
    (!there).then_some(otherwise)
}

/// Explains what `lag` needs to prove a snapshot transfer, if the system offers nothing for that.
fn missing_snapshot_proof(system: &dyn System, counts_bytes: bool) -> Option<String> {
    if crate::lag::can_prove(system, counts_bytes) {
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
    let by_switch = if crate::lag::can_prove(system, true) {
        ", or use --env netns, whose switch can prove it"
    } else if system.shares_folder() {
        ""
    } else {
        ", or the operation `write` and `own.read`, with which the switch of netns can prove it"
    };
    Some(format!(
        "nothing would prove that a follower of {name} has received a snapshot; add a log line under `snapshots.installed`, \
         or `images-received` under `server.status.tells`{by_switch} (docs/membership.md)"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fakes::{FakeCluster, Fault};
    use testbed::disk::NO_DISKS;

    fn refusal(kinds: &[Kind], cluster: &FakeCluster) -> String {
        check(kinds, cluster.env().as_ref(), cluster.system().as_ref())
            .err()
            .map(|error| error.to_string())
            .unwrap_or_default()
    }

    #[test]
    fn a_cluster_that_can_do_all_is_refused_nothing() {
        let cluster = FakeCluster::new(5);
        assert_eq!(refusal(&Kind::DEFAULT, &cluster), "");
        assert_eq!(
            refusal(&[Kind::Reboot, Kind::PowerLoss, Kind::Corrupt], &cluster),
            ""
        );
        let system = cluster.system();
        assert!(!need_disks(&Kind::DEFAULT, system.as_ref()));
        assert!(need_disks(&[Kind::PowerLoss], system.as_ref()));
        assert!(need_disks(&[Kind::Kill, Kind::DiskSlow], system.as_ref()));
    }

    #[test]
    fn each_fault_that_can_t_be_had_is_named_with_what_it_lacks() {
        let cluster = FakeCluster::new(2);
        cluster.break_with(Fault::NoNetwork);
        cluster.break_with(Fault::NoMachines);
        cluster.break_with(Fault::NoShapes);
        cluster.break_with(Fault::NoClocks);
        cluster.break_with(Fault::NoDisks);
        assert_eq!(
            refusal(&[Kind::PowerLoss, Kind::DiskFull], &cluster),
            format!(
                "fault `power-loss` can't be had: a kill of fake loses nothing that it wrote, and {NO_DISKS}\n\
                 fault `disk-full` can't be had: {NO_DISKS}"
            )
        );
        assert_eq!(
            refusal(&[Kind::Clock], &cluster),
            "fault `clock` can't be had: nodes there share this machine's clock; those of netns, ssh and vagrant can have their own"
        );
        assert_eq!(
            refusal(&[Kind::SlowLink], &cluster),
            "fault `slow-link` can't be had: links there can only be cut; those of netns can be slowed, and of ssh and \
             vagrant where `tc` has netem"
        );
        assert_eq!(
            refusal(&[Kind::Reboot], &cluster),
            "fault `reboot` can't be had: nodes of environment fake are no machines of their own; those of ssh and \
             vagrant are"
        );
        assert_eq!(
            refusal(&Kind::DEFAULT, &cluster),
            "fault `partition` can't be had: environment fake has no links that can be cut; use --env netns\n\
             fault `lag` can't be had: it needs 3 nodes, there are 2; use --nodes 3"
        );
    }

    #[test]
    fn a_refusal_names_the_ability_that_is_missing_and_no_other() {
        let cluster = FakeCluster::new(3);
        assert_eq!(refusal(&[Kind::Transfer, Kind::Members], &cluster), "");
        cluster.break_with(Fault::FixedMembers);
        assert_eq!(
            refusal(&[Kind::Transfer, Kind::Members], &cluster),
            "fault `members` can't be had: the description of fake does not say how servers are removed and added; add \
             the section `members` (docs/membership.md)"
        );
        cluster.break_with(Fault::NoAdmin);
        assert_eq!(
            refusal(&[Kind::Transfer], &cluster),
            "fault `transfer` can't be had: system fake has no request that transfers leadership; add \
             `server.transfer` to its description (docs/your-store.md)"
        );
        assert!(refusal(&[Kind::Upgrade], &cluster).contains("cannot be replaced during a run"));
    }

    #[test]
    fn what_can_t_come_back_does_not_lose_everything() {
        let cluster = FakeCluster::new(3);
        assert_eq!(refusal(&[Kind::LoseEverything], &cluster), "");
        assert!(need_archive(&[Kind::Kill, Kind::LoseEverything]) && !need_archive(&Kind::DEFAULT));
        assert!(need_archive(&[Kind::Archive]) && need_archive_disk(&[Kind::Archive]));
        assert!(!need_archive_disk(&[Kind::LoseEverything]));
        cluster.break_with(Fault::RemoteArchive);
        assert_eq!(refusal(&[Kind::LoseEverything], &cluster), "");
        assert_eq!(
            refusal(&[Kind::Archive], &cluster),
            "fault `archive` can't be had: the archive of fake is outside of the run, where nothing can be made to go \
             wrong with it; it can without the setting `archive`"
        );
        cluster.break_with(Fault::NoArchive);
        assert_eq!(
            refusal(&[Kind::LoseEverything], &cluster),
            "fault `lose-everything` can't be had: system fake keeps no archive, and has no way to be backed up; \
             add the section `backup` to its description (docs/backups.md)"
        );
    }

    #[test]
    fn a_system_without_servers_has_nothing_to_break() {
        let cluster = FakeCluster::new(3);
        let null = systems::Null::new();
        let error = check(&[Kind::Kill], cluster.env().as_ref(), &null).unwrap_err();
        assert_eq!(
            error.to_string(),
            "fault `kill` can't be had: system null runs no servers"
        );
    }
}
