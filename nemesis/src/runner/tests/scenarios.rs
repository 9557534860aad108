//! Plays scenarios on the fake cluster, which has five nodes led by n1 and no clients.

use super::*;
use crate::explore::{Episode, Explorer};
use crate::scenario::tests::parse;

/// Plays one episode, and returns it with the faults that took effect.
async fn play(steps: &str, flaws: &[Flaw], stop_after: Duration) -> (Episode, Vec<FaultRecord>) {
    let cluster = FakeCluster::new(5);
    flaws.iter().for_each(|flaw| cluster.enable_flaw(*flaw));
    play_on(&cluster, steps, stop_after).await
}

async fn play_on(
    cluster: &FakeCluster,
    steps: &str,
    stop_after: Duration,
) -> (Episode, Vec<FaultRecord>) {
    play_and_cut(cluster, steps, stop_after, stop_after).await
}

/// The search is out of time after `cut_after`.
async fn play_and_cut(
    cluster: &FakeCluster,
    steps: &str,
    cut_after: Duration,
    stop_after: Duration,
) -> (Episode, Vec<FaultRecord>) {
    let cut = async |explorer: &Explorer| {
        tokio::time::sleep(cut_after).await;
        explorer.cut_round();
        tokio::time::sleep(stop_after - cut_after).await;
    };
    play_beside(cluster, steps, cut).await
}

/// The run is stopped when `beside` returns.
async fn play_beside(
    cluster: &FakeCluster,
    steps: &str,
    beside: impl AsyncFnOnce(&Explorer),
) -> (Episode, Vec<FaultRecord>) {
    let dir = tempfile::tempdir().unwrap();
    let (ctx, explorer) = (
        cluster.context(dir.path()),
        Explorer::repeating(parse(steps)),
    );
    let journal = FaultJournal::create(dir.path()).unwrap();
    let (plan, supervisor) = (
        FaultPlan::quiet(42, 5, Duration::from_millis(2_010)),
        Supervisor::default(),
    );
    let ((sender, stop), mut script) = (watch::channel(false), Script::default());
    let running = execute_round(
        &explorer,
        &plan,
        &ctx,
        &journal,
        stop,
        &mut script,
        &supervisor,
    );
    let signal = async {
        beside(&explorer).await;
        sender.send_replace(true);
    };
    tokio::join!(running, signal);
    assert!(cluster.is_whole(), "{}", cluster.done());
    (script.records).retain(|record| record.step == Step::Effective);
    (explorer.episodes().remove(0), script.records)
}

const NEVER: Duration = Duration::from_secs(600);

#[tokio::test(start_paused = true)]
async fn the_replicas_are_compared_only_when_no_request_is_open() {
    let slow_write = async |explorer: &Explorer| {
        let load = explorer.load();
        tokio::time::sleep(Duration::from_secs(1)).await;
        load.record_invocation(0, crate::scenario::load::RequestKind::Write, false, 0);
        tokio::time::sleep(Duration::from_secs(4)).await;
        load.record_completion(0, true);
        tokio::time::sleep(NEVER).await;
    };
    let steps = "[converge, {fault: {kind: kill, target: leader}}]";
    let (_, faults) = play_beside(&FakeCluster::new(5), steps, slow_write).await;
    assert!(faults[0].time >= 5_000_000_000, "{}", faults[0].time);
}

#[tokio::test(start_paused = true)]
async fn a_graceful_stop_is_journaled_as_a_stop_and_its_server_returns() {
    let steps = "[{stop: {target: leader}}, {wait: 1s}, {heal: leader}]";
    let (episode, faults) = play(steps, &[], NEVER).await;
    assert!(episode.is_verified);
    assert_eq!(
        Vec::from_iter(faults.iter().map(FaultRecord::title)),
        ["stop"]
    );
    assert!(faults[0].hit_leader && faults[0].traits().ends_servers);
}

#[tokio::test(start_paused = true)]
async fn names_stay_with_their_servers_when_the_leader_changes() {
    let steps = "[
        {name: {as: first, from: leader}},
        {name: {as: old-side, with: first, count: minority}},
        {name: {as: new-side, except: old-side, count: all}},
        {fault: {kind: kill, target: old-side}},
        {wait: {leader: {among: new-side, as: second}}},
        {situation: {name: succession, proof: {led-in-turn: [first, second]}}},
        {situation: {name: unproved, proof: {sole-copy: {on: second, missing_on: first}}}},
        {heal: old-side},
        {fault: {kind: pause, target: second}},
        {wait: {ms: 100}}]";
    let (episode, faults) = play(steps, &[], NEVER).await;
    let (killed, second) = (&faults[0].targets, &faults[1].targets[0]);
    assert!(killed.len() == 2 && killed.contains(&"n1".to_owned()) && !killed.contains(second));
    let proofs = Vec::from_iter(episode.situations.iter().map(|each| each.proof.clone()));
    assert_eq!(proofs, [format!("n1 led in turn, and then {second}")]);
    assert!(episode.is_verified && episode.needs_scenario && episode.abandoned.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_role_heals_the_servers_that_had_it_when_the_fault_began() {
    for role in ["leader", "followers"] {
        let steps =
            format!("[{{fault: {{kind: kill, target: {role}}}}}, {{wait: 1s}}, {{heal: {role}}}]");
        let (episode, _) = play(&steps, &[], NEVER).await;
        // A step that had nothing to do would be missing.
        assert_eq!(episode.scenario, Some(parse(&steps)));
    }
}

#[tokio::test(start_paused = true)]
async fn a_wait_in_vain_skips_to_the_next_verification_and_heals_everything() {
    let steps = "[
        {name: {as: alone, from: followers}},
        {fault: {kind: partition, target: alone}},
        {wait: {leader: {among: alone}}},
        {name: {as: skipped, from: leader}},
        {fault: {kind: kill}},
        verify,
        {fault: {kind: kill, target: skipped}},
        verify,
        {fault: {kind: pause}}]";
    let (episode, faults) = play(steps, &[], NEVER).await;
    let kinds = Vec::from_iter(faults.iter().map(|record| record.kind.to_string()));
    assert_eq!(kinds, ["partition", "pause"]);
    assert!(episode.abandoned.unwrap().contains("elected no leader"));
    assert!(episode.scenario.unwrap().is_valid());
    assert!(episode.is_verified);
}

#[tokio::test(start_paused = true)]
async fn a_long_wait_ends_with_the_time_of_the_search_and_the_servers_are_still_verified() {
    for wait in [
        "wait: {leader: {among: alone}}",
        "write: {to: alone, count: 1}",
    ] {
        let steps = format!(
            "[{{name: {{as: alone, from: followers}}}},
              {{fault: {{kind: partition, target: alone}}}},
              {{{wait}}}]"
        );
        let cut_after = Duration::from_secs(4);
        let (episode, _) = play_and_cut(&FakeCluster::new(5), &steps, cut_after, NEVER).await;
        assert_eq!(
            episode.abandoned.unwrap(),
            "the time of the search was over"
        );
        assert!(
            episode.is_verified && episode.took < 2 * cut_after,
            "{wait}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_fault_without_effect_abandons_the_scenario() {
    let steps = "[{fault: {kind: partition}}, {fault: {kind: kill}}]";
    let (episode, faults) = play(steps, &[Flaw::LeakyCuts], NEVER).await;
    assert!(faults.is_empty() && episode.abandoned.unwrap().starts_with("a fault failed"));
}

#[tokio::test(start_paused = true)]
async fn a_stopped_episode_is_healed_and_neither_verified_nor_abandoned() {
    let steps = "[{fault: {kind: kill, target: all}}, {wait: {ms: 60000}}]";
    let (episode, _) = play(steps, &[], Duration::from_secs(5)).await;
    assert!(!episode.is_verified && episode.abandoned.is_none());
}

#[tokio::test(start_paused = true)]
async fn an_absence_requests_snapshots_only_if_the_follower_can_return_by_itself() {
    for (absence, kills, strands, requests) in [
        ("partition", false, false, 4),
        ("kill", true, false, 4),
        ("partition", true, false, 0),
        ("kill", false, true, 0),
    ] {
        let cluster = FakeCluster::new(5);
        cluster.enable_flaw(Flaw::NeverCompacts);
        cluster.enable_flaw(Flaw::SnapshotsOnRequest { kills, strands });
        let steps = format!(
            "[{{name: {{as: absent, from: followers}}}},
              {{fault: {{kind: {absence}, target: absent}}}},
              {{name: {{as: others, except: absent, count: all}}}},
              {{wait: {{compaction: {{on: others}}}}}}]"
        );
        let (_, faults) = play_on(&cluster, &steps, NEVER).await;
        let done = cluster.done();
        assert_eq!(done.matches("snapshot n").count(), requests, "{done}");
        assert!(
            !done.contains(&format!("snapshot {}", faults[0].targets[0])),
            "{done}"
        );
    }
}
