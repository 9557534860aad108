//! The scripted points of one fake server. They are armed, hit and released like those of a simulated disk.

use std::collections::{BTreeMap, VecDeque};
use testbed::disk::{Freeze, Point, PointAction};
use tokio::time::Instant;

/// The points that a thread passes in one tick.
const POINTS_PER_TICK: usize = 6;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Thread {
    /// It recovers, appends to the log and installs snapshots.
    Main,
    /// It writes snapshots, and runs timers and maintenance tasks.
    Background,
}

#[derive(Default)]
struct Queue {
    points: VecDeque<Point>,
    blocked_until: Option<Instant>,
}

#[derive(Default)]
pub(super) struct ScriptedPoints {
    queues: [Queue; 2],
    /// Since they were last taken, in the order of their first passes.
    pub passes: Vec<(Point, u64)>,
    listed: Vec<Point>,
    arms_others: bool,
    pub skips: u64,
    skipped: BTreeMap<Point, u64>,
    frozen: Option<(Point, Thread, Instant)>,
}

impl ScriptedPoints {
    pub fn enqueue(&mut self, thread: Thread, points: &[Point]) {
        (self.queues[thread as usize].points).extend(points.iter().cloned());
    }

    pub fn block(&mut self, thread: Thread, until: Instant) {
        self.queues[thread as usize].blocked_until = Some(until);
    }

    pub fn is_idle(&self, thread: Thread) -> bool {
        let queue = &self.queues[thread as usize];
        queue.points.is_empty() && queue.blocked_until.is_none() && self.frozen.is_none()
    }

    /// Discards the work of a process that has exited, and returns whether it was in the middle of a background task.
    pub fn reset_threads(&mut self) -> bool {
        let [_, background] = std::mem::take(&mut self.queues);
        !background.points.is_empty()
    }

    /// Lets each thread pass its next points.
    pub fn tick(&mut self, now: Instant) {
        for thread in [Thread::Main, Thread::Background] {
            let queue = &mut self.queues[thread as usize];
            queue.blocked_until.take_if(|until| *until <= now);
            for _ in 0..POINTS_PER_TICK {
                let queue = &mut self.queues[thread as usize];
                if queue.blocked_until.is_none()
                    && self.frozen.is_none()
                    && let Some(point) = queue.points.pop_front()
                    && self.pass(&point)
                {
                    self.frozen = Some((point, thread, now));
                }
            }
        }
    }

    /// Counts a pass, and returns whether it is a hit.
    fn pass(&mut self, point: &Point) -> bool {
        match self.passes.iter_mut().find(|(other, _)| other == point) {
            Some((_, count)) => *count += 1,
            None => self.passes.push((point.clone(), 1)),
        }
        let matches = |listed: &Point| {
            let kind = |point: &Point| (point.is_before(), point.operation());
            listed == point || listed.has_any_path() && kind(listed) == kind(point)
        };
        if self.listed.iter().any(matches) == self.arms_others {
            return false;
        }
        let skipped = self.skipped.entry(point.clone()).or_default();
        *skipped += 1;
        *skipped > self.skips
    }

    pub fn arm(&mut self, listed: &[Point], arms_others: bool) {
        (self.listed, self.arms_others) = (listed.to_vec(), arms_others);
    }

    pub fn freeze(&self) -> Option<Freeze> {
        let (point, _, since) = self.frozen.as_ref()?;
        let freeze = serde_json::json!({
            "point": point, "operation": point, "recent_operations": [], "elapsed": since.elapsed(),
        });
        Some(serde_json::from_value(freeze).unwrap())
    }

    /// Applies an action, and returns the point and the thread that it has failed or delayed.
    pub fn act(&mut self, action: PointAction) -> Option<(Point, Thread)> {
        if action == PointAction::Release {
            (self.queues.iter_mut()).for_each(|queue| queue.blocked_until = None);
            return None;
        }
        self.arm(&[], false);
        (self.skips, self.skipped) = (0, BTreeMap::new());
        let (point, thread, _) = self.frozen.take_if(|_| action != PointAction::Crash)?;
        match action {
            PointAction::Delay(delay) => self.block(thread, Instant::now() + delay),
            PointAction::IoError | PointAction::NoSpace => {
                self.queues[thread as usize].points.clear();
            }
            _ => return None,
        }
        Some((point, thread))
    }
}
