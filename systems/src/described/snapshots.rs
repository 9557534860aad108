//! The section `snapshots` of a description, which the fault `lag` uses to trigger and recognize snapshot transfers.

use super::Described;
use super::description::Settings;
use super::request::Request;
use super::steps::Steps;
use super::template::Template;
use crate::{Result, Servers, SnapshotRules, Snapshots};
use async_trait::async_trait;
use schemars::JsonSchema;
use serde::Deserialize;
use testbed::NodeId;

#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "Snapshots")]
pub(crate) struct Section {
    /// Makes a server write a snapshot and compact its log.
    take: Steps,
    /// A follower that logs a line with one of these has installed a snapshot.
    #[schemars(inner(length(min = 1)))]
    installed: Vec<String>,
    /// An additional log with such lines, relative to the node's directory.
    log_file: Option<String>,
    /// How the follower is kept away.
    absence: Absence,
    /// How much of the newest writes servers retain for absent followers, such as `1MiB`.
    pub retains: Option<Template>,
    /// How to repair a follower that does not fetch a snapshot by itself.
    stranded: Option<Stranded>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Absence {
    #[default]
    Partition,
    Kill,
}

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Stranded {
    /// Parts of the log lines in which the follower reports that it cannot catch up.
    #[schemars(inner(length(min = 1)))]
    logs: Vec<String>,
    /// Performed on the follower after it has logged such a line.
    repair: Steps,
}

impl Section {
    pub fn procedures(&self) -> Vec<(&'static str, &[Request])> {
        let repair = self
            .stranded
            .iter()
            .map(|stranded| ("snapshots.stranded.repair", &stranded.repair.0[..]));
        repair
            .chain([("snapshots.take", &self.take.0[..])])
            .collect()
    }

    /// Validates the section. An error holds the path of the invalid field and the problem.
    pub fn check(&self) -> std::result::Result<(), (&'static str, String)> {
        let stranded = self
            .stranded
            .iter()
            .map(|stranded| ("snapshots.stranded.logs", &stranded.logs));
        for (path, patterns) in stranded.chain([("snapshots.installed", &self.installed)]) {
            if patterns
                .iter()
                .any(|pattern| pattern.trim().is_empty() || pattern.contains('\n'))
            {
                return Err((
                    path,
                    "a pattern must be a non-empty part of a single line".into(),
                ));
            }
        }
        match self.retains.as_ref().and_then(Template::literal) {
            Some(size) if parse_size(&size).is_none() => Err((
                "snapshots.retains",
                format!("{size:?} is not a size, such as 1MiB"),
            )),
            _ => Ok(()),
        }
    }
}

fn parse_size(text: &str) -> Option<u64> {
    text.parse().ok().or_else(|| text::units::size(text))
}

#[async_trait]
impl Snapshots for Described {
    fn rules(&self) -> SnapshotRules {
        let section = self.extensions.snapshots.clone().unwrap_or_default();
        let settings = self.deployment.settings.lock();
        let retained = section
            .retains
            .and_then(|size| parse_size(&size.fill(&Settings(&settings)).ok()?));
        SnapshotRules {
            installed: section.installed,
            stranded: section
                .stranded
                .map(|stranded| stranded.logs)
                .unwrap_or_default(),
            log_file: section.log_file,
            kills: section.absence == Absence::Kill,
            retained_bytes: retained.unwrap_or(0),
        }
    }

    async fn take(&self, node: &NodeId) -> Result<()> {
        let Some(section) = &self.extensions.snapshots else {
            return Ok(());
        };
        let node = self.deployment.on(node)?;
        Ok(self
            .perform(
                node,
                "snapshots.take",
                &section.take.0,
                self.answers_within(),
            )
            .await?)
    }

    async fn repair(&self, node: &NodeId) -> Result<()> {
        let section = self.extensions.snapshots.as_ref();
        let Some(stranded) = section.and_then(|section| section.stranded.as_ref()) else {
            return Ok(());
        };
        self.perform_on(
            node,
            "snapshots.stranded.repair",
            &stranded.repair.0,
            self.answers_within(),
        )
        .await
    }
}
