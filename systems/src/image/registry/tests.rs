//! Pulls from scripted registries on loopback.

use super::*;
use rustls::pki_types::{CertificateDer, pem::PemObject};
use std::io::{BufRead, BufReader, Read};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::sync::{Arc, mpsc};
use tempfile::TempDir;

const LAYER: &str = "0123456789";
/// Self-signed for 127.0.0.1 and valid until 2199. Its Ed25519 private key is `[7; 32]`.
const CERTIFICATE: &str = "-----BEGIN CERTIFICATE-----
MIHhMIGUoAMCAQICAQEwBQYDK2VwMA8xDTALBgNVBAMMBHRlc3QwIBcNMDAwMTAx
MDAwMDAwWhgPMjE5OTEyMzEwMDAwMDBaMA8xDTALBgNVBAMMBHRlc3QwKjAFBgMr
ZXADIQDqSmxj4pxSCr71UHsTLsX5lUd2rr6+e5JCHuppFEbSLKMTMBEwDwYDVR0R
BAgwBocEfwAAATAFBgMrZXADQQAqhBdDzxmWLhq4UfxAOgvqadwKR4eb3PyJe7fZ
p0Pl5/mFgInX4hTztvzUsj7XkiWsD/oVRNmEwYNmbvhfpYEA
-----END CERTIFICATE-----";

/// A registry that sends prepared responses in order, and a directory for downloads and Docker's configuration.
struct Mock {
    host: String,
    requests: mpsc::Receiver<String>,
    directory: TempDir,
}

fn response(status: &str, headers: &str, body: &str) -> String {
    let length = body.len();
    format!(
        "HTTP/1.1 {status}\r\n{headers}connection: close\r\ncontent-length: {length}\r\n\r\n{body}"
    )
}

fn ok(body: &str) -> String {
    response("200 OK", "", body)
}

/// Returns a response that is truncated after four bytes of the layer.
fn truncated_response() -> String {
    ok(LAYER).replace(LAYER, &LAYER[..4])
}

fn challenge() -> String {
    let header = "www-authenticate: Bearer realm=\"http://HOST/token\",service=\"s\"\r\n";
    response("401 Unauthorized", header, "")
}

/// Returns the request, unless it is a probe for TLS.
fn serve(stream: impl Read + Write, next: impl FnOnce() -> String) -> Option<String> {
    let (mut stream, mut request) = (BufReader::new(stream), String::new());
    stream
        .fill_buf()
        .ok()?
        .first()
        .filter(|byte| byte.is_ascii_uppercase())?;
    while stream.read_line(&mut request).ok()? > 2 {}
    let length = request
        .lines()
        .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    (&mut stream)
        .take(length.unwrap_or(0))
        .read_to_string(&mut request)
        .ok()?;
    let is_probe = request.starts_with("GET /v2/ ");
    let response = if is_probe { ok("") } else { next() };
    stream.get_mut().write_all(response.as_bytes()).ok()?;
    (!is_probe).then_some(request)
}

impl Mock {
    fn new(responses: &[String]) -> Self {
        Self::start(responses, None)
    }

    fn with_tls(responses: &[String]) -> Self {
        let certificate = CertificateDer::from_pem_slice(CERTIFICATE.as_bytes()).unwrap();
        let pkcs8 = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
        let key = [&pkcs8[..], &[7; 32]].concat().try_into().unwrap();
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let tls = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions();
        let tls = tls.unwrap().with_no_client_auth();
        let tls = tls.with_single_cert(vec![certificate], key).unwrap();
        Self::start(responses, Some(Arc::new(tls)))
    }

    fn start(responses: &[String], tls: Option<Arc<rustls::ServerConfig>>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let host = listener.local_addr().unwrap().to_string();
        let mut remaining = Vec::from_iter(
            responses
                .iter()
                .rev()
                .map(|text| text.replace("HOST", &host)),
        );
        let (sender, requests) = mpsc::channel();
        std::thread::spawn(move || {
            while !remaining.is_empty() {
                let (stream, next) = (listener.accept().unwrap().0, || remaining.pop().unwrap());
                let request = match &tls {
                    None => serve(stream, next),
                    Some(tls) => {
                        let connection = rustls::ServerConnection::new(tls.clone()).unwrap();
                        serve(rustls::StreamOwned::new(connection, stream), next)
                    }
                };
                let _ = request.map(|request| sender.send(request));
            }
        });
        Self {
            host,
            requests,
            directory: tempfile::tempdir().unwrap(),
        }
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.directory.path().join(name.replace("HOST", &self.host));
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text.replace("HOST", &self.host)).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn config(&self) -> Config {
        let directory = self.directory.path();
        Config {
            client: Some(directory.to_owned()),
            daemon: vec![directory.to_owned()],
            path: format!("{}:/usr/bin:/bin", directory.display()).into(),
        }
    }

    /// Downloads the layer with a new client.
    fn pull_as(&self, is_insecure: bool) -> Result<(), String> {
        let name = Name::parse(&format!("{}/db", self.host)).unwrap();
        let downloads = self.directory.path().join("downloads");
        let mut registry =
            Registry::connect(name, self.config(), is_insecure, &downloads, &|_| {}).unwrap();
        registry.first_delay = Duration::ZERO;
        let digest = format!("sha256:{}", content::sha256(LAYER.as_bytes()));
        let file = registry.blob(&digest).map_err(|error| error.to_string())?;
        assert_eq!(io::read_to_string(file).unwrap(), LAYER);
        Ok(())
    }

    fn pull(&self) -> Result<(), String> {
        self.pull_as(true)
    }

    fn request(&self, index: usize) -> String {
        self.requests.iter().nth(index).unwrap()
    }
}

#[test]
fn image_names_are_parsed_as_docker_does() {
    let parts = |name| {
        Name::parse(name)
            .map(|name| format!("{} {} {}", name.host, name.repository, name.reference))
    };
    for (name, expected) in [
        ("db", "registry-1.docker.io library/db latest"),
        ("docker.io/a/db:7", "registry-1.docker.io a/db 7"),
        (
            "r.example:5000/db:7@sha256:ab",
            "r.example:5000 db sha256:ab",
        ),
        ("localhost:5000/a/b/db", "localhost:5000 a/b/db latest"),
    ] {
        assert_eq!(parts(name).unwrap(), expected);
    }
    for name in ["", "my db", "db:", "db:${TAG}", "https://r.example/db"] {
        assert_eq!(parts(name), None, "{name}");
    }
}

#[test]
fn transient_failures_are_retried() {
    for failure in [
        response("429 Too Many Requests", "retry-after: 0\r\n", ""),
        response(
            "503 Unavailable",
            "retry-after: Sun, 06 Nov 1994 08:49:37 GMT\r\n",
            "",
        ),
        response("502 Bad Gateway", "", "<html>"),
        ok("corrupted"),
        truncated_response(),
        String::new(),
    ] {
        Mock::new(&[failure, ok(LAYER)]).pull().unwrap();
    }
    let (down, token) = (response("503 Unavailable", "", ""), ok(r#"{"token": "t"}"#));
    Mock::new(&[challenge(), down, challenge(), token, ok(LAYER)])
        .pull()
        .unwrap();
}

#[test]
fn a_download_resumes_in_a_later_pull_and_is_then_kept() {
    let rest = response("206 Partial Content", "", &LAYER[4..]);
    let mock = Mock::new(&[
        truncated_response(),
        response("403 Forbidden", "", ""),
        rest,
        ok("unused"),
    ]);
    assert!(mock.pull().is_err());
    mock.pull().unwrap();
    assert!(mock.request(2).contains("range: bytes=4-"));
    mock.pull().unwrap();
    assert!(mock.requests.try_recv().is_err());
}

#[test]
fn errors_include_the_registry_message() {
    let body = r#"{"errors": [{"code": "TOOMANYREQUESTS", "message": "pull limit reached"}]}"#;
    let quota = response("429 Too Many Requests", "retry-after: 21600\r\n", body);
    let error = Mock::new(&[quota]).pull().unwrap_err();
    assert!(
        error.ends_with("(TOOMANYREQUESTS: pull limit reached); the registry asks to wait 21600 s"),
        "{error}"
    );

    let outage = [challenge(), response("503 Unavailable", "", "maintenance")];
    let outage = Vec::from_iter(outage.iter().cycle().take(10).cloned());
    let error = Mock::new(&outage).pull().unwrap_err();
    assert!(
        error.starts_with("the token service")
            && error.ends_with("(maintenance); gave up after 5 attempts"),
        "{error}"
    );
}

#[test]
fn logins_come_from_the_configuration_or_its_credential_helpers() {
    let helper = |user| {
        format!(
            r#"test "$1 $(cat)" = "get HOST" && echo '{{"Username": "{user}", "Secret": "p"}}'"#
        )
    };
    for (config, user, expected) in [
        (
            r#"{"auths": {"http://HOST/v2": {"auth": "dTpw"}}}"#,
            "",
            "Basic dTpw",
        ),
        (
            r#"{"auths": {"HOST": {}}, "credsStore": "x"}"#,
            "u",
            "Basic dTpw",
        ),
        (
            r#"{"credHelpers": {"HOST": "x"}, "credsStore": "missing"}"#,
            "u",
            "Basic dTpw",
        ),
        (r#"{"credsStore": "x"}"#, "<token>", "&refresh_token=p&"),
    ] {
        let mock = Mock::new(&[challenge(), ok(r#"{"access_token": "t"}"#), ok(LAYER)]);
        mock.write("config.json", config);
        mock.write(
            "docker-credential-x",
            &format!("#!/bin/sh\n{}", helper(user)),
        );
        mock.pull().unwrap();
        assert!(mock.request(1).contains(expected), "{config}");
        assert!(mock.request(0).contains("Bearer t"), "{config}");
    }
}

#[test]
fn a_user_who_is_logged_in_is_not_told_to_log_in() {
    for (config, expected) in [
        ("{}", "docker login"),
        (r#"{"auths": {"HOST": {"auth": "dTpw"}}}"#, "stored login"),
        (
            r#"{"credsStore": "missing"}"#,
            "docker-credential-missing failed",
        ),
    ] {
        let mock = Mock::new(&[challenge(), ok(r#"{"token": "t"}"#), challenge()]);
        mock.write("config.json", config);
        let error = mock.pull().unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_registry_on_loopback_may_speak_tls_with_any_certificate() {
    Mock::with_tls(&[ok(LAYER)]).pull().unwrap();
}

#[test]
fn a_secure_registry_needs_tls_and_a_trusted_ca() {
    assert!(Mock::new(&[ok(LAYER)]).pull_as(false).is_err());
    let mock = Mock::with_tls(&[ok(LAYER)]);
    let error = mock.pull_as(false).unwrap_err();
    assert!(error.contains("certs.d"), "{error}");
    mock.write("certs.d/HOST/ca.crt", CERTIFICATE);
    mock.pull_as(false).unwrap();
}

#[test]
fn insecure_registries_are_named_by_host_or_network() {
    let mock = Mock::new(&[]);
    mock.write(
        "daemon.json",
        r#"{"insecure-registries": ["a.example:5000", "http://b.example", "192.0.2.0/25"]}"#,
    );
    for (host, expected) in [
        ("a.example:5000", true),
        ("a.example", false),
        ("b.example", true),
        ("192.0.2.127:5000", true),
        ("192.0.2.128:5000", false),
    ] {
        assert_eq!(mock.config().is_insecure(host), expected, "{host}");
    }
}
