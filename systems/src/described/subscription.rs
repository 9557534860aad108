//! The operation `watch`: where its events are in an answer, and answers over HTTP that stay open, a message on each line.

use super::answer::{Conditions, Place, ServerAnswer, plain};
use super::ask::{Ask, Connections};
use super::template::Names;
use crate::request::{Failure, classify};
use checker::{Key, Op, Ret, Value};
use serde::Deserialize;
use serde_json::Value as Json;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// A watch waits so long for its first event, and so long for more.
const WAIT: Duration = Duration::from_millis(500);
const LINGER: Duration = Duration::from_millis(1);
/// Of a subscription: as long as the longest run.
const LIFE: Duration = Duration::from_secs(86_400);
const MESSAGE_MOST: usize = 16 << 20;

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Events {
    /// Their list in a message. The next three are of one element.
    each: Place,
    position: Place,
    value: Place,
    removed: Option<Conditions>,
    /// In a message that says so: the first position that has not been compacted.
    compacted: Option<Place>,
}

/// An answer that has not ended.
pub struct Subscription {
    response: reqwest::Response,
    unread: Vec<u8>,
    /// The watch that it can serve next.
    continues: Op,
}

/// The number with which the text at a place ends: `7` of `0-7` and of `stream/7`.
fn number(place: &Place, event: &ServerAnswer) -> Result<i64, String> {
    let found = place.read(event)?;
    let text = plain(&found).unwrap_or_default();
    let digits = text.rsplit(|sign: char| !sign.is_ascii_digit()).next();
    let number = digits.and_then(|digits| digits.parse().ok());
    number.ok_or_else(|| {
        format!(
            "{found} ends with no number, in the event {}",
            event.in_short()
        )
    })
}

impl Events {
    fn of(&self, message: &ServerAnswer, names: &dyn Names) -> Result<Vec<(Key, Value)>, String> {
        let kept = self
            .compacted
            .as_ref()
            .and_then(|place| place.number(message));
        let gone = kept
            .filter(|kept| *kept > 0)
            .map(|kept| (Key::Int((kept - 1) as i64), Value::Nil));
        let mut given = Vec::from_iter(gone);
        let events = match self.each.read(message)? {
            Json::Null => Vec::new(),
            Json::Array(events) => events,
            one => vec![one],
        };
        for event in events.into_iter().map(ServerAnswer::of_json) {
            let is_removal = self
                .removed
                .as_ref()
                .is_some_and(|when| when.hold(&event, names));
            let value = number(&self.value, &event)?;
            given.push((
                Key::Int(number(&self.position, &event)?),
                Value::Int(if is_removal { -value } else { value }),
            ));
        }
        Ok(given)
    }

    /// Performs a watch, with the open subscription if that goes on where the watch begins.
    pub(super) async fn watch(
        &self,
        (ask, op): (&Ask, &Op),
        connections: &mut Connections,
        server: SocketAddr,
        names: &dyn Names,
        limit: Duration,
    ) -> Result<Ret, Failure> {
        let events = |message: ServerAnswer| match ask.done(&message, names) {
            true => self
                .of(&message, names)
                .map_err(|why| Failure::definite(format!("bad-answer: {why}"))),
            false => Err(Failure::definite(format!("answer: {}", message.in_short()))),
        };
        let mut open = match connections
            .subscription
            .take()
            .filter(|open| open.continues == *op)
        {
            Some(open) => open,
            None => {
                let Some(request) = ask.http(connections, server, names)? else {
                    let answer = ask.send(connections, server, names, limit).await?;
                    return Ok(Ret::Map(events(answer)?.into()));
                };
                let response = timeout(limit, request.timeout(LIFE).send())
                    .await
                    .map_err(|_| Failure::definite("timeout"))?;
                Subscription {
                    response: response.map_err(classify)?,
                    unread: Vec::new(),
                    continues: op.clone(),
                }
            }
        };
        let (mut given, mut end) = (Vec::new(), Instant::now() + WAIT.min(limit));
        while let Ok(message) = timeout_at(end, open.message()).await {
            let (message, is_last) = message?;
            given.extend(events(message)?);
            // A store that tells of a compaction has cancelled the subscription.
            if is_last || matches!(given.last(), Some((_, Value::Nil))) {
                return Ok(Ret::Map(given.into()));
            }
            if let (Some((Key::Int(last), _)), Op::Watch { after, .. }) =
                (given.last(), &mut open.continues)
            {
                *after = *last;
                end = end.min(Instant::now() + LINGER);
            }
        }
        connections.subscription = Some(open);
        Ok(Ret::Map(given.into()))
    }
}

impl Subscription {
    /// The next line, and whether the answer ends with it. Nothing is lost if this is cancelled.
    async fn message(&mut self) -> Result<(ServerAnswer, bool), Failure> {
        let (length, is_last) = loop {
            if let Some(end) = self.unread.iter().position(|byte| *byte == b'\n') {
                break (end + 1, false);
            }
            if self.unread.len() > MESSAGE_MOST {
                return Err(Failure::definite("bad-answer: a line of more than 16 MiB"));
            }
            match self.response.chunk().await.map_err(classify)? {
                Some(bytes) => self.unread.extend(bytes),
                None => break (self.unread.len(), true),
            }
        };
        let text = String::from_utf8_lossy(self.unread.drain(..length).as_slice()).into_owned();
        let message = ServerAnswer::of_text(Some(self.response.status().as_u16()), text);
        // To pass over it would look like a store that skips events.
        if !message.text.trim().is_empty() && message.json().is_none() {
            return Err(Failure::definite(format!(
                "bad-answer: a line that is no JSON: {}",
                message.in_short()
            )));
        }
        Ok((message, is_last))
    }
}
