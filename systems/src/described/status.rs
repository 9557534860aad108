//! Builds a system-independent [`ServerStatus`] from the responses of a described server.

use super::ask::Ask;
use super::response::{Place, ServerAnswer};
use super::template::Names;
use crate::ServerStatus;
use schemars::JsonSchema;
use serde::Deserialize;

/// A status field that a description can extract under `reports`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Told {
    /// The id that other servers use for this server, if it differs from the node's name.
    Id,
    /// The id of the leader that this server follows.
    Leader,
    /// The current term or epoch.
    Term,
    /// The index of the last committed log entry.
    Commit,
    /// The index of the last applied log entry.
    Applied,
    /// The first retained log index.
    FirstIndex,
    /// The last log index.
    LastIndex,
    /// Number of snapshots installed since the server started.
    #[serde(rename = "snapshots-installed", alias = "images-received")]
    ImagesReceived,
    /// Number of checkpoints written since the server started.
    CheckpointsWritten,
    /// Time since the server started, in milliseconds.
    UptimeMs,
}

/// The status of one server, assembled from its responses.
#[derive(Clone, Debug, Default)]
pub struct ReportedStatus {
    pub status: ServerStatus,
    pub id: Option<String>,
}

impl ReportedStatus {
    /// Adds the fields of one response.
    pub fn add(&mut self, request: &Ask, response: &ServerAnswer, names: &dyn Names) {
        if let Some(leads) = &request.leads {
            let role = if leads.hold(response, names) {
                "leader"
            } else {
                "follower"
            };
            self.status.role = role.into();
        }
        for (field, selector) in &request.tells {
            self.take(*field, selector, response);
        }
    }

    fn take(&mut self, field: Told, selector: &Place, response: &ServerAnswer) {
        let text = || selector.text(response).filter(|text| !text.is_empty());
        let number = || selector.number(response);
        let status = &mut self.status;
        match field {
            Told::Id => self.id = text(),
            Told::Leader => status.leader = text(),
            Told::Term => status.term = number().unwrap_or_default(),
            Told::Commit => status.commit = number(),
            Told::Applied => status.applied = number(),
            Told::FirstIndex => status.first_index = number(),
            Told::LastIndex => status.last_index = number(),
            // Described stores count from the start of the process.
            Told::ImagesReceived => status.snapshots_installed = number(),
            Told::CheckpointsWritten => status.checkpoints_written = number(),
            Told::UptimeMs => status.uptime_ms = number().unwrap_or_default(),
        }
    }
}
