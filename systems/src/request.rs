//! Classifies the outcome of a request, in the same way for every client in this crate.
//!
//! | what happened | write | read |
//! |---|---|---|
//! | the connection was not established | fail | fail |
//! | an error that guarantees that the request had no effect | fail | fail |
//! | any other error, a timeout, a broken connection, or a malformed response | info | fail |
//!
//! A failed read has no effect, so its outcome is never indefinite. A request with an unknown outcome is never retried.
//! The HTTP library is configured not to retry, follow redirects or use a proxy. It does reconnect by itself if it
//! finds a pooled connection closed *before the first byte of a request was written*, but the server never sees such a
//! request twice.

use crate::Error;
use checker::{Op, Outcome, Reason, Ret};
use std::fmt::Display;
use std::net::SocketAddr;
use std::time::Duration;
use text::secrets::masked;
use tokio::net::TcpStream;

/// Connect timeout. A running server accepts immediately, so waiting longer does not help.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// Fallback timeout for a request without its own deadline. Every request in this crate has one.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a request did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The request did not take effect and never will.
    Definite(Reason),
    /// The request may have taken effect, or may still do so.
    Indefinite(Reason),
}

impl Failure {
    pub(crate) fn definite(why: impl Display) -> Self {
        Self::Definite(Reason::new(masked(why.to_string())))
    }

    pub(crate) fn indefinite(why: impl Display) -> Self {
        Self::Indefinite(Reason::new(masked(why.to_string())))
    }

    /// A request that cannot be sent.
    pub(crate) fn unsupported(why: impl Display) -> Self {
        Self::definite(format!("unsupported: {why}"))
    }

    /// A malformed response, which leaves the outcome indefinite.
    pub(crate) fn bad_response(why: impl Display) -> Self {
        Self::indefinite(format!("bad-answer: {why}"))
    }

    pub(crate) fn reason(self) -> Reason {
        let (Self::Definite(reason) | Self::Indefinite(reason)) = self;
        reason
    }

    /// Returns the outcome of an operation whose last request failed in this way.
    pub(crate) fn outcome(self, op: &Op) -> Outcome {
        match self {
            Failure::Indefinite(reason) if !op.is_read_only() => Outcome::Info(reason),
            Failure::Definite(reason) | Failure::Indefinite(reason) => Outcome::Fail(reason),
        }
    }
}

/// Returns the outcome of an operation, given the result of its last request.
pub(crate) fn outcome(op: &Op, result: Result<Ret, Failure>) -> Outcome {
    result.map_or_else(|failure| failure.outcome(op), Outcome::Ok)
}

/// Opens a TCP connection. Failures are definite, because nothing has been sent yet.
pub(crate) async fn connect(server: SocketAddr, limit: Duration) -> Result<TcpStream, Failure> {
    let connection =
        tokio::time::timeout(limit.min(CONNECT_TIMEOUT), TcpStream::connect(server)).await;
    connection
        .map_err(|_| Failure::definite("connect: timed out"))?
        .and_then(|stream| stream.set_nodelay(true).map(|()| stream))
        .map_err(|error| Failure::definite(format!("connect: {error}")))
}

/// Runs a request on an established connection with a timeout. Failures are indefinite.
pub(crate) async fn within<T>(
    limit: Duration,
    io_future: impl Future<Output = std::io::Result<T>>,
) -> Result<T, Failure> {
    match tokio::time::timeout(limit, io_future).await {
        Ok(io_result) => io_result.map_err(|error| Failure::indefinite(format!("broken: {error}"))),
        Err(_) => Err(Failure::indefinite("timeout")),
    }
}

/// Creates an HTTP client that keeps at most this many idle connections, and never retries or follows redirects.
pub(crate) fn http(max_idle: usize) -> crate::Result<reqwest::Client> {
    // This client never uses TLS. By default it would load all of this machine's certificates.
    let client = http_builder(max_idle).tls_certs_only([]).build();
    client.map_err(|error| Error::Failed(format!("HTTP client: {}", root(&error))))
}

/// Returns the options of [`http`], to which a client may add its own TLS.
pub(crate) fn http_builder(max_idle: usize) -> reqwest::ClientBuilder {
    reqwest::Client::builder()
        .retry(reqwest::retry::never())
        .redirect(reqwest::redirect::Policy::none())
        .no_proxy()
        .pool_max_idle_per_host(max_idle)
        // An idle connection is dropped by `disconnect`, by the server or by an error, not by age.
        .pool_idle_timeout(None)
        .tcp_nodelay(true)
        .connect_timeout(CONNECT_TIMEOUT)
        .timeout(TOTAL_TIMEOUT)
}

/// Classifies an HTTP error by the same rules as [`connect`] and [`within`].
pub(crate) fn classify(error: reqwest::Error) -> Failure {
    match (error.is_connect(), error.is_timeout()) {
        (true, true) => Failure::definite("connect: timed out"),
        (true, false) => Failure::definite(format!("connect: {}", root(&error))),
        _ if error.is_builder() => Failure::definite(format!("no request: {}", root(&error))),
        (false, true) => Failure::indefinite("timeout"),
        (false, false) => Failure::indefinite(format!("broken: {}", root(&error))),
    }
}

/// Returns the innermost cause, which is the informative one.
pub(crate) fn root(error: &reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}
