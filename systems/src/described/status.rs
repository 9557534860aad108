//! What a described server says of itself, in the words that all systems share.

use super::answer::{Place, ServerAnswer};
use super::ask::Ask;
use super::template::Names;
use crate::ServerStatus;
use serde::Deserialize;

/// What `tells` can name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Told {
    /// What servers call this server, where that is not its node's name.
    Id,
    /// What this server calls the one that it follows.
    Leader,
    Term,
    Commit,
    Applied,
    /// First and last log index that are kept.
    FirstIndex,
    LastIndex,
    /// Counted since the server started.
    ImagesReceived,
    CheckpointsWritten,
    UptimeMs,
}

/// The status of one server, put together from its answers.
#[derive(Clone, Debug, Default)]
pub struct Words {
    pub status: ServerStatus,
    pub id: Option<String>,
}

impl Words {
    /// Adds what one answer says.
    pub fn add(&mut self, ask: &Ask, answer: &ServerAnswer, names: &dyn Names) {
        if let Some(leads) = &ask.leads {
            let role = match leads.hold(answer, names) {
                true => "leader",
                false => "follower",
            };
            self.status.role = role.into();
        }
        for (told, place) in &ask.tells {
            self.take(*told, place, answer);
        }
    }

    fn take(&mut self, told: Told, place: &Place, answer: &ServerAnswer) {
        let text = || place.text(answer).filter(|text| !text.is_empty());
        let number = || place.number(answer);
        let status = &mut self.status;
        match told {
            Told::Id => self.id = text(),
            Told::Leader => status.leader = text(),
            Told::Term => status.term = number().unwrap_or_default(),
            Told::Commit => status.commit = number(),
            Told::Applied => status.applied = number(),
            Told::FirstIndex => status.first_index = number(),
            Told::LastIndex => status.last_index = number(),
            // Other stores count from their start.
            Told::ImagesReceived => status.snapshots_installed = number(),
            Told::CheckpointsWritten => status.checkpoints_written = number(),
            Told::UptimeMs => status.uptime_ms = number().unwrap_or_default(),
        }
    }
}
