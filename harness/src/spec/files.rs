//! Copies the files of a described system into the run directory, so that the run can be repeated without the
//! originals.

use super::TestSpec;
use crate::exit::{At as _, Result};
use crate::spec::secrets::private_files;
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};
use systems::described::{Description, add_imports, join, named_files};
use testbed::content;

/// Maximum size of a file that is copied. Larger files are linked, because there may be thousands of runs.
const MAX_COPIED_BYTES: u64 = 32 << 20;

/// The path and hash of a file at the start of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UsedFile {
    pub path: PathBuf,
    pub sha256: String,
    /// Path of the copy, relative to the run directory. Installed files and files named by an absolute path are not
    /// copied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<PathBuf>,
    /// Whether other users could not read it, or it contains a secret. Its copy is then a link, and is never shared.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub private: bool,
}

impl UsedFile {
    /// Returns where its copy belongs in a run directory, if it is private and not there.
    pub(crate) fn absent_copy(&self, run: &Path) -> Option<PathBuf> {
        let copy = run.join(self.copy.as_ref()?);
        (self.private && !copy.exists()).then_some(copy)
    }

    /// Returns a message if the file at `path` is missing or differs from this one.
    pub fn difference(&self, path: &Path) -> Option<String> {
        let how = match content::from_file(path) {
            Ok(now) if now.sha256 == self.sha256 => return None,
            Ok(_) => "has changed since the run",
            Err(_) => "no longer exists",
        };
        Some(format!("{} {how}", path.display()))
    }
}

/// Copies a description and the files that it names to `system/` in the run directory, preserving their relative paths.
/// Secrets in the description become references.
pub(crate) fn copy_description(
    description: &Description,
    spec: &TestSpec,
    run: &Path,
) -> Result<Vec<UsedFile>> {
    let settings = description.resolve_settings(&spec.system_settings())?;
    let named = named_files(description, &settings);
    let (installed, adjacent): (Vec<_>, Vec<_>) =
        named.into_iter().partition(|path| path.is_absolute());
    let directory = description.directory.canonicalize().unwrap_or_default();
    let mut local_files: Vec<PathBuf> =
        adjacent.iter().map(|path| join(&directory, path)).collect();
    add_imports(&mut local_files);
    let name = systems::registry::file(&spec.system).and_then(Path::file_name);
    let own_path = name.map(|name| directory.join(name)).unwrap_or_default();
    local_files.splice(0..0, name.map(|_| own_path.clone()));
    // A later command may not know the secrets, so the files that contain one are recorded now.
    let with_secrets = private_files::examine(description, &own_path, &settings).into_iter();
    let with_secrets = with_secrets.filter_map(|path| path.canonicalize().ok());
    local_files.extend(with_secrets.filter(|path| name.is_some() && path.starts_with(&directory)));
    // The description is part of what was tested.
    let (text, copy) = (description.shareable_text(), run.join("system.yaml"));
    fs::write(&copy, &text).harness_at(&copy)?;
    let source = description.source();
    let image = source
        .as_ref()
        .and_then(|source| source.path()?.strip_prefix(&description.directory).ok());
    let image = image.map(|path| join(&directory, path));
    let root = directory.ancestors().find(|root| {
        local_files
            .iter()
            .chain(&image)
            .all(|path| path.starts_with(root))
    });
    let mut used: Vec<UsedFile> = Vec::new();
    for path in local_files.iter().chain(&installed) {
        let is_new = path.to_str().is_some() && used.iter().all(|known| known.path != *path);
        // Skip kernel pseudo-files, which have length 0, and programs that are executable but not readable.
        let is_stored =
            local_files.contains(path) || path.metadata().is_ok_and(|file| file.len() > 0);
        let Some(Ok(content)) = (is_new && is_stored).then(|| content::from_file(path)) else {
            continue;
        };
        let relative = root
            .filter(|_| local_files.contains(path))
            .and_then(|root| path.strip_prefix(root).ok());
        let copy = relative.map(|relative| Path::new("system").join(relative));
        let private = copy.is_some() && private_files::is_private(path, &own_path);
        if let Some(copy) = &copy {
            let to = run.join(copy);
            fs::create_dir_all(to.parent().unwrap_or(run)).harness_at(&to)?;
            let copied = if *path == own_path && text != description.text {
                fs::write(&to, &text)
            } else if content.bytes <= MAX_COPIED_BYTES && !private {
                fs::copy(path, &to).map(drop)
            } else {
                std::os::unix::fs::symlink(path, &to)
            };
            copied.harness_at(&to)?;
        }
        used.push(UsedFile {
            path: path.clone(),
            sha256: content.sha256,
            copy,
            private,
        });
    }
    // A container image is identified by its digest, so a link is enough.
    if let (Some(image), Some(root)) = (&image, root) {
        let to = run
            .join("system")
            .join(image.strip_prefix(root).unwrap_or(image));
        if !to.exists() {
            fs::create_dir_all(to.parent().unwrap_or(run)).harness_at(&to)?;
            std::os::unix::fs::symlink(image, &to).harness_at(&to)?;
        }
    }
    Ok(used)
}
