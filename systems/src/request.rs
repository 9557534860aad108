//! What becomes of a request, alike for every client in this crate.
//!
//! | what happened | write | read |
//! |---|---|---|
//! | the connection was not made | fail | fail |
//! | an error that certainly means that nothing was done | fail | fail |
//! | any other error, a timeout, a broken connection, an answer that can't be read | info | fail |
//!
//! A read that failed changed nothing, so nothing about it is unknown. No request of unknown fate is ever repeated. The
//! HTTP library is told to repeat nothing, to follow no redirect and to use no proxy. One thing it does by itself: when it
//! finds the kept connection closed *before the first byte of a request was written*, it opens another; the server never
//! sees such a request twice.

use crate::Error;
use checker::{Op, Outcome, Reason, Ret};
use std::fmt::Display;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;

/// A server that runs accepts at once; one that does not within this time will not.
pub(crate) const CONNECT_LIMIT: Duration = Duration::from_millis(500);
/// Of a request without a deadline of its own; every request here has one.
const TOTAL_LIMIT: Duration = Duration::from_secs(30);

/// Why a request was not answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The request did not take effect and never will.
    Definite(Reason),
    /// It may have, or may yet.
    Indefinite(Reason),
}

impl Failure {
    pub(crate) fn definite(why: impl Display) -> Self {
        Self::Definite(Reason::new(why.to_string()))
    }

    pub(crate) fn indefinite(why: impl Display) -> Self {
        Self::Indefinite(Reason::new(why.to_string()))
    }

    /// An answer that can't be read tells nothing of what was done.
    pub(crate) fn bad_answer(why: impl Display) -> Self {
        Self::indefinite(format!("bad-answer: {why}"))
    }

    pub(crate) fn reason(self) -> Reason {
        let (Self::Definite(reason) | Self::Indefinite(reason)) = self;
        reason
    }

    /// What that makes of an operation whose last request it was.
    pub(crate) fn outcome(self, op: &Op) -> Outcome {
        match self {
            Failure::Indefinite(reason) if !op.is_read_only() => Outcome::Info(reason),
            Failure::Definite(reason) | Failure::Indefinite(reason) => Outcome::Fail(reason),
        }
    }
}

/// What became of an operation, by its last request.
pub(crate) fn outcome(op: &Op, given: Result<Ret, Failure>) -> Outcome {
    given.map_or_else(|failure| failure.outcome(op), Outcome::Ok)
}

/// Only a connection that was not made proves that nothing was sent.
pub(crate) async fn connect(server: SocketAddr, limit: Duration) -> Result<TcpStream, Failure> {
    let made = tokio::time::timeout(limit.min(CONNECT_LIMIT), TcpStream::connect(server)).await;
    made.map_err(|_| Failure::definite("connect: no answer in time"))?
        .and_then(|stream| stream.set_nodelay(true).map(|()| stream))
        .map_err(|error| Failure::definite(format!("connect: {error}")))
}

/// A request and its answer, on a connection that was made.
pub(crate) async fn within<T>(
    limit: Duration,
    talk: impl Future<Output = std::io::Result<T>>,
) -> Result<T, Failure> {
    match tokio::time::timeout(limit, talk).await {
        Ok(ended) => ended.map_err(|error| Failure::indefinite(format!("broken: {error}"))),
        Err(_) => Err(Failure::indefinite("timeout")),
    }
}

/// An HTTP client that keeps at most so many idle connections, and hides nothing.
pub(crate) fn http(kept: usize) -> crate::Result<reqwest::Client> {
    reqwest::Client::builder()
        .retry(reqwest::retry::never())
        .redirect(reqwest::redirect::Policy::none())
        .no_proxy()
        .pool_max_idle_per_host(kept)
        // An idle connection is dropped by `disconnect`, by the server or by an error, not by age.
        .pool_idle_timeout(None)
        .tcp_nodelay(true)
        .connect_timeout(CONNECT_LIMIT)
        .timeout(TOTAL_LIMIT)
        // Stores are asked without TLS. Else each client would read all certificates of this machine.
        .tls_certs_only([])
        .build()
        .map_err(|error| Error::Failed(format!("HTTP client: {}", root(&error))))
}

/// The same as [`connect`] and [`within`] say, of a request over HTTP.
pub(crate) fn classify(error: reqwest::Error) -> Failure {
    match (error.is_connect(), error.is_timeout()) {
        (true, true) => Failure::definite("connect: no answer in time"),
        (true, false) => Failure::definite(format!("connect: {}", root(&error))),
        _ if error.is_builder() => Failure::definite(format!("no request: {}", root(&error))),
        (false, true) => Failure::indefinite("timeout"),
        (false, false) => Failure::indefinite(format!("broken: {}", root(&error))),
    }
}

/// The innermost cause, which is the one that says something.
pub(crate) fn root(error: &reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}
