//! What a coverage round injects: each action once at each site, and the kills first.
//!
//! All sites that still lack something are armed together, so a window seldom ends without an injection. The action is chosen
//! only when a site is hit, because another round may have been there meanwhile.

use super::{Choice, Injects, MAX_MISSES, Reachable, SiteStats, Sites};
use crate::explore::{Action, Phase, Role, Site};

/// A missing kill counts as this many other untried actions.
const KILL_WEIGHT: usize = 30;
/// Tries of each error at a sync after which a server carries on. Some episodes then lose the unsynced data and others keep it.
const SURVIVED_SYNC_TRIES: u32 = 3;

impl SiteStats {
    fn is_within_reach(&self) -> bool {
        self.misses < MAX_MISSES
    }

    fn tries_needed(&self, site: &Site, action: Action) -> u32 {
        let carries_on = action.is_error() && self.has_survived_error;
        if carries_on && site.point.operation() == "sync" {
            SURVIVED_SYNC_TRIES
        } else {
            1
        }
    }

    /// Returns the actions that have not been tried often enough, in the order of `possible`.
    fn untried(&self, site: &Site, possible: &[Action]) -> Vec<Action> {
        let is_untried = |action: &&Action| {
            action.applies_at(site) && self.tries(**action) < self.tries_needed(site, **action)
        };
        possible.iter().filter(is_untried).copied().collect()
    }
}

impl Sites {
    /// Returns the sites of a phase that this search can expect to reach again.
    fn recurring(&self, phase: Phase) -> impl Iterator<Item = (&Site, &SiteStats)> {
        // Where there are roles, a server only lacks one by accident. No window awaits that, so it never counts as a miss.
        let has_roles = self.count(phase, Role::Follower) > 0;
        self.in_phase(phase).filter(move |(site, known)| {
            known.is_within_reach()
                && (self.is_own)(site)
                && !(has_roles && site.role == Role::Server)
        })
    }

    /// Returns a measure of what remains to be tried in a phase.
    pub fn backlog(&self, phase: Phase, possible: &[Action]) -> usize {
        self.recurring(phase)
            .map(|(site, known)| match known.untried(site, possible).len() {
                untried if untried > 0 && !known.is_killed() => KILL_WEIGHT,
                untried => untried,
            })
            .sum()
    }

    /// Returns whether a phase has sites that recur and have had no kill.
    pub fn lacks_kills(&self, phase: Phase) -> bool {
        self.recurring(phase).any(|(_, known)| !known.is_killed())
    }

    /// Arms the sites of these roles that have had no kill, or else all that have an untried action.
    pub fn choose_untried(
        &self,
        phase: Phase,
        roles: &[Role],
        possible: &[Action],
        reachable: &Reachable,
    ) -> Choice {
        let open = Vec::from_iter(self.in_phase(phase).filter(|(site, known)| {
            let is_candidate = roles.contains(&site.role) && reachable.contains(site);
            is_candidate && (self.is_own)(site) && !known.untried(site, possible).is_empty()
        }));
        // A site that comes earlier in the phase would otherwise be hit in their place.
        let only_unkilled =
            (open.iter()).any(|(_, known)| !known.is_killed() && known.is_within_reach());
        let armed = || (open.iter()).filter(|(_, known)| !only_unkilled || !known.is_killed());
        let awaited = armed().filter(|(_, known)| known.is_within_reach());
        let leads_to_recovery = phase == Phase::Steady
            && possible.contains(&Action::Kill)
            && self.backlog(Phase::Recovery, possible) > 0;
        if leads_to_recovery && awaited.clone().next().is_none() {
            return self.kill_anywhere(phase);
        }
        Choice {
            phase,
            injects: Injects::Untried(possible.to_vec()),
            armed: armed().map(|(site, _)| (*site).clone()).collect(),
            awaited: awaited.map(|(site, _)| (*site).clone()).collect(),
            skips: 0,
        }
    }

    /// Kills a server at the next site that it reaches, for the sake of its recovery.
    fn kill_anywhere(&self, phase: Phase) -> Choice {
        Choice {
            armed: self.in_phase(phase).map(|(site, _)| site.clone()).collect(),
            ..Choice::only_rare(phase)
        }
    }

    /// Returns the next of these actions for a site. Crashes come first, because a chain goes on after them.
    pub(super) fn next_untried(&self, site: &Site, possible: &[Action]) -> Option<Action> {
        let untried = self.known.get(site)?.untried(site, possible).into_iter();
        untried.min_by_key(|action| (action.base() != Action::Kill, !action.is_crash()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_repeated_only_at_a_sync_after_which_the_server_carries_on() {
        for (point, has_survived_error, expected) in [
            ("before sync log", true, 1),
            ("before sync log", false, 0),
            ("before write log", true, 0),
        ] {
            let site = Site {
                phase: Phase::Steady,
                role: Role::Server,
                point: point.parse().unwrap(),
            };
            let known = SiteStats {
                has_survived_error,
                tries: [(Action::IoError, 1), (Action::Kill, 1)].into(),
                ..SiteStats::default()
            };
            assert_eq!(
                known.untried(&site, &[Action::IoError, Action::Kill]).len(),
                expected,
                "{point}"
            );
        }
    }
}
