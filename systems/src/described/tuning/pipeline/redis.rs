//! The responses to pipelined Redis commands, which arrive in the order of the commands.

use super::{Input, Response, invalid_response, read_line};
use std::io;

/// Reads the response to a command that returns a status or an integer.
pub(super) async fn read(input: &mut Input, buffer: &mut Vec<u8>) -> io::Result<Response> {
    let line = read_line(input, buffer).await?;
    match line.split_at_checked(1) {
        Some(("+" | ":", _)) => Ok(Response::Done),
        Some(("-", error)) => Ok(Response::Error(error.to_owned())),
        _ => Err(invalid_response(format!(
            "expected a status or an integer: {line}"
        ))),
    }
}
