//! Keeps secrets out of everything that is stored or shown.
//!
//! A secret is replaced by a *reference* where it enters the program ([`conceal`]), and its value comes back only where
//! a server or a client needs it ([`reveal`]). A reference such as `$SHAKEDOWN_SECRET_PASSWORD` names the environment
//! variable that supplies the value to a later command. It needs no escaping in YAML, JSON, HTML or a URL.
//!
//! Servers repeat secrets in their logs and responses, so the process also remembers each value, and [`mask`] and
//! [`redact`] search for it. `names` decides what counts as a secret, `encodings` lists the forms in which one may be
//! written, and `search` finds them.

mod encodings;
mod names;
mod search;
#[cfg(test)]
mod tests;

pub use names::{is_secret_name, is_secret_setting, is_secret_variable, url_passwords};

use search::{Scope, Secret, Secrets};
use std::borrow::Cow;
use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

/// The start of the name of each environment variable that a reference names.
pub const PREFIX: &str = "SHAKEDOWN_SECRET_";

/// The secrets that this process has seen.
static KNOWN: RwLock<Secrets> = RwLock::new(Secrets::new());

fn known() -> RwLockReadGuard<'static, Secrets> {
    KNOWN.read().unwrap_or_else(PoisonError::into_inner)
}

fn known_mut() -> RwLockWriteGuard<'static, Secrets> {
    KNOWN.write().unwrap_or_else(PoisonError::into_inner)
}

/// A secret that is needed and has not been supplied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missing {
    pub variable: String,
}

impl std::fmt::Display for Missing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let variable = &self.variable;
        write!(
            f,
            "a secret is not stored; supply it in the environment variable {variable}"
        )
    }
}

/// Returns the value of an environment variable, unless it is empty.
pub fn from_environment(variable: &str) -> Option<String> {
    std::env::var(variable)
        .ok()
        .filter(|value| !value.is_empty())
}

/// Returns the reference for the value of a setting. Its variable is named after `stem`, and numbered if that name
/// stands for another value.
pub fn conceal(stem: &str, setting: &str, value: &str) -> String {
    format!("${}", add(stem, Some(setting), value))
}

/// Replaces the passwords of URLs, and the secrets that are known already, by references. New ones are named after `stem`.
pub fn conceal_parts(stem: &str, text: &str) -> String {
    let mut concealed = text.to_owned();
    for range in url_passwords(text.as_bytes()).into_iter().rev() {
        let variable = add(stem, None, &text[range.clone()]);
        concealed.replace_range(range, &format!("${variable}"));
    }
    replace(&concealed, Scope::Code).into_owned()
}

/// Remembers a value that servers can get in another way than through a setting, so that it is searched for.
pub fn remember(stem: &str, value: &str) {
    add(stem, None, value);
}

/// Remembers the value of an environment variable.
pub fn remember_variable(variable: &str, setting: Option<&str>, value: &str) {
    match variable.strip_prefix(PREFIX) {
        Some(stem) => add(stem, setting, value),
        None => add(&format!("env_{variable}"), setting, value),
    };
}

/// Adds a secret, and returns its variable.
fn add(stem: &str, setting: Option<&str>, value: &str) -> String {
    let stem = stem.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    let first = format!("{PREFIX}{}", stem.to_ascii_uppercase());
    let mut known = known_mut();
    let (mut variable, mut number) = (first.clone(), 1);
    while (known.value(&variable).map(str::to_owned))
        .or_else(|| from_environment(&variable))
        .is_some_and(|other| other != value)
    {
        number += 1;
        variable = format!("{first}_{number}");
    }
    known.add(Secret::new(&variable, value), setting);
    variable
}

/// Declares words after which a server's configuration or command line has the value of a setting, as in `requirepass VALUE`.
pub fn add_labels(setting: &str, labels: impl IntoIterator<Item = String>) {
    known_mut().add_labels(setting, labels);
}

/// Declares a name or a path that the records need. A secret that is part of it, such as the password `postgres`, is
/// then only replaced where its position shows that it is the secret.
pub fn keep_public(text: &str) {
    known_mut().keep_public(text);
}

/// Returns the variables that the references in a text name.
pub fn references(text: &str) -> impl Iterator<Item = &str> {
    text.split('$').skip(1).filter_map(leading_variable)
}

fn leading_variable(text: &str) -> Option<&str> {
    let is_in_name = |c: char| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_';
    let name = text.split(|c| !is_in_name(c)).next()?;
    (name.starts_with(PREFIX) && name != PREFIX).then_some(name)
}

/// Replaces the references in a text by their values. `setting` is the setting whose value the text is.
pub fn reveal(setting: Option<&str>, text: &str) -> Result<String, Missing> {
    let mut parts = text.split('$');
    let mut revealed = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let Some(variable) = leading_variable(part) else {
            revealed.extend(["$", part]);
            continue;
        };
        let value = known().value(variable).map(str::to_owned);
        let value = value.or_else(|| from_environment(variable));
        let value = value.ok_or_else(|| Missing {
            variable: variable.to_owned(),
        })?;
        known_mut().add(Secret::new(variable, &value), setting);
        revealed.extend([&value, &part[variable.len()..]]);
    }
    Ok(revealed)
}

/// Returns whether this process knows a secret.
pub fn any() -> bool {
    !known().is_empty()
}

/// Returns whether a program or a configuration file contains a secret that this process knows.
pub fn occurs_in_code(bytes: &[u8]) -> bool {
    known().occurs_in(bytes, Scope::Code)
}

/// Replaces the secrets in a record or a page by references. The syntax of JSON, YAML, HTML and XML stays intact.
pub fn redact(text: &str) -> Cow<'_, str> {
    replace(text, Scope::Document)
}

/// Like [`redact`], for the contents of a file.
pub fn redact_bytes(bytes: &[u8]) -> Cow<'_, [u8]> {
    known().replace(bytes, Scope::Document)
}

/// Like [`redact_bytes`], for a program or a configuration file, in which an ordinary word must stay as it is.
pub fn redact_code(bytes: &[u8]) -> Cow<'_, [u8]> {
    known().replace(bytes, Scope::Code)
}

fn replace(text: &str, scope: Scope) -> Cow<'_, str> {
    match known().replace(text.as_bytes(), scope) {
        Cow::Borrowed(_) => text.into(),
        Cow::Owned(bytes) => String::from_utf8_lossy(&bytes).into_owned().into(),
    }
}

/// Overwrites the secrets in what a server has written with `*`, so that recorded offsets into a log stay valid. Returns
/// whether there were any.
pub fn mask(bytes: &mut [u8]) -> bool {
    known().mask(bytes, Scope::Server)
}

/// Like [`mask`], for a file of JSON records.
pub fn mask_records(bytes: &mut [u8]) -> bool {
    known().mask(bytes, Scope::Document)
}

/// Like [`mask`], for a compiled program.
pub fn mask_code(bytes: &mut [u8]) -> bool {
    known().mask(bytes, Scope::Code)
}

/// Like [`mask`], for a response or a part of a log. Call it before the text is shortened.
pub fn masked(text: impl Into<String>) -> String {
    let mut bytes = text.into().into_bytes();
    mask(&mut bytes);
    String::from_utf8(bytes)
        .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into())
}
