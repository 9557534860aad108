//! A request as written in a description: what to send, and how to interpret the response. `connections` sends it.

use super::body::Body;
use super::endpoint::header_name;
use super::grpc;
use super::response::{Conditions, Selector, ServerResponse};
use super::subscription::Events;
use super::template::{Check, Placeholder, Resolver, Template, fill_all};
use schemars::JsonSchema;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use std::collections::BTreeMap;
use std::marker::PhantomData;

const KINDS: &str = "get, post, put, patch, delete, http, grpc, redis, line, tcp, command, client";

/// The placeholders that stand for a server or a key, which cannot begin the path of a URL.
const NOT_PATHS: [&str; 7] = ["addr", "first", "leader", "target", "node", "port", "key"];

/// A request to a server. Exactly one of `get`, `post`, `put`, `patch`, `delete`, `http`, `grpc`, `redis`, `line`, `tcp`,
/// `command` and `client` must be set.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Request {
    /// The server port to connect to. Defaults to the description's `port`.
    #[schemars(range(min = 1))]
    pub port: Option<u16>,
    /// Whether the request uses TLS. Defaults to `tls.requests` of the description.
    pub tls: Option<bool>,
    /// The path of an HTTP GET request.
    pub get: Option<Template>,
    /// The path of an HTTP POST request.
    pub post: Option<Template>,
    /// The path of an HTTP PUT request.
    pub put: Option<Template>,
    /// The path of an HTTP DELETE request.
    pub delete: Option<Template>,
    /// The path of an HTTP PATCH request.
    pub patch: Option<Template>,
    /// Any other HTTP method and its path, such as `PURGE /cache/{key}`.
    #[schemars(with = "Option<String>")]
    pub http: Option<MethodAndPath>,
    /// A unary gRPC call.
    pub grpc: Option<grpc::Call>,
    /// HTTP headers or gRPC metadata. Each replaces a shared header of the same name, and the default `Content-Type`.
    pub headers: BTreeMap<String, Template>,
    /// The HTTP body: a string, or a structure that is sent as JSON.
    #[schemars(with = "Option<serde_json::Value>")]
    pub body: Option<Body>,
    /// An HTTP body that is sent as JSON even if it is a string.
    #[schemars(with = "Option<serde_json::Value>")]
    pub json: Option<Body>,
    /// The fields of an HTTP body that is sent as a form.
    pub form: Option<BTreeMap<String, Template>>,
    /// A line to send on a connection that stays open. The response is the next line.
    pub line: Option<Template>,
    /// Patterns for the last line of a response to `line` that has several.
    pub until: Vec<String>,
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

#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
pub struct MethodAndPath(reqwest::Method, Template);

impl TryFrom<String> for MethodAndPath {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let malformed = || "expected a method and a path, such as `PURGE /cache`".to_owned();
        let (method, path) = text.split_once(' ').ok_or_else(malformed)?;
        Ok(Self(
            method.parse().map_err(|_| malformed())?,
            path.trim().parse()?,
        ))
    }
}

pub(super) enum Method<'a> {
    Http(reqwest::Method, &'a Template),
    Grpc(&'a grpc::Call),
    Redis,
    Line(&'a Template),
    Tcp(&'a Template),
    /// A command, or a call to the client program. See `Described::send`.
    Program(&'a [Template]),
}

impl Request {
    fn methods(&self) -> impl Iterator<Item = Method<'_>> {
        use reqwest::Method as Http;
        let paths = [
            (Http::GET, &self.get),
            (Http::POST, &self.post),
            (Http::PUT, &self.put),
            (Http::PATCH, &self.patch),
            (Http::DELETE, &self.delete),
        ];
        let named = paths
            .into_iter()
            .filter_map(|(method, path)| Some(Method::Http(method, path.as_ref()?)));
        let other = self.http.iter();
        let programs = [&self.command, &self.client].into_iter();
        named
            .chain(other.map(|MethodAndPath(method, path)| Method::Http(method.clone(), path)))
            .chain(self.grpc.as_ref().map(Method::Grpc))
            .chain((!self.redis.is_empty()).then_some(Method::Redis))
            .chain(self.line.as_ref().map(Method::Line))
            .chain(self.tcp.as_ref().map(Method::Tcp))
            .chain(
                programs
                    .filter(|argv| !argv.is_empty())
                    .map(|argv| Method::Program(argv)),
            )
    }

    pub(super) fn method(&self) -> Option<Method<'_>> {
        self.methods().next()
    }

    /// Returns the name of its protocol, for reports.
    pub(super) fn protocol(&self) -> &'static str {
        match self.method() {
            Some(Method::Grpc(_)) => "gRPC",
            Some(Method::Redis) => "the Redis protocol",
            Some(Method::Line(_) | Method::Tcp(_)) => "a text protocol",
            _ => "HTTP/1.1",
        }
    }

    /// Returns a resolver in which the request's `let` placeholders shadow those of `resolver`.
    pub(super) fn scope(&self, resolver: &dyn Resolver) -> impl Resolver {
        move |name: &Placeholder| match self.names.get(&name.name) {
            Some(template) => template.fill(resolver).ok(),
            None => resolver.owned(name),
        }
    }

    /// Checks that the request is well-formed and that all its placeholders are known.
    pub fn check(&self, known: Check<'_>) -> Result<(), String> {
        let method = match Vec::from_iter(self.methods()) {
            methods if methods.len() > 1 => {
                return Err(format!(
                    "more than one request is given; use only one of {KINDS}"
                ));
            }
            mut methods => methods.pop(),
        };
        let method = method.ok_or_else(|| format!("no request is given; use one of {KINDS}"))?;
        self.check_fields(&method)?;
        let local = |name: &Placeholder| {
            if self.names.contains_key(&name.name) {
                Ok(())
            } else {
                known(name)
            }
        };
        self.names.values().try_for_each(|text| text.check(known))?;
        self.check_sent(&method, &local)?;
        let mut conditions = self.conditions();
        conditions.try_for_each(|conditions| conditions.check(&local))?;
        self.events
            .iter()
            .try_for_each(|events| events.check(&local))?;
        let mut selectors = self.value.iter().chain(self.reports.values());
        selectors.try_for_each(|selector| selector.check(&local))
    }

    /// Rejects the fields and selectors that do not apply to the request's protocol.
    fn check_fields(&self, method: &Method<'_>) -> Result<(), String> {
        let (is_http, is_grpc) = (
            matches!(method, Method::Http(..)),
            matches!(method, Method::Grpc(_)),
        );
        let bodies = [
            self.body.is_some(),
            self.json.is_some(),
            self.form.is_some(),
        ];
        let bodies = bodies.into_iter().filter(|is_given| *is_given).count();
        let inspects_response =
            !self.ok.is_empty() || !self.fail.0.is_empty() || self.value.is_some();
        let problem = match method {
            _ if bodies > 1 => "use only one of `body`, `json` and `form`",
            _ if bodies > 0 && !is_http => "only HTTP requests can have a body",
            _ if !self.headers.is_empty() && !is_http && !is_grpc => {
                "only HTTP and gRPC requests can have headers"
            }
            _ if !self.until.is_empty() && self.line.is_none() => "`until` needs a `line`",
            _ if !self.command.is_empty() && (inspects_response || !self.names.is_empty()) => {
                "a command succeeds if it exits with code 0, so it cannot have `ok`, `fail`, `value` or `let`"
            }
            Method::Line(_)
                if self.ok.is_empty() && self.is_leader.is_none() && self.reports.is_empty() =>
            {
                "`line` needs `ok`, such as `ok: {text: OK}`, or else an error message would count as a success"
            }
            Method::Grpc(_) | Method::Line(_) if self.events.is_some() => {
                "a watch in this protocol needs a client program"
            }
            _ => "",
        };
        if !problem.is_empty() {
            return Err(problem.into());
        }
        let conditions = self.conditions().flat_map(Conditions::selectors);
        for selector in conditions.chain(&self.value).chain(self.reports.values()) {
            let lacks_part =
                selector.needs_http() && !is_http && !is_grpc || selector.needs_grpc() && !is_grpc;
            if lacks_part {
                return Err(format!(
                    "the response to this request never has `{selector}`"
                ));
            }
        }
        self.headers
            .keys()
            .try_for_each(|name| header_name(name).map(drop))
    }

    fn conditions(&self) -> impl Iterator<Item = &Conditions> {
        [&self.ok]
            .into_iter()
            .chain(&self.fail.0)
            .chain(&self.is_leader)
    }

    /// Validates everything that is sent to the server.
    fn check_sent(&self, method: &Method<'_>, known: Check<'_>) -> Result<(), String> {
        let words = match method {
            Method::Http(method, path) => {
                self.check_path(method, path)?;
                std::slice::from_ref(*path)
            }
            Method::Grpc(call) => {
                call.check(known)?;
                &[]
            }
            Method::Redis => &self.redis,
            Method::Line(text) | Method::Tcp(text) => std::slice::from_ref(*text),
            Method::Program(words) => words,
        };
        let form = self.form.iter().flat_map(BTreeMap::values);
        let mut templates = words.iter().chain(self.headers.values()).chain(form);
        templates.try_for_each(|template| template.check(known))?;
        let mut bodies = self.body.iter().chain(&self.json);
        bodies.try_for_each(|body| body.check(known))
    }

    /// Returns whether the request, or a condition on its response, has a placeholder that satisfies `is_wanted`.
    pub(super) fn uses(&self, is_wanted: impl Fn(&str) -> bool) -> bool {
        let is_used = std::cell::Cell::new(false);
        let note = |name: &Placeholder| {
            is_used.update(|was_used| was_used || is_wanted(&name.name));
            Ok(())
        };
        self.check(&note).is_ok() && is_used.get()
    }

    /// Returns the text of the HTTP body and its default content type.
    pub(super) fn content(
        &self,
        scope: &dyn Resolver,
    ) -> Result<Option<(String, &'static str)>, String> {
        if let Some(fields) = &self.form {
            let mut form = form_urlencoded::Serializer::new(String::new());
            for (name, value) in fields {
                form.append_pair(name, &value.fill(scope)?);
            }
            return Ok(Some((form.finish(), "application/x-www-form-urlencoded")));
        }
        if let Some(body) = &self.json {
            return Ok(Some((body.json(scope)?.to_string(), "application/json")));
        }
        self.body.as_ref().map(|body| body.fill(scope)).transpose()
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
        let scope = self.scope(resolver);
        let port = self.port.unwrap_or(port);
        let (program, mut rest) = match self.method() {
            Some(Method::Http(method, path)) => (
                format!("curl -X {method}"),
                vec![format!("http://{host}:{port}{}", path.fill(&scope)?)],
            ),
            Some(Method::Grpc(_) | Method::Line(_)) => {
                return Err("no common program sends this request".into());
            }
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
        if let Some((text, content_type)) = self.content(&scope)? {
            if !self
                .headers
                .keys()
                .any(|name| name.eq_ignore_ascii_case("content-type"))
            {
                rest.extend(["-H".into(), format!("content-type: {content_type}")]);
            }
            rest.extend(["--data-raw".into(), text]);
        }
        Ok(format!(
            "{program} {}",
            text::shell::command(rest.iter().map(String::as_str))
        ))
    }

    /// Formats the request as one human-readable line.
    pub fn describe(&self, resolver: &dyn Resolver) -> Result<String, String> {
        let scope = self.scope(resolver);
        Ok(match self.method() {
            Some(Method::Http(method, path)) => match self.content(&scope)? {
                Some((body, _)) => format!("{method} {} {body}", path.fill(&scope)?),
                None => format!("{method} {}", path.fill(&scope)?),
            },
            Some(Method::Grpc(call)) => format!("{} {}", call.method, call.fields.json(&scope)?),
            Some(Method::Line(text) | Method::Tcp(text)) => text.fill(&scope)?,
            Some(Method::Program(texts)) => fill_all(texts, &scope)?.join(" "),
            _ => fill_all(&self.redis, &scope)?.join(" "),
        })
    }

    /// Returns the arguments of a call to the client program.
    pub(super) fn client_args(&self, resolver: &dyn Resolver) -> Result<Vec<String>, String> {
        fill_all(&self.client, &self.scope(resolver))
    }

    /// Returns whether the response reports success.
    pub fn is_success(&self, response: &ServerResponse, resolver: &dyn Resolver) -> bool {
        if !self.ok.is_empty() {
            return self.ok.hold(response, &self.scope(resolver));
        }
        let is_http_error = self.grpc.is_none()
            && response
                .status
                .is_some_and(|status| !(200..300).contains(&status));
        response.error.is_none() && !is_http_error
    }

    /// Returns whether the response matches the request's own `fail`.
    pub fn is_refused(&self, response: &ServerResponse, resolver: &dyn Resolver) -> bool {
        let scope = self.scope(resolver);
        self.fail.0.iter().any(|fail| fail.hold(response, &scope))
    }

    /// Returns what `value` selects, or null if the request has none.
    pub fn read_value(
        &self,
        response: &ServerResponse,
        resolver: &dyn Resolver,
    ) -> Result<Value, String> {
        match &self.value {
            Some(selector) => selector.read(response, &self.scope(resolver)),
            None => Ok(Value::Null),
        }
    }
}

pub(super) fn check_path(method: &reqwest::Method, path: &str) -> Result<(), String> {
    if path.is_empty() || path.starts_with(['/', '?']) {
        return Ok(());
    }
    let scheme = path
        .split_once("://")
        .map(|(scheme, _)| scheme.to_lowercase());
    let advice = match scheme.as_deref() {
        Some("https") => ", not a URL. For HTTPS, add the section `tls` (docs/requests.md)",
        Some(_) => ", not a URL. The request goes to the node's address and its `port`",
        None => " that begins with `/`. The request goes to the node's address and its `port`",
    };
    Err(format!(
        "`{}` takes a path{advice}",
        method.as_str().to_lowercase()
    ))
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
            ("get: 'HTTPS://{addr}/up'", "add the section `tls`"),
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
