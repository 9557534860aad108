//! Translates volumes, bind mounts, configs and secrets.
//!
//! Data must start empty and be stored under `{data}`, where disk faults reach it. Configuration is copied to each
//! node.

use super::hosts::escaped;
use super::project::Project;
use super::roles::{Roles, names};
use super::service::{Mount, Service};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// Words in the path of a mount that holds configuration or code.
const CONFIGURATION: [&str; 14] = [
    "etc",
    "conf",
    "config",
    "configuration",
    "cert",
    "certificate",
    "ssl",
    "tls",
    "secret",
    "init",
    "initdb",
    "script",
    "plugin",
    "bin",
];
/// Maximum number of mounted files and directories to search for names of servers.
const MAX_SEARCHED_FILES: usize = 1000;

#[derive(Default)]
pub struct Mounts {
    /// For each server, the templates of its mount sources, keyed by path in the container.
    pub of_servers: Vec<BTreeMap<String, String>>,
    /// Templates for `server.files`.
    pub files: BTreeMap<String, String>,
    /// The contents of the mounted files.
    pub texts: Vec<String>,
    /// Whether something is mounted that could name servers unnoticed, such as a certificate.
    pub has_unsearchable: bool,
}

struct Translator<'a> {
    project: &'a Project,
    roles: &'a Roles,
    /// The directory of the description.
    directory: &'a Path,
    mounts: Mounts,
    searched: BTreeSet<PathBuf>,
    /// Note templates, each with the subjects that replace its `{}`.
    notes: BTreeMap<String, BTreeSet<String>>,
}

pub fn translate(
    project: &Project,
    roles: &Roles,
    directory: &Path,
    notes: &mut Vec<String>,
) -> Mounts {
    let mut translator = Translator {
        project,
        roles,
        directory,
        mounts: Mounts::default(),
        searched: BTreeSet::new(),
        notes: BTreeMap::new(),
    };
    for server in &roles.servers {
        let mounts = server
            .mounts
            .iter()
            .filter_map(|(target, mount)| Some((target.clone(), translator.mount(target, mount)?)));
        let mounts = mounts.collect();
        translator.note_data_outside(server, &mounts);
        translator.mounts.of_servers.push(mounts);
    }
    notes.extend(
        translator
            .notes
            .iter()
            .map(|(note, subjects)| note.replacen("{}", &subjects.iter().join(", "), 1)),
    );
    translator.mounts
}

impl Translator<'_> {
    fn note(&mut self, note: &str, subject: impl ToString) {
        self.notes
            .entry(note.to_owned())
            .or_default()
            .insert(subject.to_string());
    }

    /// Returns the template of the mount's source, or None if it is left out.
    fn mount(&mut self, target: &str, mount: &Mount) -> Option<String> {
        let data = format!(
            "{{data}}/{}",
            escaped(&target.trim_matches('/').replace('/', "-"))
        );
        match mount {
            Mount::Volume(None) => Some(data),
            Mount::Volume(Some(name)) => {
                let uses =
                    |definition: &&Service| definition.mounts.values().any(|other| other == mount);
                let others = names(self.roles.others.iter().filter(uses), ", ");
                if !others.is_empty() {
                    self.mounts.has_unsearchable = true;
                    let note = "these volumes start empty, because services that may fill them are left out: {}; mount a directory with their files instead";
                    self.note(note, format!("{name} ({others})"));
                }
                if self.roles.servers.iter().filter(uses).count() == 1 {
                    return Some(data);
                }
                self.note("the servers share these volumes: {}; they are stored in {shared}, which works only on one machine and which faults of a single node's disk do not hit", name);
                Some(format!("{{shared}}/{}", escaped(&name.replace('/', "-"))))
            }
            Mount::Bind {
                source,
                is_read_only,
                is_foreign,
            } => self.bind(target, source, *is_read_only, *is_foreign, data),
            Mount::Inline { name, content } => {
                if self
                    .mounts
                    .files
                    .insert(name.clone(), escaped(content))
                    .is_none()
                {
                    self.add_text(content.clone());
                }
                Some(format!("{{dir}}/{}", escaped(name)))
            }
            Mount::Unsupported(what) => {
                self.mounts.has_unsearchable = true;
                self.note(
                    "these mounts cannot be translated, and became empty data directories: {}",
                    format!("{target} ({what})"),
                );
                Some(data)
            }
        }
    }

    fn bind(
        &mut self,
        target: &str,
        source: &Path,
        is_read_only: bool,
        is_foreign: bool,
        data: String,
    ) -> Option<String> {
        let is_same =
            |mount: &Mount| matches!(mount, Mount::Bind { source: other, .. } if other == source);
        let users = self
            .roles
            .servers
            .iter()
            .filter(|definition| definition.mounts.values().any(is_same))
            .count();
        let shown = if is_foreign {
            source.display().to_string()
        } else {
            relative(&self.project.directory, source)
        };
        let words = || target.split(|c: char| !c.is_alphabetic());
        let is_named = |word: &str| CONFIGURATION.contains(&word.strip_suffix('s').unwrap_or(word));
        let has_configuration = words().any(|word| CONFIGURATION.contains(&word) || is_named(word));
        let has_data = words().any(|word| word.starts_with("data") || word.ends_with("data"));
        let has_log = words().any(|word| word.ends_with("log") || word.ends_with("logs"));
        let looks_like_configuration = is_read_only
            || has_configuration && !has_data
            || !source.is_dir() && Path::new(target).extension().is_some();
        let looks_like_data = has_data
            || has_log
            || target.starts_with("/var/lib/") && !target.starts_with("/var/lib/docker");
        let is_common = users == self.roles.servers.len();
        let is_data = !source.is_file()
            && !looks_like_configuration
            && (looks_like_data || !is_common || !source.exists());
        if is_data {
            self.note(
                "these directories are treated as data, so each node starts with an empty one: {}",
                &shown,
            );
            if users > 1 {
                self.note("the servers share these directories in the Compose file, but not here: {}; use {shared} if they must", &shown);
            }
            return Some(data);
        }
        if is_foreign {
            self.mounts.has_unsearchable = true;
            self.note(
                "these mounts are not part of the project and are left out: {}",
                shown,
            );
            return None;
        }
        if !source.exists() {
            self.note(
                "these mounted files do not exist yet, and a run needs them: {}",
                &shown,
            );
        } else if source.is_dir() && !looks_like_configuration {
            self.note("each node gets a copy of these directories: {}; if the store keeps data there, mount {data} instead", &shown);
        }
        self.search(source);
        Some(escaped(&relative(self.directory, source)))
    }

    /// Collects the text of a file, or of the files in a directory.
    fn search(&mut self, path: &Path) {
        if self.searched.len() == MAX_SEARCHED_FILES {
            self.mounts.has_unsearchable = true;
        } else if !self.searched.insert(path.to_owned()) {
            // Another server mounts it too.
        } else if let Ok(entries) = std::fs::read_dir(path) {
            entries
                .flatten()
                .take(MAX_SEARCHED_FILES)
                .for_each(|entry| self.search(&entry.path()));
        } else if path.is_file()
            && self.project.budget.spend(0).is_ok()
            && let Ok(text) = self.project.budget.read(path)
        {
            self.add_text(text);
        } else {
            self.mounts.has_unsearchable = true;
        }
    }

    fn add_text(&mut self, text: String) {
        self.mounts.has_unsearchable |= text.contains("-----BEGIN");
        self.mounts.texts.push(text);
    }

    /// Adds a note for settings such as `--data-dir=/tmp/db` that point outside all data mounts.
    fn note_data_outside(&mut self, server: &Service, mounts: &BTreeMap<String, String>) {
        let volumes = Vec::from_iter(
            mounts
                .iter()
                .filter(|(_, source)| source.starts_with("{data}"))
                .map(|(target, _)| target),
        );
        let arguments = server
            .argv()
            .flat_map(|word| word.split([' ', '=']))
            .tuple_windows();
        let variables = server
            .environment
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()));
        let mut is_named = false;
        for (name, path) in arguments
            .filter(|(option, _): &(&str, &str)| option.starts_with('-'))
            .chain(variables)
        {
            let key = name.to_lowercase().replace(['-', '_', '.'], "");
            let is_data = key == "dir"
                || [
                    "data", "datadir", "datapath", "dbpath", "store", "storedir", "logdirs",
                    "waldir",
                ]
                .iter()
                .any(|end| key.ends_with(end));
            if is_data
                && path.starts_with('/')
                && !volumes
                    .iter()
                    .any(|volume| Path::new(path).starts_with(volume))
            {
                is_named = true;
                let note = "the data seems to be outside every volume: {}; unless the image declares one there, add it to `server.mounts` as {data}, or power losses and disk faults miss the data";
                self.note(note, format!("{name} is {path}"));
            }
        }
        if volumes.is_empty() && !is_named {
            let note = "these servers have no data volume: {}; unless the image declares one, add their data directory to `server.mounts` as {data}, or power losses and disk faults miss the data";
            self.note(note, &server.name);
        }
    }
}

/// Returns `path` relative to `directory`, or unchanged if they have only the root in common.
fn relative(directory: &Path, path: &Path) -> String {
    let mut ancestors = directory.ancestors().enumerate();
    let Some((levels, rest)) =
        ancestors.find_map(|(levels, outer)| Some((levels, path.strip_prefix(outer).ok()?)))
    else {
        return path.display().to_string();
    };
    match levels {
        0 => format!("./{}", rest.display()),
        _ if levels + 1 == directory.components().count() => path.display().to_string(),
        _ => format!("{}{}", "../".repeat(levels), rest.display()),
    }
}
