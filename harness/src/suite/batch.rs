//! Chooses the runs of a suite that can take place side by side, and decides which of their results count. This module does no I/O.

use super::choice::{NextRun, Scheduler};
use super::spec::TestCase;
use results::suite::{Run, RunOutcome};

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
/// `is_only_late` is the finding of [`crate::run::checks::machine_failure::is_only_late`].
pub(super) fn is_conclusive(run: &Run, is_only_late: bool) -> bool {
    match run.ended {
        RunOutcome::Valid | RunOutcome::Invalid => !is_only_late,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_lateness_nor_an_unknown_result_counts_on_a_shared_machine() {
        for (ended, is_only_late, expected) in [
            (RunOutcome::Valid, false, true),
            // A test that expects a violation must not pass by the machine's fault either.
            (RunOutcome::Valid, true, false),
            (RunOutcome::Invalid, false, true),
            (RunOutcome::Invalid, true, false),
            (RunOutcome::Unknown, false, false),
        ] {
            let run = Run {
                ended,
                ..Run::default()
            };
            assert_eq!(is_conclusive(&run, is_only_late), expected);
        }
    }
}
