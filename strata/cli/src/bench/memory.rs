//! `strata bench memory`: resident bytes per byte of keys and values, at rest and while a checkpoint is held.

use super::Common;
use super::engine::Engine;
use super::report::{Report, Samples, named};
use crate::bench::amount::{Unit, amount};
use anyhow::{Context, Result};
use clap::Args;

#[derive(Debug, Args)]
pub struct Memory {
    /// Size of the state in MiB
    #[arg(long, default_value_t = 1024, value_parser = amount::<u64>(Unit::Mebibytes, ..))]
    mib: u64,
    /// Percentage of the pages to change while the checkpoint is held
    #[arg(long, default_value_t = 10.0)]
    percent: f64,
    #[arg(long, default_value_t = 256, value_parser = amount::<usize>(Unit::Bytes, ..))]
    value_bytes: usize,
    #[command(flatten)]
    pub(super) common: Common,
}

impl Memory {
    pub fn run(&self) -> Result<Report> {
        let facts = named! {
            "MiB": self.mib, "changed %": self.percent, "value bytes": self.value_bytes,
        };
        let mut report = Report::new("memory", facts);
        let before = resident()?;
        let mut engine = Engine::filled(self.mib, self.value_bytes);
        let live = engine.machine.bytes() as f64;
        let mut record = |moment: &str| -> Result<()> {
            let bytes = (resident()? - before) as f64;
            let ratio = bytes / live;
            report.run(named! {
                "moment": moment, "live MB": live / 1e6, "resident MB": bytes / 1e6, "ratio": ratio,
            });
            let what = format!("resident per live byte, {moment}");
            report.result(what, Samples::single(ratio));
            Ok(())
        };
        record("at rest")?;
        let capture = engine.machine.capture();
        engine.change(self.percent);
        record("capture held")?;
        drop(capture);
        Ok(report)
    }
}

/// Returns the resident memory of this process in bytes.
fn resident() -> Result<u64> {
    let path = "/proc/self/statm";
    let text = std::fs::read_to_string(path).context(path)?;
    let pages = text.split_whitespace().nth(1);
    let pages = pages.and_then(|pages| pages.parse::<u64>().ok());
    Ok(pages.with_context(|| format!("{path}: {text:?}"))? * 4096)
}
