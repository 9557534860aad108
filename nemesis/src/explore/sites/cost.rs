//! The heuristics that decide which sites and actions are tried first. They depend on file operations, not on any
//! particular store.
//!
//! The weights were tuned empirically on the planted bugs of strata and of the test store.

use super::Sites;
use crate::Kind;
use crate::explore::{Action, Phase, Role, Site};
use testbed::disk::Point;

/// Cost of one try of an ordinary site. The preferences among equally tried sites add up to less.
pub(super) const TRY_COST: u32 = 8;
/// How often the most promising sites are tried again before the least promising are tried at all.
const EARLY_REPEATS: u32 = 2;
/// Like `EARLY_REPEATS`, for a power loss before the sync of the log, and for an error in a write to it.
const APPEND_REPEATS: u32 = 6;
/// Cost of a site that an earlier build had too.
const OLD_SITE_COST: u32 = TRY_COST;
/// Cost of a site that another machine tries first.
const FOREIGN_SITE_COST: u32 = 4 * TRY_COST;

impl Sites {
    /// Returns the cost of an action at a site. Cheaper sites are tried first.
    pub(super) fn cost(&self, site: &Site, action: Action) -> u32 {
        let tries = |site: &Site| self.known.get(site).map_or(0, |known| known.tries(action));
        let is_tried_in_other_role = Role::ALL.into_iter().any(|role| {
            let other = Site {
                role,
                ..site.clone()
            };
            tries(&other) > tries(site)
        });
        let is_tried_with_other_error =
            [Action::IoError, Action::NoSpace].into_iter().any(|other| {
                action.is_error()
                    && !action.is_on_witness()
                    && self
                        .known
                        .get(site)
                        .is_some_and(|known| known.tries(other) > tries(site))
            });
        let point = &site.point;
        // These actions are only promising at a few sites: log syncs for a power loss of all nodes, and the files of a
        // snapshot transfer for the others.
        let is_unpromising = match action {
            Action::PowerLossAll => !self.is_frequent_sync(site),
            // Holding the log only stalls the server, and steady points are cheaper to reach than in a catch-up.
            Action::Hold if site.phase == Phase::Steady => self.is_frequent_sync(site),
            Action::Hold => self.is_known_in(Phase::Steady, point),
            _ => action.hits_transfer() && self.is_known_in(Phase::Steady, point),
        };
        // Only some appends are checked, and only some span a sector, so losing the end of the log takes many tries.
        let loses_appends = match action {
            Action::PowerLoss => site.phase == Phase::Steady && site.role == Role::Server,
            _ => action.kind() == Kind::PowerLoss,
        };
        let tries_cost = match rank(point, action.base()) {
            _ if loses_appends && self.is_frequent_sync(site)
                || action.is_error() && self.appends_after_error(site) =>
            {
                (tries(site) / 2).max(TRY_COST * tries(site).saturating_sub(APPEND_REPEATS))
            }
            // Whether a crash does damage, and whether that is seen, also depends on the state and the settings.
            0 if action.is_crash() => {
                (2 * tries(site)).max(TRY_COST * tries(site).saturating_sub(EARLY_REPEATS))
            }
            rank => TRY_COST * tries(site) + rank,
        };
        tries_cost
            + TRY_COST * u32::from(is_unpromising)
            + 3 * u32::from(is_tried_in_other_role || is_tried_with_other_error)
            + OLD_SITE_COST * u32::from(self.known.get(site).is_some_and(|known| known.is_old))
            + FOREIGN_SITE_COST * u32::from(!(self.is_own)(site))
    }

    /// Returns whether a site lies before a write to the log, and a server has carried on after an error there. Whether its
    /// later records are readable depends on their sizes and on the time of the next crash.
    fn appends_after_error(&self, site: &Site) -> bool {
        let sync = site
            .point
            .to_string()
            .replacen("before write ", "before sync ", 1);
        site.point.operation() == "write"
            && self.has_survived_error(site)
            && sync.parse().is_ok_and(|point| {
                let sync = Site {
                    point,
                    ..site.clone()
                };
                self.known.contains_key(&sync) && self.is_frequent_sync(&sync)
            })
    }

    /// Returns whether a site lies before one of the most frequent syncs of its phase, which are those of the log.
    fn is_frequent_sync(&self, site: &Site) -> bool {
        let is_sync =
            |site: &Site| (site.point.is_before(), site.point.operation()) == (true, "sync");
        let mut syncs = self
            .in_phase(site.phase)
            .filter(|(other, _)| other.role == site.role && is_sync(other));
        is_sync(site) && syncs.all(|(_, other)| other.passes <= 2 * self.known[site].passes)
    }
}

/// Returns the rank of a point among those that were tried equally often. Lower ranks come first.
///
/// A rename publishes a file and an unlink discards one, so a crash after them is the most likely to leave inconsistent
/// files. The state before an operation usually equals the state after its predecessor, so one side of each operation
/// comes last.
fn rank(point: &Point, action: Action) -> u32 {
    match (action, point.is_before(), point.operation()) {
        (Action::IoError | Action::NoSpace, _, "write" | "sync") => 1,
        (Action::IoError | Action::NoSpace, ..) => 2,
        (Action::TornWrite | Action::PowerLossAll, true, "sync") | (_, false, "rename") => 0,
        // The names that this sync protects are at their most numerous.
        (Action::PowerLoss, true, "sync-dir") => 0,
        (Action::PowerLoss, true, "sync") | (_, false, "unlink" | "truncate") => 1,
        (_, true, "rename" | "sync") | (_, false, "create" | "rmdir") => 3,
        _ => 4,
    }
}

/// Returns an action's share of the injections. Kills come first until every site has had one.
pub(super) fn weight(action: Action, has_unkilled: bool) -> u64 {
    match action {
        Action::Kill if has_unkilled => 16,
        Action::WitnessKill if has_unkilled => 12,
        Action::WitnessKill => 8,
        Action::Kill | Action::PowerLoss | Action::WitnessTornWrite => 6,
        Action::PowerLossAll | Action::TornWrite | Action::IoError => 4,
        Action::WitnessPowerLoss | Action::WitnessIoError => 4,
        Action::KillSender | Action::CutLink | Action::NoSpace => 2,
        Action::HoldLink | Action::Delay | Action::KillAll | Action::Hold => 1,
    }
}
