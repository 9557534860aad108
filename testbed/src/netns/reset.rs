//! Builds the TCP reset with which a cut link aborts a connection (RFC 9293, section 3.5.2).

use super::packet::HEADER;

const ETHERNET_BYTES: usize = 14;
/// Length of an IPv4 header and of a TCP header without options.
const MIN_HEADER_BYTES: usize = 20;
const PROTOCOL_TCP: u8 = 6;
const RST: u8 = 0x04;
const ACK: u8 = 0x10;

/// Returns the frame that aborts the connection of an IPv4 `frame` at its sender, or `None` if the frame is not part of
/// an established TCP connection. Both frames begin with the packet socket's header.
pub(super) fn reply_to(frame: &[u8]) -> Option<Vec<u8>> {
    let (ethernet, packet) = frame.get(HEADER..)?.split_at_checked(ETHERNET_BYTES)?;
    let ip = packet.get(..MIN_HEADER_BYTES)?;
    let tcp = packet
        .get(usize::from(ip[0] & 0x0f) * 4..)?
        .get(..MIN_HEADER_BYTES)?;
    if ip[9] != PROTOCOL_TCP || tcp[13] & (ACK | RST) != ACK {
        return None;
    }
    let addresses = [&ip[16..20], &ip[12..16]].concat();

    // Version, total length, "don't fragment", time to live, protocol, and room for the checksum.
    let fields = [0x45, 0, 0, 40, 0, 0, 0x40, 0, 64, PROTOCOL_TCP, 0, 0];
    let mut reply_ip = [&fields[..], &addresses].concat();
    let sum = checksum(&reply_ip);
    reply_ip[10..12].copy_from_slice(&sum);

    // The ports are swapped. The sender accepts only the sequence number that it has just acknowledged.
    let fields = [0, 0, 0, 0, 0x50, RST, 0, 0, 0, 0, 0, 0];
    let mut reply_tcp = [&tcp[2..4], &tcp[..2], &tcp[8..12], &fields].concat();
    let pseudo_header = [
        &addresses[..],
        &[0, PROTOCOL_TCP, 0, MIN_HEADER_BYTES as u8],
    ]
    .concat();
    let sum = checksum(&[&pseudo_header[..], &reply_tcp].concat());
    reply_tcp[16..18].copy_from_slice(&sum);

    let reply_ethernet = [&ethernet[6..12], &ethernet[..6], &ethernet[12..]].concat();
    Some([&[0; HEADER][..], &reply_ethernet, &reply_ip, &reply_tcp].concat())
}

/// Computes the Internet checksum of an even number of bytes.
fn checksum(bytes: &[u8]) -> [u8; 2] {
    let words = bytes.chunks_exact(2);
    let sum = words.fold(0u16, |sum, word| {
        let (sum, carry) = sum.overflowing_add(u16::from_be_bytes([word[0], word[1]]));
        sum + u16::from(carry)
    });
    (!sum).to_be_bytes()
}
