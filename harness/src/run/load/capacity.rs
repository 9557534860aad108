//! Notices before the first random fault that a healthy cluster cannot carry the load, and says what to change.
//!
//! All clients send one request at once. A cluster that serves them in time has cost one round trip. These requests are neither
//! recorded nor checked.

use crate::run::prepare::PreparedRun;
use crate::spec::TestSpec;
use checker::Outcome;
use futures::future::join_all;
use itertools::Itertools;
use nemesis::FaultKind;
use std::time::{Duration, Instant};

/// Number of consecutive bursts that must be slow. The first may only be opening connections.
const BURSTS: usize = 3;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns advice if the cluster is too slow for the spec.
pub(crate) async fn advice(prepared: &PreparedRun) -> Option<String> {
    let (spec, system) = (&prepared.spec, &prepared.system);
    if !spec.schedule.is_empty() || prepared.plan.faults.is_empty() || prepared.explorer.is_some() {
        return None;
    }
    let op = super::warm_up::operations()
        .into_iter()
        .find(|op| system.supports(op))?;
    let mut clients = prepared.clients(0..spec.clients).await.ok()?;
    let mut rate: f64 = 0.0;
    for _ in 0..BURSTS {
        let began = Instant::now();
        let outcomes = join_all(
            clients
                .iter_mut()
                .map(|client| client.invoke(&op, REQUEST_TIMEOUT)),
        )
        .await;
        let served = outcomes
            .iter()
            .filter(|outcome| matches!(outcome, Outcome::Ok(_)))
            .count();
        rate = rate.max(served as f64 / began.elapsed().as_secs_f64());
        if began.elapsed() <= system.properties().slow_response_threshold
            || served == 0
            || rate >= spec.rate as f64
        {
            return None;
        }
    }
    Some(describe(spec, rate))
}

/// Suggests a load of half the measured rate, which leaves room for probes and recoveries.
fn describe(spec: &TestSpec, served_per_s: f64) -> String {
    let rate = (served_per_s as u64 / 2).max(1);
    let min_ops = spec.min_ops.min(rate * spec.time.0.as_secs() / 4).max(1);
    // At a low rate, the log is not compacted before `lag` gives up. A test of nothing else keeps it, or it would have no fault.
    let lag = FaultKind::Lag.to_string();
    let nemesis = if spec.nemesis.contains(&lag) && spec.nemesis.len() > 1 {
        let others = spec.nemesis.iter().filter(|kind| **kind != lag);
        format!(", nemesis: [{}]", others.format(", "))
    } else {
        String::new()
    };
    format!(
        "The cluster is overloaded before any fault: it serves about {served_per_s:.0} operations a second, and the test sends {}. \
         Recoveries may go unnoticed, which makes the verdict unknown. Run `shakedown test FILE` with this in the file: \
         {{rate: {rate}, clients: {}, min_ops: {min_ops}, probe_every: 1s, status_every: 1s, deadline: 10s, fault_time_scale: 4{nemesis}}}",
        spec.rate,
        spec.nodes.min(spec.clients),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_ends_with_a_valid_spec() {
        let advice = describe(&TestSpec::default(), 11.0);
        let spec = TestSpec::parse(&advice[advice.find('{').unwrap()..], "advice").unwrap();
        spec.validate().unwrap();
        assert_eq!((spec.rate, spec.clients, spec.min_ops), (5, 5, 75));
        assert_eq!(spec.nemesis, ["kill", "pause", "partition"]);
    }

    #[test]
    fn the_advice_keeps_lag_if_it_is_the_only_fault() {
        let spec = TestSpec::parse("nemesis: [lag]", "lag.yaml").unwrap();
        assert!(!describe(&spec, 11.0).contains("nemesis"));
    }
}
