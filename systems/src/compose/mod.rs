//! `shakedown system new --compose`: translates the services of a Compose file into a description.
//!
//! Every server gets the command, variables, files and names that Docker Compose would give it. What cannot be translated
//! becomes a note. [`describe`] lists the steps, each of which has a module.

mod client;
mod hosts;
mod mounts;
mod project;
mod roles;
mod scalable;
mod secrets;
mod service;
#[cfg(test)]
mod tests;
mod value;
mod variables;
mod words;

use crate::MAX_NODES;
use crate::described::Description;
use hosts::{Launch, Part};
use itertools::Itertools;
use mounts::Mounts;
use serde_yaml::{Mapping, Value};
use service::Service;
use std::collections::BTreeMap;
use std::path::Path;
use value::put;

/// The part of a new description that guesses how an HTTP store is asked for its status and its data.
pub const HTTP_TEMPLATE: &str = include_str!("http.yaml");

type Result<T> = std::result::Result<T, String>;

/// Maximum total length of the servers' commands and variables, which are analyzed character by character.
const MAX_TEXT_BYTES: usize = 1 << 20;
const MAX_QUOTED_CHARS: usize = 80;

pub struct Draft {
    pub text: String,
    /// The services that became nodes.
    pub servers: Vec<String>,
    /// The number of nodes to try it with, or `None` if it needs more than a run can have.
    pub nodes: Option<usize>,
    /// Points that the user has to check. They also appear as comments at the top of `text`.
    pub notes: Vec<String>,
}

/// Returns the description to be written to `to`. `server_names` lists the server services, if the user has named them.
pub fn describe(compose: &Path, server_names: &[String], to: &Path) -> Result<Draft> {
    let in_file = |error: String| format!("{}: {error}", compose.display());
    let mut notes = Vec::new();
    let project = project::load(compose, &mut notes)?;
    let mut roles = roles::choose(&project, server_names, &mut notes).map_err(in_file)?;
    if roles
        .servers
        .iter()
        .flat_map(Service::texts)
        .map(String::len)
        .sum::<usize>()
        > MAX_TEXT_BYTES
    {
        let limit = MAX_TEXT_BYTES >> 20;
        return Err(in_file(format!(
            "the servers' commands and variables are longer than {limit} MiB"
        )));
    }
    let image = image(&roles.servers, &mut notes).map_err(in_file)?;
    let mounts = mounts::translate(&project, &roles, &project::directory_of(to), &mut notes);
    // A name in a withheld value cannot be changed, as in a mounted file.
    let withheld = project.withheld.values();
    let files = Vec::from_iter(mounts.texts.iter().chain(&withheld).map(String::as_str));
    hosts::add_implicit_names(&mut roles.servers, &files);
    hosts::note_missing(&roles, &files, &mut notes);
    let servers = &roles.servers;
    note_untranslated(servers, &mut notes);
    let mut layout = Layout::new(servers, &mounts, &files, &mut notes);
    let client = client::describe(servers, &files, &mut layout.server, &mut notes)?;

    let is_possible = layout.is_scalable || servers.len() <= MAX_NODES;
    if !is_possible {
        notes.push(format!(
            "this description needs exactly {} nodes, but a run has at most {MAX_NODES}; select fewer servers with --service",
            servers.len()
        ));
    }

    let mut head = Mapping::new();
    put(&mut head, "system", servers[0].store());
    put(&mut head, "image", image);
    put(&mut head, "port", client.port);
    if !layout.is_scalable {
        put(
            &mut head,
            "defaults",
            Mapping::from_iter([("nodes".into(), servers.len().into())]),
        );
    }
    put(&mut head, "server", layout.server);
    put(&mut head, "nodes", layout.nodes);
    let mut settings = client.settings;
    settings.extend(project.withheld.insert_settings(&mut head, &mut notes));
    put(&mut head, "settings", settings);
    for note in &mut notes {
        *note = project.withheld.name_in(note);
    }
    let mut text = "# Translated from a Compose file. The fields are described in docs/description.md and docs/images.md.\n".to_owned();
    text.extend(
        notes
            .iter()
            .map(|note| format!("# To check: {}\n", text::shown::inline(note))),
    );
    let head = serde_yaml::to_string(&head).map_err(|error| error.to_string())?;
    text += &format!("\n{head}\n{}", client.requests);
    notes.extend(
        Description::parse(&text, &to.display().to_string())
            .err()
            .map(|error| error.to_string()),
    );
    Ok(Draft {
        text,
        servers: servers
            .iter()
            .map(|definition| definition.name.clone())
            .collect(),
        nodes: is_possible.then_some(servers.len().min(MAX_NODES)),
        notes,
    })
}

fn image(servers: &[Service], notes: &mut Vec<String>) -> Result<String> {
    let Service {
        name,
        image,
        unset_variables,
        ..
    } = &servers[0];
    let is_built = servers.iter().any(|definition| !definition.build.is_null());
    match image {
        _ if is_built => {
            notes.push(
                "the image must be built: build it, then run `docker save -o image.tar NAME`"
                    .into(),
            );
            Ok("./image.tar".into())
        }
        None => Err(format!(
            "services.{name}: it has neither `image` nor `build`"
        )),
        Some(image)
            if image
                .split(['/', ':'])
                .skip(usize::from(image.starts_with('/')))
                .any(str::is_empty) =>
        {
            let cause = unset_variables
                .iter()
                .unique()
                .map(|name| format!("; the variable {name} has no value"));
            Err(format!(
                "services.{name}: the image {image:?} is incomplete{}: set it, or write it into .env",
                cause.format("")
            ))
        }
        Some(image) => Ok(image.clone()),
    }
}

fn note_untranslated(servers: &[Service], notes: &mut Vec<String>) {
    let unset = servers
        .iter()
        .flat_map(|definition| &definition.unset_variables)
        .sorted()
        .dedup()
        .join(", ");
    if !unset.is_empty() {
        notes.push(format!(
            "these variables are not set, and became empty as they would in Compose: {unset}"
        ));
    }
    let fields = servers
        .iter()
        .flat_map(|definition| &definition.ignored_fields)
        .sorted()
        .dedup()
        .join(", ");
    if !fields.is_empty() {
        notes.push(format!("these fields are left out: {fields}"));
    }
    if let Some(test) = servers
        .iter()
        .find_map(|definition| definition.health_check.as_ref())
    {
        notes.push(format!(
            "`healthcheck` is left out: {}; if it also forms the cluster, do that in `server.bootstrap`",
            text::shown::abbreviate(test, MAX_QUOTED_CHARS)
        ));
    }
    let is_server = |name: &String| servers.iter().any(|definition| definition.name == *name);
    if servers
        .iter()
        .any(|definition| definition.dependencies.keys().any(is_server))
    {
        notes.push("`depends_on` between the servers is left out: they all start at once".into());
    }
    if !servers
        .iter()
        .map(|definition| definition.is_ordinary_user)
        .all_equal()
    {
        notes.push("`user` differs between the servers; all run as the first one does".into());
    }
    if servers.iter().any(|definition| {
        definition.entrypoint.is_none() && definition.command.as_ref().is_some_and(Vec::is_empty)
    }) {
        notes.push("an empty `command` does not remove the image's default arguments; set `server.entrypoint` for that".into());
    }
}

/// The sections `server` and `nodes`.
struct Layout {
    server: Mapping,
    nodes: Vec<Value>,
    /// Whether any number of nodes works.
    is_scalable: bool,
}

impl Layout {
    /// Puts what all servers have in common into `server`, and the rest into `nodes`.
    fn new(servers: &[Service], mounts: &Mounts, files: &[&str], notes: &mut Vec<String>) -> Self {
        let parsed = hosts::parse(servers, notes);
        let literal = |parts: &Vec<Part>| String::from_iter(parts.iter().map(Part::literal));
        let mut launches = Vec::from_iter(
            parsed
                .iter()
                .map(|launch| launch.with_texts(launch.texts().map(literal))),
        );
        let may_scale = !mounts.has_unsearchable && mounts.of_servers.iter().skip(1).all_equal();
        let scalable = may_scale
            .then(|| scalable::find(servers, &parsed, files))
            .flatten();
        let is_scalable = scalable.is_some()
            || servers
                .iter()
                .map(|definition| &definition.name)
                .all_equal();
        // The servers before this index keep their names in their commands.
        let mut renamed_from = servers.len();
        let mut lists = Mapping::new();
        if let Some(scalable) = scalable {
            renamed_from = usize::from(scalable.first_is_special);
            launches[renamed_from..].fill(scalable.launch);
            lists = scalable.lists;
        }

        let mut server = Mapping::new();
        let mut nodes = Vec::from_iter(
            servers
                .iter()
                .enumerate()
                .map(|(index, definition)| names(definition, index < renamed_from)),
        );
        if servers[0].is_ordinary_user {
            put(&mut server, "user", "ordinary");
        }
        let start =
            |launch: &Launch<String>| Some(launch.start.clone()).filter(|args| !args.is_empty());
        let entrypoints = Vec::from_iter(launches.iter().map(|launch| launch.entrypoint.clone()));
        for (field, args) in [
            ("entrypoint", entrypoints),
            ("start", launches.iter().map(start).collect()),
        ] {
            let values = args
                .into_iter()
                .map(|args| args.map_or(Value::Null, Value::from));
            distribute(field, values.collect(), &mut server, &mut nodes);
        }
        let environments = Vec::from_iter(launches.into_iter().map(|launch| launch.environment));
        distribute_entries("environment", &environments, &mut server, &mut nodes);
        distribute_entries("mounts", &mounts.of_servers, &mut server, &mut nodes);
        let files = mounts
            .files
            .iter()
            .map(|(name, text)| (name.as_str().into(), text.as_str().into()));
        put(&mut server, "files", Mapping::from_iter(files));
        put(&mut server, "lists", lists);
        if is_scalable && let Some(last) = nodes.last_mut() {
            put(last, "repeat", true);
        }
        Self {
            server,
            nodes: nodes.into_iter().map(Value::from).collect(),
            is_scalable,
        }
    }
}

/// Returns a server's entry in `nodes`, with its names.
fn names(server: &Service, keeps_hostname: bool) -> Mapping {
    // A name such as `n2` hides the node with that id, which then needs another host name.
    let is_node_id = server
        .name
        .strip_prefix('n')
        .is_some_and(|number| number.parse::<usize>().is_ok());
    let hostname = server
        .hostname
        .as_ref()
        .or(is_node_id.then_some(&server.name))
        .filter(|_| keeps_hostname);
    let aliases = Vec::from_iter(
        server
            .names
            .iter()
            .filter(|name| Some(*name) != hostname)
            .cloned(),
    );
    let mut entry = Mapping::new();
    if let Some(hostname) = hostname {
        put(&mut entry, "hostname", hostname.as_str());
    }
    if !aliases.is_empty() {
        put(&mut entry, "aliases", aliases);
    }
    entry
}

/// Puts a field into `common` if it is the same for all nodes, and otherwise each node's value into `own`.
fn distribute(field: &str, mut values: Vec<Value>, common: &mut Mapping, own: &mut [Mapping]) {
    if values.iter().all_equal() {
        put(common, field, values.swap_remove(0));
    } else {
        own.iter_mut()
            .zip(values)
            .for_each(|(node, value)| put(node, field, value));
    }
}

/// Like [`distribute`], for each entry of a field that is a map.
fn distribute_entries(
    field: &str,
    maps: &[BTreeMap<String, String>],
    server: &mut Mapping,
    nodes: &mut [Mapping],
) {
    let (mut common, mut own) = (Mapping::new(), vec![Mapping::new(); maps.len()]);
    for key in maps.iter().flat_map(BTreeMap::keys).sorted().dedup() {
        let values = maps.iter().map(|map| {
            map.get(key)
                .map_or(Value::Null, |text| text.as_str().into())
        });
        distribute(key, values.collect(), &mut common, &mut own);
    }
    put(server, field, common);
    nodes
        .iter_mut()
        .zip(own)
        .for_each(|(node, entries)| put(node, field, entries));
}
