//! `strata inspect`, `verify` and `restore`, which work on the data directories of stopped servers.

use super::threads;
use crate::archive::named::NamedPoint;
use crate::archive::restore::{
    ClusterSelector, RestoreTarget, RestoredCluster, accepting_loss, restore_dir,
};
use crate::archive::running::Running;
use crate::archive::{self, ArchiveError, Objects};
use crate::offline::{self, Finding, Point, Restored};
use crate::types::{ClusterId, ServerId};
use clap::Args;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant, UNIX_EPOCH};

const JOIN: &str = "To join it, start a server on an empty directory with --join";

#[derive(Debug, Args)]
pub struct DataDirectory {
    /// The data directory
    #[arg(long)]
    data: PathBuf,
}

#[derive(Debug, Args)]
pub struct Restore {
    /// Data directory of a stopped server to restore from; it is not modified
    #[arg(long, required_unless_present = "from")]
    data: Option<PathBuf>,
    /// Archive to restore from, as given to `strata serve --archive`
    #[arg(long, value_name = "URL", conflicts_with = "data")]
    from: Option<String>,
    #[command(flatten)]
    when: When,
    /// A restore point named by `strata archive keep`
    #[arg(long, value_name = "NAME", conflicts_with_all = ["data", "to", "at", "cluster"])]
    point: Option<String>,
    /// If part of the archive is missing, report it and restore the newest state before the gap
    #[arg(long, conflicts_with = "data")]
    accept_loss: bool,
    /// Cluster to restore if the archive holds several: its ID, or `newest` for the one archived last
    #[arg(long, value_parser = which, requires = "from")]
    cluster: Option<ClusterSelector>,
    /// Server IDs of the restored cluster (default: the original members)
    #[arg(long, value_name = "1,2,...", value_delimiter = ',', requires = "from")]
    servers: Vec<u64>,
    /// Directory to restore into; must not contain data
    #[arg(long)]
    out: PathBuf,
}

#[derive(Debug, Args)]
pub struct When {
    /// An index, `latest`, or a Unix time in milliseconds such as `@1700000000000`
    #[arg(long, value_parser = point, default_value = "latest")]
    to: Point,
    /// A time in UTC, such as `2026-12-31T03:00:00Z`
    #[arg(long, value_parser = time, conflicts_with = "to")]
    at: Option<(Point, String)>,
}

impl When {
    pub(super) fn point(&self) -> Point {
        let Some((point, text)) = &self.at else {
            return self.to;
        };
        if !text.ends_with('Z') {
            eprintln!("note: {text} is taken as UTC");
        }
        *point
    }
}

fn time(text: &str) -> Result<(Point, String), String> {
    let expected = |_| format!("{text:?}: expected a time in UTC, such as 2026-12-31T03:00:00Z");
    let time = humantime::parse_rfc3339_weak(text).map_err(expected)?;
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    Ok((Point::Time(since.as_millis() as u64), text.to_owned()))
}

pub(super) fn which(text: &str) -> Result<ClusterSelector, String> {
    match text {
        "newest" => Ok(ClusterSelector::Newest),
        name => u64::from_str_radix(name, 16)
            .map(|name| ClusterSelector::Named(ClusterId(name)))
            .map_err(|_| format!("{text:?}: expected a cluster ID, or newest")),
    }
}

fn point(text: &str) -> Result<Point, String> {
    let expected = || format!("{text:?}: expected an index, latest or @MILLISECONDS");
    match text.strip_prefix('@') {
        _ if text == "latest" => Ok(Point::Latest),
        Some(time) => time.parse().map(Point::Time).map_err(|_| expected()),
        None => text.parse().map(Point::Index).map_err(|_| expected()),
    }
}

impl DataDirectory {
    fn with_path(&self, error: impl std::fmt::Display) -> String {
        format!("{}: {error}", self.data.display())
    }
}

pub(super) fn inspect(directory: &DataDirectory) -> Result<(), String> {
    let contents = || offline::inspect(&offline::open(&directory.data)?);
    let contents = contents().map_err(|error| directory.with_path(error))?;
    print!("{}", contents.describe());
    Ok(())
}

pub(super) fn verify(directory: &DataDirectory) -> Result<(), String> {
    let findings = || offline::verify(&offline::open(&directory.data)?, threads(0));
    let findings = findings().map_err(|error| directory.with_path(error))?;
    print_findings(&findings).map_err(|error| directory.with_path(error))
}

/// Prints the findings, and returns the first corruption as an error.
pub(super) fn print_findings(findings: &[Finding]) -> Result<(), String> {
    for Finding { what, bytes, state } in findings {
        match state {
            Ok(state) => println!("ok      {bytes:>12} B  {what}: {state}"),
            Err(error) => println!("BROKEN  {bytes:>12} B  {what}: {error}"),
        }
    }
    findings
        .iter()
        .try_for_each(|finding| finding.state.clone().map(drop))
}

pub(super) fn restore(args: &Restore) -> Result<(), String> {
    let point = args.when.point();
    let Some(data) = &args.data else {
        return restore_archive(args, point);
    };
    let restored = offline::restore_dir(data, &args.out, point, threads(0))
        .map_err(|error| error.to_string())?;
    print_restored(&restored);
    for (shard, restored) in (1..).zip(&restored.other_shards) {
        print!("shard {shard}: ");
        print_restored(restored);
    }
    Ok(())
}

fn print_restored(restored: &Restored) {
    println!(
        "restored index {} of term {}: {} keys, root {}\nfrom the checkpoint of {} and {} entries of the log; \
         {} bytes, lineage {}",
        restored.index,
        restored.term,
        restored.keys,
        restored.root,
        restored.checkpoint,
        restored.replayed,
        restored.bytes,
        restored.lineage
    );
}

fn fetch(
    objects: &dyn Objects,
    args: &Restore,
    target: RestoreTarget,
) -> Result<RestoredCluster, ArchiveError> {
    let from = |objects: &dyn Objects, target: &RestoreTarget| {
        let restore = |target: &RestoreTarget| restore_dir(objects, target, &args.out);
        if args.accept_loss {
            accepting_loss(target, |what| eprintln!("lost: {what}"), restore)
        } else {
            restore(target)
        }
    };
    let running = Running::find(objects)?;
    if let Some(running) = running
        .as_ref()
        .filter(|running| running.has_predecessor && target.cluster == ClusterSelector::Newest)
    {
        return Err(ArchiveError::Refused(format!(
            "{running}, and would refuse a directory restored from it. {JOIN}; to make a copy of it, pass --cluster {}",
            running.cluster
        )));
    }
    let restored = match &args.point {
        None => from(objects, &target)?,
        Some(name) => {
            let point = NamedPoint::read(objects, name)?;
            from(
                &point.archive(objects),
                &RestoreTarget {
                    voters: target.voters,
                    ..point.restore_target(objects)?
                },
            )?
        }
    };
    if let Some(running) = running.filter(|running| running.lineage != restored.lineage) {
        eprintln!(
            "note: {running}, and will refuse this directory, which has a different lineage. {JOIN}"
        );
    }
    Ok(restored)
}

fn restore_archive(args: &Restore, point: Point) -> Result<(), String> {
    let voters: BTreeSet<ServerId> = args.servers.iter().copied().map(ServerId).collect();
    if voters.contains(&ServerId(0)) {
        return Err("--servers 0: ids begin at 1".into());
    }
    let target = RestoreTarget {
        cluster: args.cluster.unwrap_or(ClusterSelector::Only),
        point,
        voters: Some(voters).filter(|voters| !voters.is_empty()),
    };
    let url = args.from.as_deref().unwrap_or_default();
    let started_at = Instant::now();
    let objects = archive::location::open(url, false).map_err(|error| error.to_string())?;
    let restored =
        fetch(objects.as_ref(), args, target).map_err(|error| format!("{url}: {error}"))?;
    for what in &restored.left_out {
        eprintln!("left out: {what}");
    }
    let restore_flags = match (&args.point, restored.snapshot) {
        (Some(name), _) => format!("--point {name}"),
        (None, 0) => format!("--cluster {} --to {}", restored.cluster, restored.index),
        (None, snapshot) => format!("--cluster {} --to @{snapshot}", restored.cluster),
    };
    let restore_flags = match &args.servers[..] {
        [] => restore_flags,
        ids => format!(
            "{restore_flags} --servers {}",
            ids.iter().map(u64::to_string).collect::<Vec<_>>().join(",")
        ),
    };
    let members = restored.members.voters.iter();
    let members: Vec<String> = members.map(ServerId::to_string).collect();
    if restored.snapshot > 0 {
        let shards = std::iter::once(&restored).chain(&restored.other_shards);
        let time = UNIX_EPOCH + Duration::from_millis(restored.snapshot);
        println!(
            "restored the snapshot of {} of {} shards, of cluster {}\n{} bytes in {:.1} s\nit is for the servers {}: start each on a \
             directory that was restored with {restore_flags} too, or on a copy",
            humantime::format_rfc3339_millis(time),
            shards.clone().count(),
            restored.cluster,
            shards.map(|shard| shard.bytes).sum::<u64>(),
            started_at.elapsed().as_secs_f64(),
            members.join(", ")
        );
        return Ok(());
    }
    println!(
        "restored index {} of term {}, of cluster {}\nfrom the checkpoint of {} and {} entries of the log; {} bytes in {:.1} s, \
         lineage {}\nit is for the servers {}: start each on a directory that was restored with {restore_flags} too, or on a copy",
        restored.index,
        restored.term,
        restored.cluster,
        restored.checkpoint,
        restored.index - restored.checkpoint,
        restored.bytes,
        started_at.elapsed().as_secs_f64(),
        restored.lineage,
        members.join(", ")
    );
    Ok(())
}
