//! Finds the faults that a run was asked for and does not inject. Each of them keeps the run from being valid.

use crate::exit::Result;
use crate::run::plan::targeted_fault;
use crate::run::validation::ValidatedTest;
use crate::spec::{Adaptable, TestSpec};
use nemesis::{FaultPlan, ScheduledFault};
use std::collections::BTreeMap;

/// The reason for each skipped fault, by its name.
pub(crate) type SkippedFaults = BTreeMap<String, String>;

/// Returns the default faults that the store supports, but that `env: auto` loses by falling back to this environment.
pub(crate) fn by_environment(test: &ValidatedTest, environment: &str) -> Result<SkippedFaults> {
    let mut skipped = SkippedFaults::new();
    // The kinds were validated for the requested environment, so only a fallback can lack one.
    for kind in &test.kinds {
        if let Some(why) = test.why_unavailable(*kind, environment)? {
            let why = format!("{why}. To test without it, choose --env {environment}");
            skipped.insert(kind.to_string(), why);
        }
    }
    Ok(skipped)
}

/// Returns the faults that the user has named, and for which the generated plan has no room.
pub(crate) fn by_plan(spec: &TestSpec, plan: &FaultPlan) -> SkippedFaults {
    let why = format!("it does not fit into {}; raise --time", spec.time);
    let names = named_but_absent(spec, &plan.faults);
    names.map(|name| (name.clone(), why.clone())).collect()
}

/// Returns what is missing from a run whose nemesis ran out of time, and left out this many faults at the end of the plan.
pub(crate) fn by_delay(spec: &TestSpec, plan: &FaultPlan, left_out: usize) -> SkippedFaults {
    // An experiment counts the samples of such a plan, and asks for more if it lacks some.
    if left_out == 0 || plan.paces_itself() {
        return SkippedFaults::new();
    }
    let (injected, skipped) = plan.faults.split_at(plan.faults.len() - left_out);
    let names = if spec.schedule.is_empty() {
        Vec::from_iter(named_but_absent(spec, injected).cloned())
    } else {
        let name = |fault: &ScheduledFault| format!("fault {} ({})", fault.number, fault.kind);
        skipped.iter().map(name).collect()
    };
    let why = "earlier faults had used up twice the planned time";
    names.into_iter().map(|name| (name, why.into())).collect()
}

/// Returns the names under `nemesis` that none of these faults has. The default faults are a menu, and not a list of requirements.
fn named_but_absent<'a>(
    spec: &'a TestSpec,
    faults: &[ScheduledFault],
) -> impl Iterator<Item = &'a String> {
    let are_named = spec.schedule.is_empty() && !spec.is_automatic(Adaptable::Nemesis);
    let names = if are_named { &spec.nemesis[..] } else { &[] };
    names.iter().filter(move |name| {
        !faults.iter().any(|fault| match targeted_fault(name) {
            Some((kind, target)) => fault.kind == kind && fault.target == target,
            None => fault.kind.name() == *name,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::prepare::{fault_plan, validate};
    use crate::spec::Span;
    use std::time::Duration;

    fn planned(names: Option<&[&str]>, seconds: u64) -> (TestSpec, FaultPlan) {
        let mut spec = TestSpec {
            time: Span(Duration::from_secs(seconds)),
            ..TestSpec::default()
        };
        if let Some(names) = names {
            spec.set_nemesis(&Vec::from_iter(names.iter().map(|name| name.to_string())));
        }
        let kinds = validate(spec.clone(), None).unwrap().kinds;
        let plan = fault_plan(&spec, &kinds, 1).unwrap();
        (spec, plan)
    }

    #[test]
    fn only_a_named_fault_must_fit_into_the_time() {
        let count = |names, seconds| {
            let (spec, plan) = planned(names, seconds);
            by_plan(&spec, &plan).len()
        };
        assert_eq!(count(Some(&["kill", "pause", "partition"]), 7), 2);
        assert_eq!(count(Some(&["kill-leader", "kill-all"]), 7), 1);
        assert_eq!(count(Some(&["kill", "pause", "partition"]), 60), 0);
        assert_eq!(count(None, 7), 0);
    }

    #[test]
    fn a_delay_matters_if_it_costs_a_scheduled_fault_or_a_whole_kind() {
        let (mut spec, plan) = planned(Some(&["kill", "pause"]), 60);
        assert_eq!(by_delay(&spec, &plan, 1).len(), 0);
        assert_eq!(by_delay(&spec, &plan, plan.faults.len() - 1).len(), 1);
        spec.schedule.clone_from(&plan.faults);
        assert_eq!(by_delay(&spec, &plan, 2).len(), 2);
    }
}
