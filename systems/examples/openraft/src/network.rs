//! Sends and receives openraft's messages as JSON over HTTP.

use crate::machine::{State, Values};
use crate::{Raft, Types};
use axum::Json;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{LogIdOf, SnapshotOf, VoteOf};
use openraft::{BasicNode, RaftNetworkFactory, RaftNetworkV2};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(3);

pub static SNAPSHOTS_RECEIVED: AtomicU64 = AtomicU64::new(0);

#[derive(Serialize, Deserialize)]
pub enum Message {
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<Types>),
    PreVote(VoteRequest<Types>),
    Snapshot(VoteOf<Types>, State),
    Transfer(TransferLeaderRequest<Types>),
}

/// The serializable form of an [`AppendResult`], without the optional hint of a conflict.
#[derive(Serialize, Deserialize)]
enum AppendResponse {
    Accepted(Option<LogIdOf<Types>>),
    Conflict(LogIdOf<Types>),
    HigherVote(VoteOf<Types>),
}

impl From<AppendResult<Types>> for AppendResponse {
    fn from(result: AppendResult<Types>) -> Self {
        match result {
            Ok(last) => Self::Accepted(last),
            Err(AppendError::Conflict { log_id, .. }) => Self::Conflict(log_id),
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

/// Passes a message to openraft. The response is null if that has stopped.
pub async fn receive(
    raft: axum::extract::State<Raft>,
    Json(message): Json<Message>,
) -> Json<Value> {
    Json(match message {
        Message::Append(request) => json!(
            raft.append_entries(request)
                .await
                .ok()
                .map(AppendResponse::from)
        ),
        Message::Vote(request) => json!(raft.vote(request).await.ok()),
        Message::PreVote(request) => json!(raft.pre_vote(request).await.ok()),
        Message::Transfer(request) => json!(raft.handle_transfer_leader(request).await.ok()),
        Message::Snapshot(vote, state) => {
            let response = raft
                .install_full_snapshot(vote, state.into_snapshot())
                .await;
            SNAPSHOTS_RECEIVED.fetch_add(1, Ordering::Relaxed);
            json!(response.ok())
        }
    })
}

pub struct Network(pub reqwest::Client);

impl RaftNetworkFactory<Types> for Network {
    type Network = Peer;

    async fn new_client(&mut self, _: u64, node: &BasicNode) -> Peer {
        Peer {
            client: self.0.clone(),
            url: format!("http://{}/", node.addr),
        }
    }
}

pub struct Peer {
    client: reqwest::Client,
    url: String,
}

impl Peer {
    async fn send<T: DeserializeOwned>(&self, message: Message) -> Result<T, RPCError<Types>> {
        let request = self.client.post(&self.url).timeout(TIMEOUT).json(&message);
        let response = async { request.send().await?.json().await };
        response
            .await
            .map_err(|error| Unreachable::new(&error).into())
    }
}

impl RaftNetworkV2<Types> for Peer {
    type SnapshotData = Values;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        Ok(match self.send(Message::Append(request)).await? {
            AppendResponse::Accepted(last) => Ok(last),
            AppendResponse::Conflict(log_id) => Err(AppendError::Conflict { log_id, hint: None }),
            AppendResponse::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.send(Message::Vote(request)).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.send(Message::PreVote(request)).await
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        self.send(Message::Transfer(request)).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, Values>,
        cancelled: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let state = State {
            meta: snapshot.meta,
            values: snapshot.snapshot,
        };
        tokio::select! {
            response = self.send(Message::Snapshot(vote, state)) => Ok(response?),
            closed = cancelled => Err(closed.into()),
        }
    }
}
