//! What `--set key=value` accepts for strata, and the server's flags that it becomes.
//!
//! Every setting that has a default is passed to the server, so what `shakedown list` shows is what
//! runs, whatever the server's own defaults are.

use super::shards;
use crate::{Durability, Error, Guarantees, Interval, IntervalSetting, Result, SettingDoc, Unit};
use std::collections::BTreeMap;
use strata::shards::MAX_SHARDS;
use text::similar;
use text::units;

/// One setting: its name, the server's flag, and what it may be.
struct Setting {
    key: &'static str,
    flag: &'static str,
    /// Not passed to the server when empty.
    default: &'static str,
    form: Form,
    help: &'static str,
}

enum Form {
    /// A whole number, at least this.
    Count(u64),
    /// How many; the server is told where they begin.
    Shards,
    /// Bytes: `4096`, `64KiB`, `8MiB`.
    Size,
    /// `50ms`, `2s`, `1m`.
    Duration,
    /// One of `a | b | c`.
    Choice(&'static str),
    /// Bytes in a second, written as a size.
    Rate,
    /// `always`, `interval=<duration>` or `never`.
    Sync,
    /// `discard`, `trailing=<count>` or `keep-for-followers=<size>`.
    Retention,
    /// `folder` or a URL.
    Archive,
    /// A name of the catalogue of planted bugs.
    Bug,
}

/// The flag that names the archive.
const ARCHIVE: &str = "--archive";
/// An archive in the run's own folder.
pub(super) const OWN_ARCHIVE: &str = "folder";

/// Far beyond what a log holds.
const MOST: u64 = 1_000_000_000_000;

pub(super) const INTERVALS: [IntervalSetting; 3] = [
    IntervalSetting {
        key: "checkpoint.every",
        unit: Unit::Entries,
        from: 1,
        to: MOST,
        never: Some("0"),
    },
    IntervalSetting {
        key: "checkpoint.bytes",
        unit: Unit::Bytes,
        from: 4_096,
        to: MOST,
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
        help: "write a checkpoint after this many log entries; 0: never for their number",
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
        help: "full: all of the state each time; incremental: what changed, in one growing chain; levels: what changed, merged so that the chain stays short",
    },
    Setting {
        key: "checkpoint.capture",
        flag: "--capture",
        default: "cow",
        form: Form::Choice("cow | dirty-flush | stop"),
        help: "how a checkpoint gets hold of the state: copy-on-write, writing out the changed pages in the background, or stopping the server (for comparison)",
    },
    Setting {
        key: "checkpoint.rate",
        flag: "--checkpoint-rate",
        default: "",
        form: Form::Size,
        help: "bytes per second that a checkpoint is written at; unless set, 16MiB while anything else is written, and else 128MiB",
    },
    Setting {
        key: "checkpoint.keep",
        flag: "--keep-checkpoints",
        default: "",
        form: Form::Count(1),
        help: "restore points that are kept",
    },
    Setting {
        key: "load",
        flag: "--load",
        default: "",
        form: Form::Choice("first | later"),
        help: "when a server that starts loads its state: while it serves, what is asked for before the rest, or first of all",
    },
    Setting {
        key: "memory",
        flag: "--memory",
        default: "",
        form: Form::Size,
        help: "most of the state that is kept in memory; what was not used lately stays in the checkpoint",
    },
    Setting {
        key: "log.retention",
        flag: "--log-retention",
        default: "trailing=100",
        form: Form::Retention,
        help: "what stays of the log before a checkpoint: nothing, so many entries, or what the slowest follower needs up to a size",
    },
    Setting {
        key: "log.archive",
        flag: "--log-archive",
        default: "remove",
        form: Form::Choice("remove | archive"),
        help: "what becomes of files of the log that are no longer needed",
    },
    Setting {
        key: "log.segment",
        flag: "--segment-bytes",
        default: "",
        form: Form::Size,
        help: "size of a file of the log",
    },
    Setting {
        key: "log.limit",
        flag: "--log-limit",
        default: "",
        form: Form::Size,
        help: "log beyond the last checkpoint at which writes are refused; from half of it on a checkpoint is due",
    },
    Setting {
        key: "archive",
        flag: ARCHIVE,
        default: "",
        form: Form::Archive,
        help: "where everything is archived that a lost cluster needs: a folder of the run, or a URL, whose credentials come from the environment",
    },
    Setting {
        key: "archive.every",
        flag: "--archive-every",
        default: "",
        form: Form::Duration,
        help: "how often the log is archived: what a loss of all servers may take",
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
        help: "how often an archived cluster of several shards takes a snapshot over all of them: what a loss of all servers may take",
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
        help: "lease: the leader answers without asking the others while it trusts its clock; local: a follower answers from its own state, however old (unsafe)",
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
        help: "how often a leader is heard of",
    },
    Setting {
        key: "raft.election-timeout",
        flag: "--election-timeout",
        default: "300ms",
        form: Form::Duration,
        help: "least silence after which a leader is taken for dead",
    },
    Setting {
        key: "transfer.chunk",
        flag: "--chunk-bytes",
        default: "",
        form: Form::Size,
        help: "size of a piece of an image sent to a follower",
    },
    Setting {
        key: "transfer.mode",
        flag: "--transfer-mode",
        default: "delta",
        form: Form::Choice("delta | full"),
        help: "delta: an image brings only what changed since the follower's own checkpoint, where that is still known",
    },
    Setting {
        key: "transfer.rate",
        flag: "--transfer-rate",
        default: "",
        form: Form::Rate,
        help: "most bytes a second that an image takes",
    },
    Setting {
        key: "transfer.window",
        flag: "--transfer-window",
        default: "",
        form: Form::Size,
        help: "bytes of an image that may be under way before the follower has confirmed them",
    },
    Setting {
        key: "shards",
        flag: "--shard-bounds",
        default: "",
        form: Form::Shards,
        help: "divide the keys into so many shards, each a Raft group of its own on the same servers",
    },
    Setting {
        key: "bug",
        flag: "--bug",
        default: "",
        form: Form::Bug,
        help: "carry a bug, to prove that tests find it; needs a strata that was built with the feature `bugs`",
    },
];

/// The settings as documentation.
pub fn docs() -> Vec<SettingDoc> {
    SETTINGS
        .iter()
        .map(|setting| SettingDoc {
            key: setting.key,
            default: if setting.default.is_empty() {
                crate::SERVERS_OWN
            } else {
                setting.default
            },
            allowed: setting.form.allowed(),
            help: setting.help,
        })
        .collect()
}

/// Whether a server with data can be started again with another value of it: not what says how its disk or its code
/// behave, how its keys are divided, and where its archive is.
pub(super) fn outlives_restart(key: &str) -> bool {
    let known = SETTINGS.iter().any(|setting| setting.key == key);
    known && !["disk", "bug", "shards", "archive"].contains(&key)
}

/// The chosen settings, checked, defaults filled in.
#[derive(Clone, Debug)]
pub(super) struct Settings {
    values: BTreeMap<&'static str, String>,
}

impl Settings {
    pub(super) fn parse(chosen: &BTreeMap<String, String>) -> Result<Self> {
        let mut values: BTreeMap<_, _> = SETTINGS
            .iter()
            .filter(|setting| !setting.default.is_empty())
            .map(|setting| (setting.key, setting.default.to_owned()))
            .collect();
        for (key, value) in chosen {
            let keys = SETTINGS.iter().map(|setting| setting.key);
            let Some(setting) = SETTINGS.iter().find(|setting| setting.key == key) else {
                return Err(Error::Setting(format!(
                    "strata: unknown setting `{key}`{}; known: {}",
                    similar::hint(key, keys.clone()),
                    keys.collect::<Vec<_>>().join(", ")
                )));
            };
            let value = value.trim();
            if !setting.form.accepts(value) {
                return Err(Error::Setting(format!(
                    "strata: setting `{key}` can't be `{value}`; allowed: {}",
                    setting.form.allowed()
                )));
            }
            values.insert(setting.key, value.to_owned());
        }
        Ok(Self { values })
    }

    /// These with some of them changed.
    pub(super) fn with(&self, changed: &BTreeMap<String, String>) -> Result<Self> {
        let kept = self.values.iter();
        let mut chosen: BTreeMap<String, String> = kept
            .map(|(key, value)| ((*key).to_owned(), value.clone()))
            .collect();
        chosen.extend(changed.clone());
        Self::parse(&chosen)
    }

    pub(super) fn shards(&self) -> usize {
        let shards = self.values.get("shards");
        shards.and_then(|text| text.parse().ok()).unwrap_or(1)
    }

    /// Where it archives: a URL, or [`OWN_ARCHIVE`].
    pub(super) fn archive(&self) -> Option<&str> {
        self.values.get("archive").map(String::as_str)
    }

    /// The server's arguments but for its archive, flag and value in turn, in the order of the documentation.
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

    /// What is promised, in the terms of all systems. Of several triggers the first in the documentation is taken.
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
            Form::Size => "bytes, as 4096, 64KiB or 8MiB",
            Form::Duration => "a time with its unit, as 50ms, 2s or 1m",
            Form::Choice(allowed) => allowed,
            Form::Rate => "bytes per second, as 512KiB or 8MiB",
            Form::Sync => "always | interval=<time, as 100ms> | never",
            Form::Retention => {
                "discard | trailing=<entries, as 100> | keep-for-followers=<bytes, as 64MiB>"
            }
            Form::Archive => "folder | a URL, as s3://bucket/folder or webhdfs://host:port/folder",
            Form::Bug => "a name that `shakedown sim --list-bugs` prints",
        }
    }

    fn accepts(&self, value: &str) -> bool {
        match self {
            Form::Shards => value.parse().is_ok_and(|n| (1..=MAX_SHARDS).contains(&n)),
            Form::Count(least) => value.parse::<u64>().is_ok_and(|n| n >= *least),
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
                Some(("keep-for-followers", most)) => Form::Size.accepts(most),
                Some(_) => false,
            },
            Form::Archive => value == OWN_ARCHIVE || value.contains("://"),
            Form::Bug => strata::bugs::find(value).is_some(),
        }
    }
}

/// A size in the form that is allowed for one.
fn bytes(value: &str) -> Option<u64> {
    value.parse().ok().or_else(|| units::size(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(pairs: &[(&str, &str)]) -> Result<Settings> {
        let chosen = pairs
            .iter()
            .map(|(key, value)| (key.to_string(), value.to_string()))
            .collect();
        Settings::parse(&chosen)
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
    fn what_is_changed_later_leaves_the_rest_as_it_is() {
        let changed = BTreeMap::from([("checkpoint.every".to_owned(), "7".to_owned())]);
        let chosen = parse(&[("sync", "never"), ("checkpoint.every", "0")]).unwrap();
        let arguments = chosen.with(&changed).unwrap().arguments().join(" ");
        assert!(arguments.starts_with("--checkpoint-entries 7 "));
        assert!(arguments.contains("--sync never "), "{arguments}");
        assert!(outlives_restart("checkpoint.every") && !outlives_restart("disk"));
        assert!(!outlives_restart("shards") && !outlives_restart("archive"));
    }

    #[test]
    fn every_trade_off_of_recovery_can_be_chosen_and_reaches_its_flag() {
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
    fn what_the_settings_promise_is_told_in_the_terms_of_all_systems() {
        let promised = |pairs: &[(&str, &str)]| {
            let Guarantees {
                interval,
                durability,
                ..
            } = parse(pairs).unwrap().guarantees();
            (interval.unwrap(), durability.unwrap())
        };
        assert_eq!(
            promised(&[]),
            (Interval::Entries(1_000), Durability::Always)
        );
        let never = ("checkpoint.every", "0");
        assert_eq!(
            promised(&[never, ("sync", "interval=500ms")]),
            (Interval::Never, Durability::WithinSeconds(0.5))
        );
        assert_eq!(
            promised(&[never, ("checkpoint.bytes", "8MiB"), ("sync", "never")]),
            (Interval::Bytes(8 << 20), Durability::Checkpointed)
        );
        assert_eq!(
            promised(&[never, ("checkpoint.seconds", "2m")]).0,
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
                "discard | trailing=<entries, as 100> | keep-for-followers=<bytes, as 64MiB>",
            ),
            (
                "log.retention",
                "keep-for-followers=0",
                "discard | trailing=<entries, as 100> | keep-for-followers=<bytes, as 64MiB>",
            ),
            (
                "transfer.rate",
                "8MB/s",
                "bytes per second, as 512KiB or 8MiB",
            ),
            (
                "checkpoint.bytes",
                "8 pages",
                "bytes, as 4096, 64KiB or 8MiB",
            ),
            (
                "raft.heartbeat",
                "50",
                "a time with its unit, as 50ms, 2s or 1m",
            ),
            ("reads", "fast", "linearizable | lease | local"),
            (
                "archive",
                "backup",
                "folder | a URL, as s3://bucket/folder or webhdfs://host:port/folder",
            ),
            (
                "bug",
                "gremlin",
                "a name that `shakedown sim --list-bugs` prints",
            ),
            (
                "sync",
                "interval",
                "always | interval=<time, as 100ms> | never",
            ),
            (
                "sync",
                "interval=0ms",
                "always | interval=<time, as 100ms> | never",
            ),
        ] {
            assert_eq!(
                parse(&[(key, value)]).unwrap_err().to_string(),
                format!("strata: setting `{key}` can't be `{value}`; allowed: {allowed}")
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
