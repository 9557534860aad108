//! `shakedown evidence`: packs an invalid run or an exploration's findings into an archive that is usable without
//! shakedown.

mod paths;
mod readme;
mod replay;
mod summary;

pub(crate) use paths::replace_directory;

use crate::campaigns::shrink::search::invalid_checks;
use crate::exit::{At as _, Failure, Result, VALID};
use crate::flags::Output;
use crate::spec::stored::SavedSpec;
use checker::history::faults::FaultRecord;
use checker::{History, ProcessId};
use clap::Args;
use flate2::write::GzEncoder;
use results::explore::{MergedFinding, Store};
use results::{Results, RunDir};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use systems::described::Description;

#[derive(Debug, Args)]
pub struct Evidence {
    /// Directory of an invalid run, or of an exploration with findings
    pub run: PathBuf,
    /// The archive to write; default: evidence-NAME-SEED.tar.gz
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
    #[command(flatten)]
    pub output: Output,
}

/// An invalid run, loaded from its directory.
struct Case {
    directory: PathBuf,
    /// The files to archive, relative to the run directory.
    files: Vec<PathBuf>,
    stored: SavedSpec,
    results: Results,
    history: History,
    faults: Vec<FaultRecord>,
    description: Option<&'static Description>,
    home: Option<paths::Home>,
    settings: BTreeMap<String, String>,
    finding: Option<MergedFinding>,
}

impl Case {
    fn read(run: &Path) -> Result<Self> {
        let directory = RunDir::open(run).map_err(Failure::usage)?;
        let results = directory.read_results().map_err(Failure::usage)?;
        if invalid_checks(&results).is_empty() {
            return Err(format!(
                "no check proved a violation, so there is nothing to report ({})",
                results.reason
            ))
            .usage_at(run);
        }
        let stored = SavedSpec::read(&directory)?;
        let described = Some(directory.path().join("system.yaml")).filter(|path| path.exists());
        let description = described.map(|path| Description::open(&path)).transpose()?;
        let chosen = stored.spec.system_settings();
        let mut files = Vec::new();
        list(directory.path(), Path::new(""), &mut files).usage_at(run)?;
        let configured = description
            .iter()
            .flat_map(|store| store.server.files.keys());
        for name in configured.filter(|name| name.contains('/') && !name.contains("..")) {
            let paths = stored
                .run
                .nodes
                .iter()
                .map(|node| PathBuf::from(format!("nodes/{node}/{name}")));
            files.extend(paths.filter(|path| directory.path().join(path).is_file()));
        }
        files.sort();
        Ok(Self {
            files,
            home: paths::Home::find(&stored),
            finding: find_finding(directory.path()),
            settings: description
                .map(|store| store.resolve_settings(&chosen))
                .transpose()?
                .unwrap_or(chosen),
            history: crate::run::evaluation::read_history(&directory.history())?,
            faults: directory.read_faults()?.items,
            directory: directory.path().canonicalize().usage_at(run)?,
            stored,
            results,
            description,
        })
    }

    fn thread(&self, process: ProcessId) -> usize {
        process.0 as usize % self.stored.spec.clients.max(1)
    }

    /// Returns the server that a process was connected to.
    fn node(&self, process: ProcessId) -> &str {
        self.stored
            .run
            .node_of_process(process.0)
            .unwrap_or("a server")
    }
}

/// Lists all files except those in the servers' data directories. Symbolic links may point anywhere, so they are
/// skipped.
fn list(run: &Path, relative: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in run.join(relative).read_dir()? {
        let entry = entry?;
        let (path, kind) = (relative.join(entry.file_name()), entry.file_type()?);
        let is_data = relative.parent() == Some(Path::new("nodes"));
        if kind.is_file() {
            files.push(path);
        } else if kind.is_dir() && !is_data && !path.ends_with("__pycache__") {
            list(run, &path, files)?;
        }
    }
    Ok(())
}

/// Returns the finding that a run shows, if it is the run of a finding in an exploration.
fn find_finding(run: &Path) -> Option<MergedFinding> {
    let exploration = run.ancestors().find(|path| Store::exists_at(path))?;
    let mut findings = Store::at(exploration).summary().ok()?.findings.into_iter();
    let mut merged = findings.find(|merged| exploration.join(&merged.finding.run) == run)?;
    // Markdown cannot show its plot.
    merged.finding.story = None;
    Some(merged)
}

type Archive = tar::Builder<GzEncoder<Vec<u8>>>;

/// Adds a text file with the owner, mode and modification time of the file `template`.
fn add_text(archive: &mut Archive, path: &Path, text: &str, template: &Path) -> io::Result<()> {
    let mut header = tar::Header::new_gnu();
    header.set_metadata(&template.metadata()?);
    header.set_size(text.len() as u64);
    archive.append_data(&mut header, path, text.as_bytes())
}

/// Adds a run and its texts as the directory `name`. Returns why it has no replay script, if it has none.
fn add_case(archive: &mut Archive, name: &Path, case: &Case) -> Result<Option<String>> {
    let script = replay::files(case);
    let no_replay = script.as_ref().err().cloned();
    let mut texts = Vec::from(readme::texts(case, no_replay.as_deref())?);
    texts.extend(script.unwrap_or_default());
    let spec = case.directory.join("spec.yaml");
    for (file, text) in texts {
        add_text(archive, &name.join(file), &text, &spec).usage_at(&case.directory)?;
    }
    for file in &case.files {
        archive
            .append_path_with_name(case.directory.join(file), name.join("run").join(file))
            .usage_at(&case.directory)?;
    }
    for (file, copy) in case.adjacent_files().unwrap_or_default() {
        archive
            .append_path_with_name(&file, name.join("run").join(copy))
            .usage_at(&file)?;
    }
    Ok(no_replay)
}

/// The top directory of an archive, and the runs in it that have no replay script, each with the reason.
type Packed = (String, Vec<(String, String)>);

fn pack_run(archive: &mut Archive, run: &Path) -> Result<Packed> {
    let case = Case::read(run)?;
    crate::spec::check_name(&case.stored.run.name).usage_at(run)?;
    let name = format!("evidence-{}-{}", case.stored.run.name, case.stored.run.seed);
    let no_replay = add_case(archive, Path::new(&name), &case)?;
    Ok((
        name,
        Vec::from_iter(no_replay.map(|why| ("It".to_owned(), why))),
    ))
}

/// Adds the run of each finding as `finding-N`, and a README that lists them.
fn pack_exploration(archive: &mut Archive, directory: &Path) -> Result<Packed> {
    let summary = Store::at(directory).summary().map_err(Failure::usage)?;
    if summary.findings.is_empty() {
        let why = format!(
            "the exploration has no finding, so there is nothing to report ({})",
            summary.reason
        );
        return Err(why).usage_at(directory);
    }
    let exploration = &summary.exploration;
    crate::spec::check_name(&exploration.name).usage_at(directory)?;
    let name = format!("evidence-{}-{}", exploration.name, exploration.seed);
    let top = Path::new(&name);
    let mut titles = Vec::new();
    let mut without_script = Vec::new();
    for (number, merged) in (1..).zip(&summary.findings) {
        let case = Case::read(&directory.join(&merged.finding.run))?;
        let why = add_case(archive, &top.join(format!("finding-{number}")), &case)?;
        without_script.extend(why.map(|why| (format!("finding-{number}/"), why)));
        titles.push(summary::title(&case));
    }
    let index = readme::index(&exploration.system, &titles);
    add_text(
        archive,
        &top.join("README.md"),
        &index,
        &Store::spec(directory),
    )
    .usage_at(directory)?;
    Ok((name, without_script))
}

pub fn run(args: &Evidence) -> Result<u8> {
    let mut archive = Archive::new(GzEncoder::new(Vec::new(), flate2::Compression::default()));
    let (name, no_replay) = if Store::exists_at(&args.run) {
        pack_exploration(&mut archive, &args.run)?
    } else {
        pack_run(&mut archive, &args.run)?
    };
    let archive = archive.into_inner()?.finish()?;
    let out = args
        .out
        .clone()
        .unwrap_or_else(|| format!("{name}.tar.gz").into());
    std::fs::write(&out, &archive).usage_at(&out)?;
    let result = serde_json::json!({"archive": out.display().to_string(), "bytes": archive.len(), "replay": no_replay.is_empty()});
    args.output.print(&result, || {
        super::print_escaped(format_args!(
            "{}: start with {name}/README.md",
            out.display()
        ));
        for (run, why) in &no_replay {
            super::print_escaped(format_args!("{run} has no replay.py: {why}."));
        }
        println!(
            "It contains the servers' logs, their configuration and the files that the description names: check them for secrets before you send it."
        );
    })?;
    Ok(VALID)
}
