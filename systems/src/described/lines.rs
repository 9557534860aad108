//! Clients written in any language: a program reads requests and writes responses, one line of JSON each.
//!
//! A process serves as many clients concurrently as the description allows, and is reused after they are dropped. The
//! outcome is indefinite if the response times out, the process exits during the request, or the response is malformed.
//! Malformed responses are counted and quoted verbatim, and a history that has any proves nothing.
//!
//! This module interprets the lines. `process` exchanges them with one process, and `pool` manages all processes of a
//! run.

mod pool;
mod process;

pub use pool::ClientPool;

use super::node_context::NodeContext;
use crate::request::Failure;
use crate::{Client, Result};
use async_trait::async_trait;
use checker::history::jsonl::single;
use checker::{Op, Outcome, Reason, Ret, Value, store};
use pool::Slot;
use process::ProgramResponse;
use serde_json::Value as Json;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How long after its deadline a response may still arrive.
const GRACE: Duration = Duration::from_millis(200);
const NO_RESPONSE: &str = "timeout: no response from the client program";

pub struct LinesClient {
    programs: Arc<ClientPool>,
    node: NodeContext,
    slot: Option<Slot>,
    /// Takes the place of the slot if the store is a library.
    connection: super::library::Connection,
    /// Whether the next request tells the program to open a new connection.
    fresh: bool,
}

impl LinesClient {
    pub fn new(programs: Arc<ClientPool>, node: NodeContext) -> Self {
        Self {
            programs,
            node,
            slot: None,
            connection: Default::default(),
            fresh: false,
        }
    }

    fn request(
        &self,
        id: u64,
        client: u64,
        operation: &str,
        local_read: bool,
        deadline: Duration,
    ) -> String {
        let mut fields = serde_json::json!({
            "node": self.node.node().id().as_str(),
            "address": self.node.server(None).to_string(),
            "addresses": self.node.servers(),
            "deadline_ms": deadline.as_millis() as u64,
        });
        if let Some(clocks) = &self.programs.clocks {
            fields["time_us"] = clocks.read(self.node.node().id()).into();
        }
        let fresh = if self.fresh { ",\"fresh\":true" } else { "" };
        let local_read = if local_read { ",\"own\":true" } else { "" };
        let fields = fields.to_string();
        format!(
            "{{\"id\":{id},\"client\":{client},{operation}{local_read}{fresh},{}\n",
            &fields[1..]
        )
    }
}

/// Converts a response to the outcome of the operation.
fn parse_outcome(op: &Op, response: &Json) -> std::result::Result<Outcome, String> {
    let message = response.get("error").map(|error| match error {
        Json::String(text) => text.clone(),
        other => other.to_string(),
    });
    let reason =
        Reason::new(message.map_or_else(|| "no reason given".into(), text::secrets::masked));
    Ok(match response.get("type").and_then(Json::as_str) {
        Some("ok") if op.has_no_result() => Outcome::Ok(Ret::Done),
        Some("ok") => {
            let value = parse_integers(response.get("value").cloned().unwrap_or_default());
            Outcome::Ok(match single::decode_result(op, &value)? {
                Ret::Value(Value::Nil) if op.is_read_only() => {
                    Ret::Value(op.key().map_or(Value::Nil, store::initial_value))
                }
                result => result,
            })
        }
        Some("fail") if reason.code() == "unsupported" => {
            return Err(format!("the program does not support `{}`", op.name()));
        }
        Some("fail") => Outcome::Fail(reason),
        Some("info") => Failure::Indefinite(reason).outcome(op),
        _ => return Err("its `type` is not ok, fail or info".into()),
    })
}

/// Converts strings that spell an integer to numbers, since most stores keep only strings.
fn parse_integers(value: Json) -> Json {
    match value {
        Json::String(text) => match text.parse::<i64>() {
            Ok(number) if number.to_string() == text => number.into(),
            _ => text.into(),
        },
        Json::Array(items) => items.into_iter().map(parse_integers).collect(),
        other => other,
    }
}

impl LinesClient {
    /// Sends a request to the process that this client used last, if it is still alive. Returns the request line and
    /// the result of [`process::ClientProcess::send`]. Fails if no process is available.
    async fn exchange(
        &mut self,
        operation: &str,
        local_read: bool,
        deadline: Duration,
    ) -> Result<(
        String,
        std::result::Result<Option<ProgramResponse>, Failure>,
    )> {
        let id = self.programs.requests.fetch_add(1, Ordering::Relaxed);
        if self.node.deployment.description.is_library() {
            let request = format!("{{\"id\":{id},{operation}}}\n");
            let response = self
                .connection
                .send(
                    self.node.server(Some(self.node.serving_port())),
                    &request,
                    deadline,
                )
                .await;
            return Ok((request, response.map(|response| Some(Ok(response)))));
        }
        let cached = self.slot.take().filter(|slot| !slot.process.has_exited());
        // The previous user of another slot may have left a connection open.
        self.fresh |= cached.is_none();
        let slot = cached.map_or_else(|| self.programs.take(), Ok)?;
        let request = self.request(id, slot.number, operation, local_read, deadline);
        let response = slot.process.send(id, &request, deadline + GRACE).await;
        self.fresh = false;
        let is_hung = || slot.process.is_hung(self.programs.hang_timeout);
        match response {
            Err(_) => {}
            Ok(None) if is_hung() => self.programs.replace(slot),
            Ok(_) => self.slot = Some(slot),
        }
        Ok((request, response))
    }

    /// Performs an operation, and returns its outcome, the request line and the response, if any.
    async fn perform(
        &mut self,
        op: &Op,
        local_read: bool,
        deadline: Duration,
    ) -> (Outcome, String, Option<ProgramResponse>) {
        let (request, response) = match self
            .exchange(&single::encode_request(op), local_read, deadline)
            .await
        {
            Ok(exchanged) => exchanged,
            Err(error) => (
                String::new(),
                Err(Failure::definite(format!("client: {error}"))),
            ),
        };
        let outcome = match &response {
            Err(failure) => failure.clone().outcome(op),
            Ok(None) if self.programs.stats.responses.load(Ordering::Relaxed) == 0 => {
                let question = "is the machine overloaded, or does the program not flush its output after each line?";
                Failure::indefinite(format!("{NO_RESPONSE}; {question}")).outcome(op)
            }
            Ok(None) => Failure::indefinite(NO_RESPONSE).outcome(op),
            Ok(Some(Err(why))) => Failure::bad_response(why).outcome(op),
            Ok(Some(Ok(response))) => parse_outcome(op, response).unwrap_or_else(|why| {
                let stats = &self.programs.stats;
                stats.record_malformed(format!("{response} ({why})"));
                Failure::bad_response(why).outcome(op)
            }),
        };
        (outcome, request, response.ok().flatten())
    }

    /// Sends a control request, such as a status poll. The first argument is `f`, and the others are `value`.
    pub async fn call(
        &mut self,
        argv: &[String],
        limit: Duration,
    ) -> std::result::Result<Json, String> {
        let (f, value) = (Json::from(argv[0].as_str()), Json::from(&argv[1..]));
        let operation = format!(r#""f":{f},"value":{value}"#);
        let exchanged = self.exchange(&operation, false, limit).await;
        let (_, response) = exchanged.map_err(|error| error.to_string())?;
        let log = if self.node.deployment.description.is_library() {
            ""
        } else {
            "; see client.log"
        };
        let response = response.map_err(|failure| format!("{}{log}", failure.reason()))?;
        let response = response.ok_or("no response from the client program")??;
        if response["type"] == "ok" {
            Ok(response["value"].clone())
        } else {
            Err(response["error"]
                .as_str()
                .map_or_else(|| response.to_string(), str::to_owned))
        }
    }
}

#[async_trait]
impl Client for LinesClient {
    async fn invoke(&mut self, op: &Op, deadline: Duration) -> Outcome {
        self.perform(op, false, deadline).await.0
    }

    async fn trace(&mut self, op: &Op, deadline: Duration) -> (Outcome, Vec<String>) {
        let (outcome, request, response) = self.perform(op, false, deadline).await;
        let response = response
            .map(|response| response.map_or_else(|why| why, |response| response.to_string()));
        let request = Some(request.trim_end().to_owned());
        (outcome, request.into_iter().chain(response).collect())
    }

    async fn read_local(&mut self, read: &Op, deadline: Duration) -> Outcome {
        self.perform(read, true, deadline).await.0
    }

    fn disconnect(&mut self) {
        self.fresh = true;
    }
}

impl Drop for LinesClient {
    fn drop(&mut self) {
        if let Some(slot) = self.slot.take() {
            self.programs.idle.lock().push(slot);
        }
    }
}

#[cfg(test)]
#[path = "lines_tests.rs"]
mod tests;
