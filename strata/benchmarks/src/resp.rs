//! A Redis client that implements the part of RESP2 that the benchmarks need.

use super::client::{Connection, within};
use super::server::TIMEOUT;
use super::{unexpected, until};
use anyhow::Result;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};

/// Timeout of one request, which may be a SAVE of the whole state.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// Polling more often would slow down the measured server.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Debug, PartialEq, Eq)]
pub enum Reply {
    Text(String),
    Error(String),
    Integer(i64),
    /// A bulk string, or nil.
    Bulk(Option<Vec<u8>>),
}

impl Connection {
    /// Adds a command to the next [`Connection::flush`].
    pub fn queue(&mut self, args: &[&str]) {
        encode(&mut self.request, args);
    }

    /// Sends the queued commands, and reads the given number of replies.
    pub async fn flush(&mut self, count: usize) -> Result<Vec<Reply>> {
        let addr = self.addr;
        let exchange = async {
            self.stream.get_mut().write_all(&self.request).await?;
            self.request.clear();
            let mut replies = Vec::with_capacity(count);
            for _ in 0..count {
                replies.push(self.read().await?);
            }
            Ok::<_, std::io::Error>(replies)
        };
        within(REQUEST_TIMEOUT, addr, exchange).await
    }

    pub async fn command(&mut self, args: &[&str]) -> Result<Reply> {
        self.queue(args);
        let mut replies = self.flush(1).await?;
        Ok(replies.remove(0))
    }

    /// Runs a command that must succeed with a status reply such as `+OK`.
    pub async fn expect_ok(&mut self, args: &[&str]) -> Result<()> {
        match self.command(args).await? {
            Reply::Text(_) => Ok(()),
            other => Err(unexpected(args.join(" "), format!("{other:?}"))),
        }
    }

    /// Returns one field of INFO.
    pub async fn info(&mut self, field: &str) -> Result<String> {
        let reply = self.command(&["INFO", "everything"]).await?;
        let text = match &reply {
            Reply::Bulk(Some(text)) => String::from_utf8_lossy(text),
            other => format!("{other:?}").into(),
        };
        let mut fields = text.lines().filter_map(|line| line.split_once(':'));
        let value = fields.find(|(name, _)| *name == field);
        let excerpt = || text.chars().take(200).collect::<String>();
        let (_, value) =
            value.ok_or_else(|| unexpected(format!("INFO, field {field}"), excerpt()))?;
        Ok(value.trim().to_owned())
    }

    /// Starts a background command, waits until the INFO fields in `busy_fields` are 0, and checks that the field
    /// `status` is `ok`.
    pub async fn finish(
        &mut self,
        command: &str,
        busy_fields: &[&str],
        status: &str,
    ) -> Result<()> {
        self.expect_ok(&[command]).await?;
        let what = format!("{command} to finish");
        until(&what, TIMEOUT, POLL_INTERVAL, async || {
            for field in busy_fields {
                if self.info(field).await? != "0" {
                    return Ok(None);
                }
            }
            Ok(Some(()))
        })
        .await?;
        match self.info(status).await?.as_str() {
            "ok" => Ok(()),
            other => Err(unexpected(command, other)),
        }
    }

    async fn read(&mut self) -> std::io::Result<Reply> {
        let mut line = String::new();
        if self.stream.read_line(&mut line).await? == 0 {
            return Err(std::io::ErrorKind::UnexpectedEof.into());
        }
        let invalid = || {
            let text = format!("not RESP: {line:?}");
            std::io::Error::new(std::io::ErrorKind::InvalidData, text)
        };
        let rest = line.get(1..).ok_or_else(invalid)?.trim_end();
        match line.as_bytes()[0] {
            b'+' => Ok(Reply::Text(rest.to_owned())),
            b'-' => Ok(Reply::Error(rest.to_owned())),
            b':' => Ok(Reply::Integer(rest.parse().map_err(|_| invalid())?)),
            b'$' if rest == "-1" => Ok(Reply::Bulk(None)),
            b'$' => {
                let length: usize = rest.parse().map_err(|_| invalid())?;
                let mut bytes = vec![0; length + 2];
                self.stream.read_exact(&mut bytes).await?;
                bytes.truncate(length);
                Ok(Reply::Bulk(Some(bytes)))
            }
            _ => Err(invalid()),
        }
    }
}

fn encode(buffer: &mut Vec<u8>, args: &[&str]) {
    buffer.extend_from_slice(format!("*{}\r\n", args.len()).as_bytes());
    for word in args {
        buffer.extend_from_slice(format!("${}\r\n{word}\r\n", word.len()).as_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_an_array_of_bulk_strings() {
        let mut buffer = Vec::new();
        encode(&mut buffer, &["SET", "a", ""]);
        assert_eq!(buffer, b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$0\r\n\r\n");
    }

    #[tokio::test]
    async fn every_reply_type_is_parsed_and_garbage_is_rejected() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let server = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream
                .write_all(b"+OK\r\n-LOADING x\r\n:7\r\n$2\r\nab\r\n$-1\r\n!\r\n")
                .await
                .unwrap();
        });
        let mut connection = Connection::open(addr).await.unwrap();
        let replies = connection.flush(5).await.unwrap();
        let expected = [
            Reply::Text("OK".into()),
            Reply::Error("LOADING x".into()),
            Reply::Integer(7),
            Reply::Bulk(Some(b"ab".to_vec())),
            Reply::Bulk(None),
        ];
        assert_eq!(replies, expected);
        assert!(connection.flush(1).await.is_err());
        server.await.unwrap();
    }
}
