//! The operation `watch`: extracts events from responses, including streaming HTTP responses with one message per line.

use super::connections::Connections;
use super::endpoint::Endpoint;
use super::request::Request;
use super::response::{Conditions, Selector, ServerResponse, plain};
use super::template::{Check, Resolver};
use crate::request::{Failure, classify};
use checker::store::PROGRESS;
use checker::{Key, Op, Ret, Value};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value as Json;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// How long a new subscription to a whole stream waits for its first event.
const FIRST_EVENT_TIMEOUT: Duration = Duration::from_millis(500);
/// How long any other watch waits. Its subscription stays open, and the client has other operations to perform meanwhile.
const EVENT_TIMEOUT: Duration = Duration::from_millis(20);
/// How long a watch waits for more events after the first.
const LINGER: Duration = Duration::from_millis(1);
/// Timeout of a subscription, which is as long as the longest run.
const STREAM_TIMEOUT: Duration = Duration::from_secs(86_400);
const MAX_MESSAGE_BYTES: usize = 16 << 20;

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Events {
    /// Selects the list of events in a message. `position`, `value` and `removed` apply to one element of that list.
    each: Selector,
    /// Selects the event's position in the store's history.
    position: Selector,
    /// Selects the value that the event is about.
    value: Selector,
    /// The conditions under which the event is a removal.
    removed: Option<Conditions>,
    /// Selects the first position that has not been compacted, in a message that reports a compaction.
    compacted: Option<Selector>,
    /// How a progress notification is recognized. Only the operation `watch-progress` has them.
    progress: Option<Progress>,
    /// Whether a watch may begin at a position that the stream has not reached, and then waits for it.
    #[serde(default, rename = "future-starts")]
    pub(super) future_starts: bool,
}

/// A message which promises that all events up to a position have been delivered.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Progress {
    /// The conditions under which a message is a progress notification.
    #[serde(rename = "if")]
    conditions: Conditions,
    /// Selects its position.
    position: Selector,
}

/// A streaming response that is still open.
pub struct Subscription {
    response: reqwest::Response,
    unread: Vec<u8>,
    /// The watch operation that this stream can serve next.
    next_op: Op,
}

/// Returns the number at the end of the selected string: `7` for both `0-7` and `stream/7`.
fn number(
    selector: &Selector,
    event: &ServerResponse,
    resolver: &dyn Resolver,
) -> Result<i64, String> {
    let found = selector.read(event, resolver)?;
    let text = plain(&found).unwrap_or_default();
    let digits = text.rsplit(|c: char| !c.is_ascii_digit()).next();
    let number = digits.and_then(|digits| digits.parse().ok());
    number.ok_or_else(|| {
        format!(
            "{found} does not end with a number, in the event {}",
            event.in_short()
        )
    })
}

impl Events {
    pub(super) fn has_progress(&self) -> bool {
        self.progress.is_some()
    }

    /// Validates the placeholders.
    pub(super) fn check(&self, known: Check<'_>) -> Result<(), String> {
        let progress = self.progress.as_ref();
        let mut conditions = self
            .removed
            .iter()
            .chain(progress.map(|progress| &progress.conditions));
        conditions.try_for_each(|conditions| conditions.check(known))?;
        let optional = self
            .compacted
            .iter()
            .chain(progress.map(|progress| &progress.position));
        let mut selectors = [&self.each, &self.position, &self.value]
            .into_iter()
            .chain(optional);
        selectors.try_for_each(|selector| selector.check(known))
    }

    fn extract(
        &self,
        message: &ServerResponse,
        resolver: &dyn Resolver,
    ) -> Result<Vec<(Key, Value)>, String> {
        let retained = self
            .compacted
            .as_ref()
            .and_then(|selector| selector.number(message, resolver));
        let compaction_marker = retained
            .filter(|retained| *retained > 0)
            .map(|retained| (Key::Int((retained - 1) as i64), Value::Nil));
        let mut received = Vec::from_iter(compaction_marker);
        if let Some(progress) = &self.progress
            && progress.conditions.hold(message, resolver)
        {
            let position = number(&progress.position, message, resolver)?;
            received.push((Key::Int(position), Value::Text(PROGRESS.into())));
        }
        let events = match self.each.read(message, resolver)? {
            Json::Null => Vec::new(),
            Json::Array(events) => events,
            single => vec![single],
        };
        for event in events.into_iter().map(ServerResponse::of_json) {
            let is_removal = self
                .removed
                .as_ref()
                .is_some_and(|when| when.hold(&event, resolver));
            let value = number(&self.value, &event, resolver)?;
            received.push((
                Key::Int(number(&self.position, &event, resolver)?),
                Value::Int(if is_removal { -value } else { value }),
            ));
        }
        Ok(received)
    }

    /// Performs a watch. The open subscription is reused if it continues at the position where the watch begins.
    pub(super) async fn watch(
        &self,
        (template, op): (&Request, &Op),
        connections: &mut Connections,
        server: &Endpoint,
        resolver: &dyn Resolver,
        limit: Duration,
    ) -> Result<Ret, Failure> {
        let events = |message: ServerResponse| {
            if template.is_success(&message, resolver) {
                self.extract(&message, &template.scope(resolver))
                    .map_err(|why| Failure::definite(format!("bad-answer: {why}")))
            } else {
                Err(Failure::definite(format!("answer: {}", message.in_short())))
            }
        };
        let mut event_timeout = EVENT_TIMEOUT;
        let mut open = match connections
            .subscription
            .take()
            .filter(|open| open.next_op == *op)
        {
            Some(open) => open,
            None => {
                let Some(request) = template.http(connections, server, resolver)? else {
                    let reply = template.send(connections, server, resolver, limit).await?;
                    return Ok(Ret::Map(events(reply)?.into()));
                };
                if matches!(op, Op::Watch { after: 0, .. }) {
                    event_timeout = FIRST_EVENT_TIMEOUT;
                }
                let response = timeout(limit, request.timeout(STREAM_TIMEOUT).send())
                    .await
                    .map_err(|_| Failure::definite("timeout"))?;
                Subscription {
                    response: response.map_err(classify)?,
                    unread: Vec::new(),
                    next_op: op.clone(),
                }
            }
        };
        let (mut received, mut end) = (Vec::new(), Instant::now() + event_timeout.min(limit));
        while let Ok(message) = timeout_at(end, open.message()).await {
            let (message, is_last) = message?;
            received.extend(events(message)?);
            // A store that reports a compaction has cancelled the subscription.
            if is_last || matches!(received.last(), Some((_, Value::Nil))) {
                return Ok(Ret::Map(received.into()));
            }
            let last_event = received
                .iter()
                .rfind(|(_, value)| matches!(value, Value::Int(_)));
            if let (Some((Key::Int(last), _)), Op::Watch { after, .. }) =
                (last_event, &mut open.next_op)
            {
                *after = *last;
                end = end.min(Instant::now() + LINGER);
            }
        }
        connections.subscription = Some(open);
        Ok(Ret::Map(received.into()))
    }
}

impl Subscription {
    /// Returns the next line, and whether it is the last of the response. This method is cancel safe.
    async fn message(&mut self) -> Result<(ServerResponse, bool), Failure> {
        let (length, is_last) = loop {
            if let Some(end) = self.unread.iter().position(|byte| *byte == b'\n') {
                break (end + 1, false);
            }
            if self.unread.len() > MAX_MESSAGE_BYTES {
                return Err(Failure::definite(
                    "bad-answer: a line is longer than 16 MiB",
                ));
            }
            match self.response.chunk().await.map_err(classify)? {
                Some(bytes) => self.unread.extend(bytes),
                None => break (self.unread.len(), true),
            }
        };
        let text = String::from_utf8_lossy(self.unread.drain(..length).as_slice()).into_owned();
        let message = ServerResponse::of_text(Some(self.response.status().as_u16()), text);
        // Ignoring the line would make it look as if the store had skipped events.
        if !message.text.trim().is_empty() && message.json().is_none() {
            return Err(Failure::definite(format!(
                "bad-answer: a line is not JSON: {}",
                message.in_short()
            )));
        }
        Ok((message, is_last))
    }
}
