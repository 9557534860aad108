//! The YAML file that defines a sweep.

use crate::exit::{Failure, Result};
use crate::experiment::checked_run::Pace;
use crate::experiment::checked_run::schedule::{DOWN, QUIET};
use crate::series::part::Part;
use crate::series::vary::Axes;
use crate::spec::renamed::RENAMED;
use crate::spec::{Setting, Span, TestSpec, check_name};
use itertools::Itertools;
use results::experiment::{Fault, Kind};
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, IntoDeserializer, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::time::Duration;
use text::yaml::Document;

/// The spec of a sweep, as it is read and stored. docs/sweeps.md explains each field.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SweepSpec {
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seed: Option<u64>,
    /// The fields of a test spec that all runs share.
    pub base: serde_yaml::Mapping,
    /// Settings of the system and fields of the base, each with the values to try.
    pub vary: Axes,
    #[serde(deserialize_with = "scenarios")]
    pub scenarios: Vec<FaultSpec>,
    /// Number of recoveries to measure in each cell that has faults.
    pub recoveries: u32,
    /// Maximum number of faults in one run.
    pub per_run: u32,
    /// Number of runs without faults for each combination of settings. Each lasts `control_time`.
    pub controls: u32,
    pub control_time: Span,
    /// Time before the first fault.
    pub warmup: Span,
    /// Time from a kill to the restart, or from a partition to its healing. A leader also stays down until another server has
    /// taken over.
    pub down: Span,
    /// Minimum time from the healing of a fault to the next fault.
    pub gap: Span,
    /// Maximum random addition to `gap`, so that faults hit checkpoints of all ages.
    pub spread: Span,
    /// A cell stops early once the half-width of the 95 % interval of its mean is at most this share of the mean.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub precision: Option<f64>,
    /// Whether cells share a deployment if a restart can change their settings, and each fault comes as soon as the
    /// store is steady. A sweep that started without this resumes without it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared: Option<bool>,
    /// The part of the settings, with their controls, to run on this machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub part: Option<Part>,
}

/// An entry of `scenarios`: a fault and its options.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FaultSpec {
    #[serde(rename = "scenario")]
    pub fault: Fault,
    /// Settings and fields that apply only to its runs.
    #[serde(default)]
    pub with: BTreeMap<String, Setting>,
    /// Axes that replace or extend those of the sweep.
    #[serde(default)]
    pub vary: Axes,
    pub recoveries: Option<u32>,
    pub per_run: Option<u32>,
}

impl Default for SweepSpec {
    fn default() -> Self {
        let seconds = |s| Span(Duration::from_secs(s));
        Self {
            name: "sweep".into(),
            seed: None,
            base: serde_yaml::Mapping::new(),
            vary: Axes::default(),
            scenarios: [Fault::KillFollower, Fault::KillLeader]
                .map(FaultSpec::new)
                .to_vec(),
            recoveries: 20,
            per_run: 5,
            controls: 3,
            control_time: seconds(20),
            warmup: seconds(3),
            down: Span(DOWN),
            gap: seconds(3),
            spread: seconds(10),
            precision: None,
            shared: None,
            part: None,
        }
    }
}

impl FaultSpec {
    pub(super) fn new(fault: Fault) -> Self {
        Self {
            fault,
            with: BTreeMap::new(),
            vary: Axes::default(),
            recoveries: None,
            per_run: None,
        }
    }
}

fn scenarios<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> std::result::Result<Vec<FaultSpec>, D::Error> {
    let named = Vec::<Named>::deserialize(deserializer)?;
    Ok(named.into_iter().map(|Named(planned)| planned).collect())
}

/// Either the name of a scenario or a map with the field `scenario`.
struct Named(FaultSpec);

impl<'de> Deserialize<'de> for Named {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        struct NameOrMapVisitor;
        impl<'de> Visitor<'de> for NameOrMapVisitor {
            type Value = FaultSpec;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("the name of a scenario, or {scenario: its name, ...}")
            }

            fn visit_str<E: Error>(self, name: &str) -> std::result::Result<FaultSpec, E> {
                Fault::deserialize(name.into_deserializer()).map(FaultSpec::new)
            }

            fn visit_map<A: MapAccess<'de>>(
                self,
                map: A,
            ) -> std::result::Result<FaultSpec, A::Error> {
                FaultSpec::deserialize(MapAccessDeserializer::new(map))
            }
        }
        deserializer.deserialize_any(NameOrMapVisitor).map(Named)
    }
}

/// Fields of a test spec that a sweep sets itself.
pub(crate) const RESERVED_FIELDS: [&str; 6] =
    ["nemesis", "schedule", "time", "seed", "name", "fail_fast"];

impl SweepSpec {
    /// Reads a spec; errors name the file, line and column.
    pub fn read(path: &Path) -> Result<Self> {
        let mut text = crate::spec::settings(path)?;
        if let Some(migrated) = results::migrate::without_calibration(&text) {
            text = migrated;
            if path.parent().and_then(Kind::detect).is_none() {
                let file = path.display().to_string();
                eprintln!(
                    "shakedown: {}: `calibrate` and `calibrations` are ignored; remove them",
                    text::shown::inline(&file)
                );
            }
        }
        let mut spec = Self::parse(&text, &path.display().to_string())?;
        spec.base = crate::spec::paths::resolve_fields(spec.base, path);
        Ok(spec)
    }

    pub fn parse(text: &str, origin: &str) -> Result<Self> {
        let document = Document::new(text, origin)
            .map_err(Failure::usage)?
            .with_renamed(RENAMED);
        let spec: Self = document.read().map_err(Failure::usage)?;
        if serde_yaml::from_str(text).is_ok_and(|value: serde_yaml::Value| value.is_null()) {
            return Err(Failure::usage(format!(
                "{origin}: the file is empty; a sweep needs the settings to `vary` or its `scenarios` (docs/sweeps.md)"
            )));
        }
        check_name(&spec.name)
            .map_err(|problem| Failure::usage(document.error_at(&["name"], problem)))?;
        // Parse the base here too, so that errors have line numbers.
        let base = serde_yaml::Value::Mapping(spec.base.clone());
        document
            .read_merged::<TestSpec>(&base, &["base".to_owned()])
            .map_err(|error| Failure::usage(error.in_section("base")))?;
        Ok(spec)
    }

    pub fn is_shared(&self) -> bool {
        self.shared.unwrap_or_default()
    }

    /// Returns the timing of its runs, without a write rate.
    pub(crate) fn pace(&self) -> Pace {
        Pace {
            name: self.name.clone(),
            control_time: self.control_time,
            warmup: self.warmup,
            down: self.down,
            gap: self.gap,
            spread: self.spread,
            is_shared: self.is_shared(),
            write_per_s: None,
        }
    }

    /// Returns the names of the varied settings, in the order of the spec.
    pub(crate) fn varied(&self) -> Vec<String> {
        let own = self.scenarios.iter().flat_map(|entry| entry.vary.names());
        self.vary.names().chain(own).unique().map_into().collect()
    }

    /// Returns the base as a test spec without faults.
    pub(crate) fn base_spec(&self) -> Result<TestSpec> {
        if let Some(field) = RESERVED_FIELDS
            .iter()
            .find(|field| self.base.contains_key(**field))
        {
            return Err(Failure::usage(format!(
                "base.{field}: a sweep sets this field itself; use the sweep's scenarios, control_time, seed or name instead"
            )));
        }
        let base = serde_yaml::Value::Mapping(self.base.clone());
        let spec: TestSpec = serde_yaml::from_value(base)
            .map_err(|error| Failure::usage(format!("base: {error}")))?;
        let mut given = self.base.keys().filter_map(serde_yaml::Value::as_str);
        let is_given = given.any(|field| RENAMED.current(field) == "quiet_period");
        let quiet = if self.is_shared() && !is_given {
            Span(QUIET)
        } else {
            spec.quiet_period
        };
        Ok(TestSpec {
            nemesis: Vec::new(),
            quiet_period: quiet,
            ..spec
        })
    }

    /// Rejects the axes of a new sweep if they are too many, or were mistyped.
    pub(crate) fn check_axes(&self) -> Result<()> {
        self.vary.check().map_err(Failure::usage)?;
        let mut scenario_axes = self
            .scenarios
            .iter()
            .map(|planned| self.vary.overridden(&planned.vary));
        scenario_axes
            .try_for_each(|axes| axes.check())
            .map_err(Failure::usage)
    }

    /// Validates the sweep's own fields. An error names the field.
    pub fn validate(&self) -> Result<()> {
        let ms = Span::millis;
        let bounds = [
            ("recoveries", self.recoveries.into(), 1, 10_000),
            ("per_run", self.per_run.into(), 1, 100),
            ("controls", self.controls.into(), 0, 1_000),
            ("control_time", ms(self.control_time), 1_000, 3_600_000),
            ("warmup", ms(self.warmup), 0, 600_000),
            ("down", ms(self.down), 0, 600_000),
            ("gap", ms(self.gap), 500, 600_000),
            ("spread", ms(self.spread), 0, 3_600_000),
        ];
        crate::spec::within(&bounds)?;
        if let Some(precision) = self.precision
            && !(0.005..=1.0).contains(&precision)
        {
            return Err(Failure::usage(format!(
                "precision: {precision} is outside 0.005 to 1"
            )));
        }
        let used = |name: &str| {
            let fixed = self.scenarios.iter().flat_map(|entry| entry.with.keys());
            let varied = self.scenarios.iter().flat_map(|entry| entry.vary.names());
            let all = fixed.map(String::as_str).chain(varied);
            all.chain(self.vary.names()).any(|other| other == name)
        };
        if let Some(field) = RESERVED_FIELDS.iter().find(|field| used(field)) {
            return Err(Failure::usage(format!(
                "vary: {field}: a sweep sets this field itself, so it cannot be varied"
            )));
        }
        if used("env") || used("system") {
            return Err(Failure::usage(
                "vary: all runs of a sweep have one env and one system; run a sweep for each and compare them",
            ));
        }
        for planned in &self.scenarios {
            if planned.fault == Fault::Control {
                return Err(Failure::usage(
                    "scenarios: control: control runs are added automatically; set their number with `controls`",
                ));
            }
            let per_run = planned.per_run.unwrap_or(self.per_run);
            if planned.fault.may_lose() && planned.per_run.is_some() && per_run != 1 {
                return Err(Failure::usage(format!(
                    "scenarios: {}: per_run: {per_run}: must be 1, so that lost writes can be attributed to a fault",
                    planned.fault
                )));
            }
        }
        if self.scenarios.is_empty() && self.controls == 0 {
            return Err(Failure::usage("scenarios: at least one is needed"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(text: &str) -> String {
        let parsed = SweepSpec::parse(text, "my.yaml");
        let failure = parsed
            .and_then(|spec| spec.validate().and_then(|()| spec.base_spec()))
            .expect_err("it is refused");
        assert_eq!(failure.code(), crate::exit::USAGE);
        failure.to_string()
    }

    #[test]
    fn a_scenario_is_a_name_or_a_map() {
        let text = "scenarios:\n  - kill-all\n  - {scenario: power-loss, with: {disk: power-loss}}";
        let spec = SweepSpec::parse(text, "my.yaml").unwrap();
        assert_eq!(spec.scenarios[0], FaultSpec::new(Fault::KillAll));
        assert_eq!(spec.scenarios[1].with["disk"].0, "power-loss");
    }

    #[test]
    fn a_stored_spec_round_trips() {
        let text = "vary: {sync: [always, never], checkpoint.every: [100, 0]}\nscenarios: [lag]";
        let spec = SweepSpec::parse(text, "my.yaml").unwrap();
        let stored = serde_yaml::to_string(&spec).unwrap();
        assert_eq!(SweepSpec::parse(&stored, "sweep.yaml").unwrap(), spec);
    }

    #[test]
    fn an_error_names_the_invalid_field() {
        for (text, named) in [
            ("recoverys: 3", "my.yaml:1:1: unknown field `recoverys`"),
            ("scenarios: [kil-all]", "unknown variant `kil-all`"),
            ("gap: 1s\nname: a/b", "my.yaml:2:"),
            ("", "my.yaml: the file is empty"),
            ("# only a comment\n", "my.yaml: the file is empty"),
            ("scenarios: [control]", "scenarios: control"),
            ("gap: 1ms", "gap: 1 is outside"),
            ("precision: 10", "precision: 10 is outside"),
            ("base: {nemesis: [kill]}", "base.nemesis"),
            ("base: {nodse: 3}", "base: unknown field `nodse`"),
            ("vary: {env: [netns, loopback]}", "one env and one system"),
            ("vary: {time: [1s]}", "vary: time"),
            (
                "scenarios: [{scenario: power-loss, per_run: 3}]",
                "scenarios: power-loss: per_run: 3",
            ),
        ] {
            let refused = refusal(text);
            assert!(refused.contains(named), "{text}: {refused}");
        }
    }
}
