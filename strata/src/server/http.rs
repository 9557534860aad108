//! The HTTP interface of [`crate::api`].

use super::admin;
use super::bodies::{BodyBudget, NoRoom, Share};
use super::clients::{Activity, BusyGuard, ClientListener, Slots};
use super::core::Job;
use super::jobs::Jobs;
use super::metrics::metrics;
use super::route;
use super::shared::Shared;
use super::waiting::{Permit, Reply, Waiting};
use crate::api::limits::{self, MAX_BODY};
use crate::api::{ApiError, ApiResponse, OpName, Request, RequestError, Status};
use crate::replica::{Input, Ticket};
use crate::shards::Layout;
use crate::types::ShardId;
use axum::body::HttpBody;
use axum::extract::{ConnectInfo, FromRequest, State};
use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get, post};
use axum::{Json, Router};
use futures::StreamExt;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

#[derive(Clone)]
pub(super) struct AppState {
    pub shared: Arc<Shared>,
    pub jobs: Jobs,
    pub layout: Arc<Layout>,
    pub waiting: Waiting,
    pub slots: Arc<Slots>,
    pub bodies: Arc<BodyBudget>,
}

impl AppState {
    pub(crate) fn ensure_ready(&self) -> Result<(), ApiError> {
        if self.shared.is_ready() {
            Ok(())
        } else {
            let message = "the server is still loading its state";
            Err(ApiError::new("not-ready", true, message))
        }
    }

    /// Sends a request to a shard's replica and waits for the response. The replica enforces its own deadline;
    /// `max_wait` applies if it is stuck.
    pub async fn call(
        &self,
        shard: ShardId,
        permit: Option<Permit>,
        max_wait: Duration,
        input: impl FnOnce(Ticket) -> Input,
    ) -> Result<ApiResponse, ApiError> {
        let (reply, response_rx) = Reply::new(permit);
        let job = Job::Call(input(reply.ticket), reply);
        let result = match self.jobs.send(shard, job) {
            Ok(()) => timeout(max_wait, response_rx).await.ok(),
            Err(_) => None,
        };
        let message = "the server is stopping or stuck; the request may take effect";
        let no_response = || ApiError::new("no-answer", false, message);
        result.and_then(Result::ok).ok_or_else(no_response)?
    }
}

pub async fn serve(
    port: ClientListener,
    bodies: Arc<BodyBudget>,
    shared: Arc<Shared>,
    jobs: Jobs,
    layout: Arc<Layout>,
) {
    let app = AppState {
        shared,
        jobs,
        layout,
        waiting: Waiting::default(),
        slots: port.slots.clone(),
        bodies,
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
        .route("/admin/digest", get(admin::digest))
        .route("/admin/members", post(admin::members))
        .route("/admin/transfer", post(admin::transfer))
        .route("/admin/snapshot", post(admin::snapshot))
        .route("/admin/durable", post(admin::durable))
        .with_state(app)
        .into_make_service_with_connect_info::<Activity>();
    if let Err(error) = axum::serve(port, router).await {
        tracing::error!(%error, "the client port is closed");
    }
}

/// The header with the newest global snapshot that a response may reflect. If a client passes it with its next request,
/// a restore never keeps that client's later write without its earlier one.
const SNAPSHOT: HeaderName = HeaderName::from_static("strata-snapshot");

/// A complete request body. While this value exists, the connection counts as busy and the body's memory as used.
pub(super) struct Body {
    pub bytes: Vec<u8>,
    /// The header [`SNAPSHOT`].
    seen_snapshot: Option<HeaderValue>,
    _share: Share,
    _busy_guard: Option<BusyGuard>,
}

/// Why a request's body was not read.
enum BodyError {
    TooLarge,
    NoRoom,
    Broken(axum::Error),
    TimedOut(Duration),
}

impl From<NoRoom> for BodyError {
    fn from(_: NoRoom) -> Self {
        BodyError::NoRoom
    }
}

impl IntoResponse for BodyError {
    fn into_response(self) -> Response {
        let response = match self {
            BodyError::TooLarge => {
                let message = format!("the body has more than {MAX_BODY} bytes");
                ApiError::new("too-large", true, message).into_response()
            }
            BodyError::NoRoom => {
                let message = "the bodies of other requests need the memory";
                ApiError::new("overloaded", true, message).into_response()
            }
            BodyError::Broken(error) => {
                bad_request(format!("the body did not arrive: {error}")).into_response()
            }
            BodyError::TimedOut(limit) => {
                let error = bad_request(format!("the body did not arrive within {limit:?}"));
                (StatusCode::REQUEST_TIMEOUT, Json(error)).into_response()
            }
        };
        // The rest of an unread body cannot be distinguished from the next request.
        ([(header::CONNECTION, "close")], response).into_response()
    }
}

impl FromRequest<AppState> for Body {
    type Rejection = Response;

    async fn from_request(
        request: axum::extract::Request,
        app: &AppState,
    ) -> Result<Self, Response> {
        let activity = request.extensions().get::<ConnectInfo<Activity>>();
        let activity = activity.map(|ConnectInfo(activity)| activity.clone());
        let timeouts = activity
            .as_ref()
            .map(|activity| activity.timeouts)
            .unwrap_or_default();
        let busy_guard = activity.map(|activity| activity.work());
        let seen_snapshot = request.headers().get(SNAPSHOT).cloned();
        let mut share = app.bodies.share();
        let bytes = timeout(timeouts.body, read_body(request.into_body(), &mut share))
            .await
            .unwrap_or(Err(BodyError::TimedOut(timeouts.body)))
            .map_err(BodyError::into_response)?;
        Ok(Self {
            bytes,
            seen_snapshot,
            _share: share,
            _busy_guard: busy_guard,
        })
    }
}

async fn read_body(body: axum::body::Body, share: &mut Share) -> Result<Vec<u8>, BodyError> {
    // The hint is the declared length, if there is one.
    if body.size_hint().lower() > MAX_BODY as u64 {
        return Err(BodyError::TooLarge);
    }
    let mut chunks = body.into_data_stream();
    let mut bytes = Vec::new();
    loop {
        let chunk = tokio::select! {
            biased;
            chunk = chunks.next() => chunk,
            () = share.cancelled() => return Err(BodyError::NoRoom),
        };
        let Some(chunk) = chunk.transpose().map_err(BodyError::Broken)? else {
            share.complete()?;
            return Ok(bytes);
        };
        if bytes.len() + chunk.len() > MAX_BODY {
            return Err(BodyError::TooLarge);
        }
        bytes.extend_from_slice(&chunk);
        share.grow_to(bytes.capacity())?;
    }
}

/// Returns a handler for requests that are parsed with `read`.
fn requests(read: fn(&[u8]) -> Result<Request, RequestError>) -> MethodRouter<AppState> {
    post(
        move |State(app): State<AppState>, body: Body| async move { respond(&app, &body, read).await },
    )
}

fn read_registration(body: &[u8]) -> Result<Request, RequestError> {
    let body = if body.is_empty() { b"{}" } else { body };
    Request::read_as(OpName::Register, body)
}

async fn respond(
    app: &AppState,
    body: &Body,
    read: fn(&[u8]) -> Result<Request, RequestError>,
) -> Result<Response, ApiError> {
    let request = read(&body.bytes).map_err(bad_request)?;
    limits::check(&request.op)
        .map_err(|error| ApiError::new("too-large", true, error.to_string()))?;
    app.ensure_ready()?;
    let seen_snapshot: u64 = match &body.seen_snapshot {
        None => 0,
        Some(seen_snapshot) => {
            let number = seen_snapshot
                .to_str()
                .ok()
                .and_then(|seen_snapshot| seen_snapshot.parse().ok());
            let expected = "expected the number from an earlier response";
            number.ok_or_else(|| bad_request(format!("header {SNAPSHOT}: {expected}")))?
        }
    };
    let overloaded = || ApiError::new("overloaded", true, "too many requests are waiting");
    let permit = app.waiting.begin().ok_or_else(overloaded)?;
    let result = route::call(app, permit, seen_snapshot, request).await?;
    let header = (result.snapshot > 0).then(|| [(SNAPSHOT, result.snapshot.to_string())]);
    Ok((header, Json(result)).into_response())
}

pub(super) fn bad_request(why: impl ToString) -> ApiError {
    ApiError::new("bad-request", true, why.to_string())
}

/// Maps an error to a status code that shows whether the request can be retried, later or on another server.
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

async fn status(State(app): State<AppState>) -> Json<Status> {
    Json(app.shared.status())
}

async fn checkpoint(State(app): State<AppState>) -> StatusCode {
    match app.jobs.to_all(|| Input::Checkpoint) {
        Ok(()) => StatusCode::ACCEPTED,
        Err(_) => StatusCode::SERVICE_UNAVAILABLE,
    }
}

#[cfg(test)]
#[path = "http_tests.rs"]
mod tests;
