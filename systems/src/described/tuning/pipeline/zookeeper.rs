//! The requests `setData` and `create` of ZooKeeper's client protocol. A message is a length, and then the fields of `zookeeper.jute`.

use super::{Incoming, Input, Response, invalid_response, read_bytes};
use std::io;
use tokio::io::AsyncReadExt;

const SESSION_TIMEOUT_MS: i32 = 30_000;
/// Operation codes.
const CREATE: i32 = 1;
const SET_DATA: i32 = 5;
/// Error codes.
const NO_NODE: i32 = -101;
const NODE_EXISTS: i32 = -110;
const ANY_VERSION: i32 = -1;
const ALL_PERMISSIONS: i32 = 31;
const PERSISTENT: i32 = 0;

fn push_int(output: &mut Vec<u8>, number: i32) {
    output.extend_from_slice(&number.to_be_bytes());
}

fn push_bytes(output: &mut Vec<u8>, bytes: &[u8]) {
    push_int(output, bytes.len() as i32);
    output.extend_from_slice(bytes);
}

/// Appends a message with the fields that `fields` appends.
fn push_message(output: &mut Vec<u8>, fields: impl FnOnce(&mut Vec<u8>)) {
    let start = output.len();
    push_int(output, 0);
    fields(output);
    let length = (output.len() - start - size_of::<i32>()) as i32;
    output[start..][..size_of::<i32>()].copy_from_slice(&length.to_be_bytes());
}

/// Returns the request for a new session.
pub(super) fn greeting() -> Vec<u8> {
    let (protocol_version, last_zxid, session, password) = (0, 0i64, 0i64, [0; 16]);
    let mut output = Vec::new();
    push_message(&mut output, |output| {
        push_int(output, protocol_version);
        output.extend_from_slice(&last_zxid.to_be_bytes());
        push_int(output, SESSION_TIMEOUT_MS);
        output.extend_from_slice(&session.to_be_bytes());
        push_bytes(output, &password);
    });
    output
}

pub(super) fn encode(
    number: u64,
    path: &str,
    value: &str,
    is_creation: bool,
    output: &mut Vec<u8>,
) {
    push_message(output, |output| {
        push_int(output, number as i32);
        push_int(output, if is_creation { CREATE } else { SET_DATA });
        push_bytes(output, path.as_bytes());
        push_bytes(output, value.as_bytes());
        if is_creation {
            let acl_entries = 1;
            push_int(output, acl_entries);
            push_int(output, ALL_PERMISSIONS);
            push_bytes(output, b"world");
            push_bytes(output, b"anyone");
            push_int(output, PERSISTENT);
        } else {
            push_int(output, ANY_VERSION);
        }
    });
}

/// Reads a message. The first one confirms the session. Any other begins with the request's number, a zxid and an error code.
pub(super) async fn read(
    input: &mut Input,
    buffer: &mut Vec<u8>,
    is_first: bool,
) -> io::Result<Incoming> {
    let length = input.read_u32().await?;
    read_bytes(input, buffer, length as usize).await?;
    if is_first {
        return Ok(Incoming::Other);
    }
    let int_at = |offset: usize| Some(i32::from_be_bytes(*buffer.get(offset..)?.first_chunk()?));
    let (number, error) = int_at(0)
        .zip(int_at(12))
        .ok_or_else(|| invalid_response("it has no header"))?;
    let response = match error {
        0 => Response::Done,
        NO_NODE | NODE_EXISTS => Response::WrongForm,
        error => Response::Error(format!("ZooKeeper's error {error}")),
    };
    Ok(Incoming::Response(number as u64, response))
}
