//! Decides which values are secrets, by their names and their shapes.

use std::ops::Range;
use std::path::Path;

/// A name that contains one of these words is that of a secret.
const SECRET_WORDS: [&str; 6] = [
    "pass",
    "pw",
    "pwd",
    "credential",
    "credentials",
    "authorization",
];
/// So is a name with a word that ends in one of these, such as `PGPASSWORD`.
const SECRET_ENDINGS: [&str; 9] = [
    "password",
    "passwd",
    "passphrase",
    "secret",
    "token",
    "apikey",
    "requirepass",
    "masterauth",
    "cookie",
];
/// The words that make a following `key` a secret. Many other keys are those of a store's data.
const KINDS_OF_KEY: [&str; 12] = [
    "api",
    "access",
    "account",
    "auth",
    "encryption",
    "gossip",
    "license",
    "master",
    "private",
    "shared",
    "signing",
    "tls",
];
/// Last words of names whose value says where something is.
const LOCATIONS: [&str; 12] = [
    "file",
    "path",
    "classpath",
    "pythonpath",
    "dir",
    "directory",
    "home",
    "bin",
    "binary",
    "program",
    "executable",
    "jar",
];
/// Last words of names that are about a secret, such as `token.ttl`.
const PROPERTIES: [&str; 10] = [
    "ttl",
    "ms",
    "seconds",
    "timeout",
    "length",
    "count",
    "type",
    "method",
    "encryption",
    "enabled",
];
const SWITCHES: [&str; 7] = ["true", "false", "yes", "no", "on", "off", "none"];

/// Splits a name at punctuation and at the capitals of `camelCase`.
fn words(name: &str) -> Vec<String> {
    let (mut spaced, mut follows_lowercase) = (String::new(), false);
    for c in name.chars() {
        if follows_lowercase && c.is_ascii_uppercase() {
            spaced.push(' ');
        }
        follows_lowercase = c.is_ascii_lowercase();
        spaced.push(c.to_ascii_lowercase());
    }
    let words = spaced.split(|c: char| !c.is_ascii_alphabetic());
    words
        .filter(|word| !word.is_empty())
        .map(str::to_owned)
        .collect()
}

fn ends_with_one_of(words: &[String], last_words: &[&str]) -> bool {
    words
        .last()
        .is_some_and(|last| last_words.contains(&last.as_str()))
}

/// Returns whether a setting, an option or a variable is named like a secret.
pub fn is_secret_name(name: &str) -> bool {
    let words = words(name);
    let is_secret_word = |word: &String| {
        SECRET_WORDS.contains(&word.as_str())
            || SECRET_ENDINGS.iter().any(|end| word.ends_with(end))
    };
    let is_secret_key =
        |pair: &[String]| KINDS_OF_KEY.contains(&pair[0].as_str()) && pair[1] == "key";
    let has_secret_word = words.iter().any(is_secret_word) || words.windows(2).any(is_secret_key);
    // etcd's `initial-cluster-token` is the name of a cluster.
    let is_cluster_name = words.ends_with(&["cluster".into(), "token".into()]);
    let is_about_one =
        ends_with_one_of(&words, &LOCATIONS) || ends_with_one_of(&words, &PROPERTIES);
    has_secret_word && !is_about_one && !is_cluster_name && name != "PWD"
}

/// Returns whether a value is empty, turns something on or off, or names a file.
fn is_harmless(value: &str) -> bool {
    let is_relative_path = ["./", "../", "{here}"]
        .iter()
        .any(|start| value.starts_with(start));
    let is_absolute_path = value.starts_with('/') && Path::new(value).exists();
    let is_switch = SWITCHES.iter().any(|word| value.eq_ignore_ascii_case(word));
    value.is_empty() || is_switch || is_relative_path || is_absolute_path
}

/// Returns whether a value is a secret because of the name under which it was given.
pub fn is_secret_setting(name: &str, value: &str) -> bool {
    is_secret_name(name) && !is_harmless(value)
}

/// Returns whether the value of an environment variable is a secret. It is, unless it is a switch or says where something
/// is installed.
pub fn is_secret_variable(name: &str, value: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_program = || std::env::split_paths(&path).any(|dir| dir.join(value).is_file());
    let is_location =
        ends_with_one_of(&words(name), &LOCATIONS) || !is_secret_name(name) && is_program();
    !is_harmless(value) && !is_location
}

/// Returns the positions of the passwords in URLs (RFC 3986, section 3.2.1). References, placeholders and masks are none.
pub fn url_passwords(text: &[u8]) -> Vec<Range<usize>> {
    let password_after = |slashes: usize| {
        let start = slashes + "://".len();
        let is_end = |byte: &u8| {
            byte.is_ascii_whitespace() || byte.is_ascii_control() || b"/\"<>\\".contains(byte)
        };
        let authority = text[start..].split(is_end).next()?;
        let at = authority.iter().rposition(|byte| *byte == b'@')?;
        let colon = authority[..at].iter().position(|byte| *byte == b':')?;
        let password = &authority[colon + 1..at];
        // In `http://a:80?user=b@c`, a port follows the colon.
        let digits = password
            .iter()
            .take_while(|byte| byte.is_ascii_digit())
            .count();
        let is_port = digits >= 2
            && password
                .get(digits)
                .is_some_and(|byte| b"?#,;'".contains(byte));
        let is_reference =
            password.starts_with(b"$") && !password.iter().any(u8::is_ascii_lowercase);
        let is_placeholder = password.contains(&b'{') || password.contains(&b'}');
        let is_masked = password.iter().all(|byte| *byte == b'*');
        (!is_port && !is_reference && !is_placeholder && !is_masked)
            .then_some(start + colon + 1..start + at)
    };
    memchr::memmem::find_iter(text, "://")
        .filter_map(password_after)
        .collect()
}
