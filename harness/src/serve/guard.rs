//! Middleware that validates every request and adds security headers to every response.
//!
//! A third-party page in the same browser can send requests to this server, and with DNS rebinding it could even read
//! the responses. Therefore a request must have a loopback host name, and only read-only methods are allowed.

use super::pages;
use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{self, HeaderValue};
use axum::http::{Method, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use results::web::POLICY;

/// Maximum length of a request URI.
const MAX_URI_BYTES: usize = 16 * 1_024;

const SECURITY_HEADERS: [(&str, &str); 5] = [
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "no-referrer"),
    ("cache-control", "no-store"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
];

pub async fn guard(request: Request, next: Next) -> Response {
    let mut response = match refusal(&request) {
        Some((status, why)) => pages::refused(status, &why),
        None => next.run(request).await,
    };
    let not_allowed = response.status() == StatusCode::METHOD_NOT_ALLOWED;
    let headers = response.headers_mut();
    if not_allowed {
        headers.insert(header::ALLOW, HeaderValue::from_static("GET, HEAD"));
    }
    for (name, value) in SECURITY_HEADERS {
        headers.insert(name, HeaderValue::from_static(value));
    }
    headers
        .entry(header::CONTENT_SECURITY_POLICY)
        .or_insert(HeaderValue::from_static(POLICY));
    response
}

fn refusal(request: &Request<Body>) -> Option<(StatusCode, String)> {
    let uri = request.uri();
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        let why = format!(
            "{}: this server is read-only and accepts only GET and HEAD",
            request.method()
        );
        return Some((StatusCode::METHOD_NOT_ALLOWED, why));
    }
    let mut hosts = request.headers().get_all(header::HOST).iter();
    let host = hosts
        .next()
        .and_then(|host| host.to_str().ok())
        .unwrap_or_default();
    if hosts.next().is_some()
        || !is_loopback_host(host)
        || uri.host().is_some_and(|host| !is_loopback_host(host))
    {
        let why = format!("host {host:?}: use 127.0.0.1 or localhost to open this page");
        return Some((StatusCode::FORBIDDEN, why));
    }
    if uri.path().contains(['%', '\\']) || uri.path().contains("/..") {
        return Some((StatusCode::NOT_FOUND, "There is no such page.".into()));
    }
    if uri.to_string().len() > MAX_URI_BYTES {
        return Some((
            StatusCode::URI_TOO_LONG,
            "The URL is too long. Select fewer runs.".into(),
        ));
    }
    None
}

/// Returns whether `host` is a loopback name. Any port is accepted, because a tunnel may change it.
fn is_loopback_host(host: &str) -> bool {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|digit| digit.is_ascii_digit()) => name,
        _ => host,
    };
    ["127.0.0.1", "localhost", "[::1]"]
        .iter()
        .any(|loopback_name| name.eq_ignore_ascii_case(loopback_name))
}

#[cfg(test)]
mod tests {
    use super::is_loopback_host;

    #[test]
    fn only_loopback_host_names_are_accepted() {
        for host in [
            "127.0.0.1:80",
            "localhost",
            "LOCALHOST:9",
            "[::1]:8742",
            "[::1]",
        ] {
            assert!(is_loopback_host(host), "{host}");
        }
        for host in [
            "",
            "example.org",
            "127.0.0.1.example.org",
            "localhost.example.org:80",
            "10.0.0.1",
            "[::2]",
            "127.0.0.1:80@example.org",
            "example.org:127.0.0.1",
            "::1",
        ] {
            assert!(!is_loopback_host(host), "{host}");
        }
    }
}
