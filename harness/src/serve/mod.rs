//! `shakedown serve`: a local, read-only web interface to the run store.
//!
//! - [`guard`] validates every request, and [`pages`] routes it to a page of [`results::web`].
//! - [`store`] provides safe access to files, and [`files`] streams them.
//! - [`rows`] caches a summary of each run, and [`suite_runs`] one of each suite run.
//! - [`tail`] follows runs in progress, and [`writer`] distinguishes them from interrupted runs.
//!
//! The server never writes, so it has no state to lose or to clean up.

mod files;
mod guard;
mod pages;
mod rows;
pub mod store;
mod suite_runs;
mod tail;
mod writer;

use crate::exit::{Failure, Result};
use std::net::SocketAddr;
use std::time::Duration;
use store::Store;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

/// Time that in-flight responses get to complete after Ctrl-C.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);

/// Parses the listen address. Only loopback addresses are accepted.
pub fn address(text: &str) -> Result<SocketAddr> {
    let numeric = match text.strip_prefix("localhost:") {
        Some(port) => format!("127.0.0.1:{port}"),
        None => text.to_owned(),
    };
    let address: SocketAddr = numeric.parse().map_err(|_| {
        Failure::usage(format!(
            "--listen {text}: not an address with a port, like 127.0.0.1:8742"
        ))
    })?;
    if address.ip().is_loopback() {
        Ok(address)
    } else {
        Err(Failure::usage(format!(
            "--listen {text}: only loopback addresses are served (127.0.0.1 or [::1]): the pages show everything that the runs \
             recorded, without authentication. From another machine, use a tunnel: ssh -L {port}:127.0.0.1:{port} HOST",
            port = address.port()
        )))
    }
}

/// Serves until Ctrl-C or SIGTERM. `on_listen` is called with the bound address.
pub async fn serve(
    store: Store,
    address: SocketAddr,
    on_listen: impl FnOnce(SocketAddr),
) -> Result<()> {
    let mut interrupts = signal(SignalKind::interrupt())?;
    let mut terminations = signal(SignalKind::terminate())?;
    let listener = TcpListener::bind(address)
        .await
        .map_err(|error| Failure::usage(format!("--listen {address}: {error}")))?;
    on_listen(listener.local_addr()?);
    let (shutdown_sender, shutdown_receiver) = tokio::sync::oneshot::channel::<()>();
    let server = axum::serve(listener, pages::router(store));
    let server =
        server.with_graceful_shutdown(async { shutdown_receiver.await.unwrap_or_default() });
    let grace_expired = async {
        tokio::select! {
            _ = interrupts.recv() => {}
            _ = terminations.recv() => {}
        }
        drop(shutdown_sender);
        tokio::time::sleep(SHUTDOWN_GRACE).await;
    };
    tokio::select! {
        served = server => Ok(served?),
        () = grace_expired => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_addresses_are_listened_on() {
        for text in ["127.0.0.1:0", "127.1.2.3:80", "[::1]:8742", "localhost:1"] {
            assert!(address(text).unwrap().ip().is_loopback(), "{text}");
        }
        for text in [
            "0.0.0.0:8742",
            "[::]:80",
            "192.168.1.4:80",
            "[::ffff:10.0.0.1]:80",
        ] {
            let failure = address(text).unwrap_err();
            assert_eq!(failure.code(), crate::exit::USAGE);
            assert!(
                failure.to_string().contains("only loopback addresses"),
                "{failure}"
            );
        }
        assert!(
            address("8742")
                .unwrap_err()
                .to_string()
                .contains("--listen 8742")
        );
    }
}
