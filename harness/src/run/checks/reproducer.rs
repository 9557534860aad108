//! The check of a run that repeats a finding. A bug that shows only now and then passes many runs, so a pass says something about a
//! fix only after enough repetitions (`failure_rate` in the spec).

use checker::Verdict;
use results::amounts::pluralize;
use results::explore::FailureRate;

/// The name of the check in `results.json`.
pub(crate) const CHECK: &str = "reproducer";
/// A run is repeated until a build with the bug would pass with this probability.
const TARGET_CHANCE: f64 = 0.01;
/// Above this probability, a pass is unknown.
const MAX_CHANCE: f64 = 0.05;
/// The repetitions of steps that have never failed.
const DEFAULT_REPETITIONS: u32 = 20;

pub(crate) fn repetitions(rate: FailureRate) -> u32 {
    (rate.repetitions_for(TARGET_CHANCE)).unwrap_or(DEFAULT_REPETITIONS)
}

/// Returns the verdict of a run in which no check has failed.
pub(crate) fn verdict(rate: FailureRate, passes: u32) -> Verdict {
    let Some(chance) = rate.chance_of_passing(passes) else {
        return Verdict::too_little_data(
            "these steps have never reproduced their finding, so their pass does not show that it is fixed. Explore the build again",
        );
    };
    let reason = format!(
        "{} passed. The steps had failed in {} of {}, so a build with the bug would pass with a chance of {:.1} %",
        pluralize(passes as usize, "repetition"),
        rate.failed,
        rate.repetitions,
        100.0 * chance
    );
    if chance > MAX_CHANCE {
        let needed = repetitions(rate);
        return Verdict::too_little_data(format!(
            "only {reason}. Raise --time to allow {needed} repetitions"
        ));
    }
    let mut verdict = Verdict::valid();
    verdict.reason = reason;
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::Validity::{Unknown, Valid};

    #[test]
    fn a_pass_is_valid_only_if_the_bug_would_most_likely_have_shown() {
        for (failed, of, passes, expected) in [
            (0, 0, 500, Unknown),
            (1, 1, 4, Unknown),
            (1, 1, 5, Valid),
            (1, 5, 5, Unknown),
        ] {
            assert_eq!(
                verdict(FailureRate::new(failed, of), passes).valid,
                expected
            );
        }
    }
}
