//! The trials that need no state: whether one server runs alone, and the cost of an election.

use super::Trials;
use crate::campaigns::tune::restarts::Restarts;
use crate::exit::Result;
use results::sweep::Repeat;
use results::tune::{BASELINE, Purpose, Sample};
use std::time::Duration;

/// Share of the time budget for the empty restarts of one cluster.
const RESTARTS_SHARE: f64 = 0.01;

impl Trials<'_> {
    /// Falls back to whole clusters if a server does not work without the others.
    pub(super) async fn try_one_server(&mut self, restarts: &mut Restarts) -> Result<()> {
        if self.timed_nodes() == self.engine.base.nodes {
            return Ok(());
        }
        let attempt = async {
            restarts
                .bootstrap(self.timed(BASELINE)?.system.as_ref())
                .await
        };
        if let Err(failure) = attempt.await {
            self.note(&format!(
                "timing all servers together, because one does not work alone: {failure}"
            ));
            self.sizing.is_isolated = false;
            restarts.reset(self.timed_nodes()).await?;
        }
        Ok(())
    }

    /// Measures the election with the current settings, and with this variant if it changes more than the interval.
    pub(super) async fn measure_elections(
        &mut self,
        restarts: &mut Restarts,
        variant: usize,
    ) -> Result<()> {
        let nodes = self.engine.base.nodes;
        if self.timed_nodes() == nodes {
            return Ok(());
        }
        let is_other = (self.design.factors.iter())
            .any(|factor| factor.unit.is_none() && factor.level_of(variant).is_some());
        let budget = Duration::from_secs_f64(RESTARTS_SHARE * self.tuning.budget_s);
        for variant in [BASELINE].into_iter().chain(is_other.then_some(variant)) {
            let mut samples = self.sizing.samples.iter();
            if samples.any(|sample| matches!(sample, Sample::EmptyRestarts { variant: of, .. } if *of == variant)) {
                continue;
            }
            self.note(&format!(
                "measuring the election with {}",
                self.name(variant)
            ));
            restarts.reset(nodes).await?;
            let cluster_ms = restarts.time_empty(&self.checked(variant)?, budget).await?;
            restarts.reset(1).await?;
            let server_ms = restarts.time_empty(&self.timed(variant)?, budget).await?;
            self.add_sample(Sample::EmptyRestarts {
                variant,
                cluster_ms,
                server_ms,
            })?;
            self.record(Purpose::Pilot, variant, Repeat::default())?;
        }
        Ok(())
    }
}
