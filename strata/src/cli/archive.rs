//! `strata archive`: lists and verifies an archive, and manages its named restore points.

use super::offline::{When, print_findings, which};
use super::{Failure, INCOMPLETE};
use crate::archive::catalog::{Catalog, NONE};
use crate::archive::named::{self, NamedPoint};
use crate::archive::restore::{
    ClusterSelector, Inventory, RestoreTarget, inventories, newest_snapshot,
};
use crate::archive::verify::VerifyReport;
use crate::archive::{ArchiveError, Objects, location};
use clap::{Args, Subcommand};
use std::time::{Duration, UNIX_EPOCH};

#[derive(Debug, Subcommand)]
pub enum Archive {
    /// List the clusters, restore points, log ranges and gaps
    Ls(LocationArgs),
    /// Verify every byte; exit with 1 if an object is corrupt or missing, or with 2 if some could not be fetched
    Verify(LocationArgs),
    /// Keep a state under a name until it is released; restore it with `strata restore --point NAME`
    Keep {
        #[command(flatten)]
        place: LocationArgs,
        /// Name of the restore point: letters, digits, `-`, `_` and `.`
        name: String,
        #[command(flatten)]
        when: When,
        /// Cluster to use if the archive holds several: its ID, or `newest`
        #[arg(long, value_parser = which)]
        cluster: Option<ClusterSelector>,
    },
    /// Remove a named restore point
    Release {
        #[command(flatten)]
        place: LocationArgs,
        /// Name of the restore point, as shown by `strata archive ls`
        name: String,
    },
}

#[derive(Debug, Args)]
pub struct LocationArgs {
    /// The archive, as given to `strata serve --archive`
    url: String,
}

pub(super) fn run(args: &Archive) -> Result<(), Failure> {
    let (Archive::Ls(location)
    | Archive::Verify(location)
    | Archive::Keep {
        place: location, ..
    }
    | Archive::Release {
        place: location, ..
    }) = args;
    let url = &location.url;
    let with_url = |error: ArchiveError| match error {
        ArchiveError::Incomplete { what, left } => format!(
            "{url}: {what}. What is left can be kept with {}",
            left.flags()
        ),
        error => format!("{url}: {error}"),
    };
    let objects = location::open(url, false).map_err(|error| error.to_string())?;
    let objects = objects.as_ref();
    match args {
        Archive::Ls(_) => {
            let catalog = Catalog::read(objects).map_err(with_url)?;
            print!("{}", list(objects, &catalog).map_err(with_url)?);
            if let Some((cluster, why)) = catalog.not_reached.first() {
                return Err(format!("{url}: cluster {cluster} was not reached: {why}").into());
            }
        }
        Archive::Verify(_) => verify(objects, url)?,
        Archive::Keep {
            name,
            when,
            cluster,
            ..
        } => {
            let target = RestoreTarget {
                cluster: cluster.unwrap_or(ClusterSelector::Only),
                point: when.point(),
                voters: None,
            };
            let (point, left_out) =
                named::save(objects, name, &target, crate::server::now_ms()).map_err(with_url)?;
            for what in left_out {
                eprintln!("left out: {what}");
            }
            print!("{}", describe_named(name, &point));
        }
        Archive::Release { name, .. } => {
            named::release(objects, name).map_err(with_url)?;
            println!("released {name}");
        }
    }
    Ok(())
}

fn verify(objects: &dyn Objects, url: &str) -> Result<(), Failure> {
    let failure = |error: ArchiveError| match error {
        ArchiveError::Failed { .. } => Failure {
            code: INCOMPLETE,
            ..format!("{url}: not reached: {error}").into()
        },
        error => format!("{url}: {error}").into(),
    };
    let VerifyReport {
        findings,
        mut not_reached,
    } = VerifyReport::from_archive(objects).map_err(failure)?;
    let verified = print_findings(&findings);
    for (what, error) in &not_reached {
        println!("{:<22}  {what}: {error}", "NOT REACHED");
    }
    verified.map_err(|error| format!("{url}: {error}"))?;
    not_reached
        .pop()
        .map_or(Ok(()), |(_, error)| Err(failure(error)))
}

fn describe_named(name: &str, point: &NamedPoint) -> String {
    let state = match point.snapshot {
        0 => format!("index {}", point.index),
        number => format!("snapshot @{number}"),
    };
    format!(
        "kept as {name}: {state} of cluster {}, since {}\n",
        point.cluster,
        time(point.time_ms)
    )
}

fn list(objects: &dyn Objects, catalog: &Catalog) -> Result<String, ArchiveError> {
    let mut text = String::new();
    if catalog.is_empty() {
        text += &format!("{NONE}\n");
    }
    for unreadable in &catalog.unreadable {
        text += &format!("{unreadable}\n");
    }
    for (cluster, manifest) in &catalog.clusters {
        let mut shard_inventories = match inventories(objects, *cluster, manifest) {
            Err(ArchiveError::Refused(why)) => {
                text += &format!("cluster {cluster} can't be restored: {why}\n");
                continue;
            }
            shard_inventories => shard_inventories?,
        };
        // List the merged objects only if the unmerged chunks hold no complete global snapshot, or a manifest is
        // damaged.
        let is_behind =
            shard_inventories.len() > 1 && newest_snapshot(&shard_inventories, u64::MAX).is_none();
        for inventory in shard_inventories
            .iter_mut()
            .filter(|inventory| is_behind || !inventory.damaged.is_empty())
        {
            inventory.list_merged(objects)?;
        }
        text += &format!("cluster {cluster}:");
        if shard_inventories.len() > 1 {
            text += &match newest_snapshot(&shard_inventories, u64::MAX) {
                Some((number, _)) => format!(
                    " {} shards, up to the snapshot of {} (@{number})\n",
                    shard_inventories.len(),
                    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(number))
                ),
                None => format!(
                    " {} shards, no complete global snapshot yet\n",
                    shard_inventories.len()
                ),
            };
        }
        for (number, inventory) in shard_inventories.iter().enumerate() {
            if shard_inventories.len() > 1 {
                text += &format!("shard {number}:");
            }
            describe(inventory, &mut text);
        }
    }
    for name in named::names(objects)? {
        text += &match NamedPoint::read(objects, &name) {
            Ok(point) => describe_named(&name, &point),
            Err(error) => format!("kept as {name}: {error}\n"),
        };
    }
    Ok(text)
}

fn describe(inventory: &Inventory, text: &mut String) {
    let manifest = &inventory.manifest;
    let end = inventory.reach(manifest.tip());
    *text += &format!(
        " up to {end}, archived by {} in term {}, lineage {}\n  {:>12} {:<22} {:>14}  restore point\n",
        manifest.server, manifest.term, manifest.lineage, "index", "time", "bytes"
    );
    for file in manifest.files.iter().map(|archived| &archived.file) {
        *text += &format!(
            "  {:>12} {:<22} {:>14}  {}\n",
            file.meta.index,
            time(file.time_ms),
            file.bytes,
            file.describe()
        );
    }
    for (first, last) in &manifest.missing {
        *text += &format!(
            "  the log from {first} to {last} is missing: no state between these can be restored\n"
        );
    }
    for (first, last) in inventory.gaps_after(manifest.tip()) {
        *text += &format!(
            "  the log from {first} to {last} is missing: nothing after {end} can be restored\n"
        );
    }
    for why in &inventory.damaged {
        *text += &format!("  left out: {why}\n");
    }
}

fn time(ms: u64) -> String {
    let time = UNIX_EPOCH + Duration::from_millis(ms);
    humantime::format_rfc3339_seconds(time).to_string()
}
