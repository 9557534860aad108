//! The setup that a sequence of runs shares: the choice of environment, progress display and signal handling.
//!
//! Every command that runs tests (`test` itself, sweeps, suites, comparisons, shrinking) uses a
//! session, so that they all choose the environment and handle interrupts in the same way.

use super::prepare::{self, ValidatedTest};
use crate::exit::{At as _, Failure, Result};
use crate::interrupt::Interrupt;
use crate::progress::Progress;
use crate::run::checks::evaluation::CheckedRun;
use crate::run::environment::file_limit;
use crate::run_store::shared_run;
use crate::spec::TestSpec;
use crate::spec::secrets;
use futures::FutureExt;
use nemesis::explore::Explorer;
use results::RunDir;
use results::dir_lock::DirLock;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use testbed::doctor::{self, Choice};
use testbed::netns::{self, Entered};
use tokio::runtime::Runtime;
use tokio::sync::watch;

/// The environment, progress display and interrupt handler for a sequence of runs.
#[derive(Clone)]
pub struct Session {
    choice: Choice,
    progress: Progress,
    interrupt: Interrupt,
    /// The number of runs at once; `None` leaves it to the machine.
    jobs: Option<usize>,
}

/// Chooses the environment for `checked`, and rejects one that is unavailable on this machine. `--plan` calls this too,
/// so that it is validated like a run.
pub(crate) fn choose_environment(checked: &ValidatedTest) -> Result<Choice> {
    if checked.system.servers().is_some() {
        let requested = prepare::requested_environment_kind(&checked.spec)?;
        let choice = doctor::choose(requested).map_err(Failure::usage)?;
        file_limit::check(checked, &choice.name)?;
        Ok(choice)
    } else {
        Ok(Choice {
            name: "none".into(),
            why: "the system has no servers".into(),
        })
    }
}

/// Runs `work` with a session in the environment that `checked` requests.
///
/// This must be called before any thread is started. For network namespaces, the program re-executes itself inside them
/// and reaches this call again; the outer call then returns the inner process's exit code.
pub(crate) fn with_session(
    checked: &ValidatedTest,
    quiet: bool,
    work: impl AsyncFnOnce(&Session) -> Result<u8>,
) -> Result<u8> {
    let choice = match enter(checked)? {
        EnvironmentEntry::Here(choice) => choice,
        EnvironmentEntry::Done(code) => return Ok(code),
    };
    let in_session = async {
        let session = Session::begin(choice, quiet)?;
        let result = work(&session).await;
        session.progress.finish();
        result
    };
    runtime()?.block_on(in_session.boxed_local())
}

pub enum EnvironmentEntry {
    /// Continue in this process with the chosen environment.
    Here(Choice),
    /// The program has been re-executed inside new namespaces and has exited with this code.
    Done(u8),
}

/// Chooses the environment and enters it. This is the first step of [`with_session`].
pub(crate) fn enter(checked: &ValidatedTest) -> Result<EnvironmentEntry> {
    let choice = choose_environment(checked)?;
    if choice.name == "netns"
        && let Entered::Done(code) = netns::enter()?
    {
        return Ok(EnvironmentEntry::Done(code));
    }
    Ok(EnvironmentEntry::Here(choice))
}

/// Builds the async runtime for commands that communicate with servers, and lets them open as many connections as they may.
pub fn runtime() -> Result<Runtime> {
    testbed::process::raise_file_limit();
    Ok(tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?)
}

impl Session {
    /// Starts a session. Must be called inside a runtime.
    pub fn begin(choice: Choice, quiet: bool) -> Result<Self> {
        let interrupt = Interrupt::listen()?;
        let progress = Progress::new(quiet);
        if choice.name == "loopback" {
            progress.note(&format!("environment loopback: {}", choice.why));
        }
        Ok(Self {
            choice,
            progress,
            interrupt,
            jobs: Some(1),
        })
    }

    /// Returns this session with up to this many runs at once, or with the machine's default.
    pub(crate) fn with_jobs(&self, jobs: Option<usize>) -> Result<Self> {
        if jobs > Some(1) && !self.can_isolate() {
            let environment = &self.choice.name;
            return Err(Failure::usage(format!(
                "--jobs: only `netns` can run several clusters at once, and this is `{environment}`. To use more machines, see --part"
            )));
        }
        let jobs = if self.can_isolate() { jobs } else { Some(1) };
        Ok(Self {
            jobs,
            ..self.clone()
        })
    }

    pub(crate) fn jobs(&self) -> Option<usize> {
        self.jobs
    }

    /// Returns whether runs can take place side by side.
    pub(crate) fn can_isolate(&self) -> bool {
        self.choice.name == "netns"
    }

    /// Returns a session whose runs also end, as at an interrupt, when `true` is sent.
    pub(crate) fn with_trigger(&self) -> (Self, watch::Sender<bool>) {
        let (interrupt, trigger) = self.interrupt.with_trigger();
        (
            Self {
                interrupt,
                ..self.clone()
            },
            trigger,
        )
    }

    /// Like [`Self::run_with`], but other runs may take place meanwhile if [`Self::can_isolate`].
    pub(crate) async fn run_beside(
        &self,
        spec: TestSpec,
        seed: u64,
        binary: Option<PathBuf>,
        runs: PathBuf,
        progress: Progress,
        explorer: Option<Arc<Explorer>>,
    ) -> Result<CheckedRun> {
        let session = self.clone();
        let run = async move || {
            session
                .run_with(spec, seed, binary, &runs, &progress, explorer)
                .await
        };
        // These futures are large, and a debug build would copy them to the stack in each caller.
        if self.can_isolate() {
            Box::pin(crate::run::environment::isolated::run(run)).await
        } else {
            Box::pin(run()).await
        }
    }

    /// Returns the name of the environment.
    pub fn environment(&self) -> &str {
        &self.choice.name
    }

    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    pub fn interrupt(&self) -> &Interrupt {
        &self.interrupt
    }

    /// Runs and checks one test in a new directory under `runs`. `binary` overrides the server program.
    pub(crate) async fn execute(
        &self,
        spec: TestSpec,
        seed: u64,
        binary: Option<PathBuf>,
        runs: &Path,
    ) -> Result<CheckedRun> {
        self.run_with(spec, seed, binary, runs, &self.progress, None)
            .await
    }

    /// Like [`Self::execute`], with its own progress. With an explorer, the run is a round of its search, or repeats
    /// the spec's scenario with it.
    pub(crate) async fn run_with(
        &self,
        mut spec: TestSpec,
        seed: u64,
        binary: Option<PathBuf>,
        runs: &Path,
        progress: &Progress,
        explorer: Option<Arc<Explorer>>,
    ) -> Result<CheckedRun> {
        // A series of an earlier release has stored the values.
        spec.conceal_secrets();
        secrets::private_files::check_supplied(&spec.system)?;
        // Validate first, so that a rejected spec leaves no directory behind.
        let mut checked = if explorer.is_some() && spec.scenario_entry().is_none() {
            prepare::check_explorable(spec, binary)?
        } else {
            prepare::validate(spec, binary)?
        };
        file_limit::check(&checked, &self.choice.name)?;
        checked.explorer = explorer.or(checked.explorer);
        if let Some((explorer, rate)) = checked.explorer.as_ref().zip(checked.spec.failure_rate) {
            explorer.limit_repetitions(crate::run::checks::reproducer::repetitions(rate));
        }
        if let (Some(fast_start), Some(_)) = (checked.system.fast_start(), &checked.explorer) {
            fast_start.shorten_starts();
        }
        // The lock keeps `gc` from removing the directory until the run has been checked.
        let (directory, _lock) = create_directory(runs, &checked.spec.name, seed)
            .map_err(Failure::attribute_shortage)?;
        tracing::info!(
            seed,
            environment = self.choice.name,
            why = self.choice.why,
            "run begins"
        );
        progress.note(&format!("seed {seed}, run {}", directory.path().display()));
        let nodes = directory.path().join("nodes");
        let prepared = checked
            .prepare(seed, self.choice.clone(), &nodes, progress)
            .await
            .map_err(Failure::attribute_shortage)?;
        text::secrets::keep_public(&std::path::absolute(runs)?.to_string_lossy());
        let checked = super::execute(prepared, directory.clone(), progress, &self.interrupt).await;
        // The verdict stands. Until a later command has redacted the run, it is only shared with its secrets at hand.
        if let Err(failure) = shared_run::redact_run(&directory) {
            progress.note(&format!(
                "cannot remove the secrets from the logs: {failure}"
            ));
        }
        checked
    }
}

/// Creates and locks the directory of a run, and starts to write the log there.
fn create_directory(runs: &Path, name: &str, seed: u64) -> Result<(RunDir, Option<DirLock>)> {
    let directory = RunDir::create(runs, name, seed)?;
    let lock = DirLock::take(directory.path())?;
    let log = directory.log();
    crate::log::redirect_to(&log).harness_at(&log)?;
    Ok((directory, lock))
}
