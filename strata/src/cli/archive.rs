//! `strata archive`: what an archive holds, whether it is sound, and its named restore points.

use super::offline::{When, tell, which};
use super::{Failure, NOT_REACHED};
use crate::archive::catalog::{Catalog, NONE};
use crate::archive::named::{self, NamedPoint};
use crate::archive::restore::{Stock, Wanted, Which, newest_snapshot, stocks};
use crate::archive::verify::Verified;
use crate::archive::{ArchiveError, Objects, place};
use clap::{Args, Subcommand};
use std::time::{Duration, UNIX_EPOCH};

#[derive(Debug, Subcommand)]
pub enum Archive {
    /// Show clusters, restore points, how far the log goes, and gaps
    Ls(Place),
    /// Read every byte; exit 1 and the object if something is broken or missing, 2 if not all was reached
    Verify(Place),
    /// Keep a state under a name until it is released; `strata restore --point NAME` brings it back
    Keep {
        #[command(flatten)]
        place: Place,
        /// Letters, digits, `-`, `_` and `.`
        name: String,
        #[command(flatten)]
        when: When,
        /// Of an archive of several clusters: the name of one, or `newest`
        #[arg(long, value_parser = which)]
        cluster: Option<Which>,
    },
    /// Remove a named restore point
    Release {
        #[command(flatten)]
        place: Place,
        /// As `strata archive ls` shows it
        name: String,
    },
}

#[derive(Debug, Args)]
pub struct Place {
    /// As `strata serve --archive` names it
    url: String,
}

pub(super) fn run(order: &Archive) -> Result<(), Failure> {
    let (Archive::Ls(place)
    | Archive::Verify(place)
    | Archive::Keep { place, .. }
    | Archive::Release { place, .. }) = order;
    let url = &place.url;
    let about = |error: ArchiveError| match error {
        ArchiveError::Incomplete { what, left } => format!(
            "{url}: {what}. What is left can be kept with {}",
            left.flags()
        ),
        error => format!("{url}: {error}"),
    };
    let objects = place::open(url, false).map_err(|error| error.to_string())?;
    let objects = objects.as_ref();
    match order {
        Archive::Ls(_) => {
            let catalog = Catalog::read(objects).map_err(about)?;
            print!("{}", list(objects, &catalog).map_err(about)?);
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
            let wanted = Wanted {
                cluster: cluster.unwrap_or(Which::Only),
                point: when.point(),
                voters: None,
            };
            let (point, left_out) =
                named::keep(objects, name, &wanted, crate::server::now_ms()).map_err(about)?;
            for what in left_out {
                eprintln!("left out: {what}");
            }
            print!("{}", describe_named(name, &point));
        }
        Archive::Release { name, .. } => {
            named::release(objects, name).map_err(about)?;
            println!("released {name}");
        }
    }
    Ok(())
}

fn verify(objects: &dyn Objects, url: &str) -> Result<(), Failure> {
    let failure = |error: ArchiveError| match error {
        ArchiveError::Failed { .. } => Failure {
            code: NOT_REACHED,
            ..format!("{url}: not reached: {error}").into()
        },
        error => format!("{url}: {error}").into(),
    };
    let Verified {
        findings,
        mut not_reached,
    } = Verified::of(objects).map_err(failure)?;
    let sound = tell(&findings);
    for (what, error) in &not_reached {
        println!("{:<22}  {what}: {error}", "NOT REACHED");
    }
    sound.map_err(|error| format!("{url}: {error}"))?;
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
        let mut stocks = match stocks(objects, *cluster, manifest) {
            Err(ArchiveError::Refused(why)) => {
                text += &format!("cluster {cluster} can't be restored: {why}\n");
                continue;
            }
            stocks => stocks?,
        };
        // Only then does the older log matter here.
        let is_behind = stocks.len() > 1 && newest_snapshot(&stocks, u64::MAX).is_none();
        for stock in stocks
            .iter_mut()
            .filter(|stock| is_behind || !stock.damaged.is_empty())
        {
            stock.look_back(objects)?;
        }
        text += &format!("cluster {cluster}:");
        if stocks.len() > 1 {
            text += &match newest_snapshot(&stocks, u64::MAX) {
                Some((number, _)) => format!(
                    " {} shards, up to the snapshot of {} (@{number})\n",
                    stocks.len(),
                    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(number))
                ),
                None => format!(" {} shards, no snapshot of all yet\n", stocks.len()),
            };
        }
        for (number, stock) in stocks.iter().enumerate() {
            if stocks.len() > 1 {
                text += &format!("shard {number}:");
            }
            describe(stock, &mut text);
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

fn describe(stock: &Stock, text: &mut String) {
    let manifest = &stock.manifest;
    let end = stock.reach(manifest.tip());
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
    for (first, last) in stock.gaps_after(manifest.tip()) {
        *text += &format!(
            "  the log from {first} to {last} is missing: nothing after {end} can be restored\n"
        );
    }
    for why in &stock.damaged {
        *text += &format!("  left out: {why}\n");
    }
}

fn time(ms: u64) -> String {
    let time = UNIX_EPOCH + Duration::from_millis(ms);
    humantime::format_rfc3339_seconds(time).to_string()
}
