//! Loses the whole cluster and restores it from the archive repeatedly, each time by one of the procedures that
//! operators use.
//!
//! Every leader must archive, including one that joined with an empty disk. Each restore must recover all acknowledged
//! writes that were reported as archived, and everything that earlier restores recovered.

use super::host::Host;
use super::invariants::Violation;
use super::load::Load;
use super::world::World;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use strata::api::{ApiError, ApiResponse, KvOp, Request};
use strata::machine::Machine;
use strata::raft::Change;
use strata::replica::{Admin, Ticket};
use strata::types::ServerId;

/// Interval at which an operator retries a request.
const RETRY_MS: u64 = 300;
/// The server that should be the leader at the end. If a server joins without data, it is this one.
const NEWCOMER: ServerId = ServerId(3);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Procedure {
    Three,
    Five,
    /// One of three servers starts with an empty disk.
    Late,
    /// Like `Late`, but the third server first tries a data directory restored from the archive of the other two.
    ForeignLineage,
    /// One server is restored, and two are added.
    One,
    Replaced,
}

/// All restore procedures. The last two change the membership, which sharded clusters do not do here.
const PROCEDURES: [Procedure; 6] = [
    Procedure::Three,
    Procedure::Five,
    Procedure::Late,
    Procedure::ForeignLineage,
    Procedure::One,
    Procedure::Replaced,
];

/// A client that writes a new key each time, without waiting for responses.
struct Writes {
    last: Ticket,
    acknowledged: Rc<RefCell<BTreeMap<Ticket, ApiResponse>>>,
}

fn key(ticket: Ticket) -> String {
    format!("0-after-loss-{ticket}")
}

impl Load for Writes {
    fn clients(&self) -> usize {
        1
    }

    fn is_idle(&self, _client: usize) -> bool {
        true
    }

    fn ask(
        &mut self,
        _client: usize,
        servers: &[ServerId],
        _now_ms: u64,
        draw: &mut dyn FnMut(u64) -> u64,
    ) -> Option<(ServerId, Ticket, Request)> {
        self.last += 1;
        let request = Request {
            op: KvOp::Put {
                key: key(self.last),
                value: "kept".into(),
            },
            session: None,
            stale: false,
            timeout_ms: None,
        };
        Some((
            servers[draw(servers.len() as u64) as usize],
            self.last,
            request,
        ))
    }

    fn answered(&mut self, ticket: Ticket, result: Result<ApiResponse, ApiError>, _now_ms: u64) {
        // Higher tickets belong to admin requests.
        let response = result.ok().filter(|_| ticket <= self.last);
        self.acknowledged
            .borrow_mut()
            .extend(response.map(|response| (ticket, response)));
    }

    fn server_gone(&mut self, _server: ServerId, _now_ms: u64) {}

    fn acknowledged(&self) -> u64 {
        self.acknowledged.borrow().len() as u64
    }

    fn judge(&mut self, machine: &Machine) -> Option<Result<(), Violation>> {
        let acknowledged = self.acknowledged.borrow();
        let lost = acknowledged
            .keys()
            .map(|ticket| key(*ticket))
            .find(|key| machine.get(key).is_none());
        Some(lost.map_or(Ok(()), |key| {
            Err(Violation(format!(
                "{key} was archived, but is missing after a restore"
            )))
        }))
    }
}

impl World {
    pub(super) fn run_losses(&mut self) -> Result<(), Violation> {
        let acknowledged = Rc::new(RefCell::new(BTreeMap::new()));
        self.load = Box::new(Writes {
            last: 0,
            acknowledged: acknowledged.clone(),
        });
        if self.options.losses > 0 && self.options.shards > 1 {
            self.run_until_true("no snapshot of all shards is archived", None, |world| {
                world.archive.claimed_snapshot() > 0
            })?;
        }
        for round in 1..=self.options.losses {
            let procedure =
                PROCEDURES[self.random(if self.options.shards > 1 { 4 } else { 6 }) as usize];
            let outcome = self
                .restore_cluster(procedure)
                .and_then(|()| self.check_restore(&acknowledged));
            outcome.map_err(|Violation(why)| {
                Violation(format!("after loss {round} ({procedure:?}): {why}"))
            })?;
            self.report.coverage.count("all-lost");
        }
        Ok(())
    }

    /// Checks what a restore would recover if all servers were lost now.
    fn check_restore(
        &mut self,
        acknowledged: &RefCell<BTreeMap<Ticket, ApiResponse>>,
    ) -> Result<(), Violation> {
        self.check_archive()?;
        let from_archive = self.archive.restored().map_err(Violation)?;
        acknowledged
            .borrow_mut()
            .retain(|_, response| response.index <= from_archive.restored.index);
        self.load.judge(&from_archive.machines[0]).unwrap_or(Ok(()))
    }

    fn restore_cluster(&mut self, procedure: Procedure) -> Result<(), Violation> {
        let (servers, voters, restored): (u64, &[u64], &[u64]) = match procedure {
            Procedure::Three => (3, &[1, 2, 3], &[1, 2, 3]),
            Procedure::Five => (5, &[1, 2, 3, 4, 5], &[1, 2, 3, 4, 5]),
            Procedure::Late => (3, &[1, 2, 3], &[1, 2]),
            Procedure::ForeignLineage => (2, &[1, 2, 3], &[1, 2]),
            Procedure::One => (3, &[1], &[1]),
            Procedure::Replaced => (4, &[1, 2, 4], &[1, 2, 4]),
        };
        let voters: BTreeSet<ServerId> = voters.iter().copied().map(ServerId).collect();
        self.lose_everything();
        for id in 1..=servers {
            self.create_host(ServerId(id), restored.contains(&id).then_some(&voters))?;
        }
        self.archive.forget_cluster();
        // Enable faults: message loss, archive outages, and crashes during snapshot installation.
        self.network.healed = false;
        self.start_all()?;
        self.run_for(500, 1_000)?;
        self.heal()?;
        match procedure {
            Procedure::ForeignLineage => self.try_foreign_lineage(&voters)?,
            Procedure::One => {
                for id in [ServerId(2), NEWCOMER] {
                    self.add_member(id, Change::Add { id, address: None })?;
                }
            }
            Procedure::Replaced => self.add_member(
                NEWCOMER,
                Change::Replace {
                    remove: ServerId(4),
                    add: NEWCOMER,
                    address: None,
                },
            )?,
            Procedure::Three | Procedure::Five | Procedure::Late => {}
        }
        self.run_until_true("the servers did not converge", None, Self::agree)?;
        // A sharded cluster balances its leaders automatically.
        if self.options.shards == 1 {
            let transfer = Some(Admin::Transfer(Some(NEWCOMER)));
            self.run_until_true(
                "the new server did not become the leader",
                transfer,
                |world| world.leader() == Some(NEWCOMER),
            )?;
        }
        self.await_archived()?;
        self.run_for(0, 400)
    }

    /// Creates a machine whose data directory is restored for these voters, or empty if there are none.
    fn create_host(
        &mut self,
        id: ServerId,
        voters: Option<&BTreeSet<ServerId>>,
    ) -> Result<(), Violation> {
        let mut host = Host::new(
            id,
            BTreeSet::new(),
            self.random(u64::MAX),
            &self.options,
            &self.swarm,
        );
        if voters.is_some() {
            host.disk = self.archive.restore(voters.cloned()).map_err(Violation)?.0;
        }
        self.hosts.insert(id, host);
        Ok(())
    }

    /// Starts a server from a different lineage. Its log ends with a higher term, so it would win the election after
    /// the others restart.
    fn try_foreign_lineage(&mut self, voters: &BTreeSet<ServerId>) -> Result<(), Violation> {
        self.await_archived()?;
        self.foreign_server = Some(NEWCOMER);
        self.create_host(NEWCOMER, Some(voters))?;
        for id in self.ids() {
            self.stop(id, false);
            self.start(id)?;
        }
        self.run_for(500, 500)?;
        self.stop(NEWCOMER, false);
        self.host(NEWCOMER).wipe();
        self.foreign_server = None;
        self.start(NEWCOMER)
    }

    fn add_member(&mut self, id: ServerId, change: Change) -> Result<(), Violation> {
        self.run_until_true(
            "a server was not added",
            Some(Admin::Change(change)),
            |world| {
                world
                    .membership()
                    .is_some_and(|members| members.voters.contains(&id) && !members.is_joint())
            },
        )
    }

    /// Runs until more writes have been acknowledged and the leaders report them as archived.
    fn await_archived(&mut self) -> Result<(), Violation> {
        let target = self.load.acknowledged() + 5;
        self.run_until_true("no writes were acknowledged", None, |world| {
            world.load.acknowledged() >= target
        })?;
        let replicas = self.hosts.values().filter_map(Host::replica);
        let applied = replicas
            .map(|replica| replica.machine().applied())
            .fold(0, u64::max);
        let now_ms = self.now_ms;
        self.run_until_true("the writes were not archived", None, |world| {
            world.archive.claimed >= applied || world.archive.claimed_snapshot() > now_ms
        })
    }

    fn run_for(&mut self, min_ms: u64, spread_ms: u64) -> Result<(), Violation> {
        let end = self.now_ms + min_ms + self.random(spread_ms);
        self.until(end, |_| false)
    }

    /// Runs until a condition holds, repeating an admin request to the leader in the meantime.
    fn run_until_true(
        &mut self,
        timeout_message: &str,
        admin_request: Option<Admin>,
        condition: impl Fn(&Self) -> bool,
    ) -> Result<(), Violation> {
        let end = self.now_ms + self.options.heal_ms;
        while !condition(self) {
            if self.now_ms >= end {
                return Err(Violation(format!("{timeout_message}: {}", self.describe())));
            }
            if let Some(admin_request) = &admin_request {
                self.admin(admin_request.clone())?;
            }
            self.until(self.now_ms + RETRY_MS, &condition)?;
        }
        Ok(())
    }
}
