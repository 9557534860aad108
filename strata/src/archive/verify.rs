//! Verifies every byte of an archive.

use super::catalog::{Catalog, NONE};
use super::inventory::Inventory;
use super::layout::LogObject;
use super::named::{self, NamedPoint};
use super::restore::MAX_CONCURRENT_FETCHES;
use super::{ArchiveError, Objects, Result};
use crate::offline::Finding;
use crate::parallel::in_parallel;
use crate::types::{ClusterId, Index};
use std::collections::BTreeSet;

/// The result of verifying an archive.
#[derive(Debug, Default)]
pub struct VerifyReport {
    /// The result for each item, whether it is intact or corrupt.
    pub findings: Vec<Finding>,
    /// The items that could not be fetched, with the error. Their condition is unknown.
    pub not_reached: Vec<(String, ArchiveError)>,
}

impl VerifyReport {
    /// Verifies an archive. Fails only if the location cannot be listed or holds no archive.
    pub fn from_archive(objects: &dyn Objects) -> Result<Self> {
        let mut verified = Self::default();
        verified.clusters(objects, None)?;
        for name in named::names(objects)? {
            let read = NamedPoint::read(objects, &name).and_then(|point| {
                verified.clusters(&point.archive(objects), Some(&name))?;
                point.restore_target(objects)
            });
            if let Err(error) = read {
                verified.record(&name, 0, Err(error));
            }
        }
        if verified.findings.is_empty() && verified.not_reached.is_empty() {
            Err(ArchiveError::Refused(NONE.into()))
        } else {
            Ok(verified)
        }
    }

    fn record(&mut self, what: &str, bytes: u64, state: Result<String>) {
        let what = what.to_owned();
        match state {
            Err(error @ ArchiveError::Failed { .. }) => self.not_reached.push((what, error)),
            state => self.findings.push(Finding {
                what,
                bytes,
                state: state.map_err(|error| error.to_string()),
            }),
        }
    }

    fn record_damage(&mut self, what: &str, why: String) {
        self.record(what, 0, Err(ArchiveError::Refused(why)));
    }

    /// Verifies all clusters. `named` is set if the objects belong to a named restore point.
    fn clusters(&mut self, objects: &dyn Objects, named: Option<&str>) -> Result<()> {
        let catalog = Catalog::read(objects)?;
        let name = |cluster: ClusterId| named.map_or(cluster.to_string(), str::to_owned);
        for (cluster, why) in catalog.not_reached {
            self.record(
                &name(cluster),
                0,
                Err(ArchiveError::failed("manifest", why)),
            );
        }
        for unreadable in catalog.unreadable {
            self.record_damage(&name(unreadable.cluster), unreadable.why);
        }
        for (cluster, manifest) in catalog.clusters {
            for shard in 0..=manifest.bounds.len() as u32 {
                let label = if manifest.bounds.is_empty() {
                    name(cluster)
                } else {
                    format!("{}, shard {shard}", name(cluster))
                };
                let inventory = || {
                    let mut inventory = Inventory::read(objects, cluster, shard)?;
                    inventory.list_merged(objects).map(|()| inventory)
                };
                let read = self.files(objects, &label, &inventory);
                if let Err(error) =
                    read.and_then(|()| self.log(objects, &label, &inventory, named.is_some()))
                {
                    self.record(&label, 0, Err(error));
                }
            }
        }
        Ok(())
    }

    /// Verifies a shard's checkpoint files. A running cluster may remove objects concurrently, so an error counts only
    /// if a second listing shows that the object is still needed.
    fn files(
        &mut self,
        objects: &dyn Objects,
        label: &str,
        list: &dyn Fn() -> Result<Inventory>,
    ) -> Result<()> {
        let Inventory {
            shard,
            manifest,
            damaged,
            ..
        } = list()?;
        for why in damaged {
            self.record_damage(&format!("{label}: manifest"), why);
        }
        let read = in_parallel(&manifest.files, MAX_CONCURRENT_FETCHES, |file| {
            let read = (0..file.parts.len())
                .try_for_each(|part| file.read(objects, &shard, part).map(drop));
            Ok::<_, ArchiveError>(read)
        })?;
        let needed = list()?.manifest.files;
        let mut bases = BTreeSet::from([0]);
        for (archived, read) in manifest.files.iter().zip(read) {
            let file = &archived.file;
            let state = read.and_then(|()| {
                if bases.contains(&file.base) {
                    Ok(format!("{} parts", archived.parts.len()))
                } else {
                    Err(ArchiveError::Refused(format!(
                        "its base, {}, can't be restored",
                        file.base
                    )))
                }
            });
            if matches!(state, Ok(_) | Err(ArchiveError::Failed { .. })) {
                bases.insert(file.meta.index);
            }
            if state.is_ok() || needed.contains(archived) {
                self.record(&format!("{label}: {}", file.describe()), file.bytes, state);
            }
        }
        Ok(())
    }

    /// Verifies a shard's log. A named restore point only has the log after its last checkpoint.
    fn log(
        &mut self,
        objects: &dyn Objects,
        label: &str,
        list: &dyn Fn() -> Result<Inventory>,
        is_named: bool,
    ) -> Result<()> {
        let (what, inventory) = (format!("{label}: log"), list()?);
        let log = inventory.log();
        let read = in_parallel(&log, MAX_CONCURRENT_FETCHES, |object| {
            match inventory.fetch(objects, object) {
                Err(error @ ArchiveError::Failed { .. }) => Err(error),
                read => Ok(read.map(|(_, bytes)| bytes.len() as u64)),
            }
        })?;
        let relisted = list()?;
        let (needed, before, mut bytes) = (relisted.log(), self.findings.len(), 0);
        for (object, read) in log.iter().zip(read) {
            let (first, last) = (object.span.first, object.span.last);
            match read {
                Ok(length) => bytes += length,
                Err(_) if needed.binary_search(object).is_err() => {}
                Err(error) => self.record(&format!("{what} from {first} to {last}"), 0, Err(error)),
            }
        }
        let mut state = format!("{} objects, up to entry {}", log.len(), inventory.end());
        let from = if is_named {
            relisted.manifest.tip()
        } else {
            relisted.manifest.oldest()
        };
        let current_gaps = relisted.gaps_after(from);
        for (first, last) in inventory
            .gaps_after(from)
            .into_iter()
            .filter(|gap| current_gaps.contains(gap))
        {
            if was_never_archived(&relisted, &needed, (first, last)) {
                state += &format!("; {first} to {last} were archived in a checkpoint only")
            } else {
                self.record_damage(&what, format!("the log from {first} to {last} is missing"))
            }
        }
        if self.findings.len() == before {
            self.record(&what, bytes, Ok(state));
        }
        Ok(())
    }
}

/// Returns whether a leader skipped these entries and a checkpoint closed the gap.
fn was_never_archived(
    inventory: &Inventory,
    log: &[LogObject],
    (first, last): (Index, Index),
) -> bool {
    let mut recorded_gaps = inventory.manifest.missing.clone();
    recorded_gaps.sort_unstable();
    let unexplained = recorded_gaps.iter().fold(first, |next, (from, to)| {
        if *from <= next {
            next.max(to + 1)
        } else {
            next
        }
    });
    // A new leader continues from a checkpoint that is ahead of the log. Earlier versions did not record that gap.
    let next = log.iter().find(|object| object.span.first == last + 1);
    let mut files = inventory.manifest.files.iter();
    unexplained > last
        || files.any(|archived_file| {
            archived_file.file.meta.index == last
                && next.is_some_and(|next| next.span.term > archived_file.term)
        })
}
