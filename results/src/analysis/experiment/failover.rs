//! Extracts the samples of a comparison's fault from the run that had it.

use super::observation::{Observation, races};
use crate::analysis::measure::{FaultSummary, Results, completions};
use crate::records::experiment::{Fault, Metric, Timeline, Trial};
use crate::records::measurement::Measurement;
use crate::records::recorded::{LedgerMetrics, Recorded};
use checker::Phase;

/// A timeline starts this long before its fault, and ends this long after the recovery.
const BEFORE_S: f64 = 2.0;
const AFTER_S: f64 = 4.0;
const WINDOW_S: f64 = 0.25;
/// If this share of the writes before a power loss is gone, a longer load would have lost more.
const NEARLY_ALL: f64 = 0.9;

impl Trial {
    /// Adds what the fault with this number shows. `ledgers` cover the writes that it could have taken. Sets the error if the fault did
    /// not have its effect.
    pub fn add_fault(
        &mut self,
        fault: Fault,
        number: u32,
        (recorded, results): (&Recorded, &Results),
        ledgers: &[LedgerMetrics],
    ) {
        let Some(summary) = results.faults.iter().find(|summary| summary.id == number) else {
            self.error = Some("the run ended before this fault".into());
            return;
        };
        let recoveries = Observation::new(fault, recorded, results).recoveries;
        let recovery = recoveries.iter().find(|recovery| recovery.fault == number);
        let time = recovery.and_then(|recovery| recovery.time_s(fault));
        let problem = match fault {
            _ if !summary.effective => Some(
                summary
                    .error
                    .as_deref()
                    .unwrap_or("the fault did not take effect"),
            ),
            Fault::PowerLoss => None,
            Fault::Lag if summary.snapshots_installed == 0 => {
                Some("the follower was not seen to need a snapshot")
            }
            _ if time.is_none() && !fault.takes_service() => Some(
                "the store shows neither an index nor a local copy by which a catch-up can be seen",
            ),
            _ if time.is_none() => Some("the cluster was not serving before the fault"),
            _ => None,
        };
        if let Some(problem) = problem {
            self.error = Some(problem.to_owned());
            return;
        }
        if let (Some(time), false) = (time, fault == Fault::PowerLoss) {
            self.add(Metric::recovery_from(fault), time);
        }
        if let (Fault::Lag, Some(replication)) = (fault, recorded.run.replication) {
            for seen in races(summary) {
                self.add_race(replication, &seen.race, seen.is_loop);
            }
        }
        if Fault::FAILOVERS.contains(&fault) {
            if let Some((time, rto)) = time.zip(summary.rto.as_ref()) {
                // A failover may be too short to count as an outage.
                let total_s = (rto.outage_ms / 1e3).max(time.value().unwrap_or_default());
                let total = Measurement::Measured(total_s);
                self.add(
                    Metric::Downtime,
                    if time.is_measured() {
                        total
                    } else {
                        total.as_lower_bound()
                    },
                );
            }
            self.timeline = time.and_then(|time| timeline(recorded, summary, time.value()?));
        }
        if fault.takes_service() && !ledgers.is_empty() {
            self.add_losses(fault, results, ledgers);
        }
    }

    fn add_losses(&mut self, fault: Fault, results: &Results, ledgers: &[LedgerMetrics]) {
        let sum = |count: fn(&LedgerMetrics) -> u64| ledgers.iter().map(count).sum::<u64>() as f64;
        let (lost, at_stake) = (sum(|ledger| ledger.lost), sum(|ledger| ledger.acknowledged));
        let is_limited_by_load = fault == Fault::PowerLoss && lost >= NEARLY_ALL * at_stake;
        let reading = if !results.rpo.measured || at_stake == 0.0 {
            Measurement::default()
        } else if is_limited_by_load || results.rpo.unread_lists > 0 {
            Measurement::AtLeast(lost)
        } else {
            Measurement::Measured(lost)
        };
        self.add(Metric::LostWrites, reading);
        self.add(Metric::WritesAtStake, Measurement::Measured(at_stake));
    }
}

/// Counts the clients' acknowledged writes around a failover. As for the RTO, those of the removed leader do not count.
fn timeline(recorded: &Recorded, fault: &FaultSummary, recovery_s: f64) -> Option<Timeline> {
    let (fault_s, heal_s) = (fault.effective_ms? / 1e3, fault.heal_ms.map(|ms| ms / 1e3));
    let observed_s =
        (fault.rto.as_ref()?.window_ms / 1e3).min(recorded.marks.load_end as f64 / 1e9 - fault_s);
    let mut writes =
        vec![0; ((BEFORE_S + observed_s.min(recovery_s + AFTER_S)) / WINDOW_S) as usize];
    for write in
        completions(recorded).filter(|write| write.is_write && matches!(write.phase, Phase::Ok(_)))
    {
        let at_s = write.at as f64 / 1e9;
        let is_during_fault = at_s > fault_s && heal_s.is_none_or(|heal_s| at_s < heal_s);
        let is_from_removed = is_during_fault
            && recorded.run.node_of_process(write.process) == fault.leader.as_deref();
        let window = (at_s - fault_s + BEFORE_S) / WINDOW_S;
        if let (Some(count), true) = (
            writes.get_mut(window as usize),
            window >= 0.0 && !is_from_removed,
        ) {
            *count += 1;
        }
    }
    Some(Timeline {
        start_s: -BEFORE_S,
        window_s: WINDOW_S,
        writes,
    })
}
