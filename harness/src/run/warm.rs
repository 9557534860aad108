//! What clients need before the load begins where they are programs: to have started, and a store that serves one of them.
//!
//! Else the first seconds, in which the machine starts programs and the store makes what its first client asks for,
//! would be taken for an outage of the store. Nothing of this is recorded or judged.

use super::prepare::Prepared;
use checker::{Key, Mop, Op, Outcome, Value};
use futures::future::join_all;
use std::time::Duration;
use systems::Client;
use tokio::time::Instant;
use workloads::keys::WARM_UP;

/// Clients beside those of the load and the kept connections of the probes: probes on new connections.
const SPARE: usize = 4;
/// Limit of a request.
const DEADLINE: Duration = Duration::from_secs(2);
/// Between two rounds of requests.
const PAUSE: Duration = Duration::from_millis(100);
/// Bound for all of it: that a store serves nobody is for the run to show.
const PATIENCE: Duration = Duration::from_secs(15);

/// Returns when every client has had an answer and one of them was served.
pub async fn up(prepared: &Prepared) {
    let system = &prepared.system;
    let op = operations().into_iter().find(|op| system.supports(op));
    let Some(op) = op.filter(|_| system.clients_are_programs()) else {
        return;
    };
    let nodes = prepared.nodes();
    let mut clients = Vec::new();
    for number in 0..prepared.spec.clients + nodes.len() + SPARE {
        // Who can't be had here can't be had by the load either, which says why.
        let client = system.connect(&nodes[number % nodes.len()]).await;
        clients.extend(client);
    }
    let deadline = DEADLINE.max(2 * system.late_after());
    let end = Instant::now() + PATIENCE;
    while !all_answered(&mut clients, &op, deadline).await && Instant::now() < end {
        tokio::time::sleep(PAUSE).await;
    }
}

/// One that every store can take at any time, under a key that nobody else uses.
fn operations() -> [Op; 5] {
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

/// Asks all clients at the same time, so that each has a program, or a place in one, for itself.
async fn all_answered(clients: &mut [Box<dyn Client>], op: &Op, deadline: Duration) -> bool {
    let outcomes = join_all(clients.iter_mut().map(|client| client.invoke(op, deadline))).await;
    let (mut served, mut silent) = (false, false);
    for outcome in outcomes {
        match outcome {
            Outcome::Ok(_) => served = true,
            Outcome::Fail(reason) | Outcome::Info(reason) => silent |= reason.code() == "timeout",
        }
    }
    served && !silent
}
