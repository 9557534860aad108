//! Machines that are reached by ssh: which ones, and the environment that they make.

use super::vagrant;
use crate::exit::{Failure, Result};
use crate::progress::Progress;
use crate::spec::Spec;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use testbed::Environment;
use testbed::doctor::Wanted;
use testbed::remote::inventory::{self, Home, Login};
use testbed::remote::requirements::Requirements;

/// What can be told of the machines without a word to any of them.
pub fn check(wanted: Wanted, spec: &Spec) -> Result<()> {
    if !wanted.elsewhere() {
        return Ok(());
    }
    match wanted {
        // Which ones there are is known only to vagrant, which may have to make them.
        Wanted::Vagrant => vagrant::folder(spec.inventory.as_deref()).map(|_| ())?,
        _ => logins("ssh", spec, &|_| {}).map(|_| ())?,
    }
    agent().map(|_| ())
}

/// The machines that a spec names, as many as it wants.
fn logins(name: &str, spec: &Spec, note: &dyn Fn(&str)) -> Result<Vec<Login>> {
    let listed = all(name, spec.inventory.as_deref(), note)?;
    if listed.len() < spec.nodes {
        return Err(Failure::usage(format!(
            "nodes: {} are wanted, and {} are listed",
            spec.nodes,
            listed.len()
        )));
    }
    Ok(listed.into_iter().take(spec.nodes).collect())
}

/// All machines of `ssh` or `vagrant`. `note` is told what takes long.
pub fn all(name: &str, inventory: Option<&Path>, note: &dyn Fn(&str)) -> Result<Vec<Login>> {
    match name {
        "vagrant" => vagrant::logins(inventory, note),
        _ => {
            let path = inventory
                .ok_or_else(|| Failure::usage("--env ssh: name the machines by --hosts FILE"))?;
            let origin = path.display().to_string();
            let text = crate::spec::settings(path)?;
            inventory::read(&text, &origin, &Home::here()).map_err(Failure::usage)
        }
    }
}

/// `shakedown-agent` beside this program.
fn agent() -> Result<PathBuf> {
    let agent = super::program::beside("shakedown-agent")?;
    match agent.is_file() {
        true => Ok(agent),
        false => Err(Failure::usage(format!(
            "{} is missing: cargo build --release -p agent",
            agent.display()
        ))),
    }
}

pub async fn open(
    name: &str,
    spec: &Spec,
    dir: &Path,
    binary: Option<&Path>,
    progress: &Progress,
) -> Result<Arc<dyn Environment>> {
    open_for(name, spec, dir, binary, Requirements::default(), progress).await
}

/// The same for a store that needs more of them than strata does.
pub async fn open_for(
    name: &str,
    spec: &Spec,
    dir: &Path,
    binary: Option<&Path>,
    required: Requirements,
    progress: &Progress,
) -> Result<Arc<dyn Environment>> {
    let run = dir.parent().and_then(Path::file_name).unwrap_or_default();
    progress.phase(
        "machines",
        &format!(
            "{} of {name}: looked at, and brought what they lack",
            spec.nodes
        ),
    );
    let told = progress.clone();
    let plan = testbed::ssh::SshRun {
        run: run.to_string_lossy().into_owned(),
        agent: agent()?,
        programs: binary.map(Path::to_owned).into_iter().collect(),
        name: if name == "vagrant" { "vagrant" } else { "ssh" },
        told: Arc::new(move |line| told.note(line)),
    };
    std::fs::create_dir_all(dir)?;
    let clients = dir.canonicalize()?;
    let logins = logins(name, spec, &|line| progress.note(line))?;
    let machines = testbed::ssh::open_for(logins, plan, required).await;
    let machines = machines.map_err(|error| Failure::harness(error.to_string()))?;
    machines.keep_clients_in(clients);
    Ok(machines)
}

/// Undoes what runs left on the machines; what each of them says, by its node.
pub async fn heal(logins: Vec<Login>) -> Vec<(String, testbed::Result<Option<String>>)> {
    let healing = logins.into_iter().map(|login| async move {
        let node = format!("{} ({})", login.node, login.host);
        (node, testbed::ssh::heal(login).await)
    });
    futures::future::join_all(healing).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn machines_are_as_many_as_are_wanted_or_it_is_said() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("hosts.yaml");
        std::fs::write(&path, "hosts: [{host: a}, {host: b}, {host: c}]").unwrap();
        let spec = |nodes| Spec {
            nodes,
            inventory: Some(path.clone()),
            ..Spec::default()
        };
        assert_eq!(logins("ssh", &spec(2), &|_| {}).unwrap().len(), 2);
        let error = logins("ssh", &spec(4), &|_| {}).unwrap_err().to_string();
        assert_eq!(error, "nodes: 4 are wanted, and 3 are listed");
        let error = logins("ssh", &Spec::default(), &|_| {})
            .unwrap_err()
            .to_string();
        assert!(error.contains("--hosts"), "{error}");
    }
}
