//! Compares the replicas of a cluster in which nobody writes: their local reads, and their digests.
//!
//! Without writes, lag explains no difference for long. One is a violation if every server responds, and it stays exactly the
//! same for as long as a server may take to start. A digest must also stay the same while the servers are restarted.

use super::live::{LiveComparison, Reading};
use super::written::{Object, Written};
use super::{Difference, PAUSE};
use crate::exit::Result;
use crate::run::recovery::events::{self, Event, EventKind, Finding};
use crate::run::recovery::seconds;
use crate::run::servers::startup_timeout;
use crate::run::suspect::{self, Fault};
use checker::Verdict;
use futures::future::try_join_all;
use itertools::Itertools;
use nemesis::Context;
use nemesis::internal::IdleRequest;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;
use systems::internal::{self, Digest};
use testbed::NodeId;
use tokio::time::{Instant, sleep};

/// The name of the check.
pub const DIGEST_CHECK: &str = "digest";
/// Maximum length of a value in a message.
const MAX_SHOWN_CHARS: usize = 80;

/// The digest of each server.
type Digests = BTreeMap<String, Digest>;

pub struct IdleComparison {
    ctx: Context,
    reader: LiveComparison,
    /// The servers that are being compared.
    nodes: Vec<NodeId>,
    /// Whether nothing at all writes while the load is paused.
    is_really_idle: bool,
    /// The digests when they last agreed, and the time of that.
    agreed: Option<(Digests, u64)>,
}

/// What one pass over the servers has found.
#[derive(PartialEq)]
enum Pass {
    Same,
    Copies(Object, Reading),
    /// A server's digest differs, as the clause says.
    Digest(String, String),
    Unreadable(String),
}

impl IdleComparison {
    pub fn new(ctx: Context, written: Written, is_really_idle: bool) -> Self {
        Self {
            reader: LiveComparison::new(ctx.clone(), written, true),
            ctx,
            is_really_idle,
            agreed: None,
            nodes: Vec::new(),
        }
    }

    /// Waits until the replicas agree, and returns the events to record and whether the comparison was conclusive.
    pub async fn compare(&mut self, request: IdleRequest) -> (Vec<EventKind>, bool) {
        self.nodes = self.reader.node_ids();
        self.nodes.retain(|node| !request.removed.contains(node));
        let (system, began) = (self.ctx.system.clone(), self.ctx.clock.now());
        let (timeout, has_digest) = (
            startup_timeout(system.as_ref()),
            internal::has_digest(system.as_ref()),
        );
        let (former, agreed_at) = self.agreed.take().unzip();
        let former = former.filter(|_| request.is_unchanged && self.is_really_idle);
        let mut pending = self.reader.choose();
        pending.retain(|_| self.nodes.len() > 1);
        let (keys, started) = (pending.len(), Instant::now());
        let (mut last, mut same_since) = (Pass::Same, started);
        loop {
            let pass = self.pass(&mut pending, former.as_ref()).await;
            if pass == Pass::Same {
                let nodes = self.nodes.iter().map(NodeId::to_string).collect();
                let agreed = [
                    (keys > 0, EventKind::ReplicasAgreed { nodes, keys }),
                    (has_digest, EventKind::DigestsAgreed),
                ];
                return (
                    agreed
                        .into_iter()
                        .filter_map(|(applies, event)| applies.then_some(event))
                        .collect(),
                    true,
                );
            }
            if pass != last {
                (last, same_since) = (pass, Instant::now());
            }
            if same_since.elapsed() >= timeout || started.elapsed() >= 2 * timeout {
                break;
            }
            sleep(PAUSE.min(started.elapsed() / 4 + Duration::from_millis(20))).await;
        }
        let finding = |node, symptom: &str, description, last_good| Finding {
            node,
            symptom: symptom.to_owned(),
            description,
            error: None,
            last_good,
            first_bad: began,
        };
        let idle = format!("after {timeout:?} without faults and writes");
        let event = match last {
            Pass::Copies(object, held) if same_since.elapsed() >= timeout => {
                let (node, last_good) = (outlier(&held).to_owned(), self.reader.agreed_at(&object));
                let difference = Difference {
                    key: object.key().clone(),
                    held,
                    stable: true,
                    last_good: None,
                };
                let description =
                    format!("still differs from the other servers {idle}. {difference}");
                EventKind::ReplicaDiverged(finding(node, "diverged", description, last_good))
            }
            Pass::Digest(node, how) if same_since.elapsed() >= timeout => {
                EventKind::DigestDiffered(finding(
                    node,
                    "digest",
                    format!("{how}, {idle}"),
                    agreed_at.unwrap_or(0),
                ))
            }
            _ if !has_digest => return (Vec::new(), false),
            Pass::Unreadable(error) => return (vec![EventKind::DigestsUnknown { error }], false),
            _ => {
                return (
                    vec![EventKind::DigestsUnknown {
                        error: "the replicas kept changing".into(),
                    }],
                    false,
                );
            }
        };
        (vec![event], true)
    }

    /// Reads the objects up to the first that differs, removing the others, and then the digests.
    async fn pass(&mut self, pending: &mut Vec<Object>, former: Option<&Digests>) -> Pass {
        let unreadable = || Pass::Unreadable("a local read has failed".into());
        let Some(mut clients) = self.reader.connect(&self.nodes).await else {
            return unreadable();
        };
        while let Some(object) = pending.first() {
            let read_at = self.ctx.clock.now();
            match self.reader.read(&mut clients, object).await {
                None => return unreadable(),
                Some(held) if !held.values().all_equal() => {
                    return Pass::Copies(object.clone(), held);
                }
                Some(_) => self.reader.record_agreement(&pending.remove(0), read_at),
            }
        }
        let read = async {
            let first = self.digests().await?;
            // A write whose client has given up may still be on its way.
            sleep(PAUSE / 5).await;
            Ok::<_, systems::Error>((first, self.digests().await?))
        };
        match read.await {
            Err(error) => Pass::Unreadable(error.to_string()),
            Ok((first, second)) if first != second => {
                Pass::Unreadable("the digests keep changing".into())
            }
            Ok((_, digests)) => {
                let is_partial = internal::promises(self.ctx.system.as_ref()).is_partial;
                if let Some((node, how)) = difference(&digests, former, is_partial) {
                    return Pass::Digest(node, how);
                }
                self.agreed = Some((digests, self.ctx.clock.now()));
                Pass::Same
            }
        }
    }

    async fn digests(&self) -> systems::Result<Digests> {
        let operator = self
            .ctx
            .system
            .operator()
            .filter(|operator| operator.has_digest());
        let nodes = operator.into_iter().cartesian_product(&self.nodes);
        let reads = nodes.map(|(operator, node)| async move {
            Ok((node.to_string(), operator.digest(node).await?))
        });
        try_join_all(Vec::from_iter(reads))
            .await
            .map(Digests::from_iter)
    }
}

/// Returns the node whose value the fewest others share.
fn outlier<T: PartialEq>(values: &BTreeMap<String, T>) -> &str {
    let sharers =
        |(_, value): &(&String, &T)| values.values().filter(|other| other == value).count();
    values
        .iter()
        .min_by_key(sharers)
        .map_or("", |(node, _)| node)
}

/// Returns a server whose digest differs from another's or from its own former one, and a clause that says how. With
/// `is_partial`, a part that is null means that the server holds no replica.
fn difference(
    digests: &Digests,
    former: Option<&Digests>,
    is_partial: bool,
) -> Option<(String, String)> {
    let holders = |digests: &Digests, part: &str| -> BTreeMap<String, Value> {
        let values = digests
            .iter()
            .map(|(node, digest)| (node.clone(), digest[part].clone()));
        values
            .filter(|(_, value)| !(is_partial && value.is_null()))
            .collect()
    };
    digests.values().next()?.keys().find_map(|part| {
        let values = holders(digests, part);
        let node = outlier(&values);
        let own = values.get(node).unwrap_or(&Value::Null);
        if let Some((other, value)) = values.iter().find(|(_, value)| *value != own) {
            let (path, [own, value]) = first_difference(part, own, value);
            return Some((
                node.to_owned(),
                format!("has {own} as `{path}` where {other} has {value}"),
            ));
        }
        let (former_node, before) = holders(former?, part)
            .pop_first()
            .filter(|(_, before)| before != own)?;
        let (path, [own, before]) = first_difference(part, own, &before);
        let node = if values.is_empty() {
            former_node
        } else {
            node.to_owned()
        };
        Some((
            node,
            format!(
                "has {own} as `{path}`, but had {before} before the idle cluster was restarted"
            ),
        ))
    })
}

/// Returns the path at which two values first differ, and what each has there. Lists show an item that the other lacks.
fn first_difference(path: &str, one: &Value, other: &Value) -> (String, [String; 2]) {
    let shown = |value: &Value| match value {
        Value::Null => "nothing".to_owned(),
        value => text::shown::abbreviate(&value.to_string(), MAX_SHOWN_CHARS).to_string(),
    };
    match (one, other) {
        (Value::Object(fields), Value::Object(others)) => {
            if let Some(name) = fields
                .keys()
                .chain(others.keys())
                .find(|name| one[name] != other[name])
            {
                return first_difference(&format!("{path}.{name}"), &one[name], &other[name]);
            }
        }
        (Value::Array(items), Value::Array(others)) => {
            let [own, theirs] = [(items, others), (others, items)]
                .map(|(items, others)| items.iter().find(|item| !others.contains(item)));
            if own.or(theirs).is_some() {
                return first_difference(
                    &format!("{path}[]"),
                    own.unwrap_or(&Value::Null),
                    theirs.unwrap_or(&Value::Null),
                );
            }
        }
        _ => {}
    }
    (path.to_owned(), [shown(one), shown(other)])
}

/// Compares the digests after the last write of a run, if the store has any.
pub async fn compare_final_digests(ctx: &Context, directory: &results::RunDir) -> Result<()> {
    if !internal::has_digest(ctx.system.as_ref()) || ctx.env.nodes().len() < 2 {
        return Ok(());
    }
    let (kinds, _) = IdleComparison::new(ctx.clone(), Written::default(), false)
        .compare(IdleRequest::default())
        .await;
    let (file, time) = (events::create(directory)?, ctx.clock.now());
    Ok(kinds
        .into_iter()
        .try_for_each(|kind| file.append(&Event { time, kind }))?)
}

/// Returns the verdict of `digest`, or `None` if no digests were compared. It is unknown if the last comparison was.
pub fn check_digests(events: &[Event], faults: &[Fault]) -> Option<Verdict> {
    let (mut agreed, mut verdict) = (0, None);
    for event in events {
        match &event.kind {
            EventKind::DigestDiffered(finding) => {
                let after = suspect::fault_before(faults, finding)
                    .map(|fault| format!(". The last fault before was {fault}"));
                let (
                    time,
                    Finding {
                        node, description, ..
                    },
                ) = (seconds(finding.first_bad), finding);
                return Some(Verdict::invalid(format!(
                    "Digests differ at {time}: {node} {description}{}",
                    after.unwrap_or_default()
                )));
            }
            EventKind::DigestsAgreed => (agreed, verdict) = (agreed + 1, Some(Verdict::valid())),
            EventKind::DigestsUnknown { error } => {
                verdict = Some(Verdict::unknown(format!(
                    "the digests could not be compared: {error}"
                )))
            }
            _ => {}
        }
    }
    Some(verdict?.with("agreed", agreed))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn digests(values: [Value; 3]) -> Digests {
        let nodes = (1..).map(|number| format!("n{number}"));
        nodes
            .zip(values.map(|value| Digest::from([("state".to_owned(), value)])))
            .collect()
    }

    fn message(digests: &Digests, former: Option<&Digests>, is_partial: bool) -> Option<String> {
        difference(digests, former, is_partial).map(|(node, how)| format!("{node} {how}"))
    }

    #[test]
    fn a_difference_names_the_outlier_and_the_first_field_that_differs() {
        let (good, bad) = (
            json!({"hash": 1, "users": ["a", "b"]}),
            json!({"hash": 1, "users": ["a"]}),
        );
        let same = digests([good.clone(), good.clone(), good.clone()]);
        assert_eq!(message(&same, Some(&same), false), None);
        let diverged = digests([good.clone(), bad.clone(), good]);
        assert_eq!(
            message(&diverged, None, false).unwrap(),
            r#"n2 has nothing as `state.users[]` where n1 has "b""#
        );
        let changed = digests([bad.clone(), bad.clone(), bad]);
        assert_eq!(message(&changed, None, false), None);
        assert!(
            message(&changed, Some(&same), false)
                .unwrap()
                .contains("before the idle cluster was restarted")
        );
    }

    #[test]
    fn a_missing_part_is_excused_only_on_partial_replicas_and_never_on_all_servers() {
        let partial = digests([json!(7), Value::Null, json!(7)]);
        assert_eq!(message(&partial, Some(&partial), true), None);
        assert_eq!(
            message(&partial, None, false).unwrap(),
            "n2 has nothing as `state` where n1 has 7"
        );
        assert!(message(&digests([json!(7), Value::Null, json!(8)]), None, true).is_some());
        let gone = digests([Value::Null, Value::Null, Value::Null]);
        assert!(
            message(&gone, Some(&partial), true)
                .unwrap()
                .starts_with("n1 has nothing as `state`, but had 7")
        );
    }
}
