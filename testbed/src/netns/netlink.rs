//! The five requests of rtnetlink(7) that set up the network. A library for the whole protocol would take a thirtieth of
//! the first build.
//!
//! A request is a header, a struct that depends on its type, and attributes. All numbers are in native byte order.

use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket,
};
use std::net::IpAddr;
use std::os::fd::{AsRawFd, BorrowedFd};

/// The size of `struct nlmsghdr`.
const HEADER_BYTES: usize = 16;
/// From `linux/veth.h`.
const VETH_INFO_PEER: u16 = 1;
const CREATE: i32 = libc::NLM_F_CREATE | libc::NLM_F_EXCL;

/// The second end of a veth pair.
pub(crate) struct Peer<'a> {
    pub name: &'a str,
    pub mac: [u8; 6],
    /// Its network namespace, if that is not the caller's.
    pub namespace: Option<BorrowedFd<'a>>,
}

pub(crate) struct Request(Vec<u8>);

impl Request {
    /// Creates a veth pair whose first end is up and promiscuous.
    pub fn add_veth(name: &str, peer: &Peer) -> Self {
        let mut peer_link = link(peer.name, 0);
        peer_link.extend(attribute(libc::IFLA_ADDRESS, &peer.mac));
        if let Some(namespace) = peer.namespace {
            let descriptor = namespace.as_raw_fd().to_ne_bytes();
            peer_link.extend(attribute(libc::IFLA_NET_NS_FD, &descriptor));
        }
        let info = [
            attribute(libc::IFLA_INFO_KIND, b"veth\0"),
            attribute(libc::IFLA_INFO_DATA, &attribute(VETH_INFO_PEER, &peer_link)),
        ];
        let mut body = link(name, libc::IFF_UP | libc::IFF_PROMISC);
        body.extend(attribute(libc::IFLA_LINKINFO, &info.concat()));
        Self::new(libc::RTM_NEWLINK, CREATE, &body)
    }

    /// Removes an interface. It fails with `ENODEV` if there is none.
    pub fn remove_link(name: &str) -> Self {
        Self::new(libc::RTM_DELLINK, 0, &link(name, 0))
    }

    pub fn bring_up(name: &str) -> Self {
        Self::new(libc::RTM_SETLINK, 0, &link(name, libc::IFF_UP))
    }

    pub fn add_address(interface: u32, ip: IpAddr, prefix_length: u8) -> Self {
        let (family, octets) = encode(ip);
        // struct ifaddrmsg
        let mut body = vec![family, prefix_length, 0, libc::RT_SCOPE_UNIVERSE];
        body.extend(interface.to_ne_bytes());
        body.extend(attribute(libc::IFA_LOCAL, &octets));
        if let IpAddr::V4(ip) = ip {
            let broadcast = ip.to_bits() | u32::MAX.unbounded_shr(prefix_length.into());
            body.extend(attribute(libc::IFA_BROADCAST, &broadcast.to_be_bytes()));
        }
        Self::new(libc::RTM_NEWADDR, CREATE, &body)
    }

    /// Sets the MAC address of `ip` permanently. It replaces the entry that an earlier attempt to reach `ip` has left.
    pub fn set_neighbour(interface: u32, ip: IpAddr, mac: [u8; 6]) -> Self {
        let (family, octets) = encode(ip);
        // struct ndmsg
        let mut body = vec![family, 0, 0, 0];
        body.extend(interface.to_ne_bytes());
        body.extend(libc::NUD_PERMANENT.to_ne_bytes());
        body.extend([0, 0]);
        body.extend(attribute(libc::NDA_DST, &octets));
        body.extend(attribute(libc::NDA_LLADDR, &mac));
        let flags = libc::NLM_F_CREATE | libc::NLM_F_REPLACE;
        Self::new(libc::RTM_NEWNEIGH, flags, &body)
    }

    fn new(kind: u16, flags: i32, body: &[u8]) -> Self {
        let flags = flags | libc::NLM_F_REQUEST | libc::NLM_F_ACK;
        let mut bytes = ((HEADER_BYTES + body.len()) as u32).to_ne_bytes().to_vec();
        bytes.extend(kind.to_ne_bytes());
        bytes.extend((flags as u16).to_ne_bytes());
        bytes.resize(HEADER_BYTES, 0);
        bytes.extend(body);
        Self(bytes)
    }

    /// Performs the request in the network namespace of the calling thread. It does not allocate, so it may follow a fork.
    pub fn send(&self) -> nix::Result<()> {
        let kernel = socket(
            AddressFamily::Netlink,
            SockType::Raw,
            SockFlag::SOCK_CLOEXEC,
            SockProtocol::NetlinkRoute,
        )?;
        send(kernel.as_raw_fd(), &self.0, MsgFlags::empty())?;
        let mut response = [0; 4096];
        let length = recv(kernel.as_raw_fd(), &mut response, MsgFlags::empty())?;
        // The header is followed by a negative error code, or zero.
        let code = (response.get(HEADER_BYTES..length)).and_then(|body| body.first_chunk());
        match code.copied().map(i32::from_ne_bytes) {
            Some(0) => Ok(()),
            Some(code) => Err(Errno::from_raw(-code)),
            None => Err(Errno::EBADMSG),
        }
    }
}

/// Returns a `struct ifinfomsg` that sets `flags`, followed by the name of the interface.
fn link(name: &str, flags: i32) -> Vec<u8> {
    let mut bytes = vec![0; 8];
    // The values of the flags, and the mask of those to change.
    bytes.extend(flags.to_ne_bytes().repeat(2));
    bytes.extend(attribute(libc::IFLA_IFNAME, format!("{name}\0").as_bytes()));
    bytes
}

/// Returns a `struct rtattr` with its value and padding.
fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let length = 4 + value.len();
    let mut bytes = [&(length as u16).to_ne_bytes(), &kind.to_ne_bytes(), value].concat();
    bytes.resize(length.next_multiple_of(4), 0);
    bytes
}

/// Returns the address family and the bytes of an address.
fn encode(ip: IpAddr) -> (u8, Vec<u8>) {
    match ip {
        IpAddr::V4(ip) => (libc::AF_INET as u8, ip.octets().to_vec()),
        IpAddr::V6(ip) => (libc::AF_INET6 as u8, ip.octets().to_vec()),
    }
}
