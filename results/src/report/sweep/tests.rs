//! Tests the reports of synthetic sweeps with known parameters.

use super::*;
use crate::analysis::sweep::synthetic::Synthetic;
use crate::sweep::*;

fn findings(synthetic: &Synthetic, target: Target) -> Findings {
    analyse(&synthetic.sweep(), target)
}

fn chart(findings: &Findings, scenario: Scenario, measure: Measure) -> &Chart {
    let mut charts = findings.charts.iter();
    let found = charts.find(|chart| chart.scenario == scenario && chart.measure == measure);
    found.expect("there is a chart")
}

fn rto(ms: f64) -> Target {
    Target {
        rto_ms: Some(ms),
        rpo_s: Some(0.0),
    }
}

#[test]
fn durations_that_follow_the_model_have_a_good_fit() {
    let findings = findings(&Synthetic::default(), Target::default());
    for (scenario, measure) in [
        (Scenario::KillFollower, Measure::Restart),
        (Scenario::KillAll, Measure::Service),
    ] {
        let fit = &chart(&findings, scenario, measure).fit;
        assert!(fit.r_squared.unwrap() > 0.98, "{scenario} {fit:?}");
        assert!(
            fit.replay_cells >= 3 && fit.replay_r_squared.unwrap() > 0.9,
            "{scenario} {fit:?}"
        );
    }
    let warnings = findings
        .remarks
        .iter()
        .filter(|remark| remark.contains("Prediction"));
    assert_eq!(warnings.collect::<Vec<_>>(), Vec::<&String>::new());
}

#[test]
fn durations_that_deviate_from_the_model_cause_a_warning() {
    let synthetic = Synthetic {
        slower: 3.0,
        ..Synthetic::default()
    };
    let findings = findings(&synthetic, Target::default());
    let fit = &chart(&findings, Scenario::KillFollower, Measure::Restart).fit;
    assert!(fit.replay_r_squared.unwrap() < 0.5, "{fit:?}");
    let has_remark =
        |remark: &String| remark.starts_with("Prediction of restart of kill-follower: R²");
    assert!(
        findings.remarks.iter().any(has_remark),
        "{:?}",
        findings.remarks
    );
    let has_speed_warning = |remark: &String| {
        remark.contains("replayed 33,333 entries/s in the runs of the cells, 100,000")
    };
    assert!(
        findings.remarks.iter().any(has_speed_warning),
        "{:?}",
        findings.remarks
    );
}

#[test]
fn each_mode_has_a_curve_from_the_shortest_interval_to_never() {
    let findings = findings(&Synthetic::default(), Target::default());
    let chart = chart(&findings, Scenario::KillFollower, Measure::Restart);
    let names: Vec<&str> = chart
        .curves
        .iter()
        .map(|curve| curve.name.as_str())
        .collect();
    assert_eq!(names, ["checkpoint.mode=full", "checkpoint.mode=levels"]);
    let curve_cells = &chart.curves[0].places;
    assert_eq!(curve_cells.len(), 6);
    assert_eq!(curve_cells[0].interval, Interval::Entries(100));
    assert_eq!(curve_cells[5].interval, Interval::Never);
    assert_eq!(curve_cells[5].expected_ms, None);
    assert_eq!(curve_cells[0].points.len(), 20);
}

#[test]
fn settings_without_an_interval_have_their_recoveries_in_a_table() {
    let mut sweep = Synthetic::default().sweep();
    for cell in &mut sweep.cells {
        cell.interval = None;
    }
    let found = analyse(&sweep, Target::default());
    assert!(found.charts.is_empty());
    let recovered = |cell: &&Cell| {
        !sweep
            .repeats_of(cell.number)
            .all(|repeat| repeat.recoveries.is_empty())
    };
    assert!(found.unplaced.len() >= sweep.cells.iter().filter(recovered).count());
    let unplaced = &found.unplaced[0];
    assert_eq!(unplaced.summary.n, 20);
    for text in [text(&sweep, &found), page(&sweep, &found)] {
        assert!(text.contains(&unplaced.settings), "{text}");
        assert!(text.contains(&format!(
            "{} after {}",
            unplaced.measure.name(),
            unplaced.scenario
        )));
    }
}

#[test]
fn losses_are_checked_against_the_durability_settings() {
    let findings = findings(&Synthetic::default(), Target::default());
    let power: Vec<&Loss> = findings
        .losses
        .iter()
        .filter(|loss| loss.scenario == Scenario::PowerLoss)
        .collect();
    let verdicts: Vec<Verdict> = power.iter().map(|loss| loss.verdict).collect();
    assert_eq!(
        verdicts,
        [Verdict::Nothing, Verdict::Within, Verdict::Within]
    );
    assert_eq!((power[0].lost, power[0].runs), (0, 20));
    assert!((power[0].share_upper - 0.139).abs() < 0.001);
}

#[test]
fn the_cheapest_setting_that_meets_the_target_is_recommended() {
    // The fixed 440 ms leave time to replay about 41,000 entries, so an interval of 10,000 meets the RTO and 50,000
    // does not.
    let findings = findings(&Synthetic::default(), rto(850.0));
    let recommendation = &findings.recommendation;
    let chosen = recommendation.chosen().expect("one meets it");
    let settings = "checkpoint.every=10000 checkpoint.mode=levels";
    assert_eq!(chosen.settings, settings, "{recommendation:#?}");
    assert_eq!((chosen.lost_s, chosen.lost_elsewhere), (Some(0.0), true));
    assert!(recommendation.margin().unwrap() > 1.3);
    let cheaper = recommendation.cheaper().unwrap();
    assert!(!cheaper.misses.is_empty(), "{cheaper:?}");
}

#[test]
fn a_target_that_nothing_meets_has_no_recommendation_but_a_closest() {
    let findings = findings(&Synthetic::default(), rto(100.0));
    let recommendation = &findings.recommendation;
    assert_eq!(recommendation.chosen, None);
    let closest = recommendation.closest().unwrap();
    assert!(
        closest.settings.contains("checkpoint.every=100 "),
        "{closest:?}"
    );
}

#[test]
fn lossy_durability_is_not_recommended_for_an_rpo_of_zero() {
    let recommendation = findings(&Synthetic::default(), rto(1e9)).recommendation;
    let lossy = |candidate: &&CheckedCandidate| candidate.settings.contains("sync=never");
    let lossy = recommendation.judged.iter().find(lossy).unwrap();
    assert!(lossy.misses[0].contains("of writes lost"), "{lossy:?}");
}

#[test]
fn an_incomplete_sweep_reports_missing_data() {
    let mut sweep = Synthetic::default().sweep();
    sweep.repeats.retain(|repeat| repeat.cell < 10);
    sweep.calibration = Calibration::default();
    let findings = analyse(&sweep, rto(500.0));
    let has_remark = |text: &str| findings.remarks.iter().any(|remark| remark.contains(text));
    assert!(
        has_remark("No recovery has been measured yet")
            && has_remark("Not calibrated: replay rate")
    );
    assert_eq!(findings.charts[0].fit.r_squared, None);
}

#[test]
fn an_empty_sweep_does_not_panic() {
    let findings = analyse(&Sweep::default(), rto(500.0));
    assert!(findings.charts.is_empty() && findings.recommendation.chosen.is_none());
}

#[test]
fn a_censored_recovery_is_counted_and_leaves_no_mean() {
    let mut sweep = Synthetic::default().sweep();
    let cell = sweep
        .cells
        .iter()
        .find(|cell| cell.scenario == Scenario::KillAll)
        .unwrap()
        .number;
    let mut cell_runs = sweep
        .repeats
        .iter_mut()
        .filter(|repeat| repeat.cell == cell);
    cell_runs.next().unwrap().recoveries[0].service = Some(WaitTime::LongerThanMs(60_000.0));
    let findings = analyse(&sweep, rto(1e6));
    let chart = chart(&findings, Scenario::KillAll, Measure::Service);
    let curve_cell = &chart.curves[0].places[0];
    assert_eq!(
        (curve_cell.summary.censored, curve_cell.summary.mean_ms),
        (1, None)
    );
    assert_eq!(curve_cell.points.len(), 20);
}

#[test]
fn all_formats_state_the_recommendation_and_html_is_escaped() {
    let mut sweep = Synthetic::default().sweep();
    sweep.name = "<b>night</b>".into();
    let findings = analyse(&sweep, rto(850.0));
    let page = page(&sweep, &findings);
    if let Some(path) = std::env::var_os("SHAKEDOWN_SWEEP_PAGE") {
        std::fs::write(path, &page).unwrap();
    }
    let conclusion = "Cheapest setting that meets RTO 850 ms and RPO 0: checkpoint.every=10000 checkpoint.mode=levels.";
    assert!(
        page.contains(conclusion) && page.contains("&lt;b&gt;night"),
        "{page}"
    );
    assert!(!page.contains("<b>night") && !page.contains("http://") && !page.contains("<script"));
    for output in [text(&sweep, &findings), markdown(&sweep, &findings)] {
        assert!(output.contains(conclusion), "{output}");
    }
}

#[test]
fn incomplete_and_empty_sweeps_can_be_rendered() {
    let mut half = Synthetic::default().sweep();
    half.repeats.truncate(7);
    half.calibration = Calibration::default();
    for (sweep, conclusion) in [
        (half, "It is undecided whether any setting meets"),
        (Sweep::default(), "No recovery was measured"),
    ] {
        let findings = analyse(&sweep, rto(500.0));
        assert!(page(&sweep, &findings).contains(conclusion));
        assert!(!markdown(&sweep, &findings).is_empty());
    }
}

#[test]
fn controls_without_checkpoints_do_not_determine_the_checkpoint_cost() {
    let mut sweep = Synthetic::default().sweep();
    let is_control = |cell: &&Cell| cell.scenario == Scenario::Control;
    let is_checkpointed = |cell: &&Cell| matches!(cell.interval, Some(Interval::Entries(_)));
    let control = sweep.cells.iter().filter(is_control).find(is_checkpointed);
    let control = control.unwrap().clone();
    let clear_checkpoints = |repeat: &mut Repeat| {
        repeat.cost.checkpoints = 0;
        repeat.cost.checkpoint_bytes = 0;
    };
    let control_cost = |sweep: &Sweep| {
        let findings = analyse(sweep, Target::default());
        let mut costs = findings.costs.into_iter();
        let cost = costs.find(|cost| cost.cell == control.number).unwrap();
        (
            cost.bytes_per_entry,
            cost.bytes_of_all_runs,
            findings.remarks,
        )
    };
    let (before, from_all_runs, _) = control_cost(&sweep);
    assert!(before.unwrap() > 0.0 && !from_all_runs);
    let controls = |repeat: &&mut Repeat| repeat.cell == control.number;
    sweep
        .repeats
        .iter_mut()
        .filter(controls)
        .for_each(clear_checkpoints);
    let (bytes, from_all_runs, remarks) = control_cost(&sweep);
    assert!(bytes.unwrap() > 0.0 && from_all_runs);
    assert!(
        remarks
            .iter()
            .any(|remark| remark.contains("checkpoint bytes come from all runs")),
        "{remarks:?}"
    );
    sweep.repeats.iter_mut().for_each(clear_checkpoints);
    let (bytes, _, remarks) = control_cost(&sweep);
    assert_eq!(bytes, None);
    assert!(
        remarks
            .iter()
            .any(|remark| remark.contains("the bytes of checkpoints were not measured")),
        "{remarks:?}"
    );
}
