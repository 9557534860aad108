//! Packs an invalid run or an exploration's findings into an archive that is usable without
//! shakedown.

mod paths;
mod readme;
mod replay;
mod summary;

pub(crate) use paths::replace_directory;

use crate::exit::{At as _, Failure, Result};
use crate::investigate::shrink::search::invalid_checks;
use crate::run_store::shared_run::{SharedRun, prepare_analysis};
use crate::spec::secrets::private_files;
use crate::spec::stored::SavedSpec;
use checker::history::faults::FaultRecord;
use checker::{History, ProcessId};
use flate2::write::GzEncoder;
use results::explore::{MergedFinding, Store};
use results::{Results, RunDir};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use systems::described::Description;
use text::secrets;

/// An invalid run, loaded from its directory.
struct Case {
    directory: PathBuf,
    /// The files to archive, relative to the run directory.
    files: Vec<PathBuf>,
    /// Reads them without secrets.
    shared: SharedRun,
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
        prepare_analysis(&directory)?;
        let shared = SharedRun::open(&directory)?;
        let stored = shared.stored.clone();
        let described = Some(directory.path().join("system.yaml")).filter(|path| path.exists());
        let description = described
            .map(|path| Description::open(&path)?.shareable())
            .transpose()?;
        let chosen = stored.spec.system_settings();
        let mut case = Self {
            files: shared.files().usage_at(run)?,
            shared,
            home: paths::Home::find(&stored),
            finding: find_finding(directory.path()),
            settings: description
                .map(|store| store.resolve_settings(&chosen))
                .transpose()?
                .unwrap_or(chosen),
            history: crate::run::checks::evaluation::read_history(&directory.history())?,
            faults: directory.read_faults()?.items,
            directory: directory.path().canonicalize().usage_at(run)?,
            stored,
            results,
            description,
        };
        case.withhold_adjacent_files().usage_at(run)?;
        Ok(case)
    }

    /// Records the hashes of the private files among those next to the description.
    fn withhold_adjacent_files(&mut self) -> io::Result<()> {
        let description = self.stored.description_file().map(|file| file.path.clone());
        for (file, copy) in self.adjacent_files().unwrap_or_default() {
            if private_files::is_private(&file, description.as_deref().unwrap_or(&file)) {
                self.shared.withhold(&file, &copy)?;
            }
        }
        self.stored = self.shared.stored.clone();
        Ok(())
    }

    /// Returns the paths in the archive at which the private files belong.
    fn withheld_files(&self) -> Vec<String> {
        let private = self.stored.files.iter().filter(|file| file.private);
        let copies = private.filter_map(|file| file.copy.as_ref());
        copies
            .map(|copy| format!("run/{}", copy.display()))
            .collect()
    }

    /// Returns the environment variables that supply its secrets.
    fn secret_variables(&self) -> BTreeSet<String> {
        let declared = self.description.iter().flat_map(|store| &store.settings);
        let own =
            declared.filter(|(name, setting)| setting.refers_to_variable(&self.settings[*name]));
        let texts = self
            .settings
            .values()
            .flat_map(|value| secrets::references(value));
        let templates = self
            .description
            .iter()
            .flat_map(|store| store.secret_variables());
        own.filter_map(|(_, setting)| setting.variable.as_deref())
            .chain(texts)
            .map(str::to_owned)
            .chain(templates)
            .collect()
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

/// Adds a text file without secrets. See [`add_file`].
fn add_text(archive: &mut Archive, path: &Path, text: &str, template: &Path) -> io::Result<()> {
    add_file(archive, path, secrets::redact(text).as_bytes(), template)
}

/// Adds a file with the owner, mode and modification time of the file `template`.
fn add_file(archive: &mut Archive, path: &Path, bytes: &[u8], template: &Path) -> io::Result<()> {
    let mut header = tar::Header::new_gnu();
    header.set_metadata(&template.metadata()?);
    header.set_size(bytes.len() as u64);
    archive.append_data(&mut header, path, bytes)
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
        let (original, bytes) = (case.directory.join(file), case.shared.read(file)?);
        add_file(archive, &name.join("run").join(file), &bytes, &original).usage_at(&original)?;
    }
    for (file, copy) in case.adjacent_files().unwrap_or_default() {
        let bytes = SharedRun::read_adjacent(&file)?;
        add_file(archive, &name.join("run").join(copy), &bytes, &file).usage_at(&file)?;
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

/// A compressed archive, whose files are below the directory `name`.
pub(crate) struct Pack {
    pub name: String,
    pub archive: Vec<u8>,
    /// The runs that have no `replay.py`, each with the reason.
    pub no_replay: Vec<(String, String)>,
}

/// Packs the run or the exploration in a directory.
pub(crate) fn pack(directory: &Path) -> Result<Pack> {
    let mut archive = Archive::new(GzEncoder::new(Vec::new(), flate2::Compression::default()));
    let (name, no_replay) = if Store::exists_at(directory) {
        pack_exploration(&mut archive, directory)?
    } else {
        pack_run(&mut archive, directory)?
    };
    Ok(Pack {
        name,
        archive: archive.into_inner()?.finish()?,
        no_replay,
    })
}
