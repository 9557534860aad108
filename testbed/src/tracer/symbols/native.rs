//! The functions of Rust, C and C++ programs, from their ELF symbols.

use super::{Elf, Filter, Symbol};
use addr2line::Context;
use addr2line::gimli::{Dwarf, EndianSlice, LittleEndian};
use object::{CompressionFormat, Object, ObjectSection, ObjectSymbol, SymbolKind};
use std::collections::BTreeSet;

/// The crates and namespaces of the languages themselves.
const RUNTIME: [&str; 7] = ["std", "core", "alloc", "backtrace", "test", "boost", "absl"];
/// The functions that the linker adds to a C program.
const START_FILES: [&str; 3] = ["frame_dummy", "register_tm_clones", "deregister_tm_clones"];

pub(super) fn read(
    file: &Elf<'_>,
    only_crate: Option<&str>,
    is_selected: Filter<'_>,
) -> Result<Vec<Symbol>, String> {
    let functions = file
        .symbols()
        .filter(|symbol| symbol.kind() == SymbolKind::Text && symbol.size() > 0);
    let functions = Vec::from_iter(functions.filter_map(|symbol| {
        // Demangling takes most of the time.
        let may_be_own = |name: &&str| only_crate.is_none_or(|only| name.contains(only));
        Some((
            demangle(symbol.name().ok().filter(may_be_own)?)?,
            symbol.address(),
        ))
    }));
    if functions.is_empty() {
        return Err("is stripped of its symbols".into());
    }
    let rust_names = functions.iter().filter(|((_, is_rust), _)| *is_rust);
    let mains = rust_names.filter_map(|((name, _), _)| {
        name.strip_suffix("::main")
            .filter(|path| !path.contains(':'))
    });
    let (mains, constants) = (Vec::from_iter(mains), file.section_by_name(".rodata"));
    let directories = source_directories(
        constants
            .and_then(|section| section.data().ok())
            .unwrap_or_default(),
    );
    let mut siblings = BTreeSet::from_iter(
        functions
            .iter()
            .filter_map(|((name, _), _)| path(name).next()),
    );
    siblings.retain(|root| {
        mains.iter().any(|main| root.starts_with(main))
            || directories.iter().any(|each| each.ends_with(root))
    });
    let is_own = |name: &str, is_rust: bool| {
        let root = path(name).next().unwrap_or_default();
        if let Some(only) = only_crate {
            return root == only;
        }
        let is_runtime =
            RUNTIME.contains(&root) || START_FILES.contains(&root) || root.starts_with('_');
        // The C code in a Rust program belongs to its dependencies.
        !is_runtime
            && if is_rust {
                root.len() > 1 && siblings.contains(root)
            } else {
                mains.is_empty()
            }
    };
    let selected = functions
        .iter()
        .filter(|((name, is_rust), _)| is_selected(name, is_own(name, *is_rust)));
    let lines = line_tables(file);
    let location = |address: u64| {
        let found = lines.as_ref()?.find_location(address).ok()??;
        Some(super::location(found.file?, found.line?))
    };
    let symbols = selected.map(|((name, _), address)| Symbol {
        name: name.clone(),
        package: package(name),
        address: *address,
        location: location(*address),
        is_listed: !name.contains('{'),
    });
    Ok(symbols.collect())
}

/// Returns the DWARF information in the program itself. A compressed section counts as missing.
fn line_tables<'a>(file: &Elf<'a>) -> Option<Context<EndianSlice<'a, LittleEndian>>> {
    let dwarf = Dwarf::load(|id| {
        let section = file.section_by_name(id.name());
        let data = section.and_then(|section| section.compressed_data().ok());
        let plain = data.filter(|data| data.format == CompressionFormat::None);
        Ok::<_, ()>(EndianSlice::new(
            plain.map_or(&[], |plain| plain.data),
            LittleEndian,
        ))
    });
    Context::from_dwarf(dwarf.ok()?).ok()
}

/// Returns the name of a function, and whether it is written in Rust. The cold part of a function is no entry.
fn demangle(symbol: &str) -> Option<(String, bool)> {
    if symbol.contains(".cold") {
        return None;
    }
    // The older Rust mangling is that of C++ with a hash at the end, which the alternate form omits.
    if let Ok(name) = rustc_demangle::try_demangle(symbol)
        && format!("{name:#}") != format!("{name}")
    {
        return Some((without_brackets(format!("{name:#}")), true));
    }
    // The compiler marks a specialized copy with a suffix.
    let symbol = symbol.split('.').next()?;
    let options = cpp_demangle::DemangleOptions::new()
        .no_params()
        .no_return_type();
    let cpp = symbol.starts_with("_Z").then(|| {
        cpp_demangle::Symbol::new(symbol)
            .ok()?
            .demangle_with_options(&options)
            .ok()
    });
    Some((cpp.flatten().unwrap_or_else(|| symbol.to_owned()), false))
}

/// Turns `<a::B>::c` of Rust's newer mangling into `a::B::c`, so that a point keeps its name with another compiler.
fn without_brackets(name: String) -> String {
    match name
        .strip_prefix('<')
        .and_then(|rest| rest.split_once(">::"))
    {
        Some((owner, method)) if !owner.contains(['<', ' ']) => format!("{owner}::{method}"),
        _ => name,
    }
}

/// Returns the segments of a function's path. Those of `<a::B as c::D>::e` are `a` and `B`.
fn path(name: &str) -> impl Iterator<Item = &str> {
    let name = name
        .trim_start_matches(['<', '&'])
        .trim_start_matches("mut ")
        .trim_start_matches("dyn ");
    name.split(['<', '>', ' '])
        .next()
        .unwrap_or_default()
        .split("::")
}

/// Returns the first two segments of the path that leads to a function. One in C has none.
fn package(name: &str) -> String {
    let segments = Vec::from_iter(path(name).filter(|segment| !segment.is_empty()));
    segments[..segments.len().saturating_sub(1).min(2)].join("::")
}

/// Returns the text before each `/src/` in the paths that panic messages quote. The directory of a crate in the workspace ends with
/// its name, and that of a dependency with a version or a commit.
fn source_directories(constants: &[u8]) -> Vec<String> {
    const MAX_NAME_BYTES: usize = 40;
    let ends = memchr::memmem::find_iter(constants, "/src/");
    let names = ends.map(|end| {
        String::from_utf8_lossy(&constants[end.saturating_sub(MAX_NAME_BYTES)..end])
            .replace('-', "_")
    });
    let mut names = Vec::from_iter(
        names.filter(|name| !name.ends_with(|letter: char| letter.is_ascii_digit())),
    );
    names.sort();
    names.dedup();
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_symbol_gets_the_name_and_the_package_that_its_language_uses() {
        for (symbol, name, is_rust, expected_package) in [
            (
                "_ZN5store3wal3Log6append17h0123456789abcdefE",
                "store::wal::Log::append",
                true,
                "store::wal",
            ),
            (
                "_ZN7rocksdb6DBImpl5FlushEi",
                "rocksdb::DBImpl::Flush",
                false,
                "rocksdb::DBImpl",
            ),
            (
                "_RNvMNtCs1_5store3walNtB2_3Log6append",
                "store::wal::Log::append",
                true,
                "store::wal",
            ),
            ("_ZN2db4openE", "db::open", false, "db"),
            ("rdbSave.isra.0", "rdbSave", false, ""),
        ] {
            assert_eq!(demangle(symbol), Some((name.to_owned(), is_rust)));
            assert_eq!(package(name), expected_package);
        }
        assert_eq!(demangle("rdbSave.cold"), None);
        assert_eq!(
            package("<store::wal::Log as core::ops::Drop>::drop"),
            "store::wal"
        );
    }
}
