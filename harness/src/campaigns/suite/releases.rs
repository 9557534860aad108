//! The programs of the releases that tests name. Users fetch them; nothing is downloaded here.

use super::spec::Test;
use crate::spec::Setting;
use std::path::{Path, PathBuf};
use systems::registry::{self, Options};

/// Packages keep their programs in folders such as `usr/bin`.
const DEPTH: usize = 3;

/// The number in what a program prints as its version.
pub fn number(version: &str) -> Option<&str> {
    let words = version.split(|sign: char| sign != '.' && !sign.is_ascii_digit());
    words
        .map(|word| word.trim_matches('.'))
        .find(|word| word.contains('.'))
}

/// Whether a program that prints this version is of the release: 3.5.2 is of 3.5, and 3.5.28 is not of 3.5.2.
pub fn is_of(version: &str, release: &str) -> bool {
    let rest =
        number(version).and_then(|found| found.strip_prefix(number(release).unwrap_or(release)));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// The setting that tells a store with a Java archive where it is installed.
pub const HOME: &str = "home";

/// Makes a test run this release from below `releases`, unless that is the installed one.
pub fn select(test: &mut Test, release: &str, releases: &Path) -> Result<(), String> {
    let system = &test.spec.system;
    let description = registry::described(system).map_err(|error| error.to_string())?;
    let java_store = description
        .filter(|store| !store.server.jar.is_empty() && store.settings.contains_key(HOME));
    let Some(store) = java_store else {
        test.binary = find(system, release, releases)?;
        return Ok(());
    };
    let home = releases.join(format!("{}-{release}", store.system));
    let home = std::path::absolute(home).map_err(|error| error.to_string())?;
    let mut options = Options::default();
    if home.is_dir() {
        options
            .settings
            .insert(HOME.into(), home.display().to_string());
    }
    let settings = options.settings.clone();
    let versions = registry::by_name(system, options).map(|system| system.versions());
    if !(versions.iter().flatten()).any(|(_, version)| is_of(version, release)) {
        return Err(format!(
            "{} {release} is not installed, and its archives are not below {}",
            store.system,
            home.display()
        ));
    }
    (test.spec.settings).extend(
        settings
            .into_iter()
            .map(|(key, value)| (key, Setting(value))),
    );
    Ok(())
}

/// The program of a release below `releases`; none if the installed one is of it.
pub fn find(system: &str, release: &str, releases: &Path) -> Result<Option<PathBuf>, String> {
    let description = registry::described(system).map_err(|error| error.to_string())?;
    let (store, program) = match description {
        Some(store) => {
            let defaults = store.settle(&Default::default());
            let program = store.server_program(&defaults.map_err(|error| error.to_string())?);
            (store.system.as_str(), program.unwrap_or_default())
        }
        None => (system, system.to_owned()),
    };
    let program = program.rsplit('/').next().unwrap_or_default();
    let [by_program, by_store] =
        [program, store].map(|name| releases.join(format!("{name}-{release}")));
    let folder = if by_program.is_dir() {
        by_program
    } else {
        by_store
    };
    // The largest: a package for Python has a script of the same name, which starts it.
    let found = below(&folder, program, DEPTH).and_then(|(_, path)| std::path::absolute(path).ok());
    let system = registry::by_name(
        system,
        Options {
            binary: found.clone(),
            ..Options::default()
        },
    );
    let version = system
        .ok()
        .and_then(|system| system.versions().into_iter().next());
    match (found, version) {
        (found, Some((_, version))) if is_of(&version, release) => Ok(found),
        (Some(path), Some((_, version))) => Err(format!(
            "{} is not of release {release}: it says `{version}`",
            path.display()
        )),
        (Some(path), None) => Ok(Some(path)),
        (None, _) => Err(format!(
            "{store} {release} is not installed, and there is no `{program}` below {}",
            folder.display()
        )),
    }
}

fn below(folder: &Path, name: &str, depth: usize) -> Option<(u64, PathBuf)> {
    let paths = folder.read_dir().ok()?.flatten().map(|entry| entry.path());
    let found = paths.filter_map(|path| match path.metadata().ok()? {
        file if file.is_dir() => below(&path, name, depth.checked_sub(1)?),
        file => path.ends_with(name).then_some((file.len(), path)),
    });
    found.max()
}

#[cfg(test)]
mod tests {
    use super::is_of;

    #[test]
    fn a_release_is_told_by_whole_numbers() {
        assert!(is_of("etcd Version: 3.5.28", "3.5") && is_of("nats-server: v2.9.10", "2.9.10"));
        assert!(!is_of("etcd Version: 3.5.28", "3.5.2") && !is_of("13.5.2", "3.5.2"));
    }
}
