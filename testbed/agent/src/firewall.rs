//! Keeps other machines than the nodes and the controller away from the servers, which have no authentication.
//!
//! A server may listen on any port, at any time. A list of its ports would therefore come too late, so TCP works the other way
//! round: an outsider can open a connection only to a port on which another program of the host listens. The list of those
//! follows the host, and a new service misses at most a SYN, which its client repeats. Only SYNs are dropped, so the host's
//! established and outgoing connections are not affected, and no connection tracking slows the servers down.
//!
//! Without connection tracking, a UDP request cannot be told from a reply to some program of the host. For UDP, the ports of the
//! servers are therefore listed.
//!
//! nftables could match the servers' cgroup instead, but that needs a recent kernel and a cgroup that the agent may create.

use crate::listeners::{self, Listener, Protocol};
use crate::rules::{TABLE, family};
use crate::{host, tools};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::time::Duration;
use testbed::remote::protocol::Links;
use testbed::{Error, Result};

const POLL_INTERVAL: Duration = Duration::from_millis(400);
/// Chain priority that comes after IPVS, whose services have no sockets.
const PRIORITY: i32 = 200;
/// Linux gives out ports from here on to any program, so they stay closed only while a server has them.
const FIRST_EPHEMERAL_PORT: u16 = 32768;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Owner {
    Server,
    /// No server held it at the first look, but one that was just exiting may have.
    Undecided,
    /// Another program of the host.
    Service,
}

pub struct Firewall {
    admitted: BTreeSet<IpAddr>,
    ssh_ports: Vec<u16>,
    owners: BTreeMap<Listener, Owner>,
    /// The UDP ports of the servers, which stay closed while one restarts. The agent's probe socket is among them, so a probe
    /// shows whether its sender is admitted.
    udp_ports: BTreeSet<u16>,
}

impl Firewall {
    /// Looks at the host's sockets. Blocks.
    pub fn new(links: &Links) -> Result<Self> {
        let mut firewall = Self {
            admitted: links
                .peers
                .values()
                .chain(&links.admitted)
                .copied()
                .collect(),
            ssh_ports: links.spared.clone(),
            owners: BTreeMap::new(),
            udp_ports: BTreeSet::new(),
        };
        // The second look settles the services that are running already.
        firewall.refresh()?;
        firewall.refresh()?;
        Ok(firewall)
    }

    /// Keeps the rules up to date, once [`Self::script`] has been applied.
    pub async fn maintain(mut self) {
        let mut applied = self.script();
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let updated = host::blocking(move || {
                if let Err(error) = self.apply_changes(&mut applied) {
                    tracing::warn!(%error, "cannot update the firewall; its rules stay as they are");
                }
                Ok((self, applied))
            });
            let Ok(state) = updated.await else {
                return;
            };
            (self, applied) = state;
        }
    }

    fn apply_changes(&mut self, applied: &mut String) -> Result<()> {
        self.refresh()?;
        let script = self.script();
        if script != *applied {
            tools::run("nft", &["-f", "-"], &script)?;
            *applied = script;
        }
        Ok(())
    }

    fn refresh(&mut self) -> Result<()> {
        let observed =
            listeners::list().and_then(|all| self.observe(&all, listeners::held_by_descendants));
        observed.map_err(|source| Error::Io {
            what: "list the host's sockets".into(),
            source,
        })
    }

    /// Decides who owns each listener. `held_by_servers` is slow, and is called only if one is new or undecided.
    fn observe(
        &mut self,
        listeners: &[Listener],
        held_by_servers: impl FnOnce() -> io::Result<BTreeSet<u64>>,
    ) -> io::Result<()> {
        let is_open = |listener| matches!(self.owners.get(listener), None | Some(Owner::Undecided));
        let held = if listeners.iter().any(is_open) {
            held_by_servers()?
        } else {
            BTreeSet::new()
        };
        let owner = |listener: &Listener| match self.owners.get(listener) {
            _ if held.contains(&listener.inode) => Owner::Server,
            None => Owner::Undecided,
            Some(Owner::Undecided) => Owner::Service,
            Some(known) => *known,
        };
        self.owners = listeners
            .iter()
            .map(|listener| (*listener, owner(listener)))
            .collect();
        self.udp_ports.retain(|port| *port < FIRST_EPHEMERAL_PORT);
        let servers = self.owned_by(Owner::Server, Protocol::Udp);
        let ports = Vec::from_iter(servers.map(|listener| listener.address.port()));
        self.udp_ports.extend(ports);
        Ok(())
    }

    fn owned_by(&self, owner: Owner, protocol: Protocol) -> impl Iterator<Item = &Listener> {
        let all = self.owners.iter();
        all.filter(move |(listener, its_owner)| {
            **its_owner == owner && listener.protocol == protocol
        })
        .map(|(listener, _)| listener)
    }

    /// Returns a script that replaces the chain, in the existing table.
    pub fn script(&self) -> String {
        let mut rules = vec![
            // The host's own programs, such as its end of a tunnel.
            "iif lo return".to_owned(),
            "tcp flags & (syn | ack) != syn return".to_owned(),
        ];
        for address in &self.admitted {
            rules.push(format!("{} saddr {address} return", family(address).0));
        }
        rules.extend(
            self.ssh_ports
                .iter()
                .map(|port| format!("tcp dport {port} return")),
        );
        let services = Vec::from_iter(self.owned_by(Owner::Service, Protocol::Tcp));
        // A service on `[::]` may have left the same port of IPv4 to a server.
        for server in self.owned_by(Owner::Server, Protocol::Tcp) {
            if services
                .iter()
                .any(|service| service.address.port() == server.address.port())
            {
                rules.push(format!("{} drop", packets_to(server)));
            }
        }
        let udp_services = self.owned_by(Owner::Service, Protocol::Udp);
        let udp_services =
            udp_services.filter(|service| self.udp_ports.contains(&service.address.port()));
        for service in services.into_iter().chain(udp_services) {
            rules.push(format!("{} return", packets_to(service)));
        }
        rules.extend(
            self.udp_ports
                .iter()
                .map(|port| format!("udp dport {port} drop")),
        );
        rules.push("meta l4proto tcp drop".to_owned());
        rules.dedup();
        let mut script = format!(
            "add chain {TABLE} outsiders {{ type filter hook input priority {PRIORITY}; policy accept; }}\n\
             flush chain {TABLE} outsiders\n"
        );
        script.extend(
            rules
                .iter()
                .map(|rule| format!("add rule {TABLE} outsiders {rule}\n")),
        );
        script
    }
}

/// Returns the expression that matches the packets to a listener.
fn packets_to(listener: &Listener) -> String {
    let (address, port) = (listener.address.ip(), listener.address.port());
    let destination = match address {
        IpAddr::V4(any) if any.is_unspecified() => "meta nfproto ipv4 ".to_owned(),
        // Such a socket usually accepts IPv4 too.
        IpAddr::V6(any) if any.is_unspecified() => String::new(),
        _ => format!("{} daddr {address} ", family(&address).0),
    };
    match listener.protocol {
        Protocol::Tcp => format!("{destination}tcp dport {port}"),
        Protocol::Udp => format!("{destination}udp dport {port}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn firewall() -> Firewall {
        Firewall {
            admitted: ["fd00::2".parse().unwrap()].into(),
            ssh_ports: vec![22],
            owners: BTreeMap::new(),
            udp_ports: BTreeSet::new(),
        }
    }

    fn listener(protocol: Protocol, address: &str, inode: u64) -> Listener {
        Listener {
            protocol,
            address: address.parse().unwrap(),
            inode,
        }
    }

    /// Lets the firewall see these listeners, and returns its rules.
    fn observe(firewall: &mut Firewall, listeners: &[Listener], held: &[u64]) -> String {
        let held = || Ok(held.iter().copied().collect());
        firewall.observe(listeners, held).unwrap();
        firewall.script()
    }

    #[test]
    fn a_port_opens_only_when_two_looks_find_no_server_behind_it() {
        let mut firewall = firewall();
        let both = [
            listener(Protocol::Tcp, "0.0.0.0:80", 1),
            listener(Protocol::Tcp, "10.0.0.1:7000", 2),
        ];
        assert!(!observe(&mut firewall, &both, &[2]).contains("dport 80"));
        // The server is exiting, so its files are no longer listed.
        for _ in 0..2 {
            let rules = observe(&mut firewall, &both, &[]);
            assert!(
                rules.contains("tcp dport 80 return") && !rules.contains("7000"),
                "{rules}"
            );
        }
        let rules = observe(&mut firewall, &[], &[]);
        assert!(!rules.contains("dport 80") && rules.contains("tcp dport 22 return"));
        assert!(rules.contains("ip6 saddr fd00::2 return") && rules.ends_with("tcp drop\n"));
    }

    #[test]
    fn a_service_with_the_same_port_number_does_not_open_a_server() {
        let mut firewall = firewall();
        let both = [
            listener(Protocol::Tcp, "[::]:7000", 1),
            listener(Protocol::Tcp, "10.0.0.1:7000", 2),
        ];
        observe(&mut firewall, &both, &[2]);
        let rules = observe(&mut firewall, &both, &[2]);
        let position = |rule| rules.find(rule).unwrap();
        assert!(position("daddr 10.0.0.1 tcp dport 7000 drop") < position("tcp dport 7000 return"));
    }

    #[test]
    fn a_udp_port_of_a_server_stays_closed_unless_it_is_ephemeral() {
        let mut firewall = firewall();
        let both = [
            listener(Protocol::Udp, "0.0.0.0:7946", 1),
            listener(Protocol::Udp, "0.0.0.0:40000", 2),
        ];
        assert!(observe(&mut firewall, &both, &[1, 2]).contains("udp dport 40000 drop"));
        let rules = observe(&mut firewall, &[], &[]);
        assert!(rules.contains("udp dport 7946 drop") && !rules.contains("40000"));
    }
}
