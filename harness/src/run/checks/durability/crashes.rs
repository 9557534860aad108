//! Finds the moments of a run at which the store may lose writes, and the writes that had to be durable by then.

use super::hits::ServerRecords;
use super::rules::Anomaly;
use crate::run::checks::recovery::{SECOND, seconds};
use checker::fault_windows::FaultWindow;
use std::ops::Range;
use systems::durability::{LossCause, PermittedLoss, Remainder};

/// Added to a bound in seconds. The sync itself takes time, and a disk is frozen at a crash point before the fault is recorded.
const TIME_TOLERANCE: u64 = SECOND / 4;

/// An event that may take acknowledged writes.
pub(super) struct Crash {
    /// How messages refer to it.
    pub name: String,
    pub during: Range<u64>,
    /// When the first of its servers was hit. Only writes that were durable by then must survive.
    pub first_hit: u64,
    /// A response from before this time cannot show the loss.
    pub visible_from: u64,
    pub permits: PermittedLoss,
    cause: LossCause,
    /// The cause that its survivors have withstood. A kill, for example, does not show that they are on disk.
    pub tested: Option<LossCause>,
    /// For a restore, the time that it goes back to. The check `backups` decides about its contents.
    pub restores: Option<u64>,
}

#[derive(Default)]
pub(super) struct Timeline {
    pub crashes: Vec<Crash>,
    /// The periods of the successful syncs that no crash overlaps.
    pub syncs: Vec<Range<u64>>,
    /// The periods in which a store's timer may not have run.
    disturbances: Vec<Range<u64>>,
    /// The faults that hit too few servers to permit a loss, each with its time and a clause that says so.
    pub insufficient: Vec<(u64, String)>,
}

fn overlap(a: &Range<u64>, b: &Range<u64>) -> bool {
    a.start <= b.end && b.start <= a.end
}

impl Crash {
    pub fn new(name: &str, during: Range<u64>, permits: &PermittedLoss, cause: LossCause) -> Self {
        Self {
            name: name.to_owned(),
            first_hit: during.start,
            visible_from: during.start,
            during,
            permits: permits.clone(),
            cause,
            tested: None,
            restores: None,
        }
    }

    /// Returns whether the writes that have survived an earlier crash, which has `tested` them, must survive this one.
    pub fn must_keep_survivors_of(&self, tested: Option<LossCause>) -> bool {
        tested.is_some_and(|tested| tested.includes(self.cause)) && !self.permits.again
    }
}

impl Timeline {
    /// No fault lasts beyond `end`.
    pub fn new(
        declared: &[PermittedLoss],
        records: &ServerRecords,
        mut syncs: Vec<Range<u64>>,
        end: u64,
    ) -> Self {
        let incidents = records.incidents(end);
        let mut crashes = records.crashes(declared, &incidents, end);
        crashes.sort_by_key(|crash| crash.during.start);
        syncs.retain(|sync| !crashes.iter().any(|crash| overlap(&crash.during, sync)));
        let faulty = FaultWindow::from_records(&records.faults).into_iter();
        let deaths = incidents.iter().filter(|incident| !incident.is_fault);
        let disturbances = faulty
            .map(|window| window.from..window.to.unwrap_or(end))
            .chain(deaths.map(|death| death.during.clone()));
        let insufficient = incidents
            .iter()
            .filter(|incident| crashes.iter().all(|crash| crash.name != incident.name))
            .filter_map(|incident| {
                let required = declared.iter().find(|loss| incident.matches(loss))?.servers;
                let (name, nodes) = (&incident.name, incident.nodes.join(", "));
                let clause = format!("{name} hit {nodes}, but the declaration requires {required}");
                Some((incident.time, clause))
            });
        Self {
            insufficient: insufficient.collect(),
            disturbances: disturbances.collect(),
            crashes,
            syncs,
        }
    }

    /// Adds the restores that undo these periods.
    pub fn with_restores(mut self, spans: &[Range<u64>]) -> Self {
        let mut permits = PermittedLoss::default();
        (permits.keeps, permits.again) = (Remainder::KeyPrefix, true);
        self.crashes.extend(spans.iter().map(|span| {
            let name = format!("the restore at {}", seconds(span.end));
            Crash {
                restores: Some(span.start),
                ..Crash::new(&name, span.end..span.end, &permits, LossCause::PowerLoss)
            }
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
        let earlier = &writes[..writes.partition_point(|write| write.end < crash.first_hit)];
        let synced = self
            .syncs
            .iter()
            .filter(|sync| sync.end < crash.first_hit)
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
                period.end < crash.first_hit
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
