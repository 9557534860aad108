//! RPO: acknowledged work that was gone afterwards, from the durability ledgers.

use crate::records::recorded::{LedgerFigures, Recorded};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Rpo {
    /// False: no ledger was kept, or none was read in the end, so nothing is known.
    pub measured: bool,
    /// Acknowledged writes that were missing in the final reads.
    pub lost: u64,
    /// Lists of ledgers that were not read in the end: more may be lost.
    #[serde(default, skip_serializing_if = "crate::records::recorded::is_zero")]
    pub unread_lists: u64,
    /// The worst ledger's: last acknowledged minus last surviving write.
    pub lost_seconds: f64,
    pub acknowledged: u64,
    /// Writes without a known outcome, and how many of them survived.
    pub unacknowledged: u64,
    pub unacknowledged_survived: u64,
    pub ledgers: Vec<LedgerFigures>,
}

pub(super) fn rpo(recorded: &Recorded) -> Rpo {
    let ledgers = &recorded.ledgers;
    let sum = |of: fn(&LedgerFigures) -> u64| ledgers.iter().map(of).sum();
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
    /// Why nothing was measured.
    pub(crate) fn obstacle(&self) -> &'static str {
        match self.ledgers.is_empty() {
            true => "no ledger was kept",
            false => "the ledger was not read in the end",
        }
    }

    /// From the first lost write to the last.
    pub fn span_seconds(&self) -> f64 {
        self.ledgers
            .iter()
            .map(|ledger| ledger.lost_span_seconds)
            .fold(0.0, f64::max)
    }

    /// The figure as a sentence.
    pub fn sentence(&self) -> String {
        let count = crate::amounts::count;
        if !self.measured {
            return format!("not measured: {}", self.obstacle());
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
                "; at least: {} lists were not read in the end",
                count(self.unread_lists)
            );
        }
        if self.unacknowledged > 0 {
            sentence += &format!(
                "; of {} without an answer {} survived",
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
    fn what_was_not_read_in_the_end_is_not_known_to_be_kept() {
        let of = |lists: u64, unread: u64| {
            let mut recorded = Recorded {
                ledgers: vec![LedgerFigures {
                    name: "ledger".into(),
                    acknowledged: 900,
                    ..LedgerFigures::default()
                }],
                ..Recorded::default()
            };
            let verdict = Verdict::valid();
            let verdict = verdict.with("lists", lists).with("unread_lists", unread);
            recorded.verdicts.insert("ledger".into(), verdict);
            rpo(&recorded)
        };
        assert!(of(20, 0).measured);
        let some = of(20, 3);
        assert!(some.measured && some.unread_lists == 3);
        assert!(some.sentence().contains("3 lists were not read"));
        let none = of(20, 20);
        assert!(!none.measured);
        assert_eq!(
            none.sentence(),
            "not measured: the ledger was not read in the end"
        );
        // Nothing was ever written.
        assert!(of(0, 0).measured);
    }
}
