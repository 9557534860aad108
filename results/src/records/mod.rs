//! The on-disk records: the directories of runs, suites, experiments and explorations, and the files in them.

pub mod backups;
pub(crate) mod bucket;
pub mod conclusion;
pub mod diagnosis;
pub mod dir_lock;
pub(crate) mod experiment;
pub mod explore;
pub(crate) mod format;
pub(crate) mod known;
pub mod lines;
pub(crate) mod losses;
pub(crate) mod machine_failure;
pub(crate) mod measurement;
pub mod reading;
pub mod recorded;
pub(crate) mod replication;
pub mod run_dir;
pub mod run_interval;
pub mod series;
pub mod story;
pub mod suite;

pub(crate) mod traffic;
