//! Reads Docker's configuration for a registry: logins, certificates, and whether it may be reached without valid TLS.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use reqwest::{Certificate, ClientBuilder, Identity};
use serde_json::Value as Json;
use std::fs;
use std::io::{self, Seek, Write};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use testbed::tree::at;

/// The key under which `docker login` stores the login for Docker Hub.
const HUB_LOGIN: &str = "https://index.docker.io/v1/";
/// Timeout of a credential helper, which may otherwise wait forever for a locked keyring.
const HELPER_TIMEOUT_SECONDS: &str = "30";

pub struct Config {
    /// The directory of `config.json`.
    pub client: Option<PathBuf>,
    /// Directories that may have `daemon.json` and `certs.d`.
    pub daemon: Vec<PathBuf>,
    /// The `PATH` in which credential helpers are found.
    pub path: std::ffi::OsString,
}

pub enum Login {
    /// User and password, in Base64.
    Basic(String),
    /// An OAuth 2 refresh token.
    IdentityToken(String),
}

impl Config {
    /// Returns the locations that Docker, rootless Docker and Docker Desktop use.
    pub fn from_environment() -> Self {
        let home = |path| Some(std::env::home_dir()?.join(path));
        let configured = std::env::var_os("DOCKER_CONFIG").map(PathBuf::from);
        let client = configured.or_else(|| home(".docker"));
        let daemon = [
            client.clone(),
            home(".config/docker"),
            Some("/etc/docker".into()),
        ];
        Self {
            client,
            daemon: daemon.into_iter().flatten().collect(),
            path: std::env::var_os("PATH").unwrap_or_default(),
        }
    }

    /// Returns the stored login for a host, or why its credential helper failed.
    pub fn login(&self, host: &str) -> Result<Option<Login>, String> {
        let Some(directory) = &self.client else {
            return Ok(None);
        };
        let config = read_json(&directory.join("config.json"));
        let server = if host == super::HUB { HUB_LOGIN } else { host };
        let entry = |section: &str| {
            let mut entries = config[section].as_object()?.iter();
            Some(entries.find(|(url, _)| host_of(url) == host_of(server))?.1)
        };
        let text = |value: &Json| {
            value
                .as_str()
                .filter(|text| !text.is_empty())
                .map(str::to_owned)
        };
        let inline = entry("auths").and_then(|login| {
            let token = text(&login["identitytoken"]).map(Login::IdentityToken);
            token.or(text(&login["auth"]).map(Login::Basic))
        });
        let helper = text(entry("credHelpers").unwrap_or(&config["credsStore"]));
        match helper.map(|helper| self.run_helper(&format!("docker-credential-{helper}"), server)) {
            Some(Ok(Some(login))) => Ok(Some(login)),
            Some(Err(problem)) if inline.is_none() => Err(problem),
            _ => Ok(inline),
        }
    }

    fn run_helper(&self, program: &str, server: &str) -> Result<Option<Login>, String> {
        let run = || {
            let mut input = tempfile::tempfile()?;
            input.write_all(server.as_bytes())?;
            input.rewind()?;
            Command::new("timeout")
                .args(["-s", "KILL", HELPER_TIMEOUT_SECONDS, program, "get"])
                .env("PATH", &self.path)
                .stdin(input)
                .output()
        };
        let output = run().map_err(|error| format!("{program} failed: {error}"))?;
        if !output.status.success() {
            let message = [output.stdout, output.stderr].concat();
            let message = String::from_utf8_lossy(&message);
            if message.contains("credentials not found") {
                return Ok(None);
            }
            let message = text::shown::abbreviate(message.trim(), 200);
            return Err(format!("{program} failed ({}): {message}", output.status));
        }
        let login: Json = serde_json::from_slice(&output.stdout).unwrap_or_default();
        Ok(
            match (login["Username"].as_str(), login["Secret"].as_str()) {
                (_, None | Some("")) => None,
                (Some("<token>"), Some(token)) => Some(Login::IdentityToken(token.to_owned())),
                (user, Some(password)) => {
                    let pair = format!("{}:{password}", user.unwrap_or_default());
                    Some(Login::Basic(BASE64_STANDARD.encode(pair)))
                }
            },
        )
    }

    /// Returns whether `insecure-registries` names the host, or a network that contains its address.
    pub fn is_insecure(&self, host: &str) -> bool {
        let contains = |network: &str| {
            let (base, prefix) = network.split_once('/')?;
            let (common, width) = match (base.parse().ok()?, address(host)?) {
                (IpAddr::V4(a), IpAddr::V4(b)) => ((a.to_bits() ^ b.to_bits()).leading_zeros(), 32),
                (IpAddr::V6(a), IpAddr::V6(b)) => {
                    ((a.to_bits() ^ b.to_bits()).leading_zeros(), 128)
                }
                _ => return None,
            };
            Some(
                prefix
                    .parse()
                    .is_ok_and(|prefix: u32| prefix <= width && common >= prefix),
            )
        };
        self.daemon.iter().any(|directory| {
            let config = read_json(&directory.join("daemon.json"));
            let entries = config["insecure-registries"]
                .as_array()
                .into_iter()
                .flatten();
            entries
                .filter_map(Json::as_str)
                .any(|entry| contains(entry).unwrap_or_else(|| host_of(entry) == host))
        })
    }

    /// Adds the authorities (`*.crt`) and the client certificate (`*.cert` with `*.key`) in `certs.d/HOST`.
    pub fn add_certificates(
        &self,
        host: &str,
        mut client: ClientBuilder,
    ) -> io::Result<ClientBuilder> {
        let directories = self
            .daemon
            .iter()
            .map(|directory| directory.join("certs.d").join(host));
        for entry in directories.flat_map(fs::read_dir).flatten() {
            let path = entry?.path();
            let read = |path: &Path| fs::read(path).map_err(at(path));
            let invalid = |error| at(&path)(super::with_causes(error));
            match path.extension().and_then(|extension| extension.to_str()) {
                Some("crt") => {
                    let authorities = Certificate::from_pem_bundle(&read(&path)?);
                    client = client.tls_certs_merge(authorities.map_err(invalid)?);
                }
                Some("cert") => {
                    let pem = [read(&path)?, read(&path.with_extension("key"))?].join(&b'\n');
                    client = client.identity(Identity::from_pem(&pem).map_err(invalid)?);
                }
                _ => {}
            }
        }
        Ok(client)
    }
}

pub fn is_loopback(host: &str) -> bool {
    without_port(host) == "localhost" || address(host).is_some_and(|address| address.is_loopback())
}

fn without_port(host: &str) -> &str {
    let split = host.rsplit_once(':').filter(|_| !host.ends_with(']'));
    split.map_or(host, |(host, _)| host)
}

fn address(host: &str) -> Option<IpAddr> {
    without_port(host).trim_matches(['[', ']']).parse().ok()
}

fn host_of(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.split('/').next().unwrap_or_default()
}

/// Returns null if the file is missing or invalid.
fn read_json(path: &Path) -> Json {
    serde_json::from_slice(&fs::read(path).unwrap_or_default()).unwrap_or_default()
}
