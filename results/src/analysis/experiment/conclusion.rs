//! The conclusion of a tuning, a sweep or a comparison of stores.
//!
//! It goes through the cells that were *planned*, so a trial that is missing, was interrupted or has no verdict leaves its cell not
//! judged. The violations come from all trials, whatever became of their cells.

use super::advice::{self, Advice};
use super::estimate::relative_half_width;
use super::standings::Standings;
use super::summary::Row;
use crate::amounts::{count, pluralize};
use crate::records::conclusion::{Conclusion, Outcome, Subject};
use crate::records::experiment::{Cell, Check, Experiment, Fault, Method, Metric, Trial};
use checker::Validity;
use itertools::Itertools;

impl Experiment {
    /// Returns the conclusion of a tuning or a sweep.
    pub(super) fn conclude_with_advice(&self, advice: &Advice, rows: &[Row]) -> Conclusion {
        let mut conclusion = self.conclude_cells();
        // The setting that meets the targets may be in a part that is missing.
        let lacks_part = self
            .omissions
            .iter()
            .any(|item| item.subject == Subject::Part);
        let chosen = rows.iter().find(|row| Some(row.variant) == advice.chosen);
        let is_only_likely = chosen.and_then(Row::distant_extension).is_some();
        let (outcome, reason) = match advice.outcome {
            advice::Outcome::NoTarget => return conclusion,
            _ if is_only_likely => (
                Outcome::NotJudged,
                "the advice rests on a distant prediction",
            ),
            advice::Outcome::Keep | advice::Outcome::Change => (Outcome::Passed, ""),
            advice::Outcome::NoSetting if !lacks_part => {
                (Outcome::Missed, "no setting meets all targets")
            }
            advice::Outcome::NoSetting | advice::Outcome::Unsure => {
                (Outcome::NotJudged, "the trials do not decide it")
            }
        };
        let mut targets = Vec::from_iter(
            self.targets
                .limits()
                .iter()
                .map(|(metric, _)| metric.title()),
        );
        let mut all_targets = rows.iter().flat_map(|row| &row.targets);
        if all_targets.any(|target| target.metric == Metric::RejoinRate) {
            targets.push(Metric::RejoinRate.title());
        }
        if targets.is_empty() {
            targets.push("lowest cost");
        }
        for target in targets {
            conclusion.add(Subject::Target, target, outcome, reason);
        }
        conclusion
    }

    /// Returns the conclusion of a comparison of stores.
    pub(crate) fn conclude_with_standings(&self, standings: &Standings) -> Conclusion {
        let mut conclusion = self.conclude_cells();
        // A trial has several figures, and may lack some of them.
        for cell in self
            .cells
            .iter()
            .filter(|cell| self.why_unjudged(cell).is_none())
        {
            for row in standings.rows.iter().filter(|row| row.fault == cell.fault) {
                let standing = &row.sides[cell.variant];
                let values = standing
                    .samples
                    .iter()
                    .filter_map(|sample| sample.value())
                    .count();
                let name = format!("{} in {}", row.metric.title(), self.cell_name(cell));
                if let Some(why) = &standing.not_applicable {
                    conclusion.add(Subject::Cell, name, Outcome::NotTested, why);
                } else if values < self.required_samples(cell) as usize {
                    let why = shortage(values as u32, self.required_samples(cell));
                    conclusion.add(Subject::Cell, name, Outcome::NotJudged, why);
                }
            }
        }
        conclusion
    }

    /// Lists the violations, what has no cell, the cells, and the losses that the store permits.
    fn conclude_cells(&self) -> Conclusion {
        let mut conclusion = Conclusion::default();
        let checked = self
            .trials
            .iter()
            .filter_map(|trial| Some((trial, trial.check.as_ref()?)));
        let invalid = checked.filter(|(_, check)| check.verdict == Validity::Invalid);
        for (trial, check) in invalid.unique_by(|(_, check)| (&check.run, &check.trade_off)) {
            let name = match self.cell(trial.cell) {
                Some(cell) if self.is_comparison() => &self.variants[cell.variant].name,
                _ => &check.run,
            };
            match &check.trade_off {
                None => conclusion.add(Subject::Check, name, Outcome::Violated, &check.reason),
                Some(trade_off) => {
                    let reason = format!("{name} showed its documented trade-off `{trade_off}`");
                    conclusion.add(Subject::Check, name, Outcome::Tolerated, reason);
                }
            }
        }
        conclusion.items.extend(self.omissions.iter().cloned());
        for (position, variant) in self.variants.iter().enumerate() {
            if let Some(why) = self.why_not_started(position) {
                let why = format!("it did not start: {}", why.trim_end_matches('.'));
                conclusion.add(Subject::Test, &variant.name, Outcome::NotJudged, why);
            }
        }
        if self.cells.is_empty() {
            conclusion.add(
                Subject::Cell,
                "any",
                Outcome::NotJudged,
                "nothing has been planned yet",
            );
        }
        for cell in &self.cells {
            let name = self.cell_name(cell);
            match self.why_unjudged(cell) {
                Some(why) => conclusion.add(Subject::Cell, name, Outcome::NotJudged, why),
                // It was kept in reserve or ruled out, and not needed.
                None if self.sample_count(cell) == 0 => {}
                None => conclusion.add(Subject::Cell, name, Outcome::Passed, ""),
            }
        }
        self.add_permitted_losses(&mut conclusion);
        conclusion
    }

    fn add_permitted_losses(&self, conclusion: &mut Conclusion) {
        let checks_of = |variant: Option<usize>| {
            let cells = self
                .cells
                .iter()
                .filter(move |cell| variant.is_none_or(|own| cell.variant == own));
            cells
                .flat_map(|cell| self.trials_of(cell.number))
                .filter_map(|trial| trial.check.as_ref())
        };
        let mut add = |name: &str, whose: &str, lost: u64| {
            if lost > 0 {
                let writes = if lost == 1 { "write" } else { "writes" };
                let reason = format!(
                    "{whose} lost {} acknowledged {writes}, as it permits",
                    count(lost)
                );
                conclusion.add(Subject::Check, name, Outcome::Tolerated, reason);
            }
        };
        let lost = |check: &Check| check.permitted_losses;
        if !self.is_comparison() {
            // Each cell of a shared run has the losses of its own part.
            return add("lost-writes", "the store", checks_of(None).map(lost).sum());
        }
        for (position, side) in self.variants.iter().enumerate() {
            let runs = checks_of(Some(position)).unique_by(|check| &check.run);
            add(&side.name, &side.name, runs.map(lost).sum());
        }
    }

    fn cell_name(&self, cell: &Cell) -> String {
        let variant = &self.variants[cell.variant].name;
        match cell.fault {
            fault if self.is_comparison() => format!("{} of {variant}", fault.title()),
            Fault::Control => format!("costs with {variant}"),
            fault if cell.method == Method::Check => {
                format!("check of {fault} with {variant}")
            }
            fault => format!("{fault} with {variant}"),
        }
    }

    /// Returns why a cell has not been judged, if that is so.
    pub(super) fn why_unjudged(&self, cell: &Cell) -> Option<String> {
        if self.is_ruled_out(cell.variant) {
            return None;
        }
        let trials = || self.trials_of(cell.number);
        let undecided = trials().filter(|trial| trial.is_undecided() && !self.is_replaced(trial));
        if let Some(trial) = undecided.last() {
            return Some(
                match trial.check.as_ref().filter(|check| check.is_undecided()) {
                    Some(check) => format!(
                        "its verdict is unknown: {}",
                        check.reason.trim_end_matches('.')
                    ),
                    None => "its lost writes could not be counted".into(),
                },
            );
        }
        let required = self.required_samples(cell);
        if !self.has_samples(cell, required) {
            let shortage = shortage(self.sample_count(cell), required);
            let error = trials().filter_map(|trial| trial.error.as_ref()).last();
            return Some(match error {
                Some(error) => format!("{shortage}: {}", error.trim_end_matches('.')),
                None => shortage,
            });
        }
        // Such a recovery is not repeated, because its server may never have come back.
        let recoveries = trials()
            .filter(|trial| !trial.is_undecided())
            .flat_map(|trial| trial.readings(Metric::recovery_from(cell.fault)));
        let untimed = recoveries.filter(|time| time.value().is_none()).count();
        (untimed > 0).then(|| format!("{untimed} of its recoveries could not be timed"))
    }

    /// Returns whether a trial was undecided, but other trials have given its cell all samples.
    pub(super) fn is_replaced(&self, trial: &Trial) -> bool {
        let is_complete = |cell| self.has_samples(cell, self.planned_samples(cell).max(1));
        trial.is_undecided() && self.cell(trial.cell).is_some_and(is_complete)
    }

    /// Returns the samples that a cell wants, without those for which there was spare time.
    fn planned_samples(&self, cell: &Cell) -> u32 {
        self.wanted_samples(cell).saturating_sub(self.extra_rounds)
    }

    /// Returns the samples without which a cell is not judged. The advice does not rest on an optional cell, so that needs only one.
    fn required_samples(&self, cell: &Cell) -> u32 {
        if cell.priority == 0 {
            self.planned_samples(cell)
        } else {
            self.planned_samples(cell).min(1)
        }
    }

    /// Returns whether a cell has this many samples, or is precise enough with fewer.
    fn has_samples(&self, cell: &Cell, count: u32) -> bool {
        let is_precise = |precision| relative_half_width(self, cell) <= precision;
        self.sample_count(cell) >= count || self.precision.is_some_and(is_precise)
    }
}

fn shortage(samples: u32, required: u32) -> String {
    match samples {
        0 => "it has no sample".into(),
        _ => format!(
            "it has {samples} of {}",
            pluralize(required as usize, "sample")
        ),
    }
}

#[cfg(test)]
mod tests;
