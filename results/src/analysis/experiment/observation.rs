//! Extracts from a checked run what it shows about one cell. [`super::run_trial`] turns that into a trial.

use crate::analysis::measure::{
    FaultSummary, Margin, Pacing, Race, Results, Rto, overall, overall_reason,
};
use crate::records::backups::BackupMetrics;
use crate::records::experiment::{Check, Fault};
use crate::records::losses::PermittedLosses;
use crate::records::measurement::Measurement;
use crate::records::reading::Reading;
use crate::records::recorded::Recorded;
use crate::records::replication::Replication;
use crate::records::run_interval::RunInterval;
use checker::history::faults::FaultKind;
use checker::history::observed::Sample;
use checker::{Phase, Validity, Verdict};

/// One cell's part of a run. It has one or more faults of the cell's kind, none for a control, and exactly one for a power loss.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Observation {
    pub check: Check,
    /// Set if the run has served other cells too.
    pub run_interval: Option<RunInterval>,
    /// One for each fault that took effect.
    pub recoveries: Vec<ObservedRecovery>,
    /// One for each server that was kept away for long, or has installed a snapshot.
    pub races: Vec<ObservedRace>,
    pub cost: Cost,
    /// Number of acknowledged writes in the durability ledger, and how many of them were lost.
    pub acknowledged: u64,
    pub lost: u64,
    /// Time from the last surviving write to the last acknowledged one; 0 if none was lost.
    pub lost_seconds: f64,
    /// Time from the first lost write to the last. It is a lower bound, because the ledger's writes are some time
    /// apart.
    pub lost_span_seconds: f64,
}

/// The recovery from one fault. A time is `None` if the fault has no such time, or it could not be observed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ObservedRecovery {
    /// The number of the fault in its run.
    pub fault: u32,
    /// Seconds until a write was acknowledged again. They run from the fault's effect, or from the restart if all servers were
    /// hit. After a restore from a backup, they run from the loss.
    pub service_s: Option<Measurement>,
    /// Seconds from the restart, or the end of the isolation, until the slowest affected node had applied everything that
    /// was committed when it returned.
    pub catch_up_s: Option<Measurement>,
    /// Age of the newest durable checkpoint when the fault took effect. Of several servers, the oldest counts, because any of
    /// them may lead next.
    pub checkpoint_age_ms: Option<f64>,
    /// The milliseconds of a restore itself, of the start of the servers, and of their catch-up.
    pub restore_ms: Option<[f64; 3]>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ObservedRace {
    pub race: Race,
    pub is_loop: bool,
}

/// The cost of a run during its load.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Cost {
    /// Number of entries that all writers have committed, and their rate.
    pub entries: u64,
    pub entries_per_s: f64,
    /// Latency of the operations in the history.
    pub p99_ms: Option<f64>,
    /// Totals over all servers, and the mean time to write one. If backups are varied, these three count backups.
    pub checkpoints: u64,
    pub checkpoint_bytes: u64,
    pub checkpoint_ms: Option<f64>,
    /// The final size of the data directory and the peak resident memory, each of the largest server.
    pub disk_bytes: Option<u64>,
    pub resident_bytes: Option<u64>,
    /// The duration of the run's slowest upload to its bucket.
    pub longest_upload_s: Option<f64>,
}

impl Observation {
    /// `recorded` and `results` cover only the cell's part of the run. The caller adds the run's directory and its command.
    pub fn new(fault: Fault, recorded: &Recorded, results: &Results) -> Self {
        let mut summaries: Vec<&FaultSummary> = results.faults.iter().collect();
        summaries.sort_by_key(|summary| summary.id);
        // A ledger that was only partly read counts only if it shows a loss.
        let usable_ledgers = || {
            let ledgers = recorded.ledgers.iter();
            ledgers.filter(|ledger| ledger.lost > 0 || recorded.lists(ledger).1 == 0)
        };
        let lost_seconds = match PermittedLosses::from_checks(&results.checks) {
            // A ledger's own figure includes the time after the loss, if the load has gone on.
            Some(losses) if fault == Fault::LoseEverything => losses.max_seconds,
            _ => usable_ledgers()
                .map(|ledger| ledger.lost_seconds)
                .fold(0.0, f64::max),
        };
        Self {
            check: check(recorded, results),
            run_interval: None,
            recoveries: summaries
                .into_iter()
                .filter_map(|summary| recovery(fault, recorded, summary))
                .collect(),
            races: results.faults.iter().flat_map(races).collect(),
            cost: cost(recorded, results),
            acknowledged: usable_ledgers().map(|ledger| ledger.acknowledged).sum(),
            lost: usable_ledgers().map(|ledger| ledger.lost).sum(),
            lost_seconds,
            lost_span_seconds: usable_ledgers()
                .map(|ledger| ledger.lost_span_seconds)
                .fold(0.0, f64::max),
        }
    }

    /// Returns whether a follower has looped, and the settings and the load may be the cause.
    pub fn has_explained_loop(&self, replication: Replication) -> bool {
        let mut loops = self.races.iter().filter(|seen| seen.is_loop);
        loops.any(|seen| {
            Margin::new(replication, &seen.race, true)
                .is_some_and(|margin| margin.may_explain_loop())
        })
    }

    /// Replaces the verdict by that of the run's other checks, if the run has one violation: a loop of snapshots. Such a loop counts
    /// against its setting, and not against the store.
    pub fn set_loop_aside(&mut self, whole: &Results) {
        let is_loop = |verdict: &Verdict| {
            let failures = &verdict.witness.failed_recoveries;
            !failures.is_empty()
                && failures
                    .iter()
                    .all(|failure| failure.symptom == "snapshot-loop")
        };
        let mut others = whole.checks.clone();
        others.retain(|_, verdict| !is_loop(verdict));
        let verdict = overall(others.values(), whole.gates.values());
        if self.check.verdict == Validity::Invalid && verdict != Validity::Invalid {
            self.check.verdict = verdict;
            self.check.reason = overall_reason(&others, &whole.gates, &whole.faults);
        }
    }

    /// Replaces the checkpoint metrics with those of the run's backups, for a cell with a [backup
    /// interval](super::CellSetup::backup_interval_s).
    pub fn count_backups(&mut self, results: &Results) {
        let metrics = BackupMetrics::from_checks(&results.checks).unwrap_or_default();
        (self.cost.checkpoints, self.cost.checkpoint_bytes) = (metrics.taken, metrics.bytes);
        self.cost.checkpoint_ms =
            (metrics.taken > 0).then(|| metrics.seconds * 1e3 / metrics.taken as f64);
        if let Some(seconds) = metrics
            .losses
            .iter()
            .filter_map(|loss| loss.lost_seconds)
            .reduce(f64::max)
        {
            self.lost_seconds = seconds;
        }
    }
}

impl ObservedRecovery {
    /// Returns the time that the RTO applies to after this kind of fault.
    pub fn time_s(&self, fault: Fault) -> Option<Measurement> {
        if fault.takes_service() {
            self.service_s
        } else {
            self.catch_up_s
        }
    }
}

pub(super) fn races(fault: &FaultSummary) -> impl Iterator<Item = ObservedRace> {
    fault.returns.iter().map(|catch_up| ObservedRace {
        race: catch_up.race_after(fault),
        is_loop: catch_up.is_loop(fault),
    })
}

fn check(recorded: &Recorded, results: &Results) -> Check {
    let invoked = recorded
        .history
        .events
        .iter()
        .filter(|event| event.phase == Phase::Invoke);
    // The final reads belong to all cells of a run.
    let operations = invoked.filter(|event| event.time < recorded.marks.load_end);
    let catch_ups = Vec::from_iter(results.faults.iter().flat_map(|fault| &fault.returns));
    let reports = |counter: fn(&Sample) -> Option<u64>| {
        recorded
            .samples
            .iter()
            .any(|sample| counter(sample).is_some())
    };
    let counts_transfers = !catch_ups.is_empty() || reports(|sample| sample.snapshots_installed);
    Check {
        verdict: results.valid,
        reason: results.reason.clone(),
        operations: Some(operations.count() as u64),
        checkpoints: reports(|sample| sample.checkpoints_written)
            .then_some(results.checkpoints.all.written),
        transfers: counts_transfers.then(|| catch_ups.iter().map(|catch_up| catch_up.images).sum()),
        ..Check::default()
    }
}

/// Returns `None` if the fault never took effect, or a lagging follower has caught up without a snapshot.
fn recovery(fault: Fault, recorded: &Recorded, summary: &FaultSummary) -> Option<ObservedRecovery> {
    let rto = summary.rto.as_ref()?;
    if summary.kind == FaultKind::Lag && summary.snapshots_installed == 0 && rto.rejoin_ms.is_some()
    {
        return None;
    }
    let effective_ms = summary.effective_ms?;
    let down_ms = summary
        .heal_ms
        .map_or(0.0, |heal_ms| heal_ms - effective_ms);
    let service_ms = if summary.proof.contains_key("backup_age_ms") {
        Some(
            rto.first_write_ms
                .map_or(Measurement::AtLeast(rto.window_ms), Measurement::Measured),
        )
    } else if fault.takes_service() {
        service_ms(fault, summary, rto, down_ms)
    } else {
        None
    };
    let catch_up_ms = match rto.rejoin_ms {
        Some(ms) => Some(Measurement::Measured(ms)),
        None if rto.has_unknown_progress() => None,
        None => Some(Measurement::AtLeast((rto.window_ms - down_ms).max(0.0))),
    };
    Some(ObservedRecovery {
        fault: summary.id,
        service_s: service_ms.map(|ms| ms.scaled(1e-3)),
        catch_up_s: catch_up_ms.map(|ms| ms.scaled(1e-3)),
        checkpoint_age_ms: oldest_checkpoint_ms(recorded, &summary.targets, effective_ms),
        restore_ms: summary.restore_parts_ms().map(|[_wait, parts @ ..]| parts),
    })
}

/// Returns the time to the first write. If all servers were hit, their downtime is excluded, because the schedule chose it and
/// not the system.
fn service_ms(
    fault: Fault,
    summary: &FaultSummary,
    rto: &Rto,
    down_ms: f64,
) -> Option<Measurement> {
    let excluded_ms = if fault.hits_all() { down_ms } else { 0.0 };
    match (summary.failover(), rto.first_write_ms) {
        // The outage belongs to the previous fault.
        _ if rto.carried_over => None,
        (Some(Reading::AtLeast(ms)), _) => Some(Measurement::AtLeast(ms)),
        (_, Some(ms)) => Some(Measurement::Measured((ms - excluded_ms).max(0.0))),
        (_, None) if rto.is_censored("first_write") => {
            Some(Measurement::AtLeast((rto.window_ms - excluded_ms).max(0.0)))
        }
        (_, None) => None,
    }
}

/// Returns the greatest age that the newest checkpoints of these nodes had at `time_ms`. If one age is unknown, so is the maximum.
fn oldest_checkpoint_ms(recorded: &Recorded, nodes: &[String], time_ms: f64) -> Option<f64> {
    let ages = nodes
        .iter()
        .map(|node| checkpoint_age_ms(recorded, node, time_ms));
    ages.reduce(|a, b| Some(a?.max(b?)))?
}

/// Returns the age of a node's newest durable checkpoint at `time_ms`, or `None` if that checkpoint predates the run.
fn checkpoint_age_ms(recorded: &Recorded, node: &str, time_ms: f64) -> Option<f64> {
    let time = (time_ms * 1e6) as u64;
    let before = Vec::from_iter(
        recorded
            .status_of(node)
            .filter(|sample| sample.time <= time),
    );
    let newest = before.last()?.checkpoint_index;
    // The checkpoint appeared between two consecutive samples.
    let earlier = before
        .iter()
        .rposition(|sample| sample.checkpoint_index != newest)?;
    Some((time.saturating_sub(before[earlier + 1].time) / 1_000) as f64 / 1e3)
}

fn cost(recorded: &Recorded, results: &Results) -> Cost {
    let (from, to) = (recorded.marks.load_start, recorded.marks.load_end);
    let load_samples = || {
        let samples = recorded.samples.iter().filter(|sample| sample.up);
        samples.filter(move |sample| (from..=to).contains(&sample.time))
    };
    let operations = results
        .latency
        .operations
        .get("all")
        .filter(|q| q.n > 0 && results.latency.pacing() != Some(Pacing::Saturated));
    let checkpoints = &results.checkpoints;
    let before = recorded.samples.iter().filter(|sample| sample.time < from);
    let before = before.filter_map(|sample| sample.commit).max();
    let max = |bytes: fn(&Sample) -> u64| load_samples().map(bytes).max().filter(|max| *max > 0);
    let (entries, entries_per_s) = rate(before, load_samples()).unwrap_or_default();
    Cost {
        longest_upload_s: None,
        entries_per_s,
        entries,
        p99_ms: operations.map(|quantiles| quantiles.p99_ms),
        checkpoints: checkpoints.all.written,
        checkpoint_bytes: checkpoints.all.bytes_written,
        checkpoint_ms: mean(load_samples().map(|sample| sample.checkpoint_last_ms)),
        disk_bytes: recorded.run.data_bytes,
        resident_bytes: max(|sample| sample.resident_bytes),
    }
}

/// Returns the number of commits and their rate, from the highest commit index of any server. `before` is the highest
/// index before the samples, which a server that has just started does not know yet.
fn rate<'a>(before: Option<u64>, samples: impl Iterator<Item = &'a Sample>) -> Option<(u64, f64)> {
    let mut max = before.unwrap_or_default();
    let mut seen = samples.filter_map(|sample| {
        max = max.max(sample.commit?);
        Some((sample, max))
    });
    let ((first, min), (last, max)) = (seen.next()?, seen.last()?);
    let seconds = last.time.checked_sub(first.time).filter(|ns| *ns > 0)? as f64 / 1e9;
    Some((max - min, (max - min) as f64 / seconds))
}

/// Returns the mean of the distinct positive values.
fn mean(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.filter(|value| *value > 0.0).collect();
    values.sort_by(f64::total_cmp);
    values.dedup();
    crate::analysis::statistics::mean(&values)
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::history::observed::ServerStatus;

    #[test]
    fn only_a_loop_of_snapshots_is_set_aside() {
        let failed = |symptoms: &[&str]| {
            let mut verdict = Verdict::invalid("n2 did not recover");
            let failure = |symptom: &&str| checker::FailedRecovery {
                node: "n2".into(),
                symptom: (*symptom).into(),
                error: None,
            };
            verdict.witness.failed_recoveries = symptoms.iter().map(failure).collect();
            verdict
        };
        for (recovery, history, expected) in [
            (
                failed(&["snapshot-loop"]),
                Verdict::valid(),
                Validity::Valid,
            ),
            (
                failed(&["snapshot-loop"]),
                Verdict::too_little_data("short"),
                Validity::Unknown,
            ),
            (
                failed(&["snapshot-loop"]),
                Verdict::invalid("stale read"),
                Validity::Invalid,
            ),
            (
                failed(&["snapshot-loop", "crash-loop"]),
                Verdict::valid(),
                Validity::Invalid,
            ),
            (failed(&["stalled"]), Verdict::valid(), Validity::Invalid),
        ] {
            let mut results = crate::analysis::measure::measure(&Recorded::default());
            results.gates.clear();
            results.checks = [("recovery".into(), recovery), ("register".into(), history)].into();
            let mut run = Observation::default();
            run.check.verdict = Validity::Invalid;
            run.set_loop_aside(&results);
            assert_eq!(run.check.verdict, expected, "{:?}", results.checks);
        }
    }

    #[test]
    fn a_restarted_server_does_not_inflate_the_commit_rate() {
        let sample = |second: u64, commit: u64| Sample {
            time: second * 1_000_000_000,
            status: ServerStatus {
                commit: Some(commit),
                ..ServerStatus::default()
            },
            ..Sample::default()
        };
        let samples = [sample(10, 0), sample(11, 5_000), sample(12, 5_400)];
        assert_eq!(rate(Some(5_000), samples.iter()), Some((400, 200.0)));
        assert_eq!(rate(None, samples[1..].iter()), Some((400, 400.0)));
    }

    #[test]
    fn the_oldest_checkpoint_counts_if_all_servers_lose_power() {
        let sample = |node: &str, second: u64, checkpoint: u64| Sample {
            node: node.into(),
            up: true,
            time: second * 1_000_000_000,
            status: ServerStatus {
                applied: Some(second * 100),
                checkpoint_index: Some(checkpoint),
                ..ServerStatus::default()
            },
            ..Sample::default()
        };
        let recorded = Recorded {
            samples: vec![
                sample("n1", 1, 0),
                sample("n2", 1, 0),
                sample("n1", 2, 150),
                sample("n2", 4, 350),
            ],
            ..Recorded::default()
        };
        let nodes = ["n1".to_owned(), "n2".to_owned()];
        let oldest_ms = |nodes| oldest_checkpoint_ms(&recorded, nodes, 5_000.0);
        assert_eq!(oldest_ms(&nodes[1..]), Some(1_000.0));
        assert_eq!(oldest_ms(&nodes), Some(3_000.0));
    }
}
