//! What to inject and when: the kinds of fault, plans, their generation from a seed, and their validation. No I/O.
//!
//! Start with [`plan`]. [`schedule`] generates one, `feasibility` checks it by itself, and [`capability`] checks it against an
//! environment and a store.

pub(crate) mod adapt;
pub mod capability;
pub mod deck;
pub mod definition;
pub(crate) mod details;
pub(crate) mod feasibility;
pub(crate) mod kind;
pub(crate) mod overlap;
pub mod plan;
pub mod schedule;
pub(crate) mod scheduled;
pub mod targets;
pub(crate) mod when;
