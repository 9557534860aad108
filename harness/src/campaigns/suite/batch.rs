//! Chooses the runs of a suite that can take place side by side, and decides which of their results count. This module does no I/O.

use super::choice::{NextRun, Scheduler};
use super::spec::TestCase;
use results::suite::{Run, RunOutcome};

/// Checks that a correct store can fail by being late, or by giving up when it is.
const TIMED_CHECKS: [&str; 6] = [
    "durability",
    "availability",
    "recovery",
    "server-status",
    "crashes",
    "log-patterns",
];

/// Returns the next runs, up to `jobs` of them, as far as they measure no time. Returns none if there are fewer than two.
pub(super) fn choose(state: &Scheduler<'_>, jobs: usize) -> Vec<NextRun> {
    if jobs < 2 {
        return Vec::new();
    }
    let (mut made, mut history, mut batch) =
        (state.made.to_vec(), state.history.to_vec(), Vec::new());
    while batch.len() < jobs {
        let next = Scheduler {
            made: &made,
            history: &history,
            ..*state
        }
        .next();
        let Some(next) = next.filter(|next| measures_no_time(&state.suite.tests[next.test])) else {
            break;
        };
        let assumed = Run {
            test: state.suite.tests[next.test].name().to_owned(),
            seed: next.seed,
            because: next.because,
            ended: RunOutcome::Valid,
            took_s: state.takes(next.test).as_secs_f64(),
            ..Run::default()
        };
        made.push(assumed.clone());
        history.push(assumed);
        batch.push(next);
    }
    if batch.len() < 2 { Vec::new() } else { batch }
}

/// An exploration has jobs of its own.
fn measures_no_time(test: &TestCase) -> bool {
    !test.is_exploration() && test.expect.iter().all(|(metric, _)| metric == "rpo.lost")
}

/// Returns whether the result of a run stands although other runs shared the machine. Otherwise it is repeated alone.
pub(super) fn is_conclusive(run: &Run) -> bool {
    match run.ended {
        RunOutcome::Valid => true,
        RunOutcome::Invalid => run
            .checks
            .iter()
            .any(|check| !TIMED_CHECKS.contains(&check.as_str())),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pass_or_wrong_data_counts_on_a_shared_machine() {
        for (ended, checks, expected) in [
            (RunOutcome::Valid, &[][..], true),
            (RunOutcome::Invalid, &["availability", "ledger"], true),
            (RunOutcome::Invalid, &["availability", "recovery"], false),
            (RunOutcome::Unknown, &[], false),
        ] {
            let checks = checks.iter().map(ToString::to_string).collect();
            assert_eq!(
                is_conclusive(&Run {
                    ended,
                    checks,
                    ..Run::default()
                }),
                expected
            );
        }
    }
}
