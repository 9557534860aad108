//! Selects the remote machines of the `ssh` and `vagrant` environments, and opens an environment on them.

use super::vagrant;
use crate::exit::{Failure, Result};
use crate::progress::Progress;
use crate::spec::TestSpec;
use parking_lot::Mutex;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use testbed::Environment;
use testbed::doctor::EnvironmentKind;
use testbed::remote::inventory::{self, Home, Machine};
use testbed::remote::requirements::Requirements;

/// Validates the inventory and the presence of the agent without contacting any machine.
pub(crate) fn validate(kind: EnvironmentKind, spec: &TestSpec) -> Result<()> {
    if !kind.is_remote() {
        return match &spec.inventory {
            Some(_) => Err(unused_inventory(&spec.env)),
            None => Ok(()),
        };
    }
    match kind {
        // Only vagrant knows the machines, and it may have to create them first.
        EnvironmentKind::Vagrant => vagrant::directory(spec.inventory.as_deref()).map(|_| ())?,
        _ => select("ssh", spec, &|_| {}).map(|_| ())?,
    }
    agent().map(|_| ())
}

pub(crate) fn unused_inventory(env: &str) -> Failure {
    Failure::usage(format!(
        "inventory: the environment {env} uses only this machine; omit the environment to use the inventory"
    ))
}

/// Returns the environment that `env` stands for. With an inventory, `auto` means its machines.
pub(crate) fn environment<'a>(env: &'a str, inventory: Option<&Path>) -> &'a str {
    match (env, inventory) {
        ("auto", Some(directory)) if directory.is_dir() => "vagrant",
        ("auto", Some(_)) => "ssh",
        _ => env,
    }
}

impl TestSpec {
    /// Returns the environment that the spec requests.
    pub(crate) fn environment(&self) -> &str {
        environment(&self.env, self.inventory.as_deref())
    }

    /// Applies `--env` and `--inventory`. Either one alone also overrides what contradicts it in the spec.
    pub(crate) fn override_machines(&mut self, env: Option<&str>, inventory: Option<&Path>) {
        match (env, inventory) {
            (None, Some(_)) => self.env = environment("auto", inventory).to_owned(),
            (Some(env), _) => env.clone_into(&mut self.env),
            (None, None) => {}
        }
        if inventory.is_some() || env.is_some_and(is_local) {
            self.inventory = inventory.map(Path::to_owned);
        }
    }
}

/// Returns whether an environment is known to use only this machine.
pub(crate) fn is_local(env: &str) -> bool {
    env != "auto"
        && env
            .parse()
            .is_ok_and(|kind: EnvironmentKind| !kind.is_remote())
}

/// Returns a line for each machine that a spec would use. Those of Vagrant are not known before they run.
pub(crate) fn planned(spec: &TestSpec) -> Result<Vec<String>> {
    if spec.environment() != "ssh" {
        return Ok(Vec::new());
    }
    Ok(select("ssh", spec, &|_| {})?.iter().map(describe).collect())
}

fn describe(machine: &Machine) -> String {
    format!("{} is {machine}", machine.login.node)
}

/// Returns the first `spec.nodes` machines of the inventory.
fn select(name: &str, spec: &TestSpec, note: &dyn Fn(&str)) -> Result<Vec<Machine>> {
    let listed = list(name, spec.inventory.as_deref(), spec.nodes, note)?;
    if listed.len() < spec.nodes {
        return Err(Failure::usage(format!(
            "nodes: {} are requested, but the inventory lists {}",
            spec.nodes,
            listed.len()
        )));
    }
    Ok(listed)
}

/// Returns the first `count` machines of `ssh` or `vagrant`. `note` receives progress messages for slow steps.
pub(crate) fn list(
    name: &str,
    inventory: Option<&Path>,
    count: usize,
    note: &dyn Fn(&str),
) -> Result<Vec<Machine>> {
    if name == "vagrant" {
        return vagrant::machines(inventory, count, note);
    }
    let path = inventory.ok_or_else(|| {
        Failure::usage("--env ssh: list the machines with --inventory FILE, or --hosts FILE")
    })?;
    let text = crate::spec::settings(path)?;
    // A spec is validated for each of its variants, and resolving an inventory starts a program for each host.
    static LAST_READ: Mutex<Option<(String, usize, Vec<Machine>)>> = Mutex::new(None);
    let mut last_read = LAST_READ.lock();
    if let Some((last_text, last_count, machines)) = &*last_read
        && (last_text, *last_count) == (&text, count)
    {
        return Ok(machines.clone());
    }
    let origin = path.display().to_string();
    let machines =
        inventory::read_machines(&text, &origin, &Home::here(), count).map_err(Failure::usage)?;
    *last_read = Some((text, count, machines.clone()));
    Ok(machines)
}

/// Returns the path of `shakedown-agent`, which must be next to this program.
fn agent() -> Result<PathBuf> {
    let agent = super::program::sibling("shakedown-agent")?;
    if agent.is_file() {
        Ok(agent)
    } else {
        Err(Failure::usage(format!(
            "{} is missing, which other machines need. Install the release archive, or `cargo install` the package shakedown (docs/start.md). In a checkout, run `cargo build`",
            agent.display()
        )))
    }
}

/// Opens an environment on the machines, which must meet the requirements of the store.
pub(crate) async fn connect(
    name: &str,
    spec: &TestSpec,
    dir: &Path,
    binary: Option<&Path>,
    required: Requirements,
    progress: &Progress,
) -> Result<Arc<dyn Environment>> {
    let run = dir.parent().and_then(Path::file_name).unwrap_or_default();
    progress.phase(
        "machines",
        &format!(
            "{} on {name}: checking requirements and uploading files",
            spec.nodes
        ),
    );
    let reporter = progress.clone();
    let plan = testbed::ssh::SshRun {
        run: run.to_string_lossy().into_owned(),
        agent: agent()?,
        programs: binary.map(Path::to_owned).into_iter().collect(),
        name: if name == "vagrant" { "vagrant" } else { "ssh" },
        report: Arc::new(move |line| reporter.note(line)),
    };
    std::fs::create_dir_all(dir)?;
    let clients = dir.canonicalize()?;
    let selected = select(name, spec, &|line| progress.note(line))?;
    selected
        .iter()
        .for_each(|machine| progress.note(&describe(machine)));
    let machines = testbed::ssh::open(selected, plan, required).await;
    let machines = machines.map_err(|error| Failure::harness(error.to_string()))?;
    machines.keep_clients_in(clients);
    super::tunnel::announce(machines.as_ref(), progress);
    Ok(machines)
}

/// Cleans up what runs left on the machines, and returns each machine's label and report.
pub(crate) async fn heal(machines: Vec<Machine>) -> Vec<(String, testbed::Result<Option<String>>)> {
    let healing = machines.into_iter().map(|machine| async move {
        let node = format!("{} ({})", machine.login.node, machine.login.host);
        (node, testbed::ssh::heal(machine).await)
    });
    futures::future::join_all(healing).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_inventory_must_list_enough_machines() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("hosts.yaml");
        std::fs::write(&path, "hosts: [{host: a}, {host: b}, {host: c}]").unwrap();
        let spec = |nodes| TestSpec {
            nodes,
            inventory: Some(path.clone()),
            ..TestSpec::default()
        };
        assert_eq!(select("ssh", &spec(2), &|_| {}).unwrap().len(), 2);
        let error = select("ssh", &spec(4), &|_| {}).unwrap_err().to_string();
        assert_eq!(error, "nodes: 4 are requested, but the inventory lists 3");
        let error = select("ssh", &TestSpec::default(), &|_| {})
            .unwrap_err()
            .to_string();
        assert!(error.contains("--hosts"), "{error}");
    }
}
