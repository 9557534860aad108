//! One request to a server, as a description writes it, and what its answer means.

use super::answer::{Conditions, Place, ServerAnswer};
use super::body::Body;
use super::redis;
use super::subscription::{Events, Subscription};
use super::template::{Check, Name, Names, Template, fill_all};
use crate::request::{Failure, classify, connect, within};
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Of an answer over plain TCP.
const MOST_TEXT: u64 = 1 << 20;

/// See the module. Exactly one of `get`, `post`, `put`, `delete`, `redis`, `tcp`, `command` and `client` is there.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Ask {
    /// Of this server; the description's own where there is none.
    pub port: Option<u16>,
    pub get: Option<Template>,
    pub post: Option<Template>,
    pub put: Option<Template>,
    pub delete: Option<Template>,
    pub headers: BTreeMap<String, Template>,
    pub body: Option<Body>,
    /// A command and its arguments.
    pub redis: Vec<Template>,
    /// A text that is sent; the answer is what comes until the server closes the connection.
    pub tcp: Option<Template>,
    /// Runs on the node; it is done if it ends with 0.
    pub command: Vec<Template>,
    /// For the client program: its `f`, then the texts of its `value`.
    pub client: Vec<Template>,
    /// Names for parts that are needed more than once.
    #[serde(rename = "let")]
    pub names: BTreeMap<String, Template>,
    /// When it was done. Nothing: an HTTP status from 200 to 299, or no error.
    pub ok: Conditions,
    /// When it certainly was not, and never will be.
    pub fail: Several<Conditions>,
    /// What was read.
    pub value: Option<Place>,
    /// What a watch got.
    pub events: Option<Events>,
    /// When this server is the leader.
    pub leads: Option<Conditions>,
    /// What the server says of itself, by the names of [`Told`](super::status::Told).
    pub tells: BTreeMap<super::status::Told, Place>,
}

/// One, or a list of them.
#[derive(Clone, Debug, PartialEq)]
pub struct Several<T>(pub Vec<T>);

/// Connections of one client to one server; the one that speaks Redis' protocol is made when it is needed.
pub struct Connections {
    http: reqwest::Client,
    redis: Option<redis::Connection>,
    pub(super) subscription: Option<Subscription>,
}

enum Method<'a> {
    Http(reqwest::Method, &'a Template),
    Redis,
    Tcp(&'a Template),
    /// A command, or words for the client program: see `Described::send`.
    Words(&'a [Template]),
}

impl Ask {
    fn methods(&self) -> Vec<Method<'_>> {
        use reqwest::Method as Http;
        let paths = [
            (Http::GET, &self.get),
            (Http::POST, &self.post),
            (Http::PUT, &self.put),
            (Http::DELETE, &self.delete),
        ];
        let http = paths
            .into_iter()
            .filter_map(|(method, path)| Some(Method::Http(method, path.as_ref()?)));
        http.chain((!self.redis.is_empty()).then_some(Method::Redis))
            .chain(self.tcp.as_ref().map(Method::Tcp))
            .chain(
                [&self.command, &self.client]
                    .into_iter()
                    .filter(|words| !words.is_empty())
                    .map(|words| Method::Words(words)),
            )
            .collect()
    }

    /// The names that it gives to its own parts, before all others.
    fn scope(&self, names: &dyn Names) -> Result<impl Names, String> {
        let mut own = BTreeMap::new();
        for (name, template) in &self.names {
            own.insert(name, template.fill(names)?);
        }
        Ok(move |name: &Name| own.get(&name.name).cloned().or_else(|| names.owned(name)))
    }

    /// Checks that it can be sent, and every name in it.
    pub fn check(&self, known: Check<'_>) -> Result<(), String> {
        match self.methods().as_slice() {
            [Method::Http(..)] => {}
            [_] if self.body.is_some() || !self.headers.is_empty() => {
                return Err("only requests over HTTP have a body or headers".into());
            }
            [_] => {}
            [] => return Err("it says no request: one of get, post, put, delete, redis, tcp, command, client".into()),
            _ => return Err("it says more than one request; one of get, post, put, delete, redis, tcp, command, client is allowed".into()),
        }
        let reads = !self.ok.is_empty() || !self.fail.0.is_empty() || self.value.is_some();
        if !self.command.is_empty() && (reads || !self.names.is_empty()) {
            return Err(
                "a command is done if it ends with 0; it has no `ok`, `fail`, `value` or `let`"
                    .into(),
            );
        }
        let local = |name: &Name| match self.names.contains_key(&name.name) {
            true => Ok(()),
            false => known(name),
        };
        let paths = [&self.get, &self.post, &self.put, &self.delete, &self.tcp];
        let mut templates = paths
            .into_iter()
            .flatten()
            .chain(&self.redis)
            .chain(&self.command)
            .chain(&self.client)
            .chain(self.headers.values());
        templates.try_for_each(|template| template.check(&local))?;
        self.names
            .values()
            .try_for_each(|template| template.check(known))?;
        match &self.body {
            Some(body) => body.check(&local),
            None => Ok(()),
        }
    }

    /// The request as a command of a shell.
    pub(super) fn command(
        &self,
        host: &str,
        port: u16,
        names: &dyn Names,
    ) -> Result<String, String> {
        let scope = self.scope(names)?;
        let port = self.port.unwrap_or(port);
        let (program, mut rest) = match self.methods().first() {
            Some(Method::Http(method, path)) => (
                format!("curl -X {method}"),
                vec![format!("http://{host}:{port}{}", path.fill(&scope)?)],
            ),
            Some(Method::Tcp(text)) => {
                return Ok(format!(
                    "printf %s {} | nc {host} {port}",
                    text::shell::quoted(&text.fill(&scope)?)
                ));
            }
            _ => (
                format!("redis-cli -h {host} -p {port}"),
                fill_all(&self.redis, &scope)?,
            ),
        };
        for (name, value) in &self.headers {
            rest.extend(["-H".into(), format!("{name}: {}", value.fill(&scope)?)]);
        }
        if let Some(body) = &self.body {
            let (text, kind) = body.fill(&scope)?;
            rest.extend([
                "-H".into(),
                format!("content-type: {kind}"),
                "--data-raw".into(),
                text,
            ]);
        }
        Ok(format!(
            "{program} {}",
            text::shell::command(rest.iter().map(String::as_str))
        ))
    }

    /// The request in a line, for people.
    pub fn shown(&self, names: &dyn Names) -> Result<String, String> {
        let scope = self.scope(names)?;
        Ok(match self.methods().first() {
            Some(Method::Http(method, path)) => match &self.body {
                Some(body) => format!("{method} {} {}", path.fill(&scope)?, body.fill(&scope)?.0),
                None => format!("{method} {}", path.fill(&scope)?),
            },
            Some(Method::Tcp(text)) => text.fill(&scope)?,
            Some(Method::Words(texts)) => fill_all(texts, &scope)?.join(" "),
            _ => fill_all(&self.redis, &scope)?.join(" "),
        })
    }

    /// The request, if it is one over HTTP.
    pub(super) fn http(
        &self,
        connections: &Connections,
        server: SocketAddr,
        names: &dyn Names,
    ) -> Result<Option<reqwest::RequestBuilder>, Failure> {
        let Some(Method::Http(method, path)) = self.methods().into_iter().next() else {
            return Ok(None);
        };
        let scope = self.scope(names).map_err(unsent)?;
        let url = format!("http://{server}{}", path.fill(&scope).map_err(unsent)?);
        let mut request = connections.http.request(method, url);
        if let Some(body) = &self.body {
            let (text, kind) = body.fill(&scope).map_err(unsent)?;
            request = request.header("content-type", kind).body(text);
        }
        for (name, value) in &self.headers {
            request = request.header(name, value.fill(&scope).map_err(unsent)?);
        }
        Ok(Some(request))
    }

    /// Sends the request to a server. An answer is whatever came, errors that the server reports included.
    pub async fn send(
        &self,
        connections: &mut Connections,
        server: SocketAddr,
        names: &dyn Names,
        limit: Duration,
    ) -> Result<ServerAnswer, Failure> {
        if let Some(request) = self.http(connections, server, names)? {
            let response = request.timeout(limit).send().await.map_err(classify)?;
            let status = response.status().as_u16();
            let text = response.text().await.map_err(classify)?;
            return Ok(ServerAnswer::of_text(Some(status), text));
        }
        let scope = self.scope(names).map_err(unsent)?;
        match self.methods().first() {
            Some(Method::Tcp(text)) => {
                let text = text.fill(&scope).map_err(unsent)?;
                exchange(server, &text, limit).await
            }
            _ => {
                let words = fill_all(&self.redis, &scope).map_err(unsent)?;
                redis::ask(&mut connections.redis, server, &words, limit).await
            }
        }
    }

    /// What the client program is asked.
    pub(super) fn client_words(&self, names: &dyn Names) -> Result<Vec<String>, String> {
        fill_all(&self.client, &self.scope(names)?)
    }

    /// Whether the answer says that it was done.
    pub fn done(&self, answer: &ServerAnswer, names: &dyn Names) -> bool {
        match self.ok.is_empty() {
            true => {
                answer.error.is_none()
                    && answer
                        .status
                        .is_none_or(|status| (200..300).contains(&status))
            }
            false => self.ok.hold(answer, names),
        }
    }
}

fn unsent(error: String) -> Failure {
    Failure::definite(format!("unsupported: {error}"))
}

/// Sends a text and takes what comes until the server closes the connection.
async fn exchange(
    server: SocketAddr,
    text: &str,
    limit: Duration,
) -> Result<ServerAnswer, Failure> {
    let mut stream = connect(server, limit).await?;
    let talk = async {
        stream.write_all(text.as_bytes()).await?;
        let mut answer = Vec::new();
        stream.take(MOST_TEXT).read_to_end(&mut answer).await?;
        Ok(String::from_utf8_lossy(&answer).into_owned())
    };
    Ok(ServerAnswer::of_text(None, within(limit, talk).await?))
}

impl Connections {
    /// Of a client that asks time and again.
    pub fn kept() -> crate::Result<Self> {
        Ok(Self::through(crate::request::http(1)?))
    }

    /// New ones, as this HTTP client makes them.
    pub fn through(http: reqwest::Client) -> Self {
        Self {
            http,
            redis: None,
            subscription: None,
        }
    }
}

impl<T> Default for Several<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Several<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Either<T>(PhantomData<T>);

        impl<'de, T: Deserialize<'de>> Visitor<'de> for Either<T> {
            type Value = Vec<T>;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("one, or a list")
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Vec<T>, A::Error> {
                Ok(vec![T::deserialize(MapAccessDeserializer::new(map))?])
            }

            fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Vec<T>, A::Error> {
                Vec::deserialize(SeqAccessDeserializer::new(list))
            }
        }

        deserializer.deserialize_any(Either(PhantomData)).map(Self)
    }
}
