//! The HTTP admin endpoints of [`crate::api`]: `POST /admin/members`, `/admin/transfer`, `/admin/snapshot` and
//! `/admin/durable`, and `GET /admin/digest`.

use super::core::Job;
use super::http::{AppState, Body, bad_request};
use super::snapshots;
use crate::api::{
    ApiError, ApiResponse, Durable, MemberChange, MembersRequest, SnapshotTaken, TransferRequest,
};
use crate::archive::inventory;
use crate::raft::Change;
use crate::replica::{Admin, Input, MAX_ADMIN_TIMEOUT_MS};
use crate::types::{ClusterId, ServerId, ShardId, StateChecksum};
use axum::Json;
use axum::extract::State;
use serde::de::DeserializeOwned;
use std::time::Duration;

/// Default timeout of an admin request. A learner may need most of it to catch up.
const TIMEOUT_MS: u64 = 40_000;
const TRANSFER_TIMEOUT_MS: u64 = 10_000;
/// Extra time to wait after the deadline, in case the replica is stuck and cannot respond.
const STUCK_REPLICA_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval between polls of the archive.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub async fn members(
    State(app): State<AppState>,
    body: Body,
) -> Result<Json<ApiResponse>, ApiError> {
    let request: MembersRequest = read(&body.bytes)?;
    let command = Admin::Change(change(request.change)?);
    let timeout_ms = request.timeout_ms.unwrap_or(TIMEOUT_MS);
    call(&app, request.shard, command, timeout_ms).await
}

pub async fn transfer(
    State(app): State<AppState>,
    body: Body,
) -> Result<Json<ApiResponse>, ApiError> {
    let text = match &body.bytes[..] {
        b"" => b"{}",
        text => text,
    };
    let TransferRequest { to, shard } = read(text)?;
    let command = Admin::Transfer(to.map(ServerId));
    call(&app, shard, command, TRANSFER_TIMEOUT_MS).await
}

/// Takes a global snapshot and responds with its number once all shards have passed it.
pub async fn snapshot(State(app): State<AppState>) -> Result<Json<SnapshotTaken>, ApiError> {
    app.ensure_ready()?;
    let snapshot = snapshots::take(&app).await?;
    Ok(Json(SnapshotTaken { snapshot }))
}

/// Responds with the checksum of each shard's state. Servers that have applied the same entries have the same checksums.
pub async fn digest(State(app): State<AppState>) -> Result<Json<Vec<StateChecksum>>, ApiError> {
    app.ensure_ready()?;
    let mut checksums = Vec::new();
    for shard in (0..).map(ShardId).take_while(|shard| app.jobs.has(*shard)) {
        let (reply, checksum) = tokio::sync::oneshot::channel();
        // A job that is not delivered drops its sender.
        let _ = app.jobs.send(shard, Job::Digest(reply));
        let checksum = tokio::time::timeout(STUCK_REPLICA_TIMEOUT, checksum).await;
        let stuck = || ApiError::new("no-answer", true, "the server is stopping or stuck");
        checksums.push(checksum.ok().and_then(Result::ok).ok_or_else(stuck)?);
    }
    Ok(Json(checksums))
}

/// Responds once the given entry or snapshot would survive the loss of all servers. It queries the archive itself, so
/// any server can respond.
pub async fn durable(State(app): State<AppState>, body: Body) -> Result<Json<Durable>, ApiError> {
    let request_body: Durable = read(&body.bytes)?;
    let target = match (
        app.layout.shards(),
        request_body.index,
        request_body.snapshot,
    ) {
        (1, Some(target), None) | (2.., None, Some(target)) => target,
        (1, ..) => return Err(bad_request("the cluster has one shard: specify an `index`")),
        _ => {
            return Err(bad_request(
                "the cluster has several shards: specify a `snapshot`",
            ));
        }
    };
    app.ensure_ready()?;
    let objects = app.shared.archive.get();
    let objects = objects.ok_or_else(|| bad_request("this server has no --archive"))?;
    let query = async || {
        let name = app.shared.status().cluster.unwrap_or_default();
        let name = u64::from_str_radix(&name, 16).map_err(|_| "the cluster has no ID yet")?;
        let objects = objects.clone();
        let query = move || inventory::durable(objects.as_ref(), ClusterId(name));
        let result = tokio::task::spawn_blocking(query)
            .await
            .map_err(|error| error.to_string())?;
        result.map_err(|error| error.to_string())
    };
    let mut why = "the archive does not respond".to_owned();
    let poll = async {
        loop {
            why = match query().await {
                Ok(reached) if reached >= target => return reached,
                Ok(reached) => format!("the archive has only reached {reached}"),
                Err(why) => why,
            };
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let limit = request_body
        .timeout_ms
        .unwrap_or(TIMEOUT_MS)
        .min(MAX_ADMIN_TIMEOUT_MS);
    let reached = tokio::time::timeout(Duration::from_millis(limit), poll).await;
    let reached = reached.map_err(|_| ApiError::new("timeout", false, why))?;
    Ok(Json(Durable {
        index: request_body.index.and(Some(reached)),
        snapshot: request_body.snapshot.and(Some(reached)),
        timeout_ms: None,
    }))
}

fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    serde_json::from_slice(body).map_err(bad_request)
}

fn change(change: MemberChange) -> Result<Change, ApiError> {
    let server = |id: u64| match id {
        0 => Err(bad_request("0 is not a valid server id")),
        id => Ok(ServerId(id)),
    };
    let address = |addr: Option<String>| match addr {
        Some(addr) if !super::config::is_address(&addr) => {
            Err(bad_request(format!("{addr:?}: expected HOST:PORT")))
        }
        addr => Ok(addr),
    };
    Ok(match change {
        MemberChange::Add { id, addr } => Change::Add {
            id: server(id)?,
            address: address(addr)?,
        },
        MemberChange::Learner { id, addr } => Change::AddLearner {
            id: server(id)?,
            address: address(addr)?,
        },
        MemberChange::Promote { id } => Change::Promote { id: server(id)? },
        MemberChange::Remove { id } => Change::Remove { id: server(id)? },
        MemberChange::Replace { remove, add, addr } => Change::Replace {
            remove: server(remove)?,
            add: server(add)?,
            address: address(addr)?,
        },
    })
}

/// Returns the shard that a request refers to. It may be omitted if there is only one.
fn shard(app: &AppState, shard_number: Option<u16>) -> Result<ShardId, ApiError> {
    let shards = app.layout.shards();
    match shard_number.map(ShardId) {
        None if shards == 1 => Ok(ShardId::default()),
        Some(shard) if shard.index() < shards => Ok(shard),
        _ => Err(bad_request(format!(
            "the cluster has shards 0 to {}: specify one of them in the field `shard`",
            shards - 1
        ))),
    }
}

async fn call(
    app: &AppState,
    shard_number: Option<u16>,
    request: Admin,
    timeout_ms: u64,
) -> Result<Json<ApiResponse>, ApiError> {
    let shard = shard(app, shard_number)?;
    let timeout_ms = timeout_ms.min(MAX_ADMIN_TIMEOUT_MS);
    app.ensure_ready()?;
    let max_wait = Duration::from_millis(timeout_ms) + STUCK_REPLICA_TIMEOUT;
    let input = |ticket| Input::Admin {
        ticket,
        request,
        timeout_ms,
    };
    app.call(shard, None, max_wait, input).await.map(Json)
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::StatusCode;
    use axum::response::IntoResponse;

    #[test]
    fn documented_requests_are_parsed_and_invalid_ones_rejected() {
        let parse = |text: &str| {
            let request: MembersRequest = read(text.as_bytes())?;
            change(request.change)
        };
        let id = ServerId(4);
        let address = Some("h:1".to_owned());
        assert_eq!(
            parse(r#"{"add":{"id":4,"addr":"h:1"}}"#),
            Ok(Change::Add {
                id,
                address: address.clone()
            })
        );
        assert_eq!(
            parse(r#"{"remove":{"id":4},"timeout_ms":5}"#),
            Ok(Change::Remove { id })
        );
        assert_eq!(
            parse(r#"{"replace":{"remove":2,"add":4,"addr":"h:1"}}"#),
            Ok(Change::Replace {
                remove: ServerId(2),
                add: id,
                address
            })
        );
        assert!(parse(r#"{"add":{"id":0,"addr":"h:1"}}"#).is_err());
        assert!(parse(r#"{"add":{"id":4,"addr":"h"}}"#).is_err());
        assert!(parse(r#"{"expel":{"id":4}}"#).is_err());
        assert!(parse("{}").is_err());
    }

    #[test]
    fn the_status_code_shows_whether_a_request_can_be_retried() {
        let status_for =
            |code, definite| ApiError::new(code, definite, "").into_response().status();
        assert_eq!(status_for("change-under-way", true), StatusCode::CONFLICT);
        assert_eq!(
            status_for("not-leader", true),
            StatusCode::SERVICE_UNAVAILABLE
        );
        assert_eq!(
            status_for("lost-leadership", false),
            StatusCode::GATEWAY_TIMEOUT
        );
    }
}
