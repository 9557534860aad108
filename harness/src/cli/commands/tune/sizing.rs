//! The flags of `shakedown tune` that describe the user's system.

use super::{DEFAULT_TIME, TuneArgs, fixes_prefill};
use crate::exit::{At as _, Failure, Result};
use crate::experiment::tune::setup;
use crate::experiment::why_no_disks;
use crate::run::prepare::ValidatedTest;
use crate::run::{data, session};
use crate::spec::{Adaptable, Background, Size, Span, TestSpec};
use clap::Args;
use results::experiment::{Experiment, Fault, TunePlan};
use std::path::{Path, PathBuf};

/// Default state size, and the same for less than the default time. It is reduced if the store is too slow for it.
const DEFAULT_STATE_BYTES: (u64, u64) = (64 << 20, 16 << 20);
const QUICK_STATE_BYTES: u64 = 4 << 20;
const MAX_VALUE_BYTES: u64 = 1 << 20;
const MIN_STATE_BYTES: u64 = 1 << 20;
const MAX_STATE_BYTES: u64 = 1 << 50;
const DEFAULT_CACHE_BYTES: u64 = 10 << 30;
/// The keys that the load adds to the user's data have at most this fraction of their size, as a divisor.
const MAX_GROWTH_DIVISOR: u64 = 100;
/// The same for values that are larger than those of a generated state.
const LARGE_VALUES_DIVISOR: u64 = 4;
/// The cache of base states, below the directory of all runs.
const CACHE: &str = "tune-cache";

#[derive(Debug, Default, PartialEq, Args)]
pub struct SizingArgs {
    /// Size of your data, for example 2GiB; if it is too large for the time, a smaller state is measured and yours is predicted
    #[arg(long, value_name = "SIZE", conflicts_with = "prefill", value_parser = state)]
    pub state: Option<Size>,
    /// Start from a copy of your data: a backup file, or the data directory of a server that can start alone
    #[arg(long = "from", value_name = "PATH", conflicts_with_all = ["state", "prefill"])]
    pub source: Option<PathBuf>,
    /// Your servers share one machine, so restart them together; by default, one is timed with the machine to itself
    #[arg(long)]
    pub shared_machine: bool,
    /// Your write rate, for example 3000/s; default: 2000/s
    #[arg(long, value_name = "RATE", value_parser = write_rate)]
    pub write_rate: Option<u64>,
    /// Size of the values that the load writes, for example 4KiB; default: 1KiB
    #[arg(long, value_name = "SIZE", value_parser = value_size)]
    value_size: Option<Size>,
    /// How long the follower is down with --after lag; default: until the others have compacted their logs
    #[arg(long, value_name = "TIME")]
    downtime: Option<Span>,
    /// Limit the disk of each server during cold recoveries, for example 125MiB/s
    #[arg(long, value_name = "RATE", value_parser = bandwidth)]
    disk_bandwidth: Option<Size>,
    /// Delay each read and sync during cold recoveries, for example 1ms
    #[arg(long, value_name = "TIME")]
    disk_latency: Option<Span>,
    /// Maximum size of the cache of base states; 0B disables it; default: 10GiB
    #[arg(long, value_name = "SIZE")]
    cache_size: Option<Size>,
}

impl SizingArgs {
    pub fn is_given(&self) -> bool {
        *self != Self::default()
    }

    /// `after` has the faults that were asked for by name.
    pub(crate) fn apply(&self, spec: &mut TestSpec, after: &[Fault]) -> Result<()> {
        // The runs that time a catch-up need the user's data and disks too. Other runs only check, and are quicker without.
        let applies_to_runs = after.contains(&Fault::Lag) && self.downtime.is_none();
        if let Some(source) = &self.source {
            spec.data = (applies_to_runs && source.is_file()).then(|| source.clone());
        } else if spec.data.is_some() && self.state.is_some() {
            return Err(Failure::usage(
                "--state: the spec has `data`, which determines the state",
            ));
        }
        if applies_to_runs && (self.disk_bandwidth.is_some() || self.disk_latency.is_some()) {
            let speed = spec.disk_speed.get_or_insert_default();
            speed.bandwidth = self.disk_bandwidth.or(speed.bandwidth);
            speed.latency = self.disk_latency.or(speed.latency);
        }
        if let Some(size) = self.state {
            spec.prefill = size;
            spec.make_explicit(Adaptable::Prefill);
        }
        if let Some(rate) = self.write_rate {
            spec.background.get_or_insert_with(Background::default).rate = rate;
        }
        if let Some(size) = self.value_size {
            let load = spec.background.get_or_insert_with(Background::default);
            load.value = size;
            if load.keys == 0 && size.0 > crate::run::load::prefill::VALUE && self.source.is_none()
            {
                // Larger values in all keys would multiply the state.
                load.keys =
                    (self.state.unwrap_or(spec.prefill).0 / size.0 / LARGE_VALUES_DIVISOR).max(1);
            }
        }
        if let Some(source) = &self.source.clone().or(spec.data.clone()) {
            let resolved = source.canonicalize().usage_at(source)?;
            let bytes = testbed::files::bytes(&resolved).map_err(Failure::usage)?;
            if bytes == 0 {
                return Err(Failure::usage(format!(
                    "--from {}: it is empty",
                    source.display()
                )));
            }
            spec.prefill = Size(bytes);
            // A resume may start in another directory.
            spec.data = spec.data.take().and(Some(resolved));
            let load = spec.background.get_or_insert_with(Background::default);
            if load.keys == 0 {
                load.keys = (bytes / MAX_GROWTH_DIVISOR / load.value.0.max(1)).max(1);
            }
        }
        Ok(())
    }

    /// Returns the first flag that was given of those that change a crash trial.
    pub fn restart_flag(&self) -> Option<&'static str> {
        let flags = [
            ("--from", self.source.is_some()),
            ("--downtime", self.downtime.is_some()),
            ("--disk-bandwidth", self.disk_bandwidth.is_some()),
            ("--disk-latency", self.disk_latency.is_some()),
        ];
        flags
            .into_iter()
            .find_map(|(flag, is_given)| is_given.then_some(flag))
    }
}

/// Adds what these flags say to a new tuning.
pub fn complete(
    args: &TuneArgs,
    checked: &ValidatedTest,
    experiment: &mut Experiment,
    plan: &mut TunePlan,
) -> Result<()> {
    let (flags, spec) = (&args.sizing, &checked.spec);
    let is_lag = args.after.contains(&Fault::Lag);
    if flags.downtime.is_some() && !is_lag {
        return Err(Failure::usage("--downtime needs --after lag"));
    }
    if let Some(why) = crate::run::load::prefill::why_no_texts(spec, checked.system.as_ref()) {
        let load_flags = [
            ("--state", flags.state.is_some()),
            (
                "--prefill",
                args.deployment.prefill.is_some_and(|size| size.0 > 0),
            ),
            ("--write-rate", flags.write_rate.is_some()),
            ("--value-size", flags.value_size.is_some()),
        ];
        if let Some((flag, _)) = load_flags.iter().find(|(_, is_given)| *is_given) {
            return Err(Failure::usage(format!("{flag}: {why}")));
        }
        experiment.remarks.push(format!(
            "The store got no state and no background writes, because {why}."
        ));
    }
    if let Some(flag) = flags.restart_flag() {
        let has_restart = plan
            .faults
            .iter()
            .any(|fault| fault.hits_all() || *fault == Fault::Lag);
        let unmet = [
            (!has_restart).then_some("--after kill-all, power-loss or lag"),
            setup::crash_requirement(checked),
        ];
        if let Some(need) = unmet.into_iter().flatten().next() {
            return Err(Failure::usage(format!("{flag} needs {need}")));
        }
    }
    if let Some(downtime) = flags.downtime {
        plan.downtime_s = downtime.0.as_secs_f64();
        plan.is_isolated = false;
    }
    let cache = args.store.runs.join(CACHE);
    if plan.has_crashes && !fixes_prefill(args) {
        experiment.state_bytes = if args.quick {
            QUICK_STATE_BYTES
        } else if args.budget() < DEFAULT_TIME {
            DEFAULT_STATE_BYTES.1
        } else {
            DEFAULT_STATE_BYTES.0
        };
    }
    // One server does not replicate, so its costs say too little about a limit. The user's data may start only one.
    let limits_costs = experiment.targets.limits_costs();
    let needs_cluster = flags.shared_machine || limits_costs && flags.source.is_none();
    plan.is_isolated &= !needs_cluster || spec.nodes == 1;
    if let Some(source) = flags.source.as_ref().or(spec.data.as_ref()) {
        plan.source = Some(check_source(source, plan, args, checked)?);
    }
    plan.runs_have_source = spec.data.is_some();
    let speed = spec.disk_speed.unwrap_or_default();
    plan.disk_bytes_per_s = flags.disk_bandwidth.or(speed.bandwidth).map(|size| size.0);
    let latency = flags.disk_latency.or(speed.latency);
    plan.disk_latency_ms = latency.map(|time| time.0.as_secs_f64() * 1e3);
    plan.cache = std::path::absolute(&cache).usage_at(&cache)?;
    plan.max_cache_bytes = flags.cache_size.map_or(DEFAULT_CACHE_BYTES, |size| size.0);
    check_environment(plan, &session::choose_environment(checked)?.name)?;
    Ok(())
}

/// Rejects data that cannot be used, and returns their absolute path.
fn check_source(
    source: &Path,
    plan: &TunePlan,
    args: &TuneArgs,
    checked: &ValidatedTest,
) -> Result<PathBuf> {
    let refuse = |why: &str| {
        Err(Failure::usage(format!(
            "--from {}: {why}",
            source.display()
        )))
    };
    let (system, resolved) = (&checked.system, source.canonicalize().usage_at(source)?);
    let runs = std::path::absolute(&args.store.runs).usage_at(&args.store.runs)?;
    let existing = runs.ancestors().find_map(|path| path.canonicalize().ok());
    let Some(tunable) = system.tunable() else {
        return refuse(
            "it needs the section `tuning` in this store's description (docs/description.md)",
        );
    };
    if args
        .vary
        .iter()
        .chain(args.curves.iter().map(|(key, _)| key))
        .any(|key| tunable.is_part_of_state(key))
    {
        return refuse("a varied setting cannot change on existing data");
    }
    if !resolved.is_dir() {
        if let Err(why) = data::check_restorable(system.as_ref()) {
            return refuse(&format!("{why}; pass a data directory instead"));
        }
    } else if plan.is_remote {
        return refuse(
            "on other machines, a server could reach the peers that a data directory names; pass a backup file instead",
        );
    } else if !plan.is_isolated || args.after.contains(&Fault::Lag) {
        return refuse("a data directory starts only one server; pass a backup file instead");
    } else if existing.is_some_and(|path| path.starts_with(&resolved)) {
        return refuse("the tuning would be written into it; pass --runs with another directory");
    }
    Ok(resolved)
}

/// Rejects what the environment cannot do safely: limit the disks, or start a server on the user's data directory.
fn check_environment(plan: &TunePlan, environment: &str) -> Result<()> {
    let source = plan.source.as_deref();
    if source.is_some_and(Path::is_dir) && environment != "netns" {
        return Err(Failure::usage(
            "--from with a data directory needs --env netns, where the server cannot reach the peers that its data name",
        ));
    }
    if !plan.is_throttled() {
        return Ok(());
    }
    let why_unavailable = why_no_disks(environment);
    why_unavailable.map_or(Ok(()), |why_unavailable| {
        Err(Failure::usage(format!(
            "cannot limit the disks: {why_unavailable}. `shakedown doctor` shows what is missing"
        )))
    })
}

pub fn state(text: &str) -> std::result::Result<Size, String> {
    let size = Some(text::units::parse_size(text)?)
        .filter(|bytes| (MIN_STATE_BYTES..=MAX_STATE_BYTES).contains(bytes));
    size.map(Size)
        .ok_or_else(|| "expected a size from 1MiB to 1024TiB, such as 2GiB".to_owned())
}

pub fn value_size(text: &str) -> std::result::Result<Size, String> {
    let size =
        Some(text::units::parse_size(text)?).filter(|bytes| (1..=MAX_VALUE_BYTES).contains(bytes));
    size.map(Size)
        .ok_or_else(|| "expected a size from 1B to 1MiB, such as 4KiB".to_owned())
}

pub fn write_rate(text: &str) -> std::result::Result<u64, String> {
    let rate = text::units::parse_rate(text).ok();
    rate.filter(|rate| *rate > 0).ok_or_else(|| {
        "expected a whole number of writes per second, at least 1/s, such as 3000/s".to_owned()
    })
}

fn bandwidth(text: &str) -> std::result::Result<Size, String> {
    let size = Some(text::units::parse_size(
        text.strip_suffix("/s").unwrap_or(text),
    )?)
    .filter(|bytes| *bytes >= 1 << 20);
    size.map(Size)
        .ok_or_else(|| "expected at least 1MiB/s, such as 125MiB/s".to_owned())
}
