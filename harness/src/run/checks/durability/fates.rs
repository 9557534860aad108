//! Collects the appends and the reads of lists, and derives when each append was seen and when it was missed.

use checker::store::{ObjectType, object_type};
use checker::{Event, Key, Mop, Op, Phase, ProcessId, Ret};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::{HashMap, HashSet};
use std::fmt;
use std::ops::Range;

/// A successful read of a list.
#[derive(Clone, Serialize, Deserialize)]
pub struct Read {
    pub key: Key,
    pub during: Range<u64>,
    pub elements: Vec<i64>,
}

pub(super) struct Append {
    pub key: Key,
    pub value: i64,
    /// From the invocation to the acknowledgement.
    pub during: Range<u64>,
}

/// What clients have observed. Operations without an acknowledgement promise nothing, and are left out.
#[derive(Default)]
pub(super) struct Observations {
    /// In the order of their acknowledgements, like `writes`.
    pub appends: Vec<Append>,
    /// The periods of the writes of every kind.
    pub writes: Vec<Range<u64>>,
    pub reads: Vec<Read>,
    invoked: HashMap<ProcessId, u64>,
}

/// What the reads show about one append.
pub(super) struct Fate<'a> {
    pub append: &'a Append,
    /// The last invocation of a read that has it.
    pub last_seen: Option<u64>,
    /// The first completion of a read that lacks it, although it began after the acknowledgement.
    pub first_missed: Option<u64>,
}

impl Observations {
    pub fn observe(&mut self, event: &Event) {
        if event.phase == Phase::Invoke {
            self.invoked.insert(event.process, event.time);
            return;
        }
        let (Some(invoked), Phase::Ok(result)) =
            (self.invoked.remove(&event.process), &event.phase)
        else {
            return;
        };
        let during = invoked..event.time;
        let mut append = |key: &Key, value: &i64| {
            self.appends.push(Append {
                key: key.clone(),
                value: *value,
                during: during.clone(),
            })
        };
        match (&event.op, result) {
            (Op::Append { key, value }, _) => append(key, value),
            (Op::Txn { ops }, _) if !event.op.is_read_only() => {
                for step in ops.iter() {
                    if let Mop::Append { key, value } = step {
                        append(key, value);
                    }
                }
            }
            (Op::Write { .. } | Op::Cas { .. }, _) => {}
            (Op::List { key }, Ret::List(elements)) if object_type(key) == ObjectType::List => {
                return self.reads.push(Read {
                    key: key.clone(),
                    during,
                    elements: elements.clone(),
                });
            }
            // Other operations may succeed without writing anything.
            _ => return,
        }
        self.writes.push(during);
    }

    /// Returns the fate of each append, according to the reads in the periods that `is_reliable` accepts.
    pub fn fates(&self, is_reliable: impl Fn(&Range<u64>) -> bool) -> Vec<Fate<'_>> {
        let mut fates = Vec::from_iter(self.appends.iter().map(|append| Fate {
            append,
            last_seen: None,
            first_missed: None,
        }));
        let by_key = (0..fates.len()).into_group_map_by(|at| &self.appends[*at].key);
        for Read {
            key,
            during,
            elements,
        } in self.reads.iter().filter(|read| is_reliable(&read.during))
        {
            let elements: HashSet<&i64> = elements.iter().collect();
            for at in by_key.get(key).into_iter().flatten() {
                let fate = &mut fates[*at];
                if elements.contains(&fate.append.value) {
                    fate.last_seen = fate.last_seen.max(Some(during.start));
                } else if fate.append.during.end < during.start {
                    fate.first_missed = Some(fate.first_missed.unwrap_or(u64::MAX).min(during.end));
                }
            }
        }
        fates
    }
}

impl fmt::Display for Append {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the append of {} to list {} (acknowledged at {:.3} s)",
            self.value,
            self.key,
            self.during.end as f64 / 1e9
        )
    }
}
