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

/// A file that matches a pattern.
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
                "{text:?} must be a path below the data directory; only its file name may contain `*` and one `{{index}}` or \
                 `{{index|hex}}`"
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
            let metadata = entry.metadata().ok()?;
            self.matched(
                entry.file_name().to_str()?,
                metadata.len(),
                metadata.modified().ok()?,
            )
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
            r#"cd "$0" && stat -c '%s %Y %n' -- *; true"#,
            &directory,
        ];
        let listing = node
            .output_on_host(&argv.map(str::to_owned), "stat")
            .await?;
        let matching = listing.lines().filter_map(|line| {
            let mut fields = line.splitn(3, ' ');
            let (bytes, seconds) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
            self.matched(
                fields.next()?,
                bytes,
                SystemTime::UNIX_EPOCH + Duration::from_secs(seconds),
            )
        });
        Ok(matching.collect())
    }

    fn matched(&self, name: &str, bytes: u64, modified: SystemTime) -> Option<MatchedFile> {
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
