//! Decides what a round leaves out, so that its time goes to the rest of the store.
//!
//! A missing sync is supplied by the disk, and an injection is not made. Both are so specific that the reproducer tests them
//! enough. A task, a scenario or all power losses may hide other bugs, so each such trigger returns for one round in turn.

use super::{kinds_like, present};
use nemesis::Kind;
use nemesis::internal::Avoided;
use results::explore::{Cause, Summary, Trigger};
use testbed::disk::Point;

/// One round in this many leaves one broad trigger in.
const EXPOSURE_PERIOD: usize = 8;

/// What a round leaves out.
pub(in super::super) struct LeftOut {
    pub faults: Avoided,
    pub traffic: Vec<String>,
    pub short_interval: bool,
}

/// Returns the triggers of the known findings that are present, and of the new findings that have been reproduced. Of those, a
/// scenario does not count, since it runs rarely and may show a second bug.
pub(in super::super) fn triggers(summary: &Summary) -> Vec<Trigger<'_>> {
    let known = present(summary).into_iter().flat_map(|each| each.causes);
    let new = (summary.findings.iter().map(|merged| &merged.finding))
        .filter(|finding| finding.is_reproduced)
        .filter_map(|finding| Some(finding.cause.as_ref()?.trigger()))
        .filter(|trigger| !matches!(trigger, Trigger::Situation(_) | Trigger::Scenario(_)));
    known.map(Cause::trigger).chain(new).collect()
}

/// Returns the points after which the disks sync for the store.
pub(in super::super) fn syncs(triggers: &[Trigger<'_>]) -> Vec<Point> {
    let points = triggers.iter().filter_map(|trigger| match trigger {
        Trigger::MissingSync(point) => point.parse().ok(),
        _ => None,
    });
    points.collect()
}

/// Returns what the round with this index leaves out.
pub(in super::super) fn for_round(triggers: &[Trigger<'_>], index: usize) -> LeftOut {
    let (mut avoided, mut traffic, mut broad) = (Avoided::default(), Vec::new(), Vec::new());
    avoided.syncs = syncs(triggers);
    for &trigger in triggers {
        match trigger {
            Trigger::Injection(injection) => {
                let point = injection.point.parse::<Point>();
                let at_point = |kind| Some((kind, point.as_ref().ok()?.clone()));
                (avoided.injections).extend(kinds_like(injection).into_iter().filter_map(at_point));
            }
            Trigger::MissingSync(_) | Trigger::Load => {}
            _ if broad.contains(&trigger) => {}
            _ => broad.push(trigger),
        }
    }
    if (index + 1).is_multiple_of(EXPOSURE_PERIOD) && !broad.is_empty() {
        broad.remove(index / EXPOSURE_PERIOD % broad.len());
    }
    let short_interval = (broad.iter()).any(|trigger| matches!(trigger, Trigger::ShortInterval(_)));
    for trigger in broad {
        match trigger {
            Trigger::PowerLoss => avoided.kinds.push(Kind::PowerLoss),
            Trigger::Traffic(names) => traffic.extend_from_slice(names),
            Trigger::Task(name) => avoided.tasks.push(name.to_owned()),
            Trigger::Situation(name) => avoided.situations.push(name.to_owned()),
            Trigger::Scenario(name) => avoided.scenarios.push(name.to_owned()),
            Trigger::ShortInterval(_)
            | Trigger::MissingSync(_)
            | Trigger::Injection(_)
            | Trigger::Load => {}
        }
    }
    LeftOut {
        faults: avoided,
        traffic,
        short_interval,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use results::explore::{Entry, Exploration, Finding};
    use serde_json::json;

    #[test]
    fn a_new_finding_is_avoided_once_it_is_reproduced_unless_only_its_scenario_is_known() {
        for (cause, is_reproduced, expected) in [
            (
                json!({"conditions": "lost-data"}),
                true,
                &[Trigger::PowerLoss][..],
            ),
            (json!({"conditions": "lost-data"}), false, &[]),
            (json!({"scenario": "s"}), true, &[]),
        ] {
            let mut finding = Finding::default();
            finding.cause = serde_json::from_value(cause).unwrap();
            finding.is_reproduced = is_reproduced;
            let entries = [Entry::Finding(Box::new(finding))];
            let summary = Summary::new(&Exploration::default(), &entries);
            assert_eq!(triggers(&summary), expected);
        }
    }

    #[test]
    fn broad_triggers_return_in_turn_and_narrow_ones_do_not() {
        let causes: Vec<Cause> = serde_json::from_value(json!([
            {"task": "move"},
            {"conditions": "lost-data"},
            {"conditions": "ordered"},
            {"injection": {"action": "kill", "phase": "steady", "point": "after unlink log"}},
            {"missing-sync": "after write term"},
        ]))
        .unwrap();
        let triggers = Vec::from_iter(causes.iter().map(Cause::trigger));
        for (index, tasks, kinds) in [(0, 1, 1), (6, 1, 1), (7, 0, 1), (15, 1, 0), (23, 0, 1)] {
            let avoided = for_round(&triggers, index).faults;
            assert_eq!(
                (avoided.tasks.len(), avoided.kinds.len()),
                (tasks, kinds),
                "{index}"
            );
            assert_eq!((avoided.injections.len(), avoided.syncs.len()), (2, 1));
        }
    }
}
