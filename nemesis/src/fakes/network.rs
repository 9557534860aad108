//! A fake network that keeps the set of blocked links, and passes or drops probes accordingly.

use super::*;

pub(super) struct FakeNetwork(pub FakeCluster);

#[async_trait]
impl Network for FakeNetwork {
    async fn cut(&self, from: &NodeId, to: &NodeId) -> testbed::Result<std::time::Instant> {
        let mut state = self.0.lock();
        state.advance();
        state.record_action(format!("cut {from}->{to}"));
        let (from, to) = (from.clone(), to.clone());
        state.cuts.insert(Link { from, to });
        Ok(Instant::now().into_std())
    }

    async fn restore(&self, from: &NodeId, to: &NodeId) -> testbed::Result<()> {
        let mut state = self.0.lock();
        state.advance();
        state.record_action(format!("mend {from}->{to}"));
        if state.has(Flaw::NoUnblocking) {
            let text = format!("link {from}->{to} can't be mended");
            return Err(testbed::Error::Failed(text));
        }
        let (from, to) = (from.clone(), to.clone());
        state.cuts.remove(&Link { from, to });
        Ok(())
    }

    async fn reset_until_restored(&self, _from: &NodeId, _to: &NodeId) -> testbed::Result<bool> {
        let mut state = self.0.lock();
        let resets = state.has(Flaw::Resets);
        (state.flaws).retain(|fault| !(resets && matches!(fault, Flaw::QueuedAppends(_))));
        Ok(resets)
    }

    fn no_shapes(&self) -> Option<String> {
        let missing = self.0.lock().has(Flaw::NoShapes);
        missing.then(|| testbed::environments::NO_TRAFFIC_SHAPING.into())
    }

    async fn shape(&self, from: &NodeId, to: &NodeId, quality: LinkQuality) -> testbed::Result<()> {
        let mut state = self.0.lock();
        state.advance();
        let shaped = quality != LinkQuality::default();
        state.record_action(format!(
            "{} {from}->{to}",
            if shaped { "slow" } else { "smooth" }
        ));
        let (from, to) = (from.clone(), to.clone());
        state.qualities.insert(Link { from, to }, quality);
        Ok(())
    }

    async fn hold(&self, from: &NodeId, to: &NodeId, holds: bool) -> testbed::Result<()> {
        let mut state = self.0.lock();
        state.advance();
        state.record_action(format!(
            "{} {from}->{to}",
            if holds { "hold" } else { "release" }
        ));
        let (from, to) = (from.clone(), to.clone());
        if holds {
            state.held.insert(Link { from, to }, 3)
        } else {
            state.held.remove(&Link { from, to })
        };
        Ok(())
    }

    fn held(&self, from: &NodeId, to: &NodeId) -> u64 {
        let (from, to) = (from.clone(), to.clone());
        self.0
            .lock()
            .held
            .get(&Link { from, to })
            .copied()
            .unwrap_or(0)
    }

    async fn heal(&self) -> testbed::Result<()> {
        let mut state = self.0.lock();
        state.advance();
        state.cuts.clear();
        state.qualities.clear();
        Ok(())
    }

    async fn counters(&self, from: &NodeId, to: &NodeId) -> testbed::Result<LinkCounters> {
        let (from, to) = (from.clone(), to.clone());
        let state = self.0.lock();
        let counters = state.counters.get(&Link { from, to });
        Ok(counters.copied().unwrap_or_default())
    }

    async fn probe(&self, from: &NodeId, to: &NodeId, limit: Duration) -> testbed::Result<bool> {
        let (passes, delay) = {
            let mut state = self.0.lock();
            let passes = state.passes(from, to);
            let (from, to) = (from.clone(), to.clone());
            let link = Link { from, to };
            let quality = if state.has(Flaw::GoodLinks) {
                LinkQuality::default()
            } else {
                state.qualities.get(&link).copied().unwrap_or_default()
            };
            let counters = state.counters.entry(link).or_default();
            let seen = counters.passed + counters.lost;
            // Every n-th probe is lost or duplicated.
            let every = |share: f64| share > 0.0 && seen.is_multiple_of((1.0 / share) as u64);
            let lost = passes && every(quality.loss);
            counters.passed += u64::from(passes && !lost);
            counters.lost += u64::from(lost);
            counters.doubled += u64::from(every(quality.duplicate));
            counters.cut += u64::from(!passes);
            (passes && !lost, quality.delay)
        };
        let arrives = passes && delay <= limit;
        tokio::time::sleep(if arrives { delay } else { limit }).await;
        Ok(arrives)
    }
}
