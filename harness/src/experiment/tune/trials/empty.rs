//! The trials that need no state: whether one server runs alone, and the cost of an election.

use super::Trials;
use crate::exit::Result;
use results::experiment::{BASELINE, Experiment, STATE_SIZE};
use results::statistics::median;
use std::time::Duration;

/// Share of the time budget for the empty restarts of one cluster.
const RESTARTS_SHARE: f64 = 0.005;

impl Trials<'_> {
    /// Falls back to whole clusters if a server does not work without the others.
    pub(super) async fn try_one_server(&mut self) -> Result<()> {
        if self.timed_nodes() == self.engine.base.nodes {
            return Ok(());
        }
        let attempt = async {
            self.restarts()
                .bootstrap(self.timed(BASELINE)?.system.as_ref())
                .await
        };
        if let Err(failure) = attempt.await {
            self.note(&format!(
                "timing all servers together, because one does not work alone: {failure}"
            ));
            self.plan.is_isolated = false;
            self.reset(self.timed_nodes()).await?;
        }
        Ok(())
    }

    /// Returns the variant whose elections a variant has: the first one that differs from it only in its interval, its retention or its state.
    pub(super) fn electing_variant(&self, variant: usize) -> usize {
        let plan = &self.plan;
        let may_affect_election = |key: &String| {
            *key != plan.interval_setting
                && key != STATE_SIZE
                && Some(key) != plan.raised_retention.as_ref()
        };
        let others = |variant: usize| {
            let changes = plan.design.variants[variant].iter();
            changes.filter(|(key, _)| may_affect_election(key))
        };
        (0..variant)
            .find(|earlier| others(*earlier).eq(others(variant)))
            .unwrap_or(variant)
    }

    /// Measures the elections of a variant, unless they are known or no restart of a single server is timed.
    pub(super) async fn measure_elections(
        &mut self,
        experiment: &mut Experiment,
        variant: usize,
    ) -> Result<()> {
        let (nodes, variant) = (self.engine.base.nodes, self.electing_variant(variant));
        let has_restarts = self.plan.faults.iter().any(|fault| fault.hits_all());
        if !has_restarts
            || self.timed_nodes() == nodes
            || self.plan.elections_ms.contains_key(&variant)
        {
            return Ok(());
        }
        self.note("measuring the election");
        let budget = Duration::from_secs_f64(RESTARTS_SHARE * self.budget_s);
        self.reset(nodes).await?;
        let cluster_ms = self
            .restarts()
            .time_empty(&self.checked(variant)?, budget)
            .await?;
        self.reset(1).await?;
        let server_ms = self
            .restarts()
            .time_empty(&self.timed(variant)?, budget)
            .await?;
        let alone_ms = median(&server_ms).unwrap_or_default();
        let elections = cluster_ms.iter().map(|ms| (ms - alone_ms).max(0.0));
        self.plan.elections_ms.insert(variant, elections.collect());
        experiment.tuning = Some(self.plan.clone());
        Ok(experiment.write(self.engine.directory)?)
    }
}
