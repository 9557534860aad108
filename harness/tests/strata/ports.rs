//! Allocates ports for servers that are about to start.

use std::net::{SocketAddr, TcpListener};
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};

/// Below the ephemeral port range, so that no outgoing connection takes a port that a server is about to use.
const PORTS: Range<u32> = 12_000..32_000;

/// Returns an unused loopback address, different on each call.
pub fn free_address() -> SocketAddr {
    static ATTEMPTS: AtomicU32 = AtomicU32::new(0);
    loop {
        // Concurrent test processes start at different ports.
        let first = std::process::id().wrapping_mul(101);
        let next = first.wrapping_add(ATTEMPTS.fetch_add(1, Ordering::Relaxed));
        let port = PORTS.start + next % (PORTS.end - PORTS.start);
        let address = SocketAddr::from(([127, 0, 0, 1], port as u16));
        if TcpListener::bind(address).is_ok() {
            return address;
        }
    }
}
