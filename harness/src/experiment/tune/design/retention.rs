//! Changes the plan of a tuning after a follower has looped, so that it tries a longer log.
//!
//! The interval alone may not help, and the retention is no axis of the figure. So the variants that have looped get a copy with the
//! longer log, and those that have no trial yet get the longer log themselves.

use results::TargetStatus;
use results::experiment::{BASELINE, Cell, Experiment, Summary, TunePlan};

/// Returns the number of writes that a leader should keep, if a loop has ruled out a variant and the current one is not acceptable.
pub(crate) fn needed_writes(experiment: &Experiment) -> Option<f64> {
    let summary = Summary::new(experiment);
    if summary.row(BASELINE)?.status != TargetStatus::Missed {
        return None;
    }
    let rejoins = summary.rows.iter().filter_map(|row| row.rejoin);
    let loops = rejoins.filter(|rejoin| rejoin.has_loop);
    loops
        .filter_map(|rejoin| rejoin.needed_writes)
        .reduce(f64::max)
}

/// Gives the variants this value of the setting that retains the log.
pub(crate) fn raise(experiment: &mut Experiment, plan: &mut TunePlan, key: &str, value: &str) {
    for variant in 0..plan.design.variants.len() {
        let cells = experiment
            .cells
            .iter()
            .filter(|cell| cell.variant == variant);
        let cells = Vec::from_iter(cells.cloned());
        let is_untried = cells
            .iter()
            .all(|cell| experiment.trials_of(cell.number).next().is_none());
        let mut changes = plan.design.variants[variant].clone();
        changes.insert(key.to_owned(), value.to_owned());
        if experiment.has_loop(variant) {
            plan.design.variants.push(changes);
            for cell in cells {
                experiment.cells.push(Cell {
                    number: experiment.cells.len() as u32 + 1,
                    variant: plan.design.variants.len() - 1,
                    ..cell
                });
            }
        } else if is_untried && variant != BASELINE && plan.design.smaller_state(variant).is_none()
        {
            plan.design.variants[variant] = changes;
        }
    }
    plan.raised_retention = Some(key.to_owned());
    experiment.variants = plan.variants();
    experiment.tuning = Some(plan.clone());
}
