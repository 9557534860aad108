//! The lost writes of each cell of a sweep.

use crate::analysis::statistics::proportion;
pub(super) use crate::analysis::sweep::loss::{Verdict, is_allowed};
use crate::analysis::sweep::loss::{bound, verdict};
use crate::records::sweep::{Durability, Repeat, Scenario, Sweep};
use checker::Validity;
use serde::{Deserialize, Serialize};

/// The lost writes of one cell.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Loss {
    pub cell: u32,
    pub scenario: Scenario,
    pub durability: Option<Durability>,
    /// Number of runs whose ledger was read at the end.
    pub runs: u64,
    pub runs_with_loss: u64,
    /// Exact 95 % upper bound for the share of runs that lose writes.
    pub share_upper: f64,
    pub acknowledged: u64,
    pub lost: u64,
    pub worst_writes: u64,
    pub worst_seconds: f64,
    /// Lower bound for the worst run: the time from its first lost write to its last.
    pub least_seconds: f64,
    /// Maximum loss that the settings allow, in seconds of writes; `None` if they set no bound.
    pub bound_seconds: Option<f64>,
    pub verdict: Verdict,
}

/// Returns the losses of all cells whose faults stop every server, since only those can lose replicated writes.
pub fn losses(sweep: &Sweep) -> Vec<Loss> {
    let cells = sweep.cells.iter().filter(|cell| cell.scenario.hits_all());
    cells
        .map(|cell| {
            let runs: Vec<&Repeat> = sweep
                .repeats_of(cell.number)
                .filter(|repeat| repeat.acknowledged > 0 && !repeat.recoveries.is_empty())
                .collect();
            // A kill loses nothing that has reached the kernel. A store that keeps writes in memory must declare that, and the
            // run's own check has then compared the loss with the declaration.
            let mut with_loss = runs.iter().filter(|run| run.lost > 0).peekable();
            let is_declared =
                with_loss.peek().is_some() && with_loss.all(|run| run.valid != Validity::Invalid);
            let durability = match cell.scenario {
                Scenario::KillAll if is_declared => None,
                Scenario::KillAll => Some(Durability::Always),
                Scenario::LoseEverything => None,
                _ => cell.durability,
            };
            loss(cell.number, cell.scenario, durability, &runs)
        })
        .collect()
}

fn loss(cell: u32, scenario: Scenario, durability: Option<Durability>, runs: &[&Repeat]) -> Loss {
    let with_loss = runs.iter().filter(|run| run.lost > 0).count() as u64;
    let verdicts = runs.iter().map(|run| match (scenario, run.valid) {
        // A run that lost more than the known lag of the archive is invalid.
        (Scenario::LoseEverything, Validity::Invalid) => Verdict::Beyond,
        (Scenario::LoseEverything, _) => Verdict::Within,
        (Scenario::KillAll, Validity::Valid) if durability.is_none() => Verdict::Within,
        _ => verdict(durability, run),
    });
    let verdicts: Vec<Verdict> = verdicts.collect();
    let worst = |metric: fn(&Repeat) -> f64| runs.iter().map(|run| metric(run)).fold(0.0, f64::max);
    let bounds: Option<Vec<f64>> = runs.iter().map(|run| bound(durability, run)).collect();
    Loss {
        cell,
        scenario,
        durability,
        runs: runs.len() as u64,
        runs_with_loss: with_loss,
        share_upper: proportion::upper_bound(with_loss, runs.len() as u64, 0.95),
        acknowledged: runs.iter().map(|run| run.acknowledged).sum(),
        lost: runs.iter().map(|run| run.lost).sum(),
        worst_writes: runs.iter().map(|run| run.lost).max().unwrap_or_default(),
        worst_seconds: worst(|run| run.lost_seconds),
        least_seconds: worst(|run| run.lost_span_seconds),
        bound_seconds: bounds.and_then(|bounds| bounds.into_iter().reduce(f64::max)),
        verdict: if verdicts.contains(&Verdict::Beyond) {
            Verdict::Beyond
        } else {
            verdicts.first().copied().unwrap_or(Verdict::Unknown)
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::sweep::{Cell, Recovered};

    fn run(lost: u64, lost_seconds: f64, age_ms: Option<f64>) -> Repeat {
        Repeat {
            acknowledged: 1_000,
            lost,
            lost_seconds,
            lost_span_seconds: lost_seconds,
            recoveries: vec![Recovered {
                age_ms,
                ..Recovered::default()
            }],
            ..Repeat::default()
        }
    }

    fn loss_with(durability: Durability, runs: &[Repeat]) -> Loss {
        let runs: Vec<&Repeat> = runs.iter().collect();
        loss(1, Scenario::PowerLoss, Some(durability), &runs)
    }

    #[test]
    fn full_durability_allows_no_lost_write() {
        let none = loss_with(Durability::Always, &[run(0, 0.0, None), run(0, 0.0, None)]);
        assert_eq!(none.verdict, Verdict::Nothing);
        // 1 - 0.05^(1/2)
        assert!((none.share_upper - 0.776).abs() < 0.001, "{none:?}");
        let lossy = loss_with(Durability::Always, &[run(0, 0.0, None), run(1, 0.01, None)]);
        assert_eq!((lossy.verdict, lossy.lost), (Verdict::Beyond, 1));
    }

    #[test]
    fn periodic_syncs_may_lose_one_period() {
        let durability = Durability::WithinSeconds(0.2);
        assert_eq!(
            loss_with(durability, &[run(30, 0.15, None)]).verdict,
            Verdict::Within
        );
        assert_eq!(
            loss_with(durability, &[run(90, 0.5, None)]).verdict,
            Verdict::Beyond
        );
    }

    #[test]
    fn without_syncs_all_writes_since_the_checkpoint_may_be_lost() {
        let durability = Durability::Checkpointed;
        let bounded = loss_with(durability, &[run(900, 3.9, Some(4_000.0))]);
        assert_eq!(
            (bounded.verdict, bounded.bound_seconds),
            (Verdict::Within, Some(4.0))
        );
        assert_eq!(
            loss_with(durability, &[run(900, 4.1, Some(4_000.0))]).verdict,
            Verdict::Beyond
        );
        let never = loss_with(durability, &[run(900, 60.0, None)]);
        assert_eq!(
            (never.verdict, never.bound_seconds),
            (Verdict::Within, None)
        );
    }

    #[test]
    fn a_loss_that_the_settings_allow_is_no_violation() {
        let allowed = |durability, lost, seconds| {
            let cell = Cell {
                number: 1,
                scenario: Scenario::PowerLoss,
                settings: Default::default(),
                interval: None,
                durability: Some(durability),
                wanted: 1,
            };
            is_allowed(&cell, &run(lost, seconds, None))
        };
        assert!(allowed(Durability::WithinSeconds(0.2), 4, 0.19));
        assert!(!allowed(Durability::WithinSeconds(0.2), 9, 0.9));
        assert!(!allowed(Durability::Always, 1, 0.01));
        // A run that is invalid without lost writes has some other problem.
        assert!(!allowed(Durability::WithinSeconds(0.2), 0, 0.0));
    }

    #[test]
    fn the_verdict_is_unknown_without_runs() {
        assert_eq!(loss_with(Durability::Always, &[]).verdict, Verdict::Unknown);
    }
}
