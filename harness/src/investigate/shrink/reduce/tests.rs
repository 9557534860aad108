use super::*;
use std::cell::RefCell;

/// Returns a 60 s spec whose faults start 5 s apart and cycle through the first three nodes.
fn spec(faults: u64) -> TestSpec {
    let lines: String = (0..faults)
        .map(|at| {
            format!(
                "  - {{number: {}, kind: kill, target: n{}, start_ms: {}, duration_ms: 2000, pause_ms: 1000}}\n",
                at + 1,
                at % 3 + 1,
                2_000 + at * 5_000
            )
        })
        .collect();
    let text = match faults {
        0 => "nemesis: []".to_owned(),
        _ => format!("schedule:\n{lines}"),
    };
    TestSpec::parse(&text, "test").unwrap()
}

fn reduce_with(base: &TestSpec, fails: impl Fn(&TestSpec) -> bool) -> (TestSpec, usize) {
    let calls = RefCell::new(0);
    let smallest = reduce_by(base, |_, candidate| {
        *calls.borrow_mut() += 1;
        Some(fails(candidate))
    });
    (smallest.unwrap(), calls.into_inner())
}

#[test]
fn an_unconditional_failure_shrinks_to_the_minimum() {
    let (smallest, _) = reduce_with(&spec(8), |_| true);
    assert!(smallest.schedule.is_empty() && smallest.nemesis.is_empty());
    assert_eq!(smallest.time.0, MIN_DURATION);
    assert_eq!((smallest.clients, smallest.prefill), (2, Size(0)));
    assert!(smallest.rate < 2 * MIN_RATE, "{}", smallest.rate);
    assert_eq!(smallest.workloads.len(), 1);
}

#[test]
fn only_the_two_necessary_faults_remain() {
    // Identify the faults by their nodes, because shrinking moves and renumbers them.
    let needed = |spec: &TestSpec| {
        let n3 = spec
            .schedule
            .iter()
            .filter(|f| targets_node(f, "n3"))
            .count();
        let n1 = spec
            .schedule
            .iter()
            .filter(|f| targets_node(f, "n1"))
            .count();
        n3 >= 1 && n1 >= 1
    };
    let (smallest, calls) = reduce_with(&spec(9), needed);
    assert_eq!(smallest.schedule.len(), 2);
    assert!(
        smallest.time.0 <= Duration::from_secs(9),
        "{}",
        smallest.time
    );
    assert!(calls < 200, "{calls} candidates");
    assert_eq!(smallest.schedule[1].number, 2);
}

fn targets_node(fault: &ScheduledFault, node: &str) -> bool {
    serde_json::to_string(&fault.target).unwrap().contains(node)
}

#[test]
fn no_single_reduction_of_the_result_fails() {
    let fails = |spec: &TestSpec| spec.schedule.len() >= 3 && spec.rate >= 100 && spec.clients >= 5;
    let (smallest, _) = reduce_with(&spec(8), fails);
    assert_eq!(smallest.schedule.len(), 3);
    for (trial, smaller) in REDUCTIONS {
        for candidate in smaller(&smallest) {
            assert!(!fails(&candidate), "{trial}");
        }
    }
}

#[test]
fn the_base_is_unchanged_if_no_reduction_fails() {
    let base = spec(4);
    let (smallest, _) = reduce_with(&base, |_| false);
    assert_eq!(smallest, base);
}

#[test]
fn the_search_stops_at_the_first_candidate_with_an_unknown_outcome() {
    let base = spec(4);
    let pending = reduce_by(&base, |_, _| None).unwrap_err();
    assert_eq!(pending.smallest, base);
    assert_eq!(pending.trial, "less time");
    assert_eq!(pending.candidate.time.to_string(), "30s");
}

#[test]
fn candidates_are_always_smaller_and_valid() {
    let base = spec(7);
    for (trial, smaller) in REDUCTIONS {
        for candidate in smaller(&base) {
            assert_ne!(candidate, base, "{trial}");
            candidate.validate().unwrap();
            assert!(candidate.schedule.len() <= base.schedule.len());
        }
    }
}

#[test]
fn overlaps_and_load_rules_stay_with_their_faults() {
    let mut base = spec(3);
    base.schedule[2].start_ms = 7_500;
    base.load = serde_yaml::from_str(
        "[{servers: hit, during: 1, rate: 1}, {servers: hit, during: 3, rate: 3}]",
    )
    .unwrap();
    let fewer = with_faults(&base, base.schedule[1..].to_vec());
    assert_eq!(
        Vec::from_iter(fewer.load.iter().map(|rule| (rule.during, rule.rate))),
        [(Some(2), Some(3))]
    );
    assert_eq!(
        Vec::from_iter(
            closer(&fewer)[0]
                .schedule
                .iter()
                .map(|fault| fault.start_ms)
        ),
        [1_000, 1_500]
    );
}
