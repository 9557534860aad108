//! Decides what a round leaves out, so that its time goes to the rest of the store.
//!
//! A missing sync is supplied by the disk, and an injection is not made. Both are so specific that the reproducer tests them
//! enough. A task, a scenario or all power losses may hide other bugs, so each such trigger returns for one round in turn.

use super::{Present, kinds_like};
use nemesis::Kind;
use nemesis::internal::Avoided;
use results::explore::Trigger;
use testbed::disk::Point;

/// One round in this many leaves one broad trigger in.
const EXPOSURE_PERIOD: usize = 8;

fn triggers<'a>(present: &'a [Present<'a>]) -> impl Iterator<Item = Trigger<'a>> {
    (present.iter().flat_map(|each| &each.causes)).map(|cause| cause.trigger())
}

/// Returns the points after which the disks sync for the store.
pub(in super::super) fn syncs(present: &[Present<'_>]) -> Vec<Point> {
    let points = triggers(present).filter_map(|trigger| match trigger {
        Trigger::MissingSync(point) => point.parse().ok(),
        _ => None,
    });
    points.collect()
}

/// Returns what the round with this index leaves out, and the kinds of traffic among that.
pub(in super::super) fn for_round(present: &[Present<'_>], index: usize) -> (Avoided, Vec<String>) {
    let (mut avoided, mut traffic, mut broad) = (Avoided::default(), Vec::new(), Vec::new());
    avoided.syncs = syncs(present);
    for trigger in triggers(present) {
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
    for trigger in broad {
        match trigger {
            Trigger::PowerLoss => avoided.kinds.push(Kind::PowerLoss),
            Trigger::Traffic(names) => traffic.extend_from_slice(names),
            Trigger::Task(name) => avoided.tasks.push(name.to_owned()),
            Trigger::Situation(name) => avoided.situations.push(name.to_owned()),
            Trigger::Scenario(name) => avoided.scenarios.push(name.to_owned()),
            Trigger::MissingSync(_) | Trigger::Injection(_) | Trigger::Load => {}
        }
    }
    (avoided, traffic)
}

#[cfg(test)]
mod tests {
    use super::*;
    use results::explore::{Cause, KnownFinding};
    use serde_json::json;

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
        let present = [Present {
            known: &KnownFinding::default(),
            causes: causes.iter().collect(),
        }];
        for (index, tasks, kinds) in [(0, 1, 1), (6, 1, 1), (7, 0, 1), (15, 1, 0), (23, 0, 1)] {
            let (avoided, _) = for_round(&present, index);
            assert_eq!(
                (avoided.tasks.len(), avoided.kinds.len()),
                (tasks, kinds),
                "{index}"
            );
            assert_eq!((avoided.injections.len(), avoided.syncs.len()), (2, 1));
        }
    }
}
