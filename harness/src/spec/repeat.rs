//! A run once more, from its folder, wherever that is by now: with the same files and versions, or with a word on what differs.

use super::stored::Stored;
use super::{Span, Spec};
use nemesis::Plan;
use results::Program;
use std::path::{Path, PathBuf};
use std::time::Duration;
use systems::{System, registry};

/// See the module.
pub struct Repeat {
    /// With paths that hold from here.
    pub spec: Spec,
    stored: Stored,
    folder: PathBuf,
    notes: Vec<String>,
}

impl Repeat {
    /// Nothing if the file at `path`, with this text, is not the `spec.yaml` of a run.
    pub fn of(text: &str, path: &Path) -> Option<Self> {
        let stored = Stored::parse(text, "spec.yaml").ok()?;
        // `latest` is about to mean another run.
        let folder = path.canonicalize().ok()?.parent()?.to_owned();
        let mut repeat = Self {
            spec: stored.spec.clone(),
            stored,
            folder,
            notes: Vec::new(),
        };
        repeat.schedule();
        repeat.system();
        if let Some(found) = repeat
            .spec
            .inventory
            .as_ref()
            .and_then(|path| repeat.find(path))
        {
            repeat.spec.inventory = Some(found);
        }
        repeat.spec.upgrade_to = repeat
            .spec
            .upgrade_to
            .take()
            .map(|path| repeat.find(&path).unwrap_or(path));
        Some(repeat)
    }

    /// Earlier versions took schedules that they did not follow to the letter. What they did is what is repeated.
    fn schedule(&mut self) {
        let spec = &mut self.spec;
        let mut plan = Plan::of(0, spec.nodes, spec.time.0, &spec.schedule);
        // Those that did not note where they began had one fault wait for the other.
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

    /// What a path of the run means here. Where it is not known in which folder the run began, it is this one or one above the
    /// run's own.
    fn find(&self, path: &Path) -> Option<PathBuf> {
        let folders =
            std::iter::once(&*self.stored.started_in).chain(self.folder.ancestors().skip(1));
        let found = folders
            .map(|folder| folder.join(path))
            .find(|path| path.exists())?;
        // Under the same name where that will do, so that comparisons take it for the same.
        let is_here = path.canonicalize().ok() == found.canonicalize().ok();
        Some(if is_here { path.to_owned() } else { found })
    }

    /// The originals while they are as they were, as they may need more than a description names; else the copies.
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
            .filter_map(|file| Some((file, self.folder.join(file.copy.as_ref()?))));
        let changed = copies
            .clone()
            .filter_map(|(file, _)| file.difference(&file.path));
        let changed: Vec<String> = changed.collect();
        let original = self.find(named);
        let description = match copies.clone().next().filter(|(_, copy)| copy.exists()) {
            Some((_, copy)) if !changed.is_empty() || original.is_none() => {
                self.notes.extend(changed);
                self.notes.push(format!("{} and the files beside it are used, as the run has kept them; --system names others", copy.display()));
                self.notes
                    .extend(copies.filter_map(|(file, copy)| file.difference(&copy)));
                copy
            }
            _ => {
                self.notes.extend(changed);
                if files.is_empty() {
                    let unknown = "the run has not kept the files that its description names: they may have changed";
                    self.notes.push(unknown.into());
                }
                let copy = Some(self.folder.join("system.yaml")).filter(|copy| copy.exists());
                original.or(copy).unwrap_or_else(|| named.to_owned())
            }
        };
        self.spec.system = description.display().to_string();
    }

    /// What is not as it was in the run, one sentence each. Nothing if another system was asked for.
    pub fn differences(
        self,
        spec: &Spec,
        system: &dyn System,
        program: Option<Program>,
    ) -> Vec<String> {
        if spec.system != self.spec.system {
            return Vec::new();
        }
        let (mut notes, run) = (self.notes, self.stored.run);
        let mut compare = |what: &str, was: &str, is: &str| {
            if was != is {
                notes.push(format!("{what} was {was} in the run, and is {is} now"));
            }
        };
        compare(
            "the version of shakedown",
            &run.version,
            env!("CARGO_PKG_VERSION"),
        );
        if let (Some(was), Some(is)) = (&run.program, program) {
            compare(&format!("the hash of {}", is.path), was.short(), is.short());
        }
        for (name, is) in system.versions() {
            if let Some((_, was)) = run.machine.iter().find(|(known, _)| *known == name) {
                compare(&format!("the {name}"), was, &is);
            }
        }
        if let Ok(Some(description)) = registry::described(&spec.system) {
            let clients = description
                .files
                .iter()
                .map(|(name, text)| (format!("nodes/{name}"), *text));
            for (name, is) in clients.chain([("system.yaml".to_owned(), &*description.text)]) {
                let kept = self.folder.join(name);
                if std::fs::read_to_string(&kept).is_ok_and(|was| was != is) {
                    notes.push(format!("what is used now differs from {}", kept.display()));
                }
            }
        }
        notes
    }
}
