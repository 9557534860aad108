//! Adds delay, loss and duplication to the outgoing traffic for individual peers, using `tc` with netem.
//!
//! Each affected interface gets a queueing discipline (qdisc) that is recognized by its handle. Peers with the same
//! link quality share one band, because newer kernels reject a duplicating netem next to any other netem. All other
//! traffic passes as it does by default. An interface that already has a custom qdisc is left alone.

use crate::tools;
use parking_lot::Mutex;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::IpAddr;
use testbed::{Error, LinkQuality, NodeId, Result};

/// Handle of the agent's qdisc.
const HANDLE: &str = "5d0:";
/// Maximum number of bands of a `prio` qdisc. The first band carries the unshaped traffic.
const MAX_BANDS: usize = 16;
/// Maximum number of packets queued on a link: enough for 1,000 per second at the longest delay.
const MAX_QUEUED_PACKETS: u32 = 10_000;
/// First priority of the peers' filters. They come after the filters for exempt ports.
const PEER_FILTERS: usize = 1_000;

/// The band and link quality of each shaped peer on one interface, by peer index.
#[derive(Default)]
struct Bands(BTreeMap<usize, (usize, LinkQuality)>);

pub struct Shaper {
    peers: BTreeMap<NodeId, IpAddr>,
    exempt_ports: Vec<u16>,
    /// The bands by interface name. The lock is held for the duration of a change.
    bands: Mutex<BTreeMap<String, Bands>>,
}

impl Shaper {
    pub fn new(peers: BTreeMap<NodeId, IpAddr>, exempt_ports: Vec<u16>) -> Self {
        Self {
            peers,
            exempt_ports,
            bands: Mutex::default(),
        }
    }

    /// Sets the quality of the outgoing link to `peer`.
    pub fn set(&self, peer: &NodeId, quality: LinkQuality) -> Result<()> {
        let number = self.peers.keys().position(|known| known == peer);
        let (number, address) = number
            .zip(self.peers.get(peer))
            .ok_or_else(|| Error::Failed(format!("there is no link to {peer}")))?;
        let interface = interface(address)?;
        let mut all = self.bands.lock();
        let bands = all.entry(interface.clone()).or_default();
        let root = root(&disciplines(&interface)?);
        if root != Root::Ours {
            // The qdisc has been removed since the last change.
            bands.0.clear();
        }
        if let Some(script) = bands.leave(&interface, number) {
            batch(&script)?;
        }
        if quality == LinkQuality::default() {
            return Ok(());
        }
        if let Root::Foreign(kind) = root {
            return Err(Error::Unsupported(format!(
                "the interface {interface} already has a queueing discipline ({kind}), which shakedown does not replace"
            )));
        }
        if root != Root::Ours {
            let prepared = batch(&self.discipline(&interface));
            if let Err(error) = prepared {
                let _ = tc(&["qdisc", "del", "dev", &interface, "root"]);
                return Err(error);
            }
        }
        batch(&bands.join(&interface, number, address, quality)?).inspect_err(|_| {
            // Roll back line by line, ignoring errors for the parts that were never created.
            for line in bands.leave(&interface, number).unwrap_or_default().lines() {
                let _ = batch(line);
            }
        })
    }

    /// Returns a script that installs the agent's qdisc on an interface.
    fn discipline(&self, interface: &str) -> String {
        let mut script = format!(
            "qdisc replace dev {interface} root handle {HANDLE} prio bands {MAX_BANDS} priomap{}\n",
            " 0".repeat(16)
        );
        let mut priority = 0;
        let mut filter = |protocol: &str, rest: String| {
            // All filters with one priority must have the same protocol.
            priority += 1;
            let _ = writeln!(
                script,
                "filter add dev {interface} parent {HANDLE} protocol {protocol} prio {priority} u32 {rest}"
            );
        };
        // The first filters send the controller's connection to the unshaped band. They match both source and
        // destination ports, because the controller may also run on this host.
        for port in &self.exempt_ports {
            for (protocol, field) in [("ip", "ip"), ("ipv6", "ip6")] {
                for end in ["sport", "dport"] {
                    let tcp = format!("match {field} protocol 6 0xff");
                    let port = format!("match {field} {end} {port} 0xffff");
                    filter(protocol, format!("{tcp} {port} flowid {HANDLE}1"));
                }
            }
        }
        script
    }
}

impl Bands {
    /// Returns a script that removes a peer from its band, if it has one. Removing the last peer also removes the
    /// netem.
    fn leave(&mut self, interface: &str, peer: usize) -> Option<String> {
        let (band, _) = self.0.remove(&peer)?;
        let mut script = format!(
            "filter del dev {interface} parent {HANDLE} prio {}\n",
            PEER_FILTERS + peer
        );
        if self.is_free(band) {
            script += &format!("qdisc del dev {interface} parent {HANDLE}{band:x}\n");
        }
        Some(script)
    }

    /// Returns a script that adds a peer to the band for `quality`. Adding the first peer also creates the netem.
    fn join(
        &mut self,
        interface: &str,
        peer: usize,
        address: &IpAddr,
        quality: LinkQuality,
    ) -> Result<String> {
        let shared = self
            .0
            .values()
            .find(|(_, other)| *other == quality)
            .map(|(band, _)| *band);
        let band = shared
            .or_else(|| (2..=MAX_BANDS).find(|band| self.is_free(*band)))
            .ok_or_else(|| {
                Error::Unsupported(format!(
                    "the links of one machine can have at most {} different qualities at a time",
                    MAX_BANDS - 1
                ))
            })?;
        self.0.insert(peer, (band, quality));
        let netem = match shared {
            Some(_) => String::new(),
            None => format!(
                "qdisc replace dev {interface} parent {HANDLE}{band:x} netem {}\n",
                netem_args(&quality).join(" ")
            ),
        };
        let (protocol, field, prefix_len) = match address {
            IpAddr::V4(_) => ("ip", "ip", 32),
            IpAddr::V6(_) => ("ipv6", "ip6", 128),
        };
        Ok(format!(
            "{netem}filter add dev {interface} parent {HANDLE} protocol {protocol} prio {} u32 \
             match {field} dst {address}/{prefix_len} flowid {HANDLE}{band:x}\n",
            PEER_FILTERS + peer
        ))
    }

    fn is_free(&self, band: usize) -> bool {
        self.0.values().all(|(used_band, _)| *used_band != band)
    }
}

/// Removes the agent's qdiscs from all interfaces. Idempotent.
pub fn heal() -> Result<()> {
    let all: Vec<Discipline> = match tc(&["-j", "qdisc", "show"]) {
        Ok(listed) => parse(&listed)?,
        // Without `tc`, the agent cannot have installed any.
        Err(Error::Unsupported(_)) => return Ok(()),
        Err(error) => return Err(error),
    };
    let own_qdiscs = all.iter().filter(|discipline| discipline.is_ours());
    // Try all interfaces even if one fails.
    let failed: Vec<String> = own_qdiscs
        .filter_map(|discipline| tc(&["qdisc", "del", "dev", &discipline.dev, "root"]).err())
        .map(|error| error.to_string())
        .collect();
    if failed.is_empty() {
        Ok(())
    } else {
        Err(Error::Failed(failed.join("; ")))
    }
}

/// Returns why this machine cannot shape links, or `None` if it can. The test uses a temporary network namespace.
pub fn why_unavailable() -> Option<String> {
    let attempt = [
        "-n", "tc", "qdisc", "add", "dev", "lo", "root", "netem", "delay", "1ms",
    ];
    match tools::run("unshare", &attempt, "") {
        Ok(_) => None,
        Err(error) => Some(format!(
            "tc with netem does not work ({error}): install iproute2, and modprobe sch_netem as root"
        )),
    }
}

fn tc(args: &[&str]) -> Result<String> {
    tools::run("tc", args, "")
}

/// Runs all lines of a script in one `tc` process.
fn batch(script: &str) -> Result<()> {
    tools::run("tc", &["-batch", "-"], script).map(drop)
}

/// Returns the netem arguments for a link quality.
fn netem_args(quality: &LinkQuality) -> Vec<String> {
    let mut netem_args = vec!["limit".to_owned(), MAX_QUEUED_PACKETS.to_string()];
    let us = |time: std::time::Duration| format!("{}us", time.as_micros());
    if !quality.delay.is_zero() || !quality.jitter.is_zero() {
        // netem draws uniformly from delay ± jitter, whereas `LinkQuality` only adds jitter to the delay.
        let half = quality.jitter / 2;
        netem_args.extend(["delay".into(), us(quality.delay + half)]);
        if !half.is_zero() {
            netem_args.push(us(half));
        }
    }
    for (name, probability) in [("loss", quality.loss), ("duplicate", quality.duplicate)] {
        if probability > 0.0 {
            netem_args.extend([name.to_owned(), format!("{}%", probability * 100.0)]);
        }
    }
    netem_args
}

#[derive(Debug, Deserialize)]
struct Discipline {
    kind: String,
    handle: String,
    /// Absent if the query named one device.
    #[serde(default)]
    dev: String,
    #[serde(default)]
    root: bool,
}

impl Discipline {
    fn is_ours(&self) -> bool {
        self.root && self.handle == HANDLE
    }
}

#[derive(Debug, PartialEq)]
enum Root {
    Ours,
    Default,
    Foreign(String),
}

/// Classifies the root qdisc. The kernel's default has no handle.
fn root(disciplines: &[Discipline]) -> Root {
    match disciplines.iter().find(|discipline| discipline.root) {
        None => Root::Default,
        Some(discipline) if discipline.is_ours() => Root::Ours,
        Some(discipline) if discipline.handle == "0:" => Root::Default,
        Some(discipline) => Root::Foreign(discipline.kind.clone()),
    }
}

fn disciplines(interface: &str) -> Result<Vec<Discipline>> {
    parse(&tc(&["-j", "qdisc", "show", "dev", interface])?)
}

fn parse(listed: &str) -> Result<Vec<Discipline>> {
    serde_json::from_str(listed)
        .map_err(|error| Error::Failed(format!("tc -j qdisc show: {error}")))
}

/// Returns the outgoing interface for packets to `address`.
fn interface(address: &IpAddr) -> Result<String> {
    #[derive(Deserialize)]
    struct Route {
        dev: String,
    }
    let listed = tools::run("ip", &["-j", "route", "get", &address.to_string()], "")?;
    let routes: Vec<Route> = serde_json::from_str(&listed)
        .map_err(|error| Error::Failed(format!("ip route get {address}: {error}")))?;
    let first = routes.into_iter().next();
    first
        .map(|route| route.dev)
        .ok_or_else(|| Error::Failed(format!("there is no route to {address}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn jitter_is_added_to_the_delay_and_never_shortens_it() {
        let quality = LinkQuality {
            loss: 0.015,
            duplicate: 0.0,
            delay: Duration::from_millis(10),
            jitter: Duration::from_millis(4),
        };
        assert_eq!(
            netem_args(&quality).join(" "),
            "limit 10000 delay 12000us 2000us loss 1.5%"
        );
        assert_eq!(netem_args(&LinkQuality::default()).join(" "), "limit 10000");
    }

    #[test]
    fn foreign_own_and_default_qdiscs_are_distinguished() {
        let classify = |text: &str| root(&parse(text).unwrap());
        let listed = |kind: &str, handle: &str| {
            format!(r#"[{{"kind":"{kind}","handle":"{handle}","root":true,"refcnt":2}}]"#)
        };
        assert_eq!(classify("[]"), Root::Default);
        assert_eq!(classify(&listed("noqueue", "0:")), Root::Default);
        assert_eq!(classify(&listed("prio", "5d0:")), Root::Ours);
        assert_eq!(classify(&listed("htb", "1:")), Root::Foreign("htb".into()));
    }

    #[test]
    fn peers_of_one_quality_share_a_netem_until_the_last_leaves() {
        let (mut bands, address) = (Bands::default(), "192.0.2.1".parse().unwrap());
        let duplicating = LinkQuality {
            duplicate: 0.25,
            ..LinkQuality::default()
        };
        let joined: String = (0..20)
            .map(|peer| bands.join("eth0", peer, &address, duplicating).unwrap())
            .collect();
        assert_eq!(joined.matches("netem").count(), 1, "{joined}");
        assert_eq!(joined.matches("flowid 5d0:2\n").count(), 20);
        let lossy = LinkQuality {
            loss: 0.5,
            ..duplicating
        };
        assert!(
            bands
                .join("eth0", 20, &address, lossy)
                .unwrap()
                .contains("parent 5d0:3 netem")
        );
        for peer in 0..20 {
            let leave_script = bands.leave("eth0", peer).unwrap();
            assert_eq!(
                leave_script.contains("qdisc del dev eth0 parent 5d0:2"),
                peer == 19
            );
        }
        assert_eq!(bands.leave("eth0", 0), None);
    }
}
