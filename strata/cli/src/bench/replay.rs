//! `strata bench replay`: measures how fast the log after a checkpoint is read and applied at startup.

use super::Common;
use super::engine::{Engine, replica};
use super::report::{Report, Samples, named};
use super::scratch::Scratch;
use crate::bench::amount::{Unit, amount};
use anyhow::{Result, ensure};
use clap::Args;
use std::sync::Arc;
use std::time::Instant;
use strata::checkpoint::Policy;
use strata::disk::RealDisk;
use strata::log::Segments;
use strata::shards::Layout;
use strata::store::{self, Recovered};
use strata::types::{Entry, EntryKind, HardState, ServerId, ShardId};

#[derive(Debug, Args)]
pub struct Replay {
    /// Number of entries in the log
    #[arg(long, default_value_t = 1_000_000)]
    entries: u64,
    #[arg(long, default_value_t = 100, value_parser = amount::<usize>(Unit::Bytes, ..))]
    value_bytes: usize,
    /// Number of distinct keys in those entries
    #[arg(long, default_value_t = 100_000)]
    keys: u64,
    #[arg(long, default_value_t = 2)]
    threads: usize,
    #[arg(long, default_value_t = 3)]
    repeats: u64,
    #[command(flatten)]
    pub(super) common: Common,
}

/// Applies the same entries one at a time, as when serving clients, and returns the elapsed seconds.
fn one_by_one(recovered: Recovered) -> Result<f64> {
    let mut machine = recovered.loaded.machine;
    let started_at = Instant::now();
    for entry in recovered.restored.entries {
        machine.apply_entry(entry.index, entry.kind, &entry.data)?;
    }
    Ok(started_at.elapsed().as_secs_f64())
}

impl Replay {
    pub fn run(&self, scratch: &Scratch) -> Result<Report> {
        let facts = named! {
            "entries": self.entries,
            "value bytes": self.value_bytes,
            "keys": self.keys,
            "threads": self.threads,
            "page cache": "warm",
        };
        let mut report = Report::new("replay", facts);
        let disk = Arc::new(RealDisk::open(&scratch.dir("replay")?)?);
        let open = |threads| -> Result<Recovered> {
            let segments = Segments::with_size(32 << 20);
            let opened = store::open(
                ServerId(1),
                &Layout::default(),
                disk.clone(),
                segments,
                1,
                Policy::default(),
                threads,
            )?;
            Ok(opened.load()?)
        };
        self.fill(open(1)?)?;
        let mut ratios = Samples::default();
        for repeat in 0..=self.repeats {
            let started_at = Instant::now();
            let recovered = open(self.threads)?;
            let read_s = started_at.elapsed().as_secs_f64();
            let started_at = Instant::now();
            let replica = replica(recovered)?;
            let apply_s = started_at.elapsed().as_secs_f64();
            let replayed = replica.replayed();
            ensure!(
                replayed == self.entries,
                "wrong number of replayed entries: {replayed}"
            );
            drop(replica);
            let one_by_one_s = one_by_one(open(self.threads)?)?;
            if repeat == 0 {
                continue;
            }
            ratios.push((read_s + one_by_one_s) / (read_s + apply_s));
            report.run(named! {
                "read s": read_s, "apply s": apply_s, "entries/s": self.entries as f64 / (read_s + apply_s), "one by one s": one_by_one_s,
            });
        }
        report.summarize("entries per second, reading and applying", "entries/s");
        report.result("time of applying them one by one, over that", ratios);
        Ok(report)
    }

    /// Writes the log that is to be replayed.
    fn fill(&self, recovered: Recovered) -> Result<()> {
        let mut log = recovered.log;
        let mut engine = Engine::filled(1, self.value_bytes);
        engine.keys = self.keys;
        let mut batch = Vec::new();
        for index in 1..=self.entries {
            let key = engine.random();
            batch.push(Entry {
                term: 1,
                index,
                kind: EntryKind::Command,
                data: engine.command(key).encode().into(),
            });
            if batch.len() == 1_000 || index == self.entries {
                let state = HardState {
                    term: 1,
                    vote: None,
                    commit: index,
                };
                log.append(ShardId(0), None, &batch, Some(state), 1)?;
                batch.clear();
            }
        }
        log.sync()?;
        Ok(())
    }
}
