//! Continuous transfers between shards. The balances plus the amounts in flight must always add up to the initial
//! total.

use super::invariants::Violation;
use std::collections::BTreeMap;
use strata::api::{ApiError, ApiResponse, KvOp};
use strata::machine::{Machine, Message};
use strata::replica::Ticket;
use strata::types::ShardId;

/// The first ticket of cross-shard requests. Client tickets are lower.
pub const TICKETS: Ticket = 1 << 62;
/// The start of the ticket range for admin requests.
pub const ADMIN_TICKETS: Ticket = 1 << 63;
const KEY: &str = "purse";
const BALANCE: i64 = 1_000;

/// The cross-shard workload, which transfers amounts between one account in each shard.
pub struct CrossShardTransfers {
    /// Whether each shard's account is known to exist.
    open: Vec<bool>,
    opening: BTreeMap<Ticket, ShardId>,
    requested: u64,
    pub moved: u64,
}

impl CrossShardTransfers {
    pub fn new(shards: u16) -> Self {
        Self {
            open: vec![false; shards.into()],
            opening: BTreeMap::new(),
            requested: 0,
            moved: 0,
        }
    }

    /// Returns the next request and its shard. Transfers begin only when all accounts are open.
    pub fn next_request(&mut self, draw: &mut dyn FnMut(u64) -> u64) -> (Ticket, ShardId, KvOp) {
        self.requested += 1;
        let ticket = TICKETS + self.requested;
        if let Some(closed) = self.open.iter().position(|open| !open) {
            let shard = ShardId(closed as u16);
            self.opening.insert(ticket, shard);
            let open = KvOp::Cas {
                key: KEY.into(),
                from: None,
                to: BALANCE.to_string(),
            };
            return (ticket, shard, open);
        }
        let shards = self.open.len() as u64;
        let from = draw(shards);
        let to = (from + 1 + draw(shards - 1)) % shards;
        let transfer = KvOp::Transfer {
            from: KEY.into(),
            to: KEY.into(),
            amount: 1 + draw(30) as i64,
            shard: ShardId(to as u16),
        };
        (ticket, ShardId(from as u16), transfer)
    }

    pub fn on_response(&mut self, ticket: Ticket, result: &Result<ApiResponse, ApiError>) {
        match self.opening.remove(&ticket) {
            None => self.moved += u64::from(result.is_ok()),
            Some(shard) => {
                let exists = match result {
                    Ok(_) => true,
                    Err(error) => error.code == "cas-mismatch",
                };
                self.open[shard.index()] |= exists;
            }
        }
    }

    /// Checks the total, given the state of each shard at the end or at a global snapshot.
    pub fn check(machines: &[&Machine]) -> Result<(), Violation> {
        let balances = machines.iter().filter_map(|machine| {
            let balance = machine.get(KEY)?;
            Some(balance.parse().unwrap_or(i64::MIN / 1_000))
        });
        let balances: Vec<i64> = balances.collect();
        let in_flight: i64 = (0..)
            .zip(machines)
            .map(|(shard, sender)| {
                let channels = sender.outbox().map(|(to, first, last)| {
                    let last_received = machines[to.index()].taken_from(ShardId(shard));
                    let from = first.max(last_received + 1);
                    let count = (last + 1).saturating_sub(from) as usize;
                    let messages = sender.messages(to, from, count).into_iter();
                    messages
                        .map(|Message::Credit { amount, .. }| amount)
                        .sum::<i64>()
                });
                channels.sum::<i64>()
            })
            .sum();
        let (total, expected) = (
            balances.iter().sum::<i64>() + in_flight,
            balances.len() as i64 * BALANCE,
        );
        if total == expected {
            Ok(())
        } else {
            Err(Violation(format!(
                "the shards' accounts hold {balances:?} and {in_flight} is in flight between them, but the total should be {expected}"
            )))
        }
    }
}
