//! The file of known findings. Their reproducers are in a directory of the same name, so that both are committed together.
//!
//! Entries are appended to the text of the file, which keeps a team's comments.

use crate::exit::{At as _, Failure, Result};
use crate::spec::{self, TestSpec, scenario};
use itertools::Itertools;
use results::explore::KnownFinding;
use std::fs;
use std::path::{Component, Path, PathBuf};

/// The directory of an exploration that has its copies of the reproducers.
pub(crate) const STORED: &str = "known";
const HEADER: &str = "# Findings that do not fail an exploration. `shakedown accept` adds to this list. Remove an entry once its bug is fixed for good.\n";

/// A spec that repeats a finding, with the text of its scenario.
#[derive(Clone, Debug)]
pub(crate) struct Reproducer {
    pub spec: TestSpec,
    scenario: Option<String>,
}

/// The entries of a file, each with its reproducer.
#[derive(Clone, Debug, Default)]
pub(crate) struct KnownFindings(Vec<(KnownFinding, Option<Reproducer>)>);

impl Reproducer {
    pub fn read(path: &Path) -> Result<Self> {
        let spec = TestSpec::read(path)?;
        spec.validate().usage_at(path)?;
        spec.scenario()?;
        let file = spec.scenario_entry().and_then(scenario::file);
        let scenario = file.map(spec::settings).transpose()?;
        Ok(Self { spec, scenario })
    }

    /// Writes it as `NAME.yaml` and `NAME-steps.yaml`. Its spec names other files relative to itself.
    fn write(&self, directory: &Path, name: &str) -> Result<()> {
        fs::create_dir_all(directory).usage_at(directory)?;
        let write = |file: &str, text: &str| {
            let path = directory.join(file);
            fs::write(&path, text).usage_at(&path)
        };
        let mut spec = self.spec.clone();
        name.clone_into(&mut spec.name);
        if let Some(text) = &self.scenario {
            spec.nemesis = vec![format!("{name}-steps.yaml")];
            write(&spec.nemesis[0], text)?;
        }
        if let Some(description) = systems::registry::file(&spec.system) {
            spec.system = relative(description, directory).display().to_string();
        }
        for path in spec.inventory.iter_mut().chain(&mut spec.upgrade_to) {
            *path = relative(path, directory);
        }
        write(&format!("{name}.yaml"), &serde_yaml::to_string(&spec)?)
    }
}

/// Returns the path that leads from a directory to a file. One that would pass through the root stays as it is.
fn relative(file: &Path, directory: &Path) -> PathBuf {
    let (Ok(to), Ok(from)) = (file.canonicalize(), directory.canonicalize()) else {
        return file.to_owned();
    };
    let pairs = to.components().zip(from.components());
    match pairs.take_while(|(one, other)| one == other).count() {
        0 | 1 => to,
        shared => {
            let up = from.components().skip(shared).map(|_| Component::ParentDir);
            up.chain(to.components().skip(shared)).collect()
        }
    }
}

fn parse(text: &str, path: &Path) -> Result<Vec<KnownFinding>> {
    let entries: Option<Vec<KnownFinding>> =
        text::yaml::parse(text, &path.display().to_string()).map_err(Failure::usage)?;
    let entries = entries.unwrap_or_default();
    for entry in &entries {
        spec::check_name(&entry.name).usage_at(path)?;
        if entry.matches.messages.is_empty() || entry.is_trade_off {
            let why =
                "`matches` needs its `messages`, and trade-offs belong in the store's description";
            return Err(format!("{}: {why}", entry.name)).usage_at(path);
        }
    }
    match entries.iter().map(|entry| &entry.name).duplicates().next() {
        Some(name) => Err(format!("two findings are named {name}")).usage_at(path),
        None => Ok(entries),
    }
}

impl KnownFindings {
    pub fn read(path: &Path) -> Result<Self> {
        if !path.exists() {
            let why = "there is no such file. `shakedown accept` creates it, and an empty one has no findings";
            return Err(why).usage_at(path);
        }
        let with_reproducer = |entry: KnownFinding| {
            let file = entry
                .reproducer
                .as_ref()
                .map(|file| path.with_file_name(file));
            Ok((entry, file.as_deref().map(Reproducer::read).transpose()?))
        };
        let entries = parse(&spec::settings(path)?, path)?.into_iter();
        entries
            .map(with_reproducer)
            .collect::<Result<_>>()
            .map(Self)
    }

    /// Returns the entries that are about this store.
    pub fn entries(&self, system: &str) -> Vec<KnownFinding> {
        let entries = self.0.iter().map(|(entry, _)| entry);
        entries
            .filter(|entry| entry.system == system)
            .cloned()
            .collect()
    }

    /// Copies the reproducers into the directory of an exploration, so that it can be resumed without the file.
    pub fn store(&self, exploration: &Path) -> Result<()> {
        self.0.iter().try_for_each(|(entry, reproducer)| {
            let mut reproducers = reproducer.iter();
            reproducers.try_for_each(|each| each.write(&exploration.join(STORED), &entry.name))
        })
    }
}

/// Returns the path of a reproducer in the directory of an exploration.
pub(crate) fn stored(exploration: &Path, name: &str) -> PathBuf {
    exploration.join(STORED).join(format!("{name}.yaml"))
}

/// Adds a finding to a file, which is created if necessary. If it has one with that cause or name, only the time of its
/// acceptance changes. Returns the entry that the file has now, and whether it is new.
pub(crate) fn accept(
    path: &Path,
    mut entry: KnownFinding,
    reproducer: &Reproducer,
) -> Result<(KnownFinding, bool)> {
    let mut text = if path.exists() {
        spec::settings(path)?
    } else {
        String::new()
    };
    let entries = parse(&text, path)?;
    let is_same = |other: &&KnownFinding| {
        other.system == entry.system
            && (other.name == entry.name || other.matches.is_same(&entry.matches))
    };
    let same = entries.iter().find(is_same).cloned();
    if let Some(same) = &same {
        let start = text
            .find(&format!("name: {}\n", same.name))
            .unwrap_or(text.len());
        let rest = text.split_off(start);
        text += &rest.replacen(
            &same.accepted,
            &entry.accepted,
            usize::from(!same.accepted.is_empty()),
        );
        let accepted = std::mem::replace(&mut entry, same.clone()).accepted;
        entry.accepted = accepted;
    } else {
        let directory = path.with_extension("");
        if directory == path {
            return Err("its name must end in .yaml").usage_at(path);
        }
        reproducer.write(&directory, &entry.name)?;
        let folder = directory.file_name().unwrap_or_default().to_string_lossy();
        entry.reproducer = Some(format!("{folder}/{}.yaml", entry.name));
        let earlier = if text.trim().is_empty() {
            HEADER
        } else {
            &text
        };
        text = format!(
            "{}\n\n{}",
            earlier.trim_end(),
            serde_yaml::to_string(&[&entry])?
        );
    }
    if !parse(&text, path).is_ok_and(|entries| entries.contains(&entry)) {
        let why = "cannot edit this file. Write it as a list in YAML's block style, in which each entry begins with its `name` and has `accepted`";
        return Err(why).usage_at(path);
    }
    results::run_dir::replace(path, text.as_bytes()).map_err(Failure::usage)?;
    Ok((entry, same.is_none()))
}
