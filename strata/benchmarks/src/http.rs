//! A minimal HTTP/1.1 client with one request in flight per connection. It is used for both strata and etcd's JSON
//! gateway.

use super::client::{Connection, within};
use anyhow::Result;
use std::io::Write;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};

/// Timeout of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

impl Connection {
    /// Sends one request, and returns the status and body of the response.
    pub async fn exchange(
        &mut self,
        method: &str,
        path: &str,
        body: &str,
    ) -> Result<(u16, Vec<u8>)> {
        self.request.clear();
        write!(
            self.request,
            "{method} {path} HTTP/1.1\r\nhost: bench\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        )?;
        within(REQUEST_TIMEOUT, self.addr, self.round_trip()).await
    }

    async fn round_trip(&mut self) -> std::io::Result<(u16, Vec<u8>)> {
        self.stream.get_mut().write_all(&self.request).await?;
        let mut line = String::new();
        if self.stream.read_line(&mut line).await? == 0 {
            return Err(std::io::ErrorKind::UnexpectedEof.into());
        }
        let status = line.split(' ').nth(1).and_then(|code| code.parse().ok());
        let status = status.ok_or_else(|| invalid(&line))?;
        let (mut length, mut chunked) = (0, false);
        loop {
            line.clear();
            self.stream.read_line(&mut line).await?;
            if line.trim().is_empty() {
                break;
            }
            let lower = line.to_ascii_lowercase();
            if let Some(value) = lower.strip_prefix("content-length:") {
                length = value.trim().parse().map_err(|_| invalid(&line))?;
            }
            chunked |= lower.starts_with("transfer-encoding:") && lower.contains("chunked");
        }
        let mut body = Vec::new();
        if !chunked {
            self.read_more(&mut body, length).await?;
            return Ok((status, body));
        }
        loop {
            line.clear();
            self.stream.read_line(&mut line).await?;
            length = usize::from_str_radix(line.trim(), 16).map_err(|_| invalid(&line))?;
            self.read_more(&mut body, length).await?;
            self.stream.read_line(&mut line).await?;
            if length == 0 {
                return Ok((status, body));
            }
        }
    }

    async fn read_more(&mut self, body: &mut Vec<u8>, length: usize) -> std::io::Result<()> {
        let begin = body.len();
        body.resize(begin + length, 0);
        self.stream.read_exact(&mut body[begin..]).await?;
        Ok(())
    }
}

fn invalid(line: &str) -> std::io::Error {
    std::io::Error::new(
        std::io::ErrorKind::InvalidData,
        format!("not HTTP/1.1: {line:?}"),
    )
}
