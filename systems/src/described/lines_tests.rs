use super::super::deployment::Deployment;
use super::pool::SILENCE;
use super::*;
use crate::described::Description;
use std::collections::BTreeMap;
use std::time::Instant;
use testbed::loopback::Loopback;
use testbed::{Environment, NodeId};

const DEADLINE: Duration = Duration::from_millis(300);
/// Long enough for a program to start on a busy machine.
const PATIENT: Duration = Duration::from_secs(20);

struct Place {
    programs: Arc<Programs>,
    client: LinesClient,
    env: Arc<Loopback>,
    folder: tempfile::TempDir,
}

/// Creates a client whose program runs this shell code for each line that it reads. `$id` is the request id.
async fn place(manner: &str) -> Place {
    let folder = tempfile::tempdir().unwrap();
    let script = format!(
        "while read -r line; do\nid=${{line#*'\"id\":'}}; id=${{id%%,*}}\n{manner}\ndone\n"
    );
    std::fs::write(folder.path().join("client.sh"), script).unwrap();
    let text = "system: a\nport: 80\nserver: {start: [a]}\nclient: {program: [sh, client.sh], operations: [read, write]}";
    let file = folder.path().join("a.yaml");
    std::fs::write(&file, text).unwrap();
    let description = Description::open(&file).unwrap();
    let env = Loopback::new(1, &folder.path().join("nodes"))
        .await
        .unwrap();
    let deployment = Deployment::new(description, BTreeMap::new());
    deployment.begin(env.clone()).await.unwrap();
    let programs =
        Arc::new(Programs::new(description, &BTreeMap::new(), &Default::default()).unwrap());
    let node = deployment.on(&NodeId::new("n1")).unwrap();
    Place {
        client: LinesClient::new(Arc::clone(&programs), node),
        programs,
        env,
        folder,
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
async fn answers_are_taken_for_what_they_say() {
    let mut place = place(
        r#"case $line in
            *write*) echo "{\"id\":$id,\"type\":\"ok\"}" ;;
            *'"fresh":true'*) echo "{\"id\":$id,\"type\":\"ok\",\"value\":\"5\"}" ;;
            *) echo "{\"id\":$id,\"type\":\"fail\",\"error\":\"READONLY: a replica\"}" ;;
        esac"#,
    )
    .await;
    let client = &mut place.client;
    assert_eq!(
        client.invoke(&write(), PATIENT).await,
        Outcome::Ok(Ret::Done)
    );
    let refused = Outcome::Fail(Reason::new("READONLY: a replica"));
    assert_eq!(client.invoke(&read(), PATIENT).await, refused);
    client.disconnect();
    let five = Outcome::Ok(Ret::Value(5.into()));
    assert_eq!(
        client.invoke(&read(), PATIENT).await,
        five,
        "a new connection is requested"
    );
    assert!(place.programs.misunderstood().is_empty());
    place.env.teardown().await.unwrap();
}

#[tokio::test]
async fn what_is_no_answer_leaves_it_unknown_and_is_shown() {
    for (manner, said) in [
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
        let mut place = place(manner).await;
        let outcome = place.client.invoke(&write(), PATIENT).await;
        assert!(is_unknown(&outcome, "bad-answer"), "{manner}: {outcome:?}");
        let told = place.programs.misunderstood().join("\n");
        assert!(
            told.starts_with("1 line from") && told.contains(said),
            "{manner}: {told}"
        );
        place.env.teardown().await.unwrap();
    }
}

#[tokio::test]
async fn a_second_answer_is_taken_for_no_other_request() {
    let mut place = place(
        r#"echo "{\"id\":$id,\"type\":\"ok\",\"value\":$id}"; echo "{\"id\":$id,\"type\":\"ok\",\"value\":99}""#,
    )
    .await;
    for _ in 0..20 {
        let outcome = place.client.invoke(&read(), PATIENT).await;
        assert!(matches!(outcome, Outcome::Ok(_)) && outcome != Outcome::Ok(Ret::Value(99.into())));
    }
    let told = place.programs.misunderstood().join("\n");
    assert!(told.contains("it was already answered"), "{told}");
    place.env.teardown().await.unwrap();
}

#[tokio::test]
async fn a_program_that_ends_or_hangs_leaves_it_unknown_and_another_takes_its_place() {
    let mut place = place(
        r#"if [ -e again ]; then echo "{\"id\":$id,\"type\":\"ok\"}"; elif [ -e hang ]; then sleep 60; else exit 3; fi"#,
    )
    .await;
    let outcome = place.client.invoke(&write(), PATIENT).await;
    assert!(is_unknown(&outcome, "client: the program"), "{outcome:?}");
    std::fs::write(place.folder.path().join("hang"), "").unwrap();
    let outcome = place.client.invoke(&write(), DEADLINE).await;
    assert!(is_unknown(&outcome, "timeout"), "{outcome:?}");
    std::fs::write(place.folder.path().join("again"), "").unwrap();
    // The hung process is replaced only after a delay, because it might just be slow.
    let began = Instant::now();
    while place.client.invoke(&write(), DEADLINE).await != Outcome::Ok(Ret::Done) {
        assert!(began.elapsed() < PATIENT);
    }
    assert!(
        began.elapsed() >= SILENCE - DEADLINE - GRACE,
        "{:?}",
        began.elapsed()
    );
    assert!(place.programs.misunderstood().is_empty());
    place.env.teardown().await.unwrap();
}

#[tokio::test]
async fn a_program_that_stops_reading_holds_nobody_up() {
    let mut place = place("sleep 60").await;
    // More than a pipe holds.
    let long = Op::Concat {
        key: 7.into(),
        suffix: "x".repeat(200_000).into(),
    };
    let began = Instant::now();
    let mut unread = false;
    for _ in 0..2 {
        let outcome = place.client.invoke(&long, DEADLINE).await;
        unread |= is_unknown(&outcome, "does not read");
    }
    assert!(unread && began.elapsed() < PATIENT);
    place.env.teardown().await.unwrap();
}
