//! `shakedown gc`: removes old runs according to retention rules.

use crate::cli::flags::{Output, RunsDir};
use crate::exit::{self, Failure, Result};
use crate::run_store::gc::survey::Claim;
use crate::run_store::gc::{Decision, Rules, StoredRun, decide, removal, survey};
use crate::spec::Size;
use crate::suite;
use clap::{Args, ValueEnum};
use results::amounts::size;
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Debug, Args)]
pub struct Gc {
    /// Keep the newest N runs of each name
    #[arg(long, value_name = "N", help_heading = "Retention")]
    pub keep_last: Option<usize>,
    /// Keep runs that are younger than this
    #[arg(long, value_name = "DAYS", value_parser = clap::value_parser!(u32).range(0..=36_500), help_heading = "Retention")]
    pub keep_days: Option<u32>,
    /// Remove only the oldest unprotected runs, until all runs fit in this size, for example 20GiB
    #[arg(long, value_name = "SIZE", help_heading = "Retention")]
    pub max_bytes: Option<Size>,
    /// Also remove these runs, which are protected by default; may be repeated
    #[arg(long, value_name = "WHAT", help_heading = "Retention")]
    pub also: Vec<Also>,
    /// Delete the runs; without this flag, only list them
    #[arg(long)]
    pub delete: bool,
    #[command(flatten)]
    pub store: RunsDir,
    #[command(flatten)]
    pub output: Output,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Also {
    /// Runs that are invalid, did not pass in their suite, or are in a suite's corpus of failing seeds
    Failures,
    Suites,
    /// Runs of sweeps, tunings and explorations
    Sweeps,
}

impl Also {
    fn claims(self) -> &'static [Claim] {
        match self {
            Also::Failures => &[Claim::Failed, Claim::Unchecked, Claim::Corpus],
            Also::Suites => &[Claim::Suite],
            Also::Sweeps => &[Claim::Sweep],
        }
    }
}

pub fn run(args: &Gc) -> Result<u8> {
    let rules = rules(args)?;
    let found = survey(&args.store.runs)?;
    let mut decisions = decide(&found, &rules);
    let mut failures = Vec::new();
    if args.delete {
        for (run, decision) in found.iter().zip(&mut decisions) {
            if !decision.goes {
                continue;
            }
            match removal::remove(run) {
                Ok(true) => {}
                Ok(false) => {
                    decision.goes = false;
                    decision.because = Claim::GoingOn.to_string();
                }
                Err(failure) => {
                    decision.goes = false;
                    decision.because = format!("it could not be removed: {failure}");
                    failures.push(failure);
                }
            }
        }
        let removed = found
            .iter()
            .zip(&decisions)
            .filter(|(_, decision)| decision.goes);
        failures
            .extend(suite::refresh_after_removal(removed.map(|(run, _)| run.path.as_path())).err());
    }
    let document = document(args, &found, &decisions);
    args.output
        .print(&document, || print(args, &found, &decisions))?;
    match failures.into_iter().next() {
        Some(failure) => Err(failure),
        None => Ok(exit::VALID),
    }
}

fn rules(args: &Gc) -> Result<Rules> {
    if args.keep_last.is_none() && args.keep_days.is_none() && args.max_bytes.is_none() {
        return Err(Failure::usage(
            "specify which runs to keep: --keep-last, --keep-days or --max-bytes",
        ));
    }
    let waived = args.also.iter().flat_map(|also| also.claims());
    let days = |days| Duration::from_secs(u64::from(days) * 86_400);
    Ok(Rules {
        last: args.keep_last,
        younger: args.keep_days.map(days),
        bytes: args.max_bytes.map(|size| size.0),
        waived: waived.copied().collect(),
    })
}

fn print(args: &Gc, found: &[StoredRun], decisions: &[Decision]) {
    let (mut removed, mut retained) = ((0, 0), (0, 0));
    let mut reasons: BTreeMap<&str, usize> = BTreeMap::new();
    for (run, decision) in found.iter().zip(decisions) {
        let sum = if decision.goes {
            let what = if run.empty { "  (contains no run)" } else { "" };
            let (bytes, path) = (size(run.bytes), run.path.display());
            super::print_escaped(format_args!("{bytes:>10}  {path}{what}"));
            &mut removed
        } else {
            *reasons.entry(&decision.because).or_default() += 1;
            &mut retained
        };
        *sum = (sum.0 + 1, sum.1 + run.bytes);
    }
    let verb = if args.delete {
        "removed"
    } else {
        "would remove"
    };
    println!("{verb} {}, {}", runs(removed.0), size(removed.1));
    println!("keeps {}, {}", runs(retained.0), size(retained.1));
    for (reason, count) in reasons {
        let waives_claim = |also: &&Also| {
            also.claims()
                .iter()
                .any(|claim| claim.to_string() == reason)
        };
        let flag = Also::value_variants()
            .iter()
            .find(waives_claim)
            .and_then(Also::to_possible_value);
        let flag = flag.map(|flag| format!(" (unless --also {})", flag.get_name()));
        println!("{count:>10}  {reason}{}", flag.unwrap_or_default());
    }
    if let Some(limit) = args.max_bytes.filter(|limit| retained.1 > limit.0) {
        println!("the kept runs exceed {limit}; use --also to remove protected runs");
    }
    if !args.delete && removed.0 > 0 {
        println!("nothing was deleted; add --delete to remove them");
    }
}

fn document(args: &Gc, found: &[StoredRun], decisions: &[Decision]) -> serde_json::Value {
    let runs = found.iter().zip(decisions).map(|(run, decision)| {
        serde_json::json!({
            "run": run.path, "name": run.group, "bytes": run.bytes, "holds_run": !run.empty,
            "age_s": run.age.as_secs(), "goes": decision.goes, "because": decision.because,
        })
    });
    serde_json::json!({"deleted": args.delete, "runs": Vec::from_iter(runs)})
}

fn runs(count: usize) -> String {
    format!("{count} run{}", if count == 1 { "" } else { "s" })
}
