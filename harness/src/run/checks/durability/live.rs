//! The part of the check that runs during the load: syncs, and the search for a violation after each recovery.

use super::crashes::Timeline;
use super::fates::{Observations, Read};
use super::hits::cause_of;
use super::{FILE, Record, rules};
use crate::exit::{Failure, Result};
use crate::run::load::interpreter::Clock;
use crate::run::prepare::PreparedRun;
use checker::Event;
use parking_lot::Mutex;
use rand::RngExt;
use results::RunDir;
use results::lines::Lines;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use systems::durability::{LossCause, PermittedLoss, Storage};

/// The range of the pause between two syncs, in milliseconds.
const SYNC_PAUSE_MS: Range<u64> = 20..1_500;
/// The same for a store with a bound, which frequent syncs would keep from being tested.
const RARE_SYNC_PAUSE_MS: Range<u64> = 2_000..20_000;

/// Present in a run whose faults may take acknowledged writes.
pub struct LossWatch {
    declared: Vec<PermittedLoss>,
    directory: RunDir,
    nodes: Vec<String>,
    records: Lines<Record>,
    /// Kept only if the run stops at the first violation.
    observations: Option<Mutex<Observations>>,
    syncs: Mutex<Vec<Range<u64>>>,
    /// The error of the sync before the load, until one succeeds.
    sync_error: Mutex<Option<String>>,
}

impl LossWatch {
    pub async fn start(prepared: &PreparedRun, directory: &RunDir) -> Result<Option<Arc<Self>>> {
        let Some(storage) = prepared.system.storage() else {
            return Ok(None);
        };
        let (declared, faults) = (storage.permitted_losses(), &prepared.plan.faults);
        let causes = faults.iter().flat_map(|fault| {
            [
                cause_of(fault.kind, fault.traits().ends_servers),
                Some(LossCause::Failover),
            ]
        });
        let mut causes = causes.flatten();
        let is_planned = causes.any(|cause| declared.iter().any(|loss| loss.covers(cause)));
        if declared.is_empty() || !is_planned && prepared.explorer.is_none() {
            return Ok(None);
        }
        let records = Lines::open(directory.path().join(FILE))?;
        records.append(&Record::Declared {
            losses: declared.clone(),
        })?;
        let stops_early = prepared.spec.fail_fast && !prepared.may_roll_back();
        Ok(Some(Arc::new(Self {
            declared,
            directory: directory.clone(),
            nodes: prepared.nodes().iter().map(ToString::to_string).collect(),
            records,
            observations: stops_early.then(Mutex::default),
            syncs: Mutex::default(),
            sync_error: Mutex::new(storage.sync().await.err().map(|error| error.to_string())),
        })))
    }

    pub fn observe(&self, event: &Event) {
        if let Some(observations) = &self.observations {
            observations.lock().observe(event);
        }
    }

    /// Returns the error of a sync that has never succeeded, not even without faults.
    pub fn sync_error(&self) -> Option<String> {
        self.sync_error.lock().clone()
    }

    /// Syncs the store at random times until `load` completes. A plan that measures recoveries gets no syncs, which would
    /// shorten its RPO.
    pub async fn sync_during<T>(
        watch: Option<&Self>,
        prepared: &PreparedRun,
        clock: Clock,
        load: impl Future<Output = T>,
    ) -> Result<T> {
        let storage = prepared
            .system
            .storage()
            .filter(|storage| storage.can_sync() && !prepared.plan.paces_itself());
        let Some((watch, storage)) = watch.zip(storage) else {
            return Ok(load.await);
        };
        let mut load = std::pin::pin!(load);
        let failure = tokio::select! {
            done = &mut load => return Ok(done),
            failure = watch.sync_regularly(storage, prepared.seed, clock) => failure,
        };
        // The load must still heal its faults.
        load.await;
        Err(failure)
    }

    /// Returns only if a record cannot be written.
    async fn sync_regularly(&self, storage: &dyn Storage, seed: u64, clock: Clock) -> Failure {
        let mut random = workloads::seed::stream(seed, "syncs");
        let pauses = if self.declared.iter().any(PermittedLoss::is_bounded) {
            RARE_SYNC_PAUSE_MS
        } else {
            SYNC_PAUSE_MS
        };
        loop {
            tokio::time::sleep(Duration::from_millis(random.random_range(pauses.clone()))).await;
            let began = clock.now();
            if storage.sync().await.is_ok() {
                let finished = clock.now();
                self.sync_error.lock().take();
                self.syncs.lock().push(began..finished);
                if let Err(error) = self.records.append(&Record::Synced { began, finished }) {
                    return error.into();
                }
            }
        }
    }

    /// Returns whether a permitted loss may have happened by now, so that a violation of the plain history proves nothing.
    pub fn may_have_lost(&self) -> bool {
        // A failover is known to be one only after the fault has taken effect.
        let at_failover = |loss: &PermittedLoss| loss.covers(LossCause::Failover);
        self.declared.iter().any(at_failover)
            || !self
                .timeline()
                .is_ok_and(|timeline| timeline.crashes.is_empty())
    }

    fn timeline(&self) -> Result<Timeline> {
        let records =
            super::read_server_records(&self.directory, self.nodes.clone(), &self.declared)?;
        let syncs = self.syncs.lock().clone();
        Ok(Timeline::new(&self.declared, &records, syncs, u64::MAX))
    }

    /// Records the reads after a recovery. Returns the violation that is proved so far, if the run stops at one.
    pub fn add_reads(&self, reads: Vec<Read>) -> Result<Option<String>> {
        for read in &reads {
            self.records.append(&Record::Read(read.clone()))?;
        }
        let Some(observations) = &self.observations else {
            return Ok(None);
        };
        let timeline = self.timeline()?;
        let mut observations = observations.lock();
        observations.reads.extend(reads);
        Ok(rules::analyze(&observations, &timeline)
            .violation
            .map(|violation| violation.to_string()))
    }
}
