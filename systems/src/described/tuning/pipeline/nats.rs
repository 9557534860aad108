//! Publishes to JetStream over the NATS client protocol. The stream acknowledges each message on a subject that ends with its number.

use super::{Incoming, Input, Response, invalid_response, read_bytes, read_line};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};

/// Returns a subject that no other connection subscribes to.
pub(super) fn new_inbox() -> String {
    format!("_INBOX.{:016x}", RandomState::new().hash_one(()))
}

pub(super) fn greeting(inbox: &str) -> Vec<u8> {
    let options = r#"{"verbose":false,"headers":true,"no_responders":true}"#;
    format!("CONNECT {options}\r\nSUB {inbox}.* 1\r\n").into_bytes()
}

pub(super) fn encode(number: u64, inbox: &str, subject: &str, value: &str, output: &mut Vec<u8>) {
    // Writing to a vector cannot fail.
    let _ = write!(
        output,
        "PUB {subject} {inbox}.{number} {}\r\n{value}\r\n",
        value.len()
    );
}

pub(super) async fn read(input: &mut Input, buffer: &mut Vec<u8>) -> io::Result<Incoming> {
    let line = read_line(input, buffer).await?;
    let mut words = line.split(' ');
    match words.next() {
        Some("MSG" | "HMSG") => {}
        Some("PING") => return Ok(Incoming::Ping(b"PONG\r\n")),
        Some("INFO" | "PONG" | "+OK") => return Ok(Incoming::Other),
        _ => return Err(invalid_response(line)),
    }
    let number = words
        .next()
        .and_then(|subject| subject.rsplit('.').next()?.parse().ok());
    let length = words
        .next_back()
        .and_then(|length| length.parse::<u32>().ok());
    let (number, length) = number.zip(length).ok_or_else(|| invalid_response(line))?;
    read_bytes(input, buffer, length as usize + "\r\n".len()).await?;
    // A refusal has the sequence number 0 beside its error. If no stream has the subject, there is only a header.
    let body = String::from_utf8_lossy(buffer);
    let response = if body.contains(r#""seq":"#) && !body.contains(r#""error":"#) {
        Response::Done
    } else {
        Response::Error(body.trim().to_owned())
    };
    Ok(Incoming::Response(number, response))
}
