//! Finds the names and addresses of servers in commands and variables.

use super::roles::{Roles, is_job, names};
use super::service::Service;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// Names by which a container or its clients reach the machine that publishes its ports.
const DOCKER_HOST: [&str; 3] = ["localhost", "127.0.0.1", "host.docker.internal"];

/// A token of an argument or a variable. Servers are indexed from 0.
#[derive(Clone, Debug, PartialEq)]
pub enum Part {
    /// A run of digits, a run of letters, or one other character.
    Text(String),
    /// A word that is a name of this server. It may also mean something else, such as a mode or a directory.
    Name(usize, String),
    Address(usize),
}

/// The command line and variables of a server, with strings of type `T`.
#[derive(Clone, Default, PartialEq)]
pub struct Launch<T> {
    pub entrypoint: Option<Vec<T>>,
    pub start: Vec<T>,
    pub environment: BTreeMap<String, T>,
}

impl<T> Launch<T> {
    pub fn texts(&self) -> impl Iterator<Item = &T> {
        self.entrypoint
            .iter()
            .flatten()
            .chain(&self.start)
            .chain(self.environment.values())
    }

    /// Returns a copy with other strings, given in the order of [`Self::texts`].
    pub fn with_texts<U>(&self, texts: impl IntoIterator<Item = U>) -> Launch<U> {
        let mut texts = texts.into_iter();
        let mut take = |words: &Vec<T>| Vec::from_iter(texts.by_ref().take(words.len()));
        Launch {
            entrypoint: self.entrypoint.as_ref().map(&mut take),
            start: take(&self.start),
            environment: self.environment.keys().cloned().zip(texts).collect(),
        }
    }
}

impl Part {
    pub fn is(&self, text: &str) -> bool {
        matches!(self, Part::Text(own) if own == text)
    }

    /// Returns a template for the part as it was written. Only a fixed address has to change.
    pub fn literal(&self) -> String {
        match self {
            Part::Text(text) | Part::Name(_, text) => escaped(text),
            Part::Address(index) => format!("{{nodes.{}.addr}}", index + 1),
        }
    }
}

/// Escapes the braces that a description would interpret as a placeholder.
pub fn escaped(text: &str) -> String {
    text.replace('{', "{{").replace('}', "}}")
}

fn is_in_host_name(c: char) -> bool {
    c.is_alphanumeric() || "-_.".contains(c)
}

/// Returns the words of a text that could be host names or addresses.
pub fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c| !is_in_host_name(c))
        .filter(|word| !word.is_empty())
}

/// Splits a text into runs of characters of the same class. A character without a class stands alone.
fn runs(mut text: &str, class: impl Fn(char) -> Option<bool>) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let first = text.chars().next()?;
        let end = match class(first) {
            None => first.len_utf8(),
            kind => text.find(|c| class(c) != kind).unwrap_or(text.len()),
        };
        let run;
        (run, text) = text.split_at(end);
        Some(run)
    })
}

/// Adds the names that only Docker's DNS or a link gives a server, if the servers use them.
pub fn add_implicit_names(servers: &mut [Service], files: &[&str]) {
    let texts = servers
        .iter()
        .flat_map(Service::texts)
        .map(String::as_str)
        .chain(files.iter().copied());
    let mut added = BTreeSet::new();
    for word in texts
        .flat_map(words)
        .unique()
        .filter(|word| word.ends_with('1'))
    {
        // Containers are called PROJECT-SERVICE-1.
        let stem = word
            .strip_suffix("-1")
            .or(word.strip_suffix("_1"))
            .unwrap_or_default();
        let is_container = |candidate: &Service| {
            stem.strip_suffix(&candidate.name)
                .is_some_and(|project| project.ends_with(['-', '_']))
        };
        added.extend(
            servers
                .iter()
                .position(is_container)
                .map(|index| (index, word.to_owned())),
        );
    }
    for text in servers
        .iter()
        .flat_map(Service::texts)
        .map(String::as_str)
        .chain(files.iter().copied())
    {
        // NAME.NETWORK resolves too. The port that follows distinguishes it from a file name.
        let hosts = text
            .split(':')
            .tuple_windows()
            .filter(|(_, port)| port.starts_with(|c: char| c.is_ascii_digit()));
        for host in hosts.filter_map(|(before, _)| before.rsplit(|c| !is_in_host_name(c)).next()) {
            let Some((name, _)) = host.split_once('.') else {
                continue;
            };
            let index = servers
                .iter()
                .position(|candidate| candidate.names.iter().any(|own| own == name));
            added.extend(index.map(|index| (index, host.to_owned())));
        }
    }
    for (service, alias) in servers.iter().flat_map(|candidate| &candidate.links) {
        added.extend(
            servers
                .iter()
                .positions(|candidate| candidate.name == *service)
                .map(|index| (index, alias.clone())),
        );
    }
    let known: HashSet<String> = servers
        .iter()
        .flat_map(|candidate| candidate.names.clone())
        .collect();
    for (index, name) in added.into_iter().filter(|(_, name)| !known.contains(name)) {
        servers[index].names.push(name);
    }
}

/// Splits the commands and variables of all servers into parts.
pub fn parse(servers: &[Service], notes: &mut Vec<String>) -> Vec<Launch<Vec<Part>>> {
    let mut known: HashMap<&str, Option<Part>> = HashMap::new();
    for (index, server) in servers.iter().enumerate() {
        for name in &server.names {
            // A name that several servers share is ambiguous, so it is treated as plain text.
            known
                .entry(name)
                .and_modify(|part| *part = None)
                .or_insert(Some(Part::Name(index, name.clone())));
        }
        known.extend(
            server
                .addresses
                .iter()
                .map(|address| (address.as_str(), Some(Part::Address(index)))),
        );
    }
    let mut replaced = BTreeSet::new();
    let mut parse = |index: usize, field: &str, text: &str| {
        let tokens = Vec::from_iter(runs(text, |c| is_in_host_name(c).then_some(true)));
        let (mut parts, mut rest) = (Vec::new(), &tokens[..]);
        while let [token, after @ ..] = rest {
            rest = after;
            if let [":", port, after @ ..] = rest
                && DOCKER_HOST.contains(token)
                && let Some((owner, target)) = published(servers, index, field, token, port)
            {
                replaced.insert(format!("{token}:{port}"));
                parts.extend([
                    Part::Address(owner),
                    Part::Text(":".into()),
                    Part::Text(target.to_string()),
                ]);
                rest = after;
            } else if let Some(Some(part)) = known.get(token) {
                parts.push(part.clone());
            } else {
                let fragments = runs(token, |c| c.is_alphanumeric().then_some(c.is_ascii_digit()));
                parts.extend(fragments.map(|fragment| Part::Text(fragment.into())));
            }
        }
        parts
    };
    let launches = servers.iter().enumerate().map(|(index, server)| {
        let launch = Launch {
            entrypoint: server.entrypoint.clone(),
            start: server.command.clone().unwrap_or_default(),
            environment: server.environment.clone(),
        };
        // The field of an argument is the option in it or before it.
        let previous = std::iter::once("").chain(server.argv().map(String::as_str));
        let options = server.argv().zip(previous).map(|(word, previous)| {
            if word.starts_with('-') {
                word
            } else {
                previous
            }
        });
        let fields = options.chain(server.environment.keys().map(String::as_str));
        launch.with_texts(
            fields
                .zip(launch.texts())
                .map(|(field, text)| parse(index, field, text)),
        )
    });
    let launches = launches.collect();
    if !replaced.is_empty() {
        notes.push(format!(
            "ports are not published here, so these became the server's own address and port: {}",
            replaced.iter().join(", ")
        ));
    }
    launches
}

/// Resolves `host:port` to a server and its port, if the server at `index` uses it to refer to a published port.
fn published(
    servers: &[Service],
    index: usize,
    field: &str,
    host: &str,
    port: &str,
) -> Option<(usize, u16)> {
    let port: u16 = port.parse().ok()?;
    let target = |index: usize| {
        let found = servers[index]
            .ports
            .iter()
            .find(|candidate| candidate.published == Some(port));
        found.map(|found| (index, found.target))
    };
    // In other settings, a loopback address is the server's own listening address.
    let is_for_others = host == DOCKER_HOST[2] || field.to_lowercase().contains("advertis");
    let found = target(index).or_else(|| (0..servers.len()).find_map(target))?;
    (is_for_others || found.0 == index && found.1 != port).then_some(found)
}

/// Adds notes on the network features and services that the servers expect but will not have.
pub fn note_missing(roles: &Roles, files: &[&str], notes: &mut Vec<String>) {
    let Roles { servers, others } = roles;
    let in_files: HashSet<&str> = files.iter().flat_map(|text| words(text)).collect();
    let in_texts: HashSet<&str> = servers
        .iter()
        .flat_map(Service::texts)
        .flat_map(|text| words(text))
        .collect();
    let is_needed = |other: &&Service| {
        let mut mentions = other
            .names
            .iter()
            .chain(&other.addresses)
            .map(String::as_str);
        let is_declared = |candidate: &Service| {
            candidate.dependencies.contains_key(&other.name)
                || candidate.links.iter().any(|(name, _)| *name == other.name)
        };
        servers.iter().any(is_declared)
            || mentions.any(|word| {
                word != servers[0].store() && (in_texts.contains(word) || in_files.contains(word))
            })
    };
    let (needed, rest): (Vec<_>, Vec<_>) = others.iter().partition(is_needed);
    let (jobs, rest): (Vec<_>, Vec<_>) = rest
        .into_iter()
        .partition(|candidate| is_job(candidate, &[]));
    for (services, note) in [
        (
            needed,
            "the servers need these services, which are left out: {}; run them as `server.helpers` or `server.prepare`, or remove what refers to them",
        ),
        (
            jobs,
            "these jobs and tools are left out: {}; if one of them forms the cluster, do that in `server.bootstrap`",
        ),
        (
            rest,
            "these services are left out: {}; --service names the servers",
        ),
    ] {
        if !services.is_empty() {
            notes.push(note.replace("{}", &names(services, ", ")));
        }
    }
    let fixed = servers
        .iter()
        .flat_map(|candidate| &candidate.addresses)
        .filter(|address| in_files.contains(address.as_str()))
        .join(", ");
    if !fixed.is_empty() {
        notes.push(format!(
            "mounted files contain the fixed addresses {fixed}, which the nodes do not have; use the servers' names, or `server.files` with {{addr}}"
        ));
    }
    if let Some(mode) = servers
        .iter()
        .find_map(|candidate| candidate.network_mode.as_ref())
    {
        notes.push(format!(
            "`network_mode: {mode}` is left out: each node has its own address, so refer to other servers by name or {{nodes.N.addr}}"
        ));
    }
    let waits = |candidate: &&Service| {
        servers.iter().any(|other| {
            candidate
                .dependencies
                .get(&other.name)
                .is_some_and(|condition| condition == "service_healthy")
        })
    };
    let waiting = names(servers.iter().filter(waits), ", ");
    if !waiting.is_empty() {
        notes.push(format!(
            "`depends_on` is left out: {waiting} will not wait for another server to be healthy"
        ));
    }
}
