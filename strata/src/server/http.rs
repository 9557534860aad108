//! The HTTP interface of [`crate::api`].

use super::admin;
use super::clients::{Line, Places, Port, Working};
use super::core::Job;
use super::jobs::Jobs;
use super::metrics::metrics;
use super::route;
use super::shared::Shared;
use super::waiting::{Reply, Turn, Waiting};
use crate::api::limits::{self, MAX_BODY};
use crate::api::{Answer, ApiError, OpName, Request, RequestError, Status};
use crate::replica::{Input, Ticket};
use crate::shards::Layout;
use crate::types::ShardId;
use axum::body::Bytes;
use axum::extract::{ConnectInfo, DefaultBodyLimit, FromRequest, State};
use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get, post};
use axum::{Json, Router};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

#[derive(Clone)]
pub(super) struct Door {
    pub shared: Arc<Shared>,
    pub jobs: Jobs,
    pub layout: Arc<Layout>,
    pub waiting: Waiting,
    pub places: Arc<Places>,
}

impl Door {
    pub fn must_be_ready(&self) -> Result<(), ApiError> {
        match self.shared.is_ready() {
            true => Ok(()),
            false => {
                let message = "the server is still loading its state";
                Err(ApiError::new("not-ready", true, message))
            }
        }
    }

    /// Has a shard's replica do something. It answers by a deadline of its own; `patience` is for one that can't.
    pub async fn ask(
        &self,
        shard: ShardId,
        turn: Option<Turn>,
        patience: Duration,
        input: impl FnOnce(Ticket) -> Input,
    ) -> Result<Answer, ApiError> {
        let (reply, answered) = Reply::new(turn);
        let job = Job::Asked(input(reply.ticket), reply);
        let answer = match self.jobs.send(shard, job) {
            Ok(()) => timeout(patience, answered).await.ok(),
            Err(_) => None,
        };
        let message = "the server is stopping or stuck; the request may take effect";
        let no_answer = || ApiError::new("no-answer", false, message);
        answer.and_then(Result::ok).ok_or_else(no_answer)?
    }
}

pub async fn serve(port: Port, shared: Arc<Shared>, jobs: Jobs, layout: Arc<Layout>) {
    let door = Door {
        shared,
        jobs,
        layout,
        waiting: Waiting::default(),
        places: port.places.clone(),
    };
    let router = Router::new()
        .route("/v1/kv", requests(Request::read))
        .route(
            "/v1/txn",
            requests(|body| Request::read_as(OpName::Txn, body)),
        )
        .route(
            "/v1/scan",
            requests(|body| Request::read_as(OpName::Scan, body)),
        )
        .route("/v1/session", requests(read_registration))
        .route("/status", get(status))
        .route("/metrics", get(metrics))
        .route("/admin/checkpoint", post(checkpoint))
        .route("/admin/members", post(admin::members))
        .route("/admin/transfer", post(admin::transfer))
        .route("/admin/snapshot", post(admin::snapshot))
        .route("/admin/durable", post(admin::durable))
        .layer(DefaultBodyLimit::max(MAX_BODY))
        .with_state(door)
        .into_make_service_with_connect_info::<Line>();
    if let Err(error) = axum::serve(port, router).await {
        tracing::error!(%error, "the client port is closed");
    }
}

/// The newest global snapshot that an answer may know of. A client that hands it on with its next request never finds, after a
/// restore, what it wrote later without what it wrote before.
const SNAPSHOT: HeaderName = HeaderName::from_static("strata-snapshot");

/// The body of a request, all of it. Its connection waits for nobody as long as this value lives.
pub(super) struct Body {
    pub bytes: Bytes,
    /// The header [`SNAPSHOT`].
    seen: Option<HeaderValue>,
    _working: Option<Working>,
}

impl<S: Send + Sync> FromRequest<S> for Body {
    type Rejection = Response;

    async fn from_request(request: axum::extract::Request, state: &S) -> Result<Self, Response> {
        let line = request.extensions().get::<ConnectInfo<Line>>();
        let line = line.map(|ConnectInfo(line)| line.clone());
        let patience = line.as_ref().map(|line| line.patience).unwrap_or_default();
        let working = line.map(|line| line.work());
        let seen = request.headers().get(SNAPSHOT).cloned();
        let (status, error) =
            match timeout(patience.body, Bytes::from_request(request, state)).await {
                Ok(Ok(bytes)) => {
                    return Ok(Self {
                        bytes,
                        seen,
                        _working: working,
                    });
                }
                Ok(Err(error)) if error.status() == StatusCode::PAYLOAD_TOO_LARGE => {
                    let message = format!("the body has more than {MAX_BODY} bytes");
                    (error.status(), ApiError::new("too-large", true, message))
                }
                Ok(Err(error)) => {
                    let message = format!("the body did not arrive: {error}");
                    (StatusCode::BAD_REQUEST, bad_request(message))
                }
                Err(_) => {
                    let message = format!("the body did not arrive within {:?}", patience.body);
                    (StatusCode::REQUEST_TIMEOUT, bad_request(message))
                }
            };
        // What comes after a body that was not read to its end can't be told from it.
        let close = [(header::CONNECTION, "close")];
        Err((status, close, Json(error)).into_response())
    }
}

/// Takes requests that are read so.
fn requests(read: fn(&[u8]) -> Result<Request, RequestError>) -> MethodRouter<Door> {
    post(
        move |State(door): State<Door>, body: Body| async move { answer(&door, &body, read).await },
    )
}

fn read_registration(body: &[u8]) -> Result<Request, RequestError> {
    let body = if body.is_empty() { b"{}" } else { body };
    Request::read_as(OpName::Register, body)
}

async fn answer(
    door: &Door,
    body: &Body,
    read: fn(&[u8]) -> Result<Request, RequestError>,
) -> Result<Response, ApiError> {
    let request = read(&body.bytes).map_err(bad_request)?;
    limits::check(&request.op)
        .map_err(|error| ApiError::new("too-large", true, error.to_string()))?;
    door.must_be_ready()?;
    let seen: u64 = match &body.seen {
        None => 0,
        Some(seen) => {
            let number = seen.to_str().ok().and_then(|seen| seen.parse().ok());
            let expected = "expected the number that an answer had";
            number.ok_or_else(|| bad_request(format!("header {SNAPSHOT}: {expected}")))?
        }
    };
    let overloaded = || ApiError::new("overloaded", true, "too many requests are waiting");
    let turn = door.waiting.begin().ok_or_else(overloaded)?;
    let answer = route::ask(door, turn, seen, request).await?;
    let header = (answer.snapshot > 0).then(|| [(SNAPSHOT, answer.snapshot.to_string())]);
    Ok((header, Json(answer)).into_response())
}

pub(super) fn bad_request(why: impl ToString) -> ApiError {
    ApiError::new("bad-request", true, why.to_string())
}

/// Tells what can be asked again elsewhere or later.
impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let status = match self.code.as_str() {
            "bad-request" => StatusCode::BAD_REQUEST,
            "too-large" => StatusCode::PAYLOAD_TOO_LARGE,
            "cas-mismatch" | "condition-failed" | "not-a-number" | "overflow" | "superseded"
            | "several-shards" | "change-under-way" | "not-caught-up" | "not-learner"
            | "not-voter" | "last-voter" | "other-address" | "given-up" => StatusCode::CONFLICT,
            _ if self.definite => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::GATEWAY_TIMEOUT,
        };
        (status, Json(self)).into_response()
    }
}

async fn status(State(door): State<Door>) -> Json<Status> {
    Json(door.shared.status())
}

async fn checkpoint(State(door): State<Door>) -> StatusCode {
    match door.jobs.to_all(|| Input::Checkpoint) {
        Ok(()) => StatusCode::ACCEPTED,
        Err(_) => StatusCode::SERVICE_UNAVAILABLE,
    }
}

#[cfg(test)]
#[path = "http_tests.rs"]
mod tests;
