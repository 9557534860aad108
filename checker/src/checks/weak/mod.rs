//! Checkers for consistency models that are weaker than linearizability.
//!
//! | name | guarantee | checker |
//! |---|---|---|
//! | `sequential:MODEL` | the operations on an object have a total order that respects process order, but not necessarily real time | [`Sequential`] |
//! | `bounded-staleness=DURATION:MODEL` | writes are linearizable, and a read may be stale by up to `DURATION` | [`BoundedStaleness`] |
//! | `session` | the four session guarantees: read your writes, monotonic reads, monotonic writes, writes follow reads | [`Session`] |
//!
//! All three check each object separately, so guarantees that span objects are not checked. If `:MODEL` is omitted, it
//! defaults to `cas-register`.

mod bounded_staleness;
mod sequential;
mod session;

pub use bounded_staleness::BoundedStaleness;
pub use sequential::Sequential;
pub use session::{Guarantee, Session};

use crate::Op;
use crate::model::{self, Model};
use crate::registry::{Create, Definition, ReadShape, Reads};
use crate::verdict::Checker;
use std::time::Duration;
use text::units::duration;

pub(super) static BOUNDED_STALENESS: Definition = Definition {
    name: "bounded-staleness",
    help: "linearizable, except that reads may be stale by up to bounded-staleness=DURATION (default 1s); \
        append :MODEL for a model other than cas-register",
    property: "Reads may be old, but no older than the bound.",
    reads: Reads::OfInnerModel,
    confirm: None,
    create: Create::Parse(by_name),
};

pub(super) static SEQUENTIAL: Definition = Definition {
    name: "sequential",
    help: "sequential consistency of each object; append :MODEL for a model other than cas-register",
    property: "There is a total order of all operations that preserves each client's order.",
    reads: Reads::OfInnerModel,
    confirm: None,
    create: Create::Parse(by_name),
};

pub(super) static SESSION: Definition = Definition {
    name: "session",
    help: "read your writes, monotonic reads, monotonic writes and writes follow reads, on registers with \
        unique values; session=A,B selects some of them",
    property: "Each client sees its own writes, and its reads are monotonic.",
    reads: Reads::Returning(ReadShape::Single),
    confirm: None,
    create: Create::Parse(by_name),
};

/// The default staleness bound.
const DEFAULT_BOUND: Duration = Duration::from_secs(1);

/// Returns the checker for a name with optional arguments, or `None` if the name is not valid.
pub fn by_name(name: &str) -> Option<Box<dyn Checker>> {
    let (head, model_name) = match name.split_once(':') {
        Some((head, model_name)) => (head, model_name),
        None => (name, "cas-register"),
    };
    let (model_name, model_argument) = match model_name.split_once('=') {
        Some((model_name, argument)) => (model_name, Some(argument)),
        None => (model_name, None),
    };
    let (head, argument) = match head.split_once('=') {
        Some((head, argument)) => (head, Some(argument)),
        None => (head, None),
    };
    match argument {
        None if head == SEQUENTIAL.name => {
            model::visit_by_name(model_name, model_argument, MakeSequential)
        }
        _ if head == BOUNDED_STALENESS.name => {
            let bound = argument.map_or(Some(DEFAULT_BOUND), duration)?;
            model::visit_by_name(model_name, model_argument, MakeBoundedStaleness(bound))
        }
        _ if head == SESSION.name && !name.contains(':') => {
            let guarantees = match argument {
                None => Guarantee::ALL.to_vec(),
                Some(names) => {
                    let guarantees = names.split(',').map(|name| name.parse().ok());
                    guarantees.collect::<Option<_>>()?
                }
            };
            Some(Box::new(Session::with_guarantees(guarantees)))
        }
        _ => None,
    }
}

struct MakeSequential;

impl model::Visitor for MakeSequential {
    type Output = Box<dyn Checker>;

    fn visit<M: Model + 'static>(self, initial: M, owns: fn(&Op) -> bool) -> Box<dyn Checker> {
        Box::new(Sequential::new(initial, owns))
    }
}

struct MakeBoundedStaleness(Duration);

impl model::Visitor for MakeBoundedStaleness {
    type Output = Box<dyn Checker>;

    fn visit<M: Model + 'static>(self, initial: M, owns: fn(&Op) -> bool) -> Box<dyn Checker> {
        Box::new(BoundedStaleness::new(self.0, initial, owns))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn weaker_models_are_found_by_name() {
        for name in [
            "sequential",
            "sequential:key-value",
            "sequential:semaphore=2",
            "bounded-staleness",
            "bounded-staleness=500ms",
            "bounded-staleness=5s:set",
            "session",
            "session=monotonic-reads",
            "session=read-your-writes,monotonic-writes",
        ] {
            assert!(by_name(name).is_some(), "{name}");
        }
        for name in [
            "sequential:bank",
            "sequential=3",
            "bounded-staleness=5",
            "bounded-staleness=s",
            "bounded-staleness=-1s",
            "session=monotonic",
            "session:register",
            "causal",
        ] {
            assert!(by_name(name).is_none(), "{name}");
        }
    }

    #[test]
    fn durations_have_a_unit() {
        assert_eq!(duration("500ms"), Some(Duration::from_millis(500)));
        assert_eq!(duration("2m"), Some(Duration::from_secs(120)));
        assert_eq!(duration("99999999999999h"), None);
        assert_eq!(duration(""), None);
    }
}
