//! Tells the user when the trials show that the plan's estimate was wrong, or that the time budget is too small for an answer.

use crate::experiment::queue;
use crate::spec::Span;
use results::experiment::Experiment;
use std::time::Duration;

/// The estimate is announced again once it has grown by this factor.
const NOTABLE_GROWTH: f64 = 1.3;
/// The estimates are rough, so only a shortage of more than this factor is announced.
const NOTABLE_SHORTAGE: f64 = 1.1;

/// The expected times, in seconds from now.
#[derive(Clone, Copy)]
pub(super) struct Forecast {
    spent_s: f64,
    left_s: f64,
    answer_s: f64,
    everything_s: f64,
}

impl Forecast {
    pub fn new(experiment: &Experiment) -> Self {
        Self {
            spent_s: experiment.spent_s(),
            left_s: experiment.left_s(),
            answer_s: queue::required_s(experiment),
            everything_s: queue::remaining_s(experiment),
        }
    }

    fn lacks_time(&self) -> bool {
        self.answer_s > NOTABLE_SHORTAGE * self.left_s
    }

    /// Returns the time from the start of the tuning to its end, which the budget limits.
    fn duration_s(&self) -> f64 {
        self.spent_s + self.everything_s.min(self.left_s)
    }
}

/// What the user has been told so far.
#[derive(Default)]
pub(super) struct Announced {
    duration_s: Option<f64>,
    lacks_time: bool,
}

impl Announced {
    /// Returns what is new in a forecast. The first one is that of the plan, which the user has seen.
    pub fn update(&mut self, forecast: Forecast) -> Option<String> {
        let announced_s = *self.duration_s.get_or_insert(forecast.duration_s());
        let is_new_shortage = forecast.lacks_time() && !self.lacks_time;
        if !is_new_shortage && forecast.duration_s() <= NOTABLE_GROWTH * announced_s {
            return None;
        }
        self.duration_s = Some(forecast.duration_s());
        self.lacks_time |= is_new_shortage;
        let [answer, everything] = [forecast.answer_s, forecast.everything_s].map(minutes);
        Some(if is_new_shortage {
            format!(
                "that is too little for an answer, which needs about {answer} more. Start again with --for {}, or resume the \
                 tuning when it has ended",
                minutes(forecast.spent_s + forecast.everything_s)
            )
        } else {
            format!(
                "the trials take longer than planned: about {answer} more for an answer, and {everything} for everything"
            )
        })
    }
}

/// Rounds a time up to whole minutes.
pub(crate) fn minutes(seconds: f64) -> Span {
    Span(Duration::from_mins((seconds / 60.0).ceil() as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the forecast of a tuning with a budget of 20 minutes. The arguments are minutes.
    fn forecast(spent: f64, answer: f64, everything: f64) -> Forecast {
        Forecast {
            spent_s: 60.0 * spent,
            left_s: 60.0 * (20.0 - spent),
            answer_s: 60.0 * answer,
            everything_s: 60.0 * everything,
        }
    }

    #[test]
    fn a_longer_estimate_and_a_shortage_are_each_announced_once() {
        let mut announced = Announced::default();
        assert_eq!(announced.update(forecast(1.0, 3.0, 6.0)), None);
        assert_eq!(announced.update(forecast(2.0, 3.0, 6.0)), None);
        assert_eq!(
            announced.update(forecast(3.0, 6.0, 11.5)).unwrap(),
            "the trials take longer than planned: about 6m more for an answer, and 12m for everything"
        );
        assert_eq!(announced.update(forecast(4.0, 6.0, 11.0)), None);
        let shortage = announced.update(forecast(5.0, 25.0, 32.0)).unwrap();
        assert!(
            shortage.contains("25m more. Start again with --for 37m"),
            "{shortage}"
        );
        assert_eq!(announced.update(forecast(6.0, 24.0, 31.0)), None);
    }

    #[test]
    fn a_plan_that_cannot_give_an_answer_says_so_before_the_first_trial() {
        let message = Announced::default().update(forecast(1.0, 30.0, 40.0));
        assert!(message.unwrap().starts_with("that is too little"));
    }
}
