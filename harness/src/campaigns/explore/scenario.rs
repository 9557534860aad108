//! The faults that lead to a violation, a spec that repeats them, and their milder variants. No I/O.

use crate::spec::{Span, Spec};
use nemesis::explore::{Action, Episode, Hit};
use nemesis::{Kind, PlannedFault, Target};
use std::time::Duration;
use testbed::disk::Filesystem;

/// The load runs for this long before the first fault, so that there are snapshots.
const WARM_UP_MS: u64 = 2_000;
/// Minimum pause between two repetitions, in which the replicas are compared.
const MIN_PAUSE_MS: u64 = 600;

#[derive(Clone, Debug)]
pub(super) struct Scenario {
    /// The faults, each with its site and action if it is injected at a crash point.
    pub steps: Vec<(PlannedFault, Option<Hit>)>,
    pub filesystem: Option<Filesystem>,
}

/// A scenario that differs from another in one respect.
pub(super) struct Variant {
    pub change: String,
    pub scenario: Scenario,
}

impl Scenario {
    pub fn new(episodes: &[Episode], filesystem: Option<Filesystem>) -> Self {
        let steps = episodes.iter().flat_map(|episode| {
            episode.faults.iter().map(|fault| {
                let hit = episode.hits.iter().find(|hit| hit.fault == fault.number);
                (fault.clone(), hit.cloned())
            })
        });
        let steps = steps.collect();
        Self { steps, filesystem }
    }

    pub fn hits(&self) -> impl DoubleEndedIterator<Item = &Hit> {
        self.steps.iter().filter_map(|(_, hit)| hit.as_ref())
    }

    fn has_fault(&self, predicate: impl Fn(&PlannedFault) -> bool) -> bool {
        self.steps.iter().any(|(fault, _)| predicate(fault))
    }

    fn loses_power(&self) -> bool {
        self.has_fault(|fault| fault.kind == Kind::PowerLoss)
    }

    /// Returns the name of the harshest conditions among its faults.
    pub fn conditions(&self) -> String {
        // The faults that prepare an injection or follow it do not count.
        let injected = self
            .steps
            .iter()
            .rfind(|(_, hit)| hit.is_some())
            .or(self.steps.first());
        match self.filesystem {
            _ if self
                .has_fault(|fault| [Kind::DiskError, Kind::DiskFull].contains(&fault.kind)) =>
            {
                "io-error"
            }
            Some(level) if self.loses_power() => level.name(),
            _ if self.has_fault(is_torn) => "torn-write",
            _ if self.loses_power() => "lost-data",
            _ => injected.map_or("no-fault", |(fault, _)| fault.kind.name()),
        }
        .to_owned()
    }

    /// Returns a spec that repeats the faults for about `time` and at least `min_repetitions` times, and the number of
    /// repetitions.
    pub fn spec(&self, round: &Spec, time: Duration, min_repetitions: u32) -> (Spec, u32) {
        let mut spec = round.clone();
        spec.set_filesystem(self.filesystem.filter(|_| self.loses_power()));
        (spec.name, spec.nemesis, spec.schedule) = ("finding".into(), Vec::new(), Vec::new());
        let (mut now_ms, mut repetitions) = (WARM_UP_MS, 0);
        while !self.steps.is_empty()
            && (repetitions < min_repetitions || now_ms < time.as_millis() as u64)
        {
            now_ms = self.append_to(&mut spec.schedule, now_ms);
            repetitions += 1;
        }
        spec.time = Span(time.max(Duration::from_secs(now_ms.div_ceil(1_000))));
        (spec, repetitions)
    }

    /// Appends one repetition, and returns the earliest start of the next. Faults that overlap or interrupt each other
    /// keep their relative timing. The others follow after the pause.
    fn append_to(&self, schedule: &mut Vec<PlannedFault>, mut free_ms: u64) -> u64 {
        let mut previous: Option<(&PlannedFault, u64)> = None;
        for (original, _) in &self.steps {
            let mut fault = original.clone();
            fault.start_ms = match previous {
                Some((before, start_ms))
                    if original.start_ms <= before.start_ms + before.duration_ms =>
                {
                    start_ms + (original.start_ms - before.start_ms)
                }
                _ => free_ms,
            };
            fault.number = schedule.len() as u32 + 1;
            free_ms = free_ms.max(fault.start_ms + fault.duration_ms + fault.pause_ms + 1);
            previous = Some((original, fault.start_ms));
            schedule.push(fault);
        }
        let Some(last) = schedule.last_mut() else {
            return free_ms;
        };
        last.pause_ms = last.pause_ms.max(MIN_PAUSE_MS);
        free_ms.max(last.start_ms + last.duration_ms + last.pause_ms)
    }

    /// Returns the scenarios with fewer faults, shortest first: each prefix that ends with an injection, and the last
    /// injection without the crashes that it interrupted.
    pub fn shorter(&self) -> Vec<Variant> {
        let pause_ms = self
            .steps
            .iter()
            .map(|(fault, _)| fault.pause_ms)
            .max()
            .unwrap_or(0);
        let hits = Vec::from_iter((0..self.steps.len()).filter(|at| self.steps[*at].1.is_some()));
        let ends = hits.iter().filter(|at| **at + 1 < self.steps.len());
        let mut variants = Vec::from_iter(ends.map(|at| {
            let mut scenario = self.clone();
            scenario.steps.truncate(at + 1);
            scenario.steps[*at].0.pause_ms = pause_ms;
            let change = format!("nothing after step {}", at + 1);
            Variant { change, scenario }
        }));
        if let [first, .., last] = hits[..]
            && first > 0
        {
            let mut scenario = self.clone();
            let start_ms = scenario.steps[first].0.start_ms;
            scenario.steps.drain(first..last);
            scenario.steps[first].0.start_ms = start_ms;
            let change = "only the last injection".to_owned();
            variants.push(Variant { change, scenario });
        }
        variants
    }

    /// Returns a variant that makes the follower lag with a kill, if this scenario uses a network fault for that. A
    /// kill needs no namespaces, so the script that `shakedown evidence` writes can reproduce it.
    pub fn without_network_faults(&self) -> Vec<Variant> {
        let mut scenario = self.clone();
        let [(lag_fault, None), (_, Some(_)), ..] = &mut scenario.steps[..] else {
            return Vec::new();
        };
        if ![Kind::Partition, Kind::Hold].contains(&lag_fault.kind) {
            return Vec::new();
        }
        let change = format!("a kill instead of the {}", lag_fault.kind);
        (lag_fault.kind, lag_fault.variant, lag_fault.details.peers) = (Kind::Kill, None, None);
        vec![Variant { change, scenario }]
    }

    /// Returns the scenarios under milder conditions, mildest first.
    pub fn milder(&self) -> Vec<Variant> {
        let mut variants = Vec::new();
        let mut add = |change: &str, scenario| {
            variants.push(Variant {
                change: change.to_owned(),
                scenario,
            })
        };
        if !self.loses_power() {
            return variants;
        }
        let with_filesystem = |filesystem| Self {
            filesystem,
            ..self.clone()
        };
        add(
            "kills instead of power losses",
            with_filesystem(None).with_power_losses(Kind::Kill),
        );
        if self.has_fault(is_torn) {
            add(
                "no torn writes and no lost names",
                with_filesystem(None).with_power_losses(Kind::PowerLoss),
            );
        }
        if self.filesystem.is_some() {
            add("no lost names", with_filesystem(None));
        }
        if self.filesystem == Some(Filesystem::Posix) {
            add(
                "the file system `ordered`",
                with_filesystem(Some(Filesystem::Ordered)),
            );
        }
        variants
    }

    /// Replaces all power losses by plain faults of this kind.
    fn with_power_losses(mut self, kind: Kind) -> Self {
        for (fault, hit) in self
            .steps
            .iter_mut()
            .filter(|(fault, _)| fault.kind == Kind::PowerLoss)
        {
            (fault.kind, fault.variant) = (kind, None);
            if let Some(hit) = hit {
                hit.action = match (kind, &fault.target) {
                    (Kind::Kill, _) => Action::Kill,
                    (_, Target::All) => Action::PowerLossAll,
                    _ => Action::PowerLoss,
                };
            }
        }
        self
    }

    /// Returns the same faults at arbitrary moments, one after the other. Returns `None` if no fault has a crash point,
    /// or if one cannot do without it.
    pub fn without_points(&self) -> Option<Variant> {
        self.hits().next()?;
        let mut steps = Vec::new();
        for (position, (fault, _)) in (0..).zip(&self.steps) {
            let mut fault = fault.without_crash_point()?;
            fault.start_ms += position;
            steps.push((fault, None));
        }
        let change = "at any moment instead of the crash point".to_owned();
        let scenario = Self {
            steps,
            ..self.clone()
        };
        Some(Variant { change, scenario })
    }

    pub fn without_faults(&self) -> Variant {
        let change = "no faults".to_owned();
        let scenario = Self::new(&[], None);
        Variant { change, scenario }
    }

    /// Describes each fault in a line.
    pub fn describe(&self) -> Vec<String> {
        let describe =
            |(fault, hit): &(PlannedFault, Option<Hit>)| match (hit, &fault.details.peers) {
                (Some(hit), _) if hit.action == Action::Kill && fault.target == Target::All => {
                    format!("kill of all nodes at `{}`", hit.site)
                }
                (Some(hit), _) => {
                    let pass = fault
                        .details
                        .when_skip()
                        .map(|skip| format!(", pass {}", skip + 1));
                    format!(
                        "{} at `{}`{}",
                        hit.action,
                        hit.site,
                        pass.unwrap_or_default()
                    )
                }
                (None, Some(successor)) if fault.kind == Kind::Transfer => {
                    format!("leadership transfer to `{successor}`")
                }
                _ => format!(
                    "{} of `{}` for {:.1} s",
                    fault.title(),
                    fault.target,
                    fault.duration_ms as f64 / 1e3
                ),
            };
        self.steps.iter().map(describe).collect()
    }
}

fn is_torn(fault: &PlannedFault) -> bool {
    fault.kind == Kind::PowerLoss && fault.variant.is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use nemesis::Plan;
    use serde_json::json;

    /// Builds a scenario in which a follower lags, loses power with torn writes while catching up, is killed again, and
    /// becomes the leader.
    fn scenario() -> Scenario {
        let when = |point: &str| json!({"file": point, "on": "same", "optional": true});
        let hit = |fault: u32, action: &str, point: &str| json!({"fault": fault, "action": action, "site": {"phase": "catch-up", "role": "follower", "point": point}});
        let faults = json!([
            {"number": 7, "kind": "kill", "target": "follower", "start_ms": 9000, "duration_ms": 1500},
            {"number": 8, "kind": "power-loss", "variant": "torn", "target": "matched", "start_ms": 10500, "duration_ms": 0,
             "when": when("after write snap")},
            {"number": 9, "kind": "kill", "target": "matched", "start_ms": 10500, "duration_ms": 0, "pause_ms": 900,
             "when": when("after unlink log")},
            {"number": 10, "kind": "transfer", "target": "leader", "peers": "same", "start_ms": 12000, "duration_ms": 0},
        ]);
        let hits = json!([
            hit(8, "torn-write", "after write snap"),
            hit(9, "kill", "after unlink log")
        ]);
        let mut episode = Episode::default();
        episode.faults = serde_json::from_value(faults).unwrap();
        episode.hits = serde_json::from_value(hits).unwrap();
        Scenario::new(&[episode], Some(Filesystem::Posix))
    }

    #[test]
    fn a_spec_repeats_the_faults_and_keeps_those_together_that_interrupt_each_other() {
        let (spec, repetitions) = scenario().spec(&Spec::default(), Duration::from_secs(1), 2);
        let starts = Vec::from_iter(spec.schedule.iter().map(|fault| fault.start_ms));
        assert_eq!(starts, [2000, 3500, 3500, 4401, 5001, 6501, 6501, 7402]);
        assert_eq!((repetitions, spec.time.0.as_secs()), (2, 9));
        assert_eq!(
            Spec::parse(&serde_yaml::to_string(&spec).unwrap(), "finding.yaml").unwrap(),
            spec
        );
    }

    #[test]
    fn a_follower_that_was_partitioned_is_also_tried_with_a_kill() {
        let mut partitioned = scenario();
        assert!(partitioned.without_network_faults().is_empty());
        partitioned.steps[0].0.kind = Kind::Partition;
        let variants = partitioned.without_network_faults();
        assert_eq!(variants[0].change, "a kill instead of the partition");
        assert_eq!(variants[0].scenario.describe(), scenario().describe());
    }

    #[test]
    fn milder_variants_come_mildest_first() {
        let conditions = scenario()
            .milder()
            .into_iter()
            .map(|variant| variant.scenario.conditions());
        assert_eq!(
            Vec::from_iter(conditions),
            ["kill", "lost-data", "torn-write", "ordered"]
        );
        assert_eq!(scenario().conditions(), "posix");
        assert_eq!(
            scenario().without_faults().scenario.conditions(),
            "no-fault"
        );
    }

    #[test]
    fn every_variant_is_a_schedule_that_can_be_followed() {
        let scenario = scenario();
        let lengths = scenario
            .shorter()
            .into_iter()
            .map(|variant| variant.scenario.steps.len());
        assert_eq!(Vec::from_iter(lengths), [2, 3, 3]);
        let variants = scenario.shorter().into_iter().chain(scenario.milder());
        for variant in variants.chain([scenario.without_points().unwrap()]) {
            let (spec, _) = variant
                .scenario
                .spec(&Spec::default(), Duration::from_secs(9), 3);
            let checked = Plan::from_faults(1, 3, spec.time.0, &spec.schedule).check();
            assert!(checked.is_ok(), "{}: {checked:?}", variant.change);
        }
    }
}
