//! Looks up one machine in a `known_hosts` file, with the same rules as OpenSSH.
//!
//! libssh2 supports neither patterns nor markers, and gives up at the first line that it cannot parse. It is therefore
//! used only for hashed names.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use ssh2::{CheckResult, KnownHostFileKind, Session};
use wildmatch::WildMatch;

#[derive(Debug, Default, PartialEq)]
pub(super) struct KnownKeys {
    pub keys: Vec<Vec<u8>>,
    pub revoked: Vec<Vec<u8>>,
}

impl KnownKeys {
    /// Parses the entries for `host`, which is `name` or `[name]:port`. Malformed lines are skipped.
    pub fn parse(text: &str, host: &str, session: &Session) -> Self {
        let mut known = Self::default();
        for line in text.trim_start_matches('\u{feff}').lines() {
            let mut tokens = line.split_whitespace().peekable();
            let marker = tokens.next_if(|word| word.starts_with(['@', '#']));
            let (Some(names), Some(Ok(key))) = (
                tokens.next(),
                tokens.nth(1).map(|key| BASE64_STANDARD.decode(key)),
            ) else {
                continue;
            };
            let is_match = if names.starts_with('|') {
                is_hash_of(names, &host.to_lowercase(), session)
            } else {
                is_among(host, names)
            };
            match marker {
                _ if !is_match => {}
                None => known.keys.push(key),
                Some("@revoked") => known.revoked.push(key),
                Some(_) => {}
            }
        }
        known
    }
}

/// Returns whether a name matches one of these patterns (with `*` and `?`), and none of those negated by `!`.
fn is_among(name: &str, patterns: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let is_match = |pattern: &str| WildMatch::new(&pattern.to_ascii_lowercase()).matches(&name);
    let mut negated = patterns
        .split(',')
        .filter_map(|pattern| pattern.strip_prefix('!'));
    !negated.any(is_match) && patterns.split(',').any(is_match)
}

fn is_hash_of(hash: &str, host: &str, session: &Session) -> bool {
    // Any key will do.
    let key = [0; 33];
    let line = format!("{hash} ssh-rsa {}", BASE64_STANDARD.encode(key));
    session.known_hosts().is_ok_and(|mut single_entry| {
        single_entry
            .read_str(&line, KnownHostFileKind::OpenSSH)
            .is_ok()
            && matches!(single_entry.check(host, &key), CheckResult::Match)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_markers_and_hashes_are_parsed_and_malformed_lines_skipped() {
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
        let lookup = |host| {
            let known = KnownKeys::parse(text, host, &session);
            (known.keys.concat(), known.revoked.concat())
        };
        assert_eq!(lookup("Web.lab"), (vec![1, 4], vec![3]));
        assert_eq!(lookup("db1.lab"), (vec![], vec![3]));
        assert_eq!(lookup("[db1.lab]:2222"), (vec![2], vec![]));
        assert_eq!(lookup("web.lab.example"), (vec![], vec![]));
    }
}
