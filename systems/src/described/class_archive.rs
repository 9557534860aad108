//! Shortens the start of a Java server with a class-data archive (AppCDS), from which the JVM maps classes that are already parsed.
//!
//! One server of the first run lists the classes that it loads. The archive is then built from that list, in `~/.cache/shakedown/classes`, under a name that
//! identifies the JVM and its class path. Whatever fails here only leaves the starts slow.

use super::deployment::Deployment;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::time::Duration;
use testbed::{Node, NodeId, Program};

const BUILD_TIMEOUT: Duration = Duration::from_secs(60);
/// An archive has about 20 MiB, and a store that is built every night gets a new one each time.
const MAX_ARCHIVES: usize = 8;
const CLASS_PATH_OPTIONS: [&str; 4] = ["-cp", "-classpath", "--class-path", "-jar"];

/// The archives that a run of this process has begun to build. No other run tries again.
static CLAIMED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

#[derive(Default)]
pub(super) struct ClassArchive {
    directory: Mutex<Option<PathBuf>>,
    recording: Mutex<Option<Recording>>,
}

/// A server that lists the classes that it loads.
struct Recording {
    node: NodeId,
    /// Its command, without the options of this module.
    program: Program,
    list: PathBuf,
    archive: PathBuf,
}

impl ClassArchive {
    pub fn enable(&self) {
        *self.directory.lock() = crate::image::cache::user_directory()
            .ok()
            .map(|cache| cache.join("classes"));
    }

    /// Makes a Java server use its archive, or list its classes if there is none yet.
    pub fn add_options(&self, program: &mut Program, node: &dyn Node) {
        let Some((directory, name)) = self.directory.lock().clone().zip(archive_name(program))
        else {
            return;
        };
        let archive = directory.join(name);
        let option = if archive.exists() {
            format!("-XX:SharedArchiveFile={}", archive.display())
        } else if CLAIMED.lock().insert(archive.clone()) {
            let list = node.dir().join("classes.txt");
            let option = format!("-XX:DumpLoadedClassList={}", list.display());
            *self.recording.lock() = Some(Recording {
                node: node.id().clone(),
                program: program.clone(),
                list,
                archive,
            });
            option
        } else {
            return;
        };
        program.args.insert(0, option);
    }

    /// Builds the archive, if a server of this run has listed its classes.
    pub async fn build(&self, deployment: &Deployment) -> crate::Result<()> {
        let Some(recording) = self.recording.lock().take() else {
            return Ok(());
        };
        let failure =
            |error| crate::Error::Failed(format!("cannot build a class-data archive: {error}"));
        recording.dump(deployment).await.map_err(failure)
    }
}

impl Recording {
    async fn dump(
        &self,
        deployment: &Deployment,
    ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        // Without a list, this JVM does not know these options, and might start a second server.
        let listed = fs::read_to_string(&self.list)?;
        // The server is still writing its last line.
        let (whole_lines, _) = listed.rsplit_once('\n').ok_or("no class was listed")?;
        let (list, dumped) = (
            self.list.with_extension("lst"),
            self.list.with_extension("jsa"),
        );
        fs::write(&list, format!("{whole_lines}\n"))?;
        let mut command = vec![
            self.program.path.display().to_string(),
            "-Xshare:dump".to_owned(),
            format!("-XX:SharedClassListFile={}", list.display()),
            format!("-XX:SharedArchiveFile={}", dumped.display()),
        ];
        command.extend(self.program.args.iter().cloned());
        let context = deployment.on(&self.node)?;
        let built = context.run_logged(&command, "java -Xshare:dump", "classes.log", BUILD_TIMEOUT);
        built.await.map_err(crate::Error::from)?;
        Ok(install(&dumped, &self.archive)?)
    }
}

/// Returns whether a file in the cache is an archive, or part of one.
fn is_archive(name: &str) -> bool {
    name.ends_with(".jsa") || name.ends_with(".part")
}

/// Moves a new archive into the cache, and removes the oldest ones there.
fn install(dumped: &Path, archive: &Path) -> std::io::Result<()> {
    let directory = archive.parent().unwrap_or(Path::new("/"));
    fs::create_dir_all(directory)?;
    // The rename is atomic, so no server maps a part of the archive.
    let partial = archive.with_extension(format!("{}.part", std::process::id()));
    fs::copy(dumped, &partial)?;
    fs::rename(&partial, archive)?;
    fs::remove_file(dumped)?;
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if is_archive(&entry.file_name().to_string_lossy()) {
            files.push((entry.metadata()?.modified()?, entry.path()));
        }
    }
    files.sort();
    (files.iter().rev().skip(MAX_ARCHIVES)).try_for_each(|(_, path)| fs::remove_file(path))
}

/// Returns the file name of the archive for a command, or `None` if that does not run Java, or manages its class data itself.
fn archive_name(program: &Program) -> Option<String> {
    let has_own_archive = (program.args.iter())
        .any(|arg| arg.starts_with("-Xshare") || arg.contains("SharedArchiveFile"));
    if program.path.file_name()? != "java" || has_own_archive {
        return None;
    }
    let mut after_option =
        (program.args.iter()).skip_while(|arg| !CLASS_PATH_OPTIONS.contains(&arg.as_str()));
    let variable = program.env.iter().find(|(name, _)| name == "CLASSPATH");
    let class_path = after_option.nth(1).or(variable.map(|(_, value)| value))?;
    let mut hasher = DefaultHasher::new();
    let entries = class_path
        .split(':')
        .map(|entry| Path::new(entry.trim_end_matches('*')));
    // The JVM ignores an archive whose files have changed since.
    for path in entries.chain([program.path.as_path()]) {
        let modified = fs::metadata(path).and_then(|metadata| metadata.modified());
        (path, modified.ok()).hash(&mut hasher);
    }
    Some(format!("{:016x}.jsa", hasher.finish()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(command: &str) -> Option<String> {
        let mut words = command.split(' ').map(str::to_owned);
        archive_name(&Program {
            path: words.next()?.into(),
            args: words.collect(),
            env: Vec::new(),
            log: PathBuf::new(),
        })
    }

    #[test]
    fn an_archive_belongs_to_a_class_path_and_not_to_a_server() {
        assert!(name("/bin/java -cp a.jar Main n1").is_some());
        assert_eq!(
            name("/bin/java -cp a.jar Main n1"),
            name("/bin/java -Dx=1 -cp a.jar Main n2")
        );
        assert_ne!(
            name("/bin/java -cp a.jar Main"),
            name("/bin/java -cp b.jar Main")
        );
        assert_eq!(name("/bin/etcd -cp a.jar"), None);
        assert_eq!(name("/bin/java -Xshare:off -cp a.jar Main"), None);
    }

    #[test]
    fn the_cache_keeps_the_newest_archives() {
        let root = tempfile::tempdir().unwrap();
        let (dumped, cache) = (root.path().join("dumped"), root.path().join("cache"));
        for number in 0..=MAX_ARCHIVES as u64 {
            fs::write(&dumped, "classes").unwrap();
            let archive = cache.join(format!("{number}.jsa"));
            install(&dumped, &archive).unwrap();
            let time = std::time::UNIX_EPOCH + Duration::from_secs(number);
            fs::File::open(archive).unwrap().set_modified(time).unwrap();
        }
        assert_eq!(fs::read_dir(&cache).unwrap().count(), MAX_ARCHIVES);
        assert!(!cache.join("0.jsa").exists() && !dumped.exists());
    }

    #[test]
    fn a_rebuilt_jar_gets_another_archive() {
        let jar = tempfile::NamedTempFile::new().unwrap();
        let command = format!("/bin/java -jar {}", jar.path().display());
        let before = name(&command);
        jar.as_file().set_modified(std::time::UNIX_EPOCH).unwrap();
        assert_ne!(name(&command), before);
    }
}
