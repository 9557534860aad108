//! A key-value server on openraft, with the HTTP interface of the other examples. openraft leaves the [`log`], the state
//! [`machine`] and the [`network`] to its user.
//!
//! A request is `POST /OPERATION/KEY/OLD`, with the value as its body. Status 409 means that it did not take effect and never
//! will, and 504 that its outcome is unknown.

mod disk;
mod log;
mod machine;
mod network;

use anyhow::{Result, bail};
use axum::extract::{DefaultBodyLimit, Path, State};
use axum::http::StatusCode;
use axum::routing::post;
use axum::{Json, Router};
use machine::Machine;
use openraft::async_runtime::WatchReceiver;
use openraft::{BasicNode, Config, LogIdOptionExt, ReadPolicy, SnapshotPolicy};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::net::TcpListener;

openraft::declare_raft_types!(pub Types: R = Option<Value>);

type Raft = openraft::Raft<Types, Machine>;

#[tokio::main]
async fn main() -> Result<()> {
    let [
        _,
        id,
        address,
        data,
        peers,
        snapshot_entries,
        election_ms,
        pre_vote,
    ] = &Vec::from_iter(std::env::args())[..]
    else {
        bail!(
            "usage: openraft-store ID ADDRESS DATA_DIRECTORY PEERS SNAPSHOT_ENTRIES ELECTION_MS PRE_VOTE"
        );
    };
    std::env::set_current_dir(data)?;
    let election_ms = election_ms.parse()?;
    let config = Config {
        heartbeat_interval: election_ms / 6,
        election_timeout_min: election_ms,
        election_timeout_max: 2 * election_ms,
        install_snapshot_timeout: 3_000,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(snapshot_entries.parse()?),
        max_in_snapshot_log_to_keep: 20,
        enable_pre_vote: Some(pre_vote.parse()?),
        ..Config::default()
    };
    let network = network::Network(reqwest::Client::builder().no_proxy().build()?);
    let machine = Machine::open()?;
    let raft = Raft::new(
        id.parse()?,
        Arc::new(config),
        network,
        log::Log::open()?,
        machine.clone(),
    )
    .await?;
    if !raft.is_initialized().await? {
        raft.initialize(BTreeMap::from_iter(
            (1..).zip(peers.split(',').map(BasicNode::new)),
        ))
        .await?;
    }

    let peers = Router::new()
        .route("/", post(network::receive))
        .layer(DefaultBodyLimit::disable())
        .with_state(raft.clone());
    let clients = Router::new()
        .route("/{*path}", post(respond))
        .with_state((raft.clone(), machine));
    for (port, router) in [(9000, peers), (8080, clients)] {
        let listener = TcpListener::bind((address.as_str(), port)).await?;
        tokio::spawn(axum::serve(listener, router).into_future());
    }
    let mut metrics = raft.metrics();
    loop {
        metrics.borrow_watched().running_state.clone()?;
        metrics.changed().await?;
    }
}

async fn respond(
    State((raft, machine)): State<(Raft, Machine)>,
    Path(path): Path<String>,
    value: String,
) -> Result<Json<Value>, (StatusCode, String)> {
    match execute(&raft, &machine, &path, &value).await {
        Ok(Some(response)) => Ok(Json(response)),
        Ok(None) => Err((StatusCode::CONFLICT, "refused".into())),
        Err(error) => Err((StatusCode::GATEWAY_TIMEOUT, error.to_string())),
    }
}

/// Returns `None` if the request is refused.
async fn execute(raft: &Raft, machine: &Machine, path: &str, value: &str) -> Result<Option<Value>> {
    let (request, metrics) = (
        format!("{path}\n{value}"),
        raft.metrics().borrow_watched().clone(),
    );
    Ok(match path.split_once('/').unwrap_or((path, "")) {
        ("status", _) => Some(json!({
            "id": metrics.id,
            "leads": metrics.state.is_leader(),
            "knows_leader": metrics.current_leader.is_some(),
            "first": metrics.purged.next_index(),
            "last": metrics.last_log_index,
            "applied": metrics.last_applied.index(),
            "received": network::SNAPSHOTS_RECEIVED.load(Ordering::Relaxed),
        })),
        ("own-read" | "own-list", _) => machine.state.lock().execute(&request),
        ("own-digest", _) => Some(machine.state.lock().digest()),
        ("snapshot-due", _) => {
            let applied = metrics.last_applied.next_index();
            let saved = metrics.snapshot.next_index();
            Some(json!(matches!(
                raft.config().snapshot_policy,
                SnapshotPolicy::LogsSinceLast(entries) if applied >= saved + entries
            )))
        }
        ("snapshot", _) => {
            raft.trigger().snapshot().await?;
            Some(Value::Null)
        }
        _ if !metrics.state.is_leader() => None,
        ("transfer", id) => {
            raft.trigger().transfer_leader(id.parse()?).await?;
            Some(Value::Null)
        }
        ("read" | "list", _) => {
            raft.ensure_linearizable(ReadPolicy::ReadIndex).await?;
            machine.state.lock().execute(&request)
        }
        _ => raft.client_write(request).await?.data,
    })
}
