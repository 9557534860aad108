//! `shakedown test`: builds a spec from a file and flags, and runs it.

use crate::cli::flags::{
    CheckLimits, Deployment, LoadFlags, Output, ReportFiles, RunsDir, filesystem_parser, heading,
    override_with,
};
use crate::exit::{Failure, Result, VALID, unless_violated};
use crate::run::{prepare, session};
use crate::spec::{Span, TestSpec};
use clap::Args;
use itertools::Itertools;
use results::conclusion::{Conclusion, Outcome, Status, Subject};
use std::path::PathBuf;
use testbed::disk::Filesystem;

#[derive(Debug, Args)]
pub struct Test {
    /// YAML file with settings; flags override it
    pub spec: Option<PathBuf>,
    /// Name of the test, and of its subdirectory in the runs directory
    #[arg(long)]
    pub name: Option<String>,
    #[command(flatten)]
    pub deployment: Deployment,
    /// The values of the settings that are not given; default: test
    #[arg(long, help_heading = heading::SYSTEM)]
    pub(crate) profile: Option<crate::run::profile::Profile>,
    /// Comma-separated workloads with options, for example bank:accounts=4 (see `shakedown list workloads`)
    #[arg(long, value_delimiter = ',', help_heading = heading::LOAD)]
    pub workload: Option<Vec<String>>,
    /// Comma-separated kinds of fault (see `shakedown list faults`), or the name or file of one scenario to repeat; `none` injects no faults
    #[arg(long, visible_alias = "scenario", value_delimiter = ',', help_heading = heading::FAULTS)]
    pub nemesis: Option<Vec<String>>,
    /// Maximum number of random faults that are active at the same time
    #[arg(long, value_name = "N", help_heading = heading::FAULTS)]
    pub overlap: Option<usize>,
    /// Length of the main phase
    #[arg(long, visible_alias = "for", help_heading = heading::LOAD)]
    pub time: Option<Span>,
    /// Multiply the durations of faults and pauses by this factor, for stores that detect failures slowly
    #[arg(long, value_name = "FACTOR", help_heading = heading::FAULTS)]
    pub fault_time_scale: Option<u32>,
    /// Target rate, in operations per second, for example 500/s
    #[arg(long, value_parser = text::units::parse_rate, help_heading = heading::LOAD)]
    pub rate: Option<u64>,
    /// Number of clients
    #[arg(long, help_heading = heading::LOAD)]
    pub clients: Option<usize>,
    /// Minimum number of successful operations; with fewer, the verdict is unknown
    #[arg(long, value_parser = text::units::parse_count, help_heading = heading::CHECKING)]
    pub min_ops: Option<u64>,
    /// Timeout of each operation
    #[arg(long, help_heading = heading::LOAD)]
    pub deadline: Option<Span>,
    /// Time without faults before the final reads
    #[arg(long, help_heading = heading::LOAD)]
    pub quiet_period: Option<Span>,
    /// Random seed for operations, keys and faults; it is always printed and stored
    #[arg(long)]
    pub seed: Option<u64>,
    /// Number of runs, with consecutive seeds; with several, --html and --markdown write FILE-SEED for each
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub repeats: u32,
    /// Stop the load as soon as a violation is detected during the run
    #[arg(long, help_heading = heading::CHECKING)]
    pub fail_fast: bool,
    /// Run the store's maintenance tasks, such as compaction, before and during the load
    #[arg(long, help_heading = heading::LOAD)]
    pub maintenance: bool,
    /// Do a rolling upgrade under load to the release in this directory, and roll it back
    #[arg(long, value_name = "DIR", help_heading = heading::FAULTS)]
    pub upgrade_to: Option<PathBuf>,
    /// With --upgrade-to: do not roll back to the old release
    #[arg(long, help_heading = heading::FAULTS)]
    pub upgrade_once: bool,
    /// Which creates, renames and unlinks a power loss undoes: none, those that ext4 and xfs can lose, or all that no
    /// directory sync protects [default: ordered]
    #[arg(long, value_name = "LEVEL", value_parser = filesystem_parser(), help_heading = heading::FAULTS)]
    filesystem: Option<Filesystem>,
    /// Print the fault plan and exit
    #[arg(long)]
    pub plan: bool,
    /// Server program; default: the built-in strata
    #[arg(long, value_name = "PATH", env = "STRATA_BIN", help_heading = heading::SYSTEM)]
    pub binary: Option<PathBuf>,
    #[command(flatten)]
    pub limits: CheckLimits,
    #[command(flatten)]
    pub store: RunsDir,
    #[command(flatten)]
    pub pages: ReportFiles,
    #[command(flatten)]
    pub output: Output,
}

impl Test {
    /// Returns the spec from the file, or the default spec, with the flags applied.
    pub(crate) fn to_spec(&self) -> Result<TestSpec> {
        let mut spec = self
            .deployment
            .resolve(self.spec.as_deref(), TestSpec::default())?;
        override_with(&mut spec.name, &self.name);
        override_with(&mut spec.time, &self.time);
        override_with(&mut spec.min_ops, &self.min_ops);
        override_with(&mut spec.quiet_period, &self.quiet_period);
        let load = LoadFlags {
            workloads: &self.workload,
            rate: self.rate,
            clients: self.clients,
            deadline: self.deadline,
        };
        load.apply_to(&mut spec);
        self.limits.apply_to(&mut spec, "--time");
        if let Some(names) = &self.nemesis {
            spec.set_nemesis(names);
        }
        spec.overlap = self.overlap.or(spec.overlap);
        spec.seed = self.seed.or(spec.seed);
        spec.fault_time_scale = self.fault_time_scale.or(spec.fault_time_scale);
        spec.filesystem = self.filesystem.or(spec.filesystem);
        spec.fail_fast |= self.fail_fast;
        spec.maintenance = self.maintenance.then_some(true).or(spec.maintenance);
        spec.upgrade_to = self.upgrade_to.clone().or(spec.upgrade_to);
        spec.upgrade_once |= self.upgrade_once;
        if self.repeats == 0 {
            return Err(Failure::usage("--repeats 0: at least one run is needed"));
        }
        spec.validate()
            .map_err(|failure| self.with_location(failure, TestSpec::validate))?;
        if let Some(profile) = self.profile {
            profile.apply_to(&mut spec, self.binary.clone())?;
        }
        Ok(spec)
    }

    /// Adds the location in the spec file to an error, if the file causes the same error without the flags.
    fn with_location(&self, failure: Failure, check: impl Fn(&TestSpec) -> Result<()>) -> Failure {
        let Some(path) = &self.spec else {
            return failure;
        };
        let problem = failure.to_string();
        match TestSpec::read(path).and_then(|spec| check(&spec)) {
            Err(file_failure) if file_failure.to_string() == problem => {
                crate::spec::with_location(path, &problem)
            }
            _ => failure,
        }
    }
}

/// Drops the faults at the end of a schedule that would begin after the test, and returns a note that says so. If none
/// would remain, or a load rule refers to one of them, the schedule is left as it is, and refused later.
fn shorten_schedule(spec: &mut TestSpec) -> Option<String> {
    let end_ms = spec.time.0.as_millis() as u64;
    let all = spec.schedule.len();
    let kept = 1 + (spec.schedule.iter()).rposition(|fault| fault.start_ms < end_ms)?;
    let mut shortened = spec.clone();
    shortened.schedule.truncate(kept);
    if kept == all || shortened.validate().is_err() {
        return None;
    }
    *spec = shortened;
    Some(format!(
        "--time {}: only {kept} of the schedule's {all} faults fit",
        spec.time
    ))
}

pub fn run(args: &Test) -> Result<u8> {
    crate::run::prepare::set_planning(args.plan);
    args.pages.check()?;
    let mut spec = args.to_spec()?;
    let shortened = args.time.and_then(|_| shorten_schedule(&mut spec));
    let check = |spec: &TestSpec| prepare::validate(spec.clone(), args.binary.clone());
    let checked = check(&spec)
        .map_err(|failure| args.with_location(failure, |spec| check(spec).map(drop)))?;
    // Entering a namespace starts this program again, so nothing is printed before that.
    let report_differences = || {
        if let Some(note) = &shortened {
            eprintln!("{note}");
        }
        if let Some(path) = &args.spec {
            checked.print_differences(path);
        }
    };
    let first_seed = spec.seed.unwrap_or_else(prepare::fresh_seed);
    let seeds = (0..args.repeats).map(|number| first_seed.wrapping_add(number.into()));
    if args.plan {
        report_differences();
        crate::cli::commands::preview_session(&checked, args.output)?;
        if let Some(scenario) = checked.scenario() {
            let text = scenario.to_yaml();
            let steps: serde_yaml::Value = serde_yaml::from_str(&text)?;
            args.output
                .print_line(&steps, || print!("{}", text::shown::lines(&text)))?;
            return Ok(VALID);
        }
        for seed in seeds {
            let plan =
                prepare::plan_for(&checked.spec, &checked.kinds, seed, checked.system.as_ref())?;
            args.output.print_line(&plan, || print!("{plan}"))?;
        }
        return Ok(VALID);
    }
    session::with_session(&checked, args.output.quiet, async |session| {
        report_differences();
        let mut conclusion = Conclusion::default();
        let mut failure = None;
        for seed in seeds {
            let name = format!("with seed {seed}");
            if failure.is_some() || session.interrupt().happened() {
                conclusion.add(Subject::Run, name, Outcome::NotJudged, "it did not run");
                continue;
            }
            let executed = session
                .execute(spec.clone(), seed, args.binary.clone(), &args.store.runs)
                .await;
            session.progress().finish();
            let printed = executed.and_then(|mut run| {
                if run.results.is_wrong_before_faults && std::path::Path::new(&spec.system).is_file() {
                    let system = text::shell::quoted(&spec.system);
                    let advice = format!(
                        "No fault had been injected yet, so the description may misread the responses. If you have not done so, check it: \
                         shakedown system try {system}"
                    );
                    run.report.conclusions.insert(1, advice.into());
                }
                let results = &run.results;
                conclusion.add(Subject::Run, name, results.valid.into(), &results.reason);
                let pages = if args.repeats > 1 {
                    args.pages.with_seed(seed)
                } else {
                    args.pages.clone()
                };
                super::print_run_result(&run, args.output, &pages)
            });
            failure = printed.err();
        }
        let status = conclusion.status();
        if let Some(failure) = failure {
            return unless_violated(Err(failure), || status == Status::Invalid);
        }
        if args.repeats > 1 && !args.output.json {
            println!("\n{}", sum_up(&conclusion));
        }
        Ok(status.exit_code())
    })
}

/// Returns the last line of a test with several runs.
fn sum_up(conclusion: &Conclusion) -> String {
    let outcomes = [Outcome::Violated, Outcome::NotJudged, Outcome::Passed];
    let counts = outcomes.map(|outcome| (conclusion.with_outcome(outcome).count(), outcome));
    let counts = counts.iter().filter(|(count, _)| *count > 0);
    format!(
        "{}: of {} runs, {}",
        conclusion.status().to_string().to_uppercase(),
        conclusion.items.len(),
        counts
            .map(|(count, outcome)| format!("{count} {outcome}"))
            .join(", ")
    )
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
        let spec = test.to_spec().unwrap();
        assert!(spec.nemesis.is_empty());
        assert_eq!((spec.time.to_string().as_str(), spec.seed), ("5s", Some(7)));
    }
}
