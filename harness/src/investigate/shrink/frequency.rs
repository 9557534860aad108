//! Decides which candidate to run next and how often. The rarer a failure is, the more runs it takes to reject a
//! candidate. This module does no I/O.

use super::attempts::{Count, Rule};
use super::reduce::{NextCandidate, reduce_by};
use super::search::StopReason;
use crate::spec::TestSpec;

/// The failure rate is estimated after this many failures, or after `MAX_ESTIMATE_RUNS` runs.
const ESTIMATE_FAILURES: u32 = 3;
const MAX_ESTIMATE_RUNS: u32 = 20;
/// Accepted probability of seeing no failure in a candidate that fails at the expected rate.
const MISS_PROBABILITY: f64 = 0.05;
const MIN_REPEATS: u32 = 3;
const MAX_REPEATS: u32 = 30;
/// Number of runs of the final result, from which its failure rate is reported.
const FINAL_RUNS: u32 = 10;

pub(super) enum NextStep {
    Run(Box<NextCandidate>),
    End(StopReason, Box<TestSpec>),
}

/// Returns a conservative estimate of the failure rate. Later runs do not change it, so that no decision is ever
/// revised.
fn frequency(failures: &[bool]) -> Option<f64> {
    let mut counts = (1..=failures.len()).map(|runs| Count::from_failures(&failures[..runs]));
    let count = counts
        .find(|count| count.failed == ESTIMATE_FAILURES || count.runs == MAX_ESTIMATE_RUNS)?;
    Some(f64::from(count.failed.max(1)) / f64::from(count.runs + 1))
}

/// Returns whether a candidate counts as failing. `frequency` is the failure rate of `from`, the spec that it was
/// derived from.
fn fails(
    from: &TestSpec,
    frequency: Option<f64>,
    candidate: &TestSpec,
    count: Count,
) -> Option<bool> {
    let (retained, total) = (candidate.schedule.len(), from.schedule.len());
    let (min, share) = if retained < total {
        (1, retained as f64 / total as f64)
    } else {
        (2, 1.0)
    };
    let repeats = match frequency {
        // Large reductions get few runs, because several smaller reductions can reach the same result.
        _ if share < 0.5 => MIN_REPEATS,
        Some(frequency) => (MISS_PROBABILITY.ln() / (1.0 - frequency * share).ln()).ceil() as u32,
        None => MAX_REPEATS,
    };
    count.fails(Rule {
        repeats: repeats.clamp(MIN_REPEATS, MAX_REPEATS),
        least: min,
    })
}

/// Returns the next step of the search. `failures` returns whether each past run of a spec failed.
pub(super) fn next(
    base: &TestSpec,
    rule: Rule,
    failures: impl Fn(&TestSpec) -> Vec<bool>,
) -> NextStep {
    let count = |spec: &TestSpec| Count::from_failures(&failures(spec));
    let rerun = |smallest: TestSpec, trial| {
        NextStep::Run(Box::new(NextCandidate {
            candidate: smallest.clone(),
            smallest,
            trial,
        }))
    };
    let is_adaptive = rule == Rule::BY_FREQUENCY;
    let (base_rule, final_runs) = if is_adaptive {
        (
            Rule {
                repeats: MAX_ESTIMATE_RUNS,
                least: 1,
            },
            FINAL_RUNS,
        )
    } else {
        (rule, rule.repeats)
    };
    match count(base).fails(base_rule) {
        Some(false) => return NextStep::End(StopReason::NotReproduced, base.clone().into()),
        None => return rerun(base.clone(), "the original run"),
        Some(true) => {}
    }
    let reduced = reduce_by(base, |from, candidate| {
        if is_adaptive {
            fails(
                from,
                frequency(&failures(from)),
                candidate,
                count(candidate),
            )
        } else {
            count(candidate).fails(rule)
        }
    });
    let needs_frequency = |run: &NextCandidate| {
        count(&run.candidate).runs >= MIN_REPEATS && frequency(&failures(&run.smallest)).is_none()
    };
    match reduced {
        Ok(smallest) if count(&smallest).runs >= final_runs => {
            NextStep::End(StopReason::Smallest, smallest.into())
        }
        Ok(smallest) => rerun(smallest, "confirming the smallest spec"),
        Err(run) if is_adaptive && needs_frequency(&run) => {
            rerun(run.smallest, "measuring the failure rate")
        }
        Err(run) => NextStep::Run(run),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::RngExt;

    /// Shrinks four kills, each of which triggers the failure with probability `chance`. Returns the number of
    /// remaining faults and the number of runs of the result.
    fn shrunk(rule: Rule, chance: f64, seed: u64) -> (usize, usize) {
        let kills = [1, 2, 3, 4].map(|at| {
            format!(
                "{{kind: kill, target: all, start_ms: {at}000, duration_ms: 200, pause_ms: 800}}"
            )
        });
        let text = format!(
            "{{time: 5s, rate: 20, clients: 2, schedule: [{}]}}",
            kills.join(",")
        );
        let base = TestSpec::parse(&text, "test").unwrap();
        let mut rng = workloads::seed::stream(seed, "shrink");
        let mut runs_so_far = vec![(base.clone(), true)];
        loop {
            let failures = |spec: &TestSpec| {
                Vec::from_iter(
                    runs_so_far
                        .iter()
                        .filter(|run| run.0 == *spec)
                        .map(|run| run.1),
                )
            };
            match next(&base, rule, failures) {
                NextStep::End(_, smallest) => {
                    return (smallest.schedule.len(), failures(&smallest).len());
                }
                NextStep::Run(run) => {
                    let failed = run
                        .candidate
                        .schedule
                        .iter()
                        .any(|_| rng.random_bool(chance));
                    runs_so_far.push((run.candidate, failed));
                }
            }
        }
    }

    #[test]
    fn a_rare_failure_shrinks_to_one_fault_where_three_repeats_stop_early() {
        let count_single_fault = |rule| {
            (0..40)
                .filter(|seed| shrunk(rule, 0.05, *seed).0 == 1)
                .count()
        };
        let (adapted, fixed) = (
            count_single_fault(Rule::BY_FREQUENCY),
            count_single_fault(Rule {
                repeats: 3,
                least: 1,
            }),
        );
        println!("down to one fault: {adapted} of 40, with three repeats {fixed}");
        assert!(adapted >= 38 && fixed < adapted);
    }

    #[test]
    fn the_result_is_run_ten_times() {
        assert_eq!(shrunk(Rule::BY_FREQUENCY, 1.0, 0), (1, 10));
    }
}
