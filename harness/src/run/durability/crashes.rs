//! Finds the moments of a run at which the store may lose writes, and the writes that had to be durable by then.

use super::rules::Anomaly;
use crate::run::consequences::{Consequences, DiskEffect};
use crate::run::recovery::{SECOND, seconds};
use checker::fault_windows::FaultWindow;
use checker::history::faults::{FaultRecord, Step};
use itertools::Itertools;
use nemesis::Kind;
use std::ops::Range;
use systems::durability::{LossCause, PermittedLoss, Remainder};

/// Added to a bound in seconds. The sync itself takes time, and a disk is frozen at a crash point before the fault is recorded.
const TIME_TOLERANCE: u64 = SECOND / 4;
/// An exit is recorded up to this much later, and a requested restart takes up to this long.
const SUPERVISION_DELAY: u64 = 2 * SECOND;
/// A deposed leader may acknowledge writes for this long after the fault has been healed.
const FAILOVER_DELAY: u64 = 3 * SECOND;

/// An event that may take acknowledged writes.
pub(super) struct Crash {
    /// How messages refer to it.
    pub name: String,
    pub during: Range<u64>,
    pub permits: PermittedLoss,
    /// For a restore, the time that it goes back to. The check `backups` decides about its contents.
    pub restores: Option<u64>,
}

pub(super) struct Timeline {
    pub crashes: Vec<Crash>,
    /// The periods of the successful syncs that no crash overlaps.
    pub syncs: Vec<Range<u64>>,
    /// The periods in which a store's timer may not have run.
    disturbances: Vec<Range<u64>>,
}

/// Returns the cause of losses that a kind of fault amounts to on its own targets.
pub(super) fn cause_of(kind: &str, ends_servers: bool) -> Option<LossCause> {
    // A failed sync discards the data that it could not write.
    let is_disk_error = Consequences::from_name(kind).disk == DiskEffect::Errors;
    if is_disk_error || matches!(kind.parse(), Ok(Kind::PowerLoss | Kind::Reboot)) {
        Some(LossCause::PowerLoss)
    } else {
        ends_servers.then_some(LossCause::Kill)
    }
}

fn overlap(a: &Range<u64>, b: &Range<u64>) -> bool {
    a.start <= b.end && b.start <= a.end
}

impl Timeline {
    /// No fault lasts beyond `end`. `restarts` are the times at which the harness has requested one.
    pub fn new(
        declared: &[PermittedLoss],
        faults: &[FaultRecord],
        restarts: &[u64],
        mut syncs: Vec<Range<u64>>,
        end: u64,
    ) -> Self {
        let mut crashes = Vec::new();
        let mut add = |cause: LossCause, name: &str, during: Range<u64>| {
            let own = declared.iter().find(|loss| loss.at.contains(&cause));
            if let Some(permits) = own.or(declared.iter().find(|loss| loss.covers(cause))) {
                crashes.push(Crash {
                    name: name.to_owned(),
                    during,
                    permits: permits.clone(),
                    restores: None,
                });
            }
        };
        let by_fault = faults.iter().into_group_map_by(|record| record.fault);
        for intent in faults
            .iter()
            .filter(|record| record.step == Step::Intend && !record.traits().takes_back)
        {
            let step = |step| {
                by_fault[&intent.fault]
                    .iter()
                    .rfind(|record| record.step == step)
            };
            let (effect, kind) = (step(Step::Effective), intent.kind.parse().ok());
            let healed = step(Step::Healed)
                .or(step(Step::Failed))
                .map_or(end, |record| record.time);
            let name = format!(
                "fault {} ({} at {})",
                intent.fault,
                intent.kind,
                seconds(intent.time)
            );
            if let Some(cause) = cause_of(&intent.kind, intent.traits().ends_servers) {
                let death = effect.filter(|_| matches!(kind, Some(Kind::Kill | Kind::PowerLoss)));
                add(
                    cause,
                    &name,
                    intent.time..death.map_or(healed, |record| record.time),
                );
            }
            if kind == Some(Kind::Transfer)
                || effect.is_some_and(|effect| effect.hit_leader || effect.hit_majority)
            {
                add(
                    LossCause::Failover,
                    &name,
                    intent.time..end.min(healed.saturating_add(FAILOVER_DELAY)),
                );
            }
        }
        let exits = faults.iter().filter(|record| record.is_exit());
        let exits = exits.map(|exit| {
            (
                exit.time,
                exit.time.saturating_sub(SUPERVISION_DELAY)..exit.time,
            )
        });
        let deaths = Vec::from_iter(
            exits.chain(
                restarts
                    .iter()
                    .map(|time| (*time, *time..end.min(time + SUPERVISION_DELAY))),
            ),
        );
        let windows = FaultWindow::from_records(faults);
        for (time, during) in &deaths {
            // What a disk error has discarded goes missing only when the server restarts.
            let last_fault = windows.iter().rfind(|window| window.from <= *time);
            let cause = last_fault.and_then(|window| cause_of(&window.kind, true));
            add(
                cause.unwrap_or(LossCause::Kill),
                &format!("the exit at {}", seconds(*time)),
                during.clone(),
            );
        }
        crashes.sort_by_key(|crash| crash.during.start);
        syncs.retain(|sync| !crashes.iter().any(|crash| overlap(&crash.during, sync)));
        let faulty = windows
            .iter()
            .map(|window| window.from..window.to.unwrap_or(end));
        let disturbances = faulty
            .chain(deaths.into_iter().map(|(_, during)| during))
            .collect();
        Self {
            crashes,
            syncs,
            disturbances,
        }
    }

    /// Adds the restores that undo these periods.
    pub fn with_restores(mut self, spans: &[Range<u64>]) -> Self {
        let mut permits = PermittedLoss::default();
        permits.keeps = Remainder::KeyPrefix;
        self.crashes.extend(spans.iter().map(|span| Crash {
            name: format!("the restore at {}", seconds(span.end)),
            during: span.clone(),
            permits: permits.clone(),
            restores: Some(span.start),
        }));
        self.crashes.sort_by_key(|crash| crash.during.start);
        self
    }

    pub fn is_free_of_crashes(&self, period: &Range<u64>) -> bool {
        !self
            .crashes
            .iter()
            .any(|crash| overlap(&crash.during, period))
    }

    /// Returns each promise that holds at a crash: losing a write that was acknowledged before the time is that anomaly.
    /// `writes` are the periods of the acknowledged writes, in the order of their ends.
    pub fn promises(&self, crash: &Crash, writes: &[Range<u64>]) -> Vec<(u64, Anomaly)> {
        if let Some(time) = crash.restores {
            return vec![(time, Anomaly::Unpermitted)];
        }
        let earlier = &writes[..writes.partition_point(|write| write.end < crash.during.start)];
        let synced = self
            .syncs
            .iter()
            .filter(|sync| sync.end < crash.during.start)
            .map(|sync| sync.start)
            .max();
        // A write is durable once that many others have followed it with no crash in between.
        let counted = crash.permits.max_writes.and_then(|max| {
            let mut runs = earlier
                .windows(usize::try_from(max).ok()?.saturating_add(1))
                .rev();
            let run =
                runs.find(|run| self.is_free_of_crashes(&(run[0].start..run[run.len() - 1].end)))?;
            Some(
                run[1..]
                    .iter()
                    .map(|write| write.start)
                    .fold(run[0].end + 1, u64::min),
            )
        });
        // A timer is trusted only if a write has armed it, and no fault came before it was due.
        let timed = crash.permits.max_seconds.and_then(|max| {
            let delay = ((max * 1e9) as u64).saturating_add(TIME_TOLERANCE);
            let is_flushed = |write: &&Range<u64>| {
                let period = write.start..write.end.saturating_add(delay);
                period.end < crash.during.start
                    && !self
                        .disturbances
                        .iter()
                        .any(|fault| overlap(fault, &period))
            };
            Some(earlier.iter().rfind(is_flushed)?.start)
        });
        let all = [
            (synced, Anomaly::Synced),
            (counted, Anomaly::BeyondCount),
            (timed, Anomaly::BeyondTime),
        ];
        all.into_iter()
            .filter_map(|(time, anomaly)| Some((time?, anomaly)))
            .collect()
    }
}
