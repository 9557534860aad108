//! Chooses the sites to arm, and the action for the one that is hit.
//!
//! Each action has a *cost* at each site: its tries there, its rank, and the other actions tried there. The cheapest sites are armed together, and the first
//! that a server reaches gets its cheapest action. An awaited site that is not reached no longer holds back the costlier ones,
//! but it stays armed. So do all points that were never seen, so a rare one is hit at its first appearance.

use super::{SiteStats, Sites};
use crate::Stream;
use crate::explore::pace::{POINT_TIMEOUT, SNAPSHOT_TIME};
use crate::explore::{Action, MAX_ATTEMPTS, Phase, Role, Site};
use crate::points::{Selection, on_any_file};
use itertools::Itertools;
use std::time::Duration;
use testbed::disk::Point;

/// What each wait in vain adds to the cost of awaiting a site.
const COST_OF_MISS: u32 = 2;
/// Maximum number of passes of a point before the one that is hit.
const MAX_SKIPS: u64 = 8;
/// A steady point is frequent if no other is passed this many times as often. Those of the log are.
const FREQUENCY_RANGE: u64 = 8;

/// The sites of a phase that a window may arm, besides new points.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    All,
    /// Those with an action that was never tried there.
    Untried,
    /// Those that a round without snapshots passes too.
    Frequent,
    /// Those that were awaited in vain, and never hit.
    Rare,
    /// Those at which ordinary work begins an operation, however often they were tried, and no new points. At the first of them,
    /// a follower has prepared its catch-up, but has stored none of the entries.
    Ordinary,
}

/// The sites that are armed in one window.
#[derive(Debug)]
pub(crate) struct Choice {
    phase: Phase,
    scope: Scope,
    actions: Vec<Action>,
    armed: Vec<Site>,
    /// The armed sites that a server is expected to reach.
    awaited: Vec<Site>,
    /// How often a point is passed before it is hit.
    pub skips: u64,
}

/// The cost of an action at a site. The least comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Cost {
    /// Set for a site that a chain awaits last, because another miss would end the chain.
    is_deferred: bool,
    units: u32,
    /// Among equals, what was never tried comes first.
    is_repeat: bool,
}

/// A site that a window may arm.
struct Candidate<'s> {
    site: &'s Site,
    /// The cost of its cheapest action.
    cost: Cost,
    /// That cost with the price of waiting for a site that was missed before.
    awaited_cost: Cost,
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
        // A chain must not use up a costly state before its last points were ever seen. A hold has the state to itself.
        let arms_only_cheapest = phase.is_resumable()
            && !self.completed.contains(&phase)
            && !actions.iter().all(|action| action.is_hold());
        let mut candidates = Vec::new();
        for (site, known) in self.in_phase(phase) {
            let is_in_scope = match scope {
                Scope::Frequent => is_frequent(known),
                Scope::Rare => known.misses > 0 && known.tries.is_empty(),
                Scope::All | Scope::Untried => true,
                Scope::Ordinary => false,
            };
            // It may have been seen before the phase that it belongs to.
            let is_own_phase = self.site(phase, site.role, &site.point).phase == phase;
            if !is_in_scope || !is_own_phase || !roles.contains(&site.role) {
                continue;
            }
            if self.saves_hold(phase, actions) && !self.deserves_hold(&site.point) {
                continue;
            }
            let costs = actions.iter().filter_map(|action| self.cost(site, *action));
            let allowed = costs.filter(|cost| !cost.is_repeat || scope != Scope::Untried);
            let Some(cost) = allowed.min() else {
                continue;
            };
            if arms_only_cheapest && cost.units > 0 {
                continue;
            }
            let awaited_cost = Cost {
                is_deferred: known.misses > 0 && scope == Scope::Untried,
                units: cost.units + COST_OF_MISS * known.misses,
                ..cost
            };
            candidates.push(Candidate {
                site,
                cost,
                awaited_cost,
            });
        }
        let mut choice = Choice {
            phase,
            scope,
            actions: actions.to_vec(),
            armed: Vec::new(),
            awaited: Vec::new(),
            skips: 0,
        };
        let Some(least) = candidates.iter().map(|each| each.awaited_cost).min() else {
            return choice;
        };
        for candidate in candidates {
            if scope == Scope::Rare || candidate.cost <= least {
                choice.armed.push(candidate.site.clone());
            }
            if scope != Scope::Rare && candidate.awaited_cost == least {
                choice.awaited.push(candidate.site.clone());
            }
        }
        // The writes of one commit or transfer share a point, and so may a server's start and its installation of a snapshot. But a
        // miss would end the chain, so a costly state is first used for its untried kills.
        let recurs = |site: &&Site| {
            let known = &self.known[*site];
            known.max_passes > 1 && (phase != Phase::Steady || is_frequent(known))
        };
        if let Some(site) = choice.awaited.iter().find(recurs).cloned()
            && !(phase.is_resumable() && least.units == 0)
            && stream.coin()
        {
            choice.skips = stream.between(1, MAX_SKIPS.min(self.known[&site].max_passes - 1));
            (choice.armed, choice.awaited) = (vec![site.clone()], vec![site]);
        }
        choice
    }

    /// Returns whether a hold must wait for a point that deserves it. The costs can only rank the sites that are known, and a costly
    /// state, which gets few holds, has unknown ones until a server has gone through it.
    fn saves_hold(&self, phase: Phase, actions: &[Action]) -> bool {
        actions == [Action::Hold] && phase.is_resumable() && !self.completed.contains(&phase)
    }

    /// Returns whether a point is worth a saved hold. A server that is held in its start receives nothing that could race with it.
    fn deserves_hold(&self, point: &Point) -> bool {
        Action::Hold.is_promising_at(point) && !self.is_part_of_restart(point)
    }

    /// Returns the known points that do not deserve a hold, and their operations on any other file if those are not promising.
    fn points_without_hold(&self) -> Vec<Point> {
        let mut points = Vec::new();
        for Site { point, .. } in self.known.keys() {
            if !self.deserves_hold(point) {
                points.push(point.clone());
            }
            if point.is_at_file() && !Action::Hold.is_promising_at(point) {
                points.push(on_any_file(point));
            }
        }
        points
    }

    /// Returns the cost of an action at a site, or `None` if it does not apply there.
    fn cost(&self, site: &Site, action: Action) -> Option<Cost> {
        if !action.applies_at(site) || self.avoided.has_injection(action, site.phase, &site.point) {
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
        // The chains soon cover the promising sites, which must not drive the few holds away from them.
        let is_spread = !action.is_hold();
        let other_actions = tried_actions
            .filter(|other| is_spread && **other != action)
            .count() as u32;
        let is_first_kill = action.base() == Action::Kill && tries == 0;
        let rank = if is_first_kill && site.phase.is_resumable() {
            // The state begins again after each kill, so one chain can take all its sites in their order.
            0
        } else if is_first_kill {
            action.rank(site).min(1)
        } else if action.base() == Action::TornWrite && self.avoided.syncs.contains(&site.point) {
            // This is the point before the sync that the disk supplies.
            1
        } else if action.base() == Action::IoError && self.lacks_error(site) {
            // The code that deals with an error is the least tested, and each kind of file has its own. But an error may use up a
            // costly state, so the kills come first there.
            u32::from(site.phase.is_resumable())
        } else {
            let shared = if is_shared { 2 } else { 0 };
            action.rank(site) + shared + other_actions
        };
        let postponed =
            u32::from(known.is_some_and(|known| known.is_old)) + u32::from(!(self.is_own)(site));
        Some(Cost {
            is_deferred: false,
            units: tries + rank + MAX_ATTEMPTS * postponed,
            is_repeat: tries > 0,
        })
    }

    /// Returns the cheapest action for a site that was hit. Another round may have been there since it was armed. Among equals,
    /// a crash comes first, because its recovery can be crashed too.
    pub fn action_at(&self, choice: &Choice, site: &Site, stream: &mut Stream) -> Action {
        let mut actions = choice.actions.clone();
        stream.shuffle(&mut actions);
        let costs =
            (actions.into_iter()).filter_map(|action| Some((self.cost(site, action)?, action)));
        let is_unwanted = |cost: &Cost| cost.is_repeat && choice.scope == Scope::Untried;
        let cheapest =
            costs.min_by_key(|(cost, action)| (is_unwanted(cost), *cost, !action.is_crash()));
        match (cheapest, choice.actions[0]) {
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
        if choice.scope == Scope::Ordinary {
            let steady = self.in_phase(Phase::Steady).map(|(site, _)| &site.point);
            return Selection::Only(
                steady
                    .filter(|point| point.is_before())
                    .unique()
                    .cloned()
                    .collect(),
            );
        }
        // An unknown point may be at a file.
        if self.is_full(choice.phase, role)
            || choice.actions.iter().all(|action| action.needs_bucket())
        {
            return Selection::Only(armed);
        }
        let avoided = self
            .avoided
            .injections
            .iter()
            .chain(&self.avoided.injections_in_recovery)
            .map(|(_, point)| point);
        // In a costly state, a point that only other phases have had so far is not left for the next time.
        let is_new_here = |point: &Point| {
            let site = self.site(choice.phase, role, point);
            choice.phase.is_resumable()
                && site.phase == choice.phase
                && !self.known.contains_key(&site)
        };
        let known = self.known.keys().map(|site| &site.point);
        let known = known.filter(|point| !is_new_here(point)).chain(avoided);
        let mut unarmed = Vec::from_iter(known.filter(|point| !armed.contains(point)).cloned());
        if self.saves_hold(choice.phase, &choice.actions) {
            unarmed.extend(self.points_without_hold());
        }
        Selection::AllExcept(unarmed.into_iter().unique().collect())
    }

    /// Returns how long to wait in the steady phase. Sites that were missed before get more time.
    pub fn steady_wait(&self, choice: &Choice) -> Duration {
        let misses = choice.awaited.iter().map(|site| self.known[site].misses);
        POINT_TIMEOUT.min(SNAPSHOT_TIME * (1 + misses.min().unwrap_or(0)))
    }

    /// Records that none of the awaited sites was reached.
    pub fn record_miss(&mut self, choice: &Choice) {
        self.completed.insert(choice.phase);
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
