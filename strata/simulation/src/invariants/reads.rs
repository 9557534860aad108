//! A linearizable read reflects every entry that was committed when the read arrived (Raft thesis, 6.4).
//!
//! The clients' history shows a stale read only if one of the missed entries wrote the key that was read.

use super::Violation;
use std::collections::BTreeMap;
use strata::api::{KvOp, Request};
use strata::replica::Ticket;
use strata::types::{Index, ServerId};

/// The highest commit index of any server at the arrival of each pending read.
#[derive(Default)]
pub struct Reads(BTreeMap<Ticket, Index>);

impl Reads {
    pub fn record(&mut self, ticket: Ticket, request: &Request, commit: Index) {
        if !request.stale && matches!(request.op, KvOp::Get { .. } | KvOp::Scan(_)) {
            self.0.insert(ticket, commit);
        }
    }

    /// Checks a response that was served from the state at index `served`, or that is an error.
    pub fn check(
        &mut self,
        id: ServerId,
        ticket: Ticket,
        served: Option<Index>,
    ) -> Result<(), Violation> {
        match (self.0.remove(&ticket), served) {
            (Some(commit), Some(served)) if served < commit => Err(Violation(format!(
                "{id} served a read at index {served}, although entry {commit} was committed before the read arrived"
            ))),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_read_that_allows_it_may_be_stale() {
        let holds = |stale, served| {
            let request = Request {
                op: KvOp::Get { key: "k".into() },
                session: None,
                stale,
                timeout_ms: None,
            };
            let mut reads = Reads::default();
            reads.record(1, &request, 7);
            reads.check(ServerId(1), 1, served).is_ok()
        };
        assert!(holds(false, Some(7)) && holds(false, None) && holds(true, Some(6)));
        assert!(!holds(false, Some(6)));
    }
}
