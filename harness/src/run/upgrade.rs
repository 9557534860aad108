//! Prepares a run with upgrades, and says afterwards which releases it has tested.

use crate::exit::{Failure, Result};
use crate::spec::TestSpec;
use checker::history::faults::{FaultRecord, Step};
use nemesis::{Direction, FaultKind};
use results::amounts::pluralize;
use systems::System;

/// Adds the fault `upgrade` if the spec has `upgrade_to`. It replaces the default faults, and joins explicitly chosen
/// ones.
pub fn add_fault(spec: &mut TestSpec) {
    let name = FaultKind::Upgrade.to_string();
    if spec.upgrade_to.is_some() && !spec.nemesis.contains(&name) && spec.scenario_entry().is_none()
    {
        if spec.is_automatic(crate::spec::Adaptable::Nemesis) {
            spec.nemesis.clear();
        }
        spec.nemesis.push(name);
    }
}

/// Registers the new release with the system, if the spec has one.
pub fn offer(spec: &TestSpec, system: &dyn System) -> Result<()> {
    let Some(directory) = &spec.upgrade_to else {
        return Ok(());
    };
    let offered = match system.servers().and_then(|servers| servers.releases()) {
        _ if !spec.schedule.is_empty()
            && spec
                .schedule
                .iter()
                .all(|fault| fault.kind != FaultKind::Upgrade) =>
        {
            Err("the schedule has no fault `upgrade`".to_owned())
        }
        Some(releases) => releases.offer(directory).map_err(|error| error.to_string()),
        None => Err(format!(
            "system {} has no server program that could be replaced",
            system.name()
        )),
    };
    offered.map_err(|why| Failure::usage(format!("upgrade_to: {why}")))
}

/// Returns the new program's path and hash, as a name and value for the results.
pub fn described(system: &dyn System) -> Option<(String, String)> {
    let path = system.servers()?.releases()?.new_program()?;
    let program = crate::run::environment::program::identify(&path).ok()?;
    let version = system
        .software()
        .and_then(|software| software.version_of(&path));
    let version = version.map(|version| version + ", ").unwrap_or_default();
    Some((
        "new release".into(),
        format!("{version}{}, SHA-256 {}", path.display(), program.sha256),
    ))
}

/// Returns a sentence that names both releases, and says whether the servers went back to the old one.
pub(super) fn remark(run: &results::Run, faults: &[FaultRecord]) -> Option<String> {
    let fact = |prefix: &str| {
        run.machine
            .iter()
            .find(|(name, _)| name.starts_with(prefix))
    };
    let new = fact("new release")?.1.split(", ").next()?;
    let program = run.program.as_ref().map(|program| &program.path);
    let old = fact("version of ")
        .map(|(_, version)| version)
        .or(program)?;
    let count = |direction: Direction, step: Step| -> usize {
        let variant = nemesis::Variant::from(direction).to_string();
        let is_counted = |record: &&FaultRecord| {
            record.step == step && record.kind == FaultKind::Upgrade && record.variant == variant
        };
        let records = faults.iter().filter(is_counted);
        records.map(|record| record.targets.len()).sum()
    };
    let rollbacks = match count(Direction::ToOld, Step::Healed) {
        done if done < count(Direction::ToOld, Step::Effective) => {
            "A rollback failed; if the store does not promise that it works, pass --upgrade-once"
                .into()
        }
        0 => "No rollback was tested".into(),
        done => format!("A server was rolled back {}", pluralize(done, "time")),
    };
    Some(format!(
        "A server was upgraded from `{old}` to `{new}` {}. {rollbacks}.",
        pluralize(count(Direction::ToNew, Step::Healed), "time")
    ))
}
