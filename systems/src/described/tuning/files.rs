//! Finds the checkpoint and log files of a server by patterns.

use crate::Result;
use crate::described::NodeContext;
use schemars::JsonSchema;
use serde::Deserialize;
use std::fs;
use std::path::{Component, Path};
use std::time::{Duration, SystemTime};

/// Placeholders for the log index in a file name, each with its radix.
const INDEX_PLACEHOLDERS: [(&str, u32); 2] = [("{index}", 10), ("{index|hex}", 16)];

const TEMPORARY: &str = ".tmp";

/// A file that matches a pattern, or a directory with the size of all its files.
pub(super) struct MatchedFile {
    /// The log index in its name.
    pub index: Option<u64>,
    pub bytes: u64,
    pub modified: SystemTime,
}

/// A path below the data directory. Its file name may contain `*` and one of [`INDEX_PLACEHOLDERS`].
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(try_from = "String")]
#[schemars(description = "A path below the data directory.")]
pub(super) struct FilePattern {
    directory: String,
    /// The file name, with `*` in place of the index.
    name: String,
    /// Which `*` is the index, and its radix.
    index: Option<(usize, u32)>,
}

impl TryFrom<String> for FilePattern {
    type Error = String;

    fn try_from(text: String) -> std::result::Result<Self, String> {
        let (directory, name) = text.rsplit_once('/').unwrap_or(("", &text));
        let (mut name, mut index) = (name.to_owned(), None);
        for (placeholder, radix) in INDEX_PLACEHOLDERS {
            if let Some((before, after)) = name.split_once(placeholder).filter(|_| index.is_none())
            {
                index = Some((before.matches('*').count(), radix));
                name = format!("{before}*{after}");
            }
        }
        let mut components = Path::new(&text).components();
        if name.is_empty()
            || name.contains('{')
            || directory.contains(['*', '{'])
            || !components.all(|part| matches!(part, Component::Normal(_)))
        {
            return Err(format!(
                "{text:?} must be a path below the data directory; only its last part may contain `*` and one `{{index}}` or \
                 `{{index|hex}}`. If a snapshot is a directory, end the path there"
            ));
        }
        Ok(Self {
            directory: directory.to_owned(),
            name,
            index,
        })
    }
}

impl FilePattern {
    pub fn has_index(&self) -> bool {
        self.index.is_some()
    }

    /// Returns the matching files of a data directory on this machine.
    pub fn find(&self, data: &Path) -> Vec<MatchedFile> {
        let entries = fs::read_dir(data.join(&self.directory));
        let matching = entries.into_iter().flatten().flatten().filter_map(|entry| {
            let (metadata, name) = (entry.metadata().ok()?, entry.file_name());
            let mut matched =
                self.matched(name.to_str()?, metadata.len(), metadata.modified().ok()?)?;
            if metadata.is_dir() {
                matched.bytes = testbed::files::bytes(&entry.path()).ok()?;
            }
            Some(matched)
        });
        matching.collect()
    }

    /// Returns the matching files of a node, on any machine.
    pub async fn find_on(&self, node: &NodeContext, is_remote: bool) -> Result<Vec<MatchedFile>> {
        let data = crate::data_dir(node.node().as_ref());
        if !is_remote {
            return Ok(self.find(&data));
        }
        let directory = data.join(&self.directory).display().to_string();
        let argv = [
            "sh",
            "-c",
            r#"cd "$0" && { stat -c '%s %Y %n' -- *; for each in */; do [ -d "$each" ] && find "./$each" -type f -exec stat -c "%s 0 $each" {} +; done; }; true"#,
            &directory,
        ];
        let listing = node
            .output_on_host(&argv.map(str::to_owned), "stat")
            .await?;
        Ok(self.matched_in_listing(&listing))
    }

    /// Reads lines of size, time and name. A name that ends in `/` stands for one of the files in that directory.
    fn matched_in_listing(&self, listing: &str) -> Vec<MatchedFile> {
        let entries = Vec::from_iter(listing.lines().filter_map(|line| {
            let mut fields = line.splitn(3, ' ');
            let bytes: u64 = fields.next()?.parse().ok()?;
            Some((bytes, fields.next()?.parse().ok()?, fields.next()?))
        }));
        let matching = entries.iter().filter(|(.., name)| !name.ends_with('/'));
        let matching = matching.filter_map(|(own_bytes, seconds, name)| {
            let inside = entries
                .iter()
                .filter(|(.., other)| other.strip_suffix('/') == Some(name));
            let bytes = inside
                .map(|(bytes, ..)| *bytes)
                .reduce(|sum, bytes| sum + bytes);
            let modified = SystemTime::UNIX_EPOCH + Duration::from_secs(*seconds);
            self.matched(name, bytes.unwrap_or(*own_bytes), modified)
        });
        matching.collect()
    }

    fn matched(&self, name: &str, bytes: u64, modified: SystemTime) -> Option<MatchedFile> {
        // A pattern that ends in `*` would also match a snapshot that is still being written.
        if name.ends_with(TEMPORARY) && !self.name.ends_with(TEMPORARY) {
            return None;
        }
        let parts = captures(&self.name, name)?;
        let index = match self.index {
            Some((part, radix)) => Some(u64::from_str_radix(parts[part], radix).ok()?),
            None => None,
        };
        Some(MatchedFile {
            index,
            bytes,
            modified,
        })
    }
}

/// Returns the text that each `*` of `pattern` matches in `name`, or `None` if the name does not match.
fn captures<'a>(pattern: &str, name: &'a str) -> Option<Vec<&'a str>> {
    let Some((prefix, rest)) = pattern.split_once('*') else {
        return (pattern == name).then(Vec::new);
    };
    let name = name.strip_prefix(prefix)?;
    (0..=name.len()).find_map(|end| {
        let (captured, after) = name.split_at_checked(end)?;
        Some([vec![captured], captures(rest, after)?].concat())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_that_is_a_directory_has_the_size_of_its_files_once_it_is_complete() {
        let root = tempfile::tempdir().unwrap();
        for directory in ["2-705-17", "2-900-18.tmp"] {
            let directory = root.path().join("snapshots").join(directory);
            fs::create_dir_all(&directory).unwrap();
            fs::write(directory.join("state.bin"), [0; 9_000]).unwrap();
            fs::write(directory.join("meta.json"), [0; 50]).unwrap();
        }
        let pattern = FilePattern::try_from("snapshots/*-{index}-*".to_owned()).unwrap();
        let listing = "4096 7 2-705-17\n4096 8 2-900-18.tmp\n9000 0 2-705-17/\n50 0 2-705-17/\n1 0 2-900-18.tmp/";
        for found in [
            pattern.find(root.path()),
            pattern.matched_in_listing(listing),
        ] {
            let found = Vec::from_iter(found.iter().map(|each| (each.index, each.bytes)));
            assert_eq!(found, [(Some(705), 9_050)]);
        }
    }
}
