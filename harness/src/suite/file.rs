//! Parses a suite file and expands it into tests. Errors name the file and the field.

use super::board::{KnownViolation, control_of};
use super::signature::Signature;
use super::spec::{ExplorationOptions, Overrides, Resolution, Seeds, TestCase, TestSuite};
use crate::exit::Failure;
use crate::explore::known::file::KnownFindings;
use crate::explore::{self, library};
use crate::progress::warn;
use crate::series::vary::{self, Axes};
use crate::spec::paths::{resolve, resolve_field, resolve_fields};
use crate::spec::renamed::{RENAMED, replace_field};
use crate::spec::resolve::{add_store_defaults, is_resolved};
use crate::spec::{Span, TestSpec, check_name, scenario};
use itertools::Itertools;
use results::metrics::Metric;
use results::suite::Expectations;
use serde::Deserialize;
use serde_yaml::{Mapping, Value};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use systems::described::shipped;
use text::yaml::{self, Error};

#[derive(Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Document {
    name: String,
    seed: Option<u64>,
    repeats: u32,
    seeds: Option<Vec<u64>>,
    reruns: u32,
    corpus: usize,
    shrink: Option<Span>,
    only_installed: bool,
    known: Option<PathBuf>,
    defaults: Mapping,
    expect: Mapping,
    tests: Vec<Mapping>,
    #[serde(alias = "matrix")]
    vary: Axes,
}

impl Default for Document {
    fn default() -> Self {
        Self {
            name: String::new(),
            seed: None,
            repeats: 1,
            seeds: None,
            reruns: 5,
            corpus: 10,
            shrink: None,
            only_installed: false,
            known: None,
            defaults: Mapping::new(),
            expect: Mapping::new(),
            tests: Vec::new(),
            vary: Axes::default(),
        }
    }
}

/// The fields of a suite's test entry that are not part of a test spec.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
struct Extras {
    name: String,
    repeats: Option<u32>,
    seeds: Option<Vec<u64>>,
    expect: Mapping,
    explore: Option<Span>,
    without: Vec<String>,
    scenarios: Vec<String>,
    only: Vec<String>,
    known: Option<PathBuf>,
    strict: bool,
    min_coverage: Option<u32>,
    spread: bool,
    finds: Option<String>,
    signature: Vec<String>,
    logged: Vec<String>,
    #[serde(skip)]
    is_control: bool,
    from: Option<String>,
    release: Option<String>,
    control: Option<Mapping>,
    bug: Option<String>,
    trade_off: Option<String>,
    by: Option<String>,
    source: Option<String>,
    #[serde(alias = "matrix")]
    vary: Axes,
}

impl Extras {
    /// Returns the check that must find a violation.
    fn expected_check(&self) -> Option<String> {
        self.finds.clone().filter(|_| !self.is_control)
    }

    fn signature(&self) -> Option<Signature> {
        let (check, texts) = (self.finds.clone()?, self.signature.clone());
        (!texts.is_empty() || !self.logged.is_empty()).then_some(Signature {
            check,
            texts,
            logged: self.logged.clone(),
        })
    }

    fn known(&self) -> Option<KnownViolation> {
        self.expected_check()?;
        let what = self.bug.as_ref().or(self.trade_off.as_ref());
        (what.is_some() || self.control.is_some()).then(|| KnownViolation {
            what: what.unwrap_or(&self.name).clone(),
            trade_off: self.bug.is_none() && self.trade_off.is_some(),
            by: self.by.clone(),
            source: self.source.clone(),
        })
    }
}

/// The field names of [`Extras`].
const EXTRAS: [&str; 24] = [
    "name",
    "repeats",
    "seeds",
    "expect",
    "explore",
    "without",
    "scenarios",
    "only",
    "known",
    "strict",
    "min_coverage",
    "spread",
    "finds",
    "signature",
    "logged",
    "from",
    "vary",
    "matrix",
    "release",
    "control",
    "bug",
    "trade_off",
    "by",
    "source",
];
const MAX_REPEATS: u32 = 10_000;

/// Parses a suite. `origin` is the path of its file, for error messages and relative paths.
pub fn read(
    text: &str,
    origin: &str,
    overrides: &Overrides,
    resolution: &Resolution,
) -> Result<TestSuite, Error> {
    let yaml = yaml::Document::new(text, origin)?.with_renamed(RENAMED);
    let file = File {
        document: yaml.read()?,
        yaml,
        overrides,
        resolution,
        origin: Path::new(origin),
    };
    let mut tests = file.tests()?;
    file.retain_selected(&mut tests)?;
    let left_out = file.skip_missing(&mut tests)?;
    let refuse = |problem: String| Err(file.yaml.error_at(&["tests"], problem));
    let Some(first) = tests.first() else {
        let why: String = left_out.iter().map(|why| format!("\n{why}")).collect();
        return refuse(format!("tests: there are no tests to run{why}"));
    };
    if let Some(other) = tests.iter().find(|test| test.spec.env != first.spec.env) {
        return refuse(format!(
            "tests: {} runs in env {} and {} in {}: all tests must run in the same environment",
            first.name(),
            first.spec.env,
            other.name(),
            other.spec.env
        ));
    }
    let document = file.document;
    Ok(TestSuite {
        name: document.name,
        seed: document.seed,
        reruns: overrides.reruns.unwrap_or(document.reruns),
        corpus: document.corpus,
        shrink: document.shrink,
        tests,
        left_out,
    })
}

struct File<'a> {
    yaml: yaml::Document<'a>,
    document: Document,
    overrides: &'a Overrides,
    resolution: &'a Resolution,
    origin: &'a Path,
}

/// An entry in the list of tests, or the suite's top-level `vary`.
struct Entry {
    /// Name of the entry in error messages.
    label: String,
    /// Path of the entry in the YAML document.
    path: String,
}

impl Entry {
    /// Returns the path of one of the entry's fields.
    fn field_path(&self, field: &str) -> String {
        match self.path.as_str() {
            "" => field.to_owned(),
            path => format!("{path}.{field}"),
        }
    }
}

impl File<'_> {
    /// Returns all tests, and verifies that their names are unique.
    fn tests(&self) -> Result<Vec<TestCase>, Error> {
        let document = &self.document;
        check_name(&document.name).map_err(|error| self.yaml.error_at(&["name"], error))?;
        let mut tests = Vec::new();
        for (at, fields) in document.tests.iter().enumerate() {
            let label = match fields.get("name").and_then(Value::as_str) {
                Some(name) => format!("test {name}"),
                None => format!("test {} of the list", at + 1),
            };
            let path = format!("tests[{at}]");
            let entry = Entry { label, path };
            let (extra_fields, fields): (Mapping, Mapping) = (fields.clone().into_iter())
                .partition(|(key, _)| key.as_str().is_some_and(|key| EXTRAS.contains(&key)));
            let extras: Extras = (self.yaml)
                .read_merged(
                    &Value::Mapping(extra_fields),
                    std::slice::from_ref(&entry.path),
                )
                .map_err(|error| error.in_section(&entry.label))?;
            if extras.name.is_empty() && extras.vary.is_empty() {
                return Err(self.refuse(&entry, "name: every test needs a name"));
            }
            let not_for_explorations = [
                ("time", fields.contains_key("time")),
                ("expect", !extras.expect.is_empty()),
            ];
            if extras.explore.is_some()
                && let Some((field, _)) = not_for_explorations.iter().find(|(_, is_set)| *is_set)
            {
                let problem = format!("{field}: cannot be combined with `explore`");
                return Err(self.refuse(&entry, problem));
            }
            let only_for_explorations = [
                ("without", !extras.without.is_empty()),
                ("scenarios", !extras.scenarios.is_empty()),
                ("only", !extras.only.is_empty()),
                ("known", extras.known.is_some()),
                ("strict", extras.strict),
                ("min_coverage", extras.min_coverage.is_some()),
                ("spread", extras.spread),
            ];
            if extras.explore.is_none()
                && let Some((field, _)) = only_for_explorations.iter().find(|(_, is_set)| *is_set)
            {
                return Err(self.refuse(&entry, format!("{field}: requires `explore`")));
            }
            for (field, texts) in [("signature", &extras.signature), ("logged", &extras.logged)] {
                if !texts.is_empty() && (extras.explore.is_none() || extras.finds.is_none()) {
                    return Err(
                        self.refuse(&entry, format!("{field}: requires `explore` and `finds`"))
                    );
                }
            }
            if extras.spread && extras.finds.is_some() {
                return Err(self.refuse(&entry, "spread: cannot be combined with `finds`"));
            }
            let fields = resolve_fields(fields, self.origin);
            let fields = self.merge_over_file(&entry, extras.from.as_deref(), fields)?;
            tests.extend(self.expand_entry(&entry, &extras, &fields)?);
            tests.extend(self.control(&entry, extras, fields)?);
        }
        if !document.vary.is_empty() {
            let entry = Entry {
                label: "vary".to_owned(),
                path: String::new(),
            };
            let extras = Extras {
                vary: document.vary.clone(),
                ..Extras::default()
            };
            tests.extend(self.expand_entry(&entry, &extras, &Mapping::new())?);
        }
        match tests.iter().map(TestCase::name).duplicates().next() {
            Some(name) => {
                let problem = format!("tests: two tests are named {name}");
                Err(self.yaml.error_at(&["tests"], problem))
            }
            None => Ok(tests),
        }
    }

    /// Merges the fields of a test over those of the spec file that its `from` names.
    fn merge_over_file(
        &self,
        entry: &Entry,
        from: Option<&str>,
        fields: Mapping,
    ) -> Result<Mapping, Error> {
        let Some(path) = from.map(|from| self.origin.with_file_name(from)) else {
            return Ok(fields);
        };
        let text = crate::spec::settings(&path)
            .map_err(|error| self.refuse(entry, format!("from: {error}")))?;
        let mut all = resolve_fields(yaml::parse(&text, &path.display().to_string())?, &path);
        if is_resolved(&all) && !self.resolution.is_earlier {
            // It has all fields, so their presence does not mean that they were chosen.
            let spec = TestSpec::read(&path)
                .map_err(|error| self.refuse(entry, format!("from: {error}")))?;
            all.retain(|field, _| !spec.is_automatic_field(field.as_str().unwrap_or_default()));
            if spec.fault_time_scale.is_none() {
                all.insert("fault_time_scale".into(), Value::Null);
            }
            if spec.filesystem.is_none() {
                all.insert("filesystem".into(), Value::Null);
            }
        }
        all.retain(|field, _| !matches!(field.as_str(), Some("name" | "seed")));
        merge(&mut all, &fields);
        Ok(all)
    }

    /// Returns the control of a test: the same test with the release or setting that fixes the bug.
    fn control(
        &self,
        entry: &Entry,
        mut extras: Extras,
        mut fields: Mapping,
    ) -> Result<Vec<TestCase>, Error> {
        let Some(mut changed) = extras.control.take() else {
            return Ok(Vec::new());
        };
        if extras.finds.is_none() || !extras.vary.is_empty() {
            return Err(self.refuse(
                entry,
                "control: requires `finds` and cannot be combined with `vary`",
            ));
        }
        (extras.name, extras.is_control) = (control_of(&extras.name), true);
        extras.release = changed
            .remove("release")
            .map(|release| vary::text(&release))
            .or(extras.release);
        merge(&mut fields, &resolve_fields(changed, self.origin));
        let entry = Entry {
            label: format!("test {}", extras.name),
            path: entry.field_path("control"),
        };
        self.expand_entry(&entry, &extras, &fields)
    }

    /// Keeps only the tests that `--only` and `--part` select.
    fn retain_selected(&self, tests: &mut Vec<TestCase>) -> Result<(), Error> {
        let refuse = |problem: String| Err(self.yaml.error_at(&[], problem));
        let only = &self.overrides.only;
        for name in only {
            if !tests.iter().any(|test| test.name() == name) {
                let known = tests.iter().map(TestCase::name).sorted().join(", ");
                return refuse(format!(
                    "--only {name}: no such test; the tests are {known}"
                ));
            }
        }
        if !only.is_empty() {
            let is_selected = |test: &TestCase| only.iter().any(|name| name == test.name());
            let rows = tests
                .iter()
                .filter(|test| is_selected(test) && test.known.is_some());
            let controls: Vec<String> = rows.map(|test| control_of(test.name())).collect();
            tests.retain(|test| is_selected(test) || controls.contains(&test.spec.name));
        }
        if let Some(part) = self.overrides.part {
            // A control runs in the same part as its test.
            let (mut all, mut control) = (0, None);
            tests.retain(|test| {
                if test
                    .exploration
                    .as_ref()
                    .is_some_and(|options| options.is_spread)
                {
                    return true;
                }
                all += usize::from(control.as_deref() != Some(test.name()));
                control = test.known.as_ref().map(|_| control_of(test.name()));
                part.has(all - 1)
            });
            if tests.is_empty() {
                return refuse(format!(
                    "--part {part}: this part is empty, because there are fewer tests ({all}) than parts"
                ));
            }
        }
        Ok(())
    }

    /// Removes the tests whose system is not installed, if the suite allows that. Returns a sentence for each.
    fn skip_missing(&self, tests: &mut Vec<TestCase>) -> Result<Vec<String>, Error> {
        let mut left_out = Vec::new();
        if self.overrides.keep_missing {
            return Ok(left_out);
        }
        let installed = if self.document.only_installed {
            shipped::installed()
        } else {
            Vec::new()
        };
        for mut test in std::mem::take(tests) {
            let missing = match (&test.release, &self.overrides.releases) {
                (Some(release), Some(dir)) => {
                    let release = release.clone();
                    super::releases::select(&mut test, &release, dir).err()
                }
                (Some(_), None) => None,
                (None, _) => {
                    let system = installed.iter().find(|(name, _)| *name == test.spec.system);
                    system.and_then(|(_, program)| Some(program.as_ref().err()?.to_string()))
                }
            };
            match missing {
                None => tests.push(test),
                Some(why) if self.document.only_installed => {
                    left_out.push(format!("Test {} is skipped: {why}.", test.name()))
                }
                Some(why) => {
                    return Err(self
                        .yaml
                        .error_at(&["tests"], format!("test {}: {why}", test.name())));
                }
            }
        }
        Ok(left_out)
    }

    /// Returns an error about a field of an entry, located at the entry or at the suite-level default that set it.
    fn refuse(&self, entry: &Entry, problem: impl ToString) -> Error {
        let problem = problem.to_string();
        let field = problem.split(':').next().unwrap_or_default();
        let default_path = format!("defaults.{field}");
        let paths = [&entry.field_path(field), &default_path, field, &entry.path];
        self.yaml
            .error_at(&paths, &problem)
            .in_section(&entry.label)
    }

    /// Returns one test, or one for each combination of the values in `vary`.
    fn expand_entry(
        &self,
        entry: &Entry,
        extras: &Extras,
        fields: &Mapping,
    ) -> Result<Vec<TestCase>, Error> {
        let refuse = |problem: String| self.refuse(entry, problem);
        let seeds = seeds(extras, &self.document).map_err(refuse)?;
        let seeds = self.overrides.repeats.map_or(seeds, Seeds::Derived);
        let expect = expectations(&self.document.expect, &extras.expect).map_err(refuse)?;
        extras.vary.check().map_err(refuse)?;
        let mut tests = Vec::new();
        for combination in extras.vary.combinations() {
            let mut spec = resolve_fields(self.document.defaults.clone(), self.origin);
            merge(&mut spec, fields);
            if let Some(system) = &self.resolution.system {
                spec.insert("system".into(), system.as_str().into());
            }
            let mut name_parts = Vec::from_iter([extras.name.clone()]);
            let mut varied = Vec::new();
            for (name, value) in combination {
                name_parts.push(name_suffix(name, value));
                let name = if is_field(name, &spec) {
                    name.to_owned()
                } else {
                    format!("settings.{name}")
                };
                if let Some(setting) = name.strip_prefix("settings.") {
                    let system = spec
                        .get("system")
                        .and_then(Value::as_str)
                        .unwrap_or_default();
                    TestSpec::check_varied(system, setting, &vary::text(value))
                        .map_err(|why| self.refuse(entry, why))?;
                }
                if !vary::assign(&mut spec, &name, resolve_field(&name, value, self.origin)) {
                    return Err(refuse(format!("vary: {name}: a test has no such field")));
                }
                varied.push(name);
            }
            name_parts.retain(|name_suffix| !name_suffix.is_empty());
            let name = name_parts.join("-");
            let entry = Entry {
                label: format!("test {name}"),
                path: entry.path.clone(),
            };
            if !self.resolution.is_earlier {
                add_store_defaults(&mut spec).map_err(|why| self.refuse(&entry, why))?;
            }
            if let Some(time) = extras.explore {
                spec = exploration_fields(&spec, time).map_err(|why| self.refuse(&entry, why))?;
            }
            let mut test = TestCase {
                spec: self.build_spec(&entry, spec, &name, &varied)?,
                seeds: seeds.clone(),
                expect: expect.clone(),
                finds: extras.expected_check(),
                known: extras.known(),
                release: extras.release.clone(),
                binary: None,
                exploration: None,
            };
            if extras.explore.is_some() {
                // An exploration has no metrics that the suite's thresholds could apply to.
                test.expect = Expectations::default();
                let options = self.exploration_options(extras, &test.spec);
                test.exploration = Some(options.map_err(|why| self.refuse(&entry, why))?);
            }
            tests.push(test);
        }
        Ok(tests)
    }

    fn exploration_options(
        &self,
        extras: &Extras,
        spec: &TestSpec,
    ) -> crate::exit::Result<ExplorationOptions> {
        if let Some(entry) = spec.scenario_entry() {
            return Err(misplaced_scenario("nemesis", entry));
        }
        let file = |entry: &String| match scenario::file(entry) {
            Some(path) => Ok(resolve(path, self.origin)),
            None => Err(misplaced_scenario("scenarios", entry)),
        };
        let files: Vec<_> = extras.scenarios.iter().map(file).try_collect()?;
        let scenarios =
            library::read_own(&files).map_err(|error| error.context(format_args!("scenarios")))?;
        library::check_names("only", &extras.only, &scenarios)?;
        if extras.min_coverage > Some(100) {
            let why = "min_coverage: expected a percentage from 0 to 100";
            return Err(crate::exit::Failure::usage(why));
        }
        // Avoiding what the suite knows could hide the bug that a test has to find.
        let of_suite = self
            .document
            .known
            .as_ref()
            .filter(|_| extras.finds.is_none());
        let known = extras.known.as_ref().or(of_suite);
        let known = known.map(|file| KnownFindings::read(&resolve(file, self.origin)));
        Ok(ExplorationOptions {
            known: (known.transpose().map_err(|error| error.context("known"))?).unwrap_or_default(),
            is_strict: extras.strict || extras.finds.is_some(),
            tolerates_others: extras.release.is_some()
                || extras.control.is_some()
                || extras.is_control,
            min_coverage: extras.min_coverage,
            is_spread: extras.spread,
            part: self.overrides.part.filter(|_| extras.spread),
            without: explore::excluded_faults(&extras.without, spec)?,
            scenarios,
            only: extras.only.clone(),
            signature: extras.signature(),
        })
    }

    fn build_spec(
        &self,
        entry: &Entry,
        mut fields: Mapping,
        name: &str,
        varied: &[String],
    ) -> Result<TestSpec, Error> {
        for field in ["name", "seed"] {
            if fields.contains_key(field) {
                let explanation =
                    "belongs to the suite or to a test of the list, not to fields of a test spec";
                return Err(self.refuse(entry, format!("{field}: {explanation}")));
            }
        }
        fields.insert("name".into(), name.into());
        let parts = [
            entry.field_path("vary"),
            entry.field_path("matrix"),
            entry.path.clone(),
            "defaults".to_owned(),
        ];
        let mut spec: TestSpec = (self.yaml)
            .read_merged(&Value::Mapping(fields.clone()), &parts)
            .map_err(|error| with_own_fields(error, &fields).in_section(&entry.label))?;
        spec.override_machines(
            self.overrides.env.as_deref(),
            self.resolution.inventory.as_deref(),
        );
        // A test is named after its varied values, so those must be the ones that run.
        let mut assignments = self.overrides.settings.clone();
        assignments.retain(|assignment| {
            let key = assignment.split('=').next().unwrap_or_default().trim();
            let is_varied =
                !self.resolution.is_earlier && varied.contains(&format!("settings.{key}"));
            if is_varied {
                warn(&format!(
                    "--set {assignment} does not apply to the tests that vary {key}"
                ));
            }
            !is_varied
        });
        let checked = spec.set_all(&assignments).and_then(|()| spec.validate());
        checked.map_err(|error| self.refuse(entry, error))?;
        Ok(spec)
    }
}

/// Adds the fields that only the tests of a suite have to an error about a field that a spec lacks.
fn with_own_fields(error: Error, fields: &Mapping) -> Error {
    let mut names = fields.keys().filter_map(Value::as_str);
    if let Some(unknown) = names.find(|name| !TestSpec::has_field(name)) {
        let hint = text::similar::hint(unknown, EXTRAS);
        let own = EXTRAS.iter().map(|name| format!("`{name}`")).join(", ");
        return error.followed_by(&format!(". A test of a suite also has {own}{hint}"));
    }
    error
}

/// Returns whether a name under `vary` is a spec field rather than a setting of the test's system.
fn is_field(name: &str, test: &Mapping) -> bool {
    let field = name.split('.').next().unwrap_or(name);
    // If the system has a setting with the new name of a renamed field, the setting wins, so that existing suites keep
    // working.
    let is_setting = || {
        let system = test.get("system").and_then(Value::as_str);
        let description = system.and_then(|system| systems::registry::described(system).ok()?);
        field != name || description.is_some_and(|store| store.settings.contains_key(name))
    };
    TestSpec::has_field(field) && !(RENAMED.former(field).is_some() && is_setting())
}

fn misplaced_scenario(field: &str, entry: &str) -> Failure {
    Failure::usage(format!(
        "{field}: an exploration cannot have `{entry}` here. Add the file of a scenario with `scenarios: [FILE]`, and select scenarios with `only: [NAME]`"
    ))
}

/// Returns the fields of a test over the defaults of `shakedown explore`.
fn exploration_fields(fields: &Mapping, time: Span) -> crate::exit::Result<Mapping> {
    crate::spec::within(&[("explore", time.0.as_secs(), 1, 86_400)])?;
    let defaults = explore::default_spec(fields.get("system").and_then(Value::as_str))?;
    let mut all: Mapping = serde_yaml::from_value(serde_yaml::to_value(defaults)?)?;
    all.remove("name");
    merge(&mut all, fields);
    all.insert("time".into(), time.to_string().into());
    Ok(all)
}

/// Merges `over` into `under`. Settings are merged key by key, and all other fields are replaced.
pub fn merge(under: &mut Mapping, over: &Mapping) {
    for (key, value) in over {
        match (under.get_mut(key), value) {
            (Some(Value::Mapping(old)), Value::Mapping(new)) if key == "settings" => {
                old.extend(new.clone());
            }
            _ => replace_field(under, key.clone(), value.clone()),
        }
    }
}

/// Returns the suffix that a varied value adds to the name of its test.
pub(crate) fn name_suffix(name: &str, value: &Value) -> String {
    let last = match name {
        // The values of these fields are self-explanatory.
        "nemesis" | "workloads" | "system" | "env" => return plain(value),
        name => name.rsplit('.').next().unwrap_or(name),
    };
    format!("{last}-{}", plain(value))
}

fn plain(value: &Value) -> String {
    let text = match value {
        Value::Null => "none".to_owned(),
        Value::Sequence(items) if items.is_empty() => "none".to_owned(),
        Value::Sequence(items) => items.iter().map(plain).join("-"),
        other => vary::text(other),
    };
    let fits = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let plain = text.replace(|c| !fits(c), "-");
    plain.trim_matches('-').to_owned()
}

fn seeds(extras: &Extras, document: &Document) -> Result<Seeds, String> {
    let seeds = match (&extras.seeds, extras.repeats) {
        (Some(_), Some(_)) => return Err("repeats: cannot be combined with `seeds`".to_owned()),
        (Some(seeds), None) => Seeds::These(seeds.clone()),
        (None, Some(repeats)) => Seeds::Derived(repeats),
        (None, None) => match &document.seeds {
            Some(seeds) => Seeds::These(seeds.clone()),
            None => Seeds::Derived(document.repeats),
        },
    };
    match &seeds {
        Seeds::Derived(repeats) if !(1..=MAX_REPEATS).contains(repeats) => {
            Err(format!("repeats: {repeats} is outside 1 to {MAX_REPEATS}"))
        }
        Seeds::These(seeds) if seeds.is_empty() => Err("seeds: the list is empty".to_owned()),
        Seeds::These(seeds) if !seeds.iter().all_unique() => {
            Err("seeds: a seed is listed twice".to_owned())
        }
        _ => Ok(seeds),
    }
}

/// Returns the suite's thresholds, overridden by the test's own. A test removes a threshold by setting it to null.
fn expectations(suite_level: &Mapping, test_level: &Mapping) -> Result<Expectations, String> {
    let mut thresholds: BTreeMap<&str, String> = BTreeMap::new();
    for (key, value) in suite_level.iter().chain(test_level) {
        let not_a_name = || format!("expect: {key:?} is not a metric name");
        let name = key.as_str().ok_or_else(not_a_name)?;
        match value {
            Value::String(_) | Value::Number(_) => {
                thresholds.insert(name, vary::text(value));
            }
            // A removed threshold must name an existing metric too, or a typo would go unnoticed.
            Value::Null if Metric::by_name(name).is_none() => {
                Expectations::parse([(name, "0")]).map_err(|error| format!("expect: {error}"))?;
            }
            Value::Null => {
                thresholds.remove(name);
            }
            _ => {
                return Err(format!(
                    "expect: {name}: expected a threshold such as \"< 5s\""
                ));
            }
        }
    }
    let thresholds = thresholds.iter().map(|(name, text)| (*name, text.as_str()));
    let expectations =
        Expectations::parse(thresholds).map_err(|error| format!("expect: {error}"))?;
    match expectations.why_unattainable() {
        Some(why) => Err(format!("expect: {why}")),
        None => Ok(expectations),
    }
}
