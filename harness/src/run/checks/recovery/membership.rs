//! A server that has applied the removal of a member must not count that member's vote. One that does has lost the membership
//! with a snapshot, and may form a majority that the others do not recognize.

use super::SECOND;
use super::events::Finding;
use results::observe::Sample;
use std::collections::BTreeMap;

/// Minimum duration of the contradiction, since a status is not an atomic snapshot of a server.
const PERSISTS_AFTER: u64 = SECOND / 4;

#[derive(Default)]
pub struct Membership {
    /// The fault that has removed a member, and a log index at or after that removal.
    removal: Option<(u32, u64)>,
    /// Since when each server has contradicted it.
    stale_since: BTreeMap<String, u64>,
}

impl Membership {
    /// Checks the newest samples. `removed` is the member that is out of the cluster, with the number of its fault.
    pub fn observe(&mut self, removed: Option<(u32, &str)>, samples: &[Sample]) -> Option<Finding> {
        let (fault, removed) = removed?;
        let votes = |sample: &Sample| sample.voters.iter().any(|voter| voter == removed);
        let Some((_, index)) = self.removal.filter(|(known, _)| *known == fault) else {
            let has_removed = |sample: &&Sample| {
                sample.role == "leader" && !sample.voters.is_empty() && !votes(sample)
            };
            let leader = samples.iter().find(has_removed)?;
            self.removal = leader.last_index.map(|index| (fault, index));
            self.stale_since.clear();
            return None;
        };
        samples
            .iter()
            .filter(|sample| sample.node != removed)
            .find_map(|sample| {
                if !votes(sample) || sample.applied <= Some(index) {
                    self.stale_since.remove(&sample.node);
                    return None;
                }
                let since = *self
                    .stale_since
                    .entry(sample.node.clone())
                    .or_insert(sample.time);
                (sample.time >= since + PERSISTS_AFTER).then(|| Finding {
                    node: sample.node.clone(),
                    symptom: "stale-membership".into(),
                    description: format!(
                        "counted {removed} as a voter although it had applied that server's removal"
                    ),
                    error: None,
                    last_good: 0,
                    first_bad: since,
                })
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Returns whether there is a finding if n2 reports these voters and this applied index for a second after n3 was
    /// removed.
    fn has_finding(voters: &[&str], applied: u64, removed: Option<(u32, &str)>) -> bool {
        let mut membership = Membership::default();
        (0..10).any(|tenth| {
            let time = tenth * SECOND / 10;
            let samples = json!([
                {"time": time, "node": "n1", "up": true, "role": "leader", "last_index": 100 + tenth, "voters": ["n1", "n2"]},
                {"time": time, "node": "n2", "up": true, "applied": applied, "voters": voters},
                {"time": time, "node": "n3", "up": true, "applied": 200, "voters": ["n1", "n2", "n3"]},
            ]);
            let samples: Vec<Sample> = serde_json::from_value(samples).unwrap();
            membership.observe(removed, &samples).is_some()
        })
    }

    #[test]
    fn only_a_server_that_is_past_the_removal_must_know_of_it() {
        let (all, removed) = (["n1", "n2", "n3"], Some((1, "n3")));
        assert!(has_finding(&all, 101, removed));
        assert!(!has_finding(&all, 100, removed));
        assert!(!has_finding(&all[..2], 101, removed));
        assert!(!has_finding(&all, 101, None));
    }
}
