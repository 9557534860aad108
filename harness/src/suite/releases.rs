//! Finds the executables of the releases that tests specify. Users download them; this module never does.

use super::spec::TestCase;
use crate::spec::{Setting, TestSpec};
use std::path::{Path, PathBuf};
use systems::registry::{self, Options};

/// Maximum search depth. Packages put their executables in subdirectories such as `usr/bin`.
const MAX_DEPTH: usize = 3;

/// Extracts the version number from a program's version output.
pub fn number(version: &str) -> Option<&str> {
    let tokens = version.split(|c: char| c != '.' && !c.is_ascii_digit());
    tokens
        .map(|word| word.trim_matches('.'))
        .find(|word| word.contains('.'))
}

/// Returns whether a version belongs to a release: 3.5.2 belongs to 3.5, but 3.5.28 does not belong to 3.5.2.
pub fn matches_release(version: &str, release: &str) -> bool {
    let rest =
        number(version).and_then(|found| found.strip_prefix(number(release).unwrap_or(release)));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// The setting that holds the installation directory of a store that runs from a Java archive.
const HOME: &str = "home";
/// The setting that holds the executable of a store that a wrapper starts.
const EXECUTABLE: &str = "executable";
/// The settings that may hold the directory of a library that the store's program loads.
const LIBRARY_SETTINGS: [&str; 2] = ["lib", "library"];

/// Configures a test to use this release from below `releases`, unless it is the installed one.
pub fn select(test: &mut TestCase, release: &str, releases: &Path) -> Result<(), String> {
    let system = &test.spec.system;
    let Some(store) = registry::described(system).map_err(|error| error.to_string())? else {
        test.binary = find(system, release, releases)?;
        return Ok(());
    };
    let directory = releases.join(format!("{}-{release}", store.system));
    let directory = std::path::absolute(directory).map_err(|error| error.to_string())?;
    let has_setting = |name: &&str| store.settings.contains_key(*name);
    let setting = if !store.server.jar.is_empty() && has_setting(&HOME) {
        HOME
    } else {
        match (
            find(system, release, releases),
            LIBRARY_SETTINGS
                .into_iter()
                .chain([EXECUTABLE])
                .find(has_setting),
        ) {
            (Err(_), Some(setting)) => setting,
            (binary, _) => return binary.map(|binary| test.binary = binary),
        }
    };
    let found = if setting == EXECUTABLE {
        find_largest(&directory, &store.system, MAX_DEPTH).map(|(_, path)| path)
    } else {
        directory.is_dir().then(|| directory.clone())
    };
    let found = found.map(|path| path.display().to_string());
    let mut options = Options::default();
    if let Some(path) = &found {
        options.settings.insert(setting.into(), path.clone());
    }
    let is_release = registry::by_name(system, options).is_ok_and(|system| {
        let versions = system.versions();
        // Without a way to query the version, the name of the directory is trusted.
        let is_trusted =
            found.is_some() && store.server.version.is_empty() && store.server.jar.is_empty();
        is_trusted
            || versions
                .iter()
                .any(|(_, version)| matches_release(version, release))
    });
    if !is_release {
        return Err(format!(
            "{} {release} is not installed, and is not below {}",
            store.system,
            directory.display()
        ));
    }
    if let Some(path) = found {
        test.spec.settings.insert(setting.into(), Setting(path));
    }
    Ok(())
}

/// Removes the path that [`select`] has set, which differs between machines.
pub fn remove_directory(spec: &mut TestSpec, release: &str) {
    spec.settings.retain(|name, value| {
        let is_library =
            LIBRARY_SETTINGS.contains(&name.as_str()) && value.0.ends_with(&format!("-{release}"));
        let is_executable = name == EXECUTABLE && value.0.contains(&format!("-{release}/"));
        name != HOME && !is_library && !is_executable
    });
}

/// Returns the executable of a release below `releases`, or `None` if the installed executable is that release.
pub fn find(system: &str, release: &str, releases: &Path) -> Result<Option<PathBuf>, String> {
    let description = registry::described(system).map_err(|error| error.to_string())?;
    let (store, program) = match description {
        Some(store) => {
            let defaults = store.resolve_settings(&Default::default());
            let program = store.server_program(&defaults.map_err(|error| error.to_string())?);
            (store.system.as_str(), program.unwrap_or_default())
        }
        None => (system, system.to_owned()),
    };
    let program = program.rsplit('/').next().unwrap_or_default();
    let [by_program, by_store] =
        [program, store].map(|name| releases.join(format!("{name}-{release}")));
    let dir = if by_program.is_dir() {
        by_program
    } else {
        by_store
    };
    // Take the largest match, because a Python package also has a launcher script of the same name.
    let found =
        find_largest(&dir, program, MAX_DEPTH).and_then(|(_, path)| std::path::absolute(path).ok());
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
        (found, Some((_, version))) if matches_release(&version, release) => Ok(found),
        (Some(path), Some((_, version))) => Err(format!(
            "{} is not release {release}: it reports `{version}`",
            path.display()
        )),
        (Some(path), None) => Ok(Some(path)),
        (None, _) => Err(format!(
            "{store} {release} is not installed, and there is no `{program}` below {}",
            dir.display()
        )),
    }
}

fn find_largest(dir: &Path, name: &str, depth: usize) -> Option<(u64, PathBuf)> {
    let paths = dir.read_dir().ok()?.flatten().map(|entry| entry.path());
    let found = paths.filter_map(|path| match path.metadata().ok()? {
        file if file.is_dir() => find_largest(&path, name, depth.checked_sub(1)?),
        file => path.ends_with(name).then_some((file.len(), path)),
    });
    found.max()
}

#[cfg(test)]
mod tests {
    use super::matches_release;

    #[test]
    fn a_release_matches_only_whole_version_components() {
        assert!(
            matches_release("etcd Version: 3.5.28", "3.5")
                && matches_release("nats-server: v2.9.10", "2.9.10")
        );
        assert!(
            !matches_release("etcd Version: 3.5.28", "3.5.2")
                && !matches_release("13.5.2", "3.5.2")
        );
    }
}
