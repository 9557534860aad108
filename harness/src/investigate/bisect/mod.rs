//! Finds the first bad one among several [`versions`] of a store. [`belief`] chooses the version to test, and this
//! module builds and runs it.
//!
//! Each run is a separate `shakedown test` process, because a session may enter a namespace without the network access
//! that builds need.

pub mod belief;
pub mod versions;

use super::shrink::search::invalid_checks;
use crate::exit::{At as _, Result, UNKNOWN};
use crate::interrupt::Interrupt;
use crate::progress::Progress;
use crate::run_store::remove_data;
use crate::series::ConsecutiveErrors;
use belief::Belief;
use checker::Validity;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use results::Results;
use results::lines::{Lines, read_lines};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::{Duration, Instant};
use testbed::files::remove_dir;
use tokio::process::Command;
use versions::Version;

/// A version is skipped after this many consecutive inconclusive runs.
const MAX_INCONCLUSIVE_RUNS: u32 = 3;
/// If this many versions are skipped before any has been tested, the test or the build command is presumably wrong.
const MAX_SKIPPED_VERSIONS: usize = 3;

pub struct Bisection {
    pub versions: Vec<Version>,
    /// Shell command that builds a version.
    pub build: Option<String>,
    /// Path of the test spec, or `None` for the default test.
    pub spec: Option<PathBuf>,
    /// Only violations of these checks count. If empty, any violation counts.
    pub checks: BTreeSet<String>,
    /// The directory of the bisection.
    pub directory: PathBuf,
    /// No new run starts after this much time.
    pub time: Option<Duration>,
}

/// A conclusive run, stored as a line of `bisect.jsonl`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Trial {
    /// Index of the tested version.
    pub version: usize,
    pub failed: bool,
    pub reason: String,
    pub run: PathBuf,
}

/// A value, or the reason why it could not be produced.
type ValueOrReason<T> = std::result::Result<T, String>;

/// Why a version got no conclusive run.
enum NoTrial {
    /// It could not be built.
    Unbuilt(String),
    Inconclusive(String),
    /// The machine has failed, which says nothing about the version.
    Machine(String),
}

impl Trial {
    fn record_in(&self, belief: &mut Belief) {
        if let Some(tally) = belief.versions.get_mut(self.version) {
            tally.failed += u32::from(self.failed);
            tally.passed += u32::from(!self.failed);
        }
    }
}

impl Bisection {
    /// Runs the bisection, resuming from the trials in its directory. Returns all conclusive runs.
    pub async fn run(&self, belief: &mut Belief, progress: &Progress) -> Result<Vec<Trial>> {
        fs::create_dir_all(&self.directory).usage_at(&self.directory)?;
        let _lock = crate::series::lock(&self.directory)?;
        remove_dir(&self.clone_dir())?;
        let trials = self.search(belief, progress).await;
        remove_dir(&self.clone_dir())?;
        trials
    }

    async fn search(&self, belief: &mut Belief, progress: &Progress) -> Result<Vec<Trial>> {
        let (interrupt, started) = (Interrupt::listen()?, Instant::now());
        let path = self.directory.join("bisect.jsonl");
        let mut trials: Vec<Trial> = read_lines(&path).usage_at(&self.directory)?.items;
        let lines = Lines::open(path)?;
        trials.iter().for_each(|trial| trial.record_in(belief));
        let mut inconclusive = vec![0; self.versions.len()];
        let mut machine_failures = ConsecutiveErrors::default();
        while let Some(at) = belief
            .next()
            .filter(|_| self.time.is_none_or(|time| started.elapsed() < time))
        {
            let outcome = match self.program(at, progress, &interrupt).await? {
                Ok(program) => self.test(at, &program, &interrupt).await?,
                Err(why) => Err(NoTrial::Unbuilt(why)),
            };
            if interrupt.happened() {
                break;
            }
            let is_machine_broken =
                machine_failures.should_stop(!matches!(outcome, Err(NoTrial::Machine(_))));
            let name = &self.versions[at].name;
            match outcome {
                Ok(trial) => {
                    inconclusive[at] = 0;
                    lines.append(&trial)?;
                    lines.sync()?;
                    trial.record_in(belief);
                    let verb = if trial.failed { "fails" } else { "passes" };
                    trials.push(trial);
                    let suspect = self.versions.get(belief.first_failed());
                    progress.note(&format!(
                        "run {}: {name} {verb}; first bad: {}, {:.0} % confidence",
                        trials.len(),
                        suspect.map_or("none", |version| &version.name),
                        (belief.certainty() * 100.0).floor()
                    ));
                }
                Err(NoTrial::Machine(why)) if is_machine_broken => {
                    progress.note(&format!("{name}: {why}; repeat the command to continue"));
                    break;
                }
                Err(NoTrial::Machine(why)) => {
                    progress.note(&format!("{name}: {why}; trying again"))
                }
                Err(NoTrial::Unbuilt(why)) => {
                    progress.note(&format!("{name}: {why}"));
                    inconclusive[at] = MAX_INCONCLUSIVE_RUNS;
                    belief.versions[at].skipped = Some(why);
                }
                Err(NoTrial::Inconclusive(why)) => {
                    progress.note(&format!("{name}: {why}"));
                    inconclusive[at] += 1;
                    belief.versions[at].skipped =
                        (inconclusive[at] >= MAX_INCONCLUSIVE_RUNS).then_some(why);
                }
            }
            if trials.is_empty()
                && inconclusive
                    .iter()
                    .filter(|n| **n >= MAX_INCONCLUSIVE_RUNS)
                    .count()
                    >= MAX_SKIPPED_VERSIONS
            {
                break;
            }
        }
        Ok(trials)
    }

    fn clone_dir(&self) -> PathBuf {
        self.directory.join(".clone")
    }

    /// Returns the path of a version's executable, building it on first use.
    async fn program(
        &self,
        at: usize,
        progress: &Progress,
        interrupt: &Interrupt,
    ) -> Result<ValueOrReason<PathBuf>> {
        let version = &self.versions[at];
        let Some(build) = &self.build else {
            return Ok(Ok(std::path::absolute(&version.name)?));
        };
        let directory = std::path::absolute(self.directory.join("builds").join(at.to_string()))?;
        let [program, log, built] =
            ["program", "build.log", "built"].map(|name| directory.join(name));
        if built.exists() && program.is_file() {
            return Ok(Ok(program));
        }
        progress.note(&format!("building {}", version.name));
        fs::create_dir_all(&directory).harness_at(&directory)?;
        let file = File::create(&log).harness_at(&log)?;
        let mut command = Command::new("sh");
        command
            .args(["-c", build])
            .env("SHAKEDOWN_VERSION", &version.id)
            .env("SHAKEDOWN_PROGRAM", &program);
        if version.is_commit {
            versions::check_out(&version.id, &self.clone_dir())?;
            command.current_dir(self.clone_dir());
        }
        let status = run_to_completion(command.stdout(file.try_clone()?).stderr(file), interrupt)
            .await?
            .status;
        Ok(match (status.success(), program.is_file()) {
            (false, _) => Err(format!(
                "the build failed ({status}); see {}",
                log.display()
            )),
            (true, false) => {
                Err("the build did not create a file at $SHAKEDOWN_PROGRAM".to_owned())
            }
            (true, true) => {
                File::create(&built).harness_at(&built)?;
                Ok(program)
            }
        })
    }

    async fn test(
        &self,
        at: usize,
        program: &Path,
        interrupt: &Interrupt,
    ) -> Result<std::result::Result<Trial, NoTrial>> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args([
            "test",
            "--json",
            "--quiet",
            "--name",
            &format!("version-{at}"),
        ]);
        command
            .arg("--binary")
            .arg(program)
            .arg("--runs")
            .arg(&self.directory)
            .args(&self.spec);
        let output = run_to_completion(
            command.stdout(Stdio::piped()).stderr(Stdio::piped()),
            interrupt,
        )
        .await?;
        let run = fs::read_link(self.directory.join("latest")).map(|run| self.directory.join(run));
        if let Ok(run) = &run {
            remove_data(run)?;
        }
        let (Ok(results), Ok(run)) = (
            Results::parse(&String::from_utf8_lossy(&output.stdout)),
            run,
        ) else {
            let stderr_text = String::from_utf8_lossy(&output.stderr);
            let error = stderr_text.trim().trim_start_matches("shakedown: ");
            // Only a failure of the machine makes a test unknown without results.
            return Ok(Err(if output.status.code() == Some(UNKNOWN.into()) {
                NoTrial::Machine(error.to_owned())
            } else {
                NoTrial::Inconclusive(format!("the run failed to start: {error}"))
            }));
        };
        if let Some(cause) = &results.machine_failure {
            return Ok(Err(NoTrial::Machine(cause.to_string())));
        }
        let mut invalid = invalid_checks(&results).into_iter();
        let failed = invalid.find(|check| self.checks.is_empty() || self.checks.contains(check));
        let is_valid = |check| {
            results
                .checks
                .get(check)
                .is_some_and(|verdict| verdict.valid == Validity::Valid)
        };
        // A different bug in an old version is no evidence about the bug that is being bisected.
        let passed = results.valid == Validity::Valid
            || (results.valid == Validity::Invalid
                && self.checks.iter().all(is_valid)
                && results.gates.values().all(|gate| gate.passed));
        let reason = match &failed {
            Some(check) => format!("{check}: {}", results.checks[check].first_line()),
            None if passed => results.reason,
            None => {
                let why = format!("the run was inconclusive: {}", results.reason);
                return Ok(Err(NoTrial::Inconclusive(why)));
            }
        };
        Ok(Ok(Trial {
            version: at,
            failed: failed.is_some(),
            reason,
            run,
        }))
    }
}

/// Runs a command to completion. An interrupt is forwarded to its whole process group.
async fn run_to_completion(command: &mut Command, interrupt: &Interrupt) -> Result<Output> {
    let child = command.stdin(Stdio::null()).process_group(0).spawn()?;
    let group = child.id().map(|id| Pid::from_raw(id as i32));
    let mut exit_future = std::pin::pin!(child.wait_with_output());
    tokio::select! {
        output = &mut exit_future => return Ok(output?),
        () = interrupt.wait() => {}
    }
    if let Some(group) = group {
        // The process may have exited in the meantime.
        let _ = killpg(group, Signal::SIGTERM);
    }
    Ok(exit_future.await?)
}
