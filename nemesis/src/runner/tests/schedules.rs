//! Tests of features that only schedules use: overlapping faults, `when` conditions and fault parameters.

use super::*;
use serde_json::json;

/// Builds a plan from rows of kind, target, start, duration and further fields.
pub(super) fn plan_from_rows(faults: Value) -> FaultPlan {
    let faults = faults.as_array().unwrap().iter().map(|row| {
        let mut fault = row.get(4).cloned().unwrap_or(json!({}));
        for (at, field) in ["kind", "target", "start_ms", "duration_ms"]
            .into_iter()
            .enumerate()
        {
            fault[field] = row[at].clone();
        }
        serde_json::from_value(fault).unwrap()
    });
    FaultPlan::from_faults(42, 5, Duration::from_secs(60), &Vec::from_iter(faults))
}

/// Executes a plan, and asserts that every fault takes effect and is healed.
pub(super) async fn run_successfully(plan: &FaultPlan) -> Trial {
    plan.check().unwrap();
    assert_eq!(
        serde_json::from_value::<FaultPlan>(json!(plan)).unwrap(),
        *plan
    );
    let trial = trial(plan, &[], None).await;
    assert_eq!(trial.summary.failed, [], "{plan}");
    assert_eq!(trial.summary.unexpected_exits, [], "{plan}");
    assert_eq!(trial.summary.healed, plan.faults.len(), "{plan}");
    trial
}

impl Trial {
    fn record(&self, fault: u32, step: Step) -> &FaultRecord {
        self.script
            .records
            .iter()
            .find(|record| (record.fault, record.step) == (fault, step))
            .unwrap()
    }

    fn hit(&self, fault: u32) -> String {
        self.record(fault, Step::Effective).targets.join(" ")
    }

    /// Returns the actions on the cluster as one line.
    fn actions(&self) -> String {
        Vec::from_iter(
            self.cluster
                .done()
                .lines()
                .filter(|line| !line.starts_with('[')),
        )
        .join(", ")
    }
}

#[tokio::test(start_paused = true)]
async fn overlapping_faults_keep_their_order_and_take_a_majority_together() {
    let plan = plan_from_rows(json!([
        ["pause", ["n4", "n5"], 100, 1002],
        ["power-loss", "n3", 1100, 3],
        ["pause", ["n1", "n2"], 1101, 1000],
    ]));
    let trial = run_successfully(&plan).await;
    assert_eq!(
        trial.actions(),
        "Stop n4 104, Stop n5 105, Kill n3 103, lose power n3, Stop n1 101, Stop n2 102, \
         Continue n4 104, Continue n5 105, start n3, Continue n1 101, Continue n2 102"
    );
    assert_eq!(
        [1, 2].map(|fault| trial.record(fault, Step::Effective).hit_majority),
        [false, true]
    );
}

#[tokio::test(start_paused = true)]
async fn a_stop_heals_all_active_faults_and_starts_no_other() {
    let plan = plan_from_rows(json!([
        ["pause", "n1", 100, 9000],
        ["kill", "n2", 200, 9000],
        ["hold", "n3", 300, 9000],
        ["kill", "n4", 5000, 100],
    ]));
    let trial = trial(&plan, &[], Some(Duration::from_secs(2))).await;
    assert_eq!((trial.summary.effective, trial.summary.healed), (3, 3));
    assert!(trial.summary.stopped && trial.cluster.is_whole());
}

#[tokio::test(start_paused = true)]
async fn a_link_of_two_faults_is_open_when_both_are_healed() {
    for (kind, opened) in [
        ("partition", "mend"),
        ("hold", "release"),
        ("slow-link", "smooth"),
    ] {
        let trial = run_successfully(&plan_from_rows(json!([
            [kind, "n1", 100, 1000],
            [kind, "n2", 500, 2000]
        ])))
        .await;
        let done = trial.cluster.done();
        let (first, second) = done.split_once("[journal: 2 heal]").unwrap();
        let shared = format!("{opened} n1->n2");
        assert!(first.contains(&format!("{opened} n1->n3")), "{done}");
        assert!(
            !first.contains(&shared) && second.contains(&shared),
            "{done}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn targets_refer_to_the_fault_before_and_to_the_name_of_the_leader() {
    let plan = plan_from_rows(json!([
        ["pause", ["n1", "n2"], 100, 1000, {"led_by": "n5"}],
        ["kill", "same", 200, 100],
        ["pause", "others", 400, 100],
    ]));
    let trial = run_successfully(&plan).await;
    assert_eq!(
        [1, 2, 3].map(|fault| trial.hit(fault)),
        ["n5 n2", "n5 n2", "n3 n4 n1"]
    );
}

#[tokio::test(start_paused = true)]
async fn generated_overlaps_can_be_executed_and_replayed() {
    for seed in 0..4 {
        let mut kinds = crate::DEFAULT_KINDS.to_vec();
        kinds.extend([
            FaultKind::Hold,
            FaultKind::SlowLink,
            FaultKind::DiskHang,
            FaultKind::Corrupt,
            FaultKind::Clock,
        ]);
        let sequential = Schedule::new(5, Duration::from_secs(50), &kinds)
            .generate(seed)
            .unwrap();
        let mut plan = sequential.clone();
        plan.overlap(1);
        assert_eq!(plan, sequential);
        plan.overlap(3);
        let first = run_successfully(&plan).await;
        let in_force = first.script.records.iter().scan(0, |count, record| {
            *count +=
                i32::from(record.step == Step::Effective) - i32::from(record.step == Step::Healed);
            Some(*count)
        });
        assert_eq!(in_force.max(), Some(3), "{plan}");
        plan.faults = first.summary.replay;
        assert_eq!(plan.faults[0].details.led_by, Some(NodeId::numbered(1)));
        run_successfully(&plan).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_fault_waits_for_its_state_and_fails_without_it() {
    let plan = plan_from_rows(json!([
        ["pause", "n4", 100, 200],
        ["kill", "matched", 200, 500, {"when": {"behind": 500}}],
    ]));
    let outcome = run_successfully(&plan).await;
    assert!(outcome.actions().starts_with("Stop n4 104, Kill n4 104"));
    let seen = outcome.record(2, Step::Effective).proof["when"]
        .as_str()
        .unwrap();
    assert!(seen.starts_with("n4 has 50"), "{seen}");

    let unmet_condition = |optional| {
        plan_from_rows(
            json!([["kill", "n1", 0, 1, {"when": {"log": "x", "within_ms": 50, "optional": optional}}]]),
        )
    };
    let failed = trial(&unmet_condition(false), &[], None).await;
    assert_eq!(
        failed.summary.failed[0].1,
        "its `when` condition was not met within 50ms: no server has logged `x`"
    );
    assert_eq!(failed.actions(), "");
    run_successfully(&unmet_condition(true)).await;
}

#[tokio::test(start_paused = true)]
async fn details_set_the_parameters_of_a_fault() {
    let rows = json!([
        ["hold", {"variant": "incoming", "peers": "n3"}, "hold n3->n1, release n3->n1", "packets_held"],
        ["corrupt", {"variant": "stay", "bits": 1, "files": "l*"}, "corrupt n1, start n1", "flipped: log at 0\""],
        ["power-loss", {"variant": "torn"}, "tear n1, start n1", "512 other bytes survived"],
        ["disk-slow", {"delay_ms": 20}, "disk None n1", "after 20 ms"],
    ]);
    for row in rows.as_array().unwrap() {
        let trial =
            run_successfully(&plan_from_rows(json!([[row[0], "n1", 0, 100, row[1]]]))).await;
        assert!(
            trial.actions().ends_with(row[2].as_str().unwrap()),
            "{}",
            trial.actions()
        );
        assert!(
            trial
                .proof(Step::Effective)
                .contains(row[3].as_str().unwrap()),
            "{row}"
        );
    }
    let idle = plan_from_rows(json!([
        ["hold", "n1", 0, 1],
        ["disk-hang", "n1", 1, 1],
        ["corrupt", "n1", 2, 1, {"files": "og"}],
    ]));
    let failed = trial(&idle, &[Flaw::LeakyCuts, Flaw::GoodDisks], None)
        .await
        .summary
        .failed;
    assert_eq!(
        failed
            .iter()
            .filter(|(_, why)| why.starts_with("no effect"))
            .count(),
        3
    );
}

#[tokio::test(start_paused = true)]
async fn maintenance_is_tried_again_while_another_fault_hinders_it() {
    let during = |kill_ms| {
        plan_from_rows(
            json!([["kill", "n1", 0, kill_ms], ["maintenance", "all", 10, 10, {"task": "backup"}]]),
        )
    };
    assert_eq!(
        run_successfully(&during(2_000)).await.actions(),
        "Kill n1 101, start n1, backup"
    );
    let failed = trial(&during(40_000), &[], None).await.summary.failed;
    assert!(failed[0].1.starts_with("no effect: backup failed"));
}

#[test]
fn wrong_details_are_refused_by_name() {
    let rows = json!([
        ["kill", "n1", {"bits": 1}, "`bits` is for corrupt"],
        ["disk-slow", "n1", {"delay_ms": 5}, "outside 10 to 10000"],
        ["power-loss", "n1", {"variant": "torn", "sector_bytes": 0}, "neither 512"],
        ["kill", "n1", {"when": {}}, "needs one of"],
        ["kill", "n1", {"led_by": "n6"}, "no node `n6`"],
        ["kill", "matched", {}, "needs a `when`"],
        ["kill", "others", {}, "needs a fault before"],
        ["kill", [], {}, "empty"],
        ["power-loss", "n1", {"varient": "torn"}, "no field `varient`; did you mean `variant`"],
        ["kill", ["n1", "leader"], {}, "not `leader`"],
        ["lag", ["n1", "n2"], {}, "cannot target"],
    ]);
    for row in rows.as_array().unwrap() {
        let refusal = plan_from_rows(json!([[row[0], row[1], 0, 1, row[2]]]))
            .check()
            .unwrap_err()
            .to_string();
        assert!(refusal.contains(row[3].as_str().unwrap()), "{refusal}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_stays_down_until_another_server_has_taken_over() {
    for (target, failover_s, down_s) in [
        ("leader", 30, 30),
        ("leader", 1, 2),
        ("leader", 600, 60),
        ("follower", 30, 2),
    ] {
        let plan = plan_from_rows(json!([
            ["kill", target, 0, 2_000, {"failover_within_ms": "1m"}],
            ["pause", "follower", 3_000, 100],
        ]));
        let plan = FaultPlan {
            duration_ms: 5_000,
            ..plan
        };
        let script = Script {
            failover_at: Some(Instant::now() + Duration::from_secs(failover_s)),
            ..Script::default()
        };
        let trial = trial_with_observer(&plan, &[], None, script).await;
        let down = trial.record(1, Step::Heal).time - trial.record(1, Step::Effective).time;
        assert_eq!(
            (down as f64 / 1e9).round() as u64,
            down_s,
            "{target}, {failover_s}"
        );
        assert_eq!(
            trial.summary.healed, 2,
            "the wait must not cost the next fault"
        );
    }
}
