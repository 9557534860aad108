//! The settings of a run, read from a YAML spec and overridden by flags.
//!
//! The resolved spec is stored as `spec.yaml` in the run directory, so that the run can be repeated and its report can
//! state what was tested.

use crate::exit::{At as _, Failure, Result};
use nemesis::ScheduledFault;
use renamed::RENAMED;
use serde::{Deserialize, Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use systems::MAX_NODES;
use testbed::disk::Filesystem;
use text::units::field;
use text::yaml::Document;

pub mod disk_speed;
pub mod files;
pub mod link;
pub mod load;
pub(crate) mod paths;
pub(crate) mod renamed;
pub mod repeat;
pub(crate) mod resolve;
mod scalars;
pub(crate) mod scenario;
pub(crate) mod secrets;
pub mod stored;
mod system_defaults;

pub(crate) use resolve::Adaptable;

/// The value of `--nemesis` that disables faults.
const NO_FAULTS: &str = "none";

/// With this exponent, one key gets nearly all writes.
const MAX_SKEW: f64 = 4.0;

/// Reads a configuration file. An error names the file.
pub(crate) fn settings(path: &Path) -> Result<String> {
    text::input::read_config(path).usage_at(path)
}

/// Returns a usage error for `problem`, with the location in the spec file of the field that it names.
pub(crate) fn with_location(path: &Path, problem: &str) -> Failure {
    let origin = path.display().to_string();
    let quoted = problem.split('`').skip(1).step_by(2);
    let fields: Vec<String> = problem
        .split(':')
        .next()
        .map(str::to_owned)
        .into_iter()
        .chain(quoted.map(|name| format!("settings.{name}")))
        .collect();
    let fields: Vec<&str> = fields.iter().map(String::as_str).collect();
    let with_location = settings(path).and_then(|text| {
        let document = Document::new(&text, &origin).map_err(Failure::usage)?;
        Ok(document.with_renamed(RENAMED).error_at(&fields, problem))
    });
    with_location.map_or_else(|failure| failure, Failure::usage)
}

/// All settings of a run. Absent fields take the default of `shakedown test`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, expecting = "struct Spec")]
pub(crate) struct TestSpec {
    /// Name of the test, and of its directory under `runs/`.
    pub name: String,
    pub system: String,
    /// Settings of the system, as documented by `shakedown list`.
    pub settings: BTreeMap<String, Setting>,
    /// `auto`, `netns`, `loopback`, `ssh` or `vagrant`.
    pub env: String,
    /// For `ssh`, the file that lists the machines; for `vagrant`, the directory of the Vagrantfile.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inventory: Option<PathBuf>,
    pub nodes: usize,
    /// The limits of the network between the servers, from the end of the prefill on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub link: Option<link::Link>,
    /// The limits of each server's disk, from the end of the prefill on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_speed: Option<disk_speed::DiskSpeed>,
    /// A backup file from which the cluster is restored before the prefill.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data: Option<PathBuf>,
    pub workloads: Vec<String>,
    /// Bytes that are written before the run, under keys that no workload uses.
    pub prefill: Size,
    /// Number of writes that overwrite prefilled keys after the prefill, so that the state has old versions.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "field::optional_count")]
    pub overwrites: Option<u64>,
    /// Whether the prefill and the background load use the description's `tuning.batch` and `tuning.grpc`.
    /// That is faster, but each batch is one entry of the log.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub bulk_writes: bool,
    /// Whether to run the system's maintenance tasks before and during the load. By default, only a tuning runs them.
    #[serde(alias = "upkeep")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<bool>,
    /// The kinds of traffic of the description to send during the load. An exploration draws them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub traffic: Vec<String>,
    /// Whether errors that a server logs and survives fail the run, as they do in an exploration.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub strict_logs: bool,
    /// Logged errors that do not fail the run, masked as in a finding. An exploration lists those that it has reported already.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ignored_errors: Vec<String>,
    /// Unchecked bulk writes during the load.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub background: Option<Background>,
    /// The directory with the server program that the fault `upgrade` upgrades to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upgrade_to: Option<PathBuf>,
    /// Whether to skip the rollback to the old release.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub upgrade_once: bool,
    /// Kinds of fault to inject, or one scenario by its name or file. If empty, no faults are injected.
    pub nemesis: Vec<String>,
    /// Maximum number of random faults that are active at the same time. The default is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overlap: Option<usize>,
    /// An explicit list of timed faults, in the format of `--plan --json`. It replaces the random faults from
    /// `nemesis`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub schedule: Vec<ScheduledFault>,
    /// Scale factor for the durations of random faults and the pauses between them.
    #[serde(alias = "stretch")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault_time_scale: Option<u32>,
    /// Which directory operations a power loss may undo. [`resolve`] makes it `ordered` unless it is given. It is `None` in the
    /// stored spec of a run whose directory operations were durable at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub filesystem: Option<Filesystem>,
    /// Length of the main phase.
    pub time: Span,
    /// Target rate of all clients together, in operations per second.
    #[serde(deserialize_with = "field::rate")]
    pub rate: u64,
    /// Number of clients whose operations are recorded in the history.
    pub clients: usize,
    /// Rates and read percentages for individual servers. The first rule that matches a server applies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub load: Vec<load::LoadRule>,
    /// Timeout of each operation.
    pub deadline: Span,
    /// Maximum time from a server's start to its first response. It replaces the system's own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub startup_timeout: Option<Span>,
    /// Interval between two probes on the same kind of connection.
    pub probe_every: Span,
    /// Interval between status requests to each server.
    pub status_every: Span,
    /// Time without faults before the final reads.
    #[serde(alias = "quiet")]
    pub quiet_period: Span,
    /// Whether to compare the servers' local copies, if the system can read them.
    #[serde(skip_serializing_if = "Clone::clone")]
    pub compare_replicas: bool,
    /// Time limit of each checker. `check_memory` is its memory limit.
    pub check_time: Span,
    pub check_memory: Size,
    /// Whether to stop the load as soon as a violation is detected.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub fail_fast: bool,
    /// How often the faults have reproduced the finding that the spec repeats.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure_rate: Option<results::explore::FailureRate>,
    /// Minimum number of successful operations. With fewer, the verdict is unknown.
    #[serde(deserialize_with = "field::count")]
    pub min_ops: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seed: Option<u64>,
    /// The fields that were given the value of their default, and must therefore not be adapted.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub explicit: BTreeSet<Adaptable>,
}

/// Writes that fill the log and change the state, so that there is something to checkpoint and to recover. They are
/// neither recorded nor checked.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Background {
    /// Target rate of all writers together, in writes per second.
    #[serde(deserialize_with = "field::rate")]
    pub rate: u64,
    pub clients: usize,
    /// Size of each value.
    pub value: Size,
    /// Number of distinct keys. 0 means as many as the prefill wrote, and at least 1,000.
    #[serde(deserialize_with = "field::count")]
    pub keys: u64,
    /// The exponent of a Zipf distribution of the keys. Without one, all keys are equally likely.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skew: Option<f64>,
}

impl Default for Background {
    fn default() -> Self {
        Self {
            rate: 2_000,
            clients: 16,
            value: Size(1 << 10),
            keys: 0,
            skew: None,
        }
    }
}

/// A value of a setting, as written: `1000`, `50ms`, `always`, `true`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Setting(pub String);

/// A duration written with its unit: `30s`, `1m 30s`, `20ms`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span(pub Duration);

/// A number of bytes written with its unit: `64MiB`, `1GB`, `4096B`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Size(pub u64);

impl Default for TestSpec {
    fn default() -> Self {
        Self {
            name: "test".into(),
            system: "strata".into(),
            settings: BTreeMap::new(),
            env: "auto".into(),
            inventory: None,
            nodes: 5,
            link: None,
            disk_speed: None,
            data: None,
            workloads: vec!["register".into(), "ledger".into()],
            prefill: Size(1 << 20),
            overwrites: None,
            bulk_writes: false,
            maintenance: None,
            traffic: Vec::new(),
            strict_logs: false,
            ignored_errors: Vec::new(),
            background: None,
            upgrade_to: None,
            upgrade_once: false,
            nemesis: nemesis::DEFAULT_KINDS.map(|kind| kind.to_string()).to_vec(),
            overlap: None,
            schedule: Vec::new(),
            fault_time_scale: None,
            filesystem: None,
            time: Span(Duration::from_secs(60)),
            rate: 800,
            clients: 20,
            load: Vec::new(),
            deadline: Span(Duration::from_secs(2)),
            startup_timeout: None,
            probe_every: Span(Duration::from_millis(20)),
            status_every: Span(Duration::from_millis(50)),
            quiet_period: Span(Duration::from_secs(3)),
            compare_replicas: true,
            check_time: Span(Duration::from_secs(120)),
            check_memory: Size(2 << 30),
            fail_fast: false,
            failure_rate: None,
            min_ops: 1_000,
            seed: None,
            explicit: BTreeSet::new(),
        }
    }
}

impl TestSpec {
    /// Parses a spec that came from `origin`.
    pub fn parse(text: &str, origin: &str) -> Result<Self> {
        let document = Document::new(text, origin).map_err(Failure::usage)?;
        match document.read::<serde_yaml::Value>() {
            Ok(serde_yaml::Value::Null) => Ok(Self::default()),
            // The `spec.yaml` of a run directory has the spec nested under `spec`.
            Ok(value) if value.get("spec").is_some() => {
                Ok(stored::SavedSpec::parse(text, origin)?.spec)
            }
            _ => document
                .with_renamed(RENAMED)
                .read()
                .map_err(Failure::usage),
        }
    }

    /// Returns whether a spec has a field of this name. Other names are settings of the system.
    pub fn has_field(name: &str) -> bool {
        let field = serde_yaml::Mapping::from_iter([(name.into(), serde_yaml::Value::Null)]);
        !text::yaml::has_unknown_field::<Self>(&field.into())
    }

    /// Applies `--set key=value`.
    pub fn set(&mut self, assignment: &str) -> Result<()> {
        let (key, value) = assignment
            .split_once('=')
            .filter(|(key, value)| !key.trim().is_empty() && !value.trim().is_empty())
            .ok_or_else(|| Failure::usage(format!("--set {assignment}: expected key=value")))?;
        self.settings
            .insert(key.trim().to_owned(), Setting(value.trim().to_owned()));
        Ok(())
    }

    /// Applies `--nemesis`, which replaces all faults of the file.
    pub fn set_nemesis(&mut self, names: &[String]) {
        self.nemesis = names.to_vec();
        self.nemesis.retain(|name| name != NO_FAULTS);
        self.make_explicit(Adaptable::Nemesis);
        if !self.schedule.is_empty() {
            crate::progress::warn("--nemesis replaces the `schedule` of the file");
            self.schedule.clear();
            self.load.retain(|rule| rule.during.is_none());
        }
    }

    /// Applies each `--set key=value`, and replaces the secrets among all settings by references.
    pub fn set_all(&mut self, assignments: &[String]) -> Result<()> {
        self.conceal_secrets();
        for assignment in assignments {
            self.set(assignment)?;
            // A value that a later flag replaces is still on the command line, which is stored.
            self.conceal_secrets();
        }
        Ok(())
    }

    /// Checks what can be checked without an environment; an error names the field.
    pub fn validate(&self) -> Result<()> {
        let bounds = [
            ("nodes", self.nodes as u64, 1, MAX_NODES as u64),
            ("clients", self.clients as u64, 1, 1_024),
            ("overlap", self.overlap.unwrap_or(1) as u64, 1, 9),
            ("rate", self.rate, 1, 10_000_000),
            ("time", self.time.0.as_secs(), 1, 86_400),
            ("deadline", self.deadline.millis(), 10, 60_000),
            (
                "startup_timeout",
                self.startup_timeout
                    .map_or(1, |timeout| timeout.0.as_secs()),
                1,
                86_400,
            ),
            ("probe_every", self.probe_every.millis(), 2, 10_000),
            ("status_every", self.status_every.millis(), 10, 10_000),
            (
                "fault_time_scale",
                self.fault_time_scale.unwrap_or(1).into(),
                1,
                100,
            ),
            ("quiet_period", self.quiet_period.0.as_secs(), 0, 600),
            ("prefill", self.prefill.0 >> 20, 0, 16_384),
            (
                "overwrites",
                self.overwrites.unwrap_or_default(),
                0,
                100_000_000,
            ),
        ];
        within(&bounds)?;
        if let Some(background) = &self.background {
            background.validate()?;
        }
        if let Some(link) = &self.link {
            link.validate(self.environment())?;
        }
        if let Some(disk_speed) = &self.disk_speed {
            disk_speed.validate(self.environment())?;
        }
        self.load.iter().try_for_each(|rule| rule.validate(self))?;
        if self.workloads.is_empty() {
            return Err(Failure::usage("workloads: at least one is needed"));
        }
        check_name(&self.name)
    }

    /// Returns the time and memory budget of each checker.
    pub fn check_budget(&self) -> checker::Budget {
        checker::Budget {
            time: self.check_time.0,
            memory: self.check_memory.0 as usize,
        }
    }

    /// Returns the rate of the background writes. Without them, about half of the operations of a workload write.
    pub fn writes_per_s(&self) -> u64 {
        let background = self.background.as_ref();
        background.map_or(self.rate.div_ceil(2), |load| load.rate)
    }

    /// Returns the limits of the network and the disks, the user's data and the skew of the keys, as names and values for a report.
    pub fn conditions(&self) -> Vec<(String, String)> {
        let skew = self.background.as_ref().and_then(|load| load.skew);
        let all = [
            ("link", self.link.as_ref().map(ToString::to_string)),
            (
                "disk speed",
                self.disk_speed.as_ref().map(ToString::to_string),
            ),
            (
                "data",
                self.data
                    .as_ref()
                    .map(|_| "restored from your backup".into()),
            ),
            (
                "keys",
                skew.map(|skew| format!("skewed, with the exponent {skew}")),
            ),
        ];
        all.into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), value?)))
            .collect()
    }

    /// Returns the settings for the system's adapter.
    pub fn system_settings(&self) -> BTreeMap<String, String> {
        self.settings
            .iter()
            .map(|(key, value)| (key.clone(), value.0.clone()))
            .collect()
    }
}

impl Background {
    fn validate(&self) -> Result<()> {
        if let Some(skew) = self.skew.filter(|skew| !(0.0..=MAX_SKEW).contains(skew)) {
            return Err(Failure::usage(format!(
                "background.skew: {skew} is outside 0 to {MAX_SKEW}"
            )));
        }
        within(&[
            ("background.rate", self.rate, 1, 10_000_000),
            ("background.clients", self.clients as u64, 1, 1_024),
            ("background.value", self.value.0, 16, 1 << 20),
            ("background.keys", self.keys, 0, 1 << 32),
        ])
    }
}

/// Checks that the name of a test or suite can be used as a directory name.
pub(crate) fn check_name(name: &str) -> Result<()> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let problem = match name {
        "latest" => "is the link to the newest run",
        name if name.is_empty() || name.starts_with('.') || !name.chars().all(is_allowed) => {
            "must consist of letters, digits, '-', '_' and '.'"
        }
        _ => return Ok(()),
    };
    Err(Failure::usage(format!("name: {name:?} {problem}")))
}

/// Checks each `(field, value, min, max)` against its inclusive bounds. An error names the field.
pub(crate) fn within(bounds: &[(&str, u64, u64, u64)]) -> Result<()> {
    for (field, value, min, max) in bounds {
        if !(min..=max).contains(&value) {
            return Err(Failure::usage(format!(
                "{field}: {value} is outside {min} to {max}"
            )));
        }
    }
    Ok(())
}

impl Span {
    /// Rounds down to whole seconds, for estimates.
    pub fn whole_seconds(time: Duration) -> Self {
        Self(Duration::from_secs(time.as_secs()))
    }

    pub fn millis(self) -> u64 {
        self.0.as_millis() as u64
    }

    pub fn nanos(self) -> u64 {
        self.0.as_nanos() as u64
    }
}

impl std::str::FromStr for Span {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        text::units::parse_duration(text).map(Span)
    }
}

impl std::str::FromStr for Size {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        text::units::parse_size(text).map(Size)
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", humantime::format_duration(self.0))
    }
}

impl fmt::Debug for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let units = [(1u64 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];
        match units
            .iter()
            .find(|(factor, _)| self.0 >= *factor && self.0.is_multiple_of(*factor))
        {
            Some((factor, unit)) => write!(f, "{}{unit}", self.0 / factor),
            None => write!(f, "{}B", self.0),
        }
    }
}

impl Serialize for Span {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl Serialize for Size {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod document;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_spec_survives_a_round_trip() {
        let text = serde_yaml::to_string(&TestSpec::default()).unwrap();
        assert_eq!(
            TestSpec::parse(&text, "spec.yaml").unwrap(),
            TestSpec::default()
        );
    }

    #[test]
    fn an_unknown_field_is_reported_with_its_location() {
        let error = TestSpec::parse("nodes: 3\nnemisis: [kill]\n", "my.yaml").unwrap_err();
        assert_eq!(error.code(), crate::exit::USAGE);
        let text = error.to_string();
        assert!(
            text.starts_with("my.yaml:2:1") && text.contains("nemisis"),
            "{text}"
        );
    }

    #[test]
    fn a_duration_is_read_as_it_is_written() {
        for nanos in [
            0,
            1,
            1_500_000_000,
            3_661_001_001_001,
            99_999_999_999_999_999,
        ] {
            let span = Span(Duration::from_nanos(nanos));
            assert_eq!(span.to_string().parse(), Ok(span));
        }
    }

    #[test]
    fn every_size_and_duration_of_a_spec_takes_the_same_spelling() {
        let parse = |text| TestSpec::parse(text, "my.yaml").unwrap();
        assert_eq!(
            parse(
                "{time: 1.5m, quiet_period: 0, prefill: 1.5MiB, schedule: [{kind: power-loss, variant: torn, target: one,
                start_ms: 1.5s, duration_ms: 1m, sector_bytes: 4KiB, when: {election: true, within_ms: 2s}}]}"
            ),
            parse(
                "{time: 90s, quiet_period: 0s, prefill: 1536KiB, schedule: [{kind: power-loss, variant: torn, target: one,
                start_ms: 1500, duration_ms: 60000, sector_bytes: 4096, when: {election: true, within_ms: 2000}}]}"
            )
        );
    }

    #[test]
    fn a_duration_without_unit_is_refused() {
        let text = TestSpec::parse("time: \"60\"\n", "my.yaml")
            .unwrap_err()
            .to_string();
        assert!(text.contains("write it with its unit"), "{text}");
    }

    #[test]
    fn settings_may_be_numbers_or_strings() {
        let spec = TestSpec::parse(
            "settings: {checkpoint.every: 1000, sync: always}",
            "my.yaml",
        )
        .unwrap();
        assert_eq!(spec.system_settings()["checkpoint.every"], "1000");
        assert_eq!(spec.system_settings()["sync"], "always");
    }

    #[test]
    fn the_filesystem_is_a_spec_field_and_not_a_system_setting() {
        let spec = TestSpec::parse("filesystem: posix", "my.yaml").unwrap();
        assert_eq!(spec.filesystem, Some(Filesystem::Posix));
        assert!(spec.settings.is_empty() && spec.system_settings().is_empty());
        let text = serde_yaml::to_string(&spec).unwrap();
        assert!(text.contains("\nfilesystem: posix\n") && !text.contains("spec:"));
        assert!(TestSpec::parse("filesystem: ext4", "my.yaml").is_err());
    }

    #[test]
    fn sizes_are_read_and_written_with_units() {
        for text in ["64MiB", "1GiB", "1000B"] {
            assert_eq!(text.parse::<Size>().unwrap().to_string(), text);
        }
        assert!("64".parse::<Size>().is_err());
        assert!("99999999999GiB".parse::<Size>().is_err());
    }

    #[test]
    fn a_value_out_of_bounds_names_its_field() {
        let spec = TestSpec {
            nodes: 0,
            ..TestSpec::default()
        };
        assert!(
            spec.validate()
                .unwrap_err()
                .to_string()
                .starts_with("nodes: 0")
        );
    }

    #[test]
    fn an_assignment_needs_both_sides() {
        let mut spec = TestSpec::default();
        assert!(spec.set("sync=").is_err() && spec.set("sync").is_err());
        spec.set("sync=interval=50ms").unwrap();
        assert_eq!(spec.settings["sync"].0, "interval=50ms");
    }
}
