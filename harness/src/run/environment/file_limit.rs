//! Refuses a test whose clients need more file descriptors than this process can get.

use crate::exit::{Failure, Result};
use crate::run::prepare::ValidatedTest;

/// Descriptors for the records of a run, the runtime, the prefill and the probes in flight.
const RESERVED: u64 = 96;
/// Descriptors for the log, the links, the disk, the status polls and the probes of one node.
const PER_NODE: u64 = 16;
/// A client program has three pipes, and the proxy of `loopback` holds two more sockets for each connection.
const PER_INDIRECT_CLIENT: u64 = 3;

pub(crate) fn check(checked: &ValidatedTest, environment: &str) -> Result<()> {
    if checked.system.servers().is_none() {
        return Ok(());
    }
    let spec = &checked.spec;
    let is_indirect = environment == "loopback" || checked.system.properties().clients_are_programs;
    let per_client = if is_indirect { PER_INDIRECT_CLIENT } else { 1 };
    let clients = spec.clients + spec.background.as_ref().map_or(0, |load| load.clients);
    let needed = RESERVED + PER_NODE * spec.nodes as u64 + per_client * clients as u64;
    match testbed::process::max_open_files() {
        Some(limit) if limit < needed => Err(Failure::usage(format!(
            "clients: {} and {} need about {needed} file descriptors, but the hard limit is {limit}. Raise it (`ulimit -Hn`), or use \
             fewer clients",
            results::amounts::pluralize(clients, "client"),
            results::amounts::pluralize(spec.nodes, "node"),
        ))),
        _ => Ok(()),
    }
}
