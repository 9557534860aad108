//! The known sites, and how often each action was tried at each. `choice` decides which of them to arm next.

mod choice;

pub(crate) use choice::{Choice, Scope};

use super::{Action, MAX_ATTEMPTS, Phase, Role, Site};
use crate::points::subject;
use std::collections::{BTreeMap, BTreeSet};
use testbed::disk::Point;

/// Maximum number of sites per phase and role. Random file names that are not masked would otherwise add sites forever.
const MAX_SITES: usize = 400;

pub(crate) struct Sites {
    known: BTreeMap<Site, SiteStats>,
    /// In the order of the store's operations.
    order: Vec<Site>,
    /// The kinds of file on which an operation has failed in a phase. A server's own snapshot and one that it receives have the
    /// same name, but other code writes them.
    failed_files: BTreeSet<(Phase, String)>,
    /// The phases that a server has gone through to their end.
    completed: BTreeSet<Phase>,
    /// The injections that would only meet a known bug.
    pub avoided: crate::explore::Avoided,
    /// How often the files of each masked name were seen closed and unsynced.
    losses: BTreeMap<Point, u32>,
    is_own: Box<dyn Fn(&Site) -> bool + Send>,
}

#[derive(Default)]
struct SiteStats {
    /// Whether an earlier build had it too.
    is_old: bool,
    /// Whether the first pass through its phase lacked it.
    is_late: bool,
    passes: u64,
    /// Maximum number of passes in one window.
    max_passes: u64,
    /// How often it was awaited but not reached.
    misses: u32,
    tries: BTreeMap<Action, u32>,
}

impl Sites {
    pub fn new(is_own: Box<dyn Fn(&Site) -> bool + Send>) -> Self {
        Self {
            known: BTreeMap::new(),
            order: Vec::new(),
            failed_files: BTreeSet::new(),
            completed: BTreeSet::new(),
            avoided: Default::default(),
            losses: BTreeMap::new(),
            is_own,
        }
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
        let known = self.known.entry(site.clone()).or_default();
        known.tries.extend(tries);
        if known.tries.keys().any(|action| action.is_error()) {
            self.failed_files.insert((site.phase, subject(&site.point)));
        }
    }

    /// Returns whether faults can be injected in a phase. Until then it is only observed, so that its whole sequence is learned. A
    /// phase that is too costly for that only needs its points to be told from those of a restart.
    pub fn is_ready(&self, phase: Phase) -> bool {
        let knows_restarts = self.has_seen(Phase::Steady) && self.has_seen(Phase::Recovery);
        self.has_seen(phase) || phase.is_resumable() && knows_restarts
    }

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
            // A compaction commits with the same request as a write, but other code deals with its failure.
            Phase::Maintenance if point.request().is_some() => (phase, role),
            Phase::Maintenance | Phase::Shutdown if is_steady => (Phase::Steady, role),
            // As at the first start of the cluster, the creation of a data directory counts as installation.
            Phase::Join if !is_steady && self.is_known_in(Phase::Start, point) => {
                (Phase::Start, Role::Server)
            }
            Phase::CatchUp | Phase::Join | Phase::Truncation
                if !is_steady && self.is_part_of_restart(point) =>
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
            point.operation().starts_with("sync")
                || self.site(phase, role, point).phase == Phase::Steady
        };
        if phase == Phase::Maintenance && passed.iter().all(is_no_change) {
            return;
        }
        let mut position = None;
        // A site that the first pass through its phase lacked is rare, and not worth waiting for.
        let is_late = !phase.is_resumable()
            && (self.in_phase(phase)).any(|(site, known)| site.role == role && known.passes > 0);
        for (point, count) in passed {
            let site = self.site(phase, role, point);
            let is_new = !self.known.contains_key(&site);
            if site.phase != phase || is_new && self.is_full(phase, role) {
                continue;
            }
            if is_new {
                let at = position.map_or(self.order.len(), |position| position + 1);
                self.order.insert(at, site.clone());
            }
            position = self.order.iter().position(|other| *other == site);
            let known = self.known.entry(site).or_default();
            if is_new && is_late {
                known.is_late = true;
                known.misses += 1;
            }
            known.passes += count;
            known.max_passes = known.max_passes.max(*count);
        }
    }

    pub fn passed_once(&self) -> Vec<Point> {
        let mut passes = BTreeMap::<&Point, u64>::new();
        for (site, known) in self
            .known
            .iter()
            .filter(|(site, _)| site.phase != Phase::Start)
        {
            *passes.entry(&site.point).or_default() += known.passes;
        }
        passes.retain(|_, count| *count == 1);
        passes.into_keys().cloned().collect()
    }

    pub fn record_try(&mut self, site: &Site, action: Action) {
        let is_first_error = action.is_error() && self.lacks_error(site);
        let Some(known) = self.known.get_mut(site) else {
            return;
        };
        *known.tries.entry(action).or_default() += 1;
        if is_first_error {
            self.failed_files.insert((site.phase, subject(&site.point)));
        }
    }

    pub fn retract_try(&mut self, site: &Site, action: Action) {
        let known = self.known.get_mut(site);
        if let Some(tries) = known.and_then(|known| known.tries.get_mut(&action)) {
            *tries = tries.saturating_sub(1);
        }
    }

    /// Returns whether a kind of file has had no error, and should get it at this site. A file that is synced gets it there:
    /// by then, the server has done the most work that it must undo.
    fn lacks_error(&self, site: &Site) -> bool {
        let file = subject(&site.point);
        let is_better = |sync: Point| sync != site.point && self.is_known_in(site.phase, &sync);
        site.point.is_at_file()
            && !self.failed_files.contains(&(site.phase, file.clone()))
            && !self
                .avoided
                .has_injection(Action::IoError, site.phase, &site.point)
            && !format!("before sync {file}").parse().is_ok_and(is_better)
    }

    /// Returns whether any of these unsynced files has triggered few power losses, and increments their counts. Many such
    /// files, like pid files, do not matter.
    pub fn is_worth_losing(&mut self, paths: impl Iterator<Item = String>) -> bool {
        let mut is_worth_it = false;
        let names = paths.filter_map(|path| format!("after write {path}").parse().ok());
        for point in BTreeSet::<Point>::from_iter(names) {
            if self.losses.len() < MAX_SITES {
                let losses = self.losses.entry(point).or_default();
                is_worth_it |= *losses < MAX_ATTEMPTS;
                *losses += 1;
            }
        }
        is_worth_it
    }

    /// Returns all sites in their order. The first start of a cluster includes some ordinary writes, whose points are left to
    /// the steady phase. Likewise, a point may have been seen before the phase that it belongs to.
    pub fn in_order(&self) -> Vec<Site> {
        let is_misplaced = |site: &Site| match site.phase {
            Phase::Start => self.is_known_in(Phase::Steady, &site.point),
            phase => {
                let is_own_phase = self.site(phase, site.role, &site.point).phase == phase;
                !is_own_phase && self.known[site].tries.is_empty()
            }
        };
        Vec::from_iter(
            self.order
                .iter()
                .filter(|site| !is_misplaced(site))
                .cloned(),
        )
    }

    pub fn coverage(&self) -> (usize, usize) {
        let sites = || (self.known.iter()).filter(|(site, _)| site.phase != Phase::Start);
        let tried = sites().filter(|(_, known)| !known.tries.is_empty());
        (tried.count(), sites().count())
    }

    fn in_phase(&self, phase: Phase) -> impl Iterator<Item = (&Site, &SiteStats)> {
        (self.known.iter()).filter(move |(site, _)| site.phase == phase)
    }

    fn is_full(&self, phase: Phase, role: Role) -> bool {
        let sites = self.in_phase(phase).filter(|(site, _)| site.role == role);
        sites.count() >= MAX_SITES
    }

    /// Returns whether an ordinary restart passes a point. A restart that happens to receive a snapshot also passes the points
    /// of that transfer, but those belong to the catch-ups, where they can be reached again.
    fn is_part_of_restart(&self, point: &Point) -> bool {
        let site = Site {
            phase: Phase::Recovery,
            role: Role::Server,
            point: point.clone(),
        };
        self.known.get(&site).is_some_and(|known| !known.is_late)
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
