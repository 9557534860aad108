//! A small part of a long history that has no linearization either.

use super::super::entries::NEVER;
use super::super::search::{Answer, Limits};
use super::super::{Linearizable, Object};
use crate::explain::traces::Traces;
use crate::history::Operation;
use crate::model::Model;
use std::collections::BTreeSet;

/// How many operations before and after each place belong to its neighbourhood: one after the other.
const AROUND: [usize; 3] = [16, 64, 256];
/// Larger parts are no help.
const LARGE: usize = 2_000;
/// Operations that may have taken effect last before another one.
const LATEST_MAX: usize = 400;

impl<M: Model> Linearizable<M> {
    /// Operations that contradict one another, with whom they [require](crate::explain::traces), if these alone have
    /// no linearization.
    pub(super) fn required<'a>(
        &self,
        object: &Object<'a>,
        traces: &Traces<'_, 'a>,
        contradiction: &[u32],
        limits: Limits,
    ) -> Option<Object<'a>> {
        let part = Self::part(object, &traces.open(contradiction, LARGE)?);
        let found = self.judge_one(&part.operations, NEVER, limits);
        (found.answer == Answer::NotLinearizable).then_some(part)
    }

    /// A few operations of an object that have no linearization, `near` the reason why it has none; or all around
    /// them, with whom they [require](crate::explain::traces). `None` if more would be needed.
    pub(super) fn neighbourhood<'a>(
        &self,
        object: &Object<'a>,
        traces: &Traces<'_, 'a>,
        near: &[u32],
        limits: Limits,
    ) -> Option<Object<'a>> {
        let all = &object.operations;
        // Where these few require thousands, there is no small part.
        traces.open(near, LARGE).filter(|_| !near.is_empty())?;
        let few = near.iter().rev();
        let few = few
            .filter_map(|place| self.few(all, traces, *place, limits))
            .next();
        let around = || {
            AROUND.iter().find_map(|reach| {
                let mut members: BTreeSet<u32> = BTreeSet::new();
                for place in near {
                    let place = *place as usize;
                    let end = all.len().min(place + reach);
                    members.extend(place.saturating_sub(*reach) as u32..end as u32);
                }
                let members: Vec<u32> = members.into_iter().collect();
                let members = traces.open(&members, LARGE)?;
                let part = Self::part(object, &members);
                let found = self.judge_one(&part.operations, NEVER, limits);
                (found.answer == Answer::NotLinearizable).then_some(members)
            })
        };
        Some(Self::part(object, &few.or_else(around)?))
    }

    /// The operations of an object that holds one value that tell all that it may have held when `operation` took
    /// effect: whoever is left out had ended before a value was written that was there for certain before
    /// `operation` began. `None` if they are many.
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
        let latest: Vec<u32> = latest.map(|(at, _)| at).take(LATEST_MAX + 1).collect();
        let members = traces.open(&latest, LATEST_MAX)?;
        Some(Self::part(object, &members))
    }
}
