//! Makes an archive independent of this machine: finds what the description needs from its own directory, and removes local paths
//! from the report.

use super::Case;
use itertools::Itertools;
use std::path::{Path, PathBuf};
use systems::described::join;

/// Maximum size of the programs and libraries that are packed with a run. The archive is built in memory.
const MAX_PACKED_BYTES: u64 = 128 << 20;
const HERE: &str = "{here}";

/// The directory of a description that is a file.
pub(super) struct Home {
    /// Where it was during the run.
    original: PathBuf,
    /// Where its copy is, relative to the run directory.
    pub copy: PathBuf,
}

impl Home {
    pub fn find(stored: &crate::spec::stored::SavedSpec) -> Option<Self> {
        let file = stored.files.iter().find(|file| file.copy.is_some())?;
        Some(Self {
            original: file.path.parent()?.to_owned(),
            copy: file.copy.as_ref()?.parent()?.to_owned(),
        })
    }
}

impl Case {
    /// Returns a setting's value with `{here}` in place of the description's directory.
    pub(super) fn portable(&self, value: &str) -> String {
        // The defaults were resolved against the copy of the description in the run directory.
        let directories = self.description.map(|store| &store.directory).into_iter();
        let directories = directories.chain(self.home.iter().map(|home| &home.original));
        directories.fold(value.to_owned(), |value, directory| {
            replace_directory(&value, directory, HERE)
        })
    }

    /// Returns the settings that name a path which the archive does not contain.
    pub(super) fn local_settings(&self) -> impl Iterator<Item = (&String, &String)> {
        let settings = self.settings.iter();
        settings
            .filter(|(_, value)| self.portable(value).starts_with('/') && Path::new(value).exists())
    }

    /// Returns the files that the description or a setting names below `{here}` and that the run has not copied, each with its path
    /// relative to the run directory. If they are too large, the error says what to copy.
    pub(super) fn adjacent_files(&self) -> Result<Vec<(PathBuf, PathBuf)>, String> {
        let Some((home, description)) = self.home.as_ref().zip(self.description) else {
            return Ok(Vec::new());
        };
        let mut values = self.settings.values().map(|value| self.portable(value));
        let text = format!("{}\n{}", description.text, values.join("\n"));
        let mut files = Vec::new();
        for relative in paths_below_here(&text).unique().map(Path::new) {
            let copy = join(&home.copy, relative);
            if copy.starts_with("system") && !home.copy.starts_with(&copy) {
                collect(&home.original.join(relative), &copy, &mut files);
            }
        }
        let is_withheld = |copy: &PathBuf| {
            let mut private = self.stored.files.iter().filter(|file| file.private);
            private.any(|file| file.copy.as_ref() == Some(copy))
        };
        files.retain(|(_, copy)| !self.files.contains(copy) && !is_withheld(copy));
        let files = Vec::from_iter(files.into_iter().unique_by(|(_, copy)| copy.clone()));
        let sizes = files
            .iter()
            .filter_map(|(path, _)| Some(path.metadata().ok()?.len()));
        if sizes.sum::<u64>() > MAX_PACKED_BYTES {
            return Err(format!(
                "The store's own files exceed {} MiB and are not included. Put these into run/{}: {}.",
                MAX_PACKED_BYTES >> 20,
                home.copy.display(),
                paths_below_here(&text).unique().join(", ")
            ));
        }
        Ok(files)
    }

    /// Replaces the paths of this machine in Markdown with those in the archive, or with a name.
    pub(super) fn without_local_paths(&self, text: &str) -> String {
        let mut known = vec![(self.directory.clone(), "run".to_owned())];
        known.extend(self.home.iter().map(|home| {
            (
                home.original.clone(),
                format!("run/{}", home.copy.display()),
            )
        }));
        known.extend(
            self.local_settings()
                .map(|(name, path)| (path.into(), placeholder(name))),
        );
        known.push((self.stored.started_in.clone(), ".".into()));
        known.extend(std::env::home_dir().map(|home| (home, "~".into())));
        known.sort_by_key(|(path, _)| std::cmp::Reverse(path.as_os_str().len()));
        let text = without_node_directories(text, &self.stored.run.nodes);
        known.iter().fold(text, |text, (path, name)| {
            replace_directory(&text, path, name)
        })
    }
}

/// Returns the word that stands for the path in a setting.
pub(super) fn placeholder(setting: &str) -> String {
    setting.to_uppercase()
}

fn is_in_path(letter: char) -> bool {
    letter.is_alphanumeric() || "/._-+\\".contains(letter)
}

/// Returns the paths that follow `{here}/`. Of a pattern, that is the directory in which it begins.
fn paths_below_here(text: &str) -> impl Iterator<Item = &str> {
    text.split("{here}/").skip(1).filter_map(|rest| {
        let (path, after) = rest.split_at(
            rest.find(|letter| !is_in_path(letter))
                .unwrap_or(rest.len()),
        );
        if after.starts_with(['*', '{']) {
            Some(path.rsplit_once('/')?.0)
        } else {
            Some(path)
        }
    })
}

/// Adds the regular files at or below `path`. Links inside a directory may point anywhere, so they are skipped.
fn collect(path: &Path, copy: &Path, files: &mut Vec<(PathBuf, PathBuf)>) {
    if path.is_file() {
        files.push((path.to_owned(), copy.to_owned()));
    }
    for entry in path.read_dir().into_iter().flatten().flatten() {
        if !entry.path().is_symlink() && entry.file_name() != "__pycache__" {
            collect(&entry.path(), &copy.join(entry.file_name()), files);
        }
    }
}

/// Replaces a directory wherever a path begins with it, also where Markdown has escaped it.
pub(crate) fn replace_directory(text: &str, directory: &Path, name: &str) -> String {
    let plain = directory.to_string_lossy().into_owned();
    if plain.len() <= 1 {
        return text.to_owned();
    }
    [plain.replace('_', "\\_"), plain]
        .iter()
        .fold(text.to_owned(), |text, directory| {
            let (mut replaced, mut copied) = (String::new(), 0);
            for (at, _) in text.match_indices(directory) {
                let after = &text[at + directory.len()..];
                let is_whole = after.starts_with('/') || !after.starts_with(is_in_path);
                if is_whole && !text[..at].ends_with(char::is_alphanumeric) {
                    replaced.extend([&text[copied..at], name]);
                    copied = at + directory.len();
                }
            }
            replaced + &text[copied..]
        })
}

/// Shortens `/ANY/nodes/n1/data` to `n1/data`. The run may have been moved since its servers logged these paths.
fn without_node_directories(text: &str, nodes: &[String]) -> String {
    let words = text.split_inclusive(|letter| !is_in_path(letter));
    let shortened = words.map(|word| match word.rsplit_once("/nodes/") {
        Some((_, rest))
            if word.starts_with('/') && nodes.iter().any(|node| rest.starts_with(node)) =>
        {
            rest
        }
        _ => word,
    });
    shortened.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_below_here_end_at_a_separator_or_before_a_pattern() {
        let text = r#"a: "{here}/lib", b: [{here}/j/db-*.jar:{here}/x.py], c: {here}/*"#;
        assert_eq!(Vec::from_iter(paths_below_here(text)), ["lib", "j", "x.py"]);
    }

    #[test]
    fn only_whole_directories_are_replaced() {
        let text = r"/a/b_c/x, /a/b\_c, /a/b_cd and /z/a/b_c";
        assert_eq!(
            replace_directory(text, Path::new("/a/b_c"), "run"),
            "run/x, run, /a/b_cd and /z/a/b_c"
        );
        assert_eq!(replace_directory(text, Path::new("/"), "."), text);
        let logged = "open '/old/run/nodes/n1/data/wal': see run/nodes/n1/log";
        assert_eq!(
            without_node_directories(logged, &["n1".into()]),
            "open 'n1/data/wal': see run/nodes/n1/log"
        );
    }
}
