//! What is kept of runs, what it comes to, and how that is said: three floors, each of which uses only those below it.
//!
//! - [`records`] is the lowest: folders and files, written step by step so that a crash loses nothing recorded before it.
//!   Only here (and for the folder that a caller names) the disk is touched, and only the name of a new folder needs a clock.
//! - [`analysis`] turns records into conclusions: [`measure()`] makes [`Results`] of a run, which is `results.json`;
//!   [`suite`], [`sweep`], [`tune`] and [`compare`] conclude from many.
//! - [`report`] says these to people and to build servers: in the terminal, as pages, as pictures.
//!
//! [`amounts`] has the words for figures, on all floors. What belongs to one subject, such as a suite, can be had from one
//! module here, whatever its floor.

pub mod amounts;
pub mod analysis;
pub mod records;
pub mod report;

pub use analysis::measure::{Results, measure, overall};
pub use analysis::{measure, metrics, statistics, trials};
pub use checker::history::observed as observe;
pub use records::folder::{Error, Folder};
pub use records::recorded::{LedgerFigures, Marks, Method, Program, Recorded, Run};
pub use records::stretch::Stretch;
pub use records::{backups, diagnosis, folder, hold, lines};
pub use report::{explanation, junit, plots, table, web};

/// Runs held against each other.
pub mod compare {
    pub use crate::analysis::compare::*;
    pub use crate::report::compare::{document, page, text};
}

/// Explorations: which crash points a store has, and what happened at each.
pub mod explore {
    pub use crate::analysis::explore::*;
    pub use crate::records::explore::*;
    pub use crate::report::explore::*;
}

/// Suites: tests that run night after night.
pub mod suite {
    pub use crate::analysis::suite::*;
    pub use crate::records::suite::*;
    pub use crate::report::suite::{
        Links, annotations, document, junit, markdown, nights, page, table,
    };
}

/// Sweeps: the same runs over a grid of settings and faults.
pub mod sweep {
    pub use crate::analysis::sweep::*;
    pub use crate::records::sweep::*;
    pub use crate::report::sweep::{document, markdown, page, text};
}

/// Tuning: which checkpoint interval meets a recovery time at the least cost.
pub mod tune {
    pub use crate::analysis::tune::*;
    pub use crate::records::tune::*;
    pub use crate::report::tune::{document, page, sentence, text};
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    /// What the sources below a folder use of this crate besides these modules.
    fn others(folder: &Path, known: &[&str]) -> Vec<String> {
        let mut found = Vec::new();
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                found.extend(others(&path, known));
                continue;
            }
            let text = std::fs::read_to_string(&path).unwrap();
            let used = text
                .split("crate::")
                .skip(1)
                .filter_map(|rest| rest.split(':').next());
            let other = used.filter(|module| !known.contains(module));
            found.extend(other.map(|module| format!("{}: {module}", path.display())));
        }
        found
    }

    #[test]
    fn each_floor_uses_only_those_below() {
        let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
        let none: [String; 0] = [];
        assert_eq!(others(&src.join("records"), &["records", "amounts"]), none);
        let below = ["records", "amounts", "analysis"];
        assert_eq!(others(&src.join("analysis"), &below), none);
        assert_ne!(
            others(&src.join("report"), &below),
            none,
            "the top uses itself"
        );
    }
}
