//! Divides the file descriptor limit among the server's own files, peers and clients.
//!
//! The server's own files come first: if client connections used all descriptors, it could not write its log and would
//! exit.

use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// Maximum number of client connections. More than the limit on pending requests would be useless.
const MAX_CLIENTS: u64 = crate::api::limits::MAX_WAITING;

/// Maximum numbers of concurrent incoming connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionLimits {
    pub clients: usize,
    /// Connections that are being sent a rejection.
    pub refused: usize,
    pub peers: usize,
}

/// Raises the process's descriptor limit as far as permitted, and divides it.
pub(crate) fn connection_limits_for_process() -> ConnectionLimits {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap_or((1_024, 1_024));
    let raised = soft < hard && setrlimit(Resource::RLIMIT_NOFILE, hard, hard).is_ok();
    let limit = if raised { hard } else { soft };
    let connection_limits = ConnectionLimits::from_limit(limit);
    tracing::info!(
        limit,
        clients = connection_limits.clients,
        peers = connection_limits.peers,
        "open files"
    );
    connection_limits
}

impl ConnectionLimits {
    fn from_limit(limit: u64) -> Self {
        // Reserved for the data directory, outgoing connections and inherited descriptors.
        let reserved = (limit / 2).min(128);
        let peers = (limit / 8).min(128);
        let refused = (limit / 16).clamp(1, 16);
        let clients = limit.saturating_sub(reserved + peers + refused);
        Self {
            clients: clients.clamp(1, MAX_CLIENTS) as usize,
            refused: refused as usize,
            peers: peers.max(1) as usize,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_servers_own_files_have_room_under_every_limit() {
        let connection_limits = |clients, refused, peers| ConnectionLimits {
            clients,
            refused,
            peers,
        };
        assert_eq!(
            ConnectionLimits::from_limit(64),
            connection_limits(20, 4, 8)
        );
        assert_eq!(
            ConnectionLimits::from_limit(1_024),
            connection_limits(752, 16, 128)
        );
        assert_eq!(
            ConnectionLimits::from_limit(1 << 20),
            connection_limits(20_000, 16, 128)
        );
        for limit in 16..5_000 {
            let ConnectionLimits {
                clients,
                refused,
                peers,
            } = ConnectionLimits::from_limit(limit);
            let remaining = limit as usize - clients - refused - peers;
            assert!(
                remaining >= (limit as usize / 2).min(128),
                "{limit}: {remaining}"
            );
        }
    }
}
