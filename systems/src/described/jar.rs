//! Locates stores that are JAR files. Neither the presence nor the version of `java` identifies such a store.

use super::description::Description;
use super::placeholders::StaticResolver;
use crate::{Error, Result};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Returns the file that `server.jar` names, or `None` if that field is empty. If the file is missing, the error names
/// the setting that locates it.
pub fn find(
    description: &Description,
    settings: &BTreeMap<String, String>,
) -> Result<Option<PathBuf>> {
    let patterns = &description.server.jar;
    let filled = patterns.iter().filter_map(|pattern| {
        pattern
            .fill(&StaticResolver::new(description, settings))
            .ok()
    });
    let filled: Vec<String> = filled.collect();
    // Servers run in their own directories, where a relative path would resolve differently.
    let absolute = || {
        filled
            .iter()
            .map(Path::new)
            .filter(|path| path.is_absolute())
    };
    let found = absolute().find_map(expand_wildcard);
    if found.is_some() || patterns.is_empty() {
        return Ok(found);
    }
    let remedy = remedy(description);
    let problem = match absolute().next() {
        Some(_) => "is not installed",
        None => "is not an absolute path",
    };
    let (name, paths) = (&description.system, filled.join(" or "));
    Err(Error::Failed(format!(
        "{name}: {paths} {problem}{}",
        remedy.unwrap_or_default()
    )))
}

/// Returns a hint, to append to an error, that names the setting for the JAR file's location.
pub fn remedy(description: &Description) -> Option<String> {
    description.server.jar.first()?.names().find_map(|name| {
        let key = name.name.strip_prefix("set.")?;
        let variable = description.settings.get(key)?.variable.as_ref();
        let alternative = variable
            .map(|name| format!(" or {name}"))
            .unwrap_or_default();
        Some(format!(
            "; set its location with --set {key}=/PATH{alternative}"
        ))
    })
}

/// Expands a `*` in the file name. The shortest match wins, because the longer ones hold sources or tests.
fn expand_wildcard(pattern: &Path) -> Option<PathBuf> {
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
    fn a_jar_is_found_in_any_version_or_the_error_names_the_setting() {
        let mut shipped = crate::described::shipped::all().iter();
        let kafka = shipped
            .find(|candidate| candidate.system == "kafka")
            .unwrap();
        let find_in =
            |home: &Path| find(kafka, &[("home".into(), home.display().to_string())].into());
        let home = tempfile::tempdir().unwrap();
        let missing = find_in(home.path()).unwrap_err().to_string();
        assert!(
            missing.ends_with(
                "is not installed; set its location with --set home=/PATH or KAFKA_HOME"
            ),
            "{missing}"
        );
        assert!(
            find_in(Path::new("kafka"))
                .unwrap_err()
                .to_string()
                .contains("not an absolute path")
        );
        let libs = home.path().join("libs");
        std::fs::create_dir(&libs).unwrap();
        for name in ["kafka-raft.jar", "kafka_3-9.1.jar", "kafka_3-9.1-test.jar"] {
            std::fs::write(libs.join(name), "").unwrap();
        }
        assert_eq!(
            find_in(home.path()).unwrap(),
            Some(libs.join("kafka_3-9.1.jar"))
        );
    }
}
