//! Determines when the first probe on each kind of connection succeeded after a fault (the "first success"). It may be a
//! read, so the RTO comes from [`writes`](super::writes) instead.
//!
//! Only the nodes that the fault did *not* hit count, because a killed server is expected not to respond. If the fault
//! hit a majority or every node, all nodes count. If the other nodes never serve, as with replicas that do not take
//! over, service is restored when a healed node serves.
//!
//! Service is restored at the first successful response to a probe that was scheduled and sent after t0, when the fault
//! took effect, and that follows a failure caused by the fault. If no probe failed, they may all have been delayed, and
//! the first response counts. Otherwise any outage was shorter than the probe interval.

use super::availability::served;
use super::faults::FaultLifecycle;
use crate::records::recorded::{Method, Recorded};
use checker::history::observed::{Connection, Probe};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Restoration {
    /// No probe was sent in the fault's window.
    NoProbes,
    /// No probe failed because of the fault or was delayed by more than the probe interval.
    BelowResolution,
    /// Service was restored this long after t0.
    After(u64),
    /// Service was not restored before the window ended.
    Censored,
}

/// The probes in a fault's window that went to nodes which should have kept serving.
pub(crate) struct FaultProbes<'a> {
    probes: Vec<&'a Probe>,
    /// The probes of the nodes that the fault hit, which are excluded from `probes`.
    target_probes: Vec<&'a Probe>,
    fault: &'a FaultLifecycle,
    t0: u64,
    method: &'a Method,
}

impl<'a> FaultProbes<'a> {
    pub fn new(recorded: &'a Recorded, fault: &'a FaultLifecycle, t0: u64) -> Self {
        let mut probes: Vec<&Probe> = recorded
            .probes
            .iter()
            .filter(|probe| probe.done >= t0 && probe.intended < fault.window_end)
            .collect();
        let is_target = |probe: &&Probe| {
            fault.targets.contains(&probe.node) || fault.already_hit.contains(&probe.node)
        };
        let mut target_probes = Vec::new();
        if !fault.hit_majority && !probes.iter().all(is_target) {
            (target_probes, probes) = probes.into_iter().partition(is_target);
        }
        Self {
            probes,
            target_probes,
            fault,
            t0,
            method: &recorded.method,
        }
    }

    /// Returns when the first probe on this kind of connection succeeded after the fault.
    pub fn first_success(&self, connection: Connection) -> Restoration {
        let (fault, t0) = (self.fault, self.t0);
        let probes = self.on(connection);
        if probes.iter().all(|probe| probe.intended < t0) {
            return Restoration::NoProbes;
        }
        match first_failed_probe(&probes, fault, t0, self.method) {
            None => self.restoration_after_stall(&probes),
            Some(failed_at) => probes
                .iter()
                .filter(|probe| sent_after(probe, t0) && probe.intended >= failed_at && probe.ok)
                .map(|probe| probe.done - t0)
                .min()
                .or_else(|| self.served_by_healed(connection))
                .filter(|after| *after <= fault.window_end - t0)
                .map_or(Restoration::Censored, Restoration::After),
        }
    }

    fn served_by_healed(&self, connection: Connection) -> Option<u64> {
        let heal = self.fault.heal?;
        let served = self
            .target_probes
            .iter()
            .filter(|probe| probe.connection == connection && probe.ok && sent_after(probe, heal));
        served.map(|probe| probe.done - self.t0).min()
    }

    /// Handles a store that queues requests during an outage and recovers before any of them counts as late.
    fn restoration_after_stall(&self, probes: &[&Probe]) -> Restoration {
        let sent = || probes.iter().filter(|probe| sent_after(probe, self.t0));
        let first = sent().map(|probe| probe.intended).min();
        let responded = sent().filter(|probe| probe.ok).map(|probe| probe.done);
        match first.zip(responded.min()) {
            Some((first, responded))
                if self.fault.counts_toward_rto()
                    && responded > first + self.method.probe_interval =>
            {
                Restoration::After(responded - self.t0)
            }
            _ => Restoration::BelowResolution,
        }
    }

    /// Returns the time after t0 of the first probe on any connection that failed because of the fault. A probe that
    /// was in flight at t0 counts as failing at t0.
    pub fn first_failure(&self) -> Option<u64> {
        [Connection::Kept, Connection::New]
            .into_iter()
            .filter_map(|connection| {
                first_failed_probe(&self.on(connection), self.fault, self.t0, self.method)
            })
            .min()
            .map(|from| from.saturating_sub(self.t0))
    }

    fn on(&self, connection: Connection) -> Vec<&'a Probe> {
        let probes = self.probes.iter().copied();
        probes
            .filter(|probe| probe.connection == connection)
            .collect()
    }
}

/// Returns how long after the heal the targets served this kind of connection again. Returns `None` if they never
/// stopped serving, were not probed, or did not recover within the window.
pub(crate) fn reconnect(
    recorded: &Recorded,
    fault: &FaultLifecycle,
    connection: Connection,
) -> Option<u64> {
    let (t0, heal) = (fault.effective?, fault.heal?);
    let is_target =
        |probe: &&Probe| probe.connection == connection && fault.targets.contains(&probe.node);
    let was_interrupted = recorded
        .probes
        .iter()
        .filter(is_target)
        .any(|p| p.intended >= t0 && p.intended < heal && !served(p, &recorded.method));
    recorded
        .probes
        .iter()
        .filter(is_target)
        .filter(|probe| was_interrupted && probe.ok && probe.intended >= heal)
        .filter(|probe| probe.intended < fault.window_end)
        .map(|probe| probe.done - heal)
        .min()
}

/// Returns the scheduled time of the first probe that failed because of the fault.
fn first_failed_probe(
    probes: &[&Probe],
    fault: &FaultLifecycle,
    t0: u64,
    method: &Method,
) -> Option<u64> {
    let mut missed: Vec<u64> = probes
        .iter()
        .filter(|probe| !served(probe, method) && probe.intended <= t0 + method.attribution)
        // A late but successful probe that was already in flight at t0 is not attributed to the fault.
        .filter(|probe| probe.intended >= t0 || !probe.ok)
        .map(|probe| probe.intended)
        .collect();
    missed.sort_unstable();
    let first_response = probes
        .iter()
        .filter(|probe| probe.ok && sent_after(probe, t0))
        .min_by_key(|probe| probe.done);
    let Some(responded) = first_response else {
        return missed.first().copied();
    };
    if missed
        .first()
        .is_some_and(|first| *first <= responded.intended)
    {
        return missed.first().copied();
    }
    // The first probe after t0 was still served, for example because a lease lets the old leader serve reads for a
    // while. In that case only a stall of the whole service counts, meaning a window without a served probe, and only
    // after a fault that can cause one.
    missed.into_iter().find(|from| {
        let window = *from..*from + method.window;
        // Failures just before the next fault is confirmed are attributed to that fault.
        fault.counts_toward_rto()
            && window.end <= fault.window_end
            && !probes
                .iter()
                .any(|probe| window.contains(&probe.intended) && served(probe, method))
    })
}

fn sent_after(probe: &Probe, t0: u64) -> bool {
    probe.intended >= t0 && probe.sent >= t0
}
