//! The journals of a run, from which `shakedown heal` undoes what a killed harness has left behind.

pub(crate) mod heal;
pub(crate) mod journal;
pub(crate) mod proc;
