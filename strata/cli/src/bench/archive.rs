//! `strata bench archive`: measures how many bytes a small change adds to an archive, and compares a restore with a
//! plain download of the same objects.

use super::Common;
use super::engine::Engine;
use super::report::{Report, Samples, named};
use super::scratch::{Scratch, read_all};
use crate::bench::amount::{Unit, amount};
use anyhow::{Result, bail};
use clap::Args;
use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use strata::archive::layout::Shard;
use strata::archive::restore::{
    ClusterSelector, MAX_CONCURRENT_FETCHES, RestoreTarget, restore_dir,
};
use strata::archive::writer::ArchiveOutcome;
use strata::archive::{
    ArchiveError, ArchiveRequest, ArchiveWork, Claim, FIRST_SHARD, Objects, Writer, location,
};
use strata::checkpoint::RetentionPolicy;
use strata::offline::Point;
use strata::parallel::in_parallel;
use strata::types::{ClusterId, Lineage, ServerId};

#[derive(Debug, Args)]
pub struct Archive {
    /// Size of the state in MiB
    #[arg(long, default_value_t = 1024, value_parser = amount::<u64>(Unit::Mebibytes, ..))]
    mib: u64,
    /// Percentage of the pages to change
    #[arg(long, default_value_t = 1.0)]
    percent: f64,
    #[arg(long, default_value_t = 5)]
    repeats: u64,
    #[arg(long, default_value_t = 256, value_parser = amount::<usize>(Unit::Bytes, ..))]
    value_bytes: usize,
    /// Archive location, as for `strata serve --archive`; must be empty [default: a temporary directory]
    #[arg(long, value_name = "URL")]
    archive: Option<String>,
    #[command(flatten)]
    pub(super) common: Common,
}

impl Archive {
    pub fn run(&self, scratch: &Scratch) -> Result<Report> {
        let facts = named! {
            "MiB": self.mib,
            "value bytes": self.value_bytes,
            "changed %": self.percent,
            "archive": self.archive.as_deref().unwrap_or("a folder"),
        };
        let mut report = Report::new("archive", facts);
        let default_url = scratch.path().join("archive").display().to_string();
        let url = self.archive.as_deref().unwrap_or(&default_url);
        let objects = location::open(url, true)?;
        let changed = self.fill(objects.clone(), &mut report)?;
        report.result("bytes archived per changed page byte", changed);

        let mut ratios = Samples::default();
        for repeat in 0..=self.repeats {
            let mut rates = [0.0; 2];
            // Alternate the order, so that neither always benefits from the other's warm caches.
            for at in if repeat % 2 == 0 { [0, 1] } else { [1, 0] } {
                let what = ["download", "restore"][at];
                let dir = scratch.path().join(format!("{what}-{repeat}"));
                let started_at = Instant::now();
                match at {
                    0 => download(objects.as_ref(), &dir)?,
                    _ => restore(objects.as_ref(), &dir)?,
                }
                let seconds = started_at.elapsed().as_secs_f64();
                let bytes = read_all(&dir)?;
                std::fs::remove_dir_all(&dir)?;
                // The first repetition only warms the cache.
                if repeat > 0 {
                    rates[at] = record_rate(&mut report, what, bytes, seconds);
                }
            }
            if repeat > 0 {
                ratios.push(rates[1] / rates[0]);
            }
        }
        report.result("rate of a restore over that of a download", ratios);
        report.note("both write files and sync them; a restore also verifies every object");
        Ok(report)
    }

    /// Archives a state, changes part of it, and archives it again. Returns the bytes archived per changed byte.
    fn fill(&self, objects: Arc<dyn Objects>, report: &mut Report) -> Result<Samples> {
        let claim = Claim {
            cluster: ClusterId(1),
            lineage: Lineage(0),
            server: ServerId(1),
            term: 1,
        };
        let mut writer = Writer::new(
            objects,
            FIRST_SHARD,
            RetentionPolicy::default(),
            None,
            Duration::ZERO,
        );
        let mut engine = Engine::filled(self.mib, self.value_bytes);
        let mut archive = |engine: &mut Engine, what: &str| {
            let mut meta = engine.meta();
            meta.members.cluster = Some(claim.cluster);
            let work = ArchiveWork::Checkpoint {
                meta,
                capture: Box::new(engine.machine.capture()),
                missing: None,
            };
            let started_at = Instant::now();
            let job_report =
                writer.execute(ArchiveRequest { claim, work }, strata::server::now_ms());
            let seconds = started_at.elapsed().as_secs_f64();
            let ArchiveOutcome::Checkpointed { bytes, .. } = job_report.outcome else {
                bail!("the checkpoint was not archived: {:?}", job_report.outcome);
            };
            record_rate(report, what, bytes, seconds);
            Ok(bytes)
        };
        archive(&mut engine, "archive all")?;
        engine.change(self.percent);
        let changed = engine.machine.counters().changed_bytes;
        let bytes = archive(&mut engine, "archive the change")?;
        Ok(Samples::single(bytes as f64 / changed as f64))
    }
}

/// Adds a run to the report, and returns its rate in MB/s.
fn record_rate(report: &mut Report, what: &str, bytes: u64, seconds: f64) -> f64 {
    let megabytes = bytes as f64 / 1e6;
    let rate = megabytes / seconds;
    report.run(named! { "what": what, "MB": megabytes, "s": seconds, "MB/s": rate });
    rate
}

/// Downloads the same objects as a restore, but only writes them to disk.
fn download(objects: &dyn Objects, dir: &Path) -> Result<()> {
    std::fs::create_dir_all(dir)?;
    let checkpoints = Shard::new(ClusterId(1), FIRST_SHARD).checkpoints();
    let listed = objects.list(&checkpoints)?;
    in_parallel(&listed, MAX_CONCURRENT_FETCHES, |object| {
        let bytes = objects.read(&format!("{checkpoints}/{}", object.name))?;
        let write = || {
            let mut file = std::fs::File::create(dir.join(&object.name))?;
            file.write_all(&bytes)?;
            file.sync_all()
        };
        write().map_err(|error: std::io::Error| ArchiveError::Refused(error.to_string()))
    })?;
    Ok(())
}

fn restore(objects: &dyn Objects, dir: &Path) -> Result<()> {
    let target = RestoreTarget {
        cluster: ClusterSelector::Only,
        point: Point::Latest,
        voters: None,
    };
    restore_dir(objects, &target, dir)?;
    Ok(())
}
