//! `shakedown explore`.

use crate::cli::flags::{
    CheckLimits, Deployment, LoadFlags, Output, ReportFiles, RunsDir, filesystem_parser,
    override_with,
};
use crate::exit::{At as _, Failure, Result, VALID, unless_violated};
use crate::explore::known::file::KnownFindings;
use crate::explore::{self, library};
use crate::run::prepare::{self, ValidatedTest};
use crate::run::session::{self, Session};
use crate::run_store::remove_data_of_unfinished;
use crate::series::part::Part;
use crate::series::{can_continue_with, descriptions, lock, new_dir};
use crate::spec::{Adaptable, Span, TestSpec};
use clap::Args;
use nemesis::scenario::Scenario;
use results::dir_lock::DirLock;
use results::explore::Store;
use std::path::{Path, PathBuf};
use std::time::Duration;
use testbed::disk::Filesystem;

const DEFAULT_TIME: Duration = Duration::from_secs(600);
const MAX_TIME_TO_COVER: Duration = Duration::from_secs(7 * 86_400);

#[derive(Debug, Args)]
pub struct Explore {
    /// YAML file with settings, which flags override; with --resume, the directory of an exploration
    pub spec: Option<PathBuf>,
    #[command(flatten)]
    resume: crate::cli::flags::Resume,
    /// How long to search. Up to a quarter of it goes to reducing findings [default: 10m]
    #[arg(long = "for", value_name = "TIME")]
    pub time: Option<Span>,
    /// Print the spec that all rounds derive from, and exit
    #[arg(long)]
    plan: bool,
    /// Search until every action was tried at every crash point, or until --for is over if that is given
    #[arg(long)]
    pub until_covered: bool,
    /// Number of clusters at once, which is lowered while the CPUs are overloaded [default: as many as fit, up to 8 for each CPU]
    #[arg(long, short, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1_000))]
    pub jobs: Option<u16>,
    /// Directory name below the run store
    #[arg(long)]
    pub name: Option<String>,
    #[command(flatten)]
    pub deployment: Deployment,
    /// Which creates, renames and unlinks a power loss undoes: none, those that ext4 and xfs can lose, or all that no
    /// directory sync protects [default: ordered]
    #[arg(long, value_name = "LEVEL", value_parser = filesystem_parser())]
    pub filesystem: Option<Filesystem>,
    /// Workloads, separated by commas, with options: bank:accounts=4 (see `shakedown list workloads`)
    #[arg(long, value_delimiter = ',')]
    pub workload: Option<Vec<String>>,
    /// Kinds of fault to mix in between the injections, separated by commas, or `none`
    #[arg(long, value_delimiter = ',')]
    pub nemesis: Option<Vec<String>>,
    /// Faults that the store does not promise to survive, separated by commas: power-loss, disk-error, disk-full, disk-slow,
    /// `tasks`, `traffic`, or names of scenarios, tasks and traffic
    #[arg(long, value_name = "FAULTS", value_delimiter = ',')]
    pub without: Vec<String>,
    /// Also upgrade servers to the release in this directory, and roll them back
    #[arg(long, value_name = "DIR")]
    pub upgrade_to: Option<PathBuf>,
    /// With --upgrade-to: do not roll back to the old release
    #[arg(long)]
    pub upgrade_once: bool,
    /// Add the scenario in this file to the built-in ones; may be repeated
    #[arg(long = "scenario", value_name = "FILE")]
    pub scenarios: Vec<PathBuf>,
    /// Run only these scenarios, separated by commas (see `shakedown list scenarios`)
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub only: Vec<String>,
    /// Print the file of a built-in scenario, or of a part that one includes, and exit
    #[arg(long, value_name = "NAME", exclusive = true)]
    pub show_scenario: Option<String>,
    /// Target rate, in operations per second, for example 500/s
    #[arg(long, value_parser = text::units::parse_rate)]
    pub rate: Option<u64>,
    /// Number of history clients
    #[arg(long)]
    pub clients: Option<usize>,
    /// Timeout of one operation
    #[arg(long)]
    pub deadline: Option<Span>,
    /// Fixes the workloads, the settings and the other faults of all rounds; the seed is always printed and stored
    #[arg(long)]
    pub seed: Option<u64>,
    /// The verdict is unknown unless this percentage of the crash points was tried; 0 accepts a single injection [default: 25]
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u32).range(0..=100))]
    pub min_coverage: Option<u32>,
    /// The findings in this file do not fail the exploration; `shakedown accept` adds to it
    #[arg(long, value_name = "FILE")]
    pub known: Option<PathBuf>,
    /// Also fail at the trade-offs that the store documents, such as a stale read
    #[arg(long)]
    pub strict: bool,
    /// Stop at the first finding
    #[arg(long)]
    pub fail_fast: bool,
    /// Report findings as they are, without the runs that confirm them and find their mildest conditions
    #[arg(long)]
    pub no_shrink: bool,
    /// Start from the coverage and the findings of this earlier exploration, so that untried crash points come first
    #[arg(long, value_name = "DIR")]
    pub coverage_from: Option<PathBuf>,
    /// Try one part of the crash points first, such as 2/8; `shakedown merge` combines the parts
    #[arg(long, value_name = "I/N")]
    pub part: Option<Part>,
    /// Server program; default: the built-in strata
    #[arg(long, value_name = "PATH", env = "STRATA_BIN")]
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

fn show_scenario(name: &str) -> Result<u8> {
    let files = Scenario::built_in_files();
    let Some((_, text)) = files.iter().find(|(known, _)| *known == name) else {
        let hint = text::similar::hint(name, files.iter().map(|(known, _)| *known));
        return Err(Failure::usage(format!(
            "--show-scenario: there is no built-in scenario `{name}`{hint}. `shakedown list` shows them"
        )));
    };
    print!("{text}");
    Ok(VALID)
}

pub fn run(args: &Explore) -> Result<u8> {
    if let Some(name) = &args.show_scenario {
        return show_scenario(name);
    }
    if args
        .time
        .is_some_and(|time| time.0 < Duration::from_secs(1))
    {
        return Err(Failure::usage("--for: at least 1s is needed"));
    }
    args.resume.check(args.spec.as_deref())?;
    args.pages.check()?;
    prepare::set_planning(args.plan);
    let resumed = args.spec.as_deref().filter(|path| path.is_dir());
    let spec = match resumed {
        Some(directory) => args.stored_spec(directory)?,
        None => explore::base_spec(args.resolve()?)?,
    };
    let without = explore::excluded_faults(&args.without, &spec)?;
    let own = library::read_own(&args.scenarios)?;
    let known = args.known.as_deref().map(KnownFindings::read).transpose()?;
    library::check_names("--only", &args.only, &own)?;
    let checked = prepare::check_explorable(spec.clone(), args.binary.clone())?;
    if args.plan {
        crate::cli::commands::preview_session(&checked, args.output)?;
        let text = serde_yaml::to_string(&spec)?;
        args.output
            .print(&spec, || print!("{}", text::shown::lines(&text)))?;
        return Ok(VALID);
    }
    session::with_session(&checked, args.output.quiet, async |session| {
        let session = &session.with_jobs(args.jobs.map(usize::from))?;
        let (store, _lock) = match resumed {
            Some(directory) => (
                Store::at(&directory.canonicalize().usage_at(directory)?),
                lock(directory)?,
            ),
            None => args.create(
                &spec,
                without,
                (&own, &known.unwrap_or_default()),
                &checked,
                session,
            )?,
        };
        let mut header = store.header()?;
        if resumed.is_some() {
            can_continue_with(
                store.path(),
                &header.program,
                &checked.program()?,
                "start a new one with --coverage-from",
            )?;
            descriptions::pin(store.path(), [&spec])?;
            // Without --resume, --for is the total.
            let spent_s = if args.resume.resume {
                store.summary()?.seconds
            } else {
                0.0
            };
            header.time_s = args
                .time_limit()
                .map_or(header.time_s, |time| spent_s + time.as_secs_f64());
            header.until_covered =
                args.until_covered || header.until_covered && args.time.is_none();
            header.fail_fast = args.fail_fast;
            store.write_header(&header)?;
            remove_data_of_unfinished(store.path())?;
        }
        session.progress().note(&format!(
            "seed {}, exploration {}",
            header.seed,
            store.path().display()
        ));
        let searched = explore::search(&store, args.binary.clone(), session, &|_| false).await;
        session.progress().finish();
        let code = searched.and_then(|(summary, document)| {
            super::print_result(
                &document,
                &summary,
                (args.output, &args.pages),
                Some(&store.report()),
            )?;
            Ok(summary.conclusion.status().exit_code())
        });
        unless_violated(code, || {
            (store.summary()).is_ok_and(|summary| !summary.findings.is_empty())
        })
    })
}

impl Explore {
    fn time_limit(&self) -> Option<Duration> {
        let time = self.time.map(|time| time.0);
        time.or(self.until_covered.then_some(MAX_TIME_TO_COVER))
    }

    /// Returns the spec file, or the default, with the flags applied.
    fn resolve(&self) -> Result<TestSpec> {
        let mut spec = self
            .deployment
            .resolve(self.spec.as_deref(), explore::default_spec(None)?)?;
        override_with(&mut spec.name, &self.name);
        let load = LoadFlags {
            workloads: &self.workload,
            rate: self.rate,
            clients: self.clients,
            deadline: self.deadline,
        };
        load.apply_to(&mut spec);
        self.limits.apply_to(&mut spec, "--for");
        override_with(&mut spec.nemesis, &self.nemesis);
        spec.nemesis.retain(|kind| kind != "none");
        if self.nemesis.is_some() {
            spec.make_explicit(Adaptable::Nemesis);
        }
        spec.filesystem = self.filesystem.or(spec.filesystem);
        spec.upgrade_to = self.upgrade_to.clone().or(spec.upgrade_to);
        spec.upgrade_once |= self.upgrade_once;
        spec.seed = self.seed.or(spec.seed);
        Ok(spec)
    }

    /// Returns the spec of an exploration that is resumed.
    fn stored_spec(&self, directory: &Path) -> Result<TestSpec> {
        if !Store::exists_at(directory) {
            return Err("this is not the directory of an exploration: it has no explore.json")
                .usage_at(directory);
        }
        let changes_spec = self.deployment.is_given()
            || [
                self.name.is_some(),
                self.filesystem.is_some(),
                self.workload.is_some(),
                self.nemesis.is_some(),
                !self.without.is_empty(),
                !self.scenarios.is_empty(),
                !self.only.is_empty(),
                self.upgrade_to.is_some() || self.upgrade_once,
            ]
            .contains(&true)
            || [
                self.rate.is_some(),
                self.clients.is_some(),
                self.deadline.is_some(),
                self.seed.is_some(),
                self.min_coverage.is_some(),
            ]
            .contains(&true)
            || [
                self.coverage_from.is_some(),
                self.part.is_some(),
                self.no_shrink,
                self.known.is_some(),
                self.strict,
            ]
            .contains(&true);
        if changes_spec {
            let advice = "a resumed exploration takes only --for, --until-covered, --jobs and --fail-fast. To change more, start a new one with --coverage-from";
            return Err(advice).usage_at(directory);
        }
        TestSpec::read(&Store::spec(directory))
    }

    fn create(
        &self,
        spec: &TestSpec,
        without: Vec<String>,
        (own, known): (&[(Scenario, String)], &KnownFindings),
        checked: &ValidatedTest,
        session: &Session,
    ) -> Result<(Store, DirLock)> {
        let seed = spec.seed.unwrap_or_else(prepare::fresh_seed);
        let mut header = explore::header(spec, checked.system.as_ref(), seed);
        header.without = without;
        explore::require_coverage(&mut header, self.min_coverage);
        header.only.clone_from(&self.only);
        header.own_scenarios = own
            .iter()
            .map(|(scenario, _)| scenario.name().to_owned())
            .collect();
        if let Some(directory) = &self.coverage_from {
            let earlier = Store::at(directory).summary().map_err(Failure::usage)?;
            if earlier.exploration.system != header.system {
                let why = format!(
                    "this explored {}, not {}",
                    earlier.exploration.system, header.system
                );
                return Err(why).usage_at(directory);
            }
            header.earlier_functions = earlier.functions.reached();
            (header.earlier, header.history) = (earlier.coverage_to_continue(), earlier.history);
        }
        header.environment = session.environment().to_owned();
        header.time_s = self.time_limit().unwrap_or(DEFAULT_TIME).as_secs_f64();
        header.until_covered = self.until_covered;
        (header.fail_fast, header.reduces) = (self.fail_fast, !self.no_shrink);
        header.part = self.part.map(|part| part.to_string());
        if let Some(note) = known.mismatch(&header.system) {
            session.progress().note(&note);
        }
        explore::add_known(&mut header, checked, known, self.strict)?;
        let directory = new_dir(
            &self.store.runs,
            "explore",
            &spec.name,
            seed,
            self.binary.as_deref(),
        )?;
        header.resume = directory.resume;
        descriptions::pin(&directory.path, [spec])?;
        let store = Store::create(&directory.path, &serde_yaml::to_string(spec)?, &header)?;
        for (scenario, text) in own {
            library::store(store.path(), scenario.name(), text)?;
        }
        known.store(store.path())?;
        Ok((store, directory.lock))
    }
}
