//! The sections `members` and `wipe` of a description: how servers leave the cluster, and how they join it without
//! data.

use super::Described;
use super::request::Request;
use super::response::plain;
use super::steps::Steps;
use crate::{Error, Result};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;
use std::time::Duration;
use testbed::NodeId;

pub(super) const REMOVE: &str = "members.remove";
const LIST_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "Members")]
pub(crate) struct Section {
    /// A request whose `value` identifies the members by name, id or address.
    list: Request,
    /// Removes `{target}`.
    pub remove: Steps,
    /// Announces `{target}` before its server starts.
    #[serde(default)]
    pub add: Steps,
    /// Makes `{target}` a full member once its server is running.
    #[serde(default)]
    pub promote: Steps,
    /// Whether a removed server can be added again with its data.
    #[serde(default)]
    pub keeps_data: bool,
}

#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct Wipe {
    /// Performed on every node that joins without data, before its server starts.
    prepare: Steps,
    /// Performed on another server once `{target}` is running.
    pub finish: Steps,
    /// Whether the server is removed from the cluster and added again, which is the default without this section.
    pub replace: bool,
    /// `false` if a server that has never been a member cannot join in this way.
    pub joins: Option<bool>,
}

impl Section {
    pub fn procedures(&self) -> [(&'static str, &[Request]); 4] {
        [
            ("members.list", std::slice::from_ref(&self.list)),
            (REMOVE, &self.remove.0),
            ("members.add", &self.add.0),
            ("members.promote", &self.promote.0),
        ]
    }

    /// Validates the section. An error holds the path of the invalid field and the problem.
    pub fn check(&self) -> std::result::Result<(), (&'static str, String)> {
        if self.list.value.is_none() {
            return Err((
                "members.list",
                "`value` is needed to select the members from the response".into(),
            ));
        }
        if self.remove.0.is_empty() {
            return Err((REMOVE, "a request or a command is needed".into()));
        }
        Ok(())
    }
}

impl Wipe {
    pub fn procedures(&self) -> [(&'static str, &[Request]); 2] {
        [
            ("wipe.prepare", &self.prepare.0),
            ("wipe.finish", &self.finish.0),
        ]
    }
}

pub(super) fn section(system: &Described) -> Result<&Section> {
    let section = system.description.members.as_ref();
    section.ok_or_else(|| system.unsupported_error("change its members"))
}

/// Returns the members as listed by a server other than `except`, preferably the leader.
pub(super) async fn list(system: &Described, except: &NodeId) -> Result<Vec<NodeId>> {
    let request = &section(system)?.list;
    let mut first_error = None;
    for node in system.running_servers(Some(except)).await? {
        let node = node.with_target(Some(except.clone()));
        let response = system.send_checked(request, &node, LIST_TIMEOUT).await;
        let listed = response.and_then(|response| {
            let value = request.read_value(&response, &node)?;
            let members = nodes_mentioned_in(system, &value).map_err(|error| error.to_string())?;
            // Reject an empty list. Otherwise a wrong `value` selector would appear to confirm every removal.
            if members.is_empty() {
                return Err(format!(
                    "its `value` names no node by name, id or address: {}",
                    response.in_short()
                ));
            }
            Ok(members)
        });
        match listed {
            Ok(members) => return Ok(members),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    let error = first_error.unwrap_or_else(|| "no other server is running".into());
    Err(Error::Failed(format!("members.list: {error}")))
}

/// Returns the nodes that a list or a string mentions.
fn nodes_mentioned_in(system: &Described, value: &Value) -> Result<Vec<NodeId>> {
    let (env, text) = (system.deployment.env()?, plain(value).unwrap_or_default());
    let ids = system.deployment.state.lock().names.clone();
    let is_named = |node: &&std::sync::Arc<dyn testbed::Node>| {
        let ids = ids
            .iter()
            .filter(|(_, owner)| *owner == node.id())
            .map(|(id, _)| id.clone());
        let mut names = ids.chain([node.id().to_string(), node.addr().to_string()]);
        names.any(|name| contains_word(&text, &name))
    };
    Ok(env
        .nodes()
        .iter()
        .filter(is_named)
        .map(|node| node.id().clone())
        .collect())
}

/// Returns whether `word` occurs in `text` other than as part of a longer name, number or address.
fn contains_word(text: &str, word: &str) -> bool {
    let continues = |neighbor: char| neighbor.is_alphanumeric() || neighbor == '.';
    text.match_indices(word).any(|(at, _)| {
        !text[..at].ends_with(continues) && !text[at + word.len()..].starts_with(continues)
    })
}

/// Refuses to start a server without its data if a step that has to precede that has failed. The server would break the
/// store's rules, for example by voting again.
pub(super) fn check_may_start(system: &Described, id: &NodeId) -> Result<()> {
    let is_wiped = system.deployment.state.lock().wiped.contains(id);
    let mut errors = [REMOVE, "members.add", "wipe.prepare"]
        .into_iter()
        .filter_map(|path| system.failed_steps.error(path, id));
    match errors.next().filter(|_| is_wiped) {
        Some(error) => Err(Error::Failed(format!(
            "{id} is not started, because {error}"
        ))),
        None => Ok(()),
    }
}

/// Prepares a node that has no data: writes its `server.files`, and performs `wipe.prepare`.
pub(super) async fn prepare_empty(
    system: &Described,
    id: &NodeId,
    timeout: Duration,
) -> Result<()> {
    system
        .deployment
        .state
        .lock()
        .absent
        .take_if(|absent| absent == id);
    system.deployment.on(id)?.prepare().await?;
    match &system.description.wipe {
        Some(wipe) if !wipe.prepare.0.is_empty() => {
            system
                .perform_on(id, "wipe.prepare", &wipe.prepare.0, timeout)
                .await
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::contains_word;

    #[test]
    fn a_member_is_not_mistaken_for_one_whose_name_or_address_is_longer() {
        let listed = r#"["http://10.0.0.12:2380","n10","n3"]"#;
        for (word, is_listed) in [
            ("10.0.0.12", true),
            ("10.0.0.1", false),
            ("n1", false),
            ("n3", true),
            ("12", false),
        ] {
            assert_eq!(contains_word(listed, word), is_listed, "{word}");
        }
    }
}
