//! The state machine: keys and values in memory, and their newest snapshot on disk.

use crate::{Types, disk};
use futures_util::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::{LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf};
use openraft::{EntryPayload, RaftSnapshotBuilder, Snapshot, StoredMembership};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::Result;
use std::sync::Arc;

/// Maps keys to lists. A register is a list of one value.
pub type Values = BTreeMap<String, Vec<String>>;

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct State {
    pub meta: SnapshotMetaOf<Types>,
    pub values: Values,
}

impl State {
    /// Executes `OPERATION/KEY/OLD`, followed by a line with the value. Returns `None` if the request is refused.
    pub fn execute(&mut self, request: &str) -> Option<Value> {
        let (path, value) = request.split_once('\n')?;
        let mut path = path.split('/');
        let (operation, key) = (path.next()?, path.next()?.to_owned());
        let current = self.values.get(&key).map_or(&[][..], Vec::as_slice);
        match operation {
            "read" | "own-read" => return Some(json!(current.first())),
            "list" | "own-list" => return Some(json!(current)),
            "append" => self.values.entry(key).or_default().push(value.into()),
            "cas" if current != [path.next()?] => return None,
            "cas" | "write" => drop(self.values.insert(key, vec![value.into()])),
            "delete" => drop(self.values.remove(&key)),
            _ => return None,
        }
        Some(Value::Null)
    }

    pub fn digest(&self) -> Value {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(&self.values);
        format!("{} keys, hash {hash:x}", self.values.len()).into()
    }

    pub fn into_snapshot(self) -> SnapshotOf<Types, Values> {
        Snapshot {
            meta: self.meta,
            snapshot: self.values,
        }
    }
}

#[derive(Clone)]
pub struct Machine {
    pub state: Arc<Mutex<State>>,
    saved: Arc<Mutex<Option<State>>>,
}

impl Machine {
    /// Starts empty, because openraft installs the saved snapshot.
    pub fn open() -> Result<Self> {
        Ok(Self {
            state: Arc::default(),
            saved: Arc::new(Mutex::new(disk::read("snapshot")?.pop())),
        })
    }

    /// Saves a snapshot, unless a newer one was installed while it was built.
    fn save(&self, state: &State, reason: &str) {
        let mut saved = self.saved.lock();
        if saved
            .as_ref()
            .is_none_or(|saved| saved.meta.last_log_id < state.meta.last_log_id)
        {
            disk::replace("snapshot", reason, &[state]);
            *saved = Some(state.clone());
        }
    }
}

pub struct Builder(Machine, State);

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = Values;

    async fn build_snapshot(&mut self) -> Result<SnapshotOf<Types, Values>> {
        let Self(machine, state) = self;
        machine.save(state, "build");
        Ok(state.clone().into_snapshot())
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = Values;
    type SnapshotBuilder = Builder;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let meta = self.state.lock().meta.clone();
        Ok((meta.last_log_id, meta.last_membership))
    }

    async fn apply<S: Stream<Item = Result<EntryResponder<Types>>> + Unpin + Send>(
        &mut self,
        mut entries: S,
    ) -> Result<()> {
        while let Some((entry, responder)) = entries.next().await.transpose()? {
            let mut state = self.state.lock();
            state.meta.last_log_id = Some(entry.log_id);
            let mut response = None;
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(request) => response = state.execute(&request),
                EntryPayload::Membership(members) => {
                    state.meta.last_membership = StoredMembership::new(Some(entry.log_id), members)
                }
            }
            if let Some(responder) = responder {
                responder.send(response);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder(self.clone(), self.state.lock().clone())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<Types>,
        values: Values,
    ) -> Result<()> {
        let state = State {
            meta: meta.clone(),
            values,
        };
        self.save(&state, "install");
        *self.state.lock() = state;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<SnapshotOf<Types, Values>>> {
        Ok(self.saved.lock().clone().map(State::into_snapshot))
    }
}
