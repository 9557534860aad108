//! Values that were seen though they had certainly been overwritten.
//!
//! Values that are written again and again tell no search which write a read saw; but whichever it was, it can't
//! have been one that had ended before another write began that had ended before the read began. So a read of v
//! contradicts all if every write of v is such a one. This holds for any history and takes two passes, where a search
//! that meets such a read tries all orders of what was going on before it.

use super::entries::{Effect, Entry, NEVER, Values};

/// An entry that observes a value which had certainly been overwritten, and the one that had overwritten it, if
/// there are any. Entries are in the order of their calls.
pub fn contradiction(entries: &[Entry<'_>], values: &Values) -> Option<Vec<u32>> {
    let effect = |entry: &Entry<'_>| values.effects[entry.class as usize];
    // By entry: the latest called of the writes that had ended since the call before its own.
    let mut ended = vec![None; entries.len()];
    // By value: the latest deadline of the installers that were called so far, and the next one to be called.
    let mut installers = vec![(None, NEVER); values.count as usize];
    let mut next_call = vec![NEVER; entries.len()];
    for (at, entry) in entries.iter().enumerate().rev() {
        if let Some(value) = effect(entry).installs {
            next_call[at] = std::mem::replace(&mut installers[value as usize].1, entry.call);
        }
    }
    let mut last_ended = None;
    for (at, entry) in (0..).zip(entries) {
        last_ended = last_ended.max(ended[at as usize]);
        let Effect { observes, installs } = effect(entry);
        if let (Some(value), Some(by)) = (observes, last_ended) {
            let (deadline, next) = installers[value as usize];
            let may_be_there = next < entry.deadline || deadline >= Some(entries[by as usize].call);
            if entry.deadline != NEVER && !may_be_there {
                return Some(vec![by, at]);
            }
        }
        if let Some(value) = installs {
            let known = &mut installers[value as usize];
            *known = (known.0.max(Some(entry.deadline)), next_call[at as usize]);
            // Positions of calls are mostly distinct, so the first one after the deadline is near.
            let later = &entries[at as usize..];
            let near = later.len().min((entry.deadline - entry.call) as usize + 1);
            let open = later[..near].partition_point(|other| other.call <= entry.deadline);
            if let Some(after) = later[open..]
                .iter()
                .position(|other| other.call > entry.deadline)
            {
                ended[at as usize + open + after] = Some(at);
            }
        }
    }
    None
}
