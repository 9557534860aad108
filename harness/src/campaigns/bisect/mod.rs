//! Finds the first bad one of several [`versions`] of a store. [`belief`] decides what to run; this runs it.
//!
//! Each run is a `shakedown test` of its own, since a session may live in a namespace without the network that builds need.

pub mod belief;
pub mod versions;

use super::shrink::search::invalid_checks;
use crate::exit::{At as _, Result};
use crate::interrupt::Interrupt;
use crate::progress::Progress;
use crate::run_store::remove_data;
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
use testbed::files::remove_folder;
use tokio::process::Command;
use versions::Version;

/// A version is skipped after so many runs in a row that said nothing.
const SILENT_MOST: u32 = 3;
/// With so many versions skipped and none tested, it is the test or the build that is wrong.
const SKIPPED_MOST: usize = 3;

pub struct Bisection {
    pub versions: Vec<Version>,
    /// The command of a shell that builds a version.
    pub build: Option<String>,
    /// The file of the test; none: the default test.
    pub spec: Option<PathBuf>,
    /// Only violations of these count; empty: any.
    pub checks: BTreeSet<String>,
    pub folder: PathBuf,
    /// No run is begun after this.
    pub time: Option<Duration>,
}

/// A run that said something: a line of `bisect.jsonl`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Trial {
    /// Its place among the versions.
    pub version: usize,
    pub failed: bool,
    pub reason: String,
    pub run: PathBuf,
}

/// Or why there is none.
type Made<T> = std::result::Result<T, String>;

impl Trial {
    fn count_in(&self, belief: &mut Belief) {
        if let Some(tally) = belief.versions.get_mut(self.version) {
            tally.failed += u32::from(self.failed);
            tally.passed += u32::from(!self.failed);
        }
    }
}

impl Bisection {
    /// Goes on from what its folder holds. All runs that said something.
    pub async fn run(&self, belief: &mut Belief, progress: &Progress) -> Result<Vec<Trial>> {
        fs::create_dir_all(&self.folder).usage_at(&self.folder)?;
        let _hold = super::hold(&self.folder)?;
        remove_folder(&self.clone_folder())?;
        let trials = self.search(belief, progress).await;
        remove_folder(&self.clone_folder())?;
        trials
    }

    async fn search(&self, belief: &mut Belief, progress: &Progress) -> Result<Vec<Trial>> {
        let (interrupt, begun) = (Interrupt::listen()?, Instant::now());
        let path = self.folder.join("bisect.jsonl");
        let mut trials: Vec<Trial> = read_lines(&path).usage_at(&self.folder)?.items;
        let lines = Lines::open(path)?;
        trials.iter().for_each(|trial| trial.count_in(belief));
        let mut silent = vec![0; self.versions.len()];
        while let Some(at) = belief
            .next()
            .filter(|_| self.time.is_none_or(|time| begun.elapsed() < time))
        {
            let (made, weight) = match self.program(at, progress, &interrupt).await? {
                Ok(program) => (self.test(at, &program, &interrupt).await?, 1),
                Err(why) => (Err(why), SILENT_MOST),
            };
            if interrupt.happened() {
                break;
            }
            let name = &self.versions[at].name;
            match made {
                Ok(trial) => {
                    silent[at] = 0;
                    lines.append(&trial)?;
                    lines.sync()?;
                    trial.count_in(belief);
                    let ended = if trial.failed { "fails" } else { "passes" };
                    trials.push(trial);
                    let suspect = self.versions.get(belief.first_failed());
                    progress.note(&format!(
                        "run {}: {name} {ended}; first bad: {}, {:.0} % sure",
                        trials.len(),
                        suspect.map_or("none", |version| &version.name),
                        (belief.certainty() * 100.0).floor()
                    ));
                }
                Err(why) => {
                    progress.note(&format!("{name}: {why}"));
                    silent[at] += weight;
                    belief.versions[at].skipped = (silent[at] >= SILENT_MOST).then_some(why);
                }
            }
            if trials.is_empty()
                && silent.iter().filter(|n| **n >= SILENT_MOST).count() >= SKIPPED_MOST
            {
                break;
            }
        }
        Ok(trials)
    }

    fn clone_folder(&self) -> PathBuf {
        self.folder.join(".clone")
    }

    /// Built the first time.
    async fn program(
        &self,
        at: usize,
        progress: &Progress,
        interrupt: &Interrupt,
    ) -> Result<Made<PathBuf>> {
        let version = &self.versions[at];
        let Some(build) = &self.build else {
            return Ok(Ok(std::path::absolute(&version.name)?));
        };
        let folder = std::path::absolute(self.folder.join("builds").join(at.to_string()))?;
        let [program, log, built] = ["program", "build.log", "built"].map(|name| folder.join(name));
        if built.exists() && program.is_file() {
            return Ok(Ok(program));
        }
        progress.note(&format!("building {}", version.name));
        fs::create_dir_all(&folder).harness_at(&folder)?;
        let file = File::create(&log).harness_at(&log)?;
        let mut command = Command::new("sh");
        command
            .args(["-c", build])
            .env("SHAKEDOWN_VERSION", &version.id)
            .env("SHAKEDOWN_PROGRAM", &program);
        if version.is_commit {
            versions::check_out(&version.id, &self.clone_folder())?;
            command.current_dir(self.clone_folder());
        }
        let status = finish(command.stdout(file.try_clone()?).stderr(file), interrupt)
            .await?
            .status;
        Ok(match (status.success(), program.is_file()) {
            (false, _) => Err(format!(
                "the build failed ({status}); see {}",
                log.display()
            )),
            (true, false) => Err("the build left no file at $SHAKEDOWN_PROGRAM".to_owned()),
            (true, true) => {
                File::create(&built).harness_at(&built)?;
                Ok(program)
            }
        })
    }

    async fn test(&self, at: usize, program: &Path, interrupt: &Interrupt) -> Result<Made<Trial>> {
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
            .arg(&self.folder)
            .args(&self.spec);
        let output = finish(
            command.stdout(Stdio::piped()).stderr(Stdio::piped()),
            interrupt,
        )
        .await?;
        let run = fs::read_link(self.folder.join("latest")).map(|run| self.folder.join(run));
        if let Ok(run) = &run {
            remove_data(run)?;
        }
        let (Ok(results), Ok(run)) = (
            Results::parse(&String::from_utf8_lossy(&output.stdout)),
            run,
        ) else {
            let said = String::from_utf8_lossy(&output.stderr);
            return Ok(Err(format!(
                "no run could be made: {}",
                said.trim().trim_start_matches("shakedown: ")
            )));
        };
        let mut invalid = invalid_checks(&results).into_iter();
        let failed = invalid.find(|check| self.checks.is_empty() || self.checks.contains(check));
        let is_valid = |check| {
            results
                .checks
                .get(check)
                .is_some_and(|verdict| verdict.valid == Validity::Valid)
        };
        // Another bug of an old version says nothing of this one.
        let passed = results.valid == Validity::Valid
            || (results.valid == Validity::Invalid
                && self.checks.iter().all(is_valid)
                && results.gates.values().all(|gate| gate.passed));
        let reason = match &failed {
            Some(check) => format!("{check}: {}", results.checks[check].reason),
            None if passed => results.reason,
            None => return Ok(Err(format!("the run proved nothing: {}", results.reason))),
        };
        Ok(Ok(Trial {
            version: at,
            failed: failed.is_some(),
            reason,
            run,
        }))
    }
}

/// Runs a command to its end; an interrupt is passed on to it and to all that it started.
async fn finish(command: &mut Command, interrupt: &Interrupt) -> Result<Output> {
    let child = command.stdin(Stdio::null()).process_group(0).spawn()?;
    let group = child.id().map(|id| Pid::from_raw(id as i32));
    let mut ended = std::pin::pin!(child.wait_with_output());
    tokio::select! {
        output = &mut ended => return Ok(output?),
        () = interrupt.comes() => {}
    }
    if let Some(group) = group {
        // It may have ended just now.
        let _ = killpg(group, Signal::SIGTERM);
    }
    Ok(ended.await?)
}
