//! Reads a step, which is a bare name or a map with one key, and shows how to write one that lacks its value.

use super::step::{Step, Wait};
use serde::de::value::{MapAccessDeserializer, StrDeserializer};
use serde::de::{Error, MapAccess, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use text::units::Unit;

/// The steps that have a value: the name, what the value is, and an example.
const VALUES: [(&str, &str, &str); 22] = [
    ("needs", "a list of requirements", "[three-nodes]"),
    (
        "name",
        "the name to define",
        "{as: victim, from: followers}",
    ),
    ("fault", "a kind of fault", "{kind: kill, target: leader}"),
    ("stop", "servers", "{target: leader}"),
    ("task", "a map, which may be empty", "{name: compaction}"),
    (
        "hold-requests",
        "a link and a label",
        "{from: leader, to: followers, as: late}",
    ),
    (
        "takeover",
        "a server and a label",
        "{from: leader, as: zombie}",
    ),
    ("join", "servers", "removed"),
    ("heal", "the servers or the label of a fault", "all"),
    ("inject", "a phase", "{phase: steady}"),
    (
        "lose-unsynced-files",
        "a name for its server",
        "{as: victim}",
    ),
    (
        "scheduled",
        "a fault",
        "{kind: kill, target: one, start_ms: 0, duration_ms: 500}",
    ),
    ("load", "`pause` or `resume`", "pause"),
    ("write", "servers and a count", "{to: leader, count: 10}"),
    (
        "send",
        "servers and a number of requests",
        "{to: leader, reads: 2}",
    ),
    (
        "fill",
        "servers and a number of writes",
        "{to: leader, writes: 100}",
    ),
    ("wait", "a duration or a condition", "500ms"),
    (
        "situation",
        "a name and a proof",
        "{name: asked, proof: {deposed: victim}}",
    ),
    ("choose", "lists of steps", "[[verify], []]"),
    ("try", "a list of steps", "[random-fault]"),
    (
        "repeat",
        "a count and steps",
        "{times: 3, steps: [random-fault]}",
    ),
    (
        "include",
        "the name of a built-in scenario",
        "isolate-leader",
    ),
];

impl Serialize for Step {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Step::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for Step {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(StepVisitor)
    }
}

struct StepVisitor;

impl<'de> Visitor<'de> for StepVisitor {
    type Value = Step;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a step, such as `verify` or `heal: all`")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<Step, E> {
        match VALUES.iter().find(|(step, ..)| *step == name) {
            Some((_, what, example)) => Err(E::custom(format!(
                "`{name}` needs {what}, as in `{name}: {example}`"
            ))),
            None => Step::deserialize(StrDeserializer::new(name)),
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Step, A::Error> {
        let step = Step::deserialize(MapAccessDeserializer::new(&mut map))?;
        expect_end(map).map(|()| step)
    }
}

/// Reads the value of `wait`: a duration, or a map with one condition.
pub(super) fn wait<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Wait, D::Error> {
    deserializer.deserialize_any(WaitVisitor)
}

struct WaitVisitor;

impl<'de> Visitor<'de> for WaitVisitor {
    type Value = Wait;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a duration such as 500ms, or a condition such as {leader: {among: all}}")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Wait, E> {
        if text::units::duration(text).is_none() {
            return Err(E::invalid_value(Unexpected::Str(text), &self));
        }
        Unit::Milliseconds
            .count(text)
            .map(Wait::Ms)
            .map_err(E::custom)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Wait, A::Error> {
        let wait = Wait::deserialize(MapAccessDeserializer::new(&mut map))?;
        expect_end(map).map(|()| wait)
    }
}

fn expect_end<'de, A: MapAccess<'de>>(mut map: A) -> Result<(), A::Error> {
    match map.next_key::<String>()? {
        None => Ok(()),
        Some(key) => Err(A::Error::custom(format!(
            "`{key}` is a second key; indent it under the first, or begin a new step with `-`"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::VALUES;
    use crate::scenario::tests::parse;
    use crate::scenario::{File, Scenario};

    fn refusal(steps: &str) -> String {
        let parsed = Scenario::parse("a", &format!("steps: {steps}"), "a.yaml");
        parsed.unwrap_err().to_string()
    }

    #[test]
    fn a_step_without_its_value_is_shown_with_one_that_can_be_read() {
        for (name, _, example) in VALUES {
            let step = format!("{name}: {example}");
            let refusal = refusal(&format!("[{{try: [{name}]}}]"));
            assert!(
                refusal.contains(&format!("steps[0].try[0]: `{name}` needs"))
                    && refusal.contains(&step),
                "{refusal}"
            );
            text::yaml::parse::<File>(&format!("steps: [{{{step}}}]"), name).unwrap();
        }
    }

    #[test]
    fn a_misshapen_step_is_refused_in_the_terms_of_the_file() {
        for (steps, problem) in [
            ("[{heal: }]", "nothing; expected a name"),
            ("[{verify: all}]", "expected only the name"),
            ("[{wait: 100}]", "expected a duration such as 500ms"),
            ("[{wait: leader}]", "or a condition such as"),
            ("[{heal: all, wait: 1s}]", "`wait` is a second key"),
            (
                "[{situation: {name: a, proof: deposed}}]",
                "`deposed` needs a value",
            ),
            ("[haal]", "did you mean `heal`?"),
        ] {
            let refusal = refusal(steps);
            assert!(refusal.contains(problem), "{refusal}");
        }
    }

    #[test]
    fn durations_and_sizes_may_have_units() {
        assert_eq!(
            parse("[{wait: 1.5s}, {wait: {ms: 1m}}, {inject: {phase: steady, observe_ms: 2s}},
                {hold-requests: {from: leader, to: followers, as: a, min_bytes: 1kB}}]"),
            parse("[{wait: {ms: 1500}}, {wait: {ms: 60000}}, {inject: {phase: steady, observe_ms: 2000}},
                {hold-requests: {from: leader, to: followers, as: a, min_bytes: 1000}}]")
        );
    }
}
