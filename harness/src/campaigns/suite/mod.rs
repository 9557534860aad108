//! Many tests in a night: which, with which seeds, in which order, and what came of them.
//!
//! [`spec`] has the suite as its file says it. [`choice`] decides what runs next, and is pure.
//! [`runner`] runs it, keeps a line of each run as it ends, and goes on where a night was cut short.
//! [`health`] watches the machine meanwhile, [`shrinking`] makes violations small, [`publish`] writes the pages.
//! [`github`] tells a build on GitHub what was found. [`board`] counts how often known bugs were found.
//! `exploring` runs the tests that are explorations.

pub mod board;
pub mod choice;
mod exploring;
mod file;
pub mod github;
mod health;
pub mod matrix;
mod publish;
mod releases;
pub mod runner;
mod shrinking;
pub mod spec;

pub use publish::{Copies, conclude, latest_nights, show, show_nights, tell_removed};
pub use spec::{Suite, Test};

use crate::exit::{At as _, Result};
use results::suite::store::SuiteFolder;
use std::path::Path;
use text::shell;

/// The folder of a suite, in which one program works at a time.
pub fn open(runs: &Path, suite: &str) -> Result<SuiteFolder> {
    let place = SuiteFolder::open(runs, suite)?;
    place
        .ok_or("another shakedown works on this suite")
        .usage_at(&SuiteFolder::path_of(runs, suite))
}

/// The command that was given, as one that goes on.
pub fn resume_command(argv: impl Iterator<Item = String>) -> String {
    let given = argv.skip(1).filter(|word| word != "--resume");
    let words = ["shakedown".to_owned()].into_iter().chain(given);
    let words: Vec<String> = words.chain(["--resume".to_owned()]).collect();
    shell::command(words.iter().map(String::as_str))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_that_goes_on_is_the_one_that_was_given() {
        let argv = ["/opt/x/shakedown", "suite", "my suite.yaml", "--set", "a=b"];
        let command = resume_command(argv.into_iter().map(String::from));
        assert_eq!(
            command,
            "shakedown suite 'my suite.yaml' --set a=b --resume"
        );
        let again = shell::split(&command).unwrap();
        assert_eq!(again[2], "my suite.yaml");
        assert_eq!(resume_command(again.into_iter()), command);
    }
}
