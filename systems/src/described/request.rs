//! A request as written in a description: how to send it, and how to interpret the response.

use super::body::Body;
use super::redis;
use super::response::{Conditions, Selector, ServerResponse};
use super::subscription::{Events, Subscription};
use super::template::{Check, Placeholder, Resolver, Template, fill_all};
use crate::request::{Failure, classify, connect, within};
use schemars::JsonSchema;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Maximum size of a response over plain TCP.
const MAX_TCP_RESPONSE_BYTES: u64 = 1 << 20;

/// The placeholders that stand for a server or a key, which cannot begin the path of a URL.
const NOT_PATHS: [&str; 7] = ["addr", "first", "leader", "target", "node", "port", "key"];

/// A request to a server. Exactly one of `get`, `post`, `put`, `delete`, `redis`, `tcp`, `command` and `client` must be
/// set.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Request {
    /// The server port to connect to. Defaults to the description's `port`.
    #[schemars(range(min = 1))]
    pub port: Option<u16>,
    /// The path of an HTTP GET request.
    pub get: Option<Template>,
    /// The path of an HTTP POST request.
    pub post: Option<Template>,
    /// The path of an HTTP PUT request.
    pub put: Option<Template>,
    /// The path of an HTTP DELETE request.
    pub delete: Option<Template>,
    /// HTTP headers.
    pub headers: BTreeMap<String, Template>,
    /// The HTTP body: a string, or a structure that is sent as JSON.
    #[schemars(with = "Option<serde_json::Value>")]
    pub body: Option<Body>,
    /// A Redis command and its arguments.
    pub redis: Vec<Template>,
    /// Text to send over TCP. The response is everything received until the server closes the connection.
    pub tcp: Option<Template>,
    /// A command to run on the node. It succeeds if it exits with code 0.
    pub command: Vec<Template>,
    /// A call to the client program: its `f`, followed by the strings of its `value`.
    pub client: Vec<Template>,
    /// Local placeholders for parts that are used more than once.
    #[serde(rename = "let")]
    pub names: BTreeMap<String, Template>,
    /// The conditions for success. If empty, success is an HTTP status from 200 to 299, or the absence of an error.
    pub ok: Conditions,
    /// The conditions under which the request definitely did not take effect, and never will.
    pub fail: OneOrMany<Conditions>,
    /// Selects the value that was read.
    pub value: Option<Selector>,
    /// How to extract the events of a watch.
    pub events: Option<Events>,
    /// The conditions under which this server is the leader.
    #[serde(alias = "leads")]
    pub is_leader: Option<Conditions>,
    /// A selector for each status field that the response reports.
    #[serde(alias = "tells")]
    #[schemars(schema_with = "super::description::schema::status_fields")]
    pub reports: BTreeMap<super::status::StatusField, Selector>,
}

/// A single item or a list of items.
#[derive(Clone, Debug, PartialEq)]
pub struct OneOrMany<T>(pub Vec<T>);

/// One client's connections to one server. The Redis connection is opened on first use.
pub struct Connections {
    http: reqwest::Client,
    redis: Option<redis::Connection>,
    pub(super) subscription: Option<Subscription>,
}

enum Method<'a> {
    Http(reqwest::Method, &'a Template),
    Redis,
    Tcp(&'a Template),
    /// A command, or a call to the client program. See `Described::send`.
    Program(&'a [Template]),
}

impl Request {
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
                    .filter(|argv| !argv.is_empty())
                    .map(|argv| Method::Program(argv)),
            )
            .collect()
    }

    /// Returns a resolver in which the request's `let` placeholders shadow those of `resolver`.
    fn scope(&self, resolver: &dyn Resolver) -> Result<impl Resolver, String> {
        let mut locals = BTreeMap::new();
        for (name, template) in &self.names {
            locals.insert(name, template.fill(resolver)?);
        }
        Ok(move |name: &Placeholder| {
            locals
                .get(&name.name)
                .cloned()
                .or_else(|| resolver.owned(name))
        })
    }

    /// Checks that the request is well-formed and that all its placeholders are known.
    pub fn check(&self, known: Check<'_>) -> Result<(), String> {
        match self.methods().as_slice() {
            [Method::Http(method, path)] => self.check_path(method, path)?,
            [_] if self.body.is_some() || !self.headers.is_empty() => {
                return Err("only HTTP requests can have a body or headers".into());
            }
            [_] => {}
            [] => return Err("no request is given; use one of get, post, put, delete, redis, tcp, command, client".into()),
            _ => return Err("more than one request is given; use only one of get, post, put, delete, redis, tcp, command, client".into()),
        }
        let inspects_response =
            !self.ok.is_empty() || !self.fail.0.is_empty() || self.value.is_some();
        if !self.command.is_empty() && (inspects_response || !self.names.is_empty()) {
            return Err(
                "a command succeeds if it exits with code 0, so it cannot have `ok`, `fail`, `value` or `let`"
                    .into(),
            );
        }
        let local = |name: &Placeholder| {
            if self.names.contains_key(&name.name) {
                Ok(())
            } else {
                known(name)
            }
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

    /// Rejects a path that cannot follow the server's address in a URL.
    fn check_path(&self, method: &reqwest::Method, path: &Template) -> Result<(), String> {
        let may_be_path = |name: &Placeholder| {
            let root = name.name.split('.').next().unwrap_or_default();
            self.names.contains_key(&name.name) || !NOT_PATHS.contains(&root)
        };
        match path.first_placeholder() {
            Some(name) if may_be_path(name) => Ok(()),
            _ => check_path(
                method,
                &path.fill(&|_: &Placeholder| Some("name".to_owned()))?,
            ),
        }
    }

    /// Formats the request as a shell command.
    pub(super) fn command(
        &self,
        host: &str,
        port: u16,
        resolver: &dyn Resolver,
    ) -> Result<String, String> {
        let scope = self.scope(resolver)?;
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

    /// Formats the request as one human-readable line.
    pub fn describe(&self, resolver: &dyn Resolver) -> Result<String, String> {
        let scope = self.scope(resolver)?;
        Ok(match self.methods().first() {
            Some(Method::Http(method, path)) => match &self.body {
                Some(body) => format!("{method} {} {}", path.fill(&scope)?, body.fill(&scope)?.0),
                None => format!("{method} {}", path.fill(&scope)?),
            },
            Some(Method::Tcp(text)) => text.fill(&scope)?,
            Some(Method::Program(texts)) => fill_all(texts, &scope)?.join(" "),
            _ => fill_all(&self.redis, &scope)?.join(" "),
        })
    }

    /// Builds the HTTP request, or returns `None` if another protocol is used.
    pub(super) fn http(
        &self,
        connections: &Connections,
        server: SocketAddr,
        resolver: &dyn Resolver,
    ) -> Result<Option<reqwest::RequestBuilder>, Failure> {
        let Some(Method::Http(method, path)) = self.methods().into_iter().next() else {
            return Ok(None);
        };
        let scope = self.scope(resolver).map_err(unsupported)?;
        let path = path.fill(&scope).map_err(unsupported)?;
        check_path(&method, &path).map_err(unsupported)?;
        let url = format!("http://{server}{path}");
        let mut request = connections.http.request(method, url);
        if let Some(body) = &self.body {
            let (text, kind) = body.fill(&scope).map_err(unsupported)?;
            request = request.header("content-type", kind).body(text);
        }
        for (name, value) in &self.headers {
            request = request.header(name, value.fill(&scope).map_err(unsupported)?);
        }
        Ok(Some(request))
    }

    /// Sends the request to a server. An error that the server reports is returned as a response, not as a failure.
    pub async fn send(
        &self,
        connections: &mut Connections,
        server: SocketAddr,
        resolver: &dyn Resolver,
        limit: Duration,
    ) -> Result<ServerResponse, Failure> {
        if let Some(request) = self.http(connections, server, resolver)? {
            let response = request.timeout(limit).send().await.map_err(classify)?;
            let status = response.status().as_u16();
            let text = response.text().await.map_err(classify)?;
            return Ok(ServerResponse::of_text(Some(status), text));
        }
        let scope = self.scope(resolver).map_err(unsupported)?;
        match self.methods().first() {
            Some(Method::Tcp(text)) => {
                let text = text.fill(&scope).map_err(unsupported)?;
                exchange(server, &text, limit).await
            }
            _ => {
                let argv = fill_all(&self.redis, &scope).map_err(unsupported)?;
                redis::send(&mut connections.redis, server, &argv, limit).await
            }
        }
    }

    /// Returns the arguments of a call to the client program.
    pub(super) fn client_args(&self, resolver: &dyn Resolver) -> Result<Vec<String>, String> {
        fill_all(&self.client, &self.scope(resolver)?)
    }

    /// Returns whether the response reports success.
    pub fn is_success(&self, response: &ServerResponse, resolver: &dyn Resolver) -> bool {
        if self.ok.is_empty() {
            response.error.is_none()
                && response
                    .status
                    .is_none_or(|status| (200..300).contains(&status))
        } else {
            self.ok.hold(response, resolver)
        }
    }
}

fn check_path(method: &reqwest::Method, path: &str) -> Result<(), String> {
    if path.is_empty() || path.starts_with(['/', '?']) {
        return Ok(());
    }
    let scheme = path
        .split_once("://")
        .map(|(scheme, _)| scheme.to_lowercase());
    let advice = match scheme.as_deref() {
        Some("https") => {
            ", not a URL. Requests use plain HTTP; TLS needs a client program (docs/your-store.md)"
        }
        Some(_) => ", not a URL. The request goes to the node's address and its `port`",
        None => " that begins with `/`. The request goes to the node's address and its `port`",
    };
    Err(format!(
        "`{}` takes a path{advice}",
        method.as_str().to_lowercase()
    ))
}

fn unsupported(error: String) -> Failure {
    Failure::definite(format!("unsupported: {error}"))
}

/// Sends `text` and reads until the server closes the connection.
async fn exchange(
    server: SocketAddr,
    text: &str,
    limit: Duration,
) -> Result<ServerResponse, Failure> {
    let mut stream = connect(server, limit).await?;
    let io_future = async {
        stream.write_all(text.as_bytes()).await?;
        let mut response = Vec::new();
        stream
            .take(MAX_TCP_RESPONSE_BYTES)
            .read_to_end(&mut response)
            .await?;
        Ok(String::from_utf8_lossy(&response).into_owned())
    };
    Ok(ServerResponse::of_text(
        None,
        within(limit, io_future).await?,
    ))
}

impl Connections {
    /// Creates connections that stay open between requests.
    pub fn persistent() -> crate::Result<Self> {
        Ok(Self::through(crate::request::http(1)?))
    }

    /// Creates connections that use the given HTTP client.
    pub fn through(http: reqwest::Client) -> Self {
        Self {
            http,
            redis: None,
            subscription: None,
        }
    }
}

impl<T> Default for OneOrMany<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for OneOrMany<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct OneOrMany<T>(PhantomData<T>);

        impl<'de, T: Deserialize<'de>> Visitor<'de> for OneOrMany<T> {
            type Value = Vec<T>;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a map or a list of maps")
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Vec<T>, A::Error> {
                Ok(vec![T::deserialize(MapAccessDeserializer::new(map))?])
            }

            fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<Vec<T>, A::Error> {
                Vec::deserialize(SeqAccessDeserializer::new(list))
            }
        }

        deserializer
            .deserialize_any(OneOrMany(PhantomData))
            .map(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(request: &str) -> Result<(), String> {
        let request: Request = text::yaml::parse(request, "request").unwrap();
        request.check(&|_| Ok(()))
    }

    #[test]
    fn an_http_request_takes_a_path_and_not_a_url() {
        for (request, problem) in [
            ("get: 'HTTPS://{addr}/up'", "TLS needs a client program"),
            (
                "post: 'http://{addr:80}/up'",
                "`post` takes a path, not a URL",
            ),
            ("put: up", "`put` takes a path that begins with `/`"),
            ("get: '{addr:80}/up'", "begins with `/`"),
            ("delete: '{key|url}'", "begins with `/`"),
        ] {
            let refusal = check(request).unwrap_err();
            assert!(refusal.contains(problem), "{refusal}");
        }
        for request in [
            "get: ''",
            "get: '?key={key}'",
            "get: '/join?peer=http://{addr}'",
            "get: '{set.prefix}/up'",
            "{get: '{node}', let: {node: /up}}",
        ] {
            assert_eq!(check(request), Ok(()), "{request}");
        }
    }
}
