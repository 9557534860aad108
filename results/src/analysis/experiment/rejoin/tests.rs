use super::super::synthetic::with_catch_ups;
use super::super::{Doubt, Outcome, Summary};
use super::*;
use crate::records::conclusion::Status;

const CURRENT: usize = 2;

#[test]
fn a_loop_rules_out_its_setting_although_nobody_has_set_a_target() {
    let summary = Summary::new(&with_catch_ups(1.0));
    let advice = &summary.advice;
    assert_eq!(
        (advice.outcome, &advice.acceptable[..]),
        (Outcome::Change, &[3, 4][..])
    );
    assert_eq!(summary.conclusion.status(), Status::Valid);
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
