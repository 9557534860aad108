//! `strata bench increment`: compares the size of an incremental checkpoint with the size of the changed pages.

use super::Common;
use super::engine::{Engine, checkpoints};
use super::report::{Report, named};
use super::scratch::Scratch;
use crate::bench::amount::{Unit, amount};
use anyhow::{Context, Result};
use clap::Args;
use std::time::Instant;
use strata::checkpoint::chain::{Mode, Plan};

#[derive(Debug, Args)]
pub struct Increment {
    /// Size of the state in MiB
    #[arg(long, default_value_t = 256, value_parser = amount::<u64>(Unit::Mebibytes, ..))]
    mib: u64,
    /// Percentages of the pages to change
    #[arg(long, value_delimiter = ',', default_values_t = [0.1, 1.0, 10.0, 100.0])]
    percent: Vec<f64>,
    #[arg(long, default_value_t = 256, value_parser = amount::<usize>(Unit::Bytes, ..))]
    value_bytes: usize,
    #[command(flatten)]
    pub(super) common: Common,
}

impl Increment {
    pub fn run(&self, scratch: &Scratch) -> Result<Report> {
        let facts = named! { "MiB": self.mib, "value bytes": self.value_bytes };
        let mut report = Report::new("increment", facts);
        let mut checkpoints = checkpoints(&scratch.dir("increment")?, Mode::Incremental)?;
        let mut engine = Engine::filled(self.mib, self.value_bytes);
        engine.checkpoint(&mut checkpoints, Plan::FULL)?;
        for &percent in &self.percent {
            let base = engine.machine.applied();
            engine.change(percent);
            let changed = *engine.machine.counters();
            let started_at = Instant::now();
            let file = engine.checkpoint(&mut checkpoints, Plan { level: 0, base })?;
            let file = file.context("no checkpoint was written, because nothing had changed")?;
            report.run(named! {
                "changed %": percent,
                "pages": changed.changed_pages,
                "page bytes": changed.changed_bytes,
                "file bytes": file.bytes,
                "ratio": file.bytes as f64 / changed.changed_bytes as f64,
                "ms": started_at.elapsed().as_secs_f64() * 1e3,
            });
        }
        report.summarize("file bytes per changed page byte", "ratio");
        Ok(report)
    }
}
