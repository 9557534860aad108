//! The section `bucket` of a description: its settings, its placeholders, and the successors of a library.

use super::description::{Description, Setting};
use super::when::When;
use super::{Described, NodeContext};
use crate::durability::Storage;
use crate::{BucketUse, ObjectStorage, Replacement, Result, Writers, data_dir, time_unit};
use async_trait::async_trait;
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use testbed::{Environment, NodeId};

pub(super) const PLACEHOLDERS: [&str; 5] = [
    "bucket.url",
    "bucket.name",
    "bucket.region",
    "bucket.access-key",
    "bucket.secret-key",
];
const LATENCY: &str = "bucket.latency.ms";
const BANDWIDTH: &str = "bucket.bandwidth.bytes";
const CAPACITY: &str = "bucket.capacity.bytes";
const SHORT_PAGES: &str = "bucket.short-pages";

#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "Bucket")]
pub(crate) struct Section {
    /// The bucket exists only if each of these settings has one of these values. Otherwise its placeholders are empty.
    when: When,
    /// What happens if a second process of a library opens the same data.
    writers: Writers,
    /// Whether the servers need their disks too. Otherwise they restore themselves when they start without data.
    needs_disks: bool,
    /// The setting for the time between two uploads, if writes may be acknowledged before theirs. `tune` varies it.
    upload_interval: Option<String>,
    /// The setting for how long obsolete objects are kept, if the description shortens that.
    retention: Option<Retention>,
}

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Retention {
    /// The name of the setting.
    setting: String,
    /// The value that the store has by itself.
    store_default: u64,
}

impl Section {
    pub fn add_settings(settings: &mut BTreeMap<String, Setting>) {
        let capacity = bucket::Options::default().capacity_bytes.to_string();
        let mut short_pages = Setting::built_in(
            "false",
            Err(&["false", "true"]),
            "whether the first page of each listing ends halfway, as S3 allows",
        );
        short_pages.draw = short_pages.one_of.clone();
        for (name, setting) in [
            (
                LATENCY,
                Setting::built_in(
                    "0",
                    Ok((0, 10_000)),
                    "time that the bucket adds to each request",
                ),
            ),
            (
                BANDWIDTH,
                Setting::built_in(
                    "0",
                    Ok((0, 1 << 40)),
                    "bytes per second of each request; 0 is no limit",
                ),
            ),
            (
                CAPACITY,
                Setting::built_in(
                    &capacity,
                    Ok((1 << 20, 1 << 40)),
                    "maximum size of the bucket, which is kept in memory",
                ),
            ),
            (SHORT_PAGES, short_pages),
        ] {
            settings.entry(name.to_owned()).or_insert(setting);
        }
    }

    pub fn check(&self, description: &Description) -> std::result::Result<(), String> {
        self.when.check(&description.settings)?;
        if self.writers != Writers::One && (!description.is_library() || self.needs_disks) {
            return Err("`writers` is for a `library` that needs nothing but the bucket".into());
        }
        if self
            .upload_interval
            .iter()
            .any(|name| !description.settings.contains_key(name) || time_unit(name).is_none())
        {
            return Err(
                "`upload-interval` must name a setting that ends in `.ms` or `.seconds`".into(),
            );
        }
        match &self.retention {
            Some(Retention { setting, .. }) if !description.settings.contains_key(setting) => {
                Err(format!("`retention`: there is no setting `{setting}`"))
            }
            _ => Ok(()),
        }
    }
}

impl Described {
    fn number(&self, setting: &str) -> Option<u64> {
        self.deployment.settings.lock().get(setting)?.parse().ok()
    }

    pub(super) fn bucket_section(&self) -> Option<&Section> {
        let settings = self.deployment.settings.lock();
        (self.description.bucket.as_ref()).filter(|section| section.when.holds(&settings))
    }

    /// Starts an empty bucket, if the description has one.
    pub(super) async fn serve_bucket(&self, env: &dyn Environment) -> Result<()> {
        if self.bucket_section().is_some() {
            let has_short_pages = self.deployment.settings.lock()[SHORT_PAGES] == "true";
            let [latency_ms, bytes_per_second, capacity_bytes] =
                [LATENCY, BANDWIDTH, CAPACITY].map(|name| self.number(name).unwrap_or(0));
            let options = bucket::Options {
                latency: Duration::from_millis(latency_ms),
                bytes_per_second,
                capacity_bytes,
                has_short_pages,
                log: None,
            };
            let bucket = crate::object_storage::serve(env, options).await?;
            self.deployment.state.lock().bucket = Some(bucket);
        }
        Ok(())
    }
}

impl ObjectStorage for Described {
    fn bucket_use(&self) -> BucketUse {
        let Some(section) = self.bucket_section() else {
            return BucketUse::default();
        };
        let shortened = section
            .retention
            .iter()
            .find(|retention| self.number(&retention.setting) < Some(retention.store_default));
        BucketUse {
            writers: section.writers,
            upload_interval: section
                .upload_interval
                .clone()
                .filter(|_| !self.permitted_losses().is_empty()),
            restores_itself: !section.needs_disks && self.description.backup.is_none(),
            full_retention: shortened.map(|retention| {
                (
                    retention.setting.clone(),
                    retention.store_default.to_string(),
                )
            }),
        }
    }

    fn bucket(&self) -> Option<Arc<bucket::Bucket>> {
        self.deployment.state.lock().bucket.clone()
    }
}

#[async_trait]
impl Replacement for Described {
    async fn replace_machine(&self, node: &NodeId, is_takeover: bool) -> Result<()> {
        self.deployment.on(node)?.replace_machine(is_takeover).await
    }

    fn route_to_predecessor(&self, node: Option<&NodeId>) {
        self.deployment.state.lock().served_by_predecessor = node.cloned();
    }
}

impl NodeContext {
    pub(super) fn bucket_placeholder(&self, name: &str) -> Option<String> {
        let index = PLACEHOLDERS.iter().position(|known| *known == name)?;
        let Some(served) = self.deployment.state.lock().bucket.clone() else {
            return Some(String::new());
        };
        let values = [
            &served.url(),
            bucket::NAME,
            bucket::REGION,
            &served.access_key(self.node.id().as_str()),
            bucket::SECRET_KEY,
        ];
        Some(values[index].to_owned())
    }

    fn takeovers(&self) -> u32 {
        self.deployment
            .state
            .lock()
            .takeovers
            .get(self.node.id())
            .copied()
            .unwrap_or(0)
    }

    /// Returns the port of the node's current server. A successor runs beside its predecessor, so they alternate between two.
    pub(super) fn port(&self) -> u16 {
        self.deployment.description.port ^ (self.takeovers() % 2) as u16
    }

    /// Returns the port to which the clients of a library send their requests.
    pub(super) fn serving_port(&self) -> u16 {
        let is_predecessor =
            self.deployment.state.lock().served_by_predecessor.as_ref() == Some(self.node.id());
        if is_predecessor {
            self.port() ^ 1
        } else {
            self.port()
        }
    }

    /// Returns the value of `{data}`. A successor starts with an empty directory.
    pub(super) fn data_dir(&self) -> PathBuf {
        match self.takeovers() {
            0 => data_dir(self.node.as_ref()),
            number => data_dir(self.node.as_ref()).join(format!("successor-{number}")),
        }
    }

    /// Makes the node's next server start as if it were on a new machine.
    pub(super) async fn replace_machine(&self, is_takeover: bool) -> Result<()> {
        {
            let (state, id) = (&mut *self.deployment.state.lock(), self.node.id());
            *state.takeovers.entry(id.clone()).or_default() += u32::from(is_takeover);
            state.prepared.remove(id);
        }
        Ok(self.node.create_dir(&self.data_dir()).await?)
    }
}
