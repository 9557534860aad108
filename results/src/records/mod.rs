//! What is kept, and where: the folders of runs, suites, sweeps and tunings, and the lines that grow in them.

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
