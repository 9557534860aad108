//! Compares the replicas of a cluster in which nobody writes: their local reads, and their digests.
//!
//! Without writes, lag explains no difference for long. One is a violation if every server responds, and it stays exactly the
//! same for as long as a server may take to start. A digest must also stay the same while the servers are restarted.

use super::digests::{
    Digests, compared_parts, difference, differing_fields, first_difference, missing_replica,
    outlier, parts_with_values,
};
use super::live::{LiveComparison, Reading};
use super::written::{Object, Written};
use super::{Difference, PAUSE};
use crate::exit::Result;
use crate::interrupt::Interrupt;
use crate::run::checks::recovery::events::{self, Event, EventKind, Finding};
use crate::run::servers::startup_timeout;
use futures::future::try_join_all;
use itertools::Itertools;
use nemesis::{Context, IdleRequest};
use serde_json::json;
use std::time::Duration;
use testbed::NodeId;
use tokio::time::{Instant, sleep};

/// The time that the last comparison has left after an interrupt, or without one of the servers.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between two passes grows up to this. A pass can cost as much CPU time as a restart.
const MAX_PAUSE: Duration = Duration::from_secs(1);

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
    /// A server's digest differs, as the clause says. The list has the fields that differ.
    Digest(String, String, Vec<String>),
    /// Too few servers hold a replica. It has one of the others, and a clause about that.
    MissingReplica(String, String),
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
        let (timeout, has_digest) = (startup_timeout(system.as_ref()), system.digests().is_some());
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
                let parts = self
                    .agreed
                    .iter()
                    .flat_map(|(digests, _)| parts_with_values(digests))
                    .collect();
                let agreed = [
                    (keys > 0, EventKind::ReplicasAgreed { nodes, keys }),
                    (has_digest, EventKind::DigestsAgreed { parts }),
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
            sleep(MAX_PAUSE.min(started.elapsed() / 4 + Duration::from_millis(20))).await;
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
            Pass::Digest(node, how, fields) if same_since.elapsed() >= timeout => {
                let description = format!("{how}, and that is unchanged {idle}");
                let finding = finding(node, "digest", description, agreed_at.unwrap_or(0));
                let events = vec![
                    EventKind::DigestFields { fields },
                    EventKind::DigestDiffered(finding),
                ];
                return (events, true);
            }
            Pass::MissingReplica(node, how) if same_since.elapsed() >= timeout => {
                EventKind::ReplicaDiverged(finding(
                    node,
                    "missing-replica",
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
        let promises = self.ctx.system.promises();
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
                Some(held) => {
                    let holds = self
                        .nodes
                        .iter()
                        .map(|node| (node.as_str(), held.contains_key(node.as_str())));
                    if let Some((node, how)) =
                        missing_replica(holds.collect(), promises.min_replicas)
                    {
                        return Pass::MissingReplica(node, how);
                    }
                    self.reader.record_agreement(&pending.remove(0), read_at);
                }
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
                let changed = first
                    .values()
                    .zip(second.values())
                    .find(|(first, second)| first != second);
                let (first, second) = changed.unzip();
                let (path, _) = first_difference("digest", &json!(first), &json!(second));
                Pass::Unreadable(format!("`{path}` keeps changing although nobody writes"))
            }
            Ok((_, digests)) => {
                if let Some((node, how)) = difference(&digests, former, promises.is_partial) {
                    return Pass::Digest(node, how, differing_fields(&digests, former));
                }
                for (part, _) in parts_with_values(&digests).filter(|(_, has_value)| *has_value) {
                    let holds = digests
                        .iter()
                        .map(|(node, digest)| (node.as_str(), !digest[&part].is_null()));
                    if let Some((node, how)) =
                        missing_replica(holds.collect(), promises.min_replicas)
                    {
                        return Pass::Digest(node, how, Vec::new());
                    }
                }
                self.agreed = Some((digests, self.ctx.clock.now()));
                Pass::Same
            }
        }
    }

    async fn digests(&self) -> systems::Result<Digests> {
        let digests = self.ctx.system.digests();
        let nodes = digests.into_iter().cartesian_product(&self.nodes);
        let reads = nodes.map(|(digests, node)| async move {
            Ok((node.to_string(), digests.digest(node).await?))
        });
        try_join_all(Vec::from_iter(reads))
            .await
            .map(Digests::from_iter)
    }
}

/// Records the fields in which the digests differ, if the copies of some key have already been proved to. That only describes the
/// divergence, so it need not be waited out.
pub async fn describe_divergence(ctx: &Context, directory: &results::RunDir) -> Result<()> {
    let earlier = events::read(directory)?;
    let has_event =
        |is_wanted: fn(&EventKind) -> bool| earlier.iter().any(|event| is_wanted(&event.kind));
    let has_diverged = has_event(|kind| matches!(kind, EventKind::ReplicaDiverged(_)))
        || super::final_finding(directory).is_some();
    let is_described = has_event(|kind| matches!(kind, EventKind::DigestFields { .. }));
    if !has_diverged || is_described || ctx.system.digests().is_none() {
        return Ok(());
    }
    let mut comparison = IdleComparison::new(ctx.clone(), Written::default(), false);
    comparison.nodes = comparison.reader.node_ids();
    let settled = async {
        loop {
            let first = comparison.digests().await.ok();
            sleep(PAUSE).await;
            if first.is_some() && first == comparison.digests().await.ok() {
                return first;
            }
        }
    };
    if let Ok(Some(digests)) = tokio::time::timeout(2 * SHORT_TIMEOUT, settled).await {
        let fields = differing_fields(&digests, None);
        let (time, kind) = (ctx.clock.now(), EventKind::DigestFields { fields });
        events::create(directory)?.append(&Event { time, kind })?;
    }
    Ok(())
}

/// Compares the digests after the last write of a run, and counts the replicas of a store that has only some. Returns a remark on each
/// part of the digest that has never had a value.
pub async fn compare_finally(
    ctx: &Context,
    written: &Written,
    directory: &results::RunDir,
    interrupt: &Interrupt,
) -> Result<Vec<String>> {
    let has_digest = ctx.system.digests().is_some();
    let is_partial = ctx.system.promises().is_partial;
    if !(has_digest || is_partial) || ctx.env.nodes().len() < 2 {
        return Ok(Vec::new());
    }
    // The copies have just been compared.
    let written = if is_partial {
        written.clone()
    } else {
        Written::default()
    };
    let mut comparison = IdleComparison::new(ctx.clone(), written, false);
    let earlier = events::read(directory)?;
    let has_differed = |event: &Event| matches!(event.kind, EventKind::DigestDiffered(_));
    if earlier.iter().any(has_differed) {
        return Ok(Vec::new());
    }
    let removed = Vec::from_iter(earlier.iter().filter_map(|event| match &event.kind {
        EventKind::Exempt(corrupted) => Some(NodeId::new(corrupted.node.clone())),
        _ => None,
    }));
    // Such a server has been waited for already, and the run is unknown in any case.
    let lacks_server = earlier
        .iter()
        .any(|event| matches!(event.kind, EventKind::Undecided(_)));
    let interrupted = async {
        let why = if lacks_server {
            "a server has not recovered"
        } else {
            interrupt.wait().await;
            "the run was interrupted"
        };
        sleep(SHORT_TIMEOUT).await;
        has_digest.then(|| EventKind::DigestsUnknown { error: why.into() })
    };
    let kinds = tokio::select! {
        (kinds, _) = comparison.compare(IdleRequest { removed, ..IdleRequest::default() }) => kinds,
        unknown = interrupted => Vec::from_iter(unknown),
    };
    let file = events::create(directory)?;
    for kind in kinds {
        file.append(&Event {
            time: ctx.clock.now(),
            kind,
        })?;
    }
    let empty = compared_parts(&events::read(directory)?)
        .into_iter()
        .filter(|(_, has_value)| !has_value);
    Ok(empty
        .map(|(part, _)| {
            format!(
                "Digest: the part `{part}` compared nothing, since it was null on every server."
            )
        })
        .collect())
}
