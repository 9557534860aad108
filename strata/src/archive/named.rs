//! Named restore points, which are kept until they are released.
//!
//! Each is a small archive of its own in `kept/<name>/<copy>/`, with copies of the objects that it needs, so the
//! leaders' retention need not know about it. `kept/<name>/point` is created last, only if it does not exist, and
//! identifies the valid copy.

use super::objects::Listed;
use super::plan::{self, Plan};
use super::restore::{ClusterSelector, MAX_CONCURRENT_FETCHES, RestoreTarget};
use super::{ArchiveError, Manifest, Objects, Result};
use crate::disk::line;
use crate::offline::Point;
use crate::parallel::in_parallel;
use crate::types::Index;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::hash::{BuildHasher, RandomState};

const DIR: &str = "kept";
const VERSION: u32 = 1;
const MAX_NAME_LEN: usize = 100;

/// A named restore point.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedPoint {
    version: u32,
    #[serde(skip)]
    name: String,
    copy: String,
    pub cluster: String,
    /// The first shard's index.
    pub index: Index,
    /// The global snapshot, or 0 if there is only one shard.
    pub snapshot: u64,
    /// The Unix time in milliseconds at which the point was created.
    pub time_ms: u64,
}

fn point_directory(name: &str) -> Result<String> {
    let allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let has_valid_start = name.starts_with(|c: char| c.is_ascii_alphanumeric());
    if has_valid_start && name.len() <= MAX_NAME_LEN && name.chars().all(allowed) {
        Ok(format!("{DIR}/{name}"))
    } else {
        Err(ArchiveError::Refused(format!(
            "{name:?}: a name has up to {MAX_NAME_LEN} of a-z, A-Z, 0-9, `-`, `_` and `.`, and begins with a letter or a digit"
        )))
    }
}

pub fn names(objects: &dyn Objects) -> Result<Vec<String>> {
    objects.subdirectories(DIR)
}

fn ensure_exists(objects: &dyn Objects, name: &str) -> Result<()> {
    let names = names(objects)?;
    let known = match &names[..] {
        _ if names.iter().any(|known| known == name) => return Ok(()),
        [] => "the archive has none".into(),
        names => format!("the archive has: {}", names.join(", ")),
    };
    Err(ArchiveError::Refused(format!(
        "no restore point is called {name}; {known}"
    )))
}

/// Saves a state under an unused name. Also returns the damaged objects that were skipped.
pub(crate) fn save(
    objects: &dyn Objects,
    name: &str,
    target: &RestoreTarget,
    time_ms: u64,
) -> Result<(NamedPoint, Vec<String>)> {
    let directory = point_directory(name)?;
    let already_exists = || ArchiveError::Refused(format!("restore point {name} already exists"));
    if !objects.list(&directory)?.is_empty() {
        return Err(already_exists());
    }
    plan::follow(objects, target, |plan| {
        let point = NamedPoint {
            version: VERSION,
            name: name.to_owned(),
            copy: format!("{:016x}", RandomState::new().hash_one(name)),
            cluster: plan.cluster.to_string(),
            index: plan.shards[0].index,
            snapshot: plan.snapshot,
            time_ms,
        };
        let json = serde_json::to_string(&point).expect("a point is plain data");
        let copied = copy(objects, plan, &point.archive(objects));
        // If the response to an earlier attempt was lost, our own object may already exist.
        if copied.is_ok()
            && (objects.create(&format!("{directory}/point"), line::seal(&json).into())?
                || NamedPoint::read(objects, name)? == point)
        {
            return Ok(point);
        }
        // Anything left behind is removed when the name is released.
        let _ = remove_all(objects, &format!("{directory}/{}", point.copy));
        let _ = objects.remove_dir(&directory);
        Err(copied.err().unwrap_or_else(already_exists))
    })
}

fn copy(from: &dyn Objects, plan: &Plan, to: &dyn Objects) -> Result<()> {
    for source in &plan.shards {
        let (inventory, shard) = (&source.inventory, &source.inventory.shard);
        let parts = source
            .chain
            .iter()
            .flat_map(|file| (0..file.parts.len()).map(move |part| (file, part)));
        in_parallel(
            &parts.collect::<Vec<_>>(),
            MAX_CONCURRENT_FETCHES,
            |&(file, part)| to.put(&file.part(shard, part), file.read(from, shard, part)?),
        )?;
        let mut log = source.log.clone();
        if plan.snapshot > 0 {
            // The chunk after a snapshot is needed too, because it records the snapshot's cut.
            let mut after = inventory.log();
            after.retain(|object| {
                object.span.snapshot >= plan.snapshot && object.span.first <= source.index + 1
            });
            if after.is_empty() {
                let what = format!(
                    "the log at snapshot @{} is damaged; choose another time",
                    plan.snapshot
                );
                return Err(ArchiveError::Refused(what));
            }
            log.extend(
                after
                    .into_iter()
                    .filter(|object| !source.log.contains(object)),
            );
        }
        in_parallel(&log, MAX_CONCURRENT_FETCHES, |object| {
            to.put(&object.name, inventory.fetch(from, object)?.1)
        })?;
        let manifest = Manifest {
            files: source.chain.clone(),
            missing: Vec::new(),
            ..inventory.manifest.clone()
        };
        to.put(&shard.manifest(manifest.number), manifest.encode())?;
    }
    Ok(())
}

pub fn release(objects: &dyn Objects, name: &str) -> Result<()> {
    let directory = point_directory(name)?;
    ensure_exists(objects, name)?;
    remove_all(objects, &directory)
}

/// Removes a directory top down, so that a point is removed before the objects that it needs.
fn remove_all(objects: &dyn Objects, directory: &str) -> Result<()> {
    in_parallel(
        &objects.list(directory)?,
        MAX_CONCURRENT_FETCHES,
        |listed| objects.remove(&format!("{directory}/{}", listed.name)),
    )?;
    for inner in objects.subdirectories(directory)? {
        remove_all(objects, &format!("{directory}/{inner}"))?;
    }
    objects.remove_dir(directory)
}

impl NamedPoint {
    pub fn read(objects: &dyn Objects, name: &str) -> Result<Self> {
        let object = format!("{}/point", point_directory(name)?);
        let bytes = match objects.read(&object) {
            Err(ArchiveError::Missing { .. }) => {
                ensure_exists(objects, name)?;
                return Err(ArchiveError::Refused(format!(
                    "{name} is not finished: keep it again, or release it"
                )));
            }
            read => read?,
        };
        let json = line::open(&bytes).map_err(|what| ArchiveError::corrupt(&object, what))?;
        let point = line::parse(json, VERSION..=VERSION)
            .map_err(|what| ArchiveError::corrupt(&object, what))?;
        Ok(Self {
            name: name.to_owned(),
            ..point
        })
    }

    /// Returns a view of this point as an archive with one cluster.
    pub fn archive<'a>(&self, objects: &'a dyn Objects) -> impl Objects + use<'a> {
        Prefixed(objects, format!("{DIR}/{}/{}", self.name, self.copy))
    }

    /// Returns the restore target within that archive. Fails if its objects only reach an earlier state.
    pub fn restore_target(&self, objects: &dyn Objects) -> Result<RestoreTarget> {
        let point = match self.snapshot {
            0 => Point::Index(self.index),
            number => Point::Time(number),
        };
        let target = RestoreTarget {
            cluster: ClusterSelector::Only,
            point,
            voters: None,
        };
        let what = match plan::follow(&self.archive(objects), &target, |plan| Ok(plan.snapshot)) {
            Ok((snapshot, _)) if snapshot == self.snapshot => return Ok(target),
            Ok(_) => "the end of its log is missing".into(),
            Err(ArchiveError::Incomplete { what, .. } | ArchiveError::Refused(what)) => what,
            Err(error) => return Err(error),
        };
        Err(ArchiveError::corrupt(
            &format!("{DIR}/{}/{}", self.name, self.copy),
            what,
        ))
    }
}

/// A view of the objects in a directory.
struct Prefixed<'a>(&'a dyn Objects, String);

impl Prefixed<'_> {
    fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.1)
            .trim_end_matches('/')
            .to_owned()
    }
}

impl Objects for Prefixed<'_> {
    fn put(&self, name: &str, bytes: Bytes) -> Result<()> {
        self.0.put(&self.path(name), bytes)
    }

    fn create(&self, name: &str, bytes: Bytes) -> Result<bool> {
        self.0.create(&self.path(name), bytes)
    }

    fn read(&self, name: &str) -> Result<Bytes> {
        self.0.read(&self.path(name))
    }

    fn list(&self, directory: &str) -> Result<Vec<Listed>> {
        self.0.list(&self.path(directory))
    }

    fn subdirectories(&self, directory: &str) -> Result<Vec<String>> {
        self.0.subdirectories(&self.path(directory))
    }

    fn remove(&self, name: &str) -> Result<()> {
        self.0.remove(&self.path(name))
    }
}
