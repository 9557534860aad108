//! Tries what a description declares about its storage: a batch, the sync and the integrity check.

use super::{KEY_OFFSET, Trial, compare};
use checker::{Key, Mop, Op};
use systems::Client;
use systems::durability::{Integrity, LossCause};
use testbed::NodeId;
use workloads::keys::BATCHES;

impl Trial {
    pub(super) async fn try_storage(&mut self, node: &NodeId, client: &mut dyn Client) {
        let system = self.system.clone();
        let Some(storage) = system.storage() else {
            return;
        };
        let keys = [0, 1].map(|side| Key::Int(BATCHES + KEY_OFFSET + side));
        let batch = Op::Txn {
            ops: keys.clone().map(|key| Mop::Append { key, value: 7 }).into(),
        };
        let ops = Vec::from_iter([batch].into_iter().chain(keys.map(|key| Op::List { key })));
        if ops.iter().all(|op| system.supports(op)) {
            for op in &ops {
                let (outcome, lines) = client.trace(op, self.deadline()).await;
                let mismatch = compare(op, &outcome, &self.store.apply(op));
                self.report.operation(op, &outcome, &lines, mismatch);
            }
        }
        for loss in storage.permitted_losses() {
            self.report.step(
                "durability",
                &format!("with these settings, the store may lose {loss}"),
            );
        }
        if storage.can_sync() {
            self.conclude(
                "sync",
                storage.sync().await.err().map(|error| error.to_string()),
            );
        }
        if storage.has_integrity_check() {
            let problem = match storage.check_integrity(node).await {
                Ok(Integrity::Damaged(output)) => {
                    Some(format!("it reports damage in a new store: {output}"))
                }
                other => other.err().map(|error| error.to_string()),
            };
            self.conclude("integrity", problem);
        }
    }

    /// Remarks on servers that keep nothing in `{data}`, such as those that write to their working directory.
    pub(super) async fn note_empty_data_directories(&mut self) {
        if self.may_be_in_memory || self.system.bucket().is_some() {
            return;
        }
        for node in self.environment.nodes() {
            let bytes = node.bytes(&systems::data_dir(node.as_ref())).await;
            if !matches!(bytes, Ok(0)) {
                return;
            }
        }
        let note = "no server has written to `{data}`, so power losses and disk faults would miss the store's files. If the store has \
                    no option for its data directory, begin `start` with `env, -C, \"{data}\"`";
        self.report.step("data", note);
    }

    /// Returns whether the last writes need not survive the restart of the trial.
    pub(super) fn may_lose_at_kill(&self) -> bool {
        if self.may_be_in_memory {
            return true;
        }
        let storage = self.system.storage().filter(|storage| !storage.can_sync());
        storage.is_some_and(|storage| {
            storage
                .permitted_losses()
                .iter()
                .any(|loss| loss.covers(LossCause::Kill))
        })
    }

    pub(super) fn conclude(&mut self, step: &str, problem: Option<String>) {
        self.report.passed &= problem.is_none();
        let result = problem.map_or("ok".to_owned(), |problem| format!("WRONG: {problem}"));
        self.report.step(step, &format!("{step}: {result}"));
    }
}
