//! Where runs are made, one after the other: what must be settled once, before the first of them.
//!
//! Everything that runs more than one test ([`test`](super::test()) itself, sweeps, suites, comparisons,
//! shrinking) goes through a session, so that all of them run in the same place, and end alike.

use super::judge::Judged;
use super::prepare::{self, Checked};
use crate::exit::{At as _, Failure, Result};
use crate::interrupt::Interrupt;
use crate::progress::Progress;
use crate::spec::Spec;
use nemesis::explore::Explorer;
use results::Folder;
use results::hold::Hold;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use testbed::doctor::{self, Choice};
use testbed::netns::{self, Entered};
use tokio::runtime::Runtime;

/// A place to run in, and what is told of it.
pub struct Session {
    choice: Choice,
    progress: Progress,
    interrupt: Interrupt,
}

/// The environment for the system of `checked`; one that this machine can't have is refused. For plans too: they are
/// held to the same as runs.
pub fn choose(checked: &Checked) -> Result<Choice> {
    match checked.system.servers().is_some() {
        true => doctor::choose(prepare::wanted(&checked.spec)?).map_err(Failure::usage),
        false => Ok(Choice {
            name: "none".into(),
            why: "the system has no servers".into(),
        }),
    }
}

/// Does what makes runs, with a session in the environment that the system of `checked` wants. Must come before any thread is
/// started: for network namespaces the program starts itself again inside of them, comes here once more, and the code
/// with which that one ended is returned.
pub fn within(
    checked: &Checked,
    quiet: bool,
    work: impl AsyncFnOnce(&Session) -> Result<u8>,
) -> Result<u8> {
    let choice = match settle(checked)? {
        Settled::Here(choice) => choice,
        Settled::Done(code) => return Ok(code),
    };
    runtime()?.block_on(async {
        let session = Session::begin(choice, quiet)?;
        let ended = work(&session).await;
        session.progress.finish();
        ended
    })
}

pub enum Settled {
    /// Go on with this choice.
    Here(Choice),
    /// The program has run to its end inside new namespaces, with this exit code.
    Done(u8),
}

/// The first step of [`within`].
pub fn settle(checked: &Checked) -> Result<Settled> {
    let choice = choose(checked)?;
    if choice.name == "netns"
        && let Entered::Done(code) = netns::enter()?
    {
        return Ok(Settled::Done(code));
    }
    Ok(Settled::Here(choice))
}

/// For whoever talks to servers or clients.
pub fn runtime() -> Result<Runtime> {
    Ok(tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?)
}

impl Session {
    /// Inside a runtime.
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
        })
    }

    /// The name of the environment.
    pub fn environment(&self) -> &str {
        &self.choice.name
    }

    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    pub fn interrupt(&self) -> &Interrupt {
        &self.interrupt
    }

    /// Runs one test in a new folder below `runs`, and judges it. `binary`: the system's program, if not the
    /// one that this program carries.
    pub async fn run(
        &self,
        spec: Spec,
        seed: u64,
        binary: Option<PathBuf>,
        runs: &Path,
    ) -> Result<Judged> {
        self.run_with(spec, seed, binary, runs, &self.progress, None)
            .await
    }

    /// Like [`Self::run`], with its own progress. With an explorer, the run is a round of its search.
    pub(crate) async fn run_with(
        &self,
        spec: Spec,
        seed: u64,
        binary: Option<PathBuf>,
        runs: &Path,
        progress: &Progress,
        explorer: Option<Arc<Explorer>>,
    ) -> Result<Judged> {
        // Whatever can be refused is refused before there is a folder.
        let mut checked = match explorer {
            Some(_) => prepare::check_explorable(spec, binary)?,
            None => prepare::check(spec, binary)?,
        };
        checked.explorer = explorer;
        let folder = Folder::create(runs, &checked.spec.name, seed)?;
        // Until it is judged, nobody may remove it.
        let _hold = Hold::take(folder.path())?;
        let log = folder.log();
        crate::log::to(&log).harness_at(&log)?;
        tracing::info!(
            seed,
            environment = self.choice.name,
            why = self.choice.why,
            "run begins"
        );
        progress.note(&format!("seed {seed}, run {}", folder.path().display()));
        let nodes = folder.path().join("nodes");
        let prepared = checked
            .prepare(seed, self.choice.clone(), &nodes, progress)
            .await?;
        super::test(prepared, folder, progress, &self.interrupt).await
    }
}
