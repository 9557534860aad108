//! The settings that `--set key=value` accepts for strata, and the server flags that they map to.
//!
//! Every setting that has a default is passed to the server, so `shakedown list` shows the values that are actually
//! used, regardless of the server's own defaults.

use super::shards;
use crate::{Durability, Error, Guarantees, Interval, IntervalSetting, Result, SettingDoc, Unit};
use std::collections::BTreeMap;
use strata::shards::MAX_SHARDS;
use text::similar;
use text::units;

/// A setting with its server flag and its allowed values.
struct Setting {
    key: &'static str,
    flag: &'static str,
    /// Not passed to the server when empty.
    default: &'static str,
    form: Form,
    help: &'static str,
}

enum Form {
    /// An integer with this minimum.
    Count(u64),
    /// A number of shards, which is passed to the server as a list of shard boundaries.
    Shards,
    /// Bytes: `4096`, `64KiB`, `8MiB`.
    Size,
    /// `50ms`, `2s`, `1m`.
    Duration,
    /// One of `a | b | c`.
    Choice(&'static str),
    /// Bytes per second, written as a size.
    Rate,
    /// `always`, `interval=<duration>` or `never`.
    Sync,
    /// `discard`, `trailing=<count>` or `keep-for-followers=<size>`.
    Retention,
    /// `folder`, `bucket` or a URL.
    Archive,
    /// A name from the catalog of planted bugs.
    Bug,
}

/// The flag that sets the archive's location.
const ARCHIVE: &str = "--archive";
/// The value of `archive` that keeps the archive in the run's directory.
pub(super) const OWN_ARCHIVE: &str = "folder";
/// The value that keeps it in the run's bucket.
pub(super) const BUCKET_ARCHIVE: &str = "bucket";

/// Upper bound for checkpoint intervals, far beyond the size of any log.
const MAX_INTERVAL: u64 = 1_000_000_000_000;

pub(super) const INTERVALS: [IntervalSetting; 3] = [
    IntervalSetting {
        key: "checkpoint.every",
        unit: Unit::Entries,
        from: 1,
        to: MAX_INTERVAL,
        never: Some("0"),
    },
    IntervalSetting {
        key: "checkpoint.bytes",
        unit: Unit::Bytes,
        from: 4_096,
        to: MAX_INTERVAL,
        never: None,
    },
    IntervalSetting {
        key: "checkpoint.seconds",
        unit: Unit::SecondsWithUnit,
        from: 1,
        to: 86_400,
        never: None,
    },
];

const SETTINGS: &[Setting] = &[
    Setting {
        key: "checkpoint.every",
        flag: "--checkpoint-entries",
        default: "1000",
        form: Form::Count(0),
        help: "write a checkpoint after this many log entries; 0 disables this trigger",
    },
    Setting {
        key: "checkpoint.bytes",
        flag: "--checkpoint-bytes",
        default: "",
        form: Form::Size,
        help: "write a checkpoint after this many bytes of log",
    },
    Setting {
        key: "checkpoint.seconds",
        flag: "--checkpoint-seconds",
        default: "",
        form: Form::Duration,
        help: "write a checkpoint after this time",
    },
    Setting {
        key: "checkpoint.mode",
        flag: "--checkpoint-mode",
        default: "levels",
        form: Form::Choice("full | incremental | levels"),
        help: "full: write the whole state each time; incremental: write the changes, in one growing chain; levels: write the changes, and merge them so that the chain stays short",
    },
    Setting {
        key: "checkpoint.capture",
        flag: "--capture",
        default: "cow",
        form: Form::Choice("cow | dirty-flush | stop"),
        help: "how a checkpoint captures the state: copy-on-write, writing out the changed pages in the background, or stopping the server (for comparison)",
    },
    Setting {
        key: "checkpoint.rate",
        flag: "--checkpoint-rate",
        default: "",
        form: Form::Size,
        help: "checkpoint write rate in bytes per second; by default 16MiB while there are other writes, and 128MiB otherwise",
    },
    Setting {
        key: "checkpoint.keep",
        flag: "--keep-checkpoints",
        default: "",
        form: Form::Count(1),
        help: "number of restore points to keep",
    },
    Setting {
        key: "load",
        flag: "--load",
        default: "",
        form: Form::Choice("first | later"),
        help: "when a starting server loads its state; first: before serving; later: while serving, with requested keys first",
    },
    Setting {
        key: "memory",
        flag: "--memory",
        default: "",
        form: Form::Size,
        help: "maximum size of the state kept in memory; data that was not used recently stays in the checkpoint",
    },
    Setting {
        key: "log.retention",
        flag: "--log-retention",
        default: "trailing=100",
        form: Form::Retention,
        help: "how much log to keep before a checkpoint: none, a number of entries, or what the slowest follower needs up to a size",
    },
    Setting {
        key: "log.archive",
        flag: "--log-archive",
        default: "remove",
        form: Form::Choice("remove | archive"),
        help: "what to do with log segments that are no longer needed",
    },
    Setting {
        key: "log.segment",
        flag: "--segment-bytes",
        default: "",
        form: Form::Size,
        help: "size of a log segment",
    },
    Setting {
        key: "log.limit",
        flag: "--log-limit",
        default: "",
        form: Form::Size,
        help: "size of the log after the last checkpoint at which writes are rejected; half of it triggers a checkpoint",
    },
    Setting {
        key: "archive",
        flag: ARCHIVE,
        default: "",
        form: Form::Archive,
        help: "where to archive the data for restoring a lost cluster: `folder` for the run's directory, `bucket` for its S3 endpoint, or a URL, with credentials from the environment",
    },
    Setting {
        key: "archive.every",
        flag: "--archive-every",
        default: "",
        form: Form::Duration,
        help: "how often the log is archived, which bounds the data loss if all servers are lost",
    },
    Setting {
        key: "archive.checkpoints",
        flag: "--archive-checkpoint-every",
        default: "",
        form: Form::Duration,
        help: "how often a checkpoint is archived",
    },
    Setting {
        key: "snapshot.every",
        flag: "--snapshot-every",
        default: "",
        form: Form::Duration,
        help: "how often an archived cluster with several shards takes a global snapshot, which bounds the data loss if all servers are lost",
    },
    Setting {
        key: "sync",
        flag: "--sync",
        default: "always",
        form: Form::Sync,
        help: "when the log is made durable",
    },
    Setting {
        key: "disk",
        flag: "--disk",
        default: "direct",
        form: Form::Choice("direct | power-loss"),
        help: "power-loss: a kill also loses what was written but not synced",
    },
    Setting {
        key: "reads",
        flag: "--reads",
        default: "linearizable",
        form: Form::Choice("linearizable | lease | local"),
        help: "lease: the leader serves reads without a quorum check while its lease is valid; local: a follower serves reads from its own state, however stale (unsafe)",
    },
    Setting {
        key: "ack",
        flag: "--ack",
        default: "quorum",
        form: Form::Choice("quorum | leader"),
        help: "leader: a write is acknowledged before it is replicated (unsafe)",
    },
    Setting {
        key: "raft.heartbeat",
        flag: "--heartbeat",
        default: "50ms",
        form: Form::Duration,
        help: "interval between the leader's heartbeats",
    },
    Setting {
        key: "raft.election-timeout",
        flag: "--election-timeout",
        default: "300ms",
        form: Form::Duration,
        help: "minimum time without a heartbeat before a follower starts an election",
    },
    Setting {
        key: "transfer.chunk",
        flag: "--chunk-bytes",
        default: "",
        form: Form::Size,
        help: "size of a snapshot chunk sent to a follower",
    },
    Setting {
        key: "transfer.mode",
        flag: "--transfer-mode",
        default: "delta",
        form: Form::Choice("delta | full"),
        help: "delta: a snapshot transfer sends only the changes since the follower's own checkpoint, if they are still known",
    },
    Setting {
        key: "transfer.rate",
        flag: "--transfer-rate",
        default: "",
        form: Form::Rate,
        help: "maximum rate of a snapshot transfer in bytes per second",
    },
    Setting {
        key: "transfer.window",
        flag: "--transfer-window",
        default: "",
        form: Form::Size,
        help: "maximum number of snapshot bytes in flight that the follower has not acknowledged",
    },
    Setting {
        key: "shards",
        flag: "--shard-bounds",
        default: "",
        form: Form::Shards,
        help: "divide the keys into this many shards, each a separate Raft group on the same servers",
    },
    Setting {
        key: "bug",
        flag: "--bug",
        default: "",
        form: Form::Bug,
        help: "enable a planted bug, to prove that tests find it; needs a strata that was built with the feature `bugs`",
    },
];

/// Returns the documentation of all settings.
pub fn docs() -> Vec<SettingDoc> {
    SETTINGS
        .iter()
        .map(|setting| SettingDoc {
            key: setting.key,
            default: if setting.default.is_empty() {
                crate::SERVER_DEFAULT
            } else {
                setting.default
            },
            allowed: setting.form.allowed(),
            help: setting.help,
        })
        .collect()
}

/// Returns the default of `strata serve` for a setting whose default here differs.
pub(super) fn stock_value(key: &str) -> Option<&'static str> {
    match key {
        "checkpoint.every" => Some("10000"),
        "log.retention" => Some("trailing=500"),
        _ => None,
    }
}

/// Returns the flag of `strata serve` that takes the value of a setting as it is.
pub(super) fn flag(key: &str) -> Option<&'static str> {
    let setting = SETTINGS.iter().find(|setting| setting.key == key)?;
    (!matches!(setting.form, Form::Shards | Form::Archive)).then_some(setting.flag)
}

/// Returns whether a server with existing data can be restarted with a different value of this setting. The disk mode,
/// the planted bug, the shard count and the archive location are fixed.
pub(super) fn can_change_on_restart(key: &str) -> bool {
    let known = SETTINGS.iter().any(|setting| setting.key == key);
    known && !["disk", "bug", "shards", "archive"].contains(&key)
}

/// The validated settings, including defaults.
#[derive(Clone, Debug)]
pub(super) struct Settings {
    values: BTreeMap<&'static str, String>,
}

impl Settings {
    pub(super) fn parse(overrides: &BTreeMap<String, String>) -> Result<Self> {
        let mut values: BTreeMap<_, _> = SETTINGS
            .iter()
            .filter(|setting| !setting.default.is_empty())
            .map(|setting| (setting.key, setting.default.to_owned()))
            .collect();
        for (key, value) in overrides {
            let keys = SETTINGS.iter().map(|setting| setting.key);
            let Some(setting) = SETTINGS.iter().find(|setting| setting.key == key) else {
                return Err(Error::Setting(format!(
                    "strata: unknown setting `{key}`{}; known: {}",
                    similar::hint(key, keys.clone()),
                    keys.collect::<Vec<_>>().join(", ")
                )));
            };
            let number = match setting.form {
                Form::Count(_) => units::count(value).map(|number| number.to_string()),
                _ => None,
            };
            let value = number.as_deref().unwrap_or(value.trim());
            if !setting.form.accepts(value) {
                return Err(Error::Setting(format!(
                    "strata: setting `{key}` cannot be `{value}`; allowed: {}",
                    setting.form.allowed()
                )));
            }
            values.insert(setting.key, value.to_owned());
        }
        Ok(Self { values })
    }

    /// Returns a copy with the given settings changed.
    pub(super) fn with(&self, changed: &BTreeMap<String, String>) -> Result<Self> {
        let retained = self.values.iter();
        let mut overrides: BTreeMap<String, String> = retained
            .map(|(key, value)| ((*key).to_owned(), value.clone()))
            .collect();
        overrides.extend(changed.clone());
        Self::parse(&overrides)
    }

    /// Returns a value that is passed to the servers.
    pub(super) fn get(&self, key: &str) -> Option<String> {
        self.values.get(key).cloned()
    }

    pub(super) fn shards(&self) -> usize {
        let shards = self.values.get("shards");
        shards.and_then(|text| text.parse().ok()).unwrap_or(1)
    }

    /// Returns the archive's location: a URL, or [`OWN_ARCHIVE`].
    pub(super) fn archive(&self) -> Option<&str> {
        self.values.get("archive").map(String::as_str)
    }

    /// Returns the server's flags and their values in documentation order, except for `--archive`.
    pub(super) fn arguments(&self) -> Vec<String> {
        SETTINGS
            .iter()
            .filter(|setting| setting.flag != ARCHIVE)
            .filter_map(|setting| {
                let value = self.values.get(setting.key)?;
                let value = match setting.form {
                    Form::Shards if self.shards() < 2 => return None,
                    Form::Shards => shards::bounds(self.shards()),
                    _ => value.clone(),
                };
                Some([setting.flag.to_owned(), value])
            })
            .flatten()
            .collect()
    }

    /// Returns the guarantees in system-independent terms. If several checkpoint triggers are set, the first in
    /// documentation order is reported.
    pub(super) fn guarantees(&self) -> Guarantees {
        let value = |key| self.values.get(key).map(String::as_str);
        let entries = value("checkpoint.every")
            .and_then(|text| text.parse().ok())
            .filter(|entries| *entries > 0);
        let interval = None
            .or_else(|| entries.map(Interval::Entries))
            .or_else(|| Some(Interval::Bytes(bytes(value("checkpoint.bytes")?)?)))
            .or_else(|| {
                let time = units::duration(value("checkpoint.seconds")?)?;
                Some(Interval::Seconds(time.as_secs_f64()))
            })
            .unwrap_or(Interval::Never);
        let durability = match value("sync") {
            Some("always") => Some(Durability::Always),
            Some("never") => Some(Durability::Checkpointed),
            Some(other) => other
                .strip_prefix("interval=")
                .and_then(units::duration)
                .map(|time| Durability::WithinSeconds(time.as_secs_f64())),
            None => None,
        };
        Guarantees {
            interval: Some(interval),
            durability,
            kill_loses_unsynced: value("disk") == Some("power-loss"),
        }
    }
}

impl Form {
    fn allowed(&self) -> &'static str {
        match self {
            Form::Count(0) => "a whole number from 0",
            Form::Count(_) => "a whole number from 1",
            Form::Shards => "a whole number from 1 to 256",
            Form::Size => "bytes, such as 4096, 64KiB or 8MiB",
            Form::Duration => "a duration, such as 50ms, 2s or 1m",
            Form::Choice(allowed) => allowed,
            Form::Rate => "bytes per second, such as 512KiB or 8MiB",
            Form::Sync => "always | interval=<duration, such as 100ms> | never",
            Form::Retention => {
                "discard | trailing=<entries, such as 100> | keep-for-followers=<bytes, such as 64MiB>"
            }
            Form::Archive => {
                "folder | bucket | a URL, such as s3://bucket/path or webhdfs://host:port/path"
            }
            Form::Bug => "a name that `shakedown sim --list-bugs` prints",
        }
    }

    fn accepts(&self, value: &str) -> bool {
        match self {
            Form::Shards => value.parse().is_ok_and(|n| (1..=MAX_SHARDS).contains(&n)),
            Form::Count(min) => value.parse::<u64>().is_ok_and(|n| n >= *min),
            Form::Size | Form::Rate => bytes(value).is_some_and(|bytes| bytes > 0),
            Form::Duration => units::duration(value).is_some_and(|time| !time.is_zero()),
            Form::Choice(choices) => choices.split(" | ").any(|choice| choice == value),
            Form::Sync => match value.split_once('=') {
                None => matches!(value, "always" | "never"),
                Some((word, every)) => word == "interval" && Form::Duration.accepts(every),
            },
            Form::Retention => match value.split_once('=') {
                None => value == "discard",
                Some(("trailing", entries)) => Form::Count(0).accepts(entries),
                Some(("keep-for-followers", max)) => Form::Size.accepts(max),
                Some(_) => false,
            },
            Form::Archive => {
                [OWN_ARCHIVE, BUCKET_ARCHIVE].contains(&value) || value.contains("://")
            }
            Form::Bug => strata::bugs::Bug::from_name(value).is_some(),
        }
    }
}

/// Parses a size, which is a plain number of bytes or a number with a unit.
fn bytes(value: &str) -> Option<u64> {
    units::Unit::Bytes.count(value).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(pairs: &[(&str, &str)]) -> Result<Settings> {
        let overrides = pairs
            .iter()
            .map(|(key, value)| (key.to_string(), value.to_string()))
            .collect();
        Settings::parse(&overrides)
    }

    #[test]
    fn chosen_settings_replace_defaults_and_become_flags() {
        let arguments = parse(&[("sync", "interval=20ms"), ("checkpoint.bytes", "8MiB")])
            .unwrap()
            .arguments()
            .join(" ");
        assert_eq!(
            arguments,
            "--checkpoint-entries 1000 --checkpoint-bytes 8MiB --checkpoint-mode levels \
             --capture cow --log-retention trailing=100 --log-archive remove --sync interval=20ms \
             --disk direct --reads linearizable --ack quorum --heartbeat 50ms \
             --election-timeout 300ms --transfer-mode delta"
        );
    }

    #[test]
    fn changing_one_setting_keeps_the_others() {
        let changed = BTreeMap::from([("checkpoint.every".to_owned(), "7".to_owned())]);
        let overrides = parse(&[("sync", "never"), ("checkpoint.every", "0")]).unwrap();
        let arguments = overrides.with(&changed).unwrap().arguments().join(" ");
        assert!(arguments.starts_with("--checkpoint-entries 7 "));
        assert!(arguments.contains("--sync never "), "{arguments}");
        assert!(can_change_on_restart("checkpoint.every") && !can_change_on_restart("disk"));
        assert!(!can_change_on_restart("shards") && !can_change_on_restart("archive"));
    }

    #[test]
    fn every_recovery_setting_maps_to_its_flag() {
        for (key, value, flag) in [
            ("checkpoint.every", "0", "--checkpoint-entries 0"),
            ("checkpoint.mode", "full", "--checkpoint-mode full"),
            (
                "checkpoint.mode",
                "incremental",
                "--checkpoint-mode incremental",
            ),
            ("checkpoint.capture", "dirty-flush", "--capture dirty-flush"),
            ("checkpoint.capture", "stop", "--capture stop"),
            ("checkpoint.keep", "5", "--keep-checkpoints 5"),
            ("log.retention", "discard", "--log-retention discard"),
            ("log.retention", "trailing=0", "--log-retention trailing=0"),
            (
                "log.retention",
                "keep-for-followers=64MiB",
                "--log-retention keep-for-followers=64MiB",
            ),
            ("log.archive", "archive", "--log-archive archive"),
            ("shards", "3", "--shard-bounds 001/,002/"),
            ("archive.every", "2s", "--archive-every 2s"),
            ("archive.checkpoints", "5s", "--archive-checkpoint-every 5s"),
            ("reads", "lease", "--reads lease"),
            ("transfer.mode", "full", "--transfer-mode full"),
            ("transfer.rate", "8MiB", "--transfer-rate 8MiB"),
            ("transfer.window", "1MiB", "--transfer-window 1MiB"),
            ("bug", "ack-before-sync", "--bug ack-before-sync"),
        ] {
            let arguments = parse(&[(key, value)]).unwrap().arguments().join(" ");
            assert!(
                format!("{arguments} ").contains(&format!("{flag} ")),
                "{key}={value}: {arguments}"
            );
        }
    }

    #[test]
    fn settings_map_to_system_independent_guarantees() {
        let guarantees_for = |pairs: &[(&str, &str)]| {
            let Guarantees {
                interval,
                durability,
                ..
            } = parse(pairs).unwrap().guarantees();
            (interval.unwrap(), durability.unwrap())
        };
        assert_eq!(
            guarantees_for(&[]),
            (Interval::Entries(1_000), Durability::Always)
        );
        let never = ("checkpoint.every", "0");
        assert_eq!(
            guarantees_for(&[never, ("sync", "interval=500ms")]),
            (Interval::Never, Durability::WithinSeconds(0.5))
        );
        assert_eq!(
            guarantees_for(&[never, ("checkpoint.bytes", "8MiB"), ("sync", "never")]),
            (Interval::Bytes(8 << 20), Durability::Checkpointed)
        );
        assert_eq!(
            guarantees_for(&[never, ("checkpoint.seconds", "2m")]).0,
            Interval::Seconds(120.0)
        );
    }

    #[test]
    fn an_unknown_key_is_refused_with_the_nearest_and_the_list() {
        let error = parse(&[("checkpoint.evry", "9")]).unwrap_err().to_string();
        assert!(
            error.starts_with(
                "strata: unknown setting `checkpoint.evry`; did you mean `checkpoint.every`?; \
                 known: checkpoint.every, checkpoint.bytes,"
            ),
            "{error}"
        );
    }

    #[test]
    fn a_bad_value_is_refused_with_its_key_and_what_is_allowed() {
        for (key, value, allowed) in [
            ("checkpoint.every", "often", "a whole number from 0"),
            ("checkpoint.keep", "0", "a whole number from 1"),
            ("checkpoint.mode", "partial", "full | incremental | levels"),
            (
                "log.retention",
                "trailing",
                "discard | trailing=<entries, such as 100> | keep-for-followers=<bytes, such as 64MiB>",
            ),
            (
                "log.retention",
                "keep-for-followers=0",
                "discard | trailing=<entries, such as 100> | keep-for-followers=<bytes, such as 64MiB>",
            ),
            (
                "transfer.rate",
                "8MB/s",
                "bytes per second, such as 512KiB or 8MiB",
            ),
            (
                "checkpoint.bytes",
                "8 pages",
                "bytes, such as 4096, 64KiB or 8MiB",
            ),
            ("raft.heartbeat", "50", "a duration, such as 50ms, 2s or 1m"),
            ("reads", "fast", "linearizable | lease | local"),
            (
                "archive",
                "backup",
                "folder | bucket | a URL, such as s3://bucket/path or webhdfs://host:port/path",
            ),
            (
                "bug",
                "gremlin",
                "a name that `shakedown sim --list-bugs` prints",
            ),
            (
                "sync",
                "interval",
                "always | interval=<duration, such as 100ms> | never",
            ),
            (
                "sync",
                "interval=0ms",
                "always | interval=<duration, such as 100ms> | never",
            ),
        ] {
            assert_eq!(
                parse(&[(key, value)]).unwrap_err().to_string(),
                format!("strata: setting `{key}` cannot be `{value}`; allowed: {allowed}")
            );
        }
    }

    #[test]
    fn every_default_is_an_allowed_value() {
        for setting in SETTINGS {
            assert!(
                setting.default.is_empty() || setting.form.accepts(setting.default),
                "{}",
                setting.key
            );
        }
    }
}
