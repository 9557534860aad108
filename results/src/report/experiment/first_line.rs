//! What the first line of an experiment's or a comparison's report says about its conclusion.

use crate::records::conclusion::{Conclusion, Item, Outcome};
use itertools::Itertools;

/// Returns a sentence on the item that decides the status, unless that is valid, and one on all that was tolerated.
pub(in crate::report) fn qualifications(conclusion: &Conclusion) -> Vec<String> {
    let decisive = conclusion.decisive().map(|item| {
        let reason = item.reason.trim_end_matches('.');
        match item.outcome {
            Outcome::NotJudged => not_judged(item, conclusion),
            _ => format!("{}: {reason}.", item.name),
        }
    });
    decisive.into_iter().chain(tolerated(conclusion)).collect()
}

pub(super) fn tolerated(conclusion: &Conclusion) -> Option<String> {
    let items = conclusion.with_outcome(Outcome::Tolerated);
    let reasons = items.map(|item| &item.reason).unique().join("; ");
    match reasons.strip_prefix("the ") {
        Some(rest) => Some(format!("The {rest}.")),
        None => (!reasons.is_empty()).then(|| format!("{reasons}.")),
    }
}

fn not_judged(first: &Item, conclusion: &Conclusion) -> String {
    let others = match conclusion.with_outcome(Outcome::NotJudged).count() - 1 {
        0 => String::new(),
        others => format!(", and {others} more"),
    };
    format!(
        "Not judged: {} {} ({}){others}.",
        first.subject,
        first.name,
        first.reason.trim_end_matches('.')
    )
}
