//! Reads the functions of a program: `go` from Go's own table, which survives stripping, and `native` from the ELF symbols.

mod go;
mod native;

use object::read::elf::ElfFile64;

type Elf<'a> = ElfFile64<'a>;
/// Decides whether a function is traced, by its name and by whether it is the store's own.
type Filter<'a> = &'a dyn Fn(&str, bool) -> bool;

pub(super) struct Symbol {
    pub name: String,
    pub package: String,
    pub address: u64,
    /// The file and the line, as `wal/wal.go:12`.
    pub location: Option<String>,
    /// Whether it is worth reporting if its entry is never passed.
    pub is_listed: bool,
}

/// Returns the selected functions. An error is a clause that follows the program's name.
pub(super) fn read(
    file: &Elf<'_>,
    only_crate: Option<&str>,
    is_selected: Filter<'_>,
) -> Result<Vec<Symbol>, String> {
    if !cfg!(any(target_arch = "x86_64", target_arch = "aarch64")) {
        return Err("can only be traced on x86-64 and arm64".into());
    }
    go::read(file, is_selected).unwrap_or_else(|| native::read(file, only_crate, is_selected))
}

/// Returns a source position with the last directory of its path, as `wal/wal.go:12`.
fn location(file: &str, line: impl std::fmt::Display) -> String {
    let start = file
        .rmatch_indices('/')
        .nth(1)
        .map_or(0, |(slash, _)| slash + 1);
    format!("{}:{line}", &file[start..])
}

/// Returns whether a program with this name is a language's runtime.
pub(super) fn is_runtime(name: &str) -> bool {
    let stem = name.trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
    [
        "java", "python", "pypy", "node", "ruby", "perl", "beam.smp", "dotnet",
    ]
    .contains(&stem)
}

/// Returns why the functions of a program with this name are not those of the store.
pub(super) fn why_not_native(name: &str) -> Option<&'static str> {
    if is_runtime(name) {
        return Some(
            "is an interpreter or a virtual machine, so the store's code has no functions in it",
        );
    }
    let is_shell = ["sh", "dash", "bash", "busybox"].contains(&name);
    is_shell.then_some("is a shell. Let it start the server with `exec`")
}
