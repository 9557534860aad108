//! Lists what went wrong with the machines during a run, and what each incident can have caused.

use super::watch::Conditions;
use crate::run::checks::recovery::{SECOND, seconds};
use crate::run::checks::suspect::Evidence;
use checker::fault_windows::FaultWindow;
use checker::{History, Phase};
use nemesis::FaultKind;
use results::observe::Probe;
use results::{MachineFailure, MachineFailureKind};
use std::ops::RangeInclusive;
use testbed::environments;

/// Maximum time between an error and the stop at it. Either may be noticed first.
pub(super) const STOP_TIME: u64 = 3 * SECOND;
/// Maximum number of characters that are quoted of an error.
const MAX_QUOTED_CHARS: usize = 160;

/// ENOSPC, EDQUOT, EMFILE and ENFILE as the C library, Go, Rust, Python, Java and Node.js print them, in lowercase.
const SHORTAGES: [(&str, MachineFailureKind); 5] = [
    ("no space left on device", MachineFailureKind::FullDisk),
    ("enospc", MachineFailureKind::FullDisk),
    ("disk quota exceeded", MachineFailureKind::FullDisk),
    ("too many open files", MachineFailureKind::FileLimit),
    (
        "no file descriptors available",
        MachineFailureKind::FileLimit,
    ),
];

/// Returns the shortage that an error quotes. Servers report their errors only as text.
pub(super) fn quoted_shortage(text: &str) -> Option<MachineFailureKind> {
    let text = text.to_lowercase();
    let found = SHORTAGES.iter().find(|(error, _)| text.contains(error));
    found.map(|(_, kind)| *kind)
}

/// A failure of the machine, with its reach.
pub(super) struct Incident {
    pub failure: MachineFailure,
    /// The time from which it can have made servers late.
    pub since: u64,
    /// Whether it can have kept a server from making any progress.
    pub can_stall: bool,
    /// The servers that it can have stopped, and when.
    pub stops: Vec<(String, RangeInclusive<u64>)>,
    /// Whether the clients could not send requests. The run's outages and times are then not the store's.
    pub has_hit_clients: bool,
}

impl Incident {
    fn new(failure: MachineFailure, since: u64) -> Self {
        Self {
            failure,
            since,
            can_stall: true,
            stops: Vec::new(),
            has_hit_clients: false,
        }
    }
}

/// Returns the shortages that were measured, and the servers that went down with their machines.
pub(super) fn observed(conditions: &Conditions, evidence: &Evidence) -> Vec<Incident> {
    let full_disk = |place: &str, nodes: &[String], since: u64| {
        let description = format!("the disk of {place} was full");
        let failure = MachineFailure::new(MachineFailureKind::FullDisk, description);
        let during = since.saturating_sub(STOP_TIME)..=u64::MAX;
        Incident {
            stops: Vec::from_iter(nodes.iter().map(|node| (node.clone(), during.clone()))),
            ..Incident::new(failure, since)
        }
    };
    let run = evidence.run;
    let is_remote = environments::by_name(&run.environment).is_some_and(|known| known.elsewhere);
    let local_nodes = if is_remote { &[][..] } else { &run.nodes };
    let mut incidents = Vec::new();
    if let Some(since) = conditions.disk_full_at {
        incidents.push(full_disk("this machine", local_nodes, since));
    }
    for node in &conditions.full_hosts {
        incidents.push(full_disk(node, std::slice::from_ref(node), 0));
    }

    let faults = FaultWindow::from_records(evidence.records);
    for exit in evidence
        .records
        .iter()
        .filter(|r| r.kind == FaultKind::HostLost)
    {
        let is_injected = faults.iter().any(|fault| {
            let is_target = exit.targets.iter().any(|node| fault.hits(node));
            fault.ends_servers && is_target && fault.covers(exit.time)
        });
        if !is_injected {
            let description = exit.error.as_deref().unwrap_or("a machine went down");
            let failure = MachineFailure::new(MachineFailureKind::LostHost, description);
            // The loss is only noticed when the machine is back, or has been given up.
            incidents.push(Incident::new(failure, 0));
        }
    }

    let delays = conditions.delays().into_iter();
    incidents.extend(delays.map(|(failure, can_stall)| Incident {
        can_stall,
        ..Incident::new(failure, 0)
    }));
    incidents
}

/// Returns the first error of a client that had no file descriptor for its connection.
pub(super) fn of_clients(history: &History, probes: &[Probe]) -> Option<Incident> {
    let of_probes = (probes.iter()).filter_map(|probe| Some((probe.done, probe.error.as_deref()?)));
    let (time, error) = errors(history)
        .map(|(event, error)| (event.time, error))
        .chain(of_probes)
        .filter(|(_, error)| error.starts_with("connect:"))
        .filter(|(_, error)| quoted_shortage(error) == Some(MachineFailureKind::FileLimit))
        .min()?;
    let description = format!(
        "the clients had too few file descriptors (ulimit -n) at {}: {error}",
        seconds(time)
    );
    let failure = MachineFailure::new(MachineFailureKind::FileLimit, description);
    Some(Incident {
        has_hit_clients: true,
        ..Incident::new(failure, time)
    })
}

/// Returns the shortages that servers have logged, exited with or responded with, unless a fault can have caused them.
pub(super) fn of_servers(evidence: &Evidence, history: &History) -> Vec<Incident> {
    // A disk may be shared, and a server may pass on the error of another.
    let faults = FaultWindow::from_records(evidence.records).into_iter();
    let injected_from = faults
        .filter(|fault| matches!(fault.kind, FaultKind::DiskFull | FaultKind::Archive))
        .map(|fault| fault.from)
        .min();
    let mut incidents: Vec<Incident> = Vec::new();
    let mut add = |node: &str, time: Option<u64>, text: &str| {
        let Some(kind) = quoted_shortage(text) else {
            return;
        };
        let may_be_injected = injected_from.is_some_and(|from| time.is_none_or(|at| at >= from));
        if kind == MachineFailureKind::FullDisk && may_be_injected {
            return;
        }
        let since = time.unwrap_or(0);
        let known = incidents.iter().position(|each| each.failure.kind == kind);
        let position = known.unwrap_or_else(|| {
            let lacked = match kind {
                MachineFailureKind::FullDisk => "disk space",
                _ => "file descriptors (ulimit -n)",
            };
            let quoted = text::shown::abbreviate(text.trim(), MAX_QUOTED_CHARS);
            let description = format!("{node} ran out of {lacked}, and reported `{quoted}`");
            incidents.push(Incident::new(MachineFailure::new(kind, description), since));
            incidents.len() - 1
        });
        let incident = &mut incidents[position];
        incident.since = incident.since.min(since);
        let until = time.map_or(u64::MAX, |time| time.saturating_add(STOP_TIME));
        (incident.stops).push((node.to_owned(), since.saturating_sub(STOP_TIME)..=until));
    };
    for node in &evidence.run.nodes {
        (evidence.logs).read_all(node, |line| add(node, line.time, &line.text));
    }
    for exit in evidence.records.iter().filter(|record| record.is_exit()) {
        if let Some((node, report)) = exit.targets.first().zip(exit.error.as_deref()) {
            let cause = report.lines().rfind(|line| quoted_shortage(line).is_some());
            add(node, Some(exit.time), cause.unwrap_or_default());
        }
    }
    for (event, error) in errors(history).filter(|(_, error)| !error.starts_with("connect:")) {
        if let Some(node) = evidence.run.node_of_process(event.process.0) {
            add(node, Some(event.time), error);
        }
    }
    incidents
}

fn errors(history: &History) -> impl Iterator<Item = (&checker::Event, &str)> {
    history
        .events
        .iter()
        .filter_map(|event| match &event.phase {
            Phase::Fail(error) | Phase::Info(error) => Some((event, &*error.0)),
            Phase::Invoke | Phase::Ok(_) => None,
        })
}
