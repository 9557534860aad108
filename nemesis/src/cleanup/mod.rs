//! The journals of a run, from which `shakedown heal` undoes what a killed harness has left behind.

pub mod heal;
pub mod journal;
pub(crate) mod proc;
