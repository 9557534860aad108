//! Creates the design and the sizing with which a tuning starts, and converts tunings that earlier releases stored without them.

use super::Tuner;
use super::design::{MAX_CHECK_STATE_BYTES, writes_made};
use crate::exit::Result;
use crate::progress::Progress;
use crate::run::prefill::{self, VALUE};
use crate::run::prepare::{self, ValidatedTest};
use crate::spec::{Span, TestSpec};
use results::sweep::Scenario;
use results::tune::{Design, Method, Outcome, Sizing, Store, Tuning, TuningResult};
use std::path::PathBuf;
use std::time::Duration;

/// The shortest time budget in which a plan can have an answer.
pub const MIN_TIME: Duration = Duration::from_secs(120);
/// Number of clusters that are built for each variant. An effect must show in each.
const CLUSTERS: u32 = 2;

/// Validates the spec of a tuning. Its state may be larger than the prefill of a run can be, because no run loads it.
pub fn validate(mut spec: TestSpec, binary: Option<PathBuf>) -> Result<ValidatedTest> {
    let excess = spec.prefill.0.saturating_sub(MAX_CHECK_STATE_BYTES);
    spec.prefill.0 -= excess;
    let mut checked = prepare::validate(spec, binary)?;
    checked.spec.prefill.0 += excess;
    Ok(checked)
}

/// Returns what is missing to measure recoveries by restarting servers from copies of their files.
pub fn restart_requirement(after: Scenario, checked: &ValidatedTest) -> Option<&'static str> {
    let system = checked.system.as_ref();
    if !matches!(after, Scenario::KillAll | Scenario::Lag) {
        Some("--after kill-all or lag")
    } else if !prefill::takes_texts(system) {
        Some("a store that accepts text values")
    } else if system.archive().is_some_and(|archive| !archive.is_in_run()) {
        Some("a store without an external archive")
    } else {
        None
    }
}

/// Returns the part of the design that the spec determines.
pub fn design(after: Scenario, checked: &ValidatedTest) -> Design {
    let (system, spec) = (checked.system.as_ref(), &checked.spec);
    let mut conditions = system.versions();
    conditions.push(("nodes".into(), spec.nodes.to_string()));
    let maintenance = Vec::from_iter(
        system
            .upkeep()
            .iter()
            .map(|(task, every)| format!("{task} every {}", Span(*every))),
    );
    if spec.maintenance == Some(true) && !maintenance.is_empty() {
        conditions.push((
            "maintenance".into(),
            format!("after the prefill, then {}", maintenance.join(", ")),
        ));
    }
    if spec.maintenance == Some(false) && !maintenance.is_empty() {
        conditions.push(("maintenance".into(), "none".into()));
    }
    Design {
        method: restart_requirement(after, checked).map_or(Method::Restarts, |_| Method::Runs),
        fixed_prefill: true,
        prefill_bytes: spec.prefill.0,
        settings: checked.settings(),
        conditions,
        ..Design::default()
    }
}

/// Returns the part of the sizing that the spec determines, for a tuning of the interval `key`.
pub fn sizing(after: Scenario, checked: &ValidatedTest, key: &str) -> Result<Sizing> {
    let mut sizing = Sizing::default();
    sizing.state_bytes = checked.spec.prefill.0;
    sizing.is_remote = prepare::requested_environment_kind(&checked.spec)?.is_remote();
    sizing.store_default = checked
        .system
        .tunable()
        .and_then(|tunable| tunable.store_default(key));
    if restart_requirement(after, checked).is_none() {
        // A returning follower has the machine to itself anyway.
        sizing.is_isolated = after != Scenario::Lag && !sizing.is_remote;
        sizing.clusters = Some(CLUSTERS);
    }
    Ok(sizing)
}

/// Reads a tuning of any release. Returns `None` if it has no plan, and either needs none or has no time for one.
pub(super) fn open(engine: &Tuner<'_>, progress: &Progress) -> Result<Option<(Tuning, Sizing)>> {
    let directory = engine.store.path();
    let mut tuning = Store::read(directory)?;
    match (&tuning.design, Sizing::read(directory)?) {
        (Some(_), Some(sizing)) => return Ok(Some((tuning, sizing))),
        (Some(design), None) if design.is_laid_out() => {
            // Further states must be written like the existing ones, or they could not be compared.
            let mut sizing = Sizing::converted(&tuning);
            sizing.paced_writes =
                writes_made(design).saturating_sub(design.prefill_bytes.div_ceil(VALUE));
            return Ok(Some((tuning, sizing)));
        }
        (Some(_), None) => {}
        (None, _) => {
            if TuningResult::new(&tuning).outcome != Outcome::Unsure
                || tuning.left_s().round() < MIN_TIME.as_secs_f64()
            {
                return Ok(None);
            }
            progress.note("planning anew: the runs of the earlier version are kept, but cannot be compared with new trials");
        }
    }
    let checked = validate(engine.base.clone(), engine.binary.clone())?;
    let mut sizing = sizing(tuning.after, &checked, &tuning.setting)?;
    sizing.cache = directory.join("states/cache");
    tuning.design.get_or_insert_with(|| Design {
        control: text::shell::command([
            "shakedown",
            "tune",
            &Store::spec(directory).display().to_string(),
            "--after",
            tuning.after.name(),
            "--rto",
            &format!("{:.0}ms", tuning.target.rto_ms.unwrap_or_default()),
        ]),
        ..design(tuning.after, &checked)
    });
    Ok(Some((tuning, sizing)))
}
