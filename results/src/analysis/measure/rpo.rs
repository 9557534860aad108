//! Recovery point (RPO): the acknowledged writes that were lost, according to the durability ledgers.

use crate::records::recorded::{LedgerMetrics, Recorded};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Rpo {
    /// False if there was no ledger or the final reads did not read any, so that nothing is known.
    pub measured: bool,
    /// Acknowledged writes that were missing in the final reads.
    pub lost: u64,
    /// Number of ledger lists that the final reads did not read. If nonzero, `lost` is a lower bound.
    #[serde(default, skip_serializing_if = "crate::records::recorded::is_zero")]
    pub unread_lists: u64,
    /// Time from the last surviving write to the last acknowledged one, in the worst ledger.
    pub lost_seconds: f64,
    pub acknowledged: u64,
    /// Number of writes with an unknown outcome. `unacknowledged_survived` is how many of them survived.
    pub unacknowledged: u64,
    pub unacknowledged_survived: u64,
    pub ledgers: Vec<LedgerMetrics>,
}

pub(super) fn rpo(recorded: &Recorded) -> Rpo {
    let ledgers = &recorded.ledgers;
    let sum = |field: fn(&LedgerMetrics) -> u64| ledgers.iter().map(field).sum();
    let lists = ledgers.iter().map(|ledger| recorded.lists(ledger));
    let was_read = |(lists, unread): (u64, u64)| lists == 0 || unread < lists;
    Rpo {
        measured: lists.clone().any(was_read),
        lost: sum(|l| l.lost),
        unread_lists: lists.map(|(_, unread)| unread).sum(),
        lost_seconds: ledgers.iter().map(|l| l.lost_seconds).fold(0.0, f64::max),
        acknowledged: sum(|l| l.acknowledged),
        unacknowledged: sum(|l| l.unacknowledged),
        unacknowledged_survived: sum(|l| l.unacknowledged_survived),
        ledgers: ledgers.to_vec(),
    }
}

impl Rpo {
    /// Returns the reason why the RPO was not measured.
    pub(crate) fn why_unmeasured(&self) -> &'static str {
        if self.ledgers.is_empty() {
            "no ledger workload ran"
        } else {
            "the final read of the ledger failed"
        }
    }

    /// Returns the time from the first lost write to the last.
    pub(crate) fn span_seconds(&self) -> f64 {
        self.ledgers
            .iter()
            .map(|ledger| ledger.lost_span_seconds)
            .fold(0.0, f64::max)
    }

    /// Describes the RPO in one sentence.
    pub fn sentence(&self) -> String {
        let count = crate::amounts::count;
        if !self.measured {
            return format!("not measured: {}", self.why_unmeasured());
        }
        let mut sentence = format!(
            "{} of {} acknowledged writes lost",
            count(self.lost),
            count(self.acknowledged)
        );
        if self.span_seconds() > 0.0 {
            sentence += &format!(", written within {:.3} s", self.span_seconds());
        }
        if self.unread_lists > 0 {
            sentence += &format!(
                "; possibly more, because the final read of {} failed",
                crate::amounts::pluralize(self.unread_lists as usize, "list")
            );
        }
        if self.unacknowledged > 0 {
            sentence += &format!(
                "; of {} with an unknown outcome, {} survived",
                count(self.unacknowledged),
                count(self.unacknowledged_survived)
            );
        }
        sentence
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::Verdict;

    #[test]
    fn unread_lists_do_not_count_as_intact() {
        let measure_lists = |lists: u64, unread: u64| {
            let mut recorded = Recorded {
                ledgers: vec![LedgerMetrics {
                    name: "ledger".into(),
                    acknowledged: 900,
                    ..LedgerMetrics::default()
                }],
                ..Recorded::default()
            };
            let mut verdict = Verdict::valid();
            verdict.counts.lists = Some(lists);
            verdict.counts.unread_lists = Some(unread);
            recorded.verdicts.insert("ledger".into(), verdict);
            rpo(&recorded)
        };
        assert!(measure_lists(20, 0).measured);
        let partly_read = measure_lists(20, 3);
        assert!(partly_read.measured && partly_read.unread_lists == 3);
        assert!(
            partly_read
                .sentence()
                .contains("the final read of 3 lists failed")
        );
        let unread_ledger = measure_lists(20, 20);
        assert!(!unread_ledger.measured);
        assert_eq!(
            unread_ledger.sentence(),
            "not measured: the final read of the ledger failed"
        );
        // Nothing was ever written.
        assert!(measure_lists(0, 0).measured);
    }
}
