use super::super::synthetic::{INTERVALS, tuning};
use super::super::{Doubt, Outcome, Summary};
use super::*;
use crate::records::conclusion::Status;
use crate::records::experiment::{Design, TunePlan};
use crate::report::experiment::Report;

const CURRENT: usize = 2;
const WRITES_PER_S: f64 = 1_000.0;

/// Returns a tuning whose installs take 5 s, at this share of the user's rate. Each variant keeps a log of its interval.
fn with_catch_ups(load_share: f64) -> Experiment {
    let mut experiment = tuning(None);
    experiment.tuning = Some(TunePlan {
        design: Design {
            writes_per_s: WRITES_PER_S,
            ..Design::default()
        },
        ..TunePlan::default()
    });
    for (variant, interval) in INTERVALS.into_iter().enumerate() {
        let cell = experiment.plant(variant, Fault::Lag, &[(Metric::CatchUp, 5.0)]);
        let retained = interval as f64 / 4.0;
        let replication = Replication {
            writes_per_s: WRITES_PER_S,
            is_rate_exact: true,
            index_counts_writes: true,
            retained_writes: Some(retained),
            followers: 2,
            ..Replication::default()
        };
        let race = Race {
            install_s: Some(5.0),
            entries_per_s: Some(load_share * WRITES_PER_S),
            ..Race::default()
        };
        let is_loop = 5.0 * load_share * WRITES_PER_S > retained;
        for trial in experiment
            .trials
            .iter_mut()
            .filter(|trial| trial.cell == cell)
        {
            trial.add_race(replication, &race, is_loop);
        }
    }
    experiment
}

#[test]
fn a_loop_rules_out_its_setting_although_nobody_has_set_a_target() {
    let experiment = with_catch_ups(1.0);
    let report = Report::new(&experiment);
    let advice = &report.summary.advice;
    assert_eq!(
        (advice.outcome, &advice.acceptable[..]),
        (Outcome::Change, &[3, 4][..])
    );
    assert_eq!(report.summary.conclusion.status(), Status::Valid);
    let margin = "With the current every=10000, an install takes 5.00 s, and the log holds 2.50 s of your writes, so a follower never rejoins. \
        Keep at least 10,000 entries.";
    assert!(report.sentence().ends_with(margin), "{}", report.sentence());
    assert!(report.figure().unwrap().contains("~ 1,500/s"));
}

#[test]
fn a_follower_that_rejoins_only_under_a_lighter_load_decides_nothing() {
    let summary = Summary::new(&with_catch_ups(0.1));
    let current = summary.row(CURRENT).unwrap();
    assert_eq!(current.status, TargetStatus::Undecided);
    assert_eq!(summary.advice.outcome, Outcome::Unsure);
}

#[test]
fn a_catch_up_meets_its_target_only_under_the_users_load() {
    for (load_share, doubt) in [(1.0, None), (0.1, Some(Doubt::Shortfall))] {
        let mut experiment = with_catch_ups(load_share);
        experiment.targets.catch_up_s = Some(60.0);
        experiment.judged = vec![Fault::Lag];
        let summary = Summary::new(&experiment);
        let longest = summary.rows.last().unwrap();
        assert_eq!(longest.targets[0].doubt, doubt);
        assert_eq!(longest.status == TargetStatus::Met, doubt.is_none());
    }
}

#[test]
fn a_smaller_state_does_not_show_that_a_follower_rejoins() {
    let mut experiment = with_catch_ups(1.0);
    experiment.state_bytes = 1 << 30;
    let summary = Summary::new(&experiment);
    let longest = summary.rows.last().unwrap();
    assert_eq!(longest.status, TargetStatus::Undecided);
    let max_writes_per_s = longest.rejoin.unwrap().max_writes_per_s;
    assert!(matches!(max_writes_per_s, Measurement::AtMost(_)));
}
