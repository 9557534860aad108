//! Finds the machines of an ssh configuration. This module only reads the names, and `ssh -G` resolves them.

use super::destination::Destination;
use super::{Fields, Home, Machine, OpenSsh, Proxy, check_distinct};
use crate::NodeId;
use crate::memory_file::MemoryFile;
use std::collections::HashSet;
use std::sync::Arc;

/// Returns whether any line starts as only those of an ssh configuration do.
pub(super) fn is_config(text: &str) -> bool {
    options(text).any(|(keyword, values)| {
        ["host", "include", "match"].contains(&keyword.as_str()) && !values.is_empty()
    })
}

/// Returns the first `count` machines that the `Host` lines name, once each and without the jump hosts. If one is named `n1`, they
/// are only `n1`, `n2` and so on.
pub(super) fn read(
    text: &str,
    origin: &str,
    home: &Home,
    count: usize,
) -> Result<Vec<Machine>, String> {
    let copy = MemoryFile::new(text.as_bytes()).map_err(|error| error.to_string())?;
    let config = Config {
        copy: Arc::new(copy),
        origin,
        home,
    };
    let names = values(text, "host").filter(|name| !name.contains(['*', '?', '!']));
    let names = Vec::from_iter(names);
    let numbered = (1..).map_while(|number| {
        let node = NodeId::numbered(number);
        names.iter().find(|name| **name == node.as_str())
    });
    let numbered = numbered.take(count).map(|name| config.resolve(name));
    let mut machines = numbered.collect::<Result<Vec<_>, _>>()?;
    if machines.is_empty() {
        machines = config.distinct_machines(text, &names, count)?;
    }
    if machines.is_empty() {
        return Err(
            "no `Host` line names a machine. Patterns, jump hosts and the hosts of included files are no nodes".into(),
        );
    }
    for (number, machine) in (1..).zip(&mut machines) {
        machine.login.node = NodeId::numbered(number);
    }
    check_distinct(&machines)?;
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

/// Returns the values of all lines with this keyword.
fn values<'a>(text: &'a str, keyword: &str) -> impl Iterator<Item = &'a str> {
    options(text)
        .filter(move |(other, _)| other == keyword)
        .flat_map(|(_, values)| values)
}

struct Config<'a> {
    copy: Arc<MemoryFile>,
    origin: &'a str,
    home: &'a Home,
}

/// What is known of the machines that others are reached through.
#[derive(Default)]
struct JumpHosts {
    /// The hops of `ProxyJump` as written, and the hosts and ports that they resolve to.
    hops: HashSet<String>,
    addresses: HashSet<(String, u16)>,
    /// The words of `ProxyCommand`.
    words: HashSet<String>,
}

impl JumpHosts {
    fn add(&mut self, proxy: &Proxy, config: &Config<'_>) {
        match proxy {
            Proxy::Jump(hops) => {
                for hop in hops.split(',') {
                    // A hop that cannot be resolved, such as one with a token, is none of the named hosts.
                    if self.hops.insert(hop.to_owned())
                        && let Ok(Machine { login, .. }) = config.resolve(hop)
                    {
                        self.addresses.insert((login.host, login.port));
                    }
                }
            }
            Proxy::Command(command) => self
                .words
                .extend(command.split([' ', '@']).map(str::to_owned)),
        }
    }

    fn contains(&self, machine: &Machine) -> bool {
        let address = (machine.login.host.clone(), machine.login.port);
        // The command of a machine may well name that machine.
        let names_itself = matches!(&machine.proxy, Some(Proxy::Command(command)) if command.contains(&machine.name));
        self.addresses.contains(&address) || self.words.contains(&machine.name) && !names_itself
    }
}

impl Config<'_> {
    fn resolve(&self, name: &str) -> Result<Machine, String> {
        let destination =
            Destination::parse(name).ok_or_else(|| format!("`{name}` is not a host name"))?;
        let fields = Fields::from(&destination);
        let ssh = OpenSsh::new(&fields, Some(self.copy.clone()));
        let copy = self.copy.path().display().to_string();
        let options = ssh
            .options()
            .map_err(|why| format!("{name}: {}", why.replace(&copy, self.origin)))?
            .ok_or("an ssh configuration can only be read with the program ssh, which is not installed")?;
        Ok(fields.machine(NodeId::new(name), ssh, Some(&options), self.home))
    }

    /// Returns the first `count` of these machines that are neither a jump host nor another name of an earlier one.
    fn distinct_machines(
        &self,
        text: &str,
        names: &[&str],
        count: usize,
    ) -> Result<Vec<Machine>, String> {
        let mut jump_hosts = JumpHosts::default();
        let jumps = values(text, "proxyjump").map(|hops| Proxy::Jump(hops.into()));
        let commands = values(text, "proxycommand").map(|word| Proxy::Command(word.into()));
        for proxy in jumps.chain(commands) {
            jump_hosts.add(&proxy, self);
        }
        let (mut machines, mut seen) = (Vec::new(), HashSet::new());
        for name in names {
            // One more machine shows a jump host that only an included file declares.
            if machines.len() > count {
                break;
            }
            let machine = self.resolve(name)?;
            if let Some(proxy) = &machine.proxy {
                jump_hosts.add(proxy, self);
            }
            if seen.insert(machine.identity()) {
                machines.push(machine);
            }
            machines.retain(|machine| !jump_hosts.contains(machine));
        }
        machines.truncate(count);
        Ok(machines)
    }
}
