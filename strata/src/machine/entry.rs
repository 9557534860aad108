//! Applies a log entry of any kind to the state machine.

use super::{Applied, Command, Machine};
use crate::types::{EntryKind, Index, Membership};

/// Why an entry could not be applied.
#[derive(Debug, thiserror::Error)]
#[error("entry {index}: {what}")]
pub struct ReplayError {
    pub index: Index,
    pub what: String,
}

impl ReplayError {
    pub(super) fn new(index: Index, error: impl std::fmt::Display) -> Self {
        let what = error.to_string();
        Self { index, what }
    }
}

/// The result of applying an entry, for callers that respond to clients or notify other components.
#[derive(Debug)]
pub enum EntryOutcome {
    Nothing,
    /// The membership changed.
    Members,
    Command(Command, Applied),
}

impl Machine {
    /// Applies the next entry of the log.
    pub fn apply_entry(
        &mut self,
        index: Index,
        kind: EntryKind,
        data: &[u8],
    ) -> Result<EntryOutcome, ReplayError> {
        Ok(match kind {
            EntryKind::Noop => {
                self.skip(index);
                EntryOutcome::Nothing
            }
            EntryKind::Config => {
                let members: Membership =
                    postcard::from_bytes(data).map_err(|error| ReplayError::new(index, error))?;
                self.apply_members(index, &members);
                EntryOutcome::Members
            }
            EntryKind::Command => {
                let command =
                    Command::decode(data).map_err(|error| ReplayError::new(index, error))?;
                let applied = self.apply(index, &command);
                EntryOutcome::Command(command, applied)
            }
        })
    }
}
