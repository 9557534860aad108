//! Serves files in chunks, so that a history of any size needs only a small buffer.

use super::store::Name;
use axum::body::{Body, Bytes};
use axum::http::header::{self};
use axum::response::{IntoResponse, Response};
use futures::stream;
use results::web::REPORT_POLICY;
use std::fs::File;
use std::io::Read as _;

const CHUNK_BYTES: usize = 64 * 1_024;
/// Content security policy for files that are displayed as text or as an image.
const FILE_POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; sandbox; frame-ancestors 'self'";

/// Returns a response with the first `length` bytes, which is the size that the file had when it was opened.
pub fn file_response(name: &Name, file: File, length: u64) -> Response {
    response(name, Body::from_stream(chunks(file, length)), length)
}

/// Returns a response with a file from which secrets have been removed.
pub fn redacted_response(name: &Name, bytes: Vec<u8>) -> Response {
    let length = bytes.len() as u64;
    response(name, bytes.into(), length)
}

fn response(name: &Name, body: Body, length: u64) -> Response {
    let name = name.to_string();
    let extension = name.rsplit('.').next().unwrap_or_default();
    let kind = match extension {
        "html" => "text/html; charset=utf-8",
        "svg" => "image/svg+xml",
        "json" => "application/json",
        "zst" => "application/zstd",
        // Any other markup is displayed as plain text.
        _ => "text/plain; charset=utf-8",
    };
    let policy = match extension {
        "html" => REPORT_POLICY,
        _ => FILE_POLICY,
    };
    let headers = [
        (header::CONTENT_TYPE, kind),
        (header::CONTENT_SECURITY_POLICY, policy),
        (header::CONTENT_LENGTH, &length.to_string()),
    ];
    let download = name
        .starts_with("history.")
        .then_some([(header::CONTENT_DISPOSITION, "attachment")]);
    (headers, download, body).into_response()
}

fn chunks(file: File, length: u64) -> impl stream::Stream<Item = std::io::Result<Bytes>> {
    stream::try_unfold((file, length), |(mut file, remaining)| async move {
        if remaining == 0 {
            return Ok(None);
        }
        let read = testbed::blocking::spawn(move || {
            let mut chunk =
                vec![0; CHUNK_BYTES.min(usize::try_from(remaining).unwrap_or(CHUNK_BYTES))];
            let bytes = file.read(&mut chunk)?;
            chunk.truncate(bytes);
            std::io::Result::Ok((file, chunk))
        });
        let (file, chunk) = read.await.map_err(std::io::Error::other)??;
        match chunk.len() as u64 {
            0 => Err(std::io::Error::other(
                "the file was truncated while it was being sent",
            )),
            bytes => Ok(Some((Bytes::from(chunk), (file, remaining - bytes)))),
        }
    })
}
