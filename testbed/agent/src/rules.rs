//! Blocks links with nftables. The rules live in a table of their own, so the host's other rules are unchanged and
//! still apply.
//!
//! Packets from a peer are dropped on input, so that each direction of a link can be blocked separately. Packets to a
//! peer that has no agent are dropped on output. Both chains count passed and dropped packets, which proves that a
//! partition took effect. The ports of the controller's own connection are exempt.

use serde::Deserialize;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use testbed::{Error, LinkCounters, NodeId};

/// The only table that the agent modifies.
pub const TABLE: &str = "inet shakedown";

/// Chain priority that comes before connection tracking and other packet filters.
const PRIORITY: i32 = -310;

/// Ownership of the table in this network namespace. It also excludes agents with other base directories.
pub struct Lock(#[expect(dead_code, reason = "it is held, not used")] UnixListener);

/// Takes the lock, which is released when its holder exits. Fails if another process holds it.
pub fn hold() -> Result<Lock, Error> {
    let name = SocketAddr::from_abstract_name(LOCK_NAME);
    let held = name.and_then(|name| UnixListener::bind_addr(&name));
    held.map(Lock).map_err(|error| match error.kind() {
        ErrorKind::AddrInUse => Error::Failed(
            "another run, with a different base directory, has firewall rules on this host: stop it first"
                .into(),
        ),
        _ => Error::Failed(format!("cannot lock the firewall rules: {error}")),
    })
}

/// Name of an abstract socket. Like the table, it is unique within a network namespace.
const LOCK_NAME: &[u8] = b"shakedown-rules";

/// The direction of packets, as seen from this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    In,
    Out,
}

impl Direction {
    fn name(self) -> &'static str {
        match self {
            Direction::In => "in",
            Direction::Out => "out",
        }
    }
}

/// Returns a script that replaces the table with one that passes all packets. Peers are identified by index, since
/// their names may not be valid in nftables.
pub fn table(peers: &BTreeMap<NodeId, IpAddr>, exempt_ports: &[u16]) -> String {
    let mut text = format!("table {TABLE}\ndelete table {TABLE}\ntable {TABLE} {{\n");
    for direction in [Direction::In, Direction::Out] {
        for (family, kind) in [("4", "ipv4_addr"), ("6", "ipv6_addr")] {
            let _ = writeln!(
                text,
                "  set cut_{}{family} {{ type {kind}; }}",
                direction.name()
            );
        }
        for (number, _) in peers.iter().enumerate() {
            for what in ["cut", "passed"] {
                let _ = writeln!(text, "  counter {what}_{}_{number} {{ }}", direction.name());
            }
        }
    }
    for direction in [Direction::In, Direction::Out] {
        let (hook, side) = match direction {
            Direction::In => ("input", "saddr"),
            Direction::Out => ("output", "daddr"),
        };
        let name = direction.name();
        let _ = writeln!(
            text,
            "  chain way_{name} {{\n    type filter hook {hook} priority {PRIORITY}; policy accept;"
        );
        // The controller may also run on this host, so the ports are exempt in both directions.
        for port in exempt_ports {
            let _ = writeln!(
                text,
                "    tcp dport {port} return\n    tcp sport {port} return"
            );
        }
        for (number, address) in peers.values().enumerate() {
            let (protocol, family) = family(address);
            let _ = writeln!(
                text,
                "    {protocol} {side} {address} {protocol} {side} @cut_{name}{family} counter name cut_{name}_{number} drop\n    \
                 {protocol} {side} {address} counter name passed_{name}_{number}"
            );
        }
        text.push_str("  }\n");
    }
    text.push_str("}\n");
    text
}

/// Returns a script that deletes the table if it exists.
pub fn delete_table() -> String {
    format!("table {TABLE}\ndelete table {TABLE}\n")
}

pub fn cut(direction: Direction, address: &IpAddr) -> String {
    element("add", direction, address)
}

/// Returns a script that unblocks an address. It adds the element first, because deleting a missing element is an
/// error.
pub fn unblock(direction: Direction, address: &IpAddr) -> String {
    element("add", direction, address) + &element("delete", direction, address)
}

pub fn unblock_all() -> String {
    let mut text = String::new();
    for direction in [Direction::In, Direction::Out] {
        for family in ["4", "6"] {
            let _ = writeln!(text, "flush set {TABLE} cut_{}{family}", direction.name());
        }
    }
    text
}

fn element(verb: &str, direction: Direction, address: &IpAddr) -> String {
    let (_, family) = family(address);
    format!(
        "{verb} element {TABLE} cut_{}{family} {{ {address} }}\n",
        direction.name()
    )
}

/// Returns the keyword of an address family, and its version.
pub fn family(address: &IpAddr) -> (&'static str, &'static str) {
    match address {
        IpAddr::V4(_) => ("ip", "4"),
        IpAddr::V6(_) => ("ip6", "6"),
    }
}

/// Counts of passed and dropped packets by peer, for incoming and outgoing traffic.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PacketCounts {
    pub from: BTreeMap<NodeId, LinkCounters>,
    pub to: BTreeMap<NodeId, LinkCounters>,
}

/// Parses the output of `nft -j list counters table inet shakedown`.
pub fn parse_counters(
    json: &str,
    peers: &BTreeMap<NodeId, IpAddr>,
) -> Result<PacketCounts, serde_json::Error> {
    #[derive(Deserialize)]
    struct Listing {
        nftables: Vec<Item>,
    }
    #[derive(Deserialize)]
    struct Item {
        counter: Option<Counter>,
    }
    #[derive(Deserialize)]
    struct Counter {
        name: String,
        packets: u64,
    }
    let listing: Listing = serde_json::from_str(json)?;
    let packets: BTreeMap<String, u64> = listing
        .nftables
        .into_iter()
        .filter_map(|item| item.counter)
        .map(|counter| (counter.name, counter.packets))
        .collect();
    let counter_value = |what: &str, direction: Direction, number: usize| {
        let name = format!("{what}_{}_{number}", direction.name());
        packets.get(&name).copied().unwrap_or_default()
    };
    let counters_by_peer = |direction: Direction| {
        let peers = peers.keys().enumerate();
        peers
            .map(|(number, peer)| {
                let counters = LinkCounters {
                    passed: counter_value("passed", direction, number),
                    cut: counter_value("cut", direction, number),
                    ..LinkCounters::default()
                };
                (peer.clone(), counters)
            })
            .collect()
    };
    Ok(PacketCounts {
        from: counters_by_peer(Direction::In),
        to: counters_by_peer(Direction::Out),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peers() -> BTreeMap<NodeId, IpAddr> {
        BTreeMap::from([
            (NodeId::new("controller"), "10.0.0.254".parse().unwrap()),
            (NodeId::new("n2"), "fd00::2".parse().unwrap()),
        ])
    }

    #[test]
    fn the_table_is_replaced_and_exempts_the_controller_port() {
        let text = table(&peers(), &[22]);
        assert!(text.starts_with("table inet shakedown\ndelete table inet shakedown\n"));
        assert!(
            text.contains("    tcp sport 22 return\n    ip saddr 10.0.0.254 ip saddr @cut_in4")
        );
        assert!(text.contains("    tcp sport 22 return\n    ip daddr 10.0.0.254"));
        assert_eq!(text.matches("    tcp dport 22 return\n").count(), 2);
        assert!(text.contains("ip6 saddr fd00::2 ip6 saddr @cut_in6 counter name cut_in_1 drop"));
        assert_eq!(text.matches('{').count(), text.matches('}').count());
    }

    #[test]
    fn unblocking_an_open_link_is_not_an_error() {
        let address = "10.0.0.254".parse().unwrap();
        assert_eq!(
            unblock(Direction::In, &address),
            "add element inet shakedown cut_in4 { 10.0.0.254 }\n\
             delete element inet shakedown cut_in4 { 10.0.0.254 }\n"
        );
    }

    #[test]
    fn counters_are_matched_to_peers_by_index() {
        let json = r#"{"nftables": [{"metainfo": {"version": "1.0.6"}},
            {"counter": {"family": "inet", "name": "cut_in_1", "table": "shakedown", "handle": 3, "packets": 5, "bytes": 9}},
            {"counter": {"family": "inet", "name": "passed_out_0", "table": "shakedown", "handle": 4, "packets": 8, "bytes": 9}}]}"#;
        let counts = parse_counters(json, &peers()).unwrap();
        assert_eq!(counts.from[&NodeId::new("n2")].cut, 5);
        assert_eq!(counts.to[&NodeId::controller()].passed, 8);
        assert_eq!(counts.to[&NodeId::new("n2")], LinkCounters::default());
    }
}
