//! `strata bench capture`: measures how long capturing a snapshot pauses the state machine, for several state sizes.

use super::Common;
use super::engine::Engine;
use super::report::{Report, named};
use crate::bench::amount::{Unit, amount};
use anyhow::Result;
use clap::Args;
use hdrhistogram::Histogram;
use std::time::Instant;

#[derive(Debug, Args)]
pub struct Capture {
    /// Sizes of the state in MiB
    #[arg(long, value_delimiter = ',', default_values_t = [64u64, 1024, 4096], value_parser = amount::<u64>(Unit::Mebibytes, ..))]
    mib: Vec<u64>,
    /// Captures per size
    #[arg(long, default_value_t = 2_000)]
    captures: u64,
    /// Writes between two captures
    #[arg(long, default_value_t = 100)]
    writes: u64,
    #[arg(long, default_value_t = 256, value_parser = amount::<usize>(Unit::Bytes, ..))]
    value_bytes: usize,
    #[command(flatten)]
    pub(super) common: Common,
}

impl Capture {
    pub fn run(&self) -> Result<Report> {
        let facts = named! {
            "captures": self.captures, "writes between": self.writes, "value bytes": self.value_bytes,
        };
        let mut report = Report::new("capture", facts);
        for &mib in &self.mib {
            let mut engine = Engine::filled(mib, self.value_bytes);
            let (mut pauses, mut writes) = (Histogram::new(3)?, Histogram::new(3)?);
            // Hold the previous capture, as a checkpoint in progress would.
            let mut previous_capture = engine.machine.capture();
            for _ in 0..self.captures {
                for _ in 0..self.writes {
                    let key = engine.random();
                    let index = engine.machine.applied() + 1;
                    let command = engine.command(key);
                    let started_at = Instant::now();
                    engine.machine.apply(index, &command);
                    record(&mut writes, started_at);
                }
                let started_at = Instant::now();
                let capture = engine.machine.capture();
                engine.machine.mark_captured();
                record(&mut pauses, started_at);
                drop(std::mem::replace(&mut previous_capture, capture));
            }
            let us = |ns: u64| ns as f64 / 1e3;
            report.run(named! {
                "MiB": mib,
                "pages": engine.machine.counters().pages,
                "p50 us": us(pauses.value_at_quantile(0.5)),
                "p99 us": us(pauses.value_at_quantile(0.99)),
                "max us": us(pauses.max()),
                "write p99 us": us(writes.value_at_quantile(0.99)),
            });
        }
        report.summarize("p99 us, over the sizes", "p99 us");
        report.summarize("longest us, over the sizes", "max us");
        report.note("a write right after a capture copies the page it changes: see its p99");
        Ok(report)
    }
}

fn record(histogram: &mut Histogram<u64>, started_at: Instant) {
    // Recording cannot fail, because the histogram resizes itself.
    let _ = histogram.record(started_at.elapsed().as_nanos() as u64);
}
