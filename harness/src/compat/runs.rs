//! The released steps of a single run: validation, preparation, execution and evaluation.

use super::spec::{Spec, StoredSpec};
use crate::exit::Result;
use crate::interrupt::Interrupt;
use crate::progress::Progress;
use crate::run::evaluation::{CheckedRun, evaluate};
use crate::run::prepare::{self, PreparedRun, ValidatedTest};
use crate::run::program::Binary;
use crate::run::session::{self, EnvironmentEntry, Session};
use crate::watch::requests::Requests;
use nemesis::explore::Explorer;
use nemesis::{Kind, Plan};
use results::{Program, RunDir};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use systems::System;
use testbed::doctor::{Choice, EnvironmentKind};
use testbed::{Environment, NodeId};
use workloads::Workload;

/// A spec that has been validated as far as possible without side effects.
pub struct ValidatedSpec {
    pub spec: Spec,
    pub system: Arc<dyn System>,
    pub kinds: Vec<Kind>,
    /// The source of the other fields. The public ones may have been changed since.
    validated: ValidatedTest,
}

impl From<ValidatedTest> for ValidatedSpec {
    fn from(validated: ValidatedTest) -> Self {
        Self {
            spec: validated.spec.clone().into(),
            system: validated.system.clone(),
            kinds: validated.kinds.clone(),
            validated,
        }
    }
}

impl ValidatedSpec {
    pub(super) fn current(&self) -> ValidatedTest {
        ValidatedTest {
            spec: self.spec.current(),
            system: self.system.clone(),
            kinds: self.kinds.clone(),
            ..self.validated.clone()
        }
    }

    pub fn faults_in(&self, environment: &str) -> Result<(Vec<Kind>, Vec<String>)> {
        self.current().faults_in(environment)
    }

    pub fn settings(&self) -> BTreeMap<String, String> {
        self.current().settings()
    }

    pub fn print_differences(&self, path: &Path) {
        self.current().print_differences(path);
    }

    pub fn program(&self) -> Result<Option<Program>> {
        self.current().program()
    }

    pub async fn prepare(
        self,
        seed: u64,
        choice: Choice,
        dir: &Path,
        progress: &Progress,
    ) -> Result<Prepared> {
        Ok(self
            .current()
            .prepare(seed, choice, dir, progress)
            .await?
            .into())
    }
}

/// A run that is ready to start.
pub struct Prepared {
    pub spec: Spec,
    pub seed: u64,
    pub system: Arc<dyn System>,
    pub workload: Box<dyn Workload>,
    pub plan: Plan,
    pub probes: Option<Requests>,
    pub environment: Option<Arc<dyn Environment>>,
    pub choice: Choice,
    binary: Binary,
    missing: Vec<String>,
    skipped_faults: BTreeMap<String, String>,
    explorer: Option<Arc<Explorer>>,
}

convert_fields!(Prepared, PreparedRun: spec seed system workload plan probes environment choice binary missing skipped_faults explorer);

impl Prepared {
    pub fn nodes(&self) -> Vec<NodeId> {
        (1..=self.spec.nodes).map(NodeId::numbered).collect()
    }

    pub fn environment_name(&self) -> &str {
        prepare::environment_name(self.environment.as_deref())
    }

    pub fn remote_environment(&self) -> Option<&str> {
        prepare::remote_environment(self.environment.as_deref())
    }

    pub fn stored(&self, directory: &RunDir) -> Result<StoredSpec> {
        let run = PreparedRun {
            skipped_faults: self.skipped_faults.clone(),
            spec: self.spec.current(),
            seed: self.seed,
            system: self.system.clone(),
            // A workload cannot be cloned, and only its name is stored.
            workload: crate::run::workload::by_names(&self.spec.workloads)?,
            plan: self.plan.clone().into(),
            probes: self.probes,
            environment: self.environment.clone(),
            choice: self.choice.clone(),
            binary: self.binary.clone(),
            missing: self.missing.clone(),
            explorer: self.explorer.clone(),
        };
        run.stored(directory).map(Into::into)
    }

    pub async fn teardown(&self) -> Result<()> {
        prepare::teardown(self.environment.as_deref(), self.spec.nodes).await
    }
}

pub fn check(spec: Spec, binary: Option<PathBuf>) -> Result<ValidatedSpec> {
    prepare::validate(spec.into(), binary).map(Into::into)
}

pub fn requested_environment(spec: &Spec) -> Result<EnvironmentKind> {
    prepare::requested_environment_kind(&spec.current())
}

pub fn plan(spec: &Spec, kinds: &[Kind], seed: u64) -> Result<Plan> {
    prepare::fault_plan(&spec.current(), kinds, seed).map(Into::into)
}

pub async fn test(
    prepared: Prepared,
    directory: RunDir,
    progress: &Progress,
    interrupt: &Interrupt,
) -> Result<CheckedRun> {
    crate::run::execute(prepared.into(), directory, progress, interrupt).await
}

pub fn check_run(directory: RunDir, spec: &Spec, progress: &Progress) -> Result<CheckedRun> {
    evaluate(directory, &spec.current(), progress)
}

pub fn choose(checked: &ValidatedSpec) -> Result<Choice> {
    session::choose_environment(&checked.current())
}

pub fn enter_environment(checked: &ValidatedSpec) -> Result<EnvironmentEntry> {
    session::enter(&checked.current())
}

pub fn within(
    checked: &ValidatedSpec,
    quiet: bool,
    work: impl AsyncFnOnce(&Session) -> Result<u8>,
) -> Result<u8> {
    session::with_session(&checked.current(), quiet, work)
}

impl Session {
    /// Runs and checks one test in a new directory under `runs`.
    pub async fn run(
        &self,
        spec: Spec,
        seed: u64,
        binary: Option<PathBuf>,
        runs: &Path,
    ) -> Result<CheckedRun> {
        self.execute(spec.into(), seed, binary, runs).await
    }
}

pub mod machines {
    use super::{Arc, Environment, EnvironmentKind, Path, Progress, Result, Spec};
    use crate::run::machines::{connect, validate};
    use testbed::remote::requirements::Requirements;

    pub fn check(kind: EnvironmentKind, spec: &Spec) -> Result<()> {
        validate(kind, &spec.current())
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

    pub async fn open_for(
        name: &str,
        spec: &Spec,
        dir: &Path,
        binary: Option<&Path>,
        required: Requirements,
        progress: &Progress,
    ) -> Result<Arc<dyn Environment>> {
        connect(name, &spec.current(), dir, binary, required, progress).await
    }
}

pub mod prefill {
    use super::{Prepared, Progress, Result};
    use crate::run::prefill::fill;

    pub async fn run(prepared: &Prepared, bytes: u64) -> Result<Option<String>> {
        run_with_progress(prepared, bytes, &Progress::new(true)).await
    }

    pub async fn run_with_progress(
        prepared: &Prepared,
        bytes: u64,
        progress: &Progress,
    ) -> Result<Option<String>> {
        fill(
            prepared.system.as_ref(),
            &prepared.spec.current(),
            bytes,
            progress,
        )
        .await
    }
}
