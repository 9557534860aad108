//! The files of a store that other users cannot read, such as keys, or that contain a secret. A run records only their hashes.

use crate::exit::{Failure, Result};
use crate::spec::stored::SavedSpec;
use results::RunDir;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use systems::described::Description;
use systems::permissions::{is_program, is_unreadable};
use text::secrets;

/// A larger file is no key and no configuration, and its contents are not searched for.
const MAX_SEARCHED_BYTES: u64 = 64 << 10;
/// A larger file is not searched for secrets before a run.
const MAX_SCANNED_BYTES: u64 = 1 << 20;
/// Maximum number of files that are examined below one directory, which may be a whole installation.
const MAX_EXAMINED_FILES: usize = 2_000;
/// Maximum number of values from one file. Each takes a pass over every log.
const MAX_VALUES: usize = 100;
/// Minimum length of a word that may be key material.
const MIN_KEY_CHARS: usize = 12;

/// Returns whether a file that the description at `description` needs is private.
pub(crate) fn is_private(file: &Path, description: &Path) -> bool {
    is_unreadable(file, description) || file != description && contains_secret(file)
}

fn contains_secret(file: &Path) -> bool {
    if !file
        .metadata()
        .is_ok_and(|found| found.is_file() && found.len() <= MAX_SCANNED_BYTES)
    {
        return false;
    }
    let bytes = fs::read(file).unwrap_or_default();
    // The URLs in a program are mostly examples in its documentation.
    secrets::occurs_in_code(&bytes)
        || !is_program(file) && !secrets::url_passwords(&bytes).is_empty()
}

/// Makes this process search for the contents of the unreadable files that a description names, since a server may log
/// them. Returns the readable files that contain a secret.
pub(crate) fn examine(
    description: &Description,
    path: &Path,
    settings: &BTreeMap<String, String>,
) -> Vec<PathBuf> {
    let mut readable = Vec::new();
    for mentioned in description.mentioned_files(settings) {
        let mut pending = vec![mentioned];
        for _ in 0..MAX_EXAMINED_FILES {
            let Some(file) = pending.pop() else {
                break;
            };
            pending.extend(
                file.read_dir()
                    .into_iter()
                    .flatten()
                    .flatten()
                    .map(|entry| entry.path()),
            );
            if is_unreadable(&file, path) {
                remember(&file, description);
            } else {
                readable.push(file);
            }
        }
    }
    readable.retain(|file| secrets::any() && contains_secret(file));
    readable
}

/// Makes this process search for the secrets in a private file.
pub(crate) fn remember(file: &Path, description: &Description) {
    let is_small = file
        .metadata()
        .is_ok_and(|found| found.is_file() && found.len() <= MAX_SEARCHED_BYTES);
    if !is_small || is_program(file) {
        return;
    }
    let text = fs::read_to_string(file).unwrap_or_default();
    let stem = format!("file_{}", file.file_name().unwrap_or_default().display());
    let values = secret_values(&text)
        .into_iter()
        .filter(|value| !description.text.contains(value));
    values
        .take(MAX_VALUES)
        .for_each(|value| secrets::remember(&stem, value));
}

/// Returns the parts of a file that may be secret. Its whole lines would not do: `"enabled": true` also occurs in our records.
fn secret_values(text: &str) -> Vec<&str> {
    let mut values = Vec::new();
    for line in text.lines().map(str::trim) {
        let (name, value) = line.split_once(['=', ':', ' ']).unwrap_or_default();
        let value = value.trim_matches([' ', '=', '"', '\'', ',', ';']);
        values.extend(secrets::is_secret_setting(name, value).then_some(value));
        let words = line.split(|c: char| c.is_whitespace() || "=:,;\"'<>()[]{}".contains(c));
        values.extend(words.filter(|word| {
            let is_name = word.contains(['.', '_']) && !word.contains(|c: char| c.is_ascii_digit());
            let is_path =
                word.starts_with("//") || word.starts_with('/') && Path::new(word).exists();
            word.len() >= MIN_KEY_CHARS && !is_name && !is_path
        }));
    }
    // A file of one word is a password.
    values.extend(
        Some(text.trim()).filter(|text| !text.is_empty() && !text.contains(char::is_whitespace)),
    );
    values
}

/// Fails if a system is the copy of a description in an export or an evidence pack, and a file that was withheld has not been put back.
pub(crate) fn check_supplied(system: &str) -> Result<()> {
    let copies = Path::new(system)
        .ancestors()
        .skip(1)
        .find(|directory| directory.ends_with("system"));
    let Some(run) = copies.and_then(|copies| RunDir::open(&copies.join("..")).ok()) else {
        return Ok(());
    };
    let files = SavedSpec::read(&run)
        .map(|stored| stored.files)
        .unwrap_or_default();
    let absent = files.iter().filter_map(|file| {
        let path = file.absent_copy(run.path())?;
        Some(format!("{} (sha256 {})", path.display(), file.sha256))
    });
    let absent = Vec::from_iter(absent);
    if absent.is_empty() {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "the run keeps only the hash of a private file. Pass your own description with --system, or supply {}",
        absent.join(", ")
    )))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_file_is_private_by_its_mode_or_by_a_directory_that_the_description_is_not_in() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        let set_mode = |name: &str, mode| {
            fs::set_permissions(path(name), fs::Permissions::from_mode(mode)).unwrap()
        };
        fs::create_dir(path("closed")).unwrap();
        let files = [
            ("a.yaml", 0o644),
            ("a.conf", 0o644),
            ("a.key", 0o640),
            ("closed/b.conf", 0o644),
            ("a.py", 0o700),
        ];
        for (name, mode) in files {
            fs::write(path(name), "").unwrap();
            set_mode(name, mode);
        }
        set_mode("closed", 0o700);
        set_mode(".", 0o700);
        let private = || {
            Vec::from_iter(
                files
                    .iter()
                    .map(|file| file.0)
                    .filter(|name| is_private(&path(name), &path("a.yaml"))),
            )
        };
        assert_eq!(private(), ["a.key", "closed/b.conf", "a.py"]);
        set_mode("a.yaml", 0o600);
        assert_eq!(private(), ["a.key", "closed/b.conf"]);
    }

    #[test]
    fn the_structure_of_a_private_file_is_no_secret() {
        let text = "{\n  \"enabled\": true,\n  \"password\": \"abc\",\n  \"listen.address\": \"MADE0UP0KEY0\"\n}";
        assert_eq!(secret_values(text), ["abc", "MADE0UP0KEY0"]);
    }
}
