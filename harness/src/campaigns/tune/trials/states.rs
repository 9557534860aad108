//! The trials that build the states of the variants, and recover from them.

use super::Trials;
use crate::campaigns::tune::cache::Cache;
use crate::campaigns::tune::design::is_time;
use crate::campaigns::tune::page_cache::PageCache;
use crate::campaigns::tune::restarts::{Absence, Restart, Restarts, Tail, state_timeout};
use crate::campaigns::tune::setup;
use crate::campaigns::tune::steps::{self, WARM_ROUNDS};
use crate::exit::Result;
use crate::run::prepare::ValidatedTest;
use crate::spec::{Setting, Size, Span};
use itertools::Itertools;
use results::sweep::{Recovered, Repeat, Scenario, WaitTime};
use results::trials;
use results::tune::{BASELINE, Purpose, Sample};
use std::time::Duration;
use systems::{IntervalSetting, Unit};
use tokio::time::timeout;

/// An interval in entries has this value while the base state is loaded, whatever the user's setting is.
const LOADING_INTERVAL: u64 = 1_000;

impl Trials<'_> {
    /// Returns the slot of each cluster of a variant.
    pub(super) fn slots(&self, variant: usize) -> Vec<usize> {
        let clusters = self.sizing.cluster_count() as usize;
        Vec::from_iter((0..clusters).map(|cluster| variant + cluster * self.design.variants.len()))
    }

    /// Returns whether all variants can start from one base state.
    pub(super) fn is_clonable(&self, checked: &ValidatedTest) -> bool {
        let varied = self.design.only.as_deref().unwrap_or(&self.tuning.setting);
        !self.sizing.is_converted
            && checked
                .system
                .tunable()
                .is_some_and(|tunable| !tunable.is_part_of_state(varied))
    }

    /// Returns the spec with which a base state is loaded, and the number of writes that trigger a checkpoint under it.
    pub(super) fn loading(
        &self,
        setting: IntervalSetting,
        bytes: u64,
    ) -> Result<(ValidatedTest, u64)> {
        let (mut spec, mut flush_writes) = (self.engine.base.clone(), 0);
        (spec.nodes, spec.prefill) = (self.timed_nodes(), Size(bytes));
        let mut set = |number| {
            spec.settings
                .insert(setting.key.to_owned(), Setting(setting.unit.text(number)))
        };
        if setting.unit == Unit::Entries {
            let interval = LOADING_INTERVAL.min(setting.to).max(setting.from);
            set(interval);
            flush_writes = interval + interval / 10;
        } else if is_time(setting.unit) {
            set(setting.from);
        }
        Ok((
            setup::validate(spec, self.engine.binary.clone())?,
            flush_writes,
        ))
    }

    /// Provides the base state of a variant, and the smaller ones that are needed at the same stage. Each is loaded on top of the
    /// next smaller one.
    pub(super) async fn provide_base(&mut self, restarts: &Restarts, variant: usize) -> Result<()> {
        let checked = self.timed(variant)?;
        let (setting, own_bytes) = (self.interval_setting(&checked)?, checked.spec.prefill.0);
        if !self.is_clonable(&checked) || self.bases.contains(&own_bytes) {
            return Ok(());
        }
        let sizing = &self.sizing;
        let cache = Cache {
            directory: &sizing.cache,
            max_bytes: sizing.max_cache_bytes,
        };
        let (progress, mut smaller) = (self.session.progress(), None);
        let sizes = (sizing.smaller.iter())
            .filter(|state| sizing.is_first(state.variant) || sizing.is_smaller(variant))
            .map(|state| state.bytes);
        for bytes in sizes.chain([own_bytes]).sorted().dedup() {
            let (checked, flush_writes) = self.loading(setting, bytes)?;
            match &sizing.source {
                Some(source) => {
                    let imported = restarts.import_base(&checked, source, flush_writes, progress);
                    imported.await?;
                }
                None => restarts
                    .provide_base(&checked, smaller, flush_writes, &cache, progress)
                    .await
                    .map_err(|failure| failure.context("base state"))?,
            }
            self.bases.insert(bytes);
            smaller = Some(bytes);
        }
        // Record this time separately, so that it does not inflate the estimate for the next state.
        self.record(Purpose::Pilot, BASELINE, Repeat::default())
    }

    /// Builds the clusters of a variant that are missing.
    pub(super) async fn state(&mut self, restarts: &mut Restarts, variant: usize) -> Result<()> {
        let setting = self.interval_setting(&self.timed(variant)?)?;
        self.provide_base(restarts, variant).await?;
        for (cluster, slot) in (1..).zip(self.slots(variant)) {
            if restarts.has_state(slot) {
                continue;
            }
            let limit_s = match cluster {
                1 => Some(f64::INFINITY),
                _ => steps::time_for_second_cluster(
                    &self.tuning,
                    &self.design,
                    &self.sizing,
                    variant,
                ),
            };
            let Some(limit_s) = limit_s else {
                return self.keep_single_clusters();
            };
            let (name, left) = (self.name(variant), Span::whole_seconds(self.left()));
            self.session
                .progress()
                .phase("state", &format!("{name}, cluster {cluster} ({left} left)"));
            let limit = Duration::try_from_secs_f64(limit_s).unwrap_or(Duration::MAX);
            let built = self.build(restarts, variant, slot, setting, limit).await;
            if !built.map_err(|failure| failure.context(name))? {
                return self.keep_single_clusters();
            }
        }
        Ok(())
    }

    fn keep_single_clusters(&mut self) -> Result<()> {
        self.note("each setting gets one cluster, because there is no time for two");
        self.sizing.clusters = Some(1);
        Ok(self.sizing.write(self.engine.store.path())?)
    }

    /// Builds one cluster. Returns `false` if that was abandoned because it took longer than `limit`.
    async fn build(
        &mut self,
        restarts: &mut Restarts,
        variant: usize,
        slot: usize,
        setting: IntervalSetting,
        limit: Duration,
    ) -> Result<bool> {
        let (checked, progress) = (self.timed(variant)?, self.session.progress());

        let tail = Tail {
            tuning: &self.tuning,
            design: &self.design,
            sizing: &self.sizing,
            setting,
            is_clonable: self.is_clonable(&checked),
            progress,
        };
        let Ok(written) = timeout(limit, restarts.write_tail(slot, &checked, &tail)).await else {
            restarts.abandon(checked.system.as_ref()).await?;
            self.record(Purpose::Unfinished, variant, Repeat::default())?;
            return Ok(false);
        };
        let (cost, costs, log) = written?;
        self.add_sample(Sample::Load { variant, costs })?;
        let repeat = Repeat {
            cost,
            ..Repeat::default()
        };
        self.record(Purpose::State { variant, log }, variant, repeat)?;
        Ok(true)
    }

    /// Measures the recovery of a variant that is checked against the RTO, and in some rounds a warm restart as well.
    pub(super) async fn recover(
        &mut self,
        restarts: &mut Restarts,
        variant: usize,
        round: u32,
    ) -> Result<Recovered> {
        let (mut checked, slots) = (self.timed(variant)?, self.slots(variant));
        let slot = slots[round as usize % slots.len()];
        let rto = Duration::from_secs_f64(self.tuning.target.rto_ms.unwrap_or_default() / 1e3);
        let limit = state_timeout(&checked).max(2 * rto);
        let sizing = &self.sizing;
        if sizing.is_converted {
            let restart = restarts.recover(slot, &checked, PageCache::Warm, limit);
            return Ok(restart.await?.recovered);
        }
        if self.tuning.after == Scenario::Lag {
            let absence = Absence {
                design: &self.design,
                seconds: sizing.away_s,
                seed: trials::seed(self.tuning.seed, round),
                limit,
                round,
            };
            let progress = self.session.progress();
            let (waited, snapshot) = restarts
                .catch_up(slot, &mut checked, &absence, progress)
                .await?;
            if let Some(snapshot) = snapshot {
                self.add_sample(Sample::CatchUp { variant, snapshot })?;
            }
            return Ok(Recovered {
                restart: Some(waited),
                ..Recovered::default()
            });
        }
        let Restart {
            mut recovered,
            usage,
        } = restarts
            .recover(slot, &checked, PageCache::Cold, limit)
            .await?;
        if sizing.is_isolated {
            recovered.restart = recovered.service;
            // The rounds go through the measured elections, so that the 95th percentile includes their spread.
            let election_ms = sizing
                .elections_ms(variant)
                .into_iter()
                .cycle()
                .nth(round as usize);
            if let Some(WaitTime::Ms(ms) | WaitTime::LongerThanMs(ms)) = &mut recovered.service {
                *ms += election_ms.unwrap_or(0.0);
            }
        }
        if let Some((cpu_time, read_bytes)) = usage {
            let cpu_ms = cpu_time.as_secs_f64() * 1e3;
            self.add_sample(Sample::Usage {
                variant,
                cpu_ms,
                read_bytes,
            })?;
        }
        let tuned = self.design.factors.first();
        if tuned.is_some_and(|tuned| tuned.level_of(variant).is_some())
            && WARM_ROUNDS.contains(&round)
        {
            let warm = restarts
                .recover(slot, &checked, PageCache::Warm, limit)
                .await?;
            if let Some(recovery) = warm.recovered.service {
                self.add_sample(Sample::Warm { variant, recovery })?;
            }
        }
        Ok(recovered)
    }
}
