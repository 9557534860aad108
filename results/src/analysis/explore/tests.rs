use super::*;
use crate::records::explore::Injection;

pub(crate) fn header() -> Exploration {
    Exploration {
        system: "toy".into(),
        nodes: 3,
        time_s: 60.0,
        finished: true,
        phases: vec!["steady".into(), "recovery".into()],
        resume: "shakedown explore elsewhere --binary /bin/store".into(),
        ..Exploration::default()
    }
}

fn site(point: &str) -> Site {
    Site::new("steady", "leader", point)
}

pub(crate) fn sites(points: &[&str]) -> Entry {
    let known = |point: &&str| (site(point), vec!["kill".into(), "power-loss".into()]);
    let sites = points.iter().map(known).collect();
    Entry::Sites { sites }
}

/// Returns a round with a kill at each of these points.
pub(crate) fn round(kills: &[(&str, Outcome)]) -> Entry {
    let injection = |(point, outcome): &(&str, Outcome)| Injection {
        site: site(point),
        action: "kill".into(),
        outcome: *outcome,
    };
    Entry::Round(Round {
        run: "runs/round/1".into(),
        seconds: 20.0,
        valid: Some(Validity::Valid),
        injections: kills.iter().map(injection).collect(),
        ..Round::default()
    })
}

pub(crate) fn finding(round: &str, point: &str) -> Finding {
    Finding {
        round: round.into(),
        run: round.into(),
        spec: format!("{round}/finding.yaml"),
        symptom: "wrong-data".into(),
        reason: "3 appends are lost".into(),
        site: Some(site(point)),
        action: Some("kill".into()),
        conditions: "kill".into(),
        ..Finding::default()
    }
}

fn kills(summary: &Summary) -> Vec<(&str, u32)> {
    let sites = summary.sites.iter();
    Vec::from_iter(sites.map(|known| (&*known.site.point, known.actions["kill"].tried)))
}

#[test]
fn a_new_site_is_inserted_after_its_predecessor() {
    let entries = [sites(&["a", "c"]), sites(&["a", "b", "c"])];
    let summary = Summary::new(&header(), &entries);
    assert_eq!(kills(&summary), [("a", 0), ("b", 0), ("c", 0)]);
    assert_eq!(summary.phases_not_seen, ["recovery"]);
}

#[test]
fn the_verdict_is_unknown_without_injections_or_with_many_undecided() {
    let verdict = |survived, undecided| {
        let mut kills = vec![("a", Outcome::Survived); survived];
        kills.extend(vec![("a", Outcome::Undecided); undecided]);
        Summary::new(&header(), &[round(&kills)]).valid
    };
    assert_eq!(verdict(0, 0), Validity::Unknown);
    assert_eq!(verdict(8, 2), Validity::Unknown);
    assert_eq!(verdict(9, 1), Validity::Valid);
}

#[test]
fn a_store_that_bypasses_the_faulty_disks_is_unknown() {
    let bypassed = Entry::Round(Round {
        bypassed: true,
        reason: "it writes elsewhere".into(),
        ..Round::default()
    });
    let summary = Summary::new(&header(), &[round(&[("a", Outcome::Survived)]), bypassed]);
    assert_eq!(summary.valid, Validity::Unknown);
    assert_eq!(summary.reason, "it writes elsewhere");
}

#[test]
fn findings_at_one_point_are_merged_into_the_reproduced_one() {
    let reproduced = Finding {
        is_reproduced: true,
        ..finding("r2", "a")
    };
    let findings = [
        finding("r1", "a"),
        finding("r2", "a"),
        reproduced,
        finding("r3", "b"),
    ];
    let entries = findings.map(|finding| Entry::Finding(finding.into()));
    let summary = Summary::new(&header(), &entries);
    assert_eq!(summary.valid, Validity::Invalid);
    assert_eq!(summary.reason, "3 appends are lost (and 1 other finding)");
    assert_eq!(summary.findings[0].finding.round, "r2");
    assert_eq!(summary.findings[0].also_in, ["r1"]);
}

#[test]
fn continued_coverage_adds_up_and_what_failed_counts_as_untried() {
    let first = [
        sites(&["a", "b"]),
        round(&[("a", Outcome::Survived), ("b", Outcome::Failed)]),
    ];
    let header = Exploration {
        earlier: Summary::new(&header(), &first).coverage_to_continue(),
        ..header()
    };
    let second = Summary::new(&header, &[round(&[("a", Outcome::Survived)])]);
    assert_eq!(kills(&second), [("a", 2), ("b", 0)]);
    assert_eq!((second.injections, second.valid), (1, Validity::Valid));
}

#[test]
fn lines_of_a_later_release_are_ignored() {
    let entry: Entry = serde_json::from_str(r#"{"entry": "new", "x": 1}"#).unwrap();
    assert_eq!(
        Summary::new(&header(), &[entry]),
        Summary::new(&header(), &[])
    );
}

#[test]
fn a_finding_that_is_reduced_later_keeps_its_position_and_its_time() {
    let found = |round, found_after_s, is_reproduced| {
        Entry::Finding(Box::new(Finding {
            found_after_s,
            is_reproduced,
            ..finding(round, "after sync log")
        }))
    };
    let entries = [
        found("1", 10.0, false),
        found("2", 50.0, false),
        found("1", 10.0, true),
    ];
    let merged = &Summary::new(&header(), &entries).findings[0];
    assert_eq!(
        (merged.finding.found_after_s, merged.finding.is_reproduced),
        (10.0, true)
    );
    assert_eq!(merged.also_in, ["2"]);
}

#[test]
fn the_injection_that_a_reduction_confirms_has_failed_and_not_the_suspect() {
    let confirmed = Finding {
        is_reproduced: true,
        ..finding("runs/round/1", "b")
    };
    let kills = [
        ("a", Outcome::Survived),
        ("b", Outcome::Survived),
        ("c", Outcome::Failed),
    ];
    let summary = Summary::new(
        &header(),
        &[round(&kills), Entry::Finding(confirmed.into())],
    );
    let tallies = summary.sites.iter().map(|site| site.actions["kill"]);
    let outcomes = tallies.map(|tally| (tally.survived, tally.failed));
    assert_eq!(Vec::from_iter(outcomes), [(1, 0), (0, 1), (0, 0)]);
}

#[test]
fn a_valid_verdict_says_how_much_is_left() {
    let entries = [
        sites(&["a", "b", "c", "d"]),
        round(&[("a", Outcome::Survived)]),
    ];
    let reason = Summary::new(&header(), &entries).reason;
    assert!(
        reason.ends_with("; 1 of 8 actions tried, the rest take at least 3 min"),
        "{reason}"
    );
}

#[test]
fn too_few_injections_or_crash_points_are_unknown() {
    let points = ["a", "b", "c", "d", "e", "f", "g", "h"];
    for (tried, repeats, part, needed) in [
        (1, 10, None, Some("2 crash points")),
        (1, 10, Some("1/2"), None),
        (2, 2, None, Some("10 injections")),
        (2, 5, None, None),
    ] {
        let header = Exploration {
            min_injections: 10,
            min_coverage: 25,
            part: part.map(str::to_owned),
            ..header()
        };
        let kills = Vec::from_iter(
            points[..tried]
                .iter()
                .map(|point| (*point, Outcome::Survived)),
        );
        let summary = Summary::new(&header, &[sites(&points), round(&kills.repeat(repeats))]);
        assert_eq!(
            summary.valid == Validity::Valid,
            needed.is_none(),
            "{}",
            summary.reason
        );
        assert!(
            summary.reason.contains(needed.unwrap_or("the rest take")),
            "{}",
            summary.reason
        );
    }
}

#[test]
fn each_selected_scenario_must_complete_and_reach_a_situation() {
    let reached = serde_json::json!([{"name": "tie", "proof": "n2 campaigned"}]);
    let election =
        serde_json::json!({"scenario": "election", "outcome": "survived", "situations": reached});
    let other = serde_json::json!({"scenario": "other", "outcome": "survived"});
    for (episodes, needed) in [
        (serde_json::json!([election, other]), None),
        (
            serde_json::json!([election]),
            Some("a complete episode of `other`"),
        ),
        (
            serde_json::json!([{"scenario": "election", "outcome": "survived"}, other]),
            Some("an episode of `election` that reaches `tie`"),
        ),
    ] {
        let entries = serde_json::json!([
            {"entry": "scenarios", "scenarios": [{"name": "election", "situations": ["tie"]}, {"name": "other"}]},
            {"entry": "round", "valid": "valid", "episodes": episodes},
        ]);
        let header = Exploration {
            only: vec!["election".into(), "other".into()],
            ..header()
        };
        let summary = Summary::new(&header, &Vec::<Entry>::deserialize(entries).unwrap());
        assert_eq!(
            summary.valid == Validity::Valid,
            needed.is_none(),
            "{}",
            summary.reason
        );
        assert!(
            summary.reason.contains(needed.unwrap_or("")),
            "{}",
            summary.reason
        );
    }
}

#[test]
fn an_excused_failure_is_untried_and_unknown_until_a_repeat_decides_it() {
    let mut kills = vec![("a", Outcome::Survived); 20];
    kills.push(("b", Outcome::Undecided));
    let Entry::Round(mut excused) = round(&kills) else {
        unreachable!()
    };
    (excused.valid, excused.needs_repeat) = (Some(Validity::Unknown), true);
    let repeat = |valid| {
        Entry::Round(Round {
            valid: Some(valid),
            repeats: Some(excused.run.clone()),
            ..Round::default()
        })
    };
    let mut entries = vec![sites(&["a", "b"]), Entry::Round(excused.clone())];
    for (next, expected) in [
        (Entry::Other, Validity::Unknown),
        (repeat(Validity::Unknown), Validity::Unknown),
        (repeat(Validity::Valid), Validity::Valid),
    ] {
        entries.push(next);
        let summary = Summary::new(&header(), &entries);
        assert_eq!((summary.valid, summary.actions_tried()), (expected, (1, 4)));
    }
}

#[test]
fn complete_coverage_of_an_earlier_build_does_not_waive_the_minimum() {
    let kills = [("a", Outcome::Survived), ("b", Outcome::Survived)];
    let header = Exploration {
        earlier: Summary::new(&header(), &[round(&kills)]).coverage_to_continue(),
        min_injections: 10,
        ..header()
    };
    assert_eq!(
        Summary::new(&header, &[round(&kills[..1])]).valid,
        Validity::Unknown
    );
    assert_eq!(
        Summary::new(&header, &[round(&kills)]).valid,
        Validity::Valid
    );
}

#[test]
fn the_injections_of_a_reproducer_are_no_search() {
    let Entry::Round(mut reproducer) = round(&[("a", Outcome::Survived); 26]) else {
        unreachable!()
    };
    reproducer.reproduces = Some(Default::default());
    let summary = Summary::new(&header(), &[Entry::Round(reproducer)]);
    assert_eq!(
        (summary.valid, summary.injections, summary.sites.len()),
        (Validity::Unknown, 0, 0)
    );
}

#[test]
fn the_innocent_injections_of_a_failed_chain_have_not_failed() {
    let confirmed = Finding {
        turns: 1,
        is_reproduced: true,
        ..finding("runs/round/1", "b")
    };
    let chain = ["a", "b", "c"].map(|point| (point, Outcome::Failed));
    let summary = Summary::new(
        &header(),
        &[round(&chain), Entry::Finding(confirmed.into())],
    );
    assert_eq!(
        Vec::from_iter(summary.sites.iter().map(|site| site.actions["kill"].failed)),
        [0, 1, 0]
    );
}
