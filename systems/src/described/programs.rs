//! Where the programs of a description are on this machine.

use super::description::{Description, Nothing, Settings};
use super::template::Template;
use crate::{Error, Result};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// Where programs are looked for beside the folders of `PATH`, which ordinary users often have without these.
const MORE_FOLDERS: [&str; 3] = ["/usr/local/sbin", "/usr/sbin", "/sbin"];

/// The server program of a description, or how to get it.
pub fn program(description: &Description) -> Result<PathBuf> {
    let word = description.server.start[0].fill(&Nothing);
    let word =
        word.map_err(|error| Error::Setting(format!("server.start: the program: {error}")))?;
    let found = find(&word, &description.folder, &description.server.paths);
    found.ok_or_else(|| not_installed(description, &word))
}

fn not_installed(description: &Description, word: &str) -> Error {
    let package = description.package.as_ref();
    let remedy = package.map(|package| format!("; on Debian: apt-get install {package}"));
    Error::Failed(format!(
        "{}: its program `{word}` is not installed{}",
        description.system,
        remedy.unwrap_or_default()
    ))
}

/// All commands of a description, with those of their words that are the same on every node and whether each is the program.
fn words(description: &Description, settings: &BTreeMap<String, String>) -> Vec<(bool, String)> {
    let server = &description.server;
    let client = description.client.iter().map(|client| &client.program);
    let commands = [&server.start, &server.version]
        .into_iter()
        .chain(&server.prepare)
        .chain(server.helpers.values())
        .chain(description.upkeep.values().map(|task| &task.command))
        .chain(client);
    let words = commands.flat_map(|command| command.iter().enumerate());
    words
        .filter_map(|(at, word)| Some((at == 0, word.fill(&Settings(settings)).ok()?)))
        .collect()
}

/// The store itself, if all programs and Java archives are there that a description runs: that Java is says nothing.
pub fn installed(description: &Description) -> Result<PathBuf> {
    let mut store = program(description)?;
    for (is_program, word) in words(description, &BTreeMap::new()) {
        for part in word
            .split(':')
            .filter(|part| is_program || part.ends_with(".jar"))
        {
            let found = find(part, &description.folder, &description.server.paths);
            let found = found.ok_or_else(|| not_installed(description, part))?;
            if !is_program {
                store = found;
            }
        }
    }
    Ok(store)
}

/// The programs and files that the commands of a description name, as paths that begin at its folder or at the root.
pub fn named_files(
    description: &Description,
    settings: &BTreeMap<String, String>,
) -> BTreeSet<PathBuf> {
    let mut files = BTreeSet::new();
    for (is_program, word) in words(description, settings) {
        if is_program && !word.contains('/') {
            files.extend(find(&word, &description.folder, &description.server.paths));
            continue;
        }
        let parts = word.split([':', '=', ' ']).chain([word.as_str()]);
        let is_file = |part: &&str| match part.starts_with('/') {
            true => Path::new(part).is_file(),
            false => beside(description, part).is_some(),
        };
        files.extend(parts.filter(is_file).map(PathBuf::from));
    }
    files
}

/// A file beside the description that a word of a command names: there, `server.py` stands for it.
pub fn beside(description: &Description, word: &str) -> Option<PathBuf> {
    let path = description.folder.join(word);
    let is_there = !description.folder.as_os_str().is_empty() && path.is_file();
    is_there.then_some(path)
}

/// A word that can only mean a program of an interpreter's, and no such file is beside the description.
pub fn missing(description: &Description, words: &[Template]) -> Option<String> {
    const SOURCES: [&str; 6] = [".py", ".rb", ".js", ".jar", ".pl", ".sh"];
    let mut words = words
        .iter()
        .skip(1)
        .filter_map(|word| word.fill(&Nothing).ok());
    words.find(|word| {
        let is_source = !word.contains('/') && SOURCES.iter().any(|source| word.ends_with(source));
        let is_known = description.files.iter().any(|(name, _)| name == word);
        is_source && !is_known && beside(description, word).is_none()
    })
}

/// What is tested: the file that an interpreter is given, or the program itself.
pub fn tested(description: &Description, program: &Path) -> PathBuf {
    let mut words = description.server.start[1..].iter();
    let file = words.find_map(|word| beside(description, &word.fill(&Nothing).ok()?));
    file.unwrap_or_else(|| program.to_owned())
}

/// What the program says of its version: the first line that it prints.
pub fn version(description: &Description, program: &Path) -> Option<String> {
    let words = description.server.version.iter();
    let words = words.map(|word| word.fill(&Nothing).ok());
    let words: Vec<String> = words.collect::<Option<_>>()?;
    let (first, args) = words.split_first()?;
    let is_server = Some(first) == description.server.start[0].fill(&Nothing).ok().as_ref();
    let path = match is_server {
        true => program.to_owned(),
        false => find(first, &description.folder, &description.server.paths)?,
    };
    let args = args
        .iter()
        .map(|word| beside(description, word).unwrap_or_else(|| word.into()));
    let output = std::process::Command::new(path).args(args).output().ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines()
        .find(|line| !line.trim().is_empty())
        .map(|line| line.trim().to_owned())
}

/// Where programs are, those of the description first.
pub fn search_path(more: &[String]) -> Vec<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let own = more.iter().map(|folder| newest(folder));
    own.chain(std::env::split_paths(&path))
        .chain(MORE_FOLDERS.map(PathBuf::from))
        .collect()
}

/// The folder whose name has the greatest number in the place of `*`.
fn newest(pattern: &str) -> PathBuf {
    let Some((before, after)) = pattern.split_once('*') else {
        return pattern.into();
    };
    let entries = std::fs::read_dir(before).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let number = |name: &String| {
        name.parse::<f64>()
            .map_or(0, |number| (number * 1e3) as u64)
    };
    let newest = names.max_by_key(number).unwrap_or_default();
    format!("{before}{newest}{after}").into()
}

/// A program: at its path, which begins at `folder`, or in one of the usual folders.
pub fn find(word: &str, folder: &Path, more: &[String]) -> Option<PathBuf> {
    if word.contains('/') {
        return Some(folder.join(word)).filter(|path| path.is_file());
    }
    let folders = search_path(more).into_iter();
    folders
        .map(|folder| folder.join(word))
        .find(|path| path.is_file())
}
