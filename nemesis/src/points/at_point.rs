//! Faults that are injected at a file operation: `when: {file: ...}` in a schedule.
//!
//! The runner arms the point with a [`Trap`](super::Trap) and waits until a disk freezes there. The fault is then injected as
//! usual, and the runner resumes the disk. Proof: the usual proof for the fault's kind, the point, and the last file
//! operations.

use super::{HeldOperation, PointSource, source};
use crate::faults::definition;
use crate::faults::disk_slow;
use crate::faults::disks::DiskNemesis;
use crate::{
    Context, Effect, Error, FaultKind, FaultTarget, Nemesis, Result, ScheduledFault, Stream,
    Target, View, When,
};
use async_trait::async_trait;
use bucket::RequestFault;
use serde_json::json;
use std::time::Duration;
use testbed::NodeId;
use testbed::disk::{Point, PointAction};

/// Key in a fault's records for the node that reached the point.
pub(crate) const REACHED_BY: &str = "reached_by";
/// How long the disks stay frozen before a power loss, so that acknowledgements sent before the sync can reach the
/// clients.
const STALL_BEFORE_POWER_LOSS: Duration = Duration::from_millis(30);
/// How long a thread is held at a function before its server crashes, so that the other threads can act on its half-done work.
/// Periodic commits and flushes commonly run ten times a second.
const HOLD_BEFORE_CRASH: Duration = Duration::from_millis(200);

impl FaultTarget {
    /// Returns the node that is frozen at the fault's crash point.
    pub(crate) fn reached_by(&self) -> Option<NodeId> {
        Some(NodeId::new(self.shape.get(REACHED_BY)?.as_str()?))
    }
}

impl ScheduledFault {
    /// Returns whether the fault waits for a crash point.
    pub fn is_at_point(&self) -> bool {
        self.details
            .when
            .as_ref()
            .is_some_and(|when| when.file.is_some())
    }

    /// Returns the crash point at which the fault is injected, if it names a valid one.
    pub fn crash_point(&self) -> Option<Point> {
        self.details.when.as_ref()?.file.as_ref()?.parse().ok()
    }

    /// Returns the nodes on which its crash point is armed, if they are not its target.
    pub(crate) fn armed_on(&self) -> Option<&Target> {
        self.details.when.as_ref()?.on.as_ref()
    }

    /// Returns how it fails the request at its crash point, if it does.
    pub(crate) fn request_fault(&self) -> Option<RequestFault> {
        (self.kind == FaultKind::RequestError).then(|| self.details.response.unwrap_or_default())
    }

    /// Makes a `disk-error` whose crash point is a request a `request-error`, because the bucket is that store's disk.
    pub(crate) fn match_kind_to_point(&mut self) {
        let is_at_request = self
            .crash_point()
            .is_some_and(|point| point.request().is_some());
        if self.kind == FaultKind::DiskError && is_at_request {
            self.kind = FaultKind::RequestError;
        }
    }

    /// Returns what the fault does to the operation at a crash point, or `None` if its kind does not support crash
    /// points.
    pub(crate) fn point_action(&self) -> Option<PointAction> {
        match self.kind {
            FaultKind::Kill | FaultKind::PowerLoss => Some(PointAction::Crash),
            FaultKind::DiskError | FaultKind::RequestError => Some(PointAction::IoError),
            FaultKind::DiskFull => Some(PointAction::NoSpace),
            FaultKind::DiskSlow => Some(PointAction::Delay(disk_slow::delay(self))),
            FaultKind::Partition | FaultKind::Hold => Some(PointAction::Resume),
            _ => None,
        }
    }

    /// Returns whether the fault fails or delays the operation at its crash point, and so affects only the node that
    /// reached it.
    pub(crate) fn hits_operation(&self) -> bool {
        !matches!(
            self.point_action(),
            Some(PointAction::Crash | PointAction::Resume)
        )
    }

    /// Returns why the fault cannot be injected at the crash point with this name, or `None` if it can.
    pub(crate) fn why_not_at(&self, name: &str, when: &When) -> Option<String> {
        let point: Point = match name.parse() {
            Ok(point) => point,
            Err(error) => return Some(format!("when.file: {error}")),
        };
        let problem = match self.point_action() {
            None => {
                "is for kill, power-loss, disk-error, disk-full, disk-slow, request-error, partition and hold"
            }
            Some(PointAction::IoError | PointAction::NoSpace) if point.function().is_some() => {
                "names a function, whose call cannot fail"
            }
            _ if point.function().is_some() && when.skip.is_some() => {
                "names a function, which is stopped at its next call, without `skip`"
            }
            Some(PointAction::NoSpace) if point.request().is_some() => {
                "names a request, but S3 is never full"
            }
            Some(PointAction::Delay(_)) if point.is_after_write_request() => {
                "must start with `before` to delay a write to the bucket"
            }
            _ if self
                .request_fault()
                .is_some_and(|fault| !fault.applies_at(&point)) =>
            {
                "names a point at which S3 cannot give this `response` (docs/buckets.md)"
            }
            Some(PointAction::IoError | PointAction::NoSpace)
                if !point.is_before() && point.is_at_file() =>
            {
                "must start with `before`, because an operation that has happened cannot fail"
            }
            _ if self.target.helper().is_some() => "cannot be used with a helper as the target",
            _ if when.awaits_state() => {
                "can only be combined with `on`, `skip`, `within_ms` and `optional`"
            }
            _ if self.hits_operation() && when.on.is_some() && self.target != Target::Matched => {
                "with `on` needs `target: matched`, because a disk fault hits the node that reaches the point"
            }
            _ => return when.validate_timeout(),
        };
        Some(format!("`when.file` {problem}"))
    }
}

/// Wraps a fault that is injected while a node is frozen at a crash point.
pub(crate) struct AtPoint {
    fault: Box<dyn Nemesis>,
    kind: FaultKind,
    action: PointAction,
}

impl AtPoint {
    /// Returns the nemesis of a fault that names a crash point.
    pub fn create(fault: &ScheduledFault) -> Option<Box<dyn Nemesis>> {
        let (point, action) = fault.crash_point().zip(fault.point_action())?;
        let duration = Duration::from_millis(fault.duration_ms);
        if !point.is_at_file() && fault.kind == FaultKind::DiskSlow {
            return Some(HeldOperation::for_at_most(duration));
        }
        let nemesis = if fault.hits_operation() && fault.kind != FaultKind::RequestError {
            DiskNemesis::at_point(action)
        } else {
            (definition(fault.kind).create)(fault)
        };
        Some(Self::wrap(nemesis, fault.kind, action))
    }

    pub(super) fn wrap(
        fault: Box<dyn Nemesis>,
        kind: FaultKind,
        action: PointAction,
    ) -> Box<dyn Nemesis> {
        Box::new(Self {
            fault,
            kind,
            action,
        })
    }
}

#[async_trait]
impl Nemesis for AtPoint {
    fn limit(&self) -> Duration {
        self.fault.limit()
    }

    fn waits(&self) -> u32 {
        self.fault.waits()
    }

    fn select_target(
        &self,
        fault: &ScheduledFault,
        view: &View,
        stream: &mut Stream,
    ) -> Result<FaultTarget> {
        self.fault.select_target(fault, view, stream)
    }

    async fn inject(&mut self, ctx: &Context, target: &FaultTarget) -> Result<Effect> {
        let not_frozen = || Error::NoEffect("no disk is frozen at the crash point".into());
        let node = target.reached_by().ok_or_else(not_frozen)?;
        let freeze = source(ctx, &node)?.hit().await?.ok_or_else(not_frozen)?;
        if freeze.point.function().is_some() && self.action == PointAction::Crash {
            tokio::time::sleep(HOLD_BEFORE_CRASH.saturating_sub(freeze.elapsed)).await;
        }

        if self.kind == FaultKind::PowerLoss {
            tokio::time::sleep(STALL_BEFORE_POWER_LOSS).await;
        }
        if self.action == PointAction::Crash {
            for node in &target.nodes {
                source(ctx, node)?.act(PointAction::Crash).await?;
            }
        }
        let mut effect = self.fault.inject(ctx, target).await?;
        effect.proof.extend(crate::proof_from([
            ("point", json!(freeze.point)),
            (REACHED_BY, json!(node)),
            ("operation", json!(freeze.operation)),
            ("last_operations", json!(freeze.recent_operations)),
        ]));
        Ok(effect)
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        self.fault.heal(ctx).await
    }
}

#[cfg(test)]
mod tests {
    use crate::{FaultPlan, ScheduledFault};
    use serde_json::{Value, json};
    use std::time::Duration;

    fn plan(kind: &str, when: Value) -> FaultPlan {
        let fault = json!({"kind": kind, "target": "matched", "start_ms": 0, "duration_ms": 1, "when": when});
        let fault: ScheduledFault = serde_json::from_value(fault).unwrap();
        FaultPlan::from_faults(1, 3, Duration::from_secs(9), &[fault])
    }

    #[test]
    fn a_crash_point_survives_serialization_and_is_not_an_unknown_field() {
        let when = json!({"file": "after sync wal/*", "on": "follower", "skip": 2, "within_ms": 5});
        let mut plan = plan("kill", when.clone());
        plan.check().unwrap();
        assert_eq!(plan.normalize(), [""; 0]);
        assert_eq!(json!(plan)["faults"][0]["when"], when);
    }

    #[test]
    fn an_error_at_a_request_is_a_request_error_under_either_name() {
        for name in ["request-error", "disk-error"] {
            let plan = plan(name, json!({"file": "before PUT log"}));
            plan.check().unwrap();
            assert_eq!(json!(plan)["faults"][0]["kind"], "request-error");
        }
    }

    #[test]
    fn filler_survives_serialization_and_is_refused_where_it_does_not_apply() {
        let plan = |kind, writes| {
            let filler = json!({"writes": writes, "bytes": 16});
            let fault = json!({"kind": kind, "target": "follower", "start_ms": 0, "duration_ms": 1, "filler": filler});
            FaultPlan::from_faults(
                1,
                3,
                Duration::from_secs(9),
                &[serde_json::from_value(fault).unwrap()],
            )
        };
        let mut valid = plan("kill", 5_000);
        valid.check().unwrap();
        assert_eq!(valid.normalize(), [""; 0]);
        assert_eq!(json!(valid)["faults"][0]["filler"]["writes"], 5_000);
        for (kind, writes, reason) in [("pause", 1, "is for kill"), ("kill", 0, "filler.writes")] {
            let refusal = plan(kind, writes).check().unwrap_err().to_string();
            assert!(refusal.contains(reason), "{refusal}");
        }
    }

    #[test]
    fn a_fault_that_cannot_hit_at_its_point_is_refused() {
        let file = "after sync log";
        for (kind, when, reason) in [
            ("pause", json!({"file": file}), "is for kill"),
            ("disk-full", json!({"file": file}), "start with `before`"),
            ("kill", json!({"file": "sync log"}), "not a crash point"),
            ("kill", json!({"file": file, "behind": 5}), "combined"),
            ("kill", json!({"file": file, "within_ms": 0}), "outside"),
            ("kill", json!({"file": file, "on": "n7"}), "no node `n7`"),
            (
                "disk-error",
                json!({"file": "before call f"}),
                "cannot fail",
            ),
            (
                "kill",
                json!({"file": "before call f", "skip": 1}),
                "without `skip`",
            ),
            (
                "request-error",
                json!({"file": "before sync log"}),
                "a request to the bucket",
            ),
            ("kill", json!({"on": "leader"}), "need `when.file`"),
        ] {
            let refusal = plan(kind, when).check().unwrap_err().to_string();
            assert!(refusal.contains(reason), "{refusal}");
        }
    }
}
