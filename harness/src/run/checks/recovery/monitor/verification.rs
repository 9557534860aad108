//! Checks the data of servers that have all recovered, before the next fault or snapshot can hide a difference.
//!
//! A check that could not be completed has verified nothing. Its usual cause is a server that had reached its goal and is
//! stuck there, so the servers must prove their recovery again before the next attempt.

use super::{COMPARISON_WAIT, Monitor, TICK};
use crate::exit::Result;
use crate::run::checks::recovery::acknowledged::ReadBack;
use crate::run::checks::recovery::events::EventKind;
use crate::run::checks::recovery::integrity;
use crate::run::checks::recovery::task::Verification;
use crate::run::checks::replicas::Comparison;
use std::sync::atomic::Ordering;
use tokio::time::sleep;

/// Counts the attempts to verify each fault-free period.
pub(super) struct Attempts {
    max: u32,
    period: u32,
    remaining: u32,
}

impl Attempts {
    /// Period 0, which precedes the first fault, needs no verification.
    pub fn new(max: u32) -> Self {
        Self {
            max,
            period: 0,
            remaining: 0,
        }
    }

    pub fn is_due(&self, period: u32) -> bool {
        period > self.period || self.remaining > 0
    }

    /// Records an attempt, with the reason if it was inconclusive. Returns the result once there will be no other attempt.
    fn record(&mut self, period: u32, unchecked: Option<&'static str>) -> Option<Verification> {
        if std::mem::replace(&mut self.period, period) != period {
            self.remaining = self.max;
        }
        self.remaining = unchecked.map_or(0, |_| self.remaining.saturating_sub(1));
        (self.remaining == 0).then_some(Verification { period, unchecked })
    }
}

impl Monitor<'_> {
    pub(super) async fn verify(&mut self, period: u32) -> Result<()> {
        if !self.attempts.is_due(period) {
            return Ok(());
        }
        let (ctx, ledgers, leader) = (self.ctx, self.ledgers.clone(), self.observer.leader());
        let read_back = async {
            match &ledgers {
                Some(ledgers) => ledgers.read_back(ctx, leader).await,
                None => Ok(ReadBack::Intact),
            }
        };
        let (is_compared, read_back) = tokio::join!(self.compare_replicas(period), read_back);
        let is_checked = !self.settings.checks_integrity_under_load
            || self.check_integrity(Some(period)).await?;
        let unchecked = match (read_back?, is_compared?) {
            (ReadBack::HalfBatch, _) if !self.is_undisturbed(Some(period)) => {
                Some("a fault came between two reads")
            }
            (ReadBack::HalfBatch, _) => self.stop_reading("a batch is in only one of its lists"),
            (ReadBack::Damaged(how), _) => self.stop_reading(&how),
            (ReadBack::Failed, _) => Some("no server returned the acknowledged appends"),
            (ReadBack::Intact, false) => Some("the replicas could not be compared"),
            (ReadBack::Intact, true) => {
                (!is_checked).then_some("the integrity check gave no result")
            }
        };
        match self.attempts.record(period, unchecked) {
            Some(_) if self.is_about_to_stop() => {}
            Some(verification) => *self.control.verification.lock() = verification,
            None => (self.servers.iter_mut()).for_each(|server| server.progress.verify_again()),
        }
        Ok(())
    }

    /// Compares the replicas if a scenario has requested that. If that stops the run, the scenario gets no result.
    pub(super) async fn compare_idle_replicas(&mut self) -> Result<()> {
        let Some((request, mut result)) = self.control.idle_comparison.lock().take() else {
            return Ok(());
        };
        let (control, mut is_conclusive) = (self.control, true);
        if let Some(comparison) = self.idle.as_mut().and_then(|idle| idle.comparison.as_mut()) {
            let compare = async {
                let _no_writes = control.unrecorded_writes.write().await;
                comparison.compare(request).await
            };
            let events;
            (events, is_conclusive) = tokio::select! {
                compared = compare => compared,
                () = result.closed() => (Vec::new(), false),
            };
            events
                .into_iter()
                .try_for_each(|event| self.reporter.record(event))?;
            // The time without load does not count against a recovery.
            control.faults.lock().free_since = self.ctx.clock.now();
        }
        if !self.is_about_to_stop() {
            let _ = result.send(is_conclusive);
        }
        Ok(())
    }

    /// Returns whether a violation is ending the run. Its episode must then not count as verified, nor go on.
    fn is_about_to_stop(&self) -> bool {
        self.settings.fails_fast && self.reporter.has_announced()
    }

    /// Announces a violation that the reads have shown. Nothing remains unchecked.
    fn stop_reading(&mut self, violation: &str) -> Option<&'static str> {
        self.ledgers = None;
        self.reporter.announce(violation);
        None
    }

    fn is_undisturbed(&self, period: Option<u32>) -> bool {
        self.control.fault_free_period() == period
            && self
                .servers
                .iter()
                .all(|server| self.ctx.process(&server.node) == server.process)
    }

    /// Runs the store's own check, if it has one. Returns false if that was inconclusive.
    pub(super) async fn check_integrity(&mut self, period: Option<u32>) -> Result<bool> {
        let Some(last_good) = self.intact_at else {
            return Ok(true);
        };
        let (began, servers) = (
            self.ctx.clock.now(),
            self.servers.iter().filter(|server| !self.is_exempt(server)),
        );
        let checks =
            Vec::from_iter(servers.map(|server| integrity::run(self.ctx, &server.node, last_good)));
        let results = futures::future::join_all(checks).await;
        if !self.is_undisturbed(period) {
            return Ok(false);
        }
        let mut is_conclusive = true;
        for result in results.into_iter().flatten() {
            is_conclusive &= !matches!(result, EventKind::IntegrityUnknown { .. });
            self.intact_at
                .take_if(|_| matches!(result, EventKind::IntegrityFailed(_)));
            self.reporter.record(result)?;
        }
        if is_conclusive {
            self.intact_at = self.intact_at.and(Some(began));
        }
        Ok(is_conclusive)
    }

    /// Returns false if the comparison was inconclusive.
    async fn compare_replicas(&mut self, period: u32) -> Result<bool> {
        let Some(comparison) = self.comparison.as_mut() else {
            return Ok(true);
        };
        let control = self.control;
        let outcome = tokio::select! {
            outcome = comparison.compare(&control.is_confirming_divergence) => outcome,
            () = async {
                // Do not postpone the next fault for longer than `COMPARISON_WAIT`.
                while control.fault_free_period() == Some(period) {
                    if self.ctx.clock.now() >= control.faults.lock().free_since + COMPARISON_WAIT {
                        *control.postponement.lock() = None;
                    }
                    sleep(TICK / 5).await;
                }
            } => Comparison::Inconclusive,
        };
        let is_undisturbed = self.is_undisturbed(Some(period));
        let is_conclusive = match outcome {
            Comparison::Agreed { nodes, keys } => {
                self.reporter
                    .record(EventKind::ReplicasAgreed { nodes, keys })?;
                true
            }
            Comparison::Diverged(finding) if is_undisturbed => {
                self.comparison = None;
                self.reporter.record(EventKind::ReplicaDiverged(finding))?;
                true
            }
            Comparison::NothingToRead => true,
            Comparison::Diverged(_) | Comparison::Inconclusive => false,
        };
        control
            .is_confirming_divergence
            .store(false, Ordering::Relaxed);
        *control.postponement.lock() = None;
        Ok(is_conclusive)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_inconclusive_check_is_repeated_and_never_passes() {
        let mut attempts = Attempts::new(2);
        let result = |period, unchecked| Some(Verification { period, unchecked });
        assert!(!attempts.is_due(0) && attempts.is_due(1));
        assert_eq!(attempts.record(1, Some("stuck")), None);
        assert!(attempts.is_due(1));
        assert_eq!(attempts.record(1, None), result(1, None));
        assert!(!attempts.is_due(1));

        assert_eq!(attempts.record(2, Some("stuck")), None);
        assert_eq!(attempts.record(3, Some("stuck")), None);
        assert_eq!(attempts.record(3, Some("stuck")), result(3, Some("stuck")));
        assert!(!attempts.is_due(3));
    }
}
