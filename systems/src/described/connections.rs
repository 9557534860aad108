//! Sends a [`Request`] over the network, on the connections that one client keeps to one server.

use super::endpoint::{Endpoint, insert_headers};
use super::request::{Method, Request, check_path};
use super::response::ServerResponse;
use super::subscription::Subscription;
use super::template::{Resolver, fill_all};
use super::{grpc, redis, text_protocol};
use crate::request::{Failure, classify};
use http::HeaderValue;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// The connections with TLS to one server that no client or control request is using. See [`Connections::close_plain`] for why they
/// are kept.
pub(super) type IdleConnections = Arc<Mutex<Vec<Connections>>>;

/// One client's connections to one server. Each is opened on first use.
pub struct Connections {
    http: reqwest::Client,
    by_port: BTreeMap<SocketAddr, PortConnections>,
    pub(super) subscription: Option<Subscription>,
}

#[derive(Default)]
struct PortConnections {
    has_tls: bool,
    https: Option<reqwest::Client>,
    redis: Option<redis::Connection>,
    lines: Option<text_protocol::Connection>,
    grpc: Option<grpc::Connection>,
}

impl Connections {
    /// Creates connections that stay open between requests. They take over idle ones with TLS, if there are any.
    pub(super) fn persistent(idle: &IdleConnections) -> crate::Result<Self> {
        let mut connections = Self::through(crate::request::http(1)?);
        if let Some(idle) = idle.lock().pop() {
            connections.by_port = idle.by_port;
        }
        Ok(connections)
    }

    /// Hands the connections with TLS over to the next client of the server.
    pub(super) fn release(&mut self, idle: &IdleConnections) {
        self.by_port.retain(|_, open| open.has_tls);
        if !self.by_port.is_empty() {
            idle.lock().push(Self {
                http: self.http.clone(),
                by_port: std::mem::take(&mut self.by_port),
                subscription: None,
            });
        }
    }

    /// Creates connections that use the given client for HTTP without TLS.
    pub fn through(http: reqwest::Client) -> Self {
        Self {
            http,
            by_port: BTreeMap::new(),
            subscription: None,
        }
    }

    fn to(&mut self, server: &Endpoint) -> &mut PortConnections {
        let open = self.by_port.entry(server.address).or_default();
        open.has_tls = server.tls.is_some();
        open
    }

    /// Closes the connections without TLS. A subscription stays, because it must outlast the requests that time out during a partition.
    ///
    /// A handshake for each probe and each refused request would overload the servers, so connections with TLS stay too. That is
    /// safe: one on which a request has gone unanswered is never reused, so none of them waits for a retransmission.
    pub fn close_plain(&mut self) {
        self.by_port.retain(|_, open| open.has_tls);
        // Building a client should not fail after it has succeeded once. If it does, the old connection is kept.
        if let Ok(fresh) = crate::request::http(1) {
            self.http = fresh;
        }
    }

    fn http_client(&mut self, server: &Endpoint) -> Result<&reqwest::Client, Failure> {
        let Some(tls) = &server.tls else {
            return Ok(&self.http);
        };
        match &mut self.to(server).https {
            Some(client) => Ok(client),
            unset => {
                let mut builder =
                    crate::request::http_builder(1).tls_backend_preconfigured(tls.config().clone());
                if let Some(name) = server.host_name() {
                    builder = builder.resolve(name, server.address);
                }
                Ok(unset.insert(builder.build().map_err(classify)?))
            }
        }
    }
}

impl Request {
    /// Builds the HTTP request, or returns `None` if another protocol is used.
    pub(super) fn http(
        &self,
        connections: &mut Connections,
        server: &Endpoint,
        resolver: &dyn Resolver,
    ) -> Result<Option<reqwest::RequestBuilder>, Failure> {
        let Some(Method::Http(method, path)) = self.method() else {
            return Ok(None);
        };
        let client = connections.http_client(server)?;
        let build = || {
            let scope = self.scope(resolver);
            let path = path.fill(&scope)?;
            check_path(&method, &path)?;
            let mut request = client.request(method, server.url(&path));
            let mut headers = server.headers.clone();
            if let Some((text, content_type)) = self.content(&scope)? {
                headers
                    .entry("content-type")
                    .or_insert(HeaderValue::from_static(content_type));
                request = request.body(text);
            }
            insert_headers(&mut headers, &self.headers, &scope)?;
            Ok::<_, String>(Some(request.headers(headers)))
        };
        build().map_err(Failure::unsupported)
    }

    /// Sends the request to a server. An error that the server reports is returned as a response, not as a failure.
    pub async fn send(
        &self,
        connections: &mut Connections,
        server: &Endpoint,
        resolver: &dyn Resolver,
        limit: Duration,
    ) -> Result<ServerResponse, Failure> {
        if let Some(request) = self.http(connections, server, resolver)? {
            let mut received = request.timeout(limit).send().await.map_err(classify)?;
            let status = received.status().as_u16();
            let headers = std::mem::take(received.headers_mut());
            let mut response =
                ServerResponse::of_text(Some(status), received.text().await.map_err(classify)?);
            response.headers = headers;
            return Ok(response);
        }
        let (scope, open) = (self.scope(resolver), connections.to(server));
        match self.method() {
            Some(Method::Tcp(text)) => {
                let text = text.fill(&scope).map_err(Failure::unsupported)?;
                text_protocol::send_once(server, &text, limit).await
            }
            Some(Method::Line(text)) => {
                let line = text.fill(&scope).map_err(Failure::unsupported)?;
                text_protocol::send_line(&mut open.lines, server, line, &self.until, limit).await
            }
            Some(Method::Grpc(call)) => {
                let mut metadata = server.headers.clone();
                insert_headers(&mut metadata, &self.headers, &scope)
                    .map_err(Failure::unsupported)?;
                grpc::send(&mut open.grpc, server, call, metadata, scope, limit).await
            }
            _ => {
                let argv = fill_all(&self.redis, &scope).map_err(Failure::unsupported)?;
                redis::send(&mut open.redis, server, &argv, limit).await
            }
        }
    }
}
