//! One port of a server as a client sees it: its address, and the TLS, headers and credentials that all requests share.

use super::template::{Resolver, Template};
use super::{NodeContext, grpc, tls};
use crate::request::{CONNECT_TIMEOUT, Failure, connect};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use http::{HeaderMap, HeaderName};
use rustls::pki_types::ServerName;
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};

/// A connection with or without TLS.
pub type Stream = Box<dyn Duplex>;

pub trait Duplex: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Duplex for T {}

/// The protocol that a client announces in the TLS handshake.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    Http2,
    Unnamed,
}

/// The credentials of all requests: basic authentication over HTTP and gRPC, and `AUTH` in the Redis protocol.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Auth {
    /// The name of the user. Redis does not need one.
    pub user: Option<Template>,
    /// The password, usually from a setting.
    pub password: Template,
}

#[derive(Clone)]
pub struct Credentials {
    pub user: Option<String>,
    pub password: String,
}

#[derive(Clone)]
pub struct Endpoint {
    pub address: SocketAddr,
    pub tls: Option<tls::Target>,
    /// The headers of every request over HTTP and gRPC.
    pub headers: HeaderMap,
    pub credentials: Option<Credentials>,
    pub schema: Option<&'static grpc::Schema>,
}

impl Endpoint {
    pub fn plain(address: SocketAddr) -> Self {
        Self {
            address,
            tls: None,
            headers: HeaderMap::new(),
            credentials: None,
            schema: None,
        }
    }

    /// Returns the name under which a URL refers to the server, unless it uses the address.
    pub fn host_name(&self) -> Option<&str> {
        match &self.tls.as_ref()?.name {
            ServerName::DnsName(name) => Some(name.as_ref()),
            _ => None,
        }
    }

    pub fn url(&self, path: &str) -> String {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        match self.host_name() {
            Some(name) => format!("{scheme}://{name}:{}{path}", self.address.port()),
            None => format!("{scheme}://{}{path}", self.address),
        }
    }

    /// Opens a connection. Failures are definite, because no request has been sent yet.
    pub async fn connect(&self, protocol: Protocol, limit: Duration) -> Result<Stream, Failure> {
        let stream = connect(self.address, limit).await?;
        let Some(tls) = &self.tls else {
            return Ok(Box::new(stream));
        };
        let handshake = tls.connector(protocol).connect(tls.name.clone(), stream);
        match tokio::time::timeout(limit.min(2 * CONNECT_TIMEOUT), handshake).await {
            Ok(Ok(stream)) => Ok(Box::new(stream)),
            Ok(Err(error)) => Err(Failure::definite(format!("connect: TLS: {error}"))),
            Err(_) => Err(Failure::definite("connect: timed out")),
        }
    }
}

/// Expands headers into a map, where each replaces any header of the same name.
pub(super) fn insert_headers(
    headers: &mut HeaderMap,
    templates: &BTreeMap<String, Template>,
    resolver: &dyn Resolver,
) -> Result<(), String> {
    for (name, value) in templates {
        let invalid = |_| format!("the value of the header `{name}` has a control character");
        headers.insert(
            header_name(name)?,
            value.fill(resolver)?.parse().map_err(invalid)?,
        );
    }
    Ok(())
}

pub(super) fn header_name(name: &str) -> Result<HeaderName, String> {
    name.parse()
        .map_err(|_| format!("{name:?} is not the name of a header"))
}

impl NodeContext {
    /// Returns a port of this server, or the description's `port`. `tls` overrides whether it uses TLS.
    pub(super) fn endpoint(
        &self,
        port: Option<u16>,
        tls: Option<bool>,
    ) -> Result<Endpoint, Failure> {
        self.resolve_endpoint(port, tls)
            .map_err(Failure::unsupported)
    }

    fn resolve_endpoint(&self, port: Option<u16>, tls: Option<bool>) -> Result<Endpoint, String> {
        let description = self.deployment.description;
        let mut endpoint = Endpoint::plain(self.server(port));
        endpoint.schema = description.schema.as_ref();
        if let Some(section) = &description.tls
            && tls.unwrap_or(section.requests)
        {
            endpoint.tls = Some(section.target(self)?);
        }
        if let Some(auth) = &description.auth {
            let user = auth.user.as_ref().map(|user| user.fill(self)).transpose()?;
            let password = auth.password.fill(self)?;
            let pair = format!("{}:{password}", user.as_deref().unwrap_or_default());
            let value = format!("Basic {}", BASE64_STANDARD.encode(pair)).parse();
            let value = value.map_err(|error| format!("auth: {error}"))?;
            endpoint.headers.insert(http::header::AUTHORIZATION, value);
            endpoint.credentials = Some(Credentials { user, password });
        }
        insert_headers(&mut endpoint.headers, &description.headers, self)?;
        Ok(endpoint)
    }
}
