//! Flags that several commands share.

mod report_files;

use crate::exit::Result;
use crate::spec::{Adaptable, Size, Span, TestSpec};
use checker::formats::{Format, NilReads};
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use serde::Serialize;
use std::path::{Path, PathBuf};
use testbed::disk::Filesystem;
use text::secrets::redact;

pub use report_files::ReportFiles;
pub(crate) use report_files::check_writable;

/// The headings under which `--help` groups flags.
pub(crate) mod heading {
    pub const SYSTEM: &str = "System";
    pub const LOAD: &str = "Load";
    pub const FAULTS: &str = "Faults";
    pub const CHECKING: &str = "Checking";
    pub const INPUT: &str = "Input";
    pub const OUTPUT: &str = "Output";
}

/// Flags that override which system a spec deploys, and where.
#[derive(Debug, Default, PartialEq, Args)]
pub struct Deployment {
    /// System to test
    #[arg(long, help_heading = heading::SYSTEM)]
    pub system: Option<String>,
    /// A setting of the system, for example checkpoint.every=1000; may be repeated (see `shakedown list`)
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = heading::SYSTEM)]
    pub settings: Vec<String>,
    /// Environment: auto, netns, loopback, ssh or vagrant
    #[arg(long, help_heading = heading::SYSTEM)]
    pub env: Option<String>,
    /// For ssh, the file that lists the machines; for vagrant, the directory of the Vagrantfile
    #[arg(long, visible_alias = "hosts", value_name = "PATH", help_heading = heading::SYSTEM)]
    pub inventory: Option<PathBuf>,
    /// Number of nodes
    #[arg(long, help_heading = heading::SYSTEM)]
    pub nodes: Option<usize>,
    /// Amount of data to write before the run, under keys that no workload uses, for example 64MiB; 0B for none
    #[arg(long, help_heading = heading::SYSTEM)]
    pub prefill: Option<Size>,
}

impl Deployment {
    pub(crate) fn apply_to(&self, spec: &mut TestSpec) -> Result<()> {
        override_with(&mut spec.system, &self.system);
        spec.override_machines(self.env.as_deref(), self.inventory.as_deref());
        override_with(&mut spec.nodes, &self.nodes);
        if let Some(size) = self.prefill {
            spec.prefill = size;
            spec.make_explicit(Adaptable::Prefill);
        }
        spec.set_all(&self.settings)
    }

    /// Returns the spec of the file, or else `default`, with the defaults of the store and these flags.
    pub(crate) fn resolve(&self, file: Option<&Path>, default: TestSpec) -> Result<TestSpec> {
        let system = self.system.as_deref();
        let mut spec = match file {
            Some(path) => TestSpec::read_for(path, system)?,
            None => default.with_defaults_of(system)?,
        };
        self.apply_to(&mut spec)?;
        Ok(spec)
    }

    /// Returns whether any of these flags was given.
    pub fn is_given(&self) -> bool {
        *self != Self::default()
    }
}

/// Returns the parser of `--filesystem`.
pub(crate) fn filesystem_parser() -> impl TypedValueParser<Value = Filesystem> {
    let levels = || Filesystem::ALL.iter().copied();
    PossibleValuesParser::new(levels().map(Filesystem::name)).try_map(move |name| {
        levels()
            .find(|level| level.name() == name)
            .ok_or("no such level")
    })
}

/// Sets a field of a spec if its flag was given.
pub fn override_with<T: Clone>(field: &mut T, flag: &Option<T>) {
    if let Some(value) = flag {
        *field = value.clone();
    }
}

/// Flags that override the load of a spec.
pub(crate) struct LoadFlags<'a> {
    pub workloads: &'a Option<Vec<String>>,
    pub rate: Option<u64>,
    pub clients: Option<usize>,
    pub deadline: Option<Span>,
}

impl LoadFlags<'_> {
    pub fn apply_to(&self, spec: &mut TestSpec) {
        override_with(&mut spec.rate, &self.rate);
        override_with(&mut spec.clients, &self.clients);
        if let Some(workloads) = self.workloads {
            spec.workloads.clone_from(workloads);
            spec.make_explicit(Adaptable::Workloads);
        }
        if let Some(deadline) = self.deadline {
            spec.deadline = deadline;
            spec.make_explicit(Adaptable::Deadline);
        }
    }
}

/// Limits of the checkers.
#[derive(Debug, Args)]
pub struct CheckLimits {
    /// Time limit for each checker
    #[arg(long, visible_alias = "time-limit", help_heading = heading::CHECKING)]
    pub check_time: Option<Span>,
    /// Memory limit for each checker, for example 1GiB
    #[arg(long, visible_alias = "memory-limit", help_heading = heading::CHECKING)]
    pub check_memory: Option<Size>,
}

impl CheckLimits {
    /// Overrides the limits of a spec. `length_flag` is the command's flag for what Jepsen calls `--time-limit`.
    pub(crate) fn apply_to(&self, spec: &mut TestSpec, length_flag: &str) {
        override_with(&mut spec.check_time, &self.check_time);
        override_with(&mut spec.check_memory, &self.check_memory);
        // Clap does not report which alias was used. With `--ab`, one argument has several flags.
        let has_alias =
            std::env::args_os().any(|argument| argument.to_string_lossy().contains("--time-limit"));
        if self.check_time.is_some() && has_alias {
            crate::progress::warn(&format!(
                "--time-limit limits the checkers, as --check-time does. Pass {length_flag} to set how long the load runs"
            ));
        }
    }
}

#[derive(Debug, Args)]
pub struct RunsDir {
    /// Directory in which runs are stored
    #[arg(
        long,
        value_name = "DIR",
        default_value = "runs",
        env = "SHAKEDOWN_RUNS"
    )]
    pub runs: PathBuf,
}

#[derive(Clone, Copy, Debug, Args)]
pub struct Output {
    /// Print the result as JSON on standard output
    #[arg(long, help_heading = heading::OUTPUT)]
    pub json: bool,
    /// Do not show progress
    #[arg(long, short, help_heading = heading::OUTPUT)]
    pub quiet: bool,
}

impl Output {
    /// Prints `value` as JSON with `--json`, and calls `text` otherwise.
    pub fn print(self, value: &impl Serialize, text: impl FnOnce()) -> Result<()> {
        if self.json {
            println!("{}", redact(&serde_json::to_string_pretty(value)?))
        } else {
            text()
        }
        Ok(())
    }

    /// Like [`Self::print`], with the JSON on one line.
    pub fn print_line(self, value: &impl Serialize, text: impl FnOnce()) -> Result<()> {
        if self.json {
            println!("{}", redact(&serde_json::to_string(value)?))
        } else {
            text()
        }
        Ok(())
    }
}

/// Flags that control how a history file is parsed.
#[derive(Debug, Args)]
pub struct Input {
    /// Input format: jsonl, jepsen-edn, porcupine-log, porcupine-kv, plume or awdit; default: detected from the content
    #[arg(long, help_heading = heading::INPUT)]
    pub format: Option<Format>,
    /// Meaning of a register read that returns nil: `seen` (the register was empty) or `unknown` (no information, as in
    /// Knossos); default: unknown for jepsen-edn, otherwise seen
    #[arg(long, value_name = "HOW", value_parser = nil_reads, help_heading = heading::INPUT)]
    pub nil_reads: Option<NilReads>,
}

fn nil_reads(text: &str) -> std::result::Result<NilReads, String> {
    match text {
        "seen" => Ok(NilReads::Seen),
        "unknown" => Ok(NilReads::Unknown),
        _ => Err("expected seen or unknown".to_owned()),
    }
}

#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct Resume {
    /// Continue in the given directory, after an interruption or for more time
    #[arg(long)]
    pub resume: bool,
}

impl Resume {
    /// Fails if the flag is given without a directory. A directory without the flag resumes too.
    pub fn check(self, argument: Option<&std::path::Path>) -> Result<()> {
        if self.resume && !argument.is_some_and(|path| path.is_dir()) {
            return Err(crate::exit::Failure::usage(
                "--resume needs the directory that the earlier command has printed",
            ));
        }
        Ok(())
    }
}
