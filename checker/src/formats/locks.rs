//! Parses lock results that are maps, as in Jepsen's Hazelcast tests: `{:client "c1", :fence 8, :uid "a1"}`.

use super::datum::Datum;
use crate::{History, Op, ProcessId, Ret, Value};
use rustc_hash::FxHashMap;

const TOKEN_FIELDS: [&str; 4] = ["fence", "token", "fencing-token", "fencing_token"];
const OWNER_FIELDS: [&str; 2] = ["client", "owner"];

/// Returns the result of a successful acquire.
pub fn acquired(result: Datum<'_>) -> Ret {
    match (result, result.get("fence")) {
        // Hazelcast's fence 0 means that there is none.
        (Datum::Nil, _) | (_, Some(Datum::Int(0))) => Ret::Done,
        _ => {
            let token = TOKEN_FIELDS.iter().find_map(|field| result.get(field));
            Ret::Value(token.unwrap_or(result).to_value())
        }
    }
}

/// The lock owners reported in completions.
#[derive(Default)]
pub struct Owners {
    /// The owner of each operation, by the position of its invocation.
    by_operation: FxHashMap<usize, Value>,
    by_process: FxHashMap<ProcessId, Value>,
}

impl Owners {
    pub fn record(&mut self, process: ProcessId, invoked_at: usize, result: Datum<'_>) {
        if let Some(owner) = OWNER_FIELDS.iter().find_map(|field| result.get(field)) {
            self.by_operation.insert(invoked_at, owner.to_value());
            self.by_process.insert(process, owner.to_value());
        }
    }

    /// Assigns an owner to each lock operation. If one that may have taken effect has no known owner, all owners become
    /// nil and a warning is returned.
    pub fn settle(&self, history: &mut History) -> Option<String> {
        if self.by_operation.is_empty() {
            return None;
        }
        let mut owners = Vec::new();
        let mut first_without_owner = None;
        for operation in history.operations().ok()? {
            if !matches!(operation.op(), Op::Acquire { .. } | Op::Release { .. }) {
                continue;
            }
            let owner = self.by_operation.get(&operation.invoked_at);
            let owner = owner.or_else(|| self.by_process.get(&operation.invocation.process));
            let has_failed = operation.failure().is_some();
            if owner.is_none() && !has_failed {
                first_without_owner.get_or_insert(operation.invocation.index);
            }
            owners.push((operation.invoked_at, owner));
            owners.extend(operation.completed_at.map(|at| (at, owner)));
        }
        for (at, client) in owners {
            if let Op::Acquire { owner, .. } | Op::Release { owner, .. } =
                &mut history.events[at].op
            {
                *owner = client
                    .filter(|_| first_without_owner.is_none())
                    .cloned()
                    .unwrap_or(Value::Nil);
            }
        }
        first_without_owner.map(|index| format!("the client of the lock operation at index {index} is not known, so owners are not compared"))
    }
}
