//! Shorter and milder forms of a scenario whose choices are filled in. A reduction runs them to find what a violation
//! needs.

use super::Scenario;
use super::step::{Count, FOLLOWERS, Fault, Inject, LEADER, Names, Naming, PlannedHit, Step, Wait};
use crate::explore::{Action, Phase, Role, Site};
use crate::{FaultKind, Variant};
use itertools::Itertools;
use std::collections::BTreeSet;
use std::ops::Range;
use testbed::disk::Point;

/// A scenario that differs from another in one respect.
#[derive(Clone, Debug)]
pub struct ScenarioVariant {
    pub change: String,
    pub scenario: Scenario,
}

impl Scenario {
    fn variant(&self, change: impl Into<String>, steps: Vec<Step>) -> ScenarioVariant {
        ScenarioVariant {
            change: change.into(),
            scenario: self.with_steps(steps),
        }
    }

    /// Returns the scenarios with fewer faults, shortest first: each prefix that ends with an injection, and the last
    /// injection of a step without the crashes that it interrupted.
    pub fn shorter(&self) -> Vec<ScenarioVariant> {
        if (self.hits().iter()).any(|(_, action)| action.is_on_witness()) {
            return self.with_fewer_hits();
        }
        let (mut variants, lines) = (Vec::new(), self.describe().len());
        for (index, step) in self.steps.iter().enumerate() {
            for count in 1..=step.hits().len() {
                let mut steps = self.steps[..=index].to_vec();
                if let Step::Inject(Inject {
                    hits: Some(hits), ..
                }) = &mut steps[index]
                {
                    hits.truncate(count);
                    hits[count - 1].replace_leader &= hits[count - 1].action == Action::HoldLink;
                }
                let kept = self.with_steps(steps.clone()).describe().len();
                if kept < lines {
                    variants.push(self.variant(format!("nothing after step {kept}"), steps));
                }
            }
        }
        let mut steps = self.steps.clone();
        for step in &mut steps {
            if let Step::Inject(Inject {
                hits: Some(hits),
                healing,
                ..
            }) = step
            {
                // A recovery needs the crash before it.
                let needed = usize::from(healing.is_empty()).min(hits.len());
                hits.drain(needed..hits.len().saturating_sub(1).max(needed));
            }
        }
        if steps != self.steps {
            let last = self.with_steps(steps.clone()).hits().len();
            let change = match last {
                1 => "only the last injection",
                _ => "without the crashes between the first and the last",
            };
            let position = variants.partition_point(|other| other.scenario.hits().len() <= last);
            variants.insert(position, self.variant(change, steps));
        }
        variants
    }

    /// Returns the positions of the links of a chain: the steps that inject into a healthy cluster, and leave it whole.
    fn links(&self) -> Vec<usize> {
        let is_link = |step: &Step| match step {
            Step::Inject(inject) => inject.is_link() && !step.hits().is_empty(),
            _ => false,
        };
        self.steps.iter().positions(is_link).collect()
    }

    /// Returns the injection that most likely led to a failure: the first of the last link of a chain, or else the first of all.
    pub fn leading_hit(&self) -> Option<(Site, Action)> {
        let first_step = self.links().last().copied().unwrap_or(0);
        let hit = self.steps[first_step..]
            .iter()
            .flat_map(Step::hits)
            .next()?;
        Some((hit.site(), hit.action))
    }

    /// Returns a variant for each link of a chain, without the others. The later ones come first, since a violation usually ends
    /// its chain, and delays come last.
    pub fn with_one_link(&self) -> Vec<ScenarioVariant> {
        let mut links = self.links();
        // A link may also have run a task without an injection.
        let is_link = |step: &Step| matches!(step, Step::Inject(inject) if inject.is_link() && (inject.task.is_some() || !step.hits().is_empty()));
        if self.steps.iter().filter(|step| is_link(step)).count() < 2 {
            return Vec::new();
        }
        let first_hit = |link: usize| &self.steps[link].hits()[0];
        links.reverse();
        links.sort_by_key(|link| first_hit(*link).action == Action::Delay);
        let variants = links.iter().map(|&kept| {
            let mut steps = Vec::new();
            for (index, step) in self.steps.iter().enumerate() {
                if index == kept || !is_link(step) {
                    steps.push(step.clone());
                }
            }
            steps.dedup_by(|step, previous| matches!(step, Step::Load(_)) && step == previous);
            let PlannedHit { action, at, .. } = first_hit(kept);
            let function = at.function().and_then(|name| name.rsplit('/').next());
            let name = function.map_or_else(|| at.to_string(), str::to_owned);
            self.variant(format!("only the {action} at `{name}`"), steps)
        });
        // A later step may need a name that only a dropped link has defined.
        Vec::from_iter(variants.filter(|variant| variant.scenario.is_valid()))
    }

    /// Returns the last injection of a chain alone in the steady phase, if it has hit a recovery. The server may have been serving
    /// its first request by then, which a repetition of that recovery rarely meets.
    pub fn with_last_hit_in_steady(&self) -> Option<ScenarioVariant> {
        let links = self.links();
        let mut steps = self.steps.clone();
        let Step::Inject(Inject {
            hits: Some(hits),
            phase: Phase::Steady,
            ..
        }) = &mut steps[*links.last()?]
        else {
            return None;
        };
        let last = hits.pop_if(|hit| hit.phase == Phase::Recovery)?;
        let change = format!(
            "only the {} at `{}`, in the steady phase",
            last.action, last.at
        );
        *hits = vec![PlannedHit {
            phase: Phase::Steady,
            skip: 0,
            ..last
        }];
        steps.drain(links[0]..*links.last()?);
        Some(self.variant(change, steps)).filter(|variant| variant.scenario.is_valid())
    }

    /// Returns a variant without each task, and without each labelled fault that runs beside a hold or a task.
    pub fn with_fewer_side_steps(&self) -> Vec<ScenarioVariant> {
        let stays_under_way = |step: &Step| {
            matches!(step, Step::Task(_)) || matches!(step, Step::Inject(inject) if inject.holds())
        };
        let steps = self.steps.iter().enumerate();
        let later = steps.skip_while(|(_, step)| !stays_under_way(step));
        let variants = later.filter_map(|(index, step)| {
            let (mut change, label) = match step {
                Step::Task(task) => (
                    format!("no task `{}`", task.name.as_ref()?),
                    task.label.as_ref(),
                ),
                Step::Fault(fault) => (
                    format!("no {} meanwhile", fault.kind),
                    Some(fault.label.as_ref()?),
                ),
                Step::Stop(stop) => ("no graceful stop".into(), Some(stop.label.as_ref()?)),
                _ => return None,
            };
            let is_repeated = task_of(step)
                .is_some_and(|name| self.tasks().iter().filter(|other| *other == name).count() > 1);
            if is_repeated {
                let number = self
                    .with_steps(self.steps[..=index].to_vec())
                    .describe()
                    .len();
                change += &format!(" in step {number}");
            }
            let mut steps = self.steps.clone();
            steps.remove(index);
            // The wait for an election belongs to the fault before it.
            if matches!(steps.get(index), Some(Step::Wait(Wait::Campaign { .. }))) {
                steps.remove(index);
            }
            steps.retain(|other| label.is_none_or(|label| *other != Step::Heal(Names::one(label))));
            let variant = self.variant(change, steps);
            // Another step may refer to the label.
            super::check::scenario(&variant.scenario).ok()?;
            Some(variant)
        });
        variants.collect()
    }

    /// Returns the same steps without these injections.
    pub fn without_hits(&self, is_removed: impl Fn(&Site, Action) -> bool) -> Self {
        self.retaining_hits(|hit| !is_removed(&hit.site(), hit.action))
    }

    pub(super) fn retaining_hits(&self, mut is_kept: impl FnMut(&PlannedHit) -> bool) -> Self {
        let mut steps = self.steps.clone();
        for step in &mut steps {
            match step {
                Step::Inject(inject) => {
                    (inject.hits.iter_mut()).for_each(|hits| hits.retain(&mut is_kept))
                }
                Step::LoseUnsyncedFiles(loss) => loss.hit = loss.hit.take().filter(&mut is_kept),
                _ => {}
            }
        }
        // Without its hit, such a step would choose a new one.
        self.with_steps(steps).without_steps(
            |step| matches!(step, Step::LoseUnsyncedFiles(loss) if loss.hit.is_none()),
        )
    }

    /// Removes some steps. A name that only they have defined then stands for no server.
    fn without_steps(&self, mut is_removed: impl FnMut(&Step) -> bool) -> Self {
        let mut steps = Vec::new();
        let mut defined = BTreeSet::new();
        for step in &self.steps {
            let names = match step {
                Step::Name(naming) => vec![&naming.name],
                Step::Wait(Wait::Leader { name, .. }) => Vec::from_iter(name),
                Step::Inject(inject) => inject.victim.iter().chain(&inject.survivor).collect(),
                Step::LoseUnsyncedFiles(loss) => vec![&loss.victim],
                _ => Vec::new(),
            };
            let new = Vec::from_iter(names.into_iter().filter(|name| defined.insert(*name)));
            if !is_removed(step) {
                steps.push(step.clone());
                continue;
            }
            steps.extend(new.into_iter().map(|name| {
                Step::Name(Naming {
                    name: name.clone(),
                    from: Names::all(),
                    except: Names::all(),
                    with: Names::default(),
                    count: Count::One,
                    prefer: Vec::new(),
                })
            }));
        }
        self.with_steps(steps)
    }

    /// Returns the same steps, with another action or point for some injections.
    pub fn replacing_hits(
        &self,
        replace: impl Fn(&Site, Action) -> Option<(Point, Action)>,
    ) -> Self {
        let mut steps = self.steps.clone();
        for step in &mut steps {
            let Step::Inject(inject) = step else { continue };
            for hit in inject.hits.iter_mut().flatten() {
                if let Some((point, action)) = replace(&hit.site(), hit.action) {
                    hit.at = point;
                    hit.action = action.like(hit.action);
                }
            }
        }
        self.with_steps(steps)
    }

    /// Returns the names of the tasks that it starts, in order.
    pub fn tasks(&self) -> Vec<String> {
        self.steps.iter().filter_map(task_of).cloned().collect()
    }

    /// Returns the same steps without those that start this task.
    pub fn without_task(&self, name: &str) -> Self {
        let mut label = None;
        self.without_steps(|step| match step {
            Step::Task(task) if task.name.as_deref() == Some(name) => {
                label = task.label.as_deref().map(Names::one);
                true
            }
            Step::Heal(names) => label.take_if(|label| label == names).is_some(),
            _ => task_of(step).is_some_and(|task| task == name),
        })
    }

    /// Returns the variants that keep all steps but only some injections, fewest first. A prefix would lack the hand-over.
    fn with_fewer_hits(&self) -> Vec<ScenarioVariant> {
        let keeping = |change: String, kept: Range<usize>| {
            let mut positions = 0..;
            let scenario =
                self.retaining_hits(|_| positions.next().is_some_and(|at| kept.contains(&at)));
            ScenarioVariant { change, scenario }
        };
        let count = self.hits().len();
        let prefixes = (0..count).map(|kept| match kept {
            0 => keeping("no injection at a crash point".into(), 0..0),
            1 => keeping("only the first injection".into(), 0..1),
            _ => keeping(format!("only the first {kept} injections"), 0..kept),
        });
        let mut variants = Vec::from_iter(prefixes);
        if count > 1 {
            variants.insert(
                2,
                keeping("only the last injection".into(), count - 1..count),
            );
        }
        variants
    }

    /// Returns a variant that makes a follower lag with a kill, if this scenario uses a network fault for that. A kill
    /// needs no namespaces, so the script that `shakedown evidence` writes can reproduce it.
    pub fn without_network_faults(&self) -> Option<ScenarioVariant> {
        let absent = self.steps.iter().find_map(|step| match step {
            Step::Inject(inject) if inject.phase == Phase::CatchUp => Some(&inject.healing),
            _ => None,
        })?;
        let mut steps = self.steps.clone();
        let fault = steps.iter_mut().find_map(|step| match step {
            Step::Fault(fault) if fault.target == *absent => Some(fault),
            _ => None,
        })?;
        if ![FaultKind::Partition, FaultKind::Hold].contains(&fault.kind) {
            return None;
        }
        let change = format!("a kill instead of the {}", fault.kind);
        (fault.kind, fault.variant, fault.peers) = (FaultKind::Kill, None, None);
        Some(self.variant(change, steps))
    }

    /// Returns whether a power loss keeps a part of the unsynced data.
    pub fn tears_writes(&self) -> bool {
        *self != self.with_power_losses_as(FaultKind::PowerLoss)
    }

    /// Replaces all power losses by plain faults of this kind, which is a kill or a power loss.
    pub fn with_power_losses_as(&self, kind: FaultKind) -> Self {
        let replace = |own: &mut FaultKind, variant: &mut Option<Variant>| {
            if *own == FaultKind::PowerLoss {
                (*own, *variant) = (kind, None);
            }
        };
        let mut steps = self.steps.clone();
        for step in &mut steps {
            match step {
                Step::Fault(fault) => replace(&mut fault.kind, &mut fault.variant),
                Step::Scheduled(scheduled) => replace(&mut scheduled.kind, &mut scheduled.variant),
                _ => {}
            }
            let hits = match step {
                Step::Inject(inject) => inject.hits.as_deref_mut().unwrap_or_default(),
                Step::LoseUnsyncedFiles(loss) => loss.hit.as_mut_slice(),
                _ => &mut [],
            };
            for hit in hits
                .iter_mut()
                .filter(|hit| hit.action.kind() == FaultKind::PowerLoss)
            {
                let action = match (kind, hit.action) {
                    (FaultKind::Kill, Action::PowerLossAll) => Action::KillAll,
                    (FaultKind::Kill, _) => Action::Kill,
                    (_, Action::PowerLossAll) => Action::PowerLossAll,
                    _ => Action::PowerLoss,
                };
                hit.action = action.like(hit.action);
                hit.variant = None;
                hit.seed = None;
            }
        }
        self.with_steps(steps)
    }

    /// Returns the same faults at arbitrary moments, one after the other. Returns `None` if no fault has a crash point,
    /// or if one cannot do without it.
    pub fn without_points(&self) -> Option<ScenarioVariant> {
        self.hits().first()?;
        let mut steps = Vec::new();
        for step in &self.steps {
            match step {
                Step::Inject(inject) => steps.extend(without_points(inject)?),
                Step::LoseUnsyncedFiles(loss) => {
                    // The delay is arbitrary. It lets the store sync or replace the file, if it is about to.
                    steps.extend([
                        Step::Wait(Wait::Ms(ARBITRARY_DELAY_MS)),
                        Step::LoseUnsyncedFiles(loss.clone()),
                    ]);
                }
                other => steps.push(other.clone()),
            }
        }
        Some(self.variant("at any moment instead of the crash point", steps))
    }
}

fn task_of(step: &Step) -> Option<&String> {
    match step {
        Step::Task(task) => task.name.as_ref(),
        Step::Inject(inject) => inject.task.as_ref(),
        _ => None,
    }
}

/// Time from the end of a phase to a fault that no longer waits for its point.
const ARBITRARY_DELAY_MS: u64 = 130;

fn without_points(inject: &Inject) -> Option<Vec<Step>> {
    let hits = inject.hits.as_deref().unwrap_or_default();
    let mut steps = vec![Step::Inject(Inject {
        hits: Some(Vec::new()),
        actions: Vec::new(),
        ..inject.clone()
    })];
    let Some(first) = hits.first() else {
        return Some(steps);
    };
    let victim = inject.victim.as_deref().unwrap_or("crashed");
    let other_role = match first.role {
        _ if !inject.healing.is_empty() || inject.phase == Phase::Election => Names::default(),
        Role::Leader => Names::one(FOLLOWERS),
        Role::Follower => Names::one(LEADER),
        Role::Server => Names::default(),
    };
    steps.push(Step::Name(Naming {
        name: victim.to_owned(),
        from: inject.on.clone(),
        except: other_role,
        with: Names::default(),
        count: Count::One,
        prefer: Vec::from_iter(first.prefer.clone()),
    }));
    for hit in hits {
        if hit.action.is_hold() {
            continue;
        }
        let planned = hit.action.fault(hit.duration_ms, hit.variant);
        if !hit.action.is_crash() && !hit.action.hits_transfer() {
            return None;
        }
        let target = match hit.action {
            Action::PowerLossAll | Action::KillAll => Names::all(),
            Action::KillSender => Names::one(LEADER),
            _ => Names::one(victim),
        };
        let label = (!inject.stay_down).then(|| "crash".to_owned());
        steps.push(Step::Wait(Wait::Ms(ARBITRARY_DELAY_MS)));
        steps.push(Step::Fault(Fault {
            kind: planned.kind,
            variant: planned.variant,
            target: target.clone(),
            peers: planned.details.peers.as_ref().map(|_| Names::one(LEADER)),
            label: label.clone(),
        }));
        if let Some(label) = label {
            steps.push(Step::Wait(Wait::Ms(hit.duration_ms)));
            steps.push(Step::Heal(Names::one(&label)));
            steps.push(Step::Wait(Wait::Response(target)));
        }
    }
    Some(steps)
}
