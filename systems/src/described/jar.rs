//! Stores that are Java archives: that `java` is installed says nothing of them, nor does its version.

use super::description::Description;
use super::placeholders::StaticNames;
use crate::{Error, Result};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The archive that `server.jar` names, if it names any; else an error that says which setting tells where it is.
pub fn find(
    description: &Description,
    settings: &BTreeMap<String, String>,
) -> Result<Option<PathBuf>> {
    let patterns = &description.server.jar;
    let filled = patterns
        .iter()
        .filter_map(|pattern| pattern.fill(&StaticNames::new(description, settings)).ok());
    let filled: Vec<String> = filled.collect();
    // Servers run in folders of their own, where a relative path would lead elsewhere.
    let whole = || {
        filled
            .iter()
            .map(Path::new)
            .filter(|path| path.is_absolute())
    };
    let found = whole().find_map(matching);
    if found.is_some() || patterns.is_empty() {
        return Ok(found);
    }
    let remedy = remedy(description);
    let problem = match whole().next() {
        Some(_) => "is not installed",
        None => "is no absolute path",
    };
    let (name, paths) = (&description.system, filled.join(" or "));
    Err(Error::Failed(format!(
        "{name}: {paths} {problem}{}",
        remedy.unwrap_or_default()
    )))
}

/// Which setting tells where the archive is, to be appended to a sentence.
pub fn remedy(description: &Description) -> Option<String> {
    description.server.jar.first()?.names().find_map(|name| {
        let key = name.name.strip_prefix("set.")?;
        let variable = description.settings.get(key)?.variable.as_ref();
        let or = variable
            .map(|name| format!(" or {name}"))
            .unwrap_or_default();
        Some(format!("; say where it is with --set {key}=/PATH{or}"))
    })
}

/// With anything for a `*` in its name. Of several the shortest: the others are its sources or its tests.
fn matching(pattern: &Path) -> Option<PathBuf> {
    let Some((before, after)) = pattern.file_name()?.to_str()?.split_once('*') else {
        return pattern.is_file().then(|| pattern.to_owned());
    };
    let entries = pattern.parent()?.read_dir().ok()?.flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    names
        .filter(|name| name.starts_with(before) && name.ends_with(after))
        .min_by_key(|name| (name.len(), name.clone()))
        .map(|name| pattern.with_file_name(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_archive_is_found_in_any_version_or_the_error_says_what_to_set() {
        let mut shipped = crate::described::shipped::all().iter();
        let kafka = shipped.find(|one| one.system == "kafka").unwrap();
        let at = |home: &Path| find(kafka, &[("home".into(), home.display().to_string())].into());
        let home = tempfile::tempdir().unwrap();
        let missing = at(home.path()).unwrap_err().to_string();
        assert!(
            missing
                .ends_with("is not installed; say where it is with --set home=/PATH or KAFKA_HOME"),
            "{missing}"
        );
        assert!(
            at(Path::new("kafka"))
                .unwrap_err()
                .to_string()
                .contains("no absolute path")
        );
        let libs = home.path().join("libs");
        std::fs::create_dir(&libs).unwrap();
        for name in ["kafka-raft.jar", "kafka_3-9.1.jar", "kafka_3-9.1-test.jar"] {
            std::fs::write(libs.join(name), "").unwrap();
        }
        assert_eq!(at(home.path()).unwrap(), Some(libs.join("kafka_3-9.1.jar")));
    }
}
