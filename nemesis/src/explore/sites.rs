//! The known sites, how often each action was tried at each, and which of them to arm next.
//!
//! All sites whose *cost* is at most a threshold are armed together, and the first that a server reaches is hit. The
//! cost of a site grows with every try of the action, so the least-tried sites come first. An awaited site that is not
//! reached no longer holds the threshold down, but it stays armed, because that costs nothing. Points that were never
//! seen are armed too, so a rare one is hit at its first appearance.

mod cost;
mod untried;

use super::{Action, Phase, Role, Site};
use crate::Stream;
use cost::{TRY_COST, weight};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use testbed::disk::Point;

/// Maximum number of sites per phase and role. Random file names that are not masked would otherwise add sites forever.
const MAX_SITES: usize = 400;
/// Maximum number of power losses that unsynced files of one name trigger. Many such files, like pid files, do not
/// matter.
const MAX_LOSSES: u32 = 3;
/// A site that was awaited in vain this often no longer earns its phase more time.
const MAX_MISSES: u32 = 4;
/// Maximum number of passes of a point to skip before injecting there.
const MAX_SKIPS: u64 = 16;
/// The passes of a frequent write that successive tries skip in the steady phase, from the second try on.
const STEADY_SKIPS: [u64; 8] = [1, 2, 3, 0, 5, 4, 8, 13];
/// Maximum expected time for those passes.
const MAX_SKIPPING_TIME: Duration = Duration::from_millis(250);
/// Bounds of the time for which the sites of the steady phase are awaited.
const MIN_WAIT: Duration = Duration::from_millis(1_200);
const MAX_WAIT: Duration = Duration::from_secs(10);

pub(crate) struct Sites {
    known: BTreeMap<Site, SiteStats>,
    /// In the order of the store's operations.
    order: Vec<Site>,
    /// Total time for which the steady phase has been observed.
    steady_time: Duration,
    draws: BTreeMap<(Phase, Action), u32>,
    /// How often the files of each masked name were seen closed and unsynced.
    losses: BTreeMap<Point, u32>,
    is_own: Box<dyn Fn(&Site) -> bool + Send>,
}

/// In a round with rare snapshots, the steady points that it has passed. The others are not worth waiting for.
#[derive(Default)]
pub(crate) struct Reachable(Option<BTreeSet<Point>>);

impl Reachable {
    pub fn new(has_rare_snapshots: bool) -> Self {
        Self(has_rare_snapshots.then(BTreeSet::new))
    }

    pub fn observe(&mut self, phase: Phase, passed: &[(Point, u64)]) {
        if let (Phase::Steady, Some(points)) = (phase, &mut self.0) {
            points.extend(passed.iter().map(|(point, _)| point.clone()));
        }
    }

    fn contains(&self, site: &Site) -> bool {
        let points = self.0.as_ref().filter(|_| site.phase == Phase::Steady);
        points.is_none_or(|points| points.contains(&site.point))
    }
}

#[derive(Default)]
struct SiteStats {
    /// Whether an earlier build had it too.
    is_old: bool,
    passes: u64,
    /// Maximum number of passes in one window.
    max_passes: u64,
    /// How often it was awaited but not reached.
    misses: u32,
    /// Whether a server has kept running after an I/O error there.
    has_survived_error: bool,
    tries: BTreeMap<Action, u32>,
}

impl SiteStats {
    fn tries(&self, action: Action) -> u32 {
        self.tries.get(&action).copied().unwrap_or(0)
    }

    /// Returns whether the site was missed before and has had no kill yet, in which case it always stays armed.
    fn is_rare_and_unkilled(&self) -> bool {
        !self.is_killed() && self.misses > 0
    }

    fn is_killed(&self) -> bool {
        self.tries(Action::Kill) + self.tries(Action::WitnessKill) > 0
    }
}

/// What to inject next, and where.
#[derive(Debug)]
pub(crate) struct Choice {
    phase: Phase,
    injects: Injects,
    armed: Vec<Site>,
    /// The armed sites that a server is expected to reach.
    awaited: Vec<Site>,
    /// How often a point is passed before it is hit.
    pub skips: u64,
}

#[derive(Debug)]
enum Injects {
    Action(Action),
    /// One of these that the site has not had.
    Untried(Vec<Action>),
}

impl Choice {
    /// Arms only sites that are new, or rare and never killed.
    pub fn only_rare(phase: Phase) -> Self {
        Self {
            phase,
            injects: Injects::Action(Action::Kill),
            armed: Vec::new(),
            awaited: Vec::new(),
            skips: 0,
        }
    }

    /// Keeps a window from counting as a miss, if it need not pass all sites of its phase.
    pub fn await_nothing(&mut self) {
        self.awaited.clear();
    }

    /// Returns the action for a site that was hit, or `None` if it was armed only for being new or rare.
    pub fn action_at(&self, site: &Site, sites: &Sites) -> Option<Action> {
        match &self.injects {
            Injects::Action(action) => self.armed.contains(site).then_some(*action),
            Injects::Untried(possible) => sites.next_untried(site, possible),
        }
    }
}

impl Sites {
    pub fn new(is_own: Box<dyn Fn(&Site) -> bool + Send>) -> Self {
        Self {
            known: BTreeMap::new(),
            order: Vec::new(),
            steady_time: Duration::ZERO,
            draws: BTreeMap::new(),
            losses: BTreeMap::new(),
            is_own,
        }
    }

    /// Returns whether the steady phase must be observed before anything can be chosen in it.
    pub fn needs_observation(&self, reachable: &Reachable) -> bool {
        !self.has_seen(Phase::Steady) || reachable.0.as_ref().is_some_and(BTreeSet::is_empty)
    }

    pub fn mark_as_old(&mut self, site: &Site) {
        if let Some(known) = self.known.get_mut(site) {
            known.is_old = true;
        }
    }

    pub fn remember(&mut self, site: Site, tries: impl IntoIterator<Item = (Action, u32)>) {
        if !self.known.contains_key(&site) {
            self.order.push(site.clone());
        }
        self.known.entry(site).or_default().tries.extend(tries);
    }

    /// Returns whether this search has seen the phase. Until then it is only observed, so that its whole sequence is learned.
    pub fn has_seen(&self, phase: Phase) -> bool {
        self.passes(phase) > 0
    }

    /// Returns how often the sites of a phase have been passed.
    pub fn passes(&self, phase: Phase) -> u64 {
        self.in_phase(phase).map(|(_, known)| known.passes).sum()
    }

    /// Returns the site of a point that is passed in this phase. A point that belongs to another phase, such as a
    /// steady write during maintenance, keeps that phase.
    pub fn site(&self, phase: Phase, role: Role, point: &Point) -> Site {
        let is_steady = self.is_known_in(Phase::Steady, point);
        let (phase, role) = match phase {
            Phase::Maintenance if is_steady => (Phase::Steady, role),
            // As at the first start of the cluster, the creation of a data directory counts as installation.
            Phase::Join if !is_steady && self.is_known_in(Phase::Start, point) => {
                (Phase::Start, Role::Server)
            }
            Phase::CatchUp | Phase::Join | Phase::Truncation
                if !is_steady && self.is_known_in(Phase::Recovery, point) =>
            {
                (Phase::Recovery, Role::Server)
            }
            _ => (phase, role),
        };
        let point = point.clone();
        Site { phase, role, point }
    }

    /// Records the points that one server has passed, in order. A new site is inserted after its predecessor.
    pub fn observe(&mut self, phase: Phase, role: Role, passed: &[(Point, u64)]) {
        // A task that changes no file does what the kernel's writeback may do at any time. Each file would add a site.
        let is_no_change = |(point, _): &(Point, u64)| {
            point.operation().starts_with("sync") || self.is_known_in(Phase::Steady, point)
        };
        if phase == Phase::Maintenance && passed.iter().all(is_no_change) {
            return;
        }
        let (mut position, mut free_slots) =
            (None, MAX_SITES.saturating_sub(self.count(phase, role)));
        for (point, count) in passed {
            let site = self.site(phase, role, point);
            let is_new = !self.known.contains_key(&site);
            if site.phase != phase || is_new && free_slots == 0 {
                continue;
            }
            if is_new {
                let at = position.map_or(self.order.len(), |position| position + 1);
                self.order.insert(at, site.clone());
                free_slots -= 1;
            }
            position = self.order.iter().position(|other| *other == site);
            let known = self.known.entry(site).or_default();
            known.passes += count;
            known.max_passes = known.max_passes.max(*count);
        }
    }

    pub fn record_steady_time(&mut self, time: Duration, reachable: &Reachable) {
        // The rates of the other points would seem lower than they are.
        if reachable.0.is_none() {
            self.steady_time += time;
        }
    }

    pub fn record_try(&mut self, site: &Site, action: Action) {
        if let Some(known) = self.known.get_mut(site) {
            *known.tries.entry(action).or_default() += 1;
            known.misses = known.misses.min(MAX_MISSES - 1);
        }
    }

    pub fn retract_try(&mut self, site: &Site, action: Action) {
        let known = self.known.get_mut(site);
        if let Some(tries) = known.and_then(|known| known.tries.get_mut(&action)) {
            *tries = tries.saturating_sub(1);
        }
    }

    pub fn record_survived_error(&mut self, site: &Site) {
        if let Some(known) = self.known.get_mut(site) {
            known.has_survived_error = true;
        }
    }

    pub fn has_survived_error(&self, site: &Site) -> bool {
        self.known
            .get(site)
            .is_some_and(|known| known.has_survived_error)
    }

    /// Postpones an action after it has caused a violation, which it would most likely find again. Kills are exempt,
    /// because every site must get one.
    pub fn record_violation(&mut self, action: Action) {
        for phase in Phase::ALL.into_iter().filter(|_| action != Action::Kill) {
            *self.draws.entry((phase, action)).or_default() += 2;
        }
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

    /// Chooses one of the `possible` actions, and the least-tried sites for it among those of these roles.
    pub fn choose(
        &mut self,
        phase: Phase,
        roles: &[Role],
        possible: &[Action],
        reachable: &Reachable,
        stream: &mut Stream,
    ) -> Choice {
        let sites = || {
            self.in_phase(phase)
                .filter(|(site, _)| roles.contains(&site.role) && reachable.contains(site))
        };
        // A truncation is only ever followed by a hand-over.
        let kill = if phase == Phase::Truncation {
            Action::WitnessKill
        } else {
            Action::Kill
        };
        let has_unkilled = sites().any(|(site, known)| {
            known.misses == 0 && known.tries(kill) == 0 && (self.is_own)(site)
        });
        let useful = possible
            .iter()
            .filter(|action| sites().any(|(site, _)| action.applies_at(site)));
        let weighted_draws = |action: &Action| {
            let draws = self.draws.get(&(phase, *action)).copied().unwrap_or(0);
            (u64::from(draws) * 1_000 + stream.between(600, 1_200)) / weight(*action, has_unkilled)
        };
        let Some(action) = useful.copied().min_by_key(weighted_draws) else {
            return Choice::only_rare(phase);
        };
        let costs = sites()
            .filter(|(site, _)| action.applies_at(site))
            .map(|(site, known)| {
                let cost = self.cost(site, action);
                (site, cost, cost + TRY_COST * known.misses)
            });
        let costs = Vec::from_iter(costs);
        let threshold = costs
            .iter()
            .map(|(.., expected)| *expected)
            .min()
            .unwrap_or(0);
        let armed = costs.iter().filter(|(_, cost, _)| *cost <= threshold);
        let awaited = costs.iter().filter(|(.., expected)| *expected == threshold);
        let mut choice = Choice {
            phase,
            injects: Injects::Action(action),
            skips: 0,
            armed: armed.map(|(site, ..)| (*site).clone()).collect(),
            awaited: awaited.map(|(site, ..)| (*site).clone()).collect(),
        };
        choice.skips = self.skips(&choice);
        *self.draws.entry((phase, action)).or_default() += 1;
        choice
    }

    /// Returns whether any of these unsynced files has triggered fewer than `MAX_LOSSES` power losses, and increments
    /// their counts.
    pub fn is_worth_losing(&mut self, paths: impl Iterator<Item = String>) -> bool {
        let mut is_worth_it = false;
        let names = paths.filter_map(|path| format!("after write {path}").parse().ok());
        for point in BTreeSet::<Point>::from_iter(names) {
            if self.losses.len() < MAX_SITES {
                let losses = self.losses.entry(point).or_default();
                is_worth_it |= *losses < MAX_LOSSES;
                *losses += 1;
            }
        }
        is_worth_it
    }

    /// Returns the points that a server of this role may pass under a choice. All others are armed.
    pub fn unarmed(&self, choice: &Choice, role: Role) -> Vec<Point> {
        let mut points = Vec::from_iter(self.known.keys().map(|site| site.point.clone()));
        points.sort();
        points.dedup();
        points.retain(|point| {
            let site = self.site(choice.phase, role, point);
            self.known
                .get(&site)
                .map_or(site.phase != choice.phase, |known| {
                    let is_rare = site.phase == choice.phase && known.is_rare_and_unkilled();
                    !is_rare && !choice.armed.contains(&site)
                })
        });
        points
    }

    /// Returns the points to arm for a choice once `MAX_SITES` is reached, when unknown points must no longer be armed.
    pub fn armed_if_full(&self, choice: &Choice, role: Role) -> Option<Vec<Point>> {
        let armed = choice.armed.iter().filter(|site| site.role == role);
        (self.count(choice.phase, role) >= MAX_SITES)
            .then(|| armed.map(|site| site.point.clone()).collect())
    }

    /// Returns how long to wait in the steady phase: a few times the usual interval of the most frequent awaited site.
    pub fn steady_wait(&self, choice: &Choice) -> Duration {
        let passes = choice
            .awaited
            .iter()
            .map(|site| self.known[site].passes)
            .max();
        let interval = self.steady_time.div_f64(passes.unwrap_or(0).max(1) as f64);
        (interval * 4).clamp(MIN_WAIT, MAX_WAIT)
    }

    /// Returns all sites in their order. The first start of a cluster includes
    /// some ordinary writes, whose points are left to the steady phase.
    pub fn in_order(&self) -> Vec<Site> {
        let mut sites = self.order.clone();
        sites.retain(|site| {
            site.phase != Phase::Start || !self.is_known_in(Phase::Steady, &site.point)
        });
        sites
    }

    /// Returns whether the share of this phase's sites that were tried is less than half that of the steady phase, or whether
    /// the steady phase has had its kills and this one has not.
    pub fn is_lagging(&self, phase: Phase) -> bool {
        let tried_and_known = |phase| {
            let tried = self
                .in_phase(phase)
                .filter(|(_, known)| !known.tries.is_empty());
            (tried.count(), self.in_phase(phase).count())
        };
        let ((tried, known), (steady_tried, steady_known)) =
            (tried_and_known(phase), tried_and_known(Phase::Steady));
        let unkilled = |phase| {
            let sites = self.in_phase(phase).map(|(_, known)| known);
            sites
                .filter(|known| !known.is_killed() && known.misses < MAX_MISSES)
                .count()
        };
        let is_steady_done = steady_known > 0 && 10 * unkilled(Phase::Steady) <= steady_known;
        2 * tried * steady_known < steady_tried * known || is_steady_done && unkilled(phase) > 0
    }

    pub fn coverage(&self) -> (usize, usize) {
        let sites = || {
            self.known
                .iter()
                .filter(|(site, _)| site.phase != Phase::Start)
        };
        let tried = sites().filter(|(_, known)| !known.tries.is_empty());
        (tried.count(), sites().count())
    }

    /// Returns how many passes of the awaited points to skip before injecting.
    ///
    /// A catch-up may pass one point in several steps, such as the server's start and the snapshot's installation, or
    /// throughout a transfer. Successive tries hit the first, the middle and the last pass.
    fn skips(&self, choice: &Choice) -> u64 {
        if choice.phase == Phase::Steady {
            return self.steady_skips(choice);
        }
        let awaited = || choice.awaited.iter().map(|site| &self.known[site]);
        let passes = awaited().map(|known| known.max_passes).min().unwrap_or(0);
        let tries: u32 = awaited()
            .map(|known| known.tries.values().sum())
            .min()
            .unwrap_or(0);
        if passes < 2 {
            return 0;
        }
        [0, passes / 2, passes - 1][tries as usize % 3].min(MAX_SKIPS)
    }

    /// A commit may consist of several writes to one file, which share a point. A disk that is armed between two commits
    /// would always freeze at the first of them.
    fn steady_skips(&self, choice: &Choice) -> u64 {
        let awaited = choice.awaited.iter().map(|site| (site, &self.known[site]));
        let Some((site, known)) = awaited.max_by_key(|(_, known)| known.passes) else {
            return 0;
        };
        let tries = known.tries.values().sum::<u32>() as usize;
        if tries == 0 || site.point.operation() != "write" {
            return 0;
        }
        let share = MAX_SKIPPING_TIME.div_duration_f64(self.steady_time.max(MAX_SKIPPING_TIME));
        STEADY_SKIPS[(tries - 1) % STEADY_SKIPS.len()].min((known.passes as f64 * share) as u64)
    }

    fn in_phase(&self, phase: Phase) -> impl Iterator<Item = (&Site, &SiteStats)> {
        self.known
            .iter()
            .filter(move |(site, _)| site.phase == phase)
    }

    fn count(&self, phase: Phase, role: Role) -> usize {
        self.in_phase(phase)
            .filter(|(site, _)| site.role == role)
            .count()
    }

    pub fn is_known_in(&self, phase: Phase, point: &Point) -> bool {
        Role::ALL.into_iter().any(|role| {
            let point = point.clone();
            self.known.contains_key(&Site { phase, role, point })
        })
    }
}

#[cfg(test)]
mod tests;
