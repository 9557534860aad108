//! The running cluster as faults see it, and the steps on its servers and links that several faults share.
//!
//! Every fault gets a `Context`, and selects its targets from a [`view::View`].

pub(crate) mod catch_up;
pub(crate) mod context;
pub(crate) mod impact;
pub(crate) mod impairments;
pub(crate) mod links;
pub(crate) mod rejoin;
pub(crate) mod restore;
pub(crate) mod servers;
pub(crate) mod snapshots;
pub(crate) mod supervisor;
pub(crate) mod view;
