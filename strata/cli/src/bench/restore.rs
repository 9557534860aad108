//! `strata bench restore`: measures how fast a checkpoint is loaded from the page cache.

use super::Common;
use super::engine::{Engine, checkpoints};
use super::report::{Report, named};
use super::scratch::Scratch;
use crate::bench::amount::{Unit, amount};
use anyhow::Result;
use clap::Args;
use std::time::Instant;
use strata::checkpoint::chain::{Mode, plan};

#[derive(Debug, Args)]
pub struct Restore {
    /// Size of the state in MiB
    #[arg(long, default_value_t = 1024, value_parser = amount::<u64>(Unit::Mebibytes, ..))]
    mib: u64,
    /// Numbers of threads to try
    #[arg(long, value_delimiter = ',', default_values_t = [1usize, 2])]
    threads: Vec<usize>,
    /// Number of incremental checkpoints on top of the full one, each with 1 % of the pages
    #[arg(long, default_value_t = 4)]
    increments: u64,
    #[arg(long, default_value_t = 5)]
    repeats: u64,
    #[arg(long, default_value_t = 256, value_parser = amount::<usize>(Unit::Bytes, ..))]
    value_bytes: usize,
    #[command(flatten)]
    pub(super) common: Common,
}

impl Restore {
    pub fn run(&self, scratch: &Scratch) -> Result<Report> {
        let facts = named! {
            "MiB": self.mib, "increments": self.increments, "value bytes": self.value_bytes, "page cache": "warm",
        };
        let mut report = Report::new("restore", facts);
        let mut checkpoints = checkpoints(&scratch.dir("restore")?, Mode::Levels)?;
        let mut engine = Engine::filled(self.mib, self.value_bytes);
        for increment in 0..=self.increments {
            if increment > 0 {
                for _ in 0..engine.machine.counters().pages / 100 {
                    let key = engine.random();
                    engine.put(key);
                }
            }
            let counters = *engine.machine.counters();
            let chain = checkpoints.manifest().chain();
            let next = plan(Mode::Levels, &chain, counters.bytes, counters.changed_bytes);
            engine.checkpoint(&mut checkpoints, next)?;
            engine.machine.mark_captured();
        }
        let bytes = engine.machine.counters().bytes;
        drop(engine);
        for repeat in 0..=self.repeats {
            for threads in &self.threads {
                let started_at = Instant::now();
                let loaded = checkpoints.load(*threads)?;
                let seconds = started_at.elapsed().as_secs_f64();
                if repeat == 0 {
                    // The first repetition only warms the cache.
                    continue;
                }
                report.run(named! {
                    "threads": threads,
                    "s": seconds,
                    "GB/s": bytes as f64 / seconds / 1e9,
                    "read MB": loaded.bytes_read as f64 / 1e6,
                    "blocks": loaded.blocks_read,
                    "hidden": loaded.blocks_skipped,
                });
            }
        }
        let rates = report.by_variant("GB/s", self.threads.len());
        for (threads, rates) in self.threads.iter().zip(rates) {
            report.result(format!("GB of pages per second, {threads} threads"), rates);
        }
        report.note("every block's checksum and the sum over all entries are verified");
        Ok(report)
    }
}
