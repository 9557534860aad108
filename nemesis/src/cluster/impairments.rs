//! Tracks the impairments that faults have applied to links. Several faults may share a link: it stays blocked or held
//! until the last of them is healed, and has the quality that the newest one set.

use crate::cluster::links::Link;
use crate::faults::disks::holds::DiskHolds;
use crate::faults::partition::network;
use crate::{Context, Result};
use futures::future::try_join_all;
use parking_lot::Mutex;
use testbed::LinkQuality;
use tokio::time::Instant;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Impairment {
    Cut,
    Hold,
    Quality(LinkQuality),
}

/// The link impairments and disk holds that the faults of a run share.
#[derive(Default)]
pub struct Impairments {
    entries: Mutex<Vec<Entry>>,
    /// Serializes changes to the network.
    changing: tokio::sync::Mutex<()>,
    /// The counterpart for disks, which a power loss and a disk fault may share.
    pub(crate) disks: DiskHolds,
    /// Amount of filler that last forced a snapshot, so that the next `lag` can start from it.
    pub(crate) lag_filler_bytes: std::sync::atomic::AtomicU64,
}

struct Entry {
    impairment: Impairment,
    links: Vec<Link>,
    ended: Option<Instant>,
}

/// The links that one fault has impaired.
#[derive(Default)]
pub(crate) struct Impaired {
    /// Recorded before the links are changed.
    pub links: Vec<Link>,
    entry: usize,
    /// When this fault last changed the links.
    changed: Option<Instant>,
}

impl Impaired {
    /// Applies an impairment to the links, and returns the time at which it took effect.
    pub async fn begin(
        &mut self,
        ctx: &Context,
        links: &[Link],
        impairment: Impairment,
    ) -> Result<u64> {
        let network = network(ctx)?;
        let _guard = ctx.impairments.changing.lock().await;
        {
            let mut entries = ctx.impairments.entries.lock();
            *self = Self {
                links: links.to_vec(),
                entry: entries.len(),
                changed: Some(Instant::now()),
            };
            entries.push(Entry {
                impairment,
                links: links.to_vec(),
                ended: None,
            });
        }
        let each = links.iter();
        match impairment {
            Impairment::Cut => return Ok(ctx.clock.time_of(network.cut_all(links).await?)),
            Impairment::Hold => {
                try_join_all(each.map(|link| network.hold(&link.from, &link.to, true))).await?
            }
            Impairment::Quality(quality) => {
                try_join_all(each.map(|link| network.shape(&link.from, &link.to, quality))).await?
            }
        };
        Ok(ctx.clock.now())
    }

    /// Removes this fault's impairment, and keeps those of other faults.
    pub async fn end(&mut self, ctx: &Context) -> Result<u64> {
        let network = network(ctx)?;
        let _guard = ctx.impairments.changing.lock().await;
        self.changed = Some(Instant::now());
        let removed_impairment = ctx.impairments.entries.lock()[self.entry].impairment;
        let mut released = self.links.clone();
        released.retain(|link| {
            !self
                .other_impairments(ctx, link)
                .contains(&removed_impairment)
        });
        match removed_impairment {
            Impairment::Cut => network.restore_all(&released).await?,
            Impairment::Hold => {
                try_join_all(
                    released
                        .iter()
                        .map(|link| network.hold(&link.from, &link.to, false)),
                )
                .await?;
            }
            Impairment::Quality(_) => {
                let shaping = self.links.iter().map(|link| {
                    let newest = self
                        .other_impairments(ctx, link)
                        .into_iter()
                        .rev()
                        .find_map(|other| match other {
                            Impairment::Quality(quality) => Some(quality),
                            _ => None,
                        });
                    network.shape(&link.from, &link.to, newest.unwrap_or_default())
                });
                try_join_all(shaping).await?;
            }
        }
        ctx.impairments.entries.lock()[self.entry].ended = Some(Instant::now());
        Ok(ctx.clock.now())
    }

    /// Returns whether another fault has impaired the link since this fault's last change, which makes a probe on it
    /// inconclusive.
    pub fn is_disturbed(&self, ctx: &Context, link: &Link) -> bool {
        !self.other_impairments(ctx, link).is_empty()
    }

    fn other_impairments(&self, ctx: &Context, link: &Link) -> Vec<Impairment> {
        let entries = ctx.impairments.entries.lock();
        let other_impairments = entries.iter().enumerate().filter(|(at, entry)| {
            *at != self.entry
                && (entry.ended.is_none() || entry.ended > self.changed)
                && entry.links.contains(link)
        });
        other_impairments
            .map(|(_, entry)| entry.impairment)
            .collect()
    }
}
