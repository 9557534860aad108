//! Reports a tuning of the first two releases, whose runs differed in more than the setting.

use super::Report;
use crate::report::document::Section;
use crate::report::sweep::wording;
use crate::tune::{
    Design, Factor, Level, Method, Outcome, Purpose, Sizing, Tradeoff, Tuning, TuningResult,
};

pub(super) const METHOD: &str = "An earlier version started this tuning. Its runs also differ in length and state size, so they do not \
    isolate the effect of the setting. Start a new tuning to measure it.";

pub(super) fn sentences(tuning: &Tuning, result: &TuningResult) -> Vec<String> {
    let target = wording::target(tuning.target);
    let mut lines = vec![match (result.outcome, result.chosen()) {
        (Outcome::Found, Some(chosen)) => format!("{} meets {target}.", chosen.assignment),
        (Outcome::Impossible, _) => format!("No value of {} meets {target}.", tuning.setting),
        _ => super::wording::out_of_time(tuning),
    }];
    lines.extend(result.tried.iter().map(|runs| {
        let doubt = if result.unconfirmed().contains(runs) {
            ", too few to be sure"
        } else {
            ""
        };
        format!(
            "{} met it in {} of {}{doubt}.",
            runs.assignment, runs.within, runs.waited.n
        )
    }));
    lines.push(METHOD.into());
    lines
}

/// Returns the usual tables and plot, with a variant for each setting. No two runs share a round, so no effect is estimated.
pub(super) fn sections(tuning: &Tuning, sizing: &Sizing, result: &TuningResult) -> Vec<Section> {
    let levels = Vec::from_iter((1..).zip(&result.tried).map(|(variant, runs)| Level {
        value: tuning.unit.text(runs.number),
        variant,
        number: Some(runs.number),
        ..Level::default()
    }));
    let mut converted = tuning.clone();
    converted
        .trials
        .retain(|trial| trial.cell.scenario == tuning.after);
    for (round, trial) in (1..).zip(&mut converted.trials) {
        let level = levels.iter().find(|level| level.number == trial.number);
        trial.purpose = level.map(|&Level { variant, .. }| Purpose::Recovery { variant, round });
    }
    let changes = levels
        .iter()
        .map(|level| [(tuning.setting.clone(), level.value.clone())].into());
    converted.design = Some(Design {
        method: Method::Runs,
        variants: [Default::default()].into_iter().chain(changes).collect(),
        factors: vec![Factor {
            name: tuning.setting.clone(),
            unit: Some(tuning.unit),
            levels,
        }],
        ..Design::default()
    });
    let mut tradeoff = Tradeoff::new(&converted, sizing);
    if let Some(found) = &mut tradeoff.answer.controlled {
        found.chosen = result.chosen.map(|index| index + 1);
    }
    Report::new(&converted, sizing, &tradeoff).map_or(Vec::new(), |report| report.sections())
}
