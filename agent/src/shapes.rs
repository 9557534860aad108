//! Links slowed and made lossy by `tc` with netem, for what goes out to single peers.
//!
//! Each interface that is needed gets a queueing discipline of ours, known by its handle, with one band for all peers of
//! one quality: newer kernels refuse a netem that duplicates beside any other. All else passes as by the kernel's default.
//! An interface that has a discipline of somebody else's is left alone.

use crate::tools;
use parking_lot::Mutex;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::IpAddr;
use testbed::{Error, LinkQuality, NodeId, Result};

/// Of the discipline that is ours.
const HANDLE: &str = "5d0:";
/// A priority discipline has so many bands at the most; the first is for everything else.
const BANDS: usize = 16;
/// Packets that may wait in a link: at 1,000 a second for as long as a link may be slow.
const QUEUE: u32 = 10_000;
/// The filters of peers have priorities from here on, behind those of spared ports.
const PEER_FILTERS: usize = 1_000;

/// The peers whose links are shaped on one interface, by their numbers, each with its band and quality.
#[derive(Default)]
struct Bands(BTreeMap<usize, (usize, LinkQuality)>);

pub struct Shapes {
    peers: BTreeMap<NodeId, IpAddr>,
    spared: Vec<u16>,
    /// By interface. Held throughout a change.
    bands: Mutex<BTreeMap<String, Bands>>,
}

impl Shapes {
    pub fn new(peers: BTreeMap<NodeId, IpAddr>, spared: Vec<u16>) -> Self {
        Self {
            peers,
            spared,
            bands: Mutex::default(),
        }
    }

    /// How well what goes out to this peer travels from now on.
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
            // It was healed meanwhile.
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
                "the interface {interface} has a queueing discipline of its own ({kind}), which is left alone"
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
            // What is not there needs no removal.
            for line in bands.leave(&interface, number).unwrap_or_default().lines() {
                let _ = batch(line);
            }
        })
    }

    /// What puts our discipline on an interface.
    fn discipline(&self, interface: &str) -> String {
        let mut script = format!(
            "qdisc replace dev {interface} root handle {HANDLE} prio bands {BANDS} priomap{}\n",
            " 0".repeat(16)
        );
        let mut priority = 0;
        let mut filter = |protocol: &str, rest: String| {
            // Filters of one priority are of one protocol.
            priority += 1;
            let _ = writeln!(
                script,
                "filter add dev {interface} parent {HANDLE} protocol {protocol} prio {priority} u32 {rest}"
            );
        };
        // The controller's own connection goes first, into the band of everything else: as a host's own, and as the
        // controller's, which may run here as well.
        for port in &self.spared {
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
    /// What takes a peer out of its band, if it is in one. The last one takes the netem along.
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

    /// What puts a peer into the band of a quality. The first one brings the netem.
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
            .or_else(|| (2..=BANDS).find(|band| self.is_free(*band)))
            .ok_or_else(|| {
                Error::Unsupported(format!(
                    "the links of one machine can have {} qualities at a time",
                    BANDS - 1
                ))
            })?;
        self.0.insert(peer, (band, quality));
        let netem = match shared {
            Some(_) => String::new(),
            None => format!(
                "qdisc replace dev {interface} parent {HANDLE}{band:x} netem {}\n",
                words(&quality).join(" ")
            ),
        };
        let (protocol, field, whole) = match address {
            IpAddr::V4(_) => ("ip", "ip", 32),
            IpAddr::V6(_) => ("ipv6", "ip6", 128),
        };
        Ok(format!(
            "{netem}filter add dev {interface} parent {HANDLE} protocol {protocol} prio {} u32 \
             match {field} dst {address}/{whole} flowid {HANDLE}{band:x}\n",
            PEER_FILTERS + peer
        ))
    }

    fn is_free(&self, band: usize) -> bool {
        self.0.values().all(|(taken, _)| *taken != band)
    }
}

/// Takes our disciplines off all interfaces. Idempotent.
pub fn heal() -> Result<()> {
    let all: Vec<Discipline> = match tc(&["-j", "qdisc", "show"]) {
        Ok(listed) => parse(&listed)?,
        // Where there is no tc, none of ours can be.
        Err(Error::Unsupported(_)) => return Ok(()),
        Err(error) => return Err(error),
    };
    let ours = all.iter().filter(|discipline| discipline.is_ours());
    // One that stays is no reason to leave the others.
    let failed: Vec<String> = ours
        .filter_map(|discipline| tc(&["qdisc", "del", "dev", &discipline.dev, "root"]).err())
        .map(|error| error.to_string())
        .collect();
    match failed.is_empty() {
        true => Ok(()),
        false => Err(Error::Failed(failed.join("; "))),
    }
}

/// Why links can't be shaped on this machine; nothing if they can. Tried in a network that vanishes.
pub fn obstacle() -> Option<String> {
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

/// One process for all lines.
fn batch(script: &str) -> Result<()> {
    tools::run("tc", &["-batch", "-"], script).map(drop)
}

/// What netem is told.
fn words(quality: &LinkQuality) -> Vec<String> {
    let mut words = vec!["limit".to_owned(), QUEUE.to_string()];
    let us = |time: std::time::Duration| format!("{}us", time.as_micros());
    if !quality.delay.is_zero() || !quality.jitter.is_zero() {
        // netem draws evenly from the delay less the jitter to the delay more it; ours is added to the delay.
        let half = quality.jitter / 2;
        words.extend(["delay".into(), us(quality.delay + half)]);
        if !half.is_zero() {
            words.push(us(half));
        }
    }
    for (name, share) in [("loss", quality.loss), ("duplicate", quality.duplicate)] {
        if share > 0.0 {
            words.extend([name.to_owned(), format!("{}%", share * 100.0)]);
        }
    }
    words
}

#[derive(Debug, Deserialize)]
struct Discipline {
    kind: String,
    handle: String,
    /// Not said where one device was asked for.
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

/// One that the kernel put there by itself has no handle.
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

/// The interface by which packets to this address leave.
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
            words(&quality).join(" "),
            "limit 10000 delay 12000us 2000us loss 1.5%"
        );
        assert_eq!(words(&LinkQuality::default()).join(" "), "limit 10000");
    }

    #[test]
    fn a_discipline_of_somebody_else_is_told_from_ours_and_the_kernel_s() {
        let of = |text: &str| root(&parse(text).unwrap());
        let listed = |kind: &str, handle: &str| {
            format!(r#"[{{"kind":"{kind}","handle":"{handle}","root":true,"refcnt":2}}]"#)
        };
        assert_eq!(of("[]"), Root::Default);
        assert_eq!(of(&listed("noqueue", "0:")), Root::Default);
        assert_eq!(of(&listed("prio", "5d0:")), Root::Ours);
        assert_eq!(of(&listed("htb", "1:")), Root::Foreign("htb".into()));
    }

    #[test]
    fn peers_of_one_quality_share_a_netem_until_the_last_leaves() {
        let (mut bands, address) = (Bands::default(), "192.0.2.1".parse().unwrap());
        let twice = LinkQuality {
            duplicate: 0.25,
            ..LinkQuality::default()
        };
        let joined: String = (0..20)
            .map(|peer| bands.join("eth0", peer, &address, twice).unwrap())
            .collect();
        assert_eq!(joined.matches("netem").count(), 1, "{joined}");
        assert_eq!(joined.matches("flowid 5d0:2\n").count(), 20);
        let lossy = LinkQuality { loss: 0.5, ..twice };
        assert!(
            bands
                .join("eth0", 20, &address, lossy)
                .unwrap()
                .contains("parent 5d0:3 netem")
        );
        for peer in 0..20 {
            let left = bands.leave("eth0", peer).unwrap();
            assert_eq!(left.contains("qdisc del dev eth0 parent 5d0:2"), peer == 19);
        }
        assert_eq!(bands.leave("eth0", 0), None);
    }
}
