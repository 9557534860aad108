//! Checks the status reports of Raft servers for two leaders in one term (Election Safety, figure 3 of the Raft paper),
//! a decreasing term, and a gap between the applied index and the log.
//!
//! A status is not an atomic snapshot of a server. For example, etcd reports the term of its last applied entry, so a
//! new leader briefly shows the old term and a restarted server replays old ones. A single report therefore proves
//! nothing: each rule requires the state to persist.

use super::SECOND;
use super::events::Finding;
use results::observe::Sample;
use std::collections::BTreeMap;

/// Minimum duration of a term or a leadership that is confirmed by applied entries.
const CONFIRMED_AFTER: u64 = SECOND / 2;
/// Minimum duration of a contradiction that nothing else confirms.
const PERSISTS_AFTER: u64 = 3 * SECOND;
/// This many new terms without new entries show that a store reports its current term, not that of its last entry.
const MIN_TERMS_WITHOUT_ENTRIES: u32 = 3;
/// Maximum age of a report that still describes the present.
const FRESH: u64 = SECOND;

pub struct Invariants {
    /// How long a server may take to load a snapshot, during which its log and its applied index may be inconsistent.
    load_timeout: u64,
    servers: BTreeMap<String, Server>,
    /// The confirmed leader of each term, and since when it led.
    leaders: BTreeMap<u64, (String, u64)>,
    /// How often a server has reported a new term without having applied another entry.
    terms_without_entries: u32,
    /// Whether any server has reported enough for a rule to apply.
    pub is_applicable: bool,
}

#[derive(Default)]
struct Server {
    tenure: Option<Tenure>,
    /// Its last report in the highest confirmed term.
    highest: Option<Sample>,
    /// Its first report of a lower term that replay does not explain.
    regressed: Option<Sample>,
    /// Its first report of the present gap, and the number of times that it has applied more since.
    gap: Option<(Sample, u32)>,
    /// When it last applied entries without a gap, and when it first showed one after that.
    last_good: u64,
    first_gap: Option<u64>,
}

/// Consecutive reports of a server with the same term and role.
struct Tenure {
    first: Sample,
    last: Sample,
    /// The first index that it reported beyond those known at the start.
    new_index: Option<u64>,
    /// The applied index of the report before it, if that had a lower term.
    applied_in_earlier_term: Option<u64>,
}

impl Tenure {
    fn duration(&self) -> u64 {
        self.last.time - self.first.time
    }

    /// Returns whether the server has applied entries that were committed during this tenure.
    fn is_confirmed(&self) -> bool {
        let applied = self.last.applied.or(self.last.commit);
        self.duration() >= CONFIRMED_AFTER && self.new_index.is_some() && applied > self.new_index
    }

    /// Returns whether the term is the server's current one although it has committed nothing in it: the term rose
    /// while the applied index stood still, so it cannot be that of an applied entry.
    fn is_current_without_entries(&self) -> bool {
        self.duration() >= CONFIRMED_AFTER
            && self.applied_in_earlier_term.is_some()
            && self.applied_in_earlier_term == self.last.applied
    }
}

impl Invariants {
    pub fn new(load_timeout: u64) -> Self {
        Self {
            load_timeout,
            servers: BTreeMap::new(),
            leaders: BTreeMap::new(),
            terms_without_entries: 0,
            is_applicable: false,
        }
    }

    /// Forgets a server whose data were deleted or damaged. It has lost its votes, so terms may be used again.
    pub fn forget(&mut self, node: &str) {
        self.leaders.clear();
        self.servers.remove(node);
    }

    /// Records that a server did not report, or that its report may be stale.
    pub fn interrupt(&mut self, node: &str) {
        if let Some(server) = self.servers.get_mut(node) {
            (server.tenure, server.regressed, server.gap) = (None, None, None);
        }
    }

    pub fn observe(&mut self, sample: &Sample) -> Option<Finding> {
        let has_log = sample.first_index.or(sample.last_index).is_some();
        self.is_applicable |= sample.term > 0 || (has_log && sample.applied.is_some());
        let server = self.servers.entry(sample.node.clone()).or_default();
        let before = server
            .tenure
            .as_ref()
            .and_then(|tenure| tenure.last.applied);
        let term_before = server.tenure.as_ref().map_or(0, |tenure| tenure.last.term);
        if before.is_some() && before == sample.applied && (1..sample.term).contains(&term_before) {
            self.terms_without_entries += 1;
        }
        server.extend_tenure(sample);
        let is_current = self.terms_without_entries >= MIN_TERMS_WITHOUT_ENTRIES;
        let regression = server.check_term(sample, before, is_current);
        let gap = server.check_gap(sample, before, self.load_timeout);
        regression.or(gap).or_else(|| self.check_leader(sample))
    }

    fn check_leader(&mut self, sample: &Sample) -> Option<Finding> {
        let (node, term) = (&sample.node, sample.term);
        let claim = |server: &'_ Server| -> Option<(u64, bool)> {
            let tenure = server.tenure.as_ref()?;
            let last = &tenure.last;
            (last.role == "leader" && last.term == term && last.time + FRESH >= sample.time).then(
                || {
                    (
                        tenure.first.time,
                        tenure.is_confirmed() || tenure.is_current_without_entries(),
                    )
                },
            )
        };
        let (since, is_confirmed) = claim(&self.servers[node]).filter(|_| term > 0)?;
        let earlier =
            is_confirmed.then(|| self.leaders.entry(term).or_insert((node.clone(), since)));
        let earlier = earlier.filter(|(leader, _)| leader != node).cloned();
        let simultaneous = self.servers.iter().find_map(|(other, server)| {
            let (began, _) = claim(server).filter(|(began, _)| other != node && *began <= since)?;
            Some((other.clone(), began))
        });
        let simultaneous = simultaneous.filter(|_| sample.time >= since + PERSISTS_AFTER);
        let (other, last_good) = earlier.or(simultaneous)?;
        Some(Finding {
            node: node.clone(),
            symptom: "two-leaders".into(),
            description: format!("and {other} were both leaders in term {term}"),
            error: None,
            last_good: last_good.min(since),
            first_bad: since,
        })
    }
}

impl Server {
    fn extend_tenure(&mut self, sample: &Sample) {
        let same =
            |tenure: &Tenure| (tenure.last.term, &tenure.last.role) == (sample.term, &sample.role);
        let applied_in_earlier_term = self.tenure.as_ref().and_then(|before| {
            if before.last.term == sample.term {
                before.applied_in_earlier_term
            } else {
                before
                    .last
                    .applied
                    .filter(|_| (1..sample.term).contains(&before.last.term))
            }
        });
        let mut tenure = self.tenure.take().filter(same).unwrap_or_else(|| Tenure {
            first: sample.clone(),
            last: sample.clone(),
            new_index: None,
            applied_in_earlier_term,
        });
        let index = |sample: &Sample| sample.commit.max(sample.applied);
        if tenure.new_index.is_none() && index(sample) > index(&tenure.first) {
            tenure.new_index = index(sample);
        }
        tenure.last = sample.clone();
        if tenure.is_confirmed()
            && self
                .highest
                .as_ref()
                .is_none_or(|highest| highest.term <= sample.term)
        {
            self.highest = Some(sample.clone());
        }
        self.tenure = Some(tenure);
    }

    /// Checks for a term regression. `is_current` means that the store is known to report its current term, which no
    /// replay can lower.
    fn check_term(
        &mut self,
        sample: &Sample,
        applied_before: Option<u64>,
        is_current: bool,
    ) -> Option<Finding> {
        let highest = self.highest.as_ref()?;
        let has_replayed = sample.applied >= highest.applied;
        let is_replaying =
            !has_replayed && (sample.applied != applied_before || sample.applied < sample.commit);
        // A term of 0 is also what a status without a term looks like, such as that of a server that is starting.
        let is_starting =
            sample.term == 0 && !self.tenure.as_ref().is_some_and(Tenure::is_confirmed);
        if sample.term >= highest.term || is_starting || (is_replaying && !is_current) {
            self.regressed = None;
            return None;
        }
        let first = self.regressed.get_or_insert_with(|| sample.clone());
        let min_duration = match (is_current, has_replayed) {
            // A second report suffices.
            (true, _) => 1,
            (false, true) => CONFIRMED_AFTER,
            (false, false) => 2 * PERSISTS_AFTER,
        };
        (sample.time >= first.time + min_duration).then(|| Finding {
            node: sample.node.clone(),
            symptom: "term-regressed".into(),
            description: format!(
                "went back from term {} to term {}",
                highest.term, first.term
            ),
            error: None,
            last_good: highest.time,
            first_bad: first.time,
        })
    }

    fn check_gap(
        &mut self,
        sample: &Sample,
        applied_before: Option<u64>,
        load_timeout: u64,
    ) -> Option<Finding> {
        let applied = sample.applied?;
        let (first, last) = (sample.first_index, sample.last_index);
        let log_begins_later = first.is_some_and(|first| first > applied.saturating_add(1));
        // An empty log has no meaningful last index. The last index may also trail, so it is compared with the applied
        // index at which the gap was first seen.
        let applied_then = self.gap.as_ref().and_then(|(began, _)| began.applied);
        let log_ends_earlier = last.is_some_and(|last| {
            last >= first.unwrap_or(1).max(1) && last < applied_then.unwrap_or(applied).min(applied)
        });
        if !log_begins_later && !log_ends_earlier {
            self.gap = None;
            if applied_before.is_some_and(|before| applied > before) {
                (self.last_good, self.first_gap) = (sample.time, None);
            }
            return None;
        }
        let first_bad = *self.first_gap.get_or_insert(sample.time);
        let (began, advances) = self.gap.get_or_insert_with(|| (sample.clone(), 0));
        *advances += u32::from(applied_before.is_some_and(|before| applied > before));
        // A server that loads a snapshot or restarts does not keep applying entries that its log lacks.
        let keeps_applying = log_begins_later && *advances >= 10;
        let is_loading = sample.snapshot_bytes_received != began.snapshot_bytes_received;
        let min_duration = if keeps_applying {
            PERSISTS_AFTER
        } else {
            load_timeout
        };
        // Some stores report the last entry of their log even if a newer snapshot has replaced it. The next entry ends that.
        let is_idle = (began.applied, began.last_index) == (sample.applied, last);
        let may_end_in_snapshot = !log_begins_later && first.is_none() && is_idle;
        if may_end_in_snapshot {
            return None;
        }
        if is_loading {
            self.gap = None;
            return None;
        }
        let (end, index) = if log_begins_later {
            ("begins", first?)
        } else {
            ("ends", last?)
        };
        (sample.time >= began.time + min_duration).then(|| Finding {
            node: sample.node.clone(),
            symptom: "log-gap".into(),
            description: format!("has applied index {applied}, but its log {end} at index {index}"),
            error: None,
            last_good: self.last_good,
            first_bad,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    /// Feeds 20 s of reports, ten a second for each of two servers. A null report is a server that is down.
    fn first_finding(report: impl Fn(&str, u64) -> Value) -> Option<String> {
        let mut invariants = Invariants::new(15 * SECOND);
        let mut reports = (0..200).flat_map(|tick| [("n1", tick), ("n2", tick)]);
        reports.find_map(|(node, tick)| {
            let Ok(status) = serde_json::from_value(report(node, tick)) else {
                invariants.interrupt(node);
                return None;
            };
            let sample = Sample {
                time: tick * SECOND / 10,
                node: node.into(),
                up: true,
                status,
                resident_bytes: 0,
            };
            let finding = invariants.observe(&sample)?;
            Some(format!("{} {}", finding.node, finding.description))
        })
    }

    fn status(role: &str, term: u64, applied: u64) -> Value {
        json!({"role": role, "term": term, "commit": applied, "applied": applied})
    }

    #[test]
    fn two_leaders_in_one_term_are_found_at_once_or_one_after_the_other() {
        let expected = Some("n2 and n1 were both leaders in term 3".to_owned());
        let in_turn = |node: &str, tick| match (node, tick) {
            ("n1", 0..50) | ("n2", 50..) => status("leader", 3, tick),
            _ => status("follower", 3, tick),
        };
        assert_eq!(first_finding(in_turn), expected);
        let without_indexes = |node: &str, tick| match (node, tick) {
            ("n2", 0..50) => json!({"role": "follower", "term": 3}),
            _ => json!({"role": "leader", "term": 3}),
        };
        assert_eq!(first_finding(without_indexes), expected);
    }

    #[test]
    fn two_leaders_that_commit_nothing_count_if_their_terms_rose_without_an_entry() {
        let elected = |applied_after: u64| {
            first_finding(move |node, tick| match (node, tick) {
                (_, 0..50) | ("n2", 50..90) => status("follower", 2, 40),
                ("n1", 70..) => Value::Null,
                _ => status("leader", 3, applied_after),
            })
        };
        assert!(elected(40).unwrap().ends_with("both leaders in term 3"));
        // The store may report the term of its last applied entry.
        assert_eq!(elected(41), None);
    }

    #[test]
    fn a_new_leader_that_still_applies_the_old_term_is_no_second_leader() {
        let report = |node: &str, tick| match (node, tick) {
            ("n1", 0..55) => status("leader", 3, tick.min(50)),
            ("n1", _) => Value::Null,
            (_, 0..50) => status("follower", 3, tick / 2),
            (_, 50..70) => {
                json!({"role": "leader", "term": 3, "commit": tick, "applied": tick - 25})
            }
            _ => status("leader", 4, tick),
        };
        assert_eq!(first_finding(report), None);
    }

    #[test]
    fn a_term_may_be_replayed_but_not_forgotten() {
        let restarting = |after: fn(u64) -> Value| {
            first_finding(move |_, tick| match tick {
                0..50 => status("follower", 7, 1_000 + tick),
                50..60 => Value::Null,
                _ => after(tick),
            })
        };
        let forgotten = Some("n1 went back from term 7 to term 1".to_owned());
        assert_eq!(
            restarting(|tick| status("follower", 1, 1_000 + tick)),
            forgotten
        );
        assert_eq!(restarting(|_| status("follower", 1, 5)), forgotten);
        let replayed = |tick| status("follower", if tick < 104 { 2 } else { 7 }, 10 * tick);
        assert_eq!(restarting(replayed), None);
    }

    #[test]
    fn a_brief_regression_counts_in_a_store_that_reports_its_current_term() {
        let restarting = |elections: bool| {
            first_finding(move |_, tick| match tick {
                0..4 if elections => status("follower", 3 + tick, 0),
                0..50 => status("follower", 7, tick),
                50..60 => Value::Null,
                60..62 => status("follower", 1, tick - 60),
                _ => status("follower", 7, tick),
            })
        };
        assert_eq!(
            restarting(true).unwrap(),
            "n1 went back from term 7 to term 1"
        );
        assert_eq!(restarting(false), None);
    }

    #[test]
    fn a_term_that_was_never_used_may_be_lost() {
        let report = |_: &str, tick| match tick {
            50..100 => status("candidate", 8, 50),
            _ => status("follower", 7, tick),
        };
        assert_eq!(first_finding(report), None);
    }

    #[test]
    fn a_gap_in_the_log_counts_once_no_snapshot_can_explain_it() {
        let log = |applied: u64, first: u64, last: u64| json!({"applied": applied, "first_index": first, "last_index": last});
        assert_eq!(
            first_finding(|_, tick| log(1, 500, 600 + tick)).unwrap(),
            "n1 has applied index 1, but its log begins at index 500"
        );
        assert_eq!(
            first_finding(|_, _| log(90, 1, 50)).unwrap(),
            "n1 has applied index 90, but its log ends at index 50"
        );
        let after_snapshot = |_: &str, _| json!({"applied": 705, "last_index": 439});
        assert_eq!(first_finding(after_snapshot), None);
        let appending_behind =
            |_: &str, tick: u64| json!({"applied": 705, "last_index": 439 + tick});
        assert!(first_finding(appending_behind).is_some());
        let loading = |_: &str, tick| log(if tick < 100 { 1 } else { 600 }, 500, 600);
        assert_eq!(first_finding(loading), None);
        let last_index_trails = |_: &str, tick| log(tick + 5, 1, tick);
        assert_eq!(first_finding(last_index_trails), None);
    }
}
