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

/// Returns the mean time to each bug of each store, in seconds. A bug that is not found counts with the whole time.
fn mean_times(disabled: Option<Heuristic>) -> BTreeMap<(&'static str, &'static str), f64> {
    DISABLED.set(disabled);
    let mut times = BTreeMap::new();
    for (profile, seed) in itertools::iproduct!(PROFILES, 0..BENCHMARK_SEEDS) {
        let found = search(Explorer::new(|_| true), profile, seed, 1, BENCHMARK_TIME).found;
        for bug in BUGS.iter().filter(|bug| bug.is_possible(profile.nodes)) {
            let time = found
                .get(bug.name)
                .map_or(BENCHMARK_TIME, |time| BENCHMARK_TIME.min(*time));
            *times.entry((profile.name, bug.name)).or_default() +=
                time.as_secs_f64() / BENCHMARK_SEEDS as f64;
        }
    }
    times
}

/// Prints how much longer the bugs take without each heuristic: on each store, and for the bug that suffers most.
#[test]
#[ignore = "a benchmark; ARCHITECTURE.md has its command"]
fn ablation() {
    let all = mean_times(None);
    for profile in PROFILES {
        let times = all.iter().filter(|((store, _), _)| *store == profile.name);
        let times = Vec::from_iter(times.map(|(_, time)| *time));
        println!(
            "{}: {:.0} s to each of {} bugs",
            profile.name,
            times.iter().sum::<f64>() / times.len() as f64,
            times.len()
        );
    }
    let only = std::env::var("HEURISTICS").unwrap_or_default();
    let is_selected =
        |each: &Heuristic| only.is_empty() || only.split(',').any(|name| name == each.name());
    for heuristic in Heuristic::ALL.into_iter().filter(is_selected) {
        let without = mean_times(Some(heuristic));
        let percent = |store: &str| {
            let sum = |times: &BTreeMap<(&str, &str), f64>| {
                let of_store = times
                    .iter()
                    .filter(|((name, _), _)| store == "all" || *name == store);
                of_store.map(|(_, time)| time).sum::<f64>()
            };
            format!(
                "{store} {:+.1} %",
                100.0 * (sum(&without) / sum(&all) - 1.0)
            )
        };
        let stores = std::iter::once("all").chain(PROFILES.map(|profile| profile.name));
        let stores = Vec::from_iter(stores.map(percent)).join(", ");
        let loss = |key: &&(&str, &str)| (without[*key] - all[*key]) as i64;
        let key @ (store, bug) = all.keys().max_by_key(loss).unwrap();
        println!(
            "without {heuristic}: {stores}; {bug} on {store}: {:.0} s instead of {:.0} s",
            without[key], all[key]
        );
    }
}
