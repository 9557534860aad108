//! What makes many runs, and can be interrupted and gone on with.
//!
//! | campaign | what it makes | what it keeps |
//! |---|---|---|
//! | [`suite`] | the tests of a night | a line of each run, the record of all nights, the seeds that failed |
//! | [`sweep`] | one test over a grid of settings and faults | a line of each run |
//! | [`tune`] | runs where the answer could still change | a line of each run |
//! | [`shrink`] | smaller versions of a run that failed | a line of each run |
//! | [`bisect`] | one test with several versions of a store | a line of each run |
//! | `explore` | rounds of crashes at file operations | a line of each round and each finding |
//! | [`compare`] | two variants in turns | a line of each round |
//!
//! [`merge`] puts those together of which several machines made a [`part`] each. A run counts once its line is on the disk:
//! whatever ends a campaign, it goes on from there. What they share beyond that is here.

pub mod bisect;
pub mod compare;
pub(crate) mod explore;
pub mod merge;
pub mod part;
pub mod shrink;
pub mod suite;
pub mod sweep;
pub mod tune;
pub mod vary;

use crate::exit::{At as _, Result};
use crate::spec::Spec;
use results::Program;
use results::hold::Hold;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use text::shell;

/// What a run takes besides its load and its quiet period: deploying, healing, judging.
const AROUND: Duration = Duration::from_secs(5);

/// How long a run takes, as a rule.
pub(crate) fn expected_time(spec: &Spec) -> Duration {
    spec.time.0 + spec.quiet.0 + AROUND + crate::run::prefill::expected_time(spec)
}

/// A time as folders are named by it.
pub fn stamp(time: jiff::Timestamp) -> String {
    time.strftime("%Y%m%dT%H%M%SZ").to_string()
}

/// The folder of a new sweep or tuning, and the command that goes on with it.
pub fn new_folder(
    runs: &Path,
    command: &str,
    name: &str,
    seed: u64,
    binary: Option<&Path>,
) -> (PathBuf, String) {
    let stamp = stamp(jiff::Timestamp::now());
    let folder = runs
        .join(command)
        .join(name)
        .join(format!("{stamp}-{seed}"));
    let resume = command_line(command, &folder, binary);
    (folder, resume)
}

/// A command of this program on a file or folder, for a shell.
pub fn command_line(command: &str, path: &Path, binary: Option<&Path>) -> String {
    let (path, binary) = (path.to_string_lossy(), binary.map(Path::to_string_lossy));
    let flag = binary.iter().flat_map(|binary| ["--binary", binary]);
    shell::command(["shakedown", command, &path].into_iter().chain(flag))
}

/// Works on a folder until it is dropped; one at a time can.
pub fn hold(folder: &Path) -> Result<Hold> {
    let hold = Hold::take(folder).harness_at(folder)?;
    hold.ok_or("another shakedown works on this")
        .usage_at(folder)
}

/// Figures of two builds are no part of one result. `remedy`: what to do where the program is another than that of the runs
/// that there are.
pub fn same_program(
    folder: &Path,
    begun: &Option<Program>,
    now: &Option<Program>,
    remedy: &str,
) -> Result<()> {
    match begun.as_ref().zip(now.as_ref()) {
        Some((begun, now)) if !begun.is_same(now) => {
            let why = format!("this began with another program, {begun}, than {now}: {remedy}");
            Err(why).usage_at(folder)
        }
        _ => Ok(()),
    }
}

/// Counts runs in a row that could not be made.
#[derive(Debug, Default)]
pub struct Unmade(u32);

impl Unmade {
    /// So many in a row are no accident.
    const MOST: u32 = 3;

    /// Whether it is time to give up, after a run that could be made or could not.
    pub fn is_too_much(&mut self, made: bool) -> bool {
        self.0 = if made { 0 } else { self.0 + 1 };
        self.0 >= Self::MOST
    }
}

impl fmt::Display for Unmade {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} runs in a row could not be made", self.0)
    }
}
