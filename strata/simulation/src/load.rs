//! The interface between the simulation and its clients.

use super::invariants::Violation;
use strata::api::{ApiError, ApiResponse, Request};
use strata::machine::Machine;
use strata::replica::Ticket;
use strata::types::ServerId;

/// A set of clients, each with at most one request in flight, that checks its results at the end. For a seed to be
/// reproducible, all randomness must come from `draw`, where `draw(n)` returns a number below `n`.
pub trait Load {
    /// Returns the number of clients.
    fn clients(&self) -> usize;

    /// Returns whether a client has no request in flight.
    fn is_idle(&self, client: usize) -> bool;

    /// Returns the next request of an idle client and the server to send it to, or `None` if it has none right now.
    fn ask(
        &mut self,
        client: usize,
        servers: &[ServerId],
        now_ms: u64,
        draw: &mut dyn FnMut(u64) -> u64,
    ) -> Option<(ServerId, Ticket, Request)>;

    /// Called when a request gets a response, or when its server refuses the connection.
    fn answered(&mut self, ticket: Ticket, result: Result<ApiResponse, ApiError>, now_ms: u64);

    /// Called when a server has exited. Its pending requests will never get a response.
    fn server_gone(&mut self, server: ServerId, now_ms: u64);

    /// Returns the number of requests that definitely took effect.
    fn acknowledged(&self) -> u64;

    /// Called once all faults are healed and the cluster makes progress. The clients should now issue their final
    /// requests.
    fn wind_up(&mut self) {}

    /// Returns whether all final requests have completed.
    fn is_done(&self) -> bool {
        true
    }

    /// Checks the results at the end, given the state that all servers agree on. Returns `None` if the check is
    /// inconclusive.
    fn judge(&mut self, machine: &Machine) -> Option<Result<(), Violation>>;
}
