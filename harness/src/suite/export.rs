//! Copies a suite run to a directory that a CI job can upload: small, without secrets and this machine's paths, and enough to repeat each
//! failure and to merge it with the other parts.
//!
//! The files are written to a staging directory, and replace those of an earlier export only when all of them are complete.

use crate::exit::{At as _, Result};
use crate::explore;
use crate::investigate::evidence::replace_directory;
use crate::run_store::shared_run;
use crate::run_store::shared_run::SharedRun;
use crate::run_store::{self, Contents};
use results::RunDir;
use results::explore::Store;
use results::suite::Summary;
use results::suite::store::SuiteRunDir;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use testbed::owned::{OwnedDir, Purpose};

/// The staging directory. It is inside the export, which may be a mount point.
const STAGING: &str = ".unfinished-export/";
/// Every export has these files. `--junit`, `--html` and `--markdown` may have written them there already.
const REPORTS: [&str; 3] = ["junit.xml", "report.html", "summary.md"];
const README: &str = "README.txt";
/// What a reader needs of a run, and what `shakedown compare` needs to use it as a baseline.
const FILES_OF_PASSED_RUN: [&str; 3] = ["report.html", "results.json", "spec.yaml"];
const TITLE: &str = "An export of a shakedown suite run.";

pub(crate) struct Export {
    /// The staging directory.
    directory: PathBuf,
    /// The paths of this machine, each with the text that replaces it.
    replacements: Vec<(PathBuf, String)>,
}

/// Fails unless an export can be written to this directory without harming other files or the command's `inputs`. It changes
/// nothing.
pub(crate) fn check(directory: &Path, inputs: &[PathBuf]) -> Result<()> {
    if let Some(name) = OwnedDir::obstacle(directory, Purpose::Export).usage_at(directory)? {
        let readme = fs::read_to_string(directory.join(README)).unwrap_or_default();
        let why = if readme.starts_with(TITLE) {
            "this export has no list of its files, so they cannot be told from yours; remove it"
                .to_owned()
        } else {
            format!("--export needs a new or empty directory, but this one contains `{name}`")
        };
        return Err(why).usage_at(directory);
    }
    let Ok(absolute) = directory.canonicalize() else {
        return Ok(());
    };
    for input in inputs {
        if input
            .canonicalize()
            .is_ok_and(|input| input.starts_with(&absolute))
        {
            let why = format!(
                "--export would replace the input {}; name another directory",
                input.display()
            );
            return Err(why).usage_at(directory);
        }
    }
    Ok(())
}

/// Replaces the files of the earlier export by those in `staging`.
fn install(owned: &mut OwnedDir, staging: &Path, directory: &Path) -> std::io::Result<()> {
    let (mut files, mut pending) = (BTreeSet::new(), vec![PathBuf::new()]);
    while let Some(parent) = pending.pop() {
        for entry in staging.join(&parent).read_dir()? {
            let entry = entry?;
            let relative = parent.join(entry.file_name());
            if entry.file_type()?.is_dir() {
                pending.push(relative);
            } else {
                files.insert(relative);
            }
        }
    }
    let names = Vec::from_iter(files.iter().map(|file| file.to_string_lossy()));
    owned.adopt(&REPORTS)?;
    owned.reserve(&names)?;
    for file in &files {
        let target = directory.join(file);
        target.parent().map(fs::create_dir_all).transpose()?;
        fs::rename(staging.join(file), target)?;
    }
    owned.remove(|entry| !files.contains(Path::new(entry)))
}

impl Export {
    /// Writes an export to a directory that has passed [`check`].
    pub fn write(suite_run: &SuiteRunDir, summary: &Summary, directory: &Path) -> Result<Self> {
        let mut owned = OwnedDir::create(directory, Purpose::Export).usage_at(directory)?;
        let remove_staging = |owned: &mut OwnedDir| owned.remove(|entry| entry == STAGING);
        // A command that was killed may have left it.
        remove_staging(&mut owned).usage_at(directory)?;
        owned.reserve(&[STAGING]).usage_at(directory)?;
        let written = Self::stage(suite_run, summary, directory).and_then(|export| {
            install(&mut owned, &export.directory, directory).usage_at(directory)?;
            Ok(export)
        });
        if written.is_err() {
            // The first error is the one to report.
            let _ = remove_staging(&mut owned);
        }
        written
    }

    /// Writes all files to the staging directory, with the paths that they will have in `directory`.
    fn stage(suite_run: &SuiteRunDir, summary: &Summary, directory: &Path) -> Result<Self> {
        let staging = directory.join(STAGING.trim_end_matches('/'));
        fs::create_dir(&staging).usage_at(directory)?;
        let (source, current) = (suite_run.path(), std::env::current_dir()?);
        let absolute = directory.canonicalize()?;
        let name = absolute
            .strip_prefix(&current)
            .ok()
            .or(absolute.file_name().map(Path::new));
        let name = name.unwrap_or(directory).display().to_string();
        let sources = [
            source.canonicalize()?,
            std::path::absolute(source)?,
            source.to_owned(),
        ];
        let mut replacements = Vec::from_iter(sources.map(|path| (path, name.clone())));
        replacements.push((std::env::current_exe()?, "shakedown".into()));
        replacements.push((current, ".".into()));
        let export = Self {
            directory: staging.clone(),
            replacements,
        };
        let readme = format!(
            "{TITLE}\n\nOpen report.html. To repeat a failure, put this directory at `{name}` in a checkout, and run its command there.\n"
        );
        fs::write(staging.join(README), readme).usage_at(directory)?;

        shared_run::learn_below(source)?;
        let (needed, mut explorations) = (needed_runs(suite_run, summary)?, Vec::new());
        for found in run_store::walk(source) {
            let (path, contents) = found?;
            let relative = path.strip_prefix(source)?;
            let is_round = explorations
                .iter()
                .any(|parent| relative.starts_with(parent));
            match contents {
                Contents::Run if needed.contains(relative) => {
                    let run = SharedRun::open(&RunDir::open(&path)?)?;
                    run.require_secrets()?;
                    export.copy_run(&run, &path, relative, |_| true)?;
                }
                Contents::Run if is_round => {}
                Contents::Run => {
                    let run = SharedRun::open(&RunDir::open(&path)?)?;
                    let is_wanted =
                        |file: &Path| FILES_OF_PASSED_RUN.map(Path::new).contains(&file);
                    export.copy_run(&run, &path, relative, is_wanted)?;
                }
                _ => export.copy_files(&path, relative)?,
            }
            explorations.extend(Store::exists_at(&path).then(|| relative.to_owned()));
        }
        // Their reports must not link to the rounds that were left out.
        for relative in explorations {
            let store = Store::at(&staging.join(&relative));
            explore::publish(&store, &store.summary()?)?;
            for file in ["report.html", "junit.xml"] {
                let text = fs::read_to_string(store.path().join(file))?;
                store.write(file, &replace_directory(&text, &staging, &name))?;
            }
        }
        Ok(export)
    }

    /// Replaces the paths of the suite run by those of the export, and makes those of the checkout relative.
    pub fn portable(&self, text: &str) -> String {
        let replacements = self.replacements.iter();
        replacements.fold(text.to_owned(), |text, (directory, name)| {
            replace_directory(&text, directory, name)
        })
    }

    /// Copies the wanted files of a run, without its secrets and its servers' data.
    fn copy_run(
        &self,
        run: &SharedRun,
        from: &Path,
        relative: &Path,
        is_wanted: impl Fn(&Path) -> bool,
    ) -> Result<()> {
        for file in run
            .files()
            .harness_at(from)?
            .iter()
            .filter(|file| is_wanted(file))
        {
            self.copy(&from.join(file), &relative.join(file), run.read(file)?)?;
        }
        Ok(())
    }

    /// Copies the files of a directory that is no run, without its subdirectories.
    fn copy_files(&self, from: &Path, relative: &Path) -> Result<()> {
        for entry in from.read_dir().harness_at(from)? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                let bytes = fs::read(entry.path()).harness_at(&entry.path())?;
                let bytes = text::secrets::redact_bytes(&bytes).into_owned();
                self.copy(&entry.path(), &relative.join(entry.file_name()), bytes)?;
            }
        }
        Ok(())
    }

    /// Writes a file with the mode of `original`.
    fn copy(&self, original: &Path, relative: &Path, bytes: Vec<u8>) -> Result<()> {
        // The store's own files are identified by their hashes.
        let is_of_store = relative.iter().any(|part| part == "system");
        let bytes = match std::str::from_utf8(&bytes) {
            Ok(text) if !is_of_store => self.portable(text).into_bytes(),
            _ => bytes,
        };
        let to = self.directory.join(relative);
        crate::series::create_parent(&to)?;
        fs::write(&to, bytes).usage_at(&to)?;
        fs::set_permissions(&to, original.metadata()?.permissions()).usage_at(&to)
    }
}

/// Returns the runs that have failed or that show a finding, relative to the suite run.
fn needed_runs(suite_run: &SuiteRunDir, summary: &Summary) -> Result<BTreeSet<PathBuf>> {
    let failed = summary.runs.iter().filter(|run| run.blamed().is_some());
    let mut needed = BTreeSet::from_iter(failed.map(|run| PathBuf::from(&run.run)));
    for run in summary
        .runs
        .iter()
        .filter(|run| Store::exists_at(&suite_run.path().join(&run.run)))
    {
        let exploration = Store::at(&suite_run.path().join(&run.run)).summary()?;
        let findings = exploration.findings.iter().map(|merged| &merged.finding);
        let shown = findings.flat_map(|finding| [&finding.run, &finding.round]);
        let shown = shown.chain(exploration.statuses.iter().map(|status| &status.run));
        needed.extend(shown.map(|below| Path::new(&run.run).join(below)));
    }
    Ok(needed)
}
