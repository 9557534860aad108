//! Leader election, pre-vote and check-quorum (Raft, sections 5.2 and 5.4.1; thesis 6.2, 9.6).

use super::{ChangeOutcome, InvariantViolation, Message, Progress, Raft, Role, lease, read};
use crate::bugs::Bug;
use crate::types::{EntryKind, Membership, ServerId, Term};
use std::sync::Arc;

impl Raft {
    pub(super) fn tick_election(&mut self) -> Result<(), InvariantViolation> {
        self.ticks_since_election += 1;
        self.tick_suspicion();
        // A sole voter need not wait for an election timeout. It must still wait out any lease, because the last leader
        // may have led a larger cluster.
        let is_sole_voter = self.members().has_quorum(|id| id == self.config.id);
        let timer_running = self.ticks_since_election < self.randomized_timeout() && !is_sole_voter;
        if timer_running || self.is_bound_by_lease() || self.receiving.installing.is_some() {
            return Ok(());
        }
        if self.abstains() || !self.configs.may_campaign(self.config.id, self.log.commit) {
            // This server cannot campaign, but it stops reporting a leader.
            self.become_follower(None);
            return Ok(());
        }
        // Run a pre-vote first, so that a server that was disconnected cannot depose a leader just by having a higher
        // term.
        if self.role == Role::PreCandidate && self.in_fast_failover() {
            // In a fast retry, the pre-votes granted a moment ago still count.
            self.votes.retain(|_, granted| *granted)
        } else {
            self.votes.clear()
        }
        self.leader = None;
        self.role = Role::PreCandidate;
        self.request_votes(true, false)
    }

    /// Requests votes from the voters of this server's membership. The recipients' own view does not matter: a learner
    /// may have been promoted without knowing it.
    fn request_votes(&mut self, pre: bool, transfer: bool) -> Result<(), InvariantViolation> {
        self.reset_election_timer();
        if !pre {
            self.votes.clear();
        }
        // Count a leader that is suspected to have crashed as a rejection.
        let crashed = self.leaderless.and_then(|leaderless| leaderless.crashed);
        self.votes.extend(crashed.map(|crashed| (crashed, false)));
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
                // This server's own vote must be durable before it requests others.
                self.send_when_durable(peer, message);
            }
        }
        let own_vote = Message::VoteReply {
            term,
            pre,
            granted: true,
        };
        if pre {
            self.receive_vote_reply(self.config.id, term, true, true)
        } else {
            self.send_when_durable(self.config.id, own_vote);
            Ok(())
        }
    }

    pub(super) fn become_candidate(&mut self, transfer: bool) -> Result<(), InvariantViolation> {
        self.set_term(self.term + 1);
        self.vote = Some(self.config.id);
        self.role = Role::Candidate;
        self.request_votes(false, transfer)
    }

    fn become_leader(&mut self) -> Result<(), InvariantViolation> {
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
        // Entries from earlier terms commit only together with one from this term (Raft, 5.4.2). A cluster's first
        // entry is its membership, so the servers' static configuration is irrelevant afterwards. If the cluster has no
        // ID yet, the same membership is appended again with one.
        let needs_cluster_id = self.members().cluster.is_none() && self.config.cluster.is_some();
        if self.log.last() == 0 || needs_cluster_id {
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

    /// Becomes a follower in the current term.
    pub(super) fn become_follower(&mut self, leader: Option<ServerId>) {
        self.end_change(ChangeOutcome::LeadershipLost);
        self.role = Role::Follower;
        self.leader = leader;
        self.deferred_vote_request = None;
        self.silences.forget();
        if leader.is_some() {
            self.leaderless = None;
        }
        self.progress.clear();
        self.reads = read::Reads::default();
        self.reset_election_timer();
    }

    /// Records that a message arrived from the leader of the current term.
    pub(super) fn follow(&mut self, leader: ServerId) -> Result<(), InvariantViolation> {
        if self.role == Role::Leader {
            return Err(InvariantViolation(format!(
                "{leader} is also the leader of term {}",
                self.term
            )));
        }
        if self.role != Role::Follower || self.leader != Some(leader) {
            self.become_follower(Some(leader));
            self.transferred_to(leader);
        }
        self.ticks_since_election = 0;
        self.silences.record_leader_contact();
        self.ticks_since_leader_contact = 0;
        self.has_leader_contact = true;
        Ok(())
    }

    fn set_term(&mut self, term: Term) {
        self.term = term;
        self.vote = None;
        self.leader = None;
        self.hard_state_changed = true;
    }

    /// Applies Raft's rules for terms. Returns false if the message must be ignored.
    pub(super) fn accept_term(&mut self, from: ServerId, term: Term, message: &Message) -> bool {
        if term > self.term {
            match message {
                // A server that is in contact with a leader does not help to depose it.
                Message::VoteRequest {
                    transfer: false,
                    pre,
                    ..
                } if self.has_live_leader() => {
                    // The sender may already know that the leader crashed. Keep the request in case this server finds
                    // out next.
                    self.deferred_vote_request = pre.then(|| (from, message.clone()));
                    return false;
                }
                // Pre-votes carry a term that has not started yet.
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
                // Tell a stale leader or candidate about the current term.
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

    fn has_live_leader(&self) -> bool {
        match self.role {
            Role::Leader => true,
            _ => {
                let is_recent = self.ticks_since_election < self.election_timeout();
                (self.leader.is_some() && is_recent) || self.is_bound_by_lease()
            }
        }
    }

    /// Responds to a vote request, even from a non-member: the candidate knows which membership it counts votes by.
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
        let is_as_long =
            Bug::VoteForShorterLog.is_planted() || last >= (self.log.last_term(), self.log.last());
        // The log of an abstaining server proves nothing, because it may lack entries that the server once acknowledged.
        let up_to_date = is_as_long && !self.abstains();
        if pre {
            let granted = term > self.term && up_to_date && !self.has_live_leader();
            let term = if granted { term } else { self.term };
            self.send(from, Message::VoteReply { term, pre, granted });
            return;
        }
        let lease_blocks_vote = !transfer && self.is_bound_by_lease();
        let votes_twice = Bug::SecondVoteInHaste.is_planted() && self.leaderless.is_some();
        let vote_available = votes_twice || self.vote.is_none_or(|vote| vote == from);
        let may_vote = vote_available && self.leader.is_none() && !lease_blocks_vote;
        let granted = may_vote && up_to_date;
        if granted {
            self.vote = Some(from);
            self.hard_state_changed = true;
            // Give the candidate time to win.
            self.ticks_since_election = 0;
            let was_fast_failover = self.in_fast_failover();
            self.leaderless = None;
            if was_fast_failover {
                self.reset_election_timer();
            }
        }
        let reply = Message::VoteReply { term, pre, granted };
        if Bug::VoteNotStored.is_planted() {
            self.hard_state_changed = false;
            self.send(from, reply);
            return;
        }
        self.send_when_durable(from, reply);
    }

    pub(super) fn receive_vote_reply(
        &mut self,
        from: ServerId,
        term: Term,
        pre: bool,
        granted: bool,
    ) -> Result<(), InvariantViolation> {
        let (role, requested_term) = if pre {
            (Role::PreCandidate, self.term + 1)
        } else {
            (Role::Candidate, self.term)
        };
        if self.role != role || (granted && term != requested_term) {
            return Ok(());
        }
        self.votes.insert(from, granted);
        let voted = |id, what| self.votes.get(&id) == Some(&what);
        let won = self.members().has_quorum(|id| voted(id, true));
        let lost = !self.members().has_quorum(|id| !voted(id, false));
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

    /// Returns whether this leader and the followers that satisfy `predicate` form a quorum.
    pub(super) fn has_quorum_with(&self, predicate: impl Fn(&Progress) -> bool) -> bool {
        self.members()
            .has_quorum(|id| id == self.config.id || self.progress.get(&id).is_some_and(&predicate))
    }

    /// Steps down if a majority has not responded, so that clients stop waiting for this leader and another can be
    /// elected.
    pub(super) fn check_quorum(&mut self) {
        let has_majority = self.has_quorum_with(|follower| follower.active);
        for follower in self.progress.values_mut() {
            follower.was_active = std::mem::take(&mut follower.active);
        }
        if !has_majority {
            self.lost_majority();
        }
    }
}
