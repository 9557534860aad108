//! Repeats a stored run, even after its directory has been moved. It uses the same files and versions where possible,
//! and reports any differences.

use super::stored::SavedSpec;
use super::{Span, TestSpec, scenario};
use nemesis::FaultPlan;
use results::Program;
use std::path::{Path, PathBuf};
use std::time::Duration;
use systems::{System, registry};

/// A stored run that has been loaded in order to repeat it.
pub(crate) struct RepeatedRun {
    /// The run's spec, with paths that are valid from the current directory.
    pub spec: TestSpec,
    stored: SavedSpec,
    directory: PathBuf,
    notes: Vec<String>,
}

impl RepeatedRun {
    /// Loads the run whose `spec.yaml` is at `path` and contains `text`. Returns `None` if the file is not a stored
    /// spec.
    pub fn load(text: &str, path: &Path) -> Option<Self> {
        let stored = SavedSpec::parse(text, "spec.yaml").ok()?;
        // Resolve `latest` now, because it is about to point to the new run.
        let directory = path.canonicalize().ok()?.parent()?.to_owned();
        let mut repeat = Self {
            spec: stored.spec.clone(),
            stored,
            directory,
            notes: Vec::new(),
        };
        repeat.schedule();
        repeat.system();
        if repeat.spec.nemesis == [scenario::STORED] {
            let copy = repeat.directory.join(scenario::STORED);
            repeat.spec.nemesis = vec![copy.display().to_string()];
        }
        let mut spec = repeat.spec.clone();
        for path in spec.paths_mut() {
            if let Some(found) = repeat.find(path) {
                *path = found;
            }
        }
        repeat.spec = spec;
        Some(repeat)
    }

    /// Adjusts the schedule to what actually happened. Earlier versions accepted schedules that they did not follow
    /// exactly.
    fn schedule(&mut self) {
        let spec = &mut self.spec;
        let mut plan = FaultPlan::from_faults(0, spec.nodes, spec.time.0, &spec.schedule);
        // Versions that did not record `started_in` never overlapped faults.
        if self.stored.started_in.as_os_str().is_empty() {
            self.notes.extend(plan.one_by_one());
        }
        if plan.check().is_err() || !self.notes.is_empty() {
            self.notes.extend(plan.normalize());
            let last = plan.faults.last().map_or(0, |fault| fault.start_ms);
            spec.time = spec.time.max(Span(Duration::from_secs(last / 1_000 + 1)));
            spec.schedule = plan.faults;
        }
    }

    /// Resolves a path of the stored run. It tries the directory in which the run started, or the current one if that
    /// is unknown, and then the ancestors of the run directory.
    fn find(&self, path: &Path) -> Option<PathBuf> {
        let directories =
            std::iter::once(&*self.stored.started_in).chain(self.directory.ancestors().skip(1));
        let found = directories
            .map(|directory| directory.join(path))
            .find(|path| path.exists())?;
        // Keep the original spelling if it works, so that comparisons recognize the same system.
        let is_here = path.canonicalize().ok() == found.canonicalize().ok();
        Some(if is_here { path.to_owned() } else { found })
    }

    /// Chooses the description to use. Unchanged originals are preferred, because they may need files that the
    /// description does not name; otherwise the run's copies are used.
    fn system(&mut self) {
        let files = &self.stored.files;
        let installed = files.iter().filter(|file| file.copy.is_none());
        self.notes
            .extend(installed.filter_map(|file| file.difference(&file.path)));
        let Some(named) = registry::file(&self.stored.spec.system) else {
            return;
        };
        let copies = files
            .iter()
            .filter_map(|file| Some((file, self.directory.join(file.copy.as_ref()?))));
        let changed = copies
            .clone()
            .filter_map(|(file, _)| file.difference(&file.path));
        let changed: Vec<String> = changed.collect();
        let original = self.find(named);
        // A checkout on another machine has the private files that an export lacks.
        let is_complete = (files.iter()).all(|file| file.absent_copy(&self.directory).is_none());
        let description = match copies.clone().next().filter(|(_, copy)| copy.exists()) {
            Some((_, copy)) if !changed.is_empty() && is_complete || original.is_none() => {
                self.notes.extend(changed);
                self.notes.push(format!(
                    "using the run's copy {} and the files next to it; use --system to override",
                    copy.display()
                ));
                // The copy of a description differs from the original if it refers to secrets.
                let text = std::fs::read_to_string(&copy).unwrap_or_default();
                let has_secrets = text::secrets::references(&text).next().is_some();
                let copies = copies.skip(usize::from(has_secrets));
                self.notes
                    .extend(copies.filter_map(|(file, copy)| file.difference(&copy)));
                copy
            }
            _ => {
                self.notes.extend(changed);
                if files.is_empty() {
                    let unknown = "the run has no copies of the files that its description names, and they may have changed";
                    self.notes.push(unknown.into());
                }
                let copy = Some(self.directory.join("system.yaml")).filter(|copy| copy.exists());
                original.or(copy).unwrap_or_else(|| named.to_owned())
            }
        };
        self.spec.system = description.display().to_string();
    }

    /// Returns one sentence for each difference from the stored run, or none if another system was requested.
    pub fn differences(
        self,
        spec: &TestSpec,
        system: &dyn System,
        program: Option<Program>,
    ) -> Vec<String> {
        if spec.system != self.spec.system {
            return Vec::new();
        }
        let (mut notes, run) = (self.notes, self.stored.run);
        let mut compare = |what: &str, previous: &str, current: &str| {
            if previous != current {
                notes.push(format!(
                    "{what} was {previous} in the run, and is {current} now"
                ));
            }
        };
        compare("the version of shakedown", &run.version, text::RELEASE);
        if let (Some(previous), Some(current)) = (&run.program, program) {
            compare(
                &format!("the hash of {}", current.path),
                previous.short(),
                current.short(),
            );
        }
        for (name, current) in system.versions() {
            if let Some((_, previous)) = run.machine.iter().find(|(known, _)| *known == name) {
                compare(&format!("the {name}"), previous, &current);
            }
        }
        if let Ok(Some(description)) = registry::described(&spec.system) {
            let clients = description
                .files
                .iter()
                .map(|(name, text)| (format!("nodes/{name}"), *text));
            let text = description.shareable_text();
            for (name, current) in clients.chain([("system.yaml".to_owned(), &*text)]) {
                let saved = self.directory.join(name);
                if std::fs::read_to_string(&saved)
                    .is_ok_and(|previous| previous != current && previous != description.text)
                {
                    notes.push(format!("the current file differs from {}", saved.display()));
                }
            }
        }
        notes
    }
}
