//! Repeats a test that missed its known bug (`--attempts`).
//!
//! A bug that depends on timing appears only in some runs. The last attempt is the result of the test. The earlier ones
//! go to a file of their own, so that they do not fail the suite but still count in the table of known bugs.

use super::spec::TestCase;
use crate::exit::Result;
use results::lines::{Lines, read_lines};
use results::suite::store::SuiteRunDir;
use results::suite::{Blame, Run, RunOutcome};

/// Name of the file in a suite run's directory that lists the attempts that were repeated.
const MISSES: &str = "misses.jsonl";

/// Returns whether a run neither found the violation that its test expects, nor any other.
pub(super) fn is_miss(test: &TestCase, run: &Run) -> bool {
    let found_nothing = match run.ended {
        RunOutcome::Unknown => !run.needs_retry(),
        RunOutcome::Invalid => run.blame == Some(Blame::Test),
        RunOutcome::Valid | RunOutcome::Broken => false,
    };
    test.finds.is_some() && found_nothing
}

pub(super) fn record_miss(suite_run: &SuiteRunDir, run: &Run) -> Result<()> {
    Ok(Lines::open(suite_run.path().join(MISSES))?.append(run)?)
}

pub(super) fn misses(suite_run: &SuiteRunDir) -> Result<Vec<Run>> {
    Ok(read_lines(&suite_run.path().join(MISSES))?.items)
}
