//! Builds the metadata that is stored before a run starts.

use super::prepare::PreparedRun;
use super::upgrade;
use crate::exit::Result;
use crate::run::checks::recovery::integrity;
use crate::run::checks::server_checks;
use crate::run::environment::machine;
use crate::run::environment::program::{self, Binary};
use crate::run::load::workload;
use crate::spec::TestSpec;
use crate::spec::secrets::Redaction;
use crate::spec::stored::{BOOTS, SOURCES, SavedSpec};
use nemesis::{FaultKind, FaultPlan};
use results::{Deviation, Marks, Method, Run, RunDir};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use testbed::NodeId;

impl PreparedRun {
    /// Returns the contents of `spec.yaml`.
    pub fn stored(&self, directory: &RunDir) -> Result<SavedSpec> {
        let spec = TestSpec {
            seed: Some(self.seed),
            ..self.spec.clone()
        };
        let checkers = workload::checkers(&spec.workloads)?;
        let expected_checks = checkers
            .iter()
            .map(|checker| checker.name())
            .chain(self.environment.iter().flat_map(|_| server_checks::CHECKS))
            .chain(
                self.environment
                    .iter()
                    .map(|_| crate::run::checks::recovery::CHECK),
            )
            .chain(integrity::is_available(self.system.as_ref()).then_some(integrity::CHECK))
            .chain(self.backups().map(|_| crate::run::checks::backups::CHECK))
            .chain(self.scenario().map(|_| super::episodes::CHECK))
            .map(str::to_owned)
            .collect();
        let mut host = BTreeMap::new();
        if let Some(environment) = &self.environment {
            let boots = BTreeSet::from_iter(environment.boots());
            host = BTreeMap::from([
                ("environment".to_owned(), environment.name().to_owned()),
                ("chosen because".to_owned(), self.choice.why.clone()),
                (BOOTS.to_owned(), Vec::from_iter(boots).join(" ")),
            ]);
            let sources = self.binary.path().and_then(program::sources);
            host.extend(sources.map(|sources| (SOURCES.to_owned(), sources)));
        }
        let file = absolute_argument(&directory.spec());
        let mut repeat = format!("shakedown test {file} --seed {}", self.seed);
        if let Binary::Named(path) = &self.binary {
            repeat += &format!(" --binary {}", absolute_argument(path));
        }
        let replication = if spec.schedule.iter().all(|fault| fault.settings.is_empty()) {
            super::replication::conditions(&spec, self.system.as_ref())
        } else {
            None
        };
        let run = Run {
            name: spec.name.clone(),
            seed: self.seed,
            system: self.system.name().to_owned(),
            workload: spec.workloads.join("+"),
            nemesis: self.plan.kinds().iter().map(FaultKind::to_string).collect(),
            environment: self.environment_name().to_owned(),
            nodes: self.nodes().iter().map(NodeId::to_string).collect(),
            version: text::RELEASE.to_owned(),
            started: jiff::Timestamp::now().to_string(),
            repeat,
            program: self.binary.program(&self.spec, self.system.as_ref())?,
            machine: machine::facts()
                .into_iter()
                .chain(self.system.versions())
                .chain(upgrade::described(self.system.as_ref()))
                .collect(),
            deviations: deviations(self.system.as_ref()),
            unplanned_faults: unplanned_faults(&self.plan),
            unavailable_faults: self.unavailable_faults.clone(),
            not_exercised: Vec::from_iter(self.missing.iter().map(|why| format!("Fault {why}."))),
            expected_checks,
            startup_timeout_s: self
                .system
                .servers()
                .map_or(0.0, |servers| servers.startup_timeout().as_secs_f64()),
            late_after_s: self
                .system
                .properties()
                .slow_response_threshold
                .as_secs_f64(),
            scheduled_faults: self.plan.faults.len() as u32,
            operations_floor: spec.min_ops,
            clients: spec.clients as u64,
            unprobed: self.probes.is_none(),
            skipped_faults: self.skipped_faults.clone(),
            replication,
            ..Run::default()
        };
        // Each kind of connection has its own probe schedule, which covers all nodes.
        let method = Method {
            probe_interval: spec.probe_every.nanos(),
            late: self.system.properties().slow_response_threshold.as_nanos() as u64,
            sample_interval: spec.status_every.nanos(),
            ..Method::default()
        };
        let argv = std::env::args().collect();
        Ok(SavedSpec {
            spec,
            argv,
            started_in: std::env::current_dir()
                .unwrap_or_default()
                .display()
                .to_string()
                .into(),
            files: Vec::new(),
            host,
            redaction: Redaction::Pending,
            run,
            method,
            marks: Marks::default(),
        })
    }
}

/// Returns the kinds of fault that a plan does not contain.
pub(super) fn unplanned_faults(plan: &FaultPlan) -> Vec<String> {
    let planned = plan.kinds();
    let kinds = nemesis::random_kinds().filter(|kind| !planned.contains(kind));
    kinds.map(|kind| kind.to_string()).collect()
}

/// Returns the settings that differ from the store's own defaults.
pub(crate) fn deviations(system: &dyn systems::System) -> Vec<Deviation> {
    let deviations = system.deviations().into_iter();
    Vec::from_iter(deviations.map(|deviation| Deviation {
        key: deviation.key.to_owned(),
        value: deviation.value,
        stock: deviation.stock,
    }))
}

/// Returns a path as an absolute, shell-quoted argument.
fn absolute_argument(path: &Path) -> String {
    let absolute_path = std::path::absolute(path).ok();
    text::shell::quoted(
        &absolute_path
            .as_deref()
            .unwrap_or(path)
            .display()
            .to_string(),
    )
}
