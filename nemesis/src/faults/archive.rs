//! The `archive` fault: makes the system's external archive unreachable, full or slow. Some variants also destroy the
//! data of all servers during the outage.
//!
//! Proof: a test file written and synced in the archive is affected in the same way. The servers must keep running
//! normally. After healing, the archive works again and the leader reports a small archive lag. The loss of data is
//! proved as for `lose-everything`.

use crate::faults::disks::{prove, run_blocking};
use crate::faults::lose_everything::LoseEverything;
use crate::names::named;
use crate::planning::deck::{self, Deck};
use crate::planning::definition::{
    Definition, Frequency, Lifetime, Need, Targets, servers_may_exit, servers_survive,
};
use crate::planning::overlap::{Overlap, Resource};
use crate::{
    Context, Effect, Error, FaultTarget, Nemesis, Result, ScheduledFault, Stream, Target, View,
};
use async_trait::async_trait;
use bucket::{Bucket, Outage};
use checker::history::faults::{FaultColor, FaultTraits};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use testbed::disk::{Disk, DiskFault};

/// Delay added to each read and sync of a slow archive.
const DELAY: Duration = Duration::from_millis(50);
/// Time from the archive fault to the loss of all data, and thus how far the archive lags at that point.
const LAG_BEFORE_LOSS: Duration = Duration::from_secs(2);
/// Maximum lag at which the archive counts as caught up.
const MAX_LAG_MS: u64 = 5_000;
/// Maximum time to wait for the archive to catch up. It is initially empty, and servers back off after a long outage.
pub(crate) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) static DEFINITION: Definition = Definition {
    description: "the archive is unreachable, full or slow; some variants also destroy all servers' data",
    min_nodes: 1,
    needs: &[Need::ArchiveDisk],
    frequency: Frequency::Rounds(1),
    lifetime: Lifetime::AsDrawn,
    overhead_ms: 2_000,
    // All servers use one archive.
    targets: Targets::Own(|_, seed| {
        let mut variants = Deck::new(seed, "archive", ArchiveVariant::ALL.to_vec());
        deck::from_fn(move |_| (variants.draw().map(Into::into), Target::All))
    }),
    overlap: Overlap {
        occupies: Some(Resource::Server),
        stops_servers: false,
        in_random_plans: false,
    },
    traits: |fault| {
        if fault
            .variant_as::<ArchiveVariant>()
            .unwrap_or_default()
            .loses_everything()
        {
            FaultTraits {
                rolls_back: true,
                ..servers_may_exit(FaultColor::Ink)
            }
        } else {
            servers_survive(FaultColor::Amber)
        }
    },
    create: |fault| Box::new(Archive::new(fault.variant_as().unwrap_or_default())),
};

named! {
    /// The variants of the `archive` fault.
    #[derive(Default)]
    pub enum ArchiveVariant {
        /// Reads and writes fail.
        #[default]
        Unreachable = "unreachable",
        /// The archive has no space left.
        Full = "full",
        /// Reads and syncs are delayed.
        Slow = "slow",
        /// All servers lose their data after the archive has been unreachable for two seconds. It is reachable again
        /// for the restore.
        LostWhileUnreachable = "lost-while-unreachable",
        /// All servers lose their data while the archive is slow. It stays slow during the restore.
        LostWhileSlow = "lost-while-slow",
    }
}

impl ArchiveVariant {
    fn disk_fault(self) -> DiskFault {
        match self {
            ArchiveVariant::Unreachable | ArchiveVariant::LostWhileUnreachable => DiskFault::Errors,
            ArchiveVariant::Full => DiskFault::Full,
            ArchiveVariant::Slow | ArchiveVariant::LostWhileSlow => DiskFault::Slow(DELAY),
        }
    }

    fn loses_everything(self) -> bool {
        matches!(
            self,
            ArchiveVariant::LostWhileUnreachable | ArchiveVariant::LostWhileSlow
        )
    }
}

pub(crate) struct Archive {
    variant: ArchiveVariant,
    /// Set before the disk fault is applied.
    is_injected: bool,
    /// Number of requests that the fault affected, as of the first attempt to heal.
    met: Option<u64>,
    loss: LoseEverything,
}

impl Archive {
    pub fn new(variant: ArchiveVariant) -> Self {
        Self {
            variant,
            is_injected: false,
            met: None,
            loss: LoseEverything::default(),
        }
    }
}

/// What holds the archive.
enum Storage {
    Disk(Arc<dyn Disk>),
    Bucket(Arc<Bucket>),
}

impl Storage {
    fn new(ctx: &Context) -> Result<Self> {
        let storage = ctx
            .bucket()
            .ok()
            .map(Self::Bucket)
            .or(ctx.env.shared_disk().map(Self::Disk));
        storage.ok_or_else(|| {
            Error::Failed("the archive is not on a disk that supports fault injection".into())
        })
    }

    /// Returns the number of requests that the previous fault has affected.
    fn set_fault(&self, fault: DiskFault) -> u64 {
        match self {
            Self::Disk(disk) => {
                let affected = disk.affected_requests();
                disk.set_fault(fault);
                affected
            }
            Self::Bucket(bucket) => bucket.set_outage(match fault {
                DiskFault::None => None,
                DiskFault::Slow(delay) => Some(Outage::Slow(delay)),
                // S3 is never full, but it may throttle all writes.
                DiskFault::Full => Some(Outage::NoWrites),
                _ => Some(Outage::Unavailable),
            }),
        }
    }

    /// Verifies that a write meets this fault, or none, and returns a description for the proof.
    async fn prove(&self, fault: DiskFault) -> Result<String> {
        let failing = |error| Error::Failed(format!("the archive is still failing: {error}"));
        let (status, took) = match self {
            Self::Disk(disk) if fault == DiskFault::None => {
                return run_blocking(disk, |disk| disk.probe())
                    .await?
                    .map(|_| "a file was synced".into())
                    .map_err(failing);
            }
            Self::Disk(disk) => return prove(disk, "the archive", fault).await,
            Self::Bucket(bucket) => bucket.probe().await.map_err(failing)?,
        };
        let is_expected = match fault {
            DiskFault::None => status == 204,
            DiskFault::Slow(delay) => took >= delay,
            _ => status == 503,
        };
        let text = format!(
            "a write to the bucket got {status} after {} ms",
            took.as_millis()
        );
        if is_expected {
            Ok(text)
        } else {
            Err(Error::NoEffect(text))
        }
    }
}

#[async_trait]
impl Nemesis for Archive {
    fn limit(&self) -> Duration {
        self.loss.limit() + LAG_BEFORE_LOSS + CATCH_UP_TIMEOUT
    }

    fn select_target(
        &self,
        fault: &ScheduledFault,
        view: &View,
        stream: &mut Stream,
    ) -> Result<FaultTarget> {
        if self.variant.loses_everything() {
            return self.loss.select_target(fault, view, stream);
        }
        // The leader is not affected.
        Ok(FaultTarget::for_serving_nodes(
            Target::All.resolve(view, stream)?,
            view,
        ))
    }

    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        let storage = Storage::new(ctx)?;
        let fault = self.variant.disk_fault();
        await_archive_lag(ctx, MAX_LAG_MS).await?;
        self.is_injected = true;
        storage.set_fault(fault);
        let mut effect = Effect::nothing(ctx);
        let met = storage.prove(fault).await?;
        if self.variant.loses_everything() {
            tokio::time::sleep(LAG_BEFORE_LOSS).await;
            effect = self.loss.inject(ctx, target).await?;
        }
        effect.proof.insert("archive".into(), json!(met));
        Ok(effect)
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let mut effect = Effect::nothing(ctx);
        if !self.is_injected {
            return Ok(effect);
        }
        let storage = Storage::new(ctx)?;
        if self.variant == ArchiveVariant::LostWhileSlow {
            effect = self.loss.heal(ctx).await?;
        }
        let met = *self.met.get_or_insert(storage.set_fault(DiskFault::None));
        if self.variant == ArchiveVariant::LostWhileUnreachable {
            effect = self.loss.heal(ctx).await?;
        }
        storage.prove(DiskFault::None).await?;
        let lag_ms = await_archive_lag(ctx, MAX_LAG_MS).await?;
        self.is_injected = false;
        let text = format!("server requests affected: {met}; the archive now lags by {lag_ms} ms");
        effect.proof.insert("archive".into(), json!(text));
        Ok(effect)
    }
}

/// Waits until a server reports a non-empty archive that lags by at most `max_lag_ms`, and returns the lag.
pub(crate) async fn await_archive_lag(ctx: &Context, max_lag_ms: u64) -> Result<u64> {
    let query = || async {
        let mut min_lag_ms = None;
        for node in ctx.env.nodes() {
            // Ignore a server that is down, since others may respond.
            let status = ctx.status(node.id(), Duration::from_secs(1)).await;
            let status = status.ok().filter(|status| status.archive_index > Some(0));
            let lag = status.and_then(|status| status.archive_lag_ms);
            min_lag_ms = lag.into_iter().chain(min_lag_ms).min();
        }
        Err(Error::Failed(match min_lag_ms {
            Some(lag_ms) if lag_ms <= max_lag_ms => return Ok(lag_ms),
            Some(lag_ms) => format!("the archive still lags by {lag_ms} ms"),
            None => "no server reports any archived data".into(),
        }))
    };
    crate::until(CATCH_UP_TIMEOUT, POLL_INTERVAL, query).await
}
