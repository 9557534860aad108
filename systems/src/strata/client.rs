//! An HTTP client for one strata server.
//!
//! [`operations`](super::operations) maps operations to requests and interprets the responses, and `request` classifies
//! failures. A dequeue or pop reads before it writes, and starts over if another client wins the race. This is safe
//! because the write failed definitely.

use super::operations::{Exchange, ExchangeStep};
use super::shards::Shards;
use crate::request::{Failure, classify, http};
use crate::{Client, Result};
use async_trait::async_trait;
use checker::{Op, Outcome, Reason};
use reqwest::header::HeaderValue;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use strata::api::{ApiError, ApiResponse, KvOp, Request};
use tokio::time::Instant;

pub(super) struct StrataClient {
    url: String,
    http: reqwest::Client,
    shards: Arc<Shards>,
    /// The newest global snapshot that a response has mentioned. It is sent with the next request.
    snapshot: Option<HeaderValue>,
}

const SNAPSHOT: &str = "strata-snapshot";

impl StrataClient {
    pub(super) fn new(server: SocketAddr, shards: Arc<Shards>) -> Result<Self> {
        Ok(Self {
            shards,
            url: format!("http://{server}/v1/kv"),
            http: http(1)?,
            snapshot: None,
        })
    }
}

#[async_trait]
impl Client for StrataClient {
    async fn invoke(&mut self, op: &Op, deadline: Duration) -> Outcome {
        self.perform(op, false, deadline).await
    }

    async fn read_local(&mut self, read: &Op, deadline: Duration) -> Outcome {
        self.perform(read, true, deadline).await
    }

    fn disconnect(&mut self) {
        // The connection pool belongs to the HTTP client, so a new client has no connection. Building one should not
        // fail after it has succeeded once. If it does, the old connection is kept.
        if let Ok(fresh) = http(1) {
            self.http = fresh;
        }
    }
}

impl StrataClient {
    async fn perform(&mut self, op: &Op, stale: bool, deadline: Duration) -> Outcome {
        let Some((mut exchange, mut kv)) = Exchange::begin(op) else {
            return Outcome::Fail(Reason::new(format!(
                "unsupported: strata does not support this form of {}",
                op.name()
            )));
        };
        let end = Instant::now() + deadline;
        loop {
            self.shards.assign(op, &mut kv);
            let remaining = end.saturating_duration_since(Instant::now());
            let response = match remaining.as_millis() {
                0 => Err(Failure::definite(
                    "timeout: the deadline passed before the request was sent",
                )),
                _ => self.send(kv, stale, remaining).await,
            };
            match exchange.on_response(response) {
                ExchangeStep::Ask(next) => kv = next,
                ExchangeStep::End(outcome) => return outcome,
            }
        }
    }

    async fn send(
        &mut self,
        op: KvOp,
        stale: bool,
        deadline: Duration,
    ) -> std::result::Result<ApiResponse, Failure> {
        let request = Request {
            op,
            session: None,
            stale,
            timeout_ms: Some(deadline.as_millis().try_into().unwrap_or(u64::MAX)),
        };
        let mut builder = self.http.post(&self.url).timeout(deadline);
        if let Some(snapshot) = &self.snapshot {
            builder = builder.header(SNAPSHOT, snapshot);
        }
        let response = builder.json(&request).send().await.map_err(classify)?;
        if let Some(snapshot) = response.headers().get(SNAPSHOT) {
            self.snapshot = Some(snapshot.clone());
        }
        let status = response.status();
        let body = response.bytes().await.map_err(classify)?;
        if status == reqwest::StatusCode::OK {
            return serde_json::from_slice(&body).map_err(Failure::bad_response);
        }
        let malformed_error =
            |_| Failure::bad_response(format!("status {} without a reason", status.as_u16()));
        let error: ApiError = serde_json::from_slice(&body).map_err(malformed_error)?;
        let reason = format!("{}: {}", error.code, error.message);
        Err(if error.definite {
            Failure::definite(reason)
        } else {
            Failure::indefinite(reason)
        })
    }
}

#[cfg(test)]
#[path = "client_tests.rs"]
mod tests;
