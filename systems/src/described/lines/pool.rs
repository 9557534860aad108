//! The process pool of a client program. Processes are started on demand, reused, and replaced when they hang.

use super::process::{ClientProcess, ResponseStats};
use crate::client_clocks::ClientClocks;
use crate::described::deployment::Deployment;
use crate::described::description::Description;
use crate::described::placeholders::{ClientResolver, StaticResolver};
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
pub(super) const HANG_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of concurrent processes, so that an unresponsive store cannot fill the machine with waiting clients.
const MAX_PROCESSES: usize = 128;
/// The program is reported as broken after this many starts without any response.
const MAX_SILENT_STARTS: u64 = 10;

/// All client processes of one run.
pub struct ClientPool {
    pub clocks: Option<ClientClocks>,
    /// Number of clients that one process serves concurrently.
    parallel: usize,
    /// The located program, unless its name depends on the run.
    program: Option<String>,
    /// The program and its arguments in the current run.
    command: Mutex<Vec<String>>,
    /// The container to run the program in, if any.
    container: Mutex<Option<Container>>,
    directory: Mutex<PathBuf>,
    /// Files that the program needs in its working directory.
    files: &'static [(&'static str, &'static str)],
    /// The file that receives the standard error of the processes.
    log: Mutex<Option<PathBuf>>,
    pub(super) idle: Mutex<Vec<Slot>>,
    pub(super) hang_timeout: Duration,
    pub(super) requests: AtomicU64,
    slots: AtomicU64,
    pub(super) stats: Arc<ResponseStats>,
}

/// A slot in a process, used by one client at a time. The program identifies it by its number.
pub(super) struct Slot {
    pub number: u64,
    pub process: Arc<ClientProcess>,
}

impl ClientPool {
    /// Creates the pool, and checks that the program exists.
    pub fn new(
        description: &'static Description,
        settings: &BTreeMap<String, String>,
        installation: &Installation,
    ) -> Result<Self> {
        let resolver = StaticResolver::new(description, settings);
        let args = description.client_command();
        let mut program = args.first().and_then(|word| word.fill(&resolver).ok());
        let container =
            installation.for_client(description, program.as_deref().unwrap_or_default())?;
        if let (Some(program), None) = (&mut program, &container) {
            let found = find(program, &description.directory, &description.server.paths);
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
        let resolver = StaticResolver::new(description, settings);
        let command = fill_all(description.client_command(), &resolver);
        Self {
            clocks: client
                .filter(|client| client.timestamps)
                .map(|_| ClientClocks::default()),
            parallel: client.map_or(1, |client| client.parallel),
            // Arguments that depend on the run are filled in when it begins.
            command: Mutex::new(with_program(command.unwrap_or_default(), &program)),
            program,
            container: Mutex::new(container),
            directory: Mutex::new(description.directory.clone()),
            files: description.files,
            log: Mutex::default(),
            idle: Mutex::default(),
            hang_timeout: description
                .server
                .slow_response_threshold
                .map_or(HANG_TIMEOUT, |late| HANG_TIMEOUT + 8 * late.0),
            requests: AtomicU64::new(1),
            slots: AtomicU64::new(1),
            stats: Arc::default(),
        }
    }

    /// Starts a new run. The standard error of the processes is logged in the given directory.
    pub fn begin(&self, dir: &Path, deployment: &Deployment) -> Result<()> {
        self.idle.lock().clear();
        let env = deployment.env()?;
        let resolver = ClientResolver {
            deployment,
            env: env.as_ref(),
            shared: &dir.join(crate::SHARED),
        };
        let command = fill_all(deployment.description.client_command(), &resolver)
            .map_err(|error| Error::Setting(format!("client.program: {error}")))?;
        *self.command.lock() = with_program(command, &self.program);
        *self.log.lock() = Some(dir.join("client.log"));
        for (name, text) in self.files {
            let path = dir.join(name);
            std::fs::write(&path, text)
                .map_err(|error| Error::Failed(format!("{}: {error}", path.display())))?;
            *self.directory.lock() = dir.to_owned();
        }
        Ok(())
    }

    /// Sets the directory and the host names of the client container, if there is one, for the current run.
    pub fn configure_container(&self, dir: &Path, hosts: Vec<(std::net::IpAddr, String)>) {
        if let Some(container) = self.container.lock().as_mut() {
            container
                .visible
                .retain(|path| *path != container.directory);
            container.visible.push(dir.to_owned());
            container.directory = dir.to_owned();
            container.hosts = hosts;
            container.workdir = self.directory.lock().clone();
        }
    }

    /// Returns the protocol errors that make the history unreliable, as sentences. Empty if all responses were
    /// understood.
    pub fn malformed_responses(&self) -> Vec<String> {
        let mut why = Vec::new();
        let (count, shown) = &*self.stats.malformed.lock();
        if *count > 0 {
            let shown = shown.join("; ");
            why.push(format!(
                "{count} {} from the client program could not be understood: {shown}",
                if *count == 1 { "line" } else { "lines" }
            ));
        }
        let silent_starts = self.stats.silent_starts.load(Ordering::Relaxed);
        if silent_starts >= MAX_SILENT_STARTS && self.stats.responses.load(Ordering::Relaxed) == 0 {
            let log = self
                .log
                .lock()
                .as_ref()
                .map(|log| format!("; its errors are in {}", log.display()));
            why.push(format!(
                "the client program was started {silent_starts} times and never responded; is the machine overloaded, or does the \
                 program not flush its output after each line?{}",
                log.unwrap_or_default()
            ));
        }
        why
    }

    pub(super) fn take(&self) -> Result<Slot> {
        let mut idle = self.idle.lock();
        idle.retain(|slot| !slot.process.has_exited());
        if let Some(slot) = idle.pop() {
            return Ok(slot);
        }
        let process = Arc::new(self.start()?);
        let slot = || Slot {
            number: self.slots.fetch_add(1, Ordering::Relaxed),
            process: Arc::clone(&process),
        };
        idle.extend((1..self.parallel).map(|_| slot()));
        Ok(slot())
    }

    /// Kills an unresponsive process, and starts its replacement immediately.
    pub(super) fn replace(&self, slot: Slot) {
        slot.process.end();
        drop(slot);
        if self.stats.responses.load(Ordering::Relaxed) == 0 {
            self.stats.silent_starts.fetch_add(1, Ordering::Relaxed);
        }
        if let Ok(spare) = self.take() {
            self.idle.lock().push(spare);
        }
    }

    fn start(&self) -> Result<ClientProcess> {
        if self.stats.running.load(Ordering::Relaxed) >= MAX_PROCESSES {
            let problem = format!("{MAX_PROCESSES} client processes are busy");
            return Err(Error::Failed(problem));
        }
        let mut command = self.command.lock().clone();
        let program = command.first().cloned().unwrap_or_default();
        let to_error =
            |error: std::io::Error| Error::Failed(format!("client program {program}: {error}"));
        let errors = match &*self.log.lock() {
            Some(log) => testbed::process::log_pipe(log)?.into(),
            None => Stdio::null(),
        };
        if let Some(container) = self.container.lock().as_ref() {
            command = container
                .command(&container::own_program(), command)
                .map_err(to_error)?;
        }
        // The child never outlives this process: its input closes, and the kernel kills it.
        let child = Command::new("setpriv")
            .args(["--pdeathsig", "KILL", "--"])
            .args(command)
            .current_dir(self.directory.lock().as_path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(errors)
            .kill_on_drop(true)
            .spawn()
            .map_err(to_error)?;
        ClientProcess::new(child, &self.stats).map_err(to_error)
    }
}

/// Replaces the first word of a command with the located program.
fn with_program(mut command: Vec<String>, program: &Option<String>) -> Vec<String> {
    if let (Some(first), Some(program)) = (command.first_mut(), program) {
        first.clone_from(program);
    }
    command
}
