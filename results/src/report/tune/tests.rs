use super::*;
use crate::sweep::{Cell, Durability, Interval, Recovered, Repeat, Scenario, Target, WaitTime};
use crate::tune::*;
use checker::history::promises::Unit;
use std::collections::BTreeMap;

/// Returns a recovery that takes 500 ms plus 10 ms per thousand entries, with 20 ms of noise.
fn recovery(fault: u32, entries: u64) -> Recovered {
    let noise = if fault.is_multiple_of(2) { 20.0 } else { -20.0 };
    Recovered {
        fault,
        service: Some(WaitTime::Ms(500.0 + entries as f64 / 100.0 + noise)),
        replayed_entries: Some(entries),
        ..Recovered::default()
    }
}

fn trial(number: Option<u64>, scenario: Scenario, logs: &[u64]) -> Trial {
    let recoveries = (1..).zip(logs).map(|(n, log)| recovery(n, *log));
    let mut repeat = Repeat {
        run: "runs/one".into(),
        recoveries: recoveries.collect(),
        ..Repeat::default()
    };
    repeat.cost.entries_per_s = 1_000.0;
    Trial {
        cell: Cell {
            number: 1,
            scenario,
            settings: BTreeMap::from([("every".to_owned(), "<b>".to_owned())]),
            interval: number.map(Interval::Entries),
            durability: None,
            wanted: logs.len() as u32,
        },
        number,
        seconds: 60.0,
        purpose: None,
        repeat,
    }
}

fn tuning() -> Tuning {
    let growing: Vec<u64> = (1..=8).map(|n| n * 10_000).collect();
    let ages: Vec<u64> = (0..20).map(|n| n * 2_000).collect();
    let rarer: Vec<u64> = (1..=5).map(|n| n * 20_000).collect();
    Tuning {
        name: "made-up".into(),
        seed: 7,
        system: "made-up".into(),
        started: "today".into(),
        version: "1".into(),
        resume: "shakedown tune DIR".into(),
        program: None,
        machine: Vec::new(),
        setting: "every".into(),
        unit: Unit::Entries,
        from: 1,
        to: 1_000_000,
        target: Target {
            rto_ms: Some(1_000.0),
            rpo_s: None,
        },
        after: Scenario::KillAll,
        durability: Some(Durability::Always),
        budget_s: 600.0,
        aimed_per_s: 1_000.0,
        write_bytes: 1_024,
        limits: Limits::default(),
        design: None,
        trials: vec![
            trial(None, Scenario::KillAll, &growing),
            trial(Some(40_000), Scenario::KillAll, &ages),
            trial(Some(100_000), Scenario::KillAll, &rarer),
        ],
    }
}

#[test]
fn the_model_is_fitted_and_the_longest_interval_that_meets_the_target_is_chosen() {
    let result = TuningResult::explained(&tuning());
    let model = result.model.expect("a line");
    assert!((model.expected_ms(0.0) - 500.0).abs() < 20.0, "{model:?}");
    assert!((model.line.slope * 1e3 - 10.0).abs() < 0.5, "{model:?}");
    assert_eq!(result.outcome, Outcome::Found);
    assert_eq!(result.chosen().unwrap().number, 40_000);
    let cheaper = result.cheaper().unwrap();
    assert_eq!((cheaper.number, cheaper.within), (100_000, 2));
    assert!(result.unconfirmed().is_empty());
    assert!(result.off.unwrap() < 0.05);
}

#[test]
fn a_borderline_setting_is_distinguished_from_one_that_misses_the_target() {
    let mut tuning = tuning();
    let ages = [5_000, 15_000, 25_000, 35_000, 45_000, 58_000];
    let borderline = trial(Some(60_000), Scenario::KillAll, &ages);
    tuning.trials.push(borderline);
    let result = TuningResult::explained(&tuning);
    let number = |candidate: Option<&SettingRuns>| candidate.map(|candidate| candidate.number);
    assert_eq!(number(result.chosen()), Some(40_000));
    assert_eq!(number(result.cheaper()), Some(100_000));
    assert_eq!(number(result.unconfirmed().first()), Some(60_000));
    let output = text(&tuning, &result);
    assert!(
        output.contains("met it in 5 of 6, too few to be sure"),
        "{output}"
    );
}

#[test]
fn a_setting_is_not_chosen_if_a_shorter_interval_missed_the_target() {
    let mut tuning = tuning();
    // These recoveries simulate a machine that was temporarily slow.
    let slow = [90_000, 95_000, 99_000, 30_000, 80_000];
    tuning
        .trials
        .push(trial(Some(38_000), Scenario::KillAll, &slow));
    let result = TuningResult::explained(&tuning);
    let lucky = result
        .tried
        .iter()
        .find(|candidate| candidate.number == 40_000);
    assert!(
        lucky.is_some_and(|candidate| candidate.seems_to_meet() && result.contradicts(candidate))
    );
    assert_eq!(result.chosen(), None);
}

#[test]
fn a_target_below_every_recovery_is_impossible() {
    let mut tuning = tuning();
    tuning.target.rto_ms = Some(400.0);
    let result = TuningResult::explained(&tuning);
    assert_eq!(result.outcome, Outcome::Impossible);
    let output = text(&tuning, &result);
    assert!(
        output.contains("No value of every meets RTO 400 ms"),
        "{output}"
    );
}

#[test]
fn without_runs_nothing_is_claimed() {
    let mut tuning = tuning();
    tuning.trials.clear();
    let result = TuningResult::explained(&tuning);
    assert_eq!(result.outcome, Outcome::Unsure);
    let output = text(&tuning, &result);
    assert!(
        output.contains("To continue: shakedown tune DIR"),
        "{output}"
    );
}

#[test]
fn a_longer_rto_allows_a_longer_interval() {
    let result = TuningResult::explained(&tuning());
    assert!(result.choices.len() > 20);
    for pair in result.choices.windows(2) {
        assert!(pair[0].target_ms <= pair[1].target_ms, "{pair:?}");
        assert!(pair[0].per_hour > pair[1].per_hour, "{pair:?}");
    }
}

#[test]
fn the_rpo_bounds_the_interval_if_only_checkpoints_are_durable() {
    let mut tuning = tuning();
    tuning.durability = Some(Durability::Checkpointed);
    tuning.target.rpo_s = Some(2.0);
    let model = Model::fit(&tuning).unwrap();
    // The write rate is 1,000 entries per second.
    assert_eq!(model.setting_for(&tuning, 50_000.0), Some(2_000));
}

#[test]
fn the_page_plots_the_runs_and_escapes_text() {
    let tuning = tuning();
    let page = page(&tuning, &TuningResult::explained(&tuning));
    assert!(!page.contains("<script") && !page.contains("<b>"));
    assert!(page.contains("Recovery time (RTO)") && page.contains("recommended"));
    assert!(!page.contains("Effects on"));
}

#[test]
fn trials_survive_a_torn_last_line() {
    let dir = tempfile::tempdir().unwrap();
    let tuning = tuning();
    let store = Store::create(dir.path(), "nodes: 3\n", &tuning).unwrap();
    store.append(&tuning.trials[0]).unwrap();
    drop(store);
    let path = dir.path().join("trials.jsonl");
    let mut lines = std::fs::read_to_string(&path).unwrap();
    lines.push_str("{\"cell\":{\"numb");
    std::fs::write(&path, lines).unwrap();
    let store = Store::at(dir.path());
    store.append(&tuning.trials[1]).unwrap();
    let read = Store::read(dir.path()).unwrap();
    assert_eq!(read.trials, tuning.trials[..2]);
    assert!((read.left_s() - 480.0).abs() < 1e-9);
}

#[test]
fn uncontrolled_runs_claim_no_cause_and_no_infinite_margin() {
    let mut tuning = tuning();
    for recovery in tuning
        .trials
        .iter_mut()
        .flat_map(|trial| &mut trial.repeat.recoveries)
    {
        recovery.service = Some(WaitTime::Ms(0.0));
    }
    let output = text(&tuning, &TuningResult::explained(&tuning));
    assert!(
        output.contains("meets RTO") && output.contains("do not isolate the effect of the setting"),
        "{output}"
    );
    assert!(
        !output.contains("infx") && !output.contains("thousand entries"),
        "{output}"
    );
}
