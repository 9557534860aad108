//! `shakedown test`.

use crate::exit::{Failure, Result, VALID, code_of};
use crate::flags::{CheckLimits, Deployment, Output, Pages, RunsFolder, override_with};
use crate::run::{prepare, session};
use crate::spec::{Span, Spec};
use checker::Validity;
use clap::Args;
use std::path::PathBuf;

#[derive(Debug, Args)]
pub struct Test {
    /// YAML file with settings; flags override it
    pub spec: Option<PathBuf>,
    /// Folder name below the run store
    #[arg(long)]
    pub name: Option<String>,
    #[command(flatten)]
    pub deployment: Deployment,
    /// Workloads, separated by commas, with options: bank:accounts=4 (see `shakedown list`)
    #[arg(long, value_delimiter = ',')]
    pub workload: Option<Vec<String>>,
    /// Kinds of fault, separated by commas; `none` breaks nothing
    #[arg(long, value_delimiter = ',')]
    pub nemesis: Option<Vec<String>>,
    /// Draw up to so many faults that are in force at a time
    #[arg(long, value_name = "N")]
    pub overlap: Option<usize>,
    /// Length of the main phase, for example 60s
    #[arg(long)]
    pub time: Option<Span>,
    /// Make faults and the pauses between them so many times as long, for stores that are slow to notice them
    #[arg(long, value_name = "TIMES")]
    pub stretch: Option<u32>,
    /// Operations per second to aim at
    #[arg(long)]
    pub rate: Option<u64>,
    /// Number of history clients
    #[arg(long)]
    pub clients: Option<usize>,
    /// Operations that must have succeeded: with fewer the run is unknown
    #[arg(long)]
    pub min_ops: Option<u64>,
    /// Limit of one operation
    #[arg(long)]
    pub deadline: Option<Span>,
    /// Time without faults before the final reads
    #[arg(long)]
    pub quiet_period: Option<Span>,
    /// Fixes operations, keys and the plan of faults; printed and stored in any case
    #[arg(long)]
    pub seed: Option<u64>,
    /// Run so many times, with seeds counting up
    #[arg(long, default_value_t = 1)]
    pub count: u32,
    /// End the load at the first violation: some are found while it goes on
    #[arg(long)]
    pub fail_fast: bool,
    /// Do the store's upkeep, such as compaction, before and during the load
    #[arg(long)]
    pub upkeep: bool,
    /// Change the servers to the release in this folder one by one under load, and back
    #[arg(long, value_name = "DIR")]
    pub upgrade_to: Option<PathBuf>,
    /// With --upgrade-to: don't go back to the old release
    #[arg(long)]
    pub upgrade_once: bool,
    /// Print the plan of faults and end
    #[arg(long)]
    pub plan: bool,
    /// Program of the system; default: the strata that this program carries
    #[arg(long, value_name = "PATH", env = "STRATA_BIN")]
    pub binary: Option<PathBuf>,
    #[command(flatten)]
    pub limits: CheckLimits,
    #[command(flatten)]
    pub store: RunsFolder,
    #[command(flatten)]
    pub pages: Pages,
    #[command(flatten)]
    pub output: Output,
}

impl Test {
    /// The spec file, or the default, with the flags applied.
    pub fn resolve(&self) -> Result<Spec> {
        let mut spec = match &self.spec {
            Some(path) => Spec::read(path)?,
            None => Spec::default().with_defaults_of(self.deployment.system.as_deref())?,
        };
        override_with(&mut spec.name, &self.name);
        self.deployment.apply(&mut spec)?;
        override_with(&mut spec.time, &self.time);
        override_with(&mut spec.rate, &self.rate);
        override_with(&mut spec.clients, &self.clients);
        override_with(&mut spec.min_ops, &self.min_ops);
        override_with(&mut spec.deadline, &self.deadline);
        override_with(&mut spec.quiet, &self.quiet_period);
        override_with(&mut spec.workloads, &self.workload);
        override_with(&mut spec.check_time, &self.limits.check_time);
        override_with(&mut spec.check_memory, &self.limits.check_memory);
        if let Some(kinds) = &self.nemesis {
            spec.nemesis = kinds
                .iter()
                .filter(|kind| *kind != "none")
                .cloned()
                .collect();
        }
        spec.overlap = self.overlap.or(spec.overlap);
        spec.seed = self.seed.or(spec.seed);
        spec.stretch = self.stretch.or(spec.stretch);
        spec.fail_fast |= self.fail_fast;
        spec.upkeep = self.upkeep.then_some(true).or(spec.upkeep);
        spec.upgrade_to = self.upgrade_to.clone().or(spec.upgrade_to);
        spec.upgrade_once |= self.upgrade_once;
        if self.count == 0 {
            return Err(Failure::usage("--count 0: at least one run is needed"));
        }
        spec.validate()
            .map_err(|failure| self.placed(failure, Spec::validate))?;
        Ok(spec)
    }

    /// Adds its place in the spec file to an error that the file has by itself, without the flags.
    fn placed(&self, failure: Failure, check: impl Fn(&Spec) -> Result<()>) -> Failure {
        let Some(path) = &self.spec else {
            return failure;
        };
        let problem = failure.to_string();
        match Spec::read(path).and_then(|spec| check(&spec)) {
            Err(alone) if alone.to_string() == problem => crate::spec::placed(path, &problem),
            _ => failure,
        }
    }
}

pub fn run(args: &Test) -> Result<u8> {
    let spec = args.resolve()?;
    let check = |spec: &Spec| prepare::check(spec.clone(), args.binary.clone());
    let checked =
        check(&spec).map_err(|failure| args.placed(failure, |spec| check(spec).map(drop)))?;
    let tell_differences = || {
        if let Some(path) = &args.spec {
            checked.tell_differences(path);
        }
    };
    let first_seed = spec.seed.unwrap_or_else(prepare::fresh_seed);
    let seeds = (0..args.count).map(|number| first_seed.wrapping_add(number.into()));
    if args.plan {
        tell_differences();
        session::choose(&checked)?;
        for seed in seeds {
            let plan =
                prepare::plan_for(&checked.spec, &checked.kinds, seed, checked.system.as_ref())?;
            args.output.print_line(&plan, || print!("{plan}"))?;
        }
        return Ok(VALID);
    }
    session::within(&checked, args.output.quiet, async |session| {
        tell_differences();
        let mut worst = Validity::Valid;
        for seed in seeds {
            let judged = session
                .run(spec.clone(), seed, args.binary.clone(), &args.store.runs)
                .await?;
            session.progress().finish();
            super::tell_run(&judged, args.output, &args.pages)?;
            worst = worst.max(judged.results.valid);
            if session.interrupt().happened() {
                break;
            }
        }
        Ok(code_of(worst))
    })
}

#[cfg(test)]
mod tests {
    use crate::cli::{Cli, Command};
    use clap::Parser as _;

    #[test]
    fn flags_override_the_spec() {
        let cli = Cli::try_parse_from([
            "shakedown",
            "test",
            "--nemesis",
            "none",
            "--time",
            "5s",
            "--seed",
            "7",
        ]);
        let Ok(Cli {
            command: Command::Test(test),
        }) = cli
        else {
            panic!("{cli:?}")
        };
        let spec = test.resolve().unwrap();
        assert!(spec.nemesis.is_empty());
        assert_eq!((spec.time.to_string().as_str(), spec.seed), ("5s", Some(7)));
    }
}
