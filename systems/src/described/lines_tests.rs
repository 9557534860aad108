use super::super::deployment::Deployment;
use super::pool::HANG_TIMEOUT;
use super::*;
use crate::described::Description;
use std::collections::BTreeMap;
use std::time::Instant;
use testbed::loopback::Loopback;
use testbed::{Environment, NodeId};

const DEADLINE: Duration = Duration::from_millis(300);
/// Long enough for a program to start on a busy machine.
const LONG_DEADLINE: Duration = Duration::from_secs(20);

struct Fixture {
    programs: Arc<ClientPool>,
    client: LinesClient,
    env: Arc<Loopback>,
    dir: tempfile::TempDir,
}

/// Creates a client whose program runs this shell code for each line that it reads. `$id` is the request id.
async fn fixture(handler: &str) -> Fixture {
    let dir = tempfile::tempdir().unwrap();
    let script = format!(
        "while read -r line; do\nid=${{line#*'\"id\":'}}; id=${{id%%,*}}\n{handler}\ndone\n"
    );
    std::fs::write(dir.path().join("client.sh"), script).unwrap();
    let text = "system: a\nport: 80\nserver: {start: [a]}\nclient: {program: [sh, client.sh], operations: [read, write]}";
    let file = dir.path().join("a.yaml");
    std::fs::write(&file, text).unwrap();
    let description = Description::open(&file).unwrap();
    let env = Loopback::new(1, &dir.path().join("nodes")).await.unwrap();
    let deployment = Deployment::new(description, BTreeMap::new());
    deployment.begin(env.clone()).await.unwrap();
    let programs =
        Arc::new(ClientPool::new(description, &BTreeMap::new(), &Default::default()).unwrap());
    let node = deployment.on(&NodeId::new("n1")).unwrap();
    Fixture {
        client: LinesClient::new(Arc::clone(&programs), node),
        programs,
        env,
        dir,
    }
}

fn write() -> Op {
    Op::Write {
        key: 7.into(),
        value: 1.into(),
    }
}

fn read() -> Op {
    Op::Read { key: 7.into() }
}

fn is_unknown(outcome: &Outcome, why: &str) -> bool {
    matches!(outcome, Outcome::Info(reason) if reason.to_string().contains(why))
}

#[tokio::test]
async fn responses_are_mapped_to_outcomes() {
    let mut fixture = fixture(
        r#"case $line in
            *write*) echo "{\"id\":$id,\"type\":\"ok\"}" ;;
            *'"fresh":true'*) echo "{\"id\":$id,\"type\":\"ok\",\"value\":\"5\"}" ;;
            *) echo "{\"id\":$id,\"type\":\"fail\",\"error\":\"READONLY: a replica\"}" ;;
        esac"#,
    )
    .await;
    let client = &mut fixture.client;
    assert_eq!(
        client.invoke(&write(), LONG_DEADLINE).await,
        Outcome::Ok(Ret::Done)
    );
    let refused = Outcome::Fail(Reason::new("READONLY: a replica"));
    assert_eq!(client.invoke(&read(), LONG_DEADLINE).await, refused);
    client.disconnect();
    let five = Outcome::Ok(Ret::Value(5.into()));
    assert_eq!(
        client.invoke(&read(), LONG_DEADLINE).await,
        five,
        "a new connection is requested"
    );
    assert!(fixture.programs.malformed_responses().is_empty());
    fixture.env.teardown().await.unwrap();
}

#[tokio::test]
async fn a_malformed_response_is_indefinite_and_reported() {
    for (handler, expected) in [
        (
            "echo hello",
            "hello (expected an object with the `id` of a request)",
        ),
        (
            r#"echo "{\"id\":$id,\"type\":\"done\"}""#,
            "its `type` is not ok, fail or info",
        ),
        (
            r#"echo "{\"id\":$id,\"type\":\"fail\",\"error\":\"unsupported\"}""#,
            "does not support `write`",
        ),
    ] {
        let mut fixture = fixture(handler).await;
        let outcome = fixture.client.invoke(&write(), LONG_DEADLINE).await;
        assert!(is_unknown(&outcome, "bad-answer"), "{handler}: {outcome:?}");
        let errors = fixture.programs.malformed_responses().join("\n");
        assert!(
            errors.starts_with("1 line from") && errors.contains(expected),
            "{handler}: {errors}"
        );
        fixture.env.teardown().await.unwrap();
    }
}

#[tokio::test]
async fn a_duplicate_response_is_not_attributed_to_another_request() {
    let mut fixture = fixture(
        r#"echo "{\"id\":$id,\"type\":\"ok\",\"value\":$id}"; echo "{\"id\":$id,\"type\":\"ok\",\"value\":99}""#,
    )
    .await;
    for _ in 0..20 {
        let outcome = fixture.client.invoke(&read(), LONG_DEADLINE).await;
        assert!(matches!(outcome, Outcome::Ok(_)) && outcome != Outcome::Ok(Ret::Value(99.into())));
    }
    let errors = fixture.programs.malformed_responses().join("\n");
    assert!(errors.contains("it was already answered"), "{errors}");
    fixture.env.teardown().await.unwrap();
}

#[tokio::test]
async fn a_program_that_exits_or_hangs_is_replaced_and_its_operation_is_indefinite() {
    let mut fixture = fixture(
        r#"if [ -e again ]; then echo "{\"id\":$id,\"type\":\"ok\"}"; elif [ -e hang ]; then sleep 60; else exit 3; fi"#,
    )
    .await;
    let outcome = fixture.client.invoke(&write(), LONG_DEADLINE).await;
    assert!(is_unknown(&outcome, "client: the program"), "{outcome:?}");
    std::fs::write(fixture.dir.path().join("hang"), "").unwrap();
    let outcome = fixture.client.invoke(&write(), DEADLINE).await;
    assert!(is_unknown(&outcome, "timeout"), "{outcome:?}");
    std::fs::write(fixture.dir.path().join("again"), "").unwrap();
    // The hung process is replaced only after a delay, because it might just be slow.
    let began = Instant::now();
    while fixture.client.invoke(&write(), DEADLINE).await != Outcome::Ok(Ret::Done) {
        assert!(began.elapsed() < LONG_DEADLINE);
    }
    assert!(
        began.elapsed() >= HANG_TIMEOUT - DEADLINE - GRACE,
        "{:?}",
        began.elapsed()
    );
    assert!(fixture.programs.malformed_responses().is_empty());
    fixture.env.teardown().await.unwrap();
}

#[tokio::test]
async fn a_program_that_needs_the_cpu_is_not_replaced_as_soon_as_a_blocked_one() {
    let mut fixture = fixture(
        r#"echo $$ >> pids; until [ -e ready ]; do :; done; echo "{\"id\":$id,\"type\":\"ok\"}""#,
    )
    .await;
    let began = Instant::now();
    while began.elapsed() < HANG_TIMEOUT + 4 * DEADLINE {
        let outcome = fixture.client.invoke(&write(), DEADLINE).await;
        assert!(is_unknown(&outcome, "timeout"), "{outcome:?}");
    }
    std::fs::write(fixture.dir.path().join("ready"), "").unwrap();
    let outcome = fixture.client.invoke(&write(), LONG_DEADLINE).await;
    assert_eq!(outcome, Outcome::Ok(Ret::Done));
    let pids = std::fs::read_to_string(fixture.dir.path().join("pids")).unwrap();
    assert_eq!(
        std::collections::BTreeSet::from_iter(pids.lines()).len(),
        1,
        "{pids}"
    );
    fixture.env.teardown().await.unwrap();
}

#[tokio::test]
async fn a_program_that_stops_reading_does_not_block_clients() {
    let mut fixture = fixture("sleep 60").await;
    // More than a pipe holds.
    let long = Op::Concat {
        key: 7.into(),
        suffix: "x".repeat(200_000).into(),
    };
    let began = Instant::now();
    let mut unread = false;
    for _ in 0..2 {
        let outcome = fixture.client.invoke(&long, DEADLINE).await;
        unread |= is_unknown(&outcome, "does not read");
    }
    assert!(unread && began.elapsed() < LONG_DEADLINE);
    fixture.env.teardown().await.unwrap();
}
