//! `shakedown tune --after lose-everything`: a sweep that fits into the time, over the interval between backups or between
//! uploads to a bucket.

use super::{MIN_TIME, TuneArgs};
use crate::cli::commands::sweep::{self, SweepArgs};
use crate::cli::flags::RunsDir;
use crate::exit::{Failure, Result};
use crate::experiment::sweep::spec::{RESERVED_FIELDS, SweepSpec};
use crate::run::prepare;
use crate::spec::{Span, TestSpec};
use itertools::Itertools;
use serde_json::json;
use std::time::Duration;
use systems::backups::INTERVAL_SETTING;
use systems::time_unit;
use text::units::Unit;

/// The intervals that are tried, as shares of the RPO. The longest leaves a tenth for the backup itself.
const SHARES_OF_RPO: [f64; 3] = [0.2, 0.5, 0.9];
const UPLOAD_SHARES_OF_RPO: [f64; 5] = [0.05, 0.1, 0.2, 0.5, 0.9];
/// Used in place of the RPO if only an RTO is given.
const DEFAULT_RPO: Duration = Duration::from_secs(15);
/// Each data loss is delayed by up to one interval, so the longest interval must fit into the time this many times.
const MIN_INTERVALS_IN_TIME: f64 = 12.0;
/// Estimated seconds of a run apart from that delay, and of a control run.
const RUN_OVERHEAD_S: f64 = 20.0;
const CONTROL_S: f64 = 25.0;

pub(super) fn run(args: &TuneArgs, mut base: TestSpec) -> Result<u8> {
    let system = prepare::validate(base.clone(), args.binary.clone())?.system;
    let bucket = system.bucket_use().filter(|bucket| bucket.restores_itself);
    if system.backups().is_none() && bucket.is_none() {
        return Err(Failure::usage(format!(
            "--after lose-everything tunes the interval between backups, and {} takes none; a description needs the section \
             `backup` (docs/backups.md)",
            base.system
        )));
    }
    let (setting, shares) = match &bucket {
        Some(bucket) => (
            args.vary
                .as_ref()
                .or(bucket.upload_interval.as_ref())
                .map_or("", String::as_str),
            &UPLOAD_SHARES_OF_RPO[..],
        ),
        None => (INTERVAL_SETTING, &SHARES_OF_RPO[..]),
    };
    let Some(unit) = time_unit(setting) else {
        return Err(Failure::usage(
            "--vary: name a setting that ends in `.ms` or `.seconds`. The default is `bucket.upload-interval`, if the store may lose writes \
             with these settings (docs/buckets.md)",
        ));
    };
    let unsupported_flags = [
        ("--memory", args.memory.is_some()),
        ("--p99", args.p99.is_some()),
        ("--disk", args.disk.is_some()),
        ("--curves", args.curves.is_some()),
        ("--after", args.after.len() > 1),
        (
            args.sizing.restart_flag().unwrap_or_default(),
            args.sizing.restart_flag().is_some(),
        ),
        (
            "--vary",
            args.vary.as_ref().is_some_and(|key| key != setting),
        ),
    ];
    if let Some((flag, _)) = unsupported_flags.iter().find(|(_, is_given)| *is_given) {
        return Err(Failure::usage(format!(
            "{flag}: --after lose-everything varies only {setting}, against --rpo and --rto"
        )));
    }
    if args.rpo.or(args.rto).is_none() {
        return Err(Failure::usage(
            "--rpo is missing: pass the maximum period of writes that may be lost, for example --rpo 30s",
        ));
    }
    let time = args.budget();
    if time < MIN_TIME {
        return Err(Failure::usage(format!(
            "--for {}: at least {} are needed for a few runs",
            Span(time),
            Span(MIN_TIME)
        )));
    }
    let intervals = if args.values.is_empty() {
        intervals(
            args.rpo.map_or(DEFAULT_RPO, |rpo| rpo.0),
            time,
            shares,
            unit,
        )
    } else {
        let parse = |value: &String| {
            let unit = if unit.as_secs() == 0 {
                Unit::Milliseconds
            } else {
                Unit::Seconds
            };
            unit.count(value)
                .map_err(|why| Failure::usage(format!("--values: {why}")))
        };
        args.values.iter().map(parse).try_collect()?
    };
    // Drop the default background load: it only fills the log, which a backup does not contain.
    base.background
        .take_if(|_| args.from.is_none() && args.sizing.write_rate.is_none());
    if bucket.is_some() && args.from.is_none() {
        // A loss is measured between appends, so they should be close together.
        base.workloads = vec!["ledger".into()];
    }
    let mut fields: serde_yaml::Mapping = serde_yaml::from_value(serde_yaml::to_value(&base)?)?;
    fields.retain(|field, _| !RESERVED_FIELDS.iter().any(|own| field == own));
    let seconds = Vec::from_iter(
        intervals
            .iter()
            .map(|value| *value as f64 * unit.as_secs_f64()),
    );
    // The cost of a bucket is counted over the control, which must therefore span several intervals.
    let longest_s = seconds
        .iter()
        .copied()
        .filter(|_| bucket.is_some())
        .fold(0.0, f64::max);
    let control_s = (3.0 * longest_s)
        .min(time.as_secs_f64() / MIN_INTERVALS_IN_TIME)
        .max(10.0)
        .ceil();
    let spec = json!({
        "name": format!("tune-backups-{}", system.name()),
        "vary": {setting: intervals},
        "scenarios": ["lose-everything"],
        "recoveries": recoveries(&seconds, time),
        "controls": 1,
        "control_time": format!("{control_s}s"),
    });
    let spec = SweepSpec {
        base: fields,
        seed: args.seed,
        shared: Some(true),
        ..SweepSpec::parse(&spec.to_string(), "tune")?
    };
    let sweep_args = SweepArgs {
        resume: Default::default(),
        sweep: Default::default(),
        plan: args.plan,
        report: false,
        cell: None,
        deployment: Default::default(),
        profile: None,
        repeats: None,
        precision: None,
        controls: None,
        rto: args.rto,
        rpo: args.rpo,
        time: Some(Span(time)),
        part: None,
        seed: args.seed,
        binary: args.binary.clone(),
        store: RunsDir {
            runs: args.store.runs.clone(),
        },
        pages: args.pages.clone(),
        output: args.output,
    };
    sweep::run_spec(&sweep_args, &spec, false)
}

/// Returns the intervals to try, in the unit of their setting.
fn intervals(rpo: Duration, time: Duration, shares: &[f64], unit: Duration) -> Vec<u64> {
    let max_interval_s = rpo
        .as_secs_f64()
        .min(time.as_secs_f64() / MIN_INTERVALS_IN_TIME);
    shares
        .iter()
        .map(|share| ((max_interval_s * share / unit.as_secs_f64()) as u64).max(1))
        .dedup()
        .collect()
}

/// Returns how many losses at each interval should fit into the time.
fn recoveries(intervals: &[f64], time: Duration) -> u32 {
    let round: f64 = intervals
        .iter()
        .map(|seconds| seconds / 2.0 + RUN_OVERHEAD_S)
        .sum();
    let left = 0.9 * time.as_secs_f64() - CONTROL_S * intervals.len() as f64;
    ((left / round) as u32).clamp(1, 20)
}

#[cfg(test)]
mod tests {
    use super::super::DEFAULT_TIME;
    use super::*;

    #[test]
    fn intervals_stay_below_the_rpo_and_fit_into_the_time() {
        let tried = |rpo| {
            intervals(
                Duration::from_secs(rpo),
                DEFAULT_TIME,
                &SHARES_OF_RPO,
                Duration::from_secs(1),
            )
        };
        assert_eq!(tried(30), [6, 15, 27]);
        assert_eq!(tried(3_600), [10, 25, 45]);
        assert_eq!(tried(0), [1]);
        assert_eq!(recoveries(&[6.0, 15.0, 27.0], DEFAULT_TIME), 5);
    }
}
