//! A [`PlannedFault`] in place of a [`ScheduledFault`]. Released code has no other place for the newer fields than
//! [`Details::unknown`], so the conversions keep them there.

use crate::lag::FillerAmount;
use crate::planning::scheduled::written::WrittenDetails;
use crate::{Details, FileTrigger, Nemesis, PlannedFault, Result, ScheduledFault, Target};
use serde::de::DeserializeOwned;
use serde_json::json;
use std::fmt;
use systems::System;

const WHEN_FILE: &str = "when.file";
const WHEN_ON: &str = "when.on";
const WHEN_SKIP: &str = "when.skip";
const FILLER: &str = "filler";
const RESPONSE: &str = "response";

/// Removes a field from the map. A value of the wrong type stays, so that the plan is refused.
fn take<T: DeserializeOwned>(details: &mut Details, key: &str) -> Option<T> {
    let value = T::deserialize(details.unknown.get(key)?).ok()?;
    details.unknown.remove(key);
    Some(value)
}

fn take_fields(details: &mut Details) -> (FileTrigger, Option<FillerAmount>) {
    let trigger = details.when.is_some().then(|| FileTrigger {
        response: take(details, RESPONSE),
        file: take(details, WHEN_FILE),
        on: take(details, WHEN_ON),
        skip: take(details, WHEN_SKIP),
    });
    (trigger.unwrap_or_default(), take(details, FILLER))
}

fn insert_fields(details: &mut Details, trigger: FileTrigger, filler: Option<FillerAmount>) {
    let fields = [
        (WHEN_FILE, json!(trigger.file)),
        (WHEN_ON, json!(trigger.on)),
        (WHEN_SKIP, json!(trigger.skip)),
        (FILLER, json!(filler)),
        (RESPONSE, json!(trigger.response)),
    ];
    let present = fields.into_iter().filter(|(_, value)| !value.is_null());
    details
        .unknown
        .extend(present.map(|(key, value)| (key.to_owned(), value)));
}

impl From<PlannedFault> for ScheduledFault {
    fn from(mut fault: PlannedFault) -> Self {
        let (trigger, filler) = take_fields(&mut fault.details);
        Self {
            fault,
            trigger,
            filler,
            failover_within_ms: None,
        }
    }
}

impl From<ScheduledFault> for PlannedFault {
    fn from(
        ScheduledFault {
            mut fault,
            trigger,
            filler,
            ..
        }: ScheduledFault,
    ) -> Self {
        insert_fields(&mut fault.details, trigger, filler);
        fault
    }
}

impl From<Details> for WrittenDetails {
    fn from(mut details: Details) -> Self {
        let (trigger, filler) = take_fields(&mut details);
        Self::new(details, trigger, filler)
    }
}

impl From<WrittenDetails> for Details {
    fn from(written: WrittenDetails) -> Self {
        let (mut details, trigger, filler) = written.split();
        insert_fields(&mut details, trigger, filler);
        details
    }
}

/// Converts faults in either direction.
pub(super) fn convert<A: Clone, B: From<A>>(faults: &[A]) -> Vec<B> {
    faults.iter().cloned().map(B::from).collect()
}

impl fmt::Display for Details {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        WrittenDetails::from(self.clone()).fmt(f)
    }
}

impl Details {
    #[deprecated(note = "use `ScheduledFault::trigger`")]
    pub fn when_file(&self) -> Option<&str> {
        self.when.as_ref()?;
        self.unknown.get(WHEN_FILE)?.as_str()
    }

    #[deprecated(note = "use `ScheduledFault::trigger`")]
    pub fn when_skip(&self) -> Option<u64> {
        take_fields(&mut self.clone()).0.skip
    }
}

impl PlannedFault {
    /// Returns the same fault without a crash point, or `None` if it acts on the operation at that point.
    #[deprecated(note = "use `Scenario::without_points`")]
    pub fn without_crash_point(&self) -> Option<Self> {
        let mut scheduled = ScheduledFault::from(self.clone());
        if scheduled.trigger.file.is_none() {
            return Some(self.clone());
        }
        if scheduled.target == Target::Matched {
            scheduled.target = scheduled.trigger.on.take().unwrap_or(Target::One);
        }
        scheduled.details.when = None;
        scheduled.details.unknown.clear();
        (!scheduled.hits_operation()).then_some(scheduled.fault)
    }
}

/// Creates the nemesis for a planned fault.
pub fn create(fault: &PlannedFault) -> Box<dyn Nemesis> {
    crate::create_nemesis(&fault.clone().into())
}

/// Calls [`check_faults`](crate::check_faults).
pub fn check_schedule(faults: &[PlannedFault], system: &dyn System) -> Result<()> {
    crate::check_faults(&convert(faults), system)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[allow(deprecated)]
    fn a_released_fault_keeps_the_newer_fields_and_its_successor_has_them_typed() {
        let written = json!({
            "number": 1, "kind": "kill", "target": "matched", "start_ms": 0, "duration_ms": 1, "pause_ms": 0,
            "when": {"file": "after sync wal/*", "on": "follower", "skip": 2}, "filler": {"writes": 5, "bytes": 16},
        });
        let released: PlannedFault = serde_json::from_value(written.clone()).unwrap();
        assert_eq!(released.details.when_file(), Some("after sync wal/*"));
        assert_eq!(released.details.when_skip(), Some(2));
        assert_eq!(json!(released), written);
        assert_eq!(json!(released.details)["when"], written["when"]);
        assert_eq!(
            released.without_crash_point().unwrap().target,
            Target::Follower
        );

        let current = ScheduledFault::from(released.clone());
        assert_eq!(current, serde_json::from_value(written).unwrap());
        assert!(current.details.unknown.is_empty() && current.filler.is_some());
        assert_eq!(current.trigger.on, Some(Target::Follower));
        assert_eq!(PlannedFault::from(current), released);
    }
}
