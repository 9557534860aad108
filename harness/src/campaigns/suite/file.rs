//! The file of a suite, resolved into its tests. What is wrong is refused by file and field.

use super::board::{Known, control_of};
use super::spec::{Overrides, Seeds, Suite, Test};
use crate::campaigns::explore;
use crate::campaigns::vary::{self, Axes};
use crate::spec::paths::{resolve_field, resolve_fields};
use crate::spec::{Span, Spec, check_name};
use itertools::Itertools;
use results::metrics::Metric;
use results::suite::Expectations;
use serde::Deserialize;
use serde_yaml::{Mapping, Value};
use std::collections::BTreeMap;
use std::path::Path;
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
            defaults: Mapping::new(),
            expect: Mapping::new(),
            tests: Vec::new(),
            vary: Axes::default(),
        }
    }
}

/// What a test of the list has besides fields of a test spec.
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
struct Extras {
    name: String,
    repeats: Option<u32>,
    seeds: Option<Vec<u64>>,
    expect: Mapping,
    explore: Option<Span>,
    without: Vec<String>,
    finds: Option<String>,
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
    fn known(&self) -> Option<Known> {
        self.finds.as_ref()?;
        let what = self.bug.as_ref().or(self.trade_off.as_ref());
        (what.is_some() || self.control.is_some()).then(|| Known {
            what: what.unwrap_or(&self.name).clone(),
            trade_off: self.bug.is_none() && self.trade_off.is_some(),
            by: self.by.clone(),
            source: self.source.clone(),
        })
    }
}

/// Their names.
const EXTRAS: [&str; 16] = [
    "name",
    "repeats",
    "seeds",
    "expect",
    "explore",
    "without",
    "finds",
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
const REPEATS_MOST: u32 = 10_000;
/// More combinations than anyone means to run.
const COMBINATIONS_MOST: usize = 1_000;

/// Reads a suite that came from `origin`.
pub fn read(text: &str, origin: &str, overrides: &Overrides) -> Result<Suite, Error> {
    let yaml = yaml::Document::new(text, origin)?;
    let file = File {
        document: yaml.read()?,
        yaml,
        overrides,
        origin: Path::new(origin),
    };
    let mut tests = file.tests()?;
    file.keep_wanted(&mut tests)?;
    let left_out = file.leave_out_missing(&mut tests)?;
    let refuse = |problem: String| Err(file.yaml.refuse(&["tests"], problem));
    let Some(first) = tests.first() else {
        let why: String = left_out.iter().map(|why| format!("\n{why}")).collect();
        return refuse(format!("tests: there is none{why}"));
    };
    if let Some(other) = tests.iter().find(|test| test.spec.env != first.spec.env) {
        return refuse(format!(
            "tests: {} runs in env {} and {} in {}: all must run in the same",
            first.name(),
            first.spec.env,
            other.name(),
            other.spec.env
        ));
    }
    let document = file.document;
    Ok(Suite {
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
    origin: &'a Path,
}

/// An entry of the list of tests, or what the whole suite varies.
struct Entry {
    /// For people.
    called: String,
    /// In the document.
    path: String,
}

impl Entry {
    /// The path of one of its fields.
    fn of(&self, field: &str) -> String {
        match self.path.as_str() {
            "" => field.to_owned(),
            path => format!("{path}.{field}"),
        }
    }
}

impl File<'_> {
    /// All tests; each has a name of its own.
    fn tests(&self) -> Result<Vec<Test>, Error> {
        let document = &self.document;
        check_name(&document.name).map_err(|error| self.yaml.refuse(&["name"], error))?;
        let mut tests = Vec::new();
        for (at, fields) in document.tests.iter().enumerate() {
            let called = match fields.get("name").and_then(Value::as_str) {
                Some(name) => format!("test {name}"),
                None => format!("test {} of the list", at + 1),
            };
            let path = format!("tests[{at}]");
            let entry = Entry { called, path };
            let (own, fields): (Mapping, Mapping) = (fields.clone().into_iter())
                .partition(|(key, _)| key.as_str().is_some_and(|key| EXTRAS.contains(&key)));
            let extras: Extras = (self.yaml)
                .read_merged(&Value::Mapping(own), std::slice::from_ref(&entry.path))
                .map_err(|error| error.of(&entry.called))?;
            if extras.name.is_empty() && extras.vary.is_empty() {
                return Err(self.refuse(&entry, "name: a test needs one"));
            }
            let not_for_explorations = [
                ("time", fields.contains_key("time")),
                ("expect", !extras.expect.is_empty()),
            ];
            if extras.explore.is_some()
                && let Some((field, _)) = not_for_explorations.iter().find(|(_, given)| *given)
            {
                let problem = format!("{field}: cannot be combined with `explore`");
                return Err(self.refuse(&entry, problem));
            }
            if extras.explore.is_none() && !extras.without.is_empty() {
                return Err(self.refuse(&entry, "without: is for a test with `explore`"));
            }
            let fields = resolve_fields(fields, self.origin);
            let fields = self.over_file(&entry, extras.from.as_deref(), fields)?;
            tests.extend(self.tests_of(&entry, &extras, &fields)?);
            tests.extend(self.control(&entry, extras, fields)?);
        }
        if !document.vary.is_empty() {
            let entry = Entry {
                called: "vary".to_owned(),
                path: String::new(),
            };
            let extras = Extras {
                vary: document.vary.clone(),
                ..Extras::default()
            };
            tests.extend(self.tests_of(&entry, &extras, &Mapping::new())?);
        }
        match tests.iter().map(Test::name).duplicates().next() {
            Some(name) => {
                let problem = format!("tests: two are named {name}");
                Err(self.yaml.refuse(&["tests"], problem))
            }
            None => Ok(tests),
        }
    }

    /// The fields of a test over those of the spec that it is `from`.
    fn over_file(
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
        all.retain(|field, _| !matches!(field.as_str(), Some("name" | "seed")));
        merge(&mut all, &fields);
        Ok(all)
    }

    /// The same test with the release or setting that is right.
    fn control(
        &self,
        entry: &Entry,
        mut extras: Extras,
        mut fields: Mapping,
    ) -> Result<Vec<Test>, Error> {
        let Some(mut changed) = extras.control.take() else {
            return Ok(Vec::new());
        };
        if extras.finds.take().is_none() || !extras.vary.is_empty() {
            return Err(self.refuse(
                entry,
                "control: is for a test with `finds` and without `vary`",
            ));
        }
        extras.name = control_of(&extras.name);
        extras.release = changed
            .remove("release")
            .map(|release| vary::text(&release))
            .or(extras.release);
        merge(&mut fields, &resolve_fields(changed, self.origin));
        let entry = Entry {
            called: format!("test {}", extras.name),
            path: entry.of("control"),
        };
        self.tests_of(&entry, &extras, &fields)
    }

    /// Those that flags ask for.
    fn keep_wanted(&self, tests: &mut Vec<Test>) -> Result<(), Error> {
        let refuse = |problem: String| Err(self.yaml.refuse(&[], problem));
        let only = &self.overrides.only;
        for name in only {
            if !tests.iter().any(|test| test.name() == name) {
                let known = tests.iter().map(Test::name).sorted().join(", ");
                return refuse(format!("--only {name}: no such test; there are {known}"));
            }
        }
        if !only.is_empty() {
            let asked = |test: &Test| only.iter().any(|name| name == test.name());
            let rows = tests
                .iter()
                .filter(|test| asked(test) && test.known.is_some());
            let controls: Vec<String> = rows.map(|test| control_of(test.name())).collect();
            tests.retain(|test| asked(test) || controls.contains(&test.spec.name));
        }
        if let Some(part) = self.overrides.part {
            // A control runs where its test does.
            let (mut all, mut control) = (0, None);
            tests.retain(|test| {
                all += usize::from(control.as_deref() != Some(test.name()));
                control = test.known.as_ref().map(|_| control_of(test.name()));
                part.has(all - 1)
            });
            if tests.is_empty() {
                return refuse(format!(
                    "--part {part}: there are {all} tests, so this part has none"
                ));
            }
        }
        Ok(())
    }

    /// Where the suite asks for it, tests go whose system is not on this machine. Says so, one sentence each.
    fn leave_out_missing(&self, tests: &mut Vec<Test>) -> Result<Vec<String>, Error> {
        let mut left_out = Vec::new();
        if self.overrides.keep_missing {
            return Ok(left_out);
        }
        let installed = match self.document.only_installed {
            true => shipped::installed(),
            false => Vec::new(),
        };
        for mut test in std::mem::take(tests) {
            let missing = match (&test.release, &self.overrides.releases) {
                (Some(release), Some(folder)) => {
                    let release = release.clone();
                    super::releases::select(&mut test, &release, folder).err()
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
                    left_out.push(format!("Test {} is left out: {why}.", test.name()))
                }
                Some(why) => {
                    return Err(self
                        .yaml
                        .refuse(&["tests"], format!("test {}: {why}", test.name())));
                }
            }
        }
        Ok(left_out)
    }

    /// An error about a field of an entry, which the suite may have set instead.
    fn refuse(&self, entry: &Entry, problem: impl ToString) -> Error {
        let problem = problem.to_string();
        let field = problem.split(':').next().unwrap_or_default();
        let of_defaults = format!("defaults.{field}");
        let paths = [&entry.of(field), &of_defaults, field, &entry.path];
        self.yaml.refuse(&paths, &problem).of(&entry.called)
    }

    /// One test, or one for each combination of what is varied.
    fn tests_of(
        &self,
        entry: &Entry,
        extras: &Extras,
        fields: &Mapping,
    ) -> Result<Vec<Test>, Error> {
        let refuse = |problem: String| self.refuse(entry, problem);
        let seeds = seeds(extras, &self.document).map_err(refuse)?;
        let seeds = self.overrides.repeats.map_or(seeds, Seeds::Derived);
        let expect = expectations(&self.document.expect, &extras.expect).map_err(refuse)?;
        if extras.vary.count() > COMBINATIONS_MOST {
            return Err(refuse(format!(
                "vary: more than {COMBINATIONS_MOST} combinations"
            )));
        }
        let mut tests = Vec::new();
        for combination in extras.vary.combinations() {
            let mut spec = resolve_fields(self.document.defaults.clone(), self.origin);
            merge(&mut spec, fields);
            let mut words = Vec::from_iter([extras.name.clone()]);
            for (name, value) in combination {
                words.push(word(name, value));
                let field = name.split('.').next().unwrap_or(name);
                let name = match Spec::has_field(field) {
                    true => name.to_owned(),
                    false => format!("settings.{name}"),
                };
                if !vary::assign(&mut spec, &name, resolve_field(&name, value, self.origin)) {
                    return Err(refuse(format!("vary: {name}: a test has no such field")));
                }
            }
            words.retain(|word| !word.is_empty());
            let name = words.join("-");
            let entry = Entry {
                called: format!("test {name}"),
                path: entry.path.clone(),
            };
            if let Some(time) = extras.explore {
                spec = exploration_fields(&spec, time).map_err(|why| self.refuse(&entry, why))?;
            }
            let mut test = Test {
                spec: self.spec_of(&entry, spec, &name)?,
                seeds: seeds.clone(),
                expect: expect.clone(),
                finds: extras.finds.clone(),
                known: extras.known(),
                release: extras.release.clone(),
                binary: None,
            };
            if extras.explore.is_some() {
                // An exploration has no metrics that the suite's thresholds could apply to.
                test.expect = Expectations::default();
                let without = explore::excluded_faults(&extras.without, &test.spec)
                    .map_err(|why| self.refuse(&entry, why))?;
                test.mark_as_exploration(&without);
            }
            tests.push(test);
        }
        Ok(tests)
    }

    fn spec_of(&self, entry: &Entry, mut fields: Mapping, name: &str) -> Result<Spec, Error> {
        for field in ["name", "seed"] {
            if fields.contains_key(field) {
                let whose =
                    "belongs to the suite or to a test of the list, not to fields of a test spec";
                return Err(self.refuse(entry, format!("{field}: {whose}")));
            }
        }
        fields.insert("name".into(), name.into());
        let parts = [
            entry.of("vary"),
            entry.of("matrix"),
            entry.path.clone(),
            "defaults".to_owned(),
        ];
        let mut spec: Spec = (self.yaml)
            .read_merged(&Value::Mapping(fields), &parts)
            .map_err(|error| error.of(&entry.called))?;
        if let Some(env) = &self.overrides.env {
            spec.env.clone_from(env);
        }
        let checked = spec
            .set_all(&self.overrides.settings)
            .and_then(|()| spec.validate());
        checked.map_err(|error| self.refuse(entry, error))?;
        Ok(spec)
    }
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

/// Lays fields over others. Settings are joined, everything else is replaced.
pub fn merge(under: &mut Mapping, over: &Mapping) {
    for (key, value) in over {
        match (under.get_mut(key), value) {
            (Some(Value::Mapping(old)), Value::Mapping(new)) if key == "settings" => {
                old.extend(new.clone());
            }
            _ => {
                under.insert(key.clone(), value.clone());
            }
        }
    }
}

/// What a value adds to the name of its test.
pub(super) fn word(name: &str, value: &Value) -> String {
    let last = match name {
        // Their values say by themselves what they are.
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
        (Some(_), Some(_)) => return Err("repeats: seeds says it already".to_owned()),
        (Some(seeds), None) => Seeds::These(seeds.clone()),
        (None, Some(repeats)) => Seeds::Derived(repeats),
        (None, None) => match &document.seeds {
            Some(seeds) => Seeds::These(seeds.clone()),
            None => Seeds::Derived(document.repeats),
        },
    };
    match &seeds {
        Seeds::Derived(repeats) if !(1..=REPEATS_MOST).contains(repeats) => {
            Err(format!("repeats: {repeats} is outside 1 to {REPEATS_MOST}"))
        }
        Seeds::These(seeds) if seeds.is_empty() => Err("seeds: there is none".to_owned()),
        Seeds::These(seeds) if !seeds.iter().all_unique() => {
            Err("seeds: one is named twice".to_owned())
        }
        _ => Ok(seeds),
    }
}

/// Those of the suite, replaced by the test's own; a test takes one away with null.
fn expectations(of_suite: &Mapping, of_test: &Mapping) -> Result<Expectations, String> {
    let mut written: BTreeMap<&str, String> = BTreeMap::new();
    for (key, value) in of_suite.iter().chain(of_test) {
        let no_name = || format!("expect: {key:?} is no name of a metric");
        let name = key.as_str().ok_or_else(no_name)?;
        match value {
            Value::String(_) | Value::Number(_) => {
                written.insert(name, vary::text(value));
            }
            // What is taken away must exist too: else a slip in its name would go unseen.
            Value::Null if Metric::by_name(name).is_none() => {
                Expectations::parse([(name, "0")]).map_err(|error| format!("expect: {error}"))?;
            }
            Value::Null => {
                written.remove(name);
            }
            _ => {
                return Err(format!(
                    "expect: {name}: expected a threshold such as \"< 5s\""
                ));
            }
        }
    }
    let written = written.iter().map(|(name, text)| (*name, text.as_str()));
    Expectations::parse(written).map_err(|error| format!("expect: {error}"))
}
