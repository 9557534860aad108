//! What a `known_hosts` file says of one machine, read as OpenSSH reads it.
//!
//! The library knows neither patterns nor markers, and gives up on a file at the first line that it does not understand.
//! It is asked about hashed names only.

use crate::remote::inventory::is_among;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use ssh2::{CheckResult, KnownHostFileKind, Session};

#[derive(Debug, Default, PartialEq)]
pub(super) struct Known {
    pub keys: Vec<Vec<u8>>,
    pub revoked: Vec<Vec<u8>>,
    /// An authority vouches for it, by certificates that the library can't verify.
    pub has_authority: bool,
}

impl Known {
    /// `host` as the file names it: `name`, or `[name]:port`. Lines that make no sense are passed over.
    pub fn of(text: &str, host: &str, session: &Session) -> Self {
        let mut known = Self::default();
        for line in text.trim_start_matches('\u{feff}').lines() {
            let mut words = line.split_whitespace().peekable();
            let marker = words.next_if(|word| word.starts_with(['@', '#']));
            let (Some(names), Some(Ok(key))) = (
                words.next(),
                words.nth(1).map(|key| BASE64_STANDARD.decode(key)),
            ) else {
                continue;
            };
            let is_meant = match names.starts_with('|') {
                true => is_hash_of(names, &host.to_lowercase(), session),
                false => is_among(host, names.split(',')),
            };
            match marker {
                _ if !is_meant => {}
                None => known.keys.push(key),
                Some("@revoked") => known.revoked.push(key),
                Some("@cert-authority") => known.has_authority = true,
                Some(_) => {}
            }
        }
        known
    }
}

fn is_hash_of(hash: &str, host: &str, session: &Session) -> bool {
    // Any key will do.
    let key = [0; 33];
    let line = format!("{hash} ssh-rsa {}", BASE64_STANDARD.encode(key));
    session.known_hosts().is_ok_and(|mut one| {
        one.read_str(&line, KnownHostFileKind::OpenSSH).is_ok()
            && matches!(one.check(host, &key), CheckResult::Match)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_markers_and_hashes_are_understood_and_odd_lines_passed_over() {
        let text = "\u{feff}*.lab,!db?.lab ssh-ed25519 AQ== a comment\r
half a-line
web.lab ssh-ed25519 not/base64!
|1|broken ssh-ed25519 CQ==
#old,web.lab ssh-ed25519 CQ==
@unknown * ssh-ed25519 CQ==
  [DB1.lab]:2222\tssh-ed25519 Ag==
@revoked *.lab ssh-ed25519 Aw==
@cert-authority db* ssh-ed25519 CQ==
|1|AAECAwQFBgcICQoLDA0ODxAREhM=|wnuEyVNwLIbJJNdcuTFET3xTFkc= ssh-ed25519 BA==";
        let session = Session::new().unwrap();
        let of = |host| {
            let known = Known::of(text, host, &session);
            (
                known.keys.concat(),
                known.revoked.concat(),
                known.has_authority,
            )
        };
        assert_eq!(of("Web.lab"), (vec![1, 4], vec![3], false));
        assert_eq!(of("db1.lab"), (vec![], vec![3], true));
        assert_eq!(of("[db1.lab]:2222"), (vec![2], vec![], false));
        assert_eq!(of("web.lab.example"), (vec![], vec![], false));
    }
}
