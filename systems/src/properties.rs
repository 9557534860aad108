//! The facts about a system that do not depend on its settings.

use crate::{Clients, Restart};
use std::time::Duration;

/// The default of [`Properties::slow_response_threshold`].
pub const DEFAULT_SLOW_RESPONSE: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug)]
pub struct Properties {
    /// What the store needs to serve again after all its servers have crashed.
    pub restart: Restart,
    /// Which servers accept the clients' requests.
    pub clients: Clients,
    /// Whether all peers must use the same address for a server, which rules out proxies between them.
    pub shares_addresses: bool,
    /// Whether the system keeps data in [`crate::shared_dir`].
    pub uses_shared_dir: bool,
    /// The latency above which a response counts as an outage. Request timeouts are at least a multiple of it.
    pub slow_response_threshold: Duration,
    /// Whether clients are separate processes, which are slow to start.
    pub clients_are_programs: bool,
    /// Number of clients that one such process serves.
    pub clients_per_program: usize,
    /// How the checked operations reach the store, for reports.
    pub protocol: &'static str,
    /// How a plain write reaches it, if the description has a request for that. Other operations may still need a program.
    pub write_protocol: Option<&'static str>,
}

impl Default for Properties {
    fn default() -> Self {
        Self {
            restart: Restart::default(),
            clients: Clients::default(),
            shares_addresses: false,
            uses_shared_dir: false,
            slow_response_threshold: DEFAULT_SLOW_RESPONSE,
            clients_are_programs: false,
            clients_per_program: 1,
            protocol: "its own adapter",
            write_protocol: None,
        }
    }
}
