//! One fault from its intention to its healing, with a record of each step.

use super::{Group, NOT_UNDONE, Run, Stage, aiming, stopped};
use crate::definition::Lasts;
use crate::{Aim, Effect, Error, Nemesis, PlannedFault, Result};
use checker::history::faults::{FaultRecord, RUN_STOPPED, Step};
use std::time::Duration;
use systems::USUALLY_ANSWERS;
use testbed::NodeId;
use tokio::time::{Instant, timeout};

/// A fault that has begun, until it is healed.
pub(super) struct Injection {
    pub nemesis: Box<dyn Nemesis>,
    pub fault: PlannedFault,
    pub aim: Aim,
}

impl Injection {
    fn record(&self, step: Step, effect: Effect) -> FaultRecord {
        record(&self.fault, &self.aim, step, effect)
    }
}

impl Run<'_> {
    /// Returns the fault if it took effect and could not be healed.
    pub(super) async fn run_fault(
        &self,
        group: &Group<'_>,
        place: usize,
    ) -> Result<Option<(Injection, Error)>> {
        let fault = &group.faults[place];
        let Some(aim) = self.aim(group, place).await? else {
            return Ok(None);
        };
        let in_force = || group.reach(place, Stage::InForce);
        let Some((begun, end)) = self.start(fault, aim, in_force).await? else {
            return Ok(None);
        };
        self.write_filler(&begun).await;
        // A stop ends the wait, not the healing.
        if fault.kind.definition().lasts == Lasts::AsDrawn {
            self.wait(end, Some(group)).await?;
        }
        self.until(|| group.may_heal(place)).await;
        self.announce_healing(&begun).await?;
        group.reach(place, Stage::Healing);
        self.heal(begun, None).await
    }

    /// Injects a fault, and calls `in_force` as soon as it has taken effect. Returns it with the end of its planned duration,
    /// or `None` if it has failed.
    pub(super) async fn start(
        &self,
        fault: &PlannedFault,
        aim: Aim,
        in_force: impl FnOnce(),
    ) -> Result<Option<(Injection, Instant)>> {
        let intention = Effect::now(self.ctx, aim.shape.clone());
        let mut begun = Injection {
            nemesis: crate::of(fault),
            fault: fault.clone(),
            aim,
        };
        self.note(&begun.record(Step::Intend, intention)).await?;

        let injected = self.inject(begun.nemesis.as_mut(), &begun.aim).await;
        let resumed = self.resume_disks(fault, &begun.aim).await;
        let mut effect = match injected.and_then(|effect| resumed.map(|()| effect)) {
            Ok(effect) => effect,
            Err(error) => {
                let (mut error, aim) = (error.to_string(), begun.aim.clone());
                // Half an injection must be undone before the record says that nothing is left of it.
                if let Err(unhealed) = self.undo(begun.nemesis.as_mut(), None).await {
                    error = format!("{error}; and {NOT_UNDONE}: {unhealed}");
                    self.unhealed.lock().push(begun);
                }
                return self.fail(fault, &aim, error).await.map(|()| None);
            }
        };
        self.summary.lock().effective += 1;
        in_force();
        if let Some(seen) = begun.aim.shape.get(aiming::WHEN) {
            effect.proof.insert(aiming::WHEN.into(), seen.clone());
        }
        let end = self.ctx.clock.instant(effect.at) + Duration::from_millis(fault.duration_ms);
        self.note(&begun.record(Step::Effective, effect)).await?;
        Ok(Some((begun, end)))
    }

    /// Writes the `filler` of a fault that is in force, if it has any. A stop of the run ends this early.
    pub(super) async fn write_filler(&self, begun: &Injection) {
        if let (Some(amount), [absent, ..]) = (begun.fault.details.filler(), &begun.aim.nodes[..]) {
            tokio::select! {
                () = stopped(self.stop.clone()) => {}
                () = crate::lag::write_filler(self.ctx, absent, amount) => {}
            }
        }
    }

    /// Records that a fault is about to be healed, and gives the servers the settings that it brings.
    pub(super) async fn announce_healing(&self, begun: &Injection) -> Result<()> {
        let (ctx, fault) = (self.ctx, &begun.fault);
        self.note(&begun.record(Step::Heal, Effect::nothing(ctx)))
            .await?;
        if !fault.settings.is_empty()
            && let Some(servers) = ctx.system.servers()
            && let Err(error) = servers.set(&fault.settings)
        {
            // Refused before the run where it can be known.
            tracing::error!(fault = fault.number, %error, "servers keep their settings");
        }
        Ok(())
    }

    /// Records that a fault could not be healed, and keeps it for another try.
    pub(super) async fn leave_unhealed(&self, left: Injection, error: &Error) -> Result<()> {
        self.fail(&left.fault, &left.aim, format!("not healed: {error}"))
            .await?;
        self.unhealed.lock().push(left);
        Ok(())
    }

    /// Returns the fault if it is not healed. An error only when the journal can't be written.
    pub(super) async fn heal(
        &self,
        mut begun: Injection,
        limit: Option<Duration>,
    ) -> Result<Option<(Injection, Error)>> {
        let effect = match self.undo(begun.nemesis.as_mut(), limit).await {
            Ok(effect) => effect,
            Err(error) => return Ok(Some((begun, error))),
        };
        self.summary.lock().healed += 1;
        self.note(&begun.record(Step::Healed, effect)).await?;
        Ok(None)
    }

    /// Bounded, and given up when the run is to stop.
    async fn inject(&self, nemesis: &mut dyn Nemesis, aim: &Aim) -> Result<Effect> {
        let limit = nemesis.limit();
        let injection = timeout(limit, nemesis.inject(self.ctx, aim));
        tokio::select! {
            biased;
            () = stopped(self.stop.clone()) => Err(Error::Failed(RUN_STOPPED.into())),
            effect = injection => effect.unwrap_or_else(|_| {
                Err(Error::Failed(format!("not injected within {limit:?}")))
            }),
        }
    }

    /// Within this limit if there is one, and never longer than the nemesis's own.
    async fn undo(&self, nemesis: &mut dyn Nemesis, limit: Option<Duration>) -> Result<Effect> {
        let servers = self.ctx.system.servers();
        let answers = servers.map_or(USUALLY_ANSWERS, |servers| servers.answers_within());
        let own = nemesis.limit() + answers.saturating_sub(USUALLY_ANSWERS) * nemesis.waits();
        let limit = limit.map_or(own, |limit| limit.min(own));
        timeout(limit, nemesis.heal(self.ctx))
            .await
            .unwrap_or_else(|_| Err(Error::Failed(format!("not healed within {limit:?}"))))
    }

    pub(super) async fn fail(&self, fault: &PlannedFault, aim: &Aim, error: String) -> Result<()> {
        let error = systems::last_words::one_line(&error);
        self.summary
            .lock()
            .failed
            .push((fault.number, error.clone()));
        let record = FaultRecord {
            error: Some(error),
            ..record(fault, aim, Step::Failed, Effect::nothing(self.ctx))
        };
        self.note(&record).await
    }
}

fn record(fault: &PlannedFault, aim: &Aim, step: Step, effect: Effect) -> FaultRecord {
    FaultRecord {
        fault: fault.number,
        step,
        time: effect.at,
        kind: fault.kind.to_string(),
        traits: Some(fault.traits()),
        variant: fault
            .variant
            .map(|v| v.to_string())
            .or(fault.target.helper().map(str::to_owned))
            .unwrap_or_default(),
        targets: aim.nodes.iter().map(NodeId::to_string).collect(),
        leader: aim.leader.as_ref().map(NodeId::to_string),
        hit_leader: aim.hit_leader,
        hit_majority: aim.hit_majority,
        proof: effect.proof,
        error: None,
    }
}
