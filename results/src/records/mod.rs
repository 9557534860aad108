//! The on-disk records: the directories of runs, suites, sweeps, tunings and explorations, and the files in them.

pub mod backups;
pub mod campaign;
pub mod diagnosis;
pub mod explore;
pub mod folder;
pub mod hold;
pub mod lines;
pub mod reading;
pub mod recorded;
pub mod stretch;
pub mod suite;
pub mod sweep;
pub mod tune;
