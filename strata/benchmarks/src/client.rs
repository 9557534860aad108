//! A minimal put and get client for each of the measured systems.

use super::{resp, unexpected};
use anyhow::{Context, Result, bail};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::BufReader;
use tokio::net::TcpStream;
use tokio::time::timeout;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Strata,
    /// etcd through its JSON gateway.
    EtcdJson,
    #[cfg(feature = "etcd-grpc")]
    EtcdGrpc,
    Redis,
}

pub enum Client {
    Strata(Connection),
    EtcdJson(Connection),
    #[cfg(feature = "etcd-grpc")]
    EtcdGrpc(super::grpc::Connection),
    Redis(Connection),
}

impl Client {
    pub async fn open(protocol: Protocol, addr: SocketAddr) -> Result<Self> {
        Ok(match protocol {
            Protocol::Strata => Client::Strata(Connection::open(addr).await?),
            Protocol::EtcdJson => Client::EtcdJson(Connection::open(addr).await?),
            #[cfg(feature = "etcd-grpc")]
            Protocol::EtcdGrpc => Client::EtcdGrpc(super::grpc::Connection::open(addr).await?),
            Protocol::Redis => Client::Redis(Connection::open(addr).await?),
        })
    }

    /// Returns another client on the same connection, if the protocol supports multiplexing.
    pub fn share(&self) -> Option<Self> {
        match self {
            #[cfg(feature = "etcd-grpc")]
            Client::EtcdGrpc(connection) => Some(Client::EtcdGrpc(connection.clone())),
            _ => None,
        }
    }

    /// Puts a value, and waits for the acknowledgement. Keys and values must not need escaping.
    pub async fn put(&mut self, key: &str, value: &str) -> Result<()> {
        let (status, response) = match self {
            Client::Strata(connection) => {
                let body = format!(r#"{{"op":"put","key":"{key}","value":"{value}"}}"#);
                connection.exchange("POST", "/v1/kv", &body).await?
            }
            Client::EtcdJson(connection) => {
                let (key, value) = (STANDARD.encode(key), STANDARD.encode(value));
                let body = format!(r#"{{"key":"{key}","value":"{value}"}}"#);
                connection.exchange("POST", "/v3/kv/put", &body).await?
            }
            #[cfg(feature = "etcd-grpc")]
            Client::EtcdGrpc(connection) => return connection.put(key, value).await,
            Client::Redis(connection) => return connection.expect_ok(&["SET", key, value]).await,
        };
        if status == 200 {
            return Ok(());
        }
        Err(unexpected("put", String::from_utf8_lossy(&response)))
    }

    /// Returns the value of a key, if it exists. Supported for strata and Redis only.
    pub async fn get(&mut self, key: &str) -> Result<Option<String>> {
        let unexpected = |response: &str| unexpected(format!("get {key}"), response);
        match self {
            Client::Strata(connection) => {
                let body = format!(r#"{{"op":"get","key":"{key}"}}"#);
                let (status, response) = connection.exchange("POST", "/v1/kv", &body).await?;
                let response = String::from_utf8_lossy(&response);
                match serde_json::from_str::<strata::api::ApiResponse>(&response) {
                    Ok(response) if status == 200 => Ok(response.value),
                    _ => Err(unexpected(&response)),
                }
            }
            Client::Redis(connection) => match connection.command(&["GET", key]).await? {
                resp::Reply::Bulk(value) => {
                    Ok(value.map(|value| String::from_utf8_lossy(&value).into_owned()))
                }
                other => Err(unexpected(&format!("{other:?}"))),
            },
            _ => Err(unexpected("reads are not implemented for etcd")),
        }
    }
}

/// A persistent connection for [`super::http`] or [`resp`].
pub struct Connection {
    pub addr: SocketAddr,
    pub stream: BufReader<TcpStream>,
    /// The buffer for the next request, which is reused to avoid allocations.
    pub request: Vec<u8>,
}

impl Connection {
    pub async fn open(addr: SocketAddr) -> Result<Self> {
        Ok(Self {
            addr,
            stream: BufReader::new(connect(addr).await?),
            request: Vec::new(),
        })
    }
}

pub async fn connect(addr: SocketAddr) -> Result<TcpStream> {
    let stream = TcpStream::connect(addr).await;
    let stream = stream.with_context(|| addr.to_string())?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Waits for a response from `addr`, with a timeout.
pub async fn within<T, E: std::error::Error + Send + Sync + 'static>(
    limit: Duration,
    addr: SocketAddr,
    response: impl Future<Output = Result<T, E>>,
) -> Result<T> {
    match timeout(limit, response).await {
        Ok(response) => response.with_context(|| addr.to_string()),
        Err(_) => bail!("no response from {addr} within {limit:?}"),
    }
}
