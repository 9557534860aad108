//! Tells from the mode of a file whether its owner keeps it from other users.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

const READABLE_BY_OTHERS: u32 = 0o004;
const SEARCHABLE_BY_OTHERS: u32 = 0o001;
const EXECUTABLE: u32 = 0o100;
const PROGRAM_EXTENSIONS: [&str; 11] = [
    "py", "rb", "js", "mjs", "lua", "pl", "pm", "sh", "jar", "class", "so",
];

pub fn is_readable_by_others(path: &Path) -> bool {
    path.metadata()
        .is_ok_and(|file| file.mode() & READABLE_BY_OTHERS != 0)
}

pub fn is_program(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default();
    PROGRAM_EXTENSIONS.iter().any(|known| extension == *known)
        || path
            .metadata()
            .is_ok_and(|file| file.mode() & EXECUTABLE != 0)
}

/// Returns whether other users cannot read a file.
///
/// The directories that contain the description do not count, or a private home directory would make every file a
/// secret. If the description is private too, as under the umask 077, the mode of a program says nothing.
pub fn is_unreadable(file: &Path, description: &Path) -> bool {
    let Ok(file) = file.canonicalize() else {
        return false;
    };
    let description = description.canonicalize().unwrap_or_default();
    if file == description || is_program(&file) && !is_readable_by_others(&description) {
        return false;
    }
    let is_closed = |directory: &Path| {
        directory
            .metadata()
            .is_ok_and(|found| found.mode() & SEARCHABLE_BY_OTHERS == 0)
    };
    let mut directories = file
        .ancestors()
        .skip(1)
        .take_while(|directory| !description.starts_with(directory));
    !is_readable_by_others(&file) || directories.any(is_closed)
}
