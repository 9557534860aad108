//! Computes the build ID: a hash of strata's sources, dependency versions and compiler settings. `shakedown` embeds
//! strata, and this ID stays the same when only the harness changes.

use sha2::{Digest, Sha256};
use std::path::{Path, PathBuf};
use std::{env, fs, io};

/// Build variables that affect the behaviour or speed of the same sources.
const SETTINGS: [&str; 4] = [
    "TARGET",
    "OPT_LEVEL",
    "CARGO_CFG_FEATURE",
    "CARGO_CFG_TARGET_FEATURE",
];

fn main() -> io::Result<()> {
    let mut files = vec![PathBuf::from("Cargo.toml")];
    collect(Path::new("src"), &mut files)?;
    // The lock file is absent if the crate is built outside its workspace.
    files.extend(Some(PathBuf::from("../Cargo.lock")).filter(|lock| lock.exists()));
    files.sort();
    let mut hash = Sha256::new();
    let mut add = |name: &str, content: &[u8]| {
        hash.update((name.len() as u64).to_le_bytes());
        hash.update(name);
        hash.update((content.len() as u64).to_le_bytes());
        hash.update(content);
    };
    for file in &files {
        println!("cargo::rerun-if-changed={}", file.display());
        add(&file.to_string_lossy(), &fs::read(file)?);
    }
    // Watch the directory too, to detect new files.
    println!("cargo::rerun-if-changed=src");
    for name in SETTINGS {
        add(name, env::var(name).unwrap_or_default().as_bytes());
    }
    let digits: String = hash
        .finalize()
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect();
    println!("cargo::rustc-env=STRATA_BUILD={digits}");
    Ok(())
}

fn collect(directory: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            collect(&path, files)?
        } else {
            files.push(path)
        }
    }
    Ok(())
}
