//! What a whole search must do on the simulated stores, and the benchmark of its heuristics.

use super::*;
use crate::explore::heuristics::{DISABLED, Heuristic};
use crate::points::subject;
use std::collections::BTreeSet;

const BENCHMARK_TIME: Duration = Duration::from_secs(300);
const BENCHMARK_SEEDS: u64 = 12;

#[test]
fn every_scenario_situation_and_kind_of_file_comes_early_with_any_number_of_jobs() {
    for (jobs, seconds) in [(1, 180), (4, 50)] {
        let explorer = Explorer::new(|_| true);
        let outcome = search(explorer.fork(), FAST, 1, jobs, Duration::from_secs(seconds));
        let episodes = || outcome.episodes.iter().map(|(_, episode)| episode);
        let have_run = episodes().flat_map(|episode| &episode.scenario);
        let have_run = BTreeSet::from_iter(have_run.map(Scenario::name));
        let reached = episodes().flat_map(|episode| &episode.situations);
        let reached = BTreeSet::from_iter(reached.map(|situation| situation.name.as_str()));
        let unavailable = [
            "half",
            "hold-upload",
            "request-error",
            "restore",
            "takeover",
            "race",
            "rare-race",
            "reconfigure",
            "resize",
            "rolling-upgrade",
            "late-request",
            "late-snapshot",
            "torn-tail",
            "unsynced-tail",
        ];
        for scenario in Scenario::built_in().filter(|each| !unavailable.contains(&each.name())) {
            assert!(
                have_run.contains(scenario.name()),
                "{jobs} jobs: {have_run:?}"
            );
            let is_reached = |name: &&str| reached.contains(name);
            assert!(
                scenario.situations().iter().all(is_reached),
                "{jobs} jobs: {reached:?}"
            );
        }
        let errors = episodes()
            .flat_map(|episode| &episode.hits)
            .filter(|hit| hit.action.is_error());
        let files = BTreeSet::from_iter(errors.map(|hit| subject(&hit.site.point)));
        for file in [
            "wal/*",
            "snap/*.tmp",
            "snap/part",
            "manifest.tmp",
            "vote.tmp",
            "state",
        ] {
            assert!(files.contains(file), "{jobs} jobs: {files:?}");
        }
    }
}

#[test]
fn an_installed_snapshot_is_proved_although_a_crash_has_reset_the_counter() {
    let steps = "[
        {name: {as: absent, from: followers}},
        {name: {as: others, except: absent, count: all}},
        {fault: {kind: kill, target: absent}},
        {wait: {compaction: {on: others}}},
        {load: resume},
        {inject: {phase: catch-up, on: absent, healing: absent, hits: [{action: kill, at: before sync wal/1, skip: 2}]}},
        {situation: {name: snapshot-transfer, proof: {installed-snapshot: absent}}}]";
    let explorer = Explorer::repeating(crate::scenario::tests::parse(steps));
    // This store retains so much of its log that the restarted follower needs no second snapshot.
    let outcome = search(explorer, SLOW, 1, 1, Duration::from_secs(1));
    let (_, episode) = &outcome.episodes[0];
    assert_eq!(
        (episode.hits.len(), episode.situations.len()),
        (1, 1),
        "{episode:?}"
    );
}

#[test]
fn a_file_that_no_node_has_synced_is_lost_on_one_node_and_on_all() {
    let steps = "[{load: resume}, {lose-unsynced-files: {as: victim}}]";
    let mut actions = BTreeSet::new();
    for seed in 0..3 {
        let explorer = Explorer::repeating(crate::scenario::tests::parse(steps));
        for (_, episode) in search(explorer, FAST, seed, 1, Duration::from_secs(5)).episodes {
            actions.extend(episode.hits.iter().map(|hit| hit.action.to_string()));
        }
    }
    assert_eq!(Vec::from_iter(actions), ["power-loss", "power-loss-all"]);
}

#[test]
fn the_classic_crash_bugs_and_the_race_are_found_in_the_first_two_minutes() {
    let outcome = search(
        Explorer::new(|_| true),
        FAST,
        2,
        1,
        Duration::from_secs(120),
    );
    for bug in [
        "log-removed-early",
        "installed-snapshot-not-synced",
        "cleanup-during-install",
    ] {
        assert!(outcome.found.contains_key(bug), "{:?}", outcome.found);
    }
}

/// The means over all seeds.
#[derive(Default)]
struct Means {
    /// The time to each bug of each store. A bug that is not found counts with the whole time.
    seconds: BTreeMap<(&'static str, &'static str), f64>,
    /// The number of sites that a search has hit.
    sites: f64,
}

impl Means {
    fn measure(disabled: Option<Heuristic>) -> Self {
        DISABLED.set(disabled);
        let (mut means, seeds) = (Self::default(), BENCHMARK_SEEDS as f64);
        for (profile, seed) in itertools::iproduct!(PROFILES, 0..BENCHMARK_SEEDS) {
            let outcome = search(Explorer::new(|_| true), profile, seed, 1, BENCHMARK_TIME);
            for bug in BUGS.iter().filter(|bug| bug.is_possible(profile.nodes)) {
                let time = outcome
                    .found
                    .get(bug.name)
                    .unwrap_or(&BENCHMARK_TIME)
                    .min(&BENCHMARK_TIME);
                *means.seconds.entry((profile.name, bug.name)).or_default() +=
                    time.as_secs_f64() / seeds;
            }
            let in_time = outcome
                .episodes
                .iter()
                .filter(|(end, _)| *end <= BENCHMARK_TIME);
            let sites = in_time
                .flat_map(|(_, episode)| &episode.hits)
                .map(|hit| &hit.site);
            means.sites += BTreeSet::from_iter(sites).len() as f64 / seeds / PROFILES.len() as f64;
        }
        means
    }

    /// Returns the mean time to a bug of one store, or of all.
    fn mean(&self, store: Option<&str>) -> f64 {
        let of_store =
            (self.seconds.iter()).filter(|((name, _), _)| store.is_none_or(|store| store == *name));
        of_store.clone().map(|(_, time)| time).sum::<f64>() / of_store.count() as f64
    }
}

/// Prints the mean time to a bug and the sites that were hit, with all heuristics and without each of them. `HEURISTICS` selects
/// some, separated by commas.
#[test]
#[ignore = "a benchmark; ARCHITECTURE.md has its command"]
fn benchmark() {
    let (all, only) = (Means::measure(None), std::env::var("HEURISTICS").ok());
    let print = |label: &str, means: &Means| {
        let stores =
            PROFILES.map(|store| format!("{} {:.0} s", store.name, means.mean(Some(store.name))));
        let loss = |key: &&(&str, &str)| (means.seconds[*key] - all.seconds[*key]) as i64;
        let key @ (store, bug) = all.seconds.keys().max_by_key(loss).unwrap();
        println!(
            "{label}: {:.1} s ({}), {:.0} sites; {bug} on {store}: {:.0} s instead of {:.0} s",
            means.mean(None),
            stores.join(", "),
            means.sites,
            means.seconds[key],
            all.seconds[key],
        );
    };
    print("all", &all);
    for heuristic in Heuristic::ALL {
        if (only.as_ref()).is_none_or(|only| only.split(',').any(|name| name == heuristic.name())) {
            print(
                &format!("without {heuristic}"),
                &Means::measure(Some(heuristic)),
            );
        }
    }
}
