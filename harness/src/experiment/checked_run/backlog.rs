//! Groups the tasks that are due into runs.
//!
//! A run begins with the first task. If that can share a deployment, the run also takes the tasks with the same settings, and then
//! those of other settings that a restart can apply, as far as they fit into the load. A large sweep has thousands of tasks and of
//! runs, so the tasks are sorted into groups only once.

use super::schedule::{self, RECOVERY, STEADY};
use super::shared::{self, Group, PlannedRun};
use super::{CellPlan, Pace};
use crate::experiment::queue::Task;
use results::experiment::{Fault, Interval};
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

/// Yields the runs for a list of tasks.
pub(super) struct Backlog<'a> {
    pace: &'a Pace,
    /// Maximum duration of the load of a shared run.
    max_load: Duration,
    /// The tasks of each combination of settings, by the position of the first. A task that cannot share a run is alone.
    queues: BTreeMap<usize, Vec<Pending<'a>>>,
}

#[derive(Clone, Copy)]
struct Pending<'a> {
    /// Its position among all tasks.
    position: usize,
    plan: &'a CellPlan,
    task: Task,
    /// The load that it adds to a shared run.
    load: Duration,
}

impl<'a> Backlog<'a> {
    pub fn new(pace: &'a Pace, tasks: &[(&'a CellPlan, Task)], max_load: Duration) -> Self {
        let mut queues: BTreeMap<usize, Vec<Pending>> = BTreeMap::new();
        let mut first_positions = HashMap::new();
        for (position, &(plan, task)) in tasks.iter().enumerate() {
            let first = match &plan.common {
                Some(common) => *first_positions.entry(common).or_insert(position),
                None => position,
            };
            let load = shared::duration(pace, plan, &task);
            queues.entry(first).or_default().push(Pending {
                position,
                plan,
                task,
                load,
            });
        }
        Self {
            pace,
            max_load,
            queues,
        }
    }

    /// Returns the duration of the load of each run that these tasks need.
    pub fn loads(
        pace: &'a Pace,
        tasks: &[(&'a CellPlan, Task)],
        max_load: Duration,
    ) -> Vec<Duration> {
        Self::new(pace, tasks, max_load)
            .map(|run| run.expected)
            .collect()
    }

    /// Removes the tasks of the shared run that begins with the cell `first`.
    fn take_groups(&mut self, first: &CellPlan) -> Vec<Group<'a>> {
        let change = self.pace.warmup.0 + RECOVERY + STEADY;
        let (mut groups, mut shortened) = (Vec::<Group>::new(), Vec::new());
        let mut load = Duration::ZERO;
        for (position, queue) in &mut self.queues {
            let room = self.max_load.saturating_sub(load + change);
            let is_first = groups.is_empty();
            if !is_first && room < RECOVERY.min(self.pace.control_time.0) {
                break;
            }
            let plan = queue[0].plan;
            let Some((common, first_common)) = plan.common.as_ref().zip(first.common.as_ref())
            else {
                continue;
            };
            // Only a new deployment has no checkpoint yet.
            let needs_new_deployment = lacks_checkpoints(plan)
                && groups
                    .iter()
                    .any(|group| lacks_checkpoints(group.members[0].0));
            if !common.shares_with(first_common) || needs_new_deployment {
                continue;
            }
            let mut taken = take(queue, room, is_first, common.joins_rounds);
            if taken.is_empty() {
                continue;
            }
            load += change + taken.iter().map(|pending| pending.load).sum::<Duration>();
            taken.sort_by_key(|pending| pending.plan.cell.fault != Fault::Control);
            let members = taken
                .iter()
                .map(|pending| (pending.plan, pending.task))
                .collect();
            groups.push(Group { common, members });
            shortened.push(*position);
        }
        let rests = Vec::from_iter(
            shortened
                .iter()
                .filter_map(|position| self.queues.remove(position)),
        );
        for rest in rests.into_iter().filter(|rest| !rest.is_empty()) {
            self.queues.insert(rest[0].position, rest);
        }
        groups.sort_by_key(|group| !lacks_checkpoints(group.members[0].0));
        groups
    }
}

impl<'a> Iterator for Backlog<'a> {
    type Item = PlannedRun<'a>;

    fn next(&mut self) -> Option<PlannedRun<'a>> {
        let Pending { plan, task, .. } = self.queues.first_key_value()?.1[0];
        if plan.common.is_some() {
            return Some(PlannedRun::shared(
                self.pace,
                &self.take_groups(plan),
                task.seed,
            ));
        }
        self.queues.pop_first();
        let spread = schedule::spread_for(self.pace, &plan.cell);
        let schedule =
            schedule::schedule(self.pace, plan.cell.fault, task.faults, spread, task.seed);
        Some(PlannedRun::own(plan, task, schedule))
    }
}

/// Removes the tasks that fit into `room`. The first task of a run is taken whatever its length.
fn take<'a>(
    queue: &mut Vec<Pending<'a>>,
    room: Duration,
    begins_run: bool,
    joins_rounds: bool,
) -> Vec<Pending<'a>> {
    let (mut taken, mut load) = (Vec::new(), Duration::ZERO);
    for (index, pending) in queue.iter().enumerate() {
        let fits = load + pending.load <= room || begins_run && index == 0;
        let is_next_of_cell = || {
            queue[..index]
                .iter()
                .all(|earlier| earlier.task.cell != pending.task.cell)
        };
        // Each power loss is a separate task, so that lost writes can be attributed to it.
        let may_repeat = joins_rounds || pending.plan.cell.fault == Fault::PowerLoss;
        if fits && (may_repeat || is_next_of_cell()) {
            load += pending.load;
            taken.push(*pending);
        }
    }
    if !taken.is_empty() {
        queue.retain(|pending| taken.iter().all(|other| other.position != pending.position));
    }
    taken
}

fn lacks_checkpoints(plan: &CellPlan) -> bool {
    plan.cell.interval == Some(Interval::Never)
}
