//! Reads an ssh configuration, or a plain list of hosts, as ssh does. This module only finds the names, and `ssh -G` resolves them.

use super::{Fields, Home, Machine, Proxy, login, parse_ssh_config};
use crate::{Error, NodeId, Result};
use nix::sys::memfd::{MFdFlags, memfd_create};
use std::fs::File;
use std::io::{self, Write};
use std::process::{Command, Stdio};

/// Each name takes one call of ssh.
const MAX_NAMES: usize = 1_000;
/// A longer chain of jump hosts is taken for a loop.
const MAX_JUMPS: usize = 8;
/// One of the keys that ssh lists if the configuration names none.
const LAST_DEFAULT_KEY: &str = "~/.ssh/id_ed25519_sk";

/// Returns whether any line starts as only those of an ssh configuration do.
pub(super) fn is_config(text: &str) -> bool {
    options(text).any(|(keyword, values)| {
        ["host", "include", "match"].contains(&keyword.as_str()) && !values.is_empty()
    })
}

/// Returns the entries of a file that has one `[user@]host[:port]` in each line, as Jepsen's `--nodes-file` does.
pub(super) fn plain_list(text: &str) -> Option<Vec<&str>> {
    let lines = text
        .lines()
        .map(|line| line.split('#').next().unwrap_or_default().trim());
    let entries = Vec::from_iter(lines.filter(|line| !line.is_empty()));
    let is_entry = |entry: &&str| Destination::parse(entry).is_some();
    (!entries.is_empty() && entries.iter().all(is_entry)).then_some(entries)
}

/// Returns the machines of a plain list. The user's own ssh configuration applies to them.
pub(super) fn read_list(entries: &[&str], origin: &str, home: &Home) -> Result<Vec<Machine>> {
    let resolver = Resolver {
        config: None,
        origin,
        home,
    };
    resolver.resolve_all(entries)
}

/// Returns the machines that the `Host` lines of a configuration name, once each and without the jump hosts. If one is named
/// `n1`, they are only `n1`, `n2` and so on.
pub(super) fn read_config(text: &str, origin: &str, home: &Home) -> Result<Vec<Machine>> {
    if !is_ssh_installed() && is_plain(text) {
        return Ok(parse_ssh_config(text, origin, home)?
            .into_iter()
            .map(Machine::from)
            .collect());
    }
    let hosts = options(text)
        .filter(|(keyword, _)| keyword == "host")
        .flat_map(|(_, names)| names);
    let mut names = Vec::from_iter(hosts.filter(|name| !name.contains(['*', '?', '!'])));
    let numbered = |number| {
        names
            .iter()
            .copied()
            .find(|name| *name == NodeId::numbered(number).as_str())
    };
    let nodes = Vec::from_iter((1..).map_while(numbered));
    let are_numbered = !nodes.is_empty();
    if are_numbered {
        names = nodes;
    }
    let resolver = Resolver {
        config: Some(text),
        origin,
        home,
    };
    let all = resolver.resolve_all(&names)?;
    if are_numbered {
        return Ok(all);
    }
    let mut machines: Vec<Machine> = Vec::new();
    for machine in &all {
        let is_alias = machines.iter().any(|earlier| earlier.is_same_host(machine));
        if !is_alias && !all.iter().any(|other| other.passes_through(machine)) {
            let mut machine = machine.clone();
            machine.login.node = NodeId::numbered(machines.len() + 1);
            machines.push(machine);
        }
    }
    if machines.is_empty() {
        return Err(Error::Failed(format!(
            "{origin}: no `Host` line names a machine. Patterns, jump hosts and the hosts of included files are no nodes"
        )));
    }
    Ok(machines)
}

/// Returns the keyword of each line in lower case, with its values.
fn options(text: &str) -> impl Iterator<Item = (String, Vec<&str>)> {
    text.lines().filter_map(|line| {
        let words = line.split([' ', '\t', '=']).filter(|word| !word.is_empty());
        let mut words = words
            .take_while(|word| !word.starts_with('#'))
            .map(|word| word.trim_matches(['"', '\'']));
        Some((words.next()?.to_ascii_lowercase(), words.collect()))
    })
}

/// Returns whether [`parse_ssh_config`] reads a configuration as ssh would.
fn is_plain(text: &str) -> bool {
    let is_plain_option = |(keyword, values): (String, Vec<&str>)| match keyword.as_str() {
        "include" | "match" | "proxyjump" | "proxycommand" => false,
        "host" => values.len() == 1,
        _ => true,
    };
    let mut lines = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'));
    options(text).all(is_plain_option) && !lines.any(|line| line.contains(['#', '%']))
}

fn is_ssh_installed() -> bool {
    Command::new("ssh").arg("-V").output().is_ok()
}

/// A machine as ssh's command line names it.
pub(super) struct Destination<'a> {
    pub user: Option<&'a str>,
    pub host: &'a str,
    pub port: Option<u16>,
}

impl<'a> Destination<'a> {
    /// Parses `[user@]host[:port]`. An IPv6 address needs brackets only before a port.
    pub fn parse(text: &'a str) -> Option<Self> {
        let text = text.strip_prefix("ssh://").unwrap_or(text);
        let (user, rest) = text
            .rsplit_once('@')
            .map_or((None, text), |(user, rest)| (Some(user), rest));
        let is_ipv6 = |host: &str| host.parse::<std::net::Ipv6Addr>().is_ok();
        let (host, port) = match rest.rsplit_once(':') {
            Some((host, port)) if !is_ipv6(rest) && !rest.ends_with(']') => {
                (host, Some(port.parse().ok()?))
            }
            _ => (rest, None),
        };
        let bracketed = host
            .strip_prefix('[')
            .and_then(|host| host.strip_suffix(']'));
        let host = bracketed.filter(|host| is_ipv6(host)).unwrap_or(host);
        let is_name = |name: &str| {
            let is_allowed = |c: char| c.is_alphanumeric() || "-_.".contains(c);
            !name.is_empty() && !name.starts_with('-') && name.chars().all(is_allowed)
        };
        let is_valid = (is_name(host) || is_ipv6(host))
            && user.is_none_or(|user| user.split('@').all(is_name));
        is_valid.then_some(Self { user, host, port })
    }
}

struct Resolver<'a> {
    /// The text of the configuration, or `None` for the user's own.
    config: Option<&'a str>,
    origin: &'a str,
    home: &'a Home,
}

impl Resolver<'_> {
    fn resolve_all(&self, names: &[&str]) -> Result<Vec<Machine>> {
        if names.len() > MAX_NAMES {
            return Err(Error::Failed(format!(
                "{}: it names more than {MAX_NAMES} hosts",
                self.origin
            )));
        }
        let resolve = |(number, name): (usize, &&str)| {
            let machine = self.resolve(NodeId::numbered(number), name, 0);
            machine.map_err(|why| Error::Failed(format!("{}: {name}: {why}", self.origin)))
        };
        (1..).zip(names).map(resolve).collect()
    }

    /// `depth` is the number of machines behind this one, if it is a jump host.
    fn resolve(
        &self,
        node: NodeId,
        name: &str,
        depth: usize,
    ) -> std::result::Result<Machine, String> {
        if depth > MAX_JUMPS {
            return Err(format!(
                "ProxyJump: more than {MAX_JUMPS} jump hosts; do they form a loop?"
            ));
        }
        let destination =
            Destination::parse(name).ok_or_else(|| format!("`{name}` is not a host name"))?;
        let printed = self.ask_ssh(&destination)?;
        let mut fields = Fields::from(&destination);
        let (mut jumps, mut command) = (None, None);
        for (keyword, value) in printed.lines().filter_map(|line| line.split_once(' ')) {
            match keyword {
                "proxyjump" => jumps = Some(value),
                "proxycommand" => command = Some(value),
                // New keys go to the first file.
                "userknownhostsfile" => {
                    fields.set_option(keyword, value.split(' ').next().unwrap_or(value))?
                }
                _ => fields.set_option(keyword, value)?,
            }
        }
        if fields.identities.len() > 1
            && fields
                .identities
                .iter()
                .any(|key| key.as_os_str() == LAST_DEFAULT_KEY)
        {
            fields.identities.clear();
        }
        let mut machine = Machine::from(login(node, fields, self.home)?);
        destination.host.clone_into(&mut machine.name);
        let keys = machine
            .login
            .keys
            .iter()
            .map(|key| self.expand(&key.to_string_lossy(), &machine).into());
        machine.login.keys = keys.collect();
        machine.proxy = command.map(|command| Proxy::Command(self.expand(command, &machine)));
        for hop in jumps.into_iter().flat_map(|jumps| jumps.split(',')) {
            let mut jump = self.resolve(super::jump_host_name(), hop, depth + 1)?;
            // As in ssh, only the first hop has a route of its own.
            jump.proxy = machine.proxy.take().or(jump.proxy);
            machine.proxy = Some(Proxy::Jump(Box::new(jump)));
        }
        Ok(machine)
    }

    /// Returns the options that ssh would use. It connects to nothing.
    fn ask_ssh(&self, destination: &Destination<'_>) -> std::result::Result<String, String> {
        let mut command = Command::new("ssh");
        command.arg("-G").stdin(Stdio::null());
        if let Some(text) = self.config {
            // The file itself may have an encoding that ssh does not read.
            command
                .args(["-F", "/dev/stdin"])
                .stdin(in_memory(text).map_err(|error| error.to_string())?);
        }
        command.args(destination.user.iter().flat_map(|user| ["-l", user]));
        command.args(
            destination
                .port
                .iter()
                .flat_map(|port| ["-p".to_owned(), port.to_string()]),
        );
        match command.args(["--", destination.host]).output() {
            Ok(output) if output.status.success() => {
                Ok(String::from_utf8_lossy(&output.stdout).into_owned())
            }
            Ok(output) => {
                let errors =
                    String::from_utf8_lossy(&output.stderr).replace("/dev/stdin", self.origin);
                Err(format!(
                    "ssh -G: {}",
                    errors.lines().next().unwrap_or_default().trim()
                ))
            }
            // A user without ssh has no configuration for it.
            Err(error) if error.kind() == io::ErrorKind::NotFound && self.config.is_none() => {
                Ok(String::new())
            }
            Err(error) => Err(format!(
                "this configuration can only be read with the program ssh: {error}"
            )),
        }
    }

    /// Expands the tokens of ssh_config(5) that `ssh -G` leaves as they are.
    fn expand(&self, text: &str, machine: &Machine) -> String {
        let login = &machine.login;
        let tokens = [
            ("%h", login.host.clone()),
            ("%n", machine.name.clone()),
            ("%p", login.port.to_string()),
            ("%r", login.user.clone()),
            ("%u", self.home.user.clone()),
            ("%d", self.home.directory.display().to_string()),
        ];
        let expand = |part: &str| {
            tokens.iter().fold(part.to_owned(), |part, (token, value)| {
                part.replace(token, value)
            })
        };
        Vec::from_iter(text.split("%%").map(expand)).join("%")
    }
}

/// Returns a file with this text, which ssh may open and read more than once.
fn in_memory(text: &str) -> io::Result<File> {
    let mut file = File::from(memfd_create(c"ssh-config", MFdFlags::MFD_CLOEXEC)?);
    file.write_all(text.as_bytes())?;
    Ok(file)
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
