//! What to inject and when: the kinds of fault, plans, their generation from a seed, and their validation. No I/O.
//!
//! Start with [`plan`]. [`schedule`] generates one, `feasibility` checks it by itself, and [`capability`] checks it against an
//! environment and a store.

pub(crate) mod adapt;
pub(crate) mod capability;
pub(crate) mod deck;
pub(crate) mod definition;
pub(crate) mod feasibility;
pub(crate) mod kind;
pub(crate) mod overlap;
pub(crate) mod plan;
pub(crate) mod schedule;
pub(crate) mod scheduled;
pub(crate) mod targets;
pub(crate) mod when;
