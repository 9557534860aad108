//! Vagrant's virtual machines: brought up where they are not, and left as they were found.

use crate::exit::{Failure, Result};
use parking_lot::Mutex;
use std::fs::{File, TryLockError};
use std::io::Read;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use testbed::remote::inventory::{self, Home, Login};

/// Where the Vagrantfile is, and the network that it makes, unless told otherwise.
const FOLDER: &str = "vagrant";
const NETWORK: &str = "192.168.61";
/// For questions; vagrant itself takes seconds to start.
const ASKED: Duration = Duration::from_secs(120);
/// For machines that are made, with a box that is fetched.
const UP: Duration = Duration::from_secs(3600);

/// Waits for its standard input to end, which it does with the process that started it, and switches machines off. While
/// vagrant still brings one up, it refuses that.
const SWITCH_OFF: &str = "cat > /dev/null
for try in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20; do
    vagrant halt \"$@\" > /dev/null 2>&1 && exit
    sleep 15
done";
/// The process that does so, if this one has brought machines up. They serve all runs of one command.
static SWITCHES_OFF: Mutex<Option<Child>> = Mutex::new(None);

/// The folder of a Vagrantfile.
pub fn folder(folder: Option<&Path>) -> Result<&Path> {
    let folder = folder.unwrap_or(Path::new(FOLDER));
    match folder.join("Vagrantfile").is_file() {
        true => Ok(folder),
        false => Err(Failure::usage(format!(
            "--env vagrant: {} has no Vagrantfile; name its folder by --inventory",
            folder.display()
        ))),
    }
}

/// The machines of a Vagrantfile, brought up if they are not: then they are switched off again when this process ends,
/// whatever ends it.
pub fn logins(path: Option<&Path>, note: &dyn Fn(&str)) -> Result<Vec<Login>> {
    let folder = folder(path)?;
    let mut switches_off = SWITCHES_OFF.lock();
    if switches_off.is_none() {
        let lock = lock(folder, note)?;
        let status = told(folder, &["status", "--machine-readable"], ASKED)?;
        let stopped = stopped(&status);
        if let Some(first) = stopped.first() {
            note(&format!(
                "vagrant up: {first} does not run yet; the first time this takes some minutes; it is switched off again afterwards"
            ));
            *switches_off = Some(switch_off_afterwards(folder, &stopped, lock)?);
            told(folder, &["up"], UP)?;
        }
    }
    drop(switches_off);
    let config = told(folder, &["ssh-config"], ASKED)?;
    let mut logins = inventory::parse_ssh_config(&config, "vagrant ssh-config", &Home::here())
        .map_err(Failure::usage)?;
    // Where ssh gets in may be a port of this machine. The others are reached by the addresses that the Vagrantfile gives.
    let network = std::env::var("SHAKEDOWN_NETWORK").unwrap_or_else(|_| NETWORK.into());
    for (at, login) in logins.iter_mut().enumerate() {
        let address = format!("{network}.{}", 11 + at);
        let address = address.parse().map_err(|_| {
            Failure::usage(format!(
                "SHAKEDOWN_NETWORK: {network} is no beginning of an address"
            ))
        })?;
        login.address = Some(address);
    }
    Ok(logins)
}

/// Switches off what this process has brought up, and waits for it.
pub fn leave_as_found() {
    let mut switches_off = SWITCHES_OFF.lock();
    if let Some(mut child) = switches_off.take() {
        eprintln!("vagrant halt: the machines are switched off, as they were before");
        // Closes its standard input, too.
        let _ = child.wait();
    }
}

/// The Vagrantfile, locked for as long as it is open: by whoever will switch its machines off.
fn lock(folder: &Path, note: &dyn Fn(&str)) -> Result<File> {
    let file = File::open(folder.join("Vagrantfile"))?;
    match file.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            note(
                "vagrant: another shakedown has brought the machines up; waiting until it has switched them off",
            );
            file.lock()?;
        }
        // Some file systems have no locks.
        Err(TryLockError::Error(_)) => {}
    }
    Ok(file)
}

/// Starts the process that switches machines off; it keeps the lock until then.
fn switch_off_afterwards(folder: &Path, machines: &[&str], lock: File) -> Result<Child> {
    let child = Command::new("sh")
        .args(["-c", SWITCH_OFF, "sh"])
        .args(machines)
        .current_dir(folder)
        .env("VAGRANT_CHECKPOINT_DISABLE", "1")
        .stdin(Stdio::piped())
        .stdout(lock)
        .stderr(Stdio::null())
        // What is typed to interrupt this process is not meant for it.
        .process_group(0)
        .spawn();
    Ok(child?)
}

/// Runs vagrant in a folder and returns what it prints on standard output.
fn told(folder: &Path, args: &[&str], limit: Duration) -> Result<String> {
    let what = format!("vagrant {}", args.join(" "));
    let mut child = Command::new("vagrant")
        .args(args)
        .current_dir(folder)
        .env("VAGRANT_CHECKPOINT_DISABLE", "1")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(|error| Failure::usage(format!("{what}: {error}; is vagrant installed?")))?;
    let stdout = child.stdout.take();
    let reading = std::thread::spawn(move || {
        let mut text = String::new();
        if let Some(mut stdout) = stdout {
            // What it said until it ended.
            let _ = stdout.read_to_string(&mut text);
        }
        text
    });
    let status = super::program::wait(&mut child, limit)?;
    let status =
        status.ok_or_else(|| Failure::harness(format!("{what}: no end after {limit:?}")))?;
    let text = reading.join().unwrap_or_default();
    match status.success() {
        true => Ok(text),
        false => Err(Failure::harness(format!(
            "{what} in {}: {status}",
            folder.display()
        ))),
    }
}

/// The nodes that do not run, as `vagrant status --machine-readable` says: lines `time,machine,kind,value`.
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
    fn nodes_that_do_not_run_are_found_in_what_vagrant_says() {
        let line = |machine: &str, state: &str| format!("1732,{machine},state,{state}\n");
        let up = line("n1", "running") + "1732,n2,provider-name,libvirt\n" + &line("n2", "running");
        let without_controller = up.clone() + &line("controller", "not_created");
        assert!(stopped(&without_controller).is_empty());
        let two = up + &line("n3", "shutoff") + &line("n4", "not_created");
        assert_eq!(stopped(&two), ["n3", "n4"]);
    }
}
