//! `shakedown compare SIDE...`: measures any number of stores, or settings of one, in the same rounds.

use super::Compare;
use crate::cli::commands::experiment::{finish, why_stopped};
use crate::cli::commands::tune::sizing;
use crate::exit::{self, Failure, Result};
use crate::experiment::compare::design;
use crate::experiment::compare::sides::{self, Common, SideSpec};
use crate::experiment::compare::trials::{self, Sides, SidesStore};
use crate::experiment::queue;
use crate::run::prepare::{self, ValidatedTest};
use crate::run::profile::Profile;
use crate::run::session::{self, Session};
use crate::run_store::remove_data_of_unfinished;
use crate::series::{self, descriptions};
use crate::spec::{Size, Span};
use clap::Args;
use itertools::Itertools;
use results::amounts::{pluralize, size};
use results::experiment::{Experiment, Fault, MIN_SAMPLES};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The faults of a comparison without `--after`.
const DEFAULT_FAULTS: [Fault; 6] = [
    Fault::KillLeader,
    Fault::PauseLeader,
    Fault::Partition,
    Fault::KillAll,
    Fault::Lag,
    Fault::PowerLoss,
];
const DEFAULT_STATE: Size = Size(8 << 20);
const DEFAULT_WRITE_RATE: u64 = 1_000;
const DEFAULT_VALUE_SIZE: Size = Size(256);
/// A run cannot load more than this.
const MAX_STATE: Size = Size(16 << 30);
/// Disk space of a server for each byte of the state: its log, its snapshot, and the next snapshot while that is written.
const COPIES: u64 = 3;
/// The estimate is rough, so only a budget below this share of it is refused.
const MIN_BUDGET_SHARE: f64 = 0.75;

#[derive(Debug, Default, PartialEq, Args)]
#[command(next_help_heading = "All sides")]
pub(super) struct SideFlags {
    /// Comma-separated faults: kill-leader, pause-leader, partition, kill-all, lag, power-loss, kill-follower; or none. Default: all but kill-follower. The speed is always measured
    #[arg(long, value_name = "FAULTS", value_delimiter = ',', value_parser = fault)]
    after: Vec<Fault>,
    /// Size of the data; default: 8MiB
    #[arg(long, value_name = "SIZE", value_parser = state)]
    state: Option<Size>,
    /// The rate at which latency and CPU are compared; default: 1000/s
    #[arg(long, value_name = "RATE", value_parser = sizing::write_rate)]
    write_rate: Option<u64>,
    /// Size of the values of the loads for speed; default: 256B
    #[arg(long, value_name = "SIZE", value_parser = sizing::value_size)]
    value_size: Option<Size>,
    /// A setting for every side that has it; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    /// The values of the settings that are not given; default: stock
    #[arg(long)]
    profile: Option<Profile>,
    /// Number of nodes; default: 3
    #[arg(long)]
    nodes: Option<usize>,
    /// Environment: auto, netns, loopback, ssh or vagrant
    #[arg(long)]
    env: Option<String>,
    /// For ssh, the file that lists the machines; for vagrant, the directory of the Vagrantfile
    #[arg(long, visible_alias = "hosts", value_name = "PATH")]
    inventory: Option<PathBuf>,
    /// Print what would be measured and how long it takes, and exit
    #[arg(long)]
    plan: bool,
}

impl SideFlags {
    pub fn is_given(&self) -> bool {
        *self != Self::default()
    }

    fn faults(&self) -> Vec<Fault> {
        let listed: &[Fault] = if self.after.is_empty() {
            &DEFAULT_FAULTS
        } else {
            &self.after
        };
        let is_wanted = |fault: &Fault| listed.contains(fault) || *fault == Fault::Control;
        Fault::all_with_control().filter(is_wanted).collect()
    }

    fn common(&self) -> Common<'_> {
        Common {
            settings: &self.settings,
            profile: self.profile.unwrap_or(Profile::Stock),
            env: self.env.as_deref(),
            inventory: self.inventory.as_deref(),
            nodes: self.nodes,
            state: self.state.unwrap_or(DEFAULT_STATE),
            write_rate: self.write_rate.unwrap_or(DEFAULT_WRITE_RATE),
            value_size: self.value_size.unwrap_or(DEFAULT_VALUE_SIZE),
        }
    }
}

fn state(text: &str) -> std::result::Result<Size, String> {
    let size = sizing::state(text)
        .ok()
        .filter(|size| size.0 <= MAX_STATE.0);
    size.ok_or_else(|| format!("expected a size from 1MiB to {MAX_STATE}, because every trial loads all of it. `shakedown tune` predicts the recovery of a larger state"))
}

fn fault(name: &str) -> std::result::Result<Fault, String> {
    if name.trim() == "none" {
        return Ok(Fault::Control);
    }
    name.parse()
        .map_err(|expected| format!("{expected}; or none"))
}

pub(super) fn begin(args: &Compare) -> Result<u8> {
    refuse_flags_of_two_sides(args)?;
    if let Some((directory, other)) = args
        .paths
        .iter()
        .find(|path| path.is_dir())
        .zip(args.paths.iter().find(|path| !path.is_dir()))
    {
        let [directory, other] = [directory, other].map(|path| path.display());
        return Err(Failure::usage(format!(
            "{other}: neither a run directory nor a directory that contains runs, which {directory} is taken for. If you mean a store of that name, write `{directory}:`"
        )));
    }
    prepare::set_planning(args.sides.plan);
    let arguments = Vec::from_iter(
        args.paths
            .iter()
            .map(|path| path.to_string_lossy().into_owned()),
    );
    let sides = Sides {
        sides: sides::resolve(&arguments, &args.sides.common())?,
        fills_budget: args.repeats.is_none(),
    };
    let first = first_working(&sides.sides)?;
    let rounds = args.repeats.unwrap_or(MIN_SAMPLES);
    let mut experiment = design::experiment(
        &sides.sides,
        &args.sides.faults(),
        &args.sides.after,
        rounds,
        &session::choose_environment(&first)?.name,
    )?;
    experiment.budget_s = args.time.map(|time| time.0.as_secs_f64());
    let mut plan = plan(&experiment, rounds, args.sides.plan)?;
    plan.push(plan_disk_space(
        &sides.sides,
        &args.store.runs,
        args.sides.plan,
    )?);
    if args.sides.plan {
        crate::cli::commands::preview_session(&first, args.output)?;
        args.output.print(&experiment, || {
            plan.iter()
                .for_each(|line| crate::cli::commands::print_escaped(format_args!("{line}")))
        })?;
        return Ok(exit::VALID);
    }
    session::with_session(&first, args.output.quiet, async |session| {
        experiment.seed = args.seed.unwrap_or_else(prepare::fresh_seed);
        let stores = experiment
            .variants
            .iter()
            .filter_map(|variant| variant.side.as_ref())
            .filter(|side| side.error.is_none());
        let name = stores
            .map(|side| side.system.trim_start_matches('.'))
            .unique()
            .take(4)
            .join("-");
        let new = series::new_dir(&args.store.runs, "compare", &name, experiment.seed, None)?;
        let directory = new.path;
        experiment.resume = new.resume;
        descriptions::pin(&directory, sides.specs())?;
        experiment.write(&directory)?;
        // This comes last, because it marks the directory as a comparison.
        SidesStore::at(&directory).write_header(&sides)?;
        session.progress().note(&plan.join("\n"));
        execute(args, session, &sides, &directory, experiment).await
    })
}

pub(super) fn resume(args: &Compare, directory: &Path) -> Result<u8> {
    refuse_flags_of_two_sides(args)?;
    if args.sides.is_given() || args.seed.is_some() {
        return Err(Failure::usage(format!(
            "{} has already started: only --for and --repeats can change",
            directory.display()
        )));
    }
    let store = SidesStore::at(directory);
    let mut sides = store.header().map_err(Failure::usage)?;
    session::with_session(
        &first_working(&sides.sides)?,
        args.output.quiet,
        async |session| {
            let _lock = series::lock(directory)?;
            let mut experiment = Experiment::read(directory).map_err(Failure::usage)?;
            if let Some(rounds) = args.repeats {
                experiment
                    .cells
                    .iter_mut()
                    .for_each(|cell| cell.wanted = rounds);
                (experiment.budget_s, sides.fills_budget) = (None, false);
                experiment.extra_rounds = 0;
            }
            if let Some(more) = args.time {
                experiment.budget_s = Some(experiment.spent_s() + more.0.as_secs_f64());
                sides.fills_budget = args.repeats.is_none();
            }
            if args.time.is_some() || !queue::due(&experiment).is_empty() {
                for side in 0..sides.sides.len() {
                    sides.check_program(side, directory, &experiment)?;
                }
                descriptions::pin(directory, sides.specs())?;
            }
            experiment.write(directory)?;
            store.write_header(&sides)?;
            remove_data_of_unfinished(directory)?;
            execute(args, session, &sides, directory, experiment).await
        },
    )
}

fn refuse_flags_of_two_sides(args: &Compare) -> Result<()> {
    let flags = [
        (
            args.names.is_some(),
            "--names",
            "name a side as in etcd:name=mine",
        ),
        (
            args.allow_different,
            "--allow-different",
            "the sides always get the same load",
        ),
        (
            args.fail_on_regression,
            "--fail-on-regression",
            "no side is the base",
        ),
    ];
    match flags.into_iter().find(|(is_given, ..)| *is_given) {
        Some((_, flag, why)) => Err(Failure::usage(format!(
            "{flag} is for directories of runs and for --ab; with stores as arguments, {why}"
        ))),
        None => Ok(()),
    }
}

/// Returns the side that determines the environment.
fn first_working(sides: &[SideSpec]) -> Result<ValidatedTest> {
    let first = sides.iter().find(|side| side.error.is_none());
    first
        .ok_or_else(|| Failure::usage("no side can run on this machine"))?
        .validate()
}

/// Returns the lines that announce a comparison. Refuses a budget that is far too small, unless nothing is going to run.
fn plan(experiment: &Experiment, rounds: u32, is_only_plan: bool) -> Result<Vec<String>> {
    let mut lines = Vec::new();
    for (position, variant) in experiment.variants.iter().enumerate() {
        let (name, side) = (&variant.name, variant.side.clone().unwrap_or_default());
        let cells = experiment
            .cells
            .iter()
            .filter(|cell| cell.variant == position);
        let faults = cells.map(|cell| cell.fault.title()).join(", ");
        lines.push(side.error.map_or(format!("{name}: {faults}"), |error| {
            format!("{name} cannot run, and its column will be empty: {error}")
        }));
        lines.extend(
            side.unavailable
                .iter()
                .map(|(fault, why)| format!("  without {}: {why}", fault.title())),
        );
    }
    let needed_s = queue::remaining_s(experiment);
    let needed = Span(Duration::from_secs((needed_s / 60.0).ceil() as u64 * 60));
    let estimate = format!("about {needed} for {}", pluralize(rounds as usize, "round"));
    let Some(budget_s) = experiment.budget_s.filter(|budget_s| *budget_s < needed_s) else {
        lines.push(format!("This takes {estimate}."));
        return Ok(lines);
    };
    let budget = Span(Duration::from_secs_f64(budget_s));
    if budget_s < MIN_BUDGET_SHARE * needed_s && !is_only_plan {
        return Err(Failure::usage(format!(
            "--for {budget} is too short: this comparison needs {estimate}. Give it more time, or choose fewer faults with --after. With fewer than {MIN_SAMPLES} --repeats, no side is ranked"
        )));
    }
    lines.push(format!(
        "--for {budget} may be too short: this comparison needs {estimate}."
    ));
    Ok(lines)
}

/// Returns the line on the disk space that a comparison needs. Refuses one that does not fit, unless nothing is going to run.
fn plan_disk_space(sides: &[SideSpec], runs: &Path, is_only_plan: bool) -> Result<String> {
    let specs = || {
        sides
            .iter()
            .filter(|side| side.error.is_none())
            .map(|side| &side.spec)
    };
    let server_bytes = COPIES * specs().map(|spec| spec.prefill.0).max().unwrap_or(0);
    if prepare::requested_environment_kind(&sides[0].spec)?.is_remote() {
        return Ok(format!(
            "It needs about {} of disk space on each machine.",
            size(server_bytes)
        ));
    }
    // Only one cluster exists at a time.
    let needed_bytes = server_bytes * specs().map(|spec| spec.nodes as u64).max().unwrap_or(0);
    let needs = format!("needs about {} of disk space", size(needed_bytes));
    let runs = std::path::absolute(runs)?;
    let disk = runs
        .ancestors()
        .find_map(|path| nix::sys::statvfs::statvfs(path).ok());
    // Some file systems report no size at all.
    let free_bytes = disk
        .filter(|disk| disk.blocks() > 0)
        .map(|disk| disk.blocks_available() * disk.fragment_size());
    match free_bytes.filter(|free| *free < needed_bytes).map(size) {
        None => Ok(format!("It {needs}.")),
        Some(free) if is_only_plan => Ok(format!("It {needs}, but only {free} is free.")),
        Some(free) => Err(Failure::usage(format!(
            "this comparison {needs}, but only {free} is free. Free some space, pass --runs with a directory on a larger disk, or reduce --state"
        ))),
    }
}

async fn execute(
    args: &Compare,
    session: &Session,
    sides: &Sides,
    directory: &Path,
    mut experiment: Experiment,
) -> Result<u8> {
    session
        .progress()
        .note(&format!("if this is interrupted: {}", experiment.resume));
    let ran = sides.run(session, directory, &mut experiment).await;
    session.progress().finish();
    let reports = trials::reports(directory, experiment, why_stopped(session, &ran));
    finish(ran, reports, (args.output, &args.pages))
}
