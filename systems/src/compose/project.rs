//! Loads a Compose project: its file, override file, `include` and `extends`.
//!
//! Each file is interpolated and normalized before it is merged. Afterwards `environment`, `env_file`, `networks` and
//! `depends_on` are maps, volumes are in the long syntax, and paths are absolute.

use super::Result;
use super::secrets::Withheld;
use super::service::Service;
use super::value::{entries, list, merge, resolve_merge_keys, scalar, strings, untagged, weight};
use super::variables::{Interpolator, Variables};
use crate::described::join;
use crate::permissions::is_unreadable;
use serde_yaml::{Mapping, Value};
use std::cell::Cell;
use std::path::{Path, PathBuf};

/// Maximum size of a project, counting every use of a file, a variable or an extended service as a copy.
const MAX_BYTES: usize = 16 << 20;
/// Maximum length of a chain of `include` or `extends`.
const MAX_DEPTH: usize = 20;
/// Maximum number of services. Their names are compared with each other.
const MAX_SERVICES: usize = 1000;
/// Minimum cost of reading a file, so that the budget also limits the number of reads.
const MIN_FILE_BYTES: usize = 4096;
/// The key under which a service lists the variables that it uses although they are unset.
pub const UNSET: &str = "x-unset-variables";
/// The key that marks a bind mount whose source is an absolute path outside the project.
pub const FOREIGN: &str = "x-foreign";

/// The fields of a service that become templates, and can therefore take the value of a variable from a setting.
const TEMPLATE_FIELDS: [&str; 4] = ["command", "entrypoint", "environment", "healthcheck"];

pub struct Project {
    pub directory: PathBuf,
    pub services: Vec<Service>,
    /// The values of `COMPOSE_PROFILES`.
    pub profiles: Vec<String>,
    pub budget: Budget,
    pub withheld: Withheld,
}

/// Counts bytes up to [`MAX_BYTES`].
#[derive(Default)]
pub struct Budget(Cell<usize>);

impl Budget {
    pub fn spend(&self, bytes: usize) -> Result<()> {
        self.0.set(self.0.get().saturating_add(bytes));
        if self.0.get() > MAX_BYTES {
            return Err(format!(
                "the project expands to more than {} MiB",
                MAX_BYTES >> 20
            ));
        }
        Ok(())
    }

    pub fn read(&self, path: &Path) -> Result<String> {
        let text = text::input::read_config(path).map_err(|error| error.to_string())?;
        self.spend(text.len().max(MIN_FILE_BYTES))?;
        Ok(text)
    }
}

/// Returns the absolute directory of a file.
pub fn directory_of(file: &Path) -> PathBuf {
    join(
        Path::new("/"),
        &std::path::absolute(file).unwrap_or_default().join(".."),
    )
}

/// Loads the project of the file at `path`. Errors name the file they are about.
pub fn load(path: &Path, notes: &mut Vec<String>) -> Result<Project> {
    let (directory, budget) = (directory_of(path), Budget::default());
    let in_file = |error: String| format!("{}: {error}", path.display());
    let own_values = std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    let mut variables = Variables::from_iter(own_values);
    // Files that use `${PWD}` are written to be started from their own directory.
    variables.insert("PWD".into(), directory.display().to_string());
    let withheld = Withheld::default();
    let loader = Loader::new(directory.clone(), variables, &[], &budget, &withheld)?;
    let mut files = vec![path.to_owned()];
    if let Some(file) = override_file(path) {
        let name = file.file_name().unwrap_or_default().display();
        notes.push(format!(
            "{name} is applied too, as `docker compose up` does"
        ));
        files.push(file);
    }
    if loader.variables.contains_key("COMPOSE_FILE") {
        notes.push(
            "COMPOSE_FILE is ignored; `docker compose config` merges its files into one".into(),
        );
    }
    let model = loader.model(&files, 0)?;
    let services = entries(&model["services"]).map(|(name, fields)| {
        Service::new(&name, fields, &model, &loader.variables, &budget, &withheld)
            .map_err(|error| in_file(format!("services.{name}: {error}")))
    });
    let services: Vec<Service> = services.collect::<Result<_>>()?;
    if services.is_empty() {
        return Err(in_file(
            "it has no `services`: is it a Compose file?".into(),
        ));
    }
    if services.len() > MAX_SERVICES {
        return Err(in_file(format!("it has more than {MAX_SERVICES} services")));
    }
    let profiles = loader
        .variables
        .get("COMPOSE_PROFILES")
        .map_or("", String::as_str);
    let profiles = profiles
        .split(',')
        .map(|name| name.trim().to_owned())
        .collect();
    Ok(Project {
        directory,
        services,
        profiles,
        budget,
        withheld,
    })
}

/// Docker Compose looks for an override file only if the main file has one of its default names.
fn override_file(path: &Path) -> Option<PathBuf> {
    let stem = path.file_stem()?.to_str()?;
    let stems = ["compose", "docker-compose"];
    let names = itertools::iproduct!([stem].into_iter().chain(stems), ["yml", "yaml"]);
    let mut files =
        names.map(|(stem, extension)| path.with_file_name(format!("{stem}.override.{extension}")));
    files.find(|file| stems.contains(&stem) && file.is_file())
}

/// Loads the files of one project, which may be an included one.
struct Loader<'a> {
    directory: PathBuf,
    variables: Variables,
    /// Variables that the project's env files use although they are unset.
    unset: Vec<String>,
    budget: &'a Budget,
    withheld: &'a Withheld,
}

impl<'a> Loader<'a> {
    /// `variables` take precedence over those in `env_files`, or in `.env` if there are none.
    fn new(
        directory: PathBuf,
        mut variables: Variables,
        env_files: &[PathBuf],
        budget: &'a Budget,
        withheld: &'a Withheld,
    ) -> Result<Self> {
        let default =
            Some(directory.join(".env")).filter(|file| env_files.is_empty() && file.is_file());
        let (mut defaults, mut interpolator) =
            (Variables::new(), Interpolator::new(&variables, budget));
        for file in env_files.iter().chain(&default) {
            defaults.extend(interpolator.env_file(file, false)?);
        }
        let unset = Vec::from_iter(interpolator.unset);
        defaults.append(&mut variables);
        budget.spend(
            defaults
                .iter()
                .map(|(name, value)| name.len() + value.len())
                .sum(),
        )?;
        Ok(Self {
            directory,
            variables: defaults,
            unset,
            budget,
            withheld,
        })
    }

    /// Merges the files in order and adds what they include.
    fn model(&self, files: &[PathBuf], depth: usize) -> Result<Value> {
        let mut model = Value::from(Mapping::new());
        for path in files {
            let in_file = |error| format!("{}: {error}", path.display());
            let mut file = self.file(path, &self.directory)?;
            let extending =
                entries(&file["services"]).filter(|(_, service)| !service["extends"].is_null());
            for name in Vec::from_iter(extending.map(|(name, _)| name)) {
                let service = self.extended(&file, &name, 0);
                file["services"][&name] =
                    service.map_err(|error| in_file(format!("services.{name}: {error}")))?;
            }
            // Included first, so that the project's own files can adjust what they include.
            for entry in list(&file["include"]) {
                if depth == MAX_DEPTH {
                    return Err(in_file(format!(
                        "`include` is circular, or more than {MAX_DEPTH} levels deep"
                    )));
                }
                let included = self.included(entry, depth + 1)?;
                let mut names = entries(&included["services"]);
                if let Some((name, _)) = names.find(|(name, service)| {
                    model["services"]
                        .get(name)
                        .is_some_and(|other| other != *service)
                }) {
                    return Err(in_file(format!(
                        "two included files define the service {name}"
                    )));
                }
                drop(names);
                merge(&mut model, included);
            }
            merge(&mut model, file);
        }
        Ok(model)
    }

    fn included(&self, entry: &Value, depth: usize) -> Result<Value> {
        let paths = |value| {
            Vec::from_iter(
                strings(value)
                    .iter()
                    .map(|path| resolve(&self.directory, path)),
            )
        };
        let files = paths(entry.get("path").unwrap_or(entry));
        let directory = paths(&entry["project_directory"])
            .pop()
            .or(files.first().map(|file| directory_of(file)));
        let directory = directory.ok_or("an entry of `include` has no `path`")?;
        Loader::new(
            directory,
            self.variables.clone(),
            &paths(&entry["env_file"]),
            self.budget,
            self.withheld,
        )?
        .model(&files, depth)
    }

    /// Returns a service of `file` merged into those that it extends.
    fn extended(&self, file: &Value, name: &str, depth: usize) -> Result<Value> {
        let service = file["services"]
            .get(name)
            .ok_or_else(|| format!("`extends` names no service: {name}"))?;
        self.budget.spend(weight(service))?;
        let mut own_values = service.as_mapping().cloned().unwrap_or_default();
        let Some(extends) = own_values.shift_remove("extends") else {
            return Ok(own_values.into());
        };
        if depth == MAX_DEPTH {
            return Err(format!(
                "`extends` is circular, or more than {MAX_DEPTH} levels deep"
            ));
        }
        let path = extends["file"].as_str().map(Path::new);
        let other = path
            .map(|path| self.file(path, &directory_of(path)))
            .transpose()?;
        let base = scalar(extends.get("service").unwrap_or(&extends)).unwrap_or_default();
        let mut merged = Value::Null;
        merge(
            &mut merged,
            self.extended(other.as_ref().unwrap_or(file), &base, depth + 1)?,
        );
        merge(&mut merged, own_values.into());
        Ok(merged)
    }

    /// Interpolates the fields of a definition. In `templates`, the values of variables are withheld.
    fn interpolate<'i>(
        &'i self,
        definition: &mut Value,
        templates: &[&str],
        interpolator: &mut Interpolator<'i>,
    ) -> Result<()> {
        let Some(fields) = definition.as_mapping_mut() else {
            return interpolator.value(definition);
        };
        for (name, value) in fields {
            if templates.iter().any(|template| name == template) {
                interpolator
                    .withholding(self.withheld, |interpolator| interpolator.value(value))?;
            } else {
                interpolator.value(value)?;
            }
        }
        Ok(())
    }

    /// Reads one file, whose relative paths start at `directory`.
    fn file(&self, path: &Path, directory: &Path) -> Result<Value> {
        let origin = path.display().to_string();
        let in_file = |error: String| format!("{origin}: {error}");
        let text = self.budget.read(path).map_err(in_file)?;
        let mut file: Value =
            text::yaml::parse(&text, &origin).map_err(|error| error.to_string())?;
        self.budget.spend(weight(&file)).map_err(in_file)?;
        resolve_merge_keys(&mut file).map_err(in_file)?;
        if !file.is_mapping() {
            return Ok(Mapping::new().into());
        }
        let mut shared = Interpolator::new(&self.variables, self.budget);
        for section in ["include", "configs", "secrets", "volumes"] {
            let Some(value) = file.get_mut(section) else {
                continue;
            };
            let in_section = |error| in_file(format!("{section}: {error}"));
            if !value.is_mapping() {
                shared.value(value).map_err(in_section)?;
            }
            for definition in value
                .as_mapping_mut()
                .into_iter()
                .flat_map(Mapping::values_mut)
            {
                self.interpolate(definition, &["content"], &mut shared)
                    .map_err(in_section)?;
                make_absolute(definition.get_mut("file"), directory);
            }
        }
        for (name, service) in file
            .get_mut("services")
            .and_then(Value::as_mapping_mut)
            .into_iter()
            .flatten()
        {
            let mut interpolator = Interpolator::new(&self.variables, self.budget);
            let normalized = self
                .interpolate(service, &TEMPLATE_FIELDS, &mut interpolator)
                .and_then(|()| normalize(service, directory, &mut interpolator, self.withheld));
            normalized.map_err(|error| {
                in_file(format!(
                    "services.{}: {error}",
                    scalar(name).unwrap_or_default()
                ))
            })?;
            let unset = interpolator
                .unset
                .iter()
                .chain(&shared.unset)
                .chain(&self.unset);
            let unset = Value::from_iter(unset.map(String::as_str));
            self.budget.spend(weight(&unset)).map_err(in_file)?;
            if let Some(fields) = service.as_mapping_mut() {
                fields.insert(UNSET.into(), unset);
            }
        }
        Ok(file)
    }
}

fn resolve(directory: &Path, path: &str) -> PathBuf {
    let whole = match path.strip_prefix('~').zip(std::env::home_dir()) {
        Some((rest, home)) => home.join(rest.trim_start_matches('/')),
        None => directory.join(path),
    };
    join(Path::new("/"), &whole)
}

fn make_absolute(path: Option<&mut Value>, directory: &Path) {
    if let Some(Value::String(path)) = path {
        *path = resolve(directory, path).display().to_string();
    }
}

/// Gives each field of a service that has several syntaxes a single one.
fn normalize<'i>(
    service: &mut Value,
    directory: &Path,
    interpolator: &mut Interpolator<'i>,
    withheld: &'i Withheld,
) -> Result<()> {
    for (field, value) in service.as_mapping_mut().into_iter().flatten() {
        let value = untagged(value);
        match field.as_str().unwrap_or_default() {
            "environment" | "networks" | "depends_on" if value.is_sequence() => {
                let pairs = strings(value)
                    .into_iter()
                    .map(|entry| match entry.split_once('=') {
                        Some((name, value)) => (name.into(), value.into()),
                        None => (entry.into(), Value::Null),
                    });
                *value = Mapping::from_iter(pairs).into();
            }
            "env_file" => {
                let mut variables = Mapping::new();
                for entry in list(value) {
                    let file = resolve(
                        directory,
                        &scalar(entry.get("path").unwrap_or(entry)).unwrap_or_default(),
                    );
                    if file.exists() || scalar(&entry["required"]).as_deref() != Some("false") {
                        let read = interpolator.withholding(withheld, |interpolator| {
                            interpolator.env_file(&file, entry["format"] == "raw")
                        })?;
                        let is_private = is_unreadable(&file, directory);
                        for (name, mut value) in read {
                            if is_private {
                                value = withheld.private_entry(&name, &value);
                            }
                            variables.insert(name.into(), value.into());
                        }
                    }
                }
                *value = variables.into();
            }
            "volumes" => {
                for volume in value.as_sequence_mut().into_iter().flatten() {
                    if let Some(short) = volume.as_str() {
                        *volume = long_volume(short);
                    }
                    if volume["type"] == "bind" {
                        let source = volume["source"].as_str().unwrap_or_default();
                        let is_foreign = source.starts_with(['/', '~'])
                            && !resolve(directory, source).starts_with(directory);
                        volume[FOREIGN] = is_foreign.into();
                        make_absolute(volume.get_mut("source"), directory);
                    }
                }
            }
            "extends" => make_absolute(value.get_mut("file"), directory),
            _ => {}
        }
    }
    Ok(())
}

/// Expands `[SOURCE:]TARGET[:OPTIONS]`.
fn long_volume(short: &str) -> Value {
    let parts = Vec::from_iter(short.split(':'));
    let (source, target, options) = match parts[..] {
        [target, options @ ("ro" | "rw")] => ("", target, options),
        [source, target] => (source, target, ""),
        [source, target, options, ..] => (source, target, options),
        _ => ("", short, ""),
    };
    let kind = if source.starts_with(['.', '/', '~']) {
        "bind"
    } else {
        "volume"
    };
    let fields = [
        ("type", Value::from(kind)),
        ("source", source.into()),
        ("target", target.into()),
        (
            "read_only",
            options.split(',').any(|option| option == "ro").into(),
        ),
    ];
    Mapping::from_iter(fields.map(|(name, value)| (name.into(), value))).into()
}
