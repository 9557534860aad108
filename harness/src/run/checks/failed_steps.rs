//! The check `steps`: a run in which a step of the system's description has failed is unknown, because the store was not
//! operated as its manual prescribes.

use crate::exit::Result;
use checker::{UnknownReason, Verdict};
use itertools::Itertools;
use results::RunDir;
use results::lines::{Lines, read_lines};
use serde::{Deserialize, Serialize};

/// The name of the check. It is reported only if a step has failed.
pub const CHECK: &str = "steps";
const FILE: &str = "failed-steps.jsonl";

#[derive(Serialize, Deserialize)]
struct FailedStep {
    error: String,
}

pub fn save(directory: &RunDir, errors: impl IntoIterator<Item = String>) -> Result<()> {
    for error in errors {
        Lines::open(directory.path().join(FILE))?.append(&FailedStep { error })?;
    }
    Ok(())
}

pub fn check(directory: &RunDir) -> Option<Verdict> {
    let path = directory.path().join(FILE);
    path.exists()
        .then(|| match read_lines::<FailedStep>(&path) {
            Ok(steps) => Verdict::unknown(
                UnknownReason::Other,
                steps.items.iter().map(|step| &step.error).join("; "),
            ),
            Err(error) => Verdict::unknown(UnknownReason::Other, error.to_string()),
        })
}
