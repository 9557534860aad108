//! The serialized form of a [`Spec`].
//!
//! `Spec` cannot get new fields without breaking struct literals, so `filesystem` is kept in [`Spec::settings`], under a key
//! that no system has. This type moves it there and back.

use super::load::LoadRule;
use super::{Background, Setting, Size, Span, Spec};
use nemesis::PlannedFault;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;
use testbed::disk::Filesystem;

/// Key of the field `filesystem` in [`Spec::settings`].
pub(crate) const FILESYSTEM: &str = "spec:filesystem";

#[derive(Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "struct Spec")]
pub(super) struct WrittenSpec {
    name: String,
    system: String,
    settings: BTreeMap<String, Setting>,
    env: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    inventory: Option<PathBuf>,
    nodes: usize,
    workloads: Vec<String>,
    prefill: Size,
    #[serde(skip_serializing_if = "Option::is_none")]
    overwrites: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename(deserialize = "maintenance"), alias = "upkeep")]
    upkeep: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    background: Option<Background>,
    #[serde(skip_serializing_if = "Option::is_none")]
    upgrade_to: Option<PathBuf>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    upgrade_once: bool,
    nemesis: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    overlap: Option<usize>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    schedule: Vec<PlannedFault>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(rename(deserialize = "fault_time_scale"), alias = "stretch")]
    stretch: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    filesystem: Option<Filesystem>,
    time: Span,
    rate: u64,
    clients: usize,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    load: Vec<LoadRule>,
    deadline: Span,
    probe_every: Span,
    status_every: Span,
    #[serde(rename(deserialize = "quiet_period"), alias = "quiet")]
    quiet: Span,
    #[serde(skip_serializing_if = "Clone::clone")]
    compare_replicas: bool,
    check_time: Span,
    check_memory: Size,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    fail_fast: bool,
    min_ops: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    seed: Option<u64>,
}

impl Spec {
    /// Returns which directory operations a power loss may undo, or `None` if they are durable at once.
    pub fn filesystem(&self) -> Option<Filesystem> {
        let Setting(name) = self.settings.get(FILESYSTEM)?;
        Filesystem::ALL
            .iter()
            .copied()
            .find(|level| level.name() == name)
    }

    /// Sets the field `filesystem`.
    pub fn set_filesystem(&mut self, filesystem: Option<Filesystem>) {
        self.settings.remove(FILESYSTEM);
        let setting = |level: Filesystem| (FILESYSTEM.to_owned(), Setting(level.name().into()));
        self.settings.extend(filesystem.map(setting));
    }
}

impl Default for WrittenSpec {
    fn default() -> Self {
        Spec::default().into()
    }
}

/// Implements both conversions, given the fields that the two types share.
macro_rules! convert {
    ($($field:ident)+) => {
        impl From<WrittenSpec> for Spec {
            fn from(written: WrittenSpec) -> Self {
                let mut spec = Self { $($field: written.$field),+ };
                spec.set_filesystem(written.filesystem);
                spec
            }
        }

        impl From<Spec> for WrittenSpec {
            fn from(mut spec: Spec) -> Self {
                let filesystem = spec.filesystem();
                spec.set_filesystem(None);
                Self { filesystem, $($field: spec.$field),+ }
            }
        }
    };
}

convert! {
    name system settings env inventory nodes workloads prefill overwrites upkeep background upgrade_to
    upgrade_once nemesis overlap schedule stretch time rate clients load deadline probe_every status_every
    quiet compare_replicas check_time check_memory fail_fast min_ops seed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_filesystem_is_a_spec_field_and_not_a_system_setting() {
        let spec = Spec::parse("filesystem: posix", "my.yaml").unwrap();
        assert_eq!(spec.filesystem(), Some(Filesystem::Posix));
        assert!(spec.system_settings().is_empty());
        let text = serde_yaml::to_string(&spec).unwrap();
        assert!(text.contains("\nfilesystem: posix\n") && !text.contains(FILESYSTEM));
        assert!(Spec::parse("filesystem: ext4", "my.yaml").is_err());
    }
}
