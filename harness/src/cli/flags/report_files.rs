//! The flags `--html` and `--markdown`, and other files that a command writes when it ends.

use super::heading;
use crate::exit::{At as _, Result};
use crate::series::create_parent;
use clap::Args;
use results::report::Document;
use rustix::fs::{Access, access};
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

/// Report files to write in addition to those in the results directory.
#[derive(Clone, Debug, Default, Args)]
pub struct ReportFiles {
    /// Also write the report as HTML to this file
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT)]
    pub html: Option<PathBuf>,
    /// Also write the report as Markdown to this file
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT)]
    pub markdown: Option<PathBuf>,
}

impl ReportFiles {
    /// Returns the files for one of several runs, such as `report-7.html` for `report.html`.
    pub(crate) fn with_seed(&self, seed: u64) -> Self {
        let rename = |path: &PathBuf| {
            let mut name = path.file_stem().unwrap_or_default().to_owned();
            name.push(format!("-{seed}"));
            if let Some(extension) = path.extension() {
                name.push(".");
                name.push(extension);
            }
            path.with_file_name(name)
        };
        Self {
            html: self.html.as_ref().map(rename),
            markdown: self.markdown.as_ref().map(rename),
        }
    }

    /// Fails if one of the files could not be written.
    pub(crate) fn check(&self) -> Result<()> {
        self.html
            .iter()
            .chain(&self.markdown)
            .try_for_each(|path| check_writable(path))
    }

    /// Writes the files. If they are copies of the page at `original`, their links lead to the same files.
    pub(crate) fn write(&self, document: &Document, original: Option<&Path>) -> Result<()> {
        let directory = original.and_then(Path::parent);
        if let Some(path) = &self.html {
            write_copy(path, &document.html(), ("<a href=\"", '"'), directory)?;
        }
        if let Some(path) = &self.markdown {
            write_copy(path, &document.markdown(), ("](", ')'), directory)?;
        }
        Ok(())
    }
}

/// Fails if a file could not be written, even after [`create_parent`]. It changes nothing.
pub(crate) fn check_writable(file: &Path) -> Result<()> {
    let absolute = std::path::absolute(file).usage_at(file)?;
    let existing = absolute
        .ancestors()
        .find(|path| path.exists())
        .unwrap_or(&absolute);
    if existing == absolute && existing.is_dir() {
        return Err("this is a directory; name a file").usage_at(file);
    }
    if existing != absolute && !existing.is_dir() {
        return Err(format!("{} is not a directory", existing.display())).usage_at(file);
    }
    access(existing, Access::WRITE_OK).usage_at(file)
}

/// Writes a page whose links are relative to `directory`. Each link is between `open` and `close`.
fn write_copy(
    path: &Path,
    page: &str,
    (open, close): (&str, char),
    directory: Option<&Path>,
) -> Result<()> {
    create_parent(path)?;
    let Some((directory, prefix)) =
        directory.and_then(|directory| Some((directory, link_prefix(path, directory)?)))
    else {
        return fs::write(path, page).usage_at(path);
    };
    let mut parts = page.split(open);
    let mut copy = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        copy += open;
        let target = part.split([close, '#']).next().unwrap_or_default();
        // Anchors, URLs and quoted text name no file of the report.
        if !target.is_empty() && Path::new(target).is_relative() && directory.join(target).exists()
        {
            copy += &prefix;
        }
        copy += part;
    }
    fs::write(path, copy).usage_at(path)
}

/// Returns the relative URL from a file to a directory, with a final slash unless it is empty.
fn link_prefix(file: &Path, directory: &Path) -> Option<String> {
    // A pipe or a terminal has no directory, so its links start at the current one.
    let is_stream = fs::metadata(file).is_ok_and(|existing| !existing.is_file());
    let from = if is_stream {
        std::env::current_dir().ok()?
    } else {
        std::path::absolute(file)
            .ok()?
            .parent()?
            .canonicalize()
            .ok()?
    };
    let to = directory.canonicalize().ok()?;
    let shared = from
        .iter()
        .zip(&to)
        .take_while(|(own, other)| own == other)
        .count();
    let mut prefix = "../".repeat(from.iter().count() - shared);
    for name in to.iter().skip(shared) {
        for byte in name.as_encoded_bytes() {
            if byte.is_ascii_alphanumeric() || b"-_.".contains(byte) {
                prefix.push(char::from(*byte));
            } else {
                write!(prefix, "%{byte:02X}").ok()?;
            }
        }
        prefix.push('/');
    }
    Some(prefix)
}

#[cfg(test)]
mod tests {
    use super::*;
    use results::report::document::{code, link};

    #[test]
    fn a_copy_links_to_the_files_of_the_original() {
        let root = tempfile::tempdir().unwrap();
        let path = |name| root.path().join(name);
        fs::create_dir_all(path("my (runs)/a")).unwrap();
        fs::write(path("my (runs)/a/report.html"), "").unwrap();
        let document = Document {
            conclusions: vec![
                link("run", "a/report.html#rto") + link("top", "#top") + code("[x](y)"),
            ],
            ..Document::default()
        };
        let files = ReportFiles {
            html: Some(path("new/dir/copy.html")),
            markdown: Some(path("copy.md")),
        };
        files.check().unwrap();
        files
            .write(&document, Some(&path("my (runs)/report.html")))
            .unwrap();
        let [html, markdown] =
            ["new/dir/copy.html", "copy.md"].map(|name| fs::read_to_string(path(name)).unwrap());
        assert!(
            html.contains(r#"href="../../my%20%28runs%29/a/report.html#rto""#)
                && html.contains(r##"href="#top""##)
        );
        assert!(
            markdown.contains("[run](my%20%28runs%29/a/report.html#rto)")
                && markdown.contains("`[x](y)`"),
            "{markdown}"
        );
    }

    #[test]
    fn a_directory_and_a_path_below_a_file_are_refused() {
        let root = tempfile::tempdir().unwrap();
        fs::write(root.path().join("file"), "").unwrap();
        for name in ["", "file/report.html"] {
            assert!(check_writable(&root.path().join(name)).is_err(), "{name}");
        }
    }
}
