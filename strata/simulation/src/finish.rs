//! The end of a run: all faults are healed, the cluster must make progress, and its final state is checked.

use super::cross_shard::CrossShardTransfers;
use super::invariants::Violation;
use super::load::Load;
use super::world::World;
use std::collections::BTreeSet;
use strata::replica::Input;
use strata::types::ShardId;

/// Number of requests that must be acknowledged after all faults are healed.
const MIN_ACKNOWLEDGED: u64 = 20;
/// Long enough for pending writes to commit, or for a checkpoint to be written.
const IDLE_MS: u64 = 150;

impl World {
    pub(super) fn finish(&mut self) -> Result<(), Violation> {
        if self.swarm.idle_recovery {
            self.recover_while_idle()?;
        }
        self.heal()?;
        let target = self.load.acknowledged() + MIN_ACKNOWLEDGED;
        let progress = self.settle("no progress after all faults were healed", |load| {
            load.acknowledged() >= target
        });
        self.report.acknowledged = self.load.acknowledged();
        progress?;
        self.load.wind_up();
        self.settle("the final requests did not complete", |load| load.is_done())?;
        self.report.acknowledged = self.load.acknowledged();
        self.clients_stopped = true;
        let end = self.now_ms + self.options.heal_ms;
        self.until(end, |world| world.is_archived() && world.agree())?;
        if !self.is_archived() {
            let described = self.describe();
            let archives = (0..self.options.shards).map(|shard| {
                let replica = self.leading(ShardId(shard))?;
                Some((replica.raft().id(), replica.status().archive))
            });
            let archives: Vec<_> = archives.collect();
            return Err(Violation(format!(
                "the archive did not catch up: {archives:?}; {described}"
            )));
        }
        self.check_archived_state()?;
        self.check_end()
    }

    /// Stops the clients and checkpoints every server before healing. Lagging followers must then catch up although no new
    /// entry prompts the leader, whose log may be empty.
    fn recover_while_idle(&mut self) -> Result<(), Violation> {
        self.report.coverage.count("idle-recovery");
        self.clients_stopped = true;
        self.until(self.now_ms + IDLE_MS, |_| false)?;
        for id in self.ids() {
            self.schedule_input(0, id, ShardId::default(), Input::Checkpoint);
        }
        self.until(self.now_ms + IDLE_MS, |_| false)?;
        self.heal()?;
        self.settle("the servers of an idle cluster did not catch up", |_| true)?;
        self.clients_stopped = false;
        Ok(())
    }

    /// Runs until the clients satisfy `condition` and the servers agree. On a timeout, reports `timeout_message` as a
    /// violation.
    fn settle(
        &mut self,
        timeout_message: &str,
        condition: impl Fn(&dyn Load) -> bool,
    ) -> Result<(), Violation> {
        let settled = |world: &Self| condition(world.load.as_ref()) && world.agree();
        self.until(self.now_ms + self.options.heal_ms, settled)?;
        if settled(self) {
            Ok(())
        } else {
            Err(Violation(format!("{timeout_message}: {}", self.describe())))
        }
    }

    fn check_end(&mut self) -> Result<(), Violation> {
        for host in self.hosts.values() {
            host.count_resent(&mut self.report.coverage);
        }
        let members = self.membership().unwrap_or_default().all_servers();
        let mut states = Vec::new();
        for shard in 0..usize::from(self.options.shards) {
            let machines: Vec<_> = self
                .hosts
                .iter()
                .filter(|(id, _)| members.contains(id))
                .filter_map(|(_, host)| host.replicas.get(shard))
                .map(|replica| replica.machine())
                .collect();
            if machines.windows(2).any(|pair| pair[0] != pair[1]) {
                return Err(Violation(
                    "servers that applied the same entries hold different states".into(),
                ));
            }
            let Some(machine) = machines.first() else {
                return Err(Violation("no server holds the state".into()));
            };
            states.push(*machine);
        }
        CrossShardTransfers::check(&states)?;
        self.report
            .coverage
            .add_to("between-shards", self.cross_shard.moved);
        let verdict = self.load.judge(states[0]);
        self.report.undecided = verdict.is_none();
        verdict.unwrap_or(Ok(()))
    }

    pub(super) fn heal(&mut self) -> Result<(), Violation> {
        self.remount()?;
        self.network.healed = true;
        self.network.reconnect();
        for id in self.ids() {
            let host = self.host(id);
            host.fail_disk(None);
            host.paused_until = 0;
            if !host.is_running() {
                self.start(id)?;
            }
        }
        Ok(())
    }

    /// Returns whether all members are running and have the same applied index.
    pub(super) fn agree(&self) -> bool {
        let Some(members) = self.membership() else {
            return false;
        };
        (0..usize::from(self.options.shards)).all(|shard| {
            let applied: BTreeSet<Option<u64>> = members
                .all_servers()
                .iter()
                .map(|id| {
                    let replica = self.hosts.get(id)?.replicas.get(shard)?;
                    Some(replica.machine().applied())
                })
                .collect();
            applied.len() == 1 && !applied.contains(&None)
        })
    }

    /// Describes the state of every server, for violation messages.
    pub(super) fn describe(&self) -> String {
        let hosts = self.hosts.iter().map(|(id, host)| match host.replica() {
            None => format!("{id} is down"),
            Some(replica) => {
                let status = replica.status();
                format!(
                    "{id} {} in term {}, log {}..={}, commit {}, applied {}, voters {:?}, replication {:?}{}",
                    status.role,
                    status.term,
                    status.first_index,
                    status.last_index,
                    status.commit,
                    status.applied,
                    status.members.voters,
                    replica.raft().flows(),
                    status.abstains.map_or(String::new(), |why| format!(" ({why})"))
                )
            }
        });
        hosts.collect::<Vec<_>>().join("; ")
    }
}
