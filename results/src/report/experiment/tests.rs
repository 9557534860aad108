use super::Report;
use super::samples::field;
use crate::Measurement::{AtLeast, Measured};
use crate::analysis::experiment::synthetic::{check, checked_tuning, tuning, with_catch_ups};
use crate::records::experiment::{Experiment, Fault, Metric, Trial};
use crate::report::document::Tone;
use checker::Validity;

fn terminal(experiment: &Experiment) -> String {
    Report::new(experiment).document(Vec::new()).terminal(false)
}

#[test]
fn the_first_screen_has_one_sentence_the_line_and_a_row_for_each_interval() {
    let text = terminal(&tuning(Some(1.5)));
    let lines = Vec::from_iter(text.lines());
    assert_eq!(
        lines[..2],
        [
            "CHANGE: Use every=30000: it meets RTO 1.50 s in 3 of 3 recoveries (acceptable: 1,000 to 30,000), and improves on the current 10,000 in bytes per write from 3.9 KiB to 2.0 KiB.",
            "--every=30000"
        ]
    );
    assert!(
        lines[7].starts_with("  10,000 (current)") && lines[9].contains("misses RTO"),
        "{text}"
    );
    assert!(
        text.contains("none of 3,000 acknowledged writes was lost"),
        "{text}"
    );
}

#[test]
fn each_outcome_gives_its_reason() {
    let sentence = |experiment: &Experiment| Report::new(experiment).sentence();
    assert!(sentence(&tuning(Some(0.4))).starts_with(
        "No setting meets RTO 400 ms: even with every=1000, the recovery from kill-all can take 5"
    ));
    assert!(
        sentence(&tuning(Some(0.65)))
            .contains("while with the current 10,000, the recovery from kill-all can take 7")
    );
    let mut experiment = tuning(Some(5.0));
    experiment.forget(2);
    assert!(sentence(&experiment).contains("whether the current every=10000 meets RTO 5.00 s, because the recovery from kill-all was not measured"));
}

#[test]
fn a_fault_that_is_not_judged_is_mentioned_if_it_takes_longer_than_the_rto() {
    let mut experiment = tuning(Some(0.9));
    experiment.plant(2, Fault::Lag, &[(Metric::CatchUp, 3.0)]);
    let text = terminal(&experiment);
    assert!(
        text.starts_with("KEEP")
            && text.contains("a recovery from lag took 3.03 s, which exceeds the RTO"),
        "{text}"
    );
}

#[test]
fn a_violation_comes_first_is_red_and_links_to_its_run() {
    let mut experiment = tuning(Some(5.0));
    let red = |experiment: &Experiment| {
        Report::new(experiment)
            .figure()
            .unwrap()
            .matches("✗ violation")
            .count()
    };
    assert_eq!(red(&experiment), 0);
    experiment.trials.push(Trial {
        check: check(Validity::Invalid, "runs/bad"),
        ..Trial::new(2, 4)
    });
    assert_eq!(red(&experiment), 1);
    let document = Report::new(&experiment).document(Vec::new());
    assert!(
        document
            .terminal(false)
            .starts_with("VIOLATION: 1 run proved a violation")
    );
    assert!(document.html().contains("href=\"runs/bad/report.html\""));
}

#[test]
fn bounds_look_different_from_measurements_in_the_figure_and_the_samples() {
    let mut experiment = tuning(None);
    let triangles = |experiment: &Experiment| {
        Report::new(experiment)
            .figure()
            .unwrap()
            .matches("<polygon")
            .count()
    };
    assert_eq!(triangles(&experiment), 0);
    experiment.change(4, Metric::LogFill, |_| Measured(0.01));
    experiment.change(4, Metric::Rpo, |_| AtLeast(1e-9));
    assert_eq!(triangles(&experiment), 8);
    let csv = experiment.samples_csv();
    assert!(csv.starts_with("variant,fault,round,metric,value,unit,basis\nevery=1000,,1,bytes-per-write,30690,B,measured\n"), "{csv}");
    for line in [
        "every=1000,kill-all,2,rto,0.52,s,measured",
        "every=100000,kill-all,2,rto,2.5,s,at-least",
        "every=100000,power-loss,1,rpo,0.000001,s,at-least",
    ] {
        assert!(csv.lines().any(|other| other == line), "{line}");
    }
}

#[test]
fn users_text_stays_text() {
    for (text, expected) in [
        ("a=1", "a=1"),
        ("=cmd()", "'=cmd()"),
        (" @x", "' @x"),
        ("a=\"1, 2\"", "\"a=\"\"1, 2\"\"\""),
    ] {
        assert_eq!(field(text), expected);
    }
    assert!(!field("a\n=b").contains('\n'));
    let mut experiment = tuning(Some(1.0));
    let hostile = "<script>\u{1}&";
    (
        experiment.axis,
        experiment.variants[0].label,
        experiment.variants[0].curve,
    ) = (hostile.into(), hostile.into(), hostile.into());
    let report = Report::new(&experiment);
    let figure = report.figure().unwrap();
    assert!(
        figure.contains("xmlns=") && figure.contains("&lt;script&gt;") && !figure.contains('\u{1}')
    );
    assert!(!report.document(Vec::new()).html().contains("<script>"));
}

#[test]
fn an_experiment_without_samples_has_a_report() {
    let mut experiment = tuning(Some(1.0));
    experiment.trials.clear();
    assert!(
        Report::new(&experiment)
            .figure()
            .unwrap()
            .contains("not measured")
    );
    assert!(
        terminal(&experiment).starts_with("UNSURE")
            && terminal(&Experiment::default()).contains("resume")
    );
}

#[test]
fn an_interval_that_was_kept_in_reserve_is_named_as_not_tried() {
    let mut experiment = tuning(Some(0.54));
    experiment.forget(0);
    let reserve = experiment.cells.iter_mut().filter(|cell| cell.variant == 0);
    reserve.for_each(|cell| cell.wanted = 0);
    let text = terminal(&experiment);
    assert!(
        text.contains("the measured ones miss it, and every=1000 was not tried"),
        "{text}"
    );
}

#[test]
fn there_is_no_advice_if_the_checks_are_unknown() {
    let mut experiment = checked_tuning(Some(0.9));
    for check in experiment
        .trials
        .iter_mut()
        .filter_map(|trial| trial.check.as_mut())
    {
        check.verdict = Validity::Unknown;
    }
    let text = terminal(&experiment);
    assert!(
        text.starts_with(
            "UNSURE: It is undecided whether the store is correct with every=10000: a reason."
        ) && !text.contains("--every="),
        "{text}"
    );
}

#[test]
fn advice_is_provisional_and_not_green_while_a_fault_has_never_run() {
    let mut experiment = checked_tuning(Some(0.9));
    let lag = experiment.plant(2, Fault::Lag, &[(Metric::CatchUp, 0.1)]);
    experiment.cells.last_mut().unwrap().priority = 9;
    assert!(terminal(&experiment).starts_with("KEEP"));
    experiment.trials.retain(|trial| trial.cell != lag);
    let document = Report::new(&experiment).document(Vec::new());
    assert!(matches!(document.verdict, Some((Tone::Doubt, _))));
    let text = document.terminal(false);
    let first = text.lines().next().unwrap();
    assert!(
        first.starts_with("PROVISIONAL: Keep every=10000")
            && first.ends_with("Not judged: cell lag with every=10000 (it has no sample)."),
        "{text}"
    );
    assert!(
        text.contains("10,000 (current)  provisional  incomplete"),
        "{text}"
    );
}

#[test]
fn a_loop_is_explained_by_its_margin() {
    let experiment = with_catch_ups(1.0);
    let report = Report::new(&experiment);
    let margin = "With the current every=10000, an install takes 5.00 s, and the log holds 2.50 s of your writes, so a follower never rejoins. \
        Keep at least 10,000 entries.";
    assert!(report.sentence().ends_with(margin), "{}", report.sentence());
    assert!(report.figure().unwrap().contains("~ 1,500/s"));
}
