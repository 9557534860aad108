//! Refuses a command line whose report would overwrite an input.
//!
//! A file that is named for a report is replaced, as by the shell's `>`. But in `check --explain *.jsonl`, the user has not meant
//! to name the first history.

use clap::ArgMatches;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The flags that name the file of a report.
const REPORT_FLAGS: [&str; 5] = ["html", "markdown", "junit", "explain", "plot"];
/// The extensions of histories, specs and descriptions.
const INPUT_EXTENSIONS: [&str; 5] = ["jsonl", "zst", "edn", "yaml", "yml"];

pub(super) fn check(matches: &ArgMatches) -> Result<(), String> {
    if let Some((_, subcommand)) = matches.subcommand() {
        return check(subcommand);
    }
    let paths = matches.ids().flat_map(|id| {
        let values = matches.try_get_many::<PathBuf>(id.as_str()).ok().flatten();
        values
            .into_iter()
            .flatten()
            .map(move |path| (id.as_str(), path))
    });
    let (outputs, inputs): (Vec<_>, Vec<_>) =
        paths.partition(|(id, _)| REPORT_FLAGS.contains(id) || *id == "out");
    for (flag, output) in outputs {
        let Some(existing) = identity(output) else {
            continue;
        };
        let is_input = inputs
            .iter()
            .any(|(_, input)| identity(input) == Some(existing));
        let extension = output.extension().unwrap_or_default().to_string_lossy();
        let looks_like_input =
            REPORT_FLAGS.contains(&flag) && INPUT_EXTENSIONS.contains(&&*extension);
        if is_input || looks_like_input {
            return Err(format!(
                "--{flag} would overwrite {}, which is not a report; name another file\n",
                text::shown::inline(&output.display().to_string())
            ));
        }
    }
    Ok(())
}

/// Returns the device and inode of a regular file.
fn identity(path: &Path) -> Option<(u64, u64)> {
    let file = path.metadata().ok()?;
    file.is_file().then(|| (file.dev(), file.ino()))
}
