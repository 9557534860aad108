//! What the store holds before a run begins, so that it has something to recover: values that no workload uses.
//!
//! A store of a few keys recovers in no time from anything; images and increments differ only when there is a state
//! that most of the run leaves alone. Nothing of this is recorded or judged.

use super::prepare::Prepared;
use crate::exit::Result;
use checker::{Key, Op, Outcome, Value};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use workloads::keys::FILLING;

/// Bytes of one value.
pub(super) const VALUE: u64 = 1_024;
/// Writers.
const CLIENTS: usize = 16;
/// After a write that did not succeed, before it is tried at the next node: there may be one alone that takes writes.
const PAUSE: Duration = Duration::from_millis(50);
/// Bound for all of it, besides what each MiB may take.
const PATIENCE: Duration = Duration::from_secs(20);
const PATIENCE_PER_MIB: Duration = Duration::from_secs(2);

/// Whether a system takes such values.
pub(super) fn is_possible(system: &dyn systems::System) -> bool {
    system.supports(&Op::Write {
        key: Key::Int(FILLING),
        value: Value::Text(filler(0, VALUE as usize).into()),
    })
}

/// Writes about so many bytes. Why it was less, if it was.
pub async fn run(prepared: &Prepared, bytes: u64) -> Result<Option<String>> {
    let count = bytes.div_ceil(VALUE);
    if !is_possible(prepared.system.as_ref()) {
        return Ok(Some(
            "left out, since this system can't be told to write texts".into(),
        ));
    }
    let end = Instant::now() + PATIENCE + PATIENCE_PER_MIB * (bytes >> 20) as u32;
    let next = Arc::new(AtomicU64::new(0));
    let nodes = Arc::new(prepared.nodes());
    let mut tasks = tokio::task::JoinSet::new();
    for number in 0..CLIENTS {
        let mut client = prepared
            .system
            .connect(&nodes[number % nodes.len()])
            .await?;
        let (next, nodes, system) = (next.clone(), nodes.clone(), prepared.system.clone());
        let mut node = number;
        let deadline = prepared.spec.deadline.0;
        tasks.spawn(async move {
            loop {
                let at = next.fetch_add(1, Ordering::Relaxed);
                if at >= count {
                    return Ok(());
                }
                let op = Op::Write {
                    key: Key::Int(FILLING + at as i64),
                    value: Value::Text(filler(at, VALUE as usize).into()),
                };
                loop {
                    match client.invoke(&op, deadline).await {
                        Outcome::Ok(_) => break,
                        Outcome::Fail(reason) | Outcome::Info(reason) => {
                            if Instant::now() >= end {
                                return Err((at, reason));
                            }
                            client.disconnect();
                            tokio::time::sleep(PAUSE).await;
                            node += 1;
                            // One that can't be reached is told by the next write on the old connection.
                            if let Ok(other) = system.connect(&nodes[node % nodes.len()]).await {
                                client = other;
                            }
                        }
                    }
                }
            }
        });
    }
    let mut given_up = None;
    while let Some(done) = tasks.join_next().await {
        given_up = given_up.or(done?.err());
    }
    Ok(given_up.map(|(at, reason)| {
        format!(
            "only about {at} of {count} values of {VALUE} bytes could be written in time: {reason}"
        )
    }))
}

/// A value of so many bytes that is different for every number.
pub(super) fn filler(number: u64, bytes: usize) -> String {
    let mut text = String::with_capacity(bytes + 16);
    let mut word = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    while text.len() < bytes {
        word = word.rotate_left(17).wrapping_mul(0xff51_afd7_ed55_8ccd);
        text.push_str(&format!("{word:016x}"));
    }
    text.truncate(bytes);
    text
}
