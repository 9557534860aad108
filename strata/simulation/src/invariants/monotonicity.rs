//! While a server runs, its commit index and its applied index never decrease (Raft, figure 2, volatile state).

use super::Violation;
use std::collections::BTreeMap;
use strata::replica::Replica;
use strata::types::{Index, ServerId};

#[derive(Clone, Copy, Default)]
pub struct Indexes {
    commit: Index,
    /// `None` while the server waits for a snapshot to replace a corrupt state.
    applied: Option<Index>,
}

impl Indexes {
    pub fn from_replica(replica: &Replica) -> Self {
        Self {
            commit: replica.raft().commit(),
            applied: replica
                .corruption()
                .is_none()
                .then(|| replica.machine().applied()),
        }
    }
}

/// The indexes of each running server after its previous step.
#[derive(Default)]
pub struct Monotonicity(BTreeMap<ServerId, Indexes>);

impl Monotonicity {
    pub fn started(&mut self, id: ServerId) {
        self.0.remove(&id);
    }

    pub fn check(&mut self, id: ServerId, now: Indexes) -> Result<(), Violation> {
        let before = self.0.insert(id, now).unwrap_or_default();
        let check = |name, before: Index, now: Index| {
            if now < before {
                return Err(Violation(format!(
                    "the {name} index of {id} went back from {before} to {now}"
                )));
            }
            Ok(())
        };
        check("commit", before.commit, now.commit)?;
        let applied = before.applied.zip(now.applied);
        applied.map_or(Ok(()), |(before, now)| check("applied", before, now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indexes_go_back_only_at_a_restart() {
        let (id, mut indexes) = (ServerId(1), Monotonicity::default());
        let at = |commit, applied| Indexes {
            commit,
            applied: Some(applied),
        };
        assert!(indexes.check(id, at(9, 8)).is_ok());
        assert!(indexes.check(id, at(9, 7)).is_err());
        assert!(indexes.check(id, at(8, 8)).is_err());
        indexes.started(id);
        assert!(indexes.check(id, at(2, 2)).is_ok());
    }
}
