//! Determines which version each operation read or wrote.

use crate::Value;
use crate::history::Operation;
use crate::model::{Footprint, Model};
use std::collections::HashMap;

/// Whether an operation wrote or read a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessKind {
    Write = 0,
    Read = 1,
}

#[derive(Clone, Copy, Debug)]
pub struct Access {
    /// Index among the given operations.
    pub at: usize,
    pub kind: AccessKind,
    pub version: u32,
    /// For the write of a CAS, the version that it observed, if known.
    pub found: Option<u32>,
}

#[derive(Debug)]
pub struct Accesses {
    /// Sorted by invocation.
    pub accesses: Vec<Access>,
    /// The initial value, followed by all values that were written exactly once.
    pub versions: Vec<Value>,
    pub reads: u64,
    pub ambiguous_reads: u64,
    /// The first operation that observed a value that was never written.
    pub garbage_read: Option<(usize, Value)>,
}

/// How all operations together use a value.
#[derive(Clone, Copy, Default)]
struct Uses {
    writers: u32,
    /// Whether a successful operation observed the value.
    is_seen: bool,
    /// The version id, if the value was written exactly once.
    version: Option<u32>,
}

pub fn accesses<M: Model>(initial: &Value, operations: &[Operation<'_>]) -> Accesses {
    let footprints: Vec<Option<Footprint>> = operations
        .iter()
        .map(|operation| match operation.failure() {
            Some(_) => None,
            None => M::footprint(operation.op(), operation.ret()),
        })
        .collect();
    from_footprints(initial, operations, &footprints)
}

fn from_footprints(
    initial: &Value,
    operations: &[Operation<'_>],
    footprints: &[Option<Footprint>],
) -> Accesses {
    let mut uses: HashMap<&Value, Uses> = HashMap::new();
    uses.entry(initial).or_default().writers = 1;
    for (operation, footprint) in operations.iter().zip(footprints) {
        let Some(footprint) = footprint else { continue };
        if let Some(value) = &footprint.installs {
            uses.entry(value).or_default().writers += 1;
        }
        if let (Some(value), true) = (&footprint.observes, operation.is_ok()) {
            uses.entry(value).or_default().is_seen = true;
        }
    }
    let mut found = Accesses {
        accesses: Vec::with_capacity(operations.len()),
        versions: vec![initial.clone()],
        reads: 0,
        ambiguous_reads: 0,
        garbage_read: None,
    };
    let installed = footprints.iter().flatten();
    let installed = installed.filter_map(|footprint| footprint.installs.as_ref());
    for value in std::iter::once(initial).chain(installed) {
        if let Some(uses) = uses.get_mut(value).filter(|uses| uses.writers == 1) {
            // The initial value is already in the list, as version 0.
            uses.version = Some(if value == initial {
                0
            } else {
                found.versions.push(value.clone());
                found.versions.len() as u32 - 1
            });
        }
    }
    for (at, (operation, footprint)) in operations.iter().zip(footprints).enumerate() {
        let Some(footprint) = footprint else { continue };
        let uses_of = |value: &Option<Value>| value.as_ref().and_then(|value| uses.get(value));
        let (observed, installed) = (uses_of(&footprint.observes), uses_of(&footprint.installs));
        let was_seen = installed.is_some_and(|uses| uses.is_seen && uses.version.is_some());
        if !operation.is_ok() && !was_seen {
            continue;
        }
        if let Some(uses) = observed {
            found.reads += 1;
            found.ambiguous_reads += u64::from(uses.writers > 1);
            if uses.writers == 0 && found.garbage_read.is_none() {
                found.garbage_read = footprint.observes.clone().map(|value| (at, value));
            }
        }
        let read = observed.and_then(|uses| uses.version);
        let mut access = |kind: AccessKind, version: Option<u32>, found_version: Option<u32>| {
            if let Some(version) = version {
                found.accesses.push(Access {
                    at,
                    kind,
                    version,
                    found: found_version,
                });
            }
        };
        access(AccessKind::Read, read, None);
        access(
            AccessKind::Write,
            installed.and_then(|uses| uses.version),
            read,
        );
    }
    found
}
