//! What a description states about its store, in the sections `cluster`, `limits` and `trade-offs`.

use super::Described;
use super::description::Settings;
use super::operations::WATCH_PROGRESS;
use crate::cluster::Quorum;
use crate::{Configuration, Contract, FailureDetection, Guarantees, Promises, TradeOff};
use std::sync::atomic::Ordering;

impl Contract for Described {
    fn guarantees(&self) -> Guarantees {
        let settings = self.deployment.settings.lock();
        let mut intervals = self.intervals().into_iter();
        let interval = intervals.find_map(|setting| setting.interval(settings.get(setting.key)?));
        Guarantees {
            interval,
            ..Guarantees::default()
        }
    }

    fn promises(&self) -> Promises {
        let (limits, cluster) = (&self.description.limits, &self.description.cluster);
        let replicas = cluster.replicas.as_ref();
        let replicas =
            replicas.and_then(|count| count.fill(&Settings(&self.deployment.settings.lock())).ok());
        let replicas = replicas.and_then(|count| count.parse::<usize>().ok());
        let is_rescaled = self.is_rescaled.load(Ordering::Relaxed);
        let operations = &self.description.operations;
        let watch = self.description.request("watch");
        let watch_events = watch.and_then(|watch| watch.events.as_ref());
        Promises {
            min_replicas: replicas.map_or(0, |count| if is_rescaled { 1 } else { count }),
            max_value_bytes: limits.value_size,
            shutdown: limits.shutdown.map(|limit| limit.0),
            failover: limits.failover.map(|limit| limit.0),
            needs_majority: cluster.quorum == Some(Quorum::Majority),
            is_partial: replicas.is_some(),
            has_learners: self
                .description
                .members
                .iter()
                .any(|members| !members.promote.0.is_empty()),
            runs_alone: cluster.runs_alone,
            watches_future: watch_events.is_some_and(|events| events.future_starts),
            notifies_progress: operations.contains_key(WATCH_PROGRESS.0),
        }
    }

    fn failure_detection(&self) -> Option<FailureDetection> {
        let declared = self.description.cluster.failure_detection.as_ref()?;
        declared.resolve(&Settings(&self.deployment.settings.lock()))
    }

    fn trade_offs(&self) -> Vec<TradeOff> {
        let all = self.description.trade_offs.iter();
        all.map(|(name, each)| each.summary(name)).collect()
    }
}
