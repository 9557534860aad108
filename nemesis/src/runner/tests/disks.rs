//! Power losses during disk faults, and the proof that a power loss has hit the store's data.

use super::schedules::{plan_from_rows, run_successfully};
use super::*;
use serde_json::json;

#[tokio::test(start_paused = true)]
async fn the_fault_that_is_healed_last_restarts_the_server() {
    for kind in ["disk-error", "disk-full"] {
        for (power_loss_ms, last) in [(200, 1), (2000, 2)] {
            let plan = plan_from_rows(json!([
                [kind, "n2", 100, 1000],
                ["power-loss", "all", 500, power_loss_ms]
            ]));
            plan.check().unwrap();
            // With `Flaw::ExitsOnDiskError`, the server has exited before the power loss.
            for flaws in [&[][..], &[Flaw::ExitsOnDiskError]] {
                let trial = trial(&plan, flaws, None).await;
                let done = trial.cluster.done();
                assert_eq!(trial.summary.failed, [], "{done}");
                assert_eq!(trial.summary.unexpected_exits, [], "{done}");
                let (before, after) = done.split_once(&format!("[journal: {last} heal]")).unwrap();
                assert!(
                    before.contains("lose power n2") && !before.contains("start n2"),
                    "{done}"
                );
                assert_eq!(after.matches("start n2").count(), 1, "{done}");
                assert!(trial.cluster.is_whole());
            }
        }
    }
}

#[test]
fn a_power_loss_during_a_hanging_disk_is_refused() {
    let plan = plan_from_rows(json!([
        ["disk-hang", "n2", 100, 1000],
        ["power-loss", "all", 500, 100]
    ]));
    assert!(plan.check().is_err());
}

#[tokio::test(start_paused = true)]
async fn random_plans_put_power_losses_into_disk_errors() {
    let kinds = [FaultKind::DiskError, FaultKind::PowerLoss];
    let mut plan = Schedule::new(5, Duration::from_secs(50), &kinds)
        .generate(1)
        .unwrap();
    plan.overlap(2);
    let is_both = |group: &&[ScheduledFault]| group.iter().map(|fault| fault.kind).eq(kinds);
    assert!(plan.groups().iter().any(is_both), "{plan}");
    run_successfully(&plan).await;
}

#[tokio::test(start_paused = true)]
async fn a_power_loss_needs_data_on_a_target_and_writes_under_load_on_some_disk() {
    use crate::fakes::DiskUse::{Load, Never, Setup};
    // How n1 and the other nodes use their disks.
    for (target, n1, others, is_effective) in [
        ("all", Never, Never, false),
        ("all", Setup, Setup, false),
        ("all", Never, Load, true),
        ("n1", Never, Load, false),
        ("n1", Setup, Load, true),
        ("n1", Load, Never, true),
    ] {
        let plan = plan_from_rows(json!([["power-loss", target, 100, 100]]));
        let trial = trial(&plan, &[Flaw::DiskUse(n1, others)], None).await;
        let script = trial.script();
        assert_eq!(trial.summary.effective == 1, is_effective, "{script}");
        assert_eq!(
            script.contains("data in {data} or in a declared volume"),
            !is_effective
        );
        assert!(trial.cluster.is_whole());
    }
}
