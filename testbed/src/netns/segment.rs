//! Parses and builds the frames of TCP segments over IPv4 (RFC 9293, section 3.1). Every frame begins with the packet
//! socket's virtio header.

use super::packet::HEADER;

pub(super) const FIN: u8 = 0x01;
pub(super) const SYN: u8 = 0x02;
pub(super) const RST: u8 = 0x04;
pub(super) const PSH: u8 = 0x08;
pub(super) const ACK: u8 = 0x10;

/// Maximum payload of a built segment. Built frames use no offload, so they must fit the MTU of 1500 bytes.
pub(super) const MAX_PAYLOAD_BYTES: usize = 1500 - 2 * MIN_HEADER_BYTES;

const ETHERNET_BYTES: usize = 14;
/// Length of an IPv4 header and of a TCP header without options.
const MIN_HEADER_BYTES: usize = 20;
const ETHERTYPE_IPV4: [u8; 2] = [0x08, 0x00];
const PROTOCOL_TCP: u8 = 6;
/// The "more fragments" flag and the fragment offset.
const FRAGMENT_MASK: u16 = 0x3fff;

/// One end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Peer {
    pub mac: [u8; 6],
    pub ip: [u8; 4],
    pub port: u16,
}

/// One direction of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Flow {
    pub source: Peer,
    pub destination: Peer,
}

/// A TCP segment, without its options.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Segment<'a> {
    pub flow: Flow,
    pub seq: u32,
    pub ack: u32,
    pub flags: u8,
    /// The window field, which the peers scale by a factor that only the handshake reveals.
    pub window: u16,
    pub payload: &'a [u8],
}

impl Flow {
    pub fn reversed(self) -> Self {
        Self {
            source: self.destination,
            destination: self.source,
        }
    }
}

impl<'a> Segment<'a> {
    /// Returns an acknowledgement without payload that offers the largest possible window.
    pub fn acknowledgement(flow: Flow, seq: u32, ack: u32) -> Self {
        Self {
            flow,
            seq,
            ack,
            flags: ACK,
            window: u16::MAX,
            payload: &[],
        }
    }

    /// Returns a reset. Its destination accepts it only if `seq` is the next sequence number that it expects.
    pub fn reset(flow: Flow, seq: u32) -> Self {
        Self {
            flags: RST,
            window: 0,
            ..Self::acknowledgement(flow, seq, 0)
        }
    }

    /// Returns the segment in a frame, or `None` if there is none. Checksums are offloaded, so they are not verified.
    pub fn parse(frame: &'a [u8]) -> Option<Self> {
        let (ethernet, packet) = frame.get(HEADER..)?.split_at_checked(ETHERNET_BYTES)?;
        let ip = packet.get(..MIN_HEADER_BYTES)?;
        let is_fragment = u16::from_be_bytes(field(ip, 6)) & FRAGMENT_MASK != 0;
        if field(ethernet, 12) != ETHERTYPE_IPV4 || ip[9] != PROTOCOL_TCP || is_fragment {
            return None;
        }
        // The total length excludes padding, but is 0 in a GSO frame that is too long for the field.
        let packet = match usize::from(u16::from_be_bytes(field(ip, 2))) {
            0 => packet,
            total_length => packet.get(..total_length).unwrap_or(packet),
        };
        let segment = packet.get(usize::from(ip[0] & 0x0f) * 4..)?;
        let tcp = segment.get(..MIN_HEADER_BYTES)?;
        Some(Self {
            flow: Flow {
                source: Peer {
                    mac: field(ethernet, 6),
                    ip: field(ip, 12),
                    port: u16::from_be_bytes(field(tcp, 0)),
                },
                destination: Peer {
                    mac: field(ethernet, 0),
                    ip: field(ip, 16),
                    port: u16::from_be_bytes(field(tcp, 2)),
                },
            },
            seq: u32::from_be_bytes(field(tcp, 4)),
            ack: u32::from_be_bytes(field(tcp, 8)),
            flags: tcp[13],
            window: u16::from_be_bytes(field(tcp, 14)),
            payload: segment.get(usize::from(tcp[12] >> 4) * 4..)?,
        })
    }

    pub fn has(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// Returns whether this is the first segment of a new connection.
    pub fn opens_connection(&self) -> bool {
        self.has(SYN) && !self.has(ACK)
    }

    /// Returns the sequence number that follows the payload and the FIN, if any.
    pub fn end(&self) -> u32 {
        let length = self.payload.len() as u32 + u32::from(self.has(FIN));
        self.seq.wrapping_add(length)
    }

    /// Builds the frame of this segment.
    pub fn to_frame(self) -> Vec<u8> {
        let (source, destination) = (self.flow.source, self.flow.destination);
        let addresses = [source.ip, destination.ip].concat();
        let tcp_length = (MIN_HEADER_BYTES + self.payload.len()) as u16;

        let mut ip = [
            // Version and header length.
            &[0x45, 0][..],
            &(MIN_HEADER_BYTES as u16 + tcp_length).to_be_bytes(),
            // "Don't fragment", time to live, protocol, and room for the checksum.
            &[0, 0, 0x40, 0, 64, PROTOCOL_TCP, 0, 0],
            &addresses,
        ]
        .concat();
        let sum = checksum(&ip);
        ip[10..12].copy_from_slice(&sum);

        let mut tcp = [
            &source.port.to_be_bytes()[..],
            &destination.port.to_be_bytes(),
            &self.seq.to_be_bytes(),
            &self.ack.to_be_bytes(),
            // The header length, in words.
            &[0x50, self.flags],
            &self.window.to_be_bytes(),
            // Room for the checksum, and the urgent pointer.
            &[0; 4],
            self.payload,
        ]
        .concat();
        let pseudo_header = [
            &addresses[..],
            &[0, PROTOCOL_TCP],
            &tcp_length.to_be_bytes(),
        ]
        .concat();
        let sum = checksum(&[&pseudo_header[..], &tcp].concat());
        tcp[16..18].copy_from_slice(&sum);

        let ethernet = [&destination.mac[..], &source.mac, &ETHERTYPE_IPV4].concat();
        [&[0; HEADER][..], &ethernet, &ip, &tcp].concat()
    }
}

/// Returns how far sequence number `to` is ahead of `from`, or `None` if it is behind. Sequence numbers wrap around.
pub(super) fn distance(from: u32, to: u32) -> Option<usize> {
    usize::try_from(to.wrapping_sub(from).cast_signed()).ok()
}

/// Returns the later of two sequence numbers.
pub(super) fn later(first: u32, second: u32) -> u32 {
    distance(first, second).map_or(first, |_| second)
}

fn field<const N: usize>(header: &[u8], offset: usize) -> [u8; N] {
    std::array::from_fn(|index| header[offset + index])
}

/// Computes the Internet checksum (RFC 1071).
fn checksum(bytes: &[u8]) -> [u8; 2] {
    let (words, rest) = bytes.as_chunks();
    let mut sum = rest.first().map_or(0, |byte| u64::from(*byte) << 8);
    for word in words {
        sum += u64::from(u16::from_be_bytes(*word));
    }
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    (!(sum as u16)).to_be_bytes()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    const IP: usize = HEADER + ETHERNET_BYTES;

    /// Returns a flow from this port of n1 to a server on n2.
    pub fn flow(port: u16) -> Flow {
        let peer = |host, port| Peer {
            mac: [2, 0, 10, 88, 0, host],
            ip: [10, 88, 0, host],
            port,
        };
        Flow {
            source: peer(1, port),
            destination: peer(2, 7100),
        }
    }

    fn segment() -> Segment<'static> {
        Segment {
            payload: b"odd",
            ..Segment::acknowledgement(flow(1), 7, 9)
        }
    }

    #[test]
    fn a_built_frame_parses_to_the_same_segment() {
        assert_eq!(Segment::parse(&segment().to_frame()), Some(segment()));
    }

    #[test]
    fn the_payload_ends_at_the_total_length_or_else_with_the_frame() {
        let mut frame = segment().to_frame();
        frame.extend(b"pad");
        assert_eq!(Segment::parse(&frame).unwrap().payload, b"odd");
        frame[IP + 2..IP + 4].fill(0);
        assert_eq!(Segment::parse(&frame).unwrap().payload, b"oddpad");
    }

    #[test]
    fn udp_fragments_and_truncated_headers_are_not_segments() {
        let frame = segment().to_frame();
        for length in 0..IP + 2 * MIN_HEADER_BYTES {
            assert_eq!(Segment::parse(&frame[..length]), None);
        }
        for (offset, value) in [(IP + 9, 17), (IP + 6, 0x20)] {
            let mut frame = frame.clone();
            frame[offset] = value;
            assert_eq!(Segment::parse(&frame), None);
        }
    }

    #[test]
    fn the_checksum_folds_carries_and_pads_an_odd_byte() {
        assert_eq!(checksum(&[0xff, 0xff, 0x00, 0x02, 0x01]), [0xfe, 0xfd]);
    }
}
