//! The files of a run as others may see them: in an export, an evidence pack or a browser.

use crate::exit::{At as _, Result};
use crate::run_store::{self, Contents};
use crate::spec::Setting;
use crate::spec::files::UsedFile;
use crate::spec::secrets::{Redaction, private_files};
use crate::spec::stored::SavedSpec;
use itertools::Itertools;
use results::RunDir;
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use systems::described::{Description, reveal_setting};
use systems::registry;
use testbed::content;
use text::secrets;

/// A file is masked in chunks of this size, which overlap by more than the length of any secret.
const CHUNK_BYTES: u64 = 16 << 20;
const OVERLAP_BYTES: u64 = 256 << 10;
const LOG_EXTENSIONS: [&str; 3] = ["log", "err", "out"];
/// The contents of such a file cannot be searched.
const COMPRESSED_EXTENSIONS: [&str; 6] = ["gz", "zst", "xz", "bz2", "zip", "tgz"];

/// A stored run whose secrets this process has learned as far as it can.
pub(crate) struct SharedRun {
    directory: PathBuf,
    /// Its `spec.yaml`, with references in place of secrets.
    pub stored: SavedSpec,
    description: Option<Description>,
    /// The environment variables with the secrets that its files may contain, and that were not supplied.
    missing: Vec<String>,
}

impl SharedRun {
    pub fn open(directory: &RunDir) -> Result<Self> {
        Ok(Self::new(directory, SavedSpec::read(directory)?))
    }

    pub fn new(directory: &RunDir, stored: SavedSpec) -> Self {
        let text = fs::read_to_string(directory.path().join("system.yaml")).ok();
        let mut run = Self {
            directory: directory.path().to_owned(),
            description: text.and_then(|text| Description::parse(&text, "system.yaml").ok()),
            stored,
            missing: Vec::new(),
        };
        if run.stored.redaction != Redaction::Complete {
            run.learn_secrets();
        }
        run
    }

    /// Learns the secrets from the records, the environment and the original files.
    fn learn_secrets(&mut self) {
        let path = self.stored.description_file().map(|file| file.path.clone());
        let original = path.as_ref().and_then(|path| Description::open(path).ok());
        // An export has no description for a run that passed.
        self.description = self.description.take().or(original.cloned());
        secrets::keep_public(&self.directory.to_string_lossy());
        self.stored
            .spec
            .conceal_secrets_of(self.description.as_ref());
        for description in original.into_iter().chain(&self.description) {
            description.shareable_text();
        }
        if let Some((original, path)) = original.zip(path) {
            let settings = original.resolve_settings(&self.stored.spec.system_settings());
            private_files::examine(original, &path, &settings.unwrap_or_default());
        }
        if self.stored.redaction == Redaction::Never {
            self.recover_variables();
            self.find_private_copies();
        } else {
            self.missing = self.unsupplied_variables();
        }
    }

    fn unsupplied_variables(&self) -> Vec<String> {
        let (description, chosen) = (
            self.description.as_ref(),
            self.stored.spec.system_settings(),
        );
        let settings = description.and_then(|store| store.resolve_settings(&chosen).ok());
        let settings = settings.unwrap_or(chosen);
        let of_settings = settings.iter().filter_map(|(name, value)| {
            reveal_setting(
                name,
                description.and_then(|store| store.settings.get(name)),
                value,
            )
            .err()
        });
        let of_templates = description
            .into_iter()
            .flat_map(Description::missing_secrets);
        of_settings
            .chain(of_templates)
            .map(|missing| missing.variable)
            .collect()
    }

    /// Marks the private files that an earlier release has copied. A copy has the mode of its original.
    fn find_private_copies(&mut self) {
        let Some((own, description)) = self
            .stored
            .description_file()
            .cloned()
            .zip(self.description.as_ref())
        else {
            return;
        };
        let own_copy = self.directory.join(own.copy.unwrap_or_default());
        for file in &mut self.stored.files {
            let Some(copy) = file.copy.as_ref().map(|copy| self.directory.join(copy)) else {
                continue;
            };
            if copy == own_copy {
                continue;
            }
            file.private = private_files::is_private(&copy, &own_copy)
                || private_files::is_private(&file.path, &own.path);
            if !systems::permissions::is_readable_by_others(&copy) {
                private_files::remember(&copy, description);
            }
        }
    }

    /// Finds the values that settings took from their `variable`. An earlier release has only written them to the
    /// servers' files.
    fn recover_variables(&mut self) {
        let Some(description) = self
            .description
            .as_ref()
            .filter(|_| self.directory.join("nodes").exists())
        else {
            return;
        };
        for (name, setting) in &description.settings {
            let chosen = self.stored.spec.settings.get(name);
            let was_chosen = chosen.is_some_and(|value| !setting.refers_to_variable(&value.0));
            let Some(variable) = setting.variable.as_ref().filter(|_| !was_chosen) else {
                continue;
            };
            match self.value_in_generated_file(description, name) {
                Some(value)
                    if setting.is_secret_from_variable(name, &value)
                        && !setting.has_default(&value) =>
                {
                    secrets::remember_variable(variable, Some(name), &value);
                    self.stored
                        .spec
                        .settings
                        .insert(name.clone(), Setting(format!("${variable}")));
                }
                Some(_) => {}
                None if std::env::var_os(variable).is_none()
                    && setting.is_secret_from_variable(name, "any value") =>
                {
                    self.missing.push(variable.clone());
                }
                None => {}
            }
        }
        // This declares the labels of the settings that were added.
        self.stored.spec.conceal_secrets_of(Some(description));
    }

    /// Returns the value of a setting in the first node's files, by the text that surrounds it in their templates.
    fn value_in_generated_file(&self, description: &Description, setting: &str) -> Option<String> {
        let node = self
            .directory
            .join("nodes")
            .join(self.stored.run.nodes.first()?);
        description
            .server
            .files
            .iter()
            .find_map(|(file, template)| {
                let (before, after) = template.text_around(&format!("set.{setting}"))?;
                let text = fs::read_to_string(node.join(file)).ok()?;
                let value = text
                    .split_once(before)?
                    .1
                    .lines()
                    .next()
                    .unwrap_or_default();
                let value = if after.is_empty() {
                    value
                } else {
                    value.rsplit_once(after)?.0
                };
                Some(value.to_owned())
            })
    }

    /// Fails if its files may contain a secret that this process does not know.
    pub fn require_secrets(&self) -> Result<()> {
        if self.missing.is_empty() {
            return Ok(());
        }
        let (cause, otherwise) = match self.stored.redaction {
            Redaction::Never => (
                "an earlier release stored this run",
                " (empty if it was not set)",
            ),
            _ => ("this run has not finished", ""),
        };
        Err(format!(
            "{cause}, so its logs may still contain secrets. To have them removed, set these environment variables as they were in the run{otherwise}: {}",
            self.missing.iter().unique().join(", ")
        ))
        .usage_at(&self.directory)
    }

    /// Returns the files that may be shared, relative to the run directory. The servers' data directories are left out,
    /// and so are symbolic links, which may point anywhere.
    pub fn files(&self) -> io::Result<Vec<PathBuf>> {
        let (mut files, mut pending) = (Vec::new(), vec![PathBuf::new()]);
        while let Some(parent) = pending.pop() {
            let is_node = parent
                .parent()
                .is_some_and(|above| above.ends_with("nodes"))
                && !parent.starts_with("system");
            for entry in self.directory.join(&parent).read_dir()? {
                let entry = entry?;
                let (path, kind) = (parent.join(entry.file_name()), entry.file_type()?);
                if kind.is_file() {
                    files.push(path);
                } else if kind.is_dir()
                    && !is_node
                    && !path.ends_with("__pycache__")
                    && !is_pending(&entry.path())
                {
                    pending.push(path);
                }
            }
        }
        let is_file = |path: &PathBuf| {
            self.directory
                .join(path)
                .symlink_metadata()
                .is_ok_and(|found| found.is_file())
        };
        files.extend(self.generated_files().filter(is_file));
        files.retain(|file| !self.is_withheld(file));
        Ok(files.into_iter().sorted().dedup().collect())
    }

    /// Returns the paths of the files that the description has written to the nodes.
    fn generated_files(&self) -> impl Iterator<Item = PathBuf> {
        let names = self
            .description
            .iter()
            .flat_map(|store| store.server.files.keys());
        let names = names.filter(|name| !name.contains("..") && !name.starts_with('/'));
        names.flat_map(|name| {
            self.stored
                .run
                .nodes
                .iter()
                .map(move |node| Path::new("nodes").join(node).join(name))
        })
    }

    /// Returns whether a file of the run is private. What shakedown has written never is, whatever the umask was.
    fn is_withheld(&self, file: &Path) -> bool {
        let path = self.directory.join(file);
        let mut private = self.stored.files.iter().filter(|used| used.private);
        if has_extension(file, &COMPRESSED_EXTENSIONS)
            && !file.starts_with("system")
            && self.has_secrets()
        {
            return true;
        }
        if !is_nodes_file(file) {
            return private.any(|used| used.copy.as_ref().is_some_and(|copy| file.ends_with(copy)));
        }
        // The programs of a shipped description are written there too.
        let shipped = Some(&self.stored.spec.system).filter(|name| registry::file(name).is_none());
        let shipped = shipped.and_then(|name| registry::described(name).ok()?);
        let is_shipped =
            shipped.is_some_and(|store| store.files.iter().any(|(name, _)| file.ends_with(name)));
        if is_shipped
            || has_extension(file, &LOG_EXTENSIONS)
            || self.generated_files().contains(file)
        {
            return false;
        }
        // A command may have generated a key, or copied one.
        !systems::permissions::is_readable_by_others(&path)
            || private.any(|used| used.difference(&path).is_none())
    }

    fn has_secrets(&self) -> bool {
        let is_reference = |value: &Setting| {
            value.0.starts_with('$') || secrets::references(&value.0).next().is_some()
        };
        let text = self
            .description
            .as_ref()
            .map(Description::shareable_text)
            .unwrap_or_default();
        self.stored.spec.settings.values().any(is_reference)
            || self.stored.files.iter().any(|file| file.private)
            || secrets::references(&text).next().is_some()
    }

    /// Records a private file that would have been shared as `copy`.
    pub fn withhold(&mut self, path: &Path, copy: &Path) -> io::Result<()> {
        if self
            .stored
            .files
            .iter()
            .all(|file| file.copy.as_deref() != Some(copy))
        {
            self.stored.files.push(UsedFile {
                path: path.to_owned(),
                sha256: content::from_file(path)?.sha256,
                copy: Some(copy.to_owned()),
                private: true,
            });
        }
        Ok(())
    }

    /// Returns the contents of one of its [`Self::files`] without secrets.
    pub fn read(&self, file: &Path) -> Result<Vec<u8>> {
        let own_copy = self
            .stored
            .description_file()
            .and_then(|own| own.copy.as_deref());
        let is_description = file == Path::new("system.yaml") || Some(file) == own_copy;
        if let Some(description) = self.description.as_ref().filter(|_| is_description) {
            return Ok(description.shareable_text().into_bytes());
        }
        let path = self.directory.join(file);
        if ["spec.yaml", "replay.yaml"].map(Path::new).contains(&file) {
            let text = fs::read_to_string(&path).harness_at(&path)?;
            let mut stored = SavedSpec::parse(&text, &path.display().to_string())?;
            stored.spec.settings.clone_from(&self.stored.spec.settings);
            stored.files.clone_from(&self.stored.files);
            stored.redaction = Redaction::Complete;
            return Ok(secrets::redact(&stored.yaml()?).into_owned().into_bytes());
        }
        let mut bytes = fs::read(&path).harness_at(&path)?;
        if is_nodes_file(file) {
            secrets::mask(&mut bytes);
            return Ok(bytes);
        }
        Ok(if file.starts_with("system") {
            redact_store_file(bytes)
        } else {
            secrets::redact_bytes(&bytes).into_owned()
        })
    }

    /// Returns the contents of a file next to the description without secrets.
    pub fn read_adjacent(path: &Path) -> Result<Vec<u8>> {
        fs::read(path).map(redact_store_file).usage_at(path)
    }

    /// Masks the secrets in its files.
    fn redact_in_place(&self) -> Result<()> {
        for file in self.files().harness_at(&self.directory)? {
            let path = self.directory.join(&file);
            // These have held references from the start.
            if ["system", "system.yaml", "spec.yaml", "replay.yaml"]
                .iter()
                .any(|name| file.starts_with(name))
            {
                continue;
            }
            if is_nodes_file(&file) {
                mask_file(&path, secrets::mask).harness_at(&path)?;
            } else if has_extension(&file, &["yaml"]) {
                // A spec or a scenario is used again, so it gets references.
                let redacted = self.read(&file)?;
                if redacted != fs::read(&path).harness_at(&path)? {
                    rewrite(&path, |copy| fs::write(copy, redacted)).harness_at(&path)?;
                }
            } else {
                mask_file(&path, secrets::mask_records).harness_at(&path)?;
            }
        }
        Ok(())
    }
}

/// A binary file is only changed in ways that keep its length.
fn redact_store_file(mut bytes: Vec<u8>) -> Vec<u8> {
    if std::str::from_utf8(&bytes).is_ok() {
        return secrets::redact_code(&bytes).into_owned();
    }
    secrets::mask_code(&mut bytes);
    bytes
}

/// Returns whether a server or a client program has written a file of a run. It may be one of the runs that shrank it.
fn is_nodes_file(file: &Path) -> bool {
    !file.starts_with("system") && file.iter().any(|part| part == "nodes")
}

/// Returns whether a directory is that of an unfinished run, such as an attempt to shrink another one.
fn is_pending(directory: &Path) -> bool {
    let stored = RunDir::open(directory)
        .ok()
        .and_then(|run| SavedSpec::read(&run).ok());
    stored.is_some_and(|stored| stored.redaction == Redaction::Pending)
}

fn has_extension(file: &Path, extensions: &[&str]) -> bool {
    extensions
        .iter()
        .any(|extension| file.extension().unwrap_or_default() == *extension)
}

/// Masks a file of any size. A server that still appends to it is not disturbed.
fn mask_file(path: &Path, mask: fn(&mut [u8]) -> bool) -> io::Result<()> {
    let mut chunk = Vec::new();
    for offset in (0..path.metadata()?.len()).step_by(CHUNK_BYTES as usize) {
        let mut file = File::open(path)?;
        file.seek(SeekFrom::Start(offset))?;
        chunk.clear();
        (&file)
            .take(CHUNK_BYTES + OVERLAP_BYTES)
            .read_to_end(&mut chunk)?;
        if !mask(&mut chunk) {
            continue;
        }
        let write = |path: &Path| {
            File::options()
                .write(true)
                .open(path)?
                .write_all_at(&chunk, offset)
        };
        // Another name of the file may be the user's.
        if file.metadata()?.nlink() > 1 || write(path).is_err() {
            rewrite(path, write)?;
        }
    }
    Ok(())
}

/// Replaces a file, which may be read-only, by a changed copy with the same mode.
fn rewrite(path: &Path, change: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
    let copy = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?;
    fs::copy(path, &copy)?;
    fs::set_permissions(&copy, fs::Permissions::from_mode(0o600))?;
    change(copy.path())?;
    fs::set_permissions(&copy, path.metadata()?.permissions())?;
    copy.persist(path)?;
    Ok(())
}

/// Masks the secrets in the files of a run whose servers have stopped. This process must know them.
pub(crate) fn redact_run(directory: &RunDir) -> Result<()> {
    // A run that failed before it had a spec has started no server.
    if !directory.spec().exists() {
        return Ok(());
    }
    let mut stored = SavedSpec::read(directory)?;
    stored.redaction = Redaction::Complete;
    SharedRun::new(directory, stored.clone()).redact_in_place()?;
    Ok(directory.write_spec(&stored.yaml()?)?)
}

/// Makes sure that the reports of a stored run will quote no secret.
pub(crate) fn prepare_analysis(directory: &RunDir) -> Result<()> {
    let run = SharedRun::open(directory)?;
    run.require_secrets()?;
    match run.stored.redaction {
        Redaction::Pending => redact_run(directory),
        // The files of an earlier release stay as they are. The reports are redacted when they are written.
        Redaction::Never | Redaction::Complete => Ok(()),
    }
}

/// Learns the secrets of the runs of earlier releases below a directory, whose summaries may quote them. An error names
/// one that has to be supplied.
pub(crate) fn learn_below(directory: &Path) -> Result<()> {
    let mut outcome = Ok(());
    for (path, contents) in run_store::walk(directory).flatten() {
        let run = RunDir::open(&path)
            .ok()
            .filter(|_| contents == Contents::Run);
        if let Some(run) = run {
            outcome = outcome.and(learn(&run));
        }
    }
    outcome
}

/// Like [`learn_below`], for one run.
pub(crate) fn learn(run: &RunDir) -> Result<()> {
    // Whoever needs a damaged run reports it.
    if let Ok(text) = run.read_spec()
        // Parsing thousands of specs would take seconds.
        && !text.contains("\nredaction: ")
        && let Ok(stored) = SavedSpec::parse(&text, "spec.yaml")
    {
        SharedRun::new(run, stored).require_secrets()?;
    }
    Ok(())
}
