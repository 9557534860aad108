//! Distinguishes replicas that have diverged from those that may only be stale.
//!
//! Two copies have diverged if lag cannot explain their difference: neither of two lists is a prefix of the other, each
//! server is ahead of the other in some list, or the servers had different values after applying the same entries.

use super::{Copies, Difference, FILE, Held};
use crate::run::checks::recovery::events::{Event, EventKind, Finding};
use crate::run::checks::recovery::seconds;
use checker::store::{self, ObjectType};
use checker::{History, Key, Op, Phase, UnknownReason, Value, Verdict};
use itertools::Itertools;
use results::amounts::count;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Maximum number of keys, and of list elements, that a message names.
const MAX_SHOWN: usize = 5;
const SHOWN_BYTES: usize = 24;

/// Returns the verdict of all comparisons, or `None` if replicas were not compared.
pub fn check(directory: &results::RunDir, history: &History, events: &[Event]) -> Option<Verdict> {
    let at_end = read(directory).map(|copies| {
        copies.map_or_else(
            |error| Verdict::unknown(UnknownReason::Other, format!("{FILE}: {error}")),
            |copies| copies.verdict(history),
        )
    });
    let diverged = events.iter().find_map(|event| match &event.kind {
        EventKind::ReplicaDiverged(finding) => Some(finding),
        _ => None,
    });
    let verdict = match diverged {
        None => at_end?,
        Some(finding) => {
            let (node, time) = (&finding.node, seconds(finding.first_bad));
            let reason = format!("diverged: at {time}, {node} {}", finding.description);
            let Some(mut verdict) = at_end else {
                return Some(Verdict::invalid(reason));
            };
            let validity_at_end = verdict.valid;
            verdict.make_invalid(reason);
            verdict.with("at_the_end", validity_at_end.to_string())
        }
    };
    let agreed = events
        .iter()
        .filter(|event| matches!(event.kind, EventKind::ReplicasAgreed { .. }));
    Some(verdict.with("agreed_under_load", agreed.count()))
}

/// Returns the server that most often differed from all others in the final comparison, if any did.
pub fn final_finding(directory: &results::RunDir) -> Option<Finding> {
    let copies = read(directory)?.ok().filter(|copies| copies.time > 0)?;
    let outliers = copies.differences.iter().filter_map(|difference| {
        let holders = difference
            .held
            .keys()
            .into_group_map_by(|node| &difference.held[*node]);
        let singleton_group = holders
            .values()
            .filter(|nodes| nodes.len() == 1)
            .exactly_one()
            .ok()?;
        Some((singleton_group[0], difference))
    });
    let by_node = outliers.into_group_map();
    let (node, differences) = by_node
        .into_iter()
        .max_by_key(|(node, differences)| (differences.len(), *node))?;
    let first = differences
        .into_iter()
        .min_by_key(|difference| difference.last_good)?;
    Some(Finding {
        node: node.clone(),
        symptom: "diverged".into(),
        description: format!("differs from the other servers at the end. {first}"),
        error: None,
        last_good: first.last_good.unwrap_or(0),
        first_bad: copies.time,
    })
}

fn read(directory: &results::RunDir) -> Option<std::io::Result<Copies>> {
    match std::fs::read(directory.path().join(FILE)) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
        read => Some(read.and_then(|bytes| Ok(serde_json::from_slice(&bytes)?))),
    }
}

impl Copies {
    fn verdict(&self, history: &History) -> Verdict {
        let ahead = self.ahead();
        let (diverged, stale): (Vec<_>, Vec<_>) = self
            .differences
            .iter()
            .partition(|difference| self.has_diverged(difference, &ahead));
        let extent = |keys: usize| {
            format!(
                "{} of {} keys still differ after {:.0} s without writes",
                count(keys as u64),
                count(self.compared as u64),
                self.waited_s
            )
        };
        let mut verdict = match (diverged.first(), stale.first()) {
            (Some(first), _) => Verdict::invalid(format!(
                "diverged: {}, and not because a server is behind. {first}",
                extent(diverged.len())
            )),
            (None, Some(first)) => Verdict::unknown(
                UnknownReason::Other,
                format!(
                    "stale: {}, which a server that is behind would explain. {first}",
                    extent(stale.len())
                ),
            ),
            (None, None) if self.unheard.is_empty() => Verdict::valid(),
            (None, None) => Verdict::unknown(
                UnknownReason::Other,
                format!(
                    "not every server's copy could be read ({})",
                    self.read_errors()
                ),
            ),
        };
        verdict = verdict.with("keys_compared", self.compared).with(
            "servers_compared",
            Vec::from_iter(self.servers.keys().cloned()),
        );
        if !self.unheard.is_empty() {
            verdict = verdict.with("not_answered", self.read_errors());
        }
        if !self.differences.is_empty() {
            let examples = diverged.iter().chain(&stale).take(MAX_SHOWN);
            verdict = verdict
                .with("keys_diverged", diverged.len())
                .with("keys_stale", stale.len())
                .with(
                    "acknowledged_appends_missing_from_these_keys",
                    serde_json::json!(self.missing(history)),
                )
                .with(
                    "examples",
                    Vec::from_iter(examples.map(ToString::to_string)),
                );
        }
        verdict
    }

    /// Returns the pairs of servers in which the first has a longer copy of some list than the second. The result is
    /// empty if servers have several logs, because each may lag in a different one.
    fn ahead(&self) -> BTreeSet<(&String, &String)> {
        let has_one_log = self
            .servers
            .values()
            .flatten()
            .all(|applied| applied.len() <= 1);
        let lists = self.differences.iter().filter(|difference| {
            has_one_log
                && difference.stable
                && store::object_type(&difference.key) != ObjectType::Set
        });
        let pairs = lists
            .flat_map(Difference::pairs)
            .filter(|((_, a), (_, b))| a.elements().len() > b.elements().len());
        pairs.map(|((a, _), (b, _))| (a, b)).collect()
    }

    fn has_diverged(&self, difference: &Difference, ahead: &BTreeSet<(&String, &String)>) -> bool {
        difference.pairs().any(|((a, copy_a), (b, copy_b))| {
            let both_ahead = ahead.contains(&(a, b)) && ahead.contains(&(b, a));
            let forks = match (copy_a, copy_b) {
                (Held::List(a), Held::List(b)) => {
                    store::object_type(&difference.key) != ObjectType::Set
                        && !a.starts_with(b)
                        && !b.starts_with(a)
                }
                _ => false,
            };
            difference.stable
                && copy_a != copy_b
                && (forks || both_ahead || self.has_reached(a, b) && self.has_reached(b, a))
        })
    }

    /// Returns whether `node` had applied, at the second sample, everything that `other` had at the first. If this
    /// holds in both directions, both servers were at the same index at some time between the two readings.
    fn has_reached(&self, node: &str, other: &str) -> bool {
        let samples = self.servers.get(node).zip(self.servers.get(other));
        samples.is_some_and(|([_, second], [first, _])| {
            !first.is_empty()
                && first.len() == second.len()
                && second
                    .iter()
                    .zip(first)
                    .all(|(second, first)| second >= first)
        })
    }

    /// Counts the acknowledged appends that are missing from the differing lists, per server and on all servers.
    fn missing(&self, history: &History) -> BTreeMap<&str, u64> {
        let by_key: HashMap<&Key, _> = self
            .differences
            .iter()
            .map(|difference| (&difference.key, &difference.held))
            .collect();
        let mut missing = BTreeMap::new();
        for event in &history.events {
            if let (Phase::Ok(_), Op::Append { key, value }) = (&event.phase, &event.op)
                && let Some(held) = by_key.get(key)
            {
                let lacking = held
                    .iter()
                    .filter(|(_, copy)| !copy.elements().contains(value));
                let lacking = Vec::from_iter(lacking.map(|(node, _)| node.as_str()));
                let all = (lacking.len() == held.len()).then_some("all servers");
                for node in lacking.into_iter().chain(all) {
                    *missing.entry(node).or_default() += 1;
                }
            }
        }
        missing
    }
}

/// A server and its copy.
type Holder<'a> = (&'a String, &'a Held);

impl Difference {
    fn pairs(&self) -> impl Iterator<Item = (Holder<'_>, Holder<'_>)> {
        self.held.iter().cartesian_product(&self.held)
    }
}

impl Held {
    pub(super) fn elements(&self) -> &[i64] {
        match self {
            Held::List(list) => list,
            Held::Value(_) => &[],
        }
    }
}

/// Formats a difference as `Key 7: n1, n3 hold 4 elements; n2 holds 3 elements, without 2`.
impl std::fmt::Display for Difference {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let holders = self.held.keys().into_group_map_by(|node| &self.held[*node]);
        let groups = Vec::from_iter(holders.into_iter().sorted_by_key(|(_, nodes)| nodes[0]));
        let all = BTreeSet::from_iter(self.held.values().flat_map(Held::elements));
        let clauses = groups.iter().map(|(copy, nodes)| {
            let what = match copy {
                Held::Value(Value::Nil) => "nothing".to_owned(),
                Held::Value(Value::Int(number)) => number.to_string(),
                Held::Value(Value::Text(text)) => {
                    format!("\"{}\"", text::shown::abbreviate(text, SHOWN_BYTES))
                }
                Held::List(list) => {
                    let missing_elements = Vec::from_iter(
                        all.difference(&BTreeSet::from_iter(list))
                            .map(ToString::to_string),
                    );
                    let first = groups[0].0.elements();
                    let remark = match missing_elements.len() {
                        0 if list != first
                            && list.len() == first.len()
                            && BTreeSet::from_iter(first) == all =>
                        {
                            " in another order".into()
                        }
                        0 => String::new(),
                        1..=MAX_SHOWN => format!(", without {}", missing_elements.join(", ")),
                        many => format!(
                            ", without {} and {} more",
                            missing_elements[..MAX_SHOWN].join(", "),
                            many - MAX_SHOWN
                        ),
                    };
                    let plural = if list.len() == 1 { "" } else { "s" };
                    format!("{} element{plural}{remark}", list.len())
                }
            };
            format!(
                "{} {} {what}",
                nodes.iter().join(", "),
                if nodes.len() == 1 { "holds" } else { "hold" }
            )
        });
        write!(
            f,
            "Key {}: {}",
            self.key,
            Vec::from_iter(clauses).join("; ")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::Validity::{Invalid, Unknown};
    use serde_json::{Value as Json, json};

    fn verdict_for(key: i64, held: Json, applied: Json, stable: bool) -> Verdict {
        let copies = json!({"compared": 9, "waited_s": 15.2, "unheard": {}, "servers": {"n1": applied[0], "n2": applied[1]},
            "differences": [{"key": key, "stable": stable, "held": {"n1": held[0], "n2": held[1]}}]});
        serde_json::from_value::<Copies>(copies)
            .unwrap()
            .verdict(&History::default())
    }

    #[test]
    fn lists_have_diverged_if_neither_is_a_prefix_of_the_other() {
        let unreported = || json!([[[], []], [[], []]]);
        let hole = || json!([[1, 2, 3], [1, 3]]);
        assert_eq!(
            verdict_for(7, hole(), unreported(), true).reason,
            "diverged: 1 of 9 keys still differ after 15 s without writes, and not because a server is behind. \
             Key 7: n1 holds 3 elements; n2 holds 2 elements, without 2"
        );
        assert!(
            verdict_for(7, json!([[1, 2], [2, 1]]), unreported(), true)
                .reason
                .ends_with("n2 holds 2 elements in another order")
        );
        assert!(
            verdict_for(7, json!([[1, 2, 3], [1, 2]]), unreported(), true)
                .reason
                .starts_with("stale")
        );
        assert_eq!(verdict_for(7, hole(), unreported(), false).valid, Unknown);
        assert_eq!(
            verdict_for(store::SETS.start, hole(), unreported(), true).valid,
            Unknown
        );
    }

    #[test]
    fn servers_with_one_log_have_diverged_if_each_is_ahead_in_another_list() {
        for (applied, expected) in [(json!([]), Invalid), (json!([5, 9]), Unknown)] {
            let copies = json!({"compared": 2, "waited_s": 15, "unheard": {}, "servers": {"n1": [applied, applied], "n2": [[], []]},
                "differences": [{"key": 1, "stable": true, "held": {"n1": [1, 2], "n2": [1]}},
                                {"key": 2, "stable": true, "held": {"n1": [], "n2": [1]}}]});
            let copies: Copies = serde_json::from_value(copies).unwrap();
            assert_eq!(copies.verdict(&History::default()).valid, expected);
        }
    }

    #[test]
    fn agreement_proves_nothing_while_a_server_is_dead() {
        let copies = json!({"compared": 2, "waited_s": 0, "unheard": {"n3": "connection refused"}, "differences": [],
            "servers": {"n1": [[], []], "n2": [[], []]}});
        let copies: Copies = serde_json::from_value(copies).unwrap();
        assert_eq!(copies.verdict(&History::default()).valid, Unknown);
    }

    #[test]
    fn values_have_diverged_only_at_the_same_entry_of_every_log() {
        for (applied, expected) in [
            (json!([[[5], [5]], [[5], [5]]]), Invalid),
            (json!([[[5], [8]], [[6], [7]]]), Invalid),
            (json!([[[5], [5]], [[3], [4]]]), Unknown),
            (json!([[[5, 9], [5, 9]], [[5, 2], [5, 2]]]), Unknown),
            (json!([[[5], [5]], [[5], []]]), Unknown),
        ] {
            assert_eq!(
                verdict_for(7, json!([4, null]), applied.clone(), true).valid,
                expected,
                "{applied}"
            );
        }
    }
}
