//! Starts Vagrant's virtual machines if they are not running, and halts those again when the harness exits.

use crate::exit::{Failure, Result};
use parking_lot::Mutex;
use std::fs::{File, TryLockError};
use std::io::Read;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use testbed::remote::inventory::{self, Home, Machine};

/// The default directory of the Vagrantfile, and the default prefix of its private network.
const DEFAULT_DIRECTORY: &str = "vagrant";
const DEFAULT_NETWORK: &str = "192.168.61";
/// Timeout for queries. Vagrant itself takes seconds to start.
const QUERY_TIMEOUT: Duration = Duration::from_secs(120);
/// Timeout for `vagrant up`, which may have to download a box.
const UP_TIMEOUT: Duration = Duration::from_secs(3600);

/// A script that halts the machines once its standard input closes, which happens when the harness exits. It retries,
/// because vagrant refuses to halt a machine that is still starting.
const HALT_SCRIPT: &str = "cat > /dev/null
for try in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20; do
    vagrant halt \"$@\" > /dev/null 2>&1 && exit
    sleep 15
done";
/// The process that runs [`HALT_SCRIPT`], if this process has started machines. They are shared by all runs of one
/// command.
static HALT_PROCESS: Mutex<Option<Child>> = Mutex::new(None);

/// Returns the directory of the Vagrantfile, and checks that the file exists.
pub fn directory(directory: Option<&Path>) -> Result<&Path> {
    let directory = directory.unwrap_or(Path::new(DEFAULT_DIRECTORY));
    if directory.join("Vagrantfile").is_file() {
        Ok(directory)
    } else {
        Err(Failure::usage(format!(
            "--env vagrant: {} has no Vagrantfile; specify its directory with --inventory",
            directory.display()
        )))
    }
}

/// Returns the first `count` machines of a Vagrantfile. Machines that are not running are started, and are halted again
/// however this process exits.
pub fn machines(path: Option<&Path>, count: usize, note: &dyn Fn(&str)) -> Result<Vec<Machine>> {
    let dir = directory(path)?;
    let mut halt_process = HALT_PROCESS.lock();
    if halt_process.is_none() {
        let lock = lock(dir, note)?;
        let status = run_vagrant(dir, &["status", "--machine-readable"], QUERY_TIMEOUT)?;
        let stopped = stopped(&status);
        if let Some(first) = stopped.first() {
            note(&format!(
                "vagrant up: {first} is not running; the first start takes a few minutes, and it will be halted afterwards"
            ));
            *halt_process = Some(spawn_halt_process(dir, &stopped, lock)?);
            run_vagrant(dir, &["up"], UP_TIMEOUT)?;
        }
    }
    drop(halt_process);
    let config = run_vagrant(dir, &["ssh-config"], QUERY_TIMEOUT)?;
    let mut machines =
        inventory::read_machines(&config, "vagrant ssh-config", &Home::here(), count)
            .map_err(Failure::usage)?;
    // The ssh address may be a forwarded local port. Nodes reach each other at the addresses that the Vagrantfile
    // assigns.
    let network = std::env::var("SHAKEDOWN_NETWORK").unwrap_or_else(|_| DEFAULT_NETWORK.into());
    for (at, machine) in machines.iter_mut().enumerate() {
        let address = format!("{network}.{}", 11 + at);
        let address = address.parse().map_err(|_| {
            Failure::usage(format!(
                "SHAKEDOWN_NETWORK: {network} is not an address prefix such as 192.168.61"
            ))
        })?;
        machine.login.address = Some(address);
    }
    Ok(machines)
}

/// Halts the machines that this process has started, and waits for that to finish.
pub fn halt_started_machines() {
    let mut halt_process = HALT_PROCESS.lock();
    if let Some(mut child) = halt_process.take() {
        eprintln!("vagrant halt: stopping the machines that shakedown started");
        // `wait` closes the script's standard input first.
        let _ = child.wait();
    }
}

/// Locks the Vagrantfile. The process that will halt the machines holds the lock by keeping the file open.
fn lock(directory: &Path, note: &dyn Fn(&str)) -> Result<File> {
    let file = File::open(directory.join("Vagrantfile"))?;
    match file.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            note(
                "vagrant: another shakedown has started the machines; waiting until it has halted them",
            );
            file.lock()?;
        }
        // Some file systems have no locks.
        Err(TryLockError::Error(_)) => {}
    }
    Ok(file)
}

/// Starts the process that will halt the machines. It holds the lock until then.
fn spawn_halt_process(directory: &Path, machines: &[&str], lock: File) -> Result<Child> {
    let child = Command::new("sh")
        .args(["-c", HALT_SCRIPT, "sh"])
        .args(machines)
        .current_dir(directory)
        .env("VAGRANT_CHECKPOINT_DISABLE", "1")
        .stdin(Stdio::piped())
        .stdout(lock)
        .stderr(Stdio::null())
        // A separate process group keeps Ctrl-C from reaching the script.
        .process_group(0)
        .spawn();
    Ok(child?)
}

/// Runs vagrant in a directory and returns its standard output.
fn run_vagrant(directory: &Path, args: &[&str], limit: Duration) -> Result<String> {
    let what = format!("vagrant {}", args.join(" "));
    let mut child = Command::new("vagrant")
        .args(args)
        .current_dir(directory)
        .env("VAGRANT_CHECKPOINT_DISABLE", "1")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(|error| Failure::usage(format!("{what}: {error}; is vagrant installed?")))?;
    let stdout = child.stdout.take();
    let reader = std::thread::spawn(move || {
        let mut text = String::new();
        if let Some(mut stdout) = stdout {
            // After a read error, the output so far is still returned.
            let _ = stdout.read_to_string(&mut text);
        }
        text
    });
    let status = super::program::wait(&mut child, limit)?;
    let status =
        status.ok_or_else(|| Failure::harness(format!("{what}: timed out after {limit:?}")))?;
    let text = reader.join().unwrap_or_default();
    if status.success() {
        Ok(text)
    } else {
        Err(Failure::harness(format!(
            "{what} in {}: {status}",
            directory.display()
        )))
    }
}

/// Returns the nodes that are not running, from the `time,machine,kind,value` lines of `vagrant status
/// --machine-readable`.
fn stopped(status: &str) -> Vec<&str> {
    let stopped = status.lines().filter_map(|line| {
        let mut fields = line.split(',').skip(1);
        let (machine, kind, state) = (fields.next()?, fields.next()?, fields.next()?);
        let is_node = machine
            .strip_prefix('n')
            .is_some_and(|n| n.parse::<u8>().is_ok());
        (is_node && kind == "state" && state != "running").then_some(machine)
    });
    stopped.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stopped_nodes_are_parsed_from_vagrant_status() {
        let line = |machine: &str, state: &str| format!("1732,{machine},state,{state}\n");
        let up = line("n1", "running") + "1732,n2,provider-name,libvirt\n" + &line("n2", "running");
        let without_controller = up.clone() + &line("controller", "not_created");
        assert!(stopped(&without_controller).is_empty());
        let with_two_stopped = up + &line("n3", "shutoff") + &line("n4", "not_created");
        assert_eq!(stopped(&with_two_stopped), ["n3", "n4"]);
    }
}
