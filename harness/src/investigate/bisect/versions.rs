//! Resolves the versions to bisect: executables, or releases and commits that a build command turns into executables.

use crate::exit::{At as _, Failure, Result};
use crate::run::environment::program;
use std::path::Path;
use std::process::Command;

#[derive(Clone, Debug)]
pub struct Version {
    /// Display name.
    pub name: String,
    /// The identifier that is passed to the build command. For an executable, this is the hash of the file.
    pub id: String,
    pub is_commit: bool,
}

/// Resolves version names, oldest first. Two commits are expanded to the whole range between them.
pub fn resolve(names: &[String], are_built: bool) -> Result<Vec<Version>> {
    let new_version = |name: &String, id, is_commit| Version {
        name: name.clone(),
        id,
        is_commit,
    };
    if !are_built {
        let programs = names.iter().map(|name| {
            let program = program::identify(Path::new(name)).map_err(|error| {
                Failure::usage(format!("{error}; releases and commits need --build"))
            })?;
            Ok(new_version(name, program.sha256, false))
        });
        return programs.collect();
    }
    let commit = |name| {
        git(
            Path::new("."),
            &[
                "rev-parse",
                "--verify",
                "--end-of-options",
                &format!("{name}^{{commit}}"),
            ],
        )
        .ok()
    };
    let commits: Vec<Option<String>> = names.iter().map(commit).collect();
    match (commits.as_slice(), commits.iter().position(Option::is_none)) {
        ([Some(good), Some(bad)], _) => between(good, bad),
        (_, None) => Ok(names
            .iter()
            .zip(commits.iter().flatten())
            .map(|(name, id)| new_version(name, id.clone(), true))
            .collect()),
        (_, Some(at)) if commits.iter().any(Option::is_some) => Err(Failure::usage(format!(
            "{}: not a commit of this repository, unlike the other versions",
            names[at]
        ))),
        _ => Ok(names
            .iter()
            .map(|name| new_version(name, name.clone(), false))
            .collect()),
    }
}

/// Lists the commits from `good` to `bad` along first parents, so a merged branch counts as its merge commit.
fn between(good: &str, bad: &str) -> Result<Vec<Version>> {
    let repository = Path::new(".");
    if good == bad || git(repository, &["merge-base", "--is-ancestor", good, bad]).is_err() {
        return Err(Failure::usage(
            "the good commit must come before the bad one, and be an ancestor of it",
        ));
    }
    let log = |options: &[&str]| {
        git(
            repository,
            &[
                &["log", "--no-show-signature", "--format=%H %h %s"],
                options,
            ]
            .concat(),
        )
    };
    let first = log(&["-1", good])?;
    let others = log(&["--first-parent", "--reverse", &format!("{good}..{bad}")])?;
    let lines = first
        .lines()
        .chain(others.lines())
        .filter_map(|line| line.split_once(' '));
    Ok(lines
        .map(|(id, name)| Version {
            name: name.to_owned(),
            id: id.to_owned(),
            is_commit: true,
        })
        .collect())
}

/// Checks out a commit in a separate clone, created on first use, so that the user's working tree is not touched.
pub fn check_out(commit: &str, clone: &Path) -> Result<()> {
    if !clone.exists() {
        let repository_root = git(Path::new("."), &["rev-parse", "--show-toplevel"])?;
        std::fs::create_dir_all(clone).harness_at(clone)?;
        git(
            clone,
            &[
                "clone",
                "--quiet",
                "--shared",
                "--no-checkout",
                &repository_root,
                ".",
            ],
        )?;
    }
    git(
        clone,
        &[
            "--git-dir=.git",
            "--work-tree=.",
            "checkout",
            "--quiet",
            "--force",
            "--detach",
            commit,
        ],
    )
    .map(drop)
}

fn git(dir: &Path, args: &[&str]) -> Result<String> {
    let output = Command::new("git")
        .args(args)
        .current_dir(dir)
        .output()
        .harness_at(Path::new("git"))?;
    let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() {
        Ok(text(&output.stdout))
    } else {
        Err(Failure::harness(format!(
            "git {}: {}",
            args.join(" "),
            text(&output.stderr)
        )))
    }
}
