//! Becoming a leader, and knowing when one no longer is (Raft, sections 5.2 and 5.4.1; thesis 6.2, 9.6).

use super::{ChangeOutcome, Impossible, Message, Progress, Raft, Role, lease, read};
use crate::bugs::{Bug, planted};
use crate::types::{EntryKind, Membership, ServerId, Term};
use std::sync::Arc;

impl Raft {
    pub(super) fn tick_election(&mut self) -> Result<(), Impossible> {
        self.ticks_since_election += 1;
        self.tick_suspicion();
        // Who decides alone need not wait for others to fall silent, but for the lease that the last leader may hold:
        // it may have led more members than are left.
        let alone = self.members().has_quorum(|id| id == self.config.id);
        let waits = self.ticks_since_election < self.waits_for() && !alone;
        if waits || self.is_bound_by_lease() || self.receiving.installing.is_some() {
            return Ok(());
        }
        if !self.configs.may_stand(self.config.id, self.log.commit) {
            // It stands for nothing, but says that it hears nobody.
            self.become_follower(None);
            return Ok(());
        }
        // Ask first whether an election could be won: a server that was away must not depose a leader
        // merely by its higher term.
        match self.role == Role::PreCandidate && self.is_in_a_hurry() {
            // Asked again so soon, who agreed a moment ago still does.
            true => self.votes.retain(|_, granted| *granted),
            false => self.votes.clear(),
        }
        self.leader = None;
        self.role = Role::PreCandidate;
        self.ask_for_votes(true, false)
    }

    /// Asks those who vote in the membership that holds here. Whether they think so too does not matter: a learner
    /// may have been promoted without having heard of it.
    fn ask_for_votes(&mut self, pre: bool, transfer: bool) -> Result<(), Impossible> {
        self.reset_wait();
        if !pre {
            self.votes.clear();
        }
        // Who has ended will hardly answer.
        let ended = self.leaderless.and_then(|leaderless| leaderless.ended);
        self.votes.extend(ended.map(|ended| (ended, false)));
        let term = if pre { self.term + 1 } else { self.term };
        let (last_index, last_term) = (self.log.last(), self.log.last_term());
        for peer in self.peers() {
            if !self.members().is_voter(peer) {
                continue;
            }
            let message = Message::VoteRequest {
                term,
                pre,
                transfer,
                last_index,
                last_term,
            };
            if pre {
                self.send(peer, message);
            } else {
                // The own vote must be durable before anybody is asked for theirs.
                self.promise(peer, message);
            }
        }
        let own = Message::VoteReply {
            term,
            pre,
            granted: true,
        };
        if pre {
            self.receive_vote_reply(self.config.id, term, true, true)
        } else {
            self.promise(self.config.id, own);
            Ok(())
        }
    }

    pub(super) fn become_candidate(&mut self, transfer: bool) -> Result<(), Impossible> {
        self.set_term(self.term + 1);
        self.vote = Some(self.config.id);
        self.role = Role::Candidate;
        self.ask_for_votes(false, transfer)
    }

    fn become_leader(&mut self) -> Result<(), Impossible> {
        self.role = Role::Leader;
        self.leader = Some(self.config.id);
        self.leaderless = None;
        self.ticks_since_election = 0;
        self.ticks_since_heartbeat = 0;
        self.reads = read::Reads::default();
        self.stop_receiving();
        self.lease = lease::Lease::default();
        self.transferred_to(self.config.id);
        let next = self.log.last() + 1;
        self.progress = self
            .peers()
            .map(|peer| (peer, Progress::new(next)))
            .collect();
        // Entries of earlier terms commit only together with one of this term (Raft, 5.4.2). The very first entry of
        // a cluster is its membership, so that no server's configuration matters after that. A cluster that has no name
        // yet gets one: the same members once more, with it.
        let unnamed = self.members().cluster.is_none() && self.config.cluster.is_some();
        if self.log.last() == 0 || unnamed {
            let members = Membership {
                cluster: self.members().cluster.or(self.config.cluster),
                ..self.members().clone()
            };
            self.append_as_leader(EntryKind::Config, members.encode())?;
        } else {
            self.append_as_leader(EntryKind::Noop, Arc::from([]))?;
        }
        Ok(())
    }

    /// Goes back to following, in this term, whoever leads it.
    pub(super) fn become_follower(&mut self, leader: Option<ServerId>) {
        self.end_change(ChangeOutcome::LeadershipLost);
        self.role = Role::Follower;
        self.leader = leader;
        self.asked_early = None;
        self.silences.forget();
        if leader.is_some() {
            self.leaderless = None;
        }
        self.progress.clear();
        self.reads = read::Reads::default();
        self.reset_wait();
    }

    /// A message that only a leader of this term sends.
    pub(super) fn follow(&mut self, leader: ServerId) -> Result<(), Impossible> {
        if self.role == Role::Leader {
            return Err(Impossible(format!("{leader} leads term {} too", self.term)));
        }
        if self.role != Role::Follower || self.leader != Some(leader) {
            self.become_follower(Some(leader));
            self.transferred_to(leader);
        }
        self.ticks_since_election = 0;
        self.silences.heard();
        self.ticks_since_heard = 0;
        self.has_heard = true;
        Ok(())
    }

    fn set_term(&mut self, term: Term) {
        self.term = term;
        self.vote = None;
        self.leader = None;
        self.hard_state_changed = true;
    }

    /// The term rule; false if the message is not for this term.
    pub(super) fn accept_term(&mut self, from: ServerId, term: Term, message: &Message) -> bool {
        if term > self.term {
            match message {
                // Somebody who has a leader that it hears does not help to depose it.
                Message::VoteRequest {
                    transfer: false,
                    pre,
                    ..
                } if self.hears_leader() => {
                    // It may know already that the leader has ended, and this server learn it next.
                    self.asked_early = pre.then(|| (from, message.clone()));
                    return false;
                }
                // These speak of a term that nobody has yet.
                Message::VoteRequest { pre: true, .. }
                | Message::VoteReply {
                    pre: true,
                    granted: true,
                    ..
                } => {}
                message if message.claims_to_lead() => {
                    self.set_term(term);
                    self.become_follower(Some(from));
                    self.transferred_to(from);
                }
                _ => {
                    self.set_term(term);
                    self.become_follower(None);
                }
            }
            return true;
        }
        if term < self.term {
            match message {
                // A leader of an earlier term, or a server that asks for votes in one, learns of this one.
                message if message.claims_to_lead() => {
                    let (term, round) = (self.term, 0);
                    let reply = Message::HeartbeatReply { term, round };
                    self.send(from, reply);
                }
                Message::VoteRequest { pre, .. } => {
                    let reply = Message::VoteReply {
                        term: self.term,
                        pre: *pre,
                        granted: false,
                    };
                    self.send(from, reply);
                }
                _ => {}
            }
            return false;
        }
        true
    }

    fn hears_leader(&self) -> bool {
        match self.role {
            Role::Leader => true,
            _ => {
                let heard = self.ticks_since_election < self.patience();
                (self.leader.is_some() && heard) || self.is_bound_by_lease()
            }
        }
    }

    /// Anybody is answered, also one that does not belong here: it knows by which membership it counts.
    pub(super) fn receive_vote_request(&mut self, from: ServerId, request: &Message) {
        let &Message::VoteRequest {
            term,
            pre,
            transfer,
            last_index,
            last_term,
        } = request
        else {
            return;
        };
        let last = (last_term, last_index);
        let up_to_date =
            planted(Bug::VoteForShorterLog) || last >= (self.log.last_term(), self.log.last());
        if pre {
            let granted = term > self.term && up_to_date && !self.hears_leader();
            let term = if granted { term } else { self.term };
            self.send(from, Message::VoteReply { term, pre, granted });
            return;
        }
        let bound = !transfer && self.is_bound_by_lease();
        let in_haste = planted(Bug::SecondVoteInHaste) && self.leaderless.is_some();
        let unbound = in_haste || self.vote.is_none_or(|vote| vote == from);
        let free = unbound && self.leader.is_none() && !bound;
        let granted = free && up_to_date;
        if granted {
            self.vote = Some(from);
            self.hard_state_changed = true;
            // Whoever asked has its time to win.
            self.ticks_since_election = 0;
            let hurried = self.is_in_a_hurry();
            self.leaderless = None;
            if hurried {
                self.reset_wait();
            }
        }
        let reply = Message::VoteReply { term, pre, granted };
        if planted(Bug::VoteNotStored) {
            self.hard_state_changed = false;
            self.send(from, reply);
            return;
        }
        self.promise(from, reply);
    }

    pub(super) fn receive_vote_reply(
        &mut self,
        from: ServerId,
        term: Term,
        pre: bool,
        granted: bool,
    ) -> Result<(), Impossible> {
        let (role, asked) = if pre {
            (Role::PreCandidate, self.term + 1)
        } else {
            (Role::Candidate, self.term)
        };
        if self.role != role || (granted && term != asked) {
            return Ok(());
        }
        self.votes.insert(from, granted);
        let said = |id, what| self.votes.get(&id) == Some(&what);
        let won = self.members().has_quorum(|id| said(id, true));
        let lost = !self.members().has_quorum(|id| !said(id, false));
        if won && pre {
            self.become_candidate(false)
        } else if won {
            self.become_leader()
        } else {
            if lost {
                self.become_follower(None);
            }
            Ok(())
        }
    }

    /// Whether this leader and the followers of which this holds are a majority.
    pub(super) fn has_quorum_with(&self, holds: impl Fn(&Progress) -> bool) -> bool {
        self.members()
            .has_quorum(|id| id == self.config.id || self.progress.get(&id).is_some_and(&holds))
    }

    /// A leader that a majority does not answer steps down: its clients must not wait for it, and its
    /// term ends where another's can begin.
    pub(super) fn check_quorum(&mut self) {
        let answered = self.has_quorum_with(|follower| follower.active);
        for follower in self.progress.values_mut() {
            follower.was_active = std::mem::take(&mut follower.active);
        }
        if !answered {
            self.lost_majority();
        }
    }
}
