//! Verifies the host key of a machine against `known_hosts`.

use super::known_hosts::KnownKeys;
use crate::remote::inventory::{Credentials, HostKeys, Login};
use crate::ssh::session::{failed, host_label};
use crate::{Error, Result};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use ssh2::{MethodType, Session};
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// Host key algorithms in order of preference. Those of the known keys are tried first, since a key of another type
/// would look like a changed one.
const HOST_KEY_KINDS: [&str; 7] = [
    "ssh-ed25519",
    "ecdsa-sha2-nistp256",
    "ecdsa-sha2-nistp384",
    "ecdsa-sha2-nistp521",
    "rsa-sha2-512",
    "rsa-sha2-256",
    "ssh-rsa",
];

/// Exchanges keys with the machine, and fails unless its host key is acceptable.
pub(super) fn handshake(
    login: &Login,
    credentials: &Credentials,
    session: &mut Session,
) -> Result<()> {
    let known = known(login, credentials)?;
    let known_algorithms = known_algorithms(&known);
    if !known_algorithms.is_empty() {
        let known_first: Vec<&str> = known_algorithms.into_iter().chain(HOST_KEY_KINDS).collect();
        session
            .method_pref(MethodType::HostKey, &known_first.join(","))
            .map_err(|error| failed(login, "the handshake failed", error))?;
    }
    session
        .handshake()
        .map_err(|error| failed(login, "the handshake failed", error))?;
    let (key, _) = session
        .host_key()
        .ok_or_else(|| failed(login, "the handshake failed", "the server sent no host key"))?;
    check_host_key(login, credentials, key, &known)
}

fn check_host_key(
    login: &Login,
    credentials: &Credentials,
    key: &[u8],
    known: &KnownKeys,
) -> Result<()> {
    let (file, host) = (credentials.known_hosts.display(), known_name(login));
    let is_in = |keys: &[Vec<u8>]| keys.iter().any(|known| known == key);
    let problem = match credentials.host_keys {
        HostKeys::Ignore => return Ok(()),
        _ if is_in(&known.revoked) => format!("is marked as revoked in {file}"),
        _ if is_in(&known.keys) => return Ok(()),
        _ if !known.keys.is_empty() => format!(
            "is not the one in {file}: if the machine was recreated, remove the old key: ssh-keygen -f {file} -R \
             '{host}'; otherwise another machine may be impersonating it"
        ),
        HostKeys::AcceptNew => {
            return append_host_key(&credentials.known_hosts, &host, key)
                .map_err(|error| failed(login, &file.to_string(), error));
        }
        HostKeys::Strict => format!(
            "is not in {file}: log in once with ssh, or set host_keys: accept-new in the inventory"
        ),
    };
    Err(Error::Failed(format!(
        "{}: its host key {problem}",
        host_label(login)
    )))
}

pub(super) fn known(login: &Login, credentials: &Credentials) -> Result<KnownKeys> {
    let file = &credentials.known_hosts;
    if credentials.host_keys == HostKeys::Ignore || !file.exists() {
        return Ok(KnownKeys::default());
    }
    let text =
        std::fs::read(file).map_err(|error| failed(login, &file.display().to_string(), error))?;
    let session =
        Session::new().map_err(|error| failed(login, "cannot start an ssh session", error))?;
    Ok(KnownKeys::parse(
        &String::from_utf8_lossy(&text),
        &known_name(login),
        &session,
    ))
}

/// Returns the algorithms in [`HOST_KEY_KINDS`] for which a key is known.
fn known_algorithms(known: &KnownKeys) -> Vec<&'static str> {
    let is_known = |kind: &&str| {
        let kind = if kind.contains("rsa") {
            "ssh-rsa"
        } else {
            kind
        };
        known.keys.iter().any(|key| key_type(key) == Some(kind))
    };
    HOST_KEY_KINDS.into_iter().filter(is_known).collect()
}

/// Returns the type of a public key, which is its first string (RFC 4253, section 6.6).
fn key_type(key: &[u8]) -> Option<&str> {
    let (length, rest) = key.split_first_chunk()?;
    let kind = rest.get(..u32::from_be_bytes(*length) as usize)?;
    std::str::from_utf8(kind).ok()
}

/// Appends a host key to the file in a single write, because other processes may append concurrently.
fn append_host_key(file: &Path, host: &str, key: &[u8]) -> std::io::Result<()> {
    if let Some(directory) = file.parent() {
        std::fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(directory)?;
    }
    let kind = key_type(key).ok_or_else(|| std::io::Error::other("the host key has no type"))?;
    let lacks_newline =
        std::fs::read(file).is_ok_and(|text| text.last().is_some_and(|last| *last != b'\n'));
    let end = if lacks_newline { "\n" } else { "" };
    let line = format!("{end}{host} {kind} {}\n", BASE64_STANDARD.encode(key));
    let mut file = std::fs::OpenOptions::new()
        .create(true)
        .append(true)
        .open(file)?;
    file.write_all(line.as_bytes())
}

/// Returns the machine's name as OpenSSH writes it in `known_hosts`.
fn known_name(login: &Login) -> String {
    match login.port {
        22 => login.host.clone(),
        port => format!("[{}]:{port}", login.host),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remote::inventory::{self, Home};

    #[test]
    fn a_new_key_is_stored_and_a_changed_or_revoked_one_refused() {
        let directory = tempfile::tempdir().unwrap();
        let home = Home {
            user: "me".into(),
            directory: directory.path().into(),
        };
        let hosts = "hosts: [a.invalid]";
        let login = inventory::read_machines(hosts, "hosts", &home, 1)
            .unwrap()
            .remove(0)
            .login;
        let known_hosts = directory.path().join("known");
        let check = |host_keys, key: &[u8]| {
            let credentials = Credentials {
                key: "/key".into(),
                host_keys,
                known_hosts: known_hosts.clone(),
            };
            let known = known(&login, &credentials).unwrap();
            check_host_key(&login, &credentials, key, &known).map_err(|error| error.to_string())
        };
        let [key, other, revoked] = [b"\0\0\0\x01k1", b"\0\0\0\x01k2", b"\0\0\0\x01k3"];
        let text = format!(
            "@cert-authority * k AA==\n@revoked * k {}",
            BASE64_STANDARD.encode(revoked)
        );
        std::fs::write(&known_hosts, text).unwrap();
        assert!(
            check(HostKeys::Strict, key)
                .unwrap_err()
                .contains("is not in")
        );
        assert!(
            check(HostKeys::AcceptNew, revoked)
                .unwrap_err()
                .contains("revoked")
        );
        assert_eq!(check(HostKeys::AcceptNew, key), Ok(()));
        assert_eq!(check(HostKeys::Strict, key), Ok(()));
        assert!(
            check(HostKeys::AcceptNew, other)
                .unwrap_err()
                .contains("is not the one")
        );
    }
}
