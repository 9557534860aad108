//! Addresses in the network of a run: 10.88.0.0/24, where the host part is the endpoint's number.

use crate::endpoints::Endpoint;
use std::net::{IpAddr, Ipv4Addr};

const PREFIX: [u8; 3] = [10, 88, 0];
pub(super) const PREFIX_LENGTH: u8 = 24;

pub(super) fn ip(endpoint: Endpoint) -> IpAddr {
    let [a, b, c] = PREFIX;
    IpAddr::V4(Ipv4Addr::new(a, b, c, endpoint.octet()))
}

/// Returns a locally administered MAC address that contains the IP address.
pub(super) fn mac(endpoint: Endpoint) -> [u8; 6] {
    let [a, b, c] = PREFIX;
    [0x02, 0x00, a, b, c, endpoint.octet()]
}

/// Returns the host part of an address in this network.
pub(super) fn host(ip: [u8; 4]) -> Option<u8> {
    let [a, b, c, host] = ip;
    ([a, b, c] == PREFIX).then_some(host)
}
