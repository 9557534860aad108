use crate::strata::Strata;
use crate::strata::tests::FakeCluster;
use crate::{Admin, Servers};
use std::sync::Arc;
use std::time::Duration;
use testbed::NodeId;

const LIMIT: Duration = Duration::from_secs(5);

/// Sets up three servers with n2 as the leader.
async fn led_by_n2() -> (Arc<FakeCluster>, Strata) {
    let cluster = FakeCluster::new(3).await;
    let strata = cluster.strata(&[]).await;
    for (i, role) in [(1, "follower"), (2, "leader"), (3, "follower")] {
        cluster.set_status(i, role, Some("n2"), 1);
    }
    (cluster, strata)
}

fn requests(cluster: &FakeCluster, i: usize) -> String {
    cluster.fakes[i - 1].requests.lock().join("; ")
}

#[tokio::test]
async fn requests_go_only_to_the_leader() {
    let (cluster, strata) = led_by_n2().await;
    let (n1, n3) = (NodeId::numbered(1), NodeId::numbered(3));
    strata.transfer_leadership(Some(&n3), LIMIT).await.unwrap();
    strata.transfer_leadership(None, LIMIT).await.unwrap();
    strata.remove_member(&n1, LIMIT).await.unwrap();
    strata.add_member(&n1, LIMIT).await.unwrap();
    assert_eq!(
        requests(&cluster, 2),
        r#"/admin/transfer {"to":3}; /admin/transfer {}; /admin/members {"remove":{"id":1}}; /admin/members {"add":{"id":1}}"#
    );
    assert_eq!(requests(&cluster, 1) + &requests(&cluster, 3), "");
}

#[tokio::test]
async fn transient_errors_are_retried_and_permanent_ones_are_not() {
    let (cluster, strata) = led_by_n2().await;
    let n1 = NodeId::numbered(1);
    *cluster.fakes[1].refusals.lock() = vec![
        (
            504,
            r#"{"code":"timeout","definite":false,"message":"not yet"}"#,
        ),
        (
            409,
            r#"{"code":"change-under-way","definite":true,"message":"another"}"#,
        ),
    ];
    strata.add_member(&n1, LIMIT).await.unwrap();
    assert_eq!(requests(&cluster, 2).matches("add").count(), 3);

    *cluster.fakes[1].refusals.lock() = vec![(
        400,
        r#"{"code":"bad-request","definite":true,"message":"0 is no server id"}"#,
    )];
    let error = strata.remove_member(&n1, LIMIT).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        r#"strata: /admin/members {"remove":{"id":1}}: n2: bad-request: 0 is no server id"#
    );
}

#[tokio::test]
async fn a_leadership_transfer_with_an_unknown_outcome_is_not_retried() {
    let (cluster, strata) = led_by_n2().await;
    *cluster.fakes[1].refusals.lock() = vec![(
        504,
        r#"{"code":"not-taken-over","definite":false,"message":"n3 has not taken over"}"#,
    )];
    let error = strata.transfer_leadership(None, LIMIT).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "strata: /admin/transfer {}: n2: not-taken-over: n3 has not taken over"
    );
    assert_eq!(requests(&cluster, 2), "/admin/transfer {}");
}

#[tokio::test]
async fn a_request_times_out_without_a_leader() {
    let (cluster, strata) = led_by_n2().await;
    cluster.set_status(2, "follower", None, 1);
    let limit = Duration::from_millis(300);
    let error = strata.transfer_leadership(None, limit).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "strata: /admin/transfer {}: there is no leader"
    );
}

#[tokio::test]
async fn a_server_whose_data_was_removed_waits_to_be_added_and_the_others_do_not() {
    let (cluster, strata) = led_by_n2().await;
    let joins = async |i: usize| {
        let node = NodeId::numbered(i);
        strata.start(&node).await.unwrap();
        let programs = cluster.fakes[i - 1].programs.lock();
        programs.last().unwrap().args.contains(&"--join".to_owned())
    };
    strata.wipe(&NodeId::numbered(3)).await.unwrap();
    assert!(joins(3).await);
    assert!(!joins(1).await);
}
