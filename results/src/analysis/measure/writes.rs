//! The instrument for downtime and the RTO: every write of a run whose outcome is known, from clients and probes alike.
//!
//! An acknowledgement proves that the service was up. The gap between two of them is an outage only with evidence: every
//! server refused a write in it or kept one waiting, or the gap follows the loss of the leader. The result therefore depends
//! neither on how often a server is probed, nor on how many servers accept writes.

use super::faults::FaultLifecycle;
use super::latency::completions;
use super::restoration::Restoration;
use crate::records::recorded::{Method, Recorded};
use checker::Phase;
use checker::history::observed::Probe;
use itertools::Itertools;
use std::ops::Range;

#[derive(Clone, Copy, Debug)]
struct Write<'a> {
    /// `None` in the history of an old run.
    node: Option<&'a str>,
    sent: u64,
    done: u64,
    outcome: Outcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Acknowledged,
    /// A probe failed.
    Refused,
    /// An operation of the workload failed. That may be a failed comparison or a conflict, so only its duration counts.
    Failed,
}

/// A period without an acknowledged write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Downtime {
    pub from: u64,
    pub to: u64,
    /// False if observation stopped first.
    pub has_ended: bool,
}

/// The writes of a run, or a subset of them.
pub(super) struct Writes<'a> {
    /// Sorted by completion.
    all: Vec<Write<'a>>,
    /// The completion times of the acknowledged writes, in order.
    acknowledged: Vec<u64>,
    method: &'a Method,
}

impl<'a> Writes<'a> {
    pub fn from_run(recorded: &'a Recorded) -> Self {
        // The probes of an interval of a run end with it.
        let Range { start, end } = match recorded.marks.end {
            0 => 0..u64::MAX,
            end => recorded.marks.load_start..end,
        };
        let extra = recorded.write_probes.iter();
        let extra = extra.filter(|probe| (start..end).contains(&probe.intended));
        let operations = completions(recorded).filter(|completion| completion.is_write);
        let operations = operations.map(|completion| Write {
            node: recorded.run.node_of_process(completion.process),
            sent: completion.at - completion.latency,
            done: completion.at,
            outcome: match completion.phase {
                Phase::Ok(_) => Outcome::Acknowledged,
                _ => Outcome::Failed,
            },
        });
        let probes = probe_writes(recorded.probes.iter().chain(extra));
        Self::new(probes.chain(operations), &recorded.method)
    }

    pub(crate) fn from_probes(probes: &[&'a Probe], method: &'a Method) -> Self {
        Self::new(probe_writes(probes.iter().copied()), method)
    }

    fn new(writes: impl Iterator<Item = Write<'a>>, method: &'a Method) -> Self {
        let all = Vec::from_iter(writes.sorted_by_key(|write| write.done));
        let acknowledged = all.iter().filter(|write| write.is_acknowledged());
        Self {
            acknowledged: acknowledged.map(|write| write.done).collect(),
            all,
            method,
        }
    }

    /// Returns the outages in chronological order.
    pub fn outages(&self, faults: &[FaultLifecycle]) -> Vec<Downtime> {
        let first_sent = self.all.iter().map(|write| write.sent).min();
        let (Some(first_sent), Some(last)) = (first_sent, self.all.last()) else {
            return Vec::new();
        };
        let by_node = self.all.iter().filter(|write| write.node.is_some());
        let by_node = by_node.into_group_map_by(|write| write.node).into_values();
        let servers = Vec::from_iter(by_node.map(|writes| Server::new(&writes, self.method)));
        let short_gaps = Vec::from_iter(faults.iter().filter_map(|fault| self.short_gap(fault)));
        let starts = std::iter::once(first_sent).chain(self.acknowledged.iter().copied());
        let ends = self.acknowledged.iter().map(|at| (*at, true));
        let mut outages = Vec::new();
        for (from, (to, has_ended)) in starts.zip(ends.chain([(last.done, false)])) {
            let gap = from..to;
            if !gap.is_empty() && (self.is_blocked(&servers, &gap) || short_gaps.contains(&gap)) {
                outages.push(Downtime {
                    from: self.start_of(&gap, faults),
                    to,
                    has_ended,
                });
            }
        }
        outages
    }

    /// Returns whether every server was tried in a gap, without success.
    fn is_blocked(&self, servers: &[Server], gap: &Range<u64>) -> bool {
        // A write that waits for less than this is slow, but the service is not down.
        let is_long = gap.end - gap.start > self.method.late;
        let is_blocked = |server: &Server| server.refused(gap) || is_long && server.stalled(gap);
        !servers.is_empty() && servers.iter().all(is_blocked)
    }

    /// Returns the gap that a failover caused, if it was too short for every server to be tried.
    fn short_gap(&self, fault: &FaultLifecycle) -> Option<Range<u64>> {
        if !fault.removes_leader() {
            return None;
        }
        let t0 = fault.effective?;
        let resumed = self.resumption(fault, t0)?;
        // A write that was committed just before the fault may be acknowledged just after it.
        let first = self.acknowledged.partition_point(|at| *at <= t0);
        let around = self.acknowledged[first.saturating_sub(1)..].iter();
        let gaps = around.take_while(|at| **at <= resumed).tuple_windows();
        let (from, to) = gaps.max_by_key(|(from, to)| **to - t0.max(**from))?;
        let is_short = resumed - t0 <= self.method.late + 2 * self.method.probe_interval;
        is_short.then_some(*from..*to)
    }

    /// Returns when the service went down. The last acknowledgement may precede a fault by the time between two writes.
    fn start_of(&self, gap: &Range<u64>, faults: &[FaultLifecycle]) -> u64 {
        let due = faults.iter().filter(|fault| fault.counts_toward_rto());
        let Some(t0) = due
            .filter_map(|fault| fault.effective)
            .find(|t0| gap.contains(t0))
        else {
            return gap.start;
        };
        // A longer silence before the fault is an outage of its own.
        if t0 - gap.start > self.method.late + 2 * self.method.probe_interval {
            gap.start
        } else {
            t0
        }
    }

    /// Returns the first acknowledgement of a write that was sent after the fault. A leader that was removed counts only once
    /// the fault is being healed, because an isolated one may acknowledge writes that the others never get.
    fn resumption(&self, fault: &FaultLifecycle, t0: u64) -> Option<u64> {
        let removed = if fault.needs_failover() {
            fault.leader.as_deref()
        } else {
            None
        };
        let is_from_removed = |write: &Write| {
            removed.is_some()
                && write.node == removed
                && fault.heal.is_none_or(|heal| write.done < heal)
        };
        let first = self.all.partition_point(|write| write.done < t0);
        let mut later = self.all[first..].iter();
        later
            .find(|write| write.sent >= t0 && write.is_acknowledged() && !is_from_removed(write))
            .map(|write| write.done)
    }

    /// Returns when writes were acknowledged again after a fault. `outages` are those of the service.
    pub fn first_write(
        &self,
        fault: &FaultLifecycle,
        t0: u64,
        outages: &[Downtime],
    ) -> Restoration {
        let window = t0..fault.window_end;
        if !self.all.iter().any(|write| window.contains(&write.sent)) {
            return Restoration::NoProbes;
        }
        // A fault such as a full disk stops the service only after a while.
        let is_caused = |outage: &&Downtime| {
            outage.to > t0 && outage.from < window.end.min(t0 + self.method.attribution)
        };
        let resumed = match outages.iter().find(is_caused) {
            _ if fault.removes_leader() => self.resumption(fault, t0),
            Some(outage) => outage.has_ended.then_some(outage.to),
            None if fault.counts_toward_rto() => self.resumption(fault, t0),
            None => return Restoration::BelowResolution,
        };
        match resumed {
            Some(at) if at <= window.end => Restoration::After(at - t0),
            _ => Restoration::Censored,
        }
    }
}

fn probe_writes<'a>(probes: impl Iterator<Item = &'a Probe>) -> impl Iterator<Item = Write<'a>> {
    probes.filter(|probe| probe.write).map(|probe| Write {
        node: Some(&probe.node),
        sent: probe.sent,
        done: probe.done,
        outcome: if probe.ok {
            Outcome::Acknowledged
        } else {
            Outcome::Refused
        },
    })
}

impl Write<'_> {
    fn is_acknowledged(&self) -> bool {
        self.outcome == Outcome::Acknowledged
    }
}

/// The writes that one server did not serve promptly, indexed for a query about each gap.
struct Server {
    /// Pairs of a refusal's completion, in order, and the latest time at which it or an earlier one was sent.
    refusals: Vec<(u64, u64)>,
    /// Pairs of a slow write's send time, in order, and the latest completion of it or an earlier one.
    slow: Vec<(u64, u64)>,
    min_wait: u64,
}

impl Server {
    /// `writes` are sorted by completion.
    fn new(writes: &[&Write], method: &Method) -> Self {
        // The first write may reach a server well after the stall has begun, so half of the threshold is evidence enough.
        let min_wait = method.late / 2;
        let refusals = writes
            .iter()
            .filter(|write| write.outcome == Outcome::Refused);
        let slow = writes
            .iter()
            .filter(|write| write.done - write.sent >= min_wait);
        Self {
            refusals: running_max(refusals.map(|write| (write.done, write.sent))),
            slow: running_max(slow.map(|write| (write.sent, write.done)).sorted()),
            min_wait,
        }
    }

    /// Returns whether it refused a write that lies within the gap.
    fn refused(&self, gap: &Range<u64>) -> bool {
        max_until(&self.refusals, gap.end).is_some_and(|sent| sent >= gap.start)
    }

    /// Returns whether a write waited for `min_wait` within the gap.
    fn stalled(&self, gap: &Range<u64>) -> bool {
        let done = max_until(&self.slow, gap.end.saturating_sub(self.min_wait));
        done.is_some_and(|done| done >= gap.start + self.min_wait)
    }
}

/// Replaces each value by the maximum so far.
fn running_max(pairs: impl Iterator<Item = (u64, u64)>) -> Vec<(u64, u64)> {
    let mut max = 0;
    let raise = |(key, value): (u64, u64)| {
        max = max.max(value);
        (key, max)
    };
    pairs.map(raise).collect()
}

/// Returns the maximum value of the keys up to `key`.
fn max_until(running_max: &[(u64, u64)], key: u64) -> Option<u64> {
    let count = running_max.partition_point(|(other, _)| *other <= key);
    Some(running_max[count.checked_sub(1)?].1)
}
