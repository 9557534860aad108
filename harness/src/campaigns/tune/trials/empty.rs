//! The trials that need no state: whether one server runs alone, the cost of an election, and the writes that a power loss takes.

use super::Trials;
use crate::campaigns::tune::design::{MAX_CYCLE_SHARE, is_time};
use crate::campaigns::tune::restarts::{Moment, Restarts};
use crate::exit::Result;
use results::sweep::{Repeat, WaitTime};
use results::tune::{BASELINE, Level, Purpose, Sample};
use std::time::Duration;

/// Share of the time budget for the empty restarts of one cluster.
const RESTARTS_SHARE: f64 = 0.01;
/// The load before a first and a second power loss. They fall on different parts of a sync that comes every second.
const LOAD_TIMES: [Duration; 2] = [Duration::from_millis(1_900), Duration::from_millis(2_400)];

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

    /// Measures the RPO of a variant, if it is a value of the tuned setting. After a failure, the report says why the others have
    /// none.
    pub(super) async fn measure_loss(
        &mut self,
        restarts: &mut Restarts,
        variant: usize,
    ) -> Result<()> {
        // A tuning without `clusters` was planned before power losses were, and has no time for them.
        let is_due = self.sizing.clusters.is_some()
            && self.sizing.why_no_power_loss.is_none()
            && self.sizing.power_loss(variant).is_none();
        let tuned = self.design.factors.first().filter(|_| is_due);
        let Some(level) = tuned.and_then(|factor| factor.level_of(variant)) else {
            return Ok(());
        };
        self.note(&format!("measuring the RPO with {}", self.name(variant)));
        match self.worst_loss(restarts, level).await {
            Ok(sample) => self.add_sample(sample)?,
            Err(failure) => {
                let why = format!("with {}, {failure}", self.name(variant));
                self.note(&format!("cannot measure the RPO: {why}"));
                self.sizing.why_no_power_loss = Some(why);
                self.sizing.write(self.engine.store.path())?;
                restarts.reset(self.timed_nodes()).await?;
            }
        }
        self.record(Purpose::Pilot, variant, Repeat::default())
    }

    /// If a first power loss takes anything, a second one looks for the worst moment.
    async fn worst_loss(&self, restarts: &mut Restarts, level: &Level) -> Result<Sample> {
        let (checked, rate) = (self.timed(level.variant)?, self.design.writes_per_s);
        let mut loss = restarts
            .lose_power(&checked, rate, Moment::After(LOAD_TIMES[0]))
            .await?;
        if loss.period != WaitTime::Ms(0.0) || is_time(self.tuning.unit) {
            let cycle_s = level.interval.map(|writes| writes / rate);
            let moment = match cycle_s
                .filter(|seconds| *seconds <= MAX_CYCLE_SHARE * self.tuning.budget_s)
            {
                Some(seconds) => Moment::EndOfCycle(Duration::from_secs_f64(seconds)),
                None => Moment::After(LOAD_TIMES[1]),
            };
            let first_ms = loss.period.reading().known();
            loss = restarts.lose_power(&checked, rate, moment).await?;
            if let WaitTime::Ms(ms) = &mut loss.period {
                *ms = ms.max(first_ms);
            }
        }
        Ok(Sample::PowerLoss {
            variant: level.variant,
            lost: loss.period,
            is_back_at_checkpoint: loss.is_back_at_checkpoint,
        })
    }
}
