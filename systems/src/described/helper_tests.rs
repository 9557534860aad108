use super::*;
use crate::described::Description;
use testbed::ProcessState;
use testbed::Signal;
use testbed::loopback::Loopback;

#[tokio::test]
async fn a_helper_is_restarted_until_its_server_exits() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("a.yaml");
    let text = "system: a\nport: 80\nserver: {start: [sleep, 60], helpers: {it's one: [echo, again]}}\noperations: {read: {get: /, value: text}}";
    std::fs::write(&file, text).unwrap();
    let env = Loopback::new(1, dir.path()).await.unwrap();
    let deployment = Deployment::new(Description::open(&file).unwrap(), BTreeMap::new());
    deployment.begin(env.clone()).await.unwrap();
    let node = deployment.on(&NodeId::new("n1")).unwrap();
    let sleep = find("sleep", Path::new("/"), &[]).unwrap();
    let server = node.server_program(&sleep).unwrap();
    let server = node.node().spawn(&server).await.unwrap();

    let log = node.node().dir().join("it's one.log");
    let starts = || {
        std::fs::read_to_string(&log)
            .unwrap_or_default()
            .lines()
            .count()
    };
    let began = Instant::now();
    while starts() < 2 {
        assert!(
            began.elapsed() < Duration::from_secs(20),
            "it ran {} times",
            starts()
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    node.node().signal(&server, Signal::Kill).await.unwrap();
    let gone = node
        .node()
        .await_state(&server, ProcessState::Gone, Duration::from_secs(5));
    gone.await.unwrap();
    let start_count = starts();
    tokio::time::sleep(Duration::from_millis(1500)).await;
    assert_eq!(
        starts(),
        start_count,
        "the helper was restarted after its server had exited"
    );
    env.teardown().await.unwrap();
}

#[tokio::test]
async fn an_ordinary_user_has_no_capabilities_and_new_pids_at_each_start() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("a.yaml");
    let script = "sh -c 'echo $$ $(id -u) $(grep CapEff /proc/self/status)'; sleep 60";
    let text = format!(
        "system: a\nport: 80\nserver: {{user: unprivileged, start: [sh, -c, \"{script}\"]}}\noperations: {{read: {{get: /, value: text}}}}"
    );
    std::fs::write(&file, text).unwrap();
    let env = Loopback::new(1, dir.path()).await.unwrap();
    let deployment = Deployment::new(Description::open(&file).unwrap(), BTreeMap::new());
    deployment.begin(env.clone()).await.unwrap();
    let node = deployment.on(&NodeId::new("n1")).unwrap();
    let sh = find("sh", Path::new("/"), &[]).unwrap();
    let log = node.node().dir().join("a.log");
    let output = || std::fs::read_to_string(&log).unwrap_or_default();
    for start in 1..=2 {
        let server = node.server_program(&sh).unwrap();
        let server = node.node().spawn(&server).await.unwrap();
        let began = Instant::now();
        while output().lines().count() < start {
            assert!(began.elapsed() < Duration::from_secs(20), "{}", output());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        node.node().signal(&server, Signal::Kill).await.unwrap();
    }
    let output = output();
    let numbers: Vec<u64> = output
        .lines()
        .map(|line| {
            let (number, credentials) = line.split_once(' ').unwrap();
            assert_eq!(credentials, "1000 CapEff: 0000000000000000");
            number.parse().unwrap()
        })
        .collect();
    assert!(
        numbers.iter().all(|number| *number > MIN_FIRST_PID),
        "{output}"
    );
    assert_ne!(numbers[0], numbers[1]);
    env.teardown().await.unwrap();
}
