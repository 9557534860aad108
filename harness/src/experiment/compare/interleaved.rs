//! Runs two variants alternately, so that changes in the machine's performance affect both equally.
//!
//! Each round runs both variants with the same seed, in random order. The runs are stored in the subdirectories `a` and
//! `b` of the comparison. `rounds.json` holds the configuration, and `rounds.jsonl` has a line for each completed
//! round. An interrupted comparison resumes from these files.

use super::{alignment, subject};
use crate::exit::{Failure, Result};
use crate::experiment::queue::Task;
use crate::experiment::{self, Measure, machine_error};
use crate::run::prepare::{self, ValidatedTest};
use crate::run::session::Session;
use crate::run_store::{self, Contents, remove_data};
use crate::series::{expected_time, same_program};
use crate::spec::TestSpec;
use checker::Validity;
use results::compare::{self, Comparison, Context, Request, Side, headline};
use results::conclusion::{Item, Outcome, Subject};
use results::experiment::{Cell, Experiment, Fault, Method, Trial};
use results::records::series::{Header, SeriesDir};
use results::trials::{self, Finding, SUFFICIENT_PAIRS};
use results::{Program, RunDir};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Default time budget. Rounds beyond the minimum needed for a verdict run only within it.
const DEFAULT_BUDGET: Duration = Duration::from_secs(600);
/// Significance level once there are enough pairs. It is stricter than usual because the result is tested after every
/// round.
const ALPHA: f64 = 0.02;
/// With fewer pairs, no paired test is significant. Both runs of a pair have the same faults, so they are no independent samples.
const MIN_PAIRS: usize = 6;
/// The only cell of the experiment.
const PAIR: u32 = 1;

/// One side of the comparison: flags of `shakedown test` and the spec that they resolve to.
#[derive(Serialize, Deserialize)]
pub(crate) struct ComparedVariant {
    pub flags: String,
    /// The resolved spec, named `a` or `b`.
    pub spec: TestSpec,
    pub binary: Option<PathBuf>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct VariantPair {
    pub a: ComparedVariant,
    pub b: ComparedVariant,
}

/// The configuration of a comparison, which is fixed before the first run.
#[derive(Serialize, Deserialize)]
pub(crate) struct ComparisonPlan {
    pub pair: VariantPair,
    /// Seed of the first round. Each further round increments it.
    pub seed: u64,
    /// Number of rounds, if the user has specified it. Likewise, `budget_s` is the user's time limit in seconds.
    pub repeats: Option<u32>,
    pub budget_s: Option<f64>,
    pub programs: [Option<Program>; 2],
    /// What is omitted on both sides, one sentence each.
    pub left_out: Vec<String>,
    /// The user's names for the sides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub names: Option<[String; 2]>,
    /// The default faults that the machine cannot inject, each with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skipped_faults: Vec<(String, String)>,
    /// Whether `--fail-on-regression` was given. A resume keeps it.
    #[serde(default)]
    pub forbids_regression: bool,
}

#[derive(Serialize, Deserialize)]
pub struct Round {
    /// Directories of the runs of `a` and `b`, relative to that of the comparison.
    pub runs: [PathBuf; 2],
    pub seconds: f64,
}

pub(crate) type ComparisonStore = SeriesDir<ComparisonPlan>;

impl Header for ComparisonPlan {
    const NAME: &'static str = "rounds";
    const LINES: &'static str = "rounds.jsonl";
    const FORMAT: u32 = 1;
    type Line = Round;
}

impl ComparedVariant {
    pub fn checked(&self) -> Result<ValidatedTest> {
        prepare::validate(self.spec.clone(), self.binary.clone())
    }
}

impl VariantPair {
    pub fn specs(&self) -> [&TestSpec; 2] {
        [&self.a.spec, &self.b.spec]
    }

    /// Returns the default faults that `env: auto` loses by falling back to this environment, each with the reason.
    pub fn skipped_faults(&self, environment: &str) -> Result<Vec<(String, String)>> {
        let mut skipped = BTreeMap::new();
        for test in [self.a.checked()?, self.b.checked()?] {
            for kind in &test.kinds {
                skipped.extend(
                    test.why_unavailable(*kind, environment)?
                        .map(|why| (kind.to_string(), why)),
                );
            }
        }
        Ok(skipped.into_iter().collect())
    }

    pub fn programs(&self) -> Result<[Option<Program>; 2]> {
        Ok([self.a.checked()?.program()?, self.b.checked()?.program()?])
    }

    /// Returns the variant that determines the environment: the one with servers, if only one has any.
    pub fn decisive(&self) -> Result<ValidatedTest> {
        let [env, other] = [&self.a, &self.b].map(|variant| variant.spec.environment());
        if env != other {
            return Err(Failure::usage(format!(
                "--ab: env {env} and {other} differ; both variants must run in the same environment"
            )));
        }
        let (a, b) = (self.a.checked()?, self.b.checked()?);
        Ok(if a.system.servers().is_some() { a } else { b })
    }

    /// Runs one round. Returns `None` if it was interrupted.
    pub async fn round(
        &self,
        session: &Session,
        round: u32,
        first_seed: u64,
        dir: &Path,
    ) -> Result<Option<Round>> {
        let (seed, started) = (first_seed.wrapping_add(round.into()), Instant::now());
        let mut runs = [PathBuf::new(), PathBuf::new()];
        for (variant, run) in trials::order(
            first_seed,
            round,
            [&self.a, &self.b].into_iter().zip(&mut runs),
        ) {
            let mut spec = variant.spec.clone();
            if self.a.spec.nemesis == self.b.spec.nemesis
                && self.a.spec.schedule == self.b.spec.schedule
            {
                spec.schedule = alignment::schedule(&spec, seed)?;
            }
            let progress = session.progress();
            progress.note(&format!(
                "round {}, {}: {}",
                round + 1,
                spec.name,
                variant.flags
            ));
            let checked = match session
                .execute(spec, seed, variant.binary.clone(), dir)
                .await
            {
                Ok(checked) => checked,
                Err(_) if session.interrupt().happened() => return Ok(None),
                Err(failure) => return Err(failure),
            };
            progress.note(&format!(
                "{}: {}",
                checked.results.valid, checked.results.reason
            ));
            if checked.results.valid != Validity::Invalid {
                remove_data(checked.directory.path())?;
            }
            if session.interrupt().happened() {
                return Ok(None);
            }
            if let Some(failure) = checked.results.machine_failure {
                return Err(machine_error(failure));
            }
            *run = checked.directory.path().strip_prefix(dir)?.to_owned();
        }
        Ok(Some(Round {
            runs,
            seconds: started.elapsed().as_secs_f64(),
        }))
    }
}

/// Measures the rounds of a plan, and records them in its own files.
struct Pairs<'a> {
    plan: &'a ComparisonPlan,
    session: &'a Session,
    store: &'a ComparisonStore,
}

impl Measure for Pairs<'_> {
    async fn measure(
        &mut self,
        _: &mut Experiment,
        tasks: &[Task],
        _: Option<Instant>,
    ) -> Result<Option<Vec<Trial>>> {
        let (plan, directory, number) = (self.plan, self.store.path(), tasks[0].number);
        plan.check_programs(directory)?;
        let Some(round) = plan
            .pair
            .round(self.session, number - 1, plan.seed, directory)
            .await?
        else {
            return Ok(None);
        };
        self.store.append(&round)?;
        Ok(Some(vec![Trial::new(PAIR, number)]))
    }

    fn wants_another_round(&mut self, experiment: &Experiment, _: f64) -> Result<bool> {
        let longest_s = experiment
            .trials
            .iter()
            .map(|trial| trial.seconds)
            .fold(0.0, f64::max);
        if self.plan.repeats.is_some()
            || experiment.spent_s() + longest_s > self.plan.budget().as_secs_f64()
        {
            return Ok(false);
        }
        let (comparison, _) = self.plan.comparison(self.store, false, None)?;
        let recovery = comparison
            .effects
            .iter()
            .find(|effect| effect.on == headline::RECOVERY);
        Ok(recovery.is_some_and(|effect| effect.finding == Finding::NotShown))
    }
}

impl ComparisonPlan {
    /// Returns an error if a program is not the one with which the comparison began.
    pub fn check_programs(&self, directory: &Path) -> Result<()> {
        for (original, now) in self.programs.iter().zip(self.pair.programs()?) {
            same_program(directory, original, &now, "start a new comparison")?;
        }
        Ok(())
    }

    /// Describes how many rounds are planned and how long they will take.
    pub fn estimate(&self) -> String {
        let round = expected_time(&self.pair.a.spec) + expected_time(&self.pair.b.spec);
        let (min_rounds, max_time) = (
            self.repeats.unwrap_or(SUFFICIENT_PAIRS as u32),
            self.budget(),
        );
        let time = crate::spec::Span::whole_seconds;
        let planned = format!(
            "{min_rounds} rounds of two runs take about {}",
            time(round * min_rounds)
        );
        match self.budget_s {
            Some(_) if max_time < round * min_rounds => {
                format!(
                    "{planned}; {} may be too short for a verdict",
                    time(max_time)
                )
            }
            _ if self.repeats.is_some() || max_time < round * min_rounds => planned,
            _ => format!(
                "{planned}; more follow while the recovery result is inconclusive, for up to {}",
                time(max_time)
            ),
        }
    }

    pub fn min_rounds(&self) -> usize {
        (self.repeats).map_or(SUFFICIENT_PAIRS, |repeats| repeats as usize)
    }

    fn budget(&self) -> Duration {
        self.budget_s
            .map_or(DEFAULT_BUDGET, Duration::from_secs_f64)
    }

    /// Runs rounds until the recovery result is conclusive, the time is up, or the user interrupts.
    pub async fn run(&self, session: &Session, store: &ComparisonStore) -> Result<()> {
        // A round is one trial, because its two runs count only as a pair.
        let trial = |(number, round): (u32, Round)| Trial {
            seconds: round.seconds,
            ..Trial::new(PAIR, number)
        };
        let trials = Vec::from_iter((1..).zip(store.lines()?).map(trial));
        let mut experiment = Experiment {
            variants: vec![results::experiment::Variant::default()],
            cells: vec![Cell {
                wanted: self.min_rounds().max(trials.len()) as u32,
                ..Cell::new(PAIR, 0, Fault::Control, Method::Check)
            }],
            budget_s: self.budget_s,
            trials,
            ..Experiment::default()
        };
        let left =
            |budget_s: f64| Duration::from_secs_f64((budget_s - experiment.spent_s()).max(0.0));
        let until = self
            .budget_s
            .map(|budget_s| Instant::now() + left(budget_s));
        let mut pairs = Pairs {
            plan: self,
            session,
            store,
        };
        experiment::run(session, None, &mut experiment, &mut pairs, until)
            .await
            .map(drop)
    }

    /// Compares the completed rounds. With `recoveries`, also reads the histories to plot the recoveries. `stopped` says why the rounds
    /// have ended early.
    pub fn comparison(
        &self,
        store: &ComparisonStore,
        recoveries: bool,
        stopped: Option<Item>,
    ) -> Result<(Comparison, Context)> {
        let completed_rounds = store.lines()?;
        let side = |at: usize, variant: &ComparedVariant| {
            let paths = Vec::from_iter(
                completed_rounds
                    .iter()
                    .map(|round| store.path().join(&round.runs[at])),
            );
            let label = Some(variant.flags.trim()).filter(|flags| !flags.is_empty());
            let label = label.unwrap_or("the defaults");
            if paths.is_empty() {
                return Ok(Side {
                    label: label.into(),
                    runs: Vec::new(),
                });
            }
            subject::side(label, &paths, recoveries).map(|read| read.side)
        };
        let alpha = if completed_rounds.len() < SUFFICIENT_PAIRS {
            compare::ALPHA
        } else {
            ALPHA
        };
        let (base, new) = (side(0, &self.pair.a)?, side(1, &self.pair.b)?);
        let (mut comparison, mut context) = (
            compare::compare(&base, &new, true, alpha),
            Context::new(&base, &new),
        );
        let (completed, planned) = (completed_rounds.len(), self.min_rounds());
        if completed < planned {
            context.caveats.insert(
                0,
                "Add the missing rounds with `--resume --for TIME`.".into(),
            );
        }
        if completed < MIN_PAIRS {
            comparison.withhold_verdicts(&format!("fewer than {MIN_PAIRS} pairs"));
        }
        context.names.clone_from(&self.names);
        comparison.restate(&context);
        comparison.left_out.extend_from_slice(&self.left_out);
        for (side, variant) in [("base", &self.pair.a), ("new", &self.pair.b)] {
            let checked = variant.checked()?;
            let assignments = results::amounts::assigned(&checked.settings(), ", ");
            comparison
                .conditions
                .insert(format!("settings of {side}"), assignments);
        }
        let mut further_items = unpaired_violations(store, &completed_rounds)?;
        further_items.extend(stopped);
        further_items.extend(self.skipped_faults.iter().map(|(fault, why)| Item {
            subject: Subject::Fault,
            name: fault.clone(),
            outcome: Outcome::NotJudged,
            reason: why.clone(),
        }));
        let request = Request {
            rounds: Some(planned),
            forbids_regression: self.forbids_regression,
            further_items,
        };
        context.conclusion = comparison.conclude(&base, &new, &request);
        Ok((comparison, context))
    }
}

/// Returns the violations in the rounds that were not completed. A run stores its verdict itself, so not even a kill loses one.
fn unpaired_violations(store: &ComparisonStore, rounds: &[Round]) -> Result<Vec<Item>> {
    let paired = Vec::from_iter(
        rounds
            .iter()
            .flat_map(|round| &round.runs)
            .map(|run| store.path().join(run)),
    );
    let mut violations = Vec::new();
    for found in run_store::walk(store.path()) {
        let (path, contents) = found?;
        if contents != Contents::Run
            || paired.contains(&path)
            || !path.join("results.json").exists()
        {
            continue;
        }
        let results = RunDir::open(&path)?.read_results()?;
        if results.valid == Validity::Invalid {
            violations.push(Item {
                subject: Subject::Run,
                name: path.display().to_string(),
                outcome: Outcome::Violated,
                reason: results.reason,
            });
        }
    }
    Ok(violations)
}
