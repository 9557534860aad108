//! The sections `durability` and `integrity` of a description.

use super::Described;
use super::description::{EmptyResolver, Setting, Settings};
use super::request::OneOrMany;
use super::steps::Steps;
use super::template::Template;
use crate::durability::{
    CHECK_SETTING, HitServers, Integrity, LossCause, PermittedLoss, Remainder, Storage,
};
use crate::{Result, Servers};
use async_trait::async_trait;
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;
use testbed::NodeId;

pub(super) const SYNC: &str = "durability.sync";
pub(super) const INTEGRITY: &str = "integrity";
const STRICT: &str = "strict";

#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "Durability")]
pub(crate) struct Section {
    /// The acknowledged writes that the store may lose. For each fault, the first rule that applies counts.
    may_lose: OneOrMany<Rule>,
    /// Steps on every server, after which all earlier writes are durable.
    pub(super) sync: Steps,
}

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "LossRule")]
struct Rule {
    /// The rule applies only if these settings have these values.
    #[serde(default)]
    when: BTreeMap<String, Template>,
    /// The rule does not apply if these settings have these values.
    #[serde(default)]
    unless: BTreeMap<String, Template>,
    /// The faults at which writes may be lost.
    at: Vec<LossCause>,
    /// The servers that a kill or a power loss must hit. The default is `all`.
    servers: Option<HitServers>,
    /// Whether a write that has survived one such fault may be lost at another.
    #[serde(default)]
    again: bool,
    /// Only writes of this last period may be lost, such as `1s`.
    time: Option<Template>,
    /// Only this many of the last writes may be lost.
    writes: Option<Template>,
    /// What remains after a loss.
    #[serde(default)]
    keeps: Remainder,
    /// Where the store's manual promises it.
    source: Option<String>,
}

impl Rule {
    fn applies(&self, settings: &BTreeMap<String, String>) -> bool {
        let holds = |(key, value): (&String, &Template)| {
            value.fill(&EmptyResolver).ok().as_ref() == settings.get(key)
        };
        let is_excluded = !self.unless.is_empty() && self.unless.iter().all(holds);
        self.when.iter().all(holds) && !is_excluded
    }

    fn resolve(
        &self,
        settings: &BTreeMap<String, String>,
    ) -> std::result::Result<PermittedLoss, String> {
        let fill = |field: &Option<Template>| {
            field
                .as_ref()
                .map(|text| text.fill(&Settings(settings)))
                .transpose()
        };
        let time = fill(&self.time)?.map(|time| {
            text::units::duration(&time)
                .ok_or(format!("`time`: {time:?} is not a duration, such as 1s"))
        });
        let writes = fill(&self.writes)?.map(|writes| {
            writes
                .parse()
                .map_err(|_| format!("`writes`: {writes:?} is not a number"))
        });
        Ok(PermittedLoss {
            at: self.at.clone(),
            servers: self.servers.unwrap_or_default(),
            again: self.again,
            max_seconds: time.transpose()?.map(|time| time.as_secs_f64()),
            max_writes: writes.transpose()?,
            keeps: self.keeps,
            source: self.source.clone(),
        })
    }
}

impl Section {
    pub fn add_settings(&self, settings: &mut BTreeMap<String, Setting>) {
        if !self.may_lose.0.is_empty() {
            let help = "declared: the store may lose what its description declares; strict: every lost write is a violation";
            let setting = || Setting::built_in("declared", Err(&["declared", STRICT]), help);
            settings
                .entry(CHECK_SETTING.to_owned())
                .or_insert_with(setting);
        }
    }

    /// Validates `may-lose`. The bounds are tried with the settings under which each rule applies.
    pub fn check(&self, settings: &BTreeMap<String, Setting>) -> std::result::Result<(), String> {
        for rule in &self.may_lose.0 {
            if rule.at.is_empty() {
                return Err(
                    "`at` needs one of kill, power-loss, failover and lose-everything".into(),
                );
            }
            if rule.servers.is_some() && rule.at == [LossCause::Failover] {
                return Err(
                    "`servers` has no effect on a failover, which hits the leader or a majority"
                        .into(),
                );
            }
            let mut values = BTreeMap::from_iter(
                settings
                    .iter()
                    .map(|(key, setting)| (key.clone(), setting.default_text.clone())),
            );
            let accept = |field: &str, key: &String, value: &Template| {
                let setting = settings
                    .get(key)
                    .ok_or(format!("`{field}`: there is no setting `{key}`"))?;
                let value = value.fill(&EmptyResolver)?;
                setting
                    .accept(&value)
                    .map_err(|problem| format!("`{field}`: `{key}`: {problem}"))?;
                Ok::<_, String>(value)
            };
            for (key, value) in &rule.unless {
                accept("unless", key, value)?;
            }
            for (key, value) in &rule.when {
                values.insert(key.clone(), accept("when", key, value)?);
            }
            rule.resolve(&values)?;
        }
        Ok(())
    }

    /// Returns the losses that these settings permit.
    pub fn resolve(
        &self,
        settings: &BTreeMap<String, String>,
    ) -> std::result::Result<Vec<PermittedLoss>, String> {
        let is_strict = settings
            .get(CHECK_SETTING)
            .is_some_and(|check| check == STRICT);
        let rules = self
            .may_lose
            .0
            .iter()
            .filter(|rule| !is_strict && rule.applies(settings));
        rules.map(|rule| rule.resolve(settings)).collect()
    }
}

#[async_trait]
impl Storage for Described {
    fn is_library(&self) -> bool {
        self.description.is_library()
    }

    fn permitted_losses(&self) -> Vec<PermittedLoss> {
        // Settings for which this fails were refused at the start.
        self.description
            .durability
            .resolve(&self.deployment.settings.lock())
            .unwrap_or_default()
    }

    fn can_sync(&self) -> bool {
        !self.description.durability.sync.0.is_empty()
    }

    async fn sync(&self) -> Result<()> {
        let (env, steps) = (self.deployment.env()?, &self.description.durability.sync.0);
        for node in self.deployment.present(env.as_ref()) {
            self.perform(
                self.deployment.on(&node)?,
                SYNC,
                steps,
                self.startup_timeout(),
            )
            .await?;
        }
        Ok(())
    }

    fn has_integrity_check(&self) -> bool {
        !self.description.integrity.0.is_empty()
    }

    async fn check_integrity(&self, id: &NodeId) -> Result<Integrity> {
        let (node, steps) = (self.deployment.on(id)?, &self.description.integrity.0);
        match self
            .perform_steps(node, INTEGRITY, steps, self.startup_timeout())
            .await
        {
            Ok(()) => Ok(Integrity::Intact),
            Err(error) => error.into_refusal().map(Integrity::Damaged),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::described::Description;

    fn losses(rules: &str, chosen: &[(&str, &str)]) -> Result<Vec<String>> {
        let text = format!(
            "{{system: a, library: {{program: [a], operations: [read]}}, durability: {{may-lose: {rules}}}, \
             settings: {{sync: {{default: timer, one-of: [timer, always], help: h}}, ms: {{default: 500, help: h}}}}}}"
        );
        let description = Box::leak(Box::new(Description::parse(&text, "a.yaml")?));
        let chosen = chosen
            .iter()
            .map(|(key, value)| (key.to_string(), value.to_string()))
            .collect();
        let system = Described::uninstalled(description, &chosen)?;
        Ok(system
            .permitted_losses()
            .iter()
            .map(ToString::to_string)
            .collect())
    }

    #[test]
    fn the_permitted_loss_follows_the_settings() {
        let with = |chosen| {
            losses(
                "{when: {sync: timer}, at: [kill], time: '{set.ms}ms'}",
                chosen,
            )
        };
        assert_eq!(with(&[]).unwrap(), ["the last 500ms"]);
        assert_eq!(with(&[("ms", "2000")]).unwrap(), ["the last 2s"]);
        assert!(with(&[("sync", "always")]).unwrap().is_empty());
        assert!(with(&[(CHECK_SETTING, STRICT)]).unwrap().is_empty());
        assert!(
            with(&[("ms", "soon")])
                .unwrap_err()
                .to_string()
                .contains("not a duration")
        );
    }

    #[test]
    fn unless_excludes_one_value() {
        let with = |ms| losses("{unless: {ms: 1}, at: [kill]}", &[("ms", ms)]).unwrap();
        assert_eq!(
            [with("1").len(), with("2").len(), with("500").len()],
            [0, 1, 1]
        );
    }

    #[test]
    fn a_rule_that_could_never_apply_is_refused() {
        for (rule, expected) in [
            ("{at: []}", "`at` needs"),
            ("{at: [pause]}", "power-loss"),
            ("{at: [kill], when: {flush: timer}}", "no setting `flush`"),
            ("{at: [kill], when: {sync: never}}", "`sync`"),
            (
                "{at: [kill], unless: {flush: timer}}",
                "`unless`: there is no",
            ),
            ("{at: [kill], writes: many}", "not a number"),
            ("{at: [kill], servers: some}", "majority"),
            ("{at: [failover], servers: all}", "`servers` has no effect"),
        ] {
            let error = losses(rule, &[]).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
