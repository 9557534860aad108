//! Builds a system-independent [`ServerStatus`] from the responses of a described server.

use super::request::Request;
use super::response::{Selector, ServerResponse};
use super::template::Resolver;
use crate::ServerStatus;
use schemars::JsonSchema;
use serde::Deserialize;

/// A status field that a description can extract under `reports`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum StatusField {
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
    #[serde(alias = "images-received")]
    SnapshotsInstalled,
    /// Number of checkpoints written since the server started.
    CheckpointsWritten,
    /// Time since the server started, in milliseconds.
    UptimeMs,
}

impl StatusField {
    /// Returns whether a store may omit the field until something has happened.
    pub(super) fn may_appear_later(self) -> bool {
        matches!(
            self,
            Self::SnapshotsInstalled | Self::CheckpointsWritten | Self::FirstIndex
        )
    }

    /// Returns whether the selector finds a value of the field's type.
    pub(super) fn is_selected(
        self,
        selector: &Selector,
        response: &ServerResponse,
        resolver: &dyn Resolver,
    ) -> bool {
        match self {
            Self::Id | Self::Leader => selector.text(response, resolver).is_some(),
            _ => selector.number(response, resolver).is_some(),
        }
    }
}

/// Which requests of `server.status` are sent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    Full,
    /// Not those that only fetch counters. A page of metrics can cost a server more than ten writes.
    Brief,
}

/// Returns whether a request of `server.status` yields nothing but counters.
pub(super) fn only_counts(request: &Request) -> bool {
    let is_counter = |field: &StatusField| {
        matches!(
            field,
            StatusField::SnapshotsInstalled | StatusField::CheckpointsWritten
        )
    };
    let decides_nothing = request.is_leader.is_none() && request.fail.0.is_empty();
    decides_nothing && !request.reports.is_empty() && request.reports.keys().all(is_counter)
}

/// The status of one server, assembled from its responses.
#[derive(Clone, Debug, Default)]
pub struct ReportedStatus {
    pub status: ServerStatus,
    pub id: Option<String>,
}

impl ReportedStatus {
    /// Adds the fields of one response.
    pub fn add(&mut self, request: &Request, response: &ServerResponse, resolver: &dyn Resolver) {
        let resolver = &request.scope(resolver);
        if let Some(leads) = &request.is_leader {
            let role = if leads.hold(response, resolver) {
                "leader"
            } else {
                "follower"
            };
            self.status.role = role.into();
        }
        for (field, selector) in &request.reports {
            self.set_field(*field, selector, response, resolver);
        }
    }

    fn set_field(
        &mut self,
        field: StatusField,
        selector: &Selector,
        response: &ServerResponse,
        resolver: &dyn Resolver,
    ) {
        let text = || {
            selector
                .text(response, resolver)
                .filter(|text| !text.is_empty())
        };
        let number = || selector.number(response, resolver);
        let status = &mut self.status;
        match field {
            StatusField::Id => self.id = text(),
            StatusField::Leader => status.leader = text(),
            StatusField::Term => status.term = number().unwrap_or_default(),
            StatusField::Commit => status.commit = number(),
            StatusField::Applied => status.applied = number(),
            StatusField::FirstIndex => status.first_index = number(),
            StatusField::LastIndex => status.last_index = number(),
            // Described stores count from the start of the process.
            StatusField::SnapshotsInstalled => status.snapshots_installed = number(),
            StatusField::CheckpointsWritten => status.checkpoints_written = number(),
            StatusField::UptimeMs => status.uptime_ms = number().unwrap_or_default(),
        }
    }
}
