//! What faults have done to links. Several may have one link: it is cut or held until the last of them lets go, and has the
//! quality that the newest gave it.

use crate::disks::holds::DiskHolds;
use crate::links::Link;
use crate::partition::network;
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

/// See the module.
#[derive(Default)]
pub struct Impairments {
    entries: Mutex<Vec<Entry>>,
    /// Orders to the network must not overtake each other.
    changing: tokio::sync::Mutex<()>,
    /// The counterpart for disks, which a power loss and a disk fault may share.
    pub(crate) disks: DiskHolds,
    /// How much filler has left a follower behind, so that the next `lag` need not find that out again.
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
    /// Noted before they are touched.
    pub links: Vec<Link>,
    entry: usize,
    /// When it changed them last.
    changed: Option<Instant>,
}

impl Impaired {
    /// Returns the time of the run since when it is so.
    pub async fn begin(
        &mut self,
        ctx: &Context,
        links: &[Link],
        impairment: Impairment,
    ) -> Result<u64> {
        let network = network(ctx)?;
        let _alone = ctx.impairments.changing.lock().await;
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

    /// Leaves the links as the other faults want them.
    pub async fn end(&mut self, ctx: &Context) -> Result<u64> {
        let network = network(ctx)?;
        let _alone = ctx.impairments.changing.lock().await;
        self.changed = Some(Instant::now());
        let own = ctx.impairments.entries.lock()[self.entry].impairment;
        let mut free = self.links.clone();
        free.retain(|link| !self.others(ctx, link).contains(&own));
        match own {
            Impairment::Cut => network.mend_all(&free).await?,
            Impairment::Hold => {
                try_join_all(
                    free.iter()
                        .map(|link| network.hold(&link.from, &link.to, false)),
                )
                .await?;
            }
            Impairment::Quality(_) => {
                let shaping = self.links.iter().map(|link| {
                    let newest =
                        self.others(ctx, link)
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

    /// Whether another fault has had the link since this one changed its own, so that a probe on it shows nothing.
    pub fn is_disturbed(&self, ctx: &Context, link: &Link) -> bool {
        !self.others(ctx, link).is_empty()
    }

    fn others(&self, ctx: &Context, link: &Link) -> Vec<Impairment> {
        let entries = ctx.impairments.entries.lock();
        let others = entries.iter().enumerate().filter(|(at, entry)| {
            *at != self.entry
                && (entry.ended.is_none() || entry.ended > self.changed)
                && entry.links.contains(link)
        });
        others.map(|(_, entry)| entry.impairment).collect()
    }
}
