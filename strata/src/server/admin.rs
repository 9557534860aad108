//! What operators ask over HTTP: `POST /admin/members`, `/admin/transfer`, `/admin/snapshot` and `/admin/durable` of [`crate::api`].

use super::http::{Body, Door, bad_request};
use super::snapshots;
use crate::api::{
    Answer, ApiError, Durable, MemberChange, MembersRequest, SnapshotTaken, TransferRequest,
};
use crate::archive::stock;
use crate::raft::Change;
use crate::replica::{Admin, Input, MAX_ADMIN_TIMEOUT_MS};
use crate::types::{ClusterId, ServerId, ShardId};
use axum::Json;
use axum::extract::State;
use serde::de::DeserializeOwned;
use std::time::Duration;

/// A request that names no limit ends by then. Catching up may take most of it.
const TIMEOUT_MS: u64 = 40_000;
const TRANSFER_TIMEOUT_MS: u64 = 10_000;
/// The replica answers by the deadline; this is for one that can't.
const LAST_RESORT: Duration = Duration::from_secs(3);
/// Between two looks at the archive.
const LOOK_AGAIN: Duration = Duration::from_millis(200);

pub async fn members(State(door): State<Door>, body: Body) -> Result<Json<Answer>, ApiError> {
    let request: MembersRequest = read(&body.bytes)?;
    let order = Admin::Change(change(request.change)?);
    let timeout_ms = request.timeout_ms.unwrap_or(TIMEOUT_MS);
    ask(&door, request.shard, order, timeout_ms).await
}

pub async fn transfer(State(door): State<Door>, body: Body) -> Result<Json<Answer>, ApiError> {
    let text = match &body.bytes[..] {
        b"" => b"{}",
        text => text,
    };
    let TransferRequest { to, shard } = read(text)?;
    let order = Admin::Transfer(to.map(ServerId));
    ask(&door, shard, order, TRANSFER_TIMEOUT_MS).await
}

/// Takes a global snapshot; answers its number when all shards have passed it.
pub async fn snapshot(State(door): State<Door>) -> Result<Json<SnapshotTaken>, ApiError> {
    door.must_be_ready()?;
    let snapshot = snapshots::take(&door).await?;
    Ok(Json(SnapshotTaken { snapshot }))
}

/// Answers when a loss of all servers would not take an entry or a snapshot any more. The archive itself is asked, so any server can tell.
pub async fn durable(State(door): State<Door>, body: Body) -> Result<Json<Durable>, ApiError> {
    let asked: Durable = read(&body.bytes)?;
    let wanted = match (door.layout.shards(), asked.index, asked.snapshot) {
        (1, Some(wanted), None) | (2.., None, Some(wanted)) => wanted,
        (1, ..) => return Err(bad_request("there is one shard: name an `index`")),
        _ => return Err(bad_request("there are several shards: name a `snapshot`")),
    };
    door.must_be_ready()?;
    let objects = door.shared.archive.get();
    let objects = objects.ok_or_else(|| bad_request("this server has no --archive"))?;
    let look = async || {
        let name = door.shared.status().cluster.unwrap_or_default();
        let name = u64::from_str_radix(&name, 16).map_err(|_| "the cluster has no name yet")?;
        let objects = objects.clone();
        let look = move || stock::durable(objects.as_ref(), ClusterId(name));
        let seen = tokio::task::spawn_blocking(look)
            .await
            .map_err(|error| error.to_string())?;
        seen.map_err(|error| error.to_string())
    };
    let mut why = "the archive does not answer".to_owned();
    let waiting = async {
        loop {
            why = match look().await {
                Ok(reached) if reached >= wanted => return reached,
                Ok(reached) => format!("the archive has come to {reached}"),
                Err(why) => why,
            };
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    };
    let limit = asked
        .timeout_ms
        .unwrap_or(TIMEOUT_MS)
        .min(MAX_ADMIN_TIMEOUT_MS);
    let reached = tokio::time::timeout(Duration::from_millis(limit), waiting).await;
    let reached = reached.map_err(|_| ApiError::new("timeout", false, why))?;
    Ok(Json(Durable {
        index: asked.index.and(Some(reached)),
        snapshot: asked.snapshot.and(Some(reached)),
        timeout_ms: None,
    }))
}

fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    serde_json::from_slice(body).map_err(bad_request)
}

fn change(change: MemberChange) -> Result<Change, ApiError> {
    let server = |id: u64| match id {
        0 => Err(bad_request("0 is no server id")),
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

/// Which shard it is about: the only one need not be named.
fn shard(door: &Door, named: Option<u16>) -> Result<ShardId, ApiError> {
    let shards = door.layout.shards();
    match named.map(ShardId) {
        None if shards == 1 => Ok(ShardId::default()),
        Some(shard) if shard.place() < shards => Ok(shard),
        _ => Err(bad_request(format!(
            "there are the shards 0 to {}: name one of them in the field `shard`",
            shards - 1
        ))),
    }
}

async fn ask(
    door: &Door,
    named: Option<u16>,
    request: Admin,
    timeout_ms: u64,
) -> Result<Json<Answer>, ApiError> {
    let shard = shard(door, named)?;
    let timeout_ms = timeout_ms.min(MAX_ADMIN_TIMEOUT_MS);
    door.must_be_ready()?;
    let patience = Duration::from_millis(timeout_ms) + LAST_RESORT;
    let input = |ticket| Input::Admin {
        ticket,
        request,
        timeout_ms,
    };
    door.ask(shard, None, patience, input).await.map(Json)
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::StatusCode;
    use axum::response::IntoResponse;

    #[test]
    fn requests_are_read_as_documented_and_nonsense_is_refused() {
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
    fn what_can_be_asked_again_elsewhere_or_later_is_told_apart_by_the_status() {
        let of = |code, definite| ApiError::new(code, definite, "").into_response().status();
        assert_eq!(of("change-under-way", true), StatusCode::CONFLICT);
        assert_eq!(of("not-leader", true), StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(of("lost-leadership", false), StatusCode::GATEWAY_TIMEOUT);
    }
}
