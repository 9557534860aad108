//! Finds the clusters in an archive. Each is read separately, so a damaged one does not hide the others.

use super::entries::Entries;
use super::layout::Shard;
use super::manifest::Manifests;
use super::restore::{ClusterSelector, RestoreTarget};
use super::writer::list_chunks;
use super::{ArchiveError, FIRST_SHARD, Manifest, Objects, Result};
use crate::offline::Point;
use crate::types::ClusterId;

/// The clusters in an archive.
#[derive(Default)]
pub struct Catalog {
    /// The readable clusters, each with the newest valid manifest of its first shard, most recently archived last.
    pub clusters: Vec<(ClusterId, Manifest)>,
    pub unreadable: Vec<Unreadable>,
    /// The clusters whose manifests could not be fetched, with the error.
    pub not_reached: Vec<(ClusterId, String)>,
}

/// A cluster that cannot be restored at all.
#[derive(Debug, thiserror::Error)]
#[error("cluster {cluster} can't be restored: {why}")]
pub struct Unreadable {
    pub cluster: ClusterId,
    pub why: String,
    /// When the cluster last archived something, if its log is readable.
    time_ms: Option<u64>,
}

/// Returns the clusters that have a valid manifest, as in [`Catalog`].
pub fn clusters(objects: &dyn Objects) -> Result<Vec<(ClusterId, Manifest)>> {
    Ok(Catalog::read(objects)?.clusters)
}

impl Catalog {
    pub fn read(objects: &dyn Objects) -> Result<Self> {
        let mut found = Self::default();
        for directory in objects.subdirectories("")? {
            let Ok(cluster) = u64::from_str_radix(&directory, 16).map(ClusterId) else {
                continue;
            };
            let shard = Shard::new(cluster, FIRST_SHARD);
            let Manifests { valid, damaged, .. } = match Manifests::read(objects, &shard) {
                Ok(manifests) => manifests,
                Err(error) => {
                    found.not_reached.push((cluster, error.to_string()));
                    continue;
                }
            };
            if let Some(manifest) = valid {
                found.clusters.push((cluster, manifest));
                continue;
            }
            let last = list_chunks(objects, &shard)?
                .pop()
                .map(|chunk| shard.chunk(chunk));
            let why = match damaged.into_iter().next() {
                Some(why) => why,
                None if last.is_some() => "it has a log and no manifest".into(),
                None => continue,
            };
            let last =
                last.and_then(|name| Entries::decode(&name, &objects.read(&name).ok()?).ok());
            let time_ms = last.map(|chunk| chunk.time_ms);
            found.unreadable.push(Unreadable {
                cluster,
                why,
                time_ms,
            });
        }
        found.clusters.sort_by_key(|(_, manifest)| manifest.time_ms);
        Ok(found)
    }

    pub fn is_empty(&self) -> bool {
        self.clusters.is_empty() && self.unreadable.is_empty() && self.not_reached.is_empty()
    }

    /// Suggests the previous cluster if the newest one was itself restored and has not archived a usable state yet.
    pub(super) fn or_earlier(&self, target: &RestoreTarget, error: ArchiveError) -> ArchiveError {
        match (error, &self.clusters[..]) {
            (ArchiveError::Refused(what), [.., (earlier, _), (newest, manifest)])
                if target.cluster == ClusterSelector::Newest
                    && manifest.lineage.is_restored()
                    && !matches!(target.point, Point::Index(_)) =>
            {
                let what = format!("cluster {newest}: {what}");
                target.incomplete(what, ClusterSelector::Named(*earlier), target.point)
            }
            (error, _) => error,
        }
    }

    pub(super) fn choose(&self, target: &RestoreTarget) -> Result<&(ClusterId, Manifest)> {
        for (cluster, why) in &self.not_reached {
            if !matches!(target.cluster, ClusterSelector::Named(other) if other != *cluster) {
                return Err(ArchiveError::failed(&format!("cluster {cluster}"), why));
            }
        }
        let names: Vec<String> = self
            .clusters
            .iter()
            .map(|(name, _)| name.to_string())
            .collect();
        let names = names.join(", ");
        let mut unreadable = self.unreadable.iter();
        let (chosen, unreadable_match) = match target.cluster {
            ClusterSelector::Named(name) => (
                self.clusters.iter().find(|(cluster, _)| *cluster == name),
                unreadable.find(|entry| entry.cluster == name),
            ),
            ClusterSelector::Only if self.clusters.len() > 1 => {
                return Err(ArchiveError::Refused(format!(
                    "there are several clusters (most recently archived last): {names}; choose one \
                     with --cluster ID or --cluster newest"
                )));
            }
            ClusterSelector::Only | ClusterSelector::Newest => {
                let newest = self.clusters.last();
                let newest_time_ms = newest.map_or(0, |(_, manifest)| manifest.time_ms);
                (
                    newest,
                    unreadable
                        .find(|entry| entry.time_ms.is_none_or(|time| time >= newest_time_ms)),
                )
            }
        };
        match (chosen, unreadable_match) {
            (Some(chosen), None) => Ok(chosen),
            (Some((name, _)), Some(later)) => {
                let what = format!("{later}; it may be the newest");
                Err(target.incomplete(what, ClusterSelector::Named(*name), target.point))
            }
            (None, Some(unreadable)) => Err(ArchiveError::Refused(unreadable.to_string())),
            (None, None) if names.is_empty() => Err(ArchiveError::Refused(NONE.into())),
            (None, None) => Err(ArchiveError::Refused(format!(
                "there is no such cluster; the archive has: {names}"
            ))),
        }
    }
}

pub(crate) const NONE: &str = "no cluster was archived there";
