//! Detects conflicts between the intervals during which unique values must have been held (Gibbons and Korach 1997).
//!
//! A value with a single installer is held during one contiguous interval. Let *f* be the earliest deadline and *s* the
//! latest call of the entries that install or observe it. If f is before s, the value was held from f to s, which is
//! its *forward zone*. Otherwise its interval intersects the time from s to f, its *backward zone*, because it can
//! neither end before s nor begin after f. There is no linearization
//!
//! - if two forward zones overlap, since the object would hold two values at once; or
//! - if a backward zone lies inside a forward zone, since no time is left for its value.
//!
//! With only reads and writes, these are the only possible violations. A CAS can cause others, which the search finds.
//! This test needs only a sort, whereas the search would try every order of the operations concurrent with the
//! conflict.

use super::entries::{Entry, NO_DEADLINE, Values};

/// The bounds of a zone, as positions in the history. Those of the initial value start out negative.
#[derive(Clone, Copy, Debug)]
struct Zone {
    earliest_deadline: i64,
    latest_call: i64,
    /// The entry with the latest call.
    latest: u32,
}

/// Returns the last entries of two conflicting zones, if there are any. `unique` marks the values with a single
/// installer, and the initial value if it has none.
pub fn contradiction(entries: &[Entry<'_>], values: &Values, unique: &[bool]) -> Option<Vec<u32>> {
    // A conflict needs at least two unique values.
    unique.iter().filter(|unique| **unique).nth(1)?;
    let mut zones: Vec<Option<Zone>> = vec![None; unique.len()];
    if unique[values.initial as usize] {
        zones[values.initial as usize] = Some(Zone {
            earliest_deadline: -1,
            latest_call: -2,
            latest: 0,
        });
    }
    let certain = (0..).zip(entries);
    for (at, entry) in certain.filter(|(_, entry)| entry.deadline != NO_DEADLINE) {
        let effect = values.effects[entry.class as usize];
        let touched = [effect.observes, effect.installs];
        for value in touched
            .into_iter()
            .flatten()
            .filter(|value| unique[*value as usize])
        {
            let (deadline, call) = (i64::from(entry.deadline), i64::from(entry.call));
            let zone = zones[value as usize].get_or_insert(Zone {
                earliest_deadline: deadline,
                latest_call: call,
                latest: at,
            });
            zone.earliest_deadline = zone.earliest_deadline.min(deadline);
            if call > zone.latest_call {
                (zone.latest_call, zone.latest) = (call, at);
            }
        }
    }
    let (mut forward, backward): (Vec<Zone>, Vec<Zone>) = zones
        .into_iter()
        .flatten()
        .partition(|zone| zone.earliest_deadline < zone.latest_call);
    forward.sort_by_key(|zone| zone.earliest_deadline);
    let mut pairs = forward.windows(2);
    if let Some([first, second]) =
        pairs.find(|pair| pair[1].earliest_deadline < pair[0].latest_call)
    {
        return Some(vec![first.latest, second.latest]);
    }
    backward.iter().find_map(|zone| {
        // Forward zones do not overlap, so only the last one that starts before this zone can contain it.
        let before = forward.partition_point(|other| other.earliest_deadline < zone.latest_call);
        let enclosing = before.checked_sub(1).map(|last| forward[last])?;
        let within = zone.earliest_deadline < enclosing.latest_call;
        within.then(|| vec![zone.latest, enclosing.latest])
    })
}
