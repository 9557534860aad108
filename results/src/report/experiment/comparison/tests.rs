use super::*;
use crate::analysis::experiment::synthetic::{FAULTS, comparison};
use crate::records::experiment::Trial;
use crate::records::measurement::Measurement::{AtLeast, Measured};
use checker::Validity;

fn trials(experiment: &mut Experiment, side: usize) -> impl Iterator<Item = &mut Trial> {
    experiment
        .trials
        .iter_mut()
        .filter(move |trial| (trial.cell as usize - 1) / FAULTS.len() == side)
}

#[test]
fn each_side_gets_a_sentence_and_a_column() {
    let experiment = comparison(&["fast", "slow"]);
    let report = ComparisonReport::new(&experiment);
    assert_eq!(report.conclusion.status(), Status::Valid);
    assert_eq!(
        report.sentence(1),
        "slow passed its checks in 3 runs, lost no acknowledged write, replaced its leader in 3.00 s and sustained 3,000 writes per second."
    );
    for row in &report.standings.rows {
        assert_eq!(
            row.best,
            (row.metric != Metric::LostWrites).then_some(0),
            "{}",
            row.title()
        );
    }
    let page = report.document().html();
    assert!(
        page.contains("1.00 s ★")
            && page.contains("950 ms to 1.05 s, n = 3")
            && page.contains("runs/1-2/report.html"),
        "{page}"
    );
    assert_eq!(
        Vec::from_iter(report.plots().iter().map(|(file, _)| *file)),
        ["recoveries.svg", "throughput.svg", "latency.svg"]
    );
    assert!(
        experiment
            .samples_csv()
            .contains("\nslow,pause-leader,2,rto,3,s,measured\n")
    );
}

#[test]
fn the_method_describes_only_the_faults_of_the_comparison() {
    let experiment = comparison(&["fast", "slow"]);
    let method = ComparisonReport::new(&experiment).explanation();
    assert!(method.contains("until it needs a snapshot"), "{method}");
    assert!(!method.contains("not synced"), "{method}");
    assert!(!method.contains("cold page cache"), "{method}");
}

#[test]
fn a_documented_trade_off_is_no_violation_and_hides_none() {
    let mut experiment = comparison(&["a", "b"]);
    for check in trials(&mut experiment, 0).filter_map(|trial| trial.check.as_mut()) {
        (check.verdict, check.trade_off) = (Validity::Invalid, Some("stale-leader".into()));
    }
    let report = ComparisonReport::new(&experiment);
    assert_eq!(report.conclusion.status(), Status::Valid);
    assert!(
        report
            .sentence(0)
            .starts_with("a showed a documented anomaly in 3 of 3 runs")
    );

    for check in trials(&mut experiment, 0)
        .filter(|trial| trial.round == 2)
        .filter_map(|trial| trial.check.as_mut())
    {
        check.trade_off = None;
    }
    let report = ComparisonReport::new(&experiment);
    assert_eq!(report.conclusion.status(), Status::Invalid);
    assert!(
        report
            .sentence(0)
            .starts_with("a violated a check in 1 of 3 runs")
    );
    assert_eq!(
        report.standings.rows[0].best,
        Some(0),
        "it keeps its column"
    );
}

#[test]
fn a_side_that_does_not_start_keeps_its_column_and_leaves_the_others_ranked() {
    let mut experiment = comparison(&["broken", "b", "c"]);
    for trial in trials(&mut experiment, 0) {
        *trial = Trial {
            error: Some("n1 exited".into()),
            ..Trial::new(trial.cell, trial.round)
        };
    }
    let report = ComparisonReport::new(&experiment);
    assert_eq!(report.sentence(0), "broken did not start: n1 exited.");
    assert_eq!(report.standings.rows[0].best, Some(1));
    assert_eq!(report.conclusion.status(), Status::Unknown);
}

#[test]
fn a_rate_that_the_harness_limits_is_a_bound_and_is_not_ranked() {
    let mut experiment = comparison(&["a", "b"]);
    for sample in trials(&mut experiment, 1)
        .flat_map(|trial| &mut trial.samples)
        .filter(|sample| sample.metric == Metric::Throughput)
    {
        sample.reading = AtLeast(3_000.0);
    }
    let report = ComparisonReport::new(&experiment);
    assert!(report.sentence(1).contains("at least 3,000 writes"));
    assert_eq!(
        report
            .standings
            .row(Fault::Control, Metric::Throughput)
            .unwrap()
            .best,
        None
    );
    assert!(
        report.remarks()[0]
            .starts_with("The harness or other programs may have limited the rate of b")
    );
}

#[test]
fn the_name_of_a_side_stays_text() {
    let experiment = comparison(&["<script>&\u{1b}", "=1+1"]);
    let report = ComparisonReport::new(&experiment);
    let figure = report.figure().unwrap();
    assert!(
        !figure.contains("<script>")
            && !figure.contains('\u{1b}')
            && figure.contains("&lt;script&gt;&amp;")
    );
    assert!(!report.document().html().contains("<script>&"));
    assert!(experiment.samples_csv().contains("\n'=1+1,"));
}

#[test]
fn the_first_line_names_a_violation_of_any_side() {
    let mut experiment = comparison(&["a", "b"]);
    let check = trials(&mut experiment, 1)
        .find_map(|trial| trial.check.as_mut())
        .unwrap();
    (check.verdict, check.reason) = (Validity::Invalid, "Lost write".into());
    let text = ComparisonReport::new(&experiment)
        .document()
        .terminal(false);
    assert!(text.starts_with("VIOLATION: b: Lost write.\n"), "{text}");
}

#[test]
fn a_loss_in_one_round_of_three_shows_in_its_row_and_in_the_first_line() {
    let mut experiment = comparison(&["a", "b"]);
    let trial = trials(&mut experiment, 1).next().unwrap();
    trial
        .samples
        .iter_mut()
        .find(|sample| sample.metric == Metric::LostWrites)
        .unwrap()
        .reading = Measured(12.0);
    trial.check.as_mut().unwrap().permitted_losses = 12;
    let report = ComparisonReport::new(&experiment);
    let row = report.standings.row(Fault::PauseLeader, Metric::LostWrites);
    assert_eq!(row.unwrap().sides[1].median, Measured(12.0));
    let text = report.document().terminal(false);
    assert!(
        text.starts_with("MEASURED: b lost 12 acknowledged writes"),
        "{text}"
    );
}

#[test]
fn a_side_that_falls_behind_the_common_rate_gets_a_remark() {
    let mut experiment = comparison(&["fast", "slow"]);
    assert!(ComparisonReport::new(&experiment).remarks().is_empty());

    let last_round = trials(&mut experiment, 1).filter(|trial| trial.round == 3);
    for sample in last_round.flat_map(|trial| &mut trial.samples) {
        if sample.metric == Metric::P50 {
            sample.reading = AtLeast(2.0);
        }
    }
    let remarks = ComparisonReport::new(&experiment).remarks();
    assert_eq!(remarks.len(), 1, "{remarks:?}");
    assert!(remarks[0].starts_with("slow fell behind the common rate in 1 of 3 rounds"));
}
