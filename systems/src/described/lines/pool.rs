//! The process pool of a client program. Processes are started on demand, reused, and replaced when they hang.

use super::process::{Record, Running};
use crate::client_clocks::ClientClocks;
use crate::described::deployment::Deployment;
use crate::described::description::Description;
use crate::described::placeholders::{ClientNames, StaticNames};
use crate::described::template::fill_all;
use crate::described::{Installation, programs::find};
use crate::{Error, Result};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use testbed::container::{self, Container};
use tokio::process::Command;

/// A process is considered hung if a request is pending and it has been silent for this long. The value is generous
/// because many processes start at once, which is slow on a busy machine.
pub(super) const SILENCE: Duration = Duration::from_secs(5);
/// Maximum number of concurrent processes, so that an unresponsive store cannot fill the machine with waiting clients.
const MOST_PROCESSES: usize = 128;
/// The program is reported as broken after this many starts without any response.
const FRUITLESS: u64 = 10;

/// All client processes of one run.
pub struct Programs {
    pub clocks: Option<ClientClocks>,
    /// Number of clients that one process serves concurrently.
    parallel: usize,
    /// The located program, unless its name depends on the run.
    program: Option<String>,
    /// The program and its arguments in the current run.
    command: Mutex<Vec<String>>,
    /// The container to run the program in, if any.
    container: Mutex<Option<Container>>,
    folder: Mutex<PathBuf>,
    /// Files that the program needs in its working directory.
    files: &'static [(&'static str, &'static str)],
    /// The file that receives the standard error of the processes.
    log: Mutex<Option<PathBuf>>,
    pub(super) idle: Mutex<Vec<Seat>>,
    pub(super) silence: Duration,
    pub(super) requests: AtomicU64,
    seats: AtomicU64,
    pub(super) record: Arc<Record>,
}

/// A slot in a process, used by one client at a time. The program identifies it by its number.
pub(super) struct Seat {
    pub number: u64,
    pub process: Arc<Running>,
}

impl Programs {
    /// Creates the pool, and checks that the program exists.
    pub fn new(
        description: &'static Description,
        settings: &BTreeMap<String, String>,
        installation: &Installation,
    ) -> Result<Self> {
        let names = StaticNames::new(description, settings);
        let words = description.client_command();
        let mut program = words.first().and_then(|word| word.fill(&names).ok());
        let container =
            installation.for_client(description, program.as_deref().unwrap_or_default())?;
        if let (Some(program), None) = (&mut program, &container) {
            let found = find(program, &description.folder, &description.server.paths);
            let found = found.ok_or_else(|| {
                let name = &description.system;
                Error::Failed(format!(
                    "{name}: its client program `{program}` is not installed"
                ))
            })?;
            *program = found.display().to_string();
        }
        Ok(Self::unchecked(description, settings, program, container))
    }

    /// Creates the pool without looking for the program.
    pub fn unchecked(
        description: &'static Description,
        settings: &BTreeMap<String, String>,
        program: Option<String>,
        container: Option<Container>,
    ) -> Self {
        let client = description.client.as_ref();
        let names = StaticNames::new(description, settings);
        let command = fill_all(description.client_command(), &names);
        Self {
            clocks: client
                .filter(|client| client.stamps)
                .map(|_| ClientClocks::default()),
            parallel: client.map_or(1, |client| client.parallel),
            // Arguments that depend on the run are filled in when it begins.
            command: Mutex::new(located(command.unwrap_or_default(), &program)),
            program,
            container: Mutex::new(container),
            folder: Mutex::new(description.folder.clone()),
            files: description.files,
            log: Mutex::default(),
            idle: Mutex::default(),
            silence: description
                .server
                .late_after
                .map_or(SILENCE, |late| SILENCE + 8 * late.0),
            requests: AtomicU64::new(1),
            seats: AtomicU64::new(1),
            record: Arc::default(),
        }
    }

    /// Starts a new run. The standard error of the processes is logged in the given directory.
    pub fn begin(&self, folder: &Path, deployment: &Deployment) -> Result<()> {
        self.idle.lock().clear();
        let env = deployment.env()?;
        let names = ClientNames {
            deployment,
            env: env.as_ref(),
            shared: &folder.join(crate::SHARED),
        };
        let command = fill_all(deployment.description.client_command(), &names)
            .map_err(|error| Error::Setting(format!("client.program: {error}")))?;
        *self.command.lock() = located(command, &self.program);
        *self.log.lock() = Some(folder.join("client.log"));
        for (name, text) in self.files {
            let path = folder.join(name);
            std::fs::write(&path, text)
                .map_err(|error| Error::Failed(format!("{}: {error}", path.display())))?;
            *self.folder.lock() = folder.to_owned();
        }
        Ok(())
    }

    /// Sets the directory and the host names of the client container, if there is one, for the current run.
    pub fn place(&self, folder: &Path, hosts: Vec<(std::net::IpAddr, String)>) {
        if let Some(container) = self.container.lock().as_mut() {
            container.visible.retain(|path| *path != container.folder);
            container.visible.push(folder.to_owned());
            container.folder = folder.to_owned();
            container.hosts = hosts;
            container.workdir = self.folder.lock().clone();
        }
    }

    /// Returns the protocol errors that make the history unreliable, as sentences. Empty if all responses were
    /// understood.
    pub fn misunderstood(&self) -> Vec<String> {
        let mut why = Vec::new();
        let (count, shown) = &*self.record.misunderstood.lock();
        if *count > 0 {
            let shown = shown.join("; ");
            why.push(format!(
                "{count} {} from the client program could not be understood: {shown}",
                if *count == 1 { "line" } else { "lines" }
            ));
        }
        let fruitless = self.record.fruitless.load(Ordering::Relaxed);
        if fruitless >= FRUITLESS && self.record.answers.load(Ordering::Relaxed) == 0 {
            let log = self
                .log
                .lock()
                .as_ref()
                .map(|log| format!("; its errors are in {}", log.display()));
            why.push(format!(
                "the client program was started {fruitless} times and never responded; does it flush its output after \
                 each line?{}",
                log.unwrap_or_default()
            ));
        }
        why
    }

    pub(super) fn take(&self) -> Result<Seat> {
        let mut idle = self.idle.lock();
        idle.retain(|seat| !seat.process.has_ended());
        if let Some(seat) = idle.pop() {
            return Ok(seat);
        }
        let process = Arc::new(self.start()?);
        let seat = || Seat {
            number: self.seats.fetch_add(1, Ordering::Relaxed),
            process: Arc::clone(&process),
        };
        idle.extend((1..self.parallel).map(|_| seat()));
        Ok(seat())
    }

    /// Kills an unresponsive process, and starts its replacement immediately.
    pub(super) fn replace(&self, seat: Seat) {
        seat.process.end();
        drop(seat);
        if self.record.answers.load(Ordering::Relaxed) == 0 {
            self.record.fruitless.fetch_add(1, Ordering::Relaxed);
        }
        if let Ok(spare) = self.take() {
            self.idle.lock().push(spare);
        }
    }

    fn start(&self) -> Result<Running> {
        if self.record.running.load(Ordering::Relaxed) >= MOST_PROCESSES {
            let problem = format!("{MOST_PROCESSES} client processes are busy");
            return Err(Error::Failed(problem));
        }
        let mut command = self.command.lock().clone();
        let program = command.first().cloned().unwrap_or_default();
        let wrong =
            |error: std::io::Error| Error::Failed(format!("client program {program}: {error}"));
        let errors = match &*self.log.lock() {
            Some(log) => testbed::process::log_pipe(log)?.into(),
            None => Stdio::null(),
        };
        if let Some(container) = self.container.lock().as_ref() {
            command = container
                .command(&container::own_program(), command)
                .map_err(wrong)?;
        }
        // The child never outlives this process: its input closes, and the kernel kills it.
        let child = Command::new("setpriv")
            .args(["--pdeathsig", "KILL", "--"])
            .args(command)
            .current_dir(self.folder.lock().as_path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(errors)
            .kill_on_drop(true)
            .spawn()
            .map_err(wrong)?;
        Running::new(child, &self.record).map_err(wrong)
    }
}

/// Replaces the first word of a command with the located program.
fn located(mut command: Vec<String>, program: &Option<String>) -> Vec<String> {
    if let (Some(first), Some(program)) = (command.first_mut(), program) {
        first.clone_from(program);
    }
    command
}
