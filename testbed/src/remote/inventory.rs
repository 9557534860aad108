//! The list of remote machines and their logins, read from an inventory file or from the output of `vagrant
//! ssh-config`.

use crate::{Error, NodeId, Result};
use serde::Deserialize;
use std::collections::BTreeSet;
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
    pub folder: PathBuf,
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
            folder: variable("HOME").unwrap_or_else(|| "/root".into()).into(),
        }
    }

    fn ssh(&self, file: &str) -> PathBuf {
        self.folder.join(".ssh").join(file)
    }

    /// Expands a leading `~/` to the home directory.
    fn path(&self, path: &Path) -> PathBuf {
        match path.strip_prefix("~") {
            Ok(rest) => self.folder.join(rest),
            Err(_) => path.to_owned(),
        }
    }
}

/// Parses a list of machines: an inventory, or an ssh configuration if it begins with `Host`. `origin` names the file
/// in errors.
pub fn read(text: &str, origin: &str, home: &Home) -> Result<Vec<Login>> {
    let lines = text.lines().map(str::trim);
    let first = lines
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .find_map(|line| line.split_once([' ', '\t', '=']));
    match first {
        Some((word, _)) if word.eq_ignore_ascii_case("host") => {
            parse_ssh_config(text, origin, home)
        }
        _ => parse(text, origin, home),
    }
}

/// Parses an inventory. `origin` names the file in errors.
pub fn parse(text: &str, origin: &str, home: &Home) -> Result<Vec<Login>> {
    let failed = |what: String| Error::Failed(format!("{origin}: {what}"));
    let document: Document =
        text::yaml::parse(text, origin).map_err(|error| Error::Failed(error.to_string()))?;
    if document.defaults.host.is_some() || document.defaults.address.is_some() {
        return Err(failed(
            "defaults: host and address can only be set for a single host".into(),
        ));
    }
    let hosts = document.hosts.into_iter().enumerate();
    let logins: Vec<Login> = hosts
        .map(|(at, fields)| {
            let node = NodeId::numbered(at + 1);
            let fields = fields.or(&document.defaults);
            login(node.clone(), fields, home)
                .map_err(|what| failed(format!("hosts: {node}: {what}")))
        })
        .collect::<Result<_>>()?;
    check_distinct(&logins).map_err(failed)?;
    Ok(logins)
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
        }
    }
}

fn login(node: NodeId, fields: Fields, home: &Home) -> std::result::Result<Login, String> {
    let host = fields.host.filter(|host| !host.is_empty());
    let host = host.ok_or("host: missing; give the machine's name or address")?;
    let user = fields.user.unwrap_or_else(|| home.user.clone());
    let dir = fields.dir.unwrap_or_else(|| DEFAULT_DIR.into());
    // The directory's content is deleted after a run.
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
fn check_distinct(logins: &[Login]) -> std::result::Result<(), String> {
    if logins.is_empty() {
        return Err("hosts: the list is empty".into());
    }
    let mut seen = BTreeSet::new();
    for login in logins {
        if !seen.insert((&login.host, login.port)) {
            return Err(format!(
                "hosts: {}: {}:{} is listed twice",
                login.node, login.host, login.port
            ));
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

/// Parses the output of `vagrant ssh-config`, or a similar ssh configuration with a `Host NAME` block for each machine.
/// The nodes are the blocks named `n1`, `n2`, ... If there is no `n1`, they are all blocks that name a single machine,
/// in order.
pub fn parse_ssh_config(text: &str, origin: &str, home: &Home) -> Result<Vec<Login>> {
    let mut blocks: Vec<(String, Fields)> = Vec::new();
    for (number, line) in text.lines().enumerate() {
        let failed = |what: &str| Error::Failed(format!("{origin}:{}: {what}", number + 1));
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (word, value) = line
            .split_once([' ', '\t', '='])
            .ok_or_else(|| failed("expected a keyword and a value"))?;
        let value = value.trim_start_matches([' ', '\t', '=']).trim_matches('"');
        if word.eq_ignore_ascii_case("match") {
            // `Match` conditions are not evaluated, so the block applies to no machine.
            blocks.push(("!*".to_owned(), Fields::default()));
            continue;
        }
        if word.eq_ignore_ascii_case("host") {
            blocks.push((value.to_owned(), Fields::default()));
            continue;
        }
        let Some((_, fields)) = blocks.last_mut() else {
            return Err(failed("expected Host before anything else"));
        };
        match word.to_ascii_lowercase().as_str() {
            "hostname" => fields.host = Some(value.to_owned()),
            "user" => fields.user = Some(value.to_owned()),
            "port" => {
                fields.port = Some(
                    value
                        .parse()
                        .map_err(|_| failed("Port: expected a number"))?,
                );
            }
            "identityfile" => fields.identities.push(value.into()),
            "stricthostkeychecking" if value == "accept-new" => {
                fields.host_keys = Some(HostKeys::AcceptNew)
            }
            "stricthostkeychecking" if value == "no" => fields.host_keys = Some(HostKeys::Ignore),
            "userknownhostsfile" if value != "/dev/null" => {
                fields.known_hosts = Some(value.into());
            }
            // Other keywords are ignored.
            _ => {}
        }
    }
    let named = |at: usize| NodeId::numbered(at).to_string();
    let nodes: Vec<(String, Fields)> = if blocks.iter().any(|(name, _)| *name == named(1)) {
        (1..)
            .map_while(|at| blocks.iter().find(|(name, _)| *name == named(at)).cloned())
            .collect()
    } else {
        // Skip patterns, which do not name a single machine.
        blocks
            .iter()
            .filter(|(name, _)| !name.contains(['*', '?', '!', ' ']))
            .cloned()
            .collect()
    };
    let mut logins = Vec::new();
    for (number, (name, mut fields)) in (1..).zip(nodes) {
        // `HostName` defaults to the block's name.
        fields.host.get_or_insert_with(|| name.clone());
        // Blocks with matching patterns provide defaults.
        let matching_defaults = blocks.iter().filter(|(patterns, _)| {
            *patterns != name && is_among(&name, patterns.split_whitespace())
        });
        let fields = matching_defaults.fold(fields, |fields, (_, matching_defaults)| {
            fields.or(matching_defaults)
        });
        let login = login(NodeId::numbered(number), fields, home)
            .map_err(|what| Error::Failed(format!("{origin}: {name}: {what}")))?;
        logins.push(login);
    }
    check_distinct(&logins).map_err(|what| Error::Failed(format!("{origin}: {what}")))?;
    Ok(logins)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn home() -> Home {
        Home {
            user: "me".into(),
            folder: "/home/me".into(),
        }
    }

    fn refused(text: &str) -> String {
        parse(text, "hosts.yaml", &home()).unwrap_err().to_string()
    }

    #[test]
    fn host_settings_override_the_defaults_which_override_those_of_ssh() {
        let logins = parse(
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

    #[test]
    fn an_ssh_configuration_names_its_machines_in_their_order() {
        let text = "# Mine\n\nHost east\n  HostName 192.0.2.1\n  Port 2222\nHost west\nHost *\n  User debian\n";
        let logins = read(text, "~/.ssh/config", &home()).unwrap();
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
        assert_eq!(read(text, "config", &home()).unwrap(), logins);
        let error = parse_ssh_config("Port 22", "vagrant ssh-config", &home()).unwrap_err();
        assert_eq!(
            error.to_string(),
            "vagrant ssh-config:1: expected Host before anything else"
        );
    }

    #[test]
    fn identities_accumulate_over_all_matching_blocks() {
        let text = "Host db1\nIdentityFile /a\nIdentityFile = /b\nMatch user x\nPort 1\nHost db2\nHost db? !db2\nIdentityFile /c\n";
        let logins = read(text, "config", &home()).unwrap();
        assert_eq!(logins[0].keys, ["/a", "/b", "/c"].map(PathBuf::from));
        assert_eq!(logins[0].port, 22);
        assert!(logins[0].names_keys() && !logins[1].names_keys());
    }
}
