//! Renders the plan of a suite as a table.

use crate::report::document::{Rows, Table};
use crate::suite::{Plan, Test};
use itertools::Itertools;
use serde_json::Value;

pub fn plan(plan: &Plan) -> String {
    let seeds =
        |test: &Test| -> Vec<u64> { test.corpus.iter().chain(&test.seeds).copied().collect() };
    let expected = |test: &Test| {
        let mut expected = test
            .expect
            .iter()
            .map(|(name, text)| format!("{name} {text}"));
        expected.join("; ")
    };
    let table: Table = Rows::new(&plan.tests)
        .text("test", |test| &test.name)
        .number("runs", |test| seeds(test).len())
        .number("each", |test| format!("{:.0} s", test.takes_s))
        .text("faults", |test| faults(&test.spec))
        .text("seeds", |test| format_seeds(&seeds(test)))
        .text("expected", |test| expected(test))
        .into();
    table.terminal()
}

/// Returns the kinds of faults of a test. An explicit schedule takes precedence over `nemesis`.
fn faults(spec: &Value) -> String {
    if spec.get("explore").is_some() {
        return "explore".into();
    }
    let listed = |name: &str| {
        let items = spec.get(name).and_then(Value::as_array);
        items.into_iter().flatten()
    };
    let scheduled = listed("schedule").filter_map(|fault| fault.get("kind"));
    let mut kinds: Vec<&str> = scheduled.filter_map(Value::as_str).collect();
    if kinds.is_empty() {
        kinds.extend(listed("nemesis").filter_map(Value::as_str));
    }
    crate::amounts::or_else(kinds.iter().unique().join("+"), "none")
}

fn format_seeds(seeds: &[u64]) -> String {
    match seeds {
        [first, _, .., last]
            if seeds
                .windows(2)
                .all(|pair| pair[0].checked_add(1) == Some(pair[1])) =>
        {
            format!("{first} to {last}")
        }
        [a, b, c, more @ ..] if more.len() > 1 => format!("{a}, {b}, {c} and {} more", more.len()),
        seeds => seeds.iter().join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::{faults, format_seeds};
    use serde_json::json;

    #[test]
    fn only_seeds_that_count_up_are_a_range() {
        assert_eq!(format_seeds(&[1, 2, 3]), "1 to 3");
        assert_eq!(format_seeds(&[42, 7, 3]), "42, 7, 3");
        assert_eq!(format_seeds(&[1, 5, 6, 7, 8]), "1, 5, 6 and 2 more");
    }

    #[test]
    fn a_schedule_takes_precedence_over_nemesis() {
        let kill = json!({"kind": "kill", "start_ms": 1000});
        let partition = json!({"kind": "partition", "start_ms": 9000});
        let scheduled = json!({"nemesis": [], "schedule": [kill, partition, kill]});
        assert_eq!(faults(&scheduled), "kill+partition");
        assert_eq!(faults(&json!({"nemesis": ["lag", "pause"]})), "lag+pause");
        assert_eq!(faults(&json!({"nemesis": [], "schedule": []})), "none");
    }
}
