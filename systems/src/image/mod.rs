//! Container images, which are read from an archive, a directory or a registry and kept unpacked in the user's cache.
//!
//! `manifest` finds the layers of an image, `registry` pulls them, and `cache` stores the unpacked result.
//! [`testbed::container`] runs programs in it.

pub(crate) mod cache;
mod manifest;
mod registry;

use serde::Deserialize;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use testbed::tree::resolve;

/// The `PATH` of an image that does not set one.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// CPU architectures whose OCI name differs from their Linux name.
const ARCHITECTURES: [(&str, &str); 2] = [("amd64", "x86_64"), ("arm64", "aarch64")];

/// Where an image comes from.
#[derive(Clone, Debug, PartialEq)]
pub enum Source {
    /// An archive or an OCI layout, with an optional tag that selects one of its images.
    Saved(PathBuf, Option<String>),
    Registry(String),
    /// A directory that is used as the root file system.
    Directory(PathBuf),
}

/// An unpacked image.
pub struct Image {
    /// The hash of the configuration, which includes the hashes of all layers. It does not depend on the image's
    /// source.
    pub id: String,
    /// The manifest digest, by which registries identify the image.
    pub digest: Option<String>,
    pub root: PathBuf,
    /// The file whose hash is the id.
    pub configuration: PathBuf,
    /// The CPU architecture, as `uname -m` prints it.
    pub architecture: Option<String>,
    pub defaults: Defaults,
    /// Holds a shared lock that keeps the image in the cache.
    _lock: File,
}

/// The run configuration of an image. Tools write `null` for unset fields.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Defaults {
    user: Option<String>,
    env: Option<Vec<String>>,
    entrypoint: Option<Vec<String>>,
    cmd: Option<Vec<String>>,
    pub working_dir: Option<String>,
    pub volumes: Option<BTreeMap<String, serde::de::IgnoredAny>>,
}

impl Source {
    /// Interprets the `image:` field of a description in the given directory. A name that looks like a path is never
    /// sent to a registry.
    pub fn parse(name: &str, dir: &Path) -> Self {
        let (path, tag) = match name.split_once(':') {
            Some((path, tag)) if !dir.join(name).exists() => (path, Some(tag.to_owned())),
            _ => (name, None),
        };
        let is_path = path.starts_with(['.', '/', '~'])
            || [".tar", ".tgz", ".gz", ".zst"]
                .iter()
                .any(|end| path.to_lowercase().ends_with(end))
            || dir.join(path).join("oci-layout").exists();
        if is_path {
            Self::Saved(dir.join(path).components().collect(), tag)
        } else {
            Self::Registry(name.to_owned())
        }
    }

    pub fn path(&self) -> Option<&Path> {
        match self {
            Self::Saved(path, _) | Self::Directory(path) => Some(path),
            Self::Registry(_) => None,
        }
    }
}

impl Defaults {
    /// Returns the entry point followed by the given arguments, or by the image's default command if there are none.
    pub fn command(&self, entrypoint: Option<Vec<String>>, mut argv: Vec<String>) -> Vec<String> {
        if let Some(entrypoint) = entrypoint {
            return [entrypoint, argv].concat();
        }
        let mut entrypoint = self.entrypoint.clone().unwrap_or_default();
        let default_cmd = self.cmd.clone().unwrap_or_default();
        match (entrypoint.last(), argv.first()) {
            (_, None) => argv = default_cmd,
            (None, Some(first)) if first.starts_with('-') => {
                entrypoint.extend(default_cmd.into_iter().take(1))
            }
            // The description repeats the program's name, as it would for an installed program.
            (Some(program), Some(first)) if Path::new(program).ends_with(first) => {
                drop(argv.remove(0))
            }
            _ => {}
        }
        [entrypoint, argv].concat()
    }

    pub fn variables(&self) -> impl Iterator<Item = (String, String)> {
        let pairs = self
            .env
            .iter()
            .flatten()
            .filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned()))
    }

    pub fn path(&self) -> String {
        let path = self.variables().find(|(name, _)| name == "PATH");
        path.map_or(PATH.into(), |(_, path)| path)
    }
}

impl Image {
    /// Locates a program in the image. `path` is a colon-separated list of directories.
    pub fn find(&self, word: &str, path: &str) -> Option<PathBuf> {
        let dirs = if word.contains('/') {
            self.defaults.working_dir.as_deref().unwrap_or_default()
        } else {
            path
        };
        let candidates = dirs.split(':').map(|dir| Path::new(dir).join(word));
        candidates
            .flat_map(|candidate| resolve(&self.root, &candidate))
            .find(|file| file.is_file())
    }

    /// Returns the user id, group id and home directory. Switching users is impossible in the container, so an entry
    /// point that would drop root starts as an unprivileged user instead.
    pub fn user(&self, unprivileged: bool) -> io::Result<((u32, u32), String)> {
        let configured = self
            .defaults
            .user
            .as_deref()
            .filter(|user| !user.is_empty())
            .unwrap_or("0");
        let (user, group) = configured.split_once(':').unwrap_or((configured, ""));
        let (mut uid, mut fields) = self.account("/etc/passwd", user)?;
        if uid == 0 && (unprivileged || self.drops_root()) {
            (uid, fields) = self.account("/etc/passwd", "1000")?;
        }
        let gid = match group {
            "" => fields.get(3).and_then(|gid| gid.parse().ok()).unwrap_or(0),
            group => self.account("/etc/group", group)?.0,
        };
        Ok(((uid, gid), fields.get(5).cloned().unwrap_or("/".into())))
    }

    /// Returns the id of a user or group, and the fields of its line in `file`, if it has one.
    fn account(&self, file: &str, name: &str) -> io::Result<(u32, Vec<String>)> {
        let name = if name == "root" { "0" } else { name };
        let text = fs::read_to_string(resolve(&self.root, Path::new(file))?).unwrap_or_default();
        let mut lines = text
            .lines()
            .map(|line| Vec::from_iter(line.split(':').map(str::to_owned)));
        let fields = lines
            .find(|fields| fields.len() > 2 && (fields[0] == name || fields[2] == name))
            .unwrap_or_default();
        let number = fields.get(2).map_or(name, String::as_str).parse();
        let number = number.map_err(|_| {
            io::Error::other(format!("it runs as `{name}`, which is not in its {file}"))
        })?;
        Ok((number, fields))
    }

    /// Returns whether the entry point is a script that switches to another user when it is started as root.
    fn drops_root(&self) -> bool {
        let argv = self.defaults.entrypoint.iter().flatten();
        let files =
            argv.filter_map(|word| File::open(self.find(word, &self.defaults.path())?).ok());
        let mut texts = files.flat_map(|file| io::read_to_string(file.take(1 << 20)));
        texts.any(|text| {
            ["gosu", "su-exec", "setpriv", "--userspec"]
                .iter()
                .any(|tool| text.contains(tool))
        })
    }
}

/// Converts an OCI architecture name to its Linux name.
fn linux_arch(architecture: &str) -> &str {
    let known = ARCHITECTURES.iter().find(|(name, _)| *name == architecture);
    known.map_or(architecture, |(_, arch)| arch)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_arguments_follow_the_entry_point() {
        let argv = |text: &str| Vec::from_iter(text.split_whitespace().map(str::to_owned));
        for (entrypoint, cmd, start, expected) in [
            ("enter.sh", "db -x", "", "enter.sh db -x"),
            ("enter.sh", "db -x", "db -y", "enter.sh db -y"),
            ("/bin/db", "", "db -y", "/bin/db -y"),
            ("/bin/db", "-x", "-y", "/bin/db -y"),
            ("", "db -x", "-y", "db -y"),
            ("", "sh", "db", "db"),
        ] {
            let (entrypoint, cmd) = (Some(argv(entrypoint)), Some(argv(cmd)));
            let defaults = Defaults {
                entrypoint,
                cmd,
                ..Defaults::default()
            };
            assert_eq!(defaults.command(None, argv(start)), argv(expected));
            assert_eq!(defaults.command(Some(vec![]), argv(start)), argv(start));
        }
    }

    #[test]
    fn a_missing_file_is_not_mistaken_for_a_registry_name() {
        let source = |name| Source::parse(name, Path::new("/none"));
        assert_eq!(source("db.TAR"), Source::Saved("/none/db.TAR".into(), None));
        assert_eq!(
            source("./all:db:7"),
            Source::Saved("/none/all".into(), Some("db:7".into()))
        );
        assert_eq!(source("db:7"), Source::Registry("db:7".into()));
    }
}
