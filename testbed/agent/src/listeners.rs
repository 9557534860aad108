//! Finds the listening sockets of this host, and those that the agent's descendants hold, in `/proc`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, ErrorKind};
use std::net::{IpAddr, SocketAddr};

/// The states in `/proc/net` of a listening TCP socket and of an unconnected UDP socket.
const TCP_LISTEN: &str = "0A";
const UDP_UNCONNECTED: &str = "07";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    Tcp,
    Udp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Listener {
    pub protocol: Protocol,
    pub address: SocketAddr,
    /// Identifies the socket among the open files of a process.
    pub inode: u64,
}

/// Returns the sockets that other machines could reach.
pub fn list() -> io::Result<Vec<Listener>> {
    use Protocol::{Tcp, Udp};
    let mut listeners = Vec::new();
    for (protocol, table) in [(Tcp, "tcp"), (Tcp, "tcp6"), (Udp, "udp"), (Udp, "udp6")] {
        let file = match File::open(format!("/proc/net/{table}")) {
            // The kernel has no IPv6.
            Err(error) if error.kind() == ErrorKind::NotFound && table.ends_with('6') => continue,
            file => file?,
        };
        for line in BufReader::new(file).lines().skip(1) {
            match parse(protocol, &line?) {
                Some(listener) => listeners.push(listener),
                // The kernel lists the listening sockets first, and a loaded server has very many others.
                None if protocol == Tcp => break,
                None => {}
            }
        }
    }
    listeners.retain(|listener| !listener.address.ip().is_loopback());
    Ok(listeners)
}

/// Parses a line of a table in `/proc/net`, if it describes a listening socket.
fn parse(protocol: Protocol, line: &str) -> Option<Listener> {
    let fields = Vec::from_iter(line.split_whitespace());
    let listening = match protocol {
        Protocol::Tcp => TCP_LISTEN,
        Protocol::Udp => UDP_UNCONNECTED,
    };
    if *fields.get(3)? != listening {
        return None;
    }
    let (address, port) = fields[1].split_once(':')?;
    // The address is printed as 32-bit words in the machine's byte order.
    let mut bytes = Vec::new();
    for start in (0..address.len()).step_by(8) {
        let word = u32::from_str_radix(address.get(start..start + 8)?, 16).ok()?;
        bytes.extend(word.to_ne_bytes());
    }
    let address = match <[u8; 4]>::try_from(bytes) {
        Ok(v4) => IpAddr::from(v4),
        Err(bytes) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    Some(Listener {
        protocol,
        address: SocketAddr::new(address.to_canonical(), u16::from_str_radix(port, 16).ok()?),
        inode: fields.get(9)?.parse().ok()?,
    })
}

/// Returns the inodes of the sockets that this process and its descendants have open.
pub fn held_by_descendants() -> io::Result<BTreeSet<u64>> {
    let mut children: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
    for entry in fs::read_dir("/proc")? {
        if let Ok(pid) = entry?.file_name().to_string_lossy().parse()
            && let Some(parent) = unless_gone(fs::read(format!("/proc/{pid}/stat")))?
            && let Some(parent) = parent_pid(&String::from_utf8_lossy(&parent))
        {
            children.entry(parent).or_default().push(pid);
        }
    }
    let (mut inodes, mut pending) = (BTreeSet::new(), vec![std::process::id()]);
    while let Some(pid) = pending.pop() {
        pending.extend(children.remove(&pid).unwrap_or_default());
        let files = unless_gone(fs::read_dir(format!("/proc/{pid}/fd")))?;
        for file in files.into_iter().flatten().flatten() {
            let target = fs::read_link(file.path()).unwrap_or_default();
            let inode = target
                .to_str()
                .and_then(|name| name.strip_prefix("socket:["));
            inodes.extend(inode.and_then(|inode| inode.trim_end_matches(']').parse::<u64>().ok()));
        }
    }
    Ok(inodes)
}

/// Returns field 4 of `/proc/PID/stat`. The program's name before it may contain spaces and parentheses.
fn parent_pid(stat: &str) -> Option<u32> {
    let (_, fields) = stat.rsplit_once(')')?;
    fields.split_whitespace().nth(1)?.parse().ok()
}

/// Returns `None` if the process has exited. Any other error must not make its sockets look like another program's.
fn unless_gone<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error)
            if matches!(
                error.raw_os_error(),
                Some(nix::libc::ENOENT | nix::libc::ESRCH)
            ) =>
        {
            Ok(None)
        }
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_endian = "little")]
    fn only_listening_sockets_are_parsed_in_both_address_families() {
        let address = |local: &str, state: &str| {
            let line = format!("0: {local} 0:0000 {state} 0:0 00:0 0 0 0 4711 1");
            let listener = parse(Protocol::Tcp, &line)?;
            assert_eq!(listener.inode, 4711);
            Some(listener.address.to_string())
        };
        assert_eq!(address("0B004D0A:1F90", "0A").unwrap(), "10.77.0.11:8080");
        assert_eq!(address("0B004D0A:1F90", "01"), None);
        let v6 = "000000FD000000000000000002000000:0016";
        assert_eq!(address(v6, "0A").unwrap(), "[fd00::2]:22");
        let mapped = "0000000000000000FFFF00000B004D0A:0016";
        assert_eq!(address(mapped, "0A").unwrap(), "10.77.0.11:22");
    }
}
