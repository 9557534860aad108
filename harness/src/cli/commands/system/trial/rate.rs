//! Measures for a moment whether the store can carry the default rate. A search of a saturated store mostly waits.

use super::{Trial, on_unused_key};
use crate::exit::Result;
use crate::spec::TestSpec;
use checker::{Op, Outcome};
use std::time::{Duration, Instant};
use testbed::NodeId;
use tokio::task::JoinSet;

const MAX_TIME: Duration = Duration::from_secs(1);
const MAX_CLIENTS: usize = 10;

impl Trial {
    pub(super) async fn try_rate(&mut self, node: &NodeId, spec: &TestSpec) -> Result<()> {
        let write = self
            .ops
            .iter()
            .find(|op| matches!(op, Op::Write { .. } | Op::Append { .. }));
        let (Some(write), true) = (write, self.report.passed) else {
            return Ok(());
        };
        let clients = spec.clients.clamp(1, MAX_CLIENTS);
        let max_writes = spec.rate.div_ceil(clients as u64);
        let timeout = self.deadline();
        let mut op = on_unused_key(write);
        let mut writers = JoinSet::new();
        for _ in 0..clients {
            op = on_unused_key(&op);
            let op = op.clone();
            let mut client = self.system.connect(node).await?;
            writers.spawn(async move {
                // The first request may have to start a client program.
                client.invoke(&op, timeout).await;
                let began = Instant::now();
                let mut writes = 0;
                while writes < max_writes
                    && began.elapsed() < MAX_TIME
                    && matches!(client.invoke(&op, timeout).await, Outcome::Ok(_))
                {
                    writes += 1;
                }
                writes as f64 / began.elapsed().as_secs_f64()
            });
        }
        let achieved = writers.join_all().await.into_iter().sum::<f64>() as u64;
        if let Some(warning) = warning(spec.rate, achieved) {
            self.report.step("rate", &warning);
        }
        Ok(())
    }
}

/// About half of the operations write, and a store needs spare capacity to catch up after a fault.
fn warning(rate: u64, writes_per_second: u64) -> Option<String> {
    let suggested = (writes_per_second / 2).max(1);
    (writes_per_second < rate).then(|| format!("warning: just after its start, the store took {writes_per_second} writes a second, so the default rate of {rate} may saturate it. Set `defaults: {{rate: {suggested}}}`"))
}

#[cfg(test)]
mod tests {
    use super::warning;

    #[test]
    fn only_a_store_that_is_slower_than_the_rate_gets_a_warning() {
        assert_eq!(warning(20, 20), None);
        assert!(warning(20, 12).unwrap().ends_with("{rate: 6}`"));
    }
}
