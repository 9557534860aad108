//! `shakedown evidence`: writes the archive for a bug report.

use super::print_escaped;
use crate::cli::flags::Output;
use crate::exit::{At as _, Result, VALID};
use crate::investigate::evidence::{Pack, pack};
use clap::Args;
use std::path::PathBuf;

#[derive(Debug, Args)]
pub struct Evidence {
    /// Directory of an invalid run, or of an exploration with findings
    pub run: PathBuf,
    /// The archive to write; default: evidence-NAME-SEED.tar.gz
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
    #[command(flatten)]
    pub output: Output,
}

pub fn run(args: &Evidence) -> Result<u8> {
    let Pack {
        name,
        archive,
        no_replay,
    } = pack(&args.run)?;
    let out = args
        .out
        .clone()
        .unwrap_or_else(|| format!("{name}.tar.gz").into());
    std::fs::write(&out, &archive).usage_at(&out)?;
    let result = serde_json::json!({
        "archive": out.display().to_string(),
        "bytes": archive.len(),
        "replay": no_replay.is_empty(),
    });
    args.output.print(&result, || {
        print_escaped(format_args!(
            "{}: start with {name}/README.md",
            out.display()
        ));
        for (run, why) in &no_replay {
            print_escaped(format_args!("{run} has no replay.py: {why}."));
        }
    })?;
    Ok(VALID)
}
