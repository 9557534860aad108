//! Why a request to a registry failed, and whether to repeat it.

use reqwest::Response;
use reqwest::header::RETRY_AFTER;
use serde_json::Value as Json;
use std::io;
use std::time::{Duration, SystemTime};

/// Maximum number of bytes to read from the body of an error response.
const MAX_BODY_BYTES: usize = 16 << 10;

pub struct Failure {
    pub message: String,
    pub is_transient: bool,
    /// How long the server asks us to wait.
    pub retry_after: Option<Duration>,
}

impl Failure {
    pub fn transient(message: impl ToString) -> Self {
        Self {
            is_transient: true,
            ..Self::permanent(message)
        }
    }

    pub fn permanent(message: impl ToString) -> Self {
        Self {
            message: message.to_string(),
            is_transient: false,
            retry_after: None,
        }
    }

    /// Describes an unsuccessful response from `source`, with the server's own explanation.
    pub async fn from_response(source: &str, mut response: Response) -> Self {
        let status = response.status();
        let header = response.headers().get(RETRY_AFTER);
        let retry_after = header.and_then(|value| delay(value.to_str().ok()?));
        let mut body = Vec::new();
        while body.len() < MAX_BODY_BYTES
            && let Ok(Some(chunk)) = response.chunk().await
        {
            body.extend(chunk);
        }
        let explanation = match explanation(&body).trim() {
            "" => String::new(),
            text => format!(" ({})", text::shown::abbreviate(text, 300)),
        };
        Self {
            message: format!("{source}: {status}{explanation}"),
            is_transient: matches!(status.as_u16(), 408 | 429 | 500 | 502..=504 | 520..=524),
            retry_after,
        }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::permanent(error)
    }
}

/// Parses `Retry-After`, which is a number of seconds or a date.
fn delay(header: &str) -> Option<Duration> {
    if let Ok(seconds) = header.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let date = httpdate::parse_http_date(header).ok()?;
    Some(date.duration_since(SystemTime::now()).unwrap_or_default())
}

/// Returns the messages of an error body as the distribution specification defines it, or else the body unless it is a web page.
fn explanation(body: &[u8]) -> String {
    let json: Json = serde_json::from_slice(body).unwrap_or_default();
    match json["errors"].as_array() {
        Some(errors) => {
            let fields = errors
                .iter()
                .flat_map(|error| [&error["code"], &error["message"]]);
            Vec::from_iter(fields.filter_map(Json::as_str)).join(": ")
        }
        None if body.trim_ascii().starts_with(b"<") => String::new(),
        None => String::from_utf8_lossy(body).into_owned(),
    }
}
