//! Clients for writes that are not checked, such as those of a prefill.

use crate::{Client, Result, System};
use testbed::NodeId;

/// Systems that have a faster protocol for writes than for their operations.
pub trait BulkWrites: Send + Sync {
    /// Returns the name of the protocol, for reports.
    fn protocol(&self) -> Option<&'static str>;
    /// Returns a client that only writes, or `None` if the node is not set up.
    fn writer(&self, node: &NodeId) -> Option<Box<dyn Client>>;
}

impl dyn System + '_ {
    /// Returns the name of the faster protocol for writes, if there is one.
    pub fn bulk_protocol(&self) -> Option<&'static str> {
        self.bulk_writes()?.protocol()
    }

    /// Returns whether the writers of a bulk load go through a client program.
    pub fn writers_are_programs(&self) -> bool {
        self.properties().clients_are_programs && self.bulk_writes().is_none()
    }

    /// Connects a client for writes that are not checked. With `is_bulk`, it uses the store's fastest protocol.
    pub async fn connect_writer(&self, node: &NodeId, is_bulk: bool) -> Result<Box<dyn Client>> {
        if is_bulk && let Some(client) = self.bulk_writes().and_then(|bulk| bulk.writer(node)) {
            return Ok(client);
        }
        self.connect(node).await
    }
}
