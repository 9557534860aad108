//! Chooses the sites to arm, and the action for the one that is hit.
//!
//! Each action has a *cost* at each site: its tries there, its rank, and the other actions tried there. The cheapest sites are armed together, and the first
//! that a server reaches gets its cheapest action. An awaited site that is not reached no longer holds back the costlier ones,
//! but it stays armed. So do all points that were never seen, so a rare one is hit at its first appearance.

use super::{SiteStats, Sites};
use crate::Stream;
use crate::explore::heuristics::{Heuristic, MAX_ATTEMPTS};
use crate::explore::pace::{POINT_TIMEOUT, SNAPSHOT_TIME};
use crate::explore::{Action, Phase, Role, Site};
use crate::points::Selection;
use itertools::Itertools;
use std::time::Duration;

/// Maximum number of passes of a point before the one that is hit.
const MAX_SKIPS: u64 = 8;
/// A steady point is frequent if no other is passed this many times as often. Those of the log are.
const FREQUENCY_RANGE: u64 = 8;

/// The sites of a phase that a window may arm, besides new points.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    All,
    /// Those with an action that was never tried there.
    Untried,
    /// Those that a round without snapshots passes too.
    Frequent,
    /// Those that were awaited in vain, and never hit.
    Rare,
}

/// The sites that are armed in one window.
#[derive(Debug)]
pub(crate) struct Choice {
    phase: Phase,
    actions: Vec<Action>,
    armed: Vec<Site>,
    /// The armed sites that a server is expected to reach.
    awaited: Vec<Site>,
    /// How often a point is passed before it is hit.
    pub skips: u64,
}

impl Sites {
    /// Chooses the cheapest sites for any of these actions, among those of these roles.
    pub fn choose(
        &self,
        (phase, scope): (Phase, Scope),
        roles: &[Role],
        actions: &[Action],
        stream: &mut Stream,
    ) -> Choice {
        let max_passes = self.in_phase(phase).map(|(_, known)| known.passes).max();
        let is_frequent = |known: &SiteStats| Some(known.passes * FREQUENCY_RANGE) >= max_passes;
        let candidates = self.in_phase(phase).filter_map(|(site, known)| {
            let costs = actions.iter().filter_map(|action| self.cost(site, *action));
            let cost = costs
                .filter(|(_, is_repeat)| !is_repeat || scope != Scope::Untried)
                .min()?;
            let is_in_scope = match scope {
                Scope::Frequent => is_frequent(known) || !Heuristic::FrequentPoints.is_on(),
                Scope::Rare => known.misses > 0 && known.tries.is_empty(),
                Scope::All | Scope::Untried => true,
            };
            let misses = Heuristic::Misses.weigh(known.misses);
            // Another miss would end a chain, so that awaits such a site last.
            let expected = (
                misses > 0 && scope == Scope::Untried,
                (cost.0 + 2 * misses, cost.1),
            );
            // It may have been seen before the phase that it belongs to.
            let is_own_phase = self.site(phase, site.role, &site.point).phase == phase;
            (is_in_scope && is_own_phase && roles.contains(&site.role))
                .then_some((site, cost, expected))
        });
        let candidates = Vec::from_iter(candidates);
        let threshold = candidates.iter().map(|(.., expected)| *expected).min();
        let armed = (candidates.iter())
            .filter(|(_, cost, _)| scope == Scope::Rare || Some((false, *cost)) <= threshold);
        let awaited = (candidates.iter())
            .filter(|(.., expected)| scope != Scope::Rare && Some(*expected) == threshold);
        let mut choice = Choice {
            phase,
            actions: actions.to_vec(),
            armed: armed.map(|(site, ..)| (*site).clone()).collect(),
            awaited: awaited.map(|(site, ..)| (*site).clone()).collect(),
            skips: 0,
        };
        // The writes of one commit or transfer share a point, and so may a server's start and its installation of a snapshot.
        let recurs = |site: &&Site| {
            let known = &self.known[*site];
            known.max_passes > 1 && (phase != Phase::Steady || is_frequent(known))
        };
        if let Some(site) = choice.awaited.iter().find(recurs).cloned()
            && stream.coin()
            && Heuristic::Skips.is_on()
        {
            choice.skips = stream.between(1, MAX_SKIPS.min(self.known[&site].max_passes - 1));
            (choice.armed, choice.awaited) = (vec![site.clone()], vec![site]);
        }
        choice
    }

    /// Returns the cost of an action at a site and whether it is a repeat, or `None` if it does not apply there.
    fn cost(&self, site: &Site, action: Action) -> Option<(u32, bool)> {
        if !action.applies_at(site) || self.is_avoided(action.kind(), &site.point) {
            return None;
        }
        let known = self.known.get(site);
        let tries_as = |role| {
            let known = self.known.get(&Site {
                role,
                ..site.clone()
            });
            known
                .and_then(|known| known.tries.get(&action).copied())
                .unwrap_or(0)
        };
        let tries = tries_as(site.role);
        // An operation is less promising in a second role, and outside the steady phase if that has it too. But a kill then
        // leaves other files behind: a received snapshot is renamed like the server's own, and the log does not continue it.
        let is_steady_too =
            site.phase != Phase::Steady && self.is_known_in(Phase::Steady, &site.point);
        let is_shared = Role::ALL.into_iter().any(|role| tries_as(role) > tries)
            || is_steady_too && action.base() != Action::Kill;
        let tried_actions = known.iter().flat_map(|known| known.tries.keys());
        // Errors are cheap and soon cover a store's commit, which must not postpone the few holds there.
        let is_spread = !(action.needs_bucket() && action.is_hold());
        let other_actions = tried_actions
            .filter(|other| is_spread && **other != action)
            .count() as u32;
        let rank = if action.base() == Action::IoError && self.lacks_error(site) {
            // The first error on a kind of file comes after the promising kills, and before any repeat.
            Heuristic::Ranks.weigh(1)
        } else {
            Heuristic::Ranks.weigh(action.rank(site) + 2 * u32::from(is_shared))
                + Heuristic::Spread.weigh(other_actions)
        };
        let postponed =
            u32::from(known.is_some_and(|known| known.is_old)) + u32::from(!(self.is_own)(site));
        Some((tries + rank + MAX_ATTEMPTS * postponed, tries > 0))
    }

    /// Returns the cheapest action for a site that was hit. Another round may have been there since it was armed. Among equals,
    /// a crash comes first, because its recovery can be crashed too.
    pub fn action_at(&self, choice: &Choice, site: &Site, stream: &mut Stream) -> Action {
        let mut actions = choice.actions.clone();
        stream.shuffle(&mut actions);
        let costs =
            (actions.into_iter()).filter_map(|action| Some((self.cost(site, action)?, action)));
        match (
            costs.min_by_key(|(cost, action)| (*cost, !action.is_crash())),
            choice.actions[0],
        ) {
            (Some((_, action)), _) => action,
            (None, Action::Hold) if site.point.is_after_write_request() => Action::HoldResponse,
            (None, action) if action.is_hold() => action,
            (None, action) => Action::Kill.like(action),
        }
    }

    /// Returns the points at which a server of this role stops. Once its sites are full, that excludes unknown points.
    pub fn selection(&self, choice: &Choice, role: Role) -> Selection {
        let armed = choice.armed.iter().filter(|site| site.role == role);
        let armed = Vec::from_iter(armed.map(|site| site.point.clone()));
        // An unknown point may be at a file.
        if self.is_full(choice.phase, role)
            || choice.actions.iter().all(|action| action.needs_bucket())
        {
            return Selection::Only(armed);
        }
        let avoided = self.avoided.iter().map(|(_, point)| point);
        let known = (self.known.keys().map(|site| &site.point).chain(avoided)).unique();
        Selection::AllExcept(
            known
                .filter(|point| !armed.contains(point))
                .cloned()
                .collect(),
        )
    }

    /// Returns how long to wait in the steady phase. Sites that were missed before get more time.
    pub fn steady_wait(&self, choice: &Choice) -> Duration {
        let misses = choice.awaited.iter().map(|site| self.known[site].misses);
        POINT_TIMEOUT.min(SNAPSHOT_TIME * (1 + misses.min().unwrap_or(0)))
    }

    /// Records that none of the awaited sites was reached.
    pub fn record_miss(&mut self, choice: &Choice) {
        for site in &choice.awaited {
            let known = self.known.entry(site.clone()).or_default();
            if choice.skips == 0 {
                known.misses += 1;
            } else {
                known.max_passes = known.max_passes.min(choice.skips);
            }
        }
    }
}
