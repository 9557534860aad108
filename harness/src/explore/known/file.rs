//! The file of known findings. Their reproducers are in a directory of the same name, so that both are committed together.
//!
//! Entries are appended to the text of the file, which keeps a team's comments.

use super::validation;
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
        let mut spec = TestSpec::read(path)?;
        spec.conceal_secrets();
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
        for path in spec.paths_mut() {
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
    let mut entries = entries.unwrap_or_default();
    for entry in &mut entries {
        spec::check_name(&entry.name).usage_at(path)?;
        let words = validation::check_words(entry);
        results::migrate::known_finding(entry);
        words
            .and(validation::check(entry))
            .map_err(|why| format!("{}: {why}", entry.name))
            .usage_at(path)?;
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
                .map(|file| match path.with_file_name(file) {
                    beside if beside.exists() => beside,
                    _ => follow_links(path).with_file_name(file),
                });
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

    /// Returns a note if there are entries, but none is about this store.
    pub fn mismatch(&self, system: &str) -> Option<String> {
        let others = self
            .0
            .iter()
            .map(|(entry, _)| &entry.system)
            .unique()
            .join("`, `");
        (!self.0.is_empty() && self.entries(system).is_empty()).then(|| {
            format!("no known finding is for `{system}`: the `system` of the entries is `{others}`")
        })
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

/// Returns the file that a symbolic link leads to, which need not exist yet.
pub(crate) fn follow_links(path: &Path) -> PathBuf {
    /// The limit of Linux.
    const MAX_LINKS: usize = 40;
    let targets = std::iter::successors(Some(path.to_owned()), |link| {
        Some(link.with_file_name(link.read_link().ok()?))
    });
    targets.take(MAX_LINKS).last().unwrap_or_default()
}

/// Adds a finding to a file, which is created if necessary. If it has one with that identity or name, only the time of its
/// acceptance changes. Returns the entry that the file has now, and whether it is new.
pub(crate) fn accept(
    path: &Path,
    mut entry: KnownFinding,
    reproducer: &Reproducer,
) -> Result<(KnownFinding, bool)> {
    let path = &follow_links(path);
    let directory = path.with_extension("");
    let mut text = if path.exists() {
        spec::settings(path)?.replace("\r\n", "\n")
    } else {
        String::new()
    };
    let entries = parse(&text, path)?;
    let is_same = |other: &&KnownFinding| {
        other.system == entry.system
            && (other.name == entry.name || other.matches.is_same(&entry.matches))
    };
    let same = entries.iter().find(is_same);
    if let Some(same) = same {
        let now = std::mem::replace(&mut entry, same.clone()).accepted;
        text = with_acceptance(&text, same, &now, path)?;
        entry.accepted = now;
    } else {
        if directory == *path {
            return Err("its name must end in .yaml").usage_at(path);
        }
        let name = directory.file_name().unwrap_or_default().to_string_lossy();
        entry.reproducer = Some(format!("{name}/{}.yaml", entry.name));
        validation::check(&entry)
            .map_err(|why| format!("{}: {why}", entry.title))
            .usage_at(path)?;
        text = with_entry(&text, entries.is_empty(), &entry)?;
        if !parse(&text, path).is_ok_and(|parsed| parsed.len() == entries.len() + 1) {
            return Err("cannot append to this file. Write it as a list in which each entry begins with `- `").usage_at(path);
        }
        for suffix in ["", "-steps"] {
            let file = directory.join(format!("{}{suffix}.yaml", entry.name));
            if file.exists() {
                return Err("the new entry's reproducer would overwrite this file; move it away")
                    .usage_at(&file);
            }
        }
        reproducer.write(&directory, &entry.name)?;
    }
    if fs::read(path).is_ok_and(|bytes| bytes.contains(&b'\r')) {
        text = text.replace('\n', "\r\n");
    }
    results::run_dir::replace(path, text.as_bytes()).map_err(Failure::usage)?;
    Ok((entry, same.is_none()))
}

/// Returns the text of a file with another time of acceptance for one entry.
fn with_acceptance(text: &str, entry: &KnownFinding, now: &str, path: &Path) -> Result<String> {
    if !entry.accepted.is_empty() {
        // Other entries, or comments, may have the same time.
        for (start, old) in text.match_indices(&entry.accepted) {
            let edited = [&text[..start], now, &text[start + old.len()..]].concat();
            if parse(&edited, path)
                .iter()
                .flatten()
                .any(|each| each.name == entry.name && each.accepted == now)
            {
                return Ok(edited);
            }
        }
    }
    Err(format!(
        "{} is this finding. To accept it again, give it `accepted: {now}`",
        entry.name
    ))
    .usage_at(path)
}

/// Returns the text of a file with one more entry. Of an empty list, such as `[]`, only the comments remain.
fn with_entry(text: &str, is_empty: bool, entry: &KnownFinding) -> Result<String> {
    let mut earlier = text.trim_end().trim_end_matches("\n...").to_owned();
    if is_empty {
        earlier = text
            .lines()
            .filter_map(|line| Some(&line[line.find('#')?..]))
            .join("\n");
    }
    if earlier.is_empty() {
        HEADER.trim_end().clone_into(&mut earlier);
    }
    let first_item = earlier
        .lines()
        .find(|line| line.trim_start().starts_with("- "));
    let indentation = first_item
        .and_then(|line| line.split('-').next())
        .unwrap_or_default();
    let added = serde_yaml::to_string(&[entry])?
        .lines()
        .map(|line| format!("{indentation}{line}\n"))
        .join("");
    Ok(format!("{earlier}\n\n{added}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const OTHER: &str = "{name: b, title: t, issue: i, system: s, accepted: day-1, matches: {errors: [bad checksum]}}";

    fn accept_on(day: u32, path: &Path) -> Result<bool> {
        let entry = format!(
            "{{name: a, title: t, issue: i, system: s, accepted: day-{day}, matches: {{errors: [bad index]}}}}"
        );
        let reproducer = Reproducer {
            spec: TestSpec::default(),
            scenario: None,
        };
        Ok(accept(path, serde_yaml::from_str(&entry)?, &reproducer)?.1)
    }

    #[test]
    fn a_file_is_edited_through_a_link_and_keeps_its_comments_and_line_ends() {
        for text in [
            "[] # Ours.\n".to_owned(),
            "---\n# Ours.\n~\n".into(),
            format!("\u{feff}# Ours.\r\n- {OTHER}\r\n"),
            format!("  - {OTHER} # Ours.\n...\n"),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let [link, file] = ["link.yaml", "shared.yaml"].map(|name| directory.path().join(name));
            fs::write(&file, &text).unwrap();
            std::os::unix::fs::symlink("shared.yaml", &link).unwrap();
            assert!(accept_on(1, &link).unwrap() && !accept_on(2, &link).unwrap());
            let edited = fs::read_to_string(&file).unwrap();
            assert!(
                edited.contains("# Ours.") && edited.contains("day-2\r\n") == text.contains('\r'),
                "{edited}"
            );
            assert_eq!(
                KnownFindings::read(&link)
                    .unwrap()
                    .entries("s")
                    .pop()
                    .unwrap()
                    .accepted,
                "day-2"
            );
        }
    }

    #[test]
    fn a_file_that_cannot_be_edited_gets_no_reproducer() {
        for (text, problem) in [
            (format!("[{OTHER}]"), "cannot append"),
            (
                "# Ours.\n<<<<<<< HEAD\n".into(),
                "2:1: an unresolved merge conflict",
            ),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let file = directory.path().join("known.yaml");
            fs::write(&file, text).unwrap();
            let message = accept_on(1, &file).unwrap_err().to_string();
            assert!(
                message.contains(problem) && !file.with_extension("").exists(),
                "{message}"
            );
        }
    }
}
