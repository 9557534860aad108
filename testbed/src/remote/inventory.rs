//! The list of remote machines and their logins. It is read from YAML here, and from an ssh configuration or a plain list of
//! hosts in `ssh_config`.

mod blocks;
mod ssh_config;

pub use blocks::parse_ssh_config;

use crate::{Error, NodeId, Result};
use serde::Deserialize;
use ssh_config::Destination;
use std::fmt;
use std::net::IpAddr;
use std::path::{Component, Path, PathBuf};
use wildmatch::WildMatch;

/// How to reach one machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    pub node: NodeId,
    /// Host name or address for ssh.
    pub host: String,
    pub port: u16,
    pub user: String,
    /// Private key files to try, in this order.
    pub keys: Vec<PathBuf>,
    /// Whether commands are run as root with `sudo -n`.
    pub sudo: bool,
    /// The base directory of shakedown on that machine.
    pub dir: PathBuf,
    /// The address for the other nodes and the controller's clients, if it differs from the one for ssh.
    pub address: Option<IpAddr>,
    pub host_keys: HostKeys,
    pub known_hosts: PathBuf,
    /// Whether uploaded programs are kept for the next run.
    pub keep_program: bool,
}

impl Login {
    /// Returns whether the login names keys other than ssh's default ones.
    pub fn names_keys(&self) -> bool {
        !self
            .keys
            .iter()
            .filter_map(|key| key.file_name())
            .eq(DEFAULT_KEYS)
    }
}

/// A login, and the route to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Machine {
    pub login: Login,
    /// Its name in the inventory, which may be an alias of the host.
    pub name: String,
    pub proxy: Option<Proxy>,
    /// Whether clients reach it through ssh. By default, they do if there is no direct route.
    pub tunnel: Option<bool>,
}

/// What carries the ssh connection to a machine that cannot be dialled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proxy {
    Jump(Box<Machine>),
    /// A shell command, as in `ProxyCommand`.
    Command(String),
}

impl From<Login> for Machine {
    fn from(login: Login) -> Self {
        Self {
            name: login.host.clone(),
            login,
            proxy: None,
            tunnel: None,
        }
    }
}

impl Machine {
    fn is_same_host(&self, other: &Self) -> bool {
        let has_same_route = match (&self.proxy, &other.proxy) {
            (Some(Proxy::Jump(own)), Some(Proxy::Jump(others))) => own.is_same_host(others),
            (own, others) => own == others,
        };
        has_same_route
            && (&self.login.host, self.login.port) == (&other.login.host, other.login.port)
    }

    /// Returns whether `other` is one of this machine's jump hosts.
    fn passes_through(&self, other: &Self) -> bool {
        match &self.proxy {
            Some(Proxy::Jump(jump)) => {
                (&jump.login.host, jump.login.port) == (&other.login.host, other.login.port)
                    || jump.passes_through(other)
            }
            Some(Proxy::Command(command)) => {
                let mut words = command.split([' ', '@']);
                self.name != other.name && words.any(|word| word == other.name)
            }
            None => false,
        }
    }
}

/// Formats it as in `db1 (root@192.0.2.1:22) through gate (root@192.0.2.9:22)`.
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
            Some(Proxy::Jump(jump)) => write!(f, " through {jump}"),
            Some(Proxy::Command(command)) => write!(f, " through `{command}`"),
            None => Ok(()),
        }
    }
}

/// Returns the name of a jump host in errors.
fn jump_host_name() -> NodeId {
    NodeId::new("the jump host")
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
    /// The key is not checked. This is meant for newly created local machines, such as those of Vagrant.
    Ignore,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    #[serde(default)]
    defaults: Fields,
    hosts: Vec<Fields>,
}

/// The settings of one machine, or the defaults for all.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Fields {
    host: Option<String>,
    port: Option<u16>,
    user: Option<String>,
    key: Option<PathBuf>,
    /// The `IdentityFile` entries of an ssh configuration, which accumulate.
    #[serde(skip)]
    identities: Vec<PathBuf>,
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

const DEFAULT_PORT: u16 = 22;
/// The default base directory. Only root can create it, which matters because its content is run as root.
const DEFAULT_DIR: &str = "/var/lib/shakedown";
/// The default key files of OpenSSH.
const DEFAULT_KEYS: [&str; 3] = ["id_ed25519", "id_ecdsa", "id_rsa"];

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

    fn ssh(&self, file: &str) -> PathBuf {
        self.directory.join(".ssh").join(file)
    }

    /// Expands a leading `~/` to the home directory.
    fn path(&self, path: &Path) -> PathBuf {
        match path.strip_prefix("~") {
            Ok(rest) => self.directory.join(rest),
            Err(_) => path.to_owned(),
        }
    }
}

/// Parses a list of machines in any format: an inventory, an ssh configuration, or one host in each line.
pub fn read_machines(text: &str, origin: &str, home: &Home) -> Result<Vec<Machine>> {
    let is_yaml = text.lines().any(|line| {
        line.starts_with(['{', '-']) || line.starts_with("hosts:") || line.starts_with("defaults:")
    });
    let machines = if is_yaml {
        parse_machines(text, origin, home)?
    } else if ssh_config::is_config(text) {
        ssh_config::read_config(text, origin, home)?
    } else if let Some(entries) = ssh_config::plain_list(text) {
        ssh_config::read_list(&entries, origin, home)?
    } else {
        parse_machines(text, origin, home).map_err(|error| {
            Error::Failed(format!(
                "{error}\nAn inventory has one host in each line, or is an ssh configuration, or is YAML such as `hosts: [{{host: 192.0.2.11}}]`"
            ))
        })?
    };
    check_distinct(&machines).map_err(|what| Error::Failed(format!("{origin}: {what}")))?;
    Ok(machines)
}

fn parse_machines(text: &str, origin: &str, home: &Home) -> Result<Vec<Machine>> {
    let failed = |what: String| Error::Failed(format!("{origin}: {what}"));
    let document: Document =
        text::yaml::parse(text, origin).map_err(|error| Error::Failed(error.to_string()))?;
    if document.defaults.host.is_some() || document.defaults.address.is_some() {
        return Err(failed(
            "defaults: host and address can only be set for a single host".into(),
        ));
    }
    let machines = (1..).zip(document.hosts).map(|(number, fields)| {
        let node = NodeId::numbered(number);
        machine(node.clone(), fields.or(&document.defaults), home)
            .map_err(|what| failed(format!("hosts: {node}: {what}")))
    });
    machines.collect()
}

fn machine(node: NodeId, fields: Fields, home: &Home) -> std::result::Result<Machine, String> {
    let mut proxy = None;
    for hop in fields.jump.iter().flat_map(|hops| hops.split(',')) {
        let destination = Destination::parse(hop.trim())
            .ok_or_else(|| format!("jump: expected [user@]host[:port], not `{hop}`"))?;
        // A jump host has the user and the keys of the machine, but not its port.
        let inherited = Fields {
            port: None,
            ..fields.clone()
        };
        let jump = login(
            jump_host_name(),
            Fields::from(&destination).or(&inherited),
            home,
        )?;
        proxy = Some(Proxy::Jump(Box::new(Machine {
            proxy,
            ..jump.into()
        })));
    }
    Ok(Machine {
        proxy,
        tunnel: fields.tunnel,
        ..login(node, fields, home)?.into()
    })
}

impl Fields {
    fn or(self, other: &Self) -> Self {
        let other = other.clone();
        Self {
            host: self.host,
            port: self.port.or(other.port),
            user: self.user.or(other.user),
            key: self.key.or(other.key),
            identities: [self.identities, other.identities].concat(),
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
}

fn login(node: NodeId, fields: Fields, home: &Home) -> std::result::Result<Login, String> {
    let host = fields.host.filter(|host| !host.is_empty());
    let host = host.ok_or("host: missing; give the machine's name or address")?;
    let user = fields.user.unwrap_or_else(|| home.user.clone());
    let dir = fields.dir.unwrap_or_else(|| DEFAULT_DIR.into());
    let has_parent_component = dir.components().any(|part| part == Component::ParentDir);
    if !dir.is_absolute() || has_parent_component || dir.components().count() < 3 {
        return Err(format!(
            "dir: {} is not a dedicated directory: it must be absolute, without .., and at least two levels deep",
            dir.display()
        ));
    }
    let named = fields.key.iter().chain(&fields.identities);
    let mut keys: Vec<PathBuf> = named.map(|key| home.path(key)).collect();
    if keys.is_empty() {
        keys.extend(DEFAULT_KEYS.map(|key| home.ssh(key)));
    }
    Ok(Login {
        node,
        host,
        port: fields.port.unwrap_or(DEFAULT_PORT),
        sudo: fields.sudo.unwrap_or(user != "root"),
        user,
        keys,
        dir,
        address: fields.address,
        host_keys: fields.host_keys.unwrap_or_default(),
        known_hosts: fields
            .known_hosts
            .map_or_else(|| home.ssh("known_hosts"), |path| home.path(&path)),
        keep_program: fields.keep_program.unwrap_or(false),
    })
}

/// Fails if the list is empty or has duplicates. Two nodes on one machine would interfere with each other's processes
/// and links.
fn check_distinct(machines: &[Machine]) -> std::result::Result<(), String> {
    if machines.is_empty() {
        return Err("hosts: the list is empty".into());
    }
    for (position, machine) in machines.iter().enumerate() {
        if machines[..position]
            .iter()
            .any(|earlier| earlier.is_same_host(machine))
        {
            let Login {
                node, host, port, ..
            } = &machine.login;
            return Err(format!("hosts: {node}: {host}:{port} is listed twice"));
        }
    }
    Ok(())
}

/// Returns whether a name matches one of these ssh patterns (with `*` and `?`), and none of those negated by `!`.
pub(crate) fn is_among<'p>(
    name: &str,
    mut patterns: impl Iterator<Item = &'p str> + Clone,
) -> bool {
    let name = name.to_ascii_lowercase();
    let is_match = |pattern: &str| WildMatch::new(&pattern.to_ascii_lowercase()).matches(&name);
    !patterns
        .clone()
        .filter_map(|pattern| pattern.strip_prefix('!'))
        .any(is_match)
        && patterns.any(is_match)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn home() -> Home {
        Home {
            user: "me".into(),
            directory: "/home/me".into(),
        }
    }

    fn refused(text: &str) -> String {
        read_machines(text, "hosts.yaml", &home())
            .unwrap_err()
            .to_string()
    }

    #[test]
    fn host_settings_override_the_defaults_which_override_those_of_ssh() {
        let logins = read(
            "defaults: {user: debian, port: 2222}\n\
             hosts:\n\
             - {host: a.example, address: 10.0.0.1, keep-program: true}\n\
             - {host: b.example, user: root, port: 22, key: ~/key, host_keys: accept-new}\n",
            "hosts.yaml",
            &home(),
        )
        .unwrap();
        let [one, two] = &logins[..] else {
            panic!("{logins:?}")
        };
        assert_eq!(
            (one.node.as_str(), one.host.as_str(), one.port),
            ("n1", "a.example", 2222)
        );
        assert_eq!((one.user.as_str(), one.sudo), ("debian", true));
        assert!(one.keep_program && !two.keep_program);
        assert_eq!(one.address, Some("10.0.0.1".parse().unwrap()));
        assert_eq!(one.keys[0], Path::new("/home/me/.ssh/id_ed25519"));
        assert_eq!(one.known_hosts, Path::new("/home/me/.ssh/known_hosts"));
        assert_eq!((two.user.as_str(), two.sudo, two.port), ("root", false, 22));
        assert_eq!(two.keys, [PathBuf::from("/home/me/key")]);
        assert_eq!(two.host_keys, HostKeys::AcceptNew);
    }

    #[test]
    fn a_chain_of_jump_hosts_has_the_user_and_the_key_of_its_machine() {
        let text = "defaults: {user: debian, key: /key, port: 2222, jump: 'a, admin@[::1]:23'}\nhosts: [{host: b, tunnel: true}]";
        let machine = read_machines(text, "hosts.yaml", &home())
            .unwrap()
            .remove(0);
        assert_eq!(
            machine.to_string(),
            "debian@b:2222 through admin@::1:23 through debian@a:22"
        );
        assert_eq!(machine.tunnel, Some(true));
        assert!(
            matches!(machine.proxy, Some(Proxy::Jump(jump)) if jump.login.keys == [PathBuf::from("/key")])
        );
        assert!(refused("hosts: [{host: a, jump: '-oProxyCommand=x'}]").contains("jump: expected"));
    }

    #[test]
    fn invalid_entries_are_rejected_with_their_location() {
        assert_eq!(refused("hosts: []"), "hosts.yaml: hosts: the list is empty");
        assert!(refused("hosts: [{user: x}]").contains("hosts: n1: host: missing"));
        assert!(refused("hosts: [{host: a}, {host: a}]").contains("n2: a:22 is listed twice"));
        assert!(
            refused("hosts: [{host: a, dir: /tmp}]")
                .contains("n1: dir: /tmp is not a dedicated directory")
        );
        assert!(refused("hosts: [{host: a, dir: /a/../..}]").contains("n1: dir: /a/../.. is"));
        assert!(refused("hosts: [{host: a, colour: red}]").contains("colour"));
        assert!(refused("defaults: {host: a}\nhosts: [{host: b}]").contains("defaults: host"));
    }

    fn read(text: &str, origin: &str, home: &Home) -> Result<Vec<Login>> {
        let machines = read_machines(text, origin, home)?;
        Ok(machines.into_iter().map(|machine| machine.login).collect())
    }

    #[test]
    fn an_ssh_configuration_names_its_machines_in_their_order() {
        let text = "# Mine\n\nHost east\n  HostName 192.0.2.1\n  Port 2222\nHost west\nHost *\n  User debian\n";
        let logins = parse_ssh_config(text, "~/.ssh/config", &home()).unwrap();
        let parsed: Vec<_> = logins
            .iter()
            .map(|login| (login.node.as_str(), login.host.as_str(), login.port))
            .collect();
        assert_eq!(parsed, [("n1", "192.0.2.1", 2222), ("n2", "west", 22)]);
        assert!(logins.iter().all(|login| login.user == "debian"));
        let yaml = read("hosts: [{host: a}]", "hosts.yaml", &home()).unwrap();
        assert_eq!(yaml[0].host, "a");
    }

    #[test]
    fn the_output_of_vagrant_ssh_config_is_parsed() {
        let text = "\
Host n1
  HostName 192.168.121.11
  User vagrant
  Port 22
  UserKnownHostsFile /dev/null
  StrictHostKeyChecking no
  PasswordAuthentication no
  IdentityFile \"/work/my project/.vagrant/n1/private_key\"
  IdentitiesOnly yes
  LogLevel FATAL

Host n2
  HostName 127.0.0.1
  User vagrant
  Port 2201
  IdentityFile /keys/n2

Host controller
  HostName 192.168.121.9
";
        let logins = parse_ssh_config(text, "vagrant ssh-config", &home()).unwrap();
        assert_eq!(logins.len(), 2);
        assert_eq!(logins[0].host_keys, HostKeys::Ignore);
        assert_eq!(
            logins[0].keys,
            [PathBuf::from("/work/my project/.vagrant/n1/private_key")]
        );
        assert!(logins[0].sudo);
        assert_eq!(
            (logins[1].host.as_str(), logins[1].port),
            ("127.0.0.1", 2201)
        );
        let hosts =
            |logins: &[Login]| Vec::from_iter(logins.iter().map(|login| login.host.clone()));
        assert_eq!(
            hosts(&read(text, "config", &home()).unwrap()),
            hosts(&logins)
        );
        let error = parse_ssh_config("Port 22", "vagrant ssh-config", &home()).unwrap_err();
        assert_eq!(
            error.to_string(),
            "vagrant ssh-config:1: expected Host before anything else"
        );
    }

    #[test]
    fn identities_accumulate_over_all_matching_blocks() {
        let text = "Host db1\nIdentityFile /a\nIdentityFile = /b\nMatch user x\nPort 1\nHost db2\nHost db? !db2\nIdentityFile /c\n";
        let logins = parse_ssh_config(text, "config", &home()).unwrap();
        assert_eq!(logins[0].keys, ["/a", "/b", "/c"].map(PathBuf::from));
        assert_eq!(logins[0].port, 22);
        assert!(logins[0].names_keys() && !logins[1].names_keys());
    }
}
