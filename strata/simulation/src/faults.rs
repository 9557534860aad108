//! Injects random faults and operator actions.

use super::World;
use super::events::Event;
use super::host::HostError;
use super::invariants::Violation;
use strata::raft::Change;
use strata::replica::{Admin, Input, Ticket};
use strata::types::{Membership, ServerId, ShardId};

impl World {
    /// Injects one random fault or operator action.
    pub(super) fn fault(&mut self) -> Result<(), Violation> {
        let ids = self.ids();
        let target = ids[self.random(ids.len() as u64) as usize];
        let leader = self.leader();
        if let Some(leader) = leader.filter(|_| self.random(4) == 0) {
            self.suspect(leader, true);
        }
        match self.random(if self.options.changes { 14 } else { 10 }) {
            0 | 1 => {
                self.report.coverage.count("crash-of-one");
                self.stop(target, true);
                self.schedule_within(20, 2_000, Event::Restart(target));
            }
            2 => {
                self.report.coverage.count("kill");
                let was_running = self.hosts[&target].is_running();
                self.stop(target, false);
                if was_running && !self.hosts[&target].is_corrupt() {
                    self.report.coverage.count("misuse");
                    self.hosts[&target].try_misuse()?;
                }
                self.schedule_within(20, 1_000, Event::Restart(target));
            }
            3 | 4 => {
                // Isolate in one direction or both, often for long enough that the others compact their logs.
                self.report.coverage.count("isolation");
                let direction = self.random(3);
                self.network
                    .isolate(target, &ids, direction != 1, direction != 2);
                // An isolated leader may keep serving its clients while a successor is elected.
                if leader == Some(target) && self.random(2) == 0 {
                    self.suspect(target, true);
                }
                self.schedule_within(50, 4_000, Event::Reconnect);
            }
            5 => {
                self.report.coverage.count("partition");
                self.network.partition(&ids, &mut self.rng);
                self.schedule_within(50, 1_500, Event::Reconnect);
            }
            6 => {
                self.report.coverage.count("crash-of-all");
                for id in ids {
                    self.stop(id, true);
                    self.schedule_within(20, 500, Event::Restart(id));
                }
            }
            7 => {
                self.report.coverage.count("pause");
                let until = self.now_ms + 20 + self.random(1_500);
                self.host(target).paused_until = until;
            }
            8 => self.fail_disk_within(target, 4, "disk-error"),
            9 => {
                self.report.coverage.count("hand-over");
                self.admin(Admin::Transfer(None))?;
            }
            _ => self.change_members(target)?,
        }
        Ok(())
    }

    /// Makes a server's disk fail at one of its next `changes` mutations, and at all later ones.
    pub(super) fn fail_disk_within(&mut self, id: ServerId, changes: u64, path: &'static str) {
        self.report.coverage.count(path);
        let after = 1 + self.random(changes);
        self.host(id).fail_disk(Some(after));
    }

    /// Requests a membership change, based on the leader's view of the membership.
    fn change_members(&mut self, target: ServerId) -> Result<(), Violation> {
        let Some(members) = self.membership().filter(|members| !members.is_joint()) else {
            return Ok(());
        };
        // Learners count as spares, because adding a learner as a voter promotes it.
        let spares: Vec<_> = self
            .ids()
            .into_iter()
            .filter(|id| !members.is_voter(*id))
            .collect();
        let spare = spares
            .get(self.random(spares.len() as u64) as usize)
            .copied();
        let change = match (spare, members.voters.contains(&target)) {
            (Some(spare), _) if members.learners.is_empty() && self.random(4) == 0 => {
                self.report.coverage.count("learner-added");
                self.maybe_wipe(spare)?;
                Change::AddLearner {
                    id: spare,
                    address: None,
                }
            }
            (Some(spare), true) if self.random(2) == 0 => {
                self.report.coverage.count("member-replaced");
                self.maybe_wipe(spare)?;
                Change::Replace {
                    remove: target,
                    add: spare,
                    address: None,
                }
            }
            (Some(spare), _) if members.voters.len() < 4 => {
                self.report.coverage.count("member-added");
                self.maybe_wipe(spare)?;
                Change::Add {
                    id: spare,
                    address: None,
                }
            }
            (_, true) if members.voters.len() > 3 => {
                self.report.coverage.count("member-removed");
                Change::Remove { id: target }
            }
            _ => return Ok(()),
        };
        self.admin(Admin::Change(change))
    }

    /// May wipe a server before it rejoins, if no replica still considers it a member.
    fn maybe_wipe(&mut self, id: ServerId) -> Result<(), Violation> {
        let is_removed = self.hosts.values().all(|host| {
            host.replica()
                .is_none_or(|replica| !replica.raft().recipients().contains(&id))
        });
        let all_up = self.hosts.values().all(|host| host.is_running());
        if is_removed && all_up && self.random(2) == 0 {
            self.report.coverage.count("member-wiped");
            self.wipe(id)?;
        }
        Ok(())
    }

    /// Sends an admin request to the leader, without waiting for the response.
    pub(super) fn admin(&mut self, request: Admin) -> Result<(), Violation> {
        let Some(leader) = self.leader() else {
            return Ok(());
        };
        let input = Input::Admin {
            ticket: self.operator_ticket(),
            request,
            timeout_ms: 5_000,
        };
        self.step(leader, ShardId::default(), input)
    }

    /// Returns a new ticket for a request whose response is ignored.
    pub(super) fn operator_ticket(&mut self) -> Ticket {
        self.admin_tickets += 1;
        u64::MAX - self.admin_tickets
    }

    /// Returns the leader's view of the membership.
    pub(super) fn membership(&self) -> Option<Membership> {
        Some(self.leading(ShardId(0))?.raft().members().clone())
    }

    /// Handles a host's error. An injected disk fault stops the server, and any other error is a violation.
    pub(super) fn stopped_by(
        &mut self,
        id: ServerId,
        error: HostError,
        power_loss: bool,
    ) -> Result<(), Violation> {
        if !error.is_disk() || self.network.healed {
            return Err(Violation(format!("{id} stopped: {error}")));
        }
        self.stop(id, power_loss);
        self.schedule_within(20, 1_000, Event::Restart(id));
        Ok(())
    }
}
