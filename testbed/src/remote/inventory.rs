//! The list of remote machines and their logins.
//!
//! An inventory is YAML, a plain list of hosts, or an ssh configuration (`ssh_config`). Its hosts mean what they mean to the user's own
//! `ssh`, which `openssh` calls. Each call takes milliseconds, so only the hosts that a command needs are resolved.

mod destination;
mod openssh;
mod ssh_config;

pub use openssh::OpenSsh;

use crate::{Error, NodeId, Result};
use destination::Destination;
use openssh::Options;
use serde::Deserialize;
use std::collections::HashSet;
use std::fmt;
use std::net::IpAddr;
use std::path::{Component, Path, PathBuf};

const DEFAULT_PORT: u16 = 22;
/// The default base directory. Only root can create it, which matters because its content is run as root.
const DEFAULT_DIR: &str = "/var/lib/shakedown";

/// The account on one machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    pub node: NodeId,
    /// Host name or address for ssh.
    pub host: String,
    pub port: u16,
    pub user: String,
    /// Whether commands are run as root with `sudo -n`.
    pub sudo: bool,
    /// The base directory of shakedown on that machine.
    pub dir: PathBuf,
    /// The address for the other nodes and the controller's clients, if it differs from the one for ssh.
    pub address: Option<IpAddr>,
    /// Whether uploaded programs are kept for the next run.
    pub keep_program: bool,
}

/// A login, and the route to it.
#[derive(Clone, Debug)]
pub struct Machine {
    pub login: Login,
    /// Its name in the inventory, which may be an alias of the host.
    pub name: String,
    pub client: Client,
    pub proxy: Option<Proxy>,
    /// Whether clients reach it through ssh. By default, they do if there is no direct route.
    pub tunnel: Option<bool>,
}

/// The ssh client that connects to a machine.
#[derive(Clone, Debug)]
pub enum Client {
    /// libssh2, for a host of which the inventory gives everything.
    BuiltIn(Credentials),
    /// The user's own `ssh`.
    OpenSsh(OpenSsh),
}

/// What the built-in client needs to log in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credentials {
    pub key: PathBuf,
    pub host_keys: HostKeys,
    pub known_hosts: PathBuf,
}

/// What `ssh` connects through, if it does not dial a machine.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Proxy {
    /// Jump hosts, as in `ssh -J`.
    Jump(String),
    /// A shell command, as in `ProxyCommand`.
    Command(String),
}

impl Machine {
    /// Returns what all names of one machine have in common.
    fn identity(&self) -> (String, u16, Option<Proxy>) {
        (self.login.host.clone(), self.login.port, self.proxy.clone())
    }
}

/// Formats it as in `db1 (root@192.0.2.1:22) through gate`.
impl fmt::Display for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Login {
            user, host, port, ..
        } = &self.login;
        if self.name == *host {
            write!(f, "{user}@{host}:{port}")?;
        } else {
            write!(f, "{} ({user}@{host}:{port})", self.name)?;
        }
        match &self.proxy {
            Some(Proxy::Jump(hops)) => write!(f, " through {hops}"),
            Some(Proxy::Command(command)) => write!(f, " through `{command}`"),
            None => Ok(()),
        }
    }
}

/// The policy for verifying a machine's host key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HostKeys {
    /// The key must be in `known_hosts`.
    #[default]
    Strict,
    /// An unknown machine's key is accepted and added to `known_hosts`. A changed key is rejected.
    AcceptNew,
    /// The key is not checked. This is meant for newly created local machines.
    Ignore,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    #[serde(default)]
    defaults: Fields,
    hosts: Vec<Entry>,
}

/// A host of a YAML inventory, which is `[user@]host[:port]` or a mapping.
#[derive(Debug)]
struct Entry(Fields);

/// An untagged enum would hide which field of a mapping is wrong.
impl<'de> Deserialize<'de> for Entry {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl<'de> serde::de::Visitor<'de> for Visitor {
            type Value = Fields;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("[user@]host[:port], or a mapping with `host`")
            }

            fn visit_str<E: serde::de::Error>(self, name: &str) -> Result<Fields, E> {
                let invalid = || E::invalid_value(serde::de::Unexpected::Str(name), &self);
                let destination = Destination::parse(name).ok_or_else(invalid)?;
                Ok(Fields::from(&destination))
            }

            fn visit_map<A: serde::de::MapAccess<'de>>(self, map: A) -> Result<Fields, A::Error> {
                Fields::deserialize(serde::de::value::MapAccessDeserializer::new(map))
            }
        }
        deserializer.deserialize_any(Visitor).map(Self)
    }
}

/// The settings of one machine, or the defaults for all.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Fields {
    host: Option<String>,
    port: Option<u16>,
    user: Option<String>,
    key: Option<PathBuf>,
    sudo: Option<bool>,
    dir: Option<PathBuf>,
    address: Option<IpAddr>,
    host_keys: Option<HostKeys>,
    known_hosts: Option<PathBuf>,
    #[serde(alias = "keep-program")]
    keep_program: Option<bool>,
    /// Jump hosts, as in `ssh -J`.
    jump: Option<String>,
    tunnel: Option<bool>,
}

/// The local user, whose name and home directory provide the defaults for an inventory.
pub struct Home {
    pub user: String,
    /// The user's home directory.
    pub directory: PathBuf,
}

impl Home {
    /// Returns the user who runs this program.
    pub fn here() -> Self {
        let variable = |name| {
            std::env::var(name)
                .ok()
                .filter(|value: &String| !value.is_empty())
        };
        Self {
            user: variable("USER").unwrap_or_else(|| "root".into()),
            directory: variable("HOME").unwrap_or_else(|| "/root".into()).into(),
        }
    }

    /// Expands a leading `~/` to the home directory.
    fn path(&self, path: &Path) -> PathBuf {
        match path.strip_prefix("~") {
            Ok(rest) => self.directory.join(rest),
            Err(_) => path.to_owned(),
        }
    }
}

/// Returns the first `count` machines of an inventory in any format, or all if it has fewer.
pub fn read_machines(text: &str, origin: &str, home: &Home, count: usize) -> Result<Vec<Machine>> {
    let failed = |what: String| Error::Failed(format!("{origin}: {what}"));
    let is_yaml = text.lines().any(|line| {
        line.starts_with(['{', '-']) || line.starts_with("hosts:") || line.starts_with("defaults:")
    });
    let hosts = if is_yaml {
        parse_yaml(text, origin)?
    } else if ssh_config::is_config(text) {
        return ssh_config::read(text, origin, home, count).map_err(failed);
    } else if let Some(hosts) = parse_plain_list(text) {
        hosts
    } else {
        parse_yaml(text, origin).map_err(|error| {
            Error::Failed(format!(
                "{error}\nAn inventory has one host in each line, or is an ssh configuration, or is YAML such as `hosts: [192.0.2.11]`"
            ))
        })?
    };
    let machines = (1..).zip(hosts).take(count).map(|(number, fields)| {
        let node = NodeId::numbered(number);
        resolve(node.clone(), fields, home).map_err(|what| format!("hosts: {node}: {what}"))
    });
    let machines = machines.collect::<Result<Vec<_>, _>>().map_err(failed)?;
    check_distinct(&machines).map_err(failed)?;
    Ok(machines)
}

/// Returns the hosts of a file that has one `[user@]host[:port]` in each line, as Jepsen's `--nodes-file` does.
fn parse_plain_list(text: &str) -> Option<Vec<Fields>> {
    let lines = text
        .lines()
        .map(|line| line.split('#').next().unwrap_or_default().trim());
    let hosts = lines
        .filter(|line| !line.is_empty())
        .map(|line| Some(Fields::from(&Destination::parse(line)?)));
    hosts
        .collect::<Option<Vec<_>>>()
        .filter(|hosts| !hosts.is_empty())
}

fn parse_yaml(text: &str, origin: &str) -> Result<Vec<Fields>> {
    let failed = |what: String| Error::Failed(format!("{origin}: {what}"));
    let document: Document =
        text::yaml::parse(text, origin).map_err(|error| Error::Failed(error.to_string()))?;
    if document.defaults.host.is_some() || document.defaults.address.is_some() {
        return Err(failed(
            "defaults: host and address can only be set for a single host".into(),
        ));
    }
    let hosts = (1..).zip(document.hosts).map(|(number, Entry(fields))| {
        let (node, fields) = (NodeId::numbered(number), fields.or(&document.defaults));
        match fields.check() {
            Ok(()) => Ok(fields),
            Err(what) => Err(failed(format!("hosts: {node}: {what}"))),
        }
    });
    hosts.collect()
}

/// Returns the machine of a host to which the user's own ssh configuration applies.
fn resolve(node: NodeId, mut fields: Fields, home: &Home) -> Result<Machine, String> {
    fields.key = fields.key.map(|key| home.path(&key));
    fields.known_hosts = fields.known_hosts.map(|file| home.path(&file));
    let ssh = OpenSsh::new(&fields, None);
    let options = ssh.options()?;
    let mut machine = fields.machine(node, ssh.clone(), options.as_ref(), home);
    let Some(key) = fields.key.filter(|_| machine.proxy.is_none()) else {
        return Ok(machine);
    };
    let default_known_hosts = || home.directory.join(".ssh/known_hosts");
    let credentials = Credentials {
        key,
        host_keys: fields.host_keys.unwrap_or_default(),
        known_hosts: fields.known_hosts.unwrap_or_else(default_known_hosts),
    };
    let needs_ssh = match &options {
        Some(options) => {
            ssh.is_configured(options)? || !crate::ssh::suffice(&machine.login, &credentials)
        }
        None => false,
    };
    if !needs_ssh {
        machine.client = Client::BuiltIn(credentials);
    }
    Ok(machine)
}

impl Fields {
    fn or(self, other: &Self) -> Self {
        let other = other.clone();
        Self {
            host: self.host,
            port: self.port.or(other.port),
            user: self.user.or(other.user),
            key: self.key.or(other.key),
            sudo: self.sudo.or(other.sudo),
            dir: self.dir.or(other.dir),
            address: self.address,
            host_keys: self.host_keys.or(other.host_keys),
            known_hosts: self.known_hosts.or(other.known_hosts),
            keep_program: self.keep_program.or(other.keep_program),
            jump: self.jump.or(other.jump),
            tunnel: self.tunnel.or(other.tunnel),
        }
    }

    fn hops(&self) -> impl Iterator<Item = &str> {
        self.jump
            .iter()
            .flat_map(|hops| hops.split(','))
            .map(str::trim)
    }

    fn check(&self) -> Result<(), String> {
        let host = self.host.as_deref().unwrap_or_default();
        if host.is_empty() {
            return Err("host: missing; give the machine's name or address".into());
        }
        // ssh puts the name into the shell command of a proxy.
        if !host
            .chars()
            .all(|c| c.is_alphanumeric() || "-_.:%".contains(c))
        {
            return Err(format!("host: `{host}` is neither a name nor an address"));
        }
        if let Some(hop) = self.hops().find(|hop| Destination::parse(hop).is_none()) {
            return Err(format!("jump: expected [user@]host[:port], not `{hop}`"));
        }
        let dir = self.dir.as_deref().unwrap_or(Path::new(DEFAULT_DIR));
        let has_parent_component = dir.components().any(|part| part == Component::ParentDir);
        if !dir.is_absolute() || has_parent_component || dir.components().count() < 3 {
            return Err(format!(
                "dir: {} is not a dedicated directory: it must be absolute, without .., and at least two levels deep",
                dir.display()
            ));
        }
        Ok(())
    }

    /// Returns the machine that `ssh` connects to. There are no `options` if that program is not installed.
    fn machine(
        &self,
        node: NodeId,
        ssh: OpenSsh,
        options: Option<&Options>,
        home: &Home,
    ) -> Machine {
        let option = |keyword| Some(options?.get(keyword)?.to_owned());
        let name = self.host.clone().unwrap_or_default();
        let user = option("user").or(self.user.clone());
        let user = user.unwrap_or_else(|| home.user.clone());
        let port = option("port").and_then(|port| port.parse().ok());
        let jump = self.jump.clone().or(option("proxyjump"));
        Machine {
            login: Login {
                node,
                host: option("hostname").unwrap_or_else(|| name.clone()),
                port: port.or(self.port).unwrap_or(DEFAULT_PORT),
                sudo: self.sudo.unwrap_or(user != "root"),
                user,
                dir: self.dir.clone().unwrap_or_else(|| DEFAULT_DIR.into()),
                address: self.address,
                keep_program: self.keep_program.unwrap_or(false),
            },
            name,
            client: Client::OpenSsh(ssh),
            proxy: jump
                .map(Proxy::Jump)
                .or(option("proxycommand").map(Proxy::Command)),
            tunnel: self.tunnel,
        }
    }
}

impl From<&Destination<'_>> for Fields {
    fn from(destination: &Destination<'_>) -> Self {
        Self {
            host: Some(destination.host.to_owned()),
            user: destination.user.map(str::to_owned),
            port: destination.port,
            ..Self::default()
        }
    }
}

/// Fails if the list is empty or has duplicates. Two nodes on one machine would interfere with each other's processes
/// and links.
fn check_distinct(machines: &[Machine]) -> Result<(), String> {
    if machines.is_empty() {
        return Err("hosts: the list is empty".into());
    }
    let mut seen = HashSet::new();
    for machine in machines {
        if !seen.insert(machine.identity()) {
            let Login {
                node, host, port, ..
            } = &machine.login;
            return Err(format!("hosts: {node}: {host}:{port} is listed twice"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
