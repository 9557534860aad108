//! The wire protocol between servers.
//!
//! ```text
//! hello    "STRATAP4" | id of the sender u64 | id of the receiver u64 | length u16 | address of the sender
//! frame    length u32 | crc32c u32 | message (postcard)
//! ```
//! A server with several shards sends "STRATAP5" and appends its [`Layout::fingerprint`] to the address as a u64. It
//! appends the shard number to each message as a u16, except for the first shard.
//!
//! A connection carries messages in one direction, from the server that dialled it. If the sender knows its cluster ID,
//! the first frame is a no-op message followed by the ID as a u64. Versions that predate cluster IDs ignore the bytes
//! after a message.
//!
//! The sender's [`SenderInfo`] in a shard is sent the same way, before the first message and whenever it changes:
//! `shard u16 | flags u8: 1 has a lineage, 2 has a cluster, 4 overloaded, 8 admits | lineage u64 | cluster u64`.
//!
//! Releases up to 0.3.0 would close the connection on a message about admission. Such a message therefore follows a
//! no-op message and the tag [`EXTENSION`], so that they ignore it.
//!
//! A hello from and to server 0 queries the cluster ID. The response is the ID as a u64, or nothing if there is none.

use crate::raft::Message;
use crate::replica::SenderInfo;
#[cfg(doc)]
use crate::shards::Layout;
use crate::types::{ClusterId, Lineage, ServerId, ShardId};
use bytes::{Buf, BufMut};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt};

const MAGIC: &[u8; 8] = b"STRATAP4";
const SHARDED_MAGIC: &[u8; 8] = b"STRATAP5";
/// Maximum frame length. A longer one is treated as corrupt.
const MAX_FRAME: usize = 64 << 20;
const SENDER_INFO_BYTES: usize = 19;
/// Longer than every trailer that earlier releases interpret, because they tell trailers apart by their length.
const EXTENSION: &[u8; 20] = b"STRATA-EXTENSION-001";

/// The first message on a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    pub from: ServerId,
    pub to: ServerId,
    /// The sender's peer address, if it knows it. The receiver may not know the sender yet.
    pub address: String,
    /// Fingerprint of the sender's shard layout, or 0 for a single shard.
    pub layout: u64,
}

pub fn hello(hello: &Hello) -> Vec<u8> {
    let magic = match hello.layout {
        0 => MAGIC,
        _ => SHARDED_MAGIC,
    };
    let mut bytes = magic.to_vec();
    bytes.put_u64_le(hello.from.0);
    bytes.put_u64_le(hello.to.0);
    // Anything too long for the length field is not a valid address, and is omitted.
    let address = hello.address.as_bytes();
    let length = u16::try_from(address.len()).unwrap_or(0);
    bytes.put_u16_le(length);
    bytes.extend_from_slice(&address[..length.into()]);
    if hello.layout > 0 {
        bytes.put_u64_le(hello.layout);
    }
    bytes
}

pub(crate) async fn read_hello(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Hello> {
    let mut magic = [0; 8];
    stream.read_exact(&mut magic).await?;
    if &magic != MAGIC && &magic != SHARDED_MAGIC {
        return Err(invalid_data("not a strata peer of this version"));
    }
    let (from, to) = (stream.read_u64_le().await?, stream.read_u64_le().await?);
    let mut address = vec![0; stream.read_u16_le().await?.into()];
    stream.read_exact(&mut address).await?;
    let address = String::from_utf8(address)
        .map_err(|_| invalid_data("the sender's address is not UTF-8"))?;
    let layout = match &magic {
        MAGIC => 0,
        _ => stream.read_u64_le().await?,
    };
    Ok(Hello {
        from: ServerId(from),
        to: ServerId(to),
        address,
        layout,
    })
}

fn invalid_data(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

/// The contents of a frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    Message(ShardId, Message),
    /// The sender belongs to this cluster.
    Cluster(ClusterId),
    /// Applies to the following messages of this shard.
    SenderInfo(ShardId, SenderInfo),
}

/// Appends a frame to `out`.
pub fn encode(shard: ShardId, message: &Message, out: &mut Vec<u8>) {
    if let Message::Admission(_) = message {
        let mut trailer = EXTENSION.to_vec();
        postcard::to_extend(message, &mut trailer).expect("messages are plain data");
        trailer.put_u16_le(shard.0);
        return encode_with(&Message::NOTHING, &trailer, out);
    }
    match shard.0 {
        0 => encode_with(message, &[], out),
        shard => encode_with(message, &shard.to_le_bytes(), out),
    }
}

/// Appends a frame with the sender's cluster ID.
pub(crate) fn encode_cluster(cluster: ClusterId, out: &mut Vec<u8>) {
    encode_with(&Message::NOTHING, &cluster.0.to_le_bytes(), out);
}

pub(crate) fn encode_sender_info(shard: ShardId, sender_info: SenderInfo, out: &mut Vec<u8>) {
    let SenderInfo {
        lineage,
        cluster,
        overloaded,
        admits,
    } = sender_info;
    let mut trailer = shard.0.to_le_bytes().to_vec();
    trailer.put_u8(
        u8::from(lineage.is_some())
            | u8::from(cluster.is_some()) << 1
            | u8::from(overloaded) << 2
            | u8::from(admits) << 3,
    );
    trailer.put_u64_le(lineage.unwrap_or_default().0);
    trailer.put_u64_le(cluster.map_or(0, |cluster| cluster.0));
    encode_with(&Message::NOTHING, &trailer, out);
}

fn decode_sender_info(mut trailer: &[u8]) -> Frame {
    let (shard, flags) = (ShardId(trailer.get_u16_le()), trailer.get_u8());
    let sender_info = SenderInfo {
        lineage: (flags & 1 != 0).then_some(Lineage(trailer.get_u64_le())),
        cluster: (flags & 2 != 0).then_some(ClusterId(trailer.get_u64_le())),
        overloaded: flags & 4 != 0,
        admits: flags & 8 != 0,
    };
    Frame::SenderInfo(shard, sender_info)
}

fn encode_with(message: &Message, trailer: &[u8], out: &mut Vec<u8>) {
    let start = out.len();
    out.extend_from_slice(&[0; 8]);
    postcard::to_extend(message, out).expect("messages are plain data");
    out.extend_from_slice(trailer);
    let payload = &out[start + 8..];
    let (len, crc) = (payload.len() as u32, crc32c::crc32c(payload));
    let mut head = &mut out[start..start + 8];
    head.put_u32_le(len);
    head.put_u32_le(crc);
}

pub async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Frame> {
    let (len, crc) = (
        stream.read_u32_le().await? as usize,
        stream.read_u32_le().await?,
    );
    if len > MAX_FRAME {
        return Err(invalid_data("the frame is too long"));
    }
    let mut payload = vec![0; len];
    stream.read_exact(&mut payload).await?;
    if crc32c::crc32c(&payload) != crc {
        return Err(invalid_data("frame checksum mismatch"));
    }
    let decode =
        |bytes| postcard::take_from_bytes(bytes).map_err(|error| invalid_data(&error.to_string()));
    let (mut message, mut trailer) = decode(&payload)?;
    if let Some(extension) = trailer.strip_prefix(EXTENSION) {
        (message, trailer) = decode(extension)?;
    }
    if let Ok(name) = trailer.try_into() {
        return Ok(Frame::Cluster(ClusterId(u64::from_le_bytes(name))));
    }
    if trailer.len() == SENDER_INFO_BYTES {
        return Ok(decode_sender_info(trailer));
    }
    let shard = trailer.try_into().map_or(0, u16::from_le_bytes);
    Ok(Frame::Message(ShardId(shard), message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Entry, EntryKind};

    #[tokio::test]
    async fn a_hello_survives_a_round_trip_and_another_protocol_is_refused() {
        let sent = Hello {
            from: ServerId(1),
            to: ServerId(2),
            address: "host:7000".into(),
            layout: 0,
        };
        let mut bytes = hello(&sent);
        assert_eq!(read_hello(&mut bytes.as_slice()).await.unwrap(), sent);
        let sharded = Hello { layout: 9, ..sent };
        let with_shards = hello(&sharded);
        assert_eq!(
            read_hello(&mut with_shards.as_slice()).await.unwrap(),
            sharded
        );
        bytes[7] = b'1';
        assert!(read_hello(&mut bytes.as_slice()).await.is_err());
    }

    #[tokio::test]
    async fn frames_survive_a_round_trip_and_a_flipped_bit_is_noticed() {
        let entry = Entry {
            term: 1,
            index: 2,
            kind: EntryKind::Command,
            data: std::sync::Arc::from(*b"data"),
        };
        let message = Message::Append {
            term: 3,
            prev_index: 1,
            prev_term: 1,
            entries: vec![entry],
            commit: 1,
        };
        let mut bytes = Vec::new();
        encode(ShardId(0), &message, &mut bytes);
        encode_cluster(ClusterId(9), &mut bytes);
        encode(ShardId(300), &Message::ReadIndex { id: 7 }, &mut bytes);
        let sender_info = SenderInfo {
            lineage: None,
            cluster: Some(ClusterId(9)),
            overloaded: true,
            admits: true,
        };
        encode_sender_info(ShardId(2), sender_info, &mut bytes);
        let mut stream = bytes.as_slice();
        let frames = [
            Frame::Message(ShardId(0), message),
            Frame::Cluster(ClusterId(9)),
            Frame::Message(ShardId(300), Message::ReadIndex { id: 7 }),
            Frame::SenderInfo(ShardId(2), sender_info),
        ];
        for frame in frames {
            assert_eq!(read(&mut stream).await.unwrap(), frame);
        }
        bytes[12] ^= 1;
        assert!(read(&mut bytes.as_slice()).await.is_err());
    }

    #[tokio::test]
    async fn earlier_releases_take_a_message_about_admission_for_a_no_op() {
        let request = Message::Admission(crate::raft::AdmissionMessage::Request { nonce: 5 });
        for shard in [ShardId(0), ShardId(3)] {
            let mut bytes = Vec::new();
            encode(shard, &request, &mut bytes);
            let frame = read(&mut bytes.as_slice()).await.unwrap();
            assert_eq!(frame, Frame::Message(shard, request.clone()));
            let (message, trailer) = postcard::take_from_bytes::<Message>(&bytes[8..]).unwrap();
            assert_eq!(message, Message::NOTHING);
            assert!(trailer.len() > SENDER_INFO_BYTES);
        }
    }

    #[test]
    fn versions_without_cluster_ids_decode_a_no_op_message() {
        let mut bytes = Vec::new();
        encode_cluster(ClusterId(9), &mut bytes);
        // Decode as earlier versions do, ignoring the bytes after the message.
        let message: Message = postcard::from_bytes(&bytes[8..]).unwrap();
        assert_eq!(message, Message::ReadIndexReply { id: 0, index: 0 });
    }
}
