//! Finds the port and the requests with which clients talk to the servers.

use super::Result;
use super::service::Service;
use super::value::{entries, list, put};
use crate::described::{Description, shipped};
use itertools::Itertools;
use serde_yaml::{Mapping, Value};

/// Settings that give the client port of a shipped store, without dashes, dots, underscores and the store's name.
const PORT_SETTINGS: [&str; 4] = ["port", "portnumber", "listenclienturls", "httpaddr"];
/// Substrings of the settings that may make a shipped store's requests fail.
const INCOMPATIBLE_SETTINGS: [&str; 8] = [
    "requirepass",
    "password",
    "aclfile",
    "auth",
    "tlsport",
    "certfile",
    "httpcert",
    "clusterenabled",
];

pub struct Client {
    pub port: u16,
    /// The last part of the description, in YAML: the operations.
    pub requests: String,
    /// The settings that they use.
    pub settings: Mapping,
}

/// Copies the requests from the shipped description of the same store into `server`. `files` are the contents of
/// mounted files.
pub fn describe(
    servers: &[Service],
    files: &[&str],
    server: &mut Mapping,
    notes: &mut Vec<String>,
) -> Result<Client> {
    let store = servers[0].store();
    let known = shipped::all()
        .iter()
        .find(|known| known.client.is_none() && known.system.split('-').next() == Some(store));
    let port = port(servers, files, known.map(|known| known.port), notes);
    let Some(known) = known else {
        notes.push("`port` and `operations` are guesses: describe how clients talk to this store, and add `server.ready`".into());
        let start = super::HTTP_TEMPLATE;
        let requests = start[start.find("# One request for each").unwrap_or_default()..].to_owned();
        return Ok(Client {
            port,
            requests,
            settings: Mapping::new(),
        });
    };
    let settings = servers
        .iter()
        .flat_map(settings)
        .chain(files.iter().flat_map(|text| file_settings(text)));
    let incompatible = settings.filter(|(name, value)| {
        let key = key(name, store);
        !key.starts_with("allow")
            && !matches!(*value, "no" | "false")
            && INCOMPATIBLE_SETTINGS.iter().any(|part| key.contains(part))
    });
    let incompatible = incompatible.map(|(name, _)| name).unique().join(", ");
    if !incompatible.is_empty() {
        notes.push(format!(
            "the operations may not work with {incompatible}: they follow no redirects, and need `auth` for a login and `tls` for TLS"
        ));
    }
    let (requests, settings) = requests(known, server).map_err(|error| error.to_string())?;
    Ok(Client {
        port,
        requests,
        settings,
    })
}

/// Returns environment variables and command-line options with their values, including options inside a script or a
/// variable.
fn settings(server: &Service) -> impl Iterator<Item = (&str, &str)> {
    let words = server
        .texts()
        .flat_map(|text| text.split(|c: char| c.is_whitespace() || c == '='));
    let options = words
        .filter(|word| !word.is_empty())
        .tuple_windows()
        .filter(|(name, _): &(&str, &str)| name.starts_with('-'));
    options.chain(
        server
            .environment
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str())),
    )
}

/// Returns the unindented lines of the form `NAME VALUE`, `NAME=VALUE` or `NAME: VALUE`.
fn file_settings(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let lines = text
        .lines()
        .filter(|line| line.starts_with(char::is_alphabetic));
    lines
        .filter_map(|line| line.split_once([' ', '=', ':']))
        .map(|(name, value)| (name, value.trim()))
}

fn key(name: &str, store: &str) -> String {
    let key = name.to_lowercase().replace(['-', '_', '.'], "");
    key.strip_prefix(store).unwrap_or(&key).to_owned()
}

/// Chooses the client port: the configured one, else the store's default, else the first that the servers declare.
fn port(
    servers: &[Service],
    files: &[&str],
    default_port: Option<u16>,
    notes: &mut Vec<String>,
) -> u16 {
    let names = if default_port.is_some() {
        &PORT_SETTINGS[..]
    } else {
        &PORT_SETTINGS[..1]
    };
    let configured_port = |(name, value): (&str, &str)| {
        let last = value
            .split(',')
            .next()?
            .rsplit(':')
            .next()?
            .trim_matches(['"', '\'', '/', ';']);
        last.parse::<u16>()
            .ok()
            .filter(|port| *port != 0 && names.contains(&&*key(name, servers[0].store())))
    };
    let in_files = Vec::from_iter(
        files
            .iter()
            .flat_map(|text| file_settings(text))
            .filter_map(configured_port),
    );
    let per_server = Vec::from_iter(
        servers
            .iter()
            .map(|definition| settings(definition).find_map(configured_port)),
    );
    let mut ports = Vec::from_iter(per_server.iter().flatten().copied());
    if per_server.contains(&None) {
        ports.extend(default_port.filter(|_| in_files.is_empty() && !ports.is_empty()));
        ports.extend(in_files);
    }
    if let Some(&first) = ports.first() {
        notes.extend(different_ports_note(&ports));
        return first;
    }
    let lowest = |server: &Service| server.ports.iter().map(|port| port.target).min();
    let own_ports = Option::<Vec<u16>>::from_iter(servers.iter().map(lowest));
    notes.extend(own_ports.and_then(|ports| different_ports_note(&ports)));
    let declared = Vec::from_iter(
        servers
            .iter()
            .flat_map(|definition| &definition.ports)
            .map(|port| port.target)
            .unique(),
    );
    if let Some(default_port) =
        default_port.filter(|default_port| !declared.is_empty() && !declared.contains(default_port))
    {
        let declared = declared.iter().join(", ");
        notes.push(format!(
            "`port` is the usual {default_port}, although the servers only declare {declared}"
        ));
    }
    default_port.or(declared.first().copied()).unwrap_or(8080)
}

/// Returns what to do if the servers do not all have the same port.
fn different_ports_note(ports: &[u16]) -> Option<String> {
    let steps = ports
        .array_windows()
        .map(|[first, next]| i32::from(*next) - i32::from(*first));
    let advice = match steps.dedup().exactly_one() {
        _ if ports.iter().all_equal() => return None,
        Ok(step @ 1..) => format!("add `port-step: {step}` below `port`"),
        _ => format!(
            "a description has one `port`, so give them all {}",
            ports[0]
        ),
    };
    let ports = ports.iter().unique().join(", ");
    Some(format!(
        "the servers listen on different ports ({ports}): {advice}"
    ))
}

/// Returns the operations in YAML, and the settings that they use.
fn requests(known: &Description, server: &mut Mapping) -> serde_yaml::Result<(String, Mapping)> {
    // Servers keep the ids that the Compose file gives them, which need not be the names of their nodes.
    let known: Value =
        serde_yaml::from_str(&known.text.replace("\"{target}\"", "\"{target.id}\""))?;
    for field in ["bootstrap", "ready", "status", "transfer"] {
        let steps = list(&known["server"][field]);
        // A request to another port is for a helper process.
        if !steps.is_empty() && steps.iter().all(|step| step["port"].is_null()) {
            put(server, field, known["server"][field].clone());
        }
    }
    let mut fields = Mapping::new();
    for field in ["operations", "local-reads", "fail"] {
        put(&mut fields, field, known[field].clone());
    }
    let text = serde_yaml::to_string(&(&fields, server))?;
    let used =
        entries(&known["settings"]).filter(|(name, _)| text.contains(&format!("{{set.{name}")));
    let settings = Mapping::from_iter(used.map(|(name, setting)| (name.into(), setting.clone())));
    Ok((serde_yaml::to_string(&fields)?, settings))
}
