//! Extracts a sweep's record from a checked run.

use super::backups::RESTORE_PHASES;
use crate::analysis::measure::{FaultSummary, Pacing, Recovery, Results, Rto};
use crate::records::reading::Reading;
use crate::records::recorded::Recorded;
use crate::records::sweep::{Cost, Recovered, Repeat, Scenario, WaitTime};
use checker::history::faults::FaultKind;
use checker::history::observed::Sample;
use std::collections::BTreeMap;

/// Returns the record of a run. The caller fills in its cell, number, directory and command.
pub fn repeat(scenario: Scenario, recorded: &Recorded, results: &Results) -> Repeat {
    let mut faults: Vec<&FaultSummary> = results.faults.iter().collect();
    faults.sort_by_key(|fault| fault.id);
    // A ledger that was only partly read counts only if it shows a loss.
    let usable_ledgers = || {
        let ledgers = recorded.ledgers.iter();
        ledgers.filter(|ledger| ledger.lost > 0 || recorded.lists(ledger).1 == 0)
    };
    Repeat {
        seed: results.seed,
        valid: results.valid,
        reason: results.reason.clone(),
        recoveries: faults
            .into_iter()
            .filter_map(|fault| recovered(scenario, recorded, &results.faults, fault))
            .collect(),
        cost: cost(recorded, results),
        acknowledged: usable_ledgers().map(|ledger| ledger.acknowledged).sum(),
        lost: usable_ledgers().map(|ledger| ledger.lost).sum(),
        // A ledger's own figure includes the time after the loss, if the load has gone on.
        lost_seconds: crate::records::losses::PermittedLosses::from_checks(&results.checks)
            .filter(|_| scenario == Scenario::LoseEverything)
            .map_or_else(
                || {
                    usable_ledgers()
                        .map(|ledger| ledger.lost_seconds)
                        .fold(0.0, f64::max)
                },
                |losses| losses.max_seconds,
            ),
        lost_span_seconds: usable_ledgers()
            .map(|ledger| ledger.lost_span_seconds)
            .fold(0.0, f64::max),
        ..Repeat::default()
    }
}

/// Returns `None` if the fault never took effect, or a lagging follower has caught up without a snapshot.
fn recovered(
    scenario: Scenario,
    recorded: &Recorded,
    all: &[FaultSummary],
    fault: &FaultSummary,
) -> Option<Recovered> {
    let rto = fault.rto.as_ref()?;
    if fault.kind == FaultKind::Lag && fault.snapshots_installed == 0 && rto.rejoin_ms.is_some() {
        return None;
    }
    let t0 = fault.effective_ms?;
    let down_ms = fault.heal_ms.map_or(0.0, |heal| heal - t0);
    let deciding_restart = deciding_restart(scenario, rto);
    let count = |name: &str| {
        deciding_restart.and_then(|(_, restart_stats)| restart_stats.counts.get(name).copied())
    };
    let (age_entries, age_ms) = checkpoint_age(
        scenario,
        recorded,
        &fault.targets,
        t0,
        deciding_restart.map(|(node, _)| node),
    );
    let bytes: u64 = fault.returns.iter().map(|catch_up| catch_up.bytes).sum();
    let recovered = Recovered {
        calm_ms: Some(t0 - fault_free_since(recorded, all, t0)),
        fault: fault.id,
        service: scenario
            .takes_service()
            .then(|| service(scenario, fault, rto, down_ms))
            .flatten(),
        restart: match rto.rejoin_ms {
            Some(ms) => Some(WaitTime::Ms(ms)),
            None if rto.has_unknown_progress() => None,
            None => Some(WaitTime::LongerThanMs((rto.window_ms - down_ms).max(0.0))),
        },
        phases_ms: phases(
            rto,
            deciding_restart.map(|(_, restart_stats)| restart_stats),
        ),
        age_entries,
        age_ms,
        replayed_entries: count("replayed_entries"),
        loaded_bytes: count("loaded_bytes"),
        received_bytes: (bytes > 0).then_some(bytes),
    };
    let Some(age_ms) = fault.proof.get("backup_age_ms") else {
        return Some(recovered);
    };
    let phases = RESTORE_PHASES
        .map(str::to_owned)
        .into_iter()
        .zip(fault.restore_parts_ms().into_iter().flatten());
    Some(Recovered {
        service: Some(
            rto.first_write_ms
                .map_or(WaitTime::LongerThanMs(rto.window_ms), WaitTime::Ms),
        ),
        phases_ms: phases.collect(),
        age_entries: None,
        age_ms: age_ms.as_f64(),
        ..recovered
    })
}

/// Returns when the last fault before `t0` was healed, or else when the load started.
fn fault_free_since(recorded: &Recorded, all: &[FaultSummary], t0: f64) -> f64 {
    let healed = all.iter().filter_map(|fault| fault.heal_ms);
    let load_start_ms = recorded.marks.load_start as f64 / 1e6;
    healed
        .filter(|heal| *heal < t0)
        .fold(load_start_ms, f64::max)
}

/// Returns the time to the first write. If all servers were hit, their downtime is excluded, because the schedule chose it and
/// not the system.
fn service(scenario: Scenario, fault: &FaultSummary, rto: &Rto, down_ms: f64) -> Option<WaitTime> {
    let before = if scenario.hits_all() { down_ms } else { 0.0 };
    match (fault.failover(), rto.first_write_ms) {
        // The outage belongs to the previous fault.
        _ if rto.carried_over => None,
        (Some(Reading::AtLeast(ms)), _) => Some(WaitTime::LongerThanMs(ms)),
        (_, Some(ms)) => Some(WaitTime::Ms((ms - before).max(0.0))),
        (_, None) if rto.cut_off("first_write") => {
            Some(WaitTime::LongerThanMs((rto.window_ms - before).max(0.0)))
        }
        (_, None) => None,
    }
}

/// Returns the age of the newest checkpoint on the node that the recovery waited for. If all servers were hit, it is
/// the greatest such age, because any of them may lead next.
fn checkpoint_age(
    scenario: Scenario,
    recorded: &Recorded,
    targets: &[String],
    t0_ms: f64,
    deciding_node: Option<&String>,
) -> (Option<u64>, Option<f64>) {
    let awaited_node = deciding_node.or_else(|| targets.first());
    let nodes = if scenario.hits_all() {
        targets.iter().collect()
    } else {
        Vec::from_iter(awaited_node)
    };
    let ages = nodes.into_iter().map(|node| age(recorded, node, t0_ms));
    // If one age is unknown, so is the maximum.
    let greatest = |a: (Option<u64>, Option<f64>), b: (Option<u64>, Option<f64>)| {
        (a.0.max(b.0), a.1.zip(b.1).map(|(a, b)| a.max(b)))
    };
    ages.reduce(greatest).unwrap_or_default()
}

/// Returns the restart that the recovery waited for, which is the slowest. If all servers were hit, it is the one that
/// completes a majority.
fn deciding_restart(scenario: Scenario, rto: &Rto) -> Option<(&String, &Recovery)> {
    let mut restarts: Vec<(&String, &Recovery)> = rto.recovery.iter().collect();
    let before_joining = |recovery: &Recovery| {
        total_ms(recovery) - recovery.phases_ms.get("join").copied().unwrap_or_default()
    };
    if scenario.hits_all() {
        restarts.sort_by(|(_, a), (_, b)| before_joining(a).total_cmp(&before_joining(b)));
        return restarts.get(restarts.len() / 2).copied();
    }
    restarts
        .into_iter()
        .max_by(|(_, a), (_, b)| total_ms(a).total_cmp(&total_ms(b)))
}

fn total_ms(recovery: &Recovery) -> f64 {
    let is_top_level = |name: &&String| Recovery::part_of(name).is_none();
    let phases = recovery.phases_ms.iter();
    phases
        .filter(|(name, _)| is_top_level(name))
        .map(|(_, ms)| ms)
        .sum()
}

fn phases(rto: &Rto, restart_stats: Option<&Recovery>) -> BTreeMap<String, f64> {
    let mut phases = restart_stats
        .map(|restart_stats| restart_stats.phases_ms.clone())
        .unwrap_or_default();
    let seen = [("detect", rto.detect_ms), ("elect", rto.elect_ms)];
    for (name, ms) in seen {
        phases.extend(ms.map(|ms| (name.to_owned(), ms)));
    }
    phases
}

/// Returns the age of the node's newest durable checkpoint, in entries and milliseconds, at its last sample before
/// `t0_ms`.
fn age(recorded: &Recorded, node: &str, t0_ms: f64) -> (Option<u64>, Option<f64>) {
    let t0 = (t0_ms * 1e6) as u64;
    let samples = recorded.status_of(node);
    let before: Vec<&Sample> = samples.filter(|sample| sample.time <= t0).collect();
    let Some(last) = before.last() else {
        return (None, None);
    };
    let entries = last.applied.zip(
        last.checkpoint_index
            .or_else(|| estimated_checkpoint_index(&before)),
    );
    let entries = entries.map(|(applied, checkpoint)| applied.saturating_sub(checkpoint));
    let earlier = before
        .iter()
        .rposition(|sample| sample.checkpoint_index != last.checkpoint_index);
    // The checkpoint appeared between two consecutive samples. If it predates the run, its age is unknown.
    let appeared_at = earlier.map(|at| before[at + 1].time);
    let ms = appeared_at.map(|appeared_at| (t0.saturating_sub(appeared_at) / 1_000) as f64 / 1e3);
    (entries, ms)
}

/// Estimates the checkpoint index of a server that only counts its checkpoints: the applied index when the count last
/// rose. Each run starts empty, and a restart resets the count.
fn estimated_checkpoint_index(samples: &[&Sample]) -> Option<u64> {
    let mut index = None;
    let mut known = 0;
    for sample in samples {
        let written = sample.checkpoints_written?;
        if written > 0 && written != known {
            index = sample.applied;
        }
        known = written;
    }
    Some(index.unwrap_or_default())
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
    let known = checkpoints.measured.then_some(&checkpoints.all);
    let before = recorded.samples.iter().filter(|sample| sample.time < from);
    let before = before.filter_map(|sample| sample.commit).max();
    let max = |bytes: fn(&Sample) -> u64| load_samples().map(bytes).max().filter(|max| *max > 0);
    let (entries, entries_per_s) = rate(before, load_samples()).unwrap_or_default();
    Cost {
        written_bytes: None,
        longest_upload_s: None,
        entries_per_s,
        entries,
        p50_ms: operations.map(|quantiles| quantiles.p50_ms),
        p99_ms: operations.map(|quantiles| quantiles.p99_ms),
        checkpoints: checkpoints.all.written,
        checkpoint_bytes: checkpoints.all.bytes_written,
        write_amplification: checkpoints.all.write_amplification,
        // A store that only counts its checkpoints reports no bytes and no pause.
        longest_pause_ms: known
            .filter(|all| all.written == 0 || all.bytes_written > 0)
            .map(|all| all.longest_pause_us / 1e3),
        checkpoint_ms: mean(load_samples().map(|sample| sample.checkpoint_last_ms)),
        state_bytes: max(|sample| sample.checkpoint_chain_bytes),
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
    fn service_waits_for_a_majority_and_a_restart_for_the_slowest() {
        let restart = |replay: f64, join: f64| Recovery {
            phases_ms: [("replay".to_owned(), replay), ("join".to_owned(), join)].into(),
            ..Recovery::default()
        };
        let rto = Rto {
            recovery: BTreeMap::from([
                ("n1".to_owned(), restart(900.0, 5.0)),
                ("n2".to_owned(), restart(100.0, 500.0)),
                ("n3".to_owned(), restart(300.0, 300.0)),
            ]),
            ..Rto::default()
        };
        let deciding_node =
            |scenario| deciding_restart(scenario, &rto).map(|(node, _)| node.as_str());
        assert_eq!(deciding_node(Scenario::KillAll), Some("n3"));
        assert_eq!(deciding_node(Scenario::KillFollower), Some("n1"));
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
        let (n1, n2) = (age(&recorded, "n1", 5_000.0), age(&recorded, "n2", 5_000.0));
        assert_eq!((n1.1, n2.1), (Some(3_000.0), Some(1_000.0)));
        let nodes = ["n1".to_owned(), "n2".to_owned()];
        let age_ms =
            |scenario| checkpoint_age(scenario, &recorded, &nodes, 5_000.0, Some(&nodes[1])).1;
        assert_eq!(age_ms(Scenario::PowerLoss), Some(3_000.0));
        assert_eq!(age_ms(Scenario::KillFollower), Some(1_000.0));
    }
}
