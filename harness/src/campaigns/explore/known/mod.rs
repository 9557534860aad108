//! Known findings: violations that a team has accepted, and trade-offs that a store documents. They do not fail an exploration.
//!
//! Their reproducers run first. While one still fails, the search mostly leaves out its trigger, so a violation that it finds
//! all the same has another cause. The others are matched by their cause, and are new if that cannot be decided.
//!
//! | module | job |
//! |---|---|
//! | `file` | the file that a team commits, and the reproducers beside it |
//! | `avoidance` | what a round leaves out |
//! | `matching` | whether a violation is known, or which run would decide that |
//! | `trade_offs` | whether a run shows nothing but a documented trade-off |

pub(super) mod avoidance;
pub(crate) mod file;
pub(super) mod matching;
pub(crate) mod trade_offs;

use nemesis::Kind;
use nemesis::explore::Action;
use results::explore::{Cause, KnownFinding, NeededInjection, Summary};

/// A known finding is no longer avoided once its reproducer has passed so often that a build with the bug would do so with at
/// most this probability. It takes more to call it fixed.
const DOUBTED_CHANCE: f64 = 0.25;

/// A known finding that the build is believed to have.
pub(super) struct Present<'a> {
    pub known: &'a KnownFinding,
    /// Its accepted cause, and those of the violations that were matched with it.
    pub causes: Vec<&'a Cause>,
}

pub(super) fn present(summary: &Summary) -> Vec<Present<'_>> {
    let present = summary.exploration.known.iter().filter_map(|known| {
        let history = summary.history_of(known);
        let chance = history.and_then(|history| known.chance_of_passes(history));
        let matched = history.into_iter().flat_map(|history| &history.causes);
        let accepted = Some(&known.matches).filter(|_| !known.is_trade_off);
        chance
            .is_none_or(|chance| chance > DOUBTED_CHANCE)
            .then(|| Present {
                known,
                causes: accepted.into_iter().chain(matched).collect(),
            })
    });
    present.collect()
}

/// Returns the kinds of fault that have the effect of this injection. A power loss kills too.
fn kinds_like(injection: &NeededInjection) -> Vec<Kind> {
    let action = Action::ALL
        .into_iter()
        .find(|action| action.name() == injection.action);
    match action.map(Action::kind) {
        Some(Kind::Kill) => vec![Kind::Kill, Kind::PowerLoss],
        Some(Kind::DiskError | Kind::DiskFull) => vec![Kind::DiskError, Kind::DiskFull],
        kind => Vec::from_iter(kind),
    }
}
