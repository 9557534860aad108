//! Plots recovery time against checkpoint frequency, for a tuning without a sizing. The plot is small enough for a
//! phone.

use super::wording::rate;
use crate::amounts::duration;
use crate::report::draw::{Axis, Color, Font, Frame, Line, Plot, Side};
use crate::tune::{Choice, Tuning, TuningResult};

const FRAME: Frame = Frame {
    width: 400,
    height: 270,
    left: 52,
    right: 386,
    top: 14,
    bottom: 224,
};

/// The axes of the plot.
pub(super) struct Scale {
    per_hour: Axis,
    ms: Axis,
}

impl Scale {
    /// Returns `None` if there is nothing to plot.
    pub fn new(tuning: &Tuning, result: &TuningResult) -> Option<Self> {
        let tried = result.tried.iter().filter_map(|setting| setting.per_hour);
        let computed = result.choices.iter().map(|choice| choice.per_hour);
        let rates = tried.chain(computed).filter(|rate| *rate > 0.0);
        rates.clone().next()?;
        let times = result.choices.iter().map(|choice| choice.target_ms);
        let measured = points(tuning, result).into_iter().map(|(_, ms)| ms);
        let max = times
            .chain(measured)
            .chain(result.tried.iter().filter_map(|setting| setting.likely_ms))
            .chain(tuning.target.rto_ms)
            .fold(1.0, f64::max);
        Some(Self {
            per_hour: Axis::decades(rates, (FRAME.left, FRAME.right)),
            ms: FRAME.y(0.0, max * 1.05),
        })
    }
}

/// Returns the checkpoints per hour and the duration of every recovery.
fn points(tuning: &Tuning, result: &TuningResult) -> Vec<(f64, f64)> {
    if let (Some(experiment), Some(design)) = (&result.controlled, &tuning.design) {
        let levels = experiment.tuned_levels(design);
        let level_points = levels
            .iter()
            .zip(&result.tried)
            .flat_map(|((_, tested), tried)| {
                tested
                    .recoveries
                    .iter()
                    .filter_map(|recovery| Some((tried.per_hour?, recovery.reading().known())))
            });
        return level_points.collect();
    }
    let measure = tuning.measure();
    let checkpoints_per_hour = |number: u64| {
        let tried = result.tried.iter().find(|setting| setting.number == number);
        tried.and_then(|setting| setting.per_hour)
    };
    tuning
        .trials_of_target()
        .filter_map(|trial| Some((trial, checkpoints_per_hour(trial.number?)?)))
        .flat_map(|(trial, per_hour)| {
            let recoveries = trial.repeat.recoveries.iter();
            recoveries.filter_map(move |recovery| {
                Some((per_hour, measure.value_in(recovery)?.reading().known()))
            })
        })
        .collect()
}

pub(super) fn plot(tuning: &Tuning, result: &TuningResult, scale: &Scale) -> Plot {
    let (left, right, bottom) = (FRAME.left, FRAME.right, FRAME.bottom);
    let (x, y) = (&scale.per_hour, &scale.ms);
    let title = "Recovery time against checkpoints per hour";
    Plot::draw("tuning", title, FRAME, |canvas| {
        canvas.rows(y, y.steps(5), duration);
        canvas.columns(x, x.powers_of_ten(), rate);
        let (what, below) = ("checkpoints per hour", bottom + 32);
        canvas.label(what, ((left + right) / 2, below), Font::SMALL, Side::Center);
        let line: Vec<(f64, f64)> = match result.controlled {
            Some(_) => result
                .tried
                .iter()
                .filter_map(|setting| setting.per_hour.zip(setting.likely_ms))
                .collect(),
            None => {
                // Using every choice would show the rounding of the settings as steps.
                let choices = result
                    .choices
                    .iter()
                    .step_by(5)
                    .chain(result.choices.last());
                choices
                    .map(|choice| (choice.per_hour, choice.target_ms))
                    .collect()
            }
        };
        let line = line
            .into_iter()
            .map(|(per_hour, ms)| (x.at(per_hour), y.at(ms)));
        canvas.path(line, Color::Blue, Line::Solid(2));
        for (per_hour, ms) in points(tuning, result) {
            canvas.dot((x.at(per_hour), y.at(ms)), 2, Color::Muted, 0.7);
        }
        let Some(target) = tuning.target.rto_ms.map(|ms| y.at(ms)) else {
            return;
        };
        let line = [(left, target), (right, target)];
        canvas.path(line, Color::Red, Line::Dashed(2));
        let font = Font::NAME.color(Color::Red);
        canvas.label("target", (right, target - 9), font, Side::Right);
        if let Some(chosen) = result.chosen().and_then(|setting| setting.per_hour) {
            let chosen = x.at(chosen);
            let line = [(chosen, target), (chosen, bottom)];
            canvas.path(line, Color::Green, Line::Solid(2));
            let (at, side) = if chosen > FRAME.width * 3 / 4 {
                (chosen - 5, Side::Right)
            } else {
                (chosen + 5, Side::Left)
            };
            let font = Font::NAME.color(Color::Green);
            canvas.label("chosen", (at, bottom - 10), font, side);
        }
    })
}

/// Returns the slider's data for a choice, including its position in the plot.
pub(super) fn entry(scale: &Scale, choice: &Choice) -> serde_json::Value {
    serde_json::json!({
        "target": duration(choice.target_ms),
        "setting": choice.assignment,
        "rate": rate(choice.per_hour),
        "x": scale.per_hour.at(choice.per_hour),
        "y": scale.ms.at(choice.target_ms),
    })
}
