//! Warms up client programs before the load: waits until all have started and the store has served one of them.
//!
//! Otherwise the first seconds, in which the programs start and the store initializes lazily, would be counted as an
//! outage. These requests are neither recorded nor checked.

use crate::run::prepare::PreparedRun;
use checker::{Key, Mop, Op, Outcome, Value};
use futures::future::join_all;
use std::time::Duration;
use systems::Client;
use tokio::time::Instant;
use workloads::keys::WARM_UP;

/// Number of extra clients for probes on new connections, in addition to the load's clients and the persistent probe
/// connections.
const SPARE_CLIENTS: usize = 4;
/// Minimum timeout of a request.
const MIN_REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause between two rounds of requests.
const PAUSE: Duration = Duration::from_millis(100);
/// Timeout of the warm-up. If the store still serves nothing, the run itself will show that.
const WARM_UP_TIMEOUT: Duration = Duration::from_secs(15);

/// Waits until no client times out and at least one request succeeds.
pub async fn run(prepared: &PreparedRun) {
    let system = &prepared.system;
    let op = operations().into_iter().find(|op| system.supports(op));
    let Some(op) = op.filter(|_| system.properties().clients_are_programs) else {
        return;
    };
    let nodes = prepared.nodes();
    let mut clients = Vec::new();
    for number in 0..prepared.spec.clients + nodes.len() + SPARE_CLIENTS {
        // A connection error will recur in the load, which reports it.
        let client = system.connect(&nodes[number % nodes.len()]).await;
        clients.extend(client);
    }
    let deadline = MIN_REQUEST_TIMEOUT.max(2 * system.properties().slow_response_threshold);
    let end = Instant::now() + WARM_UP_TIMEOUT;
    while !all_respond(&mut clients, &op, deadline).await && Instant::now() < end {
        tokio::time::sleep(PAUSE).await;
    }
}

/// Returns candidate operations that are harmless at any time, on a key that nothing else uses.
pub(crate) fn operations() -> [Op; 5] {
    let key = Key::Int(WARM_UP);
    let read = Mop::Read { key: key.clone() };
    [
        Op::Write {
            key: key.clone(),
            value: Value::Int(0),
        },
        Op::Read { key: key.clone() },
        Op::List { key: key.clone() },
        Op::Txn { ops: [read].into() },
        Op::Dequeue { key },
    ]
}

/// Sends `op` from all clients concurrently, so that each needs its own program or slot. Returns whether one succeeded
/// and none timed out.
async fn all_respond(clients: &mut [Box<dyn Client>], op: &Op, deadline: Duration) -> bool {
    let outcomes = join_all(clients.iter_mut().map(|client| client.invoke(op, deadline))).await;
    let (mut any_succeeded, mut any_timed_out) = (false, false);
    for outcome in outcomes {
        match outcome {
            Outcome::Ok(_) => any_succeeded = true,
            Outcome::Fail(reason) | Outcome::Info(reason) => {
                any_timed_out |= reason.code() == "timeout"
            }
        }
    }
    any_succeeded && !any_timed_out
}
