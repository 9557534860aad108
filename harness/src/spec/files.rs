//! The files of a described system, kept in the run folder so that the run can be repeated without the originals.

use super::Spec;
use crate::exit::{At as _, Result};
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use std::fs;
use std::path::{Component, Path, PathBuf};
use systems::described::{Description, named_files};
use testbed::content;

/// A larger file is linked to, not copied: there may be thousands of runs.
const COPIED_MOST: u64 = 32 << 20;
/// Of a file that is searched for the names of others.
const SCRIPT_MOST: u64 = 1 << 20;

/// A file as it was when a run began.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UsedFile {
    pub path: PathBuf,
    pub sha256: String,
    /// Below the run folder. What is installed, or named by its whole path, has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<PathBuf>,
}

impl UsedFile {
    /// How the file at `path` differs from it, if it does.
    pub fn difference(&self, path: &Path) -> Option<String> {
        let how = match content::of(path) {
            Ok(now) if now.sha256 == self.sha256 => return None,
            Ok(_) => "has changed since the run",
            Err(_) => "is not there any more",
        };
        Some(format!("{} {how}", path.display()))
    }
}

/// Copies a description and what it names to `system/` in the folder of a run, as they lie to each other.
pub fn keep(description: &Description, spec: &Spec, run: &Path) -> Result<Vec<UsedFile>> {
    let named = named_files(description, &description.settle(&spec.system_settings())?);
    let (installed, beside): (Vec<_>, Vec<_>) =
        named.into_iter().partition(|path| path.is_absolute());
    let folder = description.folder.canonicalize().unwrap_or_default();
    let mut own: Vec<PathBuf> = beside.iter().map(|path| join(&folder, path)).collect();
    add_imports(&mut own);
    let name = systems::registry::file(&spec.system).and_then(Path::file_name);
    own.splice(0..0, name.map(|name| folder.join(name)));
    let root = folder
        .ancestors()
        .find(|root| own.iter().all(|path| path.starts_with(root)));
    let mut used: Vec<UsedFile> = Vec::new();
    for path in own.iter().chain(&installed) {
        let is_new = path.to_str().is_some() && used.iter().all(|known| known.path != *path);
        // What the kernel makes up has no length, and a program may be allowed to be run but not read.
        let is_stored = own.contains(path) || path.metadata().is_ok_and(|file| file.len() > 0);
        let Some(Ok(content)) = (is_new && is_stored).then(|| content::of(path)) else {
            continue;
        };
        let below = root
            .filter(|_| own.contains(path))
            .and_then(|root| path.strip_prefix(root).ok());
        let copy = below.map(|below| Path::new("system").join(below));
        if let Some(copy) = &copy {
            let to = run.join(copy);
            fs::create_dir_all(to.parent().unwrap_or(run)).harness_at(&to)?;
            match content.bytes <= COPIED_MOST {
                true => fs::copy(path, &to).map(drop),
                false => std::os::unix::fs::symlink(path, &to),
            }
            .harness_at(&to)?;
        }
        used.push(UsedFile {
            path: path.clone(),
            sha256: content.sha256,
            copy,
        });
    }
    Ok(used)
}

/// Without `.` and `..`.
fn join(folder: &Path, path: &Path) -> PathBuf {
    let mut whole = folder.to_owned();
    for part in path.components() {
        match part {
            Component::ParentDir => {
                whole.pop();
            }
            Component::Normal(name) => whole.push(name),
            _ => {}
        }
    }
    whole
}

/// Adds what scripts probably load: source files whose name, folder or relative path they mention.
fn add_imports(files: &mut Vec<PathBuf>) {
    const SOURCES: [&str; 8] = ["py", "rb", "js", "mjs", "lua", "pl", "pm", "sh"];
    let is_source = |path: &Path| {
        path.is_file()
            && path
                .extension()
                .is_some_and(|kind| SOURCES.iter().any(|source| kind == *source))
    };
    let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten();
    let mut next = 0;
    while let Some(file) = files.get(next).cloned() {
        next += 1;
        let is_small = file.metadata().is_ok_and(|file| file.len() <= SCRIPT_MOST);
        let Some(Ok(text)) = is_small.then(|| fs::read_to_string(&file)) else {
            continue;
        };
        let words: HashSet<&str> = text
            .split(|c: char| !c.is_alphanumeric() && !"_-".contains(c))
            .collect();
        let folder = file.parent().unwrap_or(&file);
        let paths = text
            .split(['"', '\'', ' ', '\n'])
            .filter(|word| word.find('/') > Some(0));
        let mut found: Vec<PathBuf> = paths.map(|path| join(folder, Path::new(path))).collect();
        for entry in entries(folder) {
            let path = entry.path();
            if !words.contains(&*path.file_stem().unwrap_or_default().to_string_lossy()) {
                continue;
            }
            match entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                true => found.extend(entries(&path).map(|entry| entry.path())),
                false => found.push(path),
            }
        }
        for path in found {
            if is_source(&path) && !files.contains(&path) {
                files.push(path);
            }
        }
    }
}
