//! Stores, analyzes and reports the results of runs. The crate has three layers, each of which uses only those below
//! it.
//!
//! - [`records`] defines the directories and files. They are written incrementally, so a crash loses nothing that was
//!   already recorded. Apart from a directory that a caller names, only this layer touches the disk, and it reads the
//!   clock only to name a new directory.
//! - [`analysis`] draws conclusions from records. [`measure()`] computes the [`Results`] of one run, which are stored
//!   as `results.json`. [`suite`], [`experiment`] and [`compare`] analyze many runs.
//! - [`report`] presents the conclusions to people and to CI servers: as terminal output, HTML pages and plots.
//!
//! [`migrate`] converts what earlier releases have stored when it is read, and no other module knows those shapes.
//! [`amounts`] formats quantities for all layers. The top-level modules for a subject, such as [`suite`], re-export its
//! items from all three layers.

pub mod amounts;
pub mod analysis;
pub mod migrate;
pub mod records;
pub mod report;

pub use analysis::measure::{Results, measure, overall};
pub use analysis::{measure, metrics, statistics, trials};
pub use checker::history::observed as observe;
pub use records::bucket::BucketUsage;
pub use records::losses::{CrashLoss, PermittedLosses};
pub use records::machine_failure::{MachineFailure, MachineFailureKind};
pub use records::measurement::{Measurement, MissingReason, TargetStatus};
pub use records::recorded::{
    CatchUpProbe, Deviation, LedgerMetrics, Marks, Method, Program, Recorded, Run,
};
pub use records::replication::Replication;
pub use records::run_dir::{Error, RunDir};
pub use records::run_interval::RunInterval;
pub use records::{backups, conclusion, diagnosis, dir_lock, lines, run_dir};
pub use report::{explanation, junit, plots, table, web};

/// Comparisons of two sets of runs.
pub mod compare {
    pub use crate::analysis::compare::*;
    pub use crate::report::compare::document;
}

/// Experiments, which tunings, sweeps and comparisons of stores run.
pub mod experiment {
    pub use crate::analysis::experiment::*;
    pub use crate::records::experiment::*;
    pub use crate::report::experiment::*;
}

/// Explorations: which crash points a store has, and what happened at each.
pub mod explore {
    pub use crate::analysis::explore::*;
    pub use crate::records::explore::*;
    pub use crate::records::known::*;
    pub use crate::records::story::*;
    pub use crate::records::traffic::TrafficTally;
    pub use crate::report::explore::*;
}

/// Suites: lists of tests that run repeatedly, typically every night.
pub mod suite {
    pub use crate::analysis::suite::*;
    pub use crate::records::suite::*;
    pub use crate::report::suite::{Links, annotations, document, junit, overview, plan};
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    /// Returns the modules of this crate, other than `known`, that the sources below a directory use.
    fn others(dir: &Path, known: &[&str]) -> Vec<String> {
        let mut found = Vec::new();
        for entry in std::fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                found.extend(others(&path, known));
                continue;
            }
            let text = std::fs::read_to_string(&path).unwrap();
            let used = text
                .split("crate::")
                .skip(1)
                .filter_map(|rest| rest.split([':', ';']).next());
            let other = used.filter(|module| !known.contains(module));
            found.extend(other.map(|module| format!("{}: {module}", path.display())));
        }
        found
    }

    #[test]
    fn each_layer_uses_only_those_below() {
        let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
        let none: [String; 0] = [];
        assert_eq!(
            others(&src.join("records"), &["records", "amounts", "migrate"]),
            none
        );
        let below = ["records", "amounts", "migrate", "analysis"];
        assert_eq!(others(&src.join("analysis"), &below), none);
        assert_ne!(
            others(&src.join("report"), &below),
            none,
            "the report layer refers to itself"
        );
    }
}
