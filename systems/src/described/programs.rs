//! Finds the programs and files that a description refers to on this machine.

use super::description::{Description, Settings};
use super::nodes;
use super::placeholders::StaticResolver;
use super::template::{Placeholder, Resolver, Template, fill_all};
use crate::{Error, Result};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fs;
use std::path::{Component, Path, PathBuf};

/// Directories to search in addition to `PATH`, which often lacks them for unprivileged users.
const EXTRA_DIRS: [&str; 3] = ["/usr/local/sbin", "/usr/sbin", "/sbin"];

/// Locates the server program. If it is missing, the error says how to install it.
pub fn program(description: &Description, settings: &BTreeMap<String, String>) -> Result<PathBuf> {
    let word = description.server.start[0].fill(&StaticResolver::new(description, settings));
    let word =
        word.map_err(|error| Error::Setting(format!("server.start: the program: {error}")))?;
    let found = find(&word, &description.directory, &description.server.paths);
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

/// Returns the server program for remote nodes: either a file of the description, or a name to look up on the node.
pub fn remote_program(
    description: &Description,
    settings: &BTreeMap<String, String>,
) -> Result<PathBuf> {
    match outline(&description.server.start[0], settings) {
        word if is_installed(&word) => Ok(word.into()),
        _ => Ok(join(Path::new("/"), &program(description, settings)?)),
    }
}

/// Returns all commands that run on nodes, `start` first.
pub fn commands(description: &Description) -> impl Iterator<Item = &Vec<Template>> {
    let server = &description.server;
    let requests = server
        .bootstrap
        .0
        .iter()
        .chain(&server.ready.0)
        .chain(&server.transfer);
    [&server.start, &server.version]
        .into_iter()
        .chain(&server.entrypoint)
        .chain(&server.prepare)
        .chain(server.helpers.values())
        .chain(description.maintenance.values().map(|task| &task.command))
        .chain(requests.map(|request| &request.command))
}

/// Returns the commands that only some faults run. Their programs need not be installed for other runs.
fn procedure_commands(description: &Description) -> Vec<Vec<Template>> {
    let steps = description
        .procedures()
        .into_iter()
        .flat_map(|(_, steps)| steps);
    steps.map(|step| step.command.clone()).collect()
}

/// Markers in an [`outline`] for the description's directory, and for a value that is known only on a node.
pub const HERE: &str = "\u{1}";
const UNKNOWN: &str = "\0";

/// Expands a template as far as possible before any node exists. Unresolved placeholders become markers.
pub fn outline(text: &Template, settings: &BTreeMap<String, String>) -> String {
    let names = |name: &Placeholder| {
        let mark = if name.name == "here" { HERE } else { UNKNOWN };
        Settings(settings).owned(name).or(Some(mark.into()))
    };
    text.fill(&names).unwrap_or_default()
}

/// Returns whether the [`outline`] of a program refers to one installed on the machine or in the image, rather than to
/// a file of the description or the run.
pub fn is_installed(word: &str) -> bool {
    (word.starts_with('/') || !word.contains('/')) && !word.contains(char::is_control)
}

/// Returns the programs and JAR files that must be installed on a node.
pub fn required_on_hosts(
    description: &Description,
    settings: &BTreeMap<String, String>,
) -> BTreeSet<String> {
    let mut needed = BTreeSet::from_iter(description.server.needs.iter().cloned());
    for (at, word) in commands(description).flat_map(|args| args.iter().enumerate()) {
        let word = outline(word, settings);
        let parts = word.split(':').filter(|part| {
            at == 0 || part.starts_with('/') && part.ends_with(".jar") && !part.contains([' ', '*'])
        });
        needed.extend(parts.map(str::to_owned));
    }
    needed.retain(|word| is_installed(word));
    needed
}

/// Returns the absolute paths of the description's files and directories that its nodes need.
pub fn node_files(
    description: &Description,
    settings: &BTreeMap<String, String>,
) -> Result<BTreeSet<PathBuf>> {
    let server = &description.server;
    let procedures = procedure_commands(description);
    let nodes = &description.nodes;
    let texts = commands(description)
        .chain(&procedures)
        .flatten()
        .chain(server.node_templates())
        .chain(nodes.0.iter().flat_map(nodes::Entry::templates))
        .chain(&server.jar);
    let mut files = own_files(description, settings, texts.chain(server.mounts.values()));
    let mounted = mount_sources(description, settings).into_iter();
    let mounted = mounted.filter(|path| !path.starts_with('/') && !path.contains(char::is_control));
    for path in mounted.chain(
        server
            .needs
            .iter()
            .filter(|path| !is_installed(path))
            .cloned(),
    ) {
        let full_path = join(Path::new("/"), &description.directory.join(&path));
        if !full_path.exists() {
            let (name, dir) = (&description.system, description.directory.display());
            return Err(Error::Setting(format!(
                "{name}: there is no {path} in {dir}, the directory of its description"
            )));
        }
        files.insert(full_path);
    }
    Ok(files)
}

/// Returns the [`outline`] of everything that any node mounts.
fn mount_sources(description: &Description, settings: &BTreeMap<String, String>) -> Vec<String> {
    let nodes = &description.nodes;
    let node_mounts = nodes.0.iter().flat_map(|entry| entry.mounts.values());
    let sources = description.server.mounts.values().chain(node_mounts);
    sources.map(|path| outline(path, settings)).collect()
}

/// Returns the description's files that these templates mention.
pub fn own_files<'a>(
    description: &Description,
    settings: &BTreeMap<String, String>,
    texts: impl Iterator<Item = &'a Template>,
) -> BTreeSet<PathBuf> {
    let mut files = Vec::new();
    for text in texts.map(|text| outline(text, settings)) {
        files.extend(sibling_file(description, &text).filter(|_| !text.starts_with('/')));
        for rest in text.split(HERE).skip(1) {
            let first = rest
                .split(|c: char| c.is_whitespace() || ":;,\"')".contains(c))
                .next();
            let [full_path, first] = [rest, first.unwrap_or_default()].map(|path| {
                // For patterns such as `lib/*.jar` and `conf/{node}.yaml`, take the directory.
                let parts = path
                    .split('/')
                    .take_while(|part| !part.contains('*') && !part.contains(UNKNOWN));
                description.directory.join(PathBuf::from_iter(parts))
            });
            files.extend(
                [first, full_path]
                    .into_iter()
                    .find(|path| path.is_absolute() && path.exists()),
            );
        }
    }
    let mut files = files
        .iter()
        .map(|path| join(Path::new("/"), path))
        .collect();
    add_imports(&mut files);
    files.into_iter().collect()
}

/// Returns the command words that are the same on every node, each with a flag that says whether it is the program.
fn constant_args(
    description: &Description,
    settings: &BTreeMap<String, String>,
    more: &[Vec<Template>],
) -> Vec<(bool, String)> {
    let client = description.client.iter().map(|client| &client.program);
    let commands = commands(description).chain(client).chain(more);
    let args = commands.flat_map(|command| command.iter().enumerate());
    // Expand `{here}` to a relative path, so that these files count as the description's own.
    let names = |name: &Placeholder| match name.name.as_str() {
        "here" => Some(".".to_owned()),
        _ => StaticResolver::new(description, settings).owned(name),
    };
    args.filter_map(|(at, word)| Some((at == 0, word.fill(&names).ok()?)))
        .collect()
}

/// Checks that all programs and JAR files of a description are installed, and returns the store's own: its JAR file if
/// it has one, since `java` does not identify the store.
pub fn installed(
    description: &Description,
    settings: &BTreeMap<String, String>,
) -> Result<PathBuf> {
    let mut store = program(
        description,
        &description.resolve_settings(&BTreeMap::new())?,
    )?;
    let mut words = constant_args(description, &BTreeMap::new(), &[]);
    // If a wrapper starts the store, only the version command names it, possibly through a setting.
    let versioned = description
        .server
        .version
        .first()
        .map(|word| outline(word, settings));
    words.extend(
        versioned
            .filter(|word| is_installed(word))
            .map(|word| (true, word)),
    );
    for (is_program, word) in words {
        for part in word
            .split(':')
            .filter(|part| is_program || part.ends_with(".jar"))
        {
            let found = find(part, &description.directory, &description.server.paths);
            let found = found.ok_or_else(|| not_installed(description, part))?;
            if !is_program {
                store = found;
            }
        }
    }
    Ok(store)
}

/// Returns the programs and files that the commands mention, as absolute paths or relative to the description's
/// directory.
pub fn named_files(
    description: &Description,
    settings: &BTreeMap<String, String>,
) -> BTreeSet<PathBuf> {
    let mut files = BTreeSet::new();
    for (is_program, word) in constant_args(description, settings, &procedure_commands(description))
    {
        if is_program && !word.contains('/') {
            files.extend(find(
                &word,
                &description.directory,
                &description.server.paths,
            ));
            continue;
        }
        let parts = word.split([':', '=', ' ']).chain([word.as_str()]);
        let is_file = |part: &&str| {
            if part.starts_with('/') {
                Path::new(part).is_file()
            } else {
                sibling_file(description, part).is_some()
            }
        };
        files.extend(parts.filter(is_file).map(PathBuf::from));
    }
    let certificates = description
        .tls
        .iter()
        .flat_map(|tls| tls.own_paths(description, settings));
    let protos = description
        .schema
        .iter()
        .flat_map(|schema| schema.files.clone());
    let relative = |path: PathBuf| {
        path.strip_prefix(&description.directory)
            .map_or(path.clone(), Path::to_owned)
    };
    files.extend(certificates.chain(protos).map(relative));
    if description.image_name().is_some() {
        let mounted = mount_sources(description, settings).into_iter();
        files.extend(
            mounted
                .filter(|path| sibling_file(description, path).is_some())
                .map(PathBuf::from),
        );
        files.retain(|path| path.is_relative());
    }
    files
}

/// Returns the file next to the description that a command word such as `server.py` refers to, if it exists.
pub fn sibling_file(description: &Description, word: &str) -> Option<PathBuf> {
    let path = description.directory.join(word);
    let is_there = !description.directory.as_os_str().is_empty() && path.is_file();
    is_there.then_some(path)
}

/// Returns an argument that is clearly a script or JAR file, but does not exist next to the description.
pub fn missing(description: &Description, args: &[Template]) -> Option<String> {
    const SOURCES: [&str; 6] = [".py", ".rb", ".js", ".jar", ".pl", ".sh"];
    let mut args = args.iter().skip(1).filter_map(Template::literal);
    args.find(|word| {
        let is_source = !word.contains('/') && SOURCES.iter().any(|source| word.ends_with(source));
        let is_known = description.files.iter().any(|(name, _)| name == word);
        is_source && !is_known && sibling_file(description, word).is_none()
    })
}

/// Returns the file under test: the script that is passed to an interpreter, or else the program itself.
pub fn tested(description: &Description, program: &Path) -> PathBuf {
    let mut args = description.server.start.iter().skip(1);
    let file = args.find_map(|word| sibling_file(description, &word.literal()?));
    file.unwrap_or_else(|| program.to_owned())
}

/// Runs `server.version`, and returns the first line that it prints.
pub fn version(
    description: &Description,
    settings: &BTreeMap<String, String>,
    program: &Path,
) -> Option<String> {
    let names = StaticResolver::new(description, settings);
    let argv = fill_all(&description.server.version, &names).ok()?;
    let (first, args) = argv.split_first()?;
    let is_server = Some(first) == description.server_program(settings).as_ref();
    let path = if is_server {
        program.to_owned()
    } else {
        find(first, &description.directory, &description.server.paths)?
    };
    let args = args
        .iter()
        .map(|word| sibling_file(description, word).unwrap_or_else(|| word.into()));
    let output = std::process::Command::new(path).args(args).output().ok()?;
    first_line(&output.stdout)
}

pub fn first_line(output: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(output);
    text.lines()
        .find(|line| !line.trim().is_empty())
        .map(|line| line.trim().to_owned())
}

/// Returns the directories to search for programs, with the description's own first.
pub fn search_path(more: &[String]) -> Vec<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let own = more.iter().map(|dir| newest(Path::new("/"), dir));
    own.chain(std::env::split_paths(&path))
        .chain(EXTRA_DIRS.map(PathBuf::from))
        .collect()
}

/// Expands the `*` in a directory pattern to the highest version number that exists.
pub fn newest(root: &Path, pattern: &str) -> PathBuf {
    let Some((before, after)) = pattern.split_once('*') else {
        return pattern.into();
    };
    let dir = before
        .strip_prefix('/')
        .map_or(before.into(), |below| root.join(below));
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let number = |name: &String| {
        name.parse::<f64>()
            .map_or(0, |number| (number * 1e3) as u64)
    };
    let newest = names.max_by_key(number).unwrap_or_default();
    format!("{before}{newest}{after}").into()
}

/// Locates a program. A word that contains a slash is relative to the given directory. Any other is looked up in the
/// search path.
pub fn find(word: &str, dir: &Path, more: &[String]) -> Option<PathBuf> {
    if word.contains('/') {
        return Some(dir.join(word)).filter(|path| path.is_file());
    }
    let dirs = search_path(more).into_iter();
    dirs.map(|dir| dir.join(word)).find(|path| path.is_file())
}

/// Maximum size of a file that is scanned for imports.
const MAX_SCRIPT_BYTES: u64 = 1 << 20;

/// Appends `path` to a directory, resolving `.` and `..` lexically.
pub fn join(dir: &Path, path: &Path) -> PathBuf {
    let mut full_path = dir.to_owned();
    for part in path.components() {
        match part {
            Component::ParentDir => {
                full_path.pop();
            }
            Component::Normal(name) => full_path.push(name),
            _ => {}
        }
    }
    full_path
}

/// Adds the files that scripts probably import: source files whose name, directory or relative path they mention.
pub fn add_imports(files: &mut Vec<PathBuf>) {
    const SOURCES: [&str; 8] = ["py", "rb", "js", "mjs", "lua", "pl", "pm", "sh"];
    let is_source = |path: &Path| {
        path.is_file()
            && path
                .extension()
                .is_some_and(|kind| SOURCES.iter().any(|source| kind == *source))
    };
    let entries = |dir: &Path| fs::read_dir(dir).into_iter().flatten().flatten();
    let mut next = 0;
    while let Some(file) = files.get(next).cloned() {
        next += 1;
        let is_small = file
            .metadata()
            .is_ok_and(|file| file.len() <= MAX_SCRIPT_BYTES);
        let Some(Ok(text)) = is_small.then(|| fs::read_to_string(&file)) else {
            continue;
        };
        let args: HashSet<&str> = text
            .split(|c: char| !c.is_alphanumeric() && !"_-".contains(c))
            .collect();
        let dir = file.parent().unwrap_or(&file);
        let paths = text
            .split(['"', '\'', ' ', '\n'])
            .filter(|word| word.find('/') > Some(0));
        let mut found: Vec<PathBuf> = paths.map(|path| join(dir, Path::new(path))).collect();
        for entry in entries(dir) {
            let path = entry.path();
            if !args.contains(&*path.file_stem().unwrap_or_default().to_string_lossy()) {
                continue;
            }
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                found.extend(entries(&path).map(|entry| entry.path()))
            } else {
                found.push(path)
            }
        }
        for path in found {
            if is_source(&path) && !files.contains(&path) {
                files.push(path);
            }
        }
    }
}
