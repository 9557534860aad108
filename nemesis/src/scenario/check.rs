//! Rejects a scenario that uses an undefined name, or has a value out of range.

use super::Scenario;
use super::step::{ALL, FOLLOWERS, Inject, LEADER, Names, PlannedHit, Proof, Step, Wait};
use crate::explore::Phase;
use crate::planning::scheduled::outside;
use crate::{FaultKind, FaultPlan, ScheduledFault, Target};
use itertools::Itertools;
use std::collections::BTreeSet;
use std::time::Duration;

/// Maximum number of steps after repetitions and includes are expanded, over all alternatives.
const MAX_STEPS: u64 = 10_000;
const MAX_WAIT_MS: u64 = 600_000;
const MAX_REQUESTS: u64 = 10_000;
/// Each write of `fill` opens a connection.
const MAX_FILL_WRITES: u64 = 500;
const MAX_WEIGHT: u64 = 1_000;
const MAX_NODES: usize = 9;
/// The faults that can stay active while other steps run. The others wait for the cluster, or choose their own nodes.
const LASTING_KINDS: [FaultKind; 12] = [
    FaultKind::Kill,
    FaultKind::PowerLoss,
    FaultKind::Pause,
    FaultKind::Partition,
    FaultKind::Hold,
    FaultKind::SlowLink,
    FaultKind::DiskSlow,
    FaultKind::Starve,
    FaultKind::Transfer,
    FaultKind::Members,
    FaultKind::Wipe,
    FaultKind::LoseEverything,
];

/// What is wrong, and the path of its top-level field in the file.
#[derive(Debug)]
pub(super) struct Mistake {
    pub path: String,
    pub message: String,
}

type Checked = Result<(), String>;

pub(super) fn scenario(scenario: &Scenario) -> Result<(), Mistake> {
    let at = |path: &str, message| Mistake {
        path: path.to_owned(),
        message,
    };
    if let Some(why) = outside("weight", Some(scenario.weight.into()), 1, MAX_WEIGHT) {
        return Err(at("weight", why));
    }
    if scenario.steps.is_empty() {
        return Err(at("steps", "steps: at least one is needed".into()));
    }
    if expanded_length(&scenario.steps) > MAX_STEPS {
        let why = format!("steps: with their repetitions, there are more than {MAX_STEPS}");
        return Err(at("steps", why));
    }
    let mut scope = Scope::default();
    for (index, step) in scenario.steps.iter().enumerate() {
        let path = format!("steps[{index}]");
        (scope.step(step)).map_err(|why| at(&path, format!("step {}: {why}", index + 1)))?;
    }
    Ok(())
}

fn expanded_length(steps: &[Step]) -> u64 {
    let length = |step: &Step| {
        let inner = step.blocks().into_iter().map(expanded_length);
        let times = match step {
            Step::Repeat(repeat) => repeat.times,
            _ => 1,
        };
        inner.fold(1, u64::saturating_add).saturating_mul(times)
    };
    steps.iter().map(length).fold(0, u64::saturating_add)
}

/// The names that earlier steps have defined, in any alternative.
#[derive(Default)]
struct Scope {
    servers: BTreeSet<String>,
    labels: BTreeSet<String>,
    /// Whether a successor may be starting, whose recovery no healing begins.
    has_successor: bool,
}

impl Scope {
    fn step(&mut self, step: &Step) -> Checked {
        match step {
            Step::Needs(_) | Step::RandomFault | Step::Load(_) | Step::Verify | Step::Converge => {}
            Step::Name(naming) => {
                self.servers(&[&naming.from, &naming.except, &naming.with])?;
                self.define(&naming.name)?;
            }
            Step::Fault(step) => {
                if !LASTING_KINDS.contains(&step.kind) {
                    let kinds = LASTING_KINDS.iter().join(", ");
                    let other = if step.kind == FaultKind::Maintenance {
                        "task"
                    } else {
                        "scheduled"
                    };
                    return Err(format!(
                        "`fault` is for {kinds}. Run `{}` with the step `{other}`",
                        step.kind
                    ));
                }
                self.servers(&[&step.target, &step.peers.clone().unwrap_or_default()])?;
                let mut planned = ScheduledFault::new(step.kind, Target::Leader, 0);
                if step.kind == FaultKind::LoseEverything && step.target.is_all() {
                    planned.target = Target::All;
                }
                planned.variant = step.variant;
                planned.details.peers = step.peers.as_ref().map(|_| Target::Follower);
                check_fault(&planned)?;
                self.labels.extend(step.label.clone());
            }
            Step::Stop(stop) => {
                self.servers(&[&stop.target])?;
                self.labels.extend(stop.label.clone());
            }
            Step::Task(task) => {
                self.servers(&Vec::from_iter(&task.target))?;
                if task.name.is_none() && !task.arguments.0.is_empty() {
                    return Err("`arguments` needs the `name` of their task".into());
                }
                self.labels.extend(task.label.clone());
            }
            Step::Scheduled(planned) => check_fault(planned)?,
            Step::HoldRequests(hold) => {
                self.servers(&[&hold.from, &hold.to])?;
                self.faults(&hold.healing)?;
                in_range("min_bytes", hold.min_bytes, 0, 1_400)?;
                self.labels.insert(hold.label.clone());
            }
            Step::Takeover(takeover) => {
                self.servers(&[&takeover.from])?;
                self.labels.insert(takeover.label.clone());
                self.has_successor |= takeover.background;
            }
            Step::Join(names) => self.servers(&[names])?,
            Step::Heal(names) => self.faults(names)?,
            Step::Inject(inject) => self.inject(inject)?,
            Step::LoseUnsyncedFiles(loss) => {
                self.servers(&[&loss.unless])?;
                self.define(&loss.victim)?;
            }
            Step::Write(write) => {
                self.servers(&[&write.to])?;
                in_range("count", write.count, 1, MAX_REQUESTS)?;
            }
            Step::Send(send) => {
                self.servers(&[&send.to])?;
                if (send.reads == 0) == (send.writes == 0) {
                    return Err("`send` needs either `reads` or `writes`".into());
                }
                in_range("reads", send.reads, 0, MAX_REQUESTS)?;
                in_range("writes", send.writes, 0, MAX_REQUESTS)?;
                in_range("wait_ms", send.wait_ms, 0, MAX_WAIT_MS)?;
            }
            Step::Fill(fill) => {
                self.servers(&[&fill.to])?;
                in_range("writes", fill.writes, 1, MAX_FILL_WRITES)?;
            }
            Step::Wait(wait) => self.wait(wait)?,
            Step::Situation(situation) => self.proof(&situation.proof)?,
            Step::Choose(alternatives) if alternatives.is_empty() => {
                return Err("`choose` needs at least one alternative".into());
            }
            Step::Include(name) => {
                let Some(steps) = Scenario::included(name) else {
                    let known = Scenario::built_in_files().iter().map(|(name, _)| *name);
                    let hint = text::similar::hint(name, known);
                    return Err(format!("there is no built-in scenario `{name}`{hint}"));
                };
                let checked = steps.iter().try_for_each(|step| self.step(step));
                checked.map_err(|why| format!("in `{name}`: {why}"))?;
            }
            Step::Choose(_) | Step::Try(_) | Step::Repeat(_) => {
                let mut steps = step.blocks().into_iter().flatten();
                steps.try_for_each(|step| self.step(step))?;
            }
        }
        Ok(())
    }

    fn inject(&mut self, inject: &Inject) -> Checked {
        self.servers(&[&inject.on])?;
        self.faults(&inject.healing)?;
        let phase = inject.phase;
        let begins_by_itself = phase == Phase::Recovery && self.has_successor;
        match phase {
            Phase::Start => return Err("nothing can be injected in the phase `start`".into()),
            Phase::CatchUp | Phase::Join | Phase::Recovery | Phase::Truncation
                if inject.healing.is_empty() && !begins_by_itself =>
            {
                return Err(format!(
                    "the phase `{phase}` begins when a fault is healed. Name it under `healing`"
                ));
            }
            Phase::Maintenance
            | Phase::Join
            | Phase::Election
            | Phase::Truncation
            | Phase::Shutdown
                if inject.holds() =>
            {
                return Err("`hold` is for the phases `steady`, `catch-up` and `recovery`".into());
            }
            _ if inject.holds()
                && (!inject.actions.iter().all(|action| action.is_hold())
                    || inject.hits.iter().flatten().count() > 1
                    || inject.witness) =>
            {
                return Err("`hold` must be the only action of its step, without `witness`".into());
            }
            _ if inject.functions
                && (inject.witness
                    || !inject.actions.iter().all(|action| inject.allows(*action))) =>
            {
                return Err("`functions` allows the actions kill, power-loss, delay and hold, without `witness`".into());
            }
            _ if (inject.hits.iter().flatten()).any(|hit| {
                hit.at.function().is_some() && (hit.action.is_error() || hit.skip > 0)
            }) =>
            {
                return Err("the call of a function can neither fail nor be skipped".into());
            }
            _ if inject.task.is_some() && phase != Phase::Maintenance => {
                return Err("`task` is for the phase `maintenance`".into());
            }
            _ if inject.task.is_none() && !inject.arguments.0.is_empty() => {
                return Err("`arguments` needs their `task`".into());
            }
            _ if inject.observe_ms.is_some() && phase != Phase::Steady => {
                return Err("`observe_ms` is for the phase `steady`".into());
            }
            _ => {}
        }
        in_range("observe_ms", inject.observe_ms.unwrap_or(0), 0, MAX_WAIT_MS)?;
        in_range("stall_ms", inject.stall_ms, 0, MAX_WAIT_MS)?;
        if inject.stall_ms > 0 && phase != Phase::Steady {
            return Err("`stall_ms` is for the phase `steady`".into());
        }
        inject.hits.iter().flatten().try_for_each(check_hit)?;
        let mut names = inject.victim.iter().chain(&inject.survivor);
        names.try_for_each(|name| self.define(name))
    }

    fn wait(&mut self, wait: &Wait) -> Checked {
        match wait {
            Wait::Ms(ms) => in_range("ms", *ms, 0, MAX_WAIT_MS),
            Wait::Leader { among, name } => {
                self.servers(&[among])?;
                name.iter().try_for_each(|name| self.define(name))
            }
            Wait::Campaign { by, against } => self.servers(&[by, against]),
            Wait::Response(servers) | Wait::Commit(servers) => self.servers(&[servers]),
            Wait::Compaction { on, blind_ms, .. } => {
                in_range("blind_ms", blind_ms.unwrap_or(0), 0, MAX_WAIT_MS)?;
                self.servers(&[on])
            }
        }
    }

    fn proof(&self, proof: &Proof) -> Checked {
        match proof {
            Proof::SoleCopy { on, missing_on } => self.servers(&[on, missing_on]),
            Proof::LongerTail { on, than } | Proof::ShorterTail { on, than } => {
                self.servers(&[on, than])
            }
            Proof::SameTerm { leader, candidate } => self.servers(&[leader, candidate]),
            Proof::OverwrittenByEntries(servers)
            | Proof::OverwrittenBySnapshot(servers)
            | Proof::InstalledSnapshot(servers)
            | Proof::Deposed(servers)
            | Proof::LedInTurn(servers) => self.servers(&[servers]),
            Proof::DeliveredLate(label) => self.faults(&Names::one(label)),
        }
    }

    fn define(&mut self, name: &str) -> Checked {
        if [ALL, LEADER, FOLLOWERS].contains(&name) {
            return Err(format!("the name `{name}` is predefined. Choose another"));
        }
        self.servers.insert(name.to_owned());
        Ok(())
    }

    fn server_names(&self) -> impl Iterator<Item = &str> + Clone {
        let defined = self.servers.iter().map(String::as_str);
        [ALL, LEADER, FOLLOWERS].into_iter().chain(defined)
    }

    fn servers(&self, lists: &[&Names]) -> Checked {
        let mut lists = lists.iter();
        lists.try_for_each(|names| all_known(names, "servers", self.server_names()))
    }

    fn faults(&self, names: &Names) -> Checked {
        let labels = self.labels.iter().map(String::as_str);
        all_known(
            names,
            "a fault or servers",
            self.server_names().chain(labels),
        )
    }
}

fn all_known<'k>(
    names: &Names,
    what: &str,
    mut known: impl Iterator<Item = &'k str> + Clone,
) -> Checked {
    let is_known = |name: &str| known.clone().any(|other| other == name);
    let Some(name) = names.0.iter().find(|name| !is_known(name)) else {
        return Ok(());
    };
    let hint = text::similar::hint(name, known.clone());
    Err(format!(
        "no earlier step has named {what} `{name}`{hint} (known: {})",
        known.join(", ")
    ))
}

fn in_range(field: &str, value: u64, min: u64, max: u64) -> Checked {
    outside(field, Some(value), min, max).map_or(Ok(()), Err)
}

fn check_hit(hit: &PlannedHit) -> Checked {
    in_range("duration_ms", hit.duration_ms, 0, MAX_WAIT_MS)?;
    let mut planned = hit.action.fault(hit.duration_ms, hit.variant);
    planned.wait_for(&hit.at, &Target::One, 0, Duration::from_secs(1));
    check_fault(&planned)
}

/// Applies the checks of a schedule to one fault.
fn check_fault(planned: &ScheduledFault) -> Checked {
    let faults = [planned.clone().with(|fault| fault.start_ms = 0)];
    let plan = FaultPlan::from_faults(0, MAX_NODES, Duration::from_secs(1), &faults);
    plan.why_not(&plan.faults[0]).map_or(Ok(()), Err)
}
