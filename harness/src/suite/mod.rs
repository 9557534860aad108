//! Test suites: which tests run, with which seeds and in which order, and how the results are published. One execution
//! of a suite is a *suite run*, which the public API and the stored files call a "night".
//!
//! - [`spec`] defines a suite, and [`choice`] decides what runs next.
//! - [`runner`] executes the runs, records each one as it finishes, and resumes an interrupted suite run.
//! - [`shrinking`] shrinks violations, and `exploring` runs explorations.
//! - [`publish`] writes the reports, [`github`] reports to GitHub Actions, and `export` makes an artifact.
//! - `signature` recognizes a known bug among other findings, and [`board`] counts how often known bugs were found.

mod attempts;
mod batch;
pub mod board;
pub mod choice;
pub(crate) mod exploring;
pub(crate) mod export;
pub(crate) mod file;
pub mod github;
mod publish;
mod releases;
pub mod runner;
mod shrinking;
mod signature;
pub mod spec;

pub use publish::{Copies, conclude, latest_suite_runs, refresh_after_removal, write_reports};
pub(crate) use publish::{deliver, latest_findings, rewrite};
pub(crate) use spec::{TestCase, TestSuite};

use crate::exit::{At as _, Result};
use results::suite::store::{self, SuiteDir};
use std::path::Path;
use text::shell;

/// Opens and locks the directory of a suite.
pub fn open(runs: &Path, suite: &str) -> Result<SuiteDir> {
    let path = SuiteDir::path_of(runs, suite);
    let names = testbed::owned::names(&path).usage_at(&path)?;
    if let Some(name) = names.first()
        && !names.contains(store::HISTORY)
        && !names.contains(store::CORPUS)
        && store::suite_runs(&path)?.is_empty()
    {
        let why = format!(
            "the suite's results would go here, but this directory contains `{name}`; name another one with --runs"
        );
        return Err(why).usage_at(&path);
    }
    let suite_dir = SuiteDir::open(runs, suite)?;
    suite_dir
        .ok_or("another shakedown process is running this suite")
        .usage_at(&path)
}

/// Returns the given command line with `--resume` appended.
pub fn resume_command(argv: impl Iterator<Item = String>) -> String {
    let argv = crate::spec::secrets::redact_arguments(argv).into_iter();
    let original_args = argv.skip(1).filter(|word| word != "--resume");
    let args = ["shakedown".to_owned()].into_iter().chain(original_args);
    let args: Vec<String> = args.chain(["--resume".to_owned()]).collect();
    shell::command(args.iter().map(String::as_str))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_resume_command_preserves_the_original_arguments() {
        let argv = ["/opt/x/shakedown", "suite", "my suite.yaml", "--set", "a=b"];
        let command = resume_command(argv.into_iter().map(String::from));
        assert_eq!(
            command,
            "shakedown suite 'my suite.yaml' --set a=b --resume"
        );
        let again = shell::arguments(&command).unwrap();
        assert_eq!(again[2], "my suite.yaml");
        assert_eq!(resume_command(again.into_iter()), command);
    }
}
