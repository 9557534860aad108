//! Reduces a long non-linearizable history to a small part that is not linearizable either.

use super::super::entries::NO_DEADLINE;
use super::super::search::{Limits, SearchOutcome};
use super::super::{Linearizable, Object};
use crate::explain::traces::Traces;
use crate::history::Operation;
use crate::model::Model;
use std::collections::BTreeSet;

/// The neighborhood sizes to try, in operations on each side of a suspect.
const RADII: [usize; 3] = [16, 64, 256];
/// Maximum number of operations in a part. Larger parts are not worth explaining.
const MAX_PART: usize = 2_000;
/// Maximum number of operations to consider as the last writer before an operation.
const MAX_LATEST: usize = 400;

impl<M: Model> Linearizable<M> {
    /// Returns the conflicting operations and those that they [depend on](crate::explain::traces), if that subset alone
    /// is not linearizable.
    pub(super) fn required<'a>(
        &self,
        object: &Object<'a>,
        traces: &Traces<'_, 'a>,
        contradiction: &[u32],
        limits: Limits,
    ) -> Option<Object<'a>> {
        let part = Self::part(object, &traces.open(contradiction, MAX_PART)?);
        let found = self.check_object(&part.operations, NO_DEADLINE, limits);
        (found.outcome == SearchOutcome::NotLinearizable).then_some(part)
    }

    /// Returns a small non-linearizable subset of an object's operations around the suspects in `near`, including the
    /// operations that they [depend on](crate::explain::traces). Returns `None` if no small subset is found.
    pub(super) fn neighbourhood<'a>(
        &self,
        object: &Object<'a>,
        traces: &Traces<'_, 'a>,
        near: &[u32],
        limits: Limits,
    ) -> Option<Object<'a>> {
        let all = &object.operations;
        // If the suspects alone depend on thousands of operations, there is no small part.
        traces.open(near, MAX_PART).filter(|_| !near.is_empty())?;
        let counterexample = near.iter().rev();
        let counterexample = counterexample
            .filter_map(|suspect| self.counterexample(all, traces, *suspect, limits))
            .next();
        let around = || {
            RADII.iter().find_map(|radius| {
                let mut members: BTreeSet<u32> = BTreeSet::new();
                for suspect in near {
                    let suspect = *suspect as usize;
                    let end = all.len().min(suspect + radius);
                    members.extend(suspect.saturating_sub(*radius) as u32..end as u32);
                }
                let members: Vec<u32> = members.into_iter().collect();
                let members = traces.open(&members, MAX_PART)?;
                let part = Self::part(object, &members);
                let found = self.check_object(&part.operations, NO_DEADLINE, limits);
                (found.outcome == SearchOutcome::NotLinearizable).then_some(members)
            })
        };
        Some(Self::part(object, &counterexample.or_else(around)?))
    }

    /// Returns the operations that determine which values a single-value object may have held when `operation` took
    /// effect. It omits those that completed before the start of a write that itself completed before `operation`
    /// began. Returns `None` if too many remain.
    pub(super) fn latest<'a>(
        object: &Object<'a>,
        traces: &Traces<'_, 'a>,
        operation: &Operation<'_>,
    ) -> Option<Object<'a>> {
        let replaces = |other: &&Operation<'_>| {
            let footprint = M::footprint(other.op(), other.ret());
            other.is_ok() && footprint.is_some_and(|footprint| footprint.installs.is_some())
        };
        let all = &object.operations;
        let replaced = all.iter().filter(replaces);
        let replaced = replaced.filter(|other| other.completed_at < Some(operation.invoked_at));
        let since = replaced.map(|other| other.invoked_at).max().unwrap_or(0);
        let latest = (0..)
            .zip(all)
            .take_while(|(_, other)| Some(other.invoked_at) < operation.completed_at);
        let latest = latest.filter(|(_, other)| {
            let end = other.succeeded_at();
            other.failure().is_none() && end.is_none_or(|end| end >= since)
        });
        let latest: Vec<u32> = latest.map(|(at, _)| at).take(MAX_LATEST + 1).collect();
        let members = traces.open(&latest, MAX_LATEST)?;
        Some(Self::part(object, &members))
    }
}
