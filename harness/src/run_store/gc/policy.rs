//! Decides which runs to remove. This module does no I/O.
//!
//! A directory whose run never started is removed regardless of the rules. A run is kept if it is in progress, has
//! failed, is referenced, or matches a retention rule. All other runs are removed. With a size limit, they are removed
//! oldest first, and only until the store fits.

use super::survey::{Claim, StoredRun};
use itertools::Itertools;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

/// Retention rules, which keep runs in addition to those that are always kept.
#[derive(Clone, Debug, Default)]
pub struct Rules {
    /// Keep this many of the newest runs of each name.
    pub last: Option<usize>,
    /// Keep runs that are younger than this.
    pub younger: Option<Duration>,
    /// Maximum total size of the store.
    pub bytes: Option<u64>,
    /// Claims to ignore in this collection.
    pub waived: BTreeSet<Claim>,
}

/// Whether a run is removed, and why.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Decision {
    /// Whether the run is removed.
    pub goes: bool,
    pub because: String,
}

impl Decision {
    fn keep(because: impl fmt::Display) -> Self {
        Self {
            goes: false,
            because: because.to_string(),
        }
    }

    fn remove(because: impl fmt::Display) -> Self {
        Self {
            goes: true,
            because: because.to_string(),
        }
    }
}

/// Returns a decision for each run, in the same order.
pub fn decide(found: &[StoredRun], rules: &Rules) -> Vec<Decision> {
    let newest_first = Vec::from_iter((0..found.len()).sorted_by_key(|at| found[*at].age));
    let mut decisions = vec![Decision::keep(""); found.len()];
    let mut seen: BTreeMap<&str, usize> = BTreeMap::new();
    for at in &newest_first {
        let run = &found[*at];
        if run.empty {
            decisions[*at] = match run.claims.first() {
                Some(claim) => Decision::keep(claim),
                None => Decision::remove("its run never started"),
            };
            continue;
        }
        let rank = seen.entry(&run.group).or_default();
        *rank += 1;
        decisions[*at] = decide_run(run, *rank, rules);
    }
    if let Some(max_bytes) = rules.bytes {
        let mut total_bytes: u64 = found.iter().map(|run| run.bytes).sum();
        for at in newest_first.iter().rev().filter(|at| found[**at].bytes > 0) {
            if found[*at].empty || !decisions[*at].goes {
                continue;
            }
            if total_bytes > max_bytes {
                total_bytes -= found[*at].bytes
            } else {
                decisions[*at] = Decision::keep("the store is within its limit")
            }
        }
    }
    decisions
}

/// Decides about one run. `rank` is 1 for the newest run of its group.
fn decide_run(run: &StoredRun, rank: usize, rules: &Rules) -> Decision {
    if let Some(claim) = run.claims.difference(&rules.waived).next() {
        return Decision::keep(claim);
    }
    match (rules.last, rules.younger) {
        (Some(last), _) if rank <= last => {
            Decision::keep(format!("one of the newest {last} of its name"))
        }
        (_, Some(younger)) if run.age < younger => {
            Decision::keep(format!("younger than {} days", younger.as_secs() / 86_400))
        }
        _ => Decision::remove(if run.finished {
            "no rule keeps it"
        } else {
            "no rule keeps it, and it did not finish"
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::PathBuf;

    const DAY: Duration = Duration::from_secs(86_400);

    fn run(group: &str, days: u32, claims: &[Claim]) -> StoredRun {
        StoredRun {
            path: PathBuf::from(format!("{group}/{days}")),
            group: group.into(),
            age: DAY * days,
            bytes: 100,
            finished: true,
            empty: false,
            claims: claims.iter().copied().collect(),
        }
    }

    fn removed(found: &[StoredRun], rules: &Rules) -> Vec<String> {
        let decisions = decide(found, rules);
        found
            .iter()
            .zip(decisions)
            .filter(|(_, decision)| decision.goes)
            .map(|(run, _)| run.path.display().to_string())
            .collect()
    }

    fn store() -> Vec<StoredRun> {
        vec![
            run("a", 1, &[]),
            run("a", 5, &[]),
            run("a", 9, &[Claim::Failed]),
            run("a", 10, &[]),
            run("b", 7, &[]),
            run("b", 8, &[Claim::Suite]),
        ]
    }

    #[test]
    fn the_newest_run_of_each_name_and_failed_runs_are_kept() {
        let rules = Rules {
            last: Some(1),
            ..Rules::default()
        };
        assert_eq!(removed(&store(), &rules), ["a/5", "a/10"]);
    }

    #[test]
    fn a_run_is_kept_if_either_rule_matches() {
        let rules = Rules {
            last: Some(1),
            younger: Some(DAY * 6),
            ..Rules::default()
        };
        assert_eq!(removed(&store(), &rules), ["a/10"]);
        let rules = Rules {
            younger: Some(DAY * 6),
            ..Rules::default()
        };
        assert_eq!(removed(&store(), &rules), ["a/10", "b/7"]);
    }

    #[test]
    fn an_empty_directory_is_removed_and_does_not_count_as_a_run() {
        let mut found = store();
        let empty = StoredRun {
            empty: true,
            ..run("a", 0, &[])
        };
        let starting = StoredRun {
            empty: true,
            ..run("b", 0, &[Claim::GoingOn])
        };
        found.extend([empty, starting]);
        let rules = Rules {
            last: Some(9),
            bytes: Some(u64::MAX),
            ..Rules::default()
        };
        assert_eq!(removed(&found, &rules), ["a/0"]);
        let newest = Rules {
            last: Some(1),
            ..Rules::default()
        };
        assert_eq!(removed(&found, &newest), ["a/5", "a/10", "a/0"]);
    }

    #[test]
    fn a_size_limit_removes_the_oldest_runs_and_no_more_than_necessary() {
        let rules = |bytes| Rules {
            bytes: Some(bytes),
            ..Rules::default()
        };
        assert_eq!(removed(&store(), &rules(600)), [""; 0]);
        assert_eq!(removed(&store(), &rules(500)), ["a/10"]);
        assert_eq!(removed(&store(), &rules(350)), ["a/5", "a/10", "b/7"]);
        // Failed runs are kept even if the limit cannot be met.
        assert_eq!(removed(&store(), &rules(0)).len(), 4);
    }

    #[test]
    fn claims_are_waived_only_on_request() {
        let mut rules = Rules {
            younger: Some(DAY * 6),
            ..Rules::default()
        };
        rules.waived.insert(Claim::Suite);
        assert_eq!(removed(&store(), &rules), ["a/10", "b/7", "b/8"]);
        rules.waived.insert(Claim::Failed);
        assert_eq!(removed(&store(), &rules).len(), 4);
    }
}
