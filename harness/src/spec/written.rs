//! The serialized form of a [`Spec`].
//!
//! `Spec` cannot get new fields without breaking struct literals, so newer fields are stored in [`Spec::settings`],
//! under reserved keys. This type converts between the two layouts. `docs/extending.md` shows how to add a field.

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

impl Default for WrittenSpec {
    fn default() -> Self {
        Spec::default().into()
    }
}

/// Implements both conversions. The `fields` are those that the two types share. Each `optional` field is kept in
/// [`Spec::settings`], and gets a getter and a setter.
macro_rules! convert {
    (
        fields { $($field:ident)+ }
        optional { $($(#[$doc:meta])* $optional:ident, $set:ident: $type:ty;)+ }
    ) => {
        /// The keys in [`Spec::settings`] that hold fields of the spec, and not settings of the system.
        pub(super) const FIELD_KEYS: &[&str] = &[$(concat!("spec:", stringify!($optional))),+];

        impl Spec {$(
            $(#[$doc])*
            pub fn $optional(&self) -> Option<$type> {
                let Setting(text) = self.settings.get(concat!("spec:", stringify!($optional)))?;
                serde_yaml::from_str(text).ok()
            }

            #[doc = concat!("Sets the field `", stringify!($optional), "`.")]
            pub fn $set(&mut self, $optional: Option<$type>) {
                let key = concat!("spec:", stringify!($optional));
                self.settings.remove(key);
                self.settings.extend($optional.map(|value| (key.to_owned(), to_setting(value))));
            }
        )+}

        impl From<WrittenSpec> for Spec {
            fn from(written: WrittenSpec) -> Self {
                let mut spec = Self { $($field: written.$field),+ };
                $(spec.$set(written.$optional);)+
                spec
            }
        }

        impl From<Spec> for WrittenSpec {
            fn from(mut spec: Spec) -> Self {
                $(let $optional = spec.$optional();
                spec.$set(None);)+
                Self { $($optional,)+ $($field: spec.$field),+ }
            }
        }
    };
}

fn to_setting(value: impl Serialize) -> Setting {
    let text = serde_yaml::to_string(&value).expect("a field of a spec can be written as YAML");
    Setting(text.trim_end().to_owned())
}

convert! {
    fields {
        name system settings env inventory nodes workloads prefill overwrites upkeep background upgrade_to
        upgrade_once nemesis overlap schedule stretch time rate clients load deadline probe_every status_every
        quiet compare_replicas check_time check_memory fail_fast min_ops seed
    }
    optional {
        /// Returns which directory operations a power loss may undo, or `None` if they are durable at once.
        filesystem, set_filesystem: Filesystem;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_filesystem_is_a_spec_field_and_not_a_system_setting() {
        let spec = Spec::parse("filesystem: posix", "my.yaml").unwrap();
        assert_eq!(spec.filesystem(), Some(Filesystem::Posix));
        assert_eq!(spec.settings[FILESYSTEM].0, "posix");
        assert!(spec.system_settings().is_empty());
        let text = serde_yaml::to_string(&spec).unwrap();
        assert!(text.contains("\nfilesystem: posix\n") && !text.contains(FILESYSTEM));
        assert!(Spec::parse("filesystem: ext4", "my.yaml").is_err());
    }
}
