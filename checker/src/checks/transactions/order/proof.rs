//! Explains why no version order exists: a cycle with as few transactions as possible, and for each derived dependency
//! the path that implies it.

use super::super::AnomalyWitness;
use super::super::anomalies::{AnomalyKind, CycleClass, Scope};
use super::super::graph::{EdgeKind, Kinds, LATE_RW, RW, WW};
use super::super::infer::Evidence;
use super::super::intern::{KeyId, TxnId};
use super::super::search::classify;
use super::super::witness::{AnomalyStep, more_steps, timed};
use super::constraints::{Constraints, TimePoints, Visibility};
use super::reach::path;
use super::search::{Refutation, Solution, search};
use super::subproblem::{Edge, EdgeReason, Subproblem};
use super::versions::Versions;
use crate::meter::{Exhausted, Meter};
use std::rc::Rc;

/// Maximum number of transactions that minimization tries to remove.
const MAX_REMOVALS: usize = 200;

/// Maximum nesting depth to which derived dependencies are explained.
const MAX_DEPTH: usize = 12;

/// Maximum number of a path's steps to include in a sentence.
const MAX_REASONS: usize = 4;

/// Returns the members that a refutation mentions.
fn mentioned_members(subproblem: &Subproblem, refutation: &Refutation) -> Vec<TxnId> {
    let mut is_named = vec![false; subproblem.members.len() + 1];
    let mut todo: Vec<(&Refutation, Vec<u32>)> = vec![(refutation, refutation.cycle.clone())];
    while let Some((refutation, mut indices)) = todo.pop() {
        let mut is_known = vec![false; refutation.edges.len()];
        while let Some(edge_index) = indices.pop() {
            if std::mem::replace(&mut is_known[edge_index as usize], true) {
                continue;
            }
            let edge = &refutation.edges[edge_index as usize];
            for point in [edge.from, edge.to] {
                is_named[subproblem.constraints.points.transaction(point) as usize] = true;
            }
            match &edge.why {
                EdgeReason::Implied {
                    before,
                    after,
                    known,
                    ..
                } => {
                    for point in [before, after] {
                        is_named[subproblem.constraints.points.transaction(*point) as usize] = true;
                    }
                    let known = &refutation.edges[..*known as usize];
                    indices.extend(path(subproblem.points(), known, *before, *after));
                }
                EdgeReason::Opposite(_, other) => todo.push((other, other.cycle.clone())),
                EdgeReason::Own | EdgeReason::Direct(_) | EdgeReason::Assumed(_) => {}
            }
        }
    }
    let members = subproblem.members.iter().zip(is_named);
    members
        .filter(|(_, is_named)| *is_named)
        .map(|(id, _)| *id)
        .collect()
}

/// Minimizes a refuted subproblem and describes it as an anomaly.
pub(super) fn explain(
    subproblem: &Subproblem,
    refutation: &Rc<Refutation>,
    data: &impl Evidence,
    versions: &Versions,
    meter: &mut Meter,
) -> Result<AnomalyWitness, Exhausted> {
    let mut core = mentioned_members(subproblem, refutation);
    let refuted = |members: &[TxnId], meter: &mut Meter| {
        let subproblem = Subproblem::new(
            subproblem.constraints,
            members.to_vec(),
            data,
            versions,
            meter,
        )?;
        Ok(match search(&subproblem, meter)? {
            Solution::Refuted(refutation) => Some((subproblem, refutation)),
            _ => None,
        })
    };
    let Some(mut smallest) = refuted(&core, meter)? else {
        return Ok(ProofBuilder::new(subproblem, data).anomaly(refutation));
    };
    let mut at = core.len().min(MAX_REMOVALS);
    while at > 0 {
        at -= 1;
        let mut reduced = core.clone();
        reduced.remove(at);
        if let Some(smaller) = refuted(&reduced, meter)? {
            core = mentioned_members(&smaller.0, &smaller.1);
            at = at.min(core.len());
            smallest = smaller;
        }
    }
    let (subproblem, refutation) = smallest;
    Ok(ProofBuilder::new(&subproblem, data).anomaly(&refutation))
}

/// A dependency between two members. If it is derived, `because` is the path that implies it.
struct Link {
    from: u32,
    to: u32,
    kind: Kinds,
    why: String,
    because: Vec<Link>,
}

struct ProofBuilder<'p, D> {
    subproblem: &'p Subproblem,
    data: &'p D,
    /// The least severe class among the cycles in the proof. Every version order has a cycle at least this severe.
    least_severe: (CycleClass, Scope),
}

impl<'p, D: Evidence> ProofBuilder<'p, D> {
    fn new(subproblem: &'p Subproblem, data: &'p D) -> Self {
        Self {
            subproblem,
            data,
            least_severe: (CycleClass::G0, Scope::Data),
        }
    }

    fn anomaly(mut self, refutation: &Refutation) -> AnomalyWitness {
        let links = self.links(refutation, &refutation.cycle, 0);
        self.record_cycle_class(&links, None);
        let name = name(self.subproblem.constraints, self.least_severe);
        let sentences: Vec<&str> = links.iter().map(|link| link.why.as_str()).collect();
        AnomalyWitness {
            name,
            why: sentences.join("; "),
            steps: self.steps(&links, false),
            left_out: 0,
        }
    }

    /// Records the class of the cycle formed by `links` and the optional `closing_edge`.
    fn record_cycle_class(&mut self, links: &[Link], closing_edge: Option<Kinds>) {
        let kinds: Vec<Kinds> = links
            .iter()
            .map(|link| link.kind)
            .chain(closing_edge)
            .collect();
        if let AnomalyKind::Cycle(shape, scope) = classify(&kinds) {
            self.least_severe = (
                self.least_severe.0.max(shape),
                self.least_severe.1.max(scope),
            );
        }
    }

    fn id(&self, member: u32) -> TxnId {
        self.subproblem.members[member as usize]
    }

    /// Converts edges between time points into dependencies between transactions.
    fn links(&mut self, refutation: &Refutation, indices: &[u32], depth: usize) -> Vec<Link> {
        let points = self.subproblem.constraints.points;
        let initial = self.subproblem.initial();
        let mut links: Vec<Link> = Vec::new();
        // A transaction that read an object's initial state although a write preceded it.
        let mut stale_reader: Option<u32> = None;
        // If a cycle passes through the initial transaction, start just after it.
        let mut indices = indices.to_vec();
        let leaves_initial = |edge_index: &u32| {
            let Edge { from, to, .. } = refutation.edges[*edge_index as usize];
            points.transaction(from) == initial && points.transaction(to) != initial
        };
        let is_cycle = refutation.edges[indices[0] as usize].from
            == refutation.edges[indices[indices.len() - 1] as usize].to;
        if is_cycle && let Some(at) = indices.iter().position(leaves_initial) {
            let length = indices.len();
            indices.rotate_left((at + 1) % length);
        }
        for edge_index in indices {
            let edge = &refutation.edges[edge_index as usize];
            let (from, to) = (points.transaction(edge.from), points.transaction(edge.to));
            if from == to {
                continue;
            }
            if to == initial {
                if let EdgeReason::Implied {
                    before,
                    after,
                    known,
                    ..
                } = edge.why
                {
                    let known = &refutation.edges[..known as usize];
                    let path = path(self.subproblem.points(), known, before, after);
                    links.extend(self.links(refutation, &path, depth));
                    stale_reader = Some(points.transaction(after));
                }
                continue;
            }
            if from == initial {
                if let Some(reader) = stale_reader.take() {
                    links.push(self.direct_link(reader, to, RW));
                }
                continue;
            }
            let link = self.link(refutation, edge, (from, to), depth);
            links.push(link);
        }
        links
    }

    fn direct_link(&self, from: u32, to: u32, kind: Kinds) -> Link {
        let (first, second) = (self.id(from), self.id(to));
        let why = timed(self.data.transactions(), first, second, kind);
        let why = why.or_else(|| self.data.why(first, second, kind));
        Link {
            from,
            to,
            kind,
            why: why.unwrap_or_default(),
            because: Vec::new(),
        }
    }

    fn link(
        &mut self,
        refutation: &Refutation,
        edge: &Edge,
        (from, to): (u32, u32),
        depth: usize,
    ) -> Link {
        let kind = match edge.why {
            EdgeReason::Direct(kind) => return self.direct_link(from, to, kind),
            EdgeReason::Implied { kind, .. }
            | EdgeReason::Assumed(kind)
            | EdgeReason::Opposite(kind, _) => kind,
            EdgeReason::Own => WW,
        };
        // A dependency with direct evidence needs no path.
        let has_time = self.data.transactions().has_time;
        let time = match self.subproblem.constraints.scope {
            Scope::Realtime if has_time => Some(LATE_RW),
            _ => None,
        };
        let plain = [Some(kind), time.filter(|_| kind == RW)]
            .into_iter()
            .flatten();
        for kind in plain {
            if let Some(why) = self.data.why(self.id(from), self.id(to), kind) {
                return Link {
                    from,
                    to,
                    kind,
                    why,
                    because: Vec::new(),
                };
            }
        }
        let (why, because) = match &edge.why {
            EdgeReason::Implied {
                before,
                after,
                known,
                ..
            } => {
                let known = &refutation.edges[..*known as usize];
                let path = path(self.subproblem.points(), known, *before, *after);
                let is_explained = depth < MAX_DEPTH && !path.is_empty();
                let because = if is_explained {
                    self.links(refutation, &path, depth + 1)
                } else {
                    Vec::new()
                };
                // The closing edge is either the later write (ww) or the read that missed it (rw).
                let is_ww =
                    kind == RW || self.subproblem.constraints.points.transaction(*after) == to;
                self.record_cycle_class(&because, Some(if is_ww { WW } else { RW }));
                (
                    self.derived(kind, (from, to), (*before, *after), &because),
                    because,
                )
            }
            EdgeReason::Opposite(_, other) => {
                let because = if depth < MAX_DEPTH {
                    self.links(other, &other.cycle, depth + 1)
                } else {
                    Vec::new()
                };
                self.record_cycle_class(&because, None);
                let why = format!(
                    "{} comes before {}, because the opposite order forms another cycle",
                    self.name(from),
                    self.name(to)
                );
                (why, because)
            }
            _ => {
                let why = format!(
                    "suppose that {} comes before {}",
                    self.name(from),
                    self.name(to)
                );
                (why, Vec::new())
            }
        };
        Link {
            from,
            to,
            kind,
            why,
            because,
        }
    }

    fn name(&self, member: u32) -> String {
        if member == self.subproblem.initial() {
            "the initial state".to_owned()
        } else {
            self.data.transactions().name(self.id(member))
        }
    }

    /// Returns the sentence that explains a derived dependency.
    fn derived(
        &self,
        kind: Kinds,
        (from, to): (u32, u32),
        (before, after): (u32, u32),
        because: &[Link],
    ) -> String {
        let points = self.subproblem.constraints.points;
        let (before, after) = (points.transaction(before), points.transaction(after));
        let wrote = |member: u32, key: KeyId| self.data.written(self.id(member), key);
        let reasons: Vec<&str> = because
            .iter()
            .take(MAX_REASONS)
            .map(|link| &*link.why)
            .collect();
        let more = match because.len().checked_sub(MAX_REASONS) {
            Some(more @ 1..) => format!("; and {}", more_steps(more)),
            _ => String::new(),
        };
        let premises = format!(" ({}{more})", reasons.join("; "));
        let (first, second) = (self.name(from), self.name(to));
        for object in &self.subproblem.objects {
            let name = self.data.transactions().keys[object.key.at()];
            let has_read = |reader: u32, source: u32| {
                let same = |reading: &super::subproblem::Reading| {
                    (reading.reader, reading.source) == (reader, source)
                };
                object.readings.iter().any(same)
            };
            let writes = |member: u32| object.writers.contains(&member);
            if kind == WW && to != after && writes(from) && has_read(after, to) {
                return format!(
                    "{first} wrote {} to {name} before {second} wrote {}, which {} read after {first}{premises}",
                    wrote(from, object.key),
                    wrote(to, object.key),
                    self.name(after),
                );
            }
            if kind == RW && writes(to) && has_read(from, before) {
                return format!(
                    "{first} read {} in {name}, which {} wrote, and {second} wrote {} there after that{premises}",
                    wrote(before, object.key),
                    self.name(before),
                    wrote(to, object.key),
                );
            }
            if kind == WW && to == after && writes(from) && writes(to) {
                return format!(
                    "{first} and {second} both wrote {name}, and {second} had not yet committed when {first} began{premises}"
                );
            }
        }
        format!("{first} comes before {second}{premises}")
    }

    /// Converts links into steps. If `is_path` is set, the target of the last link gets a step of its own.
    fn steps(&self, links: &[Link], is_path: bool) -> Vec<AnomalyStep> {
        let transactions = self.data.transactions();
        let step = |member: u32| AnomalyStep {
            index: transactions.index(self.id(member)),
            text: transactions.text(self.id(member)),
            edge: None,
            why: String::new(),
            because: Vec::new(),
        };
        let mut steps: Vec<AnomalyStep> = Vec::new();
        for link in links {
            let is_cycle = link.because.last().map(|last| last.to)
                == link.because.first().map(|first| first.from);
            steps.push(AnomalyStep {
                edge: EdgeKind::from_mask(link.kind),
                why: link.why.clone(),
                because: self.steps(&link.because, !is_cycle),
                ..step(link.from)
            });
        }
        if let Some(last) = links.last().filter(|_| is_path) {
            steps.push(step(last.to));
        }
        steps
    }
}

/// Returns the name of the anomaly to report when no version order satisfies the constraints.
fn name(constraints: Constraints, (shape, scope): (CycleClass, Scope)) -> AnomalyKind {
    match (constraints.visibility, constraints.points) {
        (Visibility::EarlierSources, _) => AnomalyKind::ObservedTransactionVanishes,
        (Visibility::Sources, _) => AnomalyKind::FracturedRead,
        (Visibility::Causes, _) => AnomalyKind::CausalityViolation,
        (Visibility::Conflicts, _) => AnomalyKind::LostUpdate,
        (Visibility::SourcesAndConflicts, _) => AnomalyKind::StaleOverwrite,
        (
            Visibility::All,
            TimePoints::Two {
                is_exclusive: false,
            },
        ) => AnomalyKind::LongFork,
        _ => AnomalyKind::Cycle(shape, scope),
    }
}
