//! Provides the base states that crash trials clone.

use super::Trials;
use crate::exit::Result;
use crate::experiment::crash::cache::Cache;
use crate::experiment::crash::intervals::is_time;
use crate::experiment::tune::setup;
use crate::run::prepare::ValidatedTest;
use crate::spec::{Setting, Size};
use itertools::Itertools;
use systems::{IntervalSetting, Unit};

/// An interval in entries has this value while the base state is loaded, whatever the user's setting is.
const LOADING_INTERVAL: u64 = 1_000;

impl Trials<'_> {
    /// Returns whether all variants can start from one base state.
    pub(super) fn is_clonable(&self, checked: &ValidatedTest) -> bool {
        let second = self.plan.curves.as_ref().map(|(key, _)| key);
        let mut varied = second.into_iter().chain([&self.plan.axis]);
        checked
            .system
            .tunable()
            .is_some_and(|tunable| varied.all(|key| !tunable.is_part_of_state(key)))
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

    /// Provides the base state of a variant, and the smaller ones. Each is loaded on top of the next smaller one.
    pub(super) async fn provide_base(&mut self, variant: usize) -> Result<()> {
        self.open().await?;
        let checked = self.timed(variant)?;
        let (setting, own_bytes) = (self.interval_setting(&checked)?, checked.spec.prefill.0);
        if !self.is_clonable(&checked) || self.bases.contains(&own_bytes) {
            return Ok(());
        }
        let plan = &self.plan;
        let cache = Cache {
            directory: &plan.cache,
            max_bytes: plan.max_cache_bytes,
        };
        let (progress, mut smaller) = (self.session.progress(), None);
        let sizes = plan
            .design
            .smaller
            .iter()
            .map(|state| state.bytes)
            .chain([own_bytes]);
        let (restarts, sizes) = (self.restarts(), Vec::from_iter(sizes.sorted().dedup()));
        for bytes in sizes.iter().copied() {
            let (checked, flush_writes) = self.loading(setting, bytes)?;
            match &plan.source {
                Some(source) => {
                    let imported = restarts.import_base(&checked, source, flush_writes, progress);
                    imported.await?;
                }
                None => restarts
                    .provide_base(&checked, smaller, flush_writes, &cache, progress)
                    .await
                    .map_err(|failure| failure.context("base state"))?,
            }
            smaller = Some(bytes);
        }
        self.bases.extend(sizes);
        Ok(())
    }
}
